//! The encodings of keys and rows. A released format stays readable for ever, so any change
//! needs a new format number.

mod array;
pub mod columns;
pub mod comparison;
pub mod key;
pub mod row;
mod value;
