//! Interval functions, and arithmetic of intervals with dates and times.

use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{
    Civil, MICROS_PER_DAY, bin, civil_of_instant, days_of_month, instant_in_range,
    instant_of_civil, instant_of_local, interval_out_of_range, interval_part,
    interval_part_numeric, time_part, time_part_numeric, truncate_interval,
};
use phantom_types::{Datum, Interval, TimeZone};

use super::datetime::{date_as_timestamp, is_finite_instant, overflow};
use crate::Kernel;
use crate::builtins::datetime::current_date;
use crate::builtins::definition::{Function, function};
use crate::builtins::division_by_zero;
use crate::builtins::lanes::{
    Bool, Date, Decimal, Float8, Int4, Kind, Span, Text, Time, Timestamp, TimestampTz, by_row,
};

by_row! {
    INTERVAL_UM(Span) -> Span = |a| a.negate();
    INTERVAL_FINITE(Span) -> Bool = |_a| Ok(true);
    INTERVAL_JUSTIFY_HOURS(Span) -> Span = |a| a.justify_hours();
    INTERVAL_JUSTIFY_DAYS(Span) -> Span = |a| a.justify_days();
    INTERVAL_JUSTIFY_INTERVAL(Span) -> Span = |a| a.justify();
    TIME_INTERVAL(Time) -> Span = |time| Ok(Interval { micros: time, ..Interval::default() });
    INTERVAL_TIME(Span) -> Time = |a| Ok(a.micros.rem_euclid(MICROS_PER_DAY));
}

by_row! {
    INTERVAL_PL(Span, Span) -> Span = |a, b| a.add(b);
    INTERVAL_MI(Span, Span) -> Span = |a, b| a.subtract(b);
    INTERVAL_MUL(Span, Float8) -> Span = |a, factor| a.scale(|value| value * factor);
    MUL_D_INTERVAL(Float8, Span) -> Span = |factor, a| a.scale(|value| value * factor);
    INTERVAL_DIV(Span, Float8) -> Span = |a, divisor| {
        if divisor == 0.0 {
            return Err(division_by_zero());
        }
        a.divide(divisor)
    };
    INTERVAL_SCALE(Span, Int4) -> Span = |a, typmod| Ok(a.fit(typmod));
    TIME_PL_INTERVAL(Time, Span) -> Time = |time, a| Ok(on_clock(time, a.micros));
    INTERVAL_PL_TIME(Span, Time) -> Time = |a, time| Ok(on_clock(time, a.micros));
    TIME_MI_INTERVAL(Time, Span) -> Time = |time, a| Ok(on_clock(time, a.micros.wrapping_neg()));
    TIME_MI_TIME(Time, Time) -> Span = |a, b| Ok(Interval { micros: a - b, ..Interval::default() });
    TIMESTAMP_PL_INTERVAL(Timestamp, Span) -> Timestamp = |micros, a| shift(micros, a, None);
    INTERVAL_PL_TIMESTAMP(Span, Timestamp) -> Timestamp = |a, micros| shift(micros, a, None);
    TIMESTAMP_MI_INTERVAL(Timestamp, Span) -> Timestamp = |micros, a| shift(micros, negated(a), None);
    DATE_PL_INTERVAL(Date, Span) -> Timestamp = |date, a| shift(date_as_timestamp(date)?, a, None);
    INTERVAL_PL_DATE(Span, Date) -> Timestamp = |a, date| shift(date_as_timestamp(date)?, a, None);
    DATE_MI_INTERVAL(Date, Span) -> Timestamp = |date, a| {
        shift(date_as_timestamp(date)?, negated(a), None)
    };
    TIMESTAMP_MI(Timestamp, Timestamp) -> Span = |a, b| difference(a, b);
    TIMESTAMPTZ_MI(TimestampTz, TimestampTz) -> Span = |a, b| difference(a, b);
    TIMESTAMP_AGE(Timestamp, Timestamp) -> Span = |a, b| age(a, b, &TimeZone::utc());
}

pub(crate) const TIMESTAMPTZ_PL_INTERVAL: Kernel = Kernel::scalar(|arguments, cx| {
    let (micros, a) = (TimestampTz::of(&arguments[0]), Span::of(&arguments[1]));
    shift(micros, a, Some(&cx.format.time_zone)).map(Datum::TimestampTz)
});
const INTERVAL_PL_TIMESTAMPTZ: Kernel = Kernel::scalar(|arguments, cx| {
    let (a, micros) = (Span::of(&arguments[0]), TimestampTz::of(&arguments[1]));
    shift(micros, a, Some(&cx.format.time_zone)).map(Datum::TimestampTz)
});
const TIMESTAMPTZ_MI_INTERVAL: Kernel = Kernel::scalar(|arguments, cx| {
    let (micros, a) = (TimestampTz::of(&arguments[0]), Span::of(&arguments[1]));
    shift(micros, negated(a), Some(&cx.format.time_zone)).map(Datum::TimestampTz)
});

const TIMESTAMPTZ_AGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (a, b) = (TimestampTz::of(&arguments[0]), TimestampTz::of(&arguments[1]));
    age(a, b, &cx.format.time_zone).map(Datum::Interval)
});
/// `age(timestamptz)`: the age at today's midnight in the session's zone.
const TIMESTAMPTZ_AGE_TODAY: Kernel = Kernel::scalar(|arguments, cx| {
    let civil = Civil::of_days(current_date(cx).into());
    let today =
        instant_of_local(&civil, &cx.format.time_zone).ok_or_else(timestamp_out_of_range)?;
    age(today, TimestampTz::of(&arguments[0]), &cx.format.time_zone).map(Datum::Interval)
});
const TIMESTAMP_AGE_TODAY: Kernel = Kernel::scalar(|arguments, cx| {
    let today = date_as_timestamp(current_date(cx))?;
    age(today, Timestamp::of(&arguments[0]), &TimeZone::utc()).map(Datum::Interval)
});

const INTERVAL_TRUNC: Kernel = Kernel::scalar(|arguments, _| {
    truncate_interval(Text::of(&arguments[0]), Span::of(&arguments[1])).map(Datum::Interval)
});
const EXTRACT_INTERVAL: Kernel = Kernel::scalar(|arguments, _| {
    let part = interval_part_numeric(Text::of(&arguments[0]), Span::of(&arguments[1]))?;
    Ok(part.map_or(Datum::Null, Datum::Numeric))
});
const INTERVAL_PART: Kernel = Kernel::scalar(|arguments, _| {
    let part = interval_part(Text::of(&arguments[0]), Span::of(&arguments[1]))?;
    Ok(part.map_or(Datum::Null, Datum::Float8))
});

by_row! {
    EXTRACT_TIME(Text, Time) -> Option<Decimal> = |unit, time| time_part_numeric(unit, time, None);
    TIME_PART(Text, Time) -> Option<Float8> = |unit, time| time_part(unit, time, None);
}

const TIMESTAMP_BIN: Kernel = Kernel::scalar(|arguments, _| {
    let (micros, origin) = (Timestamp::of(&arguments[1]), Timestamp::of(&arguments[2]));
    finite_bin(Span::of(&arguments[0]), micros, origin).map(Datum::Timestamp)
});
const TIMESTAMPTZ_BIN: Kernel = Kernel::scalar(|arguments, _| {
    let (micros, origin) = (TimestampTz::of(&arguments[1]), TimestampTz::of(&arguments[2]));
    finite_bin(Span::of(&arguments[0]), micros, origin).map(Datum::TimestampTz)
});

/// Adds microseconds to a time of day, wrapping around at midnight.
pub(crate) fn on_clock(time: i64, micros: i64) -> i64 {
    (time + micros % MICROS_PER_DAY).rem_euclid(MICROS_PER_DAY)
}

/// Negates an interval. A field with the minimum value wraps and stays unchanged.
fn negated(a: Interval) -> Interval {
    Interval {
        months: a.months.wrapping_neg(),
        days: a.days.wrapping_neg(),
        micros: a.micros.wrapping_neg(),
    }
}

/// Adds an interval to a timestamp, or to an instant in `zone`: first months and days in local
/// time, then microseconds. Fails with 22008.
pub(crate) fn shift(micros: i64, a: Interval, zone: Option<&TimeZone>) -> Result<i64> {
    if !is_finite_instant(micros) {
        return Ok(micros);
    }
    let read = |micros| match zone {
        Some(zone) => civil_of_instant(micros, zone).0,
        None => Civil::of_micros(micros),
    };
    let write = |civil: &Civil| match zone {
        Some(zone) => instant_of_local(civil, zone),
        None => instant_of_civil(civil, 0),
    };
    let mut out = micros;
    if a.months != 0 {
        let civil = read(out);
        let months = i64::from(civil.year) * 12 + i64::from(civil.month) - 1 + i64::from(a.months);
        let year = i32::try_from(months.div_euclid(12)).map_err(|_| timestamp_out_of_range())?;
        let month = months.rem_euclid(12) as i32 + 1;
        let day = civil.day.min(days_of_month(year, month));
        out = write(&Civil { year, month, day, ..civil }).ok_or_else(timestamp_out_of_range)?;
    }
    if a.days != 0 {
        let civil = read(out);
        let Civil { year, month, day, .. } = Civil::of_days(civil.days() + i64::from(a.days));
        out = write(&Civil { year, month, day, ..civil }).ok_or_else(timestamp_out_of_range)?;
    }
    out.checked_add(a.micros)
        .filter(|&out| instant_in_range(out))
        .ok_or_else(timestamp_out_of_range)
}

fn timestamp_out_of_range() -> Error {
    overflow("timestamp out of range")
}

/// `a - b` as an interval of days and hours. Fails with 22008.
fn difference(a: i64, b: i64) -> Result<Interval> {
    if !is_finite_instant(a) || !is_finite_instant(b) {
        return Err(overflow("cannot subtract infinite timestamps"));
    }
    let micros = a.checked_sub(b).ok_or_else(interval_out_of_range)?;
    Interval { micros, ..Interval::default() }.justify_hours()
}

/// `a - b` in years, months, days and time, by the local calendar of `zone`. Fails with 22008.
fn age(a: i64, b: i64, zone: &TimeZone) -> Result<Interval> {
    if !is_finite_instant(a) || !is_finite_instant(b) {
        return Err(timestamp_out_of_range());
    }
    let (later, earlier) = if a < b { (b, a) } else { (a, b) };
    let (to, from) = (civil_of_instant(later, zone).0, civil_of_instant(earlier, zone).0);
    let mut micros = to.time_micros() - from.time_micros();
    let mut days = to.day - from.day;
    let mut months = (to.year - from.year) * 12 + to.month - from.month;
    if micros < 0 {
        micros += MICROS_PER_DAY;
        days -= 1;
    }
    // A borrowed month has the length of the earlier argument's month.
    while days < 0 {
        days += days_of_month(from.year, from.month);
        months -= 1;
    }
    let age = Interval { months, days, micros };
    if a < b { age.negate() } else { Ok(age) }
}

fn finite_bin(stride: Interval, micros: i64, origin: i64) -> Result<i64> {
    if !is_finite_instant(micros) {
        return Ok(micros);
    }
    if !is_finite_instant(origin) {
        return Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "origin out of range"));
    }
    bin(stride, micros, origin)
}

by_row! {
    ADD_IN_ZONE(TimestampTz, Span, Text) -> TimestampTz = |instant, span, zone| {
        shift(instant, span, Some(&phantom_datetime::zone_offset(zone)?))
    };
    SUBTRACT_IN_ZONE(TimestampTz, Span, Text) -> TimestampTz = |instant, span, zone| {
        shift(instant, negated(span), Some(&phantom_datetime::zone_offset(zone)?))
    };
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("interval_um(interval)", INTERVAL_UM),
    function("interval_pl(interval, interval)", INTERVAL_PL),
    function("interval_mi(interval, interval)", INTERVAL_MI),
    function("date_part(text, interval)", INTERVAL_PART),
    function("justify_hours(interval)", INTERVAL_JUSTIFY_HOURS),
    function("timestamptz_mi(timestamptz, timestamptz)", TIMESTAMPTZ_MI),
    function("timestamptz_pl_interval(timestamptz, interval)", TIMESTAMPTZ_PL_INTERVAL),
    function("timestamptz_mi_interval(timestamptz, interval)", TIMESTAMPTZ_MI_INTERVAL),
    function("age(timestamptz, timestamptz)", TIMESTAMPTZ_AGE),
    function("interval(interval, int4)", INTERVAL_SCALE),
    function("date_trunc(text, interval)", INTERVAL_TRUNC),
    function("justify_days(interval)", INTERVAL_JUSTIFY_DAYS),
    function("interval_div(interval, float8)", INTERVAL_DIV),
    function("interval(time)", TIME_INTERVAL),
    function("date_part(text, time)", TIME_PART),
    function("age(timestamptz)", TIMESTAMPTZ_AGE_TODAY),
    function("isfinite(interval)", INTERVAL_FINITE),
    function("time(interval)", INTERVAL_TIME),
    function("interval_mul(interval, float8)", INTERVAL_MUL),
    function("mul_d_interval(float8, interval)", MUL_D_INTERVAL),
    function("time_mi_time(time, time)", TIME_MI_TIME),
    function("time_pl_interval(time, interval)", TIME_PL_INTERVAL),
    function("time_mi_interval(time, interval)", TIME_MI_INTERVAL),
    function("interval_pl_time(interval, time)", INTERVAL_PL_TIME),
    function("timestamp_mi(timestamp, timestamp)", TIMESTAMP_MI),
    function("timestamp_pl_interval(timestamp, interval)", TIMESTAMP_PL_INTERVAL),
    function("timestamp_mi_interval(timestamp, interval)", TIMESTAMP_MI_INTERVAL),
    function("age(timestamp, timestamp)", TIMESTAMP_AGE),
    function("age(timestamp)", TIMESTAMP_AGE_TODAY),
    function("date_pl_interval(date, interval)", DATE_PL_INTERVAL),
    function("date_mi_interval(date, interval)", DATE_MI_INTERVAL),
    function("interval_pl_date(interval, date)", INTERVAL_PL_DATE),
    function("interval_pl_timestamp(interval, timestamp)", INTERVAL_PL_TIMESTAMP),
    function("interval_pl_timestamptz(interval, timestamptz)", INTERVAL_PL_TIMESTAMPTZ),
    function("justify_interval(interval)", INTERVAL_JUSTIFY_INTERVAL),
    function("date_bin(interval, timestamp, timestamp)", TIMESTAMP_BIN),
    function("date_bin(interval, timestamptz, timestamptz)", TIMESTAMPTZ_BIN),
    function("extract(text, time)", EXTRACT_TIME),
    function("extract(text, interval)", EXTRACT_INTERVAL),
    function("date_add(timestamptz, interval) -> timestamptz stable", TIMESTAMPTZ_PL_INTERVAL).oid(9253).yielding(),
    function("date_add(timestamptz, interval, text) -> timestamptz", ADD_IN_ZONE).oid(9254).yielding(),
    function("date_subtract(timestamptz, interval) -> timestamptz stable", TIMESTAMPTZ_MI_INTERVAL).oid(9255).yielding(),
    function("date_subtract(timestamptz, interval, text) -> timestamptz", SUBTRACT_IN_ZONE).oid(9256).yielding(),
];
