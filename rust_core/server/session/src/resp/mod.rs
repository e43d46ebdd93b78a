//! A Redis connection, RESP2 or RESP3, as a sans-IO state machine.
//!
//! The control plane implements every command (`phantomdb/server/redis`). This module parses
//! frames, keeps replies in order, and answers the most frequent commands itself, in their plain
//! forms: the *shortcut*. It runs them as SQL through a `Store`, so routing, failover and
//! privileges are SQL's.
//!
//! - Commands take effect in the order of their arrival. Consecutive reads, or consecutive SETs,
//!   may share one statement, which is atomic.
//! - A shortcut that fails without effect passes its commands to the control plane. A shortcut with
//!   an unknown outcome reports that, and is never repeated.
//! - A broken frame ends the connection, after the replies to the commands before it.
//!
//! ```text
//! session   the order of commands and replies, and the limits on buffers
//! shortcut  the commands that the shortcut recognises, and their statements
//! combiner  one statement for the SETs of many connections
//! usage     counters, and the last use and frequency of keys
//! ```

mod combiner;
mod session;
mod shortcut;
mod usage;

use std::sync::Arc;

use combiner::LaneId;
pub use combiner::SlotId;
use phantom_base::Map;
pub use session::RespSession;
pub use usage::Usage;

use crate::caller::{CallOutcome, Parameter};

/// The state of a connection that the control plane's commands change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mode {
    /// The role that commands run as; `None` before authentication, empty for the first superuser.
    pub role: Option<String>,
    /// The database number.
    pub database: u8,
    /// Whether replies are RESP3.
    pub is_resp3: bool,
    /// Whether the shortcut may answer commands.
    pub has_shortcut: bool,
}

/// A table whose options give a meaning to keys of database 0.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Binding {
    /// The table's OID.
    pub table: u32,
    /// The name of its schema.
    pub schema: String,
    /// Its name.
    pub name: String,
    /// `phantom.key_prefix`: keys with this prefix are its rows.
    pub key_prefix: Option<String>,
    /// `phantom.follow_prefix`: keys with this prefix disappear when their row changes.
    pub follow_prefix: Option<String>,
    /// The column of its primary key.
    pub key_column: String,
    /// The name and type of each column.
    pub columns: Vec<(String, String)>,
}

/// The state that all connections of a node share.
#[derive(Debug, Default)]
pub struct Shared {
    /// Whether `maxmemory` is exceeded, so that writes go to the control plane.
    pub is_full: bool,
    /// The bound tables.
    pub bindings: Vec<Binding>,
    /// For a `key_prefix`, the statement that selects a row's value by the rest of the key.
    pub bound_gets: Map<String, Arc<str>>,
    /// Counters and uses of keys, which the control plane reads.
    pub usage: Arc<Usage>,
    texts: shortcut::Texts,
    combiner: combiner::Combiner,
}

/// The row of a key that exists and has not expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The value, if the key holds a string.
    pub string: Option<&'a [u8]>,
    /// The milliseconds until it expires, if it does.
    pub ttl_ms: Option<i64>,
}

impl Entry<'_> {
    /// The value of the column `kind` for a string.
    pub const STRING: i16 = 1;
    /// The `kind` of a string that follows a row. The shortcut meets one only after its table has lost
    /// the prefix, and treats it as absent.
    pub const FOLLOWER: i16 = 6;
}

/// The node, as one connection uses it.
pub trait Store {
    /// Starts a statement as `role`. Returns false if it could not start.
    fn start(&mut self, role: &str, text: &str, parameters: &[Parameter<'_>]) -> bool;
    /// Takes the result of the statement, if it has ended.
    fn take_result(&mut self) -> Option<CallOutcome>;
    /// Looks up a key's row without a statement, and passes it to `found`. Returns false, without
    /// calling `found`, unless this node can give the newest version at once. The lookups of one
    /// step see one snapshot.
    fn look_up(&mut self, mode: &Mode, id: &[u8], found: &mut dyn FnMut(Option<Entry<'_>>))
    -> bool;
    /// The shard of a key, if its table exists and the role may read it.
    fn shard_of(&mut self, mode: &Mode, id: &[u8]) -> Option<u32>;
    /// Draws a random number.
    fn draw(&mut self) -> u64;
}
