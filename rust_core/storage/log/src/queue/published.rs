//! The log's status, published in atomics so that it can be read without the lock.
//!
//! The node's thread polls the durable address many times a millisecond, often while the log's
//! worker holds the lock. A thread that blocks on a lock is descheduled, which can cost a tenth of
//! a millisecond just to read one number.
//!
//! The queue writes these values under the log's lock; any thread may read them.

use phantom_base::sync::{AtomicBool, AtomicU64, Ordering};
use phantom_base::{Lsn, Nanos};

/// The published status. Each field is valid by itself, but they are not updated together.
#[derive(Debug)]
pub(crate) struct Published {
    end: AtomicU64,
    durable: AtomicU64,
    /// The monotonic time before which no I/O step should start.
    rests_until: AtomicU64,
    is_poisoned: AtomicBool,
    /// Set when a segment is started or created, so that the next may need preallocating.
    has_new_segment: AtomicBool,
}

impl Published {
    pub fn new(end: Lsn) -> Self {
        Self {
            end: AtomicU64::new(end.0),
            durable: AtomicU64::new(end.0),
            rests_until: AtomicU64::new(0),
            is_poisoned: AtomicBool::new(false),
            has_new_segment: AtomicBool::new(true),
        }
    }

    pub fn end(&self) -> Lsn {
        Lsn(self.end.load(Ordering::Acquire))
    }

    pub fn set_end(&self, end: Lsn) {
        self.end.store(end.0, Ordering::Release);
    }

    pub fn rests_until(&self) -> Nanos {
        self.rests_until.load(Ordering::Acquire)
    }

    pub fn set_rests_until(&self, until: Nanos) {
        self.rests_until.store(until, Ordering::Release);
    }

    pub fn durable(&self) -> Lsn {
        Lsn(self.durable.load(Ordering::Acquire))
    }

    pub fn set_durable(&self, upto: Lsn) {
        self.durable.store(upto.0, Ordering::Release);
    }

    pub fn is_poisoned(&self) -> bool {
        self.is_poisoned.load(Ordering::Acquire)
    }

    pub fn poison(&self) {
        self.is_poisoned.store(true, Ordering::Release);
    }

    /// Whether a segment was started or created since the last call.
    pub fn take_new_segment(&self) -> bool {
        self.has_new_segment.load(Ordering::Acquire)
            && self.has_new_segment.swap(false, Ordering::AcqRel)
    }

    pub fn mark_new_segment(&self) {
        self.has_new_segment.store(true, Ordering::Release);
    }
}
