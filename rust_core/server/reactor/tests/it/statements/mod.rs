//! Seeded simulations of whole nodes, with clients that use the PostgreSQL protocol.
//!
//! `chaos` in the replication tests checks that replication keeps its guarantees. These tests check
//! the same from the outside, for everything that a statement goes through: session, plan cache,
//! gateway, flow, leader, latches, log, tables, and back.
//!
//! ```text
//! scenario   clients under random faults, and the invariants that must hold afterwards
//! workload   clients that run statements and report the outcomes to the checkers
//! cancels    a cancelled statement's result never answers a later statement
//! collected  garbage collection under concurrent reads and writes
//! judges     the checkers, which generate statements and check their results
//! client     a connection that sends messages and collects one answer at a time
//! control    the catalog rows that create and drop a table
//! costly     CPU-bound statements
//! cuts       progress while one link is cut
//! damage     every byte of a node's files flipped, then queried as a client
//! misses     a cache miss changes no answer
//! returns    a deposed leader is elected again
//! resets     a statement is interrupted at each of its steps
//! commands   one-call operations on a cluster without faults
//! ```

mod cancels;
pub mod client;
mod collected;
mod commands;
pub mod control;
mod costly;
mod cuts;
mod damage;
mod judges;
mod misses;
pub mod resets;
mod returns;
pub mod scenario;
pub mod workload;
