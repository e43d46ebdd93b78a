//! Values as text: each type's input and output function.

use std::cell::Cell;
use std::fmt::Write as _;

use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{
    DateContext, fit_instant, read_date, read_instant, read_interval, read_time, read_timestamp,
    write_interval,
};

use super::array;
use super::bytes::{parse_bytes, parse_lsn, parse_uuid, write_bytes, write_lsn, write_uuid};
use super::packed::{TextInput, forms};
use crate::context::catalog_view;
use crate::float::{parse_float, parse_real, write_float, write_real};
use crate::format::characters::{fit_bpchar, fit_varchar, truncate_name};
use crate::format::datetime::{write_date, write_instant, write_time_of_day, write_timestamp};
use crate::json::{self, Json};
use crate::lexical::{TO_STRING, invalid_input, is_space};
use crate::{
    CatalogView, Datum, EvalContext, FIRST_USER_OID, Numeric, SessionFormat, TypeId, ValueRef,
    vector,
};

/// Appends a value's text; NULL has none.
pub fn write_text<'a>(value: impl Into<ValueRef<'a>>, format: &SessionFormat, out: &mut String) {
    match value.into() {
        ValueRef::Null => panic!("NULL has no text"),
        ValueRef::Bool(value) => out.push(if value { 't' } else { 'f' }),
        ValueRef::Int2(value) => write!(out, "{value}").expect(TO_STRING),
        ValueRef::Int4(value) => write!(out, "{value}").expect(TO_STRING),
        ValueRef::Int8(value) => write!(out, "{value}").expect(TO_STRING),
        ValueRef::Float4(value) => write_real(value, format.extra_float_digits, out),
        ValueRef::Float8(value) => write_float(value, format.extra_float_digits, out),
        ValueRef::Numeric(value) => value.write(out),
        ValueRef::Text(value) | ValueRef::Padded(value) | ValueRef::Json(value) => {
            out.push_str(value);
        }
        ValueRef::Jsonb(value) => json::write_text(Json::new(value), out),
        ValueRef::Registered(ty, oid) if format.quotes_all && !ty.is_enum() => {
            let mut name = String::new();
            catalog_view::write((ty, oid), &format.names, &mut name);
            out.push_str(&format.requoted(name));
        }
        ValueRef::Registered(ty, oid) => catalog_view::write((ty, oid), &format.names, out),
        ValueRef::Bytes(value) => write_bytes(value, format.bytea_output, out),
        ValueRef::Lsn(value) => write_lsn(value, out),
        ValueRef::Uuid(value) => write_uuid(value, out),
        ValueRef::Vector(value) => vector::forms::write_text(value, out),
        ValueRef::Packed(ty, row) if ty.is_row() => {
            crate::record::forms::write_text(row, format, out);
        }
        ValueRef::Packed(ty, ranges) if ty.is_multirange() => {
            super::multirange::write_text(ty, ranges, format, out);
        }
        ValueRef::Packed(ty, range) if ty.is_range() => {
            super::range::write_text(ty, range, format, out);
        }
        ValueRef::Packed(ty, value) => (forms(ty).write_text)(ty, value, out),
        ValueRef::Date(days) => write_date(days, format, out),
        ValueRef::TimestampTz(micros) => write_instant(micros, format, out),
        ValueRef::Timestamp(micros) => write_timestamp(micros, format, out),
        ValueRef::Time(micros) => write_time_of_day(micros, out),
        ValueRef::Interval(value) => write_interval(value, format.interval_output, out),
        ValueRef::Char(value) => write_char(value, out),
        ValueRef::Oid(value) => write!(out, "{value}").expect(TO_STRING),
        ValueRef::Array(value) => array::write_text(value, format, out),
    }
}

/// Reads a value of `ty`, and applies the type modifier as an assignment would. The role needs USAGE on the
/// schemas of the objects that it names.
pub fn read_text(ty: TypeId, typmod: i32, text: &str, cx: &EvalContext) -> Result<Datum> {
    read_with(ty, typmod, text, cx, catalog_view::read_checked).map(|(value, _)| value)
}

/// Like `read_text`, and also returns whether the value can change over time, as `now` and `today`
/// do. It checks no privilege, since the literal may be a stored one.
pub fn read_literal(
    ty: TypeId,
    typmod: i32,
    text: &str,
    cx: &EvalContext,
) -> Result<(Datum, bool)> {
    read_with(ty, typmod, text, cx, catalog_view::read)
}

fn read_with(
    ty: TypeId,
    typmod: i32,
    text: &str,
    cx: &EvalContext,
    resolve: fn(TypeId, &str, &CatalogView) -> Result<u32>,
) -> Result<(Datum, bool)> {
    let can_change = Cell::new(false);
    let today = || DateContext {
        now: cx.transaction_time,
        has_used_now: &can_change,
        zone: &cx.format.time_zone,
        order: cx.format.date_order,
    };
    let read_part = |ty, typmod, text: &str| {
        let (value, is_single_use) = read_with(ty, typmod, text, cx, resolve)?;
        // A label inside a row is not among the statement's dependencies.
        can_change.set(can_change.get() || is_single_use || TypeId::user_type(ty).is_some());
        Ok(value)
    };
    let value = match ty {
        TypeId::BOOL => Datum::Bool(parse_bool(text)?),
        TypeId::INT2 => Datum::Int2(parse_integer(text, ty)?),
        TypeId::INT4 => Datum::Int4(parse_integer(text, ty)?),
        TypeId::INT8 => Datum::Int8(parse_integer(text, ty)?),
        TypeId::FLOAT4 => Datum::Float4(parse_real(text)?),
        TypeId::FLOAT8 => Datum::Float8(parse_float(text)?),
        TypeId::NUMERIC => Datum::Numeric(Numeric::parse(text)?.fit(typmod)?),
        TypeId::VARCHAR => Datum::text(fit_varchar(text, typmod, false)?),
        TypeId::NAME => Datum::text(truncate_name(text)),
        TypeId::TEXT | TypeId::UNKNOWN => Datum::text(text),
        TypeId::VOID => Datum::text(""),
        TypeId::BYTEA => Datum::Bytes(parse_bytes(text)?.into()),
        TypeId::PG_LSN => Datum::Lsn(parse_lsn(text)?),
        TypeId::UUID => Datum::Uuid(parse_uuid(text)?),
        TypeId::VECTOR => Datum::Vector(vector::forms::read_text(text, typmod)?),
        _ if ty.is_multirange() => super::multirange::read_text(ty, text, read_part)?,
        _ if ty.is_range() => super::range::read_text(ty, text, read_part)?,
        _ if ty.is_packed() => (forms(ty).read_text)(
            text,
            &TextInput { ty, typmod, meter: &cx.meter, today: today(), locales: cx.format.locales },
        )?,
        TypeId::DATE => Datum::Date(read_date(text, today())?),
        TypeId::TIMESTAMPTZ => {
            Datum::TimestampTz(fit_instant(read_instant(text, today())?, typmod))
        }
        TypeId::TIMESTAMP => Datum::Timestamp(fit_instant(read_timestamp(text, today())?, typmod)),
        TypeId::TIME => Datum::Time(fit_instant(read_time(text, today())?, typmod)),
        TypeId::INTERVAL => {
            Datum::Interval(read_interval(text, typmod, cx.format.interval_output)?)
        }
        TypeId::BPCHAR => Datum::Padded(fit_bpchar(text, typmod, false)?.into()),
        TypeId::CHAR => Datum::Char(parse_char(text)),
        TypeId::OID => Datum::Oid(parse_oid(text)?),
        TypeId::JSON => {
            json::check(text)?;
            Datum::Json(text.into())
        }
        TypeId::JSONB => Datum::Jsonb(json::parse(text)?.into()),
        _ if ty.is_registered() => {
            let number = resolve(ty, text, &cx.format.names)?;
            // The name may later refer to a different relation or user-defined type.
            let is_users = ty == TypeId::REGTYPE && number >= FIRST_USER_OID;
            can_change.set(can_change.get() || ty == TypeId::REGCLASS || is_users);
            Datum::Registered(ty, number)
        }
        _ if ty.is_array() => {
            let element = ty.element().expect("an array has an element type");
            let read = |text: &str| read_part(element, typmod, text);
            Datum::Array(array::read_text(ty, text, read)?.into())
        }
        _ if ty.is_row() => crate::record::forms::read_text(ty, text, cx, &read_part)?,
        _ => panic!("no value has type {ty}"),
    };
    Ok((value, can_change.get()))
}

/// Bytes from a client as text: valid UTF-8 without NUL, else 22021.
pub fn validate_utf8(bytes: &[u8]) -> Result<&str> {
    let valid = match std::str::from_utf8(bytes) {
        Ok(text) => match bytes.iter().position(|byte| *byte == 0) {
            None => return Ok(text),
            Some(at) => at,
        },
        Err(error) => {
            let head = &bytes[..error.valid_up_to()];
            head.iter().position(|&byte| byte == 0).unwrap_or(head.len())
        }
    };
    let rest = &bytes[valid..];
    // The error shows as many bytes as the first invalid one announces for its character.
    let len = match rest.first() {
        Some(byte) if byte & 0xE0 == 0xC0 => 2,
        Some(byte) if byte & 0xF0 == 0xE0 => 3,
        Some(byte) if byte & 0xF8 == 0xF0 => 4,
        _ => 1,
    };
    let shown: Vec<String> = rest.iter().take(len).map(|byte| format!("0x{byte:02x}")).collect();
    Err(Error::new(
        sqlstate::CHARACTER_NOT_IN_REPERTOIRE,
        format!("invalid byte sequence for encoding \"UTF8\": {}", shown.join(" ")),
    ))
}

fn parse_bool(text: &str) -> Result<bool> {
    let word = text.trim_matches(is_space).to_ascii_lowercase();
    let begins = |whole: &str, least: usize| word.len() >= least && whole.starts_with(&word);
    if begins("true", 1) || begins("yes", 1) || begins("on", 2) || word == "1" {
        return Ok(true);
    }
    if begins("false", 1) || begins("no", 1) || begins("off", 2) || word == "0" {
        return Ok(false);
    }
    Err(invalid_input(TypeId::BOOL, text))
}

/// Appends a `"char"`: nothing for 0, and an octal escape such as `\377` for a byte outside ASCII.
pub fn write_char(value: u8, out: &mut String) {
    match value {
        0 => {}
        1..=0x7F => out.push(char::from(value)),
        _ => write!(out, "\\{value:03o}").expect(TO_STRING),
    }
}

/// Reads a `"char"`: an octal escape, or else the text's first byte.
pub fn parse_char(text: &str) -> u8 {
    match *text.as_bytes() {
        [b'\\', high @ b'0'..=b'7', middle @ b'0'..=b'7', low @ b'0'..=b'7'] => {
            ((high & 7) << 6) | ((middle & 7) << 3) | (low & 7)
        }
        [first, ..] => first,
        [] => 0,
    }
}

/// Parses an OID. A negative number wraps around to 32 bits.
fn parse_oid(text: &str) -> Result<u32> {
    let out_of_range = || {
        Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            format!("value \"{text}\" is out of range for type oid"),
        )
    };
    let value: i64 = match parse_integer(text, TypeId::OID) {
        Err(error) if error.sqlstate == sqlstate::NUMERIC_VALUE_OUT_OF_RANGE => {
            return Err(out_of_range());
        }
        read => read?,
    };
    let wrapped = i32::try_from(value).map(i32::cast_unsigned);
    u32::try_from(value).or(wrapped).map_err(|_| out_of_range())
}

/// Parses an integer. Overflow is reported before any trailing junk.
fn parse_integer<T: TryFrom<i128>>(text: &str, ty: TypeId) -> Result<T> {
    let rest = text.trim_start_matches(is_space);
    let (negative, digits) = match rest.as_bytes().first() {
        Some(b'-') => (true, &rest[1..]),
        Some(b'+') => (false, &rest[1..]),
        _ => (false, rest),
    };
    let count = digits.bytes().take_while(u8::is_ascii_digit).count();
    if count == 0 {
        return Err(invalid_input(ty, text));
    }
    // Twenty digits are beyond all widths, and an i128 holds many more.
    let magnitude = digits[..count]
        .bytes()
        .fold(0, |sum: i128, digit| (sum * 10 + i128::from(digit - b'0')).min(1 << 100));
    let value = T::try_from(if negative { -magnitude } else { magnitude }).map_err(|_| {
        Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            format!("value \"{text}\" is out of range for type {}", ty.sql_name()),
        )
    })?;
    if digits[count..].trim_start_matches(is_space).is_empty() {
        Ok(value)
    } else {
        Err(invalid_input(ty, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_no_text_are_named() {
        assert_eq!(validate_utf8("h\u{e9}".as_bytes()).unwrap(), "h\u{e9}");
        for (bytes, shown) in [
            (&b"a\x00b"[..], "0x00"),
            (b"\xc3", "0xc3"),
            (b"ok\xe2\x82", "0xe2 0x82"),
            (b"\xff\xff", "0xff"),
            (b"\xe2x\x82", "0xe2 0x78 0x82"),
        ] {
            let error = validate_utf8(bytes).unwrap_err();
            assert!(error.message.ends_with(&format!(": {shown}")), "{}", error.message);
        }
    }
}
