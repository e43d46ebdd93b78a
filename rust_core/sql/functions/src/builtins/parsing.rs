//! Functions that read texts: identifiers, escapes, sizes, and the input of any type.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::format::read_text;
use phantom_types::lexical::is_space;
use phantom_types::{Array, Batch, Column, Datum, EvalContext, NO_TYPMOD, Numeric, TypeId};

use super::definition::{Function, function, set_function};
use super::lanes::{Bool, Int8, Kind, Oid, Text, by_row};
use super::sets::{MaterializedRows, RowsFn};
use crate::Kernel;

fn invalid(message: String) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

/// The identifier that a text starts with, and the rest.
fn identifier(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let is_letter = |c: char| c.is_ascii_alphabetic() || c == '_' || !c.is_ascii();
        let rest = text
            .strip_prefix(is_letter)?
            .trim_start_matches(|c| is_letter(c) || matches!(c, '0'..='9' | '$'));
        return Some((text[..text.len() - rest.len()].to_ascii_lowercase(), rest));
    };
    let mut end = quoted.find('"')?;
    while let Some(rest) = quoted[end..].strip_prefix("\"\"") {
        end += 2 + rest.find('"')?;
    }
    (end > 0).then(|| (quoted[..end].replace("\"\"", "\""), &quoted[end + 1..]))
}

const PARSE_IDENT: Kernel = Kernel::scalar(|arguments, _| {
    let text = Text::of(&arguments[0]);
    let malformed = || invalid(format!("string is not a valid identifier: \"{text}\""));
    let mut names = Column::new(TypeId::TEXT);
    let mut next = Some(text);
    while let Some(start) = next.map(|remainder| remainder.trim_matches(is_space)) {
        let (name, rest) = identifier(start).ok_or_else(|| {
            malformed().with_detail(match start.as_bytes() {
                [b'"', b'"', ..] => "Quoted identifier must not be empty.",
                [b'"', ..] => "String has unclosed double quotes.",
                [b'.', ..] => "No valid identifier before \".\".",
                _ if names.is_empty() => "",
                _ => "No valid identifier after \".\".",
            })
        })?;
        names.push_str(&name);
        next = rest.trim_start_matches(is_space).strip_prefix('.');
        if next.is_none() && !rest.is_empty() && Bool::of(&arguments[1]) {
            return Err(malformed());
        }
    }
    Ok(Datum::Array(Array::list(TypeId::TEXT_ARRAY, names).into()))
});

/// Takes the number of a Unicode escape, after its backslash.
fn code_point(rest: &mut &str) -> Result<u32> {
    let (prefix, length) = match rest.chars().next() {
        Some('u') => (1, 4),
        Some('+') => (1, 6),
        Some('U') => (1, 8),
        _ => (0, 4),
    };
    let digits = rest.get(prefix..prefix + length).filter(|hex| !hex.starts_with('+'));
    let code = digits.and_then(|hex| u32::from_str_radix(hex, 16).ok()).ok_or_else(|| {
        Error::new(sqlstate::SYNTAX_ERROR, "invalid Unicode escape")
            .with_hint(r"Write \XXXX, \+XXXXXX, \uXXXX or \UXXXXXXXX.")
    })?;
    if code == 0 || code > char::MAX.into() {
        return Err(invalid(format!("invalid Unicode code point: {code:04X}")));
    }
    *rest = &rest[prefix + length..];
    Ok(code)
}

fn unescaped(mut rest: &str) -> Result<String> {
    let mut units = Vec::new();
    while let Some((plain, escape)) = rest.split_once('\\') {
        units.extend(plain.encode_utf16());
        rest = escape.strip_prefix('\\').unwrap_or(escape);
        let code = if escape.starts_with('\\') { '\\'.into() } else { code_point(&mut rest)? };
        match char::from_u32(code) {
            Some(whole) => units.extend_from_slice(whole.encode_utf16(&mut [0; 2])),
            None => units.push(code as u16),
        }
    }
    units.extend(rest.encode_utf16());
    String::from_utf16(&units)
        .map_err(|_| Error::new(sqlstate::SYNTAX_ERROR, "invalid Unicode surrogate pair"))
}

fn size_bytes(text: &str) -> Result<i64> {
    const UNITS: [&str; 6] = ["bytes", "kB", "MB", "GB", "TB", "PB"];
    let malformed = || {
        invalid(format!("invalid size: \"{text}\""))
            .with_hint(format!("The units are {}.", UNITS.join(", ")))
    };
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic() || is_space(c));
    let unit = text[number.len()..].trim_matches(is_space);
    let number = Numeric::parse(number).map_err(|error| {
        if error.sqlstate == sqlstate::INVALID_TEXT_REPRESENTATION { malformed() } else { error }
    })?;
    let power = UNITS.iter().position(|name| unit.is_empty() || name.eq_ignore_ascii_case(unit));
    let power =
        power.ok_or_else(|| malformed().with_detail(format!("Invalid size unit: \"{unit}\".")))?;
    number.multiply(&Numeric::from_i128(1 << (10 * power), 0))?.to_i64("bigint")
}

/// A type and its modifier, from a name such as `numeric(5, 2)[]`.
fn type_named(name: &str, cx: &EvalContext) -> Result<(TypeId, i32)> {
    let unsupported = || Error::unsupported(format!("checking the input of type {name}"));
    let oid = Oid::of(&read_text(TypeId::REGTYPE, NO_TYPMOD, name, cx)?);
    let ty =
        TypeId::from_oid(oid).filter(|candidate| !candidate.is_pseudo()).ok_or_else(unsupported)?;
    let element = ty.element().unwrap_or(ty);

    let lowered = name.to_ascii_lowercase();
    let list = name.split(['(', ')']).nth(1).unwrap_or("");
    let modifiers = list
        .split_terminator(',')
        .map(|modifier| modifier.trim().parse().map_err(|_| unsupported()));
    let mut modifiers: Vec<i32> = modifiers.collect::<Result<_>>()?;
    match element {
        // The grammar gives these names a meaning of its own.
        TypeId::INTERVAL | TypeId::FLOAT8 if !modifiers.is_empty() => return Err(unsupported()),
        TypeId::BPCHAR | TypeId::BIT
            if modifiers.is_empty()
                && !lowered.contains("bpchar")
                && !name.contains(['"', '.']) =>
        {
            modifiers.push(1);
        }
        _ => {}
    }
    Ok((ty, ty.pack_typmod(&modifiers)?))
}

/// The error from reading `text` as a value of a type, or `None` if it is valid. Errors that are not about
/// the input are raised.
fn input_error(text: &str, type_name: &str, cx: &EvalContext) -> Result<Option<Error>> {
    let (ty, typmod) = type_named(type_name, cx)?;
    let Err(error) = read_text(ty, typmod, text, cx) else { return Ok(None) };
    let is_of_input = matches!(&error.sqlstate.0[..2], b"22" | b"3F" | b"42");
    if is_of_input { Ok(Some(error)) } else { Err(error) }
}

by_row! {
    UNISTR(Text) -> Text = |text| unescaped(text);
    SIZE_BYTES(Text) -> Int8 = |text| size_bytes(text);
    INPUT_IS_VALID(Text, Text) -> Bool = |text, ty; cx| Ok(input_error(text, ty, cx)?.is_none());
}

const INPUT_ERROR_INFO: RowsFn = |types, arguments, cx| {
    let fields = input_error(Text::of(&arguments[0]), Text::of(&arguments[1]), cx)?.map(|error| {
        [
            error.message.clone(),
            error.detail.clone(),
            error.hint.clone(),
            error.sqlstate.to_string(),
        ]
    });
    let datum = |text: String| if text.is_empty() { Datum::Null } else { Datum::text(&text) };
    let mut rows = Batch::with_types(types);
    rows.push_row(&fields.unwrap_or_default().map(datum));
    Ok(MaterializedRows::of(rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("parse_ident(text, bool)", PARSE_IDENT),
    function("unistr(text)", UNISTR),
    function("pg_size_bytes(text)", SIZE_BYTES),
    function("pg_input_is_valid(text, text) -> bool stable", INPUT_IS_VALID).oid(9234).yielding().reads_catalog(),
    set_function("pg_input_error_info(value text, type_name text, OUT message text, OUT detail text, OUT hint text, OUT sql_error_code text) -> record stable set", INPUT_ERROR_INFO).oid(9235).yielding().reads_catalog(),
];
