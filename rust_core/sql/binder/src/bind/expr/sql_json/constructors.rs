//! `JSON_OBJECT`, `JSON_ARRAY` and their aggregates. Each collects its values in an array, from which a function writes
//! the document. The array has `jsonb` if any value does, and that is then the default type of the result.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Result, sqlstate};
use phantom_ir::bound::Expr;
use phantom_types::TypeId;

use super::{apply_returning, call, cast, document_part, required, text, to_json};
use crate::bind::expr::array::of_elements;
use crate::bind::routines::expression_of;
use crate::bind::{Binder, NO_LOCATION, node_of, word, wrap_node};

fn default_type(values: &[Expr]) -> TypeId {
    let is_binary = |expr: &Expr| expr.ty.element().unwrap_or(expr.ty) == TypeId::JSONB;
    if values.iter().any(is_binary) { TypeId::JSONB } else { TypeId::JSON }
}

fn array_of(binder: &mut Binder<'_>, values: Vec<Expr>, element: TypeId) -> Result<Expr> {
    let values =
        values.into_iter().map(|value| cast(binder, value, element)).collect::<Result<_>>()?;
    Ok(of_elements(element.array().expect("JSON has array types"), values))
}

fn member(binder: &mut Binder<'_>, member: &protobuf::JsonKeyValue) -> Result<[Expr; 2]> {
    Ok([
        to_json(binder, required(member.key.as_deref()))?,
        document_part(binder, required(member.value.as_deref()))?,
    ])
}

/// Calls the function that writes a document, with its values and its options.
fn write_document(
    binder: &mut Binder<'_>,
    function: &str,
    values: Expr,
    options: &[bool],
) -> Result<Expr> {
    let mut arguments = vec![cast(binder, values, TypeId::JSON_ARRAY)?];
    arguments.extend(options.iter().copied().map(Expr::truth));
    call(binder, function, arguments)
}

pub(super) fn object(
    binder: &mut Binder<'_>,
    object: &protobuf::JsonObjectConstructor,
) -> Result<Expr> {
    let mut values = Vec::new();
    for node in &object.exprs {
        let Some(Node::JsonKeyValue(pair)) = node_of(Some(node)) else { continue };
        values.extend(member(binder, pair)?);
    }
    let ty = default_type(&values);
    let values = array_of(binder, values, TypeId::JSON)?;
    let value = write_document(
        binder,
        "phantom.json_object_of",
        values,
        &[object.absent_on_null, object.unique, false],
    )?;
    apply_returning(binder, value, object.output.as_ref(), ty)
}

pub(super) fn array(
    binder: &mut Binder<'_>,
    array: &protobuf::JsonArrayConstructor,
) -> Result<Expr> {
    let mut values = Vec::new();
    for node in &array.exprs {
        let Some(Node::JsonValueExpr(value)) = node_of(Some(node)) else { continue };
        values.push(document_part(binder, value)?);
    }
    let ty = default_type(&values);
    let values = array_of(binder, values, TypeId::JSON)?;
    let value = write_document(binder, "phantom.json_array_of", values, &[array.absent_on_null])?;
    apply_returning(binder, value, array.output.as_ref(), ty)
}

/// `JSON_ARRAY(query)`, which aggregates the query's only column.
pub(super) fn array_of_query(
    binder: &mut Binder<'_>,
    array: &protobuf::JsonArrayQueryConstructor,
) -> Result<Expr> {
    let mut whole = expression_of("SELECT (SELECT JSON_ARRAYAGG(a) FROM (SELECT) q (a))")?;
    required(fill_in(&mut whole, array));
    let bound = binder.expr(&whole)?;
    if binder
        .range_table
        .entries
        .values()
        .rfind(|entry| entry.name == "q")
        .is_some_and(|entry| entry.columns.len() > 1)
    {
        return Err(binder.error(
            sqlstate::SYNTAX_ERROR,
            array.location,
            "subquery must return only one column",
        ));
    }
    Ok(bound.expr)
}

/// Puts the query and the clauses into the template of `array_of_query`.
fn fill_in(template: &mut Node, array: &protobuf::JsonArrayQueryConstructor) -> Option<()> {
    let Node::SubLink(link) = template else { return None };
    let Node::SelectStmt(select) = link.subselect.as_mut()?.node.as_mut()? else { return None };
    let Node::RangeSubselect(from) = select.from_clause[0].node.as_mut()? else { return None };
    from.subquery.clone_from(&array.query);

    let Node::ResTarget(target) = select.target_list[0].node.as_mut()? else { return None };
    let Node::JsonArrayAgg(aggregate) = target.val.as_mut()?.node.as_mut()? else { return None };
    aggregate.constructor.as_mut()?.output.clone_from(&array.output);
    let argument = aggregate.arg.as_mut()?;
    argument.format = array.format;

    // A view's text is edited at the locations of its columns.
    let Node::ColumnRef(column) = argument.raw_expr.as_mut()?.node.as_mut()? else { return None };
    column.location = NO_LOCATION;
    Some(())
}

pub(super) fn aggregated_member(
    binder: &mut Binder<'_>,
    pair: &protobuf::JsonKeyValue,
) -> Result<Expr> {
    let pair = member(binder, pair)?;
    let ty = default_type(&pair);
    array_of(binder, pair.into(), ty)
}

/// An element of `JSON_ARRAYAGG`. As in `json_agg`, a row or an array begins a new line.
pub(super) fn aggregated_element(
    binder: &mut Binder<'_>,
    value: &protobuf::JsonValueExpr,
) -> Result<Expr> {
    let node = node_of(value.raw_expr.as_deref());
    let is_row = matches!(node, Some(Node::RowExpr(_))) || binder.whole_row(node).is_some();
    let element = document_part(binder, value)?;
    let is_converted =
        matches!(element.operands()[..], [operand] if operand.ty.is_array() || operand.ty.is_row());
    if element.ty == TypeId::JSONB || !(is_row || is_converted) {
        return Ok(element);
    }
    let element = cast(binder, element, TypeId::TEXT)?;
    let line = binder.operator_by_name("||", text("\n "), element)?;
    cast(binder, line, TypeId::JSON)
}

/// Collects the values with `array_agg`, and passes them to a function.
fn aggregate(
    binder: &mut Binder<'_>,
    clauses: &protobuf::JsonAggConstructor,
    argument: Node,
    function: &str,
    options: &[bool],
) -> Result<Expr> {
    let values = binder.function_call(&protobuf::FuncCall {
        funcname: vec![word("pg_catalog"), word("array_agg")],
        args: vec![wrap_node(argument)],
        agg_order: clauses.agg_order.clone(),
        agg_filter: clauses.agg_filter.clone(),
        over: clauses.over.clone(),
        location: clauses.location,
        ..protobuf::FuncCall::default()
    })?;
    let ty = default_type(std::slice::from_ref(&values));
    let value = write_document(binder, function, values.expr, options)?;
    apply_returning(binder, value, clauses.output.as_ref(), ty)
}

pub(super) fn object_aggregate(
    binder: &mut Binder<'_>,
    object: &protobuf::JsonObjectAgg,
) -> Result<Expr> {
    let argument = Node::JsonKeyValue(required(object.arg.clone()));
    aggregate(
        binder,
        required(object.constructor.as_deref()),
        argument,
        "phantom.json_object_of",
        &[object.absent_on_null, object.unique, true],
    )
}

pub(super) fn array_aggregate(
    binder: &mut Binder<'_>,
    array: &protobuf::JsonArrayAgg,
) -> Result<Expr> {
    let argument = Node::JsonValueExpr(required(array.arg.clone()));
    aggregate(
        binder,
        required(array.constructor.as_deref()),
        argument,
        "phantom.json_array_of",
        &[array.absent_on_null],
    )
}
