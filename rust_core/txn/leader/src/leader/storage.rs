//! The executor's view of a group's rows: one snapshot, with keys stripped of their table prefix.

use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Map, Result, Timestamp};
use phantom_catalog::Table;
use phantom_executor::{
    Fetch, KeySpan, Neighbours, RowSource, RowWrite, ScannedRow, Storage, StoredRow, VectorSearch,
};
use phantom_indexer::Watcher;
use phantom_ir::bound::LockStrength;
use phantom_lsm::{Cached, Direction, PlannedRead, Span, Visibility, brief};
use phantom_mvcc::key::{InlineKey, PREFIX_BYTES, RelationId};
use phantom_mvcc::{Mode, OWN, RequestId, View, ViewIter, ViewRow};
use phantom_optimizer::path::Place;

use super::samples::Sampler;
use super::transactions::locks::mode_of;
use super::transactions::schema::schema_key_in;
use super::{KeyCount, Shared};
use crate::catalog::schema_value;
use crate::read_set::ReadSet;

/// The relation of a table's rows in one of its sets, or of an index's entries.
pub fn relation_in(set: u32, table: &Table) -> RelationId {
    RelationId { set, number: table.storage_id }
}

/// The storage key of a row or index entry: its key, prefixed by its set and relation.
pub fn storage_key_of(table: &Table, key: &[u8]) -> Vec<u8> {
    RelationId { set: table.set_of(key), number: table.storage_id }.key(key)
}

/// The storage key of a row to write.
pub fn storage_key(write: &RowWrite) -> Vec<u8> {
    storage_key_of(&write.table, &write.key)
}

/// Rows as a transaction sees them.
pub struct GroupStorage {
    set: u32,
    view: View,
    taken: TakenRows,
    /// The timestamps of the transaction's intents, ascending. These writes are not in the view's overlay.
    intents: Arc<[u64]>,
    /// See `Storage::newest`.
    newest: Option<Arc<Self>>,
    /// Whether `view` is the snapshot of a transaction.
    is_snapshot: bool,
    /// For the newest rows beside a snapshot: the versions that the snapshot sees, and whether `get` has returned
    /// any other.
    snapshot_visibility: Option<(Visibility, AtomicBool)>,
    /// For deferred constraints, which read the newest rows: the transaction's snapshot, and whether `get` has
    /// missed a row that it has.
    transaction_snapshot: Option<(View, AtomicBool)>,
    /// The vector indexes that queries may search.
    indexes: Option<Watcher>,
    /// The read set of a serializable transaction.
    reads: Option<ReadSet>,
    /// The count of keys read, unless a leader runs the query and counts them itself.
    keys: Option<KeyCount>,
    sampler: Option<Sampler>,
}

/// Rows locked by other transactions, by storage key, each with the weakest mode that conflicts.
pub type TakenRows = Map<Vec<u8>, Mode>;

impl GroupStorage {
    /// Creates the storage of a statement that reads `view`. `taken` lists rows locked by others, `intents`
    /// the transaction's own intents, and `newest` is the latest state if `view` is older.
    pub fn over(
        set: u32,
        (view, newest): (View, Option<View>),
        taken: TakenRows,
        intents: Arc<[u64]>,
        (is_snapshot, earlier): (bool, Option<View>),
    ) -> Self {
        let newest = newest.map(|newest| {
            Arc::new(Self {
                set,
                view: newest,
                taken: TakenRows::new(),
                intents: Arc::clone(&intents),
                newest: None,
                is_snapshot: false,
                snapshot_visibility: Some((
                    view.stored().visibility().clone(),
                    AtomicBool::new(false),
                )),
                transaction_snapshot: None,
                indexes: None,
                reads: None,
                keys: None,
                sampler: None,
            })
        });
        let earlier = earlier.map(|snapshot| (snapshot, AtomicBool::new(false)));
        Self {
            set,
            view: view.of_snapshot(is_snapshot),
            taken,
            intents,
            newest,
            is_snapshot,
            snapshot_visibility: None,
            transaction_snapshot: earlier,
            indexes: None,
            reads: None,
            keys: None,
            sampler: None,
        }
    }

    /// Lets queries search the vector indexes of this node.
    #[must_use]
    pub fn searching(self, indexes: &Watcher) -> Self {
        Self { indexes: Some(indexes.clone()), ..self }
    }

    /// Makes its reads count as the load of a group.
    #[must_use]
    pub fn counting(self, keys: Option<KeyCount>) -> Self {
        Self { keys, ..self }
    }

    /// Adds the vector indexes and the sampler of a leader's request.
    #[must_use]
    pub(super) fn of_request(self, shared: &Shared, request: RequestId) -> Self {
        Self { sampler: shared.samples.of_request(request), ..self.searching(&shared.indexes) }
    }

    /// Makes new storage record its reads, also those of the newest rows.
    #[must_use]
    pub fn recording(mut self, reads: Option<ReadSet>) -> Self {
        if let Some(newest) = &mut self.newest {
            Arc::get_mut(newest).expect("new storage is not shared").reads.clone_from(&reads);
        }
        Self { reads, ..self }
    }

    /// Records the read of a row in the sampler, the read set and the key count. Returns the row's storage
    /// key.
    fn read_key(&self, table: &Table, key: &[u8]) -> InlineKey {
        if let Some(sampler) = &self.sampler {
            sampler.note(table, table.bits_of_key(key));
        }
        let key = self.relation(table).inline_key(key);
        if let Some(reads) = &self.reads {
            reads.add_key(&key);
        }
        if let Some(keys) = &self.keys {
            keys.add(1);
        }
        key
    }

    /// The row of a key, in place.
    fn row(&self, table: &Table, key: &[u8]) -> Result<Option<ViewRow<'_>>> {
        let key = self.read_key(table, key);
        let row = self.view.get(&key)?;
        if let (Some((snapshot, has_missed)), None) = (&self.transaction_snapshot, &row)
            && snapshot.get(&key)?.is_some()
        {
            has_missed.store(true, Ordering::Relaxed);
        }
        if let (Some((snapshot, has_met)), Some(row)) = (&self.snapshot_visibility, &row)
            && !self.is_own(row.version())
            && !snapshot.sees(row.version().0)
        {
            has_met.store(true, Ordering::Relaxed);
        }
        Ok(row)
    }

    /// Whether a deferred constraint check has missed a row that was deleted since the snapshot.
    pub fn has_missed_deleted_row(&self) -> bool {
        self.transaction_snapshot
            .as_ref()
            .is_some_and(|(_, has_missed)| has_missed.load(Ordering::Relaxed))
    }

    /// Whether a constraint check has found a row that the snapshot does not see.
    pub fn has_met_newer_row(&self) -> bool {
        self.newest.as_deref().is_some_and(Self::has_returned_newer_row)
    }

    /// Whether this view of the newest rows has returned a row that the snapshot does not see.
    pub fn has_returned_newer_row(&self) -> bool {
        self.snapshot_visibility
            .as_ref()
            .is_some_and(|(_, has_met)| has_met.load(Ordering::Relaxed))
    }

    /// The view of the newest rows.
    pub fn shared_newest(&self) -> Option<Arc<Self>> {
        self.newest.clone()
    }

    /// Whether this version is visible in the view.
    pub fn sees(&self, version: Timestamp) -> bool {
        version == OWN || self.view.stored().visibility().sees(version.0)
    }

    /// Has the disk fetch the first blocks of these places side by side.
    pub fn prefetch_blocks<'a>(&self, table: &Table, places: impl IntoIterator<Item = &'a Place>) {
        if !self.is_disk_bound() {
            return;
        }
        let relation = self.relation(table);
        let (mut keys, mut spans) = (Vec::new(), Vec::new());
        for place in places {
            match place {
                Place::Key(key) => keys.push(relation.key(key)),
                Place::Span(span) => spans.push(storage_span(relation, span.bounds())),
            }
        }
        let spans = spans.iter().map(|(start, end)| Span { start: Some(start), end: Some(end) });
        let reads = spans.map(|span| PlannedRead::Scan(span, Direction::Forward));
        self.view.stored().prefetch(keys.iter().map(|key| PlannedRead::Key(key)).chain(reads));
    }

    fn relation(&self, table: &Table) -> RelationId {
        RelationId { set: self.set, number: table.storage_id }
    }

    fn scan_towards(
        &self,
        direction: Direction,
        table: &Table,
        (start, end): (Option<&[u8]>, Option<&[u8]>),
    ) -> Result<Box<dyn RowSource>> {
        if let Some(sampler) = &self.sampler {
            sampler.note(table, table.bits_of_span(start, end));
        }
        let relation = self.relation(table);
        let (from, to) = inline_span(relation, (start, end));
        let rows = self.view.scan_towards(direction, &from, &to)?;
        let rows = Box::new(Scan { rows, returned: 0, keys: self.keys.clone() });
        let Some(reads) = &self.reads else { return Ok(rows) };
        Ok(reads.record(
            rows,
            relation,
            (from.into_vec(), to.into_vec()),
            direction == Direction::Backward,
        ))
    }
}

/// The storage keys that bound a span of a relation.
pub fn storage_span(relation: RelationId, span: KeySpan<'_>) -> (Vec<u8>, Vec<u8>) {
    let (from, to) = inline_span(relation, span);
    (from.to_vec(), to.to_vec())
}

fn inline_span(relation: RelationId, (start, end): KeySpan<'_>) -> (InlineKey, InlineKey) {
    let whole = |key: Option<&[u8]>, bound: &[u8]| {
        key.map_or_else(|| InlineKey::from(bound), |key| relation.inline_key(key))
    };
    (whole(start, &relation.prefix()), whole(end, &relation.end()))
}

fn stored(row: &ViewRow<'_>) -> StoredRow {
    StoredRow { bytes: row.bytes().to_vec(), version: row.version() }
}

impl Storage for GroupStorage {
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        Ok(self.row(table, key)?.as_ref().map(stored))
    }

    fn visit(
        &self,
        table: &Table,
        key: &[u8],
        take: &mut dyn FnMut(&ScannedRow<'_>),
    ) -> Result<()> {
        if let Some(row) = self.row(table, key)? {
            take(&ScannedRow { key, bytes: row.bytes(), version: row.version() });
        }
        Ok(())
    }

    fn newest(&self) -> Option<&dyn Storage> {
        self.newest.as_deref().map(|newest| newest as &dyn Storage)
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        Ok(match self.view.get_cached(&self.read_key(table, key))? {
            Cached::Miss => Fetch::WouldWait,
            Cached::Hit(row) => Fetch::Found(row.as_ref().map(stored)),
        })
    }

    fn is_disk_bound(&self) -> bool {
        self.view.stored().is_disk_bound()
    }

    fn prefetch(&self, table: &Table, places: &[Place]) -> Result<()> {
        self.prefetch_blocks(table, places);
        Ok(())
    }

    fn records_reads(&self) -> bool {
        self.reads.is_some()
    }

    fn is_as_new_as(&self, table: &Table) -> Result<bool> {
        let key = schema_key_in(self.set, table.oid);
        let row = self.view.get(&key)?;
        // An index that the transaction has built itself describes the newest rows, not those of its snapshot.
        let is_own = row.as_ref().is_some_and(|row| row.version() == OWN);
        if self.is_snapshot && is_own && self.view.before(&key)?.is_some() {
            return Ok(false);
        }
        Ok(row.is_some_and(|row| row.bytes() == schema_value(table.oid, table.version)))
    }

    fn is_taken(&self, table: &Table, key: &[u8], strength: LockStrength) -> bool {
        let lowest = self.taken.get(&self.relation(table).key(key));
        lowest.is_some_and(|lowest| mode_of(strength) >= *lowest)
    }

    fn written(&self, table: &Table) -> Option<Vec<Vec<u8>>> {
        let relation = self.relation(table);
        let keys = self.view.written(&relation.prefix(), &relation.end());
        let keys = keys.map(|key| key.get(PREFIX_BYTES..).unwrap_or_default().to_vec());
        self.intents.is_empty().then(|| keys.collect())
    }

    fn nearest(&self, table: &Table, search: VectorSearch<'_>) -> Option<Neighbours> {
        if brief::is_active() {
            brief::refuse();
            return None;
        }
        // Any new row could be a neighbour.
        if let Some(reads) = &self.reads {
            reads.add([storage_span(self.relation(table), (None, None))]);
        }
        self.indexes.as_ref()?.nearest(self.relation(table), &self.view, search)
    }

    fn before(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        let row = self.view.before(&self.relation(table).key(key))?;
        Ok(row.as_ref().map(stored))
    }

    fn is_own(&self, version: Timestamp) -> bool {
        version == OWN || self.intents.binary_search(&version.0).is_ok()
    }

    fn size_bytes(&self, table: &Table, span: KeySpan<'_>) -> Result<u64> {
        let (from, to) = storage_span(self.relation(table), span);
        self.view.stored().bytes_between(&from, &to)
    }

    fn keys_between(
        &self,
        table: &Table,
        span: KeySpan<'_>,
        pieces: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let (from, to) = storage_span(self.relation(table), span);
        let keys = self.view.stored().keys_between((&from, &to), pieces)?;
        // Skip keys shorter than the relation's prefix: they belong to no row.
        Ok(keys.iter().filter_map(|key| Some(key.get(PREFIX_BYTES..)?.to_vec())).collect())
    }

    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.scan_towards(Direction::Forward, table, (start, end))
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.scan_towards(Direction::Backward, table, (start, end))
    }
}

struct Scan {
    rows: ViewIter,
    returned: u64,
    keys: Option<KeyCount>,
}

impl Drop for Scan {
    fn drop(&mut self) {
        if let Some(keys) = &self.keys {
            keys.add(self.returned + self.skipped());
        }
    }
}

impl RowSource for Scan {
    fn skipped(&self) -> u64 {
        self.rows.skipped()
    }

    fn next(&mut self) -> Result<Option<ScannedRow<'_>>> {
        let Some(entry) = self.rows.next()? else { return Ok(None) };
        self.returned += 1;
        let key = entry.key.get(PREFIX_BYTES..).unwrap_or_default();
        Ok(Some(ScannedRow { key, bytes: entry.row, version: entry.version }))
    }
}
