//! Comparisons with their own syntax: IN, IS DISTINCT FROM, and equality of two operands.
//!
//! An operand that appears in several comparisons is bound once. If it is a parameter, each
//! comparison sees the type inferred so far, as if the parameter were written there.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AExprKind};
use phantom_base::Result;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::{NO_TYPMOD, TypeId};

use super::coerce::{Context, can_coerce};
use super::domain_arrays::DomainArray;
use super::domains::domain_of;
use super::{is_null_test, not};
use crate::bind::{Binder, inner};

impl Binder<'_> {
    pub(in crate::bind) fn distinct(&mut self, expr: &protobuf::AExpr) -> Result<Expr> {
        let negated = expr.kind() == AExprKind::AexprNotDistinct;
        let sides = [expr.lexpr.as_deref(), expr.rexpr.as_deref()];
        let is_null = |side| matches!(inner(side), Some(Node::AConst(constant)) if constant.isnull);
        // Against a literal NULL this is IS NOT NULL, so the other side needs no type.
        let other = match sides {
            [other, null] | [null, other] if is_null(null) => other,
            _ => {
                if let Some(distinct) = self.distinct_rows(expr)? {
                    return Ok(if negated { not(distinct) } else { distinct });
                }
                let (equal, left, right) = self.equality(expr)?;
                let distinct = ExprKind::Distinct(equal, Box::new(left), Box::new(right));
                let distinct = Expr::condition(distinct);
                return Ok(if negated { not(distinct) } else { distinct });
            }
        };
        let value = self.presence_of_row(inner(other))?.map_or_else(|| self.child(other), Ok)?;
        let is_null = is_null_test(value);
        Ok(if negated { is_null } else { not(is_null) })
    }

    /// The equality procedure for two operands, and the operands coerced to its types.
    pub(super) fn equality(&mut self, expr: &protobuf::AExpr) -> Result<(u32, Expr, Expr)> {
        let left = self.child(expr.lexpr.as_deref())?;
        let right = self.child(expr.rexpr.as_deref())?;
        self.equal(left, right, expr.location)
    }

    pub(in crate::bind) fn equal(
        &mut self,
        left: Expr,
        right: Expr,
        location: i32,
    ) -> Result<(u32, Expr, Expr)> {
        let bound = self.resolve_binary("=", left, right, location)?;
        Ok((bound.procedure, bound.left, bound.right))
    }

    pub(super) fn in_list(&mut self, expr: &protobuf::AExpr, negated: bool) -> Result<Expr> {
        let Some(Node::List(list)) = inner(expr.rexpr.as_deref()) else {
            return Err(self.unsupported(expr.location, "IN with a subquery"));
        };
        if let Some(row) = self.row_value(inner(expr.lexpr.as_deref()))? {
            return self.row_in_list(&row, &list.items, (negated, expr.location));
        }
        let needle = self.child(expr.lexpr.as_deref())?;
        let mut bound = Vec::with_capacity(list.items.len());
        for item in &list.items {
            bound.push(self.child(Some(item))?);
        }
        // Several values without column references form one set. The others are compared one by
        // one.
        let is_value = |expr: &Expr| !self.reads_columns(expr);
        let mut conditions = Vec::with_capacity(bound.len());
        let mut needle = needle;
        if let Some(common) = self.type_of_set(&needle, bound.iter().filter(|e| is_value(e))) {
            let (values, others) = bound.into_iter().partition(is_value);
            conditions.push(self.in_set(&needle, values, (common, negated), expr.location)?);
            needle = self.again(&needle)?;
            bound = others;
        }
        let name = if negated { "<>" } else { "=" };
        for other in bound {
            let needle = self.copy(&needle)?;
            conditions.push(self.binary_operator(name, needle, other, expr.location)?);
        }
        Ok(match conditions.len() {
            1 => conditions.pop().expect("one condition is left"),
            _ if negated => Expr::condition(ExprKind::And(conditions)),
            _ => Expr::condition(ExprKind::Or(conditions)),
        })
    }

    /// The common type of the needle and a list of at least two values, if there is one.
    fn type_of_set<'e>(
        &self,
        needle: &'e Expr,
        values: impl Iterator<Item = &'e Expr>,
    ) -> Option<TypeId> {
        let all: Vec<(&Expr, i32)> =
            std::iter::once(needle).chain(values).map(|value| (value, -1)).collect();
        // Beside an array of a domain, each comparison converts its literal.
        if all.len() <= 2
            || DomainArray::of(self.context.catalog, domain_of(self, needle)).is_some()
        {
            return None;
        }
        let common = self.common_type(&all, "IN").ok()?;
        let takes = |(value, _): &(&Expr, i32)| can_coerce(value.ty, common, Context::Implicit);
        all.iter().all(takes).then_some(common)
    }

    /// Whether an expression reads columns, aggregates' arguments included.
    fn reads_columns(&self, expr: &Expr) -> bool {
        expr.any(&mut |expr| match expr.kind {
            ExprKind::Column { .. } => true,
            ExprKind::AggregateRef(at) => {
                let aggregate = self.level.aggregates.get(usize::from(at));
                aggregate.is_some_and(|aggregate| {
                    let mut read = aggregate.arguments.iter().chain(&aggregate.filter);
                    read.any(Expr::reads_columns)
                })
            }
            _ => false,
        })
    }

    fn in_set(
        &mut self,
        needle: &Expr,
        values: Vec<Expr>,
        (common, negated): (TypeId, bool),
        location: i32,
    ) -> Result<Expr> {
        let mut list = Vec::with_capacity(values.len());
        for value in values {
            list.push(self.coerce(value, common, NO_TYPMOD, Context::Implicit, location)?);
        }
        let stand_in = list.first().cloned().expect("values are not empty");
        let mut needle = needle.clone();
        if negated {
            // The test is a negated equality, but errors must name the written operator.
            self.resolve_binary("<>", needle.clone(), stand_in.clone(), location)?;
            needle = self.again(&needle)?;
        }
        let bound = self.resolve_binary("=", needle, stand_in, location)?;
        let wanted = bound.right.ty;
        let mut coerced = Vec::with_capacity(list.len());
        for value in list {
            coerced.push(self.coerce(value, wanted, NO_TYPMOD, Context::Implicit, location)?);
        }
        let found = Expr::condition(ExprKind::In {
            equal: bound.procedure,
            needle: Box::new(bound.left),
            list: coerced,
        });
        Ok(if negated { not(found) } else { found })
    }
}
