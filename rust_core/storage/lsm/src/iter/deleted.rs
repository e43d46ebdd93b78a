//! Lets a scan seek past runs of deleted keys, and records the long runs as empty spans (`empty`).

use std::sync::Arc;

use phantom_base::mutant;

use super::Merge;
use super::empty::{EmptySpans, Evidence, after};
use crate::version::View;
use crate::{Direction, Result, Span, Visibility, key};

/// The cost of a run, in deleted keys, from which it is recorded.
const RECORDED_FROM: u32 = 64;
/// Within a run, the empty spans are consulted once for every this many deleted keys.
const CONSULTED_EACH: u32 = 4;
/// A seek costs as much as stepping over this many deleted keys.
const SEEK_KEYS: u32 = 16;

/// The parts of the engine that a scan needs while it runs.
pub(crate) trait Tree: Send + Sync {
    /// Whether the snapshot of a sequence number no longer sees the current memtables and tables.
    fn is_detached(&self, seq: u64) -> bool;

    /// Unpositioned cursors over a span, for the snapshot of a sequence number.
    fn open(
        &self,
        seq: u64,
        keyspace: usize,
        span: Span<'_>,
        direction: Direction,
    ) -> (Merge, Arc<View>);

    /// The empty spans of a keyspace.
    fn empty_spans(&self, keyspace: usize) -> &EmptySpans;

    /// Adds to the number of keys that reads have visited.
    fn count_keys(&self, keys: u64);
}

/// The keys and the versions that a scan reads.
pub(crate) struct Scope {
    pub tree: Arc<dyn Tree>,
    pub keyspace: usize,
    pub seq: u64,
    pub visibility: Visibility,
    pub direction: Direction,
    pub start: Option<Vec<u8>>,
    pub end: Option<Vec<u8>>,
}

impl Scope {
    pub fn open(&self) -> (Merge, Arc<View>) {
        let span = Span { start: self.start.as_deref(), end: self.end.as_deref() };
        self.tree.open(self.seq, self.keyspace, span, self.direction)
    }

    /// Whether the scan sees an entry.
    #[inline]
    pub fn sees(&self, timestamp: u64, tag: u64) -> bool {
        self.visibility.sees(timestamp) && key::seq_of(tag) <= self.seq
    }

    /// Whether a key lies beyond the end at which the scan stops.
    #[inline]
    pub fn is_past(&self, logical: &[u8]) -> bool {
        match self.direction {
            Direction::Forward => {
                self.end.as_deref().is_some_and(|end| key::order(logical, end).is_ge())
            }
            Direction::Backward => self.start.as_deref().is_some_and(|start| logical < start),
        }
    }

    fn skip(&self, key: &[u8]) -> Option<(Vec<u8>, u64)> {
        self.tree.empty_spans(self.keyspace).skip(key, self.direction, (self.seq, &self.visibility))
    }

    /// The bounds of a key that the scan meets first and last.
    fn bounds(&self, key: &[u8]) -> (Vec<u8>, Vec<u8>) {
        match self.direction {
            Direction::Forward => (key.to_vec(), after(key)),
            Direction::Backward => (after(key), key.to_vec()),
        }
    }
}

/// The consecutive deleted keys that a scan has just passed.
#[derive(Default)]
pub(crate) struct DeletedRun {
    /// Whether every tombstone that the scan sees is committed.
    pub may_record: bool,
    first: Vec<u8>,
    cost: u32,
    /// The bound that the last recording has reached. The keys before it are not read again.
    recorded: Option<Vec<u8>>,
    /// The entries that recordings have visited.
    pub visited: u64,
}

impl DeletedRun {
    /// Ends the run at a live key.
    #[inline]
    pub fn end(&mut self) {
        self.cost = 0;
    }

    /// Adds a deleted key. Returns the bound to seek to, if the following keys are deleted too.
    pub fn add(&mut self, key: &[u8], scope: &Scope) -> Result<Option<Vec<u8>>> {
        if self.cost == 0 {
            key.clone_into(&mut self.first);
        }
        self.cost = self.cost.saturating_add(1);
        if !self.cost.is_multiple_of(CONSULTED_EACH) {
            return Ok(None);
        }
        let mut skipped = scope.skip(key);
        if skipped.is_some() {
            self.cost = self.cost.saturating_add(SEEK_KEYS);
        }
        if self.cost >= RECORDED_FROM && self.may_record {
            self.record(key, scope)?;
            skipped = scope.skip(key);
        }
        Ok(skipped.map(|(bound, _)| bound))
    }

    /// Records the run that the scan is in, unless it has done so.
    fn record(&mut self, key: &[u8], scope: &Scope) -> Result<()> {
        let is_recorded = |bound: &[u8]| (key < bound) == (scope.direction == Direction::Forward);
        if self.recorded.as_deref().is_some_and(is_recorded) {
            return Ok(());
        }
        let first = std::mem::take(&mut self.first);
        let claim = scope.tree.empty_spans(scope.keyspace).claim(&first, scope.direction);
        if scope.tree.is_detached(scope.seq) {
            // A detached snapshot would miss later puts, so it must not record a span.
            (self.first, self.cost) = (first, 0);
            return Ok(());
        }
        let (reached, newest) = self.walk(&first, scope)?;
        let hidden = Arc::clone(&scope.visibility.hidden);
        claim.confirm(&reached, &Evidence { seq: scope.seq, newest, hidden });
        // The walk may have stopped early, at a version that the scan does not see.
        (self.recorded, self.cost) = (Some(reached), 0);
        Ok(())
    }

    /// Reads from `first` on with fresh cursors, while each key's newest version is a visible
    /// tombstone. Returns the bound of those keys, and their newest timestamp.
    fn walk(&mut self, first: &[u8], scope: &Scope) -> Result<(Vec<u8>, u64)> {
        let (mut merge, _pin) = scope.open();
        let (mut reached, mut newest, mut key) = (scope.bounds(first).0, 0, Vec::new());
        merge.seek(Some((&reached, u64::MAX)))?;
        for count in 1_u64.. {
            let Some((timestamp, tag)) = self.newest_version(&mut merge, &mut key, scope)? else {
                break;
            };
            let is_visible_to_all_snapshots =
                scope.sees(timestamp, tag) || mutant!("unseen_tombstone_recorded");
            if !is_visible_to_all_snapshots || !key::is_delete(tag) {
                return Ok((scope.bounds(&key).0, newest));
            }
            newest = newest.max(timestamp);
            let is_due = count.is_multiple_of(CONSULTED_EACH.into());
            if let Some((bound, of_spans)) = is_due.then(|| scope.skip(&key)).flatten() {
                merge.seek(Some((&bound, u64::MAX)))?;
                (reached, newest) = (bound, newest.max(of_spans));
            } else {
                reached = scope.bounds(&key).1;
            }
        }
        Ok((reached, newest))
    }

    /// Steps over all versions of the next key, and returns the timestamp and tag of the newest.
    fn newest_version(
        &mut self,
        merge: &mut Merge,
        key: &mut Vec<u8>,
        scope: &Scope,
    ) -> Result<Option<(u64, u64)>> {
        let mut newest = None;
        while let Some((storage_key, tag, _)) = merge.entry() {
            let (logical, timestamp) = key::split(storage_key);
            match newest {
                None if scope.is_past(logical) => break,
                None => logical.clone_into(key),
                Some(_) if logical != key.as_slice() => break,
                Some(_) => {}
            }
            newest = newest.max(Some((timestamp, tag)));
            self.visited += 1;
            merge.step()?;
        }
        Ok(newest)
    }
}
