//! Scans that choose among ways to find their rows while they run. `path` plans those ways.
//!
//! ```text
//! read     tries access paths in turn          entries    the row keys that indexes point to
//! feed     look-ups by the keys of a join      transient  hash indexes for subqueries
//! nearest  the rows nearest to a vector        matches    the row keys that an inverted index finds
//! ```

mod entries;
mod feed;
mod matches;
mod nearest;
mod read;
mod transient;

pub(crate) use feed::{FedScan, KeyFilter};
pub(crate) use nearest::NearestScan;
pub(crate) use read::PathScan;
pub(crate) use transient::{Correlated, TransientIndexes, TransientScan};
