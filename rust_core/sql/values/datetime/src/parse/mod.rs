//! Parses dates and timestamps: turns fields into values, and reports errors.

mod abbreviations;
mod decode;
mod iso;

use std::cell::Cell;

use phantom_base::{Error, Result, sqlstate};

use crate::calendar::{
    Civil, DATE_INFINITY, DATE_NEGATIVE_INFINITY, INSTANT_INFINITY, INSTANT_NEGATIVE_INFINITY,
    MICROS_PER_SECOND, UNIX_EPOCH_DAYS, civil_of_instant, date_in_range, instant_in_range,
    instant_of_civil, instant_of_local, julian_in_range,
};
use crate::{DateOrder, TimeZone};
use abbreviations::ABBREVIATIONS;
use decode::{Decoded, DecodedTime, Special, decode, decode_time};

/// The context for parsing dates: the current time, and the settings that resolve ambiguity.
#[derive(Clone, Copy, Debug)]
pub struct DateContext<'a> {
    /// The transaction's time, in microseconds since 2000-01-01 UTC.
    pub now: i64,
    /// Set when a text such as `now` uses the current time.
    pub has_used_now: &'a Cell<bool>,
    /// The session's zone.
    pub zone: &'a TimeZone,
    /// The session's order of day, month and year.
    pub order: DateOrder,
}

impl DateContext<'_> {
    /// The current local time and UTC offset in the session's zone.
    pub(crate) fn civil(&self) -> (Civil, i32) {
        self.has_used_now.set(true);
        let (civil, offset) = civil_of_instant(self.now, self.zone);
        (civil, offset.seconds)
    }
}

/// The reason why a text is not a valid date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParseError {
    /// The syntax is invalid.
    Format,
    /// A field is out of range.
    Range,
    /// The day or month is out of range, perhaps because they are swapped.
    Order,
    /// The offset is out of range.
    Offset,
    /// The time zone name is unknown.
    Zone,
}

/// An abbreviation of a zone.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Abbreviation {
    Fixed(i32),
    /// A fixed offset that includes daylight saving time.
    Daylight(i32),
    InZone(&'static str),
}

impl Abbreviation {
    pub fn find(word: &str) -> Option<Self> {
        let at = ABBREVIATIONS.binary_search_by_key(&word, |(name, _)| name).ok()?;
        Some(ABBREVIATIONS[at].1)
    }
}

/// All abbreviations that input may use, with their meanings at an instant.
pub fn zone_abbreviations(instant: i64) -> impl Iterator<Item = crate::zone::LocalOffset> {
    ABBREVIATIONS.iter().filter_map(move |(name, meaning)| {
        let (seconds, is_dst) = match *meaning {
            Abbreviation::Fixed(seconds) => (seconds, false),
            Abbreviation::Daylight(seconds) => (seconds, true),
            Abbreviation::InZone(zone) => {
                let zone = TimeZone::from_name(zone)?;
                (zone.offset_of_abbreviation_at(name, instant), zone.offset_at(instant).is_dst)
            }
        };
        Some(crate::zone::LocalOffset { seconds, abbreviation: name.to_ascii_uppercase(), is_dst })
    })
}

/// The source of a local time's UTC offset.
#[derive(Clone, Debug)]
pub(crate) enum OffsetSource {
    Session,
    Offset(i32),
    Zone(TimeZone),
    /// The offset that the abbreviation has or had in a zone.
    Abbreviated(TimeZone, String),
}

impl OffsetSource {
    pub fn of_abbreviation(word: &str) -> Option<Self> {
        match Abbreviation::find(word)? {
            Abbreviation::Fixed(seconds) | Abbreviation::Daylight(seconds) => {
                Some(Self::Offset(seconds))
            }
            Abbreviation::InZone(zone) => {
                Some(Self::Abbreviated(TimeZone::from_name(zone)?, word.to_ascii_uppercase()))
            }
        }
    }

    /// Resolves a zone name or abbreviation. Fails with 22023 if it is unknown.
    fn named(name: &str) -> Result<Self> {
        if let Some(place) = Self::of_abbreviation(&name.to_ascii_lowercase()) {
            return Ok(place);
        }
        // A bare offset follows POSIX, where west is positive.
        let zone = TimeZone::from_name(name).or_else(|| TimeZone::from_posix(name));
        zone.map(Self::Zone).ok_or_else(|| unknown_zone(name))
    }

    fn instant(&self, civil: &Civil, session: &TimeZone) -> Option<i64> {
        match self {
            Self::Session => instant_of_local(civil, session),
            Self::Zone(zone) => instant_of_local(civil, zone),
            Self::Offset(seconds) => instant_of_civil(civil, *seconds),
            Self::Abbreviated(zone, abbreviation) => {
                let local = instant_of_civil(civil, 0)?;
                let seconds = zone.offset_of_abbreviation(abbreviation, local);
                instant_of_civil(civil, seconds)
            }
        }
    }
}

/// Reads a date, in days since 2000-01-01. Fails with 22007 or 22008.
pub fn read_date(text: &str, today: DateContext<'_>) -> Result<i32> {
    let decoded = decode(text, today).map_err(|fault| to_client_error(fault, text, "date"))?;
    match decoded.special {
        Some(Special::Infinity) => return Ok(DATE_INFINITY),
        Some(Special::NegativeInfinity) => return Ok(DATE_NEGATIVE_INFINITY),
        Some(Special::Epoch) => return Ok(UNIX_EPOCH_DAYS as i32),
        None => {}
    }
    let civil = decoded.civil;
    let days = civil.days();
    if !julian_in_range(civil.year, civil.month) || !date_in_range(days) {
        return Err(out_of_range("date", text));
    }
    Ok(days as i32)
}

/// Reads an instant, in microseconds since 2000-01-01 UTC. Fails with 22007, 22008, 22009 or 22023.
pub fn read_instant(text: &str, today: DateContext<'_>) -> Result<i64> {
    const TYPE: &str = "timestamp with time zone";
    let decoded = decode(text, today).map_err(|fault| to_client_error(fault, text, TYPE))?;
    match decoded.special {
        Some(Special::Infinity) => return Ok(INSTANT_INFINITY),
        Some(Special::NegativeInfinity) => return Ok(INSTANT_NEGATIVE_INFINITY),
        Some(Special::Epoch) => {
            return Ok(UNIX_EPOCH_DAYS * 86_400 * MICROS_PER_SECOND);
        }
        None => {}
    }
    let Decoded { civil, offset_source: place, .. } = decoded;
    place.instant(&civil, today.zone).ok_or_else(|| out_of_range("timestamp", text))
}

/// Reads a timestamp without a zone, in microseconds since 2000-01-01. A zone in the text is
/// ignored. Fails with 22007, 22008, 22009 or 22023.
pub fn read_timestamp(text: &str, today: DateContext<'_>) -> Result<i64> {
    let decoded = decode(text, today).map_err(|fault| to_client_error(fault, text, "timestamp"))?;
    match decoded.special {
        Some(Special::Infinity) => Ok(INSTANT_INFINITY),
        Some(Special::NegativeInfinity) => Ok(INSTANT_NEGATIVE_INFINITY),
        Some(Special::Epoch) => Ok(UNIX_EPOCH_DAYS * 86_400 * MICROS_PER_SECOND),
        None => instant_of_civil(&decoded.civil, 0).ok_or_else(|| out_of_range("timestamp", text)),
    }
}

/// Reads a time of day, in microseconds since midnight. Fails with 22007, 22008, 22009 or 22023.
pub fn read_time(text: &str, today: DateContext<'_>) -> Result<i64> {
    let decoded = decode_time(text, today).map_err(|fault| to_client_error(fault, text, "time"))?;
    Ok(decoded.civil.time_micros())
}

/// Like `read_time`, and also returns the seconds east of Greenwich. A zone's offset is that on the
/// date in the text, or else today's.
pub fn read_zoned_time(text: &str, today: DateContext<'_>) -> Result<(i64, i32)> {
    let DecodedTime { mut civil, offset_source: place, has_date } = decode_time(text, today)
        .map_err(|fault| to_client_error(fault, text, "time with time zone"))?;
    if let OffsetSource::Offset(seconds) = place {
        return Ok((civil.time_micros(), seconds));
    }
    if !has_date {
        let (Civil { year, month, day, .. }, _) = today.civil();
        civil = Civil { year, month, day, ..civil };
    }
    let both = instant_of_civil(&civil, 0).zip(place.instant(&civil, today.zone));
    let (local, instant) = both.ok_or_else(|| out_of_range("date", text))?;
    Ok((civil.time_micros(), ((local - instant) / MICROS_PER_SECOND) as i32))
}

/// The local time of an instant in a zone (`instant AT TIME ZONE name`). Fails with 22023.
pub fn local_in(name: &str, micros: i64) -> Result<i64> {
    let seconds = match OffsetSource::named(name)? {
        OffsetSource::Offset(seconds) => seconds,
        OffsetSource::Abbreviated(zone, word) => zone.offset_of_abbreviation_at(&word, micros),
        OffsetSource::Zone(zone) => zone.offset_at(micros).seconds,
        OffsetSource::Session => unreachable!("a name is not the session's zone"),
    };
    let local = micros.checked_add(i64::from(seconds) * MICROS_PER_SECOND);
    local.filter(|&local| instant_in_range(local)).ok_or_else(timestamp_out_of_range)
}

/// The instant of a local time in a zone (`timestamp AT TIME ZONE name`). Fails with 22023.
pub fn instant_in(name: &str, local: i64) -> Result<i64> {
    let place = OffsetSource::named(name)?;
    place.instant(&Civil::of_micros(local), &TimeZone::utc()).ok_or_else(timestamp_out_of_range)
}

fn timestamp_out_of_range() -> Error {
    Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "timestamp out of range")
}

/// The zone that `date_trunc(.., zone)` names. Fails with 22023.
pub fn zone_offset(name: &str) -> Result<TimeZone> {
    Ok(match OffsetSource::named(name)? {
        OffsetSource::Offset(seconds) => TimeZone::fixed(seconds),
        OffsetSource::Abbreviated(zone, _) | OffsetSource::Zone(zone) => zone,
        OffsetSource::Session => unreachable!("a name is not the session's zone"),
    })
}

fn unknown_zone(name: &str) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, format!("time zone \"{name}\" not recognized"))
}

fn out_of_range(what: &str, text: &str) -> Error {
    Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, format!("{what} out of range: \"{text}\""))
}

fn to_client_error((fault, word): (ParseError, String), text: &str, type_name: &str) -> Error {
    let range = || {
        Error::new(
            sqlstate::DATETIME_FIELD_OVERFLOW,
            format!("date/time field value out of range: \"{text}\""),
        )
    };
    match fault {
        ParseError::Format => Error::new(
            sqlstate::INVALID_DATETIME_FORMAT,
            format!("invalid input syntax for type {type_name}: \"{text}\""),
        ),
        ParseError::Range => range(),
        ParseError::Order => {
            range().with_hint("Perhaps you need a different \"datestyle\" setting.")
        }
        ParseError::Offset => Error::new(
            sqlstate::INVALID_TIME_ZONE_DISPLACEMENT_VALUE,
            format!("time zone displacement out of range: \"{text}\""),
        ),
        ParseError::Zone => unknown_zone(&word),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_for_now_are_read_in_the_zone_of_the_session() {
        // 2000-01-01 20:30 UTC is 2000-01-02 in Tokyo.
        let now = 20 * 3600 * MICROS_PER_SECOND + 1_800 * MICROS_PER_SECOND;
        let tokyo = TimeZone::from_name("Asia/Tokyo").unwrap();
        let asked = Cell::new(false);
        let today = DateContext { now, has_used_now: &asked, zone: &tokyo, order: DateOrder::Mdy };
        for (text, days) in [("today", 1), ("now", 1), ("tomorrow", 2), (" Yesterday ", 0)] {
            assert_eq!(read_date(text, today).unwrap(), days, "{text}");
        }
        let hour = 3600 * MICROS_PER_SECOND;
        for (text, instant) in [
            ("now", now),
            ("today", 15 * hour),
            ("tomorrow 01:00", 40 * hour),
            ("yesterday UTC", 0),
            ("today allballs", 24 * hour),
        ] {
            assert_eq!(read_instant(text, today).unwrap(), instant, "{text}");
        }
        assert!(read_date("today tomorrow", today).is_err());
    }
}
