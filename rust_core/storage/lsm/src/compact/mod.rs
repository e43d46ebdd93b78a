//! The decisions of compaction. The engine's jobs carry them out.
//!
//! - `shape.rs`: the target size of each level
//! - `pick.rs`, `reclaim.rs`: which table to compact next
//! - `inputs.rs`: the tables that go with it
//! - `choice.rs`: which compactions may run together
//! - `filter.rs`, `unwanted.rs`: the entries that are dropped
//! - `cuts.rs`: where output tables end

pub(crate) mod choice;
pub(crate) mod cuts;
pub(crate) mod filter;
mod inputs;
pub(crate) mod pick;
mod reclaim;
pub(crate) mod shape;
pub(crate) mod unwanted;
