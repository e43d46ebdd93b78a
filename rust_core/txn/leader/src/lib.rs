//! The leader of a group: it runs the group's statements, holds its locks and commits its writes.
//!
//! The leader is a state machine that returns effects, which `phantom_node` performs. It runs bound
//! queries, and knows neither SQL text nor clients. Each line imports only lines above it:
//!
//! ```text
//! cbor, answers, columns  encodings of messages and rows
//! cache                   a bounded cache, for plans and routes
//! catalog                 the applied table descriptors
//! commit_records          the stored parts and outcomes of commits across groups
//! admission               the queue of statements that need much memory
//! read_set                the keys that a serializable transaction has read
//! leader                  the state machine, whose names this crate exports
//! wire                    its requests and replies, as they travel between nodes
//! replica                 its interface to replication
//! intent_records          the status of large transactions' intents
//! recovery                the rows of a stopped survivor
//! ```

pub mod admission;
pub mod answers;
pub mod cache;
pub mod catalog;
pub mod columns;
pub mod commit_records;
pub mod intent_records;
mod leader;
pub mod read_set;
pub mod recovery;
pub mod replica;
#[cfg(test)]
mod scripts;
pub mod wire;

pub use leader::*;
