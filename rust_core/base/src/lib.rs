//! Types that all crates share: identifiers, time, errors, ordered collections, and the traits for
//! clocks, randomness and threads.
//!
//! - Nothing here performs I/O, reads a clock or obtains randomness: it only defines the interfaces.
//! - `Error` is the only error that a client receives, with all of PostgreSQL's fields. Each crate
//!   has its own error enum and converts it at its boundary.
//! - `Map` and `Set` iterate in a deterministic order. `HashIndex` is for look-ups only, and must
//!   never be iterated where the order can affect a result, a file or a message.

pub mod bytes;
pub mod cbor;
mod collections;
mod error;
pub mod fuzz;
pub mod golden;
mod histogram;
mod hlc;
mod ids;
pub mod lexical;
pub mod marks;
pub mod mutants;
pub mod panics;
pub mod read_gate;
pub mod release;
pub mod sorted;
pub mod sync;
mod waker;
mod world;

pub use collections::{HashIndex, Map, NumberHasher, NumberIndex, Set, hash_index};
pub use error::{
    Error, Fields as ErrorFields, Result, Severity, SourceLocation, SqlState, sqlstate,
};
pub use histogram::Histogram;
pub use hlc::{ClockAhead, Hlc, OFFSET_MAX_MS, Timestamp};
pub use ids::{GroupId, LogIndex, Lsn, NodeId, ReplicaId, Term};
pub use waker::Waker;
pub use world::{Clock, Nanos, Random, SecureRandom, SeededRandom, Spawner};
