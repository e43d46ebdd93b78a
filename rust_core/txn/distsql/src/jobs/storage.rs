//! The executor's view of several groups at one timestamp: local replicas, and remote shards.
//!
//! A key names its shard, so a lookup reads one replica. A scan merges the shards in key order,
//! unless its bounds confine it to one.

use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, Timestamp};
use phantom_catalog::{Sets, Table};
use phantom_executor::{
    Fetch, KeySpan, Neighbours, RowSource, ScannedRow, SinceView, Storage, StoredRow, VectorSearch,
};
use phantom_ir::bound::LockStrength;
use phantom_leader::read_set::ReadSet;
use phantom_leader::{GroupStorage, Running, Stepped, leaves_its_shard};
use phantom_optimizer::path::Place;
use phantom_runtime::{Mailbox, Runtime, Steps};

use super::demand::Misses;
use super::remote::{Fetcher, RemoteStorage, RequestedSpans};

/// The rows of one set.
pub enum SetStorage {
    /// Read from this node's replica.
    Local(Arc<GroupStorage>),
    /// Fetched from the leader.
    Remote(RemoteStorage),
}

impl SetStorage {
    fn rows(&self) -> &dyn Storage {
        match self {
            Self::Local(local) => &**local,
            Self::Remote(remote) => remote,
        }
    }
}

/// The rows of several sets, as one transaction sees them.
pub struct ShardedStorage {
    sets: Map<u32, SetStorage>,
    /// See `Storage::newest`.
    newest: Option<Box<Self>>,
    /// Present if any set is remote.
    pub(super) fetcher: Option<Arc<Fetcher>>,
    /// See `SinceView` for these three.
    current: Option<Box<Self>>,
    written_by_routines: Set<u32>,
    pub sees_newer_parents: bool,
    /// The read set in which its sets record their reads.
    pub reads: Option<ReadSet>,
    /// Present if some of the statement's sets are not fenced yet.
    pub(super) misses: Option<Arc<Misses>>,
}

impl ShardedStorage {
    /// Joins the storages of sets. `newest` has the newest rows of all of them, or of none.
    pub fn new(
        sets: Map<u32, SetStorage>,
        newest: Map<u32, SetStorage>,
        fetcher: Option<Arc<Fetcher>>,
    ) -> Self {
        let newest = (!newest.is_empty()).then(|| Box::new(Self::new(newest, Map::new(), None)));
        Self {
            sets,
            newest,
            fetcher,
            current: None,
            written_by_routines: Set::new(),
            sees_newer_parents: false,
            reads: None,
            misses: None,
        }
    }

    /// Makes reads use the sets of a statement's view. The present sets remain for the checks of writes.
    pub fn show_view(&mut self, sets: Map<u32, SetStorage>, written_by_routines: Set<u32>) {
        let current = std::mem::replace(&mut self.sets, sets);
        self.current = Some(Box::new(Self::new(current, Map::new(), None)));
        self.written_by_routines = written_by_routines;
    }

    /// Makes all its views note the sets that they lack.
    pub(super) fn note_misses_in(&mut self, misses: &Arc<Misses>) {
        self.misses = Some(Arc::clone(misses));
        self.newest
            .iter_mut()
            .chain(&mut self.current)
            .for_each(|storage| storage.note_misses_in(misses));
    }

    /// Fails if one of these sets of a table must be fenced first.
    fn require(&self, table: &Table, sets: impl IntoIterator<Item = u32>) -> Result<()> {
        let Some(misses) = &self.misses else { return Ok(()) };
        misses.note(
            sets.into_iter().filter(|set| table.reads_set(*set) && !self.sets.contains_key(set)),
        )
    }

    /// The same rows for another reader that runs at the same time. Remote reads serve one at a time.
    pub fn fork(self: &Arc<Self>) -> Arc<Self> {
        let Some(fetcher) = self.fetcher.as_deref().map(Fetcher::fork) else {
            return Arc::clone(self);
        };
        let fork = |(set, storage): (&u32, &SetStorage)| match storage {
            SetStorage::Local(local) => (*set, SetStorage::Local(Arc::clone(local))),
            SetStorage::Remote(remote) => (*set, SetStorage::Remote(remote.fork(&fetcher))),
        };
        let forked = Self::new(self.sets.iter().map(fork).collect(), Map::new(), Some(fetcher));
        Arc::new(Self { reads: self.reads.clone(), ..forked })
    }

    /// Steps a query over this storage on the workers, and posts its next result under `id`.
    pub fn run<Id: Copy + Send + 'static>(
        &self,
        runtime: &Runtime,
        mut running: Box<Running>,
        results: &Mailbox<(Id, Stepped)>,
        id: Id,
    ) {
        running.step_briefly();
        let needs_worker = !running.has_next_result();
        let (results, mut running) = (results.clone(), Some(running));
        let mut steps: Steps = Box::new(move || {
            match running.take().expect("the job has not ended").step() {
                Ok(stepped) => results.post((id, stepped)),
                Err(yielded) => running = Some(yielded),
            }
            running.is_some()
        });
        if !needs_worker {
            while steps() {}
            return;
        }
        runtime.submit_turns(match &self.fetcher {
            Some(fetcher) => fetcher.suspendable(steps),
            None => steps,
        });
    }

    /// Whether a constraint check has found a row that the snapshot does not see.
    pub fn has_met_newer_row(&self) -> bool {
        let mut newest = self.newest.iter().flat_map(|newest| newest.sets.values());
        newest.any(|storage| match storage {
            SetStorage::Local(local) => local.has_returned_newer_row(),
            SetStorage::Remote(remote) => remote.has_returned_newer_row(),
        })
    }

    /// Whether the snapshot, or the transaction itself, has this version of a row.
    pub fn sees(&self, table: &Table, key: &[u8], version: Timestamp) -> bool {
        let current = self.current.as_deref().unwrap_or(self);
        current.sets.get(&table.set_of(key)).is_some_and(|storage| match storage {
            SetStorage::Local(local) => local.sees(version),
            SetStorage::Remote(remote) => remote.sees(version),
        })
    }

    /// The rows of one set.
    pub(super) fn of_set(&self, table: &Table, set: u32) -> Result<&dyn Storage> {
        if !table.reads_set(set) {
            return Err(leaves_its_shard());
        }
        self.require(table, [set])?;
        let unfenced = || Error::internal(format!("set {set} of {} is not fenced", table.name));
        self.sets.get(&set).map(SetStorage::rows).ok_or_else(unfenced)
    }

    /// Whether the local sets, which share one engine, wait for the disk.
    fn has_disk_bound_set(&self) -> bool {
        let local = self.sets.values().find(|storage| matches!(storage, SetStorage::Local(_)));
        local.is_some_and(|storage| storage.rows().is_disk_bound())
    }

    fn of_key(&self, table: &Table, key: &[u8]) -> Result<&dyn Storage> {
        self.of_set(table, table.set_of(key))
    }

    fn merge(
        &self,
        table: &Table,
        (start, end): KeySpan<'_>,
        is_backward: bool,
    ) -> Result<Box<dyn RowSource>> {
        let open = |set| match self.of_set(table, set)? {
            storage if is_backward => storage.scan_back(table, start, end),
            storage => storage.scan(table, start, end),
        };
        let sets = table.sets_of_span(start, end);
        if sets.len() == 1 {
            return open(sets.first());
        }
        self.require(table, sets.clone())?;
        let mut all = Merge::default();
        // All are opened before the first is read, so that remote shards answer side by side.
        let sets = sets.filter(|set| table.reads_set(*set));
        for source in sets.map(open).collect::<Result<Vec<_>>>()? {
            all.add(source, is_backward)?;
        }
        Ok(Box::new(all))
    }
}

impl Storage for ShardedStorage {
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.of_key(table, key)?.get(table, key)
    }

    fn newest(&self) -> Option<&dyn Storage> {
        self.newest.as_deref().map(|newest| newest as &dyn Storage)
    }

    fn since_view(&self) -> Option<SinceView<'_>> {
        (self.current.is_some() || self.sees_newer_parents).then(|| SinceView {
            current: self.current.as_deref().map(|current| current as &dyn Storage),
            written_by_routines: &self.written_by_routines,
            sees_newer_parents: self.sees_newer_parents,
        })
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        self.of_key(table, key)?.get_cached(table, key)
    }

    fn is_disk_bound(&self) -> bool {
        self.fetcher.is_none() && self.has_disk_bound_set()
    }

    fn prefetch(&self, table: &Table, places: &[Place]) -> Result<()> {
        let asks_peers = self.fetcher.is_some();
        if !asks_peers && !self.has_disk_bound_set() && self.misses.is_none() {
            return Ok(());
        }
        let mut by_set: Map<u32, Vec<&Place>> = Map::new();
        for place in places {
            let sets = match place {
                Place::Key(key) => Sets::one(table.set_of(key)),
                Place::Span(span) => table.sets_of_span(span.bounds().0, span.bounds().1),
            };
            for set in sets.filter(|set| table.reads_set(*set)) {
                by_set.entry(set).or_default().push(place);
            }
        }
        self.require(table, by_set.keys().copied())?;

        // All are requested before the first is awaited, so that the shards answer side by side.
        let request = |(set, places): (u32, Vec<&Place>)| match self.sets.get(&set)? {
            SetStorage::Remote(remote) => remote.request(table, &places),
            SetStorage::Local(local) => {
                if asks_peers || local.is_disk_bound() {
                    local.prefetch_blocks(table, places);
                }
                None
            }
        };
        let requested: Vec<_> = by_set.into_iter().filter_map(request).collect();
        requested.into_iter().try_for_each(RequestedSpans::wait)
    }

    fn may_be_removed(&self, table: &Table, key: &[u8]) -> bool {
        self.of_key(table, key).is_ok_and(|storage| storage.may_be_removed(table, key))
    }

    fn is_taken(&self, table: &Table, key: &[u8], strength: LockStrength) -> bool {
        self.of_key(table, key).is_ok_and(|storage| storage.is_taken(table, key, strength))
    }

    fn records_reads(&self) -> bool {
        self.reads.is_some()
    }

    fn is_as_new_as(&self, table: &Table) -> Result<bool> {
        // One commit changes the schema keys of all shards. A task may read none of a table's shards.
        // A run in which none of them is fenced is discarded.
        table
            .read_sets()
            .find(|set| self.misses.is_none() || self.sets.contains_key(set))
            .map_or(Ok(true), |set| self.of_set(table, set)?.is_as_new_as(table))
    }

    fn written(&self, table: &Table) -> Option<Vec<Vec<u8>>> {
        let mut keys = Vec::new();
        for set in table
            .sets()
            .filter(|set| self.misses.as_ref().is_none_or(|misses| misses.written.contains(set)))
        {
            self.require(table, [set]).ok()?;
            keys.extend(self.sets.get(&set)?.rows().written(table)?);
        }
        keys.sort_unstable();
        Some(keys)
    }

    fn nearest(&self, table: &Table, search: VectorSearch<'_>) -> Option<Neighbours> {
        let mut by_set: Map<u32, Vec<Vec<u8>>> = Map::new();
        for key in search.among.unwrap_or_default() {
            by_set.entry(table.set_of(key)).or_default().push(key.clone());
        }
        let mut all = Neighbours::default();
        for set in table.read_sets() {
            let among = search.among.map(|_| by_set.get(&set).map_or(&[][..], Vec::as_slice));
            all.merge(
                self.sets.get(&set)?.rows().nearest(table, VectorSearch { among, ..search })?,
                search.count,
            );
        }
        Some(all)
    }

    fn before(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.of_key(table, key)?.before(table, key)
    }

    fn is_own(&self, version: Timestamp) -> bool {
        // Another group's intents may have the same timestamp. That costs one needless check of a
        // deferred constraint.
        self.sets.values().any(|storage| storage.rows().is_own(version))
    }

    fn size_bytes(&self, table: &Table, span: KeySpan<'_>) -> Result<u64> {
        let sets = table.sets_of_span(span.0, span.1).filter(|set| table.reads_set(*set));
        sets.map(|set| self.of_set(table, set)?.size_bytes(table, span)).sum()
    }

    fn keys_between(
        &self,
        table: &Table,
        span: KeySpan<'_>,
        pieces: usize,
    ) -> Result<Vec<Vec<u8>>> {
        // Each shard is a sample of the whole key range.
        let first = table.sets_of_span(span.0, span.1).find(|set| table.reads_set(*set));
        first.map_or(Ok(Vec::new()), |set| {
            self.of_set(table, set)?.keys_between(table, span, pieces)
        })
    }

    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.merge(table, (start, end), false)
    }

    fn scan_some(&self, table: &Table, (start, end): KeySpan<'_>) -> Result<Box<dyn RowSource>> {
        // Remote shards answer side by side, so asking them in turn would take longer.
        if self.fetcher.is_some() || self.misses.is_some() {
            return self.scan(table, start, end);
        }
        let mut merge = Merge::default();
        for set in table.sets_of_span(start, end).filter(|set| table.reads_set(*set)) {
            merge.add(self.of_set(table, set)?.scan(table, start, end)?, false)?;
            if !merge.heads.is_empty() {
                break;
            }
        }
        Ok(Box::new(merge))
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.merge(table, (start, end), true)
    }
}

/// A shard's scan with a copy of its current row. The head that comes first is the greatest.
struct Head {
    source: Box<dyn RowSource>,
    is_backward: bool,
    key: Vec<u8>,
    bytes: Vec<u8>,
    version: Timestamp,
}

impl Head {
    /// Moves to the next row; false at the end.
    fn advance(&mut self) -> Result<bool> {
        let Some(row) = self.source.next()? else { return Ok(false) };
        row.key.clone_into(&mut self.key);
        row.bytes.clone_into(&mut self.bytes);
        self.version = row.version;
        Ok(true)
    }
}

impl Ord for Head {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        if self.is_backward { self.key.cmp(&other.key) } else { other.key.cmp(&self.key) }
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Head {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl Eq for Head {}

/// The rows of several shards in key order.
#[derive(Default)]
struct Merge {
    heads: BinaryHeap<Box<Head>>,
    /// Whether the first head's row has been returned.
    has_begun: bool,
    /// The keys that finished scans have stepped over.
    skipped: u64,
}

impl Merge {
    fn add(&mut self, source: Box<dyn RowSource>, is_backward: bool) -> Result<()> {
        let mut head = Box::new(Head {
            source,
            is_backward,
            key: Vec::new(),
            bytes: Vec::new(),
            version: Timestamp::MIN,
        });
        if head.advance()? {
            self.heads.push(head);
        } else {
            self.skipped += head.source.skipped();
        }
        Ok(())
    }
}

impl RowSource for Merge {
    fn skipped(&self) -> u64 {
        self.skipped + self.heads.iter().map(|head| head.source.skipped()).sum::<u64>()
    }

    fn next(&mut self) -> Result<Option<ScannedRow<'_>>> {
        if std::mem::replace(&mut self.has_begun, true)
            && let Some(mut first) = self.heads.peek_mut()
            && !first.advance()?
        {
            self.skipped += PeekMut::pop(first).source.skipped();
        }
        let first = self.heads.peek();
        Ok(first.map(|head| ScannedRow {
            key: &head.key,
            bytes: &head.bytes,
            version: head.version,
        }))
    }
}
