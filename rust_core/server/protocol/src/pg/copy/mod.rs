//! The text, CSV and binary formats of COPY.

pub mod reader;
pub mod writer;
