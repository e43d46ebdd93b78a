//! Internal requests: calls that the session executes just before the statement runs.
//!
//! Such calls wait or have side effects outside rows, like `pg_sleep` and advisory locks. Each is
//! replaced by its result.
//!
//! Requests run in order, once each, with arguments that are known beforehand. If a statement has any other call
//! (`needs_pauses`), the binder makes each call a statement of its own, for which the query pauses.

use std::time::Duration;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{NEXTVAL, SETVAL};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, FIRST_SESSION_CALL, JoinTree, Query, Rows, SubqueryKind};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::{Datum, EvalContext};

use crate::prepared::{Body, Planned, Prepared, SessionUse};

/// The key of an advisory lock, whose meaning is up to the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AdvisoryKey {
    /// `pg_locks.classid`: the upper half of a bigint, or the first of two integers.
    pub class: u32,
    /// `pg_locks.objid`: the lower half, or the second.
    pub object: u32,
    /// `pg_locks.objsubid`: 1 for a bigint, 2 for two integers.
    pub kind: u16,
}

/// An action that the session performs for a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InternalRequest {
    /// Take a lock.
    Lock {
        /// The lock's key.
        key: AdvisoryKey,
        /// Whether the lock is shared.
        is_shared: bool,
        /// Whether to wait for it. Otherwise the call returns whether it was acquired.
        waits: bool,
        /// Whether the lock is released with the transaction. Otherwise it lasts until it is unlocked or the
        /// session ends.
        is_transaction_level: bool,
    },
    /// Release a session-level lock.
    Unlock {
        /// The lock's key.
        key: AdvisoryKey,
        /// Whether the lock is shared.
        is_shared: bool,
    },
    /// Release all session-level locks.
    UnlockAll,
    /// Sleep for this many microseconds.
    Sleep(u64),
    /// Store a message for replication slots.
    Emit(LogicalMessage),
    /// Keep the role with this OID from being dropped until the transaction ends.
    HoldRole(u32),
    /// Terminate a session, and wait for its end.
    Terminate {
        /// The session's pid.
        pid: u32,
        /// The longest wait; 0 means none.
        timeout_ms: i64,
    },
}

/// The arguments of `pg_logical_emit_message`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogicalMessage {
    /// Whether it commits with the session's transaction, instead of at once.
    pub is_transactional: bool,
    /// The text by which consumers recognize it.
    pub prefix: String,
    /// Its content.
    pub content: Arc<[u8]>,
}

/// The lock functions by OID: the variant for a bigint, then the one for two integers.
static LOCKS: [([u32; 2], InternalRequest); 10] = [
    ([2880, 2886], lock(false, true, false)),
    ([2881, 2887], lock(true, true, false)),
    ([2882, 2888], lock(false, false, false)),
    ([2883, 2889], lock(true, false, false)),
    ([2884, 2890], InternalRequest::Unlock { key: NO_KEY, is_shared: false }),
    ([2885, 2891], InternalRequest::Unlock { key: NO_KEY, is_shared: true }),
    ([3089, 3093], lock(false, true, true)),
    ([3090, 3094], lock(true, true, true)),
    ([3091, 3095], lock(false, false, true)),
    ([3092, 3096], lock(true, false, true)),
];
const UNLOCK_ALL: u32 = 2892;
const SLEEP: u32 = 2626;
const TERMINATE: u32 = 2096;
pub(super) const EMIT_TEXT: u32 = 3577;
pub(super) const EMIT_BYTES: u32 = 3578;
/// A placeholder until the arguments supply the key.
const NO_KEY: AdvisoryKey = AdvisoryKey { class: 0, object: 0, kind: 0 };

const fn lock(is_shared: bool, waits: bool, is_transaction_level: bool) -> InternalRequest {
    InternalRequest::Lock { key: NO_KEY, is_shared, waits, is_transaction_level }
}

/// The internal request for a function, with its arguments not yet filled in.
fn of_call(oid: u32) -> Option<InternalRequest> {
    match oid {
        UNLOCK_ALL => Some(InternalRequest::UnlockAll),
        SLEEP => Some(InternalRequest::Sleep(0)),
        TERMINATE => Some(InternalRequest::Terminate { pid: 0, timeout_ms: 0 }),
        EMIT_TEXT | EMIT_BYTES => Some(InternalRequest::Emit(LogicalMessage::default())),
        catalog::HOLD_ROLE => Some(InternalRequest::HoldRole(0)),
        _ => LOCKS
            .iter()
            .find(|(oids, _)| oids.contains(&oid))
            .map(|(_, internal_request)| internal_request.clone()),
    }
}

/// Whether an expression is a call of an internal request.
pub fn is_internal_request(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Call(oid, _) if of_call(*oid).is_some())
}

/// Whether a function is an internal request whose effect a commit does not end.
pub(super) fn outlasts_transaction(oid: u32) -> bool {
    !matches!(
        of_call(oid),
        None | Some(
            InternalRequest::Lock { is_transaction_level: true, .. }
                | InternalRequest::HoldRole(_)
                | InternalRequest::Sleep(_)
        )
    )
}

/// Whether a query requests a lock that lasts until its transaction ends, as that of a message does.
pub fn locks_for_transaction(query: &Query) -> bool {
    let mut found = false;
    let mut look = |expr: &Expr| {
        let ExprKind::Call(oid, _) = &expr.kind else { return false };
        matches!(
            of_call(*oid),
            Some(
                InternalRequest::Lock { is_transaction_level: true, .. }
                    | InternalRequest::Emit(_)
                    | InternalRequest::HoldRole(_)
            )
        )
    };
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut look));
    query.for_each_query(&mut |inside| found = found || locks_for_transaction(inside));
    found
}

impl InternalRequest {
    /// Fills in the arguments; `None` if one is NULL, in which case there is nothing to do.
    fn with_arguments(self, arguments: &[Datum]) -> Option<Self> {
        let about = match arguments {
            [] => NO_KEY,
            [Datum::Bool(is_transactional), Datum::Text(prefix), content] => {
                let content = match content {
                    Datum::Bytes(bytes) => &bytes[..],
                    text => text.as_str()?.as_bytes(),
                };
                return Some(Self::Emit(LogicalMessage {
                    is_transactional: *is_transactional,
                    prefix: prefix.to_string(),
                    content: content.into(),
                }));
            }
            [Datum::Oid(role)] => return Some(Self::HoldRole(*role)),
            [Datum::Float8(seconds)] => return Some(Self::Sleep(micros(*seconds))),
            [Datum::Int4(pid), Datum::Int8(timeout_ms)] => {
                return Some(Self::Terminate { pid: pid.cast_unsigned(), timeout_ms: *timeout_ms });
            }
            [Datum::Int8(number)] => {
                let number = number.cast_unsigned();
                let (class, object) = ((number >> 32) as u32, (number & 0xFFFF_FFFF) as u32);
                AdvisoryKey { class, object, kind: 1 }
            }
            [Datum::Int4(class), Datum::Int4(object)] => {
                let (class, object) = (class.cast_unsigned(), object.cast_unsigned());
                AdvisoryKey { class, object, kind: 2 }
            }
            _ => return None,
        };
        Some(match self {
            Self::Lock { is_shared, waits, is_transaction_level: is_transactions, .. } => {
                Self::Lock { key: about, is_shared, waits, is_transaction_level: is_transactions }
            }
            Self::Unlock { is_shared, .. } => Self::Unlock { key: about, is_shared },
            Self::UnlockAll
            | Self::Sleep(_)
            | Self::Emit(_)
            | Self::HoldRole(_)
            | Self::Terminate { .. } => self,
        })
    }

    /// The call's result, given whether the request succeeded.
    pub fn value(&self, is_done: bool) -> Datum {
        match self {
            Self::Lock { waits: true, .. }
            | Self::UnlockAll
            | Self::Sleep(_)
            | Self::HoldRole(_) => Datum::text(""),
            Self::Lock { .. } | Self::Unlock { .. } | Self::Terminate { .. } => {
                Datum::Bool(is_done)
            }
            // A message gets its position only after its commit.
            Self::Emit(_) => Datum::Null,
        }
    }
}

/// Converts seconds to microseconds, saturating. Negative numbers and NaN give 0.
fn micros(seconds: f64) -> u64 {
    match Duration::try_from_secs_f64(seconds) {
        Ok(time) => u64::try_from(time.as_micros()).unwrap_or(u64::MAX),
        Err(_) if seconds > 0.0 => u64::MAX,
        Err(_) => 0,
    }
}

impl Prepared {
    /// Whether the session must perform requests before the statement runs.
    pub fn has_internal_requests(&self) -> bool {
        matches!(&self.body, Body::Query(planned) if planned.has_internal_requests)
    }

    /// The statement's requests, in order; `None` for a call with a NULL argument.
    ///
    /// # Errors
    /// `0A000` for a call that may be evaluated repeatedly or never, and any error from evaluating
    /// arguments.
    pub fn internal_requests(
        &self,
        parameters: &[Datum],
        eval: &EvalContext,
    ) -> Result<Vec<Option<InternalRequest>>> {
        let Body::Query(planned) = &self.body else { return Ok(Vec::new()) };
        let bounded = eval.bounded();
        let (values, mut found) = (Scope::new(parameters, &bounded), Vec::new());
        let mut look = |call: &mut Expr, is_certain: bool| {
            let ExprKind::Call(oid, arguments) = &call.kind else { return };
            let name = catalog::procedure(*oid).map_or("", |procedure| procedure.name);
            let Some(internal_request) = of_call(*oid) else { return };
            if !is_certain {
                let refused = format!("calling {name} for each row or conditionally");
                found.push(Err(Error::unsupported(refused)));
                return;
            }
            if has_unknown_argument(call) {
                let refused = format!("{name} with an argument that is computed during execution");
                found.push(Err(Error::unsupported(refused)));
                return;
            }
            let known = arguments.iter().map(|argument| values.value(argument, &NoColumns));
            found.push(
                known
                    .collect::<Result<Vec<_>>>()
                    .map(|known| internal_request.with_arguments(&known)),
            );
        };
        visit_query(&mut Query::clone(&planned.query), true, &mut look);
        found.into_iter().collect()
    }

    /// The statement with its internal requests replaced by their results.
    #[must_use]
    pub fn with_values(&self, values: &[Datum]) -> Self {
        let Body::Query(planned) = &self.body else { return self.clone() };
        let (mut query, mut values) = (Query::clone(&planned.query), values.iter());
        visit_query(&mut query, true, &mut |call, _| {
            if !is_internal_request(call) {
                return;
            }
            let value = values.next().expect("each internal request has a result").clone();
            *call = Expr::constant(value, call.ty);
        });
        let explained = planned.explained.clone();
        let planned = Planned { explained, ..Planned::new(query, planned.tables.clone()) };
        let body = Body::Query(Arc::new(planned));
        Self { body, ..self.clone() }
    }
}

/// Whether the expression's value is unavailable before the statement runs.
fn is_unknown_yet(expr: &Expr) -> bool {
    let is_of_rows = matches!(
        expr.kind,
        ExprKind::Column { .. }
            | ExprKind::GroupKey(_)
            | ExprKind::AggregateRef(_)
            | ExprKind::Previous
            | ExprKind::Subquery(_)
    );
    is_of_rows
        || is_internal_request(expr)
        || matches!(expr.kind, ExprKind::Call(FIRST_SESSION_CALL.., _))
}

/// Whether an argument of a call is only known while the query runs.
pub fn has_unknown_argument(call: &Expr) -> bool {
    call.operands().iter().any(|argument| argument.any(&mut is_unknown_yet))
}

/// The receiver of a query's rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RowReader {
    /// A client or a routine, which may leave rows unread.
    #[default]
    Any,
    /// A cursor, a loop or INTO, after whose first rows other statements run.
    Cursor,
    /// PERFORM, which reads all rows.
    Perform,
    /// A schema change, of which the query is a step.
    Step,
}

/// Whether a query has a built-in call with effects that the session cannot make before it runs.
pub fn needs_pauses(query: &mut Query, reader: RowReader) -> bool {
    let mut found = false;
    let mut draws_repeatedly = false;
    let mut reads_drawn = false;
    let mut uses_sequence = false;
    let mut sets_sequence = false;
    let is_setval =
        |expr: &Expr| matches!(&expr.kind, ExprKind::Call(oid, _) if SETVAL.contains(oid));
    let is_alone = matches!(query.targets.as_slice(), [only] if is_setval(&only.expr));
    // The step that moves a sequence has no columns, and one row.
    let is_move = query.targets.is_empty() && reader == RowReader::Step;
    let reads_all_rows = query.is_write()
        || reader == RowReader::Perform && query.limit.is_none()
        || query.grouping.as_ref().is_some_and(|grouping| grouping.keys.is_empty());
    // A limit, EXISTS or a join may leave the rows of a nested query unread.
    let mut runs_to_its_end = reads_all_rows;
    query.for_each_query_mut(&mut |inside| {
        visit_query(inside, false, &mut |call, _| {
            runs_to_its_end &= SessionUse::of(call) != Some(SessionUse::Reported);
        });
    });
    let mut look = |call: &mut Expr, is_certain: bool| {
        let is_draw = matches!(call.kind, ExprKind::Call(NEXTVAL, _));
        draws_repeatedly |= is_draw && !is_certain;
        reads_drawn |= !is_draw && SessionUse::of(call) == Some(SessionUse::Sequence);
        uses_sequence |= SessionUse::of(call) == Some(SessionUse::Sequence);
        let is_set = is_setval(call);
        // A later row or expression may fail, or may never be fetched.
        found |= is_set && !(is_certain && is_alone && !sets_sequence || is_move);
        sets_sequence |= is_set;
        found |= match SessionUse::of(call) {
            Some(SessionUse::Request | SessionUse::SetSetting) => {
                !is_certain || has_unknown_argument(call)
            }
            Some(SessionUse::Sequence) => has_unknown_argument(call),
            Some(SessionUse::Reported) => !(is_certain || is_set || runs_to_its_end),
            Some(SessionUse::ReadSetting) | None => false,
        };
    };
    visit_query(query, true, &mut look);
    visit_gated(query, &mut look);

    // The effect of `setval` is written only after its statement, when a write may have committed.
    found |= sets_sequence && (uses_sequence || query.is_write());
    // A batch would allocate all its sequence values before `currval` has read the first.
    found
        || draws_repeatedly
            && (reads_drawn
                || reader == RowReader::Cursor && !reads_all_rows
                || calls_nextval_twice_per_row(query))
}

/// Visits again, as uncertain, the calls that a condition without columns may prevent. Returns whether the query has such a
/// condition at any depth.
fn visit_gated(query: &mut Query, visit: &mut Visit<'_>) -> bool {
    let mut conditions = query.filter.iter().flat_map(Expr::conjuncts);
    let mut has_gate = !query.from.is_empty()
        && conditions.any(|condition| !condition.reads_columns() && !condition.is_volatile());
    if has_gate {
        query.from.iter_mut().for_each(|tree| visit_tree(tree, false, visit));
    }
    query.for_each_query_mut(&mut |inside| has_gate |= visit_gated(inside, visit));
    if has_gate {
        query.with.iter_mut().for_each(|cte| visit_query(&mut cte.query, false, visit));
    }
    has_gate
}

/// Whether a query calls `nextval` on one sequence in two places. A batch would number its rows column by
/// column.
fn calls_nextval_twice_per_row(query: &Query) -> bool {
    let mut sequences = Vec::new();
    let mut is_repeated = |expr: &Expr| {
        let ExprKind::Call(NEXTVAL, arguments) = &expr.kind else { return false };
        // A computed name may mean any sequence.
        let sequence = match arguments.first().map(|argument| &argument.kind) {
            Some(ExprKind::Const(Datum::Registered(_, oid))) => Some(*oid),
            _ => None,
        };
        let is_known = sequences
            .iter()
            .any(|known: &Option<u32>| known.zip(sequence).is_none_or(|(a, b)| a == b));
        sequences.push(sequence);
        is_known
    };
    let mut found = false;
    if !query.from.is_empty() {
        query.for_each_expr(&mut |expr| found = found || expr.any(&mut is_repeated));
        for derived in query.derived() {
            if let Rows::Query(source) = &derived.rows {
                source.query.for_each_expr(&mut |expr| found = found || expr.any(&mut is_repeated));
            }
        }
    }
    query.for_each_query(&mut |inside| found = found || calls_nextval_twice_per_row(inside));
    found
}

/// A visitor that receives a call, and whether it is evaluated exactly once.
type Visit<'a> = dyn FnMut(&mut Expr, bool) + 'a;

/// Calls `visit` for the calls of a query that use the session, always in the same order. `is_certain` says
/// whether the query runs exactly once.
fn visit_query(query: &mut Query, is_certain: bool, visit: &mut Visit<'_>) {
    let scanned = scanned_ctes(query);
    for common in &mut query.with {
        let runs_once = common.recursion.is_none() && scanned.contains(&common.number);
        visit_query(&mut common.query, is_certain && runs_once, visit);
        if let Some(recursion) = &mut common.recursion {
            visit_query(&mut recursion.query, false, visit);
        }
    }
    // A single FROM item is read to its end, unless there is a limit.
    let has_limit = query.limit.is_some() || query.offset.is_some();
    let reads_all = is_certain && query.from.len() == 1 && !has_limit;
    let mut from = std::mem::take(&mut query.from);
    for tree in &mut from {
        visit_tree(tree, reads_all, visit);
    }
    let is_grouped = query.grouping.is_some() || !query.windows.is_empty();
    let is_one_row = |tree: &JoinTree| matches!(tree, JoinTree::Derived(derived) if matches!(&derived.rows, Rows::Values(rows) if rows.len() == 1));
    let has_one_row = is_certain && from.iter().all(is_one_row) && !is_grouped && !has_limit;
    let mut filter = query.filter.take();
    if let Some(filter) = &mut filter {
        visit_expr(filter, has_one_row, visit);
    }
    let is_certain = has_one_row && filter.is_none() && query.checks.is_empty();
    query.for_each_expr_mut(&mut |expr| visit_expr(expr, is_certain, visit));
    (query.filter, query.from) = (filter, from);
}

/// The numbers of a query's WITH queries that write, or that a FROM reads. Expressions may never reach the others.
fn scanned_ctes(query: &Query) -> Vec<u16> {
    fn add_scanned(query: &Query, numbers: &mut Vec<u16>) {
        for derived in query.derived() {
            match &derived.rows {
                Rows::Cte(number) => numbers.push(*number),
                Rows::Query(nested) => add_scanned(&nested.query, numbers),
                Rows::Set { of, .. } => of.iter().for_each(|arm| add_scanned(arm, numbers)),
                Rows::Values(_) | Rows::Gathered(_) | Rows::Calls { .. } => {}
            }
        }
    }

    let mut numbers = Vec::new();
    if !query.with.is_empty() {
        add_scanned(query, &mut numbers);
    }
    for common in query.with.iter().rev() {
        if common.query.is_write() || common.query.is_merge() || numbers.contains(&common.number) {
            numbers.push(common.number);
            add_scanned(&common.query, &mut numbers);
        }
    }
    numbers
}

fn visit_tree(tree: &mut JoinTree, is_certain: bool, visit: &mut Visit<'_>) {
    match tree {
        JoinTree::Relation(_) => {}
        JoinTree::Join { left, right, on, .. } => {
            visit_tree(left, false, visit);
            visit_tree(right, false, visit);
            if let Some(on) = on {
                visit_expr(on, false, visit);
            }
        }
        JoinTree::Derived(derived) => match &mut derived.rows {
            Rows::Query(nested) => {
                let outer = nested.outer.iter_mut().map(|outer| &mut outer.value);
                outer.for_each(|value| visit_expr(value, false, visit));
                visit_query(&mut nested.query, is_certain, visit);
            }
            Rows::Set { of, .. } => {
                for arm in of.iter_mut() {
                    visit_query(arm, is_certain, visit);
                }
            }
            Rows::Values(rows) => {
                rows.iter_mut().flatten().for_each(|value| visit_expr(value, is_certain, visit));
            }
            Rows::Calls { of, .. } => {
                let arguments = of.iter_mut().flat_map(|call| &mut call.arguments);
                arguments.for_each(|argument| visit_expr(argument, false, visit));
            }
            Rows::Cte(_) | Rows::Gathered(_) => {}
        },
    }
}

fn visit_expr(expr: &mut Expr, is_certain: bool, visit: &mut Visit<'_>) {
    if SessionUse::of(expr).is_some() {
        visit(expr, is_certain);
    }
    if let ExprKind::Subquery(subquery) = &mut expr.kind {
        let is_certain = is_certain && subquery.kind == SubqueryKind::Scalar;
        visit_query(&mut subquery.nested.query, is_certain, visit);
    }
    // These expressions may skip every operand after the first.
    let is_lazy = matches!(
        expr.kind,
        ExprKind::And(_)
            | ExprKind::Or(_)
            | ExprKind::Coalesce(_)
            | ExprKind::Case { .. }
            | ExprKind::In { .. }
    );
    let mut is_first = true;
    expr.for_each_operand_mut(&mut |operand| {
        visit_expr(operand, is_certain && (is_first || !is_lazy), visit);
        is_first = false;
    });
}
