//! Joins each input row with the rows that set-returning functions or a LATERAL query produce for
//! it.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_functions::builtins::sets;
use phantom_functions::catalog::SetProcedure;
use phantom_ir::bound::Query;
use phantom_ir::program::{Program, Source, narrow};
use phantom_types::{BATCH_ROWS, Batch, Column, Datum, EvalContext, TypeId};

use super::Invariants;
use crate::build::{Builder, Inputs};
use crate::memory::{Memory, Reservation};
use crate::operator::{Operator, Progress, StepContext};
use crate::pause::{CallQueue, PendingCalls};
use crate::row_store::RowStore;

/// The producer of the rows for one input row.
#[expect(clippy::large_enum_variant, reason = "an operator has one, in its box")]
pub(crate) enum LateralSource {
    /// Set-returning functions, side by side. `counted` adds the column of WITH ORDINALITY.
    Calls { of: Vec<LateralCall>, counted: bool },
    /// A query whose last parameters are its outer references. The `exported` row identities follow
    /// its columns.
    Query { query: Box<Query>, inputs: Inputs, outer: Vec<Program>, exported: Vec<Source> },
}

/// A function that returns rows.
pub(crate) enum SetFunction {
    BuiltIn(&'static SetProcedure),
    /// The session's call with this number.
    Session(CallQueue, u32),
    /// See `SetCall::end_row`.
    EndRow,
}

/// A call of a function that returns rows.
pub(crate) struct LateralCall {
    pub function: SetFunction,
    /// The arguments, over the input's columns.
    pub arguments: Vec<Program>,
    pub types: Vec<TypeId>,
}

/// The configuration of a `LateralJoin`.
pub(crate) struct LateralParts {
    pub input: Box<dyn Operator>,
    pub source: LateralSource,
    /// The positions of the input's columns that the output repeats, and their types.
    pub passed: Vec<usize>,
    pub left_types: Vec<TypeId>,
    /// The column types of the produced rows.
    pub types: Vec<TypeId>,
    /// The join conditions.
    pub conditions: Vec<Program>,
    /// Whether an input row without a match is kept, padded with NULLs.
    pub keeps_unmatched: bool,
}

/// A lateral join.
pub(crate) struct LateralJoin {
    parts: LateralParts,
    left: Option<OuterBatch>,
    run: Option<Run>,
    /// The account of the inner operators, which are rebuilt for each row.
    memory: Memory,
    /// Pairs that are not returned yet.
    pairs: RowStore,
    reservation: Reservation,
    _invariants: Option<Arc<Invariants>>,
}

/// The input batch whose rows are being joined, one at a time.
struct OuterBatch {
    batch: Batch,
    /// The values that the lateral source reads, for each row.
    arguments: Arc<[Column]>,
    row: usize,
}

/// The run for the current input row.
struct Run {
    operator: Box<dyn Operator>,
    has_match: bool,
}

impl LateralParts {
    /// Whether the produced rows can be returned unchanged.
    fn is_alone(&self) -> bool {
        let is_called = matches!(self.source, LateralSource::Calls { .. });
        is_called
            && self.left_types.is_empty()
            && self.conditions.is_empty()
            && !self.keeps_unmatched
    }
}

impl LateralJoin {
    /// Creates the operator.
    pub fn new(mut parts: LateralParts, memory: Memory) -> Self {
        let types: Vec<TypeId> = parts.left_types.iter().chain(&parts.types).copied().collect();
        let invariants = match &mut parts.source {
            LateralSource::Query { inputs, .. } => Invariants::open(inputs),
            LateralSource::Calls { .. } => None,
        };
        Self {
            _invariants: invariants,
            parts,
            left: None,
            run: None,
            memory,
            pairs: RowStore::new(&types),
            reservation: Reservation::new("Lateral join"),
        }
    }

    fn begin(&mut self, batch: Batch, cx: &StepContext<'_>) -> Result<()> {
        let programs: Vec<&mut Program> = match &mut self.parts.source {
            LateralSource::Calls { of, .. } => {
                of.iter_mut().flat_map(|call| &mut call.arguments).collect()
            }
            LateralSource::Query { outer, .. } => outer.iter_mut().collect(),
        };
        let mut arguments = Vec::with_capacity(programs.len());
        for program in programs {
            arguments.push(program.run(batch.columns(), batch.selection(), cx.eval)?);
        }
        self.left = Some(OuterBatch { batch, arguments: arguments.into(), row: 0 });
        Ok(())
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let left = self.left.as_ref().map_or(0, |left| {
            left.batch.size_bytes() + left.arguments.iter().map(Column::size_bytes).sum::<usize>()
        });
        cx.memory.resize(&mut self.reservation, left + self.pairs.size_bytes())
    }

    /// Builds the operator that produces the rows for the current input row.
    fn build_run(&self, left: &OuterBatch, cx: &StepContext<'_>) -> Result<Box<dyn Operator>> {
        let mut values = left.arguments.iter().map(|column| column.datum(left.row));
        match &self.parts.source {
            LateralSource::Calls { of, counted } => {
                let mut calls = Vec::with_capacity(of.len());
                let mut pending = Vec::new();
                for call in of {
                    let values: Vec<Datum> = values.by_ref().take(call.arguments.len()).collect();
                    let rows = match &call.function {
                        SetFunction::BuiltIn(procedure)
                            if procedure.strict && values.iter().any(Datum::is_null) =>
                        {
                            None
                        }
                        SetFunction::BuiltIn(procedure) => {
                            Some((procedure.function)(&call.types, &values, cx.eval)?)
                        }
                        SetFunction::Session(queue, number) => {
                            pending.push((calls.len(), queue.post(*number, vec![values])));
                            None
                        }
                        SetFunction::EndRow => None,
                    };
                    calls.push((rows, call.types.clone()));
                }
                let reservation = Reservation::new("A function in FROM");
                let end_row =
                    of.iter().position(|call| matches!(call.function, SetFunction::EndRow));
                let counted = counted.then_some(0);
                Ok(Box::new(CallRows { calls, pending, end_row, counted, reservation }))
            }
            LateralSource::Query { query, inputs, exported, .. } => {
                let inputs = inputs.with_row(&left.arguments, left.row);
                Builder { query, inputs: &inputs, eval: cx.eval }.subquery_rows(exported)
            }
        }
    }

    /// Pairs the current input row with produced rows, and buffers the pairs that pass.
    fn pair(&mut self, produced: Batch, cx: &StepContext<'_>) -> Result<()> {
        let left = self.left.as_ref().expect("an input batch is loaded");
        let rows = produced.rows();
        let same = vec![left.row as u32; rows];
        let left_columns = self.parts.passed.iter().map(|at| left.batch.column(*at).gather(&same));
        let produced = produced.into_columns().into_iter().zip(&self.parts.types);
        let produced = produced.map(|(column, ty)| column.relabel(*ty));
        let mut pairs = Batch::new(left_columns.chain(produced).collect(), rows);
        if let Some(kept) = narrow(&mut self.parts.conditions, pairs.columns(), rows, cx.eval)? {
            pairs.select(kept);
            pairs = pairs.compact();
        }
        if pairs.rows() > 0 {
            self.pairs.push(&pairs);
            self.run.as_mut().expect("a run is active").has_match = true;
        }
        Ok(())
    }

    /// Finishes the current input row.
    fn end_row(&mut self) {
        let run = self.run.take().expect("a run is active");
        let left = self.left.as_mut().expect("an input batch is loaded");
        if self.parts.keeps_unmatched && !run.has_match {
            let same = [left.row as u32];
            let left_columns =
                self.parts.passed.iter().map(|at| left.batch.column(*at).gather(&same));
            let nulls = self.parts.types.iter().map(|ty| Column::constant(*ty, &Datum::Null, 1));
            self.pairs.push(&Batch::new(left_columns.chain(nulls).collect(), 1));
        }
        left.row += 1;
        if left.row == left.batch.rows() {
            self.left = None;
        }
    }

    /// Takes the buffered pairs.
    fn take(&mut self) -> Batch {
        let pairs = self.pairs.slice(0..self.pairs.len());
        self.pairs.retain(&[]);
        pairs
    }
}

impl Operator for LateralJoin {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            // A LIMIT above may need no further input.
            if self.pairs.len() >= BATCH_ROWS || self.left.is_none() && self.pairs.len() > 0 {
                return Ok(Progress::Batch(self.take()));
            }
            let Some(left) = &self.left else {
                cx.eval.meter.settle(metered_bytes);
                match self.parts.input.step(cx)? {
                    Progress::Batch(batch) => self.begin(batch, cx)?,
                    other => return Ok(other),
                }
                self.reserve(cx)?;
                continue;
            };
            if self.run.is_none() {
                if cx.take(1) == 0 {
                    return Ok(Progress::Yield);
                }
                let operator = self.build_run(left, cx)?;
                self.run = Some(Run { operator, has_match: false });
            }
            let run = self.run.as_mut().expect("a run is active");
            match cx.within(&mut self.memory, |cx| run.operator.step(cx))? {
                Progress::Batch(produced) if self.parts.is_alone() && self.pairs.len() == 0 => {
                    return Ok(Progress::Batch(produced));
                }
                Progress::Batch(produced) => {
                    self.pair(produced, cx)?;
                    self.reserve(cx)?;
                }
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => {
                    self.end_row();
                    self.memory.forget();
                }
            }
        }
    }
}

/// The remaining rows of one function, or `None` after its end, and its column types.
type FunctionRows = (Option<Box<dyn sets::Rows>>, Vec<TypeId>);

/// The rows of functions side by side, until all have ended.
struct CallRows {
    calls: Vec<FunctionRows>,
    /// The session's calls that have not returned, each with its position in `calls`.
    pending: Vec<(usize, PendingCalls)>,
    /// The position of `SetFunction::EndRow` in `calls`, until its row is returned.
    end_row: Option<usize>,
    /// The number of rows so far, for WITH ORDINALITY.
    counted: Option<i64>,
    reservation: Reservation,
}

impl Operator for CallRows {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        while let Some((at, pending)) = self.pending.last() {
            let Some(results) = pending.poll(cx) else { return Ok(Progress::Yield) };
            let (rows, types) = self.calls.get_mut(*at).expect("a pending call has a position");
            let mut batch = Batch::with_types(types);
            results.iter().flatten().for_each(|row| batch.push_row(row));
            *rows = Some(Box::new(ReturnedRows { batch, next: 0 }));
            self.pending.pop();
        }

        let waiting = self.calls.iter().flat_map(|(rows, _)| rows).map(|rows| rows.size_bytes());
        cx.memory.resize(&mut self.reservation, waiting.sum())?;
        let max_rows = cx.take(BATCH_ROWS);
        if max_rows == 0 {
            return Ok(Progress::Yield);
        }

        // Take the next rows of each function.
        let mut outputs = Vec::with_capacity(self.calls.len());
        for (rows, types) in &mut self.calls {
            let mut columns: Vec<Column> = types.iter().map(|ty| Column::new(*ty)).collect();
            while let Some(function_rows) = rows {
                let have = columns.first().map_or(0, Column::len);
                let more = if have < max_rows {
                    function_rows.next(max_rows - have, cx.eval)?
                } else {
                    break;
                };
                if more.is_empty() {
                    *rows = None;
                }
                for (column, more) in columns.iter_mut().zip(&more) {
                    column.append(more);
                }
            }
            outputs.push(columns);
        }
        let have_ended = outputs.iter().flatten().all(Column::is_empty);
        if let Some(mark) = self.end_row.take_if(|_| have_ended).and_then(|at| outputs.get_mut(at))
        {
            *mark = vec![Column::constant(TypeId::BOOL, &Datum::Bool(true), 1)];
        }
        let count = outputs.iter().flatten().map(Column::len).max().unwrap_or(0);
        cx.give_back(max_rows - count);
        if count == 0 {
            return Ok(Progress::Done);
        }

        // Pad the shorter results with NULL.
        let mut columns: Vec<Column> = outputs.into_iter().flatten().collect();
        for column in &mut columns {
            while column.len() < count {
                column.push_null();
            }
        }

        // Add the column of WITH ORDINALITY.
        if let Some(counted) = &mut self.counted {
            let mut numbers = Vec::with_capacity(count);
            for _ in 0..count {
                *counted += 1;
                numbers.push(Datum::Int8(*counted));
            }
            columns.push(Column::from_datums(TypeId::INT8, &numbers));
        }
        Ok(Progress::Batch(Batch::new(columns, count)))
    }
}

/// The rows that a session's call has returned.
struct ReturnedRows {
    batch: Batch,
    next: usize,
}

impl sets::Rows for ReturnedRows {
    fn next(&mut self, most: usize, _: &EvalContext) -> Result<Vec<Column>> {
        let rows = self.next..self.batch.rows().min(self.next + most);
        self.next = rows.end;
        let columns = self.batch.columns().iter().filter(|_| !rows.is_empty());
        Ok(columns.map(|column| column.slice(rows.clone())).collect())
    }

    fn size_bytes(&self) -> usize {
        self.batch.size_bytes()
    }
}
