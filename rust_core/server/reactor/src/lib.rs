//! The reactor: the thread that owns a node's sockets, and the only caller of `NodeCore::poll`.
//!
//! Client and peer traffic flows between sockets and the core without entering Python. A decision
//! goes to the control plane as an `Event` and returns as a command (`Command`). A slow control plane
//! therefore delays decisions, but never a heartbeat or a statement that needs none.
//!
//! ```text
//! connections      connections, links, back-pressure, the order of a turn; no real sockets
//! filter           the layer between wire bytes and plaintext: nothing, or TLS
//! net              the network interface, real or simulated
//! thread           the event loop, and the queues to and from the control plane
//! session_threads  further event loops, for clients
//! traffic          events for the control plane, and its commands
//! sleeper          the wait of an event loop
//! idle_poll        busy-polling before sleep
//! waiting          the event queue, and fallbacks for an unresponsive control plane
//! view             snapshots of the node's status
//! slots            connection IDs
//! ```
//!
//! This crate must not know about SQL, groups, rows or CBOR, where a query runs, or which nodes may
//! be peers.

pub mod connections;
pub mod filter;
mod idle_poll;
pub mod intake;
pub mod net;
mod session_threads;
mod sleeper;
pub mod slots;
pub mod thread;
pub mod traffic;
pub mod view;
pub mod waiting;
