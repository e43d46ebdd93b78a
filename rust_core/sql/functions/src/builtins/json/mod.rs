//! Functions of `json` and `jsonb`.
//!
//! Other values are converted to JSON text, and `jsonb` is parsed from that text, so both types
//! agree.

pub(crate) mod constructors;
pub(crate) mod hstore;
pub(crate) mod path;
pub mod pieces;
pub(crate) mod records;
pub(crate) mod reshape;
pub(crate) mod rows;
pub(crate) mod subscripts;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::float::parse_real;
use phantom_types::json::{Change, Json, Token, Tokens, View};
use phantom_types::value::array::Array;
use phantom_types::{
    DateOutput, Datum, EvalContext, Numeric, SessionFormat, ValueRef, format, json,
};

use super::definition::{Function, function};
use crate::Kernel;
use crate::builtins::lanes::{Bool, Int2, Int4, Int8, Kind, Text};

/// A `jsonb`, or an `hstore`, which is stored like an object.
fn jsonb(datum: &Datum) -> Json<'_> {
    match datum {
        Datum::Jsonb(bytes) => Json::new(bytes),
        Datum::Packed(phantom_types::TypeId::HSTORE, bytes) => Json::new(bytes),
        _ => panic!("expected jsonb, got {datum:?}"),
    }
}

fn json_text(datum: &Datum) -> &str {
    match datum {
        Datum::Json(text) => text,
        _ => panic!("expected json, got {datum:?}"),
    }
}

fn jsonb_datum(bytes: Vec<u8>) -> Datum {
    Datum::Jsonb(bytes.into())
}

/// The casts between `json` and `jsonb`.
const JSON_JSONB: Kernel =
    Kernel::scalar(|arguments, _| json::parse(json_text(&arguments[0])).map(jsonb_datum));
pub(crate) const JSONB_JSON: Kernel = Kernel::scalar(|arguments, _| {
    let mut out = String::new();
    json::write_text(jsonb(&arguments[0]), &mut out);
    Ok(Datum::Json(out.into()))
});

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

/// The texts of an array argument; `None` for NULL.
fn texts(datum: &Datum) -> Vec<Option<Datum>> {
    let Datum::Array(array) = datum else { panic!("expected an array, got {datum:?}") };
    let text = |row: usize| Some(array.elements().datum(row)).filter(|text| !text.is_null());
    (0..array.len()).map(text).collect()
}

/// The result of `->` for a found value, or of `->>` if `as_text`.
fn part(found: Option<Json<'_>>, as_text: bool) -> Datum {
    let Some(found) = found else { return Datum::Null };
    if !as_text {
        return Datum::Jsonb(found.to_owned());
    }
    match found.view() {
        View::Null => Datum::Null,
        View::String(text) => Datum::text(text),
        _ => {
            let mut out = String::new();
            json::write_text(found, &mut out);
            Datum::text(&out)
        }
    }
}

#[expect(clippy::unnecessary_wraps, reason = "the functions of `json` can fail")]
fn member(arguments: &[Datum], as_text: bool) -> Result<Datum> {
    let found = match jsonb(&arguments[0]).view() {
        View::Object(members) => members.get(Text::of(&arguments[1])),
        _ => None,
    };
    Ok(part(found, as_text))
}

#[expect(clippy::unnecessary_wraps, reason = "the functions of `json` can fail")]
fn element(arguments: &[Datum], as_text: bool) -> Result<Datum> {
    let found = match jsonb(&arguments[0]).view() {
        View::Array(items) => items.get(Int4::of(&arguments[1]).into()),
        View::Object(_) => None,
        // PostgreSQL stores a scalar as an array of one element.
        _ => matches!(Int4::of(&arguments[1]), 0 | -1).then(|| jsonb(&arguments[0])),
    };
    Ok(part(found, as_text))
}

#[expect(clippy::unnecessary_wraps, reason = "the functions of `json` can fail")]
fn along_path(arguments: &[Datum], as_text: bool) -> Result<Datum> {
    let mut found = Some(jsonb(&arguments[0]));
    for step in texts(&arguments[1]) {
        let Some(step) = step else { return Ok(Datum::Null) };
        found = found.and_then(|json| json.step(Text::of(&step)));
    }
    Ok(part(found, as_text))
}

macro_rules! both {
    ($($value:ident $text:ident = $function:ident;)+) => { $(
        pub(crate) const $value: Kernel = Kernel::scalar(|arguments, _| $function(arguments, false));
        pub(crate) const $text: Kernel = Kernel::scalar(|arguments, _| $function(arguments, true));
    )+ };
}

both! {
    JSONB_OBJECT_FIELD JSONB_OBJECT_FIELD_TEXT = member;
    JSONB_ARRAY_ELEMENT JSONB_ARRAY_ELEMENT_TEXT = element;
    JSONB_EXTRACT_PATH JSONB_EXTRACT_PATH_TEXT = along_path;
    JSON_OBJECT_FIELD JSON_OBJECT_FIELD_TEXT = text_member;
    JSON_ARRAY_ELEMENT JSON_ARRAY_ELEMENT_TEXT = text_element;
    JSON_EXTRACT_PATH JSON_EXTRACT_PATH_TEXT = text_along_path;
}

/// The top-level parts of a `json` value, as written.
enum Parts<'a> {
    Scalar,
    Array(Vec<&'a str>),
    Object(Vec<(String, &'a str)>),
}

fn parts(text: &str) -> Result<Parts<'_>> {
    let mut tokens = Tokens::new(text);
    let first = tokens.next()?;
    let (mut elements, mut members) = (Vec::new(), Vec::new());
    let is_object = match first {
        Token::Sign('{') => true,
        Token::Sign('[') => false,
        _ => return Ok(Parts::Scalar),
    };

    // Skip over each value and keep its original text, which `json` must preserve.
    let mut next = tokens.next()?;
    while !matches!(next, Token::Sign('}' | ']')) {
        let mut name = None;
        if let (true, Token::String(quoted)) = (is_object, next) {
            name = Some(json::unquoted(quoted)?);
            tokens.next()?;
            next = tokens.next()?;
        }
        let (start, _) = tokens.last_span();
        tokens.value(next, 0, false)?;
        let value = &text[start..tokens.last_span().1];
        match name {
            Some(name) => members.push((name, value)),
            None => elements.push(value),
        }
        next = tokens.next()?;
        if next == Token::Sign(',') {
            next = tokens.next()?;
        }
    }

    Ok(if is_object { Parts::Object(members) } else { Parts::Array(elements) })
}

fn text_part(found: Option<&str>, as_text: bool) -> Result<Datum> {
    let Some(found) = found else { return Ok(Datum::Null) };
    if !as_text {
        return Ok(Datum::Json(found.into()));
    }
    Ok(match Tokens::new(found).next()? {
        Token::Null => Datum::Null,
        Token::String(quoted) => Datum::text(&json::unquoted(quoted)?),
        _ => Datum::text(found),
    })
}

fn element_of<'a>(elements: &[&'a str], at: i32) -> Option<&'a str> {
    let at = i64::from(at);
    let at = if at < 0 { at + elements.len() as i64 } else { at };
    elements.get(usize::try_from(at).ok()?).copied()
}

fn text_member(arguments: &[Datum], as_text: bool) -> Result<Datum> {
    text_part(step(json_text(&arguments[0]), Text::of(&arguments[1]), false)?, as_text)
}

fn text_element(arguments: &[Datum], as_text: bool) -> Result<Datum> {
    let found = match parts(json_text(&arguments[0]))? {
        Parts::Array(elements) => element_of(&elements, Int4::of(&arguments[1])),
        _ => None,
    };
    text_part(found, as_text)
}

/// The last member called `name`. With `or_element`, `name` can also be an array index.
fn step<'a>(text: &'a str, name: &str, or_element: bool) -> Result<Option<&'a str>> {
    Ok(match parts(text)? {
        Parts::Object(members) => {
            members.iter().rev().find(|(known, _)| known == name).map(|(_, value)| *value)
        }
        Parts::Array(elements) if or_element => {
            json::index(name).and_then(|at| element_of(&elements, at))
        }
        _ => None,
    })
}

fn text_along_path(arguments: &[Datum], as_text: bool) -> Result<Datum> {
    let mut found = Some(json_text(&arguments[0]).trim());
    for name in texts(&arguments[1]) {
        let Some(name) = name else { return Ok(Datum::Null) };
        found = match found {
            None => None,
            Some(text) => step(text, Text::of(&name), true)?,
        };
    }
    text_part(found, as_text)
}

fn length(array_length: Option<usize>, is_scalar: bool) -> Result<Datum> {
    let what = if is_scalar { "scalar" } else { "non-array" };
    let count =
        array_length.ok_or_else(|| invalid(format!("cannot get array length of a {what}")))?;
    Ok(Datum::Int4(count as i32))
}

const JSONB_ARRAY_LENGTH: Kernel = Kernel::scalar(|arguments, _| {
    let whole = jsonb(&arguments[0]);
    let count = if let View::Array(items) = whole.view() { Some(items.len()) } else { None };
    length(count, whole.is_scalar())
});
const JSON_ARRAY_LENGTH: Kernel =
    Kernel::scalar(|arguments, _| match parts(json_text(&arguments[0]))? {
        Parts::Array(elements) => length(Some(elements.len()), false),
        Parts::Object(_) => length(None, false),
        Parts::Scalar => length(None, true),
    });
const JSONB_TYPEOF: Kernel =
    Kernel::scalar(|arguments, _| Ok(Datum::text(jsonb(&arguments[0]).kind())));
const JSON_TYPEOF: Kernel = Kernel::scalar(|arguments, _| {
    Ok(Datum::text(match Tokens::new(json_text(&arguments[0])).next()? {
        Token::Sign('{') => "object",
        Token::Sign(_) => "array",
        Token::String(_) => "string",
        Token::Number(_) => "number",
        Token::True | Token::False => "boolean",
        Token::Null | Token::End => "null",
    }))
});

macro_rules! comparisons {
    ($($name:ident = $test:ident;)+) => { $(
        pub(crate) const $name: Kernel = Kernel::scalar(|arguments, _| {
            let order = jsonb(&arguments[0]).compare(jsonb(&arguments[1]));
            Ok(Datum::Bool(order.$test()))
        });
    )+ };
}

comparisons! {
    JSONB_EQ = is_eq;
    JSONB_NE = is_ne;
    JSONB_LT = is_lt;
    JSONB_LE = is_le;
    JSONB_GT = is_gt;
    JSONB_GE = is_ge;
}

pub(crate) const JSONB_CONTAINS: Kernel = Kernel::scalar(|arguments, cx| {
    json::contains(jsonb(&arguments[0]), jsonb(&arguments[1]), &cx.meter).map(Datum::Bool)
});
pub(crate) const JSONB_CONTAINED: Kernel = Kernel::scalar(|arguments, cx| {
    json::contains(jsonb(&arguments[1]), jsonb(&arguments[0]), &cx.meter).map(Datum::Bool)
});

/// Whether `name` is a key of an object, a string element of an array, or the string value itself.
fn exists(whole: Json<'_>, name: &str) -> bool {
    match whole.view() {
        View::Object(members) => members.get(name).is_some(),
        View::Array(items) => {
            items.iter().any(|item| matches!(item.view(), View::String(text) if text == name))
        }
        View::String(text) => text == name,
        _ => false,
    }
}

pub(crate) const JSONB_EXISTS: Kernel = Kernel::scalar(|arguments, _| {
    Ok(Datum::Bool(exists(jsonb(&arguments[0]), Text::of(&arguments[1]))))
});
pub(crate) const JSONB_EXISTS_ANY: Kernel = Kernel::scalar(|arguments, _| {
    let (whole, names) = (jsonb(&arguments[0]), texts(&arguments[1]));
    Ok(Datum::Bool(names.iter().flatten().any(|name| exists(whole, Text::of(name)))))
});
pub(crate) const JSONB_EXISTS_ALL: Kernel = Kernel::scalar(|arguments, _| {
    let (whole, names) = (jsonb(&arguments[0]), texts(&arguments[1]));
    Ok(Datum::Bool(names.iter().flatten().all(|name| exists(whole, Text::of(name)))))
});

const JSONB_CONCAT: Kernel = Kernel::scalar(|arguments, _| {
    Ok(jsonb_datum(json::concat(jsonb(&arguments[0]), jsonb(&arguments[1]))))
});
const JSONB_DELETE: Kernel = Kernel::scalar(|arguments, _| {
    json::without(jsonb(&arguments[0]), &[Text::of(&arguments[1])]).map(jsonb_datum)
});
const JSONB_DELETE_ARRAY: Kernel = Kernel::scalar(|arguments, _| {
    let names = texts(&arguments[1]);
    let names: Vec<&str> = names.iter().flatten().map(Text::of).collect();
    json::without(jsonb(&arguments[0]), &names).map(jsonb_datum)
});
const JSONB_DELETE_IDX: Kernel = Kernel::scalar(|arguments, _| {
    json::without_element(jsonb(&arguments[0]), Int4::of(&arguments[1])).map(jsonb_datum)
});
const JSONB_STRIP_NULLS: Kernel =
    Kernel::scalar(|arguments, _| Ok(jsonb_datum(json::without_nulls(jsonb(&arguments[0])))));
const JSONB_PRETTY: Kernel = Kernel::scalar(|arguments, _| {
    let mut out = String::new();
    json::write_pretty(jsonb(&arguments[0]), &mut out);
    Ok(Datum::text(&out))
});

/// Calls `f` with the steps of a path. Fails with 22004 if a step is NULL.
fn with_path<T>(datum: &Datum, f: impl FnOnce(&[&str]) -> Result<T>) -> Result<T> {
    let path = texts(datum);
    if let Some(at) = path.iter().position(Option::is_none) {
        let message = format!("path element at position {} is null", at + 1);
        return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message));
    }
    let steps: Vec<&str> = path.iter().flatten().map(Text::of).collect();
    f(&steps)
}

const JSONB_DELETE_PATH: Kernel = Kernel::scalar(|arguments, _| {
    with_path(&arguments[1], |path| json::without_path(jsonb(&arguments[0]), path)).map(jsonb_datum)
});

/// `jsonb_set(target, path, value[, create])` and `jsonb_insert(.., behind)`
fn changed<'a>(
    arguments: &'a [Datum],
    change: impl FnOnce(Json<'a>, Option<bool>) -> Change<'a>,
) -> Result<Datum> {
    let (whole, value) = (jsonb(&arguments[0]), jsonb(&arguments[2]));
    if whole.is_scalar() {
        return Err(invalid("cannot set path in scalar"));
    }
    let option = arguments.get(3).map(Bool::of);
    with_path(&arguments[1], |path| {
        if path.is_empty() {
            return Ok(arguments[0].clone());
        }
        json::change(whole, path, change(value, option)).map(jsonb_datum)
    })
}

const JSONB_SET: Kernel = Kernel::scalar(|arguments, _| {
    changed(arguments, |value, create| Change::Set(value, create.unwrap_or(true)))
});
const JSONB_INSERT: Kernel = Kernel::scalar(|arguments, _| {
    changed(arguments, |value, behind| Change::Insert(value, behind.unwrap_or(false)))
});

fn cast<T>(datum: &Datum, name: &str, extract: impl FnOnce(&View<'_>) -> Option<T>) -> Result<T> {
    let whole = jsonb(datum);
    extract(&whole.view()).ok_or_else(|| {
        let kind = if whole.kind() == "number" { "numeric" } else { whole.kind() };
        invalid(format!("cannot cast jsonb {kind} to type {name}"))
    })
}

fn number(datum: &Datum, name: &str) -> Result<Numeric> {
    cast(
        datum,
        name,
        |view| if let View::Number(value) = view { Some(value.clone()) } else { None },
    )
}

const JSONB_BOOL: Kernel = Kernel::scalar(|arguments, _| {
    let value = |view: &View<'_>| if let View::Bool(value) = view { Some(*value) } else { None };
    cast(&arguments[0], "boolean", value).map(Datum::Bool)
});
const JSONB_NUMERIC: Kernel =
    Kernel::scalar(|arguments, _| number(&arguments[0], "numeric").map(Datum::Numeric));
const JSONB_INT2: Kernel = Kernel::scalar(|arguments, _| {
    let value = number(&arguments[0], "smallint")?.to_i64("smallint")?;
    i16::try_from(value).map(Int2::datum).map_err(|_| crate::builtins::out_of_range("smallint"))
});
const JSONB_INT4: Kernel = Kernel::scalar(|arguments, _| {
    let value = number(&arguments[0], "integer")?.to_i64("integer")?;
    i32::try_from(value).map(Int4::datum).map_err(|_| crate::builtins::out_of_range("integer"))
});
const JSONB_INT8: Kernel = Kernel::scalar(|arguments, _| {
    number(&arguments[0], "bigint")?.to_i64("bigint").map(Int8::datum)
});
const JSONB_FLOAT4: Kernel = Kernel::scalar(|arguments, _| {
    parse_real(&number(&arguments[0], "real")?.to_string()).map(Datum::Float4)
});
const JSONB_FLOAT8: Kernel = Kernel::scalar(|arguments, _| {
    number(&arguments[0], "double precision")?.to_f64().map(Datum::Float8)
});

/// Appends any value as JSON.
fn write(value: ValueRef<'_>, format: &SessionFormat, out: &mut String) {
    let start = out.len();
    match value {
        ValueRef::Null => out.push_str("null"),
        ValueRef::Bool(value) => out.push_str(if value { "true" } else { "false" }),
        ValueRef::Json(text) => out.push_str(text),
        ValueRef::Jsonb(bytes) | ValueRef::Packed(phantom_types::TypeId::HSTORE, bytes) => {
            json::write_text(Json::new(bytes), out);
        }
        ValueRef::Array(array) => write_array(array, format, out),
        ValueRef::Packed(ty, row) if ty.is_row() => {
            out.push('{');
            for (name, value) in &phantom_types::record::forms::named_fields(ty, row, format) {
                out.extend((out.len() > start + 1).then_some(','));
                json::write_quoted(name, out);
                out.push(':');
                write(value.into(), format, out);
            }
            out.push('}');
        }
        ValueRef::Int2(_)
        | ValueRef::Int4(_)
        | ValueRef::Int8(_)
        | ValueRef::Float4(_)
        | ValueRef::Float8(_)
        | ValueRef::Numeric(_) => {
            format::write_text(value, format, out);
            if out[start..].ends_with(|c: char| c.is_ascii_alphabetic()) {
                out.insert(start, '"');
                out.push('"');
            }
        }
        ValueRef::Date(_) | ValueRef::Timestamp(_) | ValueRef::TimestampTz(_) => {
            // ISO 8601, whatever the session's style.
            let iso = SessionFormat { date_output: DateOutput::Iso, ..format.clone() };
            out.push('"');
            format::write_text(value, &iso, out);
            if let Some(at) = out[start..].find(' ') {
                out.replace_range(start + at..=start + at, "T");
            }
            let end = out.trim_end_matches(" BC").len();
            let has_short_zone = matches!(value, ValueRef::TimestampTz(_))
                && matches!(out.as_bytes()[..end], [.., b'+' | b'-', b'0'..=b'9', b'0'..=b'9']);
            out.insert_str(end, if has_short_zone { ":00" } else { "" });
            out.push('"');
        }
        _ => {
            let mut text = String::new();
            format::write_text(value, format, &mut text);
            json::write_quoted(&text, out);
        }
    }
}

fn write_array(array: &Array, format: &SessionFormat, out: &mut String) {
    if array.is_empty() {
        out.push_str("[]");
    }
    array.each_with_braces(|opened, row, closed| {
        if row > 0 {
            out.push(',');
        }
        out.extend(std::iter::repeat_n('[', opened));
        write(array.elements().value(row), format, out);
        out.extend(std::iter::repeat_n(']', closed));
    });
}

fn to_json(value: &Datum, cx: &EvalContext) -> String {
    let mut out = String::new();
    write(value.into(), &cx.format, &mut out);
    out
}

/// Converts generated JSON text to `json` or `jsonb`.
fn as_type(text: String, is_jsonb: bool) -> Result<Datum> {
    if is_jsonb { json::parse(&text).map(jsonb_datum) } else { Ok(Datum::Json(text.into())) }
}

const TO_JSON: Kernel = Kernel::scalar(|arguments, cx| as_type(to_json(&arguments[0], cx), false));
pub(crate) const TO_JSONB: Kernel =
    Kernel::scalar(|arguments, cx| as_type(to_json(&arguments[0], cx), true));

fn built_array(arguments: &[Datum], cx: &EvalContext, is_jsonb: bool) -> Result<Datum> {
    let mut out = String::from("[");
    for (at, value) in arguments.iter().enumerate() {
        if at > 0 {
            out.push_str(", ");
        }
        write(value.into(), &cx.format, &mut out);
    }
    out.push(']');
    as_type(out, is_jsonb)
}

/// Appends an object key, which may be any scalar value.
fn write_name(name: ValueRef<'_>, format: &SessionFormat, out: &mut String) -> Result<()> {
    let mut text = String::new();
    match name {
        ValueRef::Json(_) | ValueRef::Jsonb(_) | ValueRef::Array(_) => {
            return Err(invalid("key value must be scalar, not array, composite, or json"));
        }
        ValueRef::Packed(ty, _) if ty.is_row() => {
            return Err(invalid("key value must be scalar, not array, composite, or json"));
        }
        ValueRef::Bool(value) => text.push_str(if value { "true" } else { "false" }),
        _ => format::write_text(name, format, &mut text),
    }
    json::write_quoted(&text, out);
    Ok(())
}

fn built_object(arguments: &[Datum], cx: &EvalContext, is_jsonb: bool) -> Result<Datum> {
    let name = if is_jsonb { "jsonb_build_object" } else { "json_build_object" };
    if arguments.len() % 2 == 1 {
        let hint =
            format!("The arguments of {name}() must consist of alternating keys and values.");
        return Err(invalid("argument list must have even number of elements").with_hint(hint));
    }

    // Both types are built as text, with PostgreSQL's spacing for `json`.
    let mut out = String::from("{");
    for (at, pair) in arguments.chunks(2).enumerate() {
        let (key, value) = (&pair[0], &pair[1]);
        let at = at * 2 + 1;
        match key {
            Datum::Null if is_jsonb => {
                return Err(invalid(format!("argument {at}: key must not be null")));
            }
            Datum::Null => {
                let error = invalid(format!("argument {at} cannot be null"));
                return Err(error.with_hint("Object keys should be text."));
            }
            _ => {}
        }

        if at > 1 {
            out.push_str(", ");
        }
        write_name(key.into(), &cx.format, &mut out)?;
        out.push_str(" : ");
        write(value.into(), &cx.format, &mut out);
    }
    out.push('}');
    as_type(out, is_jsonb)
}

macro_rules! builders {
    ($($json:ident $jsonb:ident = $function:ident;)+) => { $(
        pub(crate) const $json: Kernel =
            Kernel::scalar(|arguments, cx| $function(arguments, cx, false));
        pub(crate) const $jsonb: Kernel =
            Kernel::scalar(|arguments, cx| $function(arguments, cx, true));
    )+ };
}

builders! {
    JSON_BUILD_ARRAY JSONB_BUILD_ARRAY = built_array;
    JSON_BUILD_OBJECT JSONB_BUILD_OBJECT = built_object;
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("float8(jsonb)", JSONB_FLOAT8),
    function("array_to_json(anyarray)", TO_JSON),
    function("row_to_json(record)", TO_JSON),
    function("to_json(anyelement)", TO_JSON),
    function("json_build_array(any)", JSON_BUILD_ARRAY),
    function("json_build_array()", JSON_BUILD_ARRAY),
    function("json_build_object(any)", JSON_BUILD_OBJECT),
    function("json_build_object()", JSON_BUILD_OBJECT),
    function("jsonb_array_length(jsonb)", JSONB_ARRAY_LENGTH),
    function("jsonb_typeof(jsonb)", JSONB_TYPEOF),
    function("jsonb_object_field_text(jsonb, text)", JSONB_OBJECT_FIELD_TEXT),
    function("jsonb_array_element(jsonb, int4)", JSONB_ARRAY_ELEMENT),
    function("jsonb_array_element_text(jsonb, int4)", JSONB_ARRAY_ELEMENT_TEXT),
    function("jsonb_extract_path(jsonb, text[])", JSONB_EXTRACT_PATH),
    function("jsonb_strip_nulls(jsonb)", JSONB_STRIP_NULLS),
    function("jsonb_build_array(any)", JSONB_BUILD_ARRAY),
    function("jsonb_build_array()", JSONB_BUILD_ARRAY),
    function("jsonb_build_object(any)", JSONB_BUILD_OBJECT),
    function("jsonb_build_object()", JSONB_BUILD_OBJECT),
    function("jsonb_concat(jsonb, jsonb)", JSONB_CONCAT),
    function("jsonb_delete(jsonb, text)", JSONB_DELETE),
    function("jsonb_delete(jsonb, int4)", JSONB_DELETE_IDX),
    function("jsonb_delete_path(jsonb, text[])", JSONB_DELETE_PATH),
    function("jsonb_set(jsonb, text[], jsonb, bool)", JSONB_SET),
    function("jsonb_pretty(jsonb)", JSONB_PRETTY),
    function("jsonb_delete(jsonb, text[])", JSONB_DELETE_ARRAY),
    function("numeric(jsonb)", JSONB_NUMERIC),
    function("int2(jsonb)", JSONB_INT2),
    function("int4(jsonb)", JSONB_INT4),
    function("int8(jsonb)", JSONB_INT8),
    function("float4(jsonb)", JSONB_FLOAT4),
    function("jsonb_object_field(jsonb, text)", JSONB_OBJECT_FIELD),
    function("bool(jsonb)", JSONB_BOOL),
    function("jsonb_insert(jsonb, text[], jsonb, bool)", JSONB_INSERT),
    function("to_jsonb(anyelement)", TO_JSONB),
    function("jsonb_extract_path_text(jsonb, text[])", JSONB_EXTRACT_PATH_TEXT),
    function("json_object_field(json, text)", JSON_OBJECT_FIELD),
    function("json_object_field_text(json, text)", JSON_OBJECT_FIELD_TEXT),
    function("json_array_element(json, int4)", JSON_ARRAY_ELEMENT),
    function("json_array_element_text(json, int4)", JSON_ARRAY_ELEMENT_TEXT),
    function("json_extract_path(json, text[])", JSON_EXTRACT_PATH),
    function("json_extract_path_text(json, text[])", JSON_EXTRACT_PATH_TEXT),
    function("json_array_length(json)", JSON_ARRAY_LENGTH),
    function("json_typeof(json)", JSON_TYPEOF),
    function("jsonb_ne(jsonb, jsonb)", JSONB_NE),
    function("jsonb_lt(jsonb, jsonb)", JSONB_LT),
    function("jsonb_gt(jsonb, jsonb)", JSONB_GT),
    function("jsonb_le(jsonb, jsonb)", JSONB_LE),
    function("jsonb_ge(jsonb, jsonb)", JSONB_GE),
    function("jsonb_eq(jsonb, jsonb)", JSONB_EQ),
    function("jsonb_contains(jsonb, jsonb)", JSONB_CONTAINS),
    function("jsonb_exists(jsonb, text)", JSONB_EXISTS),
    function("jsonb_exists_any(jsonb, text[])", JSONB_EXISTS_ANY),
    function("jsonb_exists_all(jsonb, text[])", JSONB_EXISTS_ALL),
    function("jsonb_contained(jsonb, jsonb)", JSONB_CONTAINED),
    function("(json) -> jsonb", JSON_JSONB).oid(9042),
    function("(jsonb) -> json", JSONB_JSON).oid(9043),
    // Released nodes call these two overloads, which lack the parameter with a default.
    function("jsonb_set(jsonb, text[], jsonb) -> jsonb", JSONB_SET).oid(9044),
    function("jsonb_insert(jsonb, text[], jsonb) -> jsonb", JSONB_INSERT).oid(9045),
];
