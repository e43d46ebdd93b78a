//! The new rows of a bulk load, packed into one buffer and sorted by storage key.

use minicbor::{Decode, Encode};
use phantom_base::Timestamp;
use phantom_base::cbor;
use phantom_mvcc::{COVERED, SortedKeys};

/// The bytes that a row takes in a log entry besides its key and its value: a header, a timestamp and flags.
const ENTRY_OVERHEAD_BYTES: usize = 12 + 8 + 1;

/// A row or an index entry to insert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewRow<'a> {
    /// The row's storage key.
    pub key: &'a [u8],
    /// Its bytes.
    pub row: &'a [u8],
    /// Whether the key must be absent. That of an entry in a non-unique index needs no check.
    pub is_unique: bool,
}

impl NewRow<'_> {
    /// The version that the write replaces, as in `Own::seen`.
    pub fn seen(self) -> Timestamp {
        if self.is_unique { Timestamp::MIN } else { COVERED }
    }

    /// Its size in a log entry.
    pub fn entry_bytes(self) -> usize {
        ENTRY_OVERHEAD_BYTES + self.key.len() + self.row.len()
    }
}

/// The position of a key in the buffer. The key's row follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct Slot {
    #[n(0)]
    start: u32,
    #[n(1)]
    key_len: u32,
    #[n(2)]
    row_len: u32,
    #[n(3)]
    is_unique: bool,
}

impl Slot {
    fn key(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start as usize..][..self.key_len as usize]
    }

    fn row(self, bytes: &[u8]) -> NewRow<'_> {
        let (key, rest) = bytes[self.start as usize..].split_at(self.key_len as usize);
        NewRow { key, row: &rest[..self.row_len as usize], is_unique: self.is_unique }
    }
}

/// New rows in the order of their storage keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SortedRows {
    #[cbor(n(0), with = "minicbor::bytes")]
    bytes: Vec<u8>,
    #[n(1)]
    slots: Vec<Slot>,
}

cbor::record!(SortedRows, 2.., |rows: &SortedRows| cbor::ensure(
    rows.is_valid(),
    "invalid rows in a load"
));

impl SortedRows {
    /// Creates an empty list with space for this many rows and bytes.
    pub fn with_capacity(rows: usize, bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), slots: Vec::with_capacity(rows) }
    }

    /// Appends a row whose key is `prefix` followed by `new.key`. Call `sort` after rows out of order.
    pub fn push(&mut self, prefix: &[u8], new: NewRow<'_>) {
        let length = |bytes: usize| u32::try_from(bytes).expect("a query's values are limited");
        self.slots.push(Slot {
            start: length(self.bytes.len()),
            key_len: length(prefix.len() + new.key.len()),
            row_len: length(new.row.len()),
            is_unique: new.is_unique,
        });
        for part in [prefix, new.key, new.row] {
            self.bytes.extend_from_slice(part);
        }
    }

    /// Sorts the rows by key.
    pub fn sort(&mut self) {
        let Self { bytes, slots } = self;
        slots.sort_by(|a, b| a.key(bytes).cmp(b.key(bytes)));
    }

    /// The row at a position, if there is one.
    pub fn get(&self, at: usize) -> Option<NewRow<'_>> {
        self.slots.get(at).map(|slot| slot.row(&self.bytes))
    }

    /// All rows in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = NewRow<'_>> {
        self.slots.iter().map(|slot| slot.row(&self.bytes))
    }

    /// The memory that it takes.
    pub fn size_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(self.slots.as_slice())
    }

    /// Whether rows from a peer lie within their buffer, and have ascending keys.
    fn is_valid(&self) -> bool {
        let end =
            |slot: &Slot| [slot.start, slot.key_len, slot.row_len].map(u64::from).iter().sum();
        self.slots.iter().map(end).all(|end: u64| end <= self.bytes.len() as u64)
            && self.iter().is_sorted_by(|a, b| a.key < b.key)
    }
}

impl SortedKeys for SortedRows {
    fn count(&self) -> usize {
        self.slots.len()
    }

    fn key(&self, at: usize) -> &[u8] {
        self.slots[at].key(&self.bytes)
    }

    fn contains(&self, key: &[u8]) -> bool {
        self.slots.binary_search_by(|slot| slot.key(&self.bytes).cmp(key)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_out_of_order_or_outside_their_buffer_are_invalid() {
        let mut rows = SortedRows::default();
        for key in [b"b", b"a"] {
            rows.push(b"t", NewRow { key, row: b"row", is_unique: true });
        }
        assert!(!rows.is_valid());
        rows.sort();
        assert!(rows.is_valid() && rows.contains(b"ta") && !rows.contains(b"a"));
        assert_eq!(rows.bounds(), Some((&b"ta"[..], &b"tb"[..])));
        rows.bytes.pop();
        assert!(!rows.is_valid());
    }
}
