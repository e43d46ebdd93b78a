//! Snapshots of a node's status, published at the end of a turn.
//!
//! Readers and the reactor never wait for each other's work. A snapshot is at least as new as every
//! event delivered before it is read, except reports of commits, Redis commands and SQL results.
//! Otherwise it lags by a few milliseconds at most.

use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Nanos, Timestamp};
use phantom_node::core::{Metrics, NodeCore, StatusBoard};

use crate::connections::Endings;

/// The maximum age of a snapshot after the node has changed.
const STALE_NS: Nanos = 5_000_000;
/// The refresh interval while the disk is stalled, since snapshots include the stall's duration.
const DISK_NS: Nanos = 100_000_000;

/// Counters of the reactor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Turns, connections, links, by name.
    pub counted: Vec<(&'static str, u64)>,
    /// Connections that have ended, by reason.
    pub endings: Endings,
}

/// A snapshot of a node's status at the end of a turn.
#[derive(Clone, Debug)]
pub struct View {
    /// All groups, as of this snapshot or a later one.
    pub status: StatusBoard,
    /// The core's counters and histograms.
    pub metrics: Metrics,
    /// The reactor's counters.
    pub counters: Counters,
    /// The hybrid clock.
    pub hlc: Timestamp,
}

impl View {
    /// Takes a snapshot of the node.
    pub fn of(core: &mut NodeCore, counters: Counters) -> Self {
        Self {
            status: core.status(),
            metrics: core.metrics(),
            counters,
            hlc: core.replication().hlc(),
        }
    }
}

/// The latest status snapshot. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct LatestView(Arc<Mutex<Option<Arc<View>>>>);

impl LatestView {
    /// The latest snapshot, if one has been published.
    pub fn look(&self) -> Option<Arc<View>> {
        self.0.lock().clone()
    }

    /// Publishes a new snapshot.
    pub fn show(&self, view: View) {
        *self.0.lock() = Some(Arc::new(view));
    }
}

/// Schedules the next status snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub struct ViewSchedule {
    shown_at: Nanos,
    is_stale: bool,
    disk_waits: bool,
}

impl ViewSchedule {
    /// Records a turn, and returns whether a snapshot is due. `moved` means that the turn did work,
    /// and `has_events` that it produced events.
    pub fn turned(&mut self, now: Nanos, moved: bool, has_events: bool) -> bool {
        self.is_stale |= moved;
        has_events || now >= self.due_at()
    }

    /// Records that a snapshot was published.
    pub fn shown(&mut self, now: Nanos, disk_waits: bool) {
        *self = Self { shown_at: now, is_stale: false, disk_waits };
    }

    /// When the next snapshot is due, unless an event comes first.
    pub fn due_at(&self) -> Nanos {
        if self.is_stale {
            self.shown_at + STALE_NS
        } else if self.disk_waits {
            self.shown_at + DISK_NS
        } else {
            Nanos::MAX
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_follows_a_change_soon_and_an_event_at_once() {
        let mut pace = ViewSchedule::default();
        pace.shown(1_000, false);
        assert!(!pace.turned(2_000, false, false));
        assert_eq!(pace.due_at(), Nanos::MAX, "a node at rest is left in peace");
        assert!(!pace.turned(2_000, true, false));
        assert_eq!(pace.due_at(), 1_000 + STALE_NS);
        assert!(pace.turned(1_000 + STALE_NS, false, false));
        assert!(pace.turned(2_000, false, true));
    }

    #[test]
    fn snapshots_are_refreshed_while_the_disk_is_stalled() {
        let mut pace = ViewSchedule::default();
        pace.shown(1_000, true);
        assert!(!pace.turned(1_000 + DISK_NS - 1, false, false));
        assert!(pace.turned(1_000 + DISK_NS, false, false));
    }
}
