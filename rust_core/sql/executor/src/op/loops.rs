//! Runs the loops of a kept plan in one step, row by row.

use phantom_base::sync::{Arc, AtomicU32, Ordering};
use phantom_base::{Error, Result};
use phantom_ir::bound::{Expr, IndexFormulas, JoinKind};
use phantom_ir::program::Source;
use phantom_ir::scalar::{Columns, NoColumns, Scope};
use phantom_optimizer::plan::kept::{GenericPlan, Loop};
use phantom_types::codec::row::Row;
use phantom_types::{Batch, Datum, EvalContext};

use super::Cursor;
use crate::operator::{Operator, Progress, RewoundSource, StepContext};
use crate::storage::{ScannedRow, Storage};

/// The rows for which its batch has room at first.
const FIRST_ROWS: usize = 8;

/// The operator of a `GenericPlan`. It returns at most one batch, and fails beyond its budget.
pub(crate) struct Loops {
    plan: Arc<GenericPlan>,
    has_run: bool,
    formulas: Arc<[IndexFormulas]>,
    /// The parameters, followed by the slots.
    values: Vec<Datum>,
    /// The positions of the returned values.
    output: std::ops::Range<usize>,
    result: Batch,
    /// The number of rows after which it stops.
    wanted: usize,
    /// The budget that all loops of the statement share.
    reads_left: Arc<AtomicU32>,
}

impl Loops {
    pub fn new(
        plan: Arc<GenericPlan>,
        parameters: &[Datum],
        formulas: Arc<[IndexFormulas]>,
        wanted: usize,
        reads_left: Arc<AtomicU32>,
    ) -> Self {
        let mut values = Vec::with_capacity(plan.width);
        values.extend_from_slice(parameters);
        values.resize(plan.width, Datum::Null);
        let types = plan.shape.types();
        Self {
            output: parameters.len()..parameters.len() + types.len(),
            result: Batch::default(),
            plan,
            has_run: false,
            formulas,
            values,
            wanted,
            reads_left,
        }
    }

    fn has_enough(&self) -> bool {
        self.result.rows() >= self.wanted
    }

    /// Runs loops for the current row of those around them.
    fn run(&mut self, loops: &[Loop], cx: &mut StepContext<'_>) -> Result<()> {
        let Some((current, inner)) = loops.split_first() else {
            let row = &self.values[self.output.clone()];
            cx.eval.meter.grow(row.iter().map(Datum::heap_bytes).sum())?;
            self.result.push_row(row);
            return Ok(());
        };

        let mut cursor =
            Cursor::new(current.ranges(Scope::new(&self.values, cx.eval), &self.formulas)?);
        let mut has_match = false;
        while !self.has_enough() && self.next_match(current, &mut cursor, cx)? {
            has_match = true;
            match current.kind {
                JoinKind::Anti => break,
                JoinKind::Semi => return self.descend(current, inner, cx),
                _ => self.descend(current, inner, cx)?,
            }
        }
        if has_match || !matches!(current.kind, JoinKind::Left | JoinKind::Anti) {
            return Ok(());
        }

        for (_, slot) in &current.loads {
            self.values[*slot] = Datum::Null;
        }
        self.descend(current, inner, cx)
    }

    fn descend(&mut self, current: &Loop, inner: &[Loop], cx: &mut StepContext<'_>) -> Result<()> {
        if self.passes(&current.filters, &NoColumns, cx.eval)? {
            self.run(inner, cx)
        } else {
            Ok(())
        }
    }

    /// Fills a loop's slots from its next matching row, and returns whether there is one.
    fn next_match(
        &mut self,
        current: &Loop,
        cursor: &mut Cursor,
        cx: &mut StepContext<'_>,
    ) -> Result<bool> {
        let StepContext { storage, eval, .. } = *cx;
        while !cursor.is_done() {
            let left = self.reads_left.load(Ordering::Relaxed).checked_sub(1);
            let left = left.ok_or_else(|| Error::internal("a kept plan has spent its budget"))?;
            self.reads_left.store(left, Ordering::Relaxed);
            let mut is_match = None;
            cursor.read(cx, |found| {
                is_match = Some(if current.only_counts() {
                    Ok(true)
                } else if current.keys.is_index() {
                    self.look_up(current, found.bytes, storage, eval)
                } else {
                    self.load(current, found, eval)
                });
                false
            })?;
            cx.rows_read += u64::from(is_match.is_some());
            if is_match.transpose()? == Some(true) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Like `load`, for the row of an index entry.
    fn look_up(
        &mut self,
        current: &Loop,
        key: &[u8],
        storage: &dyn Storage,
        eval: &EvalContext,
    ) -> Result<bool> {
        let mut is_match = None;
        storage.visit(&current.table, key, &mut |row| {
            is_match = Some(self.load(current, row, eval));
        })?;
        is_match.ok_or_else(|| Error::internal("an index entry has no row"))?
    }

    /// Fills a loop's slots from a row, if that matches.
    fn load(
        &mut self,
        current: &Loop,
        stored: &ScannedRow<'_>,
        eval: &EvalContext,
    ) -> Result<bool> {
        let row = EncodedRow {
            row: current.layout.open(stored.bytes)?,
            defaults: current.layout.defaults(),
        };
        if !current.keys.is_exact() && !self.passes(&current.conditions, &row, eval)? {
            return Ok(false);
        }
        for (source, slot) in &current.loads {
            self.values[*slot] = match *source {
                Source::Column(relation, attnum) => row.column(relation, attnum)?,
                Source::Key(_) => Datum::Bytes(stored.key.into()),
                _ => Datum::Int8(stored.version.0.cast_signed()),
            };
        }
        Ok(true)
    }

    fn passes(&self, conditions: &[Expr], row: &impl Columns, eval: &EvalContext) -> Result<bool> {
        let scope = Scope::new(&self.values, eval);
        for condition in conditions {
            if !scope.is_true(condition, row)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl RewoundSource for Loops {
    fn bind(&mut self, parameters: &[Datum], reads_max: u32) {
        self.values[..self.output.start].clone_from_slice(parameters);
        self.reads_left.store(reads_max, Ordering::Relaxed);
    }
}

impl Operator for Loops {
    fn rewind(&mut self) -> Option<&mut dyn RewoundSource> {
        self.has_run = false;
        self.values.fill(Datum::Null);
        Some(self)
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.has_run {
            return Ok(Progress::Done);
        }
        let plan = Arc::clone(&self.plan);
        self.result = Batch::with_capacity(plan.shape.types(), self.wanted.min(FIRST_ROWS));
        for index_loop in plan.loops.iter().filter(|candidate| candidate.keys.is_index()) {
            if !cx.storage.is_as_new_as(&index_loop.table)? {
                return Err(Error::internal("a snapshot may lack the index of a kept plan"));
            }
        }
        self.run(&plan.loops, cx)?;
        // This is set only after the loops have succeeded: a failure may be deferred, and the next reader of
        // a WITH query must meet it too.
        self.has_run = true;
        let found = std::mem::take(&mut self.result);
        Ok(if found.rows() == 0 { Progress::Done } else { Progress::Batch(found) })
    }
}

/// A stored row, whose columns are decoded when they are read.
struct EncodedRow<'a> {
    row: Row<'a>,
    defaults: &'a [Datum],
}

impl Columns for EncodedRow<'_> {
    fn column(&self, _: u16, attnum: u16) -> Result<Datum> {
        let at = usize::from(attnum) - 1;
        Ok(self.row.column(at)?.unwrap_or_else(|| self.defaults[at].clone()))
    }
}
