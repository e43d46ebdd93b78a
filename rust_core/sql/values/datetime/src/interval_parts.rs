//! Extracts fields of intervals and times of day, and truncates intervals
//! (`date_trunc`).

use phantom_base::{Error, Result, sqlstate};

use super::calendar::{MICROS_PER_DAY, MICROS_PER_SECOND};
use super::interval::{DAYS_PER_MONTH, Interval, MONTHS_PER_YEAR};
use super::parts::{ExtractedField, Unit, unit_of, unrecognized, unsupported};
use phantom_numeric::Numeric;

const INTERVAL: &str = "interval";
const TIME: &str = "time without time zone";
const ZONED_TIME: &str = "time with time zone";
const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;
const MICROS_PER_HOUR: i64 = 60 * MICROS_PER_MINUTE;
/// Quarters of a day in a year of 365.25 days.
const QUARTERS_PER_YEAR: i64 = 1_461;

/// The time-of-day fields, which `interval` and `time` share.
fn clock_part(unit: Unit, micros: i64) -> Option<ExtractedField> {
    Some(match unit {
        Unit::Microseconds => ExtractedField::Whole(micros % MICROS_PER_MINUTE),
        Unit::Milliseconds => ExtractedField::Scaled(micros % MICROS_PER_MINUTE, 3),
        Unit::Second => ExtractedField::Scaled(micros % MICROS_PER_MINUTE, 6),
        Unit::Minute => ExtractedField::Whole(micros / MICROS_PER_MINUTE % 60),
        Unit::Hour => ExtractedField::Whole(micros / MICROS_PER_HOUR),
        _ => return None,
    })
}

/// The months and days of an interval in seconds, with years of 365.25 days and months of 30.
fn seconds_of_days(interval: Interval) -> i64 {
    let years = i64::from(interval.months / MONTHS_PER_YEAR);
    let months = i64::from(interval.months % MONTHS_PER_YEAR);
    let days = months * i64::from(DAYS_PER_MONTH) + i64::from(interval.days);
    // A quarter of a day has 21,600 seconds.
    (years * QUARTERS_PER_YEAR + days * 4) * 21_600
}

fn interval_part_of(name: &str, interval: Interval) -> Result<ExtractedField> {
    let (unit, name) = unit_of(name, INTERVAL)?;
    let years = i64::from(interval.months / MONTHS_PER_YEAR);
    let months = i64::from(interval.months % MONTHS_PER_YEAR);
    Ok(match unit {
        Unit::Day => ExtractedField::Whole(interval.days.into()),
        Unit::Month => ExtractedField::Whole(months),
        Unit::Quarter => ExtractedField::Whole(months / 3 + 1),
        Unit::Year => ExtractedField::Whole(years),
        Unit::Decade => ExtractedField::Whole(years / 10),
        Unit::Century => ExtractedField::Whole(years / 100),
        Unit::Millennium => ExtractedField::Whole(years / 1000),
        Unit::Other => return Err(unrecognized(&name, INTERVAL)),
        _ => clock_part(unit, interval.micros).ok_or_else(|| unsupported(&name, INTERVAL))?,
    })
}

/// `extract(unit from interval)`
pub fn interval_part_numeric(name: &str, interval: Interval) -> Result<Option<Numeric>> {
    if name.eq_ignore_ascii_case("epoch") {
        let seconds = i128::from(seconds_of_days(interval));
        let micros = seconds * i128::from(MICROS_PER_SECOND) + i128::from(interval.micros);
        return Ok(Some(Numeric::from_i128(micros, 6)));
    }
    interval_part_of(name, interval)?.numeric()
}

/// `date_part(unit, interval)`
pub fn interval_part(name: &str, interval: Interval) -> Result<Option<f64>> {
    if name.eq_ignore_ascii_case("epoch") {
        let seconds = interval.micros as f64 / 1_000_000.0;
        return Ok(Some(seconds + seconds_of_days(interval) as f64));
    }
    Ok(interval_part_of(name, interval)?.float())
}

/// A field of a time of day, which may have an offset in seconds east of Greenwich.
fn time_part_of(name: &str, micros: i64, offset_s: Option<i64>) -> Result<ExtractedField> {
    let ty = if offset_s.is_some() { ZONED_TIME } else { TIME };
    let (unit, name) = unit_of(name, ty)?;
    match (unit, offset_s) {
        (Unit::Epoch, _) => {
            Ok(ExtractedField::Scaled(micros - offset_s.unwrap_or(0) * MICROS_PER_SECOND, 6))
        }
        (Unit::Zone, Some(seconds)) => Ok(ExtractedField::Whole(seconds)),
        (Unit::ZoneHour, Some(seconds)) => Ok(ExtractedField::Whole(seconds / 3600)),
        (Unit::ZoneMinute, Some(seconds)) => Ok(ExtractedField::Whole(seconds / 60 % 60)),
        (Unit::Other, _) => Err(unrecognized(&name, ty)),
        _ => clock_part(unit, micros).ok_or_else(|| unsupported(&name, ty)),
    }
}

/// `extract(unit from time)`
pub fn time_part_numeric(
    name: &str,
    micros: i64,
    offset_s: Option<i64>,
) -> Result<Option<Numeric>> {
    time_part_of(name, micros, offset_s)?.numeric()
}

/// `date_part(unit, time)`
pub fn time_part(name: &str, micros: i64, offset_s: Option<i64>) -> Result<Option<f64>> {
    if name.eq_ignore_ascii_case("epoch") {
        return Ok(Some(micros as f64 / 1_000_000.0 - offset_s.unwrap_or(0) as f64));
    }
    Ok(time_part_of(name, micros, offset_s)?.float())
}

/// `date_trunc(unit, interval)`
pub fn truncate_interval(name: &str, interval: Interval) -> Result<Interval> {
    let (unit, name) = unit_of(name, INTERVAL)?;
    if !unit.is_interval() {
        return Err(unrecognized(&name, INTERVAL));
    }
    let months = |count: i32| Interval {
        months: interval.months - interval.months % count,
        ..Interval::default()
    };
    let below_day =
        |unit: i64| Interval { micros: interval.micros - interval.micros % unit, ..interval };
    Ok(match unit {
        Unit::Microseconds => interval,
        Unit::Milliseconds => below_day(1_000),
        Unit::Second => below_day(MICROS_PER_SECOND),
        Unit::Minute => below_day(MICROS_PER_MINUTE),
        Unit::Hour => below_day(MICROS_PER_HOUR),
        Unit::Day => Interval { micros: 0, ..interval },
        Unit::Month => months(1),
        Unit::Quarter => months(3),
        Unit::Year => months(MONTHS_PER_YEAR),
        Unit::Decade => months(10 * MONTHS_PER_YEAR),
        Unit::Century => months(100 * MONTHS_PER_YEAR),
        Unit::Millennium => months(1000 * MONTHS_PER_YEAR),
        Unit::Week => {
            return Err(
                unsupported(&name, INTERVAL).with_detail("Months usually have fractional weeks.")
            );
        }
        _ => return Err(unsupported(&name, INTERVAL)),
    })
}

/// `date_bin(stride, instant, origin)`: the start of the bin. Fails with 0A000 or 22008.
pub fn bin(stride: Interval, micros: i64, origin: i64) -> Result<i64> {
    let overflow = |message: &str| Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, message);
    if stride.months != 0 {
        let message = "timestamps cannot be binned into intervals containing months or years";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let days = i64::from(stride.days).checked_mul(MICROS_PER_DAY);
    let width = days.and_then(|days| days.checked_add(stride.micros));
    let width = width.ok_or_else(|| overflow("interval out of range"))?;
    if width <= 0 {
        return Err(overflow("stride must be greater than zero"));
    }
    let since = micros.checked_sub(origin).ok_or_else(|| overflow("interval out of range"))?;
    let begin = origin.checked_add(since - since.rem_euclid(width));
    begin
        .filter(|start| crate::instant_in_range(*start))
        .ok_or_else(|| overflow("timestamp out of range"))
}
