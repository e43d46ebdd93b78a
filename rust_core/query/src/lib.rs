//! The data that the binder produces and the executor consumes.
//!
//! - `catalog` has the descriptors of tables, roles and types, in an immutable snapshot.
//! - `bound` has the typed query tree, and the encoding in which it travels between nodes.
//! - `scalar` evaluates an expression for one row, and `equality` says which comparisons can use keys.
//! - `statistics` computes the results of ANALYZE, and estimates table sizes from them.
//! - This crate knows nothing of SQL text, storage, nodes or threads.

pub mod bound;
pub mod catalog;
pub mod equality;
pub mod partition_map;
pub mod scalar;
pub mod statistics;
pub mod window_functions;
