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

use std::sync::Arc;

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{GroupId, Map, Term, mark, mutant};
use phantom_lsm::{Batch, Direction, Engine, Keyspace, Span, VALUE_BYTES_MAX};

use crate::records_span;
use crate::shared_buffer::SharedBuffer;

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

/// The key in `Keyspace::APPLIED` that says that all pieces of a group are deleted. A start then reads none of their
/// files, so damage in those does not matter.
pub(crate) fn no_pieces_key(gid: GroupId) -> Vec<u8> {
    [&gid.0.to_be_bytes()[..], &[3]].concat()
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

    /// Whether it lies within a value that the engine can store.
    pub(crate) fn is_valid(&self) -> bool {
        (self.offset as usize + self.bytes.len()..=VALUE_BYTES_MAX)
            .contains(&(self.value_bytes as usize))
    }

    fn key(&self, gid: GroupId, term: Term) -> Vec<u8> {
        let name = [gid.0, term.0, self.id].map(u64::to_be_bytes);
        let place = [self.offset, self.value_bytes].map(u32::to_be_bytes);
        [name.as_flattened(), place.as_flattened()].concat()
    }

    fn of_record(key: &[u8], bytes: &'a [u8]) -> Result<(Term, Self), Truncated> {
        let mut key = Reader::new(key);
        let [_group, term, id] = [key.array()?, key.array()?, key.array()?].map(u64::from_be_bytes);
        let [offset, value_bytes] = [key.array()?, key.array()?].map(u32::from_be_bytes);
        Ok((Term(term), Self { id, offset, value_bytes, bytes }))
    }
}

/// A value whose pieces are arriving, or have all arrived.
struct Value {
    buffer: Option<SharedBuffer>,
    whole: Option<Arc<[u8]>>,
    /// The keys of its records.
    keys: Vec<Vec<u8>>,
}

/// The effect of some entries on the values of their group.
#[derive(Default)]
pub(crate) struct Change<'a> {
    pub added: Option<(Term, Piece<'a>)>,
    ended: Vec<(Term, ValueId)>,
}

/// The values of one replica that no entry has ended yet.
#[derive(Default)]
pub(crate) struct Values(Map<(Term, ValueId), Value>);

impl Values {
    /// Reads a group's records, while none of its entries are applied.
    pub fn load(engine: &Engine, gid: GroupId) -> phantom_lsm::Result<Self> {
        if engine.get(None, Keyspace::APPLIED, &no_pieces_key(gid))?.is_some() {
            return Ok(Self::default());
        }
        let (start, end) = records_span(gid);
        let span = Span { start: Some(&start), end: Some(&end) };
        let mut records =
            engine.scan(&engine.snapshot(), Keyspace::PIECES, span, Direction::Forward)?;
        let mut values = Self::default();
        while let Some((key, bytes)) =
            records.next()?.filter(|_| !mutant!("stored_pieces_not_loaded"))
        {
            mark!("a_stored_piece_is_loaded");
            let record = Piece::of_record(key, bytes).ok().filter(|(_, piece)| piece.is_valid());
            let what = "the record of a piece is malformed";
            let (term, piece) =
                record.ok_or_else(|| phantom_lsm::Error::InvalidArgument { what: what.into() })?;
            values.add(gid, term, piece);
        }
        Ok(values)
    }

    /// Returns a value for the entry that refers to it; `None` if a piece is missing.
    pub fn take(&self, term: Term, id: ValueId, change: &mut Change<'_>) -> Option<Arc<[u8]>> {
        mark!("an_entry_refers_to_pieces");
        change.ended.push((term, id));
        self.0.get(&(term, id))?.whole.clone()
    }

    /// Ends the values that no entry can refer to any more.
    pub fn end_unless(&self, change: &mut Change<'_>, is_needed: impl Fn(Term, ValueId) -> bool) {
        change.ended.extend(self.0.keys().filter(|(term, id)| !is_needed(*term, *id)));
    }

    /// Adds the records of a change to a batch.
    pub fn write(&self, gid: GroupId, change: &Change<'_>, ops: &mut Batch) {
        let ended = change.ended.iter().filter_map(|name| self.0.get(name));
        for key in ended.flat_map(|value| &value.keys) {
            ops.delete(Keyspace::PIECES, key);
        }
        if let Some((term, piece)) = change.added {
            ops.put(Keyspace::PIECES, &piece.key(gid, term), piece.bytes);
            ops.delete(Keyspace::APPLIED, &no_pieces_key(gid));
        } else if !self.0.is_empty() && self.0.keys().all(|name| change.ended.contains(name)) {
            ops.put(Keyspace::APPLIED, &no_pieces_key(gid), &[]);
        }
    }

    /// Follows a change whose records are in the engine.
    pub fn apply(&mut self, gid: GroupId, change: &Change<'_>) {
        for name in &change.ended {
            self.0.remove(name);
        }
        if let Some((term, piece)) = change.added {
            self.add(gid, term, piece);
        }
    }

    fn add(&mut self, gid: GroupId, term: Term, piece: Piece<'_>) {
        let value = self.0.entry((term, piece.id)).or_insert_with(|| Value {
            buffer: Some(SharedBuffer::new(piece.value_bytes as usize)),
            whole: None,
            keys: Vec::new(),
        });
        value.keys.push(piece.key(gid, term));

        // After a gap, the value never becomes whole.
        let missing_bytes = (piece.value_bytes - piece.offset) as usize;
        let Some(mut buffer) = value.buffer.take().filter(|it| it.room_bytes() == missing_bytes)
        else {
            return;
        };
        buffer.extend(piece.bytes);
        if buffer.room_bytes() == 0 {
            value.whole = Some(buffer.finish());
        } else {
            value.buffer = Some(buffer);
        }
    }
}
