//! Evaluates an expression's subquery for each input row, and adds the result as a column.
//!
//! Results are memoised by the values of the outer references, up to `MEMO_BYTES`, so an
//! uncorrelated subquery runs once. Operators are rebuilt for each run, because those values
//! determine the keys to scan. See `invariant` for what the runs share.
//!
//! An error is stored with the row in a separate column, and raised only if an expression reads the
//! value. A CASE branch that is not taken never raises it.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{Query, SubqueryKind};
use phantom_ir::key_table::{KeyTable, row_key};
use phantom_ir::program::{Program, defer};
use phantom_types::{Batch, Column, Datum, TypeId};

use super::{Invariants, QueryLocation};
use crate::build::{Builder, Inputs};
use crate::memory::{Memory, Reservation};
use crate::operator::{Operator, Progress, StepContext};

/// The size at which the memoised results are all dropped.
const MEMO_BYTES: usize = 1 << 20;

/// The configuration of a `SubqueryColumn`.
pub(crate) struct SubqueryParts {
    pub input: Box<dyn Operator>,
    /// See `Subquery::number`.
    pub number: u16,
    pub kind: SubqueryKind,
    /// The type of the value.
    pub ty: TypeId,
    /// The query. Its last parameters are its outer references.
    pub query: Query,
    pub inputs: Inputs,
    /// The values of the outer references, over the rows of `input`.
    pub outer: Vec<Program>,
}

/// Appends two columns to its input: the subquery's value, and the number of its error.
pub(crate) struct SubqueryColumn {
    parts: SubqueryParts,
    /// Whether the subquery is volatile or may read a changing setting, so that its results cannot be memoised.
    is_volatile: bool,
    pending: Option<PendingBatch>,
    run: Option<Run>,
    /// The account of the inner operators, which are rebuilt for each run.
    memory: Memory,
    memo_keys: KeyTable,
    /// The memoised results, each with its outer values, because values with equal keys may still differ, as
    /// 1.0 and 1.00 do.
    answers: Vec<(Vec<Datum>, Answer)>,
    answer_bytes: usize,
    /// The size of its errors, which are kept until the statement ends.
    failure_bytes: usize,
    reservation: Reservation,
    _invariants: Option<Arc<Invariants>>,
}

/// The result of one run: a value, or the number of an error.
type Answer = std::result::Result<Datum, i32>;

/// The input batch whose values are being computed, one row at a time.
struct PendingBatch {
    batch: Batch,
    outer: Arc<[Column]>,
    values: Column,
    errors: Column,
}

/// The run for the current row.
struct Run {
    operator: Box<dyn Operator>,
    /// For a scalar subquery, its value so far. For ANY and ALL, set once a comparison was NULL.
    found: Option<Datum>,
}

impl SubqueryColumn {
    /// Creates the operator.
    pub fn new(mut parts: SubqueryParts) -> Self {
        let is_correlated = !parts.outer.is_empty();
        Self {
            _invariants: is_correlated.then(|| Invariants::open(&mut parts.inputs)).flatten(),
            // An uncorrelated subquery has one value for the whole statement.
            is_volatile: is_correlated
                && (parts.query.is_volatile()
                    || parts.inputs.follows_settings() && parts.query.has_call()),
            pending: None,
            run: None,
            memory: Memory::new(&parts.inputs.memory),
            memo_keys: KeyTable::default(),
            answers: Vec::new(),
            answer_bytes: 0,
            failure_bytes: 0,
            reservation: Reservation::new("Subquery"),
            parts,
        }
    }

    fn begin(&mut self, batch: Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let mut outer = Vec::with_capacity(self.parts.outer.len());
        for program in &mut self.parts.outer {
            outer.push(program.run(batch.columns(), batch.selection(), cx.eval)?);
        }
        let values = Column::with_capacity(self.parts.ty, batch.rows());
        let errors = Column::with_capacity(TypeId::INT4, batch.rows());
        self.pending = Some(PendingBatch { batch, outer: outer.into(), values, errors });
        self.reserve(cx)
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let pending = self.pending.as_ref().map_or(0, |pending| {
            pending.batch.size_bytes() + pending.outer.iter().map(Column::size_bytes).sum::<usize>()
        });
        let memo_bytes = self.memo_keys.size_bytes() + self.answers.len() * size_of::<Answer>();
        cx.memory.resize(
            &mut self.reservation,
            pending + memo_bytes + self.answer_bytes + self.failure_bytes,
        )
    }

    /// Computes more values, and returns whether the batch is complete.
    fn compute_values(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let mut key = Vec::with_capacity(32);
        while let Some(pending) = &mut self.pending {
            let row = pending.values.len();
            if row == pending.batch.rows() {
                return Ok(true);
            }
            row_key(pending.outer.iter(), row, &mut key);
            let memoised = if self.run.is_some() { None } else { self.memo_keys.find(&key) };
            let outer: Vec<Datum> = pending.outer.iter().map(|column| column.datum(row)).collect();
            let memoised = memoised.and_then(|at| self.answers.get(at as usize));
            let answer = match memoised.filter(|(values, _)| *values == outer) {
                Some((_, answer)) => answer.clone(),
                None => match self.answer(row, cx)? {
                    Some(answer) => {
                        self.remember(&key, outer, &answer, cx)?;
                        answer
                    }
                    None => return Ok(false),
                },
            };
            let pending = self.pending.as_mut().expect("a subquery is pending");
            pending.values.push(answer.as_ref().unwrap_or(&Datum::Null));
            pending.errors.push(&answer.err().map_or(Datum::Null, Datum::Int4));
        }
        Ok(false)
    }

    fn remember(
        &mut self,
        key: &[u8],
        outer: Vec<Datum>,
        answer: &Answer,
        cx: &mut StepContext<'_>,
    ) -> Result<()> {
        if self.is_volatile {
            return Ok(());
        }
        if self.memo_keys.size_bytes() + self.answer_bytes > MEMO_BYTES {
            self.memo_keys = KeyTable::default();
            self.answers.clear();
            self.answer_bytes = 0;
        }
        if self.memo_keys.insert(key).1 {
            let values = outer.iter().chain(answer);
            self.answer_bytes +=
                values.map(|value| size_of::<Datum>() + value.heap_bytes()).sum::<usize>();
            self.answers.push((outer, answer.clone()));
        }
        self.reserve(cx)
    }

    /// Runs the subquery for a row; `None` if the step ends first.
    fn answer(&mut self, row: usize, cx: &mut StepContext<'_>) -> Result<Option<Answer>> {
        let metered_bytes = cx.eval.meter.held();
        let answer = self.run(row, cx);
        if matches!(answer, Ok(None)) {
            return Ok(None);
        }
        self.run = None;
        self.memory.forget();
        cx.eval.meter.settle(metered_bytes);
        Ok(Some(match answer {
            Ok(answer) => Ok(answer.expect("the answer is known")),
            Err(error) => {
                self.failure_bytes += size_of::<Error>() + error.message.len();
                let number = defer(&self.parts.inputs.failures, error)?;
                self.reserve(cx)?;
                Err(number)
            }
        }))
    }

    fn run(&mut self, row: usize, cx: &mut StepContext<'_>) -> Result<Option<Datum>> {
        if self.run.is_none() {
            if cx.take(1) == 0 {
                return Ok(None);
            }
            let pending = self.pending.as_ref().expect("a subquery is pending");
            let inputs = self.parts.inputs.with_row(&pending.outer, row);
            let builder = Builder { query: &self.parts.query, inputs: &inputs, eval: cx.eval };
            let operator = if self.parts.outer.is_empty() {
                builder.shared_rows(QueryLocation::Subquery(self.parts.number))?
            } else {
                builder.select()?
            };
            self.run = Some(Run { operator, found: None });
        }
        let run = self.run.as_mut().expect("a run is active");
        loop {
            let progress = cx.within(&mut self.memory, |cx| run.operator.step(cx))?;
            let batch = match progress {
                Progress::Batch(batch) => batch,
                Progress::Yield => return Ok(None),
                Progress::Done => return Ok(Some(run.end(self.parts.kind))),
            };
            if let Some(value) = run.take(self.parts.kind, &batch)? {
                return Ok(Some(value));
            }
        }
    }
}

impl Run {
    /// Consumes rows of the subquery, and returns its value if they decide it.
    fn take(&mut self, kind: SubqueryKind, batch: &Batch) -> Result<Option<Datum>> {
        let deciding_value = match kind {
            SubqueryKind::Exists => return Ok(Some(Datum::Bool(true))),
            SubqueryKind::Scalar | SubqueryKind::Call(_) => {
                if self.found.is_some() || batch.rows() > 1 {
                    let message = "more than one row returned by a subquery used as an expression";
                    return Err(Error::new(sqlstate::CARDINALITY_VIOLATION, message));
                }
                self.found = Some(batch.column(0).datum(0));
                return Ok(None);
            }
            SubqueryKind::Any => true,
            SubqueryKind::All => false,
        };
        for row in 0..batch.rows() {
            match batch.column(0).datum(row).as_bool() {
                Some(value) if value == deciding_value => {
                    return Ok(Some(Datum::Bool(deciding_value)));
                }
                Some(_) => {}
                None => self.found = Some(Datum::Null),
            }
        }
        Ok(None)
    }

    /// The value of a subquery that has ended without a deciding row.
    fn end(&mut self, kind: SubqueryKind) -> Datum {
        let otherwise = match kind {
            SubqueryKind::Scalar | SubqueryKind::Call(_) => Datum::Null,
            SubqueryKind::Exists | SubqueryKind::Any => Datum::Bool(false),
            SubqueryKind::All => Datum::Bool(true),
        };
        self.found.take().unwrap_or(otherwise)
    }
}

impl Operator for SubqueryColumn {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            if self.pending.is_none() {
                match self.parts.input.step(cx)? {
                    Progress::Batch(batch) => self.begin(batch, cx)?,
                    other => return Ok(other),
                }
            }
            if !self.compute_values(cx)? {
                return Ok(Progress::Yield);
            }
            if let Some(PendingBatch { batch, values, errors, .. }) = self.pending.take() {
                let rows = batch.rows();
                let mut columns = batch.into_columns();
                columns.extend([values, errors]);
                return Ok(Progress::Batch(Batch::new(columns, rows)));
            }
        }
    }
}
