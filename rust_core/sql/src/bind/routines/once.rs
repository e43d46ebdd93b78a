//! Evaluates the volatile subject of a simple CASE once, by making it the argument of a pure routine.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::bound::{
    Expr, ExprKind, Nested, Outer, Pure, PureOp, Query, Rows, Subquery, SubqueryKind, Target,
};
use phantom_query::catalog::Volatility;
use phantom_types::NO_TYPMOD;

use super::inline::is_repeatable;
use super::pure::{DEPTH_MAX, depth_of};
use crate::bind::Binder;
use crate::bind::expr::collation;
use crate::bind::query::rows::column;
use crate::statement::internal_requests::is_internal_request;
use crate::statement::is_asked;

/// Replaces the subject, and each value from outside the expression, with a parameter.
fn extract(expr: &mut Expr, arguments: &mut Vec<Expr>) {
    let is_input = matches!(
        expr.kind,
        ExprKind::Column { .. }
            | ExprKind::Param(_)
            | ExprKind::GroupKey(_)
            | ExprKind::AggregateRef(_)
    );
    let known = arguments.iter().position(|it| it == expr);
    if known.is_none() && !is_input {
        return expr.for_each_operand_mut(&mut |operand| extract(operand, arguments));
    }
    let slot = known.unwrap_or_else(|| {
        arguments.push(expr.clone());
        arguments.len() - 1
    });
    expr.kind = ExprKind::Param(slot as u16);
}

/// Makes a volatile subject the outer value of a subquery, whose copies share one result.
fn with_shared_subject(binder: &mut Binder<'_>, subject: &Expr, mut case: Expr) -> Expr {
    fn replace_first(expr: &mut Expr, subject: &Expr, new: &mut Option<ExprKind>) {
        match new.take_if(|_| expr == subject) {
            Some(kind) => expr.kind = kind,
            None => expr.for_each_operand_mut(&mut |operand| replace_first(operand, subject, new)),
        }
    }

    // A default cannot have a subquery.
    let is_allowed = binder.level.no_aggregates_in != Some("DEFAULT expressions");
    if is_allowed
        && subject.has_volatile_call()
        && let ExprKind::Case { whens, .. } = &mut case.kind
    {
        let relation = binder
            .derived("", Rows::Values(Vec::new()), vec![column("", subject.ty, NO_TYPMOD)])
            .relation;
        let query =
            Query::select(Vec::new(), vec![Target::of(Expr::column(relation, 1, subject.ty))]);
        let nested =
            Nested { query, outer: vec![Outer { relation, attnum: 1, value: subject.clone() }] };
        let shared = ExprKind::Subquery(Box::new(Subquery {
            number: binder.next_subquery,
            kind: SubqueryKind::Scalar,
            nested,
        }));
        binder.next_subquery += 1;
        for (condition, _) in whens {
            replace_first(condition, subject, &mut Some(shared.clone()));
        }
    }
    case
}

impl Binder<'_> {
    /// A bound CASE whose conditions share one evaluation of `subject`.
    pub(in crate::bind) fn with_subject_once(&mut self, subject: Expr, case: Expr) -> Result<Expr> {
        let routines = &self.routines;
        if !subject.draws() || routines.is_printed || routines.is_explained || self.is_kept() {
            return Ok(case);
        }
        let (mut body, mut arguments) = (case.clone(), vec![subject]);
        extract(&mut body, &mut arguments);
        let is_pure =
            is_repeatable(&body) && !body.any(&mut |it| is_asked(it) || is_internal_request(it));
        if !is_pure || depth_of(&body) > DEPTH_MAX || arguments.len() > 100 {
            return Ok(with_shared_subject(self, &arguments[0], case));
        }
        self.assign_each([&mut body])?;
        collation::strip_from(&mut body);
        let pure = Pure {
            routine: 0,
            is_variadic: false,
            volatility: Volatility::Volatile,
            is_strict: false,
            ignores_session: false,
            zone: None,
            slots: arguments.len() as u16,
            code: vec![PureOp::Return(body)],
        };
        Ok(Expr { kind: ExprKind::Pure(Arc::new(pure), arguments), ty: case.ty, typmod: NO_TYPMOD })
    }
}
