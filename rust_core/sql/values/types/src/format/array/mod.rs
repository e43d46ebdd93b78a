//! The text and binary formats of arrays.

mod binary;
mod literal;

pub(super) use binary::{read_binary, write_binary};
pub(super) use literal::{read_text, write_text};
