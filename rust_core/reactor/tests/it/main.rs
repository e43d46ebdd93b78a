//! Whole nodes behind their listeners: over the simulated network, under a seed, and on the
//! machine's sockets.
//!
//! ```text
//! cluster      nodes with listeners, disks and clocks; control decides for each, schema what tables there are
//! client       a client of PostgreSQL's protocol that says and hears bytes
//! connections  what a client may count on, whatever it does to its connection
//! encrypted    the same with certificates, and who is let in by them
//! decided      how often the control plane is asked where a query runs
//! links        what a pair of nodes may
//! primaries    who answers `/primary`, and the admin listener
//! chaos        drawn trouble on every socket
//! shards       the statements' workloads on distributed tables, and commits across shards
//! slow         what is told of statements that take long
//! sockets      the thread, on the machine's sockets
//! statements   what statements are told, at every step and under drawn trouble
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
mod shards;
mod slow;
mod sockets;
mod statements;
mod trace;
mod upgrade;
