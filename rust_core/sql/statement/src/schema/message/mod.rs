//! The messages that describe schema changes to the control plane, as CBOR with named fields.
//!
//! A variant names a dataclass or a function in `phantomdb/control/catalog`, and its fields name the
//! parameters. Messages are neither stored nor sent to other nodes, so both halves may change them together.

mod actions;
mod lookup;
mod objects;
mod relations;
mod request;

use phantom_base::cbor::{self, named::Bytes};
use phantom_catalog::Object;

pub use lookup::{Lookup, answer_lookups};
pub use request::encode_request;

/// A part of a descriptor, in its stored form.
fn stored(part: &impl minicbor::Encode<()>) -> Bytes {
    Bytes(cbor::encode(part))
}

/// A descriptor in its stored form.
pub(super) fn descriptor(object: &(impl Clone + Into<Object>)) -> Bytes {
    Bytes(object.clone().into().encode())
}
