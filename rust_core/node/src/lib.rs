//! One node behind one object, `NodeCore`: its sessions, over transactions and replication.
//!
//! - `control` has the formats that are shared with the control plane.
//! - `health` answers load balancers.
//! - `session` serves clients: it binds their statements and sends them through the gateway.
//! - `core` drives the sessions, `phantom_txn` and `phantom_replication`, and performs their effects.

pub mod control;
pub mod core;
pub mod health;
pub mod session;

pub use phantom_txn::recovery::{Source as RecoverySource, SystemRow};
pub use phantom_types::functions::extensions::set_random_key;

// The runtime does not know SQL, so its workers' stacks are checked here.
const _: () = assert!(phantom_runtime::PARSE_STACK_BYTES >= phantom_sql::parse::STACK_BYTES);
const _: () = assert!(phantom_runtime::SQL_STACK_BYTES >= phantom_query::bound::depth::STACK_BYTES);
