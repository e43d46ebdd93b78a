//! The order of values. It lies above the codecs, because row values compare by their keys.

use std::cmp::Ordering;

use crate::ValueRef;
use crate::codec::comparison::packed_key;
use crate::float::{compare_floats, compare_vectors};
use crate::json::Json;
use crate::value::datum::unpadded;

impl ValueRef<'_> {
    /// PostgreSQL's order of two values of one type (integers may differ in width): NaN above all
    /// numbers and equal to itself, -0 equal to 0, text by bytes, NULL after everything.
    pub fn compare(self, other: Self) -> Ordering {
        match (self, other) {
            (Self::Null, Self::Null) => Ordering::Equal,
            (Self::Null, _) => Ordering::Greater,
            (_, Self::Null) => Ordering::Less,
            (Self::Bool(a), Self::Bool(b)) => a.cmp(&b),
            (Self::Int4(a), Self::Int4(b)) | (Self::Date(a), Self::Date(b)) => a.cmp(&b),
            (Self::Int8(a), Self::Int8(b))
            | (Self::TimestampTz(a), Self::TimestampTz(b))
            | (Self::Time(a), Self::Time(b))
            | (Self::Timestamp(a), Self::Timestamp(b)) => a.cmp(&b),
            (Self::Interval(a), Self::Interval(b)) => a.compare(b),
            (Self::Padded(a), Self::Padded(b)) => {
                unpadded(a).as_bytes().cmp(unpadded(b).as_bytes())
            }
            (Self::Char(a), Self::Char(b)) => a.cmp(&b),
            (Self::Oid(a), Self::Oid(b)) | (Self::Registered(_, a), Self::Registered(_, b)) => {
                a.cmp(&b)
            }
            (Self::Array(a), Self::Array(b)) => a.compare(b),
            // `json` has no comparison operator, but a sort by whole rows needs an order.
            (Self::Json(a), Self::Json(b)) => a.cmp(b),
            (Self::Jsonb(a), Self::Jsonb(b)) => Json::new(a).compare(Json::new(b)),
            (Self::Vector(a), Self::Vector(b)) => compare_vectors(a, b),
            (Self::Float4(a), Self::Float4(b)) => compare_floats(a.into(), b.into()),
            (Self::Float8(a), Self::Float8(b)) => compare_floats(a, b),
            (Self::Numeric(a), Self::Numeric(b)) => a.compare(b),
            (Self::Text(a), Self::Text(b)) => a.as_bytes().cmp(b.as_bytes()),
            (Self::Packed(ty, a), Self::Packed(_, b)) => packed_key(ty, a).cmp(&packed_key(ty, b)),
            (Self::Bytes(a), Self::Bytes(b)) => a.cmp(b),
            (Self::Uuid(a), Self::Uuid(b)) => a.cmp(&b),
            (Self::Lsn(a), Self::Lsn(b)) => a.cmp(&b),
            _ => match (self.as_i64(), other.as_i64()) {
                (Some(a), Some(b)) => a.cmp(&b),
                _ => panic!("{self:?} and {other:?} have no common order"),
            },
        }
    }
}
