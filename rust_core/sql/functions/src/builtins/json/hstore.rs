//! The functions of `hstore`. An `hstore` is stored like a `jsonb` object, so the functions that only read
//! one reuse the kernels of `jsonb`.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::json::Json;
use phantom_types::packed::bytes_of;
use phantom_types::packed::hstore::{null_key, pack, unpack};
use phantom_types::{Array, Column, Datum, Dimension, EvalContext, TypeId, format, json, record};

use super::{jsonb, jsonb_datum, part, texts};
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::packed;
use crate::builtins::sets::{MaterializedRows, RowsFn};
use crate::{Kernel, oids};

fn pairs(value: &Datum) -> impl ExactSizeIterator<Item = (&str, Option<&str>)> {
    unpack(bytes_of(value))
}

fn lookup<'a>(store: &'a Datum, key: Option<&Datum>) -> Option<Json<'a>> {
    jsonb(store).step(key?.as_str()?)
}

fn column<'a>(texts: impl Iterator<Item = Option<&'a str>>) -> Column {
    Column::from_datums(
        TypeId::TEXT,
        &texts.map(|text| text.map_or(Datum::Null, Datum::text)).collect::<Vec<_>>(),
    )
}

fn keys(store: &Datum) -> Column {
    column(pairs(store).map(|(key, _)| Some(key)))
}

fn values(store: &Datum) -> Column {
    column(pairs(store).map(|(_, value)| value))
}

fn alternating(store: &Datum) -> Column {
    column(pairs(store).flat_map(|(key, value)| [Some(key), value]))
}

fn list(elements: Column) -> Datum {
    Datum::Array(Array::list(TypeId::TEXT_ARRAY, elements).into())
}

fn shaped(dimensions: &[Dimension], elements: Column) -> Result<Datum> {
    Ok(Datum::Array(Array::new(TypeId::TEXT_ARRAY, dimensions.to_vec(), elements)?.into()))
}

fn dimensions(array: &Datum) -> &[Dimension] {
    if let Datum::Array(array) = array { array.dimensions() } else { &[] }
}

fn wrong_shape(message: &str) -> Result<Datum> {
    Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message))
}

fn of_pairs<'a>(
    all: impl Iterator<Item = (Option<&'a Datum>, Option<&'a Datum>)>,
) -> Result<Datum> {
    let all = all.map(|(key, value)| {
        Ok((key.and_then(Datum::as_str).ok_or_else(null_key)?, value.and_then(Datum::as_str)))
    });
    all.collect::<Result<Vec<_>>>().map(pack)
}

fn of_array(array: &Datum) -> Result<Datum> {
    match dimensions(array) {
        [only] if only.length % 2 == 1 => wrong_shape("array must have even number of elements"),
        [_, inner] if inner.length != 2 => wrong_shape("array must have two columns"),
        [_, _, _, ..] => wrong_shape("wrong number of array subscripts"),
        _ => of_pairs(texts(array).chunks(2).map(|pair| (pair[0].as_ref(), pair[1].as_ref()))),
    }
}

fn of_arrays(keys: &Datum, values: &Datum) -> Result<Datum> {
    match (dimensions(keys), dimensions(values)) {
        _ if keys.is_null() => Ok(Datum::Null),
        ([_, _, ..], _) | (_, [_, _, ..]) => wrong_shape("wrong number of array subscripts"),
        _ if values.is_null() => of_pairs(texts(keys).iter().map(|key| (key.as_ref(), None))),
        (a, b) if a != b => wrong_shape("arrays must have same bounds"),
        _ => of_pairs(
            texts(keys)
                .iter()
                .zip(&texts(values))
                .map(|(key, value)| (key.as_ref(), value.as_ref())),
        ),
    }
}

fn of_row(row: &Datum, cx: &EvalContext) -> Datum {
    let fields = record::forms::named_fields(TypeId::RECORD, bytes_of(row), &cx.format);
    pack(fields.into_iter().map(|(name, value)| {
        let text = (!value.is_null()).then(|| {
            let mut text = String::new();
            format::write_text(&value, &cx.format, &mut text);
            text
        });
        (name, text)
    }))
}

/// The pairs whose keys are in the array `keys` if `are_listed`, and otherwise the pairs whose keys are not.
fn selected(store: &Datum, keys: &Datum, are_listed: bool) -> Datum {
    let keys = texts(keys);
    let keys: phantom_base::Set<&str> = keys.iter().flatten().filter_map(Datum::as_str).collect();
    pack(pairs(store).filter(|pair| keys.contains(pair.0) == are_listed))
}

/// JSON in which `t`, `f` and numbers have no quotes.
fn loose(store: &Datum) -> String {
    let is_number = |text: &str| {
        text.trim_start_matches('-').starts_with(|character: char| character.is_ascii_digit())
            && text.trim_end() == text
            && json::check(text).is_ok()
    };
    let mut out = String::from("{");
    for (at, (key, value)) in pairs(store).enumerate() {
        out += if at == 0 { "" } else { ", " };
        json::write_quoted(key, &mut out);
        out += ": ";
        match value {
            None => out += "null",
            Some("t") => out += "true",
            Some("f") => out += "false",
            Some(text) if is_number(text) => out += text,
            Some(text) => json::write_quoted(text, &mut out),
        }
    }
    out + "}"
}

kernels! {
    FROM_TEXT = |arguments, _| Ok(arguments[0].as_str().map_or(Datum::Null, |key| pack([(key, arguments[1].as_str())])));
    FROM_ARRAY = |arguments, _| of_array(&arguments[0]);
    FROM_ARRAYS = |arguments, _| of_arrays(&arguments[0], &arguments[1]);
    FROM_RECORD = |arguments, cx| Ok(of_row(&arguments[0], cx));
    DEFINED = |arguments, _| Ok(Datum::Bool(lookup(&arguments[0], arguments.get(1)).is_some_and(|value| value.kind() != "null")));
    SLICE = |arguments, _| Ok(selected(&arguments[0], &arguments[1], true));
    SLICE_ARRAY = |arguments, cx| {
        let mut all = Column::new(TypeId::TEXT);
        for key in texts(&arguments[1]) {
            all.push(&part(lookup(&arguments[0], key.as_ref()), true));
            cx.meter.afford(all.size_bytes())?;
        }
        shaped(dimensions(&arguments[1]), all)
    };
    DELETE = |arguments, _| Ok(pack(pairs(&arguments[0]).filter(|pair| Some(pair.0) != arguments[1].as_str())));
    DELETE_ARRAY = |arguments, _| Ok(selected(&arguments[0], &arguments[1], false));
    DELETE_HSTORE = |arguments, _| {
        let others: phantom_base::Set<_> = pairs(&arguments[1]).collect();
        Ok(pack(pairs(&arguments[0]).filter(|pair| !others.contains(pair))))
    };
    CONCAT = |arguments, _| Ok(pack(pairs(&arguments[1]).chain(pairs(&arguments[0]))));
    ASSIGN = |arguments, _| {
        let message = "hstore subscript in assignment must not be null";
        let key = arguments[2].as_str().ok_or_else(|| Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message))?;
        Ok(pack([(key, arguments[1].as_str())].into_iter().chain(arguments[..1].iter().filter(|old| !old.is_null()).flat_map(pairs))))
    };
    AKEYS = |arguments, _| Ok(list(keys(&arguments[0])));
    AVALS = |arguments, _| Ok(list(values(&arguments[0])));
    TO_ARRAY = |arguments, _| Ok(list(alternating(&arguments[0])));
    TO_MATRIX = |arguments, _| shaped(&[pairs(&arguments[0]).len() as i32, 2].map(|length| Dimension { length, lower: 1 }), alternating(&arguments[0]));
    TO_JSONB = |arguments, _| Ok(Datum::Jsonb(jsonb(&arguments[0]).to_owned()));
    TO_JSON_LOOSE = |arguments, _| Ok(Datum::Json(loose(&arguments[0]).into()));
    TO_JSONB_LOOSE = |arguments, _| json::parse(&loose(&arguments[0])).map(jsonb_datum);
}

const SKEYS: RowsFn = |_, arguments, _| Ok(MaterializedRows::of(vec![keys(&arguments[0])]));
const SVALS: RowsFn = |_, arguments, _| Ok(MaterializedRows::of(vec![values(&arguments[0])]));
const EACH: RowsFn =
    |_, arguments, _| Ok(MaterializedRows::of(vec![keys(&arguments[0]), values(&arguments[0])]));

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("fetchval(hstore, text) -> text", super::JSONB_OBJECT_FIELD_TEXT).extension_oid(9630),
    function("hs_contains(hstore, hstore) -> bool", super::JSONB_CONTAINS).extension_oid(9631),
    function("exist(hstore, text) -> bool", super::JSONB_EXISTS).extension_oid(9632),
    function("exists_any(hstore, text[]) -> bool", super::JSONB_EXISTS_ANY).extension_oid(9633),
    function("exists_all(hstore, text[]) -> bool", super::JSONB_EXISTS_ALL).extension_oid(9634),
    function("hs_contained(hstore, hstore) -> bool", super::JSONB_CONTAINED).extension_oid(9635),
    function("hstore(text[]) -> hstore", FROM_ARRAY).extension_oid(9636),
    function("hstore_to_json(hstore) -> json", super::JSONB_JSON).extension_oid(9637),
    function("hstore_to_jsonb(hstore) -> jsonb", TO_JSONB).extension_oid(9638),
    function("slice_array(hstore, text[]) -> text[]", SLICE_ARRAY).extension_oid(9639),
    function("slice(hstore, text[]) -> hstore", SLICE).extension_oid(9640),
    function("populate_record(anyelement, hstore) -> anyelement nonstrict", super::records::POPULATE_RECORD).extension_oid(9641),
    function("hstore_eq(hstore, hstore) -> bool", packed::EQ).extension_oid(9642),
    function("hstore_ne(hstore, hstore) -> bool", packed::NE).extension_oid(9643),
    function("defined(hstore, text) -> bool", DEFINED).extension_oid(9644),
    function("delete(hstore, text) -> hstore", DELETE).extension_oid(9645),
    function("delete(hstore, text[]) -> hstore", DELETE_ARRAY).extension_oid(9646),
    function("delete(hstore, hstore) -> hstore", DELETE_HSTORE).extension_oid(9647),
    function("hs_concat(hstore, hstore) -> hstore", CONCAT).extension_oid(9648),
    function("hstore(text, text) -> hstore nonstrict", FROM_TEXT).extension_oid(9649),
    function("hstore(text[], text[]) -> hstore nonstrict", FROM_ARRAYS).extension_oid(9650),
    function("hstore(record) -> hstore", FROM_RECORD).extension_oid(9651),
    function("hstore_to_json_loose(hstore) -> json", TO_JSON_LOOSE).extension_oid(9652),
    function("hstore_to_jsonb_loose(hstore) -> jsonb", TO_JSONB_LOOSE).extension_oid(9653),
    function("hstore_to_array(hstore) -> text[]", TO_ARRAY).extension_oid(9654),
    function("hstore_to_matrix(hstore) -> text[]", TO_MATRIX).extension_oid(9655),
    function("akeys(hstore) -> text[]", AKEYS).extension_oid(9656),
    function("avals(hstore) -> text[]", AVALS).extension_oid(9657),
    function("(hstore, text, text) -> hstore nonstrict", ASSIGN).extension_oid(oids::ASSIGN_HSTORE),
    set_function("skeys(hstore) -> text set", SKEYS).extension_oid(9661),
    set_function("svals(hstore) -> text set", SVALS).extension_oid(9662),
    set_function("each(hstore, OUT key text, OUT value text) -> record set", EACH).extension_oid(9663),
];
