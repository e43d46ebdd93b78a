//! The encoding of one value inside a row, with a fixed or variable width by type.
//!
//! ```text
//! fixed     bool and "char" 1 byte, int2 2, int4, float4, oid (by itself or as regclass and its like) and date 4, int8, float8, time,
//!           timestamp, timestamptz and pg_lsn 8, uuid 16, interval 16 (microseconds i64, days i32, months i32)
//! variable  text (with the blanks of character(n)) and bytea as they are, numeric as
//!           `numeric::binary` draws it, arrays as `array` does, json as text, jsonb as `json` draws it,
//!           vector as its elements
//! ```
//!
//! Little endian.

use super::array;
use crate::format::packed::forms;
use crate::{Datum, Interval, Numeric, TypeId, ValueRef};
use crate::{json, vector};

/// The width of a type's values in bytes; `None` if it varies.
pub(super) fn fixed_width(ty: TypeId) -> Option<usize> {
    match ty {
        TypeId::BOOL | TypeId::CHAR => Some(1),
        TypeId::INT2 => Some(2),
        TypeId::INT4 | TypeId::FLOAT4 | TypeId::OID | TypeId::DATE => Some(4),
        _ if ty.is_registered() => Some(4),
        TypeId::INT8
        | TypeId::FLOAT8
        | TypeId::TIME
        | TypeId::TIMESTAMP
        | TypeId::TIMESTAMPTZ
        | TypeId::PG_LSN => Some(8),
        TypeId::UUID | TypeId::INTERVAL => Some(16),
        TypeId::NUMERIC | TypeId::BYTEA | TypeId::BPCHAR | TypeId::JSON | TypeId::JSONB => None,
        _ if ty.has_vectors() || ty.is_packed() || ty.is_text() || ty.is_array() || ty.is_row() => {
            None
        }
        _ => panic!("no column has type {ty}"),
    }
}

/// Appends a value of a fixed width; NULL is zeros.
pub(super) fn write_fixed(value: ValueRef<'_>, width: usize, out: &mut Vec<u8>) {
    match value {
        ValueRef::Bool(value) => out.push(u8::from(value)),
        ValueRef::Int2(value) => out.extend_from_slice(&value.to_le_bytes()),
        ValueRef::Int4(value) | ValueRef::Date(value) => {
            out.extend_from_slice(&value.to_le_bytes());
        }
        ValueRef::Char(value) => out.push(value),
        ValueRef::Oid(value) | ValueRef::Registered(_, value) => {
            out.extend_from_slice(&value.to_le_bytes());
        }
        ValueRef::Interval(value) => {
            out.extend_from_slice(&value.micros.to_le_bytes());
            out.extend_from_slice(&value.days.to_le_bytes());
            out.extend_from_slice(&value.months.to_le_bytes());
        }
        ValueRef::Int8(value)
        | ValueRef::TimestampTz(value)
        | ValueRef::Time(value)
        | ValueRef::Timestamp(value) => {
            out.extend_from_slice(&value.to_le_bytes());
        }
        ValueRef::Float4(value) => out.extend_from_slice(&value.to_bits().to_le_bytes()),
        ValueRef::Lsn(value) => out.extend_from_slice(&value.to_le_bytes()),
        ValueRef::Uuid(value) => out.extend_from_slice(&value),
        ValueRef::Float8(value) => out.extend_from_slice(&value.to_bits().to_le_bytes()),
        ValueRef::Null => out.resize(out.len() + width, 0),
        ValueRef::Numeric(_)
        | ValueRef::Text(_)
        | ValueRef::Padded(_)
        | ValueRef::Bytes(_)
        | ValueRef::Array(_)
        | ValueRef::Json(_)
        | ValueRef::Vector(_)
        | ValueRef::Packed(..)
        | ValueRef::Jsonb(_) => panic!("{value:?} has no fixed width"),
    }
}

/// A value of a fixed width.
pub(super) fn read_fixed(ty: TypeId, bytes: &[u8]) -> Datum {
    let mut padded = [0; 16];
    padded[..bytes.len()].copy_from_slice(bytes);
    let bits = u128::from_le_bytes(padded);
    let value = bits as u64;
    match ty {
        TypeId::BOOL => Datum::Bool(value != 0),
        TypeId::INT2 => Datum::Int2(value as i16),
        TypeId::INT4 => Datum::Int4(value as i32),
        TypeId::DATE => Datum::Date(value as i32),
        TypeId::INT8 => Datum::Int8(value as i64),
        TypeId::TIMESTAMPTZ => Datum::TimestampTz(value as i64),
        TypeId::TIMESTAMP => Datum::Timestamp(value as i64),
        TypeId::TIME => Datum::Time(value as i64),
        TypeId::INTERVAL => Datum::Interval(Interval {
            micros: value as i64,
            days: (bits >> 64) as i32,
            months: (bits >> 96) as i32,
        }),
        TypeId::PG_LSN => Datum::Lsn(value),
        TypeId::UUID => Datum::Uuid(padded),
        TypeId::CHAR => Datum::Char(value as u8),
        TypeId::OID => Datum::Oid(value as u32),
        TypeId::FLOAT4 => Datum::Float4(f32::from_bits(value as u32)),
        TypeId::FLOAT8 => Datum::Float8(f64::from_bits(value)),
        _ if ty.is_registered() => Datum::Registered(ty, value as u32),
        _ => panic!("{ty} has no fixed width"),
    }
}

/// Appends a value whose length varies; NULL has no bytes.
pub(super) fn write_variable(value: ValueRef<'_>, out: &mut Vec<u8>) {
    match value {
        ValueRef::Text(text) | ValueRef::Padded(text) | ValueRef::Json(text) => {
            out.extend_from_slice(text.as_bytes());
        }
        ValueRef::Bytes(bytes) | ValueRef::Jsonb(bytes) | ValueRef::Packed(_, bytes) => {
            out.extend_from_slice(bytes);
        }
        ValueRef::Numeric(value) => value.write_stored(out),
        ValueRef::Array(array) => array::write(array, out),
        ValueRef::Vector(value) => vector::forms::write_stored(value, out),
        _ => {}
    }
}

/// Reads a variable-length value; `None` if the bytes are malformed.
pub(super) fn read_variable(ty: TypeId, bytes: &[u8]) -> Option<Datum> {
    let text = || std::str::from_utf8(bytes).ok();
    match ty {
        TypeId::NUMERIC => Numeric::read_stored(bytes).map(Datum::Numeric),
        TypeId::BYTEA => Some(Datum::Bytes(bytes.into())),
        TypeId::VECTOR => vector::forms::read_stored(bytes).map(Datum::Vector),
        _ if ty.is_row() => crate::record::checked(ty, bytes),
        _ if ty.is_range() || ty.is_multirange() => {
            crate::format::read_binary(ty, crate::NO_TYPMOD, bytes, 0).ok()
        }
        _ if ty.is_packed() => (forms(ty).is_valid)(bytes).then(|| Datum::packed(ty, bytes)),
        TypeId::BPCHAR => text().map(|text| Datum::Padded(text.into())),
        TypeId::JSON => text().map(|text| Datum::Json(text.into())),
        TypeId::JSONB => json::is_valid(bytes, 0).then(|| Datum::Jsonb(bytes.into())),
        _ if ty.is_array() => array::read(ty, bytes).map(|array| Datum::Array(array.into())),
        _ => text().map(Datum::text),
    }
}
