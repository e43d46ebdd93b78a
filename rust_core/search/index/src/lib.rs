//! Indexes that each replica derives from its own rows, and full-text and vector search over them.
//!
//! An index never holds the only copy of any data: missing or damaged parts are rebuilt from the
//! rows.
//!
//! ```text
//! derived  keeps immutable segments equal to the rows, whatever the segments contain
//! vectors  segments of vectors, flat or as HNSW graphs, and the search for neighbours
//! search   segments of documents, and the queries, sorts and aggregations of one shard
//! ```
//!
//! This crate starts no threads, and must not know Raft, SQL or HTTP.

pub mod derived;
pub mod search;
pub mod vectors;
