//! The sorted input of a window, read one partition at a time.

use std::collections::VecDeque;

use phantom_base::Result;
use phantom_ir::bound::SortKey;
use phantom_ir::program::Program;
use phantom_types::{Batch, Column, Nulls, TypeId, Values};

use crate::op::Sort;
use crate::operator::{Operator, Progress, StepContext};
use crate::row_store::first_of_runs;
use crate::spill::Spool;

/// Appends the values of expressions to the columns of its input.
pub(super) struct WithOperands {
    pub input: Box<dyn Operator>,
    pub programs: Vec<Program>,
}

impl Operator for WithOperands {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let batch = match self.input.step(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };
        let run = |program: &mut Program| program.run(batch.columns(), batch.selection(), cx.eval);
        let operands = self.programs.iter_mut().map(run).collect::<Result<Vec<_>>>()?;
        let rows = batch.rows();
        Ok(Progress::Batch(Batch::new(
            batch.into_columns().into_iter().chain(operands).collect(),
            rows,
        )))
    }
}

/// The rows so far, and the bounds of their partitions and peer groups.
pub(super) struct SortedInput {
    /// `None` once it has ended.
    input: Option<Box<dyn Operator>>,
    partition: Vec<SortKey>,
    pub order: Vec<SortKey>,
    /// The input's columns, followed by the number of each row's peer group.
    pub rows: Spool,
    last_row: Option<Vec<Column>>,
    last_group: i64,
    /// The end positions of the complete partitions that have not begun.
    pub partition_ends: VecDeque<usize>,
}

impl SortedInput {
    pub fn new(
        input: WithOperands,
        types: &[TypeId],
        partition: Vec<SortKey>,
        order: Vec<SortKey>,
    ) -> Self {
        let keys = [partition.as_slice(), &order].concat();
        let mut input: Box<dyn Operator> = Box::new(input);
        if !keys.is_empty() {
            input = Box::new(Sort::new(input, types, keys, None));
        }
        let rows = Spool::new(&[types, &[TypeId::INT8]].concat(), "WindowAgg");
        Self {
            input: Some(input),
            partition,
            order,
            rows,
            last_row: None,
            last_group: 0,
            partition_ends: VecDeque::new(),
        }
    }

    /// Reads until a partition is complete, or the input has ended. Returns false if the step's budget is spent.
    pub fn read_partition(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let metered_bytes = cx.eval.meter.held();
        while self.partition_ends.is_empty()
            && let Some(input) = &mut self.input
        {
            match input.step(cx)? {
                Progress::Batch(batch) => self.add(batch, cx)?,
                Progress::Yield => return Ok(false),
                Progress::Done => {
                    self.input = None;
                    self.partition_ends.extend(self.last_row.take().map(|_| self.rows.len()));
                }
            }
            cx.eval.meter.settle(metered_bytes);
        }
        Ok(true)
    }

    fn add(&mut self, batch: Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let count = batch.rows();
        let previous = self
            .last_row
            .replace(batch.columns().iter().map(|column| column.slice(count - 1..count)).collect());
        let starts = first_of_runs(&self.partition, previous.as_deref(), &batch)
            .zip(first_of_runs(&self.order, previous.as_deref(), &batch));
        let mut groups = Vec::with_capacity(count);
        for (position, (starts_partition, starts_group)) in (self.rows.len()..).zip(starts) {
            if starts_partition && position > 0 {
                self.partition_ends.push_back(position);
            }
            self.last_group += i64::from(starts_partition || starts_group);
            groups.push(self.last_group);
        }

        let mut columns = batch.into_columns();
        columns.push(Column::from_parts(TypeId::INT8, Values::Int8(groups), Nulls::none(count)));
        self.rows.push(&Batch::new(columns, count), cx.memory)
    }

    /// Moves a position to the start of a peer group, or to `end`. Groups are numbered from 1 on, across partitions.
    /// Returns false if the step's budget is spent.
    pub fn seek_group(
        &mut self,
        group: i64,
        position: &mut usize,
        end: usize,
        cx: &mut StepContext<'_>,
    ) -> Result<bool> {
        while *position < end {
            let (columns, rows) = self.rows.read(*position..end)?;
            let Some(Values::Int8(groups)) = columns.last().map(Column::values) else {
                unreachable!("the last column holds the group numbers");
            };
            let passed = groups[rows.clone()].iter().take_while(|number| **number < group).count();
            *position += passed;
            if passed < rows.len() {
                break;
            }
            if cx.take(passed) == 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
