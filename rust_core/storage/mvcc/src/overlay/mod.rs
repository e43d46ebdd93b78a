//! A transaction's write buffer: uncommitted rows that only its own statements see.
//!
//! A `View` layers these rows over a `Reader`. They have no commit timestamp yet and report the
//! version `OWN`, which is above all others and constant, so version checks on them always agree.
//! Each buffered row remembers the version that it replaces, which must still be the newest at
//! commit.

mod catalog_log;
mod rows;

use std::ops::Bound;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Timestamp, sqlstate};
use phantom_lsm::{Cached, Direction};

use self::rows::Rows;
use crate::key::RelationId;
use crate::reader::{Entry, Reader, Row, RowIter};
pub use catalog_log::{CatalogLog, CatalogWrites};

/// The version of a row that the reader's own transaction has written.
pub const OWN: Timestamp = Timestamp::MAX;

/// Marks a write whose previous version was not read and needs no check, because the lock on
/// another row covers it. For example, an index entry is covered by its table row.
pub const COVERED: Timestamp = Timestamp(u64::MAX - 1);

/// The estimated memory overhead of a buffered row, in bytes.
const ROW_BYTES: usize = 64;

/// The number of entries by which a `CatalogLog` may outgrow its buffer.
const LOG_EXCESS_MAX: usize = 10_000;

/// A row that a transaction has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BufferedRow {
    /// The row; `None` if it is deleted.
    pub row: Option<Arc<[u8]>>,
    /// The committed version that the transaction first read for this key: `MIN` if there was none,
    /// `COVERED` if it needs no check.
    pub seen: Timestamp,
}

impl BufferedRow {
    /// The memory that this row takes together with its key, in bytes.
    pub fn size_bytes(&self, key: &[u8]) -> usize {
        key.len() + ROW_BYTES + self.row.as_ref().map_or(0, |row| row.len())
    }

    /// Whether the key was free when the transaction first wrote it.
    pub fn is_new(&self) -> bool {
        self.seen == Timestamp::MIN
    }

    /// Whether a write that read the version `seen` is consistent with this buffered row.
    fn allows(&self, seen: Timestamp) -> bool {
        seen == OWN || seen == self.seen || self.row.is_none()
    }

    fn as_view_row(&self) -> Option<ViewRow<'_>> {
        self.row.as_deref().map(ViewRow::Own)
    }
}

/// The error for a key with two rows: the snapshot's, which another transaction has since removed, and the reader's
/// own. PostgreSQL shows both, but a view has only one row for each key.
pub fn reused_key() -> Error {
    Error::new(
        sqlstate::SERIALIZATION_FAILURE,
        "could not serialize access due to concurrent delete",
    )
    .with_detail("The transaction reuses a key that belongs to another row in its snapshot.")
    .with_hint("The transaction might succeed if retried.")
}

/// The write buffer of a transaction, by storage key. A clone takes constant time and shares the rows, so a
/// statement can keep the state in which it began.
#[derive(Clone, Debug, Default)]
pub struct Overlay {
    rows: Rows,
    bytes: usize,
    /// Increases by one with each write, and to the next multiple of 2^32 with each undo. Equal
    /// copies that receive the same writes keep the same revision.
    revision: u64,
    catalog_log: Option<CatalogLog>,
}

impl PartialEq for Overlay {
    fn eq(&self, other: &Self) -> bool {
        self.revision == other.revision && self.iter().eq(other.iter())
    }
}

impl Eq for Overlay {}

/// Whether a key is that of a descriptor, or of a table's statistics.
fn is_catalog_key(key: &[u8]) -> bool {
    key.starts_with(&RelationId::TABLES.prefix())
        || key.starts_with(&RelationId::STATISTICS.prefix())
}

impl Overlay {
    /// The log of its writes to the catalog; `None` if it has made none.
    pub fn catalog_log(&self) -> Option<&CatalogLog> {
        self.catalog_log.as_ref()
    }

    /// Sets the revision, for an overlay that was rebuilt from another copy's rows.
    #[must_use]
    pub fn at_revision(mut self, revision: u64) -> Self {
        self.revision = revision;
        self
    }

    /// The revision number, which changes with every write and undo.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether a write to `key` that read the version `seen` is consistent with this buffer.
    pub fn allows(&self, key: &[u8], seen: Timestamp) -> bool {
        self.rows.get(key).map_or(seen != OWN, |before| before.allows(seen))
    }

    /// Buffers a row, or a deletion, that replaces the version `seen`. `allows` must hold. A key
    /// that is already buffered keeps its first `seen`.
    pub fn write(&mut self, key: Vec<u8>, row: Option<Arc<[u8]>>, seen: Timestamp) {
        let mut own = BufferedRow { row, seen };
        let is_allowed = match self.rows.get(&key) {
            Some(before) => {
                own.seen = before.seen;
                self.bytes -= before.size_bytes(&key);
                before.allows(seen)
            }
            None => seen != OWN,
        };
        assert!(is_allowed, "a write does not match the version that was read");
        if is_catalog_key(&key) {
            self.catalog_log.get_or_insert_default().push(&key, self.rows.len() + LOG_EXCESS_MAX);
        }
        self.revision += 1;
        self.bytes += own.size_bytes(&key);
        self.rows.insert(key, own);
    }

    /// Undoes a write by restoring the key's previous entry, `before`.
    pub fn undo_write(&mut self, key: Vec<u8>, before: Option<BufferedRow>) {
        self.revision = (self.revision | u64::from(u32::MAX)) + 1;
        if is_catalog_key(&key) {
            self.catalog_log.insert(CatalogLog::default()).push(&key, LOG_EXCESS_MAX);
        }
        // A flush may have removed the key.
        self.bytes -= self.rows.get(&key).map_or(0, |written| written.size_bytes(&key));
        if let Some(before) = before {
            self.bytes += before.size_bytes(&key);
            self.rows.insert(key, before);
        } else {
            self.rows.remove(&key);
        }
    }

    /// The buffered write for a storage key.
    pub fn get(&self, key: &[u8]) -> Option<&BufferedRow> {
        self.rows.get(key)
    }

    /// All buffered writes, in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&Vec<u8>, &BufferedRow)> {
        self.rows.iter()
    }

    /// The writes whose `seen` version must be checked at commit, in key order.
    pub fn writes_to_check(&self) -> impl Iterator<Item = (&Vec<u8>, &BufferedRow)> {
        self.rows.iter().filter(|(_, own)| own.seen != COVERED)
    }

    /// The buffered writes in `start..end`, in key order.
    pub fn span<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
    ) -> impl Iterator<Item = (&'a Vec<u8>, &'a BufferedRow)> + use<'a> {
        let has_rows = start < end && !self.is_empty();
        let rows = has_rows.then(|| self.rows.range(start, end));
        rows.into_iter().flatten()
    }

    /// How many rows there are.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether nothing was written.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The estimated memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// The first row between `from` and `end`, or the last one for a backward scan.
    fn next(
        &self,
        direction: Direction,
        from: Bound<&[u8]>,
        end: &[u8],
    ) -> Option<(&Vec<u8>, &BufferedRow)> {
        let is_empty =
            matches!(from, Bound::Included(start) | Bound::Excluded(start) if start >= end);
        (!is_empty).then(|| self.rows.first(direction, from, end))?
    }
}

/// A transaction's view: its own writes over stored rows. Cheap to clone; may move to another
/// thread.
#[derive(Clone)]
pub struct View {
    reader: Reader,
    /// The transaction's write buffer; `None` if nothing was written.
    own: Option<Arc<Overlay>>,
    /// Committed rows that replace the stored ones in lookups by key (`with_decided`).
    decided: Option<Arc<DecidedRows>>,
    /// Whether the reader is a transaction's snapshot (`of_snapshot`).
    is_snapshot: bool,
}

/// Committed rows that are not in storage yet, by storage key, with their versions. `None` is a deletion.
pub type DecidedRows = Map<Vec<u8>, (Timestamp, Option<Arc<[u8]>>)>;

/// A row of a view.
pub enum ViewRow<'a> {
    /// A row from storage.
    Stored(Row),
    /// A row from the transaction's write buffer.
    Own(&'a [u8]),
    /// A committed row that is not in storage yet, with its version.
    Decided(&'a [u8], Timestamp),
}

impl ViewRow<'_> {
    /// The row's bytes.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Stored(row) => row.bytes(),
            Self::Own(row) | Self::Decided(row, _) => row,
        }
    }

    /// Its version.
    pub fn version(&self) -> Timestamp {
        match self {
            Self::Stored(row) => row.version,
            Self::Own(_) => OWN,
            Self::Decided(_, version) => *version,
        }
    }
}

impl View {
    /// Creates a view of `reader` with the writes in `own` on top.
    pub fn new(reader: Reader, own: &Arc<Overlay>) -> Self {
        Self {
            reader,
            own: (!own.is_empty()).then(|| Arc::clone(own)),
            decided: None,
            is_snapshot: false,
        }
    }

    /// Sets whether the reader is a transaction's snapshot. Reads of a `reused_key` then fail.
    #[must_use]
    pub fn of_snapshot(self, is_snapshot: bool) -> Self {
        Self { is_snapshot, ..self }
    }

    /// For a key that the transaction has newly inserted, the snapshot without buffered rows, in which that
    /// key must have no row.
    fn below_new_key(&self, key: &[u8]) -> Option<Self> {
        let own = self.own.as_ref().filter(|_| self.is_snapshot)?.get(key)?;
        own.is_new().then(|| Self { own: None, ..self.clone() })
    }

    /// A copy for lookups by key, in which `rows` replace the stored ones. It cannot be scanned.
    #[must_use]
    pub fn with_decided(&self, rows: DecidedRows) -> Self {
        Self { decided: Some(Arc::new(rows)), ..self.clone() }
    }

    /// The row of a key, if storage need not be read for it.
    fn in_memory(&self, key: &[u8]) -> Cached<Option<ViewRow<'_>>> {
        if let Some(own) = self.own.as_ref().and_then(|own| own.get(key)) {
            return Cached::Hit(own.as_view_row());
        }
        match self.decided.as_ref().and_then(|rows| rows.get(key)) {
            Some((at, row)) => Cached::Hit(row.as_deref().map(|row| ViewRow::Decided(row, *at))),
            None => Cached::Miss,
        }
    }

    /// The underlying reader, without the buffered writes.
    pub fn stored(&self) -> &Reader {
        &self.reader
    }

    /// Reads the row of a key, blocking on the disk if necessary.
    ///
    /// # Errors
    /// Any error from storage.
    pub fn get(&self, key: &[u8]) -> Result<Option<ViewRow<'_>>, Error> {
        if let Some(below) = self.below_new_key(key)
            && below.get(key)?.is_some()
        {
            return Err(reused_key());
        }
        match self.in_memory(key) {
            Cached::Hit(row) => Ok(row),
            Cached::Miss => Ok(self.reader.get(key)?.map(ViewRow::Stored)),
        }
    }

    /// Reads the stored row of a key, ignoring the buffered writes.
    ///
    /// # Errors
    /// Any error from storage.
    pub fn before(&self, key: &[u8]) -> Result<Option<ViewRow<'_>>, Error> {
        Ok(self.reader.get(key)?.map(ViewRow::Stored))
    }

    /// The keys of the buffered writes in `start..end`, in order.
    pub fn written<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
    ) -> impl Iterator<Item = &'a Vec<u8>> + use<'a> {
        let own = self.own.as_ref().map(|own| own.span(start, end));
        own.into_iter().flatten().map(|(key, _)| key)
    }

    /// Reads the row of a key from memory only; never blocks on the disk.
    ///
    /// # Errors
    /// Any error from storage.
    pub fn get_cached(&self, key: &[u8]) -> Result<Cached<Option<ViewRow<'_>>>, Error> {
        if let Some(below) = self.below_new_key(key)
            && !matches!(below.get_cached(key)?, Cached::Hit(None))
        {
            return Ok(Cached::Miss);
        }
        if let Cached::Hit(row) = self.in_memory(key) {
            return Ok(Cached::Hit(row));
        }
        Ok(match self.reader.get_cached(key)? {
            Cached::Miss => Cached::Miss,
            Cached::Hit(row) => Cached::Hit(row.map(ViewRow::Stored)),
        })
    }

    /// See `Reader::intents_over`.
    ///
    /// # Errors
    /// Any error from storage.
    pub fn intents_over(
        &self,
        keys: &[Vec<u8>],
        others: &[Timestamp],
    ) -> Result<Option<Timestamp>, Error> {
        if others.is_empty() { Ok(None) } else { self.reader.intents_over(keys, others) }
    }

    /// Scans the rows in `start..end` in key order.
    ///
    /// # Errors
    /// Any error from storage.
    pub fn scan(&self, start: &[u8], end: &[u8]) -> Result<ViewIter, Error> {
        self.scan_towards(Direction::Forward, start, end)
    }

    /// Scans the rows in `start..end` in the given direction.
    ///
    /// # Errors
    /// Any error from storage.
    pub fn scan_towards(
        &self,
        direction: Direction,
        start: &[u8],
        end: &[u8],
    ) -> Result<ViewIter, Error> {
        assert!(self.decided.is_none(), "a scan waits until decided rows are stored");
        let has_own =
            |own: &&Arc<Overlay>| own.next(direction, Bound::Included(start), end).is_some();
        let merged = self.own.as_ref().filter(has_own).map(|own| Merged {
            own: Arc::clone(own),
            is_snapshot: self.is_snapshot,
            direction,
            from: Bound::Included(start.to_vec()),
            end: end.to_vec(),
            at: Vec::new(),
            next: Next::Unknown,
            current: CopiedRow::default(),
        });
        Ok(ViewIter { stored: self.reader.scan_towards(direction, start, end)?, merged })
    }
}

/// A forward or backward scan of a view.
pub struct ViewIter {
    stored: RowIter,
    /// The merge state; present only while buffered rows or a prefetched stored row remain.
    merged: Option<Merged>,
}

struct Merged {
    own: Arc<Overlay>,
    is_snapshot: bool,
    direction: Direction,
    /// The key range of the buffered rows that remain.
    from: Bound<Vec<u8>>,
    end: Vec<u8>,
    /// The key of the last buffered row that was visited.
    at: Vec<u8>,
    next: Next,
    /// The stored row that was returned last.
    current: CopiedRow,
}

/// A stored row, copied to be compared.
#[derive(Default)]
struct CopiedRow {
    key: Vec<u8>,
    row: Vec<u8>,
    version: Timestamp,
}

/// The prefetched next row of storage.
enum Next {
    Unknown,
    Row(CopiedRow),
    End,
}

impl ViewIter {
    /// See `RowIter::skipped`.
    pub fn skipped(&self) -> u64 {
        self.stored.skipped()
    }

    /// The next row.
    ///
    /// # Errors
    /// Any error from storage.
    #[inline]
    #[expect(clippy::should_implement_trait, reason = "the result borrows from the iterator")]
    pub fn next(&mut self) -> Result<Option<Entry<'_>>, Error> {
        if self.merged.is_none() { self.stored.next() } else { self.next_of_both() }
    }

    fn next_of_both(&mut self) -> Result<Option<Entry<'_>>, Error> {
        // Advance to the next key in scan order, among own and stored rows.
        let is_own = loop {
            let Some(merged) = &mut self.merged else { return self.stored.next() };
            let own = merged.next_own();
            if let Next::Unknown = merged.next {
                if own.is_none() {
                    self.merged = None;
                    continue;
                }
                merged.next = self.stored.next()?.map_or(Next::End, |entry| {
                    let (key, row) = (entry.key.to_vec(), entry.row.to_vec());
                    Next::Row(CopiedRow { key, row, version: entry.version })
                });
            }
            match (own, &merged.next) {
                (Some(own), Next::Row(stored)) if merged.comes_after(&own, &stored.key) => {
                    break false;
                }
                (Some(own), _) => {
                    if merged.advance_to(own)? {
                        break true;
                    }
                }
                (None, _) => break false,
            }
        };

        // Return the row from the side that came first.
        let merged = self.merged.as_mut().expect("the merged iterator exists");
        if is_own {
            return Ok(merged.own_entry());
        }
        match std::mem::replace(&mut merged.next, Next::Unknown) {
            Next::Row(stored) => merged.current = stored,
            Next::Unknown | Next::End => {
                merged.next = Next::End;
                return Ok(None);
            }
        }
        let CopiedRow { key, row, version } = &merged.current;
        Ok(Some(Entry { key, row, version: *version }))
    }
}

impl Merged {
    fn next_own(&self) -> Option<Vec<u8>> {
        let from = self.from.as_ref().map(Vec::as_slice);
        self.own.next(self.direction, from, &self.end).map(|(key, _)| key.clone())
    }

    /// Whether a scan comes to `key` after `other`.
    fn comes_after(&self, key: &[u8], other: &[u8]) -> bool {
        match self.direction {
            Direction::Forward => key > other,
            Direction::Backward => key < other,
        }
    }

    /// Advances to a buffered key, skipping a stored row with that key. Returns false for a
    /// deletion.
    fn advance_to(&mut self, own: Vec<u8>) -> Result<bool, Error> {
        phantom_lsm::brief::spend(0)
            .map_err(|error| Error::new(error.sqlstate(), error.to_string()))?;
        if matches!(&self.next, Next::Row(stored) if stored.key == own) {
            if self.is_snapshot && self.own.get(&own).is_some_and(BufferedRow::is_new) {
                return Err(reused_key());
            }
            self.next = Next::Unknown;
        }
        match self.direction {
            Direction::Forward => self.from = Bound::Excluded(own.clone()),
            Direction::Backward => self.end.clone_from(&own),
        }
        self.at = own;
        Ok(self.own_entry().is_some())
    }

    /// The buffered row at the current position.
    fn own_entry(&self) -> Option<Entry<'_>> {
        let (key, own) = self.own.rows.get_key_value(&self.at)?;
        own.row.as_deref().map(|row| Entry { key, row, version: OWN })
    }
}

#[cfg(test)]
mod tests;
