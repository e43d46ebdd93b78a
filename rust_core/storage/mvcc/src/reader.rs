//! Reads a group's rows at one timestamp from one engine snapshot.

use phantom_base::sync::Arc;
use phantom_base::{Timestamp, mutant, sqlstate};
use phantom_lsm::{
    Cached, Direction, Engine, Keyspace, PlannedRead, Slice, Snapshot, Span, VersionIter,
    Visibility,
};

use crate::damage::read_error;
use crate::horizon::ReadGuard;
use crate::key::{DATA, row_of};

/// Reads the rows that are visible at a timestamp from an engine snapshot. Cheap to clone; may move
/// to another thread.
#[derive(Clone)]
pub struct Reader {
    engine: Arc<Engine>,
    pinned: Arc<Pinned>,
    visibility: Visibility,
}

/// The state that a reader and its scans keep pinned.
struct Pinned {
    snapshot: Snapshot,
    /// `None` for a reader of the newest versions, which are never collected.
    reading: Option<ReadGuard>,
}

impl Pinned {
    fn client_error(&self, error: &phantom_lsm::Error) -> phantom_base::Error {
        read_error(self.snapshot.integrity(), error)
    }
}

/// A stored row, pinned in place without a copy, and its version.
pub struct Row {
    value: Slice,
    /// Its commit timestamp.
    pub version: Timestamp,
}

impl Row {
    /// The row's bytes.
    pub fn bytes(&self) -> &[u8] {
        row_of(&self.value).expect("flags were checked when the row was read")
    }
}

impl Reader {
    /// Takes an engine snapshot for a read. All commits at or below the read's timestamp must
    /// already be applied.
    pub fn new(engine: Arc<Engine>, reading: ReadGuard) -> Self {
        let visibility = reading.visibility().clone();
        Self::pinned(engine, visibility, Some(reading))
    }

    /// Like `new`, but registers the read only after the snapshot is taken. So its visibility hides all
    /// pending intents of the snapshot, even if the leader's thread writes some meanwhile.
    pub fn registered_after(
        engine: Arc<Engine>,
        register: impl FnOnce() -> Option<ReadGuard>,
    ) -> Option<Self> {
        let snapshot = engine.snapshot();
        let reading = register()?;
        let visibility = reading.visibility().clone();
        let pinned = Arc::new(Pinned { snapshot, reading: Some(reading) });
        Some(Self { engine, pinned, visibility })
    }

    /// Takes an engine snapshot to read the newest versions that `visibility` allows.
    pub fn newest(engine: Arc<Engine>, visibility: Visibility) -> Self {
        Self::pinned(engine, visibility, None)
    }

    fn pinned(engine: Arc<Engine>, visibility: Visibility, reading: Option<ReadGuard>) -> Self {
        let pinned = Arc::new(Pinned { snapshot: engine.snapshot(), reading });
        Self { engine, pinned, visibility }
    }

    /// The versions that are visible to this reader.
    pub fn visibility(&self) -> &Visibility {
        &self.visibility
    }

    /// Reads the row of a key, blocking on the disk if necessary.
    pub fn get(&self, key: &[u8]) -> Result<Option<Row>, phantom_base::Error> {
        let found =
            self.engine.get_at(&self.pinned.snapshot, Keyspace(DATA), key, &self.visibility);
        found.map_err(|error| self.pinned.client_error(&error))?.map(checked_row).transpose()
    }

    /// Reads the row of a key from memory only; never blocks on the disk.
    pub fn get_cached(&self, key: &[u8]) -> Result<Cached<Option<Row>>, phantom_base::Error> {
        let found =
            self.engine.get_at_cached(&self.pinned.snapshot, Keyspace(DATA), key, &self.visibility);
        Ok(match found.map_err(|error| self.pinned.client_error(&error))? {
            Cached::Miss => Cached::Miss,
            Cached::Hit(found) => Cached::Hit(found.map(checked_row).transpose()?),
        })
    }

    /// Whether recent reads have waited for the disk, so that a prefetch pays.
    pub fn is_disk_bound(&self) -> bool {
        self.engine.is_disk_bound()
    }

    /// Prefetches the blocks of these reads concurrently. May block on the disk.
    pub fn prefetch<'a>(&self, reads: impl IntoIterator<Item = PlannedRead<'a>>) {
        self.engine.prefetch(Keyspace(DATA), reads);
    }

    /// Finds another transaction's pending intent on one of `keys`, which must not be overwritten
    /// until it is decided. `others` lists the pending timestamps, sorted. May block on the disk.
    pub fn intents_over(
        &self,
        keys: &[Vec<u8>],
        others: &[Timestamp],
    ) -> Result<Option<Timestamp>, phantom_base::Error> {
        for key in keys {
            let mut version = self.newest_version(key, u64::MAX)?;
            while let Some(at) = version {
                if others.binary_search(&at).is_ok() {
                    return Ok(Some(at));
                }
                // An intent that its transaction has undone may lie above one that is still pending.
                if self.visibility.sees(at.0) || mutant!("undone_intent_hides_a_pending_one") {
                    break;
                }
                let Some(below) = at.0.checked_sub(1) else { break };
                version = self.newest_version(key, below)?;
            }
        }
        Ok(None)
    }

    fn newest_version(
        &self,
        key: &[u8],
        upto: u64,
    ) -> Result<Option<Timestamp>, phantom_base::Error> {
        let newest = self.engine.newest(&self.pinned.snapshot, Keyspace(DATA), key, upto);
        Ok(newest.map_err(|error| self.pinned.client_error(&error))?.map(Timestamp))
    }

    /// Estimates the bytes in `start..end`, including versions that this reader does not see.
    pub fn bytes_between(&self, start: &[u8], end: &[u8]) -> Result<u64, phantom_base::Error> {
        let bytes = self.engine.bytes_between(Keyspace(DATA), start, end);
        bytes.map_err(|error| self.pinned.client_error(&error))
    }

    /// Returns fewer than `pieces` sorted keys that split a span into parts of about equal size.
    pub fn keys_between(
        &self,
        span: (&[u8], &[u8]),
        pieces: usize,
    ) -> Result<Vec<Vec<u8>>, phantom_base::Error> {
        let keys = self.engine.keys_between(Keyspace(DATA), span, pieces);
        keys.map_err(|error| self.pinned.client_error(&error))
    }

    /// Scans the keys in `start..end` that have any version: also deleted, pending and aborted ones.
    pub fn written_keys(
        &self,
        start: &[u8],
        end: &[u8],
    ) -> Result<WrittenKeys, phantom_base::Error> {
        let span = Span { start: Some(start), end: Some(end) };
        let (snapshot, all) = (&self.pinned.snapshot, Visibility::up_to(u64::MAX));
        let iter =
            self.engine.scan_at(snapshot, Keyspace(DATA), span, all, Some(0), Direction::Forward);
        let iter = iter.map_err(|error| self.pinned.client_error(&error))?;
        Ok(WrittenKeys { iter, pinned: Arc::clone(&self.pinned) })
    }

    /// Scans the rows in `start..end` in key order.
    pub fn scan(&self, start: &[u8], end: &[u8]) -> Result<RowIter, phantom_base::Error> {
        self.scan_towards(Direction::Forward, start, end)
    }

    /// Scans the rows in `start..end` in the given direction.
    pub fn scan_towards(
        &self,
        direction: Direction,
        start: &[u8],
        end: &[u8],
    ) -> Result<RowIter, phantom_base::Error> {
        let span = Span { start: Some(start), end: Some(end) };
        let (snapshot, visibility) = (&self.pinned.snapshot, self.visibility.clone());
        let iter = self.engine.scan_at(snapshot, Keyspace(DATA), span, visibility, None, direction);
        let mut iter = iter.map_err(|error| self.pinned.client_error(&error))?;
        // Other readers may see the tombstones of undecided intents.
        if self.pinned.reading.is_some() {
            iter.record_deleted_runs();
        }
        Ok(RowIter { iter, pinned: Arc::clone(&self.pinned) })
    }
}

/// A row returned by a scan.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// Its storage key.
    pub key: &'a [u8],
    /// Its bytes.
    pub row: &'a [u8],
    /// Its commit timestamp.
    pub version: Timestamp,
}

/// A forward or backward scan of rows.
pub struct RowIter {
    iter: VersionIter,
    pinned: Arc<Pinned>,
}

impl RowIter {
    /// The tombstones and other versions that it has stepped over.
    pub fn skipped(&self) -> u64 {
        self.iter.skipped()
    }

    /// The next row.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "unless inlined, it returns each row through memory")]
    #[expect(clippy::should_implement_trait, reason = "the result borrows from the iterator")]
    pub fn next(&mut self) -> Result<Option<Entry<'_>>, phantom_base::Error> {
        let Some(version) = self.iter.next().map_err(|error| self.pinned.client_error(&error))?
        else {
            return Ok(None);
        };
        let value = version.value.expect("a scan without `since` shows no tombstones");
        let row = row_of(value).ok_or_else(unknown_flags)?;
        Ok(Some(Entry { key: version.key, row, version: Timestamp(version.timestamp) }))
    }
}

/// A forward scan of the keys that have versions.
pub struct WrittenKeys {
    iter: VersionIter,
    pinned: Arc<Pinned>,
}

impl WrittenKeys {
    /// The next storage key.
    #[expect(clippy::should_implement_trait, reason = "the result borrows from the iterator")]
    pub fn next(&mut self) -> Result<Option<&[u8]>, phantom_base::Error> {
        Ok(self
            .iter
            .next()
            .map_err(|error| self.pinned.client_error(&error))?
            .map(|version| version.key))
    }
}

fn checked_row((version, value): (u64, Slice)) -> Result<Row, phantom_base::Error> {
    if row_of(&value).is_none() {
        return Err(unknown_flags());
    }
    Ok(Row { value, version: Timestamp(version) })
}

fn unknown_flags() -> phantom_base::Error {
    phantom_base::Error::new(sqlstate::DATA_CORRUPTED, "a stored value has unknown flags")
}
