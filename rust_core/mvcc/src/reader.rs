//! One snapshot of a group's versions, at one timestamp.

use phantom_base::sync::Arc;
use phantom_base::{Timestamp, sqlstate};
use phantom_lsm::{Cached, Direction, Engine, Keyspace, Sight, Slice, Snapshot, Span, VersionIter};

use crate::horizon::Reading;
use crate::key::{DATA, row_of};

/// Reads what is seen at a timestamp from a pinned state of the engine. Cheap to clone; may
/// move to another thread.
#[derive(Clone)]
pub struct Reader {
    engine: Arc<Engine>,
    pinned: Arc<Pinned>,
    sight: Sight,
}

/// What stays as it is for a reader and its scans.
struct Pinned {
    snapshot: Snapshot,
    /// None for one that wants the newest versions: those are never collected.
    _reading: Option<Reading>,
}

/// A row where it lies, and when it was written.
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
    /// Pins the engine's present state, for a read whose timestamp has been passed: what is committed at
    /// or below it must be applied.
    pub fn new(engine: Arc<Engine>, reading: Reading) -> Self {
        let sight = reading.sight().clone();
        Self::pinned(engine, sight, Some(reading))
    }

    /// Pins the engine's present state to read the newest versions in it that `sight` shows.
    pub fn newest(engine: Arc<Engine>, sight: Sight) -> Self {
        Self::pinned(engine, sight, None)
    }

    fn pinned(engine: Arc<Engine>, sight: Sight, reading: Option<Reading>) -> Self {
        let pinned = Arc::new(Pinned { snapshot: engine.snapshot(), _reading: reading });
        Self { engine, pinned, sight }
    }

    /// Which versions it sees.
    pub fn sight(&self) -> &Sight {
        &self.sight
    }

    /// The row of a key, waiting for the disk if need be.
    pub fn get(&self, key: &[u8]) -> Result<Option<Row>, phantom_base::Error> {
        let found = self.engine.get_at(&self.pinned.snapshot, Keyspace(DATA), key, &self.sight);
        found.map_err(|error| answer(&error))?.map(checked).transpose()
    }

    /// The row of a key if memory has it; never waits for the disk.
    pub fn get_cached(&self, key: &[u8]) -> Result<Cached<Option<Row>>, phantom_base::Error> {
        let found =
            self.engine.get_at_cached(&self.pinned.snapshot, Keyspace(DATA), key, &self.sight);
        Ok(match found.map_err(|error| answer(&error))? {
            Cached::Miss => Cached::Miss,
            Cached::Hit(found) => Cached::Hit(found.map(checked).transpose()?),
        })
    }

    /// The intents of somebody else over one of these keys, waiting for the disk if need be; `others` are
    /// those whose fate is open, sorted. Nobody writes there until it is known.
    pub fn intents_over(
        &self,
        keys: &[Vec<u8>],
        others: &[Timestamp],
    ) -> Result<Option<Timestamp>, phantom_base::Error> {
        for key in keys {
            let newest = self.engine.newest(&self.pinned.snapshot, Keyspace(DATA), key);
            let newest = newest.map_err(|error| answer(&error))?.map(Timestamp);
            if let Some(newest) = newest.filter(|newest| others.binary_search(newest).is_ok()) {
                return Ok(Some(newest));
            }
        }
        Ok(None)
    }

    /// About how many bytes there are from one key to before another, versions included that it does not see.
    pub fn bytes_between(&self, start: &[u8], end: &[u8]) -> Result<u64, phantom_base::Error> {
        let bytes = self.engine.bytes_between(Keyspace(DATA), start, end);
        bytes.map_err(|error| answer(&error))
    }

    /// Keys that part a span into fewer than so many pieces of about equal size, in order.
    pub fn keys_between(
        &self,
        span: (&[u8], &[u8]),
        pieces: usize,
    ) -> Result<Vec<Vec<u8>>, phantom_base::Error> {
        let keys = self.engine.keys_between(Keyspace(DATA), span, pieces);
        keys.map_err(|error| answer(&error))
    }

    /// All rows from `start`, included, to `end`, not included, in key order.
    pub fn scan(&self, start: &[u8], end: &[u8]) -> Result<RowIter, phantom_base::Error> {
        self.scan_towards(Direction::Forward, start, end)
    }

    /// The same, or the last row first.
    pub fn scan_towards(
        &self,
        direction: Direction,
        start: &[u8],
        end: &[u8],
    ) -> Result<RowIter, phantom_base::Error> {
        let span = Span { start: Some(start), end: Some(end) };
        let (snapshot, sight) = (&self.pinned.snapshot, self.sight.clone());
        let iter = self.engine.scan_at(snapshot, Keyspace(DATA), span, sight, None, direction);
        Ok(RowIter {
            iter: iter.map_err(|error| answer(&error))?,
            _pinned: Arc::clone(&self.pinned),
        })
    }
}

/// A row that a scan came to.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// Its whole key.
    pub key: &'a [u8],
    /// Its bytes.
    pub row: &'a [u8],
    /// Its commit timestamp.
    pub version: Timestamp,
}

/// A scan of rows in key order, or from the last one.
pub struct RowIter {
    iter: VersionIter,
    _pinned: Arc<Pinned>,
}

impl RowIter {
    /// The next row.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "called, it hands each row over through memory")]
    #[expect(clippy::should_implement_trait, reason = "it lends what it returns")]
    pub fn next(&mut self) -> Result<Option<Entry<'_>>, phantom_base::Error> {
        let Some(version) = self.iter.next().map_err(|error| answer(&error))? else {
            return Ok(None);
        };
        let value = version.value.expect("a scan without `since` shows no tombstones");
        let row = row_of(value).ok_or_else(unknown_flags)?;
        Ok(Some(Entry { key: version.key, row, version: Timestamp(version.timestamp) }))
    }
}

fn checked((version, value): (u64, Slice)) -> Result<Row, phantom_base::Error> {
    if row_of(&value).is_none() {
        return Err(unknown_flags());
    }
    Ok(Row { value, version: Timestamp(version) })
}

fn unknown_flags() -> phantom_base::Error {
    phantom_base::Error::new(sqlstate::DATA_CORRUPTED, "a value has flags of no release")
}

fn answer(error: &phantom_lsm::Error) -> phantom_base::Error {
    phantom_base::Error::new(error.sqlstate(), error.to_string())
}
