//! Subscripts of `jsonb`: `doc['key'][0]`, and assignment to such a part.

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;
use phantom_types::json::{Json, View};
use phantom_types::{Datum, json};

use super::{invalid, jsonb, jsonb_datum, part};
use crate::builtins::definition::{Function, function};
use crate::{Kernel, oids};

/// A subscript as the step of a path.
fn step(subscript: &Datum) -> Option<String> {
    match subscript {
        Datum::Int4(number) => Some(number.to_string()),
        other => other.as_str().map(str::to_owned),
    }
}

const FETCH: Kernel = Kernel::scalar(|arguments, _| {
    let mut path = arguments[1..].iter();
    Ok(part(path.try_fold(jsonb(&arguments[0]), |found, next| found.step(&step(next)?)), false))
});

pub(crate) const ASSIGN: Kernel = Kernel::scalar(|arguments, cx| {
    let path =
        arguments[2..].iter().map(step).collect::<Option<Vec<String>>>().ok_or_else(|| {
            Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                "jsonb subscript in assignment must not be null",
            )
        })?;
    let null = json::scalar(&View::Null);
    let value = if arguments[1].is_null() { &null[..] } else { jsonb(&arguments[1]).bytes() };
    let empty = container(matches!(arguments[2], Datum::Int4(_)));
    let whole = if arguments[0].is_null() { Json::new(&empty) } else { jsonb(&arguments[0]) };
    if path.len() > json::DEPTH_MAX {
        return Err(json::too_deep());
    }
    let changed = assigned(whole, (&path, 0), value, &cx.meter)?;
    if json::is_valid(&changed, 0) { Ok(jsonb_datum(changed)) } else { Err(json::too_deep()) }
});

/// An empty array or object.
fn container(is_array: bool) -> Vec<u8> {
    if is_array { json::array::<&[u8]>(&[]) } else { json::object::<&str, &[u8]>(Vec::new()) }
}

/// `whole` with `value` at the rest of a path. Missing objects and arrays are created, and gaps are filled with null.
fn assigned(
    whole: Json<'_>,
    (path, depth): (&[String], usize),
    value: &[u8],
    meter: &Meter,
) -> Result<Vec<u8>> {
    let step = &path[depth];

    // A missing container is an array if the next step is an integer.
    let inner = |found: Option<Json<'_>>| match (found, path.get(depth + 1)) {
        (_, None) => Ok(value.to_vec()),
        (Some(found), Some(_)) => assigned(found, (path, depth + 1), value, meter),
        (None, Some(next)) => assigned(
            Json::new(&container(json::index(next).is_some())),
            (path, depth + 1),
            value,
            meter,
        ),
    };

    match whole.view() {
        View::Object(members) => {
            let new = inner(members.get(step))?;
            let others = members
                .iter()
                .filter(|(name, _)| name != step)
                .map(|(name, member)| (name, member.bytes()));
            Ok(json::object(others.chain([(step.as_str(), &new[..])]).collect()))
        }
        View::Array(items) => {
            let place = format!("path element at position {}", depth + 1);
            let number = json::index(step).ok_or_else(|| {
                Error::new(
                    sqlstate::INVALID_TEXT_REPRESENTATION,
                    format!("{place} is not an integer: \"{step}\""),
                )
            })?;

            // A negative index counts from the end.
            let at = i64::from(number) + if number < 0 { items.len() as i64 } else { 0 };
            let length = usize::try_from(at)
                .map_err(|_| invalid(format!("{place} is out of range: {number}")))?
                + 1;
            meter.afford(length * size_of::<&[u8]>())?;
            let (new, null) = (inner(items.get(at))?, json::scalar(&View::Null));
            let mut elements: Vec<&[u8]> = items.iter().map(Json::bytes).collect();
            elements.resize(length.max(elements.len()), &null);
            elements[length - 1] = &new;
            Ok(json::array(&elements))
        }
        _ => Err(invalid("cannot replace existing key")
            .with_detail("The path assumes key is a composite object, but it is a scalar value.")),
    }
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("(jsonb, VARIADIC any) -> jsonb", FETCH).oid(oids::JSONB_SUBSCRIPT),
    function("(jsonb, jsonb, VARIADIC any) -> jsonb nonstrict", ASSIGN).oid(oids::ASSIGN_JSONB),
];
