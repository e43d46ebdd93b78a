//! The implementations of procedures, with one file per subject. Kernels are named after
//! PostgreSQL's `prosrc`, in capitals.
//!
//! Each function is written once, over values (`fn(a, b) -> Result<r>`), and `lanes` derives its
//! scalar and batch forms. `catalog::procedures` lists them.

/// Defines kernels that are evaluated row by row.
macro_rules! kernels {
    ($($name:ident = |$arguments:tt, $cx:tt| $body:expr;)+) => { $(
        pub(crate) const $name: Kernel = Kernel::scalar(|$arguments, $cx| $body);
    )+ };
}

pub(crate) mod arrays;
pub(crate) mod bytes;
pub mod cache;
pub(crate) mod cast;
pub(crate) mod compare;
pub(crate) mod digest;
pub(crate) mod domains;
pub mod extensions;
pub(crate) mod float;
pub(crate) mod format;
pub(crate) mod integer;
pub mod json;
pub(crate) mod lanes;
pub(crate) mod like;
pub(crate) mod names;
pub(crate) mod numeric;
pub(crate) mod packed;
pub(crate) mod records;
pub(crate) mod regex;
pub(crate) mod rows;
pub(crate) mod session;
pub mod sets;
pub(crate) mod tables;
pub(crate) mod text;
pub(crate) mod times;
pub(crate) mod unicode;
pub(crate) mod vectors;

pub use text::{lower, upper};
pub(crate) use times::{datetime, interval, make};

use phantom_base::{Error, sqlstate};

fn out_of_range(type_name: &str) -> Error {
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, format!("{type_name} out of range"))
}

fn division_by_zero() -> Error {
    Error::new(sqlstate::DIVISION_BY_ZERO, "division by zero")
}
