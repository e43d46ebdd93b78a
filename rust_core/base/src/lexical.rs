//! Parts that the input and output routines of all SQL types share.

use crate::{Error, sqlstate};

/// Why writing to a `String` cannot fail.
pub const TO_STRING: &str = "writing to a String cannot fail";

/// C's `isspace` in the `C` locale.
pub fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\u{b}' | '\u{c}' | '\r')
}

/// PostgreSQL's error for a message that ends inside a value.
pub fn too_short() -> Error {
    Error::new(sqlstate::PROTOCOL_VIOLATION, "insufficient data left in message")
}
