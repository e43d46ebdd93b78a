//! Whole nodes behind their listeners: over the simulated network, under a seed, and on the
//! machine's sockets.
//!
//! ```text
//! cluster      the adapter of whole nodes to `phantom_sim`; control and schema stand in for Python
//! client       a client of PostgreSQL's protocol that sends and receives bytes
//! connections  the guarantees for a client, whatever it does to its connection
//! encrypted    the same with certificates, and the clients that they admit
//! decided      how often the control plane is asked where a query runs
//! links        the links between a pair of nodes
//! primaries    which node answers `/primary`, and the admin listener
//! chaos        random faults on every socket
//! shards       the statements' workloads on distributed tables, and commits across shards
//! slow         the slow statement log
//! sockets      the thread, on the machine's sockets
//! splices      a node that relays a stream
//! statements   the outcomes of statements, with a fault at every step and with random faults
//! threads      the seeded order of session threads; session_threads tests what spans them
//! trace        a seed gives the same run in every process
//! upgrade      the bytes of former releases
//! ```

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod chaos;
mod client;
mod cluster;
mod connections;
mod control;
mod decided;
mod encrypted;
mod links;
mod primaries;
mod schema;
mod session_threads;
mod shards;
mod slow;
mod sockets;
mod splices;
mod statements;
mod threads;
mod trace;
mod upgrade;
