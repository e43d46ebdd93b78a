//! Keys for comparisons in memory: sorts, hash tables and operators.
//!
//! They equal the stored keys of `key`, except for `hstore` and `tsquery`, also inside arrays and rows. The stored keys
//! of these two are a released format, and do not compare as PostgreSQL compares the values.

use std::borrow::Cow;

use super::key;
use crate::packed::{hstore, query_of};
use crate::{CatalogView, TypeId, ValueRef};

/// The comparisons of a type that its stored keys can answer, from fewest to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeySupport {
    /// None, since equal values can have different keys.
    Nothing,
    /// Equality only.
    Equality,
    /// Equality and order.
    Order,
}

impl KeySupport {
    /// The support of a type. That of a composite type is the least among its attributes.
    pub fn of(ty: TypeId, catalog: &CatalogView) -> Self {
        match ty.element().unwrap_or(ty) {
            TypeId::TSQUERY => Self::Nothing,
            TypeId::HSTORE => Self::Equality,
            ty if ty.is_composite() => catalog.attributes(ty).map_or(Self::Nothing, |fields| {
                fields.iter().map(|field| Self::of(field.ty, catalog)).min().unwrap_or(Self::Order)
            }),
            _ => Self::Order,
        }
    }
}

/// Appends bytes that compare like the value.
#[inline]
pub fn encode_column<'a>(value: impl Into<ValueRef<'a>>, out: &mut Vec<u8>) {
    match value.into() {
        ValueRef::Packed(ty, bytes) => key::encode_bytes(&packed_key(ty, bytes), out),
        ValueRef::Array(array) => {
            key::encode_array(array, |element, out| encode_column(element, out), out);
        }
        value => key::encode_column(value, out),
    }
}

/// Bytes that compare like a packed value.
pub fn packed_key(ty: TypeId, bytes: &[u8]) -> Cow<'_, [u8]> {
    match ty {
        TypeId::HSTORE => hstore::comparison_key(bytes).into(),
        TypeId::TSQUERY => phantom_text::query::comparison_key(&query_of(bytes)).into(),
        _ if ty.is_row() => {
            let mut key = Vec::new();
            for (_, value) in crate::record::unpack(bytes) {
                encode_column(&value, &mut key);
            }
            key.into()
        }
        _ => key::sort_key(ty, bytes),
    }
}
