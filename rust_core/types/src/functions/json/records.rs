//! Converts rows to JSON objects and back. There are no composite values, so these functions take
//! separate fields.

use std::borrow::Cow;

use phantom_base::{Error, Result, sqlstate};

use super::{Parts, invalid, json_text, parts, text_part, write, write_name};
use crate::functions::sets::{Rows, RowsFn, Whole};
use crate::value::array::DIMENSIONS_MAX;
use crate::{Batch, Datum, EvalContext, Kernel, TypeId, format, json};

/// Builds a row's object from alternating field names and values.
pub(crate) const OF_FIELDS: Kernel = Kernel::scalar(|arguments, cx| {
    let mut out = String::from("{");
    for (at, [name, value]) in arguments.as_chunks().0.iter().enumerate() {
        out.push_str(if at == 0 { "" } else { "," });
        write_name(name.into(), &cx.format, &mut out)?;
        out.push(':');
        write(value.into(), &cx.format, &mut out);
    }
    out.push('}');
    Ok(Datum::Json(out.into()))
});

/// `json_to_record(object)`. The name and type modifier of each column follow as extra arguments.
pub(crate) const TO_RECORD: RowsFn = |types, arguments, cx| {
    let (_, text) = text_of(&arguments[0], "{}");
    let on = |what| invalid(format!("cannot call populate_composite on {what}"));
    match parts(&text)? {
        Parts::Object(members) => records(types, &arguments[1..], [Ok(members)], cx),
        Parts::Array(_) => Err(on("an array")),
        Parts::Scalar => Err(on("a scalar")),
    }
};

/// `json_to_recordset(array)`, with the same extra arguments.
pub(crate) const TO_RECORDSET: RowsFn = |types, arguments, cx| {
    let (ty, text) = text_of(&arguments[0], "[]");
    let Parts::Array(objects) = parts(&text)? else {
        return Err(invalid(format!("cannot call {ty}_to_recordset on a non-array")));
    };
    let objects = objects.into_iter().map(|object| match parts(object)? {
        Parts::Object(members) => Ok(members),
        _ => Err(invalid(format!("argument of {ty}_to_recordset must be an array of objects"))),
    });
    records(types, &arguments[1..], objects, cx)
};

/// The name of a value's type, and its text; `empty` for NULL.
fn text_of<'a>(whole: &'a Datum, empty: &'a str) -> (&'static str, Cow<'a, str>) {
    match whole {
        Datum::Null => ("json", empty.into()),
        Datum::Jsonb(bytes) => {
            let mut text = String::new();
            json::write_text(json::Json::new(bytes), &mut text);
            ("jsonb", text.into())
        }
        _ => ("json", json_text(whole).into()),
    }
}

fn records<'a>(
    types: &[TypeId],
    columns: &[Datum],
    objects: impl IntoIterator<Item = Result<Vec<(String, &'a str)>>>,
    cx: &EvalContext,
) -> Result<Box<dyn Rows>> {
    let mut rows = Batch::with_types(types);
    let (held, mut bytes) = (cx.meter.held(), 0);
    for members in objects {
        let members = members?;
        let mut row = Vec::with_capacity(types.len());
        for (ty, column) in types.iter().zip(columns.chunks(2)) {
            let [Datum::Text(name), Datum::Int4(typmod)] = column else {
                return Err(Error::internal("a column of a record has a name and a modifier"));
            };
            let member = members.iter().rfind(|(key, _)| **key == **name);
            let text = member.map_or(Ok(None), |(_, value)| literal(*ty, value))?;
            let value =
                text.map_or(Ok(Datum::Null), |it| format::read_text(*ty, *typmod, &it, cx))?;
            // Count every field, since even empty objects expand to full-width rows.
            bytes += size_of::<Datum>() + value.heap_bytes();
            cx.meter.keep(held, bytes)?;
            row.push(value);
        }
        rows.push_row(&row);
    }
    cx.meter.settle(held);
    Ok(Whole::of(rows.into_columns()))
}

/// Converts a JSON value to an input literal of type `ty`; `None` is NULL.
fn literal(ty: TypeId, value: &str) -> Result<Option<String>> {
    let Datum::Text(text) = text_part(Some(value), true)? else { return Ok(None) };
    Ok(Some(match ty.element() {
        Some(element) if value.starts_with('[') => in_array(element, value, 0)?,
        Some(_) if !value.starts_with('"') => {
            return Err(Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, "expected JSON array"));
        }
        None if matches!(ty, TypeId::JSON | TypeId::JSONB) => value.to_owned(),
        _ => text.to_string(),
    }))
}

/// Like `literal`, for a part of an array literal at `depth`. The array parser rejects excess
/// dimensions.
fn in_array(element: TypeId, value: &str, depth: usize) -> Result<String> {
    if let Parts::Array(values) = parts(value)?
        && depth <= DIMENSIONS_MAX
    {
        let values = values.into_iter().map(|value| in_array(element, value, depth + 1));
        return Ok(format!("{{{}}}", values.collect::<Result<Vec<_>>>()?.join(",")));
    }
    let quoted = |text: String| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    Ok(literal(element, value)?.map_or_else(|| "NULL".to_owned(), quoted))
}
