//! Plans the scan of one table.

use phantom_base::sync::Arc;
use phantom_ir::bound::{Branching, Expr, ExprKind, ROW_KEY, SubqueryKind};
use phantom_types::Datum;

use super::RuntimeFilter;
use crate::estimate::{Estimate, Estimator};
use crate::path::tids::named_tids;
use crate::path::{Access, Finder, Nearest, Ranges, RowGoal};

/// Rows of a table under conditions on it alone.
#[derive(Debug)]
pub struct ScanPlan<'q> {
    /// The scan's relation number in the statement.
    pub relation: u16,
    /// The conditions that the scan checks, in evaluation order.
    pub conditions: Vec<&'q Expr>,
    /// Conditions of the filter above it that name keys by the values of subqueries. If there are
    /// any, the paths are chosen again once those values are known.
    pub late: Vec<&'q Expr>,
    /// The rows that are needed first, unless all are.
    pub wanted: Option<RowGoal<'q>>,
    /// How the rows are found.
    pub access: Access,
    /// The search that replaces the access paths.
    pub nearest: Option<Nearest<'q>>,
    /// The feeds of the joins above.
    pub feeds: Vec<Arc<RuntimeFilter>>,
}

impl<'q> ScanPlan<'q> {
    /// Chooses the paths. `above` are the conditions that a filter checks.
    pub fn new(
        relation: u16,
        (mut conditions, above): (Vec<&'q Expr>, &[&'q Expr]),
        wanted: Option<RowGoal<'q>>,
        estimator: &Estimator<'_>,
    ) -> Self {
        let table =
            estimator.tables.get(usize::from(relation)).expect("the relations were checked");
        if let Some((at, key)) = conditions
            .iter()
            .enumerate()
            .find_map(|(at, condition)| Some((at, row_key(condition, estimator)?)))
        {
            // A scan's conditions read only columns, and the path alone decides this one.
            conditions.remove(at);
            let (access, late) = (Access::only(Ranges::of_keys(table, vec![key])), Vec::new());
            return Self {
                relation,
                conditions,
                late,
                wanted,
                access,
                nearest: None,
                feeds: Vec::new(),
            };
        }
        let finder = Finder { table, relation, conditions: &conditions, estimator };
        let nearest = wanted.as_ref().and_then(|goal| Nearest::of(&finder, goal));
        let mut late: Vec<&Expr> =
            above.iter().copied().filter(|condition| is_late(condition, estimator)).collect();
        late.retain(|_| nearest.is_none());
        let all = [conditions.as_slice(), &late].concat();
        let finder = Finder { table, relation, conditions: &all, estimator };
        let (access, needs_late) = finder.choose(wanted.as_ref(), nearest.is_some());
        late.retain(|_| needs_late);
        let has_better =
            access.first().is_by_key() || access.paths.iter().any(|path| path.presorted > 0);
        let nearest = nearest.filter(|_| !has_better);
        Self { relation, conditions, late, wanted, access, nearest, feeds: Vec::new() }
    }

    /// The estimated rows that it returns.
    pub fn rows(&self, estimator: &Estimator<'_>) -> Option<Estimate> {
        let rows = estimator.scan(self.relation, &self.conditions)?;
        // Only the paths know how few rows a list of row values or a subquery names.
        let most = self.access.rows;
        Some(if most < rows.rows / 2.0 { Estimate { rows: most, is_guess: true } } else { rows })
    }

    /// The same scan, for a consumer that needs these rows first.
    #[must_use]
    pub fn wanting(&self, wanted: RowGoal<'q>, estimator: &Estimator<'_>) -> Self {
        Self::new(self.relation, (self.conditions.clone(), &self.late), Some(wanted), estimator)
    }
}

/// The key that a condition on `ROW_KEY` names.
fn row_key(condition: &Expr, estimator: &Estimator<'_>) -> Option<Vec<u8>> {
    let ExprKind::Call(_, sides) = &condition.kind else { return None };
    let [Expr { kind: ExprKind::Column { attnum: ROW_KEY, .. }, .. }, value] = sides.as_slice()
    else {
        return None;
    };
    if let Datum::Bytes(key) = estimator.compiler.constant(value)? {
        Some(key.to_vec())
    } else {
        None
    }
}

/// Whether all subqueries of a condition have one value for the whole scan.
fn is_late(condition: &Expr, estimator: &Estimator<'_>) -> bool {
    if let Some(values) = named_tids(condition) {
        return values.iter().all(|value| is_late(value, estimator));
    }
    let has_effects = |operand: &Expr| {
        operand.any(&mut |node| match &node.kind {
            ExprKind::Subquery(subquery) => {
                let query = &subquery.nested.query;
                query.is_volatile() || estimator.has_effects_in_with && query.reads_cte()
            }
            _ => false,
        })
    };
    !condition.any(&mut |expr| match &expr.kind {
        // Only the filter has the key of the row.
        ExprKind::Column { attnum: ROW_KEY, .. } => true,
        ExprKind::Subquery(subquery) => {
            let is_repeated =
                expr.is_volatile() || !subquery.nested.outer.is_empty() && expr.has_volatile_call();
            !matches!(subquery.kind, SubqueryKind::Scalar | SubqueryKind::Call(_))
                || expr.reads_columns()
                || is_repeated
        }
        // The guard of a call, or of a subquery with effects, may read the row.
        _ if expr.branching() == Branching::None => false,
        _ => expr.has_call() || expr.operands().into_iter().skip(1).any(has_effects),
    })
}
