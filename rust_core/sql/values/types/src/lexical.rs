//! Small helpers that the input and output routines of all types share.

pub(crate) use phantom_base::lexical::too_short;
pub use phantom_base::lexical::{TO_STRING, is_space};
use phantom_base::{Error, sqlstate};

use crate::TypeId;

pub(crate) fn invalid_input(ty: TypeId, text: &str) -> Error {
    Error::new(
        sqlstate::INVALID_TEXT_REPRESENTATION,
        format!("invalid input syntax for type {}: \"{text}\"", ty.sql_name()),
    )
}
