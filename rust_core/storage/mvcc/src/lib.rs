//! Multi-version concurrency control: when writes become visible, and which versions a read sees.
//!
//! A group's leader consults its `LockTable` before it touches a key. It reads through a `Reader`, which is
//! pinned to one LSM snapshot. `key` defines the layout of keys and values. Each of these rules has a test:
//!
//! - A write latches its keys before it reads them and until its entry is applied or rejected. So
//!   the versions that it read are still the newest when it commits.
//! - A read at `r` waits only for proposals in flight at or below `r` that touch its keys. Reads
//!   never delay writers, even in a scan that takes an hour.
//! - Versions that a running read may need are kept; a read that may need collected ones is
//!   refused.
//! - Other transactions can neither see nor overwrite a transaction's uncommitted writes.
//! - A commit timestamp is above every read served before it and every version of its keys.
//!
//! This crate knows nothing of SQL, row formats, sockets or replication.

mod admission;
pub mod changes;
pub mod damage;
mod horizon;
pub mod intents;
pub mod key;
mod overlay;
mod reader;
pub mod run;
mod spans;

pub use admission::{LockOutcome, LockTable, Mode, Owner, Reads, RequestId, SortedKeys};
pub use horizon::{Horizon, ReadGuard};
pub use intents::IntentStatus;
pub use overlay::{
    BufferedRow, COVERED, CatalogLog, CatalogWrites, DecidedRows, OWN, Overlay, View, ViewIter,
    ViewRow, reused_key,
};
pub use reader::{Entry, Reader, Row, RowIter, WrittenKeys};
pub use spans::KeySpans;
