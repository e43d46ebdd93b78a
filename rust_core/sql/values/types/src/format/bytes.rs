//! bytea, uuid and `pg_lsn` as text.

use std::fmt::Write as _;

use phantom_base::{Error, Result, sqlstate};

use crate::TypeId;
use crate::context::BytesOutput;
use crate::lexical::{TO_STRING, invalid_input};

const DIGITS: &[u8; 16] = b"0123456789abcdef";
const HEX_BLOCK_BYTES: usize = 256;

/// Appends the text of a `bytea`.
pub(super) fn write_bytes(bytes: &[u8], output: BytesOutput, out: &mut String) {
    match output {
        BytesOutput::Hex => {
            out.push_str("\\x");
            write_hex(bytes, out);
        }
        BytesOutput::Escape => {
            for &byte in bytes {
                match byte {
                    b'\\' => out.push_str("\\\\"),
                    b' '..=b'~' => out.push(char::from(byte)),
                    _ => write!(out, "\\{byte:03o}").expect(TO_STRING),
                }
            }
        }
    }
}

/// Appends two hex digits per byte.
pub fn write_hex(bytes: &[u8], out: &mut String) {
    out.reserve(bytes.len() * 2);

    // An event loop may convert a very large value, so whole blocks take a loop that is vectorized.
    let (blocks, rest) = bytes.as_chunks::<HEX_BLOCK_BYTES>();
    let digit_of = |value: u8| value + if value < 10 { b'0' } else { b'a' - 10 };
    for block in blocks {
        let mut pairs = [[0; 2]; HEX_BLOCK_BYTES];
        for (pair, byte) in pairs.iter_mut().zip(block) {
            *pair = [digit_of(byte >> 4), digit_of(byte & 0xF)];
        }
        out.push_str(str::from_utf8(pairs.as_flattened()).expect("hex digits are ASCII"));
    }
    for &byte in rest {
        for digit in [byte >> 4, byte & 0xF] {
            out.push(char::from(DIGITS[usize::from(digit)]));
        }
    }
}

/// Reads `byteain`'s two syntaxes.
pub(super) fn parse_bytes(text: &str) -> Result<Vec<u8>> {
    match text.strip_prefix("\\x") {
        Some(digits) => read_hex(digits),
        None => read_escaped(text),
    }
}

/// Reads two hex digits per byte, with optional spaces between bytes. Fails with 22023.
pub fn read_hex(digits: &str) -> Result<Vec<u8>> {
    let invalid = |message: String| Error::new(sqlstate::INVALID_PARAMETER_VALUE, message);
    let digit = |c: char| {
        let value = c.to_digit(16).and_then(|value| u8::try_from(value).ok());
        value.ok_or_else(|| invalid(format!("invalid hexadecimal digit: \"{c}\"")))
    };
    let mut out = Vec::with_capacity(digits.len() / 2);
    let mut characters = digits.chars();
    while let Some(first) = characters.next() {
        if matches!(first, ' ' | '\n' | '\t' | '\r') {
            continue;
        }
        let high = digit(first)?;
        let Some(second) = characters.next() else {
            return Err(invalid("invalid hexadecimal data: odd number of digits".to_owned()));
        };
        out.push(high << 4 | digit(second)?);
    }
    Ok(out)
}

/// Reads the escape format: plain characters, `\\` and `\377`. Fails with 22P02.
pub fn read_escaped(text: &str) -> Result<Vec<u8>> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    loop {
        rest = match rest {
            [] => return Ok(out),
            [b'\\', b'\\', rest @ ..] => {
                out.push(b'\\');
                rest
            }
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', rest @ ..] => {
                out.push((a - b'0') << 6 | (b - b'0') << 3 | (c - b'0'));
                rest
            }
            [b'\\', ..] => {
                let message = "invalid input syntax for type bytea";
                return Err(Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message));
            }
            [byte, rest @ ..] => {
                out.push(*byte);
                rest
            }
        };
    }
}

/// Appends `a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11`.
pub(super) fn write_uuid(uuid: [u8; 16], out: &mut String) {
    for (at, part) in [(0, 4), (4, 6), (6, 8), (8, 10), (10, 16)].into_iter().enumerate() {
        if at > 0 {
            out.push('-');
        }
        write_hex(&uuid[part.0..part.1], out);
    }
}

pub(super) fn write_lsn(lsn: u64, out: &mut String) {
    write!(out, "{:X}/{:X}", lsn >> 32, lsn as u32).expect("writing to a String cannot fail");
}

/// Reads a `pg_lsn`: two numbers of up to eight hex digits, separated by a slash.
pub(super) fn parse_lsn(text: &str) -> Result<u64> {
    let half = |digits: &str| {
        let is_plain = digits.len() <= 8 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        u64::from_str_radix(digits, 16).ok().filter(|_| is_plain)
    };
    let read = text.split_once('/').and_then(|(high, low)| Some(half(high)? << 32 | half(low)?));
    read.ok_or_else(|| invalid_input(TypeId::PG_LSN, text))
}

/// Reads 32 hex digits, with an optional hyphen after any group of four, and optional braces.
pub(super) fn parse_uuid(text: &str) -> Result<[u8; 16]> {
    let invalid = || invalid_input(TypeId::UUID, text);
    let digits = match text.strip_prefix('{') {
        Some(rest) => rest.strip_suffix('}').ok_or_else(invalid)?,
        None => text,
    };
    let mut rest = digits.as_bytes();
    let mut out = [0; 16];
    for (at, byte) in out.iter_mut().enumerate() {
        let [high, low, after @ ..] = rest else { return Err(invalid()) };
        let digit = |digit: &u8| char::from(*digit).to_digit(16).ok_or_else(invalid);
        *byte = (digit(high)? << 4 | digit(low)?) as u8;
        rest = match after {
            [b'-', after @ ..] if at % 2 == 1 && at < 15 => after,
            _ => after,
        };
    }
    if rest.is_empty() { Ok(out) } else { Err(invalid()) }
}
