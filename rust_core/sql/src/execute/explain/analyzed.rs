//! The output of EXPLAIN ANALYZE: the plan's steps with their measurements.

use phantom_base::sync::Arc;
use phantom_base::{Clock, Nanos, Result};
use phantom_types::{Batch, Column, Datum, EvalContext};

use super::{Explainer, Total};
use crate::bound::{Analysis, Query};
use crate::catalog::Table;
use crate::execute::op::{Counts, Operator, Progress, Role, StepContext, Watch};
use crate::statistics::Known;

/// The tables of a statement, and what is known of them.
type KnownTables = (Arc<[Arc<Table>]>, Arc<[Option<Known>]>);

/// A query that runs and is counted.
pub(in crate::execute) struct Analyzed {
    /// With numbers.
    pub query: Arc<Query>,
    pub counts: Counts,
    tables: Arc<[Arc<Table>]>,
    known: Arc<[Option<Known>]>,
    parameters: Arc<[Datum]>,
    /// Of all of it.
    watch: Watch,
    began_ns: Nanos,
    planned_ns: Nanos,
    is_told: bool,
}

impl Analyzed {
    /// Of a query that wants it, about to be planned.
    pub fn new(
        query: &Query,
        (tables, known): KnownTables,
        parameters: Arc<[Datum]>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let mut query = query.clone();
        query.give_numbers();
        let counts = Counts::new(clock);
        let began_ns = counts.now_ns();
        let watch = Watch::new((query.number, Role::Write), counts.clone());
        let (query, planned_ns, is_told) = (Arc::new(query), began_ns, false);
        Self { query, counts, tables, known, parameters, watch, began_ns, planned_ns, is_told }
    }

    /// Its operators are made.
    pub fn is_planned(&mut self) {
        self.planned_ns = self.counts.now_ns();
    }

    /// Has the query work on. Its rows are counted and let go; at its end there are those that tell of it.
    ///
    /// # Errors
    /// Those of the query.
    pub fn step(&mut self, root: &mut dyn Operator, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.is_told {
            return Ok(Progress::Done);
        }
        Ok(match self.watch.step(root, cx)? {
            Progress::Batch(_) | Progress::Yield => Progress::Yield,
            Progress::Done => {
                self.is_told = true;
                Progress::Batch(self.told(cx.eval)?)
            }
        })
    }

    fn told(&self, eval: &EvalContext) -> Result<Batch> {
        let now_ns = self.counts.now_ns();
        let plain = Analysis::default();
        let analysis = self.query.analysis.as_ref().unwrap_or(&plain);
        let explainer = Explainer {
            tables: &self.tables,
            formulas: &self.query.indexes,
            parameters: &self.parameters,
            eval,
            outer: &[],
            names: &analysis.names,
            known: &self.known,
            shows_rows: analysis.has_costs,
            counts: Some(&self.counts),
        };
        let step = explainer.statement(&self.query)?;
        let total = analysis.has_summary.then_some(Total {
            planning_ns: self.planned_ns - self.began_ns,
            execution_ns: now_ns - self.planned_ns,
        });
        let lines = if analysis.is_json {
            vec![step.json(analysis.has_times, total)]
        } else {
            step.lines(analysis.has_times, total)
        };
        let mut column = Column::new(analysis.ty());
        for line in &lines {
            let line = eval.format.names.named(line);
            let is_json = analysis.is_json;
            column.push(&if is_json { Datum::Json(line.into()) } else { Datum::Text(line.into()) });
        }
        Ok(Batch::new(vec![column], lines.len()))
    }
}
