//! The functions behind the constructors of SQL/JSON, and behind IS JSON. Values arrive as `json`.

use phantom_base::{Error, Result, Set, SqlState, sqlstate};
use phantom_types::json::{Token, Tokens};
use phantom_types::{Datum, json};

use super::{invalid, json_text};
use crate::builtins::definition::{Function, function};
use crate::kernel::Kernel;

const DUPLICATE_KEY: SqlState = SqlState(*b"22030");

fn elements(array: &Datum) -> Vec<Datum> {
    let Datum::Array(array) = array else { panic!("expected an array, got {array:?}") };
    (0..array.len()).map(|at| array.elements().datum(at)).collect()
}

/// The text of a value; `None` if ABSENT ON NULL leaves it out.
fn value_text<'v>(value: &'v Datum, omits_nulls: &Datum) -> Option<&'v str> {
    match value {
        Datum::Null => (*omits_nulls == Datum::Bool(false)).then_some("null"),
        value => Some(json_text(value)),
    }
}

/// The arguments are `(values, omits_nulls)`. In an aggregate, the binder puts a line break before each row
/// or array. The first element's line break is removed here.
const ARRAY: Kernel = Kernel::scalar(|arguments, _| {
    let values = elements(&arguments[0]);
    let texts: Vec<_> =
        values.iter().filter_map(|value| value_text(value, &arguments[1])).collect();
    let list = texts.join(", ");
    Ok(Datum::Json(format!("[{}]", list.strip_prefix("\n ").unwrap_or(&list)).into()))
});

fn key_text(key: &Datum) -> Result<String> {
    if key.is_null() {
        return Err(Error::new(
            sqlstate::NULL_VALUE_NOT_ALLOWED,
            "null value not allowed for object key",
        ));
    }
    match json_text(key).trim() {
        text if text.starts_with(['{', '[']) => {
            Err(invalid("key value must be scalar, not array, composite, or json"))
        }
        text if text.starts_with('"') => Ok(text.to_owned()),
        text => Ok(format!("\"{text}\"")),
    }
}

/// `(keys and values, omits_nulls, has_unique_keys, aggregate_error)`
const OBJECT: Kernel = Kernel::scalar(|arguments, _| {
    let mut keys = Set::new();
    let mut members = Vec::new();
    for [key, value] in elements(&arguments[0]).as_chunks().0 {
        let key = key_text(key)?;
        if arguments[2] == Datum::Bool(true) && !keys.insert(key.clone()) {
            return Err(Error::new(
                DUPLICATE_KEY,
                format!("duplicate JSON object key value: {key}"),
            ));
        }
        members.extend(value_text(value, &arguments[1]).map(|value| format!("{key} : {value}")));
    }
    let padding = if arguments[3] == Datum::Bool(true) { " " } else { "" };
    Ok(Datum::Json(format!("{{{padding}{}{padding}}}", members.join(", ")).into()))
});

/// Whether no object in a valid text repeats a key.
fn has_unique_keys(text: &str) -> Result<bool> {
    let mut tokens = Tokens::new(text);
    let mut open: Vec<Set<String>> = Vec::new();
    let mut last_string = "";
    loop {
        match tokens.next()? {
            Token::End => return Ok(true),
            Token::Sign('{') => open.push(Set::new()),
            Token::Sign('}') => drop(open.pop()),
            Token::String(quoted) => last_string = quoted,
            Token::Sign(':') => {
                let keys = open.last_mut().expect("the text is valid");
                if !keys.insert(json::unquoted(last_string)?) {
                    return Ok(false);
                }
            }
            _ => {}
        }
    }
}

/// `(text, kind, has_unique_keys)`, where the kind is `value`, `object`, `array` or `scalar`.
const IS_JSON: Kernel = Kernel::scalar(|arguments, _| {
    let [text, wanted] = [0, 1].map(|at| arguments[at].as_str().unwrap_or_default());
    match json::check(text) {
        Err(error) if error.sqlstate == sqlstate::INVALID_TEXT_REPRESENTATION => {
            return Ok(Datum::Bool(false));
        }
        checked => checked?,
    }
    let kind = match Tokens::new(text).next()? {
        Token::Sign('{') => "object",
        Token::Sign('[') => "array",
        _ => "scalar",
    };
    let allows_duplicates = arguments[2] == Datum::Bool(false);
    Ok(Datum::Bool(
        ["value", kind].contains(&wanted)
            && (allows_duplicates || has_unique_keys(text).unwrap_or(false)),
    ))
});

const WITH_UNIQUE_KEYS: Kernel = Kernel::scalar(|arguments, _| {
    if has_unique_keys(json_text(&arguments[0]))? {
        return Ok(arguments[0].clone());
    }
    Err(Error::new(DUPLICATE_KEY, "duplicate JSON object key value"))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("phantom.json_array_of(json[], bool) -> json", ARRAY).oid(9370),
    function("phantom.json_object_of(json[], bool, bool, bool) -> json", OBJECT).oid(9371),
    function("phantom.is_json(text, text, bool) -> bool", IS_JSON).oid(9372),
    function("phantom.with_unique_keys(json) -> json", WITH_UNIQUE_KEYS).oid(9373),
];
