//! The types of the extension `ltree`: paths of labels, and two languages that match them.
//! A value is packed as its canonical text.

pub mod pattern;
pub mod search;
mod words;

use phantom_base::Result;

use crate::{Datum, TypeId};
use words::Scanner;
pub use words::check_length;

/// The labels of a path.
pub fn labels(path: &str) -> Vec<&str> {
    path.split_terminator('.').collect()
}

/// Whether `path` equals `descendant`, or is one of its ancestors.
pub fn is_ancestor(path: &str, descendant: &str) -> bool {
    path.is_empty()
        || descendant
            .strip_prefix(path)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Reads an `ltree`, an `lquery` or an `ltxtquery`.
pub fn read_text(ty: TypeId, text: &str) -> Result<Datum> {
    let canonical = match ty {
        TypeId::LQUERY => pattern::Pattern::parse(text)?.to_string(),
        TypeId::LTXTQUERY => search::Search::parse(text)?.to_string(),
        _ if text.is_empty() => String::new(),
        _ => Scanner::new(ty, text).levels(Scanner::label)?.join("."),
    };
    Ok(Datum::packed(ty, canonical.into_bytes()))
}
