//! The types whose values are *packed* into bytes that compare like the values. Keys, hashes, columns
//! and rows treat them as they do `bytea`.
//!
//! ```text
//! address  `inet`, `cidr` and `macaddr`      bits  `bit` and `bit varying`
//! hstore   `hstore`                          money `money`
//! identifiers  `tid`, `xid`, `xid8` and snapshots
//! ```
//!
//! `halfvec` and `sparsevec` are in `vector`; `tsvector` and `tsquery` are in the crate `text`. A `citext` and a
//! `jsonpath` are their text, and ranges are in `format`. `citext`, `halfvec` and ranges compare by `codec::key::sort_key`.
//! `hstore` and `tsquery` compare by `codec::comparison`. `format::packed` lists the forms of each type.

pub mod address;
pub mod bits;
pub mod hstore;
pub mod identifiers;
pub mod ltree;
pub mod money;

use std::sync::Arc;

use phantom_text::query::Query;

use crate::vector::half;
use crate::{Datum, TypeId};

/// The bytes of a packed value.
pub fn bytes_of(value: &Datum) -> &[u8] {
    let Datum::Packed(_, bytes) = value else { panic!("{value:?} is not packed") };
    bytes
}

/// The elements of a `vector` or a `halfvec`, or the zeros and ones of a `bit`; `None` for NULL.
pub fn vector_elements(value: &Datum) -> Option<Arc<[f32]>> {
    match value {
        Datum::Vector(vector) => Some(Arc::clone(vector)),
        Datum::Packed(ty, packed) if *ty == TypeId::HALFVEC => Some(half::unpack(packed)),
        Datum::Packed(_, packed) => Some(bits::unpack(packed).map(f32::from).collect()),
        _ => None,
    }
}

/// The text of a `citext` or a `jsonpath`.
pub fn text_of(value: &Datum) -> &str {
    std::str::from_utf8(bytes_of(value)).expect("the bytes were checked when they were read")
}

/// A `tsquery`.
pub fn query_of(bytes: &[u8]) -> Query<'_> {
    Query::unpack(bytes).expect("the bytes were checked when they were read")
}
