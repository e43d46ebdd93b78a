//! WITH RECURSIVE: runs the initial query, then repeats the recursive one until it returns no rows.
//!
//! Each iteration reads the rows of the previous one, PostgreSQL's working table. Without ALL, rows
//! that were already produced are discarded.

use phantom_base::Result;
use phantom_query::bound::Query;
use phantom_types::{Batch, TypeId};

use crate::build::{Builder, Inputs};
use crate::key_table::{KeyTable, row_key};
use crate::memory::{Memory, Reservation};
use crate::op::{Append, CommonRows};
use crate::operator::{Operator, Progress, StepContext};
use crate::row_store::RowStore;

/// See the module.
pub(crate) struct RecursiveParts {
    /// What the first rows come from.
    pub first: Box<dyn Operator>,
    /// Under which number the query reads what was made.
    pub number: u16,
    pub all: bool,
    /// What makes rows of rows.
    pub query: Query,
    pub inputs: Inputs,
    pub types: Vec<TypeId>,
}

/// See the module.
pub(crate) struct Recursive {
    /// What makes rows now; `None` before the next time begins.
    running: Option<Box<dyn Operator>>,
    number: u16,
    query: Query,
    inputs: Inputs,
    types: Vec<TypeId>,
    /// What was made this time.
    made: RowStore,
    /// All rows so far, where none is made twice.
    seen: Option<KeyTable>,
    /// For what runs, whose operators come and go.
    memory: Memory,
    held: Reservation,
}

impl Recursive {
    /// See `RecursiveParts`.
    pub fn new(parts: RecursiveParts) -> Self {
        let RecursiveParts { first, number, all, query, inputs, types } = parts;
        Self {
            running: Some(first),
            number,
            query,
            made: RowStore::new(&types),
            types,
            seen: (!all).then(KeyTable::default),
            memory: Memory::new(&inputs.memory),
            held: Reservation::new("WITH RECURSIVE"),
            inputs,
        }
    }

    /// Lets the query run over what was made; false if the rows of the step are used up.
    fn begin(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        // A query that looks at no row takes part of a step as well, or it would never end.
        if cx.take(1) == 0 {
            return Ok(false);
        }
        self.memory.forget();
        let made = std::mem::replace(&mut self.made, RowStore::new(&self.types));
        let working = CommonRows::known(made, &self.inputs.memory)?;
        let mut inputs = self.inputs.clone();
        inputs.common.insert(self.number, (working, self.types.clone()));
        let builder = Builder { query: &self.query, inputs: &inputs, eval: cx.eval };
        self.running = Some(Box::new(Append::new(vec![builder.select()?], self.types.clone())));
        Ok(true)
    }

    /// The rows of a batch that were not there before.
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
        let held = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(held);
            let Some(running) = &mut self.running else {
                if self.begin(cx)? {
                    continue;
                }
                return Ok(Progress::Yield);
            };
            match cx.within(&mut self.memory, |cx| running.step(cx))? {
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done if self.made.len() == 0 => return Ok(Progress::Done),
                Progress::Done => self.running = None,
                Progress::Batch(batch) => {
                    let batch = self.new_rows(batch);
                    self.made.push(&batch);
                    let seen = self.seen.as_ref().map_or(0, KeyTable::size_bytes);
                    cx.memory.resize(&mut self.held, self.made.size_bytes() + seen)?;
                    if batch.rows() > 0 {
                        return Ok(Progress::Batch(batch));
                    }
                }
            }
        }
    }
}
