//! Small helpers that the input and output routines of all types share.

use phantom_base::{Error, sqlstate};

use crate::TypeId;

/// Why writing to a `String` cannot fail.
pub(crate) const TO_STRING: &str = "writing to a String cannot fail";

/// C's `isspace` in the `C` locale.
pub(crate) fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\u{b}' | '\u{c}' | '\r')
}

pub(crate) fn invalid_input(ty: TypeId, text: &str) -> Error {
    Error::new(
        sqlstate::INVALID_TEXT_REPRESENTATION,
        format!("invalid input syntax for type {}: \"{text}\"", ty.sql_name()),
    )
}

/// PostgreSQL's error for a message that ends inside a value.
pub(crate) fn too_short() -> Error {
    Error::new(sqlstate::PROTOCOL_VIOLATION, "insufficient data left in message")
}
