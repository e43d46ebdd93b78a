//! The messages that a node exchanges with its control plane.
//!
//! This module has its settings, its identity, and the reads and writes of system rows.

mod events;
mod status;

use minicbor::data::Type;
use minicbor::{Decode, Decoder};
use phantom_base::cbor::named::{self, Bytes};
use phantom_base::cbor::{self, Malformed, Read, field};
use phantom_base::{Error, Map, Nanos, NodeId, sqlstate};
use phantom_groups::{Formation, FormedMember, Peers, Replication, RestoredRow};
use phantom_leader::work::{Expected, RowPut, RowSpan};
use phantom_raft::Network;
use phantom_types::{Datum, codec};
use serde::{Deserialize, Serialize};

pub(crate) use self::events::CoreEvent;
pub(crate) use self::status::{GroupStatus, MemberList};

/// The settings with which a node is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// All memory of the engine, in bytes.
    pub memory_bytes: usize,
    /// Processors that it may use.
    pub cores: usize,
    /// Sessions that it serves at once.
    pub sessions_max: usize,
    /// The memory limit of all statements together, in bytes.
    pub sql_memory_bytes: usize,
    /// Statements that take this long are reported; 0 disables that.
    pub slow_statement_ns: Nanos,
    /// The network profile.
    pub network: Network,
    /// How long old versions are kept when no running read needs them.
    pub keep_versions_ns: Nanos,
    /// The size in bytes from which a transaction's writes go to its group as intents before
    /// commit.
    pub intents_from_bytes: usize,
    /// The size in bytes beyond which a row is logged in pieces.
    pub pieces_from_bytes: usize,
    /// The longest delay of messages and log records for which nobody waits.
    pub lazy_ns: Nanos,
    /// A larger part of a request or reply takes the bulk stream.
    pub small_part_bytes_max: usize,
    /// Whether undisturbed commits across groups skip the coordinator. Simulations turn it off to pause a commit at each step.
    pub announces_commits: bool,
    /// The log size in bytes beyond which entries are not kept for absent members.
    pub log_bytes_max: u64,
    /// How many statements `pg_stat_statements` tracks on this node; 0 disables that.
    pub tracked_statements: usize,
    /// The threads that serve clients' sessions; with 0, the core's thread does.
    pub session_threads: u8,
    /// The most table files that the engine keeps open.
    pub open_tables_max: usize,
}

/// A read starts within milliseconds of getting its timestamp, unless the process was paused.
pub const KEEP_VERSIONS_NS: Nanos = 60_000_000_000;

/// A transaction that writes less is one entry.
const INTENTS_FROM_BYTES: usize = 2 << 20;
/// A smaller row delays other commits by milliseconds, which is not worth storing it twice.
const PIECES_FROM_BYTES: usize = 4 << 20;

fn invalid(what: &str, error: &Malformed) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, format!("{what}: {error}"))
}

/// The settings that the control plane chooses.
#[derive(Deserialize)]
struct ChosenSettings<'a> {
    memory_bytes: usize,
    cores: usize,
    sessions_max: usize,
    sql_memory_bytes: usize,
    slow_statement_ms: u64,
    network: &'a str,
    log_bytes: u64,
    tracked_statements: usize,
    session_threads: u8,
    open_tables_max: usize,
}

/// Reads the settings of `Node.open`.
pub fn decode_settings(bytes: &[u8]) -> Result<NodeSettings, Error> {
    let chosen: ChosenSettings<'_> =
        named::decode(bytes).map_err(|error| invalid("settings", &error))?;
    let unknown = || invalid("settings", &Malformed::message("unknown network profile"));
    Ok(NodeSettings {
        memory_bytes: chosen.memory_bytes,
        cores: chosen.cores,
        sessions_max: chosen.sessions_max,
        sql_memory_bytes: chosen.sql_memory_bytes,
        slow_statement_ns: chosen.slow_statement_ms.saturating_mul(1_000_000),
        network: Network::named(chosen.network).ok_or_else(unknown)?,
        keep_versions_ns: KEEP_VERSIONS_NS,
        intents_from_bytes: INTENTS_FROM_BYTES,
        pieces_from_bytes: PIECES_FROM_BYTES,
        lazy_ns: phantom_groups::LAZY_NS,
        small_part_bytes_max: phantom_groups::link::SMALL_PART_BYTES_MAX,
        announces_commits: true,
        log_bytes_max: chosen.log_bytes,
        tracked_statements: chosen.tracked_statements,
        session_threads: chosen.session_threads,
        open_tables_max: chosen.open_tables_max,
    })
}

/// Reads [cluster, node, [[node, name, address]..]].
pub fn decode_formation(bytes: &[u8]) -> Result<Formation, Error> {
    let (cluster, node, members): (_, _, Vec<_>) =
        cbor::decode(bytes).map_err(|error| invalid("formation", &error))?;
    let member = |(node, name, address)| FormedMember { node, name, address };
    Ok(Formation { cluster, node, members: members.into_iter().map(member).collect() })
}

/// Reads a list of nodes.
pub fn decode_peers(bytes: &[u8]) -> Result<Peers, Error> {
    Peers::decode(bytes).map_err(|error| invalid("list of nodes", &error))
}

/// See `Identity` in `phantomdb/core/node.py`.
#[derive(Serialize)]
struct Identity<'a> {
    cluster: u64,
    node: NodeId,
    incarnation: u32,
    founders: Vec<(NodeId, &'a str, &'a str)>,
    bootstrap_record: Bytes<&'a [u8]>,
    stored_nodes: Bytes<&'a [u8]>,
    announced: Map<NodeId, u64>,
}

/// Writes the identity of an open node.
pub fn encode_identity(replication: &Replication) -> Vec<u8> {
    let formation = replication.formation();
    let founders = formation.members.iter();
    named::encode(&Identity {
        cluster: formation.cluster,
        node: formation.node,
        incarnation: replication.incarnation(),
        founders: founders.map(|member| (member.node, &*member.name, &*member.address)).collect(),
        bootstrap_record: Bytes(&replication.bootstrap_record()),
        stored_nodes: Bytes(&replication.peers().record),
        announced: replication.nodes().map(|node| (node, replication.announced(node))).collect(),
    })
}

/// The encoded key of a system row, which the control plane gives as a list of numbers and texts.
struct RowKey(Vec<u8>);

impl<C> Decode<'_, C> for RowKey {
    fn decode(input: &mut Decoder<'_>, _: &mut C) -> Read<Self> {
        let mut key = Vec::new();
        for _ in 0..cbor::array_length(input)? {
            let column = match input.datatype()? {
                Type::String => Datum::text(input.str()?),
                _ => Datum::Int8(input.i64()?),
            };
            codec::key::encode_column(&column, &mut key);
        }
        Ok(Self(key))
    }
}

/// See `RowWrite` in `phantomdb/core/rows.py`.
#[derive(Decode)]
struct RowWrite {
    #[n(0)]
    relation: u64,
    #[n(1)]
    key: RowKey,
    #[cbor(n(2), with = "field")]
    value: Option<Vec<u8>>,
    #[n(3)]
    seen: Option<u64>,
}

/// Reads [[relation, key | null]..].
pub fn decode_spans(bytes: &[u8]) -> Result<Vec<RowSpan>, Error> {
    let spans: Vec<(u64, Option<RowKey>)> =
        minicbor::decode(bytes).map_err(|error| invalid("spans", &error))?;
    Ok(spans
        .into_iter()
        .map(|(relation, key)| RowSpan { relation, key: key.map(|key| key.0) })
        .collect())
}

/// Reads a list of `RowWrite`.
pub fn decode_puts(bytes: &[u8]) -> Result<Vec<RowPut>, Error> {
    let writes: Vec<RowWrite> =
        minicbor::decode(bytes).map_err(|error| invalid("writes", &error))?;
    let put = |RowWrite { relation, key, value, seen }| {
        let expected = seen.map_or(Expected::Anything, Expected::Version);
        RowPut { relation, key: key.0, value, expected }
    };
    Ok(writes.into_iter().map(put).collect())
}

/// Reads the writes of `decode_puts` for a restore, which has no use for their preconditions.
pub fn decode_restored_rows(bytes: &[u8]) -> Result<Vec<RestoredRow>, Error> {
    let row = |RowPut { relation, key, value, .. }| RestoredRow { relation, key, value };
    Ok(decode_puts(bytes)?.into_iter().map(row).collect())
}

/// Writes [2, [SQLSTATE, message, hint]]: the answer to a session's event that has no handler.
pub fn encode_unanswered(error: &Error) -> Vec<u8> {
    cbor::encode((2, (error.sqlstate, &error.message, "")))
}
