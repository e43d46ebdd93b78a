//! Finds the forms of a query that need a feature bit on all members. An older leader would, for one,
//! evaluate a subquery in RETURNING over the old row, or report an unknown function as a bug.

use phantom_base::Set;
use phantom_types::catalog::{self, Signature};
use phantom_types::{Addition, Datum, TypeId};

use super::{Command, Expr, ExprKind, JoinKind, JoinTree, Pure, PureOp, Query, Rows};
use crate::window_functions::WINDOW_FUNCTIONS;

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

    /// Whether a leader needs release level 1 to run it. The gateway can run it in any cluster.
    pub fn needs_current_leader(&self) -> bool {
        self.has_event_checks()
            || self.merge_join().is_some()
            || self.ignores_children()
            || !self.triggers.is_empty()
            || self.locks_partitions()
    }

    /// The feature bits of the additions whose types, functions, aggregates and window functions it uses.
    pub fn additions(&self) -> u64 {
        let mut bits = self.windows.iter().fold(0, |bits, it| bits | it.frame.additions());
        for aggregate in self.grouping.iter().flat_map(|it| &it.aggregates) {
            bits |= of_function(aggregate.procedure);
        }
        for call in self.windows.iter().flat_map(|it| &it.calls) {
            bits |= of_function(call.procedure);
        }
        for derived in self.derived() {
            if let Rows::Calls { of, .. } = &derived.rows {
                bits = of.iter().fold(bits, |bits, call| bits | of_function(call.procedure));
                bits = derived.types.iter().fold(bits, |bits, ty| bits | ty.additions());
            }
        }

        for formula in self.indexes.iter().flat_map(|it| it.expressions.iter().chain(&it.condition))
        {
            bits |= formula.additions();
        }
        bits = self.triggers.iter().fold(bits, |bits, it| bits | of_routine(&it.body));
        self.for_each_expr(&mut |expr| bits |= expr.additions());
        self.for_each_query(&mut |inside| bits |= inside.additions());
        bits
    }
}

impl Expr {
    /// The feature bits of the additions that it uses outside its subqueries.
    pub fn additions(&self) -> u64 {
        let mut bits = 0;
        self.any(&mut |expr| {
            bits |= expr.own_additions();
            false
        });
        bits
    }

    /// Whether it reads `IS_UPDATED`.
    pub fn reads_is_updated(&self) -> bool {
        self.any(&mut |it| matches!(it.kind, ExprKind::Column { attnum: super::IS_UPDATED, .. }))
    }

    /// Whether it is the condition of TABLESAMPLE REPEATABLE on a table without a primary key.
    pub fn is_sample_by_row_key(&self) -> bool {
        let is_key = |it: &Self| matches!(it.kind, ExprKind::Column { attnum: super::ROW_KEY, .. });
        matches!(&self.kind, ExprKind::Call(catalog::IS_SAMPLED, of) if of.iter().any(is_key))
    }

    /// The feature bits that this node of an expression needs, apart from its operands.
    pub fn own_additions(&self) -> u64 {
        let of_kind = match &self.kind {
            ExprKind::Column { attnum: super::ROW_KEY, .. } => Addition::RowKeys.bit(),
            ExprKind::Column { attnum: super::IS_UPDATED, .. } => Addition::Level(1).bit(),
            _ if self.is_sample_by_row_key() => Addition::Level(1).bit(),
            ExprKind::Const(value) if is_path_with_datetime(value) => Addition::Level(1).bit(),
            ExprKind::Pure(pure, _) => of_routine(pure),
            ExprKind::Call(oid, _)
            | ExprKind::Distinct(oid, ..)
            | ExprKind::NullIf(oid, ..)
            | ExprKind::In { equal: oid, .. }
            | ExprKind::AnyOf { procedure: oid, .. } => of_function(*oid),
            _ => 0,
        };
        of_kind | self.ty.additions()
    }
}

/// Whether a value is, or contains, a `jsonpath` that may call `datetime()`. An older node cannot decode it.
fn is_path_with_datetime(value: &Datum) -> bool {
    match value {
        Datum::Packed(TypeId::JSONPATH, text) => {
            String::from_utf8_lossy(text).contains(".datetime(")
        }
        Datum::Array(all) if all.elements().ty() == TypeId::JSONPATH => {
            (0..all.len()).any(|at| is_path_with_datetime(&all.elements().datum(at)))
        }
        _ => false,
    }
}

/// The feature bits of a built-in function, aggregate or window function.
fn of_function(oid: u32) -> u64 {
    catalog::signature(oid)
        .or_else(|| phantom_agg::aggregate(oid).map(|row| &row.signature))
        .or_else(|| WINDOW_FUNCTIONS.iter().map(|row| &row.signature).find(|it| it.oid == oid))
        .map_or(0, Signature::additions)
}

/// The feature bits of a routine whose body travels with the query.
fn of_routine(pure: &Pure) -> u64 {
    let values = pure.code.iter().flat_map(|op| match op {
        PureOp::Set { value, .. }
        | PureOp::Branch { condition: value, .. }
        | PureOp::Return(value) => std::slice::from_ref(value),
        PureOp::Raise(_, texts) => texts.as_slice(),
        PureOp::Element { .. } | PureOp::Try { .. } | PureOp::EndTry | PureOp::Reraise(_) => &[],
    });
    let own = Addition::Routines.bit() | of_function(pure.routine);
    values.fold(own, |bits, value| bits | value.additions())
}

/// Whether an outer join has a subquery that its right side's scans cannot run.
fn has_subquery_on_pairs(tree: &JoinTree) -> bool {
    let mut pending = vec![tree];
    while let Some(tree) = pending.pop() {
        let JoinTree::Join { kind, left, right, on } = tree else { continue };
        let mut nested = on.iter().flat_map(Expr::conjuncts).filter(|it| it.has_subquery());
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

fn reads_any(expr: &Expr, relations: &Set<u16>) -> bool {
    expr.any(&mut |it| matches!(it.kind, ExprKind::Column { relation, .. } if relations.contains(&relation)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The OIDs of a release's functions, aggregates and window functions.
    macro_rules! released {
        ($name:literal) => {
            concat!(
                include_str!(concat!("../../../../tests/upgrade/", $name, "/procedures.txt")),
                include_str!(concat!("../../../../tests/upgrade/", $name, "/aggregates.txt")),
            )
        };
    }

    /// Checks that exactly the functions of a release need none of the feature bits that it lacks.
    fn check(released: &str, lacked_bits: u64) {
        let released: Set<u32> =
            released.split_whitespace().map(|oid| oid.parse().unwrap()).collect();
        let allowed: Set<u32> = catalog::signatures()
            .map(|it| it.oid)
            .chain(phantom_agg::AGGREGATES.iter().map(|it| it.oid))
            .chain(WINDOW_FUNCTIONS.iter().map(|it| it.oid))
            .filter(|oid| of_function(*oid) & lacked_bits == 0)
            .collect();
        assert_eq!(&allowed - &released, Set::new(), "these functions need a `since`");
        assert_eq!(
            &released - &allowed,
            Set::new(),
            "these released functions are gone or refused"
        );
    }

    #[test]
    fn every_function_that_a_release_lacks_needs_a_later_feature() {
        check(released!("487e69d7"), u64::MAX);
        check(released!("50ec0068"), phantom_base::release::ReleaseLevel::MAX.bits());
    }
}
