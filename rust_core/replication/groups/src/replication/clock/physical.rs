//! Physical time: the time of day that feeds the hybrid clock.
//!
//! Physical time advances with the monotonic clock and is slewed towards the wall clock by at most
//! 5%, so a wall clock that is wrong for two seconds moves it by 0.1 s. It steps in two cases only:
//! forward to the peers' time, which is safe because timestamps only grow, and backward while the
//! clock issues no timestamps.

use phantom_base::{Clock, Nanos};

/// Slewing changes the rate by at most one part in this many.
const SLEW_DIVISOR: u64 = 20;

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
    updated_at: Nanos,
}

impl Physical {
    /// Time that is `now_ns` at this moment.
    pub fn starting_at(now_ns: Nanos, clock: &dyn Clock) -> Self {
        Self { now_ns, updated_at: clock.monotonic_ns() }
    }

    /// Advances physical time to the present, and returns it.
    pub fn advance(&mut self, clock: &dyn Clock, slew: Slew) -> Nanos {
        let monotonic = clock.monotonic_ns();
        let passed = monotonic.saturating_sub(self.updated_at);
        self.updated_at = self.updated_at.max(monotonic);
        let slew_max = passed / SLEW_DIVISOR;
        let unslewed = self.now_ns.saturating_add(passed);
        self.now_ns = match slew {
            Slew::Hold => unslewed,
            Slew::ToWall => {
                clock.wall_ns().clamp(unslewed - slew_max, unslewed.saturating_add(slew_max))
            }
            Slew::Back => unslewed - slew_max,
        };
        self.now_ns
    }

    /// The monotonic time of the last `advance`.
    pub fn updated_at(&self) -> Nanos {
        self.updated_at
    }

    /// Steps the time to `now_ns`.
    pub fn step_to(&mut self, now_ns: Nanos) {
        self.now_ns = now_ns;
    }
}

/// A lower bound of a physical time after `passed` of monotonic time.
pub fn at_least_after(time_ns: Nanos, passed: Nanos) -> Nanos {
    time_ns.saturating_add(passed - passed / SLEW_DIVISOR)
}

/// The most that the offset between two physical times can change in `passed`.
pub fn drift_max(passed: Nanos) -> Nanos {
    passed / SLEW_DIVISOR * 2
}
