//! The sessions of clients, without I/O.
//!
//! - `pg` and `resp` are the sessions of PostgreSQL and Redis, as state machines: bytes in, bytes and
//!   requests out. They read no clock and know no node, so the same session runs in a node, in a
//!   simulator and in a test that feeds it one byte at a time. `caller` is a client of `pg` for the
//!   node's own statements.
//! - `health` answers load balancers.
//! - `driver` carries out the requests: it binds statements, and sends them through the gateway. This
//!   crate exports its names.

pub mod caller;
mod driver;
pub mod health;
pub mod pg;
pub mod resp;

pub use driver::*;
