//! Calls that depend on the session: `current_setting`, `set_config`, `currval`, `lastval` and
//! others.
//!
//! Just before a statement runs, the session replaces these calls with their values, and resolves
//! sequence names that are looked up at run time. The executor thus needs no session state.
//! If that would change the result, the binder has made the call a statement of its own (`SessionUse`).

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, LAST_VALUE, NEXTVAL, SETVAL};
use phantom_functions::catalog::{EXPORT_SNAPSHOT, IMPORT_SNAPSHOT, SET_LIMIT};
use phantom_ir::bound::{Expr, ExprKind, Query};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId, format};

use crate::needs::{self, Need};
use crate::prepared::internal_requests::is_internal_request;
use crate::prepared::{Body, Planned, Prepared};

/// The OIDs of `current_setting` and `set_config`, and of the other calls that read or change the
/// session's state.
const CALLS: [u32; 7] = [2077, 3294, SET_CONFIG, SET_LIMIT, RAW, EXPORT_SNAPSHOT, IMPORT_SNAPSHOT];
const SET_CONFIG: u32 = 2078;
pub(super) const CURRENT_SETTING: [u32; 2] = [2077, 3294];
pub(super) const NOTIFY: u32 = 3036;
/// The OID of the call that returns a setting as `pg_settings` shows it.
pub const RAW: u32 = 9063;
/// The OIDs of calls about the session: `pg_backend_pid()`, `pg_conf_load_time()`,
/// `pg_postmaster_start_time()`, `txid_current()` and `phantom_session_token()`. Then those about
/// its node, such as `pg_is_in_recovery()` and `pg_current_wal_lsn()`.
const FACTS: [(u32, Fact); 22] = [
    (5059, Fact::Transaction),
    (3348, Fact::AssignedTransaction),
    (5060, Fact::AssignedTransaction),
    (810, Fact::Encoding),
    (817, Fact::Query),
    (2196, Fact::ClientAddress),
    (2197, Fact::ClientPort),
    (2198, Fact::ServerAddress),
    (2199, Fact::ServerPort),
    (3163, Fact::TriggerDepth),
    (2026, Fact::Pid),
    (2034, Fact::Start),
    (2560, Fact::Start),
    (2943, Fact::Transaction),
    (9065, Fact::Token),
    (3810, Fact::IsStandby),
    (2849, Fact::Position),
    (2852, Fact::Position),
    (3330, Fact::Position),
    (3820, Fact::Position),
    (3821, Fact::Position),
    (3830, Fact::LastCommit),
];
pub(super) const CURRVAL: u32 = 1575;
pub(super) const LASTVAL: u32 = 2559;
/// The OID that `currval` and `lastval` are rewritten to. A value that the statement itself has allocated
/// takes precedence over the session's.
const LAST_ALLOCATED: u32 = 9062;

/// The sequence values that a session has allocated or set last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LastValues {
    /// The result of `currval`, by the OIDs of sequences.
    pub of_sequences: Map<u32, i64>,
    /// The sequence that `lastval` reads.
    pub last_sequence: Option<u32>,
}

/// A property of the session or its node. Its text is empty for NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fact {
    /// Its pid.
    Pid,
    /// The number of triggers that it is running, one inside the other.
    TriggerDepth,
    /// The node's start time, in microseconds since 2000-01-01 UTC.
    Start,
    /// The number of its transaction.
    Transaction,
    /// That number, if the transaction has written or has asked for it.
    AssignedTransaction,
    /// `client_encoding`
    Encoding,
    /// The text that its client has sent.
    Query,
    /// The client's IP address.
    ClientAddress,
    /// The client's port.
    ClientPort,
    /// The IP address at which the node has accepted the connection.
    ServerAddress,
    /// The port of that address.
    ServerPort,
    /// The newest commit that the session has seen, for another session's `phantom.session_token`.
    Token,
    /// 1 unless its node is the primary.
    IsStandby,
    /// The node's applied log position, in bytes.
    Position,
    /// The time of the last commit that the node has applied, in the unit of `Start`; 0 if there
    /// was none.
    LastCommit,
}

/// A statement's request to its session, which returns a value as text.
#[derive(Clone, Copy, Debug)]
pub enum SessionRequest<'a> {
    /// Read a setting.
    Show(&'a str),
    /// Read a setting in its base unit.
    ShowRaw(&'a str),
    /// Read the last value allocated from a sequence, or from any; `55000` if there is none.
    LastValue(Option<u32>),
    /// Read a `Fact`.
    ReadFact(Fact),
    /// An identifier by which other sessions can use the transaction's snapshot.
    ExportSnapshot,
    /// The snapshot of an identifier, for the session's transaction.
    ImportSnapshot(&'a str),
    /// Set a setting, or reset it to its default.
    Set {
        /// The setting's name.
        name: &'a str,
        /// Its new value.
        value: Option<&'a str>,
        /// As SET LOCAL does.
        local: bool,
    },
}

/// The way in which a built-in function uses its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionUse {
    /// The call reads a setting.
    ReadSetting,
    /// The call changes a setting.
    SetSetting,
    /// The call allocates a value from a sequence, or returns the value that was allocated last.
    Sequence,
    /// The call is an internal request, such as an advisory lock.
    Request,
    /// The executor reports its effect when the statement ends: `setval` and `pg_notify`.
    Reported,
}

impl SessionUse {
    /// The use that an expression itself makes, apart from its operands.
    pub fn of(expr: &Expr) -> Option<Self> {
        let ExprKind::Call(oid, _) = expr.kind else { return None };
        match oid {
            SET_CONFIG | SET_LIMIT => Some(Self::SetSetting),
            NEXTVAL | CURRVAL | LASTVAL | LAST_VALUE => Some(Self::Sequence),
            _ if CURRENT_SETTING.contains(&oid) => Some(Self::ReadSetting),
            _ if oid == NOTIFY || SETVAL.contains(&oid) => Some(Self::Reported),
            _ => is_internal_request(expr).then_some(Self::Request),
        }
    }
}

/// Whether an expression is a call that depends on the session.
pub fn is_session_call(expr: &Expr) -> bool {
    let ExprKind::Call(oid, arguments) = &expr.kind else { return false };
    let is_looked_up = || !matches!(arguments.as_slice(), [Expr { kind: ExprKind::Const(_), .. }]);
    CALLS.contains(oid)
        || fact(*oid).is_some()
        || matches!(*oid, CURRVAL | LASTVAL)
        || matches!(*oid, NEXTVAL | LAST_VALUE) && is_looked_up()
}

/// Whether an expression is a call that returns a position in the log.
pub(super) fn is_position(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Call(oid, _) if fact(oid) == Some(Fact::Position))
}

fn fact(oid: u32) -> Option<Fact> {
    FACTS.iter().find(|(known, _)| *known == oid).map(|(_, fact)| *fact)
}

/// Whether an expression's value varies by row.
fn reads_rows(expr: &Expr) -> bool {
    expr.any(&mut |expr| {
        matches!(
            expr.kind,
            ExprKind::Column { .. }
                | ExprKind::GroupKey(_)
                | ExprKind::AggregateRef(_)
                | ExprKind::Previous
                | ExprKind::Subquery(_)
        )
    })
}

/// The state for replacing a statement's calls with their values.
struct CallResolver<'a> {
    session: &'a mut dyn FnMut(SessionRequest<'_>) -> Result<String>,
    values: Scope<'a>,
    eval: &'a EvalContext,
    failed: Option<Error>,
    /// Whether an unknown setting fails the statement even without rows. PostgreSQL reads those of WHERE while planning.
    is_in_filter: bool,
}

impl Body {
    /// Checks that the sequences exist which a query names by their OIDs. Its plan would otherwise never be current.
    ///
    /// # Errors
    /// `42P01`.
    pub fn check_sequences(&self, catalog: &CatalogSnapshot) -> Result<()> {
        let Self::Query(planned) = self else { return Ok(()) };
        match planned.sequences.iter().find(|(oid, _)| catalog.table_by_oid(*oid).is_none()) {
            Some((oid, _)) => Err(Error::new(
                sqlstate::UNDEFINED_TABLE,
                format!("could not open relation with OID {oid}"),
            )),
            None => Ok(()),
        }
    }
}

impl Prepared {
    /// Whether the statement has calls that depend on the session.
    pub fn asks_settings(&self) -> bool {
        matches!(&self.body, Body::Query(planned) if planned.asks.session)
    }

    /// The statement with those calls replaced by the values that `session` returns. A `SharedPlan` appends
    /// them to the parameters instead.
    ///
    /// # Errors
    /// Any error from `session`; `42704` for an unknown setting.
    pub fn with_settings(
        &self,
        parameters: &mut Arc<[Datum]>,
        eval: &EvalContext,
        session: &mut dyn FnMut(SessionRequest<'_>) -> Result<String>,
    ) -> Result<Self> {
        let Body::Query(planned) = &self.body else { return Ok(self.clone()) };

        let bounded = eval.bounded();
        let mut asked = CallResolver {
            session,
            values: Scope::new(parameters, &bounded),
            eval,
            failed: None,
            is_in_filter: false,
        };
        if let Some(shared) = &planned.shared
            && parameters.len() == planned.query.parameters.len()
            && let Ok(values) =
                shared.calls.iter().map(|call| asked.value_of(call)).collect::<Result<Vec<_>>>()
        {
            *parameters = parameters.iter().cloned().chain(values).collect();
            return Ok(Self { body: Body::Query(Arc::clone(&shared.planned)), ..self.clone() });
        }
        let mut query = Query::clone(&planned.query);
        asked.answer_query(&mut query);
        if let Some(error) = asked.failed {
            return Err(error);
        }
        let body = Body::Query(Arc::new(Planned::new(query, planned.tables.clone())));
        Ok(Self { body, ..self.clone() })
    }
}

impl CallResolver<'_> {
    fn answer_query(&mut self, query: &mut Query) {
        self.is_in_filter = true;
        query.filter.iter_mut().for_each(|filter| self.answer(filter));
        self.is_in_filter = false;
        query.for_each_expr_mut(&mut |expr| self.answer(expr));
        query.for_each_query_mut(&mut |inside| self.answer_query(inside));
    }

    fn answer(&mut self, expr: &mut Expr) {
        expr.for_each_operand_mut(&mut |operand| self.answer(operand));
        if !is_session_call(expr) || self.failed.is_some() {
            return;
        }
        let ExprKind::Call(oid, arguments) = &expr.kind else { return };

        let answered = match *oid {
            oid if fact(oid).is_some() => self.fact(fact(oid), expr.ty),
            NEXTVAL | CURRVAL | LASTVAL | LAST_VALUE => self.of_sequence(*oid, arguments),
            SET_LIMIT => {
                self.set_limit(arguments).map(|limit| Expr::constant(limit, TypeId::FLOAT4))
            }
            oid => self.value(oid, arguments).map(|value| Expr::constant(value, TypeId::TEXT)),
        };
        match answered {
            Ok(answered) => *expr = answered,
            Err(error)
                if CURRENT_SETTING.contains(oid)
                    && error.sqlstate == sqlstate::UNDEFINED_OBJECT
                    && !self.is_in_filter =>
            {
                *expr = Expr::null(expr.ty).only_if(Expr::truth(false).or_fail(
                    error.sqlstate,
                    &error.message,
                    None,
                ));
            }
            Err(error) => self.failed = Some(error),
        }
    }

    fn fact(&mut self, fact: Option<Fact>, ty: TypeId) -> Result<Expr> {
        let known =
            (self.session)(SessionRequest::ReadFact(fact.expect("the function reads a fact")))?;
        if known.is_empty() {
            return Ok(Expr::null(ty));
        }
        if matches!(ty, TypeId::TEXT | TypeId::NAME | TypeId::INET | TypeId::XID8) {
            return Ok(Expr::constant(format::read_text(ty, NO_TYPMOD, &known, self.eval)?, ty));
        }
        let known: i64 = known.parse().expect("the other facts are numbers");
        let value = match ty {
            TypeId::BOOL => Datum::Bool(known != 0),
            TypeId::PG_LSN => Datum::Lsn(known.cast_unsigned()),
            TypeId::TIMESTAMPTZ if known == 0 => Datum::Null,
            TypeId::TIMESTAMPTZ => Datum::TimestampTz(known),
            TypeId::INT4 => Datum::Int4(known as i32),
            _ => Datum::Int8(known),
        };
        Ok(Expr::constant(value, ty))
    }

    /// Sets the threshold of the operator `%`, and returns it.
    fn set_limit(&mut self, arguments: &[Expr]) -> Result<Datum> {
        let [Datum::Float4(limit)] = self.given(arguments)?[..] else { return Ok(Datum::Null) };
        let (name, value) = ("pg_trgm.similarity_threshold", limit.to_string());
        (self.session)(SessionRequest::Set { name, value: Some(&value), local: false })?;
        Ok(Datum::Float4(limit))
    }

    /// Rewrites a sequence call whose argument can now be evaluated.
    fn of_sequence(&mut self, oid: u32, arguments: &[Expr]) -> Result<Expr> {
        let [sequence] = self.given(arguments)?.try_into().unwrap_or([Datum::Null]);
        let of = match sequence {
            Datum::Registered(_, of) => Some(of),
            _ if oid != LASTVAL => return Ok(Expr::null(TypeId::INT8)),
            _ => None,
        };
        let mut call = vec![Expr::constant(sequence, TypeId::REGCLASS)];
        if oid == LAST_VALUE {
            let call =
                Expr { kind: ExprKind::Call(oid, call), ty: TypeId::INT8, typmod: NO_TYPMOD };
            needs::check(needs::sequence_of(&call).as_slice(), &self.eval.format.names)?;
            return Ok(call);
        }
        if oid == NEXTVAL {
            needs::check(of.map(Need::for_nextval).as_slice(), &self.eval.format.names)?;
        } else {
            let known = match (self.session)(SessionRequest::LastValue(of)) {
                Err(error) if error.sqlstate == sqlstate::INSUFFICIENT_PRIVILEGE => {
                    return Err(error);
                }
                known => known,
            };
            let value = known.as_ref().ok().and_then(|value| value.parse().ok());
            let why = known.err().map_or_default(|error| error.message.clone());
            call.push(Expr::constant(value.map_or(Datum::Null, Datum::Int8), TypeId::INT8));
            call.push(Expr::constant(Datum::text(&why), TypeId::TEXT));
        }
        let oid = if oid == NEXTVAL { NEXTVAL } else { LAST_ALLOCATED };
        Ok(Expr { kind: ExprKind::Call(oid, call), ty: TypeId::INT8, typmod: NO_TYPMOD })
    }

    /// Evaluates a call's arguments, which must not depend on rows.
    fn given(&self, arguments: &[Expr]) -> Result<Vec<Datum>> {
        if arguments.iter().any(reads_rows) {
            return Err(Error::unsupported(
                "a setting or sequence function with an argument that depends on a row",
            ));
        }
        arguments.iter().map(|argument| self.values.value(argument, &NoColumns)).collect()
    }

    fn value_of(&mut self, call: &Expr) -> Result<Datum> {
        let ExprKind::Call(oid, arguments) = &call.kind else {
            unreachable!("the expression is a call")
        };
        self.value(*oid, arguments)
    }

    fn value(&mut self, oid: u32, arguments: &[Expr]) -> Result<Datum> {
        let values = self.given(arguments)?;
        let (request, may_be_missing) = match values.as_slice() {
            [Datum::Text(name), value, local] if oid == SET_CONFIG => {
                let value = match value {
                    Datum::Text(value) => Some(&**value),
                    _ => None,
                };
                (SessionRequest::Set { name, value, local: local.as_bool() == Some(true) }, false)
            }
            _ if oid == SET_CONFIG => {
                let message = "SET requires parameter name";
                return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message));
            }
            [] if oid == EXPORT_SNAPSHOT => (SessionRequest::ExportSnapshot, false),
            [Datum::Text(name)] if oid == IMPORT_SNAPSHOT => {
                (SessionRequest::ImportSnapshot(name), false)
            }
            [Datum::Text(name)] if oid == RAW => (SessionRequest::ShowRaw(name), false),
            [Datum::Text(name)] => (SessionRequest::Show(name), false),
            [Datum::Text(name), Datum::Bool(may_be_missing)] => {
                (SessionRequest::Show(name), *may_be_missing)
            }
            _ => return Ok(Datum::Null),
        };
        match (self.session)(request) {
            Err(error) if may_be_missing && error.sqlstate == sqlstate::UNDEFINED_OBJECT => {
                Ok(Datum::Null)
            }
            shown => shown.map(|value| Datum::text(&value)),
        }
    }
}
