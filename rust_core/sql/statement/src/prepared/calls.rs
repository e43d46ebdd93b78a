//! Finds the calls of a query that need sequences, the session or the catalog.

use phantom_catalog::{LAST_VALUE, NEXTVAL, STATE};
use phantom_functions::catalog::asks_catalog;
use phantom_ir::bound::{Expr, ExprKind, Query};
use phantom_types::Datum;

use super::internal_requests::is_internal_request;
use super::{SessionUse, StateReads, is_session_call, session_calls};

/// The OID of `pg_blocking_pids`, which needs the holders of locks.
pub(super) const BLOCKING: u32 = 2561;
/// `pg_cancel_backend`, and `pg_terminate_backend` without a timeout.
const SIGNALS: [u32; 2] = [2171, 9064];

/// The calls of a query that involve more than its own evaluation.
#[derive(Default)]
pub(super) struct Calls {
    pub sequences: Vec<(u32, u32)>,
    pub reports_effects: bool,
    pub asks: StateReads,
    pub has_internal_requests: bool,
    pub signals_sessions: bool,
}

impl Calls {
    /// Counts the `nextval` calls per sequence, including sequences that are only read, and finds
    /// the calls that need the session.
    pub fn count(&mut self, query: &Query) {
        query.for_each_expr(&mut |expr| {
            expr.any(&mut |expr| {
                self.note(expr);
                false
            });
        });
        query.for_each_query(&mut |inside| self.count(inside));
    }

    fn note(&mut self, expr: &Expr) {
        self.reports_effects |= SessionUse::of(expr) == Some(SessionUse::Reported);
        self.asks.session |= is_session_call(expr);
        self.asks.position |= session_calls::is_position(expr);
        self.asks.catalog |= matches!(&expr.kind, ExprKind::Call(oid, _) if asks_catalog(*oid));
        self.has_internal_requests |= is_internal_request(expr);
        self.signals_sessions |=
            matches!(&expr.kind, ExprKind::Call(oid, _) if SIGNALS.contains(oid));
        if let ExprKind::Call(BLOCKING, _) = expr.kind {
            (self.has_internal_requests, self.signals_sessions) = (true, true);
        }
        if let ExprKind::Call(oid, arguments) = &expr.kind
            && (matches!(*oid, NEXTVAL | LAST_VALUE) || STATE.contains(oid))
            && let Some(ExprKind::Const(Datum::Registered(_, of))) =
                arguments.first().map(|argument| &argument.kind)
        {
            let nextval_calls = u32::from(*oid == NEXTVAL);
            match self.sequences.iter_mut().find(|(known, _)| known == of) {
                Some((_, count)) => *count += nextval_calls,
                None => self.sequences.push((*of, nextval_calls)),
            }
        }
    }
}
