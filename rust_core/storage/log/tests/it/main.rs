//! Tests of the log against a model, under crashes, I/O faults
//! and bit rot.
#![allow(clippy::unwrap_used, clippy::similar_names)]

mod again;
mod ahead;
mod crash;
mod faults;
mod model;
mod work;
