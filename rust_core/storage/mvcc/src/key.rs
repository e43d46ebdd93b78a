//! Keys and values of the data keyspace.
//!
//! ```text
//! key    colocation set u32 | relation u32 | slot u16 | key columns      big endian, so bytes sort as values do
//! value  flags u8 (0) | row
//! ```
//!
//! The LSM tree appends the commit timestamp to the key. Key columns are prefix-free
//! (`phantom_types`), so no key of a relation is a prefix of another. A key starts with its
//! colocation set, so the spans of groups are disjoint by construction and a split moves no data.

use std::fmt;

use phantom_base::GroupId;

/// The system's own colocation set, in group 1.
pub const SYSTEM_SET: u32 = 0;
/// The first colocation set of users' tables; its first group is group 2.
pub const FIRST_SET: u32 = 1;
/// The slot of a table that is not distributed.
pub const SLOT_WHOLE: u16 = 0;
/// The maximum key length in bytes.
pub const KEY_BYTES_MAX: usize = 8 << 10;
/// The keyspace of row versions.
pub const DATA: u16 = 1;

const RELATION_BYTES: usize = 8;
/// The length of the relation and the slot, which precede the key columns.
pub const PREFIX_BYTES: usize = RELATION_BYTES + 2;

/// A key that needs no allocation while it is short.
pub type InlineKey = smallvec::SmallVec<u8, 64>;

/// A relation: a colocation set and a number in it. Numbers below 16,384 are the system's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RelationId {
    /// The colocation set.
    pub set: u32,
    /// The relation's number: a table's storage id.
    pub number: u32,
}

impl fmt::Debug for RelationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.set, self.number)
    }
}

impl RelationId {
    /// Nodes of the cluster, by node id.
    pub const NODES: Self = Self { set: SYSTEM_SET, number: 1 };
    /// Counters, by number: 1 is the next OID.
    pub const COUNTERS: Self = Self { set: SYSTEM_SET, number: 3 };
    /// Table descriptors, by OID. Stored in a data group, so that one entry can change both a
    /// descriptor and rows.
    pub const TABLES: Self = Self { set: FIRST_SET, number: 2 };
    /// The OIDs of tables, by schema and name.
    pub const NAMES: Self = Self { set: FIRST_SET, number: 5 };
    /// Lock keys for the timestamps of pending intents; it has no rows.
    pub const INTENTS: Self = Self { set: FIRST_SET, number: 7 };
    /// Table statistics from ANALYZE, by OID.
    pub const STATISTICS: Self = Self { set: FIRST_SET, number: 10 };
    /// Retention holds, by name.
    pub const HOLDS: Self = Self { set: FIRST_SET, number: 31 };
    /// Table descriptors written by release 0.1, which are not migrated.
    pub const FORMER_TABLES: Self = Self { set: SYSTEM_SET, number: 2 };

    /// The schema keys of a colocation set: descriptor versions, by OID.
    pub const fn schema(set: u32) -> Self {
        Self { set, number: 4 }
    }

    /// The positions of a set's sequences, by storage id.
    pub const fn sequences(set: u32) -> Self {
        Self { set, number: 6 }
    }

    /// Lock keys for clients' advisory locks; it has no rows.
    pub const fn advisory(set: u32) -> Self {
        Self { set, number: 8 }
    }

    /// Committed transactions, by idempotency key. Rows are empty; the version is the commit time.
    pub const fn outcomes(set: u32) -> Self {
        Self { set, number: 9 }
    }

    /// Whether a storage key is that of an idempotency key's row.
    pub fn is_outcome(key: &[u8]) -> bool {
        Self::parse(key).is_some_and(|(relation, _)| {
            relation.set != SYSTEM_SET && relation == Self::outcomes(relation.set)
        })
    }

    /// Lock keys that stand for rows of reference tables in a shard; it has no rows.
    pub const fn proxies(set: u32) -> Self {
        Self { set, number: 40 }
    }

    /// The prefix of all keys of the relation.
    pub fn prefix(self) -> [u8; RELATION_BYTES] {
        (u64::from(self.set) << 32 | u64::from(self.number)).to_be_bytes()
    }

    /// Builds a key from the relation, the whole-table slot and encoded key columns.
    pub fn key(self, columns: &[u8]) -> Vec<u8> {
        let mut key = Vec::with_capacity(PREFIX_BYTES + columns.len());
        key.extend_from_slice(&self.prefix());
        key.extend_from_slice(&SLOT_WHOLE.to_be_bytes());
        key.extend_from_slice(columns);
        key
    }

    /// Like `key`, for a key that is only looked up.
    #[inline]
    pub fn inline_key(self, columns: &[u8]) -> InlineKey {
        let mut head = [0; PREFIX_BYTES];
        head[..RELATION_BYTES].copy_from_slice(&self.prefix());
        head[RELATION_BYTES..].copy_from_slice(&SLOT_WHOLE.to_be_bytes());
        let mut key = InlineKey::from(&head);
        key.extend(columns);
        key
    }

    /// The exclusive upper bound of the relation's keys.
    pub fn end(self) -> [u8; RELATION_BYTES] {
        let id = u64::from(self.set) << 32 | u64::from(self.number);
        // The last relation of the last set is never used.
        id.checked_add(1).expect("relation numbers do not overflow").to_be_bytes()
    }

    /// Splits a key into its relation and key columns.
    ///
    /// # Errors
    /// `None` if it is too short to be one.
    pub fn parse(key: &[u8]) -> Option<(Self, &[u8])> {
        let (relation, rest) = key.split_first_chunk::<RELATION_BYTES>()?;
        let (_slot, columns) = rest.split_first_chunk::<2>()?;
        Some((Self::of_prefix(relation), columns))
    }

    /// The inverse of `prefix`.
    #[inline]
    pub fn of_prefix(prefix: &[u8; RELATION_BYTES]) -> Self {
        let id = u64::from_be_bytes(*prefix);
        Self { set: (id >> 32) as u32, number: (id & 0xFFFF_FFFF) as u32 }
    }
}

/// The part of a key up to the end of its first column, for the engine's prefix filters.
///
/// The column's type is unknown here, so its length is guessed from its first byte. A wrong guess only
/// makes the filter useless for that relation. Stored files depend on this function: never change it.
pub fn filter_prefix(key: &[u8]) -> Option<&[u8]> {
    const TEXT_BYTES_MAX: usize = 32;
    let (_, columns) = RelationId::parse(key)?;
    let length = match *columns.first()? {
        // A float, or the first half of a UUID.
        0x01 => 9,
        // An integer that is not negative, after the count of its bytes.
        head @ 0x80..=0x88 => 1 + usize::from(head - 0x80),
        _ => {
            let end = columns.iter().take(TEXT_BYTES_MAX).position(|byte| *byte == 0);
            end.map_or(TEXT_BYTES_MAX, |end| end + 1)
        }
    };
    key.get(..key.len() - columns.len() + length)
}

/// The group that holds a set.
#[inline]
pub fn group_of_set(set: u32) -> GroupId {
    GroupId(u64::from(set) + 1)
}

/// The set that a group holds.
#[inline]
pub fn set_of_group(group: GroupId) -> u32 {
    group.0.saturating_sub(1) as u32
}

/// The flags that precede a row in a stored value.
pub const ROW_FLAGS: [u8; 1] = [0];

/// Encodes a row as a stored value.
pub fn value_of(row: &[u8]) -> Vec<u8> {
    [&ROW_FLAGS, row].concat()
}

/// Extracts the row from a stored value.
///
/// # Errors
/// `None` for flags that this release does not write: a newer value, or not a value.
pub fn row_of(value: &[u8]) -> Option<&[u8]> {
    match value.split_first() {
        Some((0, row)) => Some(row),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filter_prefix_is_the_first_column_whatever_follows_it() {
        for column in [&[0x80][..], &[0x82, 0, 7], b"text\0", &[b'a'; 32], &[1; 9]] {
            let prefix = RelationId::TABLES.key(column);
            for rest in [&[][..], &[0], &[0xFF; 40]] {
                assert_eq!(filter_prefix(&[&prefix, rest].concat()), Some(&*prefix));
            }
            assert!((0..prefix.len()).all(|cut| filter_prefix(&prefix[..cut]).is_none()));
        }
    }

    #[test]
    fn keys_of_a_relation_sort_between_its_prefix_and_its_end() {
        let relation = RelationId { set: 1, number: 16_384 };
        let key = relation.key(&[0xFF; 20]);
        assert!(relation.prefix().as_slice() <= key.as_slice());
        assert!(key.as_slice() < relation.end().as_slice());
        assert_eq!(RelationId::parse(&key), Some((relation, [0xFF; 20].as_slice())));
        assert_eq!(RelationId::parse(&key[..9]), None);
        let next = RelationId { set: 1, number: 16_385 };
        assert_eq!(relation.end(), next.prefix());
    }

    #[test]
    fn a_value_with_unknown_flags_is_refused() {
        assert_eq!(row_of(&value_of(b"row")), Some(b"row".as_slice()));
        assert_eq!(row_of(&[1, 2]), None);
        assert_eq!(row_of(&[]), None);
    }
}
