//! The hybrid clock as other threads use it.
//!
//! A reading thread adds the elapsed monotonic time to the last published physical time, so its clock
//! also advances while the thread that owns the clock is asleep or stuck.

use phantom_base::sync::{AtomicU64, Ordering};
use phantom_base::{Clock, Hlc, Nanos, Timestamp};

use super::MS;

/// A smaller change of physical time against the monotonic clock is not published.
const PUBLISHED_FROM_NS: Nanos = 100_000;

/// The hybrid clock, its durable bound, and physical time. Calls take the monotonic time.
#[derive(Debug, Default)]
pub struct SharedClock {
    pub(super) hlc: Hlc,
    /// The durable bound; 0 while the clock is not settled.
    bound: AtomicU64,
    /// Physical time less monotonic time, wrapping.
    offset_ns: AtomicU64,
    /// The agreed wall time less monotonic time, wrapping; 0 while it is the cluster's time.
    wall_offset_ns: AtomicU64,
}

impl SharedClock {
    pub(super) fn publish(&self, physical_ns: Nanos, now: Nanos, bound: Timestamp) {
        let offset_ns = physical_ns.wrapping_sub(now);
        let change_ns = offset_ns.wrapping_sub(self.offset_ns.load(Ordering::Relaxed));
        if change_ns.cast_signed().unsigned_abs() >= PUBLISHED_FROM_NS {
            self.offset_ns.store(offset_ns, Ordering::Release);
        }
        if self.bound.load(Ordering::Relaxed) != bound.0 {
            self.bound.store(bound.0, Ordering::Release);
        }
    }

    /// Sets the agreed wall time; `None` if it is the cluster's time.
    pub(super) fn publish_wall(&self, wall_ns: Option<Nanos>, now: Nanos) {
        let offset_ns = wall_ns.map_or(0, |wall| wall.wrapping_sub(now).max(1));
        if self.wall_offset_ns.load(Ordering::Relaxed) != offset_ns {
            self.wall_offset_ns.store(offset_ns, Ordering::Release);
        }
    }

    /// The agreed wall time, unless it is the cluster's time.
    #[inline]
    pub(super) fn separate_wall_ns(&self, clock: &dyn Clock) -> Option<Nanos> {
        let offset_ns = self.wall_offset_ns.load(Ordering::Acquire);
        (offset_ns != 0).then(|| clock.monotonic_ns().wrapping_add(offset_ns))
    }

    /// The agreed wall time in Unix milliseconds, given the cluster's time.
    #[inline]
    pub fn wall_ms(&self, cluster_time: Timestamp, clock: &dyn Clock) -> u64 {
        self.separate_wall_ns(clock).map_or(cluster_time.ms(), |wall_ns| wall_ns / MS)
    }

    /// The newest timestamp that the node has issued or seen.
    #[inline]
    pub fn last(&self) -> Timestamp {
        self.hlc.last()
    }

    /// Whether the clock has a valid time that is past all timestamps of earlier starts.
    #[inline]
    pub fn is_settled(&self) -> bool {
        self.bound.load(Ordering::Acquire) > 0
    }

    /// The current time for local use; it stands still while the clock is not settled.
    #[inline]
    pub fn now(&self, now: Nanos) -> Timestamp {
        if self.is_settled() { self.hlc.now(self.physical_ms(now)) } else { self.last() }
    }

    /// The current time; `None` unless the clock is settled and below its durable bound.
    #[inline]
    pub fn present(&self, now: Nanos) -> Option<Timestamp> {
        let bound = Timestamp(self.bound.load(Ordering::Acquire));
        (bound > Timestamp::MIN)
            .then(|| self.hlc.now(self.physical_ms(now)))
            .filter(|timestamp| *timestamp < bound)
    }

    /// A timestamp above all that were issued or merged before; `None` if the bound does not cover it.
    pub fn tick(&self, now: Nanos) -> Option<Timestamp> {
        self.present(now)?;
        Some(self.hlc.tick(0)).filter(|timestamp| timestamp.0 <= self.bound.load(Ordering::Acquire))
    }

    fn physical_ms(&self, now: Nanos) -> u64 {
        now.wrapping_add(self.offset_ns.load(Ordering::Acquire)) / MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_goes_on_without_its_keeper_and_stamps_stop_at_the_bound() {
        let (clock, at) = (SharedClock::default(), Timestamp::from_ms);
        clock.publish(5_000 * MS, 7_000 * MS, Timestamp::MIN);
        assert_eq!((clock.now(7_000 * MS), clock.tick(7_000 * MS)), (Timestamp::MIN, None));
        clock.publish(5_000 * MS, 7_000 * MS, at(6_000));
        assert_eq!(clock.tick(7_500 * MS), Some(at(5_500).next()));
        assert_eq!((clock.present(8_000 * MS), clock.tick(8_000 * MS)), (None, None));
        assert_eq!(clock.now(9_000 * MS), at(7_000));
    }
}
