//! Decides whether UPDATE or DELETE may still change a row that its scan has found.

use phantom_base::{Result, Timestamp};
use phantom_catalog::Table;

use super::LockedColumns;
use crate::errors::{changed_by_routine, merged_twice};
use crate::operator::{Operator, Progress, RowState, StepContext};
use crate::statement_writes::EarlierWrites;

/// The rule that a statement changes each row at most once.
#[derive(Clone)]
pub(crate) struct ClaimRule {
    pub earlier: EarlierWrites,
    /// Whether the write is an action of MERGE, for which a second change is an error.
    pub is_merge: bool,
    pub is_delete: bool,
}

impl ClaimRule {
    /// The current version of a row that was read at `version`; `None` if the row must be skipped.
    ///
    /// # Errors
    /// `21000` in MERGE, and `27000` if a routine has changed the row.
    pub fn claim(
        &self,
        table: &Table,
        key: &[u8],
        version: Timestamp,
        cx: &StepContext<'_>,
    ) -> Result<Option<Timestamp>> {
        if self.earlier.has_changed(table, key) {
            return self.second_change();
        }
        match cx.row_state(table, key, version)? {
            RowState::Unchanged(version) => Ok(Some(version)),
            RowState::ChangedByStatement => self.second_change(),
            RowState::ChangedByRoutine => Err(changed_by_routine(self.is_delete)),
        }
    }

    /// The result of `claim` for a row that the statement has changed.
    pub fn second_change(&self) -> Result<Option<Timestamp>> {
        if self.is_merge { Err(merged_twice()) } else { Ok(None) }
    }
}

/// Drops the rows that a write will skip, before they fire triggers or make calls.
pub(crate) struct SkipChanged {
    pub input: Box<dyn Operator>,
    pub target: LockedColumns,
    pub rule: ClaimRule,
}

impl Operator for SkipChanged {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let mut batch = match self.input.step(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };
        let mut kept = Vec::with_capacity(batch.rows());
        for row in 0..batch.rows() {
            let (key, version) = self.target.identity(&batch, row)?;
            kept.extend(
                self.rule
                    .claim(self.target.table(&batch, row)?, &key, version, cx)?
                    .map(|_| row as u32),
            );
        }
        if kept.is_empty() {
            return Ok(Progress::Yield);
        }
        if kept.len() < batch.rows() {
            batch.select(kept);
            batch = batch.compact();
        }
        Ok(Progress::Batch(batch))
    }
}
