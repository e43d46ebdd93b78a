//! The CBOR of the outcome of a command of the control plane: [true, value] or [false, error].

use minicbor::Encoder;
use phantom_base::Error;

use crate::cbor::{WRITES, Written};

/// Writes [true, value] for a success.
pub fn encode_ok(write: impl FnOnce(&mut Encoder<&mut Vec<u8>>) -> Written) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    out.array(2).and_then(|out| out.bool(true)).expect(WRITES);
    write(&mut out).expect(WRITES);
    bytes
}

/// Writes [true, a boolean].
pub fn encode_bool(it: bool) -> Vec<u8> {
    encode_ok(|out| out.bool(it).map(|_| ()))
}

/// Writes [true, bytes].
pub fn encode_bytes(bytes: &[u8]) -> Vec<u8> {
    encode_ok(|out| out.bytes(bytes).map(|_| ()))
}

/// Writes [false, [SQLSTATE, message]].
pub fn encode_failed(error: &Error) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let mut write = || -> Written {
        out.array(2)?.bool(false)?.array(2)?.str(error.sqlstate.as_str())?;
        out.str(&error.message).map(|_| ())
    };
    write().expect(WRITES);
    bytes
}
