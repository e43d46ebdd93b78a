//! The executor's view of a remote shard: fetched pages, under the transaction's own writes.

use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Map, Result, Timestamp};
use phantom_catalog::Table;
use phantom_executor::{Fetch, KeySpan, RowSource, ScannedRow, Storage, StoredRow};
use phantom_ir::bound::LockStrength;
use phantom_leader::catalog::schema_value;
use phantom_leader::read_set::ReadSet;
use phantom_leader::work::{KeyRange, PageRow, ReadKind, ShardReply};
use phantom_leader::{TakenRows, mode_of, schema_key_in, storage_span};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{OWN, Overlay, reused_key};
use phantom_optimizer::path::Place;

use super::pages::{Page, PageLookup, Pages, RequestedSpans, key_after};
use super::{Fetcher, unexpected_reply};

/// The rows of one remote shard, as a transaction sees them.
pub struct RemoteStorage {
    set: u32,
    pages: Arc<Pages>,
    overlay: Arc<Overlay>,
    taken: TakenRows,
    /// Whether these are the rows of a transaction's snapshot.
    is_snapshot: bool,
    /// Relations in which lookups find no stored row without asking, because leaders compare them later.
    assumed_empty: Vec<u32>,
    /// Whether `get` has returned a row that the snapshot does not see.
    has_met_newer: AtomicBool,
    /// The read set of a serializable transaction.
    reads: Option<ReadSet>,
}

impl RemoteStorage {
    /// Joins stored rows and buffered writes. `taken` lists the rows that others have locked.
    pub fn new(
        set: u32,
        pages: Pages,
        overlay: Arc<Overlay>,
        taken: TakenRows,
        is_snapshot: bool,
        reads: Option<ReadSet>,
    ) -> Self {
        let (pages, assumed_empty, has_met_newer) = (Arc::new(pages), Vec::new(), false.into());
        Self { set, pages, overlay, taken, is_snapshot, assumed_empty, has_met_newer, reads }
    }

    /// Makes lookups in a table and its indexes behave as on an empty replica.
    pub fn assume_empty(&mut self, table: &Table) {
        self.assumed_empty.push(table.storage_id);
        self.assumed_empty.extend(table.indexes.iter().map(|index| index.storage_id));
    }

    /// The same rows for a reader that locks nothing, through another fetcher.
    pub fn fork(&self, fetcher: &Arc<Fetcher>) -> Self {
        let (pages, overlay) = (self.pages.fork(fetcher), Arc::clone(&self.overlay));
        Self::new(self.set, pages, overlay, TakenRows::new(), self.is_snapshot, self.reads.clone())
    }

    /// The newest rows beside this snapshot.
    pub fn newest_at(&self, at: Timestamp) -> Self {
        Self::new(
            self.set,
            self.pages.with_read_ts(at),
            Arc::clone(&self.overlay),
            TakenRows::new(),
            false,
            self.reads.clone(),
        )
    }

    /// Whether this view of the newest rows has returned a row that the snapshot does not see.
    pub fn has_returned_newer_row(&self) -> bool {
        self.has_met_newer.load(Ordering::Relaxed)
    }

    /// Whether the snapshot sees a version that the statement has read.
    pub fn sees(&self, version: Timestamp) -> bool {
        version == OWN || self.pages.snapshot_sees(version)
    }

    /// Requests the first rows of many places at once, unless they are cached.
    pub fn request(&self, table: &Table, places: &[&Place]) -> Option<RequestedSpans<'_>> {
        let relation = self.relation(table);
        let range = |place: &&Place| match place {
            Place::Key(key) => (relation.key(key), key_after(&relation.key(key))),
            Place::Span(span) => storage_span(relation, span.bounds()),
        };
        let is_asked = !self.assumed_empty.contains(&relation.number);
        is_asked.then(|| self.pages.prefetch(places.iter().map(range).collect()))?
    }

    fn relation(&self, table: &Table) -> RelationId {
        RelationId { set: self.set, number: table.storage_id }
    }

    fn stored(&self, relation: RelationId, key: &[u8]) -> Result<Option<StoredRow>> {
        if self.assumed_empty.contains(&relation.number) {
            return Ok(None);
        }
        let wanted =
            self.pages.request_page(relation, (key.to_vec(), key_after(key)), false, false);
        let page = self.pages.await_page(wanted)?;
        let row = page.rows.get(page.position(key)).filter(|row| row.key == key);
        Ok(row.map(|row| StoredRow { bytes: row.bytes.clone(), version: row.version }))
    }

    fn row(&self, relation: RelationId, key: &[u8]) -> Result<Option<StoredRow>> {
        match self.overlay.get(key) {
            Some(own)
                if self.is_snapshot && own.is_new() && self.stored(relation, key)?.is_some() =>
            {
                Err(reused_key())
            }
            Some(own) => {
                Ok(own.row.as_ref().map(|row| StoredRow { bytes: row.to_vec(), version: OWN }))
            }
            None => self.stored(relation, key),
        }
    }

    fn open(&self, table: &Table, span: KeySpan<'_>, is_backward: bool) -> Box<dyn RowSource> {
        let relation = self.relation(table);
        let left = storage_span(relation, span);
        // Requested now, so that the scans of all shards share a round trip.
        let first = (left.0 < left.1)
            .then(|| self.pages.request_page(relation, left.clone(), is_backward, false));
        let rows = Box::new(Scan {
            pages: Arc::clone(&self.pages),
            overlay: Arc::clone(&self.overlay),
            is_snapshot: self.is_snapshot,
            relation,
            is_backward,
            left,
            first,
            rows: Rows::Merged(Vec::new()),
            positions: 0..0,
        });
        let Some(reads) = &self.reads else { return rows };
        reads.record(rows, relation, storage_span(relation, span), is_backward)
    }
}

impl Storage for RemoteStorage {
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        let relation = self.relation(table);
        let key = relation.key(key);
        if let Some(reads) = &self.reads {
            reads.add_key(&key);
        }
        let row = self.row(relation, &key)?;
        if row.as_ref().is_some_and(|row| !self.sees(row.version)) {
            self.has_met_newer.store(true, Ordering::Relaxed);
        }
        Ok(row)
    }

    fn get_cached(&self, _: &Table, _: &[u8]) -> Result<Fetch> {
        Ok(Fetch::WouldWait)
    }

    fn is_as_new_as(&self, table: &Table) -> Result<bool> {
        let (relation, key) = (RelationId::schema(self.set), schema_key_in(self.set, table.oid));
        let Some(row) = self.row(relation, &key)? else { return Ok(false) };
        // An index that the transaction has built describes the newest rows, not those of its snapshot.
        let is_own_change =
            self.is_snapshot && row.version == OWN && self.stored(relation, &key)?.is_some();
        Ok(!is_own_change && row.bytes == schema_value(table.oid, table.version))
    }

    fn is_taken(&self, table: &Table, key: &[u8], strength: LockStrength) -> bool {
        let lowest = self.taken.get(&self.relation(table).key(key));
        lowest.is_some_and(|lowest| mode_of(strength) >= *lowest)
    }

    fn written(&self, table: &Table) -> Option<Vec<Vec<u8>>> {
        let relation = self.relation(table);
        let own = self.overlay.span(&relation.prefix(), &relation.end());
        self.pages.intents().is_empty().then(|| own.map(|(key, _)| columns(key).to_vec()).collect())
    }

    fn before(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        let relation = self.relation(table);
        self.stored(relation, &relation.key(key))
    }

    fn is_own(&self, version: Timestamp) -> bool {
        version == OWN || self.pages.intents().binary_search(&version.0).is_ok()
    }

    fn size_bytes(&self, table: &Table, span: KeySpan<'_>) -> Result<u64> {
        match self.pages.ask(storage_span(self.relation(table), span), ReadKind::Size)? {
            ShardReply::Size(bytes) => Ok(bytes),
            _ => Err(unexpected_reply()),
        }
    }

    fn keys_between(
        &self,
        table: &Table,
        span: KeySpan<'_>,
        pieces: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let kind = ReadKind::Split(u32::try_from(pieces).unwrap_or(u32::MAX));
        let reply = self.pages.ask(storage_span(self.relation(table), span), kind)?;
        let ShardReply::Split(keys) = reply else { return Err(unexpected_reply()) };
        Ok(keys.iter().filter_map(|key| Some(RelationId::parse(key)?.1.to_vec())).collect())
    }

    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        Ok(self.open(table, (start, end), false))
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        Ok(self.open(table, (start, end), true))
    }
}

/// A storage key without its relation.
fn columns(key: &[u8]) -> &[u8] {
    RelationId::parse(key).map_or(&[], |(_, columns)| columns)
}

/// A scan's current page of rows.
enum Rows {
    Stored(Arc<Page>),
    /// A page with the transaction's writes applied.
    Merged(Vec<PageRow>),
}

struct Scan {
    pages: Arc<Pages>,
    overlay: Arc<Overlay>,
    is_snapshot: bool,
    relation: RelationId,
    is_backward: bool,
    /// The keys beyond `rows`.
    left: KeyRange,
    first: Option<PageLookup>,
    rows: Rows,
    /// The rows that have not been returned.
    positions: std::ops::Range<usize>,
}

impl Scan {
    fn next_page(&mut self) -> Result<()> {
        let next =
            || self.pages.request_page(self.relation, self.left.clone(), self.is_backward, true);
        let page = self.pages.await_page(self.first.take().unwrap_or_else(next))?;
        let start = self.left.0.clone().max(page.range.0.clone());
        let end = self.left.1.clone().min(page.range.1.clone());
        self.positions = page.position(&start)..page.position(&end);

        // Merge the transaction's own writes over the stored rows.
        let mut own = self.overlay.span(&start, &end).peekable();
        self.rows = if own.peek().is_none() {
            Rows::Stored(page)
        } else {
            let stored = page.rows.get(self.positions.clone()).unwrap_or_default().iter();
            let mut rows: Map<&[u8], PageRow> =
                stored.map(|row| (&*row.key, row.clone())).collect();
            for (key, own) in own {
                if self.is_snapshot && own.is_new() && rows.contains_key(key.as_slice()) {
                    return Err(reused_key());
                }
                match &own.row {
                    Some(row) => rows.insert(
                        key,
                        PageRow { key: key.clone(), bytes: row.to_vec(), version: OWN },
                    ),
                    None => rows.remove(key.as_slice()),
                };
            }
            self.positions = 0..rows.len();
            Rows::Merged(rows.into_values().collect())
        };

        // Remove the page from the range that is left to scan.
        if self.is_backward {
            self.left.1 = start;
        } else {
            self.left.0 = end;
        }
        Ok(())
    }
}

impl RowSource for Scan {
    fn next(&mut self) -> Result<Option<ScannedRow<'_>>> {
        while self.positions.is_empty() && self.left.0 < self.left.1 {
            self.next_page()?;
        }
        let at = if self.is_backward { self.positions.next_back() } else { self.positions.next() };
        let rows = match &self.rows {
            Rows::Stored(page) => &page.rows,
            Rows::Merged(rows) => rows,
        };
        let row = at.and_then(|at| rows.get(at));
        Ok(row.map(|row| ScannedRow {
            key: columns(&row.key),
            bytes: &row.bytes,
            version: row.version,
        }))
    }
}
