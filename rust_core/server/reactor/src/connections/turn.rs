//! The result of a turn of the event loop, and the timing of its phases.

use std::fmt;

use phantom_base::{Clock, Nanos};

use crate::traffic::Event;

/// A turn that takes this long is reported, because it delays all connections of its thread.
const SLOW_TURN_NS: Nanos = 50_000_000;

/// The result of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Turn {
    /// Whether anything was done.
    pub moved: bool,
    /// The longest sleep before the next turn; 0 if work remains.
    pub sleep_ns: Nanos,
    /// The durations of the turn's phases.
    pub laps: PhaseTimes,
}

/// The durations of a turn's phases; zero if turns are not timed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PhaseTimes {
    ns: [Nanos; Self::NAMES.len()],
    at: Nanos,
    ended: usize,
}

impl PhaseTimes {
    const NAMES: [&'static str; 4] = ["commands", "reading", "the core and its answers", "writing"];

    /// Starts timing, if there is a clock.
    pub(super) fn begin(clock: Option<&dyn Clock>) -> Self {
        Self { at: clock.map_or(0, Clock::monotonic_ns), ..Self::default() }
    }

    /// Records the end of a phase.
    pub(super) fn end(&mut self, clock: Option<&dyn Clock>) {
        let Some(clock) = clock else { return };
        let now = clock.monotonic_ns();
        if let Some(lap) = self.ns.get_mut(self.ended) {
            *lap = now - self.at;
        }
        (self.at, self.ended) = (now, self.ended + 1);
    }

    /// The total duration of all phases.
    pub fn total_ns(&self) -> Nanos {
        self.ns.iter().sum()
    }

    /// The event that reports the turn, if it was slow.
    pub fn slow_turn(&self) -> Option<Event> {
        let ns = self.total_ns();
        (ns >= SLOW_TURN_NS).then(|| Event::SlowTurn(ns / 1_000_000, self.to_string()))
    }
}

impl fmt::Display for PhaseTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (name, ns)) in Self::NAMES.iter().zip(self.ns).enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            write!(f, "{comma}{name} {} ms", ns / 1_000_000)?;
        }
        Ok(())
    }
}
