//! Garbage collection of old versions, dropped rows, expired idempotency keys and aborted intents.
//!
//! The node periodically notifies the engine which of them compactions may discard, and forgets
//! aborted intents once they are gone.
//!
//! Old versions lie at or below the horizon. Dropped rows are those that no descriptor refers to at
//! the oldest possible read. A worker searches for them, and the horizon does not move until it has
//! finished. Rows that a later descriptor refers to were written later, or are intents, which are
//! not collected before every read sees them. Collection sets no timer: an idle node has nothing to
//! collect. It keeps the rows that a restarted replica would need, and starts a flush to free them (`unflushed`).
//!
//! The horizon stays below the retention holds and frontiers, unless the disk is short of space. A node that
//! has started, or has lost touch with the catalog's group, may not know them all. Its horizon therefore
//! waits for a read barrier there.

use std::sync::OnceLock;

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Lsn, Map, Nanos, NodeId, Timestamp, mark};
use phantom_groups::Replication;
use phantom_leader::catalog::{Catalog, SYSTEM_SET};
use phantom_leader::expired_outcomes;
use phantom_lsm::{Batch, KeySpan, Keyspace, Span, Visibility};
use phantom_mvcc::key::{DATA, RelationId, group_of_set};
use phantom_mvcc::{Horizon, Reader, intents};
use phantom_runtime::Pool;

use super::NodeCore;
use super::barriers::BarrierPurpose;
use super::unflushed::{AppliedAt, UnflushedCommits};

/// The horizon advances this many times within the retention period of versions.
const ADVANCES_PER_RETENTION: u64 = 8;
const MS: Nanos = 1_000_000;
const VERSIONED: &str = "the row keyspace is versioned";

/// The spans of a set that no descriptor names, and the timestamp up to which their rows go.
type DroppedSpans = (Vec<KeySpan>, Timestamp);

/// Whether this node knows the retention holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HoldsState {
    Stale,
    /// A barrier is pending.
    Requested,
    Current,
}

/// The horizon's schedule, and the data known to be garbage.
pub struct Collection {
    keep_ns: Nanos,
    next: Nanos,
    holds: HoldsState,
    /// The catalog's version at the last search for dropped rows, and when that version was first seen.
    catalog: (u64, Timestamp),
    /// The result of the last search in each set.
    dropped: Map<u32, DroppedSpans>,
    /// Where a worker puts the results of its search. A set that it could not decide is missing.
    search: Option<Arc<OnceLock<Map<u32, DroppedSpans>>>>,
    /// The results of a finished search, and the positions that must be flushed before they take effect.
    found: Option<(Map<u32, DroppedSpans>, Vec<AppliedAt>)>,
    unflushed: UnflushedCommits,
    /// Aborted intents: the engine's epoch, and their group's applied position, when they became void.
    void: Map<(GroupId, Timestamp), (u64, u64)>,
}

impl Collection {
    /// Keeps old versions for `keep_ns`, even if no running read needs them.
    pub fn new(keep_ns: Nanos, replication: &Replication, horizon: &Horizon) -> Self {
        horizon.set_former(replication.collection_limit(keep_ns / MS));
        let (catalog, holds) = ((0, Timestamp::MIN), HoldsState::Stale);
        let (dropped, search, found, unflushed, void) = Default::default();
        Self { keep_ns, next: 0, holds, catalog, dropped, search, found, unflushed, void }
    }

    /// Whether it is time for the next collection.
    pub fn is_due(&self, now: Nanos) -> bool {
        now >= self.next
    }

    /// Takes the outcome of the barrier in the catalog's group.
    pub fn holds_are_current(&mut self, are_current: bool) {
        self.holds = if are_current { HoldsState::Current } else { HoldsState::Stale };
    }
}

impl NodeCore {
    /// Advances the garbage collection horizon.
    pub(super) fn collect(&mut self, now: Nanos) {
        self.collection.next = now + self.collection.keep_ns / ADVANCES_PER_RETENTION;
        if self.replication.disk().is_short() {
            // Deletes free space only once flushed, and no other writes fill the memtable now.
            self.replication.flush();
        }
        if !self.take_search() {
            return;
        }
        self.collect_versions(now);
        if self.adopt_found() {
            self.search_for_dropped();
        }
    }

    /// Before a collection that is due, requests a barrier if this node may have missed a retention hold.
    pub(super) fn look_for_holds(&mut self, now: Nanos) {
        if !self.collection.is_due(now) {
            return;
        }
        let (group, replication) = (self.catalog.group(), &self.replication);
        let is_in_touch =
            replication.is_readable(group) && replication.leader(group) != NodeId::NONE;
        match self.collection.holds {
            HoldsState::Current if !is_in_touch => self.collection.holds = HoldsState::Stale,
            HoldsState::Stale if is_in_touch => {
                self.collection.holds = HoldsState::Requested;
                self.ask_barrier(group, now, BarrierPurpose::Holds);
            }
            _ => {}
        }
    }

    /// The timestamp up to which retention holds, and the record of them in the log, allow collection.
    fn limit_of_holds(&mut self) -> Timestamp {
        let is_short = self.replication.disk().is_short();
        let oldest_hold = if is_short {
            Timestamp::MAX
        } else {
            let oldest_hold = self.catalog.holds().oldest(self.replication.hlc());
            oldest_hold.min(self.replication.least_frontier())
        };
        let may_collect = is_short || self.collection.holds == HoldsState::Current;
        if may_collect || oldest_hold < Timestamp::MAX {
            self.replication.move_ceiling(oldest_hold.max(self.leaders.horizon().highest()));
        }
        let limit =
            oldest_hold.min(self.replication.collection_limit(self.collection.keep_ns / MS));
        if may_collect { limit } else { Timestamp::MIN }
    }

    fn collect_versions(&mut self, now: Nanos) {
        let newest_ms = self.replication.hlc().ms();
        let wanted = Timestamp::from_ms(newest_ms.saturating_sub(self.collection.keep_ns / MS));
        let wanted = wanted.min(self.limit_of_holds());
        let horizon = Arc::clone(self.leaders.horizon());
        horizon.advance(wanted.min(self.announcements.oldest_peer_read(now)));
        let engine = Arc::clone(self.replication.engine());
        let mut needs_flush = false;
        for set in self.catalog.sets() {
            let group = group_of_set(set);
            let (mut below, aborted) = (horizon.collectable(group), horizon.aborted(group));
            // The limit is read after `below`, so that it covers every commit that `below` rests on.
            let limit = self.collection.unflushed.limit(group, &horizon, &engine);
            if limit < below {
                below = limit;
                needs_flush = true;
            }
            let (start, end) = (set.to_be_bytes(), (set + 1).to_be_bytes());
            let span = Span { start: Some(&start), end: Some(&end) };
            engine.set_gc(Keyspace(DATA), span, below.0, Arc::clone(&aborted)).expect(VERSIONED);
            self.forget_aborted(group, (&start, &end), &aborted);
        }
        if needs_flush {
            self.replication.flush();
        }

        let below = expired_outcomes(self.replication.hlc());
        let outcomes = self
            .catalog
            .sets()
            .into_iter()
            .filter(|set| *set != SYSTEM_SET)
            .map(RelationId::outcomes);
        let spans = outcomes.map(|relation| (relation.prefix().to_vec(), relation.end().to_vec()));
        engine.set_expired(Keyspace(DATA), below.0, spans).expect(VERSIONED);
    }

    /// Forgets the aborted intents of a group whose versions have left this node's memtables and tables.
    /// Each node decides for itself. A deletion that a crash undoes is harmless.
    fn forget_aborted(&mut self, group: GroupId, span: (&[u8], &[u8]), aborted: &[u64]) {
        let engine = self.replication.engine();
        for at in aborted.iter().copied().map(Timestamp) {
            let now =
                || (engine.gc_epoch(Keyspace(DATA)).expect(VERSIONED), engine.position(group.0));
            let (epoch, position) = *self.collection.void.entry((group, at)).or_insert_with(now);
            if engine.flushed_position(group.0) < position
                || engine.may_hold_void(Keyspace(DATA), span, at.0, epoch).expect(VERSIONED)
            {
                continue;
            }
            let mut ops = Batch::new();
            intents::forget(group, at, &mut ops);
            let applied = engine.try_apply(&[ops.bytes()], &[], Lsn(0));
            if engine.incidents().ok("forget aborted intents", applied).flatten().is_some() {
                mark!("aborted_intents_are_forgotten");
                self.leaders.horizon().forget_aborted(group, at);
                self.collection.void.remove(&(group, at));
            }
        }
    }

    /// Has a worker search the sets that have not been searched since the catalog last changed.
    fn search_for_dropped(&mut self) {
        let (version, changed) = &mut self.collection.catalog;
        if *version != self.catalog.version() {
            (*version, *changed) = (self.catalog.version(), self.replication.hlc());
        }
        let horizon = self.leaders.horizon();
        let sets = self.catalog.sets().into_iter().filter(|set| *set != SYSTEM_SET);
        let due = sets.filter_map(|set| {
            let at = horizon.collectable(group_of_set(set));
            let searched =
                self.collection.dropped.get(&set).map_or(Timestamp::MIN, |dropped| dropped.1);
            (at.min(*changed) > searched).then(|| (set, at, horizon.oldest(group_of_set(set))))
        });
        let due: Vec<_> = due.collect();
        // Without the whole catalog, every row would seem to be dropped.
        let has_catalog =
            [GroupId::SYSTEM, GroupId::ROWS].map(|group| self.replication.is_readable(group));
        if due.is_empty() || has_catalog.contains(&false) {
            return;
        }
        let catalog_group = self.catalog.group();
        let catalog_visibility = horizon.oldest(catalog_group);
        let engine = Arc::clone(self.replication.engine());
        let results = Arc::clone(self.collection.search.insert(Arc::default()));
        let search = move || {
            let reader = |visibility| Reader::newest(Arc::clone(&engine), visibility);
            let (catalog, newest) =
                (reader(catalog_visibility), reader(Visibility::up_to(u64::MAX)));
            let found = due.into_iter().filter_map(|(set, at, visibility)| {
                let spans = if group_of_set(set) == catalog_group {
                    Catalog::unreferenced_spans(set, &catalog, &newest).map(Some)
                } else {
                    Catalog::unreferenced_spans_in_shard(set, &reader(visibility), &catalog)
                };
                Some((set, (engine.incidents().ok("search for dropped rows", spans)??, at)))
            });
            results.set(found.collect()).expect("only this worker sets the results");
        };
        self.runtime.submit(Pool::Background, Box::new(search));
    }

    /// Takes the dropped ranges that a worker has found; false while it is still searching.
    fn take_search(&mut self) -> bool {
        let Collection { search, found, .. } = &mut self.collection;
        let Some(results) = search else { return true };
        let Some(sets) = results.get() else { return false };
        if !sets.is_empty() {
            let groups = sets.keys().map(|set| group_of_set(*set)).chain([self.catalog.group()]);
            let positions = groups.map(|group| AppliedAt::now(group, self.replication.engine()));
            *found = Some((sets.clone(), positions.collect()));
        }
        *search = None;
        true
    }

    /// Passes the dropped ranges to the engine; false until the commits that the search has read are flushed.
    fn adopt_found(&mut self) -> bool {
        let Collection { found, dropped, .. } = &mut self.collection;
        let Some((sets, positions)) = found else { return true };
        if !positions.iter().all(|position| position.is_flushed(self.replication.engine())) {
            self.replication.flush();
            return false;
        }
        dropped.append(sets);
        *found = None;
        self.declare_dropped();
        true
    }

    /// Forgets the garbage found in replicas whose state has been replaced. A running search may
    /// have read them, so its results are ignored.
    pub(super) fn forget_garbage(&mut self, groups: &[GroupId]) {
        let Collection { search, found, dropped, unflushed, void, .. } = &mut self.collection;
        (*search, *found) = (None, None);
        unflushed.forget(groups);
        dropped.retain(|set, _| !groups.contains(&group_of_set(*set)));
        void.retain(|(group, _), _| !groups.contains(group));
        self.declare_dropped();
    }

    fn declare_dropped(&self) {
        let spans = self
            .collection
            .dropped
            .values()
            .flat_map(|(spans, at)| spans.iter().map(|span| (span.clone(), at.0)));
        self.replication.engine().set_unwanted(Keyspace(DATA), spans.collect()).expect(VERSIONED);
    }
}
