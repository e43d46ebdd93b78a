//! Cursors and prepared statements: DECLARE, FETCH, MOVE, CLOSE, PREPARE and EXECUTE.

use pg_query::DeparseOptions;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, FetchDirection};
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_ir::bound::{CursorLocks, Expr, Query};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_parser::{unsupported, words};
use phantom_statement::internal_requests::RowReader;
use phantom_statement::{CursorDeclaration, Direction, ExecutedValue, FetchRows, Utility};
use phantom_types::{DateOutput, Datum, EvalContext, NO_TYPMOD, SessionFormat, TypeId, format};

use super::execute::{as_parameter, wrong_parameter_type};
use super::expr::coerce::assignment_cast;
use super::expr::location_of;
use super::{Binder, Bound, BoundStatement, node_of};

/// Bits of DECLARE's options, as the grammar sets them.
const BINARY: i32 = 0x01;
const SCROLL: i32 = 0x02;
const NO_SCROLL: i32 = 0x04;
const INSENSITIVE: i32 = 0x08;
const ASENSITIVE: i32 = 0x10;
const HOLD: i32 = 0x20;

/// `42P11`
pub(super) const INVALID_CURSOR_DEFINITION: SqlState = SqlState(*b"42P11");

/// Binds DECLARE as its query, and keeps the cursor's options separately.
pub(super) fn declare_cursor(
    binder: &mut Binder<'_>,
    declare: &protobuf::DeclareCursorStmt,
) -> Result<BoundStatement> {
    let has = |options: i32| declare.options & options == options;
    for (both, words) in [
        (SCROLL | NO_SCROLL, "SCROLL and NO SCROLL"),
        (ASENSITIVE | INSENSITIVE, "ASENSITIVE and INSENSITIVE"),
    ] {
        if has(both) {
            return Err(Error::new(
                INVALID_CURSOR_DEFINITION,
                format!("cannot specify both {words}"),
            ));
        }
    }

    let query = node_of(declare.query.as_deref());
    let Some(Node::SelectStmt(select)) = query else {
        return Err(Error::unsupported(format!("a cursor for {}", words::of(query))));
    };
    let bound = binder.select_statement(select)?;
    if let Bound::Query(query) = &bound.0 {
        check_read_only(query, declare.options)?;
    }

    binder.routines.cursor = Some(CursorLocks::AtStart);
    binder.routines.reader = RowReader::Cursor;
    binder.routines.is_named_cursor = !has(HOLD);
    binder.extras.declared = Some(CursorDeclaration {
        name: declare.portalname.clone(),
        scroll: (has(SCROLL) || has(NO_SCROLL)).then(|| has(SCROLL)),
        is_binary: declare.options & BINARY != 0,
        is_with_hold: declare.options & HOLD != 0,
        query: text_of(query.expect("DECLARE has a query"))?,
    });
    if let (Some(node), Bound::Query(bound), false) =
        (query, &bound.0, binder.routines.has_variables())
    {
        super::locking_cursor::split(binder, node, bound, None);
    }

    Ok(bound)
}

/// Refuses a query that writes, and the options that a cursor with a locking clause cannot have.
fn check_read_only(query: &Query, options: i32) -> Result<()> {
    if query.is_write() {
        let message = "DECLARE CURSOR must not contain data-modifying statements in WITH";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let Some(clause) = query.locks.first().map(|lock| lock.strength) else { return Ok(()) };
    let (error, kind) = if options & SCROLL != 0 {
        let message = format!("DECLARE SCROLL CURSOR ... {clause} is not supported");
        (Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message), "Scrollable")
    } else if options & INSENSITIVE != 0 {
        let message = format!("DECLARE INSENSITIVE CURSOR ... {clause} is not valid");
        (Error::new(INVALID_CURSOR_DEFINITION, message), "Insensitive")
    } else {
        return Ok(());
    };
    Err(error.with_detail(format!("{kind} cursors must be READ ONLY.")))
}

/// Binds PREPARE. The prepared statement itself is bound when it runs.
pub(super) fn prepare_statement(
    binder: &mut Binder<'_>,
    prepare: &protobuf::PrepareStmt,
) -> Result<Utility> {
    let mut types = Vec::with_capacity(prepare.argtypes.len());
    for argument in &prepare.argtypes {
        let Some(Node::TypeName(name)) = node_of(Some(argument)) else {
            return Err(Error::internal("a type has no name"));
        };
        types.push(binder.resolve_type(name)?.0.0);
    }
    let statement = node_of(prepare.query.as_deref());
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

/// Binds EXECUTE. Its values are evaluated now.
pub(super) fn execute_statement(
    binder: &mut Binder<'_>,
    execute: &protobuf::ExecuteStmt,
) -> Result<Utility> {
    // Plain literals are converted at each run, so sessions can share the bound EXECUTE, whichever statements
    // they have prepared.
    let is_literal = |node| matches!(node_of(Some(node)), Some(Node::AConst(_)));
    let is_shared = execute.params.iter().all(is_literal);
    binder.dependencies.is_single_use |= !is_shared;

    let target = binder.context.session.and_then(|session| session.prepared.get(&execute.name));
    let target =
        target.filter(|statement| !is_shared && statement.parameters.len() == execute.params.len());
    let types = target.map_or_default(|statement| statement.parameters.as_slice());
    let values = executed_values(binder, execute, types)?;
    Ok(Utility::Execute { name: execute.name.clone(), values })
}

/// Converts a value of an EXECUTE to the type of the parameter with index `at`.
///
/// # Errors
/// `42804` if there is no assignment cast, and the errors of that cast or of the type's input.
pub fn parameter_value(
    value: &ExecutedValue,
    at: usize,
    ty: TypeId,
    eval: &EvalContext,
) -> Result<Datum> {
    let read_as = |ty| match &value.text {
        Some(text) => format::read_text(ty, NO_TYPMOD, text, eval)
            .map_err(|error| error.with_position(value.position)),
        None => Ok(Datum::Null),
    };
    if [ty, TypeId::UNKNOWN].contains(&value.ty) {
        return read_as(ty);
    }

    let Some(cast) = assignment_cast(Expr::constant(read_as(value.ty)?, value.ty), ty) else {
        let error = wrong_parameter_type(at, unsupported::shown(value.ty), unsupported::shown(ty));
        return Err(error.with_position(value.position));
    };
    Scope::new(&[], eval).value(&cast, &NoColumns)
}

/// The values of an EXECUTE. `types` are those of the parameters, if they are known.
pub(super) fn executed_values(
    binder: &mut Binder<'_>,
    execute: &protobuf::ExecuteStmt,
    types: &[TypeId],
) -> Result<Vec<ExecutedValue>> {
    let mut values = Vec::with_capacity(execute.params.len());
    for param in &execute.params {
        let param = node_of(Some(param)).ok_or_else(|| Error::internal("a value is missing"))?;
        let clause = binder.level.no_aggregates_in.replace("EXECUTE parameters");
        let sets = binder.level.no_set_functions_in.replace("EXECUTE parameters");
        let mut value = binder.expr(param)?.expr;
        if let Some(ty) = types.get(values.len()) {
            value = as_parameter(binder, value, *ty, values.len(), location_of(param))?;
        }
        (binder.level.no_aggregates_in, binder.level.no_set_functions_in) = (clause, sets);
        if value.has_subquery() {
            let error = Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "a subquery in EXECUTE is not supported",
            );
            return Err(binder.context.located(location_of(param), error));
        }
        if value.has_call() {
            let error = Error::unsupported("a call of a routine in EXECUTE");
            return Err(binder.context.located(location_of(param), error));
        }
        let ty = value.ty;
        let value = Scope::new(&[], binder.context.eval).value(&value, &NoColumns);
        let value = value.map_err(|error| {
            // Evaluation here cannot be cancelled, and has no access to sequences.
            let is_refused = error.sqlstate.as_str().starts_with("53")
                || binder.context.eval.meter.ran_out() && error.sqlstate.as_str() == "XX000";
            let unsupported_error =
                Error::unsupported("EXECUTE with a large computed value or a sequence call");
            if is_refused {
                binder.context.located(location_of(param), unsupported_error)
            } else {
                error
            }
        })?;
        let text = (!value.is_null()).then(|| exact_text(&value, ty, binder.context.eval));
        let position = phantom_parser::position_of(binder.context.text, location_of(param));
        values.push(ExecutedValue { text, ty, position });
    }
    Ok(values)
}

/// Binds FETCH and MOVE.
pub(super) fn fetch(fetch: &protobuf::FetchStmt) -> Utility {
    let direction = match fetch.direction() {
        FetchDirection::FetchForward | FetchDirection::Undefined => Direction::Forward,
        FetchDirection::FetchBackward => Direction::Backward,
        FetchDirection::FetchAbsolute => Direction::Absolute,
        FetchDirection::FetchRelative => Direction::Relative,
    };
    let cursor = fetch.portalname.clone();
    Utility::Fetch(FetchRows { cursor, direction, count: fetch.how_many, is_move: fetch.ismove })
}

/// Prints a syntax tree as SQL.
pub fn text_of(statement: &Node) -> Result<String> {
    let text = statement.deparse(DeparseOptions::default());
    text.map_err(|error| Error::internal(format!("cannot deparse a statement: {error}")))
}

/// The text of a parameter: in the session's formats, unless they would be read as another value.
fn exact_text(value: &Datum, ty: TypeId, eval: &EvalContext) -> String {
    let mut text = String::new();
    format::write_text(value, &eval.format, &mut text);
    let is_exact = eval.format.date_output == DateOutput::Iso && eval.format.extra_float_digits > 0;
    if !is_exact
        && !format::read_text(ty, NO_TYPMOD, &text, eval).is_ok_and(|datum| datum == *value)
    {
        let exact = SessionFormat {
            date_output: DateOutput::Iso,
            extra_float_digits: 1,
            ..SessionFormat::clone(&eval.format)
        };
        text.clear();
        format::write_text(value, &exact, &mut text);
    }
    text
}
