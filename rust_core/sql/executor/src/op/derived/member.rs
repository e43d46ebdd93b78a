//! `value = ANY (query)` for an uncorrelated query, whose rows are collected into a set once.

use phantom_base::Result;
use phantom_base::sync::{Arc, JobMutex};
use phantom_ir::key_table::{KeyTable, row_key};
use phantom_ir::program::{Failures, Program, defer};
use phantom_memory::QueryMemory;
use phantom_types::{Batch, Column, Datum, TypeId};

use crate::memory::{Memory, Reservation};
use crate::operator::{Operator, Progress, StepContext};

/// The values of a query, collected on demand. The set can outlive its readers, so it has its own memory account.
pub(crate) struct MemberSet(JobMutex<Members>);

struct Members {
    /// The query, whose single column has the same keys as the needle; `None` once it is read.
    query: Option<Box<dyn Operator>>,
    keys: KeyTable,
    has_null: bool,
    failures: Failures,
    failure: Option<i32>,
    memory: Memory,
    reservation: Reservation,
}

impl MemberSet {
    /// The set of the values that `query` returns.
    pub fn new(query: Box<dyn Operator>, failures: Failures, memory: &QueryMemory) -> Arc<Self> {
        Arc::new(Self(JobMutex::new(Members {
            query: Some(query),
            keys: KeyTable::default(),
            has_null: false,
            failures,
            failure: None,
            memory: Memory::new(memory),
            reservation: Reservation::new("Subquery"),
        })))
    }
}

impl Members {
    /// Adds the rows of a batch to the set.
    fn add(&mut self, batch: &Batch) -> Result<()> {
        let mut key = Vec::with_capacity(16);
        for row in 0..batch.rows() {
            if row_key(batch.columns().first(), row, &mut key) {
                self.has_null = true;
            } else {
                self.keys.insert(&key);
            }
        }
        self.memory.resize(&mut self.reservation, self.keys.size_bytes())
    }

    /// Continues building the set, and returns whether that has ended.
    fn build(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let metered_bytes = cx.eval.meter.held();
        while let Some(query) = &mut self.query {
            match cx.within(&mut self.memory, |cx| query.step(cx)) {
                Ok(Progress::Batch(batch)) => self.add(&batch)?,
                Ok(Progress::Yield) => return Ok(false),
                Ok(Progress::Done) => self.query = None,
                Err(error) => {
                    self.failure = Some(defer(&self.failures, error)?);
                    self.query = None;
                }
            }
            cx.eval.meter.settle(metered_bytes);
        }
        Ok(true)
    }

    /// Probes with the three-valued logic of IN: a miss is NULL if the set has a NULL.
    fn probe(&self, needles: &Column, rows: usize) -> Column {
        let is_empty = self.keys.is_empty() && !self.has_null;
        let mut found = Column::with_capacity(TypeId::BOOL, rows);
        let mut key = Vec::with_capacity(16);
        for row in 0..rows {
            let is_null = row_key([needles], row, &mut key);
            found.push(&match () {
                () if is_empty => Datum::Bool(false),
                () if is_null => Datum::Null,
                () if self.keys.find(&key).is_some() => Datum::Bool(true),
                () if self.has_null => Datum::Null,
                () => Datum::Bool(false),
            });
        }
        found
    }
}

/// Appends two columns to its input: whether a value is in the set, and the number of the query's error.
pub(crate) struct MemberColumn {
    input: Box<dyn Operator>,
    /// The value to look for.
    needle: Program,
    set: Arc<MemberSet>,
    /// The first input batch, while the set is built. Without input, the query does not run.
    first: Option<Batch>,
    reservation: Reservation,
}

impl MemberColumn {
    /// Creates the operator.
    pub fn new(input: Box<dyn Operator>, needle: Program, set: Arc<MemberSet>) -> Self {
        Self { input, needle, set, first: None, reservation: Reservation::new("Subquery") }
    }
}

impl Operator for MemberColumn {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let batch = match self.first.take() {
            Some(batch) => batch,
            None => match self.input.step(cx)? {
                Progress::Batch(batch) => batch,
                other => return Ok(other),
            },
        };

        // Build the whole set before the first probe.
        let mut set = self.set.0.lock();
        if set.query.is_some() {
            cx.memory.resize(&mut self.reservation, batch.size_bytes())?;
            if !set.build(cx)? {
                self.first = Some(batch);
                return Ok(Progress::Yield);
            }
            cx.memory.resize(&mut self.reservation, 0)?;
        }

        let rows = batch.rows();
        let needles = self.needle.run(batch.columns(), batch.selection(), cx.eval)?;
        let failure = set.failure.map_or(Datum::Null, Datum::Int4);
        let mut columns = batch.into_columns();
        columns.extend([set.probe(&needles, rows), Column::constant(TypeId::INT4, &failure, rows)]);
        Ok(Progress::Batch(Batch::new(columns, rows)))
    }
}
