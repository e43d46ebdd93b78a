//! pgvector's type `vector`: 1 to 16,000 finite `f32`, with pgvector's errors.
//!
//! ```text
//! distance  the metrics            forms   text, binary and stored forms
//! half      `halfvec`              sparse  `sparsevec`
//! ```
//!
//! A type's modifier is the number of dimensions. Values of `halfvec` and `sparsevec` are `packed`.

pub mod distance;
pub mod forms;
pub mod half;
pub mod sparse;

use std::sync::Arc;

use phantom_base::{Error, Result, sqlstate};

use crate::TypeId;

/// The most dimensions of a vector.
pub const DIMENSIONS_MAX: usize = crate::type_id::VECTOR_DIMENSIONS_MAX;

/// The schema whose existence records that a database has the extension `vector`.
pub const EXTENSION_MARKER: &str = "pg_vector";

/// The session's settings for searches of `hnsw` indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchSettings {
    /// `hnsw.ef_search`: the number of candidates that a graph is first asked for.
    pub ef_search: u32,
    /// `hnsw.max_scan_tuples`: the number of candidates beyond which the table is read instead.
    pub max_scan_tuples: u32,
    /// `enable_indexscan`, which pgvector's users turn off for exact results.
    pub uses_index: bool,
    /// `ivfflat.probes`. Other nodes get only its effect on `uses_index`.
    pub probes: u32,
}

impl Default for SearchSettings {
    fn default() -> Self {
        Self { ef_search: 40, max_scan_tuples: 20_000, uses_index: true, probes: 1 }
    }
}

/// An element after a cast to `halfvec`, or for `bit` after `binary_quantize`.
pub fn converted(element: f32, to: TypeId) -> f32 {
    if to == TypeId::BIT { f32::from(element > 0.0) } else { half::rounded(element) }
}

fn bad_data(message: impl Into<String>) -> Error {
    Error::new(sqlstate::DATA_EXCEPTION, message)
}

/// Replaces the word `vector` in an error's message with the name of `ty`.
pub fn with_type_name<T>(result: Result<T>, ty: TypeId) -> Result<T> {
    result.map_err(|error| {
        let message = error.message.replacen("vector", ty.sql_name(), 1);
        Error::new(error.sqlstate, message).with_detail(error.detail.clone())
    })
}

/// Checks that a vector may have this many dimensions. Fails with 22000 or 54000.
pub fn check_dimensions(count: usize) -> Result<()> {
    if count > DIMENSIONS_MAX {
        let message = format!("vector cannot have more than {DIMENSIONS_MAX} dimensions");
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_routine("CheckDim"));
    }
    if count == 0 { Err(bad_data("vector must have at least 1 dimension")) } else { Ok(()) }
}

/// Checks a number of dimensions against a modifier. Fails with 22000.
pub fn check_typmod(count: usize, typmod: i32) -> Result<()> {
    match usize::try_from(typmod) {
        Ok(expected) if expected != count => {
            Err(bad_data(format!("expected {expected} dimensions, not {count}")))
        }
        _ => Ok(()),
    }
}

/// Checks that two operands have the same number of dimensions. Fails with 22000.
pub fn check_same(a: usize, b: usize) -> Result<()> {
    if a == b { Ok(()) } else { Err(bad_data(format!("different vector dimensions {a} and {b}"))) }
}

/// Refuses NaN and the infinities. Fails with 22000.
pub fn check_element(value: f32) -> Result<f32> {
    match value {
        _ if value.is_finite() => Ok(value),
        _ if value.is_nan() => Err(bad_data("NaN not allowed in vector")),
        _ => Err(bad_data("infinite value not allowed in vector")),
    }
}

/// The vector of computed elements. Fails with 22003 if one has overflowed.
pub fn computed(elements: impl Iterator<Item = f32>) -> Result<Arc<[f32]>> {
    let vector: Arc<[f32]> = elements.collect();
    if vector.iter().all(|value| value.is_finite()) {
        return Ok(vector);
    }
    Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow"))
}
