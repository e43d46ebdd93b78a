//! The interface that all operators implement, and the context of one execution step.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set, Timestamp};
use phantom_query::catalog::Table;
use phantom_types::{Batch, EvalContext};

use crate::errors::concurrent_update;
use crate::memory::Memory;
use crate::storage::{RowWrite, Storage};

/// What a step came to.
pub(crate) enum Progress {
    /// Rows, at least one.
    Batch(Batch),
    /// The rows of this step are used up.
    Yield,
    /// There is no more; the operator is not stepped again.
    Done,
}

/// What a step may use.
pub(crate) struct StepContext<'a> {
    /// The snapshot.
    pub storage: &'a dyn Storage,
    /// The statement's time and session.
    pub eval: &'a EvalContext,
    /// The fragment's account.
    pub memory: &'a mut Memory,
    /// How many rows may still be examined.
    pub rows: u32,
}

impl<'a> StepContext<'a> {
    /// What there is now, which the snapshot may not show yet.
    pub fn newest(&self) -> &'a dyn Storage {
        self.storage.newest().unwrap_or(self.storage)
    }

    /// Whether the snapshot, if there is one, has a row in the version that was found in what there is now.
    ///
    /// # Errors
    /// `40001` if not.
    pub fn check_seen(&self, table: &Table, key: &[u8], version: Timestamp) -> Result<()> {
        let has_snapshot = self.storage.newest().is_some();
        if has_snapshot && self.storage.get(table, key)?.is_none_or(|row| row.version != version) {
            return Err(concurrent_update());
        }
        Ok(())
    }

    /// Takes up to `wanted` rows from what this step may examine.
    pub fn take(&mut self, wanted: usize) -> usize {
        let taken = self.rows.min(u32::try_from(wanted).unwrap_or(u32::MAX));
        self.rows -= taken;
        taken as usize
    }

    /// The same step on another account.
    pub fn within<T>(
        &mut self,
        memory: &mut Memory,
        work: impl FnOnce(&mut StepContext<'_>) -> T,
    ) -> T {
        let (storage, eval) = (self.storage, self.eval);
        let mut inner = StepContext { storage, eval, memory, rows: self.rows };
        let worked = work(&mut inner);
        self.rows = inner.rows;
        worked
    }

    /// Gives back rows that were taken and not examined.
    pub fn give_back(&mut self, rows: usize) {
        self.rows += u32::try_from(rows).expect("no more than was taken");
    }
}

/// A source of batches.
pub(crate) trait Operator: Send {
    /// Works on.
    ///
    /// # Errors
    /// What expressions and storage answer; `53200` beyond the memory.
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress>;

    /// How many rows its own conditions have left out.
    fn removed(&self) -> u64 {
        0
    }

    /// How it has used the keys of joins.
    fn key_use(&self) -> KeyUse {
        KeyUse::default()
    }
}

/// Something that writes: an operator whose batches are those of RETURNING.
pub(crate) trait Writer: Operator {
    /// Bytes of what is to be written so far.
    fn written_bytes(&self) -> usize;

    /// Takes what is to be written so far, between two steps. None of it can change any more: it may be
    /// nothing before the end.
    fn take_writes(&mut self) -> Vec<RowWrite>;

    /// What else is to be written, and how many rows the statement writes; after its end.
    fn finish(&mut self) -> (u64, Vec<RowWrite>);

    /// The rows that have another key now: their table and that key, and the one that they had.
    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        Map::new()
    }

    /// The keys whose row one write of the statement has removed, and under which another has put one.
    fn replaced(&mut self) -> Set<TableKey> {
        Set::new()
    }
}

/// The OID of a table, and a key in it.
pub(crate) type TableKey = (u32, Arc<[u8]>);

/// How a scan has used the keys that joins have fed to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyUse {
    /// The position of the feed whose keys were looked up, and the number of keys.
    pub feed: Option<usize>,
    pub keys: u64,
    /// Whether an index yielded too many rows, and was abandoned.
    pub has_left_index: bool,
    /// How a search by distance has found its rows.
    pub search: &'static str,
    /// Rows that Bloom filters have dropped.
    pub filtered: u64,
}
