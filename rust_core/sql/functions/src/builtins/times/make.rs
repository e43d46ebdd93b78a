//! Constructs dates, times and intervals from their fields.

use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{
    Civil, MICROS_PER_DAY, date_in_range, days_of_month, instant_in, instant_in_range,
    instant_of_local, interval_out_of_range,
};
use phantom_types::format::datetime::ZonedTime;
use phantom_types::format::read_text;
use phantom_types::packed::bytes_of;
use phantom_types::{Datum, Interval, NO_TYPMOD, TypeId};

use super::datetime::overflow;
use crate::Kernel;
use crate::builtins::definition::{Function, function, sql_function};
use crate::builtins::lanes::{Float8, Int4, Kind, Text};

const MAKE_INTERVAL: Kernel = Kernel::scalar(|arguments, _| {
    let whole = |at: usize| i64::from(Int4::of(&arguments[at]));
    let seconds = Float8::of(&arguments[6]);
    let micros = (seconds * 1_000_000.0).round_ties_even();
    if !(micros >= i64::MIN as f64 && micros < -(i64::MIN as f64)) {
        return Err(interval_out_of_range());
    }
    let narrow = |value: i64| i32::try_from(value).map_err(|_| interval_out_of_range());
    let below = (whole(4) * 60 + whole(5)) * 60 * 1_000_000;
    Ok(Datum::Interval(Interval {
        months: narrow(whole(0) * 12 + whole(1))?,
        days: narrow(whole(2) * 7 + whole(3))?,
        micros: below.checked_add(micros as i64).ok_or_else(interval_out_of_range)?,
    }))
});

const MAKE_DATE: Kernel = Kernel::scalar(|arguments, _| {
    let [year, month, day] = [0, 1, 2].map(|at| Int4::of(&arguments[at]));
    // The error shows a BC year in astronomical numbering, which has a year 0.
    let shown = if year < 0 { year.saturating_add(1) } else { year };
    let days = days_of(year, month, day).ok_or_else(|| no_date(shown, month, day))?;
    if !date_in_range(days) {
        return Err(overflow(&format!("date out of range: {year}-{month:02}-{day:02}")));
    }
    Ok(Datum::Date(days as i32))
});

const MAKE_TIME: Kernel = Kernel::scalar(|arguments, _| {
    let (hour, minute) = (Int4::of(&arguments[0]), Int4::of(&arguments[1]));
    time_of(hour, minute, Float8::of(&arguments[2])).map(Datum::Time)
});

const MAKE_TIMESTAMP: Kernel =
    Kernel::scalar(|arguments, _| local_of(arguments).map(Datum::Timestamp));

const MAKE_TIMESTAMPTZ: Kernel = Kernel::scalar(|arguments, cx| {
    let civil = Civil::of_micros(local_of(arguments)?);
    let micros = instant_of_local(&civil, &cx.format.time_zone);
    micros.map(Datum::TimestampTz).ok_or_else(|| overflow("timestamp out of range"))
});

/// Unlike elsewhere, a zone that is a signed number counts east as positive.
const MAKE_TIMESTAMPTZ_IN_ZONE: Kernel = Kernel::scalar(|arguments, cx| {
    let local = local_of(arguments)?;
    let zone = Text::of(&arguments[6]);
    let invalid = |message| Error::new(sqlstate::INVALID_PARAMETER_VALUE, message);
    if zone.starts_with(|c: char| c.is_ascii_digit()) {
        return Err(invalid(format!(
            "invalid input syntax for type numeric time zone: \"{zone}\""
        ))
        .with_hint("Begin the offset with a sign."));
    }
    if !zone.starts_with(['+', '-']) {
        return instant_in(zone, local).map(Datum::TimestampTz);
    }

    let midnight = read_text(TypeId::TIMETZ, NO_TYPMOD, &format!("00:00{zone}"), cx)
        .map_err(|_| invalid(format!("numeric time zone \"{zone}\" out of range")))?;
    let instant = Some(local + ZonedTime::of(bytes_of(&midnight)).utc_micros())
        .filter(|micros| instant_in_range(*micros));
    instant.map(Datum::TimestampTz).ok_or_else(|| overflow("timestamp out of range"))
});

/// A timestamp from year, month, day, hour, minute and seconds. Fails with 22008.
fn local_of(arguments: &[Datum]) -> Result<i64> {
    let [year, month, day, hour, minute] = [0, 1, 2, 3, 4].map(|at| Int4::of(&arguments[at]));
    let seconds = Float8::of(&arguments[5]);
    let days = days_of(year, month, day).ok_or_else(|| no_date(year, month, day))?;
    let time = time_of(hour, minute, seconds)?;
    let local = days.checked_mul(MICROS_PER_DAY).and_then(|micros| micros.checked_add(time));
    local.filter(|&local| instant_in_range(local)).ok_or_else(|| {
        overflow(&format!(
            "timestamp out of range: {year}-{month:02}-{day:02} {hour}:{minute:02}:{}",
            shown_seconds(seconds)
        ))
    })
}

/// Days since 2000-01-01; a negative year is one before Christ. `None` if there is no such date.
fn days_of(year: i32, month: i32, day: i32) -> Option<i64> {
    let astronomical = if year < 0 { year.checked_add(1)? } else { year };
    let is_date = year != 0
        && (1..=12).contains(&month)
        && (1..=days_of_month(astronomical, month)).contains(&day);
    let civil = Civil { year: astronomical, month, day, ..Civil::default() };
    is_date.then(|| civil.days())
}

fn no_date(year: i32, month: i32, day: i32) -> Error {
    overflow(&format!("date field value out of range: {year}-{month:02}-{day:02}"))
}

/// Microseconds since midnight. Fails with 22008.
fn time_of(hour: i32, minute: i32, seconds: f64) -> Result<i64> {
    if (0..=24).contains(&hour) && (0..=59).contains(&minute) && (0.0..=60.0).contains(&seconds) {
        let micros = (seconds * 1_000_000.0).round_ties_even() as i64;
        let whole = (i64::from(hour) * 60 + i64::from(minute)) * 60_000_000 + micros;
        if whole <= MICROS_PER_DAY {
            return Ok(whole);
        }
    }
    let seconds = shown_seconds(seconds);
    let message = format!("time field value out of range: {hour}:{minute:02}:{seconds}");
    Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message))
}

/// C's `%02g`.
fn shown_seconds(seconds: f64) -> String {
    let mut shown = String::new();
    phantom_types::float::write_short_float(seconds, &mut shown);
    if shown.len() < 2 { format!("0{shown}") } else { shown }
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("make_timestamp(int4, int4, int4, int4, int4, float8)", MAKE_TIMESTAMP),
    function("make_timestamptz(int4, int4, int4, int4, int4, float8)", MAKE_TIMESTAMPTZ),
    function("make_interval(int4, int4, int4, int4, int4, int4, float8)", MAKE_INTERVAL),
    function("make_date(int4, int4, int4)", MAKE_DATE),
    function("make_time(int4, int4, float8)", MAKE_TIME),
    function("make_timestamptz(int4, int4, int4, int4, int4, float8, text)", MAKE_TIMESTAMPTZ_IN_ZONE),
    sql_function("timeofday()", "to_char(clock_timestamp(), 'Dy Mon DD HH24:MI:SS.US YYYY TZ')"),
];
