//! Schedules the search and vector indexes of the replicas on this node.
//!
//! `phantom_index` builds and searches an index. This crate decides when, and on which rows.

mod indexes;

pub use indexes::*;
