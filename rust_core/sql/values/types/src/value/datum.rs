//! One value of any type, or NULL.
//!
//! `==` is identity of representation (NaN is itself, 1.0 is not 1.00, NULL is NULL): tests, plan
//! caches and codecs need that. SQL's equality and order are `compare`, SQL's hash is `hash`, and
//! those two agree: what compares equal hashes equal, also across the widths of integers.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::type_id::TypeId;
use crate::{Array, Interval, Numeric};

/// One value. The column or expression determines the exact type of a `Text`.
#[derive(Clone, Debug)]
pub enum Datum {
    /// SQL's NULL, of any type.
    Null,
    /// `boolean`
    Bool(bool),
    /// `smallint`
    Int2(i16),
    /// `integer`
    Int4(i32),
    /// `bigint`
    Int8(i64),
    /// `real`
    Float4(f32),
    /// `double precision`
    Float8(f64),
    /// `numeric`
    Numeric(Numeric),
    /// `text`, `varchar`, `name`, `unknown`: UTF-8 without NUL.
    Text(Arc<str>),
    /// `character(n)`, padded with spaces. Trailing spaces are insignificant.
    Padded(Arc<str>),
    /// `"char"`: one byte.
    Char(u8),
    /// `oid`
    Oid(u32),
    /// `bytea`
    Bytes(Arc<[u8]>),
    /// `uuid`
    Uuid([u8; 16]),
    /// `pg_lsn`
    Lsn(u64),
    /// `date`: days since 2000-01-01; `i32::MAX` and `i32::MIN` are the infinities.
    Date(i32),
    /// `timestamptz`: microseconds since 2000-01-01 00:00 UTC; `i64::MAX` and `i64::MIN` are the
    /// infinities.
    TimestampTz(i64),
    /// `time`: microseconds since midnight, up to 24:00.
    Time(i64),
    /// `timestamp`: microseconds since 2000-01-01 00:00, without a zone. The infinities are as for
    /// `timestamptz`.
    Timestamp(i64),
    /// `interval`
    Interval(Interval),
    /// An array, which carries its type.
    Array(Arc<Array>),
    /// `json`: the text as it was written.
    Json(Arc<str>),
    /// `jsonb`, in the encoding that the `json` module describes.
    Jsonb(Arc<[u8]>),
    /// `vector`
    Vector(Arc<[f32]>),
    /// A row value (`record`), or a type such as `tsvector` or `inet` (`packed`). The box keeps a
    /// `Datum` at 24 bytes.
    Packed(TypeId, Box<Arc<[u8]>>),
    /// An OID of an alias type such as `regclass`, or an enum label's position.
    Registered(TypeId, u32),
}

// Rows are slices of values, so a larger variant would slow every statement down.
const _: () = assert!(size_of::<Datum>() <= 24);

/// A borrowed value from a `Datum` or a `Column`. Codecs and formats take this type.
#[derive(Clone, Copy, Debug)]
pub enum ValueRef<'a> {
    /// SQL's NULL, of any type.
    Null,
    /// `boolean`
    Bool(bool),
    /// `smallint`
    Int2(i16),
    /// `integer`
    Int4(i32),
    /// `bigint`
    Int8(i64),
    /// `real`
    Float4(f32),
    /// `double precision`
    Float8(f64),
    /// `numeric`
    Numeric(&'a Numeric),
    /// All text types.
    Text(&'a str),
    /// `character(n)`, padded with spaces. Trailing spaces are insignificant.
    Padded(&'a str),
    /// `"char"`: one byte.
    Char(u8),
    /// `oid`
    Oid(u32),
    /// `bytea`
    Bytes(&'a Arc<[u8]>),
    /// `uuid`
    Uuid([u8; 16]),
    /// `pg_lsn`
    Lsn(u64),
    /// `date`
    Date(i32),
    /// `timestamptz`
    TimestampTz(i64),
    /// `time`: microseconds since midnight, up to 24:00.
    Time(i64),
    /// `timestamp`: microseconds since 2000-01-01 00:00, without a zone. The infinities are as for
    /// `timestamptz`.
    Timestamp(i64),
    /// `interval`
    Interval(Interval),
    /// An array, which carries its type.
    Array(&'a Arc<Array>),
    /// `json`
    Json(&'a str),
    /// `jsonb`
    Jsonb(&'a Arc<[u8]>),
    /// `vector`
    Vector(&'a Arc<[f32]>),
    /// A row value, or a type such as `tsvector` or `inet`.
    Packed(TypeId, &'a Arc<[u8]>),
    /// An OID of an alias type such as `regclass`, or an enum label's position.
    Registered(TypeId, u32),
}

impl<'a> From<&'a Datum> for ValueRef<'a> {
    fn from(datum: &'a Datum) -> Self {
        match datum {
            Datum::Null => Self::Null,
            Datum::Bool(value) => Self::Bool(*value),
            Datum::Int2(value) => Self::Int2(*value),
            Datum::Int4(value) => Self::Int4(*value),
            Datum::Int8(value) => Self::Int8(*value),
            Datum::Float4(value) => Self::Float4(*value),
            Datum::Float8(value) => Self::Float8(*value),
            Datum::Numeric(value) => Self::Numeric(value),
            Datum::Text(value) => Self::Text(value),
            Datum::Bytes(value) => Self::Bytes(value),
            Datum::Uuid(value) => Self::Uuid(*value),
            Datum::Lsn(value) => Self::Lsn(*value),
            Datum::Date(value) => Self::Date(*value),
            Datum::TimestampTz(value) => Self::TimestampTz(*value),
            Datum::Time(value) => Self::Time(*value),
            Datum::Timestamp(value) => Self::Timestamp(*value),
            Datum::Interval(value) => Self::Interval(*value),
            Datum::Padded(value) => Self::Padded(value),
            Datum::Char(value) => Self::Char(*value),
            Datum::Oid(value) => Self::Oid(*value),
            Datum::Array(value) => Self::Array(value),
            Datum::Json(text) => Self::Json(text),
            Datum::Jsonb(bytes) => Self::Jsonb(bytes),
            Datum::Vector(vector) => Self::Vector(vector),
            Datum::Packed(ty, bytes) => Self::Packed(*ty, bytes),
            Datum::Registered(ty, oid) => Self::Registered(*ty, *oid),
        }
    }
}

impl ValueRef<'_> {
    /// Whether this is NULL.
    pub fn is_null(self) -> bool {
        matches!(self, Self::Null)
    }

    /// An owned copy of the value.
    pub fn to_datum(self) -> Datum {
        match self {
            Self::Null => Datum::Null,
            Self::Bool(value) => Datum::Bool(value),
            Self::Int2(value) => Datum::Int2(value),
            Self::Int4(value) => Datum::Int4(value),
            Self::Int8(value) => Datum::Int8(value),
            Self::Float4(value) => Datum::Float4(value),
            Self::Float8(value) => Datum::Float8(value),
            Self::Numeric(value) => Datum::Numeric(value.clone()),
            Self::Text(value) => Datum::text(value),
            Self::Bytes(value) => Datum::Bytes(Arc::clone(value)),
            Self::Uuid(value) => Datum::Uuid(value),
            Self::Lsn(value) => Datum::Lsn(value),
            Self::Date(value) => Datum::Date(value),
            Self::TimestampTz(value) => Datum::TimestampTz(value),
            Self::Time(value) => Datum::Time(value),
            Self::Timestamp(value) => Datum::Timestamp(value),
            Self::Interval(value) => Datum::Interval(value),
            Self::Padded(value) => Datum::Padded(Arc::from(value)),
            Self::Char(value) => Datum::Char(value),
            Self::Oid(value) => Datum::Oid(value),
            Self::Array(value) => Datum::Array(Arc::clone(value)),
            Self::Json(text) => Datum::Json(Arc::from(text)),
            Self::Jsonb(bytes) => Datum::Jsonb(Arc::clone(bytes)),
            Self::Packed(ty, bytes) => Datum::packed(ty, Arc::clone(bytes)),
            Self::Vector(vector) => Datum::Vector(Arc::clone(vector)),
            Self::Registered(ty, oid) => Datum::Registered(ty, oid),
        }
    }

    /// The value of an integer of any width; `None` for other types.
    pub fn as_i64(self) -> Option<i64> {
        match self {
            Self::Int2(value) => Some(value.into()),
            Self::Int4(value) => Some(value.into()),
            Self::Int8(value) => Some(value),
            _ => None,
        }
    }
}

impl Datum {
    /// A text value.
    pub fn text(text: &str) -> Self {
        Self::Text(Arc::from(text))
    }

    /// A value of a packed type.
    pub fn packed(ty: TypeId, bytes: impl Into<Arc<[u8]>>) -> Self {
        Self::Packed(ty, Box::new(bytes.into()))
    }

    /// Whether this is NULL.
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// The bytes held on the heap by text, bytea, arrays, JSON, vectors and long numerics.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        match self {
            Self::Text(text) | Self::Padded(text) | Self::Json(text) => text.len(),
            Self::Bytes(bytes) | Self::Jsonb(bytes) => bytes.len(),
            Self::Packed(_, bytes) => bytes.len(),
            Self::Array(array) => array.size_bytes(),
            Self::Vector(vector) => vector.len() * 4,
            Self::Numeric(value) => value.size_bytes() - size_of::<Numeric>(),
            _ => 0,
        }
    }

    /// Whether the value can be stored in a column of type `ty`. NULL always can.
    pub fn fits(&self, ty: TypeId) -> bool {
        match self {
            Self::Null => true,
            Self::Bool(_) => ty == TypeId::BOOL,
            Self::Int2(_) => ty == TypeId::INT2,
            Self::Int4(_) => ty == TypeId::INT4,
            Self::Int8(_) => ty == TypeId::INT8,
            Self::Float4(_) => ty == TypeId::FLOAT4,
            Self::Float8(_) => ty == TypeId::FLOAT8,
            Self::Numeric(_) => ty == TypeId::NUMERIC,
            Self::Text(_) => ty.is_text(),
            Self::Bytes(_) => ty == TypeId::BYTEA,
            Self::Uuid(_) => ty == TypeId::UUID,
            Self::Lsn(_) => ty == TypeId::PG_LSN,
            Self::Date(_) => ty == TypeId::DATE,
            Self::TimestampTz(_) => ty == TypeId::TIMESTAMPTZ,
            Self::Time(_) => ty == TypeId::TIME,
            Self::Timestamp(_) => ty == TypeId::TIMESTAMP,
            Self::Interval(_) => ty == TypeId::INTERVAL,
            Self::Padded(_) => ty == TypeId::BPCHAR,
            Self::Char(_) => ty == TypeId::CHAR,
            Self::Oid(_) => ty == TypeId::OID,
            Self::Array(array) => ty == array.ty(),
            Self::Json(_) => ty == TypeId::JSON,
            Self::Jsonb(_) => ty == TypeId::JSONB,
            Self::Vector(_) => ty == TypeId::VECTOR,
            Self::Registered(of, _) | Self::Packed(of, _) => ty == *of,
        }
    }

    /// The text, if this is a text value.
    pub fn as_str(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// The boolean, if this is one; NULL gives `None`.
    #[inline]
    pub fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(*value) } else { None }
    }

    /// The value of an integer of any width; `None` for other types.
    pub fn as_i64(&self) -> Option<i64> {
        ValueRef::from(self).as_i64()
    }

    /// PostgreSQL's order of two values of one type: see `ValueRef::compare`.
    pub fn compare(&self, other: &Self) -> Ordering {
        ValueRef::from(self).compare(ValueRef::from(other))
    }
}

/// The significant part of a `character(n)`: the text without trailing spaces.
pub fn unpadded(text: &str) -> &str {
    text.trim_end_matches(' ')
}

impl PartialEq for Datum {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Null, Self::Null) => true,
            (Self::Bool(a), Self::Bool(b)) => a == b,
            (Self::Int2(a), Self::Int2(b)) => a == b,
            (Self::Int4(a), Self::Int4(b)) | (Self::Date(a), Self::Date(b)) => a == b,
            (Self::Int8(a), Self::Int8(b))
            | (Self::TimestampTz(a), Self::TimestampTz(b))
            | (Self::Time(a), Self::Time(b))
            | (Self::Timestamp(a), Self::Timestamp(b)) => a == b,
            (Self::Interval(a), Self::Interval(b)) => a == b,
            (Self::Char(a), Self::Char(b)) => a == b,
            (Self::Oid(a), Self::Oid(b)) | (Self::Registered(_, a), Self::Registered(_, b)) => {
                a == b
            }
            (Self::Float4(a), Self::Float4(b)) => {
                a.to_bits() == b.to_bits() || a.is_nan() && b.is_nan()
            }
            (Self::Float8(a), Self::Float8(b)) => {
                a.to_bits() == b.to_bits() || a.is_nan() && b.is_nan()
            }
            (Self::Numeric(a), Self::Numeric(b)) => a == b,
            (Self::Text(a), Self::Text(b))
            | (Self::Padded(a), Self::Padded(b))
            | (Self::Json(a), Self::Json(b)) => a == b,
            (Self::Bytes(a), Self::Bytes(b)) | (Self::Jsonb(a), Self::Jsonb(b)) => a == b,
            (Self::Packed(_, a), Self::Packed(_, b)) => a == b,
            (Self::Uuid(a), Self::Uuid(b)) => a == b,
            (Self::Lsn(a), Self::Lsn(b)) => a == b,
            (Self::Array(a), Self::Array(b)) => a == b,
            (Self::Vector(a), Self::Vector(b)) => a
                .iter()
                .map(|element| element.to_bits())
                .eq(b.iter().map(|element| element.to_bits())),
            _ => false,
        }
    }
}

impl Eq for Datum {}

impl From<&str> for Datum {
    fn from(text: &str) -> Self {
        Self::text(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nan_is_greatest_and_null_is_last() {
        let ordered =
            [f64::NEG_INFINITY, -1.5, 0.0, f64::MAX, f64::INFINITY, f64::NAN].map(Datum::Float8);
        for pair in ordered.windows(2) {
            assert_eq!(pair[0].compare(&pair[1]), Ordering::Less, "{pair:?}");
        }
        assert_eq!(Datum::Float8(f64::NAN).compare(&Datum::Null), Ordering::Less);
        assert_eq!(Datum::Float8(f64::NAN).compare(&Datum::Float8(-f64::NAN)), Ordering::Equal);
        assert_eq!(Datum::Float8(-0.0).compare(&Datum::Float8(0.0)), Ordering::Equal);
        assert_ne!(Datum::Float8(-0.0), Datum::Float8(0.0));
    }

    #[test]
    fn equal_values_of_different_forms_hash_equal() {
        assert_eq!(Datum::Int2(-7).hash(), Datum::Int8(-7).hash());
        assert_eq!(Datum::Float8(-0.0).hash(), Datum::Float8(0.0).hash());
        let numeric = |text: &str| Datum::Numeric(Numeric::parse(text).unwrap());
        assert_eq!(numeric("1.0").hash(), numeric("1.000").hash());
        assert_ne!(numeric("1.0").hash(), numeric("10").hash());
    }
}
