//! The intervals of a date histogram, in a time zone.
//!
//! An interval begins where the local clock first shows a multiple of its unit. Within the repeated hour at the end
//! of summer time, intervals shorter than a day keep the offset of their value, so that hour has two buckets.

use jiff::civil::{Date, DateTime};
use jiff::tz::{Offset, TimeZone};
use jiff::{Span, Timestamp};
use phantom_base::{NumberIndex, Result};

use crate::search::bad_request;
use crate::search::request::{Agg, CalendarUnit};

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 86_400_000;
/// Zone offsets and their changes have been multiples of this since the 1970s. So all instants of one such
/// *slot* lie in the same longer interval.
const SLOT_MS: i64 = 15 * MINUTE_MS;
/// The most slots that are remembered.
const SLOTS_MAX: usize = 1 << 17;

/// Finds the start of the interval that an instant lies in.
pub struct Intervals {
    /// A calendar unit of a day or more; or else a fixed length.
    unit: Option<CalendarUnit>,
    length_ms: i64,
    zone: TimeZone,
    /// The zone's offset, if it never changes.
    fixed_offset_ms: Option<i64>,
    shift_ms: i64,
    /// The start for each slot that lies within one interval.
    slots: NumberIndex<i64>,
    /// The same for whole days, if intervals are longer; `None` for a day in which an interval ends.
    days: NumberIndex<Option<i64>>,
}

fn zone_of(name: &str) -> Option<TimeZone> {
    if matches!(name, "UTC" | "Z") {
        return Some(TimeZone::UTC);
    }
    if !name.starts_with(['+', '-']) {
        return TimeZone::get(name).ok();
    }
    let parsed = jiff::fmt::temporal::Pieces::parse(&format!("2000-01-01T00:00{name}"))
        .ok()?
        .to_numeric_offset();
    parsed.map(TimeZone::fixed)
}

fn offset_ms(offset: Offset) -> i64 {
    i64::from(offset.seconds()) * 1_000
}

impl Intervals {
    pub fn new(agg: &Agg) -> Result<Self> {
        let name = agg.zone.as_deref().unwrap_or("UTC");
        let zone =
            zone_of(name).ok_or_else(|| bad_request(format!("unknown time zone [{name}]")))?;
        let (unit, length_ms) = match (agg.unit, agg.fixed_ms) {
            (Some(CalendarUnit::Minute), _) => (None, MINUTE_MS),
            (Some(CalendarUnit::Hour), _) => (None, 60 * MINUTE_MS),
            (Some(CalendarUnit::Day), _) => (None, DAY_MS),
            (Some(unit), _) => (Some(unit), DAY_MS),
            (None, Some(length_ms @ 1..)) => (None, length_ms),
            (None, _) => {
                return Err(bad_request("the interval of a date histogram must be positive"));
            }
        };
        let fixed_offset_ms = zone.to_fixed_offset().ok().map(offset_ms);
        Ok(Self {
            unit,
            length_ms,
            zone,
            fixed_offset_ms,
            shift_ms: agg.offset_ms,
            slots: NumberIndex::default(),
            days: NumberIndex::default(),
        })
    }

    /// The start of an instant's interval, both in Unix milliseconds.
    #[inline]
    pub fn start(&mut self, ms: i64) -> i64 {
        let ms = ms.saturating_sub(self.shift_ms);
        let start = match (self.unit, self.fixed_offset_ms) {
            (None, Some(offset)) => {
                ms.saturating_sub(ms.saturating_add(offset).rem_euclid(self.length_ms))
            }
            (Some(_), _) => {
                self.start_of_whole_day(ms).unwrap_or_else(|| self.remembered_start(ms))
            }
            _ => self.remembered_start(ms),
        };
        start.saturating_add(self.shift_ms)
    }

    fn start_of_whole_day(&mut self, ms: i64) -> Option<i64> {
        let day = ms.div_euclid(DAY_MS);
        if let Some(start) = self.days.get(&day.cast_unsigned()) {
            return *start;
        }
        let first = day.checked_mul(DAY_MS).filter(|_| self.days.len() < SLOTS_MAX)?;
        let last = first.saturating_add(DAY_MS - 1);
        let start = self.zoned_start(first).filter(|start| self.zoned_start(last) == Some(*start));
        self.days.insert(day.cast_unsigned(), start);
        start
    }

    fn remembered_start(&mut self, ms: i64) -> i64 {
        let slot = ms.div_euclid(SLOT_MS);
        if let Some(start) = self.slots.get(&slot.cast_unsigned()) {
            return *start;
        }
        // Beyond the years -9999 to 9999, an instant is its own bucket.
        let Some(start) = self.zoned_start(ms) else { return ms };
        let is_whole =
            start <= slot * SLOT_MS && self.zoned_start((slot + 1) * SLOT_MS - 1) == Some(start);
        if is_whole && self.slots.len() < SLOTS_MAX {
            self.slots.insert(slot.cast_unsigned(), start);
        }
        start
    }

    fn zoned_start(&self, ms: i64) -> Option<i64> {
        let instant = Timestamp::from_millisecond(ms).ok()?;
        let offset = self.zone.to_offset(instant);
        let local: DateTime = if let Some(unit) = self.unit {
            first_day(offset.to_datetime(instant).date(), unit)?.into()
        } else {
            let start = ms - (ms + offset_ms(offset)).rem_euclid(self.length_ms);
            let start = Timestamp::from_millisecond(start).ok()?;
            if self.length_ms < DAY_MS && self.zone.to_offset(start) == offset {
                return Some(start.as_millisecond());
            }
            offset.to_datetime(start)
        };
        let start = self.zone.to_timestamp(local).ok()?;
        // A start that the clock skips is the end of that gap.
        let is_skipped = self.zone.to_datetime(start) != local;
        let before =
            || self.zone.preceding(start.checked_add(Span::new().nanoseconds(1)).ok()?).next();
        Some(if is_skipped { before()?.timestamp() } else { start }.as_millisecond())
    }
}

fn first_day(date: Date, unit: CalendarUnit) -> Option<Date> {
    match unit {
        CalendarUnit::Week => {
            date.checked_sub(Span::new().days(date.weekday().to_monday_zero_offset())).ok()
        }
        CalendarUnit::Month => Some(date.first_of_month()),
        CalendarUnit::Quarter => Date::new(date.year(), (date.month() - 1) / 3 * 3 + 1, 1).ok(),
        CalendarUnit::Year => Some(date.first_of_year()),
        CalendarUnit::Minute | CalendarUnit::Hour | CalendarUnit::Day => Some(date),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_follow_the_local_clock() {
        use CalendarUnit::{Day, Hour, Quarter, Week};
        for (zone, unit, instant, start) in [
            ("Europe/Berlin", Day, "2024-03-31T20:00Z", "2024-03-30T23:00Z"),
            ("Europe/Berlin", Day, "2024-10-27T22:59Z", "2024-10-26T22:00Z"),
            ("Europe/Berlin", Hour, "2024-10-27T00:30Z", "2024-10-27T00:00Z"),
            ("Europe/Berlin", Hour, "2024-10-27T01:30Z", "2024-10-27T01:00Z"),
            ("America/Sao_Paulo", Day, "2018-11-04T12:00Z", "2018-11-04T03:00Z"),
            ("+05:45", Hour, "1969-12-31T23:10Z", "1969-12-31T22:15Z"),
            ("UTC", Week, "2024-01-07T23:59Z", "2024-01-01T00:00Z"),
            ("-08:00", Quarter, "2024-04-01T07:59Z", "2024-01-01T08:00Z"),
        ] {
            let agg = Agg { zone: Some(zone.into()), unit: Some(unit), ..Agg::default() };
            let ms = |text: &str| text.parse::<Timestamp>().unwrap().as_millisecond();
            let mut intervals = Intervals::new(&agg).unwrap();
            assert_eq!(
                [0, 1].map(|_| intervals.start(ms(instant))),
                [ms(start); 2],
                "{zone} {instant}"
            );
        }
    }
}
