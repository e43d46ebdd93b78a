//! Tests of the engine against an oracle, under many options, crashes,
//! faults and bit rot.
#![allow(clippy::unwrap_used, clippy::similar_names, clippy::needless_range_loop)]

mod commands;
mod crash;
mod deferred;
mod deleted;
mod faults;
mod ingest;
mod oracle;
mod purge;
mod rot;
mod same;
mod threads;
