//! The SQL front end: from text to a prepared statement.
//!
//! - `parse` wraps PostgreSQL's grammar. `bind` resolves names, overloads and implicit casts into a
//!   bound query, and `simplify` flattens subqueries. The result is a `statement`.
//! - This crate knows nothing of nodes, networks, other shards or clocks.

mod ddl;
#[cfg(test)]
mod explain_tests;
#[cfg(test)]
mod hostile;
pub mod operator_classes;
#[cfg(test)]
mod tests;

pub use bind::{prepare, split};
pub use ddl::{bind_ddl, conflict_query_of};
pub use phantom_binder::bind;
pub use phantom_parser as parse;
pub use phantom_statements::{copy, needs, routine, schema, settings, statement};
