//! Distributed SQL: the statements, bulk loads and backfills that span several groups.
//!
//! Each is a job that reads through snapshots of the groups, and writes through the gateway.

mod jobs;

pub use jobs::*;
