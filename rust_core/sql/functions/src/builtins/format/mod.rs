//! Functions that format text: words, quoting, `format`, `to_char`.

pub(crate) mod amount;
mod amount_template;
pub(crate) mod datetime;
mod printf;
pub(crate) mod reading;
mod template;

use phantom_base::{Error, Result, sqlstate};
use phantom_text::unicode::is_alphanumeric;
use phantom_types::{Datum, EvalContext, format as forms};
pub(crate) use printf::TEXT_FORMAT;

use super::definition::{Function, function};
use super::lanes::{Bool, Bytes, Int4, Int8, Kind, Text, by_row};
use crate::Kernel;

by_row! {
    INITCAP(Text) -> Text = |text| Ok(initcap(text, |_| true));
    INITCAP_ASCII(Text) -> Text = |text| Ok(initcap(text, char::is_ascii));
    ASCII(Text) -> Int4 = |text| Ok(text.chars().next().map_or(0, |c| u32::from(c) as i32));
    CHR(Int4) -> Text = |code| chr(code);
    TO_HEX32(Int4) -> Text = |value| Ok(format!("{value:x}"));
    TO_HEX64(Int8) -> Text = |value| Ok(format!("{value:x}"));
    TEXT_BIT_LENGTH(Text) -> Int4 = |text| Ok(text.len() as i32 * 8);
    BYTEA_BIT_LENGTH(Bytes) -> Int4 = |bytes| Ok(bytes.len() as i32 * 8);
    STARTS_WITH(Text, Text) -> Bool = |text, start| Ok(text.starts_with(start));
    QUOTE_IDENT(Text) -> Text = |name; cx| Ok(cx.format.identifier(name));
    QUOTE_LITERAL(Text) -> Text = |text| Ok(literal(text));
}

/// Converts the first letter of each word to upper case, and the others to lower case.
/// Only the characters that pass `has_class` can be part of words.
fn initcap(text: &str, has_class: fn(&char) -> bool) -> String {
    let mut is_inside = false;
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if !has_class(&c) {
            out.push(c);
            is_inside = false;
            continue;
        }
        let mut buffer = [0; 4];
        let one: &str = c.encode_utf8(&mut buffer);
        out.push_str(&if is_inside {
            phantom_text::characters::lower(one)
        } else {
            phantom_text::characters::upper(one)
        });
        is_inside = is_alphanumeric(c);
    }
    out
}

fn chr(code: i32) -> Result<String> {
    let limit =
        |message| Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_routine("chr"));
    match u32::try_from(code) {
        Err(_) => {
            let message = "character number must be positive";
            Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message))
        }
        Ok(0) => limit("null character not permitted".to_owned()),
        Ok(code @ 0x11_0000..) => {
            limit(format!("requested character too large for encoding: {code}"))
        }
        Ok(code) => match char::from_u32(code) {
            Some(c) => Ok(c.to_string()),
            None => limit(format!("requested character not valid for encoding: {code}")),
        },
    }
}

/// Quotes a text as an SQL literal.
fn literal(text: &str) -> String {
    let has_backslash = text.contains('\\');
    let mut out = String::from(if has_backslash { "E'" } else { "'" });
    for c in text.chars() {
        if matches!(c, '\'' | '\\') {
            out.push(c);
        }
        out.push(c);
    }
    out.push('\'');
    out
}

fn printed(value: &Datum, cx: &EvalContext) -> String {
    let mut text = String::new();
    forms::write_text(value, &cx.format, &mut text);
    text
}

/// `quote_literal(anyelement)`
const QUOTE_ANY: Kernel =
    Kernel::scalar(|arguments, cx| Ok(Datum::text(&literal(&printed(&arguments[0], cx)))));

/// `quote_nullable`: the word NULL for NULL.
const QUOTE_NULLABLE: Kernel = Kernel::scalar(|arguments, cx| {
    Ok(match &arguments[0] {
        Datum::Null => Datum::text("NULL"),
        value => Datum::text(&literal(&printed(value, cx))),
    })
});

/// `translate(text, from, to)`: replaces each character of `from` with the corresponding one of
/// `to`, or deletes it if there is none.
pub(crate) const TRANSLATE: Kernel = Kernel::scalar(|arguments, cx| {
    let text = Text::of(&arguments[0]);
    let from: Vec<char> = Text::of(&arguments[1]).chars().collect();
    let to: Vec<char> = Text::of(&arguments[2]).chars().collect();
    cx.meter.spend(text.len().saturating_mul(from.len()))?;
    let translated = text.chars().filter_map(|c| match from.iter().position(|known| *known == c) {
        None => Some(c),
        Some(at) => to.get(at).copied(),
    });
    Ok(Datum::text(&translated.collect::<String>()))
});

/// `concat_ws(separator, values ..)`, NULLs left out.
const CONCAT_WS: Kernel = Kernel::scalar(|arguments, cx| {
    let [separator, values @ ..] = arguments else { return Ok(Datum::Null) };
    if separator.is_null() {
        return Ok(Datum::Null);
    }
    cx.meter.afford(arguments.iter().map(Datum::heap_bytes).sum())?;
    let values = values.iter().filter(|value| !value.is_null());
    let texts: Vec<String> = values.map(|value| printed(value, cx)).collect();
    Ok(Datum::text(&texts.join(Text::of(separator))))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("initcap(text)", INITCAP).ascii_variant(9728),
    function("(text) -> text", INITCAP_ASCII).oid(9728),
    function("translate(text, text, text)", TRANSLATE),
    function("quote_ident(text)", QUOTE_IDENT),
    function("quote_literal(text)", QUOTE_LITERAL),
    function("quote_literal(anyelement)", QUOTE_ANY),
    function("quote_nullable(text)", QUOTE_NULLABLE),
    function("quote_nullable(anyelement)", QUOTE_NULLABLE),
    function("ascii(text)", ASCII),
    function("chr(int4)", CHR),
    function("bit_length(bytea)", BYTEA_BIT_LENGTH),
    function("bit_length(text)", TEXT_BIT_LENGTH),
    function("to_hex(int4)", TO_HEX32),
    function("to_hex(int8)", TO_HEX64),
    function("concat_ws(text, any)", CONCAT_WS),
    function("format(text, any)", TEXT_FORMAT).ignores_null_array(),
    function("format(text)", TEXT_FORMAT),
    function("starts_with(text, text)", STARTS_WITH),
];
