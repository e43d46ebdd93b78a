//! Conversion to and from PostgreSQL's text and binary formats. Session settings are passed as
//! arguments.

mod array;
pub mod binary;
mod bytes;
pub(crate) mod characters;
pub(crate) mod datetime;
pub(crate) mod multirange;
pub(crate) mod packed;
pub(crate) mod range;
pub mod record;
mod stored;
mod text;

pub use crate::float::{parse_float, write_float};
pub use binary::{read_binary, receive, send, write_binary};
pub(crate) use bytes::{read_escaped, read_hex, write_hex};
pub use stored::{depends_on_session, read_stored, show_stored};
pub(crate) use text::{parse_char, write_char};
pub use text::{read_literal, read_text, validate_utf8, write_text};
