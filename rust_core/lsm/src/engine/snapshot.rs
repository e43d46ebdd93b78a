//! Snapshots: sequence numbers that reads use, registered so that compaction keeps their data.
//!
//! One lock covers both registering a snapshot and collecting a compaction's boundaries. So either
//! the compaction sees the snapshot, or the snapshot is at least as new as the compaction's newest
//! boundary.

use std::sync::Arc;

use phantom_base::sync::Ordering;

use super::{Engine, Inner, Seq};

/// The state of all keyspaces at one sequence number. Compaction keeps its data until it is
/// dropped.
pub struct Snapshot {
    seq: u64,
    inner: Arc<Inner>,
}

impl Snapshot {
    /// The sequence number of the last write that the snapshot sees.
    pub fn seq(&self) -> Seq {
        Seq(self.seq)
    }
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        let mut snapshots = self.inner.snapshots.lock();
        if let Some(count) = snapshots.get_mut(&self.seq) {
            *count -= 1;
            if *count == 0 {
                snapshots.remove(&self.seq);
            }
        }
    }
}

impl Engine {
    /// Takes a snapshot of all keyspaces.
    pub fn snapshot(&self) -> Snapshot {
        let mut snapshots = self.inner.snapshots.lock();
        let seq = self.inner.visible.load(Ordering::Acquire);
        *snapshots.entry(seq).or_default() += 1;
        Snapshot { seq, inner: self.inner.clone() }
    }

    /// Takes a snapshot, and returns with it the position applied under `id` at that moment.
    pub fn snapshot_at_position(&self, id: u64) -> (Snapshot, u64) {
        let commit = self.inner.commit.lock();
        let position = commit.positions.get(&id).copied().unwrap_or(0);
        (self.snapshot(), position)
    }
}

impl Inner {
    /// The sorted sequence numbers that reads may use: those of snapshots, and the visible one.
    pub(super) fn boundaries(&self) -> Vec<u64> {
        let snapshots = self.snapshots.lock();
        let visible = self.visible.load(Ordering::Acquire);
        let mut boundaries: Vec<u64> = snapshots.keys().copied().collect();
        if boundaries.last() != Some(&visible) {
            boundaries.push(visible);
        }
        boundaries
    }
}
