//! The binder's output, which sessions and leaders run.
//!
//! - `statement` has the prepared statement, and in `routine` the programs of routines and the plans of statements
//!   that call them.
//! - `schema` describes schema changes, `copy` the options of COPY, and `needs` the privileges that a statement
//!   requires. `dependencies` collects the facts on which its plan rests.

pub mod copy;
pub mod dependencies;
pub mod needs;
pub mod schema;
pub mod statement;

pub use phantom_settings as settings;
pub use statement::routine;
