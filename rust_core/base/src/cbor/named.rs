//! Messages between the core and the control plane, as CBOR maps with named fields.
//!
//! They are neither stored nor sent to other nodes, so both halves may change them together.

use serde::{Deserialize, Serialize, Serializer};

use super::{Malformed, Read, WRITES, array_length};

/// Encodes a message.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    append(message, &mut bytes);
    bytes
}

/// Appends the encoding of a message.
pub fn append(message: &impl Serialize, bytes: &mut Vec<u8>) {
    message.serialize(&mut minicbor_serde::Serializer::new(bytes)).expect(WRITES);
}

/// Decodes a message. A byte string must be borrowed, as `&[u8]`.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Read<T> {
    minicbor_serde::from_slice(bytes).map_err(Malformed::message)
}

/// Decodes an array of messages, and passes each on as soon as it is read.
pub fn decode_each<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
    mut take: impl FnMut(T) -> Read<()>,
) -> Read<()> {
    let mut input = minicbor_serde::Deserializer::new(bytes);
    for _ in 0..array_length(input.decoder_mut())? {
        take(T::deserialize(&mut input).map_err(Malformed::message)?)?;
    }
    Ok(())
}

/// Pairs that become a map in their own order.
#[derive(Clone, Copy, Debug)]
pub struct Pairs<'a, K, V>(pub &'a [(K, V)]);

impl<K: Serialize, V: Serialize> Serialize for Pairs<'_, K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}

/// A byte string in a message. Without this, serde writes a list of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bytes<B = Vec<u8>>(pub B);

impl<B: AsRef<[u8]>> Serialize for Bytes<B> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0.as_ref())
    }
}
