//! The interface that all operators implement, and the context of one execution step.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set, Timestamp};
use phantom_catalog::Table;
use phantom_types::{Batch, Datum, EvalContext};

use crate::errors::concurrent_update;
use crate::memory::Memory;
use crate::run::SortedRun;
use crate::storage::{RowWrite, SinceView, Storage, StoredRow};

/// The state of a row of a statement's view, after the writes that its transaction has made since.
pub(crate) enum RowState {
    /// The row has the same values, and now this version.
    Unchanged(Timestamp),
    /// An earlier part of the statement has updated or deleted the row.
    ChangedByStatement,
    /// A routine or trigger has updated or deleted the row.
    ChangedByRoutine,
}

/// The result of one step of an operator.
pub(crate) enum Progress {
    /// Rows, at least one.
    Batch(Batch),
    /// The step's budget is spent.
    Yield,
    /// The operator has finished. Only the inner side of a lookup join is stepped again: a `FedScan`,
    /// perhaps below filters.
    Done,
}

/// The resources of one step.
pub(crate) struct StepContext<'a> {
    /// The snapshot.
    pub storage: &'a dyn Storage,
    /// The statement's time and session.
    pub eval: &'a EvalContext,
    /// The fragment's account.
    pub memory: &'a mut Memory,
    /// How many rows may still be examined.
    pub rows: u32,
    /// How many rows of tables the step has read.
    pub rows_read: u64,
    /// Whether it runs on a session's thread (`brief`).
    pub is_brief: bool,
}

impl<'a> StepContext<'a> {
    /// The newest state of storage, which may be ahead of the snapshot.
    pub fn newest(&self) -> &'a dyn Storage {
        self.storage.newest().unwrap_or_else(|| self.current())
    }

    /// The snapshot with all writes of the transaction, also those after the statement's view.
    pub fn current(&self) -> &'a dyn Storage {
        self.storage.since_view().and_then(|since| since.current).unwrap_or(self.storage)
    }

    /// The state in which foreign keys find their parents.
    pub fn parents(&self) -> &'a dyn Storage {
        let sees_newer = self.storage.since_view().is_some_and(|since| since.sees_newer_parents);
        if sees_newer { self.newest() } else { self.current() }
    }

    /// Compares a row that a scan has found at `version` with the transaction's later writes.
    pub fn row_state(&self, table: &Table, key: &[u8], version: Timestamp) -> Result<RowState> {
        let Some(SinceView { current: Some(current), written_by_routines, .. }) =
            self.storage.since_view()
        else {
            return Ok(RowState::Unchanged(version));
        };
        // All buffered rows have the same version, and a flush gives them another, so only a comparison of
        // the values shows a change.
        let is_same = |then: &StoredRow, now: &StoredRow| {
            then.bytes == now.bytes
                && (then.version == now.version || self.storage.is_own(then.version))
        };
        Ok(match (self.storage.get(table, key)?, current.get(table, key)?) {
            (Some(then), Some(now)) if is_same(&then, &now) => RowState::Unchanged(now.version),
            _ if written_by_routines.contains(&table.oid) => RowState::ChangedByRoutine,
            _ => RowState::ChangedByStatement,
        })
    }

    /// Checks that the transaction's snapshot, if it has one, shows the version of a row that
    /// `newest` shows.
    ///
    /// # Errors
    /// `40001` if it does not.
    pub fn check_seen(&self, table: &Table, key: &[u8], version: Timestamp) -> Result<()> {
        // Only the transaction's own buffered rows have the greatest version.
        let may_be_newer = self.storage.newest().is_some() && version != Timestamp::MAX;
        if may_be_newer && self.current().get(table, key)?.is_none_or(|row| row.version != version)
        {
            return Err(concurrent_update());
        }
        Ok(())
    }

    /// Takes up to `wanted` rows from the step's budget.
    pub fn take(&mut self, wanted: usize) -> usize {
        let taken = self.rows.min(u32::try_from(wanted).unwrap_or(u32::MAX));
        self.rows -= taken;
        taken as usize
    }

    /// Runs `work` within this step's budget, but on another memory account.
    pub fn within<T>(
        &mut self,
        memory: &mut Memory,
        work: impl FnOnce(&mut StepContext<'_>) -> T,
    ) -> T {
        let (storage, eval) = (self.storage, self.eval);
        let mut inner = StepContext {
            storage,
            eval,
            memory,
            rows: self.rows,
            rows_read: 0,
            is_brief: self.is_brief,
        };
        let worked = work(&mut inner);
        self.rows = inner.rows;
        self.rows_read += inner.rows_read;
        worked
    }

    /// Gives back rows that were taken and not examined.
    pub fn give_back(&mut self, rows: usize) {
        self.rows += u32::try_from(rows).expect("the refund is at most the charge");
    }
}

/// The operator that reads the rows of a rewound plan.
pub(crate) trait RewoundSource {
    /// Sets the parameters and the budget of its next run.
    fn bind(&mut self, parameters: &[Datum], reads_max: u32);
}

/// A source of batches.
pub(crate) trait Operator: Send {
    /// Runs until it has a batch, the budget is spent, or it finishes.
    ///
    /// # Errors
    /// Errors from expressions and storage; `53200` if it exceeds its memory.
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress>;

    /// Drops its rows and its progress, so that it can run again under a new memory account. Returns the source
    /// below it, or `None` if it cannot.
    fn rewind(&mut self) -> Option<&mut dyn RewoundSource> {
        None
    }

    /// How many rows its own conditions have left out.
    fn removed(&self) -> u64 {
        0
    }

    /// How it has found its rows.
    fn key_use(&self) -> KeyUse {
        KeyUse::default()
    }
}

/// The inputs in which the executions of a kept writer differ.
pub(crate) struct NextRun<'a> {
    pub parameters: Arc<[Datum]>,
    pub eval: &'a EvalContext,
    pub hidden_keys: Vec<[u8; 12]>,
    /// The budget of its source.
    pub reads_max: u32,
}

/// The configuration of a finished writer, without any of its state.
pub(crate) trait IdleWriter: Send {
    /// Drops the values of its last execution. Returns false if it cannot run again.
    fn rewind(&mut self) -> bool;

    /// Creates the writer of another execution, after `rewind`.
    fn start(self: Box<Self>, run: NextRun<'_>) -> Result<Box<dyn Writer>>;
}

/// An operator that collects writes. Its batches are those of RETURNING.
pub(crate) trait Writer: Operator {
    /// The size of the writes so far.
    fn written_bytes(&self) -> usize;

    /// Takes the writes that can no longer change, between two steps. There may be none before the
    /// end.
    fn take_writes(&mut self) -> Vec<RowWrite>;

    /// Asks an index build to hand its entries over as runs that expand to at most this size. The caller
    /// must then call `take_run` after each step.
    fn write_runs(&mut self, _run_bytes: usize) {}

    /// Takes the run that the last step has completed.
    fn take_run(&mut self) -> Option<SortedRun> {
        None
    }

    /// After the end: the number of rows that the statement writes, and the remaining writes.
    fn finish(&mut self) -> (u64, Vec<RowWrite>);

    /// After `finish`: its configuration, if that was built to be kept.
    fn into_idle(self: Box<Self>) -> Option<Box<dyn IdleWriter>> {
        None
    }

    /// The old keys of the rows that have moved, by table and new key.
    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        Map::new()
    }

    /// The keys whose row one write of the statement has removed, and under which another has put one.
    fn replaced(&mut self) -> Set<TableKey> {
        Set::new()
    }

    /// Takes the new values of the referenced rows that have moved to other partitions, by their old keys.
    fn departed(&mut self) -> Map<TableKey, Vec<Datum>> {
        Map::new()
    }
}

/// The OID of a table, and a key in it.
pub(crate) type TableKey = (u32, Arc<[u8]>);

/// How an operator has found its rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyUse {
    /// The position of the feed whose keys were looked up, and the number of keys.
    pub feed: Option<usize>,
    pub keys: u64,
    /// The OID of the index or table that it has gone on with, after a path yielded too many rows.
    pub switched_to: Option<u32>,
    /// Whether a lookup join has gone on by hashing its inner table.
    pub has_hashed: bool,
    /// The keys that it has looked up or visited, including deleted ones and old versions.
    pub read: u64,
    /// How a search by distance has found its rows.
    pub search: &'static str,
    /// Rows that Bloom filters have dropped.
    pub filtered: u64,
}
