//! Recognizes calls of Citus's functions, and binds their arguments.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SelectStmt};
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{Expr, ExprKind, JoinTree};
use phantom_statement::cluster_calls::{ClusterFunction, Parameter, functions_named};
use phantom_statement::is_session_call;
use phantom_statement::schema::DistributionFunction;
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId};

use crate::bind::calls::matching::ArgumentMapping;
use crate::bind::calls::{CallSite, value_of};
use crate::bind::scope::Scope;
use crate::bind::stored::formulas;
use crate::bind::{BindContext, Binder, node_of, strings_of};

/// Relations that Citus has as functions without arguments.
const FUNCTIONS: [&str; 3] =
    ["citus_shard_sizes", "citus_get_active_worker_nodes", "citus_check_cluster_node_health"];

/// The clause name in errors about a call's arguments.
const ARGUMENTS: &str = "arguments of distribution functions";

/// The name of the built-in function that a call may mean.
pub fn name_of(call: &protobuf::FuncCall) -> Option<&str> {
    match *strings_of(&call.funcname) {
        [name] | ["pg_catalog", name] => Some(name),
        _ => None,
    }
}

/// A call without the clauses of aggregates and windows.
fn plain_call(node: Option<&Node>) -> Option<&protobuf::FuncCall> {
    let Some(Node::FuncCall(call)) = node else { return None };
    let has_clauses = call.agg_star || call.agg_distinct || call.agg_filter.is_some();
    let is_plain = !has_clauses && call.agg_order.is_empty() && call.over.is_none();
    (is_plain && !call.func_variadic).then_some(call)
}

/// A SELECT of one call and nothing else: the call, and the result's name.
pub(crate) fn lone_call(select: &SelectStmt) -> Option<(&protobuf::FuncCall, &str)> {
    let [target] = select.target_list.as_slice() else { return None };
    let Some(Node::ResTarget(target)) = node_of(Some(target)) else { return None };
    let call =
        plain_call(node_of(target.val.as_deref())).filter(|_| select.from_clause.is_empty())?;
    let alone = SelectStmt {
        target_list: select.target_list.clone(),
        limit_option: select.limit_option,
        op: select.op,
        ..SelectStmt::default()
    };
    let column = if target.name.is_empty() { name_of(call)? } else { &target.name };
    (*select == alone).then_some((call, column))
}

/// `SELECT * FROM f(..)` and nothing else: the call, and the result's name.
fn call_in_from(select: &SelectStmt) -> Option<(&protobuf::FuncCall, &str)> {
    let ([target], [item]) = (select.target_list.as_slice(), select.from_clause.as_slice()) else {
        return None;
    };
    let (Node::ResTarget(target), Node::RangeFunction(range)) =
        (node_of(Some(target))?, node_of(Some(item))?)
    else {
        return None;
    };
    let ([function], Node::ColumnRef(column)) =
        (range.functions.as_slice(), node_of(target.val.as_deref())?)
    else {
        return None;
    };
    let Node::List(list) = node_of(Some(function))? else { return None };
    let call = plain_call(node_of(list.items.first()))?;
    let name = name_of(call).filter(|name| DistributionFunction::named(name).is_some())?;
    let alone = SelectStmt {
        target_list: select.target_list.clone(),
        from_clause: select.from_clause.clone(),
        limit_option: select.limit_option,
        op: select.op,
        ..SelectStmt::default()
    };
    let is_all = strings_of(&column.fields).is_empty() && !range.ordinality;
    let name = range.alias.as_ref().map_or(name, |alias| &alias.aliasname);
    (is_all && *select == alone).then_some((call, name))
}

/// A SELECT of one distribution function and nothing else: the function, its call, and the result's name.
pub fn distribution_call(
    select: &SelectStmt,
) -> Option<(DistributionFunction, &protobuf::FuncCall, &str)> {
    let (call, column) = lone_call(select).or_else(|| call_in_from(select))?;
    Some((DistributionFunction::named(name_of(call)?)?, call, column))
}

/// Matches positional and named arguments to parameters. Returns `None` if they do not fit.
pub fn arguments_by_position<'c>(
    context: &BindContext<'_>,
    call: &'c protobuf::FuncCall,
    parameters: &[Parameter],
    required: usize,
) -> Option<Vec<Option<&'c Node>>> {
    // The callers supply the values of omitted arguments.
    let inputs =
        parameters.iter().enumerate().map(|(at, (name, _))| phantom_types::signature::Parameter {
            name: Some(name),
            default: (at >= required).then_some("NULL"),
            is_variadic: false,
        });
    let site = CallSite::of(context, call).ok()?;
    let matching = ArgumentMapping::of(&site, call.args.len(), &inputs.collect::<Vec<_>>())?;

    let mut given = vec![None; parameters.len()];
    for (place, argument) in matching.parameter_positions.into_iter().zip(&call.args) {
        given[place] = node_of(Some(value_of(argument)));
    }
    Some(given)
}

/// Refuses a Citus function in an unsupported position.
///
/// # Errors
/// `0A000`, with a hint at the form that works.
pub(crate) fn refuse_misplaced(name: &str) -> Result<()> {
    let is_scalar = functions_named(name).next().map(ClusterFunction::is_scalar);
    let hint = if DistributionFunction::named(name).is_some() || is_scalar == Some(true) {
        format!("Call it in a statement of its own: SELECT {name}(...).")
    } else if FUNCTIONS.contains(&name) || is_scalar.is_some() {
        format!("Use SELECT * FROM {name}().")
    } else {
        return Ok(());
    };
    Err(Error::unsupported(format!("calling {name} inside an expression or a larger query"))
        .with_hint(hint))
}

/// Binds an argument for each parameter; NULL where none is given.
pub fn call_arguments(
    binder: &mut Binder<'_>,
    call: &protobuf::FuncCall,
    parameters: &[Parameter],
    given: &[Option<&Node>],
) -> Result<Vec<Expr>> {
    let bind = |(value, (_, ty)): (Option<&Node>, &Parameter)| match value {
        Some(value) => distribution_argument(binder, value, *ty, call.location),
        None => Ok(Expr::null(*ty)),
    };
    given.iter().copied().zip(parameters).map(bind).collect()
}

fn distribution_argument(
    binder: &mut Binder<'_>,
    node: &Node,
    ty: TypeId,
    location: i32,
) -> Result<Expr> {
    let value = formulas::over_row(binder, node, ARGUMENTS)?;
    let mut varies =
        |expr: &Expr| is_session_call(expr) || matches!(expr.kind, ExprKind::Column { .. });
    if value.has_subquery() || value.may_be_volatile() || value.any(&mut varies) {
        let what = format!("a column, a subquery, a setting or a volatile function in {ARGUMENTS}");
        return Err(binder.unsupported(location, what));
    }
    // A table's name is looked up when the call runs, in the newest catalog.
    let is_name = matches!(ty, TypeId::REGCLASS | TypeId::REGNAMESPACE) && value.ty.is_text();
    let ty = if is_name { TypeId::TEXT } else { ty };
    let value = binder.coerce(value, ty, NO_TYPMOD, CastContext::Assignment, location)?;
    Ok(formulas::normalized(binder, value)?.0)
}

/// The error for arguments that do not fit the parameters.
pub fn wrong_arguments(
    context: &BindContext<'_>,
    call: &protobuf::FuncCall,
    parameters: &[Parameter],
    required: usize,
) -> Error {
    let names: Vec<&str> = parameters.iter().map(|(name, _)| *name).collect();
    let required = names.iter().take(required).copied().collect::<Vec<_>>();
    let name = name_of(call).unwrap_or_default();
    let message = format!("function {name}() does not take these arguments");
    context.error(sqlstate::UNDEFINED_FUNCTION, call.location, message).with_hint(format!(
        "Its parameters are ({}), of which it needs ({}).",
        names.join(", "),
        required.join(", ")
    ))
}

/// Binds `FROM citus_shard_sizes()` and similar functions, which read the system relation of
/// the same name.
pub(crate) fn range_citus(
    binder: &mut Binder<'_>,
    range: &protobuf::RangeFunction,
) -> Result<Option<(JoinTree, Scope)>> {
    let [item] = range.functions.as_slice() else { return Ok(None) };
    let Some(Node::List(list)) = node_of(Some(item)) else { return Ok(None) };
    let call = plain_call(node_of(list.items.first()));
    let call = call.filter(|_| !range.ordinality && range.coldeflist.is_empty());
    let Some((call, name)) = call.zip(call.and_then(name_of)) else { return Ok(None) };
    let is_view = call.args.is_empty() && FUNCTIONS.contains(&name);
    if !is_view && !binder.note_cluster_call(call)? {
        return Ok(None);
    }
    let range = protobuf::RangeVar {
        schemaname: "pg_catalog".to_owned(),
        relname: name.to_owned(),
        alias: range.alias.clone(),
        location: call.location,
        ..protobuf::RangeVar::default()
    };
    let table = binder.range_variable(&range)?;
    let (relation, scope) = binder.table_scope(&table, &range)?;
    Ok(Some((JoinTree::Relation(relation), scope)))
}
