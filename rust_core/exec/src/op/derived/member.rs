//! `value = ANY (query)` for an uncorrelated query, whose rows are collected into a set once.

use phantom_base::Result;
use phantom_types::{Batch, Column, Datum, TypeId};

use crate::key_table::{KeyTable, row_key};
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};
use crate::program::{Failures, Program, defer};

/// Appends two columns to its input: whether a value is in the set, and the number of the query's error.
pub(crate) struct MemberColumn {
    input: Box<dyn Operator>,
    /// The value to look for.
    needle: Program,
    /// The query, whose single column has the same keys as the needle; `None` once it is read.
    set: Option<Box<dyn Operator>>,
    keys: KeyTable,
    has_null: bool,
    failures: Failures,
    failure: Option<i32>,
    /// The first input batch, while the set is built. Without input, the query does not run.
    first: Option<Batch>,
    held: Reservation,
}

impl MemberColumn {
    /// Creates the operator.
    pub fn new(
        input: Box<dyn Operator>,
        needle: Program,
        set: Box<dyn Operator>,
        failures: Failures,
    ) -> Self {
        Self {
            input,
            needle,
            set: Some(set),
            keys: KeyTable::default(),
            has_null: false,
            failures,
            failure: None,
            first: None,
            held: Reservation::new("Subquery"),
        }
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
        self.reserve(cx)
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let first = self.first.as_ref().map_or(0, Batch::size_bytes);
        cx.memory.resize(&mut self.held, self.keys.size_bytes() + first)
    }

    /// Continues building the set, and returns whether that has ended.
    fn build(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let held = cx.eval.meter.held();
        while let Some(set) = &mut self.set {
            match set.step(cx) {
                Ok(Progress::Batch(batch)) => self.add(&batch, cx)?,
                Ok(Progress::Yield) => return Ok(false),
                Ok(Progress::Done) => self.set = None,
                Err(error) => {
                    self.failure = Some(defer(&self.failures, error)?);
                    self.set = None;
                }
            }
            cx.eval.meter.settle(held);
        }
        Ok(true)
    }
}

impl Operator for MemberColumn {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let mut batch = match self.first.take() {
            Some(batch) => batch,
            None => match self.input.step(cx)? {
                Progress::Batch(batch) => batch,
                other => return Ok(other),
            },
        };

        // Build the whole set before the first probe.
        if self.set.is_some() {
            self.first = Some(batch);
            self.reserve(cx)?;
            if !self.build(cx)? {
                return Ok(Progress::Yield);
            }
            batch = self.first.take().expect("the batch waits for the set");
            self.reserve(cx)?;
        }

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
        let failure = self.failure.map_or(Datum::Null, Datum::Int4);
        columns.extend([found, Column::constant(TypeId::INT4, &failure, rows)]);
        Ok(Progress::Batch(Batch::new(columns, rows)))
    }
}
