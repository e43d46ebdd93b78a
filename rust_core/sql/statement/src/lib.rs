//! The binder's output, which sessions and leaders run.
//!
//! - `Prepared` is a bound statement. `routine` has the programs of routines, and the plans of statements that call them.
//! - `schema` describes schema changes, `copy` the options of COPY, and `needs` the privileges that a statement
//!   requires. `dependencies` collects the facts on which its plan rests.

pub mod copy;
pub mod dependencies;
pub mod needs;
mod prepared;
pub mod schema;

pub use prepared::*;
