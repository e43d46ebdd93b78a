//! Turns consecutive committed entries into one batch of the engine.

use std::cell::OnceCell;
use std::sync::Arc;

use phantom_base::{GroupId, Lsn, Term};
use phantom_lsm::{Batch, Engine, Keyspace, Ops, SharedValue};
use phantom_mvcc::intents::{visible_from, writes_intents};
use phantom_raft::Members;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::super::error::{Error, Result};
use super::super::groups::stored::members_key;
use super::apply::{Applied, Mark, mark_key};
use super::values::{Values, ValuesChange};
use crate::entry::{
    BatchBody, Decoded, MalformedEntry, RunBody, decode_entry, has_references, involves_pieces,
};
use crate::pieces::referenced;

/// An entry with its term.
pub type Logged = (u64, Arc<[u8]>);

/// Whether an entry is a run, or a batch of intents that is large enough to be ingested.
pub fn is_bulk(engine: &Engine, (_, data): &Logged) -> bool {
    match decode_entry(data) {
        Ok(Decoded::Run(_)) => true,
        Ok(Decoded::Batch(batch)) => {
            batch.ops.len() >= engine.ingest_bytes()
                && writes_intents(batch.ops)
                && !has_references(data)
        }
        _ => false,
    }
}

/// The entries at the front that can be applied together.
///
/// A run is alone, because it expands to several times its size. So is an entry that involves pieces,
/// because it depends on those before it.
pub fn first_entries<'a>(engine: &Engine, entries: &'a [Logged]) -> &'a [Logged] {
    let is_alone = |(_, data): &Logged| {
        involves_pieces(data) || matches!(decode_entry(data), Ok(Decoded::Run(_)))
    };
    let are_alike = |a: &Logged, b: &Logged| {
        is_bulk(engine, a) == is_bulk(engine, b) && !is_alone(a) && !is_alone(b)
    };
    entries.chunk_by(are_alike).next().expect("committed entries are in the log")
}

/// Entries that are applied together.
pub struct Chunk<'a> {
    pub gid: GroupId,
    /// The group's mark after these entries.
    pub mark: Mark,
    pub batches: Vec<Applied<'a>>,
    pub pieces: ValuesChange<'a>,
    entries: &'a [Logged],
    /// The writes of the group's mark, member list and pieces.
    metadata: Batch,
    /// The values that the batches refer to.
    shared: Vec<SharedValue<'a>>,
}

impl<'a> Chunk<'a> {
    /// Decodes the entries that follow the mark `before`. One may be a run, whose batch is then kept in
    /// `expanded`.
    pub fn decode(
        gid: GroupId,
        before: Mark,
        values: &Values,
        entries: &'a [Logged],
        expanded: &'a OnceCell<Batch>,
    ) -> Result<Self> {
        let mut chunk = Self {
            gid,
            mark: before,
            batches: Vec::new(),
            pieces: ValuesChange::default(),
            entries,
            metadata: Batch::new(),
            shared: Vec::new(),
        };
        for (term, data) in entries {
            let mark = &mut chunk.mark;
            mark.index = mark.index.next();
            mark.bytes += data.len() as u64;
            mark.hash = xxh3_64_with_seed(data, mark.hash);
            let index = mark.index;
            let added = chunk.add(Term(*term), data, values, expanded);
            added.map_err(|error| Error::Damaged(format!("{gid}: entry {index}: {error}")))?;
        }
        if let Some((last_term, _)) = entries.last() {
            values.end_unless(&mut chunk.pieces, |term, _| term.0 == *last_term);
        }

        // The pieces and the mark are stored atomically with the rows.
        values.write(gid, &chunk.pieces, &mut chunk.metadata);
        chunk.metadata.put(Keyspace::APPLIED, &mark_key(gid), &chunk.mark.encode());
        Ok(chunk)
    }

    /// Adds the entry that the mark has just reached.
    fn add(
        &mut self,
        term: Term,
        data: &'a [u8],
        values: &Values,
        expanded: &'a OnceCell<Batch>,
    ) -> std::result::Result<(), MalformedEntry> {
        let (gid, index) = (self.gid, self.mark.index);
        let mut take = |id| values.take(term, id, &mut self.pieces).ok_or(MalformedEntry::Pieces);
        let batch = match decode_entry(data)? {
            Decoded::Noop => return Ok(()),
            Decoded::Batch(batch) if has_references(data) => {
                for op in Ops::new(batch.ops).flatten().filter(|op| op.keyspace == Keyspace::DATA) {
                    if let Some(id) = referenced(op.value) {
                        self.shared.push(SharedValue { key: op.key, value: take(id)? });
                    }
                }
                batch
            }
            Decoded::Batch(batch) => batch,
            Decoded::Run(run) => {
                assert!(expanded.get().is_none(), "a chunk has one run");
                let joined = referenced(run.run).map(take).transpose()?;
                let ops =
                    RunBody { run: joined.as_deref().unwrap_or(run.run), ..run }.expand(gid)?;
                BatchBody {
                    txn: run.txn,
                    tables: Vec::new(),
                    ops: expanded.get_or_init(|| ops).bytes(),
                }
            }
            Decoded::Members(members) => {
                let members = Members { index, ..members };
                self.metadata.put(Keyspace::APPLIED, &members_key(gid), &members.encode());
                return Ok(());
            }
            Decoded::Piece(piece) => {
                self.pieces.added = Some((term, piece));
                return Ok(());
            }
            Decoded::ValuesInUse(ids) => {
                values.end_unless(&mut self.pieces, |_, id| ids.contains(&id));
                return Ok(());
            }
        };
        let seen_from = visible_from(batch.ops);
        self.mark.newest = self.mark.newest.max(seen_from.unwrap_or_default());
        self.batches.push(Applied { gid, index, term, batch, seen_from });
        Ok(())
    }

    /// The entries' packed operations, followed by the write of the mark.
    pub fn ops(&self) -> Vec<&[u8]> {
        self.batches
            .iter()
            .map(|applied| applied.batch.ops)
            .chain([self.metadata.bytes()])
            .collect()
    }

    /// Writes the chunk to the engine, blocking if necessary.
    pub fn write(&self, engine: &Engine, needs: Lsn) -> Result<()> {
        let positions = [(self.gid.0, self.mark.index.0)];
        if self.entries.first().is_some_and(|entry| is_bulk(engine, entry)) {
            engine.ingest(Keyspace::DATA, &self.ops(), &positions, needs)?;
        } else {
            engine.apply_shared(&self.ops(), &self.shared, &positions, needs)?;
        }
        Ok(())
    }
}
