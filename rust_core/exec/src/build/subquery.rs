//! Builds the operators that add the values of expression subqueries as columns.

use phantom_base::{Error, Result};
use phantom_query::bound::{Expr, ExprKind, Query, Subquery, SubqueryKind};
use phantom_query::membership::membership;
use phantom_types::{Datum, TypeId};

use super::derived::parameterized;
use super::{Builder, Built};
use crate::build::rerun::{SubqueryColumn, SubqueryParts};
use crate::op::{MemberColumn, SubqueryValues};
use crate::program::{Shape, Source};

impl Builder<'_> {
    /// Appends to the input one column for each subquery in `exprs`.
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

        // A membership test builds its set once, for all input rows.
        if let Some((needle, set)) = membership(subquery) {
            let needle = self.compiler().compile(needle, &shape)?;
            let types: Vec<TypeId> = set.targets.iter().map(|target| target.expr.ty).collect();
            let set = self.visible_rows(&set, self.inputs, &types)?;
            shape.push(Source::Subquery(subquery.number), TypeId::BOOL);
            return Ok((Box::new(MemberColumn::new(input, needle, set)), shape));
        }

        // Validate the result type.
        let fits = match subquery.kind {
            SubqueryKind::Exists => ty == TypeId::BOOL,
            SubqueryKind::Scalar => nested.query.targets.first().is_some_and(|of| of.expr.ty == ty),
            SubqueryKind::Any | SubqueryKind::All => {
                let of = nested.query.targets.first();
                ty == TypeId::BOOL && of.is_some_and(|of| of.expr.ty == TypeId::BOOL)
            }
        };
        if !fits {
            return Err(Error::internal("subquery returns an unexpected type"));
        }

        // Other subqueries take their outer references as parameters.
        let outer = nested.outer.iter().map(|outer| &outer.value);
        let parts = SubqueryParts {
            input,
            kind: subquery.kind,
            ty,
            query: query_of(subquery, self.inputs.parameters.len())?,
            inputs: self.inputs.clone(),
            outer: self.compiler().compile_all(outer, &shape)?,
        };
        shape.push(Source::Subquery(subquery.number), ty);
        shape.push(Source::Failure(subquery.number), TypeId::INT4);
        Ok((Box::new(SubqueryColumn::new(parts)), shape))
    }
}

/// The query that runs for a subquery, whose outer references are the parameters from `first` on.
/// EXISTS needs only its first row.
pub(crate) fn query_of(subquery: &Subquery, first: usize) -> Result<Query> {
    let mut query = parameterized(&subquery.nested, first)?;
    if subquery.kind == SubqueryKind::Exists && query.limit.is_none() {
        query.limit = Some(Expr::constant(Datum::Int8(1), TypeId::INT8));
    }
    Ok(query)
}

/// Collects the subqueries of an expression, each after those in its outer references.
fn collect<'e>(expr: &'e Expr, into: &mut Vec<(&'e Subquery, TypeId)>) {
    expr.for_each_operand(&mut |operand| collect(operand, into));
    if let ExprKind::Subquery(subquery) = &expr.kind {
        into.push((subquery, expr.ty));
    }
}
