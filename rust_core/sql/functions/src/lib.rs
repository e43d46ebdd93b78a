//! PostgreSQL's built-in functions, operators, casts and aggregates.
//!
//! - `builtins` implements the functions, with one module for each subject. Each becomes a `Kernel`,
//!   which computes one value or a batch. Its `Signature` comes from PostgreSQL's `pg_proc`.
//! - `catalog` lists the functions, operators and casts under PostgreSQL's OIDs. The binder resolves
//!   overloads over these lists, and the executor calls the kernels that they name.
//! - `aggregates` has the aggregates, as states that shards can merge.
//! - `inverted` extracts the keys of GIN indexes from values and from conditions.
//!
//! Nothing here knows tables, plans, storage or clocks: the time of a statement is an argument.

#![allow(
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    clippy::float_cmp,
    clippy::similar_names,
    clippy::many_single_char_names,
    reason = "arithmetic on representations is this crate's subject; ranges are checked beside"
)]

pub mod aggregates;
pub mod builtins;
pub mod catalog;
mod implemented;
pub mod inverted;
mod kernel;
mod oids;
mod packed_rows;

pub use builtins::collation::encode_key_column;
pub use builtins::names::system::size_pretty;
pub use builtins::packed::extents::Extent;
pub use builtins::packed::fold::Fold;
pub use builtins::packed::identifiers::tid_of_row;
pub use builtins::tables::{partition_hash, partition_span};
pub use implemented::Implemented;
pub use kernel::{Argument, Kernel};
pub use packed_rows::pack_rows;
