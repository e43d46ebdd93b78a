//! MERGE: hands each row of its join to the writer of the action that the row has chosen.
//!
//! The writers take turns in the order of the rows, and see each other's keys through `EarlierWrites`.

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Error, Map, Result};
use phantom_types::{Batch, Column};

use super::LockedColumns;
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext, TableKey, Writer};
use crate::statement_writes::EarlierWrites;
use crate::storage::RowWrite;

/// The input of all actions, of which only one runs at a time.
#[derive(Clone, Default)]
pub(crate) struct ActionRows(Arc<JobMutex<Turn>>);

#[derive(Default)]
struct Turn {
    rows: Option<Batch>,
    /// For RETURNING: a copy of the turn's only row.
    returned_with: Vec<Column>,
    /// The table or partition of the matched rows; `None` once the join has ended.
    table: Option<u32>,
    /// Whether the action has requested more rows, and so has completed these.
    is_drained: bool,
}

impl ActionRows {
    /// The OID of the table that holds the current rows.
    pub fn table(&self) -> Option<u32> {
        self.0.lock().table
    }
}

impl Operator for ActionRows {
    fn step(&mut self, _: &mut StepContext<'_>) -> Result<Progress> {
        let mut turn = self.0.lock();
        turn.is_drained = turn.rows.is_none();
        let without_rows = if turn.table.is_some() { Progress::Yield } else { Progress::Done };
        Ok(turn.rows.take().map_or(without_rows, Progress::Batch))
    }
}

/// Appends the join's columns to an inserted row, for RETURNING.
pub(crate) struct WithJoinedRow {
    pub input: Box<dyn Operator>,
    pub rows: ActionRows,
    pub width: usize,
}

impl Operator for WithJoinedRow {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let mut columns = match self.input.step(cx)? {
            Progress::Batch(row) => row.into_columns(),
            other => return Ok(other),
        };
        columns.extend(self.rows.0.lock().returned_with.iter().take(self.width).cloned());
        Ok(Progress::Batch(Batch::new(columns, 1)))
    }
}

/// The configuration of a `Merge`.
pub(crate) struct MergeParts {
    /// See `Query::merge_join`.
    pub join: Box<dyn Operator>,
    pub target: LockedColumns,
    /// The writers by the numbers of their actions.
    pub actions: Map<i64, Box<dyn Writer>>,
    pub rows: ActionRows,
    pub earlier: EarlierWrites,
    pub has_returning: bool,
}

/// The operator of MERGE. It leaves its writes in `MergeParts::earlier`.
pub(crate) struct Merge {
    parts: MergeParts,
    /// The join's current batch, and the next row in it.
    joined: Option<(Batch, usize)>,
    is_join_exhausted: bool,
    /// The action whose turn it is.
    current_action: Option<i64>,
    count: u64,
    moved: Map<TableKey, Arc<[u8]>>,
    reservation: Reservation,
}

impl Merge {
    pub fn new(parts: MergeParts) -> Self {
        Self {
            parts,
            joined: None,
            is_join_exhausted: false,
            current_action: None,
            count: 0,
            moved: Map::new(),
            reservation: Reservation::new("Merge"),
        }
    }

    /// Starts a turn with the rows from `first` on that have the same action and partition.
    fn begin_turn(&mut self, batch: Batch, first: usize) -> Result<()> {
        let destination = |row| {
            self.parts
                .target
                .table(&batch, row)
                .map(|partition| (batch.column(0).datum(row).as_i64(), partition.oid))
        };
        let (action, table) = destination(first)?;
        let mut end = first + 1;
        while !self.parts.has_returning
            && end < batch.rows()
            && destination(end)? == (action, table)
        {
            end += 1;
        }

        let columns: Vec<_> =
            batch.columns().iter().map(|column| column.slice(first..end)).collect();
        let returned_with = if self.parts.has_returning { columns.clone() } else { Vec::new() };
        let rows = Some(Batch::new(columns, end - first));
        *self.parts.rows.0.lock() =
            Turn { rows, returned_with, table: Some(table), is_drained: false };
        self.current_action = action;
        self.joined = (end < batch.rows()).then_some((batch, end));
        Ok(())
    }

    /// Steps an action, and returns its rows of RETURNING.
    fn run(&mut self, action: i64, cx: &mut StepContext<'_>) -> Result<Option<Batch>> {
        let Some(writer) = self.parts.actions.get_mut(&action) else {
            return Err(Error::internal("a row of MERGE has chosen an unknown action"));
        };
        let progress = writer.step(cx)?;
        if !self.parts.earlier.is_incremental {
            cx.memory.resize(&mut self.reservation, self.parts.earlier.size_bytes())?;
        }

        match progress {
            Progress::Batch(returned) => return Ok(Some(returned)),
            Progress::Yield => {
                _ = self.current_action.take_if(|_| self.parts.rows.0.lock().is_drained);
            }
            Progress::Done => {
                self.count += writer.finish().0;
                self.moved.append(&mut writer.moved());
                self.parts.actions.remove(&action);
                self.current_action = None;
            }
        }
        Ok(None)
    }
}

impl Operator for Merge {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(metered_bytes);
            if let Some(action) = self.current_action {
                if let Some(returned) = self.run(action, cx)? {
                    return Ok(Progress::Batch(returned));
                }
                if cx.take(1) == 0 {
                    return Ok(Progress::Yield);
                }
            } else if let Some((batch, next)) = self.joined.take() {
                self.begin_turn(batch, next)?;
            } else if self.is_join_exhausted {
                // Each action runs once more, to its end.
                *self.parts.rows.0.lock() = Turn::default();
                let Some(action) = self.parts.actions.keys().next() else {
                    return Ok(Progress::Done);
                };
                self.current_action = Some(*action);
            } else {
                match self.parts.join.step(cx)? {
                    Progress::Batch(batch) => self.joined = Some((batch, 0)),
                    Progress::Yield => return Ok(Progress::Yield),
                    Progress::Done => self.is_join_exhausted = true,
                }
            }
        }
    }
}

impl Writer for Merge {
    fn written_bytes(&self) -> usize {
        self.parts.earlier.write_bytes()
    }

    fn take_writes(&mut self) -> Vec<RowWrite> {
        Vec::new()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        (self.count, Vec::new())
    }

    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        std::mem::take(&mut self.moved)
    }
}
