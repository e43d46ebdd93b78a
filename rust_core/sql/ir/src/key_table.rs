//! A hash table that gives distinct keys dense numbers, for grouping, DISTINCT, joins and IN.
//!
//! Open addressing with linear probing over a power of two of slots, at most half of them taken;
//! keys lie one behind the other in one allocation. A key is the encoding of its values
//! (`codec::key`), so equal values are one key whatever their width, scale or sign of zero, and
//! NULL is a value. The hash has a fixed seed: numbers follow from the order of insertion alone.

use phantom_types::{Column, Values, codec};
use xxhash_rust::xxh3::xxh3_64;

const SLOTS_MIN: usize = 16;

/// A set of keys, numbered from 0 in insertion order.
#[derive(Debug, Default)]
pub struct KeyTable {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// 32 bits of a key's hash and its number plus 1, or zeros if empty. The hash bits let a probe
    /// skip other keys without reading them.
    slots: Vec<(u32, u32)>,
}

impl KeyTable {
    /// The number of keys.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether the table has no key.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The number of a key, and whether it is new.
    pub fn insert(&mut self, key: &[u8]) -> (u32, bool) {
        if (self.len() + 1) * 2 > self.slots.len() {
            self.grow();
        }
        let hash = xxh3_64(key) as u32;
        match self.probe(hash, key) {
            Ok(number) => (number, false),
            Err(slot) => {
                let number = u32::try_from(self.len()).expect("the memory limit bounds the count");
                self.bytes.extend_from_slice(key);
                self.ends.push(self.bytes.len());
                *self.slots.get_mut(slot).expect("a probe stays in the table") = (hash, number + 1);
                (number, true)
            }
        }
    }

    /// The number of a key that was inserted.
    pub fn find(&self, key: &[u8]) -> Option<u32> {
        if self.slots.is_empty() {
            return None;
        }
        self.probe(xxh3_64(key) as u32, key).ok()
    }

    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        // Capacity that was never written to takes no memory.
        self.bytes.len() + size_of_val(self.ends.as_slice()) + size_of_val(self.slots.as_slice())
    }

    /// The number of the key, or the free slot where it belongs.
    fn probe(&self, hash: u32, key: &[u8]) -> Result<u32, usize> {
        let mask = self.slots.len() - 1;
        let mut slot = hash as usize & mask;
        loop {
            let (found, taken) = *self.slots.get(slot).expect("the masked index is in range");
            let Some(number) = taken.checked_sub(1) else { return Err(slot) };
            if found == hash && is_same(self.key(number as usize), key) {
                return Ok(number);
            }
            slot = (slot + 1) & mask;
        }
    }

    /// The key with a number.
    pub fn key(&self, at: usize) -> &[u8] {
        let start = at.checked_sub(1).and_then(|before| self.ends.get(before)).copied();
        let end = self.ends.get(at).copied().unwrap_or(0);
        self.bytes.get(start.unwrap_or(0)..end).expect("offsets ascend")
    }

    fn grow(&mut self) {
        let len = (self.slots.len() * 2).max(SLOTS_MIN);
        let mask = len - 1;
        let mut slots = vec![(0, 0); len];
        for (hash, number) in self.slots.iter().filter(|(_, taken)| *taken != 0) {
            let mut slot = *hash as usize & mask;
            while slots.get(slot).is_some_and(|(_, taken)| *taken != 0) {
                slot = (slot + 1) & mask;
            }
            *slots.get_mut(slot).expect("the masked index is in range") = (*hash, *number);
        }
        self.slots = slots;
    }
}

/// Whether two keys are equal. Short keys are compared bytewise, because `memcmp` would stall on
/// bytes that were just written.
fn is_same(a: &[u8], b: &[u8]) -> bool {
    if a.len() <= size_of::<u64>() { a.iter().eq(b) } else { a == b }
}

/// Writes the key of a row over `columns` into `out`, and returns whether one of its values is
/// NULL.
pub fn row_key<'a>(
    columns: impl IntoIterator<Item = &'a Column>,
    row: usize,
    out: &mut Vec<u8>,
) -> bool {
    out.clear();
    let mut has_null = false;
    for column in columns {
        let value = column.value(row);
        has_null |= value.is_null();
        codec::comparison::encode_column(value, out);
    }
    has_null
}

/// A hash for each row over `columns`; rows with equal keys have equal hashes.
pub fn hash_rows<'a>(columns: impl IntoIterator<Item = &'a Column>, rows: usize) -> Vec<u64> {
    fn integers<T: Copy + Into<i64>>(hashes: &mut [u64], values: &[T], column: &Column) {
        for (row, (hash, value)) in hashes.iter_mut().zip(values).enumerate() {
            let value = if column.is_null(row) { i64::MIN } else { (*value).into() };
            *hash = mix(*hash, value.cast_unsigned());
        }
    }
    let (mut hashes, mut key) = (vec![0; rows], Vec::new());
    for column in columns {
        match column.values() {
            Values::Int2(values) => integers(&mut hashes, values, column),
            Values::Int4(values) => integers(&mut hashes, values, column),
            Values::Int8(values) => integers(&mut hashes, values, column),
            _ => {
                for (row, hash) in hashes.iter_mut().enumerate() {
                    row_key([column], row, &mut key);
                    *hash = mix(*hash, xxh3_64(&key));
                }
            }
        }
    }
    hashes
}

/// Mixes a value into a hash, with the finaliser of `SplitMix64`.
pub fn mix(hash: u64, value: u64) -> u64 {
    let mut bits = (hash ^ value).wrapping_add(0x9E37_79B9_7F4A_7C15);
    bits = (bits ^ bits >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    bits ^ bits >> 31
}

/// For each row, whether it is known to have the same key as the row before. No keys are encoded.
pub fn repeats(columns: &[Column], rows: usize) -> Vec<bool> {
    fn narrow(repeats: &mut [bool], is_same: impl Fn(usize, usize) -> bool) {
        for (row, repeats) in repeats.iter_mut().enumerate().skip(1) {
            *repeats = *repeats && is_same(row - 1, row);
        }
    }
    let mut repeats: Vec<bool> = (0..rows).map(|row| row > 0).collect();
    for column in columns {
        if column.nulls().any() {
            narrow(&mut repeats, |a, b| column.is_null(a) == column.is_null(b));
        }
        match column.values() {
            Values::Int2(of) => narrow(&mut repeats, |a, b| of[a] == of[b]),
            Values::Int4(of) | Values::Date(of) => narrow(&mut repeats, |a, b| of[a] == of[b]),
            Values::Int8(of) | Values::Timestamp(of) | Values::TimestampTz(of) => {
                narrow(&mut repeats, |a, b| of[a] == of[b]);
            }
            // For other types, comparing costs about as much as a lookup.
            _ => return vec![false; rows],
        }
    }
    repeats
}

#[cfg(test)]
mod tests {
    use phantom_types::{Datum, TypeId};

    use super::*;

    #[test]
    fn a_row_repeats_a_key_if_all_its_columns_do_and_null_is_not_zero() {
        let column = |values: [Option<i32>; 5]| {
            let mut column = Column::with_capacity(TypeId::INT4, values.len());
            for value in values {
                column.push(&value.map_or(Datum::Null, Datum::Int4));
            }
            column
        };
        let columns =
            [column([Some(0), Some(0), None, None, None]), column([1, 1, 1, 1, 2].map(Some))];
        assert_eq!(repeats(&columns, 5), [false, true, false, true, false]);
    }

    #[test]
    fn keys_are_numbered_in_the_order_in_which_they_come() {
        let mut table = KeyTable::default();
        assert_eq!(table.find(b"x"), None);
        for number in 0..5_000_u32 {
            let key = format!("key {}", number / 2);
            let wanted = (number / 2, number % 2 == 0);
            assert_eq!(table.insert(key.as_bytes()), wanted);
        }
        assert_eq!(table.len(), 2_500);
        assert_eq!(table.find(b"key 17"), Some(17));
        assert_eq!(table.find(b"key 2500"), None);
        assert_eq!(table.insert(b""), (2_500, true));
        assert_eq!(table.find(b""), Some(2_500));
    }
}
