//! Binds SELECT and its clauses.

pub mod citus_calls;
pub(super) mod cluster_calls;
mod distinct;
mod from;
mod grouping;
mod grouping_sets;
pub(super) mod level;
mod locking;
pub mod nested;
mod populated;
mod postponed;
pub(super) mod recursive;
pub(super) mod rows;
mod sample;
pub(super) mod select;
mod sequences;
pub(super) mod set;
mod shown;
mod view_functions;
pub(super) mod with;
