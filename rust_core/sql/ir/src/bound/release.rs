//! Finds the release level that all members need before a query runs, as a feature word. A node of the previous
//! release would report an unknown function or type as a bug.

use phantom_functions::catalog;
use phantom_types::signature::Signature;

use super::{Expr, ExprKind, Pure, PureOp, Query, Rows};
use crate::window_functions::WINDOW_FUNCTIONS;

impl Query {
    /// The feature word that its types, functions, aggregates and window functions need.
    pub fn additions(&self) -> u64 {
        let mut bits = 0;
        for aggregate in self.grouping.iter().flat_map(|grouping| &grouping.aggregates) {
            bits |= of_function(aggregate.procedure);
        }
        for call in self.windows.iter().flat_map(|window| &window.calls) {
            bits |= of_function(call.procedure);
        }
        for derived in self.derived() {
            if let Rows::Calls { of, .. } = &derived.rows {
                bits = of.iter().fold(bits, |bits, call| bits | of_function(call.procedure));
                bits = derived.types.iter().fold(bits, |bits, ty| bits | ty.required_features());
            }
        }

        for formula in
            self.indexes.iter().flat_map(|index| index.expressions.iter().chain(&index.condition))
        {
            bits |= formula.additions();
        }
        bits = self.triggers.iter().fold(bits, |bits, trigger| bits | of_routine(&trigger.body));
        self.for_each_expr(&mut |expr| bits |= expr.additions());
        self.for_each_query(&mut |inside| bits |= inside.additions());
        bits
    }
}

impl Expr {
    /// The feature word that it needs outside its subqueries.
    pub fn additions(&self) -> u64 {
        let mut bits = 0;
        self.any(&mut |expr| {
            bits |= expr.own_additions();
            false
        });
        bits
    }

    /// The feature word that this node of an expression needs, apart from its operands.
    pub fn own_additions(&self) -> u64 {
        let of_kind = match &self.kind {
            ExprKind::Pure(pure, _) => of_routine(pure),
            ExprKind::Call(oid, _)
            | ExprKind::Distinct(oid, ..)
            | ExprKind::NullIf(oid, ..)
            | ExprKind::In { equal: oid, .. }
            | ExprKind::AnyOf { procedure: oid, .. } => of_function(*oid),
            _ => 0,
        };
        of_kind | self.ty.required_features()
    }
}

/// The feature word of a built-in function, aggregate or window function.
fn of_function(oid: u32) -> u64 {
    catalog::signature(oid)
        .or_else(|| phantom_functions::aggregates::aggregate(oid).map(|row| &row.signature))
        .or_else(|| {
            WINDOW_FUNCTIONS.iter().map(|row| &row.signature).find(|signature| signature.oid == oid)
        })
        .map_or(0, Signature::required_features)
}

/// The feature word of a routine whose body travels with the query.
fn of_routine(pure: &Pure) -> u64 {
    let values = pure.code.iter().flat_map(|op| match op {
        PureOp::Set { value, .. }
        | PureOp::Branch { condition: value, .. }
        | PureOp::Return(value) => std::slice::from_ref(value),
        PureOp::Raise(_, texts) => texts.as_slice(),
        PureOp::Element { .. } | PureOp::Try { .. } | PureOp::EndTry | PureOp::Reraise(_) => &[],
    });
    values.fold(of_function(pure.routine), |bits, value| bits | value.additions())
}

#[cfg(test)]
mod tests {
    use phantom_base::Set;

    use super::*;

    /// The OIDs of the previous release's functions, aggregates and window functions.
    const RELEASED: &str = concat!(
        include_str!("../../../../../tests/upgrade/cb9e43a2/procedures.txt"),
        include_str!("../../../../../tests/upgrade/cb9e43a2/aggregates.txt"),
    );

    #[test]
    fn exactly_the_functions_that_the_previous_release_lacks_need_a_level() {
        let released: Set<u32> =
            RELEASED.split_whitespace().map(|oid| oid.parse().unwrap()).collect();
        let allowed: Set<u32> = catalog::signatures()
            .map(|signature| signature.oid)
            .chain(phantom_functions::aggregates::AGGREGATES.iter().map(|aggregate| aggregate.oid))
            .chain(WINDOW_FUNCTIONS.iter().map(|function| function.oid))
            .filter(|oid| of_function(*oid) == 0)
            .collect();
        assert_eq!(&allowed - &released, Set::new(), "these functions need a `since`");
        assert_eq!(
            &released - &allowed,
            Set::new(),
            "these released functions are gone or refused"
        );
    }
}
