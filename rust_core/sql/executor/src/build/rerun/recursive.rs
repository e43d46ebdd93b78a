//! WITH RECURSIVE: runs the initial query, then repeats the recursive one until it returns no rows.
//!
//! Each iteration reads the rows of the previous one, PostgreSQL's working table. Without ALL, rows
//! that were already produced are discarded.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_ir::bound::Query;
use phantom_ir::key_table::{KeyTable, row_key};
use phantom_types::{Batch, TypeId};

use super::Invariants;
use crate::build::{Builder, Inputs};
use crate::memory::{Memory, Reservation};
use crate::op::{Append, CteRows};
use crate::operator::{Operator, Progress, StepContext};

/// The configuration of a `Recursive`.
pub(crate) struct RecursiveParts {
    /// The non-recursive query.
    pub first: Box<dyn Operator>,
    /// The number under which the recursive query reads the working table.
    pub number: u16,
    pub all: bool,
    /// The recursive query.
    pub query: Query,
    pub inputs: Inputs,
    pub types: Vec<TypeId>,
}

/// The operator of WITH RECURSIVE.
pub(crate) struct Recursive {
    /// The operator of the current iteration; `None` between iterations.
    running: Option<Box<dyn Operator>>,
    number: u16,
    query: Query,
    inputs: Inputs,
    types: Vec<TypeId>,
    /// The rows of the current iteration.
    iteration_rows: Arc<CteRows>,
    /// The keys of all rows so far, unless it is UNION ALL.
    seen: Option<KeyTable>,
    /// The account of the inner operators, which are rebuilt for each iteration.
    memory: Memory,
    reservation: Reservation,
    _invariants: Option<Arc<Invariants>>,
}

impl Recursive {
    /// Creates the operator.
    pub fn new(parts: RecursiveParts) -> Self {
        let RecursiveParts { first, number, all, query, mut inputs, types } = parts;
        Self {
            _invariants: Invariants::open(&mut inputs),
            running: Some(first),
            number,
            query,
            iteration_rows: CteRows::empty(&types, &inputs.memory),
            types,
            seen: (!all).then(KeyTable::default),
            memory: Memory::new(&inputs.memory),
            reservation: Reservation::new("WITH RECURSIVE"),
            inputs,
        }
    }

    /// Starts an iteration over the rows of the previous one. Returns false if the step's budget is
    /// spent.
    fn begin(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        // An iteration that reads no rows must also use budget, or the step might never end.
        if cx.take(1) == 0 {
            return Ok(false);
        }
        self.memory.forget();
        let next = CteRows::empty(&self.types, &self.inputs.memory);
        let working = std::mem::replace(&mut self.iteration_rows, next);
        let mut inputs = self.inputs.clone();
        inputs.ctes.insert(self.number, (working, self.types.clone()));
        let builder = Builder { query: &self.query, inputs: &inputs, eval: cx.eval };
        self.running = Some(Box::new(Append::new(vec![builder.select()?], self.types.clone())));
        Ok(true)
    }

    /// Drops the rows of a batch that were seen before.
    fn new_rows(&mut self, mut batch: Batch) -> Batch {
        let Some(seen) = &mut self.seen else { return batch };
        let (mut key, mut kept) = (Vec::new(), Vec::with_capacity(batch.rows()));
        for row in 0..batch.rows() {
            row_key(batch.columns(), row, &mut key);
            if seen.insert(&key).1 {
                kept.push(row as u32);
            }
        }
        batch.select(kept);
        batch.compact()
    }
}

impl Operator for Recursive {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(metered_bytes);
            let Some(running) = &mut self.running else {
                if self.begin(cx)? {
                    continue;
                }
                return Ok(Progress::Yield);
            };
            match cx.within(&mut self.memory, |cx| running.step(cx))? {
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done if self.iteration_rows.is_empty() => return Ok(Progress::Done),
                Progress::Done => self.running = None,
                Progress::Batch(batch) => {
                    let batch = self.new_rows(batch);
                    let seen = self.seen.as_ref().map_or(0, KeyTable::size_bytes);
                    cx.memory.resize(&mut self.reservation, seen)?;
                    if batch.rows() > 0 {
                        self.iteration_rows.append(batch.clone())?;
                        return Ok(Progress::Batch(batch));
                    }
                }
            }
        }
    }
}
