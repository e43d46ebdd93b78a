//! Turns one chunk of a bulk load into sorted rows, on a SQL worker.
//!
//! The executor reads no storage here. It assumes that every new key is free and that every parent
//! exists, and the leaders check both.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, Timestamp};
use phantom_catalog::Table;
use phantom_executor::{
    Chunk, Fetch, Finished, Fragment, FragmentInput, LockedRow, RowSource, Seen, Step, StepBudget,
    Storage, StoredRow,
};
use phantom_leader::work::{NewRow, RowLock, SortedRows};
use phantom_leader::{mode_of, storage_key_of};
use phantom_memory::Share;
use phantom_mvcc::key::RelationId;
use phantom_statement::Planned;
use phantom_types::SideEffects;

/// The writes of one chunk.
pub struct Encoded {
    /// The rows and index entries of all groups.
    pub rows: SortedRows,
    /// The locks on the parents of foreign keys.
    pub parents: Vec<RowLock>,
    /// The number of inserted rows.
    pub count: u64,
    /// The last values that the chunk has taken from sequences.
    pub allocated: SideEffects,
    pub memory: Share,
}

/// A storage in which only the keys of the written tables and their indexes are absent.
pub struct LoadStorage {
    written: Set<u32>,
}

impl LoadStorage {
    pub fn of(planned: &Planned) -> Self {
        let relations = |table: &Arc<Table>| {
            table.indexes.iter().map(|index| index.oid).chain([table.oid]).collect::<Vec<_>>()
        };
        Self { written: planned.written_tables().flat_map(relations).collect() }
    }
}

impl Storage for LoadStorage {
    fn get(&self, table: &Table, _: &[u8]) -> Result<Option<StoredRow>> {
        let parent = || StoredRow { bytes: Vec::new(), version: Timestamp::MIN };
        Ok((!self.written.contains(&table.oid)).then(parent))
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        self.get(table, key).map(Fetch::Found)
    }

    fn scan(
        &self,
        table: &Table,
        _: Option<&[u8]>,
        _: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        Err(Error::internal(format!("bulk load cannot scan table {}", table.name)))
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.scan(table, start, end)
    }
}

/// The evaluation of one chunk.
pub struct Encoder {
    /// The input from which the first step builds `fragment`.
    input: Option<(FragmentInput, Arc<dyn Chunk>)>,
    fragment: Option<Fragment>,
    storage: Arc<LoadStorage>,
    memory: Share,
}

impl Encoder {
    pub fn new(input: FragmentInput, chunk: Arc<dyn Chunk>, storage: Arc<LoadStorage>) -> Self {
        let memory = input.memory.share();
        Self { input: Some((input, chunk)), fragment: None, storage, memory }
    }

    /// Runs one step. Returns the writes after the last.
    ///
    /// # Errors
    /// Any error of a row, and `53200`.
    pub fn step(&mut self) -> Result<Option<Encoded>> {
        if let Some((input, chunk)) = self.input.take() {
            self.fragment = Some(Fragment::loading(input, chunk)?);
        }
        let fragment = self.fragment.as_mut().expect("the first step built the fragment");
        match fragment.step(&*self.storage, StepBudget::WORKER)? {
            Step::Done(finished) => pack(&finished, self.memory.another()).map(Some),
            Step::Paused(_) => unreachable!("a load has no calls"),
            Step::Batch(_) | Step::Yield => Ok(None),
        }
    }
}

fn pack(finished: &Finished, mut memory: Share) -> Result<Encoded> {
    let Finished { count, writes, locks, side_effects, .. } = finished;
    let drawn = side_effects.clone().only_allocated();
    if drawn != *side_effects || finished.looked_for_children {
        return Err(Error::internal("bulk load can only insert rows"));
    }
    let mut prefix = RelationId { set: 0, number: 0 }.key(&[]);
    let bytes = writes
        .iter()
        .map(|write| prefix.len() + write.key.len() + write.row.as_ref().map_or(0, Vec::len));
    let mut rows = SortedRows::with_capacity(writes.len(), bytes.sum());
    for write in writes {
        let (Some(row), Seen::Nothing | Seen::Covered) = (&write.row, write.seen) else {
            return Err(Error::internal("bulk load cannot replace a row"));
        };
        let relation =
            RelationId { set: write.table.set_of(&write.key), number: write.table.storage_id };
        let id = relation.prefix();
        prefix[..id.len()].copy_from_slice(&id);
        rows.push(&prefix, NewRow { key: &write.key, row, is_unique: write.seen == Seen::Nothing });
    }
    rows.sort();
    let parents: Vec<RowLock> = locks.iter().map(lock_of).collect();
    memory.resize(rows.size_bytes() + parents.iter().map(RowLock::size_bytes).sum::<usize>())?;
    Ok(Encoded { rows, parents, count: *count, allocated: drawn, memory })
}

fn lock_of(row: &LockedRow) -> RowLock {
    let (key, mode) = (storage_key_of(&row.table, &row.key), mode_of(row.strength));
    RowLock { key, version: row.version, mode, wait_policy: row.taken }
}
