//! The large values that a replica joins from their `pieces`.

use std::sync::Arc;

use phantom_base::{GroupId, Map, Term, mark, mutant};
use phantom_lsm::{Batch, Direction, Engine, Keyspace, Span};

use super::super::groups::stored::{no_pieces_key, records_span};
use crate::pieces::{Piece, ValueId};
use crate::shared_buffer::SharedBuffer;

/// A value whose pieces are arriving, or have all arrived.
struct Value {
    buffer: Option<SharedBuffer>,
    whole: Option<Arc<[u8]>>,
    /// The keys of its records.
    keys: Vec<Vec<u8>>,
}

/// The effect of some entries on the values of their group.
#[derive(Default)]
pub struct ValuesChange<'a> {
    pub added: Option<(Term, Piece<'a>)>,
    ended: Vec<(Term, ValueId)>,
}

/// The values of one replica that no entry has ended yet.
#[derive(Default)]
pub struct Values(Map<(Term, ValueId), Value>);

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
            let record = Piece::from_record(key, bytes).ok().filter(|(_, piece)| piece.is_valid());
            let what = "the record of a piece is malformed";
            let (term, piece) =
                record.ok_or_else(|| phantom_lsm::Error::InvalidArgument { what: what.into() })?;
            values.add(gid, term, piece);
        }
        Ok(values)
    }

    /// Returns a value for the entry that refers to it; `None` if a piece is missing.
    pub fn take(
        &self,
        term: Term,
        id: ValueId,
        change: &mut ValuesChange<'_>,
    ) -> Option<Arc<[u8]>> {
        mark!("an_entry_refers_to_pieces");
        change.ended.push((term, id));
        self.0.get(&(term, id))?.whole.clone()
    }

    /// Ends the values that no entry can refer to any more.
    pub fn end_unless(
        &self,
        change: &mut ValuesChange<'_>,
        is_needed: impl Fn(Term, ValueId) -> bool,
    ) {
        change.ended.extend(self.0.keys().filter(|(term, id)| !is_needed(*term, *id)));
    }

    /// Adds the records of a change to a batch.
    pub fn write(&self, gid: GroupId, change: &ValuesChange<'_>, ops: &mut Batch) {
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

    /// Updates the values in memory, once the records of a change are in the engine.
    pub fn apply(&mut self, gid: GroupId, change: &ValuesChange<'_>) {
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
        let Some(mut buffer) =
            value.buffer.take().filter(|buffer| buffer.room_bytes() == missing_bytes)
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
