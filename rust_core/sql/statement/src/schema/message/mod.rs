//! The messages that describe schema changes to the control plane, as CBOR with named fields.
//!
//! A variant names a dataclass or a function in `phantomdb/control/catalog`, and its fields name the
//! parameters. Messages are neither stored nor sent to other nodes, so both halves may change them together.

mod actions;
mod lookup;
mod objects;
mod relations;
mod request;

use std::convert::Infallible;

use minicbor::{Encode, Encoder};
use phantom_catalog::{Check, Column, Object};
use serde::{Serialize, Serializer};

pub use lookup::{Lookup, answer_lookups, decode_lookups};
pub use request::encode_request;

const WRITES: &str = "writing to a Vec cannot fail";

/// Encodes a message or a syntax tree.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.serialize(&mut minicbor_serde::Serializer::new(&mut bytes)).expect(WRITES);
    bytes
}

/// A byte string in a message. Most hold a descriptor, or a part of one, in its stored form.
pub(super) struct Bytes(pub Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

type Written = Result<(), minicbor::encode::Error<Infallible>>;

impl Bytes {
    fn written(write: impl FnOnce(&mut Encoder<&mut Vec<u8>>) -> Written) -> Self {
        let mut bytes = Vec::new();
        write(&mut Encoder::new(&mut bytes)).expect(WRITES);
        Self(bytes)
    }

    fn part(part: &impl Encode<()>) -> Self {
        Self(minicbor::to_vec(part).expect(WRITES))
    }

    fn column(column: &Column) -> Self {
        Self::written(|out| column.write(out))
    }

    fn check(check: &Check) -> Self {
        Self::written(|out| check.write(out))
    }

    pub fn descriptor(object: &(impl Clone + Into<Object>)) -> Self {
        Self(object.clone().into().encode())
    }
}
