//! Functions that return the parts of `json` and `jsonb` as rows.

use phantom_base::{Error, Result};
use phantom_types::json::View;
use phantom_types::{Column, Datum, TypeId};

use super::{Parts, invalid, json_text, jsonb, part, parts, text_part};
use crate::builtins::definition::{Function, set_function};
use crate::builtins::sets::{MaterializedRows, Rows, RowsFn};

/// Collects rows into columns of these types.
fn collect_rows(
    types: &[TypeId],
    rows: impl Iterator<Item = Result<Vec<Datum>>>,
) -> Result<Box<dyn Rows>> {
    let mut columns: Vec<Column> = types.iter().map(|ty| Column::new(*ty)).collect();
    for row in rows {
        for (column, value) in columns.iter_mut().zip(row?) {
            column.push(&value);
        }
    }
    Ok(MaterializedRows::of(columns))
}

/// The elements of an array.
fn elements(types: &[TypeId], whole: &Datum, name: &str) -> Result<Box<dyn Rows>> {
    let as_text = types[0] == TypeId::TEXT;
    if let Datum::Json(text) = whole {
        return match parts(text)? {
            Parts::Array(elements) => {
                let row = |one| text_part(Some(one), as_text).map(|value| vec![value]);
                collect_rows(types, elements.into_iter().map(row))
            }
            Parts::Object(_) => Err(invalid(format!("cannot call {name} on a non-array"))),
            Parts::Scalar => Err(invalid(format!("cannot call {name} on a scalar"))),
        };
    }
    match jsonb(whole).view() {
        View::Array(items) => {
            collect_rows(types, items.iter().map(|one| Ok(vec![part(Some(one), as_text)])))
        }
        View::Object(_) => Err(invalid("cannot extract elements from an object")),
        _ => Err(invalid("cannot extract elements from a scalar")),
    }
}

/// The keys and values of an object.
fn members(types: &[TypeId], whole: &Datum, name: &str) -> Result<Box<dyn Rows>> {
    let as_text = types[1] == TypeId::TEXT;
    if let Datum::Json(_) = whole {
        return match parts(json_text(whole))? {
            Parts::Object(members) => collect_rows(
                types,
                members.into_iter().map(|(name, value)| {
                    Ok(vec![Datum::text(&name), text_part(Some(value), as_text)?])
                }),
            ),
            Parts::Array(_) => Err(invalid("cannot deconstruct an array as an object")),
            Parts::Scalar => Err(invalid("cannot deconstruct a scalar")),
        };
    }
    match jsonb(whole).view() {
        View::Object(members) => collect_rows(
            types,
            members
                .iter()
                .map(|(name, value)| Ok(vec![Datum::text(name), part(Some(value), as_text)])),
        ),
        _ => Err(invalid(format!("cannot call {name} on a non-object"))),
    }
}

/// The keys of an object.
fn names(types: &[TypeId], whole: &Datum, name: &str) -> Result<Box<dyn Rows>> {
    let on = |what: &str| -> Error { invalid(format!("cannot call {name} on {what}")) };
    let row = |name: &str| Ok(vec![Datum::text(name)]);
    if let Datum::Json(text) = whole {
        return match parts(text)? {
            Parts::Object(members) => {
                collect_rows(types, members.iter().map(|(name, _)| row(name)))
            }
            Parts::Array(_) => Err(on("an array")),
            Parts::Scalar => Err(on("a scalar")),
        };
    }
    match jsonb(whole).view() {
        View::Object(members) => collect_rows(types, members.iter().map(|(name, _)| row(name))),
        View::Array(_) => Err(on("an array")),
        _ => Err(on("a scalar")),
    }
}

macro_rules! rows {
    ($($constant:ident = $function:ident of $name:literal;)+) => { $(
        pub(crate) const $constant: RowsFn =
            |types, arguments, _| $function(types, &arguments[0], $name);
    )+ };
}

rows! {
    JSON_ARRAY_ELEMENTS = elements of "json_array_elements";
    JSON_ARRAY_ELEMENTS_TEXT = elements of "json_array_elements_text";
    JSONB_ARRAY_ELEMENTS = elements of "jsonb_array_elements";
    JSON_EACH = members of "json_each";
    JSONB_EACH = members of "jsonb_each";
    JSONB_EACH_TEXT = members of "jsonb_each_text";
    JSON_OBJECT_KEYS = names of "json_object_keys";
    JSONB_OBJECT_KEYS = names of "jsonb_object_keys";
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    set_function("jsonb_each(jsonb)", JSONB_EACH),
    set_function("jsonb_array_elements(jsonb)", JSONB_ARRAY_ELEMENTS),
    set_function("jsonb_array_elements_text(jsonb)", JSONB_ARRAY_ELEMENTS),
    set_function("jsonb_object_keys(jsonb)", JSONB_OBJECT_KEYS),
    set_function("jsonb_each_text(jsonb)", JSONB_EACH_TEXT),
    set_function("json_array_elements(json)", JSON_ARRAY_ELEMENTS),
    set_function("json_object_keys(json)", JSON_OBJECT_KEYS),
    set_function("json_each(json)", JSON_EACH),
    set_function("json_each_text(json)", JSON_EACH),
    set_function("json_array_elements_text(json)", JSON_ARRAY_ELEMENTS_TEXT),
];
