//! Collection of old versions, of dropped rows and of idempotency keys: tells the engine from time to time what
//! compactions may leave out.
//!
//! Old versions lie at or below the horizon. Dropped rows are what no descriptor names as the oldest read finds the
//! catalog: a worker looks, and the horizon does not move before it has. What may be named later was written
//! later, or is intents, and those are not collected before every read sees them. It wakes nobody: a node that
//! does nothing has nothing to collect.

use std::sync::OnceLock;

use phantom_base::sync::Arc;
use phantom_base::{Nanos, Timestamp};
use phantom_lsm::{KeySpan, Keyspace, Sight, Span};
use phantom_mvcc::Reader;
use phantom_mvcc::key::{DATA, RelationId};

use super::NodeCore;
use crate::catalog::{Catalog, SYSTEM_SET};
use crate::leader::expired_outcomes;
use crate::runtime::Pool;

/// The horizon moves so many times while versions are kept.
const MOVES: u64 = 8;
const MS: Nanos = 1_000_000;

/// When the horizon moves, and how far behind the clock it is.
pub struct Collection {
    keep_ns: Nanos,
    next: Nanos,
    /// The catalog that was here when somebody last looked for what was dropped, and the time then.
    catalog: (u64, Timestamp),
    /// Up to where everything dropped is known.
    looked: Timestamp,
    looking: Option<Looking>,
}

/// A worker reads the catalog as it was.
struct Looking {
    /// Up to where rows go that it finds without a name.
    at: Timestamp,
    /// The spans that no descriptor names; `None` if it cannot be read.
    found: Arc<OnceLock<Option<Vec<KeySpan>>>>,
}

impl Collection {
    /// Keeps versions for so long though no running read wants them.
    pub fn new(keep_ns: Nanos) -> Self {
        let none = Timestamp::MIN;
        Self { keep_ns, next: 0, catalog: (0, none), looked: none, looking: None }
    }
}

impl NodeCore {
    /// Moves the horizon, if that is due.
    pub(super) fn collect(&mut self, now: Nanos) {
        if now < self.collection.next {
            return;
        }
        self.collection.next = now + self.collection.keep_ns / MOVES;
        if self.replication.disk().is_short() {
            // Deletes make room once they are in tables, and nothing else fills the memtable now.
            self.replication.flush();
        }
        if !self.has_looked() {
            return;
        }
        self.collect_versions();
        self.look_for_dropped();
    }

    fn collect_versions(&self) {
        let newest_ms = self.replication.hlc().ms();
        let wanted = Timestamp::from_ms(newest_ms.saturating_sub(self.collection.keep_ns / MS));
        let horizon = self.leaders.horizon().advance(wanted);
        let engine = self.replication.engine();
        for set in self.catalog.sets() {
            let (below, aborted) = match self.catalog.group_of(set) {
                Ok(group) => {
                    let horizon = self.leaders.horizon();
                    (horizon.collectable(group), horizon.aborted(group))
                }
                Err(_) => (horizon, Arc::default()),
            };
            let (start, end) = (set.to_be_bytes(), (set + 1).to_be_bytes());
            let span = Span { start: Some(&start), end: Some(&end) };
            let told = engine.set_gc(Keyspace(DATA), span, below.0, aborted);
            told.expect("the keyspace of versions has versions");
        }
        let (outcomes, below) = (RelationId::OUTCOMES, expired_outcomes(self.replication.hlc()));
        let span = (outcomes.prefix().to_vec(), outcomes.end().to_vec());
        let told = engine.set_expired(Keyspace(DATA), below.0, span);
        told.expect("the keyspace of versions has versions");
    }

    /// Has a worker look for what was dropped, if the catalog has changed since one did.
    fn look_for_dropped(&mut self) {
        let group = self.catalog.group();
        let horizon = self.leaders.horizon();
        let (at, sight) = (horizon.collectable(group), horizon.oldest(group));
        let (version, changed) = &mut self.collection.catalog;
        if *version != self.catalog.version() {
            (*version, *changed) = (self.catalog.version(), self.replication.hlc());
        }
        if at <= self.collection.looked || *changed <= self.collection.looked {
            return;
        }
        // Rows of other groups than the catalog's have an oldest time of their own.
        let is_beside = |set: &u32| *set != SYSTEM_SET && self.catalog.group_of(*set) == Ok(group);
        let sets: Vec<u32> = self.catalog.sets().into_iter().filter(is_beside).collect();
        let engine = Arc::clone(self.replication.engine());
        let found = Arc::<OnceLock<_>>::default();
        let told = Arc::clone(&found);
        let look = move || {
            let oldest = Reader::newest(Arc::clone(&engine), sight);
            let newest = Reader::newest(engine, Sight::up_to(u64::MAX));
            let spans = sets.iter().map(|set| Catalog::unnamed(*set, &oldest, &newest));
            let spans: Result<Vec<_>, _> = spans.collect();
            told.set(spans.ok().map(|spans| spans.concat())).expect("nobody else does");
        };
        self.runtime.submit(Pool::Background, Box::new(look));
        self.collection.looking = Some(Looking { at, found });
    }

    /// Tells the engine what a worker has found; false while it is at it.
    fn has_looked(&mut self) -> bool {
        let Some(Looking { at, found }) = &self.collection.looking else { return true };
        let Some(found) = found.get() else { return false };
        if let Some(spans) = found {
            let told = self.replication.engine().set_unwanted(Keyspace(DATA), at.0, spans.clone());
            told.expect("the keyspace of versions has versions");
            self.collection.looked = *at;
        }
        self.collection.looking = None;
        true
    }
}
