//! The CBOR formats shared with the control plane: settings, identity, status, counters and rows.

use minicbor::{Decoder, Encoder};
use phantom_base::{Error, Nanos, NodeId, sqlstate};
use phantom_groups::{
    ClockEvent, DiskReport, Formation, FormedMember, Peers, Replication, RestoredRow, Status,
};
use phantom_leader::cbor::{Read, WRITES, Written};
use phantom_leader::work::{Expected, RowPut, RowSpan};
use phantom_raft::{Event, FreeSpace, Members, Network};
use phantom_types::{Datum, codec};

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

fn invalid(what: &str, error: &minicbor::decode::Error) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, format!("{what}: {error}"))
}

/// Reads [memory bytes, cores, sessions, SQL memory bytes, milliseconds of a slow statement,
/// `lan` | `shared` | `wan`, log bytes, tracked statements, session threads, open table files].
pub fn decode_settings(bytes: &[u8]) -> Result<NodeSettings, Error> {
    let mut input = Decoder::new(bytes);
    let mut read = || -> Read<NodeSettings> {
        input.array()?;
        let mut number = || input.u64().map(|number| usize::try_from(number).unwrap_or(usize::MAX));
        Ok(NodeSettings {
            memory_bytes: number()?,
            cores: number()?,
            sessions_max: number()?,
            sql_memory_bytes: number()?,
            slow_statement_ns: input.u64()?.saturating_mul(1_000_000),
            network: Network::named(input.str()?)
                .ok_or_else(|| minicbor::decode::Error::message("unknown network profile"))?,
            keep_versions_ns: KEEP_VERSIONS_NS,
            intents_from_bytes: INTENTS_FROM_BYTES,
            pieces_from_bytes: PIECES_FROM_BYTES,
            lazy_ns: phantom_groups::LAZY_NS,
            small_part_bytes_max: phantom_groups::link::SMALL_PART_BYTES_MAX,
            announces_commits: true,
            log_bytes_max: input.u64()?,
            tracked_statements: input.decode()?,
            session_threads: input.u8()?,
            open_tables_max: input.decode()?,
        })
    };
    read().map_err(|error| invalid("settings", &error))
}

/// Reads [cluster, node, [[node, name, address]..]].
pub fn decode_formation(bytes: &[u8]) -> Result<Formation, Error> {
    let mut input = Decoder::new(bytes);
    let mut read = || -> Read<Formation> {
        input.array()?;
        let (cluster, node) = (input.u64()?, NodeId(input.u32()?));
        let mut members = Vec::new();
        for _ in 0..input.array()?.unwrap_or(0) {
            input.array()?;
            members.push(FormedMember {
                node: NodeId(input.u32()?),
                name: input.str()?.to_owned(),
                address: input.str()?.to_owned(),
            });
        }
        Ok(Formation { cluster, node, members })
    };
    read().map_err(|error| invalid("formation", &error))
}

/// Reads a list of nodes.
pub fn decode_peers(bytes: &[u8]) -> Result<Peers, Error> {
    Peers::decode(bytes).map_err(|error| invalid("list of nodes", &error))
}

/// Writes [cluster, node, incarnation, [[founder, name, address]..], bootstrap record, the stored
/// list of nodes, [[node, announced features]..]].
pub fn encode_identity(replication: &Replication) -> Vec<u8> {
    let (formation, incarnation) = (replication.formation(), replication.incarnation());
    let announced: Vec<_> =
        replication.nodes().map(|it| (it.0, replication.announced(it))).collect();
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let mut write = || -> Written {
        out.array(7)?.u64(formation.cluster)?.u32(formation.node.0)?.u32(incarnation)?;
        out.array(formation.members.len() as u64)?;
        for member in &formation.members {
            out.array(3)?.u32(member.node.0)?.str(&member.name)?.str(&member.address)?;
        }
        out.bytes(&replication.bootstrap_record())?.bytes(&replication.peers().record)?;
        out.encode(&announced)?;
        Ok(())
    };
    write().expect(WRITES);
    bytes
}

/// Appends the status of a group, as a map.
pub fn append_status(status: &Status, bytes: &mut Vec<u8>) {
    let mut out = Encoder::new(bytes);
    let mut write = || -> Written {
        let group = &status.group;
        out.map(17)?;
        out.str("id")?.u64(group.gid.0)?;
        out.str("leader")?.u32(group.leader.0)?;
        out.str("term")?.u64(group.term.0)?;
        out.str("role")?.str(&format!("{:?}", group.role).to_lowercase())?;
        out.str("commit")?.u64(group.commit.0)?;
        out.str("applied")?.u64(group.applied.0)?;
        out.str("hash")?.u64(status.mark.hash)?;
        out.str("too_far_behind")?.bool(group.too_far_behind)?;

        // The replication progress of each member.
        out.str("members")?.array(group.members.len() as u64)?;
        for member in &group.members {
            out.map(9)?.str("node")?.u32(member.node.0)?;
            out.str("matched")?.u64(member.matched.0)?;
            out.str("applied")?.u64(member.applied.0)?;
            out.str("too_far_behind")?.bool(member.too_far_behind)?;
            out.str("is_voter")?.bool(member.is_voter)?;
            out.str("is_heard")?.bool(member.is_heard)?;
            out.str("is_caught_up")?.bool(member.is_caught_up)?;
            let sent = status.sent.iter().find(|(node, _)| *node == member.node);
            let sent = sent.map_or_default(|(_, progress)| *progress);
            out.str("sent_bytes")?.u64(sent.done_bytes)?;
            out.str("snapshot_bytes")?.u64(sent.total_bytes)?;
        }

        // This replica's position, member lists and snapshot installation.
        out.str("position")?.u64(status.mark.bytes)?;
        write_members(&group.list, out.str("membership")?)?;
        write_members(&group.committed_list, out.str("committed")?)?;
        out.str("replica")?.u32(group.replica.0)?;
        out.str("can_change")?.bool(group.can_change)?;
        out.str("is_installing")?.bool(group.is_installing)?;
        out.str("installed_bytes")?.u64(status.installed.done_bytes)?;
        out.str("snapshot_bytes")?.u64(status.installed.total_bytes)?;
        Ok(())
    };
    write().expect(WRITES);
}

/// Writes [index, additions, [voter's replica id..], [learner's replica id..]].
fn write_members(members: &Members, out: &mut Encoder<&mut Vec<u8>>) -> Written {
    out.array(4)?.u64(members.index.0)?.u32(members.additions)?;
    for list in [&members.voters, &members.learners] {
        phantom_leader::cbor::write_list(list, out, |member, out| {
            out.u32(member.replica.0).map(drop)
        })?;
    }
    Ok(())
}

/// Writes a map of numbers.
pub fn encode_numbers(numbers: &[(&str, u64)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let mut write = || -> Written {
        out.map(numbers.len() as u64)?;
        for (name, number) in numbers {
            out.str(name)?.u64(*number)?;
        }
        Ok(())
    };
    write().expect(WRITES);
    bytes
}

/// Writes [kind, ..]: `became_leader`, group, term | `lost_leadership`, group, term, why |
/// `member_too_far_behind`, group, node, first | `network`, name | `support_withdrawn`, node |
/// `members_changed`, group, members | `leader_lost`, [group..]. Due elections are reported separately.
pub fn encode_event(event: &Event) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let mut write = || -> Written {
        match event {
            Event::ElectionDue(groups) => unreachable!("unexpected group event {groups:?}"),
            Event::BecameLeader { gid, term } => {
                out.array(3)?.str("became_leader")?.u64(gid.0)?.u64(term.0)?;
            }
            Event::LostLeadership { gid, term, why } => {
                out.array(4)?.str("lost_leadership")?.u64(gid.0)?.u64(term.0)?;
                out.str(&format!("{why:?}"))?;
            }
            Event::MembersChanged { gid, members } => {
                write_members(members, out.array(3)?.str("members_changed")?.u64(gid.0)?)?;
            }
            Event::SupportWithdrawn(node) => {
                out.array(2)?.str("support_withdrawn")?.u32(node.0)?;
            }
            Event::LeaderLost(groups) => {
                out.array(2)?.str("leader_lost")?.array(groups.len() as u64)?;
                groups.iter().try_for_each(|gid| out.u64(gid.0).map(drop))?;
            }
            Event::NetworkChanged(network) => {
                out.array(2)?.str("network")?.str(network.name())?;
            }
            Event::MemberTooFarBehind { gid, node, first } => {
                out.array(4)?
                    .str("member_too_far_behind")?
                    .u64(gid.0)?
                    .u32(node.0)?
                    .u64(first.0)?;
            }
        }
        Ok(())
    };
    write().expect(WRITES);
    bytes
}

/// Writes [`disk_room`, `enough` | `short` | `scarce` | `none`, free, total, reserve], sizes in bytes.
pub fn encode_disk(disk: &DiskReport) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let free_space = match disk.free_space {
        FreeSpace::Enough => "enough",
        FreeSpace::Short => "short",
        FreeSpace::Scarce => "scarce",
        FreeSpace::None => "none",
    };
    let mut write = || -> Written {
        out.array(5)?.str("disk_room")?.str(free_space)?;
        out.u64(disk.free)?.u64(disk.total)?.u64(disk.reserve)?;
        Ok(())
    };
    write().expect(WRITES);
    bytes
}

/// Writes a clock event: ["clock", kind, ms].
pub fn encode_clock(event: ClockEvent) -> Vec<u8> {
    let (what, ns) = match event {
        ClockEvent::Waits { wait_ns } => ("waits", wait_ns),
        ClockEvent::Starts { wait_ns } => ("starts", wait_ns),
        ClockEvent::Asks => ("asks", 0),
        ClockEvent::Settled => ("settled", 0),
        ClockEvent::Forward { by_ns } => ("forward", by_ns),
    };
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let mut write = || -> Written {
        out.array(3)?.str("clock")?.str(what)?.u64(ns / 1_000_000)?;
        Ok(())
    };
    write().expect(WRITES);
    bytes
}

/// Writes [`tables_left`]: a session has ended that may have left temporary tables.
pub fn encode_tables_left() -> Vec<u8> {
    let mut bytes = Vec::new();
    Encoder::new(&mut bytes).array(1).and_then(|out| out.str("tables_left")).expect(WRITES);
    bytes
}

/// Writes [`shards_allocated`]: this node has applied a new range of shards.
pub fn encode_shards_allocated() -> Vec<u8> {
    let mut bytes = Vec::new();
    Encoder::new(&mut bytes).array(1).and_then(|out| out.str("shards_allocated")).expect(WRITES);
    bytes
}

/// Reads [[relation, [column..] | null]..].
pub fn decode_spans(bytes: &[u8]) -> Result<Vec<RowSpan>, Error> {
    let mut input = Decoder::new(bytes);
    let mut read = || -> Read<Vec<RowSpan>> {
        let mut spans = Vec::new();
        for _ in 0..input.array()?.unwrap_or(0) {
            input.array()?;
            let relation = input.u64()?;
            spans.push(RowSpan { relation, key: read_maybe_key(&mut input)? });
        }
        Ok(spans)
    };
    read().map_err(|error| invalid("spans", &error))
}

/// Reads [[relation, [column..], value | null, seen | null]..].
pub fn decode_puts(bytes: &[u8]) -> Result<Vec<RowPut>, Error> {
    let mut input = Decoder::new(bytes);
    let mut read = || -> Read<Vec<RowPut>> {
        let mut puts = Vec::new();
        for _ in 0..input.array()?.unwrap_or(0) {
            input.array()?;
            let relation = input.u64()?;
            let key = read_key(&mut input)?;
            let value = if is_null(&mut input)? { None } else { Some(input.bytes()?.to_vec()) };
            let expected = if is_null(&mut input)? {
                Expected::Anything
            } else {
                Expected::Version(input.u64()?)
            };
            puts.push(RowPut { relation, key, value, expected });
        }
        Ok(puts)
    };
    read().map_err(|error| invalid("writes", &error))
}

/// Reads the writes of `decode_puts` for a restore, which has no use for their preconditions.
pub fn decode_restored_rows(bytes: &[u8]) -> Result<Vec<RestoredRow>, Error> {
    let row = |RowPut { relation, key, value, .. }| RestoredRow { relation, key, value };
    Ok(decode_puts(bytes)?.into_iter().map(row).collect())
}

fn is_null(input: &mut Decoder<'_>) -> Read<bool> {
    if input.datatype()? == minicbor::data::Type::Null {
        input.null()?;
        return Ok(true);
    }
    Ok(false)
}

fn read_maybe_key(input: &mut Decoder<'_>) -> Read<Option<Vec<u8>>> {
    if is_null(input)? { Ok(None) } else { read_key(input).map(Some) }
}

/// Key columns: numbers and words.
fn read_key(input: &mut Decoder<'_>) -> Read<Vec<u8>> {
    let mut columns = Vec::new();
    for _ in 0..input.array()?.unwrap_or(0) {
        columns.push(match input.datatype()? {
            minicbor::data::Type::String => Datum::text(input.str()?),
            _ => Datum::Int8(input.i64()?),
        });
    }
    let mut key = Vec::new();
    for column in &columns {
        codec::key::encode_column(column, &mut key);
    }
    Ok(key)
}

/// Writes [2, [SQLSTATE, message, hint]]: the answer to a session's event that has no handler.
pub fn encode_unanswered(error: &Error) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let mut write = || -> Written {
        out.array(2)?.u8(2)?.array(3)?.str(error.sqlstate.as_str())?;
        out.str(&error.message)?.str("").map(|_| ())
    };
    write().expect(WRITES);
    bytes
}
