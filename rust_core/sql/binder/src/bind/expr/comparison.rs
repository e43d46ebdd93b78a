//! Comparisons with their own syntax: IN, IS DISTINCT FROM, and equality of two operands.
//!
//! An operand that appears in several comparisons is bound once. If it is a parameter, each
//! comparison sees the type inferred so far, as if the parameter were written there.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AExprKind};
use phantom_base::Result;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::TypeId;
use phantom_types::postgres::CastContext;

use super::coerce::can_coerce;
use super::domain_arrays::DomainArray;
use super::operator::ResolvedOperator;
use super::{is_null_test, not};
use crate::bind::{Binder, DeclaredType, NO_LOCATION, QueryLevel, Resolver, TypedExpr, node_of};

impl Resolver<'_> {
    /// The common type of the needle and a list of at least two values, if there is one.
    fn type_of_set<'e>(
        self,
        needle: &'e TypedExpr,
        values: impl Iterator<Item = &'e TypedExpr>,
    ) -> Option<TypeId> {
        let all: Vec<(&TypedExpr, i32)> =
            std::iter::once(needle).chain(values).map(|value| (value, NO_LOCATION)).collect();
        // Beside an array of a domain, each comparison converts its literal.
        if all.len() <= 2 || DomainArray::of(self.context.catalog, needle.declared).is_some() {
            return None;
        }
        let common = self.common_type(&all, "IN").ok()?;
        let takes =
            |(value, _): &(&TypedExpr, i32)| can_coerce(value.ty, common, CastContext::Implicit);
        all.iter().all(takes).then_some(common)
    }
}

impl QueryLevel {
    /// Whether an expression reads columns, aggregates' arguments included.
    fn reads_columns(&self, expr: &Expr) -> bool {
        expr.any(&mut |expr| match expr.kind {
            ExprKind::Column { .. } => true,
            ExprKind::AggregateRef(at) => {
                let aggregate = self.aggregates.get(usize::from(at));
                aggregate.is_some_and(|aggregate| {
                    let mut read = aggregate.arguments.iter().chain(&aggregate.filter);
                    read.any(Expr::reads_columns)
                })
            }
            _ => false,
        })
    }
}

impl Binder<'_> {
    #[inline(never)]
    pub(crate) fn distinct(&mut self, expr: &protobuf::AExpr) -> Result<Expr> {
        let negated = expr.kind() == AExprKind::AexprNotDistinct;
        let sides = [expr.lexpr.as_deref(), expr.rexpr.as_deref()];
        let is_null =
            |side| matches!(node_of(side), Some(Node::AConst(constant)) if constant.isnull);
        // Against a literal NULL this is IS NOT NULL, so the other side needs no type.
        let other = match sides {
            [other, null] | [null, other] if is_null(null) => other,
            _ => {
                if let Some(distinct) = self.distinct_rows(expr)? {
                    return Ok(if negated { not(distinct) } else { distinct });
                }
                let left = self.bind_operand(expr.lexpr.as_deref())?;
                let right = self.bind_operand(expr.rexpr.as_deref())?;
                let distinct = self.is_distinct(left, right, expr.location)?;
                return Ok(if negated { not(distinct) } else { distinct });
            }
        };
        let value = self
            .presence_of_row(node_of(other))?
            .map_or_else(|| self.bind_operand(other).map(|value| value.expr), Ok)?;
        let is_null = is_null_test(value);
        Ok(if negated { is_null } else { not(is_null) })
    }

    /// Binds NULLIF. Its value keeps a row type, but no domain.
    #[inline(never)]
    pub(super) fn null_if(&mut self, expr: &protobuf::AExpr) -> Result<TypedExpr> {
        let left = self.bind_operand(expr.lexpr.as_deref())?;
        let right = self.bind_operand(expr.rexpr.as_deref())?;
        let ResolvedOperator { procedure, left, right, .. } =
            self.resolve_binary("=", left, right, expr.location)?;
        let (ty, typmod) = (left.ty, left.typmod);
        let kind = ExprKind::NullIf(procedure, Box::new(left.expr), Box::new(right.expr));
        Ok(TypedExpr::new(
            Expr { kind, ty, typmod },
            left.declared.table().map_or_default(DeclaredType::Row),
        ))
    }

    /// `left IS DISTINCT FROM right`.
    pub(crate) fn is_distinct(
        &mut self,
        left: TypedExpr,
        right: TypedExpr,
        location: i32,
    ) -> Result<Expr> {
        let ResolvedOperator { procedure, left, right, .. } =
            self.resolve_binary("=", left, right, location)?;
        Ok(Expr::condition(ExprKind::Distinct(
            procedure,
            Box::new(left.expr),
            Box::new(right.expr),
        )))
    }

    #[inline(never)]
    pub(super) fn in_list(&mut self, expr: &protobuf::AExpr, negated: bool) -> Result<Expr> {
        let Some(Node::List(list)) = node_of(expr.rexpr.as_deref()) else {
            return Err(self.unsupported(expr.location, "IN with a subquery"));
        };
        if let Some(row) = self.row_value(node_of(expr.lexpr.as_deref()))? {
            return self.row_in_list(&row, &list.items, (negated, expr.location));
        }
        let needle = self.bind_operand(expr.lexpr.as_deref())?;
        let mut bound = Vec::with_capacity(list.items.len());
        for item in &list.items {
            bound.push(self.bind_operand(Some(item))?);
        }
        // Several values without column references form one set. The others are compared one by
        // one.
        let is_value = |expr: &TypedExpr| !self.level.reads_columns(expr);
        let mut conditions = Vec::with_capacity(bound.len());
        let mut needle = needle;
        if let Some(common) =
            self.resolver().type_of_set(&needle, bound.iter().filter(|e| is_value(e)))
        {
            let (values, others) = bound.into_iter().partition(is_value);
            conditions.push(self.in_set(&needle, values, (common, negated), expr.location)?);
            needle = self.rebind_copy(&needle)?;
            bound = others;
        }
        let name = if negated { "<>" } else { "=" };
        for other in bound {
            let needle = self.range_table.copy_typed(&needle)?;
            conditions.push(self.binary_operator(name, needle, other, expr.location)?.expr);
        }
        Ok(match conditions.len() {
            1 => conditions.pop().expect("one condition is left"),
            _ if negated => Expr::condition(ExprKind::And(conditions)),
            _ => Expr::condition(ExprKind::Or(conditions)),
        })
    }

    fn in_set(
        &mut self,
        needle: &TypedExpr,
        values: Vec<TypedExpr>,
        (common, negated): (TypeId, bool),
        location: i32,
    ) -> Result<Expr> {
        let mut list = Vec::with_capacity(values.len());
        for value in values {
            list.push(self.coerce_operand(value, common, location)?);
        }
        let stand_in = list.first().cloned().expect("values are not empty");
        let mut needle = needle.clone();
        if negated {
            // The test is a negated equality, but errors must name the written operator.
            self.resolve_binary("<>", needle.clone(), stand_in.clone(), location)?;
            needle = self.rebind_copy(&needle)?;
        }
        let bound = self.resolve_binary("=", needle, stand_in, location)?;
        let wanted = bound.right.ty;
        let mut coerced = Vec::with_capacity(list.len());
        for value in list {
            coerced.push(self.cast_implicitly(value.expr, wanted, location)?);
        }
        let membership = Expr::condition(ExprKind::In {
            equal: bound.procedure,
            needle: Box::new(bound.left.expr),
            list: coerced,
        });
        Ok(if negated { not(membership) } else { membership })
    }
}
