//! Finds the forms of a query that need the feature bit `APPLICATION_SQL` on all members. An older
//! leader would, for one, evaluate a subquery in RETURNING over the old row.

use phantom_base::Set;

use super::{Command, Expr, ExprKind, JoinKind, JoinTree, Query};

impl Query {
    /// Whether it has a write in WITH, WITH TIES, or a subquery in RETURNING, ON CONFLICT or an outer join's ON.
    pub fn has_application_sql(&self) -> bool {
        let in_conflict = match &self.command {
            Command::Insert(insert) => insert.update.iter().any(|update| {
                let values = update.assignments.iter().map(|(_, value)| value);
                values.chain(&update.filter).any(Expr::has_subquery)
            }),
            _ => false,
        };
        let mut found = self.with_ties
            || self.has_writes_in_with()
            || in_conflict
            || self.is_write() && self.targets.iter().any(|target| target.expr.has_subquery())
            || self.from.iter().any(has_subquery_on_pairs);
        self.for_each_query(&mut |inside| found = found || inside.has_application_sql());
        found
    }
}

/// Whether an outer join has a subquery that its right side's scans cannot run.
fn has_subquery_on_pairs(tree: &JoinTree) -> bool {
    let mut pending = vec![tree];
    while let Some(tree) = pending.pop() {
        let JoinTree::Join { kind, left, right, on } = tree else { continue };
        let mut nested = on.iter().flat_map(conjuncts).filter(|it| it.has_subquery());
        let found = match kind {
            JoinKind::Full => nested.next().is_some(),
            JoinKind::Left => nested.any(|it| reads_any(it, &left.relations().0)),
            JoinKind::Inner | JoinKind::Semi | JoinKind::Anti => false,
        };
        if found {
            return true;
        }
        pending.extend([left.as_ref(), right]);
    }
    false
}

fn conjuncts(condition: &Expr) -> &[Expr] {
    match &condition.kind {
        ExprKind::And(of) => of,
        _ => std::slice::from_ref(condition),
    }
}

fn reads_any(expr: &Expr, relations: &Set<u16>) -> bool {
    expr.any(&mut |it| matches!(it.kind, ExprKind::Column { relation, .. } if relations.contains(&relation)))
}
