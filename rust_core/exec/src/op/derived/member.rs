//! `value = ANY (query)` for an uncorrelated query, whose rows are collected into a set once.

use phantom_base::Result;
use phantom_types::{Batch, Column, Datum, TypeId};

use crate::key_table::{KeyTable, row_key};
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};
use crate::program::Program;

/// Appends to its input a column that says whether a value is in the set.
pub(crate) struct MemberColumn {
    input: Box<dyn Operator>,
    /// The value to look for.
    needle: Program,
    /// The query, whose single column has the same keys as the needle; `None` once it is read.
    set: Option<Box<dyn Operator>>,
    keys: KeyTable,
    has_null: bool,
    held: Reservation,
}

impl MemberColumn {
    /// Creates the operator.
    pub fn new(input: Box<dyn Operator>, needle: Program, set: Box<dyn Operator>) -> Self {
        let (keys, held) = (KeyTable::default(), Reservation::new("Subquery"));
        Self { input, needle, set: Some(set), keys, has_null: false, held }
    }

    /// Adds the rows of a batch to the set.
    fn add(&mut self, batch: &Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let mut key = Vec::with_capacity(16);
        for row in 0..batch.rows() {
            if row_key(batch.columns().first(), row, &mut key) {
                self.has_null = true;
            } else {
                self.keys.insert(&key);
            }
        }
        cx.memory.resize(&mut self.held, self.keys.size_bytes())
    }
}

impl Operator for MemberColumn {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let held = cx.eval.meter.held();

        // Build the whole set before the first probe.
        while let Some(set) = &mut self.set {
            cx.eval.meter.settle(held);
            match set.step(cx)? {
                Progress::Batch(batch) => self.add(&batch, cx)?,
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => self.set = None,
            }
        }

        let batch = match self.input.step(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };

        // Probe with the three-valued logic of IN: a miss is NULL if the set has a NULL.
        let needles = self.needle.run(batch.columns(), batch.selection(), cx.eval)?;
        let is_empty = self.keys.len() == 0 && !self.has_null;
        let mut found = Column::with_capacity(TypeId::BOOL, batch.rows());
        let mut key = Vec::with_capacity(16);
        for row in 0..batch.rows() {
            let is_null = row_key([&needles], row, &mut key);
            found.push(&match () {
                () if is_empty => Datum::Bool(false),
                () if is_null => Datum::Null,
                () if self.keys.find(&key).is_some() => Datum::Bool(true),
                () if self.has_null => Datum::Null,
                () => Datum::Bool(false),
            });
        }

        let rows = batch.rows();
        let mut columns = batch.into_columns();
        columns.push(found);
        Ok(Progress::Batch(Batch::new(columns, rows)))
    }
}
