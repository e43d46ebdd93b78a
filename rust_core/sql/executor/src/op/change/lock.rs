//! Operators for locking clauses such as FOR UPDATE.
//!
//! `LockRows` records the returned rows. They are locked when the statement ends, and it is retried
//! if one has changed. `SkipLocked` implements SKIP LOCKED, using the locks known when the statement
//! began.

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Error, Map, Result, Timestamp};
use phantom_catalog::Table;
use phantom_ir::bound::{RowLock, WaitPolicy};
use phantom_types::{Batch, Datum};

use crate::operator::{Operator, Progress, RowState, StepContext};
use crate::storage::LockedRow;

/// The memory overhead of a recorded row, apart from its key.
const ROW_BYTES: usize = 128;

/// The rows that the queries of a statement lock, each once.
#[derive(Clone, Debug, Default)]
pub(crate) struct LockedRows(Arc<JobMutex<LockSet>>);

#[derive(Debug, Default)]
struct LockSet {
    /// By the OID of the table, and the key.
    rows: Map<(u32, Arc<[u8]>), LockedRow>,
    bytes: usize,
    /// The rows that a cursor's subqueries have returned since its last result row.
    watched: Vec<LockedRow>,
    watched_bytes: usize,
    looked_for_children: bool,
}

/// Locates the rows of one locked table in a batch.
#[derive(Clone)]
pub(crate) struct LockedColumns {
    /// All tables of the statement.
    pub tables: Arc<[Arc<Table>]>,
    pub lock: RowLock,
    /// The column that has the relation of each row, if the rows come from several partitions.
    pub partition: Option<usize>,
    /// The columns that have their keys and their versions.
    pub key: usize,
    pub version: usize,
}

impl LockedRows {
    pub(super) fn note(&self, row: LockedRow) {
        let mut locks = self.0.lock();
        let name = (row.table.oid, Arc::clone(&row.key));
        if let Some(recorded) = locks.rows.get_mut(&name) {
            recorded.strength = recorded.strength.max(row.strength);
            recorded.taken = recorded.taken.max(row.taken);
            recorded.version = recorded.version.or(row.version);
            return;
        }
        locks.bytes += row.key.len() + ROW_BYTES;
        locks.rows.insert(name, row);
    }

    /// Records that the statement has searched for rows that reference a removed key.
    pub(super) fn look_for_children(&self) {
        self.0.lock().looked_for_children = true;
    }

    /// Whether the statement relies on the absence of rows, which cannot be locked.
    pub fn looked_for_children(&self) -> bool {
        self.0.lock().looked_for_children
    }

    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        let noted = self.0.lock();
        noted.bytes + noted.watched_bytes
    }

    /// Takes the rows that were recorded so far.
    pub fn take(&self) -> Vec<LockedRow> {
        let mut noted = self.0.lock();
        noted.bytes = 0;
        noted.looked_for_children = false;
        std::mem::take(&mut noted.rows).into_values().collect()
    }

    fn watch(&self, row: LockedRow) {
        let mut noted = self.0.lock();
        noted.watched_bytes += row.key.len() + ROW_BYTES;
        noted.watched.push(row);
    }

    /// Takes the rows that were watched so far. Their memory stays counted until the query ends.
    pub(super) fn take_watched(&self) -> Vec<LockedRow> {
        std::mem::take(&mut self.0.lock().watched)
    }
}

impl LockedColumns {
    pub(super) fn table(&self, batch: &Batch, row: usize) -> Result<&Arc<Table>> {
        let partition = self.partition.and_then(|at| batch.column(at).datum(row).as_i64());
        let relation = usize::try_from(partition.unwrap_or(self.lock.relation.into())).ok();
        relation
            .and_then(|position| self.tables.get(position))
            .ok_or_else(|| Error::internal("locked table is missing"))
    }

    pub(super) fn identity(&self, batch: &Batch, row: usize) -> Result<(Arc<[u8]>, Timestamp)> {
        let version = batch.column(self.version).datum(row).as_i64();
        match (batch.column(self.key).datum(row), version) {
            (Datum::Bytes(key), Some(version)) => Ok((key, Timestamp(version.cast_unsigned()))),
            _ => Err(Error::internal("row to lock has no key or version")),
        }
    }
}

/// The operator of SKIP LOCKED, which drops the rows that other transactions have locked.
pub(crate) struct SkipLocked {
    input: Box<dyn Operator>,
    relations: Vec<LockedColumns>,
}

impl SkipLocked {
    /// A joined row is dropped if any of its source rows is locked.
    pub fn new(input: Box<dyn Operator>, mut relations: Vec<LockedColumns>) -> Self {
        relations.retain(|rows| rows.lock.wait_policy == WaitPolicy::Skip);
        Self { input, relations }
    }
}

impl Operator for SkipLocked {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(metered_bytes);
            let mut batch = match self.input.step(cx)? {
                Progress::Batch(batch) => batch,
                other => return Ok(other),
            };
            let mut unlocked = Vec::with_capacity(batch.rows());
            for row in 0..batch.rows() {
                let mut is_locked = false;
                for relation in &self.relations {
                    let (key, _) = relation.identity(&batch, row)?;
                    is_locked |= cx.storage.is_taken(
                        relation.table(&batch, row)?,
                        &key,
                        relation.lock.strength,
                    );
                }
                if !is_locked {
                    unlocked.push(row as u32);
                }
            }
            if unlocked.len() < batch.rows() {
                batch.select(unlocked);
                batch = batch.compact();
            }
            if batch.rows() > 0 {
                return Ok(Progress::Batch(batch));
            }
        }
    }
}

/// Records the rows to lock, and returns the leading columns of its input.
pub(crate) struct LockRows {
    input: Box<dyn Operator>,
    relations: Vec<LockedColumns>,
    /// The number of columns returned.
    width: usize,
    locked: LockedRows,
    /// Whether it also returns the rows that the statement has changed.
    keeps_changed: bool,
    /// Whether a `FetchRows` further up watches its rows for changes.
    is_watched: bool,
}

impl LockRows {
    /// The first `width` columns of `input`.
    pub fn new(
        input: Box<dyn Operator>,
        relations: Vec<LockedColumns>,
        width: usize,
        locked: LockedRows,
    ) -> Self {
        Self { input, relations, width, locked, keeps_changed: false, is_watched: false }
    }

    /// Sets whether a `FetchRows` further up watches its rows for changes.
    pub fn watched(self, is_watched: bool) -> Self {
        Self { is_watched, ..self }
    }

    /// Returns all rows and columns of `input`, for a `FetchRows` that counts the changed rows.
    pub fn for_cursor(
        input: Box<dyn Operator>,
        relations: Vec<LockedColumns>,
        locked: LockedRows,
    ) -> Self {
        Self { keeps_changed: true, ..Self::new(input, relations, usize::MAX, locked) }
    }

    /// Records the locks of a row. Returns false if the statement has changed the row, which is then left out.
    fn note_locks(&self, batch: &Batch, row: usize, cx: &StepContext<'_>) -> Result<bool> {
        for relation in &self.relations {
            let (key, version) = relation.identity(batch, row)?;
            let table = Arc::clone(relation.table(batch, row)?);
            let version = match cx.row_state(&table, &key, version)? {
                RowState::Unchanged(version) => Some(version),
                RowState::ChangedByStatement => return Ok(false),
                // The routine's write has locked the row.
                RowState::ChangedByRoutine => continue,
            };
            let RowLock { strength, wait_policy: taken, .. } = relation.lock;
            let locked = LockedRow { table, key, version, strength, taken };
            if self.is_watched {
                self.locked.watch(locked.clone());
            }
            self.locked.note(locked);
        }
        Ok(true)
    }
}

impl Operator for LockRows {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let mut batch = match self.input.step(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };
        let mut kept = Vec::with_capacity(batch.rows());
        for row in 0..batch.rows() {
            if self.note_locks(&batch, row, cx)? || self.keeps_changed {
                kept.push(row as u32);
            }
        }
        if kept.is_empty() {
            return Ok(Progress::Yield);
        }
        if kept.len() < batch.rows() {
            batch.select(kept);
            batch = batch.compact();
        }
        let rows = batch.rows();
        let mut columns = batch.into_columns();
        columns.truncate(self.width);
        Ok(Progress::Batch(Batch::new(columns, rows)))
    }
}
