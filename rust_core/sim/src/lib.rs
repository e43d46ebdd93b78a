//! The harness of the cluster simulations. Only tests depend on this crate.
//!
//! Time passes only when a test advances it, and a seed determines the order of all events. A test
//! crate implements `Simulation` for its kind of node, and gets starts, crashes, the stepping loop
//! and random faults from here.
//!
//! ```text
//! clock       the clocks of one machine            seeds     selects seeds, reports a failing one
//! machines    disks, clocks and restarts           trace     checks that a seed repeats its run
//! simulation  the stepping loop                    streams   a network of byte streams
//! trouble     faults that are drawn from the seed  messages  a network of whole messages
//! ```
//!
//! The order in which random numbers are consumed is part of every simulation, because tests assert that
//! their seeds reach rare events.

mod clock;
mod machines;
pub mod messages;
pub mod seeds;
mod simulation;
pub mod streams;
pub mod trace;
pub mod trouble;

pub use clock::{MS, NodeClock};
pub use machines::{Boot, DIR, Machine, Machines, cluster_id, fresh_disks};
pub use simulation::{PATIENCE_NS, Simulation};
