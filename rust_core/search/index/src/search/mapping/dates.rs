//! Reads the dates of documents, as Unix milliseconds.
//!
//! `phantomdb/server/search/date_patterns.py` compiles a field's `format` to two lists. Its `patterns` accept
//! exactly the texts that OpenSearch does. Its `formats` are all that earlier releases stored, and also accept
//! loose spellings, such as a month without its zero.

use std::borrow::Cow;
use std::sync::OnceLock;

use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::{strtime, temporal::Pieces};
use jiff::tz::{Offset, TimeZone};
use regex_automata::meta::Regex;
use serde::Deserialize;

use super::field::truncated;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
/// A year of two digits lies in the century that begins here.
const CENTURY: i16 = 2000;
/// The calendar repeats every 400 years.
const CYCLE_MS: i64 = 146_097 * 86_400_000;
const PATTERN_BYTES_MAX: usize = 64 << 10;

/// A regular expression whose named groups are the parts of a date.
#[derive(Deserialize)]
#[serde(from = "String")]
pub(super) struct DatePattern {
    text: String,
    /// Compiled on first use, because each new field of a mapping parses all of the mapping again.
    regex: OnceLock<Option<Regex>>,
}

impl From<String> for DatePattern {
    fn from(text: String) -> Self {
        Self { text, regex: OnceLock::new() }
    }
}

impl DatePattern {
    fn regex(&self) -> Option<&Regex> {
        let compile = || {
            let config = Regex::config().nfa_size_limit(Some(PATTERN_BYTES_MAX));
            Regex::builder().configure(config).build(&format!("^(?:{})$", self.text)).ok()
        };
        self.regex.get_or_init(compile).as_ref()
    }

    /// The instant of a text; `None` unless it matches and names a valid date.
    pub(super) fn read(&self, text: &str) -> Option<i64> {
        let regex = self.regex()?;
        let mut captures = regex.create_captures();
        regex.captures(text, &mut captures);
        if !captures.is_match() {
            return None;
        }
        let part =
            |name: &str| captures.get_group_by_name(name).and_then(|span| text.get(span.range()));
        let number =
            |name: &str, absent: i8| part(name).map_or(Some(absent), |digits| digits.parse().ok());
        if let Some(unit) =
            ["epoch_millis", "epoch_second"].into_iter().find(|group| part(group).is_some())
        {
            return read_format(unit, text);
        }

        // A year that `Date` lacks is moved by whole cycles.
        let year: i64 = match (part("year"), part("short_year")) {
            (Some(digits), _) => digits.parse().ok()?,
            (None, Some(_)) => i64::from(CENTURY) + i64::from(number("short_year", 0)?),
            (None, None) => 1970,
        };
        let cycles = if (0..=9999).contains(&year) { 0 } else { year / 400 };
        let month = match part("month_name") {
            Some(name) => {
                MONTHS.into_iter().zip(1..=12_i8).find(|(prefix, _)| name.starts_with(*prefix))?.1
            }
            None => number("month", 1)?,
        };
        let date = Date::new((year - 400 * cycles) as i16, month, number("day", 1)?).ok()?;
        let time = Time::new(number("hour", 0)?, number("minute", 0)?, number("second", 0)?, 0);
        let local = date.to_datetime(time.ok()?);

        let offset = match (part("offset"), part("zone")) {
            (Some(given), _) => read_offset(given)?,
            (None, Some(name)) => zone_offset(name, local)?,
            (None, None) => Offset::UTC,
        };
        let ms = instant_ms(local, offset) + fraction_ms(part("fraction").unwrap_or_default())?;
        cycles.checked_mul(CYCLE_MS)?.checked_add(ms)
    }

    /// The nanoseconds of a matching text that `read` leaves out.
    pub(super) fn finer_ns(&self, text: &str) -> Option<i64> {
        let regex = self.regex()?;
        let mut captures = regex.create_captures();
        regex.captures(text, &mut captures);
        let part = |name| captures.get_group_by_name(name).and_then(|span| text.get(span.range()));
        let decimals = |name| Some(part(name)?.split_once('.')?.1);
        let digits = decimals("epoch_millis")
            .or_else(|| part("fraction").or_else(|| decimals("epoch_second"))?.get(3..))?;
        format!("{digits:0<6.6}").parse().ok()
    }
}

/// Reads `Z`, or a sign and pairs of digits for hours, minutes and seconds.
fn read_offset(text: &str) -> Option<Offset> {
    let digits = text.bytes().filter(u8::is_ascii_digit).map(|byte| i32::from(byte - b'0'));
    let seconds: i32 =
        digits.zip([36_000_i32, 3_600, 600, 60, 10, 1]).map(|(digit, unit)| digit * unit).sum();
    Offset::from_seconds(if text.starts_with('-') { -seconds } else { seconds }).ok()
}

/// The offset of a local time. One that the zone skips or repeats has the offset from before the change.
fn zone_offset(name: &str, local: DateTime) -> Option<Offset> {
    let instant = TimeZone::get(name).ok()?.to_timestamp(local).ok()?;
    let ahead_ms = instant_ms(local, Offset::UTC) - instant.as_millisecond();
    Offset::from_seconds((ahead_ms / 1_000) as i32).ok()
}

/// The whole milliseconds in the digits behind a second's decimal point.
fn fraction_ms(digits: &str) -> Option<i64> {
    let padded = digits.bytes().chain([b'0'; 3]).take(3);
    is_digits(digits).then(|| padded.fold(0_i64, |ms, digit| 10 * ms + i64::from(digit - b'0')))
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn instant_ms(local: DateTime, offset: Offset) -> i64 {
    // A `Timestamp` would end a day before the year 9999 does.
    let elapsed = local.duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0));
    elapsed.as_nanos().div_euclid(1_000_000) as i64 - i64::from(offset.seconds()) * 1_000
}

/// Reads a text in one of a field's `formats`: a name, or directives of `strptime`.
pub(super) fn read_format(format: &str, text: &str) -> Option<i64> {
    let real = || text.parse::<f64>().ok();
    let (date, time, offset) = match format {
        "epoch_millis" => return text.parse::<i64>().ok().or_else(|| truncated(real()?.floor())),
        "epoch_second" => return decimal_ms(text).or_else(|| truncated((real()? * 1e3).round())),
        "iso" => read_iso(text)?,
        _ => read_directives(format, text)?,
    };
    Some(instant_ms(date.to_datetime(time.unwrap_or_default()), offset.unwrap_or(Offset::UTC)))
}

/// Reads seconds with a decimal fraction, which a float would round.
fn decimal_ms(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.')?;
    let sign: i64 = if whole.starts_with('-') { -1 } else { 1 };
    whole.parse::<i64>().ok()?.checked_mul(1_000)?.checked_add(sign * fraction_ms(fraction)?)
}

fn read_directives(format: &str, text: &str) -> Option<(Date, Option<Time>, Option<Offset>)> {
    let parsed = strtime::parse(format, text).ok()?;
    let (mut year, has_century) = (parsed.year()?, format.contains("%Y"));

    // A short year is ambiguous, and so is any short part among digits without separators. Each directive has
    // two characters and stands for two digits, except that `%Y` stands for four.
    let is_short = is_digits(text) && text.len() < format.len() + 2 * usize::from(has_century);
    if is_short || has_century && year < 1000 && !text.contains(&format!("{year:04}")) {
        return None;
    }
    if !has_century {
        year = CENTURY + year % 100;
    }
    let date = Date::new(year, parsed.month().unwrap_or(1), parsed.day().unwrap_or(1)).ok()?;
    Some((date, parsed.to_time().ok(), parsed.offset()))
}

/// `strict_date_optional_time`: a year, a month, a day, or a day with a time.
fn read_iso(text: &str) -> Option<(Date, Option<Time>, Option<Offset>)> {
    let whole: Cow<'_, str> = match text.as_bytes() {
        [_, _, _, _] => format!("{text}-01-01").into(),
        [b'-', _, _, _, _] => format!("-00{}-01-01", &text[1..]).into(),
        [_, _, _, _, b'-', _, _] => format!("{text}-01").into(),
        [_, _, _, _, b'-', _, _, b'-', _, _] | [_, _, _, _, b'-', _, _, b'-', _, _, b'T', ..] => {
            text.into()
        }
        _ => return None,
    };
    let pieces = Pieces::parse(&*whole).ok()?;
    Some((pieces.date(), pieces.time(), pieces.to_numeric_offset()))
}
