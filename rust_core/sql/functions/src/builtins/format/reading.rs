//! Reads a date and a time by a template, for `to_date` and `to_timestamp`, by PostgreSQL's rules.
//!
//! As in PostgreSQL, a field that is 0 counts as not given, and a field may be given twice only with the same
//! value.

use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{Civil, days_of_civil, days_of_month};
use phantom_types::Locales;

use super::datetime::{DAYS, EPOCH_JULIAN_DAY, MONTHS, ROMAN};
use super::template::{Case, Field, Piece, pieces};

const MICROS_PER_SECOND: i64 = 1_000_000;
/// No date has a year beyond this, and sums of smaller ones do not overflow.
const YEARS_MAX: i64 = 10_000_000;

/// The fields parsed from a text.
#[derive(Default)]
pub(crate) struct Fields {
    year: i64,
    /// How many digits the template has for the year.
    year_digits: usize,
    century: i64,
    /// 1 for BC.
    era: i64,
    month: i64,
    day: i64,
    day_of_year: i64,
    /// Sunday is 1.
    day_of_week: i64,
    week_of_month: i64,
    week_of_year: i64,
    julian: i64,
    /// Whether dates are ISO week dates, once a field has decided that.
    is_iso: Option<bool>,
    hour: i64,
    has_half_days: bool,
    /// 1 for PM.
    half: i64,
    minute: i64,
    second: i64,
    second_of_day: i64,
    millis: i64,
    micros: i64,
    /// The digits of `FF1` to `FF6`, to which the result is rounded.
    precision: Option<usize>,
    zone_sign: i64,
    zone_hour: i64,
    zone_minute: i64,
    /// Whether a field of a date was read.
    pub has_date: bool,
    /// Whether a field of a time was read.
    pub has_time: bool,
}

/// A position in the text, and the field that is read there.
struct Reader<'a> {
    whole: &'a str,
    rest: &'a str,
    /// Characters that were skipped beyond those of the template.
    skipped: i64,
    /// The field as the template spells it.
    name: String,
    /// Whether the field may have any number of digits, because no digit follows it in the template.
    is_open: bool,
}

fn unreadable(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_DATETIME_FORMAT, message)
}

fn too_short() -> Error {
    unreadable("input string is too short for datetime format")
}

fn is_separator(character: char) -> bool {
    character.is_ascii_whitespace() || character.is_ascii_punctuation()
}

/// The length of the integer, with its sign, that a text begins with.
fn integer_length(text: &str) -> usize {
    let sign = usize::from(text.starts_with(['-', '+']));
    let digits = text[sign..].bytes().take_while(u8::is_ascii_digit).count();
    if digits == 0 { 0 } else { sign + digits }
}

impl Reader<'_> {
    fn skip(&mut self) {
        let mut characters = self.rest.chars();
        characters.next();
        self.rest = characters.as_str();
    }

    fn skip_blanks(&mut self) {
        let rest = self.rest.trim_ascii_start();
        self.skipped += (self.rest.len() - rest.len()) as i64;
        self.rest = rest;
    }

    /// Consumes literal template text. A space or separator matches any such character, or none.
    /// Any other character skips one, unless extra characters were skipped before. With `FX`, each
    /// skips exactly one.
    fn text(&mut self, text: &str, is_quoted: bool, is_fixed: bool) {
        for character in text.chars() {
            let takes = if is_fixed {
                true
            } else if !is_quoted && is_separator(character) {
                self.rest.starts_with(is_separator)
            } else {
                self.skipped <= 0
            };
            if takes { self.skip() } else { self.skipped -= 1 }
        }
    }

    fn exact_text(&mut self, text: &str, is_quoted: bool) -> Result<()> {
        let kind = if is_quoted { "character" } else { "separator" };
        for wanted in text.chars() {
            if self.rest.chars().next().ok_or_else(too_short)? != wanted {
                return Err(unreadable(format!("unmatched format {kind} \"{wanted}\"")));
            }
            self.skip();
        }
        Ok(())
    }

    fn invalid(&self, value: &str, detail: impl Into<String>) -> Error {
        unreadable(format!("invalid value \"{value}\" for \"{}\"", self.name)).with_detail(detail)
    }

    fn store(&self, field: &mut i64, value: i64) -> Result<()> {
        if *field != 0 && *field != value {
            let message =
                format!("conflicting values for \"{}\" field in formatting string", self.name);
            return Err(unreadable(message).with_detail(
                "This value contradicts a previous setting for the same field type.",
            ));
        }
        *field = value;
        Ok(())
    }

    /// Reads a number of `width` characters into a field, and returns how many it had.
    fn number(&mut self, field: &mut i64, width: usize) -> Result<usize> {
        self.rest = self.rest.trim_ascii_start();
        let shown: String = self.rest.chars().take(width).collect();
        let length = integer_length(if self.is_open { self.rest } else { &shown });
        let requires = format!("Field requires {width} characters, but only");
        if !self.is_open && self.rest.len() < width {
            let message = format!("source string too short for \"{}\" formatting field", self.name);
            return Err(
                unreadable(message).with_detail(format!("{requires} {} remain.", self.rest.len()))
            );
        }
        if length == 0 {
            return Err(self.invalid(&shown, "Value must be an integer."));
        }
        if !self.is_open && length < width {
            return Err(self.invalid(&shown, format!("{requires} {length} could be parsed.")));
        }
        let (number, rest) = self.rest.split_at(length);
        let value: i32 = number.parse().map_err(|_| {
            let message = format!("value for \"{}\" in source string is out of range", self.name);
            let detail = format!("Value must be in the range {} to {}.", i32::MIN, i32::MAX);
            Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message).with_detail(detail)
        })?;
        self.rest = rest;
        self.store(field, value.into()).map(|()| length)
    }

    /// Matches one of `words`, each truncated to `letters`, and returns its index.
    fn word<'w>(
        &mut self,
        words: impl IntoIterator<Item = &'w &'w str>,
        letters: usize,
    ) -> Result<i64> {
        for (at, word) in (0..).zip(words) {
            let word = &word[..word.len().min(letters)];
            if self.rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word)) {
                self.rest = &self.rest[word.len()..];
                return Ok(at);
            }
        }
        let shown = self.rest.split(char::is_whitespace).next().unwrap_or_default();
        Err(self.invalid(
            shown,
            "The given value did not match any of the allowed values for this field.",
        ))
    }

    /// Reads the sign of a zone. A separator of the template may have consumed a minus already; it counts if more
    /// characters were skipped than the template has.
    fn zone_sign(&mut self) -> i64 {
        let is_west = match self.rest.strip_prefix(['-', '+', ' ']) {
            Some(rest) => std::mem::replace(&mut self.rest, rest).starts_with('-'),
            None => {
                self.skipped > 0 && self.whole[..self.whole.len() - self.rest.len()].ends_with('-')
            }
        };
        if is_west { -1 } else { 1 }
    }
}

/// Whether the text of a piece begins with a digit.
fn is_numeric(piece: &Piece) -> bool {
    use Field::{
        DayName, DayShort, Era, HalfOfDay, MonthName, MonthRoman, MonthShort, ZoneHour, ZoneName,
        ZoneOffset,
    };
    match piece {
        Piece::Text(text, _) => text.starts_with(|character: char| character.is_ascii_digit()),
        Piece::Field { field, .. } => !matches!(
            field,
            DayName
                | DayShort
                | Era(_)
                | HalfOfDay(_)
                | MonthName
                | MonthRoman
                | MonthShort
                | ZoneHour
                | ZoneName
                | ZoneOffset
        ),
    }
}

/// Reads the fields of a text. Fields of the template beyond the end of the text are not given.
pub(super) fn read(text: &str, template: &str, locales: Locales) -> Result<Fields> {
    read_with(text, template, locales, false)
}

/// Checks that a template has only the separators of the SQL standard.
pub(crate) fn check_separators(template: &str, locales: Locales) -> Result<()> {
    for piece in pieces(template, locales)? {
        if let Piece::Text(text, false) = piece
            && let Some(other) = text.chars().find(|character| !"-./,':; ".contains(*character))
        {
            return Err(unreadable(format!("invalid datetime format separator: \"{other}\"")));
        }
    }
    Ok(())
}

/// Like `read`. With `is_exact`, the text must match the whole template, as the SQL standard requires.
pub(crate) fn read_with(
    text: &str,
    template: &str,
    locales: Locales,
    is_exact: bool,
) -> Result<Fields> {
    let mut reader =
        Reader { whole: text, rest: text, skipped: 0, name: String::new(), is_open: false };

    // FX turns off the skipping of blanks.
    let is_fixed = is_exact || template.starts_with("FX") || template.starts_with("fx");
    let pieces = pieces(template, locales)?;
    let mut fields = Fields::default();
    for (at, piece) in pieces.iter().enumerate() {
        if reader.rest.is_empty() {
            return if is_exact { Err(too_short()) } else { Ok(fields) };
        }
        if !is_fixed && (at == 0 || matches!(piece, Piece::Field { .. })) {
            reader.skip_blanks();
        }
        match piece {
            Piece::Text(text, is_quoted) if is_exact => reader.exact_text(text, *is_quoted)?,
            Piece::Text(text, is_quoted) => reader.text(text, *is_quoted, is_fixed),
            Piece::Field { field, word, case, is_fill_mode, ending } => {
                reader.name = match case {
                    Case::Upper => (*word).to_owned(),
                    Case::Lower => word.to_ascii_lowercase(),
                    Case::Title => format!("{}{}", &word[..1], word[1..].to_ascii_lowercase()),
                };

                // A field's width is enforced only if another number follows it directly.
                reader.is_open = *is_fill_mode
                    || ending.is_some()
                    || !pieces.get(at + 1).is_some_and(is_numeric);
                fields.has_time |= field.is_of_time();
                fields.has_date |=
                    !field.is_of_time() && !matches!(field, Field::ZoneHour | Field::ZoneMinute);
                fields.choose_convention(*field)?;
                fields.read(*field, word, &mut reader)?;
                if ending.is_some() {
                    reader.text("th", true, true);
                }
                reader.skipped = 0;
                if !is_fixed {
                    reader.skip_blanks();
                }
            }
        }
    }
    if is_exact && !reader.rest.trim_ascii().is_empty() {
        return Err(unreadable("trailing characters remain in input string after datetime format"));
    }
    Ok(fields)
}

impl Fields {
    /// Refuses a template that mixes ISO week dates and Gregorian dates.
    fn choose_convention(&mut self, field: Field) -> Result<()> {
        let is_iso = match field {
            Field::IsoYear(_) | Field::IsoWeek | Field::IsoDayOfWeek | Field::IsoDayOfYear => true,
            Field::Year(_)
            | Field::YearWithComma
            | Field::Month
            | Field::MonthName
            | Field::MonthShort
            | Field::MonthRoman
            | Field::Day
            | Field::DayOfYear
            | Field::DayOfWeek
            | Field::WeekOfMonth
            | Field::WeekOfYear => false,
            _ => return Ok(()),
        };
        if *self.is_iso.get_or_insert(is_iso) == is_iso {
            return Ok(());
        }
        Err(unreadable("invalid combination of date conventions").with_hint(
            "Do not mix Gregorian and ISO week date conventions in a formatting template.",
        ))
    }

    fn read(&mut self, field: Field, word: &str, reader: &mut Reader<'_>) -> Result<()> {
        self.has_half_days |= matches!(field, Field::Hour12 | Field::HalfOfDay(_));
        let (target, width) = match field {
            Field::Hour12 | Field::Hour24 => (&mut self.hour, 2),
            Field::Minute => (&mut self.minute, 2),
            Field::Second => (&mut self.second, 2),
            Field::SecondOfDay => (&mut self.second_of_day, word.len()),
            Field::Century => (&mut self.century, 2),
            Field::Month => (&mut self.month, 2),
            Field::Day => (&mut self.day, 2),
            Field::DayOfYear | Field::IsoDayOfYear => (&mut self.day_of_year, 3),
            Field::DayOfWeek => (&mut self.day_of_week, 1),
            Field::WeekOfMonth => (&mut self.week_of_month, 1),
            Field::WeekOfYear | Field::IsoWeek => (&mut self.week_of_year, 2),
            Field::Julian => (&mut self.julian, 1),
            Field::Quarter => return reader.number(&mut 0, 1).map(drop),
            Field::ZoneHour => {
                self.zone_sign = reader.zone_sign();
                (&mut self.zone_hour, 2)
            }
            Field::ZoneMinute => {
                self.zone_sign |= 1;
                (&mut self.zone_minute, 2)
            }
            Field::Fraction(digits) => {
                self.precision = word.starts_with("FF").then_some(digits).or(self.precision);
                let (target, all) =
                    if word == "MS" { (&mut self.millis, 3_usize) } else { (&mut self.micros, 6) };
                let length = reader.number(target, digits)?;
                *target *= 10_i64.pow(all.saturating_sub(length) as u32);
                return Ok(());
            }
            Field::IsoDayOfWeek => {
                reader.number(&mut self.day_of_week, 1)?;
                self.day_of_week = if self.day_of_week >= 7 { 1 } else { self.day_of_week + 1 };
                return Ok(());
            }
            Field::Year(digits) | Field::IsoYear(digits) => return self.read_year(digits, reader),
            Field::YearWithComma => return self.read_year_with_comma(reader),
            _ => return self.read_word(field, reader),
        };
        reader.number(target, width).map(drop)
    }

    /// A year of fewer than four digits is the one nearest to 2020.
    fn read_year(&mut self, digits: usize, reader: &mut Reader<'_>) -> Result<()> {
        self.year_digits = digits;
        if reader.number(&mut self.year, digits)? < 4 && digits < 4 {
            self.year += match self.year {
                ..70 | 100..520 => 2000,
                70..100 => 1900,
                _ => 1000,
            };
        }
        Ok(())
    }

    fn read_year_with_comma(&mut self, reader: &mut Reader<'_>) -> Result<()> {
        let (thousands, rest) = reader.rest.split_at(integer_length(reader.rest));
        let years = rest.strip_prefix(',').map(|rest| rest.split_at(integer_length(rest).min(3)));
        let number = |text: &str| text.parse::<i32>().ok().map(i64::from);
        let read = years
            .and_then(|(years, rest)| Some((number(thousands)? * 1000 + number(years)?, rest)));
        let (year, rest) = read.ok_or_else(|| unreadable("invalid input string for \"Y,YYY\""))?;
        (reader.rest, self.year_digits) = (rest, 4);
        reader.store(&mut self.year, year)
    }

    fn read_word(&mut self, field: Field, reader: &mut Reader<'_>) -> Result<()> {
        let letters =
            if matches!(field, Field::MonthShort | Field::DayShort) { 3 } else { usize::MAX };
        let (target, value) = match field {
            Field::HalfOfDay(true) => (&mut self.half, reader.word(&["A.M.", "P.M."], letters)?),
            Field::HalfOfDay(false) => (&mut self.half, reader.word(&["AM", "PM"], letters)?),
            Field::Era(true) => (&mut self.era, reader.word(&["A.D.", "B.C."], letters)?),
            Field::Era(false) => (&mut self.era, reader.word(&["AD", "BC"], letters)?),
            Field::MonthName | Field::MonthShort => {
                (&mut self.month, reader.word(&MONTHS, letters)? + 1)
            }
            Field::MonthRoman => (&mut self.month, 12 - reader.word(ROMAN.iter().rev(), letters)?),
            Field::DayName | Field::DayShort => {
                (&mut self.day_of_week, (reader.word(&DAYS, letters)? + 1) % 7 + 1)
            }
            _ => {
                let message =
                    format!("formatting field \"{}\" is only supported in to_char", reader.name);
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
            }
        };
        reader.store(target, value)
    }

    /// The day, counted from 2000-01-01, and the microseconds since its midnight.
    pub fn moment(&self, text: &str) -> Result<(i64, i64)> {
        let out_of_range = || {
            let message = format!("date/time field value out of range: \"{text}\"");
            Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message)
        };
        let time = self.time()?;
        Ok((self.days()?.ok_or_else(out_of_range)?, time.ok_or_else(out_of_range)?))
    }

    /// Microseconds since midnight; `None` if a field is out of range.
    fn time(&self) -> Result<Option<i64>> {
        let or = |given: i64, other: i64| if given == 0 { other } else { given };
        let mut hour = or(self.hour, self.second_of_day / 3600);
        let (minute, second) = (
            or(self.minute, self.second_of_day / 60 % 60),
            or(self.second, self.second_of_day % 60),
        );
        if self.has_half_days {
            if !(1..=12).contains(&hour) {
                let message = format!("hour \"{hour}\" is invalid for the 12-hour clock");
                return Err(unreadable(message)
                    .with_hint("Use the 24-hour clock, or give an hour between 1 and 12."));
            }
            hour = hour % 12 + 12 * self.half;
        }
        let micros = self.millis * 1000 + self.micros;
        let limits = [(hour, 24), (minute, 60), (second, 60), (micros, MICROS_PER_SECOND)];
        let is_valid = limits.iter().all(|(value, limit)| (0..*limit).contains(value));
        Ok(is_valid.then(|| (hour * 3600 + minute * 60 + second) * MICROS_PER_SECOND + micros))
    }

    /// The year, where 0 is 1 BC.
    fn year(&self) -> i64 {
        let sign = if self.era == 0 { 1 } else { -1 };
        match (self.century * sign, self.year % 100) {
            (century, _) if century == 0 || self.year != 0 && self.year_digits > 2 => {
                self.year * sign + i64::from(self.year * sign < 0)
            }
            (century @ 0.., _) if self.year == 0 => (century - 1) * 100 + 1,
            (century @ 0.., 0) => century * 100,
            (century @ 0.., year) => (century - 1) * 100 + year,
            (century, 0) => century * 100 + 1,
            (century, year) => (century + 1) * 100 - year + 1,
        }
    }

    /// Days since 2000-01-01; `None` if a field is out of range.
    fn days(&self) -> Result<Option<i64>> {
        if self.year().abs() > YEARS_MAX {
            return Ok(None);
        }
        let (mut year, mut month, mut day) = (self.year() as i32, 1, 1);
        let is_iso = self.is_iso == Some(true);
        // The Monday of the first ISO week, which has 4 January in it.
        let first_monday =
            |year| days_of_civil(year, 1, 4) - (days_of_civil(year, 1, 4) + 5).rem_euclid(7);
        if self.julian != 0 {
            let civil = Civil::of_days(self.julian - EPOCH_JULIAN_DAY);
            (year, month, day) = (civil.year, civil.month.into(), civil.day.into());
        }
        if is_iso && self.week_of_year != 0 {
            let weekday = match self.day_of_week {
                0 => 0,
                ..2 => 6,
                day => day - 2,
            };
            return Ok(Some(first_monday(year) + (self.week_of_year - 1) * 7 + weekday));
        }
        let first_of = |week: i64, or: i64| if week == 0 { or } else { (week - 1) * 7 + 1 };
        let (day_of_year, given_day) =
            (first_of(self.week_of_year, self.day_of_year), first_of(self.week_of_month, self.day));
        month = if self.month == 0 { month } else { self.month };
        day = if given_day == 0 { day } else { given_day };
        if day_of_year != 0 && (month <= 1 || day <= 1) {
            if year == 0 && self.era == 0 {
                return Err(unreadable("cannot calculate day of year without year information"));
            }
            if is_iso {
                return Ok(Some(first_monday(year) + day_of_year - 1));
            }
            let civil = Civil::of_days(days_of_civil(year, 1, 1) + day_of_year - 1);
            if civil.year != year {
                return Ok(None);
            }
            month = if month <= 1 { civil.month.into() } else { month };
            day = if day <= 1 { civil.day.into() } else { day };
        }
        let is_valid = (1..=12).contains(&month)
            && (1..=i64::from(days_of_month(year, month as i32))).contains(&day);
        Ok(is_valid.then(|| days_of_civil(year, month as i32, day as i32)))
    }

    /// The offset from UTC, if the text has one.
    pub fn offset_s(&self, text: &str) -> Result<Option<i32>> {
        if !(0..16).contains(&self.zone_hour) || !(0..60).contains(&self.zone_minute) {
            let message = format!("time zone displacement out of range: \"{text}\"");
            return Err(Error::new(sqlstate::INVALID_TIME_ZONE_DISPLACEMENT_VALUE, message));
        }
        let seconds = self.zone_sign * (self.zone_hour * 3600 + self.zone_minute * 60);
        Ok((self.zone_sign != 0).then_some(seconds as i32))
    }

    /// An instant at the template's precision.
    pub fn rounded(&self, micros: i64) -> i64 {
        let unit = 10_i64.pow(6 - self.precision.unwrap_or(6) as u32);
        micros.signum() * ((micros.abs() + unit / 2) / unit * unit)
    }
}
