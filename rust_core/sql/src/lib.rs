//! The SQL front end: from text to a prepared statement.
//!
//! - `parse` wraps PostgreSQL's grammar. `bind` resolves names, overloads and implicit casts into a
//!   bound query, and `simplify` flattens subqueries. The result is a `statement`.
//! - `schema` describes schema changes, `settings` holds the settings of a session, `needs` the
//!   privileges that a statement requires, and `system` generates the rows of the system catalogs.
//! - `routine` has the programs of routines, and the plans of statements that call them.
//! - This crate knows nothing of nodes, networks, other shards or clocks.

pub mod bind;
pub mod copy;
pub mod needs;
pub mod routine;
pub mod schema;
mod simplify;
pub mod statement;
pub mod system;

pub use bind::{prepare, split};
pub use phantom_parser as parse;
pub use phantom_settings as settings;
