//! Clocks of simulated machines. Time passes only when the test says so.

use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use phantom_base::sync::{AtomicU64, Ordering};
use phantom_base::{Clock, Nanos};

/// One millisecond.
pub const MS: Nanos = 1_000_000;
/// Wall time at the start: 2024 or so.
const EPOCH_NS: i64 = 1_700_000_000_000_000_000;

/// A node's clocks: the simulation's time, how far both of its clocks have run ahead of that, and the error
/// of its wall clock.
pub struct NodeClock {
    world: Arc<AtomicU64>,
    ahead_ns: AtomicU64,
    offset_ns: AtomicI64,
}

impl NodeClock {
    /// A clock that stands still.
    pub fn still() -> Self {
        Self::of(Arc::new(AtomicU64::new(MS)))
    }

    /// A clock that follows the time of a simulation.
    pub fn of(world: Arc<AtomicU64>) -> Self {
        Self { world, ahead_ns: AtomicU64::new(0), offset_ns: AtomicI64::new(0) }
    }

    /// Sets how far the wall clock is off.
    pub fn set_offset(&self, offset_ns: i64) {
        self.offset_ns.store(offset_ns, Ordering::Relaxed);
    }

    /// Advances this machine's clocks without advancing those of the other machines.
    pub fn run_ahead(&self, by: Nanos) {
        self.ahead_ns.fetch_add(by, Ordering::Relaxed);
    }
}

impl Clock for NodeClock {
    fn wall_ns(&self) -> Nanos {
        let now = self.monotonic_ns().cast_signed();
        (EPOCH_NS + now + self.offset_ns.load(Ordering::Relaxed)).cast_unsigned()
    }

    fn monotonic_ns(&self) -> Nanos {
        self.world.load(Ordering::Relaxed) + self.ahead_ns.load(Ordering::Relaxed)
    }
}
