//! A sequence as the catalog describes it, and its part of a descriptor's CBOR form.
//!
//! The current value is in a separate row, which is never rolled back.

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Read, never_omitted};
use phantom_types::TypeId;

/// The OID of `nextval`.
pub const NEXTVAL: u32 = 1574;
/// The OIDs of `setval`.
pub const SETVAL: [u32; 2] = [1576, 1765];
/// The OIDs of the functions that read `last_value` and `is_called`, for a sequence in FROM.
pub const STATE: [u32; 2] = [9060, 9061];

/// The OID of `pg_sequence_last_value`.
pub const LAST_VALUE: u32 = 4032;

/// The stored state of a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// The sequence continues after this value. Stored as eight bytes.
    After(i64),
    /// The sequence's next value is this one, as after `setval(.., false)`. Stored with a further zero byte.
    Before(i64),
}

impl Position {
    /// The row that stores it.
    pub fn encode(self) -> Vec<u8> {
        match self {
            Self::After(value) => value.to_be_bytes().to_vec(),
            Self::Before(value) => [&value.to_be_bytes()[..], &[0]].concat(),
        }
    }

    /// Reads such a row.
    pub fn decode(row: &[u8]) -> Option<Self> {
        let (value, rest) = row.split_first_chunk()?;
        let value = i64::from_be_bytes(*value);
        Some(if rest.is_empty() { Self::After(value) } else { Self::Before(value) })
    }
}

/// The parameters of a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Sequence {
    /// The type that its values fit: int2, int4 or int8.
    #[n(0)]
    pub ty: TypeId,
    /// The first value.
    #[n(1)]
    pub start: i64,
    /// The value of RESTART WITH, which replaces `start`.
    #[n(8)]
    pub restart: Option<i64>,
    /// The step between values: negative for a descending sequence, and never 0.
    #[n(2)]
    pub increment: i64,
    /// The lowest value.
    #[n(3)]
    pub min: i64,
    /// The highest value.
    #[n(4)]
    pub max: i64,
    /// CYCLE: whether it wraps around after its last value.
    #[n(5)]
    pub cycles: bool,
    /// CACHE. It is only recorded: leaders decide how many values to reserve.
    #[n(6)]
    pub cache: i64,
    /// OWNED BY: the table and the column, as for a `serial`.
    #[cbor(n(7), with = "never_omitted", has_nil)]
    pub owner: Option<(u32, u16)>,
}

cbor::record!(Sequence, 8.., Sequence::check);

impl Sequence {
    fn check(&self) -> Read<()> {
        let is_valid = self.increment != 0 && (self.min..=self.max).contains(&self.start);
        cbor::ensure(is_valid, "invalid sequence options")
    }

    /// Up to `count` values after `last`, the last reserved one. Returns the first value, the
    /// number of values, and whether they reach the end of the sequence.
    pub fn following(&self, last: Option<i64>, count: u64) -> (i64, u64, bool) {
        let within = self.min..=self.max;
        let first = self.restart.unwrap_or(self.start);
        let next = last.map_or(Some(first), |last| last.checked_add(self.increment));
        let first = match next.filter(|next| within.contains(next)) {
            Some(first) => first,
            None if self.cycles && self.increment > 0 => self.min,
            None if self.cycles => self.max,
            // The sequence is exhausted.
            None => return (last.map_or(0, |last| last.wrapping_add(self.increment)), 0, true),
        };
        let end = if self.increment > 0 { self.max } else { self.min };
        let room = (first.abs_diff(end) / self.increment.unsigned_abs()).saturating_add(1);
        (first, count.min(room), room <= count)
    }

    /// The types that a sequence can have.
    pub const TYPES: [TypeId; 3] = [TypeId::INT2, TypeId::INT4, TypeId::INT8];

    /// A sequence with the default options, which ascends from 1.
    pub fn of(ty: TypeId) -> Self {
        let max = Self::range_of(ty).1;
        let (start, restart, increment, min) = (1, None, 1, 1);
        Self { ty, start, restart, increment, min, max, cycles: false, cache: 1, owner: None }
    }

    /// The lowest and the highest number of a type.
    pub fn range_of(ty: TypeId) -> (i64, i64) {
        match ty {
            TypeId::INT2 => (i16::MIN.into(), i16::MAX.into()),
            TypeId::INT4 => (i32::MIN.into(), i32::MAX.into()),
            _ => (i64::MIN, i64::MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sequence(increment: i64, (min, max): (i64, i64), cycles: bool) -> Sequence {
        let (ty, start) = (TypeId::INT8, if increment > 0 { min } else { max });
        let owner = Some((7, 1));
        Sequence { ty, start, restart: None, increment, min, max, cycles, cache: 1, owner }
    }

    #[test]
    fn values_follow_each_other_up_to_the_last() {
        let up = sequence(3, (1, 10), false);
        assert_eq!(up.following(None, 2), (1, 2, false));
        assert_eq!(up.following(Some(4), 5), (7, 2, true));
        assert_eq!(up.following(Some(10), 5), (13, 0, true));
        let around = sequence(3, (1, 10), true);
        assert_eq!(around.following(Some(4), 5), (7, 2, true));
        assert_eq!(around.following(Some(10), 5), (1, 4, true));
        let down = sequence(-1, (i64::MIN, -1), false);
        assert_eq!(down.following(None, 5), (-1, 5, false));
        assert_eq!(down.following(Some(i64::MIN), 5), (i64::MAX, 0, true));
        let whole = sequence(1, (i64::MIN, i64::MAX), false);
        assert_eq!(whole.following(Some(i64::MAX - 1), u64::MAX), (i64::MAX, 1, true));
    }

    #[test]
    fn it_comes_back_as_it_was_written() {
        let restarted = Sequence { restart: Some(3), ..sequence(1, (1, 5), false) };
        assert_eq!(restarted.following(None, 2), (3, 2, false));
        for sequence in [sequence(1, (1, 5), true), sequence(-2, (-9, 9), false), restarted] {
            let bytes = cbor::encode(sequence);
            assert_eq!(cbor::decode::<Sequence>(&bytes).unwrap(), sequence);
            for end in 0..bytes.len() {
                assert!(cbor::decode::<Sequence>(&bytes[..end]).is_err());
            }
        }
    }
}
