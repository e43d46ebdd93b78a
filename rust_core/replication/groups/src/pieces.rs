//! Large values pass through the log in pieces, so that other entries can pass between them.
//!
//! ```text
//! piece      value id u64 | offset u32 | size of the value u32 | bytes
//! reference  0xFF | value id u64
//! record     key: group u64 | term u64 | value id u64 | offset u32 | size u32 (big endian); value: bytes
//! ```
//!
//! A leader logs the pieces first. The entry of the write then holds a *reference* in the place of the value.
//!
//! - Each replica joins the pieces in memory as it applies them, so the write itself copies nothing.
//! - It also stores them as records, since a restart or a snapshot may fall between two entries.
//! - A value ends with the entry that refers to it, with an entry of a later term, or with a list of
//!   the values in use that lacks it.

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{GroupId, Term};
use phantom_lsm::VALUE_BYTES_MAX;

/// Names a value among those of one term.
pub type ValueId = u64;

/// The first byte of a reference. No stored row begins with it.
const REFERENCE: u8 = 0xFF;

/// The bytes that stand for a value in an entry.
pub fn reference(id: ValueId) -> Vec<u8> {
    [&[REFERENCE][..], &id.to_le_bytes()].concat()
}

/// The value that some bytes stand for, if they are a reference.
pub(crate) fn referenced(bytes: &[u8]) -> Option<ValueId> {
    Some(ValueId::from_le_bytes(bytes.strip_prefix(&[REFERENCE])?.try_into().ok()?))
}

/// A part of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece<'a> {
    /// The value.
    pub id: ValueId,
    /// The position of `bytes` in the value.
    pub offset: u32,
    /// The size of the whole value.
    pub value_bytes: u32,
    /// The part.
    pub bytes: &'a [u8],
}

impl<'a> Piece<'a> {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.id.to_le_bytes());
        out.extend(self.offset.to_le_bytes());
        out.extend(self.value_bytes.to_le_bytes());
        out.extend_from_slice(self.bytes);
    }

    pub(crate) fn decode(mut body: Reader<'a>) -> Result<Self, Truncated> {
        Ok(Self {
            id: body.u64()?,
            offset: body.u32()?,
            value_bytes: body.u32()?,
            bytes: body.rest(),
        })
    }

    /// Whether the piece lies within its value, and the value is small enough for the engine.
    pub(crate) fn is_valid(&self) -> bool {
        (self.offset as usize + self.bytes.len()..=VALUE_BYTES_MAX)
            .contains(&(self.value_bytes as usize))
    }

    pub(crate) fn key(&self, gid: GroupId, term: Term) -> Vec<u8> {
        let name = [gid.0, term.0, self.id].map(u64::to_be_bytes);
        let place = [self.offset, self.value_bytes].map(u32::to_be_bytes);
        [name.as_flattened(), place.as_flattened()].concat()
    }

    pub(crate) fn from_record(key: &[u8], bytes: &'a [u8]) -> Result<(Term, Self), Truncated> {
        let mut key = Reader::new(key);
        let [_group, term, id] = [key.array()?, key.array()?, key.array()?].map(u64::from_be_bytes);
        let [offset, value_bytes] = [key.array()?, key.array()?].map(u32::from_be_bytes);
        Ok((Term(term), Self { id, offset, value_bytes, bytes }))
    }
}
