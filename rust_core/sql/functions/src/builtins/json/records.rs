//! Converts rows to JSON objects and back. The fields of a table's row are separate arguments and results.

use std::borrow::Cow;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::packed::bytes_of;
use phantom_types::record::Attribute;
use phantom_types::value::array::DIMENSIONS_MAX;
use phantom_types::{Batch, Datum, EvalContext, NO_TYPMOD, TypeId, format, json, record};

use super::{Parts, invalid, json_text, jsonb, parts, text_part, write, write_name};
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::sets::{MaterializedRows, Rows, RowsFn};
use crate::{Kernel, oids};

/// Builds a row's object from alternating field names and values.
const OF_FIELDS: Kernel = Kernel::scalar(|arguments, cx| {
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
    Template::of_columns(types, &arguments[1..], &Datum::Null)?.rows(types, &arguments[0], None, cx)
};
/// `json_to_recordset(array)`, with the same extra arguments.
const TO_RECORDSET: RowsFn = |types, arguments, cx| {
    Template::of_columns(types, &arguments[1..], &Datum::Null)?.rows(
        types,
        &arguments[0],
        Some("to"),
        cx,
    )
};
/// `json_populate_record(row, object)` for the row of a table, with the same extra arguments.
pub(crate) const POPULATE_ROW: RowsFn = |types, arguments, cx| {
    Template::of_columns(types, &arguments[2..], &arguments[0])?.rows(
        types,
        &arguments[1],
        None,
        cx,
    )
};
/// `json_populate_recordset(row, array)`, likewise.
pub(crate) const POPULATE_ROWS: RowsFn = |types, arguments, cx| {
    Template::of_columns(types, &arguments[2..], &arguments[0])?.rows(
        types,
        &arguments[1],
        Some("populate"),
        cx,
    )
};

/// `json_populate_record(value, object)`, and the `populate_record` of `hstore`.
pub(crate) const POPULATE_RECORD: Kernel = Kernel::typed(|ty, arguments, cx| {
    let template = Template::of_value(
        ty,
        &arguments[0],
        &format!("{}_populate_record", type_of(&arguments[1])),
        cx,
    )?;
    if arguments[1].is_null() {
        return Ok(arguments[0].clone());
    }
    Ok(template.row(&text_of(&arguments[1], "{}"), type_of(&arguments[1]), cx)?.remove(0))
});

/// `json_populate_recordset(value, array)`
const POPULATE_RECORDSET: RowsFn = |types, arguments, cx| {
    let name = format!("{}_populate_recordset", type_of(&arguments[1]));
    Template::of_value(types[0], &arguments[0], &name, cx)?.rows(
        types,
        &arguments[1],
        Some("populate"),
        cx,
    )
};

fn type_of(whole: &Datum) -> TypeId {
    match whole {
        Datum::Jsonb(_) => TypeId::JSONB,
        Datum::Packed(ty, _) => *ty,
        _ => TypeId::JSON,
    }
}

/// A value as JSON text; `empty` for NULL.
fn text_of<'a>(whole: &'a Datum, empty: &'a str) -> Cow<'a, str> {
    match whole {
        Datum::Null => empty.into(),
        Datum::Json(_) => json_text(whole).into(),
        _ => {
            let mut text = String::new();
            json::write_text(jsonb(whole), &mut text);
            text.into()
        }
    }
}

/// The fields that objects fill.
struct Template {
    fields: Vec<Attribute>,
    /// The values of the fields that an object lacks; empty if all are NULL.
    defaults: Vec<Datum>,
    /// The type of the one value that the fields are packed into, unless they stay separate.
    packed_as: Option<TypeId>,
}

/// The values of a row, whose type must have these fields; none for NULL.
fn unpacked(row: &Datum, fields: &[Attribute]) -> Result<Vec<Datum>> {
    match row {
        Datum::Null => Ok(Vec::new()),
        Datum::Packed(TypeId::RECORD, bytes) => {
            Ok(record::unpack(bytes).into_iter().map(|(_, value)| value).collect())
        }
        _ => {
            let encoded = record::Encoded::of(bytes_of(row)).fields.into_iter().zip(fields);
            encoded.map(|(value, field)| record::decode_as(value, field.ty)).collect()
        }
    }
}

impl Template {
    fn of_columns(types: &[TypeId], columns: &[Datum], base: &Datum) -> Result<Self> {
        let field = |(ty, column): (&TypeId, &[Datum])| match column {
            [Datum::Text(name), Datum::Int4(typmod)] => {
                Ok(Attribute { name: name.to_string(), ty: *ty, typmod: *typmod })
            }
            _ => Err(Error::internal("a column of a record has a name and a modifier")),
        };
        let fields = types.iter().zip(columns.chunks(2)).map(field).collect::<Result<Vec<_>>>()?;
        Ok(Self { defaults: unpacked(base, &fields)?, fields, packed_as: None })
    }

    fn of_value(ty: TypeId, base: &Datum, function: &str, cx: &EvalContext) -> Result<Self> {
        if !ty.is_row() {
            return Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                format!("first argument of {function} must be a row type"),
            ));
        }
        let fields: Vec<Attribute> = if let Datum::Packed(TypeId::RECORD, bytes) = base {
            let named = record::forms::named_fields(ty, bytes, &cx.format)
                .into_iter()
                .zip(record::unpack(bytes));
            named.map(|((name, _), (ty, _))| Attribute { name, ty, typmod: NO_TYPMOD }).collect()
        } else {
            record::forms::attributes_of(ty, cx)?
        };
        Ok(Self { defaults: unpacked(base, &fields)?, fields, packed_as: Some(ty) })
    }

    /// The row of an object, or the rows of an array if `verb` is set. `verb` is the word in the name of the
    /// `*_recordset` function, for errors.
    fn rows(
        &self,
        types: &[TypeId],
        whole: &Datum,
        verb: Option<&str>,
        cx: &EvalContext,
    ) -> Result<Box<dyn Rows>> {
        let (source, text) = (type_of(whole), text_of(whole, verb.map_or("{}", |_| "[]")));
        let objects = match verb {
            Some(verb) => objects_of(&text, source, verb)?,
            None => vec![&*text],
        };
        let (mut rows, held_bytes, mut bytes) = (Batch::with_types(types), cx.meter.held(), 0);
        for object in objects {
            let row = self.row(object, source, cx)?;
            // Count every field, since even empty objects expand to full-width rows.
            bytes += row.iter().map(|value| size_of::<Datum>() + value.heap_bytes()).sum::<usize>();
            cx.meter.keep(held_bytes, bytes)?;
            rows.push_row(&row);
        }
        cx.meter.settle(held_bytes);
        Ok(MaterializedRows::of(rows.into_columns()))
    }

    fn row(&self, object: &str, source: TypeId, cx: &EvalContext) -> Result<Vec<Datum>> {
        let members = match parts(object)? {
            Parts::Object(members) => members,
            Parts::Array(_) => return Err(invalid("cannot call populate_composite on an array")),
            Parts::Scalar => return Err(invalid("cannot call populate_composite on a scalar")),
        };
        let (mut row, mut bytes) = (Vec::with_capacity(self.fields.len()), 0);
        for (at, Attribute { name, ty, typmod }) in self.fields.iter().enumerate() {
            let default = self.defaults.get(at).unwrap_or(&Datum::Null);
            let value = match members.iter().rfind(|(key, _)| key == name) {
                None => default.clone(),
                Some((_, value)) => {
                    // The values of an `hstore` are literals already.
                    let text = literal(
                        if source == TypeId::HSTORE { TypeId::TEXT } else { *ty },
                        value,
                        default,
                        cx,
                    )?;
                    text.map_or(Ok(Datum::Null), |input| {
                        format::read_text(*ty, *typmod, &input, cx)
                    })?
                }
            };
            bytes += value.heap_bytes();
            cx.meter.afford(bytes)?;
            row.push(value);
        }
        let Some(ty) = self.packed_as else { return Ok(row) };
        let (types, names): (Vec<_>, Vec<_>) =
            self.fields.iter().map(|field| (field.ty, field.name.as_str())).unzip();
        Ok(vec![record::pack(ty, &types, &row, if ty == TypeId::RECORD { &names } else { &[] })?])
    }
}

/// The elements of an array of objects.
fn objects_of<'a>(array: &'a str, source: TypeId, verb: &str) -> Result<Vec<&'a str>> {
    let what = match parts(array)? {
        Parts::Array(objects) if objects.iter().all(|element| element.starts_with('{')) => {
            return Ok(objects);
        }
        Parts::Array(_) => {
            return Err(invalid(format!(
                "argument of {source}_{verb}_recordset must be an array of objects"
            )));
        }
        _ if source == TypeId::JSONB => "a non-array",
        Parts::Object(_) => "an object",
        Parts::Scalar => "a scalar",
    };
    Err(invalid(format!("cannot call {source}_{verb}_recordset on {what}")))
}

/// Converts a JSON value to an input literal of type `ty`; `None` is NULL.
pub(super) fn literal(
    ty: TypeId,
    value: &str,
    default: &Datum,
    cx: &EvalContext,
) -> Result<Option<String>> {
    let Datum::Text(text) = text_part(Some(value), true)? else { return Ok(None) };
    Ok(Some(match ty.element() {
        Some(element) if value.starts_with('[') => in_array(element, value, 0, cx)?,
        Some(_) if !value.starts_with('"') => {
            return Err(Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, "expected JSON array"));
        }
        None if matches!(ty, TypeId::JSON | TypeId::JSONB) => value.to_owned(),
        None if ty.is_composite() && !value.starts_with('"') => {
            let (row, mut text) = (
                Template::of_value(ty, default, "", cx)?.row(value, TypeId::JSON, cx)?,
                String::new(),
            );
            format::write_text(&row[0], &cx.format, &mut text);
            text
        }
        _ => text.to_string(),
    }))
}

/// Like `literal`, for a part of an array literal at `depth`. The array parser rejects excess
/// dimensions.
fn in_array(element: TypeId, value: &str, depth: usize, cx: &EvalContext) -> Result<String> {
    if let Parts::Array(values) = parts(value)?
        && depth <= DIMENSIONS_MAX
    {
        let values = values.into_iter().map(|value| in_array(element, value, depth + 1, cx));
        return Ok(format!("{{{}}}", values.collect::<Result<Vec<_>>>()?.join(",")));
    }
    let quoted = |text: String| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    Ok(literal(element, value, &Datum::Null, cx)?.map_or_else(|| "NULL".to_owned(), quoted))
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    // `json_to_record` and `jsonb_to_record` are sets of one row here.
    set_function("json_to_record(json) -> record set stable nonstrict", TO_RECORD).oid(3204),
    set_function("json_to_recordset(json)", TO_RECORDSET),
    function("jsonb_populate_record(anyelement, jsonb)", POPULATE_RECORD),
    set_function("jsonb_populate_recordset(anyelement, jsonb)", POPULATE_RECORDSET),
    set_function("jsonb_to_record(jsonb) -> record set stable nonstrict", TO_RECORD).oid(3490),
    set_function("jsonb_to_recordset(jsonb)", TO_RECORDSET),
    function("json_populate_record(anyelement, json, bool)", POPULATE_RECORD),
    set_function("json_populate_recordset(anyelement, json, bool)", POPULATE_RECORDSET),
    function("(VARIADIC any) -> json stable nonstrict", OF_FIELDS).oid(oids::ROW_TO_JSON),
    // For the rows of tables. Only the binder calls these two.
    set_function("populate a row(record, anyelement) -> record set stable nonstrict", POPULATE_ROW).oid(oids::POPULATE_ROW),
    set_function("populate rows(record, anyelement) -> record set stable nonstrict", POPULATE_ROWS).oid(oids::POPULATE_ROWS),
];
