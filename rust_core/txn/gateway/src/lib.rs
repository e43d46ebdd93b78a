//! The gateway: the side of a transaction that runs on the node of its client.
//!
//! Its parts are state machines that return effects, which `phantom_node` performs. Each line imports
//! only lines above it:
//!
//! ```text
//! front     the numbers by which replies find their thread
//! gateway   routes this node's requests to leaders; this crate exports its names
//! cluster   what a gateway's thread knows of the node and its peers
//! commit    commits across several groups
//! adapters  the gateway's interface to replication
//! ```

mod adapters;
pub mod cluster;
pub mod commit;
pub mod front;
mod gateway;
#[cfg(test)]
mod scripts;

pub use gateway::*;
