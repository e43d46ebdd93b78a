//! The state that other threads read without asking the thread that drives `Replication`.

use phantom_base::sync::{Arc, AtomicBool, AtomicU64, Ordering};
use phantom_base::{GroupId, LogIndex, Nanos, NodeId, Timestamp};

use super::Mark;
use super::Replication;
use super::clock::SharedClock;
use crate::link::Link;

/// Another thread may use a lease for this long without a renewal, in milliseconds.
const SHARED_LEASE_MS: u64 = 200;
/// How far that thread's clock may fall behind meanwhile, and the clock's uncertainty may grow.
const DRIFT_MS: u64 = 40;

/// The progress of one replica.
#[derive(Debug, Default)]
pub struct SharedMark {
    index: AtomicU64,
    bytes: AtomicU64,
    newest: AtomicU64,
    is_readable: AtomicBool,
    is_quarantined: AtomicBool,
}

impl SharedMark {
    /// Publishes a mark, or that the replica must not be read.
    pub(super) fn set(&self, mark: Option<Mark>) {
        let Mark { index, bytes, newest, .. } = mark.unwrap_or_default();
        self.bytes.store(bytes, Ordering::Relaxed);
        self.newest.store(newest.0, Ordering::Relaxed);
        self.index.store(index.0, Ordering::Release);
        self.is_readable.store(mark.is_some(), Ordering::Release);
    }

    /// See `Replication::applied_index`.
    pub fn index(&self) -> LogIndex {
        LogIndex(self.index.load(Ordering::Acquire))
    }

    pub(super) fn set_quarantined(&self, is_quarantined: bool) {
        self.is_quarantined.store(is_quarantined, Ordering::Relaxed);
    }

    /// See `Replication::is_served`.
    pub fn is_served(&self) -> bool {
        self.is_readable.load(Ordering::Acquire) && !self.is_quarantined.load(Ordering::Relaxed)
    }

    /// This replica's share of `Replication::position`.
    pub fn position(&self) -> (u64, Timestamp) {
        (self.bytes.load(Ordering::Relaxed), Timestamp(self.newest.load(Ordering::Relaxed)))
    }
}

impl Replication {
    /// The node's clock.
    pub fn shared_clock(&self) -> Arc<SharedClock> {
        self.node_clock.shared()
    }

    /// The progress of a replica, which follows it until it is dropped; `None` unless it is readable.
    pub fn shared_mark(&mut self, gid: GroupId) -> Option<Arc<SharedMark>> {
        let mark = *self.marks.get(&gid)?;
        let new = || {
            let shared = SharedMark::default();
            shared.set(Some(mark));
            shared.set_quarantined(self.quarantined.contains(&gid));
            Arc::new(shared)
        };
        Some(Arc::clone(self.shared_marks.entry(gid).or_insert_with(new)))
    }

    /// The number of readable replicas.
    pub fn readable_count(&self) -> usize {
        self.marks.len()
    }

    /// The time since the last frame from a peer; `None` if there was none.
    pub fn silence_ns(&self, peer: NodeId) -> Option<Nanos> {
        let heard_at = self.links.get(&peer).and_then(Link::heard_at)?;
        Some(self.clock.monotonic_ns().saturating_sub(heard_at))
    }

    /// The timestamp below which a group's lease, as last checked, covers a read of this node's clock.
    pub fn leased_until(&self, gid: GroupId) -> Timestamp {
        if self.links.is_empty() && gid == GroupId::SYSTEM {
            return Timestamp::MAX; // See `leased_timestamp`.
        }
        let expiry_ms = self.machine.lease_expiry(gid).ms();
        Timestamp::from_ms(expiry_ms.saturating_sub(self.uncertainty_ms() + DRIFT_MS))
    }

    /// Like `leased_until`, but soon enough that `SharedClock` cannot drift far before then.
    pub fn shared_lease(&self, gid: GroupId) -> Timestamp {
        self.leased_until(gid).min(Timestamp::from_ms(self.hlc().ms() + SHARED_LEASE_MS))
    }
}
