//! Physical time: the time of day that feeds the hybrid clock.
//!
//! Physical time advances with the monotonic clock and is slewed towards the wall clock by at most
//! 5%, so a wall clock that is wrong for two seconds moves it by 0.1 s. It steps in two cases only:
//! forward to the peers' time, which is safe because timestamps only grow, and backward while the
//! clock issues no timestamps.

use phantom_base::{Clock, Nanos};

/// Slewing changes the rate by at most one part in this many.
const SLEW_PART: u64 = 20;

/// Where physical time is slewed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slew {
    /// Physical time advances at the rate of the monotonic clock.
    Hold,
    /// Towards the wall clock.
    ToWall,
    /// Physical time advances at its slowest rate, because it is ahead of the other nodes.
    Back,
}

/// The physical time of one node, in nanoseconds since the Unix epoch.
#[derive(Debug)]
pub struct Physical {
    now_ns: Nanos,
    /// The monotonic time of the last update.
    looked_at: Nanos,
}

impl Physical {
    /// Time that is `now_ns` at this moment.
    pub fn starting_at(now_ns: Nanos, clock: &dyn Clock) -> Self {
        Self { now_ns, looked_at: clock.monotonic_ns() }
    }

    /// The time now.
    pub fn look(&mut self, clock: &dyn Clock, slew: Slew) -> Nanos {
        let monotonic = clock.monotonic_ns();
        let passed = monotonic.saturating_sub(self.looked_at);
        self.looked_at = self.looked_at.max(monotonic);
        let most = passed / SLEW_PART;
        let plain = self.now_ns.saturating_add(passed);
        self.now_ns = match slew {
            Slew::Hold => plain,
            Slew::ToWall => clock.wall_ns().clamp(plain - most, plain.saturating_add(most)),
            Slew::Back => plain - most,
        };
        self.now_ns
    }

    /// The monotonic time of the last `look`.
    pub fn looked_at(&self) -> Nanos {
        self.looked_at
    }

    /// Steps the time to `now_ns`.
    pub fn put(&mut self, now_ns: Nanos) {
        self.now_ns = now_ns;
    }
}

/// A lower bound of a physical time after `passed` of monotonic time.
pub fn at_least_after(time_ns: Nanos, passed: Nanos) -> Nanos {
    time_ns.saturating_add(passed - passed / SLEW_PART)
}

/// The most that the offset between two physical times can change in `passed`.
pub fn closer_after(passed: Nanos) -> Nanos {
    passed / SLEW_PART * 2
}
