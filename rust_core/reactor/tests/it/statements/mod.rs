//! Whole nodes in one process: statements of clients, in PostgreSQL's bytes, under a seed.
//!
//! `chaos` in the replication tests checks that replication keeps its guarantees. These tests check
//! the same from the outside, for everything that a statement goes through: session, plan cache,
//! gateway, flow, leader, latches, log, tables, and back.
//!
//! ```text
//! scenario   clients under trouble, and what must hold when it has ended
//! workload   clients that insert, add, read and scan, and are told what became of it
//! cancels    what was cancelled answers nothing that comes after it
//! collected  old versions go, while rows are read and written
//! judges     what may be read after what was told
//! client     one connection: messages out, one answer in
//! control    the rows that make a table
//! costly     statements that take long by what they compute
//! cuts       progress while one link is cut
//! damage     every byte of a node's files flipped, then queried as a client
//! returns    a leader is left, and comes back to lead
//! resets     a link goes at every step of a statement
//! commands   what a test asks of a cluster in one call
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
pub mod resets;
mod returns;
pub mod scenario;
pub mod workload;
