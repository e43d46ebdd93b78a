//! Binds SELECT and its clauses.

pub mod citus_calls;
pub(super) mod cluster_calls;
mod counts;
mod distinct;
pub(super) mod from;
mod grouping;
mod grouping_sets;
pub(super) mod level;
mod locking;
pub(super) mod nearest_ranks;
pub mod nested;
pub(super) mod order;
pub(super) mod populated;
mod postponed;
pub(super) mod recursive;
pub(super) mod rows;
mod rows_from;
mod sample;
pub(super) mod select;
mod sequences;
pub(super) mod set;
mod set_ends;
mod shown;
mod traversal;
mod view_functions;
pub(super) mod volatile_sets;
pub(super) mod with;
