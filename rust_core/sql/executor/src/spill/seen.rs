//! Duplicate elimination that spills.
//!
//! Once the table of keys may not grow, rows with other keys are partitioned. After the input has
//! ended, each partition passes through an empty table in turn.

use phantom_base::Result;
use phantom_ir::key_table::{KeyTable, row_key};
use phantom_types::{Batch, Column, Selection};

use super::{Partitions, Run};
use crate::memory::{Memory, Reservation};
use crate::operator::{Operator, Progress, StepContext};

/// Finds the first row of each key.
pub(crate) struct SeenRows {
    /// The positions of the key columns.
    over: Vec<usize>,
    keys: KeyTable,
    overflow: Option<Partitions>,
    /// The partition that is being read, and its level.
    current: Option<(Run, u32)>,
    pending: Vec<(Run, u32)>,
    reservation: Reservation,
}

impl SeenRows {
    /// Once it spills, first rows can come out of order.
    pub fn new(over: Vec<usize>) -> Self {
        let (keys, reservation) = (KeyTable::default(), Reservation::new("Distinct"));
        Self { over, keys, overflow: None, current: None, pending: Vec::new(), reservation }
    }

    /// The selected rows that are the first of their keys, except those that are left to `rest`.
    pub fn first_rows(
        &mut self,
        columns: &[Column],
        selection: Selection<'_>,
        memory: &mut Memory,
    ) -> Result<Vec<u32>> {
        let keys: Vec<&Column> = self.over.iter().filter_map(|at| columns.get(*at)).collect();
        let bytes_max = memory.bytes_before_spilling(&self.reservation);
        let (mut first, mut spilled, mut key) = (Vec::new(), Vec::new(), Vec::with_capacity(32));
        for row in selection.iter() {
            row_key(keys.iter().copied(), row, &mut key);
            if self.overflow.is_some() {
                spilled.extend(self.keys.find(&key).is_none().then_some(row as u32));
            } else if self.keys.insert(&key).1 {
                first.push(row as u32);
                // Checked for each key, since one batch of wide keys may not fit.
                if self.keys.size_bytes() > bytes_max {
                    let level = self.current.as_ref().map_or(0, |(_, level)| *level);
                    self.overflow = Some(Partitions::new(level));
                }
            }
        }
        memory.resize(&mut self.reservation, self.keys.size_bytes())?;
        if let Some(overflow) = self.overflow.as_mut().filter(|_| !spilled.is_empty()) {
            let keys: Vec<Column> = keys.into_iter().cloned().collect();
            overflow.push((columns, &keys), spilled, memory)?;
        }
        Ok(first)
    }

    /// Whether rows may be left to `rest`.
    pub fn has_spilled(&self) -> bool {
        self.overflow.is_some()
    }

    /// The first rows among those that were spilled. The input must have ended.
    pub fn rest(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            let progress = self.current.as_mut().map(|(run, _)| run.step(cx)).transpose()?;
            match progress {
                Some(Progress::Yield) => return Ok(Progress::Yield),
                Some(Progress::Batch(batch)) => {
                    let first = self.first_rows(batch.columns(), batch.selection(), cx.memory)?;
                    if !first.is_empty() {
                        let columns = batch.columns().iter().map(|column| column.gather(&first));
                        return Ok(Progress::Batch(Batch::new(columns.collect(), first.len())));
                    }
                }
                Some(Progress::Done) | None => {
                    if let Some(overflow) = self.overflow.take() {
                        self.pending.extend(overflow.into_runs(cx.memory)?);
                    }
                    self.keys = KeyTable::default();
                    cx.memory.resize(&mut self.reservation, 0)?;
                    self.current = self.pending.pop();
                    if self.current.is_none() {
                        return Ok(Progress::Done);
                    }
                }
            }
        }
    }
}
