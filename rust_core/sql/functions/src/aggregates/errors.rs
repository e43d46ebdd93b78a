//! Errors for serialized aggregate states that are corrupt.

use phantom_base::bytes::Truncated;
use phantom_base::{Error, Result, sqlstate};

pub(crate) fn corrupt(what: &str) -> Error {
    Error::new(sqlstate::DATA_CORRUPTED, format!("aggregate state {what}"))
}

pub(crate) fn short(_: Truncated) -> Error {
    corrupt("is too short")
}

/// Adds two counts. No table has 2^63 rows, so an overflow means corrupt bytes.
pub(crate) fn add_counts(a: i64, b: i64) -> Result<i64> {
    a.checked_add(b).filter(|&sum| sum >= 0).ok_or_else(|| corrupt("has an impossible count"))
}
