//! The CBOR of the outcome of a command of the control plane: [true, value] or [false, error].

use minicbor::Encode;
use minicbor::bytes::ByteSlice;
use phantom_base::{Error, cbor};

/// Writes [true, value] for a success.
pub fn encode_ok(value: impl Encode<()>) -> Vec<u8> {
    cbor::encode((true, value))
}

/// Writes [true, bytes].
pub fn encode_bytes(bytes: &[u8]) -> Vec<u8> {
    encode_ok(<&ByteSlice>::from(bytes))
}

/// Writes [false, [SQLSTATE, message]].
pub fn encode_failed(error: &Error) -> Vec<u8> {
    cbor::encode((false, (error.sqlstate, &error.message)))
}
