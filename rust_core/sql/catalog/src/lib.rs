//! The catalog: descriptors of tables, roles, types and routines, in an immutable snapshot.
//!
//! - `statistics` computes the results of ANALYZE, and estimates table sizes from them.
//! - `equality` says which comparisons can use keys.
//! - This crate knows nothing of queries, storage, nodes or threads.

pub mod equality;
mod objects;
pub mod statistics;

pub use objects::*;
