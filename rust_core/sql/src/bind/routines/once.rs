//! Evaluates the volatile subject of a simple CASE once, by making it the argument of a pure routine.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::bound::{Expr, ExprKind, Pure, PureOp};
use phantom_query::catalog::Volatility;
use phantom_types::NO_TYPMOD;

use super::inline::is_repeatable;
use super::pure::{DEPTH_MAX, depth_of};
use crate::bind::Binder;
use crate::bind::expr::collation;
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

impl Binder<'_> {
    /// A bound CASE whose conditions share one evaluation of `subject`. It stays as it is if a branch is volatile
    /// or has a subquery.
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
            return Ok(case);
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
