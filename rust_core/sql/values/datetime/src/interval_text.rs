//! Prints intervals in the four output styles, and parses all input styles.

use std::fmt::Write as _;

use phantom_base::{Error, Result, sqlstate};

use super::calendar::{MICROS_PER_DAY, MICROS_PER_SECOND};
use super::interval::{DAYS_PER_MONTH, Interval, MONTHS_PER_YEAR};
use super::parts::Unit;
use super::tokens::{Shape, split_fields};
use crate::IntervalOutput;
use crate::typmod::{field, interval_typmod};
use phantom_base::lexical::TO_STRING;

const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;
const MICROS_PER_HOUR: i64 = 60 * MICROS_PER_MINUTE;

/// An interval split into its printed fields, each with its own sign.
struct Fields {
    years: i32,
    months: i32,
    days: i32,
    hours: i64,
    minutes: i64,
    /// The seconds with their fraction, in microseconds.
    micros: i64,
}

impl Fields {
    fn of(interval: Interval) -> Self {
        Self {
            years: interval.months / MONTHS_PER_YEAR,
            months: interval.months % MONTHS_PER_YEAR,
            days: interval.days,
            hours: interval.micros / MICROS_PER_HOUR,
            minutes: interval.micros / MICROS_PER_MINUTE % 60,
            micros: interval.micros % MICROS_PER_MINUTE,
        }
    }
}

/// Appends an interval's text.
pub fn write_interval(interval: Interval, output: IntervalOutput, out: &mut String) {
    let fields = Fields::of(interval);
    match output {
        IntervalOutput::Postgres => write_postgres(interval, &fields, out),
        IntervalOutput::PostgresVerbose => write_verbose(&fields, out),
        IntervalOutput::SqlStandard => write_standard(interval, &fields, out),
        IntervalOutput::Iso8601 => write_iso(interval, &fields, out),
    }
}

/// Seconds without their sign; two digits before the point where `padded`.
fn write_seconds(micros: i64, padded: bool, out: &mut String) {
    let micros = micros.unsigned_abs();
    let (seconds, fraction) = (micros / 1_000_000, micros % 1_000_000);
    if padded {
        write!(out, "{seconds:02}").expect(TO_STRING);
    } else {
        write!(out, "{seconds}").expect(TO_STRING);
    }
    if fraction > 0 {
        let fraction = format!(".{fraction:06}");
        out.push_str(fraction.trim_end_matches('0'));
    }
}

/// `hh:mm:ss` without a sign.
fn write_clock(fields: &Fields, out: &mut String) {
    let (hours, minutes) = (fields.hours.unsigned_abs(), fields.minutes.unsigned_abs());
    write!(out, "{hours:02}:{minutes:02}:").expect(TO_STRING);
    write_seconds(fields.micros, true, out);
}

/// `1 year 2 mons -3 days 04:05:06`
fn write_postgres(interval: Interval, fields: &Fields, out: &mut String) {
    let (mut is_first, mut is_negative) = (true, false);
    for (value, unit) in [(fields.years, "year"), (fields.months, "mon"), (fields.days, "day")] {
        if value != 0 {
            let blank = if is_first { "" } else { " " };
            // A positive field after a negative one gets an explicit sign.
            let sign = if is_negative && value > 0 { "+" } else { "" };
            let plural = if value == 1 { "" } else { "s" };
            write!(out, "{blank}{sign}{value} {unit}{plural}").expect(TO_STRING);
            (is_first, is_negative) = (false, value < 0);
        }
    }
    if is_first || interval.micros != 0 {
        out.push_str(if is_first { "" } else { " " });
        out.push_str(match interval.micros {
            ..0 => "-",
            _ if is_negative => "+",
            _ => "",
        });
        write_clock(fields, out);
    }
}

/// `@ 1 year 2 mons -3 days 4 hours 5 mins 6 secs ago`
fn write_verbose(fields: &Fields, out: &mut String) {
    out.push('@');
    let (mut is_first, mut is_ago) = (true, false);
    let whole = [
        (i64::from(fields.years), "year"),
        (fields.months.into(), "mon"),
        (fields.days.into(), "day"),
        (fields.hours, "hour"),
        (fields.minutes, "min"),
    ];
    for (value, unit) in whole.into_iter().filter(|(value, _)| *value != 0) {
        // The first field prints no sign. If it is negative, `ago` negates all fields.
        is_ago = if is_first { value < 0 } else { is_ago };
        let value = if is_ago { -value } else { value };
        let plural = if value == 1 { "" } else { "s" };
        write!(out, " {value} {unit}{plural}").expect(TO_STRING);
        is_first = false;
    }
    if fields.micros != 0 {
        out.push(' ');
        if fields.micros < 0 {
            if is_first {
                is_ago = true;
            } else if !is_ago {
                out.push('-');
            }
        } else if is_ago {
            out.push('-');
        }
        write_seconds(fields.micros, false, out);
        let is_one = fields.micros.abs() == MICROS_PER_SECOND;
        out.push_str(if is_one { " sec" } else { " secs" });
        is_first = false;
    }
    if is_first {
        out.push_str(" 0");
    }
    if is_ago {
        out.push_str(" ago");
    }
}

/// `1-2`, `3 4:05:06`, or all fields with their signs where SQL has no form for it.
fn write_standard(interval: Interval, fields: &Fields, out: &mut String) {
    let parts = [i64::from(interval.months), interval.days.into(), interval.micros];
    let is_negative = parts.iter().any(|part| *part < 0);
    let is_positive = parts.iter().any(|part| *part > 0);
    if !is_negative && !is_positive {
        return out.push('0');
    }

    let has_months = interval.months != 0;
    let has_time = interval.days != 0 || interval.micros != 0;
    let (years, months) = (fields.years.unsigned_abs(), fields.months.unsigned_abs());
    let (days, hours) = (fields.days.unsigned_abs(), fields.hours.unsigned_abs());
    let minutes = fields.minutes.unsigned_abs();

    // The standard has no form for mixed signs, or for months together with days or time.
    if is_negative && is_positive || has_months && has_time {
        let sign = |is_negative: bool| if is_negative { '-' } else { '+' };
        let signs = parts.map(|part| sign(part < 0));
        write!(out, "{}{years}-{months} {}{days} ", signs[0], signs[1]).expect(TO_STRING);
        write!(out, "{}{hours}:{minutes:02}:", signs[2]).expect(TO_STRING);
        return write_seconds(fields.micros, true, out);
    }

    // Otherwise one leading sign applies to all fields.
    if is_negative {
        out.push('-');
    }
    if has_months {
        return write!(out, "{years}-{months}").expect(TO_STRING);
    }
    if days != 0 {
        write!(out, "{days} ").expect(TO_STRING);
    }
    write!(out, "{hours}:{minutes:02}:").expect(TO_STRING);
    write_seconds(fields.micros, true, out);
}

/// `P1Y2M3DT4H5M6S`
fn write_iso(interval: Interval, fields: &Fields, out: &mut String) {
    if interval == Interval::default() {
        return out.push_str("PT0S");
    }
    out.push('P');
    let mut write = |value: i64, letter: char| {
        if value != 0 {
            write!(out, "{value}{letter}").expect(TO_STRING);
        }
    };
    write(fields.years.into(), 'Y');
    write(fields.months.into(), 'M');
    write(fields.days.into(), 'D');
    if interval.micros == 0 {
        return;
    }
    out.push('T');
    for (value, letter) in [(fields.hours, 'H'), (fields.minutes, 'M')] {
        if value != 0 {
            write!(out, "{value}{letter}").expect(TO_STRING);
        }
    }
    if fields.micros != 0 {
        out.push_str(if fields.micros < 0 { "-" } else { "" });
        write_seconds(fields.micros, false, out);
        out.push('S');
    }
}

/// The reason why a text is not a valid interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ParseError {
    /// The syntax is invalid.
    Format,
    /// A field is out of range.
    Range,
}

type ParseResult<T = ()> = std::result::Result<T, ParseError>;

/// Parses an interval. The type modifier gives the unit of a bare number. Fails with 22007, 22015
/// or 22008.
pub fn read_interval(text: &str, typmod: i32, output: IntervalOutput) -> Result<Interval> {
    let fields = interval_typmod(typmod).map_or(0x7FFF, |(fields, _)| fields);
    let read = decode(text, fields, output).or_else(|fault| match fault {
        ParseError::Format => decode_iso(text),
        ParseError::Range => Err(fault),
    });
    let sum = read.map_err(|fault| match fault {
        ParseError::Format => Error::new(
            sqlstate::INVALID_DATETIME_FORMAT,
            format!("invalid input syntax for type interval: \"{text}\""),
        ),
        ParseError::Range => Error::new(
            sqlstate::INTERVAL_FIELD_OVERFLOW,
            format!("interval field value out of range: \"{text}\""),
        ),
    })?;
    let months = i64::from(sum.years) * i64::from(MONTHS_PER_YEAR) + i64::from(sum.months);
    let months = i32::try_from(months).map_err(|_| super::interval::out_of_range())?;
    Ok(Interval { months, days: sum.days, micros: sum.micros }.fit(typmod))
}

/// The fields accumulated so far.
#[derive(Clone, Copy, Debug, Default)]
struct FieldTotals {
    years: i32,
    months: i32,
    days: i32,
    micros: i64,
}

/// An integer part and a fraction with the same sign.
type Amount = (i64, f64);

impl FieldTotals {
    fn add_micros(&mut self, (whole, fraction): Amount, unit: i64) -> ParseResult {
        let whole = whole.checked_mul(unit).ok_or(ParseError::Range)?;
        self.micros = self.micros.checked_add(whole).ok_or(ParseError::Range)?;
        let exact = fraction * unit as f64;
        let mut part = exact.trunc();
        // Exactly half a microsecond rounds toward zero.
        if exact - part > 0.5 {
            part += 1.0;
        } else if exact - part < -0.5 {
            part -= 1.0;
        }
        self.micros = self.micros.checked_add(part as i64).ok_or(ParseError::Range)?;
        Ok(())
    }

    /// Adds an amount of `unit` days, and carries a fractional day into microseconds.
    fn add_days(&mut self, (whole, fraction): Amount, unit: i32) -> ParseResult {
        let exact = fraction * f64::from(unit);
        let whole = whole
            .checked_mul(unit.into())
            .ok_or(ParseError::Range)?
            .saturating_add(exact.trunc() as i64);
        let days = i32::try_from(whole).map_err(|_| ParseError::Range)?;
        self.days = self.days.checked_add(days).ok_or(ParseError::Range)?;
        self.add_micros((0, exact - exact.trunc()), MICROS_PER_DAY)
    }

    fn add_months(&mut self, (whole, fraction): Amount) -> ParseResult {
        let months = i32::try_from(whole).map_err(|_| ParseError::Range)?;
        self.months = self.months.checked_add(months).ok_or(ParseError::Range)?;
        self.add_days((0, fraction), DAYS_PER_MONTH)
    }

    fn add_years(&mut self, (whole, fraction): Amount, unit: i32) -> ParseResult {
        let years = whole.checked_mul(unit.into()).ok_or(ParseError::Range)?;
        let years = i32::try_from(years).map_err(|_| ParseError::Range)?;
        self.years = self.years.checked_add(years).ok_or(ParseError::Range)?;
        let months = fraction * f64::from(unit) * f64::from(MONTHS_PER_YEAR);
        let months = months.round_ties_even() as i32;
        self.months = self.months.checked_add(months).ok_or(ParseError::Range)?;
        Ok(())
    }

    fn add(&mut self, unit: Unit, amount: Amount) -> ParseResult {
        match unit {
            Unit::Microseconds => self.add_micros(amount, 1),
            Unit::Milliseconds => self.add_micros(amount, 1_000),
            Unit::Second => self.add_micros(amount, MICROS_PER_SECOND),
            Unit::Minute => self.add_micros(amount, MICROS_PER_MINUTE),
            Unit::Hour => self.add_micros(amount, MICROS_PER_HOUR),
            Unit::Day => self.add_days(amount, 1),
            Unit::Week => self.add_days(amount, 7),
            Unit::Month => self.add_months(amount),
            Unit::Year => self.add_years(amount, 1),
            Unit::Decade => self.add_years(amount, 10),
            Unit::Century => self.add_years(amount, 100),
            Unit::Millennium => self.add_years(amount, 1000),
            _ => Err(ParseError::Format),
        }
    }

    fn negate(self) -> ParseResult<Self> {
        Ok(Self {
            years: self.years.checked_neg().ok_or(ParseError::Range)?,
            months: self.months.checked_neg().ok_or(ParseError::Range)?,
            days: self.days.checked_neg().ok_or(ParseError::Range)?,
            micros: self.micros.checked_neg().ok_or(ParseError::Range)?,
        })
    }
}

/// Parses `1 year 2 days 03:04`, `@ 1 hour ago` or `1-2 3 4:05`. Fields are read from last to
/// first, because a unit follows its number.
fn decode(text: &str, typmod_fields: i32, output: IntervalOutput) -> ParseResult<FieldTotals> {
    let fields = split_fields(text).ok_or(ParseError::Format)?;
    let is_signed = |field: &str| field.starts_with(['+', '-']);
    // SQL has one sign for all fields.
    let all_negative = output == IntervalOutput::SqlStandard
        && fields.first().is_some_and(|(_, field)| field.starts_with('-'))
        && !fields.iter().skip(1).any(|(_, field)| is_signed(field));
    let mut sum = FieldTotals::default();
    let (mut seen_fields, mut unit, mut is_ago) = (0, None, false);
    for (shape, field) in fields.iter().rev() {
        let negative = all_negative || field.starts_with('-');
        let field_bits = match shape {
            Shape::Word | Shape::Signed => {
                // A number before `ago` needs a unit. Of several units in a row, the first wins.
                is_ago = is_ago || field == "ago";
                unit = match field.as_str() {
                    "ago" => Some(Unit::Other),
                    _ => Some(Unit::parse_interval_unit(field).ok_or(ParseError::Format)?),
                };
                continue;
            }
            Shape::Time | Shape::Offset if field.contains(':') => {
                let micros = clock(field.trim_start_matches(['+', '-']), typmod_fields)?;
                sum.micros = if negative { -micros } else { micros };
                unit = Some(Unit::Day);
                MASK_TIME
            }
            _ => {
                let field_unit = unit.unwrap_or_else(|| last_field(typmod_fields));
                let (field_unit, amount) = amount(field, field_unit, all_negative)?;
                // As in `DAY TO HOUR`, a bare number before the hours counts days.
                unit = Some(if matches!(field_unit, Unit::Hour) { Unit::Day } else { field_unit });
                sum.add(field_unit, amount)?;
                mask(field_unit, amount.1)
            }
        };
        if seen_fields & field_bits != 0 {
            return Err(ParseError::Format);
        }
        seen_fields |= field_bits;
    }
    if seen_fields == 0 {
        return Err(ParseError::Format);
    }
    if is_ago { sum.negate() } else { Ok(sum) }
}

impl Interval {
    /// Reads an interval as in the default `IntervalStyle`.
    ///
    /// # Errors
    /// `22007` or `22015` for an invalid interval.
    pub fn parse(text: &str) -> Result<Self> {
        read_interval(text, crate::typmod::NO_TYPMOD, IntervalOutput::Postgres)
    }
}

/// The field bits that a unit sets. Each may be set only once.
fn mask(unit: Unit, fraction: f64) -> u32 {
    match unit {
        Unit::Microseconds => 1,
        Unit::Milliseconds => 2,
        Unit::Second if fraction == 0.0 => 4,
        Unit::Second => 7,
        Unit::Minute => 8,
        Unit::Hour => 16,
        Unit::Day => 32,
        Unit::Week => 64,
        Unit::Month => 128,
        Unit::Year => 256,
        Unit::Decade => 512,
        Unit::Century => 1024,
        _ => 2048,
    }
}

const MASK_TIME: u32 = 1 | 2 | 4 | 8 | 16;

/// The unit of a bare number: the smallest field in the type's mask.
fn last_field(typmod_fields: i32) -> Unit {
    match typmod_fields {
        field::YEAR => Unit::Year,
        _ if typmod_fields & !(field::YEAR | field::MONTH) == 0 => Unit::Month,
        field::DAY => Unit::Day,
        _ if typmod_fields & (field::SECOND | field::MINUTE) == 0 => Unit::Hour,
        _ if typmod_fields & field::SECOND == 0 => Unit::Minute,
        _ => Unit::Second,
    }
}

/// A number, or years and months with a hyphen between them.
fn amount(field: &str, unit: Unit, all_negative: bool) -> ParseResult<(Unit, Amount)> {
    let is_negative = field.starts_with('-');
    let digits = field.trim_start_matches(['+', '-']);
    let end = digits.find(|c: char| !c.is_ascii_digit()).unwrap_or(digits.len());
    let (whole, rest) = digits.split_at(end);
    let magnitude: u64 = match whole {
        "" => 0,
        _ => whole.parse().map_err(|_| ParseError::Range)?,
    };
    let sign = if is_negative || all_negative { -1 } else { 1 };
    let signed =
        |value: i128| i64::try_from(i128::from(sign) * value).map_err(|_| ParseError::Range);

    // `years-months` ignores the given unit.
    if let Some(months) = rest.strip_prefix('-') {
        let months: i64 = match months {
            "" => 0,
            _ if months.bytes().all(|byte| byte.is_ascii_digit()) => {
                months.parse().map_err(|_| ParseError::Range)?
            }
            _ => return Err(ParseError::Format),
        };
        if months >= MONTHS_PER_YEAR.into() {
            return Err(ParseError::Range);
        }
        let all = i128::from(magnitude) * i128::from(MONTHS_PER_YEAR) + i128::from(months);
        return Ok((Unit::Month, (signed(all)?, 0.0)));
    }

    let fraction: f64 = match rest {
        "" | "." => 0.0,
        _ if rest.starts_with('.') => rest.parse().map_err(|_| ParseError::Format)?,
        _ => return Err(ParseError::Format),
    };
    Ok((unit, (signed(magnitude.into())?, f64::from(sign) * fraction)))
}

/// `hh:mm`, `hh:mm:ss.ffffff`, `mm:ss.ffffff` in microseconds; hours may be any number.
fn clock(field: &str, typmod_fields: i32) -> ParseResult<i64> {
    let number = |text: &str| -> ParseResult<i64> {
        match text {
            "" => Ok(0),
            _ if text.bytes().all(|byte| byte.is_ascii_digit()) => {
                text.parse().map_err(|_| ParseError::Range)
            }
            _ => Err(ParseError::Format),
        }
    };

    // Two parts are hours and minutes, unless there is a fraction or MINUTE TO SECOND.
    let parts: Vec<&str> = field.split(':').collect();
    let is_minute_to_second = typmod_fields == field::MINUTE | field::SECOND;
    let (hours, minutes, seconds) = match parts.as_slice() {
        [minutes, seconds] if is_minute_to_second || seconds.contains('.') => {
            ("", *minutes, *seconds)
        }
        [hours, minutes] => (*hours, *minutes, ""),
        [hours, minutes, seconds] => (*hours, *minutes, *seconds),
        _ => return Err(ParseError::Format),
    };

    let (seconds, fraction) = seconds.split_at(seconds.find('.').unwrap_or(seconds.len()));
    let fraction: f64 = match fraction {
        "" | "." => 0.0,
        _ => fraction.parse().map_err(|_| ParseError::Format)?,
    };
    let (hours, minutes, seconds) = (number(hours)?, number(minutes)?, number(seconds)?);
    if minutes > 59 || seconds > 60 {
        return Err(ParseError::Range);
    }

    let micros = (fraction * MICROS_PER_SECOND as f64).round_ties_even() as i64;
    let below_hour = minutes * MICROS_PER_MINUTE + seconds * MICROS_PER_SECOND + micros;
    let hours = hours.checked_mul(MICROS_PER_HOUR).ok_or(ParseError::Range)?;
    hours.checked_add(below_hour).ok_or(ParseError::Range)
}

/// `P1Y2M3DT4H5M6S`, `P0001-02-03T04:05:06`, `P00010203T040506` (ISO 8601, 4.4.3.2 and 4.4.3.3).
fn decode_iso(text: &str) -> ParseResult<FieldTotals> {
    let mut rest =
        text.strip_prefix('P').filter(|rest| !rest.is_empty()).ok_or(ParseError::Format)?;
    let mut sum = FieldTotals::default();
    let (mut is_time, mut has_field) = (false, false);
    while !rest.is_empty() {
        if let Some(after) = rest.strip_prefix('T') {
            (rest, is_time, has_field) = (after, true, false);
            continue;
        }

        // A number without a unit letter begins the alternative format, which cannot be mixed in.
        let (amount, width, after) = iso_number(rest)?;
        let unit = after.chars().next();
        let is_alternative = matches!(unit, None | Some('-' | ':' | 'T'));
        if is_alternative {
            if has_field {
                return Err(ParseError::Format);
            }
            rest = iso_alternative(&mut sum, is_time, (amount, width), rest)?;
            continue;
        }

        // `M` means months before the `T`, and minutes after it.
        match (is_time, unit) {
            (false, Some('Y')) => sum.add_years(amount, 1)?,
            (false, Some('M')) => sum.add_months(amount)?,
            (false, Some('W')) => sum.add_days(amount, 7)?,
            (false, Some('D')) => sum.add_days(amount, 1)?,
            (true, Some('H')) => sum.add_micros(amount, MICROS_PER_HOUR)?,
            (true, Some('M')) => sum.add_micros(amount, MICROS_PER_MINUTE)?,
            (true, Some('S')) => sum.add_micros(amount, MICROS_PER_SECOND)?,
            _ => return Err(ParseError::Format),
        }
        (rest, has_field) = (&after[1..], true);
    }
    Ok(sum)
}

/// Parses a date or time in ISO 8601's alternative format, without unit letters. Returns the
/// remaining text.
fn iso_alternative<'a>(
    sum: &mut FieldTotals,
    is_time: bool,
    ((whole, fraction), width): (Amount, usize),
    text: &'a str,
) -> ParseResult<&'a str> {
    let end = text.find('T').unwrap_or(text.len());
    let (field, after_field) = text.split_at(end);
    let separator = if is_time { ':' } else { '-' };
    let basic_digits = if is_time { 6 } else { 8 };

    // The basic format has no separators: YYYYMMDD or hhmmss.
    let whole_field = iso_number(field)?.2.is_empty();
    if whole_field && width == basic_digits {
        let (first, second, third) = (whole / 10_000, whole / 100 % 100, whole % 100);
        if is_time {
            sum.add_micros((first, 0.0), MICROS_PER_HOUR)?;
            sum.add_micros((second, 0.0), MICROS_PER_MINUTE)?;
            sum.add_micros((third, fraction), MICROS_PER_SECOND)?;
        } else {
            sum.add_years((first, 0.0), 1)?;
            sum.add_months((second, 0.0))?;
            sum.add_days((third, fraction), 1)?;
        }
        return Ok(after_field);
    }

    // The extended format has up to three separated numbers.
    let mut rest = field;
    for place in 0..3 {
        let (amount, _, after) = iso_number(rest)?;
        match (is_time, place) {
            (false, 0) => sum.add_years(amount, 1)?,
            (false, 1) => sum.add_months(amount)?,
            (false, _) => sum.add_days(amount, 1)?,
            (true, 0) => sum.add_micros(amount, MICROS_PER_HOUR)?,
            (true, 1) => sum.add_micros(amount, MICROS_PER_MINUTE)?,
            (true, _) => sum.add_micros(amount, MICROS_PER_SECOND)?,
        }
        if after.is_empty() {
            return Ok(after_field);
        }
        rest = after.strip_prefix(separator).ok_or(ParseError::Format)?;
    }
    Err(ParseError::Format)
}

/// Parses a signed decimal. Returns it, its number of integer digits, and the remaining text.
fn iso_number(text: &str) -> ParseResult<(Amount, usize, &str)> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let digits = unsigned.find(|c: char| !c.is_ascii_digit()).unwrap_or(unsigned.len());
    let fraction = &unsigned[digits..];
    let fraction_end = match fraction.strip_prefix('.') {
        Some(rest) => 1 + rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()),
        None => 0,
    };
    let number = &text[..text.len() - unsigned.len() + digits + fraction_end];
    let value: f64 = number.parse().map_err(|_| ParseError::Format)?;
    if value.abs() > 1e15 {
        return Err(ParseError::Range);
    }
    let amount = (value.trunc() as i64, value - value.trunc());
    Ok((amount, digits, &text[number.len()..]))
}
