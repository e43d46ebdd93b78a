//! Functions that return a statement's context, and random values.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Datum, EvalContext, Notification, Right, Securable, SequenceBounds};

use super::definition::{Function, function};
use crate::Kernel;

const NOW: Kernel = Kernel::scalar(|_, cx| Ok(Datum::TimestampTz(cx.transaction_time)));
const STATEMENT_TIMESTAMP: Kernel =
    Kernel::scalar(|_, cx| Ok(Datum::TimestampTz(cx.statement_time)));
/// `clock_timestamp()`. The clock of the node that evaluates it may lag behind the gateway's.
const CLOCK_TIMESTAMP: Kernel = Kernel::scalar(|_, cx| {
    Ok(Datum::TimestampTz(cx.volatile_state.wall_time().unwrap_or(i64::MIN).max(cx.statement_time)))
});
const CURRENT_DATABASE: Kernel = Kernel::scalar(|_, cx| Ok(Datum::Text(cx.database.clone())));
const PGSQL_VERSION: Kernel = Kernel::scalar(|_, cx| Ok(Datum::Text(cx.server_version.clone())));
/// `pg_notify(channel, payload)`. The session sends it when its transaction commits.
const PG_NOTIFY: Kernel = Kernel::scalar(|args, cx| {
    let text = |at: usize| if let Datum::Text(text) = &args[at] { text } else { "" };
    cx.volatile_state.sequences.notify(Notification::new(text(0), text(1))?)?;
    Ok(Datum::text(""))
});
/// `nextval(regclass)`
const NEXTVAL: Kernel = Kernel::scalar(|args, cx| match args {
    [Datum::Registered(_, sequence)] => {
        cx.volatile_state.sequences.next_value(*sequence).map(Datum::Int8)
    }
    other => unreachable!("unexpected nextval argument {other:?}"),
});
/// The fallback for `currval` and `lastval` if the session has not rewritten the call.
const CURRVAL: Kernel = Kernel::scalar(|_, _| {
    Err(Error::unsupported("calling currval() or lastval() in this context"))
});
/// The rewritten form of `currval` and `lastval`. Arguments: the sequence (NULL for any), the
/// session's last value or NULL, and the error message to use if there is no value.
const CURRVAL_REWRITTEN: Kernel = Kernel::scalar(|args, cx| {
    let [sequence, known, Datum::Text(why)] = args else {
        unreachable!("unexpected currval arguments {args:?}")
    };
    let sequence = match sequence {
        Datum::Registered(_, sequence) => Some(*sequence),
        _ => None,
    };
    match (cx.volatile_state.sequences.last_allocated(sequence), known) {
        (Some(value), _) => Ok(Datum::Int8(value)),
        (None, Datum::Null) => Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, &**why)),
        (None, known) => Ok(known.clone()),
    }
});
/// `setval(sequence, value[, is_called])`. The caller that runs the statement applies the change.
const SETVAL: Kernel = Kernel::scalar(|args, cx| match args {
    [Datum::Registered(_, oid), Datum::Int8(value), rest @ ..] => {
        check_may_set(cx, *oid)?;
        let SequenceBounds { name, min, max } = bounds(cx, *oid)?;
        if !(min..=max).contains(value) {
            let message = format!(
                "setval: value {value} is out of bounds for sequence \"{name}\" ({min}..{max})"
            );
            return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message));
        }
        let is_called = rest.first().is_none_or(|is_called| is_called.as_bool() == Some(true));
        cx.volatile_state.sequences.set(*oid, *value, is_called);
        Ok(Datum::Int8(*value))
    }
    other => unreachable!("unexpected setval arguments {other:?}"),
});
/// The columns `last_value` and `is_called` of a sequence that is read as a relation.
const LAST_VALUE: Kernel = Kernel::scalar(|args, cx| Ok(Datum::Int8(state(args, cx)?.0)));
const IS_CALLED: Kernel = Kernel::scalar(|args, cx| Ok(Datum::Bool(state(args, cx)?.1)));
/// `pg_sequence_last_value(sequence)`: NULL until it has given a value.
const SEQUENCE_LAST_VALUE: Kernel = Kernel::scalar(|args, cx| {
    let (value, is_called) = state(args, cx)?;
    Ok(if is_called { Datum::Int8(value) } else { Datum::Null })
});

/// The `last_value` and `is_called` of a sequence.
fn state(args: &[Datum], cx: &EvalContext) -> Result<(i64, bool)> {
    match args {
        [Datum::Registered(_, sequence)] => cx.volatile_state.sequences.state(*sequence),
        other => unreachable!("expected a sequence, got {other:?}"),
    }
}

/// `random()`: a number in 0..1 with 53 random bits.
const DRANDOM: Kernel = Kernel::scalar(|_, cx| {
    Ok(Datum::Float8((cx.volatile_state.next_u64() >> 11) as f64 / (1_u64 << 53) as f64))
});

/// Checks the UPDATE privilege on a sequence. The check runs here because a row or a parameter may name the
/// sequence.
fn check_may_set(cx: &EvalContext, oid: u32) -> Result<()> {
    if cx.format.names.has_right(Securable::Relation(oid), Right::Update) {
        return Ok(());
    }
    let message = format!("permission denied for sequence {}", bounds(cx, oid)?.name);
    Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
}

/// Looks a sequence's bounds up in the catalog.
///
/// # Errors
/// `42809` if the relation is not a sequence.
fn bounds(cx: &EvalContext, oid: u32) -> Result<SequenceBounds> {
    let names = &cx.format.names;
    names.sequence(oid).ok_or_else(|| {
        if let Some(name) = names.name_of(oid) {
            let message = format!("\"{name}\" is not a sequence");
            return Error::new(sqlstate::WRONG_OBJECT_TYPE, message);
        }
        let message = format!("could not open relation with OID {oid}");
        Error::new(sqlstate::UNDEFINED_TABLE, message)
    })
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("version()", PGSQL_VERSION),
    function("current_database()", CURRENT_DATABASE),
    function("now()", NOW),
    function("nextval(regclass)", NEXTVAL),
    function("currval(regclass)", CURRVAL),
    function("setval(regclass, int8)", SETVAL),
    function("random()", DRANDOM),
    function("setval(regclass, int8, bool)", SETVAL),
    function("lastval()", CURRVAL),
    function("transaction_timestamp()", NOW),
    function("statement_timestamp()", STATEMENT_TIMESTAMP),
    function("clock_timestamp()", CLOCK_TIMESTAMP),
    function("pg_notify(text, text)", PG_NOTIFY),
    function("pg_sequence_last_value(regclass)", SEQUENCE_LAST_VALUE),
    function("(regclass) -> int8 volatile", LAST_VALUE).oid(9060),
    function("(regclass) -> bool volatile", IS_CALLED).oid(9061),
    function("(regclass, int8, text) -> int8 volatile nonstrict", CURRVAL_REWRITTEN).oid(9062),
];
