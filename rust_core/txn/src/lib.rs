//! Transactions over replicated groups: routing to leaders, locks, commits and reads across shards.
//!
//! The parts are state machines that return effects, which `phantom_node` performs. They run bound
//! queries, and know neither SQL text nor clients. Each line imports only lines above it:
//!
//! ```text
//! cbor, answers, columns  encodings of messages and rows
//! cache                   a bounded cache, for plans and routes
//! front                   the numbers by which replies find their thread
//! catalog                 the applied table descriptors
//! commit_records          the stored parts and outcomes of commits across groups
//! admission               the queue of statements that need much memory
//! indexes                 the search and vector indexes of this node's replicas
//! read_set                the keys that a serializable transaction has read
//! leader                  executes requests in a group that this node leads
//! intent_records          the status of large transactions' intents
//! recovery                the rows of a stopped survivor
//! gateway                 routes this node's requests to leaders
//! cluster                 what a gateway's thread knows of the node and its peers
//! commit, distsql         commits and statements across several groups
//! adapters                the interface of leaders and the gateway to replication
//! ```

pub mod adapters;
pub mod admission;
pub mod answers;
pub mod cache;
pub mod catalog;
pub mod cbor;
pub mod cluster;
mod columns;
pub mod commit;
pub mod commit_records;
pub mod distsql;
pub mod front;
pub mod gateway;
pub mod indexes;
pub mod intent_records;
pub mod leader;
pub mod read_set;
pub mod recovery;
#[cfg(test)]
mod scripts;
