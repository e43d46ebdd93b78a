//! A typed vector with a null bitmap.
//!
//! A NULL row still holds a valid value (zero, empty text), so kernels can process it without a
//! branch.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use crate::{Array, Datum, Interval, Nulls, Numeric, TextVector, TypeId, ValueRef};

/// The values of a column. `Text` serves all text types.
#[derive(Clone, Debug, PartialEq)]
pub enum Values {
    /// `boolean`
    Bool(Vec<bool>),
    /// `smallint`
    Int2(Vec<i16>),
    /// `integer`
    Int4(Vec<i32>),
    /// `bigint`
    Int8(Vec<i64>),
    /// `real`
    Float4(Vec<f32>),
    /// `double precision`
    Float8(Vec<f64>),
    /// `numeric`
    Numeric(Vec<Numeric>),
    /// `text`, `varchar`, `name`, `unknown`
    Text(TextVector),
    /// `bytea`
    Bytes(Vec<Arc<[u8]>>),
    /// `uuid`
    Uuid(Vec<[u8; 16]>),
    /// `pg_lsn`
    Lsn(Vec<u64>),
    /// `date`, in days since 2000-01-01
    Date(Vec<i32>),
    /// `timestamptz`, in microseconds since 2000-01-01 UTC
    TimestampTz(Vec<i64>),
    /// `time`, in microseconds since midnight
    Time(Vec<i64>),
    /// `timestamp`, in microseconds since 2000-01-01
    Timestamp(Vec<i64>),
    /// `interval`
    Interval(Vec<Interval>),
    /// `character(n)`
    Padded(TextVector),
    /// `"char"`
    Char(Vec<u8>),
    /// `oid` and the OID alias types, such as `regclass`.
    Oid(Vec<u32>),
    /// Arrays of one type.
    Array(Vec<Arc<Array>>),
    /// `json`
    Json(TextVector),
    /// `jsonb`
    Jsonb(Vec<Arc<[u8]>>),
    /// `vector`
    Vector(Vec<Arc<[f32]>>),
}

/// Evaluates `$body` on the inner vector, whatever the variant.
macro_rules! each {
    ($values:expr, $v:ident => $body:expr) => {
        match $values {
            Values::Bool($v) => $body,
            Values::Int2($v) => $body,
            Values::Int4($v) | Values::Date($v) => $body,
            Values::Int8($v)
            | Values::TimestampTz($v)
            | Values::Time($v)
            | Values::Timestamp($v) => $body,
            Values::Interval($v) => $body,
            Values::Char($v) => $body,
            Values::Oid($v) => $body,
            Values::Float4($v) => $body,
            Values::Float8($v) => $body,
            Values::Numeric($v) => $body,
            Values::Text($v) | Values::Padded($v) | Values::Json($v) => $body,
            Values::Bytes($v) => $body,
            Values::Uuid($v) => $body,
            Values::Lsn($v) => $body,
            Values::Array($v) => $body,
            Values::Jsonb($v) => $body,
            Values::Vector($v) => $body,
        }
    };
}

/// Maps the inner vector and wraps the result in the same variant. Text vectors use `$text`.
macro_rules! map_each {
    ($values:expr, $v:ident => $body:expr, $t:ident => $text:expr) => {
        match $values {
            Values::Bool($v) => Values::Bool($body),
            Values::Int2($v) => Values::Int2($body),
            Values::Int4($v) => Values::Int4($body),
            Values::Date($v) => Values::Date($body),
            Values::Int8($v) => Values::Int8($body),
            Values::TimestampTz($v) => Values::TimestampTz($body),
            Values::Time($v) => Values::Time($body),
            Values::Timestamp($v) => Values::Timestamp($body),
            Values::Interval($v) => Values::Interval($body),
            Values::Char($v) => Values::Char($body),
            Values::Oid($v) => Values::Oid($body),
            Values::Float4($v) => Values::Float4($body),
            Values::Float8($v) => Values::Float8($body),
            Values::Numeric($v) => Values::Numeric($body),
            Values::Text($t) => Values::Text($text),
            Values::Padded($t) => Values::Padded($text),
            Values::Json($t) => Values::Json($text),
            Values::Bytes($v) => Values::Bytes($body),
            Values::Uuid($v) => Values::Uuid($body),
            Values::Lsn($v) => Values::Lsn($body),
            Values::Array($v) => Values::Array($body),
            Values::Jsonb($v) => Values::Jsonb($body),
            Values::Vector($v) => Values::Vector($body),
        }
    };
}

impl Values {
    fn with_capacity(ty: TypeId, rows: usize) -> Self {
        match ty {
            TypeId::BOOL => Self::Bool(Vec::with_capacity(rows)),
            TypeId::INT2 => Self::Int2(Vec::with_capacity(rows)),
            TypeId::INT4 => Self::Int4(Vec::with_capacity(rows)),
            TypeId::INT8 => Self::Int8(Vec::with_capacity(rows)),
            TypeId::FLOAT4 => Self::Float4(Vec::with_capacity(rows)),
            TypeId::FLOAT8 => Self::Float8(Vec::with_capacity(rows)),
            TypeId::NUMERIC => Self::Numeric(Vec::with_capacity(rows)),
            _ if ty == TypeId::BYTEA || ty.is_packed() => Self::Bytes(Vec::with_capacity(rows)),
            TypeId::UUID => Self::Uuid(Vec::with_capacity(rows)),
            TypeId::PG_LSN => Self::Lsn(Vec::with_capacity(rows)),
            TypeId::DATE => Self::Date(Vec::with_capacity(rows)),
            TypeId::TIMESTAMPTZ => Self::TimestampTz(Vec::with_capacity(rows)),
            TypeId::TIME => Self::Time(Vec::with_capacity(rows)),
            TypeId::TIMESTAMP => Self::Timestamp(Vec::with_capacity(rows)),
            TypeId::INTERVAL => Self::Interval(Vec::with_capacity(rows)),
            TypeId::BPCHAR => Self::Padded(TextVector::with_capacity(rows)),
            TypeId::CHAR => Self::Char(Vec::with_capacity(rows)),
            TypeId::OID => Self::Oid(Vec::with_capacity(rows)),
            TypeId::JSON => Self::Json(TextVector::with_capacity(rows)),
            TypeId::JSONB => Self::Jsonb(Vec::with_capacity(rows)),
            TypeId::VECTOR => Self::Vector(Vec::with_capacity(rows)),
            _ if ty.is_row() => Self::Bytes(Vec::with_capacity(rows)),
            _ if ty.is_registered() => Self::Oid(Vec::with_capacity(rows)),
            _ if ty.is_array() => Self::Array(Vec::with_capacity(rows)),
            _ if ty.is_text() => Self::Text(TextVector::with_capacity(rows)),
            _ => panic!("no column has type {ty}"),
        }
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        each!(self, values => values.len())
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn append(&mut self, from: &Self) {
        match (self, from) {
            (Self::Bool(to), Self::Bool(from)) => to.extend_from_slice(from),
            (Self::Int2(to), Self::Int2(from)) => to.extend_from_slice(from),
            (Self::Int4(to), Self::Int4(from)) | (Self::Date(to), Self::Date(from)) => {
                to.extend_from_slice(from);
            }
            (Self::Int8(to), Self::Int8(from))
            | (Self::TimestampTz(to), Self::TimestampTz(from))
            | (Self::Time(to), Self::Time(from))
            | (Self::Timestamp(to), Self::Timestamp(from)) => to.extend_from_slice(from),
            (Self::Interval(to), Self::Interval(from)) => to.extend_from_slice(from),
            (Self::Char(to), Self::Char(from)) => to.extend_from_slice(from),
            (Self::Oid(to), Self::Oid(from)) => to.extend_from_slice(from),
            (Self::Float4(to), Self::Float4(from)) => to.extend_from_slice(from),
            (Self::Float8(to), Self::Float8(from)) => to.extend_from_slice(from),
            (Self::Numeric(to), Self::Numeric(from)) => to.extend_from_slice(from),
            (Self::Text(to), Self::Text(from))
            | (Self::Padded(to), Self::Padded(from))
            | (Self::Json(to), Self::Json(from)) => to.append(from),
            (Self::Bytes(to), Self::Bytes(from)) | (Self::Jsonb(to), Self::Jsonb(from)) => {
                to.extend_from_slice(from);
            }
            (Self::Uuid(to), Self::Uuid(from)) => to.extend_from_slice(from),
            (Self::Lsn(to), Self::Lsn(from)) => to.extend_from_slice(from),
            (Self::Array(to), Self::Array(from)) => to.extend_from_slice(from),
            (Self::Vector(to), Self::Vector(from)) => to.extend_from_slice(from),
            _ => unreachable!("columns of one type have values of one kind"),
        }
    }

    fn push_default(&mut self) {
        match self {
            Self::Bool(values) => values.push(false),
            Self::Int2(values) => values.push(0),
            Self::Int4(values) | Self::Date(values) => values.push(0),
            Self::Int8(values)
            | Self::TimestampTz(values)
            | Self::Time(values)
            | Self::Timestamp(values) => values.push(0),
            Self::Interval(values) => values.push(Interval::default()),
            Self::Char(values) => values.push(0),
            Self::Oid(values) => values.push(0),
            Self::Float4(values) => values.push(0.0),
            Self::Float8(values) => values.push(0.0),
            Self::Numeric(values) => values.push(Numeric::ZERO),
            Self::Text(values) | Self::Padded(values) | Self::Json(values) => values.push(""),
            Self::Bytes(values) | Self::Jsonb(values) => values.push(Arc::default()),
            Self::Uuid(values) => values.push([0; 16]),
            Self::Lsn(values) => values.push(0),
            Self::Vector(values) => values.push(Arc::default()),
            Self::Array(values) => values.push(Arc::new(Array::empty(TypeId::UNKNOWN))),
        }
    }
}

/// A column of a batch.
#[derive(Clone, Debug)]
pub struct Column {
    ty: TypeId,
    values: Values,
    nulls: Nulls,
}

impl Column {
    /// An empty column.
    pub fn new(ty: TypeId) -> Self {
        Self::with_capacity(ty, 0)
    }

    /// An empty column with capacity for `rows` rows.
    pub fn with_capacity(ty: TypeId, rows: usize) -> Self {
        Self { ty, values: Values::with_capacity(ty, rows), nulls: Nulls::none(0) }
    }

    /// Assembles a column. The parts must agree in type and length.
    pub fn from_parts(ty: TypeId, values: Values, nulls: Nulls) -> Self {
        assert_eq!(values.len(), nulls.len(), "each value has a NULL bit");
        let template = Values::with_capacity(ty, 0);
        assert_eq!(
            std::mem::discriminant(&template),
            std::mem::discriminant(&values),
            "values of type {ty}"
        );
        Self { ty, values, nulls }
    }

    /// A column of these values, each of which fits `ty`.
    pub fn from_datums<'a>(ty: TypeId, datums: impl IntoIterator<Item = &'a Datum>) -> Self {
        let mut out = Self::new(ty);
        for datum in datums {
            out.push(datum);
        }
        out
    }

    /// The same value `rows` times.
    pub fn constant(ty: TypeId, value: &Datum, rows: usize) -> Self {
        let mut out = Self::with_capacity(ty, rows);
        for _ in 0..rows {
            out.push(value);
        }
        out
    }

    /// The type.
    pub fn ty(&self) -> TypeId {
        self.ty
    }

    /// The same values under another type of the same representation (text to varchar).
    #[must_use]
    pub fn relabel(self, ty: TypeId) -> Self {
        Self::from_parts(ty, self.values, self.nulls)
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.nulls.len()
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The values; those of NULL rows are unspecified.
    pub fn values(&self) -> &Values {
        &self.values
    }

    /// Which rows are NULL.
    pub fn nulls(&self) -> &Nulls {
        &self.nulls
    }

    /// Whether the row is NULL.
    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.nulls.get(row)
    }

    /// Splits the column into its type, values and null bitmap.
    pub fn into_parts(self) -> (TypeId, Values, Nulls) {
        (self.ty, self.values, self.nulls)
    }

    /// The value of a row.
    pub fn datum(&self, row: usize) -> Datum {
        self.value(row).to_datum()
    }

    /// The value of a row, borrowed from the column.
    #[inline]
    pub fn value(&self, row: usize) -> ValueRef<'_> {
        if self.is_null(row) {
            return ValueRef::Null;
        }
        match &self.values {
            Values::Bool(values) => ValueRef::Bool(values[row]),
            Values::Int2(values) => ValueRef::Int2(values[row]),
            Values::Int4(values) => ValueRef::Int4(values[row]),
            Values::Int8(values) => ValueRef::Int8(values[row]),
            Values::Float4(values) => ValueRef::Float4(values[row]),
            Values::Float8(values) => ValueRef::Float8(values[row]),
            Values::Numeric(values) => ValueRef::Numeric(&values[row]),
            Values::Text(values) => ValueRef::Text(values.get(row)),
            Values::Bytes(values) if self.ty != TypeId::BYTEA => {
                ValueRef::Packed(self.ty, &values[row])
            }
            Values::Bytes(values) => ValueRef::Bytes(&values[row]),
            Values::Uuid(values) => ValueRef::Uuid(values[row]),
            Values::Lsn(values) => ValueRef::Lsn(values[row]),
            Values::Date(values) => ValueRef::Date(values[row]),
            Values::TimestampTz(values) => ValueRef::TimestampTz(values[row]),
            Values::Time(values) => ValueRef::Time(values[row]),
            Values::Timestamp(values) => ValueRef::Timestamp(values[row]),
            Values::Interval(values) => ValueRef::Interval(values[row]),
            Values::Padded(values) => ValueRef::Padded(values.get(row)),
            Values::Char(values) => ValueRef::Char(values[row]),
            Values::Oid(values) if self.ty.is_registered() => {
                ValueRef::Registered(self.ty, values[row])
            }
            Values::Oid(values) => ValueRef::Oid(values[row]),
            Values::Json(values) => ValueRef::Json(values.get(row)),
            Values::Jsonb(values) => ValueRef::Jsonb(&values[row]),
            Values::Vector(values) => ValueRef::Vector(&values[row]),
            Values::Array(values) => ValueRef::Array(&values[row]),
        }
    }

    /// Appends a value that fits the column's type.
    pub fn push(&mut self, datum: &Datum) {
        match (&mut self.values, datum) {
            (_, Datum::Null) => return self.push_null(),
            (Values::Bool(values), Datum::Bool(value)) => values.push(*value),
            (Values::Int2(values), Datum::Int2(value)) => values.push(*value),
            (Values::Int4(values), Datum::Int4(value))
            | (Values::Date(values), Datum::Date(value)) => values.push(*value),
            (Values::Int8(values), Datum::Int8(value))
            | (Values::TimestampTz(values), Datum::TimestampTz(value))
            | (Values::Time(values), Datum::Time(value))
            | (Values::Timestamp(values), Datum::Timestamp(value)) => values.push(*value),
            (Values::Interval(values), Datum::Interval(value)) => values.push(*value),
            (Values::Char(values), Datum::Char(value)) => values.push(*value),
            (Values::Oid(values), Datum::Oid(value) | Datum::Registered(_, value)) => {
                values.push(*value);
            }
            (Values::Float4(values), Datum::Float4(value)) => values.push(*value),
            (Values::Float8(values), Datum::Float8(value)) => values.push(*value),
            (Values::Numeric(values), Datum::Numeric(value)) => values.push(value.clone()),
            (Values::Text(values), Datum::Text(value))
            | (Values::Padded(values), Datum::Padded(value))
            | (Values::Json(values), Datum::Json(value)) => values.push(value),
            (Values::Bytes(values), Datum::Packed(_, value)) => values.push(Arc::clone(value)),
            (Values::Bytes(values), Datum::Bytes(value))
            | (Values::Jsonb(values), Datum::Jsonb(value)) => values.push(Arc::clone(value)),
            (Values::Uuid(values), Datum::Uuid(value)) => values.push(*value),
            (Values::Lsn(values), Datum::Lsn(value)) => values.push(*value),
            (Values::Vector(values), Datum::Vector(value)) => values.push(Arc::clone(value)),
            (Values::Array(values), Datum::Array(value)) if value.ty() == self.ty => {
                values.push(Arc::clone(value));
            }
            _ => panic!("{datum:?} does not fit a column of {}", self.ty),
        }
        self.nulls.push(false);
    }

    /// Replaces the value of a row.
    pub(crate) fn set(&mut self, row: usize, datum: &Datum) {
        self.push(datum);
        each!(&mut self.values, values => { values.swap_remove(row); });
        self.nulls.pop();
        if datum.is_null() { self.nulls.set(row) } else { self.nulls.unset(row) }
    }

    /// Appends NULL.
    pub fn push_null(&mut self) {
        self.values.push_default();
        self.nulls.push(true);
    }

    /// Appends a text to a text column, without a `Datum` in between.
    #[inline]
    pub fn push_str(&mut self, text: &str) {
        let Values::Text(values) = &mut self.values else {
            panic!("text does not fit a column of {}", self.ty)
        };
        values.push(text);
        self.nulls.push(false);
    }

    /// Appends one row of a column of the same type.
    pub fn push_from(&mut self, from: &Self, row: usize) {
        assert_eq!(self.ty, from.ty, "rows move between columns of one type");
        if from.is_null(row) {
            return self.push_null();
        }
        if let (Values::Text(to), Values::Text(from)) | (Values::Padded(to), Values::Padded(from)) =
            (&mut self.values, &from.values)
        {
            to.push(from.get(row));
            self.nulls.push(false);
        } else {
            self.push(&from.datum(row));
        }
    }

    /// Appends all rows of a column of the same type.
    pub fn append(&mut self, from: &Self) {
        assert_eq!(self.ty, from.ty, "rows move between columns of one type");
        self.values.append(&from.values);
        self.nulls.append(&from.nulls);
    }

    /// A column of the listed rows, in that order; a row may come more than once.
    #[must_use]
    #[allow(clippy::clone_on_copy, reason = "one line for all types, and numerics are not Copy")]
    pub fn gather(&self, rows: &[u32]) -> Self {
        let values = map_each!(
            &self.values,
            values => rows.iter().map(|&row| values[row as usize].clone()).collect(),
            texts => rows.iter().map(|&row| texts.get(row as usize)).collect()
        );
        let mut nulls = Nulls::none(rows.len());
        if self.nulls.any() {
            for (to, &row) in rows.iter().enumerate() {
                if self.is_null(row as usize) {
                    nulls.set(to);
                }
            }
        }
        Self { ty: self.ty, values, nulls }
    }

    /// A column of the rows in `range`.
    #[must_use]
    pub fn slice(&self, range: Range<usize>) -> Self {
        assert!(range.end <= self.len(), "{range:?} of {} rows", self.len());
        let rows: Vec<u32> = range.map(|row| row as u32).collect();
        self.gather(&rows)
    }

    /// Removes all rows and keeps the allocation.
    pub fn clear(&mut self) {
        each!(&mut self.values, values => values.clear());
        self.nulls.clear();
    }

    /// PostgreSQL's order of a row of this column and a row of another of the same type; NULL is
    /// after everything and equal to itself.
    pub fn compare(&self, row: usize, other: &Self, other_row: usize) -> Ordering {
        self.value(row).compare(other.value(other_row))
    }

    /// The rows of `selection` in which this boolean column is true, as a filter needs them.
    pub fn true_rows(&self, selection: super::Selection<'_>) -> Vec<u32> {
        let Values::Bool(values) = &self.values else {
            panic!("a condition is boolean, not {}", self.ty)
        };
        selection
            .iter()
            .filter(|&row| values[row] && !self.is_null(row))
            .map(|row| row as u32)
            .collect()
    }

    /// The bytes of variable-length values (text, numeric, bytea, arrays); 0 for other types.
    pub fn heap_bytes(&self) -> usize {
        match &self.values {
            Values::Text(_)
            | Values::Padded(_)
            | Values::Numeric(_)
            | Values::Bytes(_)
            | Values::Array(_)
            | Values::Json(_)
            | Values::Vector(_)
            | Values::Jsonb(_) => self.size_bytes(),
            _ => 0,
        }
    }

    /// The size of the values in bytes, for memory accounting.
    pub fn size_bytes(&self) -> usize {
        let values = match &self.values {
            Values::Bool(values) => values.len(),
            Values::Int2(values) => values.len() * 2,
            Values::Int4(values) | Values::Date(values) => values.len() * 4,
            Values::Int8(values)
            | Values::TimestampTz(values)
            | Values::Time(values)
            | Values::Timestamp(values) => values.len() * 8,
            Values::Interval(values) => values.len() * size_of::<Interval>(),
            Values::Char(values) => values.len(),
            Values::Oid(values) => values.len() * 4,
            Values::Float4(values) => values.len() * 4,
            Values::Float8(values) => values.len() * 8,
            Values::Numeric(values) => values.iter().map(Numeric::size_bytes).sum(),
            Values::Text(values) | Values::Padded(values) | Values::Json(values) => {
                values.size_bytes()
            }
            Values::Bytes(values) | Values::Jsonb(values) => {
                values.iter().map(|bytes| bytes.len() + 16).sum()
            }
            Values::Uuid(values) => values.len() * 16,
            Values::Lsn(values) => values.len() * 8,
            Values::Vector(values) => values.iter().map(|vector| vector.len() * 4 + 16).sum(),
            Values::Array(values) => values.iter().map(|array| array.size_bytes() + 16).sum(),
        };
        values + self.nulls.size_bytes()
    }
}

impl PartialEq for Column {
    fn eq(&self, other: &Self) -> bool {
        self.ty == other.ty
            && self.nulls == other.nulls
            && (0..self.len()).all(|row| self.datum(row) == other.datum(row))
    }
}
