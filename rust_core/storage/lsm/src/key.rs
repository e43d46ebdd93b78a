//! Internal keys: a user key and a tag, `seq << 8 | kind`.
//!
//! Internal keys sort by user key, bytewise, then by descending tag, so a key's newest write comes
//! first. In a versioned keyspace the user key is `logical key | be64(!timestamp)`, so a logical
//! key's newest timestamp comes first. Bloom filters hash logical keys.

use std::cmp::Ordering;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// A key range: start inclusive, end exclusive.
pub type KeySpan = (Vec<u8>, Vec<u8>);

/// The kind of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OpKind {
    /// Sets a value.
    Put = 1,
    /// Deletes a key.
    Delete = 2,
}

/// Sequence numbers have 56 bits.
pub(crate) const SEQ_MAX: u64 = (1 << 56) - 1;

/// Bytes of a timestamp at the end of a versioned key.
pub(crate) const TIMESTAMP_BYTES: usize = 8;

pub(crate) fn tag(seq: u64, kind: OpKind) -> u64 {
    debug_assert!(seq <= SEQ_MAX, "{seq} has more than 56 bits");
    seq << 8 | kind as u64
}

/// The tag that a read seeks to: it sorts before all writes up to `seq`.
pub(crate) fn read_tag(seq: u64) -> u64 {
    seq << 8 | 0xFF
}

pub(crate) fn seq_of(tag: u64) -> u64 {
    tag >> 8
}

pub(crate) fn is_delete(tag: u64) -> bool {
    tag & 0xFF == OpKind::Delete as u64
}

/// The order of internal keys.
#[inline]
pub(crate) fn compare(a: (&[u8], u64), b: (&[u8], u64)) -> Ordering {
    order(a.0, b.0).then_with(|| b.1.cmp(&a.1))
}

/// Compares keys bytewise. Keys are short, so this loop is cheaper than a call to `memcmp`.
#[inline]
pub(crate) fn order(mut a: &[u8], mut b: &[u8]) -> Ordering {
    while let (Some((x, after_x)), Some((y, after_y))) =
        (a.split_first_chunk::<8>(), b.split_first_chunk::<8>())
    {
        if x != y {
            return u64::from_be_bytes(*x).cmp(&u64::from_be_bytes(*y));
        }
        (a, b) = (after_x, after_y);
    }
    let differs = a.iter().zip(b).find(|(x, y)| x != y);
    differs.map_or_else(|| a.len().cmp(&b.len()), |(x, y)| x.cmp(y))
}

/// Whether two keys are equal. Neighbours usually differ at the end, so that is compared first.
#[inline]
pub(crate) fn is_same(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.last_chunk::<8>() == b.last_chunk::<8>() && a == b
}

/// The key without its timestamp, if it has one.
pub(crate) fn logical(key: &[u8], versioned: bool) -> &[u8] {
    if versioned { split(key).0 } else { key }
}

/// A versioned key's logical key and timestamp. Writes refuse shorter keys.
pub(crate) fn split(key: &[u8]) -> (&[u8], u64) {
    match key.split_last_chunk::<TIMESTAMP_BYTES>() {
        Some((logical, ts)) => (logical, !u64::from_be_bytes(*ts)),
        None => (key, 0),
    }
}

/// The first `bytes` of a logical key, or all of a shorter one.
#[inline]
pub(crate) fn prefix(logical: &[u8], bytes: usize) -> &[u8] {
    logical.get(..bytes).unwrap_or(logical)
}

/// Whether all keys from `prefix` up to the exclusive bound `end` begin with `prefix`.
pub(crate) fn ends_under(prefix: &[u8], end: &[u8]) -> bool {
    let Some(last) = prefix.iter().rposition(|byte| *byte != 0xFF) else { return true };
    end.starts_with(prefix) || end.split_last() == Some((&(prefix[last] + 1), &prefix[..last]))
}

/// The hash of a logical key for Bloom filters.
pub(crate) fn filter_hash(logical: &[u8]) -> u64 {
    xxh3_64(logical)
}

/// The hash of a sequence of keys.
pub(crate) fn hash_all<'a>(keys: impl Iterator<Item = &'a Vec<u8>>) -> u64 {
    keys.fold(0, |hash, key| xxh3_64_with_seed(key, hash))
}

/// A key built for a look-up, on the stack while it is short.
pub(crate) struct Target {
    short: [u8; 120],
    long: Vec<u8>,
    len: usize,
}

impl Target {
    /// `logical | be64(!ts)`.
    pub fn versioned(logical: &[u8], ts: u64) -> Self {
        let len = logical.len() + TIMESTAMP_BYTES;
        let mut target = Self { short: [0; 120], long: Vec::new(), len };
        let ts = (!ts).to_be_bytes();
        match target.short.get_mut(..len) {
            Some(free_space) => {
                free_space[..logical.len()].copy_from_slice(logical);
                free_space[logical.len()..].copy_from_slice(&ts);
            }
            None => target.long = [logical, &ts].concat(),
        }
        target
    }

    pub fn as_bytes(&self) -> &[u8] {
        self.short.get(..self.len).unwrap_or(&self.long)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_all_lengths_are_ordered_bytewise() {
        let ending = |len| [0, 7, 255].map(|last| [vec![7; len], vec![last]].concat());
        let keys: Vec<Vec<u8>> = (0..20).flat_map(ending).chain([Vec::new()]).collect();
        for a in &keys {
            assert!(keys.iter().all(|b| order(a, b) == a.cmp(b)), "{a:?}");
        }
    }

    #[test]
    fn newer_writes_and_newer_versions_come_first() {
        let (old, new) = (tag(1, OpKind::Put), tag(2, OpKind::Delete));
        assert_eq!(compare((b"a", new), (b"a", old)), Ordering::Less);
        assert_eq!(compare((b"a", old), (b"b", new)), Ordering::Less);
        assert!(read_tag(2) > new && read_tag(1) < new);
        for logical in [&b"row"[..], &[7; 300]] {
            let (old, new) = (Target::versioned(logical, 5), Target::versioned(logical, 6));
            assert!(new.as_bytes() < old.as_bytes());
            assert_eq!(split(new.as_bytes()), (logical, 6));
        }
    }
}
