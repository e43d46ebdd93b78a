//! Volatile result columns, such as `nextval('s')`, are computed after ORDER BY, and only for the rows that
//! LIMIT reads. As in PostgreSQL, those include the rows that OFFSET skips.

use phantom_base::Result;
use phantom_query::bound::{DERIVED, Expr, ExprKind, JoinTree, Nested, Query, Rows, Target};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::rows::column;
use super::select::{TARGETS_MAX, too_many_targets};
use crate::bind::Binder;

/// More rows than any query has; twice this still fits a `bigint`.
const ALL_ROWS: i64 = i64::MAX / 2;

impl Binder<'_> {
    /// Moves the volatile result columns of a sorted or limited query into a query around it.
    pub(super) fn postpone_volatile(&mut self, mut query: Query) -> Result<Query> {
        let is_key = |at: u16| {
            query.sort.iter().any(|key| key.target == at) || query.distinct_on.contains(&at)
        };
        let is_late = |(at, target): (u16, &Target)| target.expr.draws() && !is_key(at);
        let late: Vec<bool> = (0..).zip(&query.targets).map(is_late).collect();
        let is_arranged =
            !query.sort.is_empty() || query.limit.is_some() || !query.distinct_on.is_empty();
        let compares_all = query.distinct && query.distinct_on.is_empty();
        if !late.contains(&true) || !is_arranged || compares_all || query.from.is_empty() {
            return Ok(query);
        }
        let relation = DERIVED + self.next_derived;
        let mut inputs: Vec<Expr> = query.targets.iter().map(|it| it.expr.clone()).collect();
        let mut targets = std::mem::take(&mut query.targets);
        for (at, (target, is_late)) in targets.iter_mut().zip(late).enumerate() {
            if is_late {
                inputs[at] = Expr::null(TypeId::BOOL);
                read_from(&mut target.expr, relation, &mut inputs);
            } else if target.expr.ty == TypeId::UNKNOWN {
                // A literal stays outside, where INSERT can still give it a type.
                inputs[at] = Expr::null(TypeId::TEXT);
            } else {
                target.expr.kind = input(relation, at);
            }
        }
        if inputs.len() > TARGETS_MAX {
            return Err(too_many_targets(TARGETS_MAX));
        }
        targets.retain(|target| !target.hidden);
        let columns = inputs.iter().map(|it| column("?column?", it.ty, it.typmod)).collect();
        let target = |expr| Target { expr, name: String::new(), hidden: false, origin: (0, 0) };
        query.targets = inputs.into_iter().map(target).collect();
        let offset = query.offset.take();
        if let (Some(limit), Some(offset)) = (&mut query.limit, &offset) {
            *limit = self.rows_read(limit.clone(), offset.clone())?;
        }
        let rows = self.derived("", Rows::Query(Box::new(Nested::of(query))), columns);
        let query = Query::select(vec![JoinTree::Derived(Box::new(rows))], targets);
        if offset.is_none() {
            return Ok(query);
        }
        // The executor skips rows before it computes their columns, so OFFSET needs a query of its own.
        let mut inside = query.clone();
        let mut targets = query.targets;
        for (at, (target, inner)) in targets.iter_mut().zip(&mut inside.targets).enumerate() {
            if target.expr.ty == TypeId::UNKNOWN {
                inner.expr = Expr::null(TypeId::TEXT);
            } else {
                target.expr.kind = input(DERIVED + self.next_derived, at);
            }
        }
        let columns = inside
            .targets
            .iter()
            .map(|it| column("?column?", it.expr.ty, it.expr.typmod))
            .collect();
        let rows = self.derived("", Rows::Query(Box::new(Nested::of(inside))), columns);
        Ok(Query { offset, ..Query::select(vec![JoinTree::Derived(Box::new(rows))], targets) })
    }

    /// `limit + offset`, where either may be NULL or huge. A negative limit stays negative, and so an error.
    fn rows_read(&mut self, limit: Expr, offset: Expr) -> Result<Expr> {
        let number = |value| Expr::constant(Datum::Int8(value), TypeId::INT8);
        let of = |kind| Expr { kind, ty: TypeId::INT8, typmod: NO_TYPMOD };
        let extreme = |greatest, value, bound| {
            of(ExprKind::Extreme { greatest, of: vec![value, number(bound)] })
        };
        let skipped = extreme(false, extreme(true, offset, 0), ALL_ROWS);
        let sum =
            self.binary_operator("+", extreme(false, limit.clone(), ALL_ROWS), skipped, -1)?;
        let is_empty = self.binary_operator("<=", limit.clone(), number(0), -1)?;
        Ok(of(ExprKind::Case { whens: vec![(is_empty, limit)], otherwise: Some(Box::new(sum)) }))
    }
}

fn input(relation: u16, at: usize) -> ExprKind {
    ExprKind::Column { relation, attnum: u16::try_from(at + 1).unwrap_or(u16::MAX) }
}

/// Makes an expression read its columns, keys and aggregates from a relation, whose `inputs` gain them.
fn read_from(expr: &mut Expr, relation: u16, inputs: &mut Vec<Expr>) {
    if !matches!(
        expr.kind,
        ExprKind::Column { .. } | ExprKind::GroupKey(_) | ExprKind::AggregateRef(_)
    ) {
        return expr.for_each_operand_mut(&mut |operand| read_from(operand, relation, inputs));
    }
    inputs.push(expr.clone());
    expr.kind = input(relation, inputs.len() - 1);
}
