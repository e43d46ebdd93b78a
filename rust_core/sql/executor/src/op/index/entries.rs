//! Collects the keys of the rows that an index, or a union of indexes, points to.

use phantom_base::Result;
use phantom_optimizer::path::{Path, Place, Ranges};

use super::matches::Matches;
use crate::op::{Cursor, ReturnedKeys};
use crate::operator::StepContext;

/// The most bytes of row keys that are kept, for each row that may be looked up.
const KEY_BYTES: usize = 256;

/// A part of a path that yields row keys.
enum Source {
    /// With whether it reads an index.
    Spans(Cursor, bool),
    Search(Matches),
}

impl Source {
    fn new(ranges: Ranges) -> Self {
        if let (Some(search), [Place::Span(rows)]) = (&ranges.search, ranges.places.as_slice()) {
            return Self::Search(Matches::new(ranges.relation.clone(), search, rows.clone()));
        }
        let is_index = ranges.is_index;
        Self::Spans(Cursor::new(ranges), is_index)
    }

    fn keys_read(&self) -> u64 {
        match self {
            Self::Spans(cursor, _) => cursor.keys_read(),
            Self::Search(matches) => matches.keys_read(),
        }
    }
}

/// The row keys of one path.
pub(super) struct Entries {
    /// The sources that are left, last first.
    sources: Vec<Source>,
    /// The keys that were read and not taken.
    pub keys: Vec<Vec<u8>>,
    pub presorted: usize,
    /// The number and the size of all keys so far, and the number at which the path is left.
    count: usize,
    bytes: usize,
    rows_max: usize,
    /// The keys that finished sources have read.
    keys_read: u64,
}

impl Entries {
    pub fn new(Path { ranges, presorted, rows_max, .. }: Path) -> Self {
        let sources = ranges.into_iter().rev().map(Source::new).collect();
        Self { sources, keys: Vec::new(), presorted, count: 0, bytes: 0, rows_max, keys_read: 0 }
    }

    pub fn are_read(&self) -> bool {
        self.sources.is_empty()
    }

    fn search(&self) -> Option<&Matches> {
        if let Some(Source::Search(matches)) = self.sources.last() { Some(matches) } else { None }
    }

    /// Whether the path should be left, given the bytes of the keys that the scan keeps elsewhere.
    pub fn are_too_many(&self, other_bytes: usize, cx: &StepContext<'_>) -> bool {
        self.count > self.rows_max
            || self.bytes > self.rows_max.saturating_mul(KEY_BYTES)
            || self.size_bytes() + other_bytes > cx.memory.spare_bytes()
            || self.search().is_some_and(Matches::is_useless)
    }

    /// Reads entries, until it has `enough` keys that were not returned before or must pause.
    pub fn read(
        &mut self,
        enough: usize,
        returned: &ReturnedKeys,
        cx: &mut StepContext<'_>,
    ) -> Result<()> {
        let Some(source) = self.sources.last_mut() else { return Ok(()) };
        let mut take = |key: &[u8]| {
            if !returned.contains(key) {
                self.count += 1;
                self.bytes += key.len() + size_of::<Vec<u8>>();
                self.keys.push(key.to_vec());
            }
            self.keys.len() < enough && self.count <= self.rows_max
        };

        // The row's key is the value of an index entry, or the key of a table entry.
        let is_done = match source {
            Source::Spans(cursor, is_index) => {
                cursor.read(cx, |entry| take(if *is_index { entry.bytes } else { entry.key }))?;
                cursor.is_done()
            }
            Source::Search(matches) => {
                matches.read(cx, take)?;
                matches.is_done()
            }
        };

        if is_done {
            self.keys_read += source.keys_read();
            self.sources.pop();
        }
        Ok(())
    }

    /// Sorts the keys, unless they must keep the order of their index. A union may repeat a key.
    pub fn sort(&mut self) {
        if self.presorted == 0 {
            self.keys.sort_unstable();
            self.keys.dedup();
        }
    }

    /// Takes the keys that were read, in the order in which to look them up.
    pub fn take_keys(&mut self) -> Vec<Vec<u8>> {
        self.sort();
        std::mem::take(&mut self.keys)
    }

    pub fn keys_read(&self) -> u64 {
        self.keys_read + self.sources.last().map_or(0, Source::keys_read)
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes + self.search().map_or(0, Matches::size_bytes)
    }
}
