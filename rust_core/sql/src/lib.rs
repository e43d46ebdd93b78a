//! SQL within one node: from text to a bound tree, and from a bound tree to rows.
//!
//! - `parse` wraps PostgreSQL's grammar. `bind` resolves names, overloads and implicit casts into a
//!   `bound` tree, and `simplify` flattens subqueries.
//! - `point` runs statements by primary key. `execute` runs all others in budgeted steps over
//!   batches.
//! - `schema` describes schema changes, `system` provides the system catalogs, and `statistics`
//!   holds the results of ANALYZE.
//! - Storage is accessed through the traits of `execute`. The catalog is an immutable snapshot.
//! - This crate knows nothing of nodes, networks, other shards, clocks or threads.

pub mod bind;
pub mod bound;
pub mod catalog;
pub mod copy;
pub mod execute;
pub mod foreign_keys;
pub mod internal_requests;
pub mod needs;
pub mod parse;
pub mod point;
pub mod schema;
pub mod settings;
mod simplify;
pub mod statement;
pub mod statistics;
pub mod system;
mod window_functions;

pub use bind::{prepare, split};
