//! One node behind one object, `NodeCore`: its sessions, over transactions and replication.
//!
//! - `control` has the formats that are shared with the control plane.
//! - `effects` is the output of a turn.
//! - `leaders` holds the leader state of each group.
//! - `front` runs sessions and their gateway, on the core's thread or on a session thread.
//! - `core` drives a front, the leaders and `phantom_groups`, and performs their effects.

pub mod control;
pub mod core;
mod effects;
pub mod front;
mod leaders;

// The runtime does not know SQL, so its workers' stacks are checked here.
const _: () = assert!(phantom_runtime::PARSE_STACK_BYTES >= phantom_parser::STACK_BYTES);
const _: () = assert!(phantom_runtime::SQL_STACK_BYTES >= phantom_ir::bound::depth::STACK_BYTES);
