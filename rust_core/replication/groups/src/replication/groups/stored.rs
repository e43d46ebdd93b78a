//! Where a replica's state is stored, and how it is restored at startup.
//!
//! ```text
//! stream slot 1   the member list for which the replica was made
//! stream slot 2   1 while a snapshot is being installed, else 0 or absent
//! node slot 8     count x (group u64 | replica u32)     the last replica dropped of each group
//! APPLIED         group u64 big endian          -> the mark (`workers/apply.rs`)
//!                 group u64 big endian | 1      -> the newest member list that was applied
//!                 group u64 big endian | 2      -> the floor, u64
//! ```

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{GroupId, LogIndex, Map, Nanos, NodeId, ReplicaId, Timestamp};
use phantom_log::{Log, Stream};
use phantom_lsm::{Engine, KeySpan, Keyspace};
use phantom_mvcc::key::set_of_group;
use phantom_raft::{HardState, Machine, Members, Restored};

use super::skips_full_members;
use crate::replication::error::{Error, Result};
use crate::replication::formation::{decode_hard_state, group_slot, node_slot};
use crate::replication::log_view::LogView;
use crate::replication::workers::apply::{self, Mark};

/// The last replica that this node has dropped of each group.
pub type Dropped = Map<GroupId, ReplicaId>;

pub fn members_key(gid: GroupId) -> Vec<u8> {
    [&gid.0.to_be_bytes()[..], &[1]].concat()
}

pub fn floor_key(gid: GroupId) -> Vec<u8> {
    [&gid.0.to_be_bytes()[..], &[2]].concat()
}

/// The key in `Keyspace::APPLIED` that says that all pieces of a group are deleted. A start then reads none of their
/// files, so damage in those does not matter.
pub fn no_pieces_key(gid: GroupId) -> Vec<u8> {
    [&gid.0.to_be_bytes()[..], &[3]].concat()
}

/// The keys of a group's records in a plain keyspace.
pub fn records_span(gid: GroupId) -> KeySpan {
    (gid.0.to_be_bytes().to_vec(), (gid.0 + 1).to_be_bytes().to_vec())
}

/// Everything that a group's entries write: its set's versions, and its records of intents, of
/// commits across groups and of pieces.
pub fn spans(gid: GroupId) -> [(Keyspace, KeySpan); 4] {
    let set = set_of_group(gid);
    let rows = (set.to_be_bytes().to_vec(), (set + 1).to_be_bytes().to_vec());
    [
        (Keyspace::TRANSACTIONS, records_span(gid)),
        (Keyspace::PREPARED, records_span(gid)),
        (Keyspace::PIECES, records_span(gid)),
        (Keyspace::DATA, rows),
    ]
}

pub fn encode_dropped(dropped: &Dropped) -> Vec<u8> {
    let one = |(gid, replica): (&GroupId, &ReplicaId)| {
        [gid.0.to_le_bytes().as_slice(), &replica.0.to_le_bytes()].concat()
    };
    dropped.iter().flat_map(one).collect()
}

fn decode_dropped(bytes: &[u8]) -> std::result::Result<Dropped, Truncated> {
    let (mut r, mut dropped) = (Reader::new(bytes), Dropped::new());
    while !r.is_empty() {
        dropped.insert(GroupId(r.u64()?), ReplicaId(r.u32()?));
    }
    Ok(dropped)
}

pub fn read_dropped(log: &Log) -> Result<Dropped> {
    let dropped = log.node_state(node_slot::DROPPED).map(|bytes| decode_dropped(&bytes));
    let dropped = dropped
        .transpose()
        .map_err(|_| Error::Damaged("invalid list of dropped replicas".into()))?;
    Ok(dropped.unwrap_or_default())
}

/// The replicas that a start has found.
#[derive(Default)]
pub struct StoredReplicas {
    /// The applied marks of the readable replicas.
    pub marks: Map<GroupId, Mark>,
    /// Their floors: the oldest timestamps at which they may be read.
    pub floors: Map<GroupId, Timestamp>,
    pub dropped: Dropped,
    /// The groups whose dropped replicas are not purged yet.
    pub unpurged: Vec<GroupId>,
    /// Bytes of entries that tables do not hold, and that are applied again.
    pub replayed_bytes: u64,
}

/// Adds every replica in the log to the machine.
pub fn restore(
    machine: &mut Machine,
    engine: &Engine,
    node: NodeId,
    now: Nanos,
) -> Result<StoredReplicas> {
    let log = engine.log();
    let mut replicas = StoredReplicas { dropped: read_dropped(log)?, ..StoredReplicas::default() };
    let view = LogView::new(log);
    for stream in log.streams() {
        let mut restored = read_slots(log, stream, node)?;
        let gid = restored.gid;
        if replicas.dropped.get(&gid).is_some_and(|last| *last >= restored.me.replica) {
            replicas.unpurged.push(gid);
            continue;
        }
        if let Some(applied) = read_members(engine, gid)? {
            restored.members =
                std::cmp::max_by_key(restored.members, applied, |members| members.index);
        }
        if !restored.is_installing {
            let mark = read_mark(engine, gid)?;
            restored.applied = mark.index;
            replicas.replayed_bytes += log.entry_bytes(stream, mark.index.next().0);
            replicas.marks.insert(gid, mark);
            replicas.floors.insert(gid, read_floor(engine, gid)?);
        }
        machine.add_group(now, restored, &view);
    }
    view.finish()?;
    Ok(replicas)
}

/// A replica as its stream describes it, applied up to its last released entry.
pub fn read_slots(log: &Log, stream: Stream, node: NodeId) -> Result<Restored> {
    let gid = GroupId(stream.0);
    let damaged = |what: &str| Error::Damaged(format!("{what} of stream {}", stream.0));
    let slot = log.state(stream, group_slot::CONFIGURATION);
    let bytes = slot.ok_or_else(|| damaged("no configuration"))?;
    let members = Members::decode(&bytes).map_err(|_| damaged("invalid configuration"))?;
    let me = members.on(node);
    let me = me.ok_or_else(|| Error::Damaged(format!("{gid} has no replica on {node}")))?;
    let hard = match log.state(stream, group_slot::HARD_STATE) {
        Some(bytes) => decode_hard_state(&bytes).map_err(|_| damaged("invalid state"))?,
        None => HardState { term: members.first_term(), ..HardState::default() },
    };
    let is_installing = log.state(stream, group_slot::INSTALLING).is_some_and(|flag| *flag == [1]);
    let applied = LogIndex(log.bounds(stream).first - 1);
    Ok(Restored {
        gid,
        me,
        members,
        hard,
        applied,
        skips_full_members: skips_full_members(gid),
        is_installing,
    })
}

pub fn read_mark(engine: &Engine, gid: GroupId) -> Result<Mark> {
    let mark = apply::read_mark(engine, None, gid, LogIndex(engine.position(gid.0)))?;
    let bounds = engine.log().bounds(Stream(gid.0));
    if bounds.first > mark.index.0 + 1 || bounds.last < mark.index.0 {
        let (first, last, at) = (bounds.first, bounds.last, mark.index);
        return Err(Error::Damaged(format!(
            "{gid}: tables hold entries up to {at}, the log {first} to {last}"
        )));
    }
    Ok(mark)
}

fn read_members(engine: &Engine, gid: GroupId) -> Result<Option<Members>> {
    let stored = engine.get(None, Keyspace::APPLIED, &members_key(gid))?;
    let members = stored.map(|bytes| Members::decode(&bytes)).transpose();
    members.map_err(|error| Error::Damaged(format!("{gid}: {error}")))
}

pub fn read_floor(engine: &Engine, gid: GroupId) -> Result<Timestamp> {
    let stored = engine.get(None, Keyspace::APPLIED, &floor_key(gid))?;
    let floor = stored.map(|bytes| Reader::new(&bytes).u64()).transpose();
    let floor = floor.map_err(|_| Error::Damaged(format!("invalid floor of {gid}")))?;
    Ok(floor.map_or(Timestamp::MIN, Timestamp))
}
