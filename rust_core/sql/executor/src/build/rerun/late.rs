//! A scan whose keys come from subqueries, as in `id = (SELECT ..)`.
//!
//! The subqueries run once, before the paths are chosen. Their values then follow each row as
//! columns, so that the filter above does not run them again. A subquery that has failed names no
//! keys, and only a row that reads its value raises the error.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_ir::bound::{Expr, ExprKind, SortKey};
use phantom_ir::program::{Shape, Source};
use phantom_optimizer::path::{Finder, RowGoal};
use phantom_optimizer::plan::{RuntimeFilter, ScanPlan};
use phantom_types::{Batch, Column, Datum, EvalContext};

use crate::build::Inputs;
use crate::build::scan::{first_rows_of, open};
use crate::op::ScanParts;
use crate::operator::{KeyUse, Operator, Progress, StepContext};

/// The operator that runs the subqueries, and then the scan.
pub(crate) struct LateScan {
    /// Yields one row with their values and errors, in `shape`.
    subqueries: Box<dyn Operator>,
    shape: Shape,
    values: Vec<Datum>,
    parts: Option<ScanParts>,
    scan: Option<Box<dyn Operator>>,
    /// The plan of the scan, which this operator outlives.
    relation: u16,
    conditions: Vec<Expr>,
    order: Vec<(Expr, SortKey)>,
    wanted: Option<RowGoal<'static>>,
    feeds: Vec<Arc<RuntimeFilter>>,
    inputs: Inputs,
}

impl LateScan {
    /// Creates the operator.
    pub fn new(
        plan: &ScanPlan<'_>,
        parts: ScanParts,
        (subqueries, shape): (Box<dyn Operator>, Shape),
        inputs: Inputs,
    ) -> Self {
        let order = plan.wanted.iter().flat_map(|wanted| &wanted.order);
        let unordered = |goal: &RowGoal<'_>| RowGoal {
            presorted: goal.presorted.clone(),
            ..RowGoal::new(Vec::new(), goal.rows)
        };
        Self {
            subqueries,
            shape,
            values: Vec::new(),
            parts: Some(parts),
            scan: None,
            relation: plan.relation,
            conditions: plan.conditions.iter().chain(&plan.late).copied().cloned().collect(),
            order: order.map(|(expr, key)| ((*expr).clone(), *key)).collect(),
            wanted: plan.wanted.as_ref().map(unordered),
            feeds: plan.feeds.clone(),
            inputs,
        }
    }

    /// Replaces the subqueries that have not failed by their values.
    fn substitute(&self, expr: &mut Expr) {
        let ExprKind::Subquery(subquery) = &expr.kind else {
            return expr.for_each_operand_mut(&mut |operand| self.substitute(operand));
        };
        let value = |source| self.values.get(self.shape.find(source).ok()?.0);
        if let (Some(value), Some(Datum::Null)) =
            (value(Source::Subquery(subquery.number)), value(Source::Failure(subquery.number)))
        {
            expr.kind = ExprKind::Const(value.clone());
        }
    }

    fn open(&mut self, eval: &EvalContext) {
        let mut conditions = std::mem::take(&mut self.conditions);
        for condition in &mut conditions {
            self.substitute(condition);
        }
        let conditions: Vec<&Expr> =
            conditions.iter().filter(|condition| !condition.has_subquery()).collect();
        let order = self.order.iter().map(|(expr, key)| (expr, *key)).collect();
        let wanted = self.wanted.clone().map(|wanted| RowGoal { order, ..wanted });
        let parts = self.parts.take().expect("the scan is opened once");
        let (table, estimator) = (&parts.table, &self.inputs.estimator(eval));
        let finder = Finder { table, relation: self.relation, conditions: &conditions, estimator };
        let (access, _) = finder.choose(wanted.as_ref(), false);
        self.scan = Some(open(parts, access, first_rows_of(wanted.as_ref()), &self.feeds));
    }
}

impl Operator for LateScan {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.scan.is_none() {
            let row = match self.subqueries.step(cx)? {
                Progress::Batch(row) => row,
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => {
                    return Err(Error::internal("subqueries produced no row"));
                }
            };
            self.values = row.columns().iter().map(|column| column.datum(0)).collect();
            self.open(cx.eval);
        }
        let batch = match self.scan.as_mut().expect("the scan is open").step(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };
        let rows = batch.rows();
        let mut columns = batch.into_columns();
        let values = self.shape.types().iter().zip(&self.values);
        columns.extend(values.map(|(ty, value)| Column::constant(*ty, value, rows)));
        Ok(Progress::Batch(Batch::new(columns, rows)))
    }

    fn removed(&self) -> u64 {
        self.scan.as_ref().map_or(0, |scan| scan.removed())
    }

    fn key_use(&self) -> KeyUse {
        self.scan.as_ref().map_or_default(|scan| scan.key_use())
    }
}
