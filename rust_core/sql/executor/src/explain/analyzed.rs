//! The output of EXPLAIN ANALYZE: the plan's steps with their measurements.

use phantom_base::sync::Arc;
use phantom_base::{Clock, Nanos, Result};
use phantom_catalog::Table;
use phantom_catalog::statistics::TableEstimate;
use phantom_ir::bound::{Analysis, AnalysisMode, Query};
use phantom_optimizer::plan::Role;
use phantom_types::{Batch, Column, Datum, EvalContext};

use super::{Explainer, Step, Total};
use crate::op::{Counts, Watch};
use crate::operator::{Operator, Progress, StepContext};
use crate::report::PlanReport;
use crate::storage::Exchange;

/// The tables of a statement, and their size estimates.
type KnownTables = (Arc<[Arc<Table>]>, Arc<[Option<TableEstimate>]>);

/// The state of a query that runs under EXPLAIN ANALYZE.
pub(crate) struct Analyzed {
    /// The query, with its subqueries numbered.
    pub query: Arc<Query>,
    pub counts: Counts,
    tables: Arc<[Arc<Table>]>,
    statistics: Arc<[Option<TableEstimate>]>,
    parameters: Arc<[Datum]>,
    /// Measures the root operator.
    watch: Watch,
    began_ns: Nanos,
    planned_ns: Nanos,
    /// Whether it has returned its plan.
    pub has_returned_plan: bool,
}

impl Analyzed {
    /// Starts measuring a query that is about to be planned.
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
        let (query, planned_ns, has_returned_plan) = (Arc::new(query), began_ns, false);
        Self {
            query,
            counts,
            tables,
            statistics: known,
            parameters,
            watch,
            began_ns,
            planned_ns,
            has_returned_plan,
        }
    }

    /// Records the end of planning.
    pub fn mark_planned(&mut self) {
        self.planned_ns = self.counts.now_ns();
    }

    /// Steps the query. Its rows are counted and dropped, and at its end the plan is returned.
    ///
    /// # Errors
    /// Errors from the query.
    pub fn step(&mut self, root: &mut dyn Operator, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.has_returned_plan {
            return Ok(Progress::Done);
        }

        let query = Arc::clone(&self.query);
        let analysis = query.analysis.as_ref().expect("the query has EXPLAIN ANALYZE");
        let progress = match analysis.mode {
            AnalysisMode::PlanOnly => Progress::Done,
            AnalysisMode::Run | AnalysisMode::Task => self.watch.step(root, cx)?,
        };

        // A task passes its rows on, and leaves its plan with the exchange.
        let exchange = cx.storage.exchange();
        Ok(match (progress, analysis.mode) {
            (Progress::Done, AnalysisMode::Task) => {
                let step = self.plan(analysis, &PlanReport::default(), cx.eval)?;
                let Analysis { is_json, has_times, .. } = *analysis;
                let lines =
                    if is_json { step.plan(None, has_times) } else { step.lines(has_times, None) };
                if let Some(exchange) = exchange {
                    exchange.keep_task_plan(lines);
                }
                Progress::Done
            }
            (progress, AnalysisMode::Task) => progress,
            (Progress::Batch(_) | Progress::Yield, _) => Progress::Yield,
            (Progress::Done, _) => {
                self.has_returned_plan = true;
                let unplanned = || PlanReport::unplanned(&query, &self.tables, false);
                let report = exchange.map_or_else(unplanned, Exchange::report);
                Progress::Batch(self.plan_rows(analysis, &report, cx.eval)?)
            }
        })
    }

    fn plan(&self, analysis: &Analysis, report: &PlanReport, eval: &EvalContext) -> Result<Step> {
        let explainer = Explainer {
            tables: &self.tables,
            formulas: &self.query.indexes,
            parameters: &self.parameters,
            eval,
            outer: &[],
            names: &analysis.names,
            statistics: &self.statistics,
            are_samples: false,
            has_effects_in_with: self.query.has_effects_in_with(),
            shows_rows: analysis.has_costs,
            shows_keys: analysis.has_summary,
            counts: (analysis.mode != AnalysisMode::PlanOnly).then_some(&self.counts),
            report,
        };
        explainer.statement(&self.query)
    }

    fn plan_rows(
        &self,
        analysis: &Analysis,
        report: &PlanReport,
        eval: &EvalContext,
    ) -> Result<Batch> {
        let now_ns = self.counts.now_ns();
        let step = self.plan(analysis, report, eval)?;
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
            let line = eval.format.names.with_object_names(line);
            let is_json = analysis.is_json;
            column.push(&if is_json { Datum::Json(line.into()) } else { Datum::Text(line.into()) });
        }
        Ok(Batch::new(vec![column], lines.len()))
    }
}
