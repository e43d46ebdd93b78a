//! Hybrid logical clocks (Kulkarni et al., "Logical Physical Clocks", 2014).
//!
//! A timestamp is 48 bits of milliseconds and a 16-bit counter. The clock ticks for each timestamp
//! that it issues and merges those that it receives, so a cause has a lower timestamp than its
//! effects. It stays within the maximum offset of physical time because it rejects timestamps that
//! are too far ahead.

use std::fmt;

use minicbor::{Decode, Encode};
use serde::{Deserialize, Serialize};

use crate::sync::{AtomicU64, Ordering};

const COUNTER_BITS: u32 = 16;

/// How far a received timestamp may be ahead of the local physical clock, in milliseconds.
pub const OFFSET_MAX_MS: u64 = 250;

/// A point of hybrid logical time: `milliseconds << 16 | counter`.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Default,
    Encode,
    Decode,
    Serialize,
    Deserialize,
)]
#[cbor(transparent)]
#[serde(transparent)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// The lowest timestamp.
    pub const MIN: Self = Self(0);
    /// The highest timestamp.
    pub const MAX: Self = Self(u64::MAX);

    /// The first timestamp of a millisecond since the Unix epoch.
    pub fn from_ms(ms: u64) -> Self {
        assert!(ms < 1 << 48, "{ms} ms is past the year 10889");
        Self(ms << COUNTER_BITS)
    }

    /// Milliseconds since the Unix epoch.
    pub fn ms(self) -> u64 {
        self.0 >> COUNTER_BITS
    }

    /// The counter within the millisecond.
    pub fn counter(self) -> u16 {
        (self.0 & 0xFFFF) as u16
    }

    /// The timestamp right after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.checked_add(1).expect("the last timestamp is never issued"))
    }

    /// The timestamp right before this one; saturates at `MIN`.
    #[must_use]
    pub fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:04x}ms", self.ms(), self.counter())
    }
}

/// A received timestamp is too far ahead of the local physical clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "stamp {stamp:?} is {ahead_ms} ms ahead of the local clock; at most {OFFSET_MAX_MS} ms are accepted"
)]
pub struct ClockAhead {
    /// The received timestamp.
    pub stamp: Timestamp,
    /// How far ahead it is, in milliseconds.
    pub ahead_ms: u64,
}

/// A node's hybrid logical clock, which its threads share. It reads no clock itself: callers pass in
/// the physical time.
#[derive(Debug, Default)]
pub struct Hlc {
    last: AtomicU64,
}

impl Hlc {
    /// A clock that will issue nothing at or below `floor`.
    pub fn starting_after(floor: Timestamp) -> Self {
        Self { last: AtomicU64::new(floor.0) }
    }

    /// The newest timestamp issued or merged.
    #[inline]
    pub fn last(&self) -> Timestamp {
        Timestamp(self.last.load(Ordering::Acquire))
    }

    /// Advances the clock to physical time and returns it, without ticking. Every reading does
    /// this, so the clock of an idle node does not fall behind.
    #[inline]
    pub fn now(&self, physical_ms: u64) -> Timestamp {
        self.raise_to(Timestamp::from_ms(physical_ms))
    }

    /// Writes only if the clock moves, so that readers on other cores keep their cached copy.
    #[inline]
    fn raise_to(&self, timestamp: Timestamp) -> Timestamp {
        let last = self.last();
        if last >= timestamp {
            return last;
        }
        Timestamp(self.last.fetch_max(timestamp.0, Ordering::AcqRel)).max(timestamp)
    }

    /// Issues a timestamp above all that were issued or merged before.
    #[inline]
    pub fn tick(&self, physical_ms: u64) -> Timestamp {
        let after = |last| Timestamp(last).next().max(Timestamp::from_ms(physical_ms));
        let update = |last| Some(after(last).0).filter(|next| *next > last);
        let before = self.last.try_update(Ordering::AcqRel, Ordering::Acquire, update);
        after(before.expect("the clock does not overflow"))
    }

    /// Merges a received timestamp, so that later ticks are above it. A timestamp that is too far
    /// ahead is rejected and changes nothing.
    pub fn merge(&self, stamp: Timestamp, physical_ms: u64) -> Result<(), ClockAhead> {
        let ahead_ms = stamp.ms().saturating_sub(physical_ms);
        if ahead_ms > OFFSET_MAX_MS {
            return Err(ClockAhead { stamp, ahead_ms });
        }
        self.raise_to(stamp.max(Timestamp::from_ms(physical_ms)));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_rise_while_the_wall_clock_falls() {
        let clock = Hlc::default();
        let mut before = Timestamp::MIN;
        for physical in [1000, 1000, 990, 10, 1001, 1001] {
            let stamp = clock.tick(physical);
            assert!(stamp > before);
            before = stamp;
        }
        assert_eq!(before, Timestamp(Timestamp::from_ms(1001).0 + 1));
    }

    #[test]
    fn threads_never_issue_the_same_timestamp() {
        let clock = Hlc::default();
        let ticks = || (0..10_000).map(|n| clock.tick(n / 100)).collect::<crate::Set<_>>();
        let (one, other) = std::thread::scope(|scope| {
            let other = scope.spawn(ticks);
            (ticks(), other.join().unwrap())
        });
        assert_eq!(one.union(&other).count(), 20_000);
    }

    #[test]
    fn a_stamp_too_far_ahead_changes_nothing() {
        let clock = Hlc::starting_after(Timestamp::from_ms(1000));
        let stamp = Timestamp::from_ms(1000 + OFFSET_MAX_MS + 1);
        assert_eq!(
            clock.merge(stamp, 1000),
            Err(ClockAhead { stamp, ahead_ms: OFFSET_MAX_MS + 1 })
        );
        assert_eq!(clock.last(), Timestamp::from_ms(1000));
        clock.merge(Timestamp::from_ms(1000 + OFFSET_MAX_MS), 1000).expect("within the bound");
        assert!(clock.tick(1000) > Timestamp::from_ms(1000 + OFFSET_MAX_MS));
    }
}
