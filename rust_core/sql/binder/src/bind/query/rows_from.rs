//! ROWS FROM and WITH ORDINALITY: functions of any kind as sets, whose rows stand side by side.

use std::borrow::Cow;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, RangeFunction};
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{Expr, JoinTree, Rows, SetCall};
use phantom_types::{NO_TYPMOD, TypeId};

use super::rows::{column, set_function_named};
use super::select::{TARGETS_MAX, too_many_targets};
use crate::bind::calls::without_void_parameters;
use crate::bind::expr::array::of_elements;
use crate::bind::expr::{collation, location_of};
use crate::bind::names::column_name;
use crate::bind::routines::table_rows::TableRows;
use crate::bind::routines::{ResolvedCall, Routines};
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, node_of, strings_of};

/// The OID of `unnest(anyarray)`.
const UNNEST: u32 = 2331;

/// A function in FROM, and its column definitions.
type Function<'r> = (Cow<'r, Node>, &'r [protobuf::Node]);

/// Expands a call in FROM: `unnest` of several arrays becomes one call per array.
fn side_by_side(node: &Node) -> Vec<Cow<'_, Node>> {
    let Node::FuncCall(call) = node else { return vec![Cow::Borrowed(node)] };
    if call.args.len() < 2 || strings_of(&call.funcname).last() != Some(&"unnest") {
        return vec![Cow::Borrowed(node)];
    }
    let one = |argument: &protobuf::Node| {
        let args = vec![argument.clone()];
        Cow::Owned(Node::FuncCall(Box::new(protobuf::FuncCall { args, ..(**call).clone() })))
    };
    call.args.iter().map(one).collect()
}

/// The functions of a FROM item.
pub(super) fn functions<'r>(
    binder: &mut Binder<'_>,
    range: &'r RangeFunction,
) -> Result<Vec<Function<'r>>> {
    let mut all = Vec::with_capacity(range.functions.len());
    for item in &range.functions {
        let Some(Node::List(pair)) = node_of(Some(item)) else { continue };
        let Some(function) = node_of(pair.items.first()) else { continue };
        match node_of(pair.items.get(1)) {
            Some(Node::List(defined)) => all.push((Cow::Borrowed(function), &defined.items[..])),
            _ => all.extend(side_by_side(function).into_iter().map(|node| (node, &[][..]))),
        }
    }

    for (function, _) in &mut all {
        if let Node::FuncCall(call) = &**function
            && let Some(shorter) = without_void_parameters(binder, call)?
        {
            *function = Cow::Owned(Node::FuncCall(shorter));
        }
    }

    let Some(Node::ColumnDef(first)) = node_of(range.coldeflist.first()) else { return Ok(all) };
    let message = match all.as_mut_slice() {
        [(_, [_, ..])] => "multiple column definition lists are not allowed for the same function",
        [_] if range.ordinality => "WITH ORDINALITY cannot be used with a column definition list",
        [(_, defined)] => {
            *defined = &range.coldeflist;
            return Ok(all);
        }
        _ if range.is_rowsfrom => {
            "ROWS FROM() with multiple functions cannot have a column definition list"
        }
        _ => "UNNEST() with multiple arguments cannot have a column definition list",
    };
    Err(binder.error(sqlstate::SYNTAX_ERROR, first.location, message))
}

/// Binds a function if it is a user's routine.
pub(super) fn resolve(binder: &mut Binder<'_>, node: &Node) -> Result<Option<ResolvedCall>> {
    match node {
        Node::FuncCall(call) => binder.routine_call(call, None),
        _ => Ok(None),
    }
}

/// The value and the column of a function that returns no set.
pub(super) fn scalar(
    binder: &mut Binder<'_>,
    node: &Node,
    resolved: Option<ResolvedCall>,
) -> Result<(Expr, RangeColumn)> {
    let (value, name) = match resolved {
        Some(ResolvedCall::Value(value, name)) => (value, name),
        _ => (binder.expr(node)?, String::new()),
    };
    let mut value = binder.resolve_unknown_typed(value, location_of(node))?;
    let collation = collation::common_collation(&mut binder.collations(), [&mut value.expr])?;
    let column = RangeColumn { collation, ..RangeColumn::of(&name, &value) };
    Ok((value.expr, column))
}

/// Binds any function as a set. A column that is named after the function has an empty name.
pub(super) fn as_set(
    binder: &mut Binder<'_>,
    node: &Node,
    resolved: Option<ResolvedCall>,
) -> Result<(SetCall, Vec<RangeColumn>)> {
    let location = location_of(node);
    match (resolved, node) {
        (Some(ResolvedCall::Rows { call, columns, .. }), _) => Ok((call, columns)),
        (_, Node::FuncCall(call)) if set_function_named(call).is_some() => {
            let (call, columns) = binder.set_call(call)?;
            if columns.is_empty() {
                let message =
                    "a column definition list is required for functions returning \"record\"";
                return Err(binder.error(sqlstate::SYNTAX_ERROR, location, message));
            }

            Ok((call, columns))
        }
        (resolved, _) => {
            // One value is the only element of an array.
            let (value, column) = scalar(binder, node, resolved)?;
            let ty = value.ty;
            let Some(array) = ty.array().filter(|_| !ty.is_array() && ty != TypeId::RECORD) else {
                let what = format!(
                    "a function of type {} with ROWS FROM or ORDINALITY",
                    binder.type_name(ty)
                );
                return Err(binder.unsupported(location, what));
            };
            let arguments = vec![of_elements(array, vec![value])];
            Ok((SetCall { procedure: UNNEST, arguments, types: vec![ty] }, vec![column]))
        }
    }
}

/// The rows of some calls, and their columns with that of WITH ORDINALITY.
pub(super) fn rows(
    of: Vec<SetCall>,
    mut columns: Vec<RangeColumn>,
    counted: bool,
) -> (Rows, Vec<RangeColumn>) {
    columns.extend(counted.then(|| column("ordinality", TypeId::INT8, NO_TYPMOD)));
    (Rows::Calls { of, counted }, columns)
}

/// Binds one of several functions.
fn member(
    binder: &mut Binder<'_>,
    (node, defined): &Function<'_>,
) -> Result<(SetCall, Vec<RangeColumn>)> {
    let mut is_row = !defined.is_empty();
    let (call, mut columns) = if is_row {
        binder.defined_rows(node, defined)?
    } else {
        let resolved = resolve(binder, node)?;
        is_row = matches!(resolved, Some(ResolvedCall::Rows { is_row: true, .. }));
        // A new column of the table would shift those of the next function.
        if binder.routines.is_printed
            && resolved.as_ref().is_some_and(|call| {
                TableRows::of(&binder.context, &binder.routines, call).is_some()
            })
        {
            return Err(Error::unsupported(
                "a function of a table's rows beside others in a stored query",
            ));
        }
        as_set(binder, node, resolved)?
    };
    if is_row && columns.iter().any(|column| column.ty.is_composite()) {
        return Err(Error::unsupported(
            "a function with a composite column beside others in ROWS FROM",
        ));
    }
    for column in columns.iter_mut().filter(|column| column.name.is_empty()) {
        column.name = column_name(node);
    }
    Ok((call, columns))
}

/// All calls run again for each outer row. PostgreSQL keeps the rows of a call whose arguments read no column.
fn refuse_repeated_effects(routines: &Routines, calls: &[SetCall]) -> Result<()> {
    let is_lateral = |call: &SetCall| call.arguments.iter().any(Expr::reads_columns);
    let is_volatile_routine = |call: &SetCall| {
        routines.callee(call.procedure).is_some()
            && Expr::call(call.procedure, Vec::new(), TypeId::VOID).is_volatile()
    };
    let has_effects = |call: &SetCall| {
        is_volatile_routine(call)
            || call.arguments.iter().any(|argument| argument.has_call() && argument.is_volatile())
    };
    if calls.iter().any(is_lateral)
        && calls.iter().any(|call| !is_lateral(call) && has_effects(call))
    {
        return Err(Error::unsupported(
            "a volatile routine of constants beside a lateral function in ROWS FROM",
        ));
    }
    Ok(())
}

/// Binds a FROM item of several functions.
pub(super) fn bind(
    binder: &mut Binder<'_>,
    range: &RangeFunction,
    functions: &[Function<'_>],
) -> Result<(JoinTree, Scope)> {
    let outer_clause = binder.level.no_aggregates_in.replace("functions in FROM");
    let members = binder.with_lateral_scope(|binder| {
        functions.iter().map(|function| member(binder, function)).collect()
    });
    binder.level.no_aggregates_in = outer_clause;
    let (calls, columns): (Vec<_>, Vec<_>) = members?;
    refuse_repeated_effects(&binder.routines, &calls)?;
    let (rows, columns) = rows(calls, columns.concat(), range.ordinality);
    if columns.len() > TARGETS_MAX {
        return Err(too_many_targets(TARGETS_MAX));
    }

    let unnamed =
        || protobuf::Alias { aliasname: column_name(&functions[0].0), colnames: Vec::new() };
    let alias = range.alias.clone().unwrap_or_else(unnamed);
    if columns.iter().all(|column| !column.ty.is_composite()) {
        return binder.range_of(rows, columns, Some(&alias));
    }
    let bare = protobuf::Alias { colnames: Vec::new(), ..alias.clone() };
    let (tree, mut scope) = binder.range_of(rows, columns, Some(&bare))?;
    binder.spread_rows(&mut scope, &alias)?;
    Ok((tree, scope))
}
