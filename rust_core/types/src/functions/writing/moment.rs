//! `to_char` of dates, times and intervals; `to_date` and `to_timestamp`.

use std::fmt::Write;

use phantom_base::{Error, Result, sqlstate};

use super::template::{Case, Field, Piece, pieces};
use crate::datetime::{Civil, civil_of_instant, days_of_civil, days_of_month, instant_of_local};
use crate::format::TO_STRING;
use crate::functions::lanes::{Date, Float8, Kind, Span, Text, Timestamp, TimestampTz, by_row};
use crate::functions::out_of_range;
use crate::{Datum, Interval, Kernel, Meter};

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const DAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
const ROMAN: [&str; 12] =
    ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];
const SECONDS_PER_DAY: i64 = 86_400;
const MICROS_PER_SECOND: i64 = 1_000_000;
/// 1970-01-01 in seconds since 2000-01-01.
const UNIX_EPOCH_SECONDS: f64 = -946_684_800.0;
/// 2000-01-01 as a Julian day.
const EPOCH_JULIAN_DAY: i64 = 2_451_545;
/// Characters of the longest name of a month or a day.
const NAME_WIDTH: usize = 9;

/// What is written: a reading of calendar and clock, or a length of time.
struct Moment {
    civil: Civil,
    hour: i64,
    /// Seconds ahead of UTC, and the zone's name.
    zone: Option<(i32, String)>,
    is_length: bool,
}

pub(crate) const TIMESTAMPTZ_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let micros = TimestampTz::of(&arguments[0]);
    if matches!(micros, i64::MAX | i64::MIN) {
        return Ok(Datum::Null);
    }
    let (civil, offset) = civil_of_instant(micros, &cx.format.time_zone);
    let zone = Some((offset.seconds, offset.abbreviation.clone()));
    let moment = Moment { civil, hour: civil.hour.into(), zone, is_length: false };
    write(&moment, Text::of(&arguments[1]), &cx.meter)
});

pub(crate) const TIMESTAMP_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let micros = Timestamp::of(&arguments[0]);
    if matches!(micros, i64::MAX | i64::MIN) {
        return Ok(Datum::Null);
    }
    let civil = Civil::of_micros(micros);
    let moment = Moment { civil, hour: civil.hour.into(), zone: None, is_length: false };
    write(&moment, Text::of(&arguments[1]), &cx.meter)
});

pub(crate) const INTERVAL_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let Interval { months, days, micros } = Span::of(&arguments[0]);
    let seconds = micros / MICROS_PER_SECOND;
    let civil = Civil {
        year: months / 12,
        month: months % 12,
        day: days,
        hour: 0,
        minute: (seconds / 60 % 60) as i32,
        second: (seconds % 60) as i32,
        micros: (micros % MICROS_PER_SECOND) as i32,
    };
    let moment = Moment { civil, hour: seconds / 3600, zone: None, is_length: true };
    write(&moment, Text::of(&arguments[1]), &cx.meter)
});

fn write(moment: &Moment, template: &str, meter: &Meter) -> Result<Datum> {
    if template.is_empty() {
        return Ok(Datum::Null);
    }
    let mut out = String::new();
    for piece in pieces(template) {
        match piece {
            Piece::Text(text, _) => out.push_str(&text),
            Piece::Field { field, case, is_tight, ending } => {
                let start = out.len();
                moment.field(field, (case, is_tight), &mut out)?;
                let last = out[start..].chars().last();
                if let (Some(ending), Some('0'..='9')) = (ending, last) {
                    let word = ordinal(&out[start..]);
                    out.push_str(&in_case(word, ending));
                }
            }
        }
        meter.afford(out.len())?;
    }
    Ok(Datum::text(&out))
}

/// `1st`, `2nd`, `3rd`, `11th`
pub(super) fn ordinal(number: &str) -> &'static str {
    let digits = number.as_bytes();
    let is_teen = digits.len() > 1 && digits[digits.len() - 2] == b'1';
    match digits.last() {
        Some(b'1') if !is_teen => "st",
        Some(b'2') if !is_teen => "nd",
        Some(b'3') if !is_teen => "rd",
        _ => "th",
    }
}

fn in_case(word: &str, case: Case) -> String {
    match case {
        Case::Upper => word.to_ascii_uppercase(),
        Case::Lower => word.to_ascii_lowercase(),
        Case::Title => word.to_owned(),
    }
}

fn dotted(letters: &str, has_dots: bool) -> String {
    if has_dots { letters.chars().flat_map(|c| [c, '.']).collect() } else { letters.to_owned() }
}

impl Moment {
    fn field(&self, field: Field, (case, is_tight): (Case, bool), out: &mut String) -> Result<()> {
        if self.is_length && is_of_calendar(field) {
            let message = "invalid format specification for an interval value";
            return Err(Error::new(sqlstate::INVALID_DATETIME_FORMAT, message)
                .with_hint("Intervals are not tied to specific calendar dates."));
        }
        if let Some((value, width)) = self.number(field) {
            let width = if is_tight { 0 } else { width + usize::from(value < 0) };
            write!(out, "{value:0width$}").expect(TO_STRING);
            return Ok(());
        }
        let civil = &self.civil;
        match field {
            Field::Fraction(digits) => {
                let fraction = i64::from(civil.micros) / 10_i64.pow(6 - digits as u32);
                write!(out, "{fraction:0digits$}").expect(TO_STRING);
            }
            Field::HalfOfDay(has_dots) => {
                let is_late = self.hour.rem_euclid(24) >= 12;
                let half = dotted(if is_late { "PM" } else { "AM" }, has_dots);
                out.push_str(&in_case(&half, case));
            }
            Field::Era(has_dots) => {
                let era = dotted(if civil.year <= 0 { "BC" } else { "AD" }, has_dots);
                out.push_str(&in_case(&era, case));
            }
            Field::YearWithComma => {
                let year = self.year();
                write!(out, "{},{:03}", year / 1000, year % 1000).expect(TO_STRING);
            }
            Field::MonthName | Field::MonthShort | Field::MonthRoman | Field::Month => {
                self.month(field, (case, is_tight), out);
            }
            Field::DayName => {
                let width = if is_tight { 0 } else { NAME_WIDTH };
                let name = in_case(DAYS[self.day_of_week()], case);
                write!(out, "{name:width$}").expect(TO_STRING);
            }
            Field::DayShort => out.push_str(&in_case(&DAYS[self.day_of_week()][..3], case)),
            Field::ZoneName | Field::ZoneHour | Field::ZoneMinute | Field::ZoneOffset => {
                self.zone(field, case, out);
            }
            // A length of time may have no month, and no quarter then.
            _ => {}
        }
        Ok(())
    }

    /// Monday is 0.
    fn day_of_week(&self) -> usize {
        (self.civil.days() + 5).rem_euclid(7) as usize
    }

    /// The year as it is written, without its era.
    fn year(&self) -> i64 {
        let year = i64::from(self.civil.year);
        if self.is_length || year > 0 { year } else { 1 - year }
    }

    /// The number that a field shows, if it is one, and how many digits it has at least.
    fn number(&self, field: Field) -> Option<(i64, usize)> {
        let civil = &self.civil;
        let day_of_year = || civil.days() - days_of_civil(civil.year, 1, 1) + 1;
        Some(match field {
            Field::Hour12 => match self.hour % 12 {
                0 => (12, 2),
                hour => (hour, 2),
            },
            Field::Hour24 => (self.hour, 2),
            Field::Minute => (civil.minute.into(), 2),
            Field::Second => (civil.second.into(), 2),
            Field::SecondOfDay => {
                (self.hour * 3600 + i64::from(civil.minute * 60 + civil.second), 0)
            }
            Field::Year(digits) => (last_digits(self.year(), digits), digits),
            Field::IsoYear(digits) => {
                let year = i64::from(civil.iso_week().0);
                (last_digits(if year > 0 { year } else { 1 - year }, digits), digits)
            }
            Field::Century => match i64::from(civil.year) {
                year if self.is_length => (year / 100, 2),
                year if year > 0 => ((year - 1) / 100 + 1, 2),
                year => (year / 100 - 1, 2),
            },
            Field::DayOfYear => (day_of_year(), 3),
            Field::IsoDayOfYear => {
                ((i64::from(civil.iso_week().1) - 1) * 7 + self.day_of_week() as i64 + 1, 3)
            }
            Field::Day => (civil.day.into(), 2),
            Field::DayOfWeek => ((self.day_of_week() as i64 + 1) % 7 + 1, 0),
            Field::IsoDayOfWeek => (self.day_of_week() as i64 + 1, 0),
            Field::WeekOfMonth => (i64::from((civil.day - 1) / 7 + 1), 0),
            Field::WeekOfYear => ((day_of_year() - 1) / 7 + 1, 2),
            Field::IsoWeek => (civil.iso_week().1.into(), 2),
            Field::Quarter if civil.month > 0 => (i64::from((civil.month - 1) / 3 + 1), 0),
            Field::Julian => (civil.days() + EPOCH_JULIAN_DAY, 0),
            _ => return None,
        })
    }

    fn month(&self, field: Field, (case, is_tight): (Case, bool), out: &mut String) {
        let month = self.civil.month;
        let padded = |text: &str, width: usize| {
            let width = if is_tight { 0 } else { width };
            format!("{text:width$}")
        };
        let at = usize::try_from(month - 1).unwrap_or(11);
        match field {
            Field::Month if is_tight => out.push_str(&month.to_string()),
            Field::Month => write!(out, "{month:02}").expect(TO_STRING),
            // A length of time may have no month.
            _ if month == 0 => {}
            Field::MonthRoman => out.push_str(&padded(&in_case(ROMAN[at], case), 4)),
            Field::MonthShort => out.push_str(&in_case(&MONTHS[at][..3], case)),
            _ => out.push_str(&padded(&in_case(MONTHS[at], case), NAME_WIDTH)),
        }
    }

    fn zone(&self, field: Field, case: Case, out: &mut String) {
        let (seconds, name) = self.zone.clone().unwrap_or_default();
        let sign = if seconds < 0 { '-' } else { '+' };
        let (hours, minutes) = (seconds.abs() / 3600, seconds.abs() / 60 % 60);
        let shown = match field {
            Field::ZoneName => in_case(&name, case),
            Field::ZoneMinute => format!("{minutes:02}"),
            Field::ZoneOffset if minutes != 0 => format!("{sign}{hours:02}:{minutes:02}"),
            _ => format!("{sign}{hours:02}"),
        };
        out.push_str(&shown);
    }
}

fn last_digits(year: i64, digits: usize) -> i64 {
    if digits == 4 { year } else { year % 10_i64.pow(digits as u32) }
}

fn is_of_calendar(field: Field) -> bool {
    matches!(
        field,
        Field::Era(_)
            | Field::MonthName
            | Field::MonthShort
            | Field::DayName
            | Field::DayShort
            | Field::DayOfWeek
            | Field::IsoDayOfWeek
            | Field::ZoneName
            | Field::ZoneHour
            | Field::ZoneMinute
            | Field::ZoneOffset
    )
}

/// What `to_timestamp` has read so far.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent fields of a template")]
struct Read {
    year: Option<i64>,
    month: Option<i32>,
    day: Option<i32>,
    day_of_year: Option<i32>,
    julian: Option<i64>,
    hour: i64,
    is_half: bool,
    is_late: bool,
    minute: i64,
    second: i64,
    second_of_day: i64,
    micros: i64,
    is_before_christ: bool,
    /// The magnitude of the offset from UTC, if the text has one.
    offset_s: Option<i32>,
    is_west: bool,
}

struct Reader<'a> {
    whole: &'a str,
    rest: &'a str,
    /// Characters that were passed over and are not of the template yet.
    skipped: i64,
}

fn unreadable(message: String) -> Error {
    Error::new(sqlstate::INVALID_DATETIME_FORMAT, message)
}

impl Reader<'_> {
    /// A number of at most so many digits, or of all that are there where none could be of the next
    /// field.
    fn number(&mut self, name: &str, digits: usize, is_last: bool) -> Result<i64> {
        self.rest = self.rest.trim_start();
        let is_signed = self.rest.starts_with(['-', '+']) && is_last;
        let start = usize::from(is_signed);
        let count = self.rest[start..].bytes().take_while(u8::is_ascii_digit).count();
        let taken = start + if is_last { count } else { count.min(digits) };
        let (number, rest) = self.rest.split_at(taken);
        if number.len() == start {
            let shown: String = self.rest.chars().take(digits).collect();
            let error = unreadable(format!("invalid value \"{shown}\" for \"{name}\""));
            return Err(error.with_detail("Value must be an integer."));
        }
        self.rest = rest;
        number.parse().map_err(|_| {
            let message = format!("value for \"{name}\" in source string is out of range");
            Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message)
        })
    }

    /// Which of some words stands next, by as many letters as are wanted.
    fn word(&mut self, name: &str, words: &[&str], letters: usize) -> Result<usize> {
        self.rest = self.rest.trim_start();
        for (at, word) in words.iter().enumerate() {
            let word = &word[..word.len().min(letters)];
            if self.rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word)) {
                self.rest = &self.rest[word.len()..];
                return Ok(at);
            }
        }
        let end = self.rest.find(char::is_whitespace).unwrap_or(self.rest.len());
        let shown: String = self.rest[..end].chars().take(letters.max(3)).collect();
        let error = unreadable(format!("invalid value \"{shown}\" for \"{name}\""));
        Err(error
            .with_detail("The given value did not match any of the allowed values for this field."))
    }

    /// Reads the sign of a zone offset and returns whether it is a minus. A separator of the template may have
    /// consumed the minus already; it counts if more characters were skipped than the template has.
    fn read_zone_sign(&mut self) -> bool {
        if let Some(rest) = self.rest.strip_prefix(['-', '+']) {
            return std::mem::replace(&mut self.rest, rest).starts_with('-');
        }
        self.skipped > 0 && self.whole[..self.whole.len() - self.rest.len()].ends_with('-')
    }

    /// Passes over blanks, which stand for characters of the template that follow.
    fn skip_blanks(&mut self) {
        let blanks = self.rest.len() - self.rest.trim_start().len();
        self.rest = self.rest.trim_start();
        self.skipped += blanks as i64;
    }

    /// Text of the template: a blank or a sign stands for any, or for none; any other character for one,
    /// unless more than the template has was passed over before.
    fn text(&mut self, text: &str, is_quoted: bool) {
        let is_separator = |c: char| c.is_whitespace() || c.is_ascii_punctuation();
        for c in text.chars() {
            let Some(next) = self.rest.chars().next() else { return };
            let takes = if !is_quoted && is_separator(c) {
                self.skipped -= i64::from(!is_separator(next));
                is_separator(next)
            } else {
                let has_skipped = self.skipped > 0;
                self.skipped -= i64::from(has_skipped);
                !has_skipped
            };
            if takes {
                self.rest = &self.rest[next.len_utf8()..];
            }
        }
    }
}

/// A two-digit year is the one nearest to 2020, as PostgreSQL has it.
fn full_year(year: i64, digits: usize) -> i64 {
    match (digits, year) {
        (1..=2, 0..70) | (3, 100..520) => year + 2000,
        (1..=2, 70..100) => year + 1900,
        (3, 520..1000) => year + 1000,
        _ => year,
    }
}

fn read(text: &str, template: &str) -> Result<Read> {
    let mut reader = Reader { whole: text, rest: text, skipped: 0 };
    reader.skip_blanks();
    let mut read = Read::default();
    let pieces = pieces(template);
    for (at, piece) in pieces.iter().enumerate() {
        match piece {
            Piece::Text(text, is_quoted) => reader.text(text, *is_quoted),
            Piece::Field { field, ending, is_tight, .. } => {
                // A field of digits that follows at once leaves this one its own.
                let is_last = *is_tight || !matches!(pieces.get(at + 1), Some(Piece::Field { .. }));
                reader.skip_blanks();
                read.field(*field, is_last, &mut reader)?;
                if ending.is_some() {
                    reader.rest = reader.rest.get(2..).unwrap_or("");
                }
                reader.skipped = 0;
                reader.skip_blanks();
            }
        }
        if reader.rest.is_empty() {
            break;
        }
    }
    Ok(read)
}

impl Read {
    fn field(&mut self, field: Field, is_last: bool, reader: &mut Reader<'_>) -> Result<()> {
        match field {
            Field::Hour12 => {
                self.hour = reader.number("HH12", 2, is_last)?;
                self.is_half = true;
            }
            Field::Hour24 => self.hour = reader.number("HH24", 2, is_last)?,
            Field::Minute => self.minute = reader.number("MI", 2, is_last)?,
            Field::Second => self.second = reader.number("SS", 2, is_last)?,
            Field::SecondOfDay => self.second_of_day = reader.number("SSSS", 5, is_last)?,
            Field::Fraction(digits) => {
                let before = reader.rest.trim_start().len();
                let value = reader.number("FF", digits, false)?;
                let read = before - reader.rest.len();
                self.micros = value * 10_i64.pow(6 - read.min(6) as u32);
            }
            Field::HalfOfDay(_) => {
                let halves = ["AM", "PM", "A.M.", "P.M."];
                self.is_late = reader.word("AM", &halves, 4)? % 2 == 1;
                self.is_half = true;
            }
            Field::Era(_) => {
                let eras = ["AD", "BC", "A.D.", "B.C."];
                self.is_before_christ = reader.word("AD", &eras, 4)? % 2 == 1;
            }
            Field::Year(digits) | Field::IsoYear(digits) => {
                let before = reader.rest.trim_start().len();
                let value = reader.number("YYYY", digits, is_last)?;
                let read = before - reader.rest.len();
                let digits = if digits < 4 { read.min(4) } else { 4 };
                self.year = Some(full_year(value, digits));
            }
            Field::YearWithComma => {
                let thousands = reader.number("Y,YYY", 1, true)?;
                reader.text(",", false);
                self.year = Some(thousands * 1000 + reader.number("Y,YYY", 3, false)?);
            }
            Field::MonthName => self.month = Some(reader.word("MONTH", &MONTHS, 9)? as i32 + 1),
            Field::MonthShort => self.month = Some(reader.word("MON", &MONTHS, 3)? as i32 + 1),
            Field::MonthRoman => {
                let longest_first: Vec<&str> = ROMAN.iter().rev().copied().collect();
                self.month = Some(12 - reader.word("RM", &longest_first, 4)? as i32);
            }
            Field::Month => self.month = Some(reader.number("MM", 2, is_last)? as i32),
            Field::Day => self.day = Some(reader.number("DD", 2, is_last)? as i32),
            Field::DayOfYear => self.day_of_year = Some(reader.number("DDD", 3, is_last)? as i32),
            Field::Julian => self.julian = Some(reader.number("J", 7, is_last)?),
            Field::DayName => drop(reader.word("DAY", &DAYS, 9)?),
            Field::DayShort => drop(reader.word("DY", &DAYS, 3)?),
            Field::DayOfWeek | Field::IsoDayOfWeek | Field::Quarter => {
                reader.number("D", 1, is_last)?;
            }
            Field::ZoneHour => {
                self.is_west = reader.read_zone_sign();
                let hours = reader.number("TZH", 2, false)? as i32;
                self.offset_s = Some(hours * 3600 + self.offset_s.unwrap_or(0) % 3600);
            }
            Field::ZoneMinute => {
                let minutes = reader.number("TZM", 2, false)? as i32;
                self.offset_s = Some(self.offset_s.unwrap_or(0) / 3600 * 3600 + minutes * 60);
            }
            _ => return Err(Error::unsupported(format!("reading {field:?} by a template"))),
        }
        Ok(())
    }

    /// The day and the microseconds since its midnight.
    fn finish(&self, text: &str) -> Result<(i64, i64)> {
        let wrong = || {
            let message = format!("date/time field value out of range: \"{text}\"");
            Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message)
        };
        let mut hour = self.hour;
        if self.is_half {
            if !(1..=12).contains(&hour) {
                let message = format!("hour \"{hour}\" is invalid for the 12-hour clock");
                return Err(unreadable(message)
                    .with_hint("Use the 24-hour clock, or give an hour between 1 and 12."));
            }
            hour = hour % 12 + if self.is_late { 12 } else { 0 };
        }
        let is_valid = (0..24).contains(&hour)
            && (0..60).contains(&self.minute)
            && (0..60).contains(&self.second)
            && (0..SECONDS_PER_DAY).contains(&self.second_of_day);
        if !is_valid {
            return Err(wrong());
        }
        let seconds = hour * 3600 + self.minute * 60 + self.second + self.second_of_day;
        let time = seconds * MICROS_PER_SECOND + self.micros;
        if let Some(julian) = self.julian {
            return Ok((julian - EPOCH_JULIAN_DAY, time));
        }
        let year = i32::try_from(self.year.unwrap_or(0)).map_err(|_| wrong())?;
        // The year 0 is none, and stands for 1 BC.
        let year = if self.is_before_christ && year > 0 { 1 - year } else { year };
        if let Some(day) = self.day_of_year {
            return Ok((days_of_civil(year, 1, 1) + i64::from(day) - 1, time));
        }
        let (month, day) = (self.month.unwrap_or(1), self.day.unwrap_or(1));
        if !(1..=12).contains(&month) || !(1..=days_of_month(year, month)).contains(&day) {
            return Err(wrong());
        }
        Ok((days_of_civil(year, month, day), time))
    }
}

by_row! {
    TO_DATE(Text, Text) -> Date = |text, template| {
        let (days, _) = read(text, template)?.finish(text)?;
        let in_range = i32::try_from(days).ok().filter(|_| crate::datetime::date_in_range(days));
        in_range.ok_or_else(|| {
            let message = format!("date out of range: \"{text}\"");
            Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message)
        })
    };
    FLOAT8_TIMESTAMPTZ(Float8) -> TimestampTz = |seconds| {
        if seconds.is_nan() {
            let message = "timestamp cannot be NaN";
            return Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message));
        }
        if seconds.is_infinite() {
            return Ok(if seconds > 0.0 { i64::MAX } else { i64::MIN });
        }
        let micros = ((seconds + UNIX_EPOCH_SECONDS) * 1e6).round_ties_even();
        let is_in_range = micros.abs() < 9.3e18 && crate::datetime::instant_in_range(micros as i64);
        if is_in_range { Ok(micros as i64) } else { Err(out_of_range("timestamp")) }
    };
}

pub(crate) const TO_TIMESTAMP: Kernel = Kernel::scalar(|arguments, cx| {
    let text = Text::of(&arguments[0]);
    let read = read(text, Text::of(&arguments[1]))?;
    let (days, time) = read.finish(text)?;
    let civil = Civil::of_micros(time);
    let Civil { year, month, day, .. } = Civil::of_days(days);
    let local = Civil { year, month, day, ..civil };
    let instant = match read.offset_s.map(|seconds| if read.is_west { -seconds } else { seconds }) {
        Some(offset) => crate::datetime::instant_of_civil(&local, offset),
        None => instant_of_local(&local, &cx.format.time_zone),
    };
    let instant = instant.ok_or_else(|| {
        let message = format!("timestamp out of range: \"{text}\"");
        Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message)
    })?;
    Ok(Datum::TimestampTz(instant))
});
