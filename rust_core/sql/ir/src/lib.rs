//! The intermediate representation: the queries that the binder produces and the executor consumes.
//!
//! - `bound` has the typed query tree, and the encoding in which it travels between nodes.
//! - `scalar` evaluates an expression for one row, and `program` for a batch of rows.
//! - `key_table` is the hash table of IN lists, joins and groups.
//! - This crate knows nothing of SQL text, storage, nodes or threads.

pub mod bound;
pub mod key_table;
pub mod partition_map;
pub mod program;
pub mod scalar;
pub mod window_functions;
