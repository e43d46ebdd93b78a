//! Builds the operators that add the values of expression subqueries as columns.

use phantom_base::{Error, Result};
use phantom_types::TypeId;

use super::derived::parameterized;
use super::{Builder, Built};
use crate::bound::{Expr, ExprKind, Nested, Query, Subquery, SubqueryKind, Target};
use crate::execute::op::{MemberColumn, SubqueryColumn, SubqueryParts, SubqueryValues};
use crate::execute::program::{Shape, Source, is_equality, same_keys};

impl Builder<'_> {
    /// Adds a column for each query in some expressions to the rows that these are over.
    pub(super) fn with_subqueries<'e>(
        &self,
        exprs: impl IntoIterator<Item = &'e Expr>,
        mut built: Built,
    ) -> Result<Built> {
        let mut found = Vec::new();
        for expr in exprs {
            collect(expr, &mut found);
        }
        for (subquery, ty) in found {
            if built.1.find(Source::Subquery(subquery.number)).is_err() {
                built = self.with_subquery(subquery, ty, built)?;
            }
        }
        Ok(built)
    }

    /// Like `with_subqueries`, for rows that an operator supplies itself. `None` without subqueries.
    pub(super) fn subquery_values(
        &self,
        exprs: &[&Expr],
        shape: Shape,
    ) -> Result<(Option<SubqueryValues>, Shape)> {
        if !exprs.iter().any(|expr| expr.has_subquery()) {
            return Ok((None, shape));
        }
        let slot = SubqueryValues::slot();
        let input = (Box::new(slot.clone()) as _, shape);
        let (output, shape) = self.with_subqueries(exprs.iter().copied(), input)?;
        Ok((Some(SubqueryValues::new(slot, output)), shape))
    }

    fn with_subquery(
        &self,
        subquery: &Subquery,
        ty: TypeId,
        (input, mut shape): Built,
    ) -> Result<Built> {
        let nested = &subquery.nested;
        if let Some((needle, set)) = membership(subquery) {
            let needle = self.compiler().compile(needle, &shape)?;
            let types: Vec<TypeId> = set.targets.iter().map(|target| target.expr.ty).collect();
            let set = self.visible_rows(&set, self.inputs, &types)?;
            shape.push(Source::Subquery(subquery.number), TypeId::BOOL);
            return Ok((Box::new(MemberColumn::new(input, needle, set)), shape));
        }
        let fits = match subquery.kind {
            SubqueryKind::Exists => ty == TypeId::BOOL,
            SubqueryKind::Scalar => nested.query.targets.first().is_some_and(|of| of.expr.ty == ty),
            SubqueryKind::Any | SubqueryKind::All => {
                let of = nested.query.targets.first();
                ty == TypeId::BOOL && of.is_some_and(|of| of.expr.ty == TypeId::BOOL)
            }
        };
        if !fits {
            return Err(Error::internal("a query in an expression has another type"));
        }
        let outer = nested.outer.iter().map(|outer| &outer.value);
        let parts = SubqueryParts {
            input,
            kind: subquery.kind,
            ty,
            query: parameterized(nested, self.inputs.parameters.len())?,
            inputs: self.inputs.clone(),
            outer: self.compiler().compile_all(outer, &shape)?,
        };
        shape.push(Source::Subquery(subquery.number), ty);
        shape.push(Source::Failure(subquery.number), TypeId::INT4);
        Ok((Box::new(SubqueryColumn::new(parts)), shape))
    }
}

/// The queries in an expression, each behind those that what it is handed has.
fn collect<'e>(expr: &'e Expr, into: &mut Vec<(&'e Subquery, TypeId)>) {
    expr.for_each_operand(&mut |operand| collect(operand, into));
    if let ExprKind::Subquery(subquery) = &expr.kind {
        into.push((subquery, expr.ty));
    }
}

/// What `value = ANY (query)` looks for, and the query, if its rows are the same for every value and equal
/// values have equal keys.
fn membership(subquery: &Subquery) -> Option<(&Expr, Query)> {
    let query = &subquery.nested.query;
    let [target] = query.targets.as_slice() else { return None };
    let ExprKind::Call(equal, sides) = &target.expr.kind else { return None };
    let [needle, member] = sides.as_slice() else { return None };
    let is_comparison = subquery.kind == SubqueryKind::Any
        && query.grouping.is_none()
        && is_equality(*equal)
        && same_keys(needle.ty, member.ty);
    if !is_comparison {
        return None;
    }
    // It is handed in, or known without any row.
    let needle = match plain(needle).kind {
        ExprKind::Column { relation, attnum } => {
            let mut outer = subquery.nested.outer.iter();
            &outer.find(|outer| (outer.relation, outer.attnum) == (relation, attnum))?.value
        }
        ExprKind::Const(_) | ExprKind::Param(_) => needle,
        _ => return None,
    };
    let member = Target { expr: member.clone(), ..target.clone() };
    let set = Nested::of(Query { targets: vec![member], ..query.clone() });
    set.outer.is_empty().then_some((needle, set.query))
}

/// A value without the other names of its type.
fn plain(expr: &Expr) -> &Expr {
    match &expr.kind {
        ExprKind::Relabel(of) => plain(of),
        _ => expr,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execute::tests::shop;

    /// Else the query runs once for each value.
    #[test]
    fn what_no_row_changes_is_a_set() {
        let database = shop();
        for (inside, is_set) in [
            ("select id from people", true),
            ("select b.id + 1 from people b where b.age > 3", true),
            ("select max(id) from people", true),
            ("select id from people order by id limit 2", true),
            ("select id from people union select 7", true),
            ("select b.id from people b where b.age > a.age", false),
            ("select b.id + a.id from people b", false),
        ] {
            let text = format!("select 1 from people a where a.id not in ({inside})");
            let query = &database.bind(&text).expect("a statement").query;
            let mut found = Vec::new();
            collect(query.filter.as_ref().expect("a condition"), &mut found);
            let sets = found.iter().filter(|(subquery, _)| membership(subquery).is_some());
            assert_eq!(sets.count(), usize::from(is_set), "{inside}");
        }
    }
}
