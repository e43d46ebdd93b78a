//! The SQL front end: from text to a prepared statement.
//!
//! - `parse` wraps PostgreSQL's grammar. `bind` resolves names, overloads and implicit casts into a
//!   bound query, and `simplify` flattens subqueries. The result is a `statement`.
//! - This crate knows nothing of nodes, networks, other shards or clocks.

pub mod bind;
pub mod operator_classes;

pub use bind::{prepare, split};
pub use phantom_parser as parse;
use phantom_simplify as simplify;
pub use phantom_statements::{copy, needs, routine, schema, settings, statement};
