//! Snapshots: sequence numbers that reads use, registered so that compaction keeps their data.
//!
//! One lock covers both registering a snapshot and collecting a compaction's boundaries. So either
//! the compaction sees the snapshot, or the snapshot is at least as new as the compaction's newest
//! boundary.
//!
//! A purge removes data that older snapshots may still read. Those are *detached* first: they keep the
//! memtables and tables of that moment, and read only them from then on.

use std::sync::Arc;

use arc_swap::Guard;
use phantom_base::sync::Ordering;

use super::{Engine, Inner, Seq};
use crate::version::View;

/// The snapshots of one sequence number.
#[derive(Default)]
pub(super) struct SnapshotRegistration {
    count: usize,
    /// The view that they read, once they are detached.
    view: Option<Arc<View>>,
}

/// The state of all keyspaces at one sequence number. Compaction keeps its data until it is
/// dropped.
pub struct Snapshot {
    seq: u64,
    /// Whether it includes the deferred keyspaces.
    pub(super) is_complete: bool,
    pub(super) inner: Arc<Inner>,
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
        if let Some(registered) = snapshots.get_mut(&self.seq) {
            registered.count -= 1;
            if registered.count == 0 {
                snapshots.remove(&self.seq);
            }
        }
    }
}

impl Engine {
    /// Takes a snapshot of all keyspaces but the deferred ones.
    pub fn snapshot(&self) -> Snapshot {
        let mut snapshots = self.inner.snapshots.lock();
        let seq = self.inner.visible.load(Ordering::Acquire);
        snapshots.entry(seq).or_default().count += 1;
        Snapshot { seq, is_complete: false, inner: self.inner.clone() }
    }

    /// Takes a snapshot of all keyspaces. Waits for a running write.
    pub fn complete_snapshot(&self) -> Snapshot {
        self.snapshot_at_position(0).0
    }

    /// Takes a complete snapshot, and returns with it the position applied under `id` at that moment.
    pub fn snapshot_at_position(&self, id: u64) -> (Snapshot, u64) {
        let mut commit = self.inner.commit.lock();
        self.inner.write_back(&mut commit);
        let position = commit.positions.get(&id).copied().unwrap_or(0);
        let mut snapshot = self.snapshot();
        snapshot.is_complete = true;
        (snapshot, position)
    }
}

impl Inner {
    /// Detaches the snapshots below a sequence number.
    pub(super) fn detach_below(&self, seq: u64) {
        let mut snapshots = self.snapshots.lock();
        for (_, registered) in snapshots.range_mut(..seq) {
            registered.view.get_or_insert_with(|| self.view.load_full());
        }
        self.detached_below.fetch_max(seq, Ordering::SeqCst);
    }

    /// Whether a snapshot of this sequence number is detached.
    pub(super) fn is_detached(&self, seq: u64) -> bool {
        seq < self.detached_below.load(Ordering::SeqCst)
    }

    /// The view for a read at a sequence number. The current view is loaded first: if a purge has changed
    /// that view, then the snapshot was already detached.
    pub(super) fn view_at(&self, seq: u64) -> Guard<Arc<View>> {
        let current = self.view.load();
        let kept = self.is_detached(seq).then(|| self.snapshots.lock().get(&seq)?.view.clone());
        kept.flatten().map_or(current, Guard::from_inner)
    }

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
