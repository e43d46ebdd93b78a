//! Functions that build objects from arrays, break lines, and remove or replace values.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::json::{Token, Tokens, View};
use phantom_types::{Datum, EvalContext, TypeId, json};

use super::{JSONB_DELETE_PATH, JSONB_SET, as_type, invalid, jsonb_datum, to_json};
use crate::Kernel;
use crate::builtins::arrays::strict_array;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Bool, Kind};

/// The keys and values of `json_object`, alternating.
fn members(arguments: &[Datum]) -> Result<Vec<Datum>> {
    let first = strict_array(&arguments[0]);
    let at = |at| first.elements().datum(at);
    let message = match (first.dimensions(), arguments.get(1).map(strict_array)) {
        ([_], None) if first.len() % 2 == 1 => "array must have even number of elements",
        ([_, columns], None) if columns.length != 2 => "array must have two columns",
        ([] | [_] | [_, _], None) => return Ok((0..first.len()).map(at).collect()),
        (shape @ ([] | [_]), Some(values)) if values.dimensions().len() == shape.len() => {
            if values.len() == first.len() {
                return Ok((0..first.len())
                    .flat_map(|row| [at(row), values.elements().datum(row)])
                    .collect());
            }
            "mismatched array dimensions"
        }
        _ => "wrong number of array subscripts",
    };
    Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message))
}

const OBJECT: Kernel = Kernel::typed(|ty, arguments, cx| {
    let mut written = Vec::new();
    for [key, value] in members(arguments)?.as_chunks().0 {
        if key.is_null() {
            return Err(Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                "null value not allowed for object key",
            ));
        }
        written.push(format!("{} : {}", to_json(key, cx), to_json(value, cx)));
    }
    as_type(format!("{{{}}}", written.join(", ")), ty == TypeId::JSONB)
});

/// Starts a line after each comma of the outermost level.
fn with_lines(text: &str) -> Result<String> {
    let mut tokens = Tokens::new(text);
    let mut out = String::new();
    let mut copied = 0;
    let mut depth = 0;
    loop {
        match tokens.next()? {
            Token::End => return Ok(out + &text[copied..]),
            Token::Sign('[' | '{') => depth += 1,
            Token::Sign(']' | '}') => depth -= 1,
            Token::Sign(',') if depth == 1 => {
                let (_, end) = tokens.last_span();
                out.extend([&text[copied..end], "\n "]);
                copied = end;
            }
            _ => {}
        }
    }
}

/// The nulls that `rewritten` leaves out.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strip {
    Nothing,
    Members,
    All,
}

/// Copies a `json` or a `jsonb` without whitespace, and passes its string values through `change`.
pub(crate) fn rewritten(
    document: &Datum,
    strip: Strip,
    cx: &EvalContext,
    change: impl Fn(String) -> Result<String>,
) -> Result<Datum> {
    let text = to_json(document, cx);
    let mut tokens = Tokens::new(&text);
    let mut out = String::new();
    // The key of the next value, with its colon.
    let mut key = String::new();
    loop {
        let token = tokens.next()?;
        let (start, end) = tokens.last_span();
        let strips_null = if key.is_empty() {
            strip == Strip::All && !out.is_empty()
        } else {
            strip != Strip::Nothing
        };
        match token {
            Token::End => return as_type(out, matches!(document, Datum::Jsonb(_))),
            Token::Sign(',') => {}
            Token::Sign(':') => key.push(':'),
            Token::Sign(close @ (']' | '}')) => out.push(close),
            Token::String(quoted) if text[end..].trim_start().starts_with(':') => {
                json::write_quoted(&json::unquoted(quoted)?, &mut key);
            }
            Token::Null if strips_null => key.clear(),
            _ => {
                out.extend(out.ends_with(|c| c != '[' && c != '{').then_some(','));
                out += &std::mem::take(&mut key);
                match token {
                    Token::String(quoted) => {
                        json::write_quoted(&change(json::unquoted(quoted)?)?, &mut out);
                    }
                    _ => out += &text[start..end],
                }
                cx.meter.afford(out.len())?;
            }
        }
    }
}

/// `jsonb_set_lax(target, path, value, create, null_value_treatment)`
fn set_lax(arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
    let call = |kernel: Kernel, of: &[Datum]| kernel.call((true, TypeId::JSONB), of, cx);
    match arguments[4].as_str() {
        _ if [0, 1, 3].iter().any(|at| arguments[*at].is_null()) => Ok(Datum::Null),
        Some(_) if !arguments[2].is_null() => call(JSONB_SET, &arguments[..4]),
        Some("use_json_null") => {
            let mut with_null = arguments[..4].to_vec();
            with_null[2] = jsonb_datum(json::scalar(&View::Null));
            call(JSONB_SET, &with_null)
        }
        Some("delete_key") => call(JSONB_DELETE_PATH, &arguments[..2]),
        Some("return_target") => Ok(arguments[0].clone()),
        Some("raise_exception") => {
            Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, "JSON value must not be null")
                .with_detail(
                    "Exception was raised because null_value_treatment is \"raise_exception\".",
                ))
        }
        _ => Err(invalid(
            r#"null_value_treatment must be "delete_key", "return_target", "use_json_null", or "raise_exception""#,
        )),
    }
}

kernels! {
    TO_LINES = |arguments, cx| {
        let text = to_json(&arguments[0], cx);
        as_type(if Bool::of(&arguments[1]) { with_lines(&text)? } else { text }, false)
    };
    STRIP_NULLS = |arguments, cx| {
        let strip = if arguments.get(1).is_some_and(Bool::of) { Strip::All } else { Strip::Members };
        rewritten(&arguments[0], strip, cx, Ok)
    };
    SET_LAX = |arguments, cx| set_lax(arguments, cx);
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("json_object(text[])", OBJECT),
    function("json_object(text[], text[])", OBJECT),
    function("jsonb_object(text[])", OBJECT),
    function("jsonb_object(text[], text[])", OBJECT),
    function("array_to_json(anyarray, bool)", TO_LINES),
    function("row_to_json(record, bool)", TO_LINES),
    function("json_strip_nulls(json)", STRIP_NULLS),
    function("jsonb_set_lax(jsonb, text[], jsonb, bool, text)", SET_LAX),
    function("json_strip_nulls(target json, strip_in_arrays bool) -> json", STRIP_NULLS).oid(9263).yielding(),
    function("jsonb_strip_nulls(target jsonb, strip_in_arrays bool) -> jsonb", STRIP_NULLS).oid(9264).yielding(),
];
