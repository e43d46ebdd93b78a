//! Tests of types and their functions: against PostgreSQL's answers, and properties of the codecs.

#![allow(clippy::unwrap_used, clippy::cast_sign_loss, reason = "tests may end where they stand")]

mod aggregates;
mod codecs;
mod extremes;
mod fuzzed;
mod golden;
mod range;
