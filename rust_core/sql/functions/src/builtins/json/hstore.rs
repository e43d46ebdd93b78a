//! The functions of `hstore`. Those that only read it are the ones of `jsonb`.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::json::Json;
use phantom_types::packed::bytes_of;
use phantom_types::packed::hstore::{null_key, pack, unpack};
use phantom_types::{Array, Column, Datum, Dimension, EvalContext, TypeId, format, json, record};

use super::{jsonb, made, part, texts};
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::packed;
use crate::builtins::sets::{RowsFn, Whole};
use crate::{Kernel, oids};

fn pairs(value: &Datum) -> impl ExactSizeIterator<Item = (&str, Option<&str>)> {
    unpack(bytes_of(value))
}

fn found<'a>(store: &'a Datum, key: Option<&Datum>) -> Option<Json<'a>> {
    jsonb(store).step(key?.as_str()?)
}

fn column<'a>(texts: impl Iterator<Item = Option<&'a str>>) -> Column {
    Column::from_datums(
        TypeId::TEXT,
        &texts.map(|it| it.map_or(Datum::Null, Datum::text)).collect::<Vec<_>>(),
    )
}

fn keys(store: &Datum) -> Column {
    column(pairs(store).map(|it| Some(it.0)))
}

fn values(store: &Datum) -> Column {
    column(pairs(store).map(|it| it.1))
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
        _ => of_pairs(texts(array).chunks(2).map(|it| (it[0].as_ref(), it[1].as_ref()))),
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

/// The pairs whose keys an array lists, or else those whose keys it lacks.
fn selected(store: &Datum, keys: &Datum, are_listed: bool) -> Datum {
    let keys = texts(keys);
    let keys: phantom_base::Set<&str> = keys.iter().flatten().filter_map(Datum::as_str).collect();
    pack(pairs(store).filter(|it| keys.contains(it.0) == are_listed))
}

/// JSON in which `t`, `f` and numbers have no quotes.
fn loose(store: &Datum) -> String {
    let is_number = |text: &str| {
        text.trim_start_matches('-').starts_with(|it: char| it.is_ascii_digit())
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
    FROM_TEXT = |it, _| Ok(it[0].as_str().map_or(Datum::Null, |key| pack([(key, it[1].as_str())])));
    FROM_ARRAY = |it, _| of_array(&it[0]);
    FROM_ARRAYS = |it, _| of_arrays(&it[0], &it[1]);
    FROM_RECORD = |it, cx| Ok(of_row(&it[0], cx));
    DEFINED = |it, _| Ok(Datum::Bool(found(&it[0], it.get(1)).is_some_and(|value| value.kind() != "null")));
    SLICE = |it, _| Ok(selected(&it[0], &it[1], true));
    SLICE_ARRAY = |it, cx| {
        let mut all = Column::new(TypeId::TEXT);
        for key in texts(&it[1]) {
            all.push(&part(found(&it[0], key.as_ref()), true));
            cx.meter.afford(all.size_bytes())?;
        }
        shaped(dimensions(&it[1]), all)
    };
    DELETE = |it, _| Ok(pack(pairs(&it[0]).filter(|pair| Some(pair.0) != it[1].as_str())));
    DELETE_ARRAY = |it, _| Ok(selected(&it[0], &it[1], false));
    DELETE_HSTORE = |it, _| {
        let others: phantom_base::Set<_> = pairs(&it[1]).collect();
        Ok(pack(pairs(&it[0]).filter(|pair| !others.contains(pair))))
    };
    CONCAT = |it, _| Ok(pack(pairs(&it[1]).chain(pairs(&it[0]))));
    ASSIGN = |it, _| {
        let message = "hstore subscript in assignment must not be null";
        let key = it[2].as_str().ok_or_else(|| Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message))?;
        Ok(pack([(key, it[1].as_str())].into_iter().chain(it[..1].iter().filter(|old| !old.is_null()).flat_map(pairs))))
    };
    AKEYS = |it, _| Ok(list(keys(&it[0])));
    AVALS = |it, _| Ok(list(values(&it[0])));
    TO_ARRAY = |it, _| Ok(list(alternating(&it[0])));
    TO_MATRIX = |it, _| shaped(&[pairs(&it[0]).len() as i32, 2].map(|length| Dimension { length, lower: 1 }), alternating(&it[0]));
    TO_JSONB = |it, _| Ok(Datum::Jsonb(jsonb(&it[0]).to_owned()));
    TO_JSON_LOOSE = |it, _| Ok(Datum::Json(loose(&it[0]).into()));
    TO_JSONB_LOOSE = |it, _| json::parse(&loose(&it[0])).map(made);
}

const SKEYS: RowsFn = |_, it, _| Ok(Whole::of(vec![keys(&it[0])]));
const SVALS: RowsFn = |_, it, _| Ok(Whole::of(vec![values(&it[0])]));
const EACH: RowsFn = |_, it, _| Ok(Whole::of(vec![keys(&it[0]), values(&it[0])]));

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
