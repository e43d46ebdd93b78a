//! PostgreSQL's binary format: each type's send and receive function. Big endian.
//!
//! An enum label is sent to clients as text. Between nodes and in descriptors it is a position,
//! which can be decoded without a catalog.

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{
    DATE_INFINITY, DATE_NEGATIVE_INFINITY, INSTANT_INFINITY, INSTANT_NEGATIVE_INFINITY,
    MICROS_PER_DAY, date_in_range, fit_instant, instant_in_range,
};

use super::packed::forms;
use super::text::{read_text, validate_utf8, write_text};
use super::{array, range};
use crate::format::characters::{NAME_BYTES_MAX, fit_bpchar, fit_varchar};
use crate::json::{self, Json};
use crate::lexical::too_short;
use crate::{
    Datum, EvalContext, Interval, NO_TYPMOD, Numeric, SessionFormat, TypeId, ValueRef, vector,
};

/// Appends a value's bytes as a client gets them, without a length; NULL has none.
pub fn send<'a>(value: impl Into<ValueRef<'a>>, format: &SessionFormat, out: &mut Vec<u8>) {
    match value.into() {
        label @ ValueRef::Registered(ty, _) if ty.is_enum() => {
            let mut text = String::new();
            write_text(label, format, &mut text);
            out.extend_from_slice(text.as_bytes());
        }
        ValueRef::Packed(ty, row) if ty.is_row() => crate::record::forms::send(row, format, out),
        ValueRef::Array(array) => {
            let element = array.elements().ty().shown_oid();
            array::write_binary((array, element), out, |value, out| send(value, format, out));
        }
        value => write_binary(value, out),
    }
}

/// Reads a value of `ty` that a client sent as bind parameter `parameter` (from 1).
///
/// # Errors
/// As `read_binary`, and `22P02` for an unknown enum label.
pub fn receive(ty: TypeId, bytes: &[u8], parameter: usize, cx: &EvalContext) -> Result<Datum> {
    if ty.is_enum() {
        return read_text(ty, NO_TYPMOD, validate_utf8(bytes)?, cx);
    }
    if ty.is_row() {
        return crate::record::forms::receive(ty, bytes, parameter, cx);
    }
    if ty.user_type().is_none() && !ty.has_rows() {
        return read_binary(ty, NO_TYPMOD, bytes, parameter);
    }
    let mut reader = Reader::new(bytes);
    let label = |element, bytes: &[u8]| receive(element, bytes, parameter, cx);
    let array = array::read_binary(ty, &mut reader, label)?;
    if reader.is_empty() { Ok(Datum::Array(array.into())) } else { Err(too_long(parameter)) }
}

/// Appends a value's bytes, without a length; NULL has none.
pub fn write_binary<'a>(value: impl Into<ValueRef<'a>>, out: &mut Vec<u8>) {
    match value.into() {
        ValueRef::Null => panic!("NULL has no bytes"),
        ValueRef::Bool(value) => out.push(u8::from(value)),
        ValueRef::Int2(value) => out.extend_from_slice(&value.to_be_bytes()),
        ValueRef::Int4(value) | ValueRef::Date(value) => {
            out.extend_from_slice(&value.to_be_bytes());
        }
        ValueRef::Char(value) => out.push(value),
        ValueRef::Oid(value) | ValueRef::Registered(_, value) => {
            out.extend_from_slice(&value.to_be_bytes());
        }
        ValueRef::Interval(value) => {
            out.extend_from_slice(&value.micros.to_be_bytes());
            out.extend_from_slice(&value.days.to_be_bytes());
            out.extend_from_slice(&value.months.to_be_bytes());
        }
        ValueRef::Int8(value)
        | ValueRef::TimestampTz(value)
        | ValueRef::Time(value)
        | ValueRef::Timestamp(value) => {
            out.extend_from_slice(&value.to_be_bytes());
        }
        ValueRef::Float4(value) => out.extend_from_slice(&value.to_bits().to_be_bytes()),
        ValueRef::Float8(value) => out.extend_from_slice(&value.to_bits().to_be_bytes()),
        ValueRef::Numeric(value) => value.write_binary(out),
        ValueRef::Jsonb(value) => {
            let mut text = String::new();
            json::write_text(Json::new(value), &mut text);
            out.push(JSONB_VERSION);
            out.extend_from_slice(text.as_bytes());
        }
        ValueRef::Text(value) | ValueRef::Padded(value) | ValueRef::Json(value) => {
            out.extend_from_slice(value.as_bytes());
        }
        ValueRef::Bytes(value) => out.extend_from_slice(value),
        ValueRef::Lsn(value) => out.extend_from_slice(&value.to_be_bytes()),
        ValueRef::Uuid(value) => out.extend_from_slice(&value),
        ValueRef::Packed(ty, row) if ty.is_row() || ty.is_range() || ty.is_multirange() => {
            out.extend_from_slice(row);
        }
        ValueRef::Packed(ty, value) => (forms(ty).write_binary)(ty, value, out),
        ValueRef::Vector(value) => vector::forms::write_binary(value, out),
        ValueRef::Array(value) => {
            array::write_binary((value, value.elements().ty().0), out, |element, out| {
                write_binary(element, out);
            });
        }
    }
}

/// Reads a value of `ty` that a client sent as bind parameter `parameter` (from 1), and applies the
/// type modifier. Fails with 08P01 if bytes are missing, and with 22P03 if they are invalid or left
/// over.
pub fn read_binary(ty: TypeId, typmod: i32, bytes: &[u8], parameter: usize) -> Result<Datum> {
    let mut reader = Reader::new(bytes);
    let short = |_: Truncated| too_short();
    let datum = match ty {
        TypeId::BOOL => Datum::Bool(reader.u8().map_err(short)? != 0),
        TypeId::INT2 => Datum::Int2(reader.i16_be().map_err(short)?),
        TypeId::INT4 => Datum::Int4(reader.i32_be().map_err(short)?),
        TypeId::INT8 => Datum::Int8(reader.i64_be().map_err(short)?),
        TypeId::FLOAT4 => Datum::Float4(f32::from_bits(reader.i32_be().map_err(short)? as u32)),
        TypeId::FLOAT8 => Datum::Float8(f64::from_bits(reader.u64_be().map_err(short)?)),
        TypeId::NUMERIC => Datum::Numeric(Numeric::read_binary(&mut reader)?.fit(typmod)?),
        TypeId::DATE => Datum::Date(check_date(reader.i32_be().map_err(short)?)?),
        TypeId::TIMESTAMPTZ => {
            let micros = check_instant(reader.i64_be().map_err(short)?)?;
            Datum::TimestampTz(fit_instant(micros, typmod))
        }
        TypeId::TIMESTAMP => {
            let micros = check_instant(reader.i64_be().map_err(short)?)?;
            Datum::Timestamp(fit_instant(micros, typmod))
        }
        TypeId::TIME => {
            let micros = reader.i64_be().map_err(short)?;
            if !(0..=MICROS_PER_DAY).contains(&micros) {
                return Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "time out of range"));
            }
            Datum::Time(fit_instant(micros, typmod))
        }
        TypeId::INTERVAL => {
            let micros = reader.i64_be().map_err(short)?;
            let (days, months) = (reader.i32_be().map_err(short)?, reader.i32_be().map_err(short)?);
            Datum::Interval(Interval { months, days, micros }.fit(typmod))
        }
        TypeId::VOID => Datum::text(""),
        TypeId::CHAR => Datum::Char(reader.u8().map_err(short)?),
        TypeId::OID => Datum::Oid(reader.i32_be().map_err(short)?.cast_unsigned()),
        TypeId::JSON => {
            let text = validate_utf8(bytes)?;
            json::check(text)?;
            return Ok(Datum::Json(text.into()));
        }
        TypeId::JSONB => return read_jsonb(bytes),
        _ if ty.is_registered() => {
            Datum::Registered(ty, reader.i32_be().map_err(short)?.cast_unsigned())
        }
        TypeId::BPCHAR => {
            let fitted = fit_bpchar(validate_utf8(bytes)?, typmod, false)?;
            return Ok(Datum::Padded(fitted.into()));
        }
        TypeId::PG_LSN => Datum::Lsn(u64::from_be_bytes(reader.array().map_err(short)?)),
        TypeId::UUID => Datum::Uuid(reader.array().map_err(short)?),
        TypeId::VECTOR => Datum::Vector(vector::forms::read_binary(&mut reader, typmod)?),
        _ if ty.is_multirange() => super::multirange::read_binary(ty, &mut reader)?,
        _ if ty.is_range() => range::pack(ty, range::read_binary(ty, &mut reader)?)?,
        _ if ty.is_packed() => (forms(ty).read_binary)(ty, typmod, &mut reader)?,
        TypeId::BYTEA => return Ok(Datum::Bytes(bytes.into())),
        _ if ty.is_row() => return crate::record::checked(ty, bytes).ok_or_else(too_short),
        _ if ty.is_array() => {
            let element = |ty, bytes: &[u8]| read_binary(ty, typmod, bytes, parameter);
            Datum::Array(array::read_binary(ty, &mut reader, element)?.into())
        }
        _ if ty.is_text() => {
            return read_characters(ty, typmod, validate_utf8(bytes)?);
        }
        _ => panic!("no value has type {ty}"),
    };
    if reader.is_empty() { Ok(datum) } else { Err(too_long(parameter)) }
}

pub(crate) fn too_long(parameter: usize) -> Error {
    let message = format!("incorrect binary data format in bind parameter {parameter}");
    Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message)
}

/// The version byte that precedes the text in the binary format of `jsonb`.
const JSONB_VERSION: u8 = 1;

fn read_jsonb(bytes: &[u8]) -> Result<Datum> {
    let (version, text) = bytes.split_first().ok_or_else(too_short)?;
    if *version != JSONB_VERSION {
        let message = format!("unsupported jsonb version number {version}");
        return Err(Error::new(sqlstate::INTERNAL_ERROR, message));
    }
    json::parse(validate_utf8(text)?).map(|value| Datum::Jsonb(value.into()))
}

fn read_characters(ty: TypeId, typmod: i32, text: &str) -> Result<Datum> {
    if ty == TypeId::NAME && text.len() > NAME_BYTES_MAX {
        return Err(Error::new(sqlstate::NAME_TOO_LONG, "identifier too long").with_detail(
            format!("Identifier must be less than {} characters.", NAME_BYTES_MAX + 1),
        ));
    }
    let fitted = if ty == TypeId::VARCHAR { fit_varchar(text, typmod, false)? } else { text };
    Ok(Datum::text(fitted))
}

fn check_date(days: i32) -> Result<i32> {
    let infinite = matches!(days, DATE_INFINITY | DATE_NEGATIVE_INFINITY);
    if infinite || date_in_range(days.into()) {
        return Ok(days);
    }
    Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "date out of range"))
}

fn check_instant(micros: i64) -> Result<i64> {
    let infinite = matches!(micros, INSTANT_INFINITY | INSTANT_NEGATIVE_INFINITY);
    if infinite || instant_in_range(micros) {
        return Ok(micros);
    }
    Err(Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "timestamp out of range"))
}
