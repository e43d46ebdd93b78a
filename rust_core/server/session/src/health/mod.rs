//! The node's role and readiness, as reported to load balancers.
//!
//! The role is derived, never stored: the *primary* is the node that holds the lease of the system
//! group, which is checked for each answer (`RoleStatus`). The control plane supplies the process
//! phase and its view of other nodes twice a second (`Profile`). So no answer waits for Python, and
//! no Python bug can produce two primaries.
//!
//! `checks` serves Patroni's HTTP paths, and `tally` keeps session statistics.

mod checks;
mod tally;

use minicbor::{Decode, Decoder};
use phantom_base::cbor::Read;
use phantom_base::{Error, Map, Nanos, Term, Timestamp, sqlstate};
use phantom_pg_catalog::ShownReplica;
use phantom_pg_catalog::shards::ShownNode;

pub use checks::{CheckResponse, Health};
pub use tally::Tally;

/// Microseconds between the epochs of Unix and of PostgreSQL (2000-01-01).
pub const EPOCH_US: i64 = 946_684_800_000_000;

/// A timestamp in microseconds since 2000-01-01 UTC; `None` for `Timestamp::MIN`.
pub(crate) fn time_of(timestamp: Timestamp) -> Option<i64> {
    (timestamp > Timestamp::MIN).then(|| timestamp.ms().cast_signed() * 1_000 - EPOCH_US)
}

/// The node's role status at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoleStatus {
    /// Whether the node has the lease of the system group at `hlc`.
    pub is_primary: bool,
    /// That group's term.
    pub term: Term,
    /// The time of this status. Of two primaries, the one with the later term has later times.
    pub hlc: Timestamp,
    /// Whether groups 1 and 2 have leaders, and are not installing a snapshot here. Shard groups do not
    /// count: they are added, and change leaders, in normal operation.
    pub has_leaders: bool,
    /// Bytes of all entries that are applied.
    pub position: u64,
    /// The newest commit among them.
    pub newest: Timestamp,
    /// The age of the oldest pending disk call.
    pub disk_waits_ns: Nanos,
    /// Whether free space is below the reserve.
    pub is_short: bool,
}

/// The lifecycle phase of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Clients are not admitted yet.
    #[default]
    Starting,
    /// Clients are admitted.
    Serving,
    /// The node is shutting down and should get no new clients.
    Stopping,
}

impl<C> Decode<'_, C> for Phase {
    fn decode(input: &mut Decoder<'_>, _: &mut C) -> Read<Self> {
        Ok(match input.str()? {
            "serving" => Self::Serving,
            "stopping" => Self::Stopping,
            _ => Self::Starting,
        })
    }
}

/// The control plane's description of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Decode)]
pub struct Profile {
    /// The lifecycle phase.
    #[n(0)]
    pub phase: Phase,
    /// The reason why startup is waiting, as a JSON string; may be empty.
    #[n(1)]
    pub why: String,
    /// JSON object members, each preceded by a comma, to append to the node's description.
    #[n(2)]
    pub description: String,
    /// The node's tags.
    #[n(3)]
    pub tags: Vec<(String, String)>,
    /// The replication lag in bytes and milliseconds; `None` until the node has caught up once.
    #[n(4)]
    pub lag: Option<(u64, u64)>,
    /// The other members.
    #[n(5)]
    pub others: Vec<ShownReplica>,
    /// The initial settings of every session.
    #[n(6)]
    pub settings: Vec<(String, String)>,
    /// All members, this node among them.
    #[n(7)]
    pub members: Vec<ShownNode>,
    /// The members that get no shards.
    #[n(8)]
    pub shardless: Vec<u32>,
    /// The nodes that hold a copy of each shard's set.
    #[n(9)]
    pub copies: Map<u32, Vec<u32>>,
    /// Whether this node has no vote in the system group.
    #[n(10)]
    pub is_learner: bool,
    /// The most that a ready replica may lag, unless the check names its own limit.
    #[n(11)]
    pub lag_bytes_max: u64,
}

impl Profile {
    /// The value that the cluster's configuration gives a setting.
    pub fn setting(&self, name: &str) -> Option<&str> {
        let setting =
            self.settings.iter().rfind(|(setting_name, _)| setting_name.eq_ignore_ascii_case(name));
        setting.map(|(_, value)| value.as_str())
    }

    /// Decodes a CBOR array of the fields in order.
    ///
    /// # Errors
    /// `22023` for bytes that do not decode.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        minicbor::decode(bytes).map_err(|error| {
            Error::new(sqlstate::INVALID_PARAMETER_VALUE, format!("invalid profile: {error}"))
        })
    }
}
