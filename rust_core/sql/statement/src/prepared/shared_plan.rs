//! One plan for all tenants: the settings that policies read become parameters.
//!
//! `with_settings` would make them constants, so each execution would be encoded anew, and leaders would cache a
//! query for each tenant.

use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_ir::bound::{Expr, ExprKind, Query};
use phantom_types::TypeId;

use super::Planned;
use super::session_calls::CURRENT_SETTING;

/// A query with policies that takes settings as further parameters.
#[derive(Clone, Debug)]
pub struct SharedPlan {
    pub(super) planned: Arc<Planned>,
    /// The call that yields each of those parameters.
    pub(super) calls: Vec<Expr>,
}

impl SharedPlan {
    /// `None` unless the query has policies, and needs nothing else of its session.
    pub(super) fn of(query: &Query, tables: &[Arc<Table>]) -> Option<Self> {
        if !tables.iter().any(|table| table.security.is_enabled) {
            return None;
        }
        let (mut query, mut calls) = (query.clone(), Vec::new());
        let first = query.parameters.len();
        lift_all(&mut query, first, &mut calls);
        if calls.is_empty() || u16::try_from(first + calls.len()).is_err() {
            return None;
        }
        query.parameters.extend(calls.iter().map(|_| TypeId::TEXT));
        let planned = Planned::new(query, tables.to_vec());
        (!planned.asks.session).then(|| Self { planned: Arc::new(planned), calls })
    }
}

fn lift_all(query: &mut Query, first: usize, calls: &mut Vec<Expr>) {
    // The constraints of referencing tables are checked without parameters.
    let referencing = std::mem::take(&mut query.dependents);
    query.for_each_expr_mut(&mut |expr| lift(expr, first, calls));
    query.dependents = referencing;
    query.for_each_query_mut(&mut |inside| lift_all(inside, first, calls));
}

fn lift(expr: &mut Expr, first: usize, calls: &mut Vec<Expr>) {
    let is_setting = matches!(&expr.kind, ExprKind::Call(oid, arguments)
        if CURRENT_SETTING.contains(oid) && arguments.iter().all(|argument| matches!(argument.kind, ExprKind::Const(_))));
    if !is_setting {
        return expr.for_each_operand_mut(&mut |operand| lift(operand, first, calls));
    }
    let at = calls.iter().position(|call| call == expr).unwrap_or_else(|| {
        calls.push(expr.clone());
        calls.len() - 1
    });
    expr.kind = ExprKind::Param((first + at) as u16);
}
