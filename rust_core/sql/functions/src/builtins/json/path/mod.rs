//! The functions of `jsonpath`. Their arguments are the document, the path, its variables, and whether errors in
//! the data are silent. The operators have only the first two, and are silent.

mod evaluate;
pub(crate) mod extraction;
mod moments;
mod object_ids;

use std::cell::RefCell;

use evaluate::{Evaluation, Halt};
use object_ids::ObjectIds;
use phantom_base::{Error, Result, SqlState};
use phantom_types::json::path::Path;
use phantom_types::json::{Json, View};
use phantom_types::packed::text_of;
use phantom_types::{Column, Datum, EvalContext, TypeId, json};

use super::{invalid, jsonb, jsonb_datum};
use crate::Kernel;
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::regex::{PatternCache, pattern_kernels};
use crate::builtins::sets::{MaterializedRows, RowsFn};

fn is_silent(arguments: &[Datum]) -> bool {
    arguments.get(3).and_then(Datum::as_bool) != Some(false)
}

/// Parses the path and runs `run`. `None` is a silent error.
fn evaluated<T>(
    arguments: &[Datum],
    patterns: &mut PatternCache,
    cx: &EvalContext,
    run: impl FnOnce(&Evaluation<'_>) -> std::result::Result<T, Halt>,
) -> Result<Option<T>> {
    let variables = match arguments.get(2).map(|vars| jsonb(vars).view()) {
        None => None,
        Some(View::Object(members)) => Some(members),
        Some(_) => {
            return Err(invalid("\"vars\" argument is not an object").with_detail(
                "Jsonpath parameters should be encoded as key-value pairs of \"vars\" object.",
            ));
        }
    };

    // The memory that the evaluation uses is released even if it fails.
    let (path, held_bytes) = (&Path::parse(text_of(&arguments[1]))?, cx.meter.held());
    let result = run(&Evaluation {
        path,
        root: jsonb(&arguments[0]),
        variables,
        ids: RefCell::new(ObjectIds::new(jsonb(&arguments[0]), arguments.get(2).map(jsonb))),
        regex: RefCell::new(patterns),
        meter: &cx.meter,
        names: &cx.format.names,
        locales: cx.format.locales,
        session: arguments.get(4).map(|_| cx),
    });
    cx.meter.settle(held_bytes);

    // Silent mode suppresses only errors in the data.
    match result {
        Ok(value) => Ok(Some(value)),
        Err(Halt::Data(_)) if is_silent(arguments) => Ok(None),
        Err(Halt::Data(error) | Halt::Fatal(error)) => Err(error),
        Err(Halt::Found) => {
            unreachable!("only an existence test stops early, and it catches `Found`")
        }
    }
}

/// The items of a path, up to a silent error.
fn items(
    arguments: &[Datum],
    patterns: &mut PatternCache,
    cx: &EvalContext,
) -> Result<Vec<Vec<u8>>> {
    let mut items = Vec::new();
    evaluated(arguments, patterns, cx, |evaluation| evaluation.collect(&mut items))?;
    Ok(items)
}

fn matches(arguments: &[Datum], patterns: &mut PatternCache, cx: &EvalContext) -> Result<Datum> {
    let items = items(arguments, patterns, cx)?;
    match items.first().filter(|_| items.len() == 1).map(|item| Json::new(item).view()) {
        Some(View::Bool(value)) => Ok(Datum::Bool(value)),
        Some(View::Null) => Ok(Datum::Null),
        _ if is_silent(arguments) => Ok(Datum::Null),
        _ => Err(Error::new(SqlState(*b"22038"), "single boolean result is expected")),
    }
}

fn exists(arguments: &[Datum], patterns: &mut PatternCache, cx: &EvalContext) -> Result<Datum> {
    let found = evaluated(arguments, patterns, cx, |evaluation| {
        evaluation.exists(&evaluation.path.expr, evaluation.outermost())
    })?;
    Ok(found.map_or(Datum::Null, Datum::Bool))
}

fn query_array(
    arguments: &[Datum],
    patterns: &mut PatternCache,
    cx: &EvalContext,
) -> Result<Datum> {
    let array = json::array(&items(arguments, patterns, cx)?);
    if json::is_valid(&array, 0) { Ok(jsonb_datum(array)) } else { Err(json::too_deep()) }
}

fn query_first(
    arguments: &[Datum],
    patterns: &mut PatternCache,
    cx: &EvalContext,
) -> Result<Datum> {
    Ok(items(arguments, patterns, cx)?.into_iter().next().map_or(Datum::Null, jsonb_datum))
}

/// Adds a fifth argument, which lets the path use the session's time zone.
fn zoned(arguments: &[Datum]) -> Vec<Datum> {
    [arguments, &[Datum::Bool(true)]].concat()
}

pattern_kernels! {
    EXISTS -> BOOL = exists;
    EXISTS_TZ -> BOOL = |arguments, last, cx| exists(&zoned(arguments), last, cx);
    MATCH -> BOOL = matches;
    MATCH_TZ -> BOOL = |arguments, last, cx| matches(&zoned(arguments), last, cx);
    QUERY_ARRAY -> JSONB = query_array;
    QUERY_ARRAY_TZ -> JSONB = |arguments, last, cx| query_array(&zoned(arguments), last, cx);
    QUERY_FIRST -> JSONB = query_first;
    QUERY_FIRST_TZ -> JSONB = |arguments, last, cx| query_first(&zoned(arguments), last, cx);
}

const QUERY_TZ: RowsFn = |types, arguments, cx| QUERY(types, &zoned(arguments), cx);

const QUERY: RowsFn = |_, arguments, cx| {
    let items: Vec<Datum> =
        items(arguments, &mut PatternCache::default(), cx)?.into_iter().map(jsonb_datum).collect();
    Ok(MaterializedRows::of(vec![Column::from_datums(TypeId::JSONB, &items)]))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("jsonb_path_exists(jsonb, jsonpath, jsonb, bool)", EXISTS),
    set_function("jsonb_path_query(jsonb, jsonpath, jsonb, bool)", QUERY),
    function("jsonb_path_query_array(jsonb, jsonpath, jsonb, bool)", QUERY_ARRAY),
    function("jsonb_path_query_first(jsonb, jsonpath, jsonb, bool)", QUERY_FIRST),
    function("jsonb_path_match(jsonb, jsonpath, jsonb, bool)", MATCH),
    function("jsonb_path_exists_opr(jsonb, jsonpath)", EXISTS),
    function("jsonb_path_match_opr(jsonb, jsonpath)", MATCH),
    function("jsonb_path_exists_tz(jsonb, jsonpath, jsonb, bool)", EXISTS_TZ),
    function("jsonb_path_match_tz(jsonb, jsonpath, jsonb, bool)", MATCH_TZ),
    set_function("jsonb_path_query_tz(jsonb, jsonpath, jsonb, bool)", QUERY_TZ),
    function("jsonb_path_query_array_tz(jsonb, jsonpath, jsonb, bool)", QUERY_ARRAY_TZ),
    function("jsonb_path_query_first_tz(jsonb, jsonpath, jsonb, bool)", QUERY_FIRST_TZ),
];
