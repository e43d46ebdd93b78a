//! Conversion to and from PostgreSQL's text and binary formats. Session settings are passed as
//! arguments.

mod array;
pub mod binary;
mod bytes;
pub mod characters;
pub mod datetime;
pub mod multirange;
pub(crate) mod packed;
pub mod range;
pub mod record;
mod stored;
mod text;

pub use crate::float::{parse_float, write_float};
pub use binary::{read_binary, receive, send, write_binary};
pub use bytes::{read_escaped, read_hex, write_hex};
pub use stored::{depends_on_session, read_stored, show_stored};
pub use text::{parse_char, read_literal, read_text, validate_utf8, write_char, write_text};
