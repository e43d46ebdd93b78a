//! Tests of the engine against an oracle, under many options, crashes,
//! faults and bit rot.
#![allow(clippy::unwrap_used, clippy::similar_names, clippy::needless_range_loop)]

mod aside;
mod commands;
mod compaction;
mod concurrent;
mod crash;
mod deferred;
mod deleted;
mod disk_reads;
mod faults;
mod ingest;
mod loads;
mod many_files;
mod old_manifest;
mod oracle;
mod probe;
mod purge;
mod rot;
mod rows;
mod same;
mod threads;
