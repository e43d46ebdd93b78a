//! Functions of bytea.

use std::fmt::Write as _;
use std::sync::Arc;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::format::{read_escaped, read_hex, write_hex};
use phantom_types::{Datum, format};

use super::definition::{Function, function, sql_function};
use super::lanes::{Bool, Bytes, Int4, Int8, Kind, Text, by_row};
use super::like::like;
use crate::Kernel;

/// The length of a line of base64.
const LINE_CHARACTERS: usize = 76;
const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

by_row! {
    BYTEAOCTETLEN(Bytes) -> Int4 = |bytes| Ok(bytes.len() as i32);
    BYTEA_BIT_COUNT(Bytes) -> Int8 = |bytes| {
        Ok(bytes.iter().map(|byte| i64::from(byte.count_ones())).sum())
    };
}

by_row! {
    BYTEACAT(Bytes, Bytes) -> Bytes = |a, b| Ok([&a[..], b].concat().into());
    BYTEALIKE(Bytes, Bytes) -> Bool = |bytes, pattern; cx| {
        like(&as_characters(bytes), &as_characters(pattern), &cx.meter)
    };
    BYTEANLIKE(Bytes, Bytes) -> Bool = |bytes, pattern; cx| {
        Ok(!like(&as_characters(bytes), &as_characters(pattern), &cx.meter)?)
    };
    BYTEA_SUBSTR_NO_LEN(Bytes, Int4) -> Bytes = |bytes, start| {
        Ok(bytes[offset(bytes, i64::from(start) - 1)..].into())
    };
    BYTEAPOS(Bytes, Bytes) -> Int4 = |bytes, part; cx| {
        if part.is_empty() {
            return Ok(1);
        }
        let mut pace = cx.meter.pace();
        for (at, window) in bytes.windows(part.len()).enumerate() {
            pace.step(1)?;
            if window == &part[..] {
                return Ok(at as i32 + 1);
            }
        }
        Ok(0)
    };
    BYTEAGETBYTE(Bytes, Int4) -> Int4 = |bytes, at| {
        Ok(bytes[checked_index(at.into(), bytes.len())?].into())
    };
    BYTEAGETBIT(Bytes, Int8) -> Int4 = |bytes, at| {
        let at = checked_index(at, bytes.len() * 8)?;
        Ok((bytes[at / 8] >> (at % 8) & 1).into())
    };
    BYTEATRIM(Bytes, Bytes) -> Bytes = |bytes, set| Ok(trim(bytes, set, true, true).into());
    BYTEALTRIM(Bytes, Bytes) -> Bytes = |bytes, set| Ok(trim(bytes, set, true, false).into());
    BYTEARTRIM(Bytes, Bytes) -> Bytes = |bytes, set| Ok(trim(bytes, set, false, true).into());
    BINARY_ENCODE(Bytes, Text) -> Text = |bytes, form| encode(bytes, form);
    BINARY_DECODE(Text, Text) -> Bytes = |text, form| decode(text, form).map(Arc::from);
    PG_CONVERT_FROM(Bytes, Text) -> Text = |bytes, encoding| {
        check_utf8("source", encoding)?;
        format::validate_utf8(bytes).map(str::to_owned)
    };
    PG_CONVERT_TO(Text, Text) -> Bytes = |text, encoding| {
        check_utf8("destination", encoding)?;
        Ok(text.as_bytes().into())
    };
}

const BYTEA_SUBSTR: Kernel = Kernel::scalar(|arguments, _| {
    let bytes = Bytes::of(&arguments[0]);
    let (start, len) = (Int4::of(&arguments[1]).into(), Int4::of(&arguments[2]).into());
    part(bytes, start, len).map(|part| Datum::Bytes(part.into()))
});

const BYTEASETBYTE: Kernel = Kernel::scalar(|arguments, _| {
    let mut bytes = Bytes::of(&arguments[0]).to_vec();
    let at = checked_index(Int4::of(&arguments[1]).into(), bytes.len())?;
    bytes[at] = Int4::of(&arguments[2]) as u8;
    Ok(Datum::Bytes(bytes.into()))
});

const BYTEASETBIT: Kernel = Kernel::scalar(|arguments, _| {
    let mut bytes = Bytes::of(&arguments[0]).to_vec();
    let at = checked_index(Int8::of(&arguments[1]), bytes.len() * 8)?;
    let bit = match Int4::of(&arguments[2]) {
        0 => 0,
        1 => 1 << (at % 8),
        _ => return Err(invalid("new bit must be 0 or 1")),
    };
    bytes[at / 8] = bytes[at / 8] & !(1 << (at % 8)) | bit;
    Ok(Datum::Bytes(bytes.into()))
});

const BYTEAOVERLAY: Kernel =
    Kernel::scalar(|arguments, _| overlay(arguments, Int4::of(&arguments[3]).into()));
const BYTEAOVERLAY_NO_LEN: Kernel =
    Kernel::scalar(|arguments, _| overlay(arguments, Bytes::of(&arguments[1]).len() as i64));

/// Maps each byte to one character, so that `_` in a pattern matches one byte.
fn as_characters(bytes: &[u8]) -> String {
    bytes.iter().map(|&byte| char::from(byte)).collect()
}

/// Clamps `at` to an offset within `bytes`.
fn offset(bytes: &[u8], at: i64) -> usize {
    at.clamp(0, bytes.len() as i64) as usize
}

fn part(bytes: &[u8], start: i64, len: i64) -> Result<&[u8]> {
    if len < 0 {
        return Err(negative_length());
    }
    Ok(&bytes[offset(bytes, start - 1)..offset(bytes, start - 1 + len)])
}

fn overlay(arguments: &[Datum], len: i64) -> Result<Datum> {
    let (bytes, other) = (Bytes::of(&arguments[0]), Bytes::of(&arguments[1]));
    let start = i64::from(Int4::of(&arguments[2]));
    if start <= 0 {
        return Err(negative_length());
    }
    if i32::try_from(start + len).is_err() {
        return Err(super::out_of_range("integer"));
    }
    let head = part(bytes, 1, start - 1)?;
    let tail = &bytes[offset(bytes, start - 1 + len)..];
    Ok(Datum::Bytes([head, other, tail].concat().into()))
}

fn checked_index(at: i64, count: usize) -> Result<usize> {
    usize::try_from(at).ok().filter(|&at| at < count).ok_or_else(|| {
        Error::new(
            sqlstate::ARRAY_SUBSCRIPT_ERROR,
            format!("index {at} out of valid range, 0..{}", count as i64 - 1),
        )
    })
}

fn trim<'a>(mut bytes: &'a [u8], set: &[u8], at_start: bool, at_end: bool) -> &'a [u8] {
    while let [first, rest @ ..] = bytes
        && at_start
        && set.contains(first)
    {
        bytes = rest;
    }
    while let [rest @ .., last] = bytes
        && at_end
        && set.contains(last)
    {
        bytes = rest;
    }
    bytes
}

fn encode(bytes: &[u8], form: &str) -> Result<String> {
    let mut out = String::new();
    match form.to_ascii_lowercase().as_str() {
        "hex" => write_hex(bytes, &mut out),
        "base64" => write_base64(bytes, &mut out),
        "escape" => {
            for &byte in bytes {
                match byte {
                    b'\\' => out.push_str("\\\\"),
                    1..=0x7F => out.push(char::from(byte)),
                    _ => write!(out, "\\{byte:03o}").expect("writing to a String cannot fail"),
                }
            }
        }
        _ => return Err(invalid(format!("unrecognized encoding: \"{form}\""))),
    }
    Ok(out)
}

fn decode(text: &str, form: &str) -> Result<Vec<u8>> {
    match form.to_ascii_lowercase().as_str() {
        "hex" => read_hex(text),
        "base64" => read_base64(text),
        "escape" => read_escaped(text),
        _ => Err(invalid(format!("unrecognized encoding: \"{form}\""))),
    }
}

/// MIME's base64 (RFC 2045).
fn write_base64(bytes: &[u8], out: &mut String) {
    let mut in_line = 0;
    for group in bytes.chunks(3) {
        let byte = |at: usize| u32::from(group.get(at).copied().unwrap_or(0));
        let bits = byte(0) << 16 | byte(1) << 8 | byte(2);
        for at in 0..4 {
            let digit = BASE64[(bits >> (18 - 6 * at) & 0x3F) as usize];
            out.push(if at <= group.len() { char::from(digit) } else { '=' });
        }
        in_line += 4;
        if in_line == LINE_CHARACTERS {
            out.push('\n');
            in_line = 0;
        }
    }
}

fn read_base64(text: &str) -> Result<Vec<u8>> {
    let mut out = Vec::with_capacity(text.len() / 4 * 3);
    let (mut bits, mut digits, mut padded_group_bytes) = (0_u32, 0, 0);
    for c in text.chars().filter(|c| !matches!(c, ' ' | '\t' | '\n' | '\r')) {
        // The position of the first `=` gives the number of bytes in its group.
        let digit = if c == '=' {
            if padded_group_bytes == 0 {
                match digits {
                    2 => padded_group_bytes = 1,
                    3 => padded_group_bytes = 2,
                    _ => {
                        let message = "unexpected \"=\" while decoding base64 sequence";
                        return Err(invalid(message));
                    }
                }
            }
            0
        } else {
            BASE64.iter().position(|&digit| char::from(digit) == c).ok_or_else(|| {
                invalid(format!("invalid symbol \"{c}\" found while decoding base64 sequence"))
            })?
        };

        // Four digits of six bits make up to three bytes.
        bits = bits << 6 | digit as u32;
        digits += 1;
        if digits == 4 {
            let kept = if padded_group_bytes == 0 { 3 } else { padded_group_bytes };
            out.extend_from_slice(&bits.to_be_bytes()[1..=kept]);
            (bits, digits) = (0, 0);
        }
    }

    if digits == 0 {
        return Ok(out);
    }
    Err(invalid("invalid base64 end sequence")
        .with_hint("Input data is missing padding, is truncated, or is otherwise corrupted."))
}

/// Checks that `encoding` names UTF-8, the only supported encoding.
fn check_utf8(side: &str, encoding: &str) -> Result<()> {
    let word: String = encoding.chars().filter(char::is_ascii_alphanumeric).collect();
    match word.to_ascii_lowercase().as_str() {
        "utf8" | "unicode" => Ok(()),
        "" => Err(invalid(format!("invalid {side} encoding name \"{encoding}\""))),
        _ => Err(Error::unsupported(format!("encoding {encoding}"))),
    }
}

fn negative_length() -> Error {
    Error::new(sqlstate::SUBSTRING_ERROR, "negative substring length not allowed")
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

by_row! {
    REVERSE(Bytes) -> Bytes = |bytes| Ok(bytes.iter().rev().copied().collect());
    CRC32(Bytes) -> Int8 = |bytes| Ok(crc32fast::hash(bytes).into());
    CRC32C(Bytes) -> Int8 = |bytes| Ok(crc32c::crc32c(bytes).into());
    LIKE_ESCAPE(Bytes, Bytes) -> Bytes = |pattern, escape| {
        let widened = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect::<String>();
        let escaped = super::like::with_backslashes(&widened(pattern), &widened(escape))?;
        Ok(escaped.chars().map(|character| character as u8).collect())
    };
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("octet_length(bytea)", BYTEAOCTETLEN),
    function("get_byte(bytea, int4)", BYTEAGETBYTE),
    function("set_byte(bytea, int4, int4)", BYTEASETBYTE),
    function("get_bit(bytea, int8)", BYTEAGETBIT),
    function("set_bit(bytea, int8, int4)", BYTEASETBIT),
    function("overlay(bytea, bytea, int4, int4)", BYTEAOVERLAY),
    function("overlay(bytea, bytea, int4)", BYTEAOVERLAY_NO_LEN),
    function("convert_from(bytea, name)", PG_CONVERT_FROM),
    function("convert_to(text, name)", PG_CONVERT_TO),
    function("encode(bytea, text)", BINARY_ENCODE),
    function("decode(text, text)", BINARY_DECODE),
    function("bytealike(bytea, bytea)", BYTEALIKE),
    function("byteanlike(bytea, bytea)", BYTEANLIKE),
    function("like(bytea, bytea)", BYTEALIKE),
    function("notlike(bytea, bytea)", BYTEANLIKE),
    function("length(bytea)", BYTEAOCTETLEN),
    function("byteacat(bytea, bytea)", BYTEACAT),
    function("substring(bytea, int4, int4)", BYTEA_SUBSTR),
    function("substring(bytea, int4)", BYTEA_SUBSTR_NO_LEN),
    function("position(bytea, bytea)", BYTEAPOS),
    function("btrim(bytea, bytea)", BYTEATRIM),
    function("substr(bytea, int4, int4)", BYTEA_SUBSTR),
    function("substr(bytea, int4)", BYTEA_SUBSTR_NO_LEN),
    function("bit_count(bytea)", BYTEA_BIT_COUNT),
    function("ltrim(bytea, bytea)", BYTEALTRIM),
    function("rtrim(bytea, bytea)", BYTEARTRIM),
    function("like_escape(bytea, bytea)", LIKE_ESCAPE),
    sql_function("convert(bytea, name, name)", "convert_to(convert_from($1, $2), $3)"),
    sql_function("length(bytea, name)", "length(convert_from($1, $2))"),
    function("reverse(bytea) -> bytea", REVERSE).oid(9236).yielding(),
    function("crc32(bytea) -> int8", CRC32).oid(9237).yielding(),
    function("crc32c(bytea) -> int8", CRC32C).oid(9238).yielding(),
];
