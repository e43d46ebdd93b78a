//! The syntax of SQL/JSON, which becomes calls of functions in the schema `phantom`.

mod constructors;
mod extraction;

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::Expr;
use phantom_parser::words;
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId};

use super::text;
use crate::bind::calls::builtin::call_by_name;
use crate::bind::{Binder, NO_LOCATION, Resolver};

pub(crate) use extraction::json_table;

/// The default name of a result column.
pub(crate) fn name_of(node: &Node) -> Option<&'static str> {
    Some(match node {
        Node::JsonObjectConstructor(_) => "json_object",
        Node::JsonArrayConstructor(_) | Node::JsonArrayQueryConstructor(_) => "json_array",
        Node::JsonObjectAgg(_) => "json_objectagg",
        Node::JsonArrayAgg(_) => "json_arrayagg",
        Node::JsonParseExpr(_) => "json",
        Node::JsonScalarExpr(_) => "json_scalar",
        Node::JsonSerializeExpr(_) => "json_serialize",
        Node::JsonFuncExpr(call) => match call.op() {
            protobuf::JsonExprOp::JsonExistsOp => "json_exists",
            protobuf::JsonExprOp::JsonValueOp => "json_value",
            _ => "json_query",
        },
        _ => return None,
    })
}

/// Binds an expression of SQL/JSON, and refuses any other.
#[inline(never)]
pub(super) fn bind(binder: &mut Binder<'_>, node: &Node) -> Result<Expr> {
    match node {
        Node::JsonObjectConstructor(object) => constructors::object(binder, object),
        Node::JsonArrayConstructor(array) => constructors::array(binder, array),
        Node::JsonArrayQueryConstructor(array) => constructors::array_of_query(binder, array),
        Node::JsonObjectAgg(object) => constructors::object_aggregate(binder, object),
        Node::JsonArrayAgg(array) => constructors::array_aggregate(binder, array),
        // These two are expressions only as the arguments that those aggregates give to `array_agg`.
        Node::JsonKeyValue(member) => constructors::aggregated_member(binder, member),
        Node::JsonValueExpr(value) => constructors::aggregated_element(binder, value),
        Node::JsonFuncExpr(call) => extraction::function(binder, call),
        Node::JsonIsPredicate(test) => is_json(binder, test),
        Node::JsonScalarExpr(scalar) => {
            let value = to_json(binder, required(scalar.expr.as_deref()))?;
            cast(binder, value, TypeId::JSON)
        }
        Node::JsonParseExpr(parse) if parse.unique_keys => {
            let mut value = operand(binder, required(parse.expr.as_deref()))?;
            if value.ty == TypeId::BPCHAR {
                value = cast(binder, value, TypeId::TEXT)?;
            }
            let value = cast(binder, value, TypeId::JSON)?;
            call(binder, "phantom.with_unique_keys", vec![value])
        }
        Node::JsonParseExpr(parse) => {
            document(binder, required(parse.expr.as_deref()), TypeId::JSON)
        }
        Node::JsonSerializeExpr(serialize) => {
            let value = document(binder, required(serialize.expr.as_deref()), TypeId::JSON)?;
            let value = apply_returning(binder, value, serialize.output.as_ref(), TypeId::TEXT)?;
            if is_string(value.ty) || value.ty == TypeId::BYTEA {
                Ok(value)
            } else {
                Err(wrong_type(binder.resolver(), value.ty, "RETURNING clause of JSON_SERIALIZE()"))
            }
        }
        absent => Err(binder.unsupported(super::location_of(absent), words::of(Some(absent)))),
    }
}

fn required<T>(part: Option<T>) -> T {
    part.expect("the grammar gives this part")
}

fn is_string(ty: TypeId) -> bool {
    ty.is_text() || [TypeId::BPCHAR, TypeId::UNKNOWN].contains(&ty)
}

fn is_json_type(ty: TypeId) -> bool {
    [TypeId::JSON, TypeId::JSONB].contains(&ty)
}

fn call(binder: &mut Binder<'_>, name: &str, arguments: Vec<Expr>) -> Result<Expr> {
    let call = call_by_name(binder, name, arguments, NO_LOCATION)?;
    binder.dependencies.additions |= call.own_additions();
    Ok(call)
}

fn cast(binder: &mut Binder<'_>, value: Expr, ty: TypeId) -> Result<Expr> {
    binder.cast(value, ty, NO_LOCATION)
}

fn wrong_type(resolver: Resolver<'_>, ty: TypeId, place: &str) -> Error {
    Error::new(
        sqlstate::DATATYPE_MISMATCH,
        format!("cannot use type {} in {place}", resolver.type_name(ty)),
    )
}

/// Whether there is a FORMAT JSON clause.
fn has_format(format: Option<&protobuf::JsonFormat>) -> Result<bool> {
    use protobuf::JsonEncoding::{JsEncUtf16, JsEncUtf32};
    match format {
        Some(format) if matches!(format.encoding(), JsEncUtf16 | JsEncUtf32) => {
            Err(Error::unsupported("a JSON encoding other than UTF8"))
        }
        _ => Ok(format
            .is_some_and(|format| format.format_type() == protobuf::JsonFormatType::JsFormatJson)),
    }
}

/// Decodes a `bytea`, and makes an untyped value text.
fn decoded(binder: &mut Binder<'_>, value: Expr) -> Result<Expr> {
    match value.ty {
        TypeId::BYTEA => call(binder, "convert_from", vec![value, text("UTF8")]),
        _ => binder.resolve_unknown(value, NO_LOCATION),
    }
}

/// Binds a value that holds JSON or its text.
fn document(binder: &mut Binder<'_>, value: &protobuf::JsonValueExpr, ty: TypeId) -> Result<Expr> {
    let value = operand(binder, value)?;
    cast(binder, value, ty)
}

/// Like `document`, without the cast.
fn operand(binder: &mut Binder<'_>, value: &protobuf::JsonValueExpr) -> Result<Expr> {
    has_format(value.format.as_ref())?;
    let value = binder.bind_operand(value.raw_expr.as_deref())?;
    decoded(binder, value.expr)
}

/// Converts any value to `json`, unless it is `jsonb`.
fn to_json(binder: &mut Binder<'_>, node: &protobuf::Node) -> Result<Expr> {
    if let Some(row) = binder.row_as_json(node)? {
        return Ok(row);
    }
    let value = binder.bind_operand(Some(node))?;
    let value = binder.resolve_unknown(value.expr, NO_LOCATION)?;
    if is_json_type(value.ty) { Ok(value) } else { call(binder, "to_json", vec![value]) }
}

/// Binds a value that becomes a part of a document. With FORMAT JSON it is the text of that part.
fn document_part(binder: &mut Binder<'_>, value: &protobuf::JsonValueExpr) -> Result<Expr> {
    if has_format(value.format.as_ref())? {
        document(binder, value, TypeId::JSON)
    } else {
        to_json(binder, required(value.raw_expr.as_deref()))
    }
}

fn returned_type(
    binder: &mut Binder<'_>,
    output: Option<&protobuf::JsonOutput>,
    default: TypeId,
) -> Result<(TypeId, i32)> {
    let Some(output) = output else { return Ok((default, NO_TYPMOD)) };
    has_format(output.returning.and_then(|returning| returning.format).as_ref())?;
    binder.resolve_type(required(output.type_name.as_ref()))
}

/// Applies RETURNING to a `json`.
fn apply_returning(
    binder: &mut Binder<'_>,
    value: Expr,
    output: Option<&protobuf::JsonOutput>,
    default: TypeId,
) -> Result<Expr> {
    let (ty, typmod) = returned_type(binder, output, default)?;
    if ty == TypeId::BYTEA {
        let value = cast(binder, value, TypeId::TEXT)?;
        return call(binder, "convert_to", vec![value, text("UTF8")]);
    }
    assignment_cast(binder, value, ty, typmod)
}

/// Like a cast, but a value that is too long is an error.
fn assignment_cast(binder: &mut Binder<'_>, value: Expr, ty: TypeId, typmod: i32) -> Result<Expr> {
    let value = cast(binder, value, ty)?;
    binder.coerce(value, ty, typmod, CastContext::Assignment, NO_LOCATION)
}

fn is_json(binder: &mut Binder<'_>, test: &protobuf::JsonIsPredicate) -> Result<Expr> {
    let value = binder.bind_operand(test.expr.as_deref())?;
    let value = decoded(binder, value.expr)?;
    if !is_string(value.ty) && !is_json_type(value.ty) {
        return Err(wrong_type(binder.resolver(), value.ty, "IS JSON predicate"));
    }
    let kind = match test.item_type() {
        protobuf::JsonValueType::JsTypeObject => "object",
        protobuf::JsonValueType::JsTypeArray => "array",
        protobuf::JsonValueType::JsTypeScalar => "scalar",
        _ => "value",
    };
    let arguments =
        vec![cast(binder, value, TypeId::TEXT)?, text(kind), Expr::truth(test.unique_keys)];
    call(binder, "phantom.is_json", arguments)
}
