//! The codecs of the client protocols: bytes to messages, and back.
//!
//! Nothing here performs I/O or keeps the state of a session; `phantom_session` does the latter.

pub mod http;
pub mod pg;
pub mod resp;
pub mod scram;
