//! Replicates the groups of one node: Raft, the log, the engine and the clock, and the links to peers.
//!
//! This crate knows entries, keys and timestamps, never tables or SQL.
//!
//! ```text
//! features     the capabilities that nodes announce    frame  the checksummed frames between nodes
//! entry        the format of log entries               link   the send queues of one peer
//! claim        a node's identity before it joins a cluster
//! pieces       large values, which take several entries
//! write_queue  the writes that wait at leaders while compactions are behind
//! replication  `Replication`, which drives all groups and applies their committed entries
//! ```

pub mod claim;
pub mod entry;
pub mod features;
pub mod frame;
pub mod link;
pub mod pieces;
mod replication;
mod shared_buffer;
pub mod write_queue;

pub use replication::*;
