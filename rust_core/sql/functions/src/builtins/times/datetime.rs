//! Functions of dates and instants.

use std::cmp::Ordering;

use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{
    Civil, DATE_INFINITY, DATE_NEGATIVE_INFINITY, INSTANT_INFINITY, INSTANT_NEGATIVE_INFINITY,
    MICROS_PER_DAY, civil_of_instant, date_in_range, date_part_as_timestamp, date_part_numeric,
    fit_instant, instant_in, instant_in_range, instant_of_civil, instant_of_local, instant_part,
    instant_part_numeric, local_in, truncate, write_interval, zone_offset,
};
use phantom_types::{Datum, EvalContext, Interval, IntervalOutput, SessionFormat};

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{
    Bool, Date, Int4, Kind, Span, Text, Time, Timestamp, TimestampTz, binary, by_row, map1, unary,
};

binary! {
    DATE_PLI(Date, Int4) -> Date = |date, days| shift(date, days.into());
    DATE_MII(Date, Int4) -> Date = |date, days| shift(date, -i64::from(days));
    INTEGER_PL_DATE(Int4, Date) -> Date = |days, date| shift(date, days.into());
    DATE_MI(Date, Date) -> Int4 = |a, b| {
        if !is_finite(a) || !is_finite(b) {
            return Err(overflow("cannot subtract infinite dates"));
        }
        Ok((i64::from(a) - i64::from(b)) as i32)
    };
    TIMESTAMPTZ_SCALE(TimestampTz, Int4) -> TimestampTz = |micros, typmod| {
        Ok(fit_instant(micros, typmod))
    };
}

unary! {
    DATE_FINITE(Date) -> Bool = |date| Ok(is_finite(date));
}

by_row! {
    DATETIME_TIMESTAMP(Date, Time) -> Timestamp = |date, time| at_time(date, time);
    TIMEDATE_PL(Time, Date) -> Timestamp = |time, date| at_time(date, time);
    TIME_SCALE(Time, Int4) -> Time = |micros, typmod| Ok(fit_instant(micros, typmod));
    TIMESTAMP_SCALE(Timestamp, Int4) -> Timestamp = |micros, typmod| Ok(fit_instant(micros, typmod));
    TIMESTAMPTZ_FINITE(TimestampTz) -> Bool = |micros| Ok(is_finite_instant(micros));
    TIMESTAMP_FINITE(Timestamp) -> Bool = |micros| Ok(is_finite_instant(micros));
    DATE_TIMESTAMP(Date) -> Timestamp = |date| date_as_timestamp(date);
    TIMESTAMP_DATE(Timestamp) -> Date = |micros| {
        Ok(match micros {
            INSTANT_INFINITY => DATE_INFINITY,
            INSTANT_NEGATIVE_INFINITY => DATE_NEGATIVE_INFINITY,
            _ => micros.div_euclid(MICROS_PER_DAY) as i32,
        })
    };
}

const DATE_TIMESTAMPTZ: Kernel = Kernel::vector(
    |arguments, cx| Ok(Datum::TimestampTz(midnight(Date::of(&arguments[0]), &cx.format)?)),
    |arguments, selection, cx| {
        map1::<Date, TimestampTz>(arguments, selection, &cx.meter, |date| {
            midnight(date, &cx.format)
        })
    },
);

const TIMESTAMPTZ_DATE: Kernel = Kernel::vector(
    |arguments, cx| Ok(Datum::Date(date_of(TimestampTz::of(&arguments[0]), &cx.format))),
    |arguments, selection, cx| {
        map1::<TimestampTz, Date>(arguments, selection, &cx.meter, |micros| {
            Ok(date_of(micros, &cx.format))
        })
    },
);

const TIMESTAMPTZ_TRUNC: Kernel = Kernel::scalar(|arguments, cx| {
    let (unit, micros) = (Text::of(&arguments[0]), TimestampTz::of(&arguments[1]));
    truncate(unit, micros, Some(&cx.format.time_zone)).map(Datum::TimestampTz)
});

const TIMESTAMPTZ_TRUNC_ZONE: Kernel = Kernel::scalar(|arguments, _| {
    let (unit, micros) = (Text::of(&arguments[0]), TimestampTz::of(&arguments[1]));
    if matches!(micros, INSTANT_INFINITY | INSTANT_NEGATIVE_INFINITY) {
        return Ok(Datum::TimestampTz(micros));
    }
    truncate(unit, micros, Some(&zone_offset(Text::of(&arguments[2]))?)).map(Datum::TimestampTz)
});

const EXTRACT_DATE: Kernel = Kernel::scalar(|arguments, _| {
    let part = date_part_numeric(Text::of(&arguments[0]), Date::of(&arguments[1]))?;
    Ok(part.map_or(Datum::Null, Datum::Numeric))
});

const EXTRACT_TIMESTAMPTZ: Kernel = Kernel::scalar(|arguments, cx| {
    let (unit, micros) = (Text::of(&arguments[0]), TimestampTz::of(&arguments[1]));
    let part = instant_part_numeric(unit, micros, Some(&cx.format.time_zone))?;
    Ok(part.map_or(Datum::Null, Datum::Numeric))
});

const TIMESTAMPTZ_PART: Kernel = Kernel::scalar(|arguments, cx| {
    let (unit, micros) = (Text::of(&arguments[0]), TimestampTz::of(&arguments[1]));
    let part = instant_part(unit, micros, Some(&cx.format.time_zone))?;
    Ok(part.map_or(Datum::Null, Datum::Float8))
});

const DATE_PART: Kernel = Kernel::scalar(|arguments, _| {
    let part = date_part_as_timestamp(Text::of(&arguments[0]), Date::of(&arguments[1]))?;
    Ok(part.map_or(Datum::Null, Datum::Float8))
});

const TIMESTAMP_TRUNC: Kernel = Kernel::scalar(|arguments, _| {
    let (unit, micros) = (Text::of(&arguments[0]), Timestamp::of(&arguments[1]));
    truncate(unit, micros, None).map(Datum::Timestamp)
});

const EXTRACT_TIMESTAMP: Kernel = Kernel::scalar(|arguments, _| {
    let (unit, micros) = (Text::of(&arguments[0]), Timestamp::of(&arguments[1]));
    Ok(instant_part_numeric(unit, micros, None)?.map_or(Datum::Null, Datum::Numeric))
});

const TIMESTAMP_PART: Kernel = Kernel::scalar(|arguments, _| {
    let (unit, micros) = (Text::of(&arguments[0]), Timestamp::of(&arguments[1]));
    Ok(instant_part(unit, micros, None)?.map_or(Datum::Null, Datum::Float8))
});

// An infinite timestamp has no time of day.
const TIMESTAMP_TIME: Kernel = Kernel::scalar(|arguments, _| {
    let micros = Timestamp::of(&arguments[0]);
    let time = micros.rem_euclid(MICROS_PER_DAY);
    Ok(if is_finite_instant(micros) { Datum::Time(time) } else { Datum::Null })
});
const TIMESTAMPTZ_TIME: Kernel = Kernel::scalar(|arguments, cx| {
    let micros = TimestampTz::of(&arguments[0]);
    let time = civil_of_instant(micros, &cx.format.time_zone).0.time_micros();
    Ok(if is_finite_instant(micros) { Datum::Time(time) } else { Datum::Null })
});

const TIMESTAMP_TIMESTAMPTZ: Kernel = Kernel::scalar(|arguments, cx| {
    instant_here(Timestamp::of(&arguments[0]), &cx.format).map(Datum::TimestampTz)
});
const TIMESTAMPTZ_TIMESTAMP: Kernel = Kernel::scalar(|arguments, cx| {
    let micros = TimestampTz::of(&arguments[0]);
    if !is_finite_instant(micros) {
        return Ok(Datum::Timestamp(micros));
    }
    let civil = civil_of_instant(micros, &cx.format.time_zone).0;
    let local = instant_of_civil(&civil, 0).ok_or_else(|| overflow("timestamp out of range"))?;
    Ok(Datum::Timestamp(local))
});
const DATETIME_TIMESTAMPTZ: Kernel = Kernel::scalar(|arguments, cx| {
    let local = at_time(Date::of(&arguments[0]), Time::of(&arguments[1]))?;
    instant_here(local, &cx.format).map(Datum::TimestampTz)
});

// AT TIME ZONE, with a zone name or a UTC offset.
const TIMESTAMPTZ_ZONE: Kernel = Kernel::scalar(|arguments, _| {
    let (name, micros) = (Text::of(&arguments[0]), TimestampTz::of(&arguments[1]));
    let local = if is_finite_instant(micros) { local_in(name, micros)? } else { micros };
    Ok(Datum::Timestamp(local))
});
const TIMESTAMP_ZONE: Kernel = Kernel::scalar(|arguments, _| {
    let (name, local) = (Text::of(&arguments[0]), Timestamp::of(&arguments[1]));
    let micros = if is_finite_instant(local) { instant_in(name, local)? } else { local };
    Ok(Datum::TimestampTz(micros))
});
const TIMESTAMPTZ_IZONE: Kernel = Kernel::scalar(|arguments, _| {
    let micros = TimestampTz::of(&arguments[1]);
    offset_by(Span::of(&arguments[0]), micros, 1).map(Datum::Timestamp)
});
const TIMESTAMP_IZONE: Kernel = Kernel::scalar(|arguments, _| {
    let local = Timestamp::of(&arguments[1]);
    offset_by(Span::of(&arguments[0]), local, -1).map(Datum::TimestampTz)
});

/// `CURRENT_DATE`: the transaction's date in the session's zone.
pub(crate) fn current_date(cx: &EvalContext) -> i32 {
    date_of(cx.transaction_time, &cx.format)
}

/// The order of a date's midnight in the session's zone and an instant.
pub(crate) fn compare_date_timestamptz(
    date: i32,
    instant: i64,
    format: &SessionFormat,
) -> Ordering {
    match midnight(date, format) {
        Ok(midnight) => midnight.cmp(&instant),
        // A midnight after all instants is still before infinity. One before all instants (on the
        // first date, east of Greenwich) is still after -infinity.
        Err(_) if date > 0 && instant == INSTANT_INFINITY => Ordering::Less,
        Err(_) if date > 0 => Ordering::Greater,
        Err(_) if instant == INSTANT_NEGATIVE_INFINITY => Ordering::Greater,
        Err(_) => Ordering::Less,
    }
}

/// The order of a date's midnight and a timestamp.
pub(crate) fn compare_date_timestamp(date: i32, local: i64) -> Ordering {
    let midnight = match date {
        DATE_INFINITY => i128::from(INSTANT_INFINITY),
        DATE_NEGATIVE_INFINITY => i128::from(INSTANT_NEGATIVE_INFINITY),
        _ => i128::from(date) * i128::from(MICROS_PER_DAY),
    };
    // A midnight beyond all timestamps is still before infinity.
    let beyond = is_finite(date) && local == INSTANT_INFINITY;
    if beyond { Ordering::Less } else { midnight.cmp(&local.into()) }
}

/// The order of a timestamp, read in the session's zone, and an instant.
pub(crate) fn compare_timestamp_timestamptz(
    local: i64,
    instant: i64,
    format: &SessionFormat,
) -> Ordering {
    match instant_here(local, format) {
        Ok(here) => here.cmp(&instant),
        Err(_) if local > 0 && instant == INSTANT_INFINITY => Ordering::Less,
        Err(_) if local > 0 => Ordering::Greater,
        Err(_) if instant == INSTANT_NEGATIVE_INFINITY => Ordering::Greater,
        Err(_) => Ordering::Less,
    }
}

pub(crate) fn is_finite_instant(micros: i64) -> bool {
    !matches!(micros, INSTANT_INFINITY | INSTANT_NEGATIVE_INFINITY)
}

/// The midnight of a date. Fails with 22008.
pub(crate) fn date_as_timestamp(date: i32) -> Result<i64> {
    match date {
        DATE_INFINITY => Ok(INSTANT_INFINITY),
        DATE_NEGATIVE_INFINITY => Ok(INSTANT_NEGATIVE_INFINITY),
        _ => instant_of_civil(&Civil::of_days(date.into()), 0)
            .ok_or_else(|| overflow("date out of range for timestamp")),
    }
}

fn at_time(date: i32, time: i64) -> Result<i64> {
    let midnight = date_as_timestamp(date)?;
    if !is_finite_instant(midnight) {
        return Ok(midnight);
    }
    let local = midnight.checked_add(time).filter(|&local| instant_in_range(local));
    local.ok_or_else(|| overflow("timestamp out of range"))
}

/// The instant of a local timestamp in the session's zone. Fails with 22008.
fn instant_here(local: i64, format: &SessionFormat) -> Result<i64> {
    if !is_finite_instant(local) {
        return Ok(local);
    }
    instant_of_local(&Civil::of_micros(local), &format.time_zone)
        .ok_or_else(|| overflow("timestamp out of range"))
}

pub(crate) fn offset_by(zone: Interval, micros: i64, sign: i64) -> Result<i64> {
    if !is_finite_instant(micros) {
        return Ok(micros);
    }
    if zone.months != 0 || zone.days != 0 {
        let mut shown = String::new();
        write_interval(zone, IntervalOutput::Postgres, &mut shown);
        let message = format!("interval time zone \"{shown}\" must not include months or days");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    }
    let offset = zone.micros / 1_000_000 * 1_000_000 * sign;
    let moved = micros.checked_add(offset).filter(|&moved| instant_in_range(moved));
    moved.ok_or_else(|| overflow("timestamp out of range"))
}

fn is_finite(date: i32) -> bool {
    !matches!(date, DATE_INFINITY | DATE_NEGATIVE_INFINITY)
}

fn shift(date: i32, days: i64) -> Result<i32> {
    if !is_finite(date) {
        return Ok(date);
    }
    let days = i64::from(date) + days;
    if date_in_range(days) { Ok(days as i32) } else { Err(overflow("date out of range")) }
}

fn midnight(date: i32, format: &SessionFormat) -> Result<i64> {
    match date {
        DATE_INFINITY => return Ok(INSTANT_INFINITY),
        DATE_NEGATIVE_INFINITY => return Ok(INSTANT_NEGATIVE_INFINITY),
        _ => {}
    }
    let out_of_range = || overflow("date out of range for timestamp");
    let civil = Civil::of_days(date.into());
    let local = instant_of_civil(&civil, 0).ok_or_else(out_of_range)?;
    instant_of_civil(&civil, format.time_zone.offset_of_local(local)).ok_or_else(out_of_range)
}

fn date_of(micros: i64, format: &SessionFormat) -> i32 {
    match micros {
        INSTANT_INFINITY => DATE_INFINITY,
        INSTANT_NEGATIVE_INFINITY => DATE_NEGATIVE_INFINITY,
        _ => civil_of_instant(micros, &format.time_zone).0.days() as i32,
    }
}

pub(crate) fn overflow(message: &str) -> Error {
    Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message)
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("timezone(interval, timestamptz)", TIMESTAMPTZ_IZONE),
    function("date_mi(date, date)", DATE_MI),
    function("date_pli(date, int4)", DATE_PLI),
    function("date_mii(date, int4)", DATE_MII),
    function("timezone(text, timestamptz)", TIMESTAMPTZ_ZONE),
    function("date_part(text, timestamptz)", TIMESTAMPTZ_PART),
    function("timestamptz(date)", DATE_TIMESTAMPTZ),
    function("timestamptz(date, time)", DATETIME_TIMESTAMPTZ),
    function("date(timestamptz)", TIMESTAMPTZ_DATE),
    function("date_trunc(text, timestamptz)", TIMESTAMPTZ_TRUNC),
    function("datetime_pl(date, time)", DATETIME_TIMESTAMP),
    function("date_trunc(text, timestamptz, text)", TIMESTAMPTZ_TRUNC_ZONE),
    function("timedate_pl(time, date)", TIMEDATE_PL),
    function("time(timestamp)", TIMESTAMP_TIME),
    function("isfinite(date)", DATE_FINITE),
    function("date_part(text, date)", DATE_PART),
    function("isfinite(timestamptz)", TIMESTAMPTZ_FINITE),
    function("timestamp(timestamp, int4)", TIMESTAMP_SCALE),
    function("timestamptz(timestamptz, int4)", TIMESTAMPTZ_SCALE),
    function("time(time, int4)", TIME_SCALE),
    function("time(timestamptz)", TIMESTAMPTZ_TIME),
    function("date_trunc(text, timestamp)", TIMESTAMP_TRUNC),
    function("date_part(text, timestamp)", TIMESTAMP_PART),
    function("timestamp(date)", DATE_TIMESTAMP),
    function("timestamp(date, time)", DATETIME_TIMESTAMP),
    function("timestamp(timestamptz)", TIMESTAMPTZ_TIMESTAMP),
    function("timestamptz(timestamp)", TIMESTAMP_TIMESTAMPTZ),
    function("date(timestamp)", TIMESTAMP_DATE),
    function("isfinite(timestamp)", TIMESTAMP_FINITE),
    function("timezone(text, timestamp)", TIMESTAMP_ZONE),
    function("timezone(interval, timestamp)", TIMESTAMP_IZONE),
    function("integer_pl_date(int4, date)", INTEGER_PL_DATE),
    function("extract(text, date)", EXTRACT_DATE),
    function("extract(text, timestamp)", EXTRACT_TIMESTAMP),
    function("extract(text, timestamptz)", EXTRACT_TIMESTAMPTZ),
];
