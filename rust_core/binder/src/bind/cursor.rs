//! Cursors and prepared statements: DECLARE, FETCH, MOVE, CLOSE, PREPARE and EXECUTE.

use pg_query::DeparseOptions;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, FetchDirection};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::CursorLocks;
use phantom_query::scalar::{NoColumns, Scope};
use phantom_types::{Datum, format};

use super::expr::location_of;
use super::{Binder, Bound, BoundStatement, inner, words};
use crate::parse;
use crate::statement::{Declared, FetchRows, Utility};

/// Bits of DECLARE's options, as the grammar sets them.
const BINARY: i32 = 0x01;
const SCROLL: i32 = 0x02;
const HOLD: i32 = 0x20;
/// The row count that the grammar produces for ALL.
const ALL: i64 = i64::MAX;

/// Binds DECLARE as its query, and keeps the cursor's options separately.
pub(super) fn declare_cursor(
    binder: &mut Binder<'_>,
    declare: &protobuf::DeclareCursorStmt,
) -> Result<BoundStatement> {
    if declare.options & SCROLL != 0 {
        return Err(Error::unsupported("DECLARE .. SCROLL CURSOR"));
    }
    let query = inner(declare.query.as_deref());
    let Some(Node::SelectStmt(select)) = query else {
        return Err(Error::unsupported(format!("a cursor for {}", words::of(query))));
    };
    let bound = binder.select_statement(select)?;
    let locking = match &bound.0 {
        Bound::Query(query) if declare.options & HOLD == 0 && !binder.routines.has_variables() => {
            binder.locking_cursor(select, query)
        }
        _ => None,
    };
    binder.routines.cursor = locking.is_none().then_some(CursorLocks::AtStart);
    binder.declared = Some(Declared {
        locking: locking.map(Arc::new),
        name: declare.portalname.clone(),
        is_binary: declare.options & BINARY != 0,
        outlives: declare.options & HOLD != 0,
        query: text_of(query.expect("DECLARE has a query"))?,
    });
    Ok(bound)
}

/// Binds PREPARE. The prepared statement itself is bound when it runs.
pub(super) fn prepare_statement(
    binder: &mut Binder<'_>,
    prepare: &protobuf::PrepareStmt,
) -> Result<Utility> {
    let mut types = Vec::with_capacity(prepare.argtypes.len());
    for argument in &prepare.argtypes {
        let Some(Node::TypeName(name)) = inner(Some(argument)) else {
            return Err(Error::internal("a type has no name"));
        };
        types.push(binder.resolve_type(name)?.0.0);
    }
    let statement = inner(prepare.query.as_deref());
    let Some(
        statement @ (Node::SelectStmt(_)
        | Node::InsertStmt(_)
        | Node::UpdateStmt(_)
        | Node::MergeStmt(_)
        | Node::DeleteStmt(_)),
    ) = statement
    else {
        return Err(Error::unsupported(format!("PREPARE of {}", words::of(statement))));
    };
    let text = text_of(statement)?;
    Ok(Utility::Prepare { name: prepare.name.clone(), text, types })
}

/// Binds EXECUTE. Its values are evaluated now, and get their types from the prepared
/// statement.
pub(super) fn execute_statement(
    binder: &mut Binder<'_>,
    execute: &protobuf::ExecuteStmt,
) -> Result<Utility> {
    let mut values = Vec::with_capacity(execute.params.len());
    for param in &execute.params {
        let param = inner(Some(param)).ok_or_else(|| Error::internal("a value is missing"))?;
        let clause = binder.level.no_aggregates_in.replace("EXECUTE parameters");
        let sets = binder.level.no_sets_in.replace("EXECUTE parameters");
        let value = binder.expr(param)?;
        (binder.level.no_aggregates_in, binder.level.no_sets_in) = (clause, sets);
        if value.has_subquery() {
            let error = Error::unsupported("a subquery in EXECUTE");
            return Err(binder.located(location_of(param), error));
        }
        if value.has_call() {
            let error = Error::unsupported("a call of a routine in EXECUTE");
            return Err(binder.located(location_of(param), error));
        }
        let value = Scope::new(&[], binder.context.eval).value(&value, &NoColumns);
        let value = value.map_err(|error| {
            // Evaluation here cannot be cancelled, and has no access to sequences.
            let is_refused = error.sqlstate.as_str().starts_with("53")
                || binder.context.eval.meter.ran_out() && error.sqlstate.as_str() == "XX000";
            let absent =
                Error::unsupported("EXECUTE with a large computed value or a sequence call");
            if is_refused { binder.located(location_of(param), absent) } else { error }
        })?;
        let text = (!matches!(value, Datum::Null)).then(|| {
            let mut text = String::new();
            format::write_text(&value, &binder.context.eval.format, &mut text);
            text
        });
        values.push((text, parse::position_of(binder.text, location_of(param))));
    }
    binder.dependencies.is_single_use = true;
    Ok(Utility::Execute { name: execute.name.clone(), values })
}

/// Binds FETCH and MOVE. Only forward movement is supported.
///
/// # Errors
/// `0A000` for a direction that selects a single row, `55000` for moving backward.
pub(super) fn fetch(fetch: &protobuf::FetchStmt) -> Result<Utility> {
    let word = if fetch.ismove { "MOVE" } else { "FETCH" };
    let count = match (fetch.direction(), fetch.how_many) {
        (FetchDirection::FetchForward, ALL) => None,
        (FetchDirection::FetchForward, count @ 1..) => Some(count.cast_unsigned()),
        (FetchDirection::FetchForward | FetchDirection::FetchBackward, 0) => {
            return Err(Error::unsupported(format!("{word} of a cursor's current row")));
        }
        (FetchDirection::FetchForward | FetchDirection::FetchBackward, _) => {
            let message = "cursor can only scan forward";
            return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        (FetchDirection::FetchAbsolute, _) => {
            return Err(Error::unsupported(format!("{word} ABSOLUTE")));
        }
        (FetchDirection::FetchRelative | FetchDirection::Undefined, _) => {
            return Err(Error::unsupported(format!("{word} RELATIVE")));
        }
    };
    let cursor = fetch.portalname.clone();
    Ok(Utility::Fetch(FetchRows { cursor, count, is_move: fetch.ismove }))
}

/// Prints a syntax tree as SQL.
pub fn text_of(statement: &Node) -> Result<String> {
    let text = statement.deparse(DeparseOptions::default());
    text.map_err(|error| Error::internal(format!("cannot deparse a statement: {error}")))
}
