//! What a node is to those who route to it: primary or replica, ready or not.
//!
//! A role is derived and never stored: the *primary* is the node that has the lease of the system group, and it
//! is asked at each answer (`Standing`). What is wanted or was heard of others, the control plane says twice a
//! second (`Profile`). So no answer waits for Python, and none makes two primaries whatever Python says.
//!
//! ```text
//! checks   paths of HTTP, as Patroni has them
//! tally    what its sessions have come to
//! ```

mod checks;
mod tally;

use minicbor::Decoder;
use phantom_base::{Error, Nanos, Term, Timestamp, sqlstate};
use phantom_sql::system::ShownReplica;
use phantom_sql::system::shards::ShownNode;

pub use checks::{Checked, Health};
pub use tally::Tally;

/// Microseconds between the epochs of Unix and of PostgreSQL (2000-01-01).
pub(crate) const EPOCH_US: i64 = 946_684_800_000_000;

/// A timestamp in microseconds since 2000-01-01 UTC; the first one is no time.
pub(crate) fn time_of(stamp: Timestamp) -> Option<i64> {
    (stamp > Timestamp::MIN).then(|| stamp.ms().cast_signed() * 1_000 - EPOCH_US)
}

/// What the core knows of its node at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// Whether it has the lease of the system group at `hlc`.
    pub is_primary: bool,
    /// That group's term.
    pub term: Term,
    /// The moment. Of two primaries, that of the later term has the later ones.
    pub hlc: Timestamp,
    /// Whether groups 1 and 2 have leaders. Shard groups do not count: they are added, and change leaders, in
    /// normal operation, and they have the same members.
    pub has_leaders: bool,
    /// Bytes of all entries that are applied.
    pub position: u64,
    /// The newest commit among them.
    pub newest: Timestamp,
    /// How long its disk has not answered.
    pub disk_waits_ns: Nanos,
    /// Whether that is under its reserve.
    pub is_short: bool,
}

/// How far a process is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It lets no client in yet.
    #[default]
    Starting,
    /// It does.
    Serving,
    /// It wants no more.
    Stopping,
}

/// What the control plane says of its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// How far it is.
    pub phase: Phase,
    /// What its start waits for, as a string of JSON; or nothing.
    pub why: String,
    /// Members of an object of JSON, each behind a comma, which its description has too.
    pub description: String,
    /// What it was tagged with.
    pub tags: Vec<(String, String)>,
    /// What it misses: bytes, and milliseconds. `None` before it has caught up once.
    pub lag: Option<(u64, u64)>,
    /// The other members.
    pub others: Vec<ShownReplica>,
    /// What all sessions begin with.
    pub settings: Vec<(String, String)>,
    /// All members, this node among them.
    pub members: Vec<ShownNode>,
}

impl Profile {
    /// Reads its fields in their order.
    ///
    /// # Errors
    /// `22023` for bytes that are none.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let mut input = Decoder::new(bytes);
        let other = |(node, name, host, is_linked, position, lag_us)| ShownReplica {
            node,
            name,
            host,
            is_linked,
            position,
            lag_us,
        };
        let member = |(node, name, host, port, is_active, linked)| ShownNode {
            node,
            name,
            host,
            port,
            is_active,
            linked,
        };
        let mut read = || -> Result<Self, minicbor::decode::Error> {
            input.array()?;
            Ok(Self {
                phase: match input.str()? {
                    "serving" => Phase::Serving,
                    "stopping" => Phase::Stopping,
                    _ => Phase::Starting,
                },
                why: input.decode()?,
                description: input.decode()?,
                tags: input.decode()?,
                lag: input.decode()?,
                others: input.decode::<Vec<_>>()?.into_iter().map(other).collect(),
                settings: input.decode()?,
                members: input.decode::<Vec<_>>()?.into_iter().map(member).collect(),
            })
        };
        read().map_err(|error| {
            Error::new(sqlstate::INVALID_PARAMETER_VALUE, format!("a profile: {error}"))
        })
    }
}
