//! Client protocols as sans-IO sessions: bytes in, bytes and requests out.
//!
//! A session performs no I/O, reads no clock and knows no node. It issues a `Request` to its
//! driver, the code that embeds it, and resumes when given the `Outcome`. The same session
//! therefore runs in a node, in a simulator and in a test that feeds it one byte at a time.

pub mod caller;
pub mod http;
pub mod pg;
pub mod resp;
pub mod scram;
