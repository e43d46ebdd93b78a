//! Finds the forms of a query that need a feature bit on all members. An older leader would, for one,
//! evaluate a subquery in RETURNING over the old row, or report an unknown function as a bug.

use phantom_base::Set;
use phantom_types::{Addition, TypeId, catalog};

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

    /// Whether it has a function, an aggregate or a type that came with the feature bit `KEY_CASTS`.
    pub fn has_migration_sql(&self) -> bool {
        let mut aggregates = self.grouping.iter().flat_map(|it| &it.aggregates);
        let mut window_calls = self.windows.iter().flat_map(|it| &it.calls);
        let mut formulas =
            self.indexes.iter().flat_map(|it| it.expressions.iter().chain(&it.condition));
        let mut found = aggregates.any(|it| came_with_key_casts(it.procedure))
            || window_calls.any(|it| came_with_key_casts(it.procedure))
            || formulas.any(needs_key_casts);
        self.for_each_expr(&mut |expr| found = found || needs_key_casts(expr));
        self.for_each_query(&mut |inside| found = found || inside.has_migration_sql());
        found
    }
}

impl Query {
    /// The feature bits of the additions whose types and functions it uses.
    pub fn additions(&self) -> u64 {
        let formulas =
            self.indexes.iter().flat_map(|it| it.expressions.iter().chain(&it.condition));
        let mut bits = formulas.fold(0, |bits, formula| bits | additions(formula));
        for derived in self.derived() {
            if let super::Rows::Calls { of, .. } = &derived.rows {
                bits = of
                    .iter()
                    .filter_map(|it| catalog::addition_of(it.procedure))
                    .fold(bits, |bits, it| bits | it.bit());
            }
        }
        self.for_each_expr(&mut |expr| bits |= additions(expr));
        self.for_each_query(&mut |inside| bits |= inside.additions());
        bits
    }
}

fn additions(expr: &Expr) -> u64 {
    let mut bits = 0;
    expr.any(&mut |it| {
        bits |= it.ty.addition().map_or(0, Addition::bit);
        bits |= if it.ty.has_rows() { Addition::UserTypes.bit() } else { 0 };
        if matches!(it.kind, ExprKind::Column { attnum: super::ROW_KEY, .. }) {
            bits |= Addition::RowKeys.bit();
        }
        if matches!(it.kind, ExprKind::Pure(..)) {
            bits |= Addition::Routines.bit();
        }
        if let ExprKind::Call(procedure, _) | ExprKind::AnyOf { procedure, .. } = it.kind {
            bits |= catalog::addition_of(procedure).map_or(0, Addition::bit);
        }
        false
    });
    bits
}

fn needs_key_casts(expr: &Expr) -> bool {
    expr.any(&mut |it| {
        it.ty.element().unwrap_or(it.ty) == TypeId::REGPROCEDURE
            || matches!(it.kind, ExprKind::Call(oid, _) if came_with_key_casts(oid))
    })
}

/// Whether releases without `KEY_CASTS` lack the function or aggregate with this OID.
fn came_with_key_casts(oid: u32) -> bool {
    let is_of_postgresql =
        matches!(oid, 438 | 440 | 1573 | 2098 | 2504 | 2649 | 2818..=2829 | 3479 | 4350 | 4351);
    is_of_postgresql || matches!(oid, 9207 | 9208 | 9604 | 9720..=9724)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_function_that_the_last_release_lacks_needs_a_feature() {
        let released: Set<u32> = include_str!("../../../../tests/upgrade/487e69d7/procedures.txt")
            .split_whitespace()
            .map(|oid| oid.parse().unwrap())
            .collect();
        let scalars = catalog::PROCEDURES.iter().map(|it| (it.oid, [it.args, &[it.ret]].concat()));
        let sets = catalog::SET_PROCEDURES.iter().map(|it| (it.oid, it.args.to_vec()));
        let unguarded: Vec<u32> = scalars
            .chain(sets)
            .filter(|(_, types)| !types.iter().any(|ty| ty.addition().is_some() || ty.has_rows()))
            .map(|(oid, _)| oid)
            .filter(|oid| !released.contains(oid) && !came_with_key_casts(*oid))
            .filter(|oid| catalog::addition_of(*oid).is_none())
            .collect();
        assert_eq!(unguarded, [0; 0]);
    }
}
