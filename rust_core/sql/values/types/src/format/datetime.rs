//! Dates and instants as text, in the four styles, and the forms of `timetz`.

use std::fmt::Write as _;

use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{
    Civil, DATE_INFINITY, DATE_NEGATIVE_INFINITY, INSTANT_INFINITY, INSTANT_NEGATIVE_INFINITY,
    LocalOffset, MICROS_PER_DAY, MICROS_PER_SECOND, civil_of_instant, fit_instant, iso_day_of_week,
    read_zoned_time,
};

use super::packed::Forms;
use crate::lexical::{TO_STRING, too_short};
use crate::{DateOrder, DateOutput, Datum, SessionFormat, TypeId};

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
/// The most characters of a zone abbreviation that are printed.
const ABBREVIATION_MAX: usize = 10;

/// Appends a date.
pub(crate) fn write_date(days: i32, format: &SessionFormat, out: &mut String) {
    match days {
        DATE_INFINITY => return out.push_str("infinity"),
        DATE_NEGATIVE_INFINITY => return out.push_str("-infinity"),
        _ => {}
    }
    let civil = Civil::of_days(days.into());
    match (format.date_output, format.date_order) {
        (DateOutput::Iso, _) => write_iso_date(&civil, out),
        (DateOutput::Sql, _) => write_ordered(&civil, '/', format.date_order, out),
        (DateOutput::German, _) => write_ordered(&civil, '.', DateOrder::Dmy, out),
        (DateOutput::Postgres, _) => write_ordered(&civil, '-', format.date_order, out),
    }
    write_era(&civil, out);
}

/// Appends an instant as the session's zone shows it.
pub(crate) fn write_instant(micros: i64, format: &SessionFormat, out: &mut String) {
    if !write_infinity(micros, out) {
        let (civil, offset) = civil_of_instant(micros, &format.time_zone);
        write_date_and_time(&civil, Some(&offset), format, out);
    }
}

/// Appends a timestamp without a zone.
pub(crate) fn write_timestamp(micros: i64, format: &SessionFormat, out: &mut String) {
    if !write_infinity(micros, out) {
        write_date_and_time(&Civil::of_micros(micros), None, format, out);
    }
}

/// Appends a time of day. The end of the day prints as `24:00:00`.
pub fn write_time_of_day(micros: i64, out: &mut String) {
    let mut civil = Civil::of_micros(micros);
    if micros == MICROS_PER_DAY {
        civil.hour = 24;
    }
    write_time(&civil, out);
}

fn write_infinity(micros: i64, out: &mut String) -> bool {
    match micros {
        INSTANT_INFINITY => out.push_str("infinity"),
        INSTANT_NEGATIVE_INFINITY => out.push_str("-infinity"),
        _ => return false,
    }
    true
}

fn write_date_and_time(
    civil: &Civil,
    offset: Option<&LocalOffset>,
    format: &SessionFormat,
    out: &mut String,
) {
    match format.date_output {
        DateOutput::Iso => {
            write_iso_date(civil, out);
            out.push(' ');
            write_time(civil, out);
            if let Some(offset) = offset {
                write_offset(offset.seconds, out);
            }
        }
        DateOutput::Sql | DateOutput::German => {
            if format.date_output == DateOutput::Sql {
                write_ordered(civil, '/', format.date_order, out);
            } else {
                write_ordered(civil, '.', DateOrder::Dmy, out);
            }
            out.push(' ');
            write_time(civil, out);
            write_abbreviation(offset, out);
        }
        DateOutput::Postgres => {
            let day = DAYS[iso_day_of_week(civil.days()) as usize - 1];
            let month = MONTHS[civil.month as usize - 1];
            if format.date_order == DateOrder::Dmy {
                write!(out, "{day} {:02} {month} ", civil.day).expect(TO_STRING);
            } else {
                write!(out, "{day} {month} {:02} ", civil.day).expect(TO_STRING);
            }
            write_time(civil, out);
            write!(out, " {:04}", year_of_era(civil)).expect(TO_STRING);
            write_abbreviation(offset, out);
        }
    }
    write_era(civil, out);
}

fn year_of_era(civil: &Civil) -> i32 {
    if civil.year > 0 { civil.year } else { 1 - civil.year }
}

fn write_era(civil: &Civil, out: &mut String) {
    if civil.year <= 0 {
        out.push_str(" BC");
    }
}

fn write_iso_date(civil: &Civil, out: &mut String) {
    write!(out, "{:04}-{:02}-{:02}", year_of_era(civil), civil.month, civil.day).expect(TO_STRING);
}

fn write_ordered(civil: &Civil, separator: char, order: DateOrder, out: &mut String) {
    let (first, second) = match order {
        DateOrder::Dmy => (civil.day, civil.month),
        DateOrder::Mdy | DateOrder::Ymd => (civil.month, civil.day),
    };
    write!(out, "{first:02}{separator}{second:02}{separator}{:04}", year_of_era(civil))
        .expect(TO_STRING);
}

fn write_time(civil: &Civil, out: &mut String) {
    write!(out, "{:02}:{:02}:{:02}", civil.hour, civil.minute, civil.second).expect(TO_STRING);
    if civil.micros > 0 {
        let fraction = format!(".{:06}", civil.micros);
        out.push_str(fraction.trim_end_matches('0'));
    }
}

/// `+02`, `-03:30`, `+00:53:28`
fn write_offset(seconds: i32, out: &mut String) {
    let sign = if seconds < 0 { '-' } else { '+' };
    let seconds = seconds.abs();
    write!(out, "{sign}{:02}", seconds / 3600).expect(TO_STRING);
    if seconds % 3600 != 0 {
        write!(out, ":{:02}", seconds / 60 % 60).expect(TO_STRING);
    }
    if seconds % 60 != 0 {
        write!(out, ":{:02}", seconds % 60).expect(TO_STRING);
    }
}

fn write_abbreviation(offset: Option<&LocalOffset>, out: &mut String) {
    if let Some(offset) = offset {
        out.push(' ');
        out.extend(offset.abbreviation.chars().take(ABBREVIATION_MAX));
    }
}

/// A `timetz`. It is packed as its microseconds in UTC and its seconds west of Greenwich, which is
/// PostgreSQL's order. Both are big endian, with the sign bit inverted.
#[derive(Clone, Copy)]
pub struct ZonedTime {
    /// Microseconds since local midnight.
    pub micros: i64,
    /// Seconds east of Greenwich.
    pub offset_s: i64,
}

impl ZonedTime {
    /// The largest offset that the text and binary forms allow.
    const OFFSET_MAX_S: i64 = 16 * 3600 - 1;

    /// Fails with 22008 or 22009 if a field is out of range.
    pub fn new(micros: i64, offset_s: i64) -> Result<Self> {
        if !(0..=MICROS_PER_DAY).contains(&micros) {
            return Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "time out of range"));
        }
        if offset_s.abs() > Self::OFFSET_MAX_S {
            let message = "time zone displacement out of range";
            return Err(Error::new(sqlstate::INVALID_TIME_ZONE_DISPLACEMENT_VALUE, message));
        }
        Ok(Self { micros, offset_s })
    }

    /// Microseconds since midnight in UTC. They may lie outside the day.
    pub fn utc_micros(self) -> i64 {
        self.micros - self.offset_s * MICROS_PER_SECOND
    }

    /// Rounds to the precision `typmod`.
    #[must_use]
    pub fn fit(self, typmod: i32) -> Self {
        Self { micros: fit_instant(self.micros, typmod), ..self }
    }

    /// The stored form, whose bytes sort as the times do.
    pub fn pack(self) -> Datum {
        let utc = (self.utc_micros() ^ i64::MIN).to_be_bytes();
        let west = (-self.offset_s as i32 ^ i32::MIN).to_be_bytes();
        Datum::packed(TypeId::TIMETZ, [utc.as_slice(), &west].concat())
    }

    fn unpack(bytes: &[u8]) -> Option<Self> {
        let (utc, west) = bytes.split_first_chunk()?;
        let utc = i64::from_be_bytes(*utc) ^ i64::MIN;
        let offset_s = -i64::from(i32::from_be_bytes(west.try_into().ok()?) ^ i32::MIN);
        Self::new(utc.checked_add(offset_s * MICROS_PER_SECOND)?, offset_s).ok()
    }

    /// The value of bytes that are known to be valid.
    pub fn of(bytes: &[u8]) -> Self {
        Self::unpack(bytes).expect("the bytes were checked when they were read")
    }
}

pub(super) const TIMETZ: Forms = Forms {
    is_valid: |bytes| ZonedTime::unpack(bytes).is_some(),
    read_text: |text, input| {
        let (micros, offset_s) = read_zoned_time(text, input.today)?;
        Ok(ZonedTime::new(micros, offset_s.into())?.fit(input.typmod).pack())
    },
    write_text: |_, bytes, out| {
        let time = ZonedTime::of(bytes);
        write_time_of_day(time.micros, out);
        write_offset(time.offset_s as i32, out);
    },
    read_binary: |_, typmod, reader| {
        // PostgreSQL checks the time before it reads the offset.
        let time = ZonedTime::new(reader.i64_be().map_err(|_| too_short())?, 0)?;
        let west = reader.i32_be().map_err(|_| too_short())?;
        Ok(ZonedTime::new(time.micros, -i64::from(west))?.fit(typmod).pack())
    },
    write_binary: |_, bytes, out| {
        let time = ZonedTime::of(bytes);
        out.extend(time.micros.to_be_bytes());
        out.extend((-time.offset_s as i32).to_be_bytes());
    },
    sort_key: None,
};
