//! The types whose values are *packed* into bytes that compare like the values. Keys, hashes, columns
//! and rows treat them as they do `bytea`.
//!
//! ```text
//! address  `inet`, `cidr` and `macaddr`      bits  `bit` and `bit varying`
//! hstore   `hstore`
//! ```
//!
//! `halfvec` and `sparsevec` are in `vector`; `tsvector` and `tsquery` are in the crate `text`. A `citext` and a
//! `jsonpath` are their text, and ranges are in `format`. `citext` and ranges compare by `codec::key::sort_key`.

pub(crate) mod address;
pub(crate) mod bits;
pub(crate) mod hstore;

use std::sync::Arc;

use phantom_base::Result;
use phantom_text::query::{self, Query};
use phantom_text::vector::{self as lexemes, Vector};

use self::address::Address;
use crate::json::path::Path;
use crate::lexical::too_short;
use crate::vector::sparse::{self, Sparse};
use crate::vector::{forms, half};
use crate::{Datum, Meter, TypeId};

impl phantom_text::Budget for Meter {
    fn spend(&self, steps: usize) -> Result<()> {
        Self::spend(self, steps)
    }

    fn afford(&self, bytes: usize) -> Result<()> {
        Self::afford(self, bytes)
    }
}

/// The bytes of a packed value.
pub(crate) fn bytes_of(value: &Datum) -> &[u8] {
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

/// The version of `jsonpath` in its binary form.
pub(crate) const JSONPATH_VERSION: u8 = 1;

/// The text of a `citext` or a `jsonpath`.
pub(crate) fn text_of(value: &Datum) -> &str {
    std::str::from_utf8(bytes_of(value)).expect("the bytes were checked when they were read")
}

/// A `tsquery`.
pub(crate) fn query_of(bytes: &[u8]) -> Query<'_> {
    Query::unpack(bytes).expect("the bytes were checked when they were read")
}

/// Whether bytes are a packed value of a type.
pub(crate) fn is_whole(ty: TypeId, bytes: &[u8]) -> bool {
    match ty {
        TypeId::HALFVEC => half::is_whole(bytes),
        TypeId::SPARSEVEC => sparse::is_whole(bytes),
        TypeId::TSVECTOR => Vector::is_whole(bytes),
        TypeId::TSQUERY => Query::unpack(bytes).is_ok(),
        TypeId::INET | TypeId::CIDR => Address::unpack(bytes).is_some(),
        TypeId::MACADDR => bytes.len() == address::MAC_BYTES,
        TypeId::CITEXT | TypeId::JSONPATH => std::str::from_utf8(bytes).is_ok(),
        TypeId::HSTORE => hstore::is_whole(bytes),
        _ => bits::is_whole(bytes),
    }
}

/// Appends the text form of a value.
pub(crate) fn write_text(ty: TypeId, bytes: &[u8], out: &mut String) {
    match ty {
        TypeId::HALFVEC => forms::write_text(&half::unpack(bytes), out),
        TypeId::SPARSEVEC => Sparse::unpack(bytes).write_text(out),
        TypeId::TSVECTOR => Vector::new(bytes).write_text(out),
        TypeId::TSQUERY => query_of(bytes).write_text(out),
        TypeId::INET | TypeId::CIDR => *out += &Address::of(bytes).text(ty == TypeId::CIDR),
        TypeId::MACADDR => address::write_mac(bytes, out),
        TypeId::CITEXT | TypeId::JSONPATH => *out += &String::from_utf8_lossy(bytes),
        TypeId::HSTORE => hstore::write_text(bytes, out),
        _ => out.extend(bits::unpack(bytes).map(|bit| if bit { '1' } else { '0' })),
    }
}

/// Appends the binary form of a value.
pub(crate) fn write_binary(ty: TypeId, bytes: &[u8], out: &mut Vec<u8>) {
    match ty {
        TypeId::HALFVEC => half::write_binary(bytes, out),
        TypeId::SPARSEVEC => Sparse::unpack(bytes).write_binary(out),
        TypeId::TSVECTOR => Vector::new(bytes).write_binary(out),
        TypeId::TSQUERY | TypeId::MACADDR | TypeId::CITEXT => out.extend_from_slice(bytes),
        TypeId::JSONPATH => out.extend([JSONPATH_VERSION].iter().chain(bytes)),
        TypeId::HSTORE => hstore::write_binary(bytes, out),
        TypeId::INET | TypeId::CIDR => Address::of(bytes).write_binary(ty, out),
        _ => bits::write_binary(bytes, out),
    }
}

/// Reads the text form of a value, and applies the type modifier.
pub(crate) fn read_text(ty: TypeId, typmod: i32, text: &str, meter: &Meter) -> Result<Datum> {
    let bytes = match ty {
        TypeId::HALFVEC => return half::read_text(text, typmod),
        TypeId::SPARSEVEC => return sparse::read_text(text, typmod),
        TypeId::TSVECTOR => lexemes::read_text(text, meter)?,
        TypeId::TSQUERY => query::read_text(text, meter)?,
        TypeId::INET | TypeId::CIDR => return Ok(Address::read_text(ty, text)?.pack(ty)),
        TypeId::MACADDR => address::read_mac(text)?,
        TypeId::CITEXT => text.into(),
        TypeId::JSONPATH => Path::parse(text)?.to_string().into(),
        TypeId::HSTORE => return hstore::read_text(text),
        _ => return bits::fit(&bits::read_text(text)?, (ty, typmod), false),
    };
    Ok(Datum::packed(ty, bytes))
}

/// Reads the binary form of a value that is no vector, and applies the type modifier.
pub(crate) fn read_binary(ty: TypeId, typmod: i32, bytes: &[u8]) -> Result<Datum> {
    let packed = match ty {
        TypeId::TSVECTOR => lexemes::read_binary(bytes)?,
        TypeId::TSQUERY => Query::unpack(bytes)?.pack()?,
        TypeId::INET | TypeId::CIDR => return Ok(Address::read_binary(ty, bytes)?.pack(ty)),
        TypeId::MACADDR if bytes.len() == address::MAC_BYTES => bytes.to_vec(),
        TypeId::MACADDR => return Err(too_short()),
        _ => return bits::fit(&bits::read_binary(bytes)?, (ty, typmod), false),
    };
    Ok(Datum::packed(ty, packed))
}
