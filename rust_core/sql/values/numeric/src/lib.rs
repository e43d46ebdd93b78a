//! `numeric`: exact decimals with a display scale, NaN and the infinities.
//!
//! Up to 38 digits a value is an `i128` coefficient and a scale, and its arithmetic is that of the
//! machine; longer ones are base-10^4 digits (`big`), aligned on the point as on PostgreSQL's wire.
//! The form is canonical: a value that fits the short form always uses it.
//!
//! The scale of each result (how many digits are shown after the point) follows PostgreSQL 15
//! to the digit, as do limits (131,072 digits before the point, 16,383 after it) and errors.

#![allow(
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    clippy::float_cmp,
    clippy::similar_names,
    clippy::many_single_char_names,
    reason = "arithmetic on representations is this crate's subject; ranges are checked beside"
)]

mod decimal;

pub use decimal::{Numeric, unpack_typmod};
