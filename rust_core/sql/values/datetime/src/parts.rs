//! Parts of dates and instants (`extract`, `date_part`) and `date_trunc`.

use phantom_base::{Error, Result, sqlstate};

use super::calendar::{
    Civil, DATE_INFINITY, DATE_NEGATIVE_INFINITY, EPOCH_JULIAN_DAY, INSTANT_INFINITY,
    INSTANT_NEGATIVE_INFINITY, MICROS_PER_DAY, MICROS_PER_SECOND, UNIX_EPOCH_DAYS,
    civil_of_instant, days_of_civil, instant_of_civil, instant_of_local, iso_day_of_week,
};
use crate::TimeZone;
use phantom_numeric::Numeric;

const INSTANT: &str = "timestamp with time zone";
const LOCAL: &str = "timestamp without time zone";
const DATE: &str = "date";
const UNIX_EPOCH_MICROS: i64 = UNIX_EPOCH_DAYS * MICROS_PER_DAY;
/// Units are matched on this many leading letters.
const UNIT_LETTERS: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Microseconds,
    Milliseconds,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
    Julian,
    IsoYear,
    DayOfWeek,
    IsoDayOfWeek,
    DayOfYear,
    Epoch,
    Zone,
    ZoneHour,
    ZoneMinute,
    /// A date keyword that is not a unit (`now`, `today`).
    Other,
}

impl Unit {
    /// Whether this is an interval unit. `date_trunc` accepts only those.
    pub fn is_interval(self) -> bool {
        !matches!(
            self,
            Self::Julian
                | Self::IsoYear
                | Self::DayOfWeek
                | Self::IsoDayOfWeek
                | Self::DayOfYear
                | Self::Epoch
                | Self::Other
        )
    }

    /// The interval unit that `word` names.
    pub fn parse_interval_unit(word: &str) -> Option<Self> {
        Self::parse(word).filter(|unit| unit.is_interval())
    }

    fn parse(name: &str) -> Option<Self> {
        use Unit::{
            Century, Day, DayOfWeek, DayOfYear, Decade, Epoch, Hour, IsoDayOfWeek, IsoYear, Julian,
            Microseconds, Millennium, Milliseconds, Minute, Month, Other, Quarter, Second, Week,
            Year, Zone, ZoneHour, ZoneMinute,
        };
        Some(match name.get(..UNIT_LETTERS).unwrap_or(name) {
            "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecon" => Microseconds,
            "ms" | "msec" | "msecs" | "mseconds" | "millisecon" => Milliseconds,
            "s" | "sec" | "secs" | "second" | "seconds" => Second,
            "m" | "min" | "mins" | "minute" | "minutes" => Minute,
            "h" | "hr" | "hrs" | "hour" | "hours" => Hour,
            "d" | "day" | "days" => Day,
            "w" | "week" | "weeks" => Week,
            "mon" | "mons" | "month" | "months" => Month,
            "qtr" | "quarter" => Quarter,
            "y" | "yr" | "yrs" | "year" | "years" => Year,
            "dec" | "decs" | "decade" | "decades" => Decade,
            "c" | "cent" | "century" | "centuries" => Century,
            "mil" | "mils" | "millennia" | "millennium" => Millennium,
            "j" | "jd" | "julian" => Julian,
            "isoyear" => IsoYear,
            "dow" => DayOfWeek,
            "isodow" => IsoDayOfWeek,
            "doy" => DayOfYear,
            "epoch" => Epoch,
            "timezone" => Zone,
            "timezone_h" => ZoneHour,
            "timezone_m" => ZoneMinute,
            "now" | "today" | "tomorrow" | "yesterday" | "allballs" | "infinity" | "-infinity"
            | "+infinity" => Other,
            _ => return None,
        })
    }
}

pub(crate) fn unit_of(name: &str, type_name: &str) -> Result<(Unit, String)> {
    let name = name.to_ascii_lowercase();
    match Unit::parse(&name) {
        Some(unit) => Ok((unit, name)),
        None => Err(unrecognized(&name, type_name)),
    }
}

pub(crate) fn unrecognized(name: &str, type_name: &str) -> Error {
    Error::new(
        sqlstate::INVALID_PARAMETER_VALUE,
        format!("unit \"{name}\" not recognized for type {type_name}"),
    )
}

pub(crate) fn unsupported(name: &str, type_name: &str) -> Error {
    Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        format!("unit \"{name}\" not supported for type {type_name}"),
    )
}

/// An extracted field, before conversion to `numeric` or `double precision`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExtractedField {
    Whole(i64),
    /// Microseconds, and the number of decimal places that express them in a larger unit.
    Scaled(i64, u32),
    /// Microseconds since 2000, to be shown as seconds since 1970.
    Epoch(i64),
    /// A Julian day and the microseconds into it.
    Julian(i64, i64),
    /// True for positive infinity, false for negative.
    Infinite(bool),
    Null,
}

impl ExtractedField {
    pub fn numeric(self) -> Result<Option<Numeric>> {
        Ok(Some(match self {
            Self::Null => return Ok(None),
            Self::Infinite(false) => Numeric::NEGATIVE_INFINITY,
            Self::Infinite(true) => Numeric::INFINITY,
            Self::Whole(value) => Numeric::from(value),
            Self::Scaled(value, scale) => Numeric::from_i128(value.into(), scale),
            Self::Epoch(micros) => match micros.checked_sub(UNIX_EPOCH_MICROS) {
                Some(since) => Numeric::from_i128(since.into(), 6),
                // The last decades of the range overflow; PostgreSQL divides then, and rounds.
                None => Numeric::from(micros)
                    .subtract(&Numeric::from(UNIX_EPOCH_MICROS))?
                    .divide(&Numeric::from(MICROS_PER_SECOND))?
                    .round(6)?,
            },
            Self::Julian(day, micros) => Numeric::from(day)
                .add(&Numeric::from(micros).divide(&Numeric::from(MICROS_PER_DAY))?)?,
        }))
    }

    pub fn float(self) -> Option<f64> {
        Some(match self {
            Self::Null => return None,
            Self::Infinite(false) => f64::NEG_INFINITY,
            Self::Infinite(true) => f64::INFINITY,
            Self::Whole(value) => value as f64,
            // Sum in PostgreSQL's order, because the last bit depends on it.
            Self::Scaled(value, 3) => {
                (value / MICROS_PER_SECOND * 1000) as f64
                    + (value % MICROS_PER_SECOND) as f64 / 1000.0
            }
            Self::Scaled(value, _) => {
                (value / MICROS_PER_SECOND) as f64
                    + (value % MICROS_PER_SECOND) as f64 / 1_000_000.0
            }
            Self::Epoch(micros) => match micros.checked_sub(UNIX_EPOCH_MICROS) {
                Some(since) => since as f64 / 1_000_000.0,
                None => (micros as f64 - UNIX_EPOCH_MICROS as f64) / 1_000_000.0,
            },
            Self::Julian(day, micros) => {
                let seconds = (micros / MICROS_PER_SECOND) as f64
                    + (micros % MICROS_PER_SECOND) as f64 / 1_000_000.0;
                day as f64 + seconds / 86_400.0
            }
        })
    }
}

/// A field of an infinite value: infinite if the field grows monotonically, otherwise NULL.
fn infinite_part(unit: Unit, is_positive: bool) -> ExtractedField {
    match unit {
        Unit::Year
        | Unit::Decade
        | Unit::Century
        | Unit::Millennium
        | Unit::Julian
        | Unit::IsoYear
        | Unit::Epoch => ExtractedField::Infinite(is_positive),
        _ => ExtractedField::Null,
    }
}

/// The calendar fields, which `date` has too.
fn calendar_part(unit: Unit, civil: &Civil) -> Option<ExtractedField> {
    let year = i64::from(civil.year);
    let no_year_zero = |year: i64| if year > 0 { year } else { year - 1 };
    // Centuries and millennia count forward from year 1, and backward before it.
    let period = |years: i64| {
        if year > 0 { (year + years - 1) / years } else { -((years - year) / years) }
    };
    Some(ExtractedField::Whole(match unit {
        Unit::Day => civil.day.into(),
        Unit::Week => civil.iso_week().1.into(),
        Unit::Month => civil.month.into(),
        Unit::Quarter => i64::from((civil.month - 1) / 3 + 1),
        Unit::Year => no_year_zero(year),
        Unit::Decade => year.div_euclid(10),
        Unit::Century => period(100),
        Unit::Millennium => period(1000),
        Unit::IsoYear => no_year_zero(civil.iso_week().0.into()),
        Unit::DayOfWeek => i64::from(iso_day_of_week(civil.days()) % 7),
        Unit::IsoDayOfWeek => iso_day_of_week(civil.days()).into(),
        Unit::DayOfYear => civil.days() - days_of_civil(civil.year, 1, 1) + 1,
        _ => return None,
    }))
}

/// The fields of a broken-down date and time.
fn civil_part(unit: Unit, civil: &Civil) -> Option<ExtractedField> {
    let seconds = i64::from(civil.second) * MICROS_PER_SECOND + i64::from(civil.micros);
    Some(match unit {
        Unit::Microseconds => ExtractedField::Whole(seconds),
        Unit::Milliseconds => ExtractedField::Scaled(seconds, 3),
        Unit::Second => ExtractedField::Scaled(seconds, 6),
        Unit::Minute => ExtractedField::Whole(civil.minute.into()),
        Unit::Hour => ExtractedField::Whole(civil.hour.into()),
        Unit::Julian => {
            ExtractedField::Julian(civil.days() + EPOCH_JULIAN_DAY, civil.time_micros())
        }
        _ => return calendar_part(unit, civil),
    })
}

/// Extracts a field from an instant in `zone`, or from a timestamp if `zone` is `None`.
fn instant_part_of(name: &str, micros: i64, zone: Option<&TimeZone>) -> Result<ExtractedField> {
    let type_name = type_name(zone);
    let (unit, name) = unit_of(name, type_name)?;
    if unit == Unit::Other {
        return Err(unsupported(&name, type_name));
    }
    if matches!(micros, INSTANT_INFINITY | INSTANT_NEGATIVE_INFINITY) {
        return Ok(infinite_part(unit, micros == INSTANT_INFINITY));
    }
    let (civil, seconds) = match zone {
        Some(zone) => {
            let (civil, offset) = civil_of_instant(micros, zone);
            (civil, Some(offset.seconds))
        }
        None => (Civil::of_micros(micros), None),
    };
    Ok(match (unit, seconds) {
        (Unit::Epoch, _) => ExtractedField::Epoch(micros),
        (Unit::Zone, Some(seconds)) => ExtractedField::Whole(seconds.into()),
        (Unit::ZoneHour, Some(seconds)) => ExtractedField::Whole(i64::from(seconds / 3600)),
        (Unit::ZoneMinute, Some(seconds)) => ExtractedField::Whole(i64::from(seconds / 60 % 60)),
        _ => civil_part(unit, &civil).ok_or_else(|| unsupported(&name, type_name))?,
    })
}

fn type_name(zone: Option<&TimeZone>) -> &'static str {
    if zone.is_some() { INSTANT } else { LOCAL }
}

/// `extract(unit from timestamptz)`, or from a timestamp without a zone; `None` is NULL.
pub fn instant_part_numeric(
    name: &str,
    micros: i64,
    zone: Option<&TimeZone>,
) -> Result<Option<Numeric>> {
    instant_part_of(name, micros, zone)?.numeric()
}

/// `date_part(unit, timestamptz)`, or of a timestamp without a zone; `None` is NULL.
pub fn instant_part(name: &str, micros: i64, zone: Option<&TimeZone>) -> Result<Option<f64>> {
    Ok(instant_part_of(name, micros, zone)?.float())
}

/// `extract(unit from date)`; `None` is NULL.
pub fn date_part_numeric(name: &str, days: i32) -> Result<Option<Numeric>> {
    let (unit, name) = unit_of(name, DATE)?;
    let civil = Civil::of_days(if days == DATE_INFINITY { 0 } else { days.into() });
    let part = match unit {
        Unit::Epoch => Some(ExtractedField::Whole((i64::from(days) - UNIX_EPOCH_DAYS) * 86_400)),
        Unit::Julian => Some(ExtractedField::Whole(i64::from(days) + EPOCH_JULIAN_DAY)),
        _ => calendar_part(unit, &civil),
    };
    let part = part.ok_or_else(|| unsupported(&name, DATE))?;
    if matches!(days, DATE_INFINITY | DATE_NEGATIVE_INFINITY) {
        return infinite_part(unit, days == DATE_INFINITY).numeric();
    }
    part.numeric()
}

/// `date_part(unit, date)`, which PostgreSQL takes of the date's midnight; `None` is NULL.
pub fn date_part_as_timestamp(name: &str, days: i32) -> Result<Option<f64>> {
    let infinite = matches!(days, DATE_INFINITY | DATE_NEGATIVE_INFINITY);
    let midnight = Civil::of_days(if infinite { 0 } else { days.into() });
    if instant_of_civil(&midnight, 0).is_none() {
        return Err(Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            "date out of range for timestamp",
        ));
    }
    let (unit, name) = unit_of(name, LOCAL)?;
    if infinite && unit != Unit::Other {
        return Ok(infinite_part(unit, days == DATE_INFINITY).float());
    }
    Ok(match unit {
        Unit::Epoch => Some(((i64::from(days) - UNIX_EPOCH_DAYS) * 86_400) as f64),
        // Zone fields are unsupported too, since this timestamp has no zone.
        _ => civil_part(unit, &midnight).ok_or_else(|| unsupported(&name, LOCAL))?.float(),
    })
}

/// `date_trunc(unit, timestamptz)` in a zone, or of a timestamp without one.
pub fn truncate(name: &str, micros: i64, zone: Option<&TimeZone>) -> Result<i64> {
    if matches!(micros, INSTANT_INFINITY | INSTANT_NEGATIVE_INFINITY) {
        return Ok(micros);
    }
    let type_name = type_name(zone);
    let utc = TimeZone::utc();
    let zone = zone.unwrap_or(&utc);
    let (unit, name) = unit_of(name, type_name)?;
    if !unit.is_interval() {
        return Err(unrecognized(&name, type_name));
    }
    let (civil, offset) = civil_of_instant(micros, zone);
    let day = Civil { hour: 0, minute: 0, second: 0, micros: 0, ..civil };
    let month = Civil { day: 1, ..day };
    let year = |year| Civil { year, month: 1, ..month };
    let y = civil.year;
    // The first year of a century or millennium. They count forward from year 1, and backward
    // before it.
    let first = |years: i32| {
        if y > 0 {
            (y + years - 1) / years * years - (years - 1)
        } else {
            -((years - y) / years) * years + 1
        }
    };
    let truncated = match unit {
        Unit::Microseconds => civil,
        Unit::Milliseconds => Civil { micros: civil.micros / 1000 * 1000, ..civil },
        Unit::Second => Civil { micros: 0, ..civil },
        Unit::Minute => Civil { micros: 0, second: 0, ..civil },
        Unit::Hour => Civil { hour: civil.hour, ..day },
        Unit::Day => day,
        Unit::Week => {
            let days = civil.days();
            Civil::of_days(days - i64::from(iso_day_of_week(days)) + 1)
        }
        Unit::Month => month,
        Unit::Quarter => Civil { month: (civil.month - 1) / 3 * 3 + 1, ..month },
        Unit::Year => year(y),
        Unit::Decade => year(y.div_euclid(10) * 10),
        Unit::Century => year(first(100)),
        Unit::Millennium => year(first(1000)),
        _ => return Err(unsupported(&name, type_name)),
    };
    // Units below a day keep the offset, so that an hour repeated at the end of daylight saving
    // time stays distinct.
    let below_day = matches!(
        unit,
        Unit::Microseconds | Unit::Milliseconds | Unit::Second | Unit::Minute | Unit::Hour
    );
    let result = if below_day {
        instant_of_civil(&truncated, offset.seconds)
    } else {
        instant_of_local(&truncated, zone)
    };
    result.ok_or_else(|| Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "timestamp out of range"))
}
