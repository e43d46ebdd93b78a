//! `to_char` of dates, times and intervals; `to_date` and `to_timestamp`.

use std::fmt::Write;

use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{Civil, civil_of_instant, days_of_civil, instant_of_local};
use phantom_types::lexical::TO_STRING;
use phantom_types::{Datum, EvalContext, Interval};

use super::reading::read;
use super::template::{Case, Field, Piece, pieces};
use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Date, Float8, Kind, Span, Text, Timestamp, TimestampTz, by_row};
use crate::builtins::out_of_range;

pub(super) const MONTHS: [&str; 12] = [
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
pub(super) const DAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
pub(super) const ROMAN: [&str; 12] =
    ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

const MICROS_PER_SECOND: i64 = 1_000_000;
/// 1970-01-01 in seconds since 2000-01-01.
const UNIX_EPOCH_SECONDS: f64 = -946_684_800.0;
/// 2000-01-01 as a Julian day.
pub(super) const EPOCH_JULIAN_DAY: i64 = 2_451_545;
/// Characters of the longest name of a month or a day.
const NAME_WIDTH: usize = 9;

/// The value to format: a date and time, or an interval.
struct Moment {
    civil: Civil,
    hour: i64,
    /// Seconds ahead of UTC, and the zone's name.
    zone: Option<(i32, String)>,
    is_interval: bool,
}

const TIMESTAMPTZ_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let micros = TimestampTz::of(&arguments[0]);
    if matches!(micros, i64::MAX | i64::MIN) {
        return Ok(Datum::Null);
    }
    let (civil, offset) = civil_of_instant(micros, &cx.format.time_zone);
    let zone = Some((offset.seconds, offset.abbreviation.clone()));
    let moment = Moment { civil, hour: civil.hour.into(), zone, is_interval: false };
    write(&moment, Text::of(&arguments[1]), cx)
});

const TIMESTAMP_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let micros = Timestamp::of(&arguments[0]);
    if matches!(micros, i64::MAX | i64::MIN) {
        return Ok(Datum::Null);
    }
    let civil = Civil::of_micros(micros);
    let moment = Moment { civil, hour: civil.hour.into(), zone: None, is_interval: false };
    write(&moment, Text::of(&arguments[1]), cx)
});

const INTERVAL_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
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
    let moment = Moment { civil, hour: seconds / 3600, zone: None, is_interval: true };
    write(&moment, Text::of(&arguments[1]), cx)
});

fn write(moment: &Moment, template: &str, cx: &EvalContext) -> Result<Datum> {
    if template.is_empty() {
        return Ok(Datum::Null);
    }
    let mut out = String::new();
    for piece in pieces(template, cx.format.locales)? {
        match piece {
            Piece::Text(text, _) => out.push_str(&text),
            Piece::Field { field, case, is_fill_mode, ending, .. } => {
                let start = out.len();
                moment.field(field, (case, is_fill_mode), &mut out)?;
                let last = out[start..].chars().last();
                if let (Some(ending), Some('0'..='9')) = (ending, last)
                    && !is_of_zone(field)
                {
                    let word = ordinal(&out[start..]);
                    out.push_str(&in_case(word, ending));
                }
            }
        }
        cx.meter.afford(out.len())?;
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
    fn field(
        &self,
        field: Field,
        (case, is_fill_mode): (Case, bool),
        out: &mut String,
    ) -> Result<()> {
        if self.is_interval && is_of_calendar(field) {
            let message = "invalid format specification for an interval value";
            return Err(Error::new(sqlstate::INVALID_DATETIME_FORMAT, message)
                .with_hint("Intervals are not tied to specific calendar dates."));
        }
        let counts_weeks =
            matches!(field, Field::IsoYear(_) | Field::IsoWeek | Field::IsoDayOfYear);
        if self.is_interval && (counts_weeks || field == Field::Julian) {
            return Err(Error::unsupported("to_char of an interval as an ISO or Julian date"));
        }
        if let Some((value, width)) = self.number(field) {
            // For these fields, a minus sign does not count toward the width.
            let is_wider = match field {
                Field::Hour12 | Field::Hour24 => self.hour < 0,
                Field::Year(2..) => self.year() < 0,
                Field::Minute | Field::Second | Field::Month | Field::Century => value < 0,
                _ => false,
            };
            let width = if is_fill_mode { 0 } else { width + usize::from(is_wider) };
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
                let is_pm = self.hour % 24 >= 12;
                let half = dotted(if is_pm { "PM" } else { "AM" }, has_dots);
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
            Field::MonthName | Field::MonthShort | Field::MonthRoman => {
                self.month(field, (case, is_fill_mode), out);
            }
            Field::DayName => {
                let width = if is_fill_mode { 0 } else { NAME_WIDTH };
                let name = in_case(DAYS[self.day_of_week()], case);
                write!(out, "{name:width$}").expect(TO_STRING);
            }
            Field::DayShort => out.push_str(&in_case(&DAYS[self.day_of_week()][..3], case)),
            _ if is_of_zone(field) => self.zone(field, (case, is_fill_mode), out),
            // An interval may have no month, and then no quarter.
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
        if self.is_interval || year > 0 { year } else { 1 - year }
    }

    /// The value of a numeric field and its minimum number of digits; `None` for other fields.
    fn number(&self, field: Field) -> Option<(i64, usize)> {
        let civil = &self.civil;
        let day_of_year = || {
            if self.is_interval {
                (i64::from(civil.year) * 12 + i64::from(civil.month)) * 30 + i64::from(civil.day)
            } else {
                civil.days() - days_of_civil(civil.year, 1, 1) + 1
            }
        };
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
                year if self.is_interval => (year / 100, 2),
                year if year > 0 => ((year - 1) / 100 + 1, 2),
                year => (year / 100 - 1, 2),
            },
            Field::DayOfYear => (day_of_year(), 3),
            Field::IsoDayOfYear => {
                ((i64::from(civil.iso_week().1) - 1) * 7 + self.day_of_week() as i64 + 1, 3)
            }
            Field::Month => (civil.month.into(), 2),
            Field::Day => (civil.day.into(), 2),
            Field::DayOfWeek => ((self.day_of_week() as i64 + 1) % 7 + 1, 0),
            Field::IsoDayOfWeek => (self.day_of_week() as i64 + 1, 0),
            Field::WeekOfMonth => (i64::from((civil.day - 1) / 7 + 1), 0),
            Field::WeekOfYear => ((day_of_year() - 1) / 7 + 1, 2),
            Field::IsoWeek => (civil.iso_week().1.into(), 2),
            Field::Quarter if civil.month != 0 => (i64::from((civil.month - 1) / 3 + 1), 0),
            Field::Julian => (civil.days() + EPOCH_JULIAN_DAY, 0),
            _ => return None,
        })
    }

    fn month(&self, field: Field, (case, is_fill_mode): (Case, bool), out: &mut String) {
        let month = self.civil.month;
        let padded = |text: &str, width: usize| {
            let width = if is_fill_mode { 0 } else { width };
            format!("{text:width$}")
        };
        // The months of an interval may be zero, or count back from the end of a year.
        let is_negative = self.is_interval && (month < 0 || self.civil.year < 0);
        let at = (month - i32::from(!is_negative)).rem_euclid(12) as usize;
        match field {
            _ if month == 0 && self.civil.year == 0 => {}
            Field::MonthRoman => out.push_str(&padded(&in_case(ROMAN[at], case), 4)),
            Field::MonthShort => out.push_str(&in_case(&MONTHS[at][..3], case)),
            _ => out.push_str(&padded(&in_case(MONTHS[at], case), NAME_WIDTH)),
        }
    }

    fn zone(&self, field: Field, (case, is_fill_mode): (Case, bool), out: &mut String) {
        let (seconds, name) = self.zone.clone().unwrap_or_default();
        let sign = if seconds < 0 { '-' } else { '+' };
        let (hours, minutes) = (seconds.abs() / 3600, seconds.abs() / 60 % 60);
        let width = if is_fill_mode && field == Field::ZoneOffset { 0 } else { 2 };
        let shown = match field {
            Field::ZoneName => in_case(&name, case),
            Field::ZoneMinute => format!("{minutes:02}"),
            Field::ZoneOffset if minutes != 0 => format!("{sign}{hours:0width$}:{minutes:02}"),
            _ => format!("{sign}{hours:0width$}"),
        };
        out.push_str(&shown);
    }
}

fn last_digits(year: i64, digits: usize) -> i64 {
    if digits == 4 { year } else { year % 10_i64.pow(digits as u32) }
}

fn is_of_zone(field: Field) -> bool {
    matches!(field, Field::ZoneName | Field::ZoneHour | Field::ZoneMinute | Field::ZoneOffset)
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

by_row! {
    TO_DATE(Text, Text) -> Date = |text, template; cx| {
        let (days, _) = read(text, template, cx.format.locales)?.moment(text)?;
        let in_range = i32::try_from(days).ok().filter(|_| phantom_datetime::date_in_range(days));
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
        let is_in_range = micros.abs() < 9.3e18 && phantom_datetime::instant_in_range(micros as i64);
        if is_in_range { Ok(micros as i64) } else { Err(out_of_range("timestamp")) }
    };
}

const TO_TIMESTAMP: Kernel = Kernel::scalar(|arguments, cx| {
    let text = Text::of(&arguments[0]);
    let read = read(text, Text::of(&arguments[1]), cx.format.locales)?;
    let (days, time) = read.moment(text)?;
    let civil = Civil::of_micros(time);
    let Civil { year, month, day, .. } = Civil::of_days(days);
    let local = Civil { year, month, day, ..civil };
    let instant = match read.offset_s(text)? {
        Some(offset) => phantom_datetime::instant_of_civil(&local, offset),
        None => instant_of_local(&local, &cx.format.time_zone),
    };
    let instant = instant.ok_or_else(|| {
        let message = format!("timestamp out of range: \"{text}\"");
        Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message)
    })?;
    Ok(Datum::TimestampTz(read.rounded(instant)))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("to_timestamp(float8)", FLOAT8_TIMESTAMPTZ),
    function("to_char(interval, text)", INTERVAL_TO_CHAR),
    function("to_char(timestamptz, text)", TIMESTAMPTZ_TO_CHAR),
    function("to_timestamp(text, text)", TO_TIMESTAMP),
    function("to_date(text, text)", TO_DATE),
    function("to_char(timestamp, text)", TIMESTAMP_TO_CHAR),
];
