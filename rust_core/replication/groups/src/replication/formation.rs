//! Formation: makes a data directory a node of a cluster, once and for good.
//!
//! A formation lists the founders, which are the first voters, and gives this node its id. It is
//! stored in a `node` slot of the log. A founder stores the first groups with it. Any other node
//! stores the list of nodes instead, and gets its replicas once their leaders have added it.
//!
//! ```text
//! formation  version u16 | cluster u64 | node u32 | count u32 of member   (little endian)
//! member     node u32 | name: u16 + UTF-8 | address: u16 + UTF-8
//! group      see `groups/stored.rs`
//! bootstrap  bytes of the control plane: what the members agreed on, for a member that missed it
//! promises   see `clock/promises`
//! bound      timestamp u64 | slack in ms u64       of the clock; one release wrote no slack
//! state      term u64 | vote u32 | commit u64 | lead u32 | lead_epoch u64      its state slot
//! ```

use std::path::Path;
use std::sync::Arc;

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{Clock, GroupId, LogIndex, Nanos, NodeId, ReplicaId, Set, Term, Timestamp};
use phantom_log::{Level, Log, Record, Stream};
use phantom_lsm::{Engine, EngineOptions};
use phantom_raft::{HardState, Members};
use phantom_vfs::Vfs;

use super::clock::Bound;
use super::error::{Error, Result};
use super::peers::Peers;

/// `node` slots of the log.
pub mod node_slot {
    /// The formation.
    pub const FORMATION: u64 = 1;
    /// How often the node has started, u32.
    pub const INCARNATION: u64 = 2;
    /// The clock's bound, u64, and how far ahead of the clock it was in ms, u64.
    pub const HLC_BOUND: u64 = 3;
    /// The bootstrap record: the message that founded the cluster.
    pub const BOOTSTRAP_RECORD: u64 = 4;
    /// The support promised to other nodes.
    pub const SUPPORT: u64 = 5;
    /// The features that members have announced.
    pub const FEATURES: u64 = 6;
    /// The list of nodes.
    pub const PEERS: u64 = 7;
    /// The last replica dropped of each group.
    pub const DROPPED: u64 = 8;
    /// The ceiling of garbage collection, u64.
    pub const CEILING: u64 = 9;
    /// The frontiers of all groups.
    pub const FRONTIERS: u64 = 10;
}

/// `state` slots of a group's stream.
pub mod group_slot {
    /// Term, vote, commit.
    pub const HARD_STATE: u16 = 0;
    /// The member list for which the replica was made.
    pub const CONFIGURATION: u16 = 1;
    /// Whether a snapshot is being installed.
    pub const INSTALLING: u16 = 2;
}

/// The release that wrote version 1 knew no promises and would vote in breach of them, so it must
/// not open newer directories.
const VERSION: u16 = 2;
/// The version of a directory with shard groups, whose rows older releases would not find.
const VERSION_SHARDED: u16 = 3;
/// The version of a directory whose nodes or groups may differ from the formation. Older releases would take
/// them from the formation.
const VERSION_MEMBERSHIP: u16 = 4;
/// The oldest readable version; opening the directory upgrades it.
const VERSION_MIN: u16 = 1;
/// The groups of a new cluster.
const FIRST_GROUPS: [GroupId; 2] = [GroupId::SYSTEM, GroupId::ROWS];
const MEMBERS_MAX: usize = 5;

/// A member of a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormedMember {
    /// Its number.
    pub node: NodeId,
    /// Its display name.
    pub name: String,
    /// Where its peers reach it.
    pub address: String,
}

/// The cluster's founding members, and this node's place among them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Formation {
    /// The cluster's id: a hash of its first node's random value and its founding members.
    pub cluster: u64,
    /// This node's id. It is not among `members` if the node has joined later.
    pub node: NodeId,
    /// All first members; one to five. All of them vote in all first groups.
    pub members: Vec<FormedMember>,
}

impl Formation {
    /// The cluster's number as frames carry it.
    pub fn frame_cluster(&self) -> u32 {
        ((self.cluster >> 32) ^ (self.cluster & 0xFFFF_FFFF)) as u32
    }

    fn check(&self) -> Result<()> {
        let nodes: Set<_> = self.members.iter().map(|member| member.node).collect();
        let bad = |what| Err(Error::BadFormation(what));
        if self.members.is_empty() || self.members.len() > MEMBERS_MAX {
            return bad("must have one to five members");
        }
        if nodes.len() != self.members.len() || nodes.contains(&NodeId::NONE) {
            return bad("must give each member a unique positive number");
        }
        let long = |text: &String| text.len() > usize::from(u16::MAX);
        if self.members.iter().any(|member| long(&member.name) || long(&member.address)) {
            return bad("must have names and addresses of at most 65535 bytes");
        }
        Ok(())
    }

    fn is_founder(&self) -> bool {
        self.members.iter().any(|member| member.node == self.node)
    }

    fn encode_as(&self, version: u16) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.extend_from_slice(&version.to_le_bytes());
        bytes.extend_from_slice(&self.cluster.to_le_bytes());
        bytes.extend_from_slice(&self.node.0.to_le_bytes());
        bytes.extend_from_slice(&(self.members.len() as u32).to_le_bytes());
        for member in &self.members {
            bytes.extend_from_slice(&member.node.0.to_le_bytes());
            for text in [&member.name, &member.address] {
                bytes.extend_from_slice(&(text.len() as u16).to_le_bytes());
                bytes.extend_from_slice(text.as_bytes());
            }
        }
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self> {
        let damaged = |what: &str| Error::Damaged(format!("the formation: {what}"));
        let cut = |error: Truncated| damaged(&error.to_string());
        let mut r = Reader::new(bytes);
        let version = r.u16().map_err(cut)?;
        if !(VERSION_MIN..=VERSION_MEMBERSHIP).contains(&version) {
            return Err(damaged(&format!("version {version}")));
        }
        let cluster = r.u64().map_err(cut)?;
        let node = NodeId(r.u32().map_err(cut)?);
        let count = r.u32().map_err(cut)?;
        let mut members = Vec::new();
        for _ in 0..count {
            let node = NodeId(r.u32().map_err(cut)?);
            let mut text = || -> Result<String> {
                let length = r.u16().map_err(cut)?;
                let bytes = r.take(usize::from(length)).map_err(cut)?;
                let text = std::str::from_utf8(bytes).map_err(|_| damaged("a name"))?;
                Ok(text.to_owned())
            };
            members.push(FormedMember { node, name: text()?, address: text()? });
        }
        let formation = Self { cluster, node, members };
        formation.check()?;
        Ok(formation)
    }

    /// The member list with which the first groups begin.
    pub(super) fn founders(&self) -> Members {
        let nodes: Vec<NodeId> = self.members.iter().map(|member| member.node).collect();
        Members::founding(&nodes, &[])
    }
}

/// The engine's name of a node's database: no two nodes share one.
fn database_name(formation: &Formation) -> [u8; 16] {
    let name = [formation.cluster.to_le_bytes(), u64::from(formation.node.0).to_le_bytes()];
    xxhash_rust::xxh3::xxh3_128(&name.concat()).to_le_bytes()
}

/// A clock that stands at zero, for work that needs no time.
pub(super) struct NoClock;

impl Clock for NoClock {
    fn wall_ns(&self) -> Nanos {
        0
    }
    fn monotonic_ns(&self) -> Nanos {
        0
    }
}

/// Durably makes a data directory part of a cluster. Repeating the same formation changes nothing;
/// another one is refused. `bootstrap_record` is stored as opaque bytes.
pub fn form(
    fs: &Arc<dyn Vfs>,
    dir: &Path,
    formation: &Formation,
    bootstrap_record: &[u8],
) -> Result<()> {
    form_with_peers(fs, dir, formation, bootstrap_record, None)
}

/// Like `form`, for a cluster whose nodes may differ from its founders.
pub fn form_with_peers(
    fs: &Arc<dyn Vfs>,
    dir: &Path,
    formation: &Formation,
    bootstrap_record: &[u8],
    peers: Option<&Peers>,
) -> Result<()> {
    formation.check()?;
    let is_listed = |peers: &Peers| peers.nodes.iter().any(|peer| peer.node == formation.node);
    if !peers.map_or_else(|| formation.is_founder(), is_listed) {
        return Err(Error::BadFormation("must include this node"));
    }

    // Repeating the same formation is harmless. A different one is refused.
    let options = EngineOptions::new(database_name(formation), Arc::new(NoClock));
    let engine = Engine::open(Arc::clone(fs), dir, options)?;
    let log = engine.log();
    if let Some(bytes) = log.node_state(node_slot::FORMATION) {
        let formed = Formation::decode(&bytes)?;
        let same = formed == *formation;
        return if same { Ok(()) } else { Err(Error::AlreadyFormed { cluster: formed.cluster }) };
    }
    let is_restored = engine.position(GroupId::ROWS.0) > 0;
    if is_restored && !fits_restored_groups(log, formation) {
        return Err(Error::BadFormation(
            "of a restored directory must have the nodes of its restore",
        ));
    }

    // Log the founding records, and sync them.
    let configuration = formation.founders().encode();
    let peers = peers.map(phantom_base::cbor::encode);
    let encoded = formation.encode_as(if peers.is_some() || is_restored {
        VERSION_MEMBERSHIP
    } else {
        VERSION
    });
    let mut records: Vec<Record<'_>> = FIRST_GROUPS
        .iter()
        .filter(|_| formation.is_founder() && !is_restored)
        .map(|gid| Record::State {
            stream: Stream(gid.0),
            slot: group_slot::CONFIGURATION,
            bytes: &configuration,
        })
        .collect();
    records.push(Record::Node { slot: node_slot::BOOTSTRAP_RECORD, bytes: bootstrap_record });
    records.extend(peers.as_deref().map(|bytes| Record::Node { slot: node_slot::PEERS, bytes }));
    // Last: a crash between the records leaves a directory that can be formed again.
    records.push(Record::Node { slot: node_slot::FORMATION, bytes: &encoded });
    let end = log.push(&records)?;
    log.commit(end, Level::Durable)?;
    Ok(())
}

/// Whether each restored group has this node as a member, and the first groups have the founders as voters.
fn fits_restored_groups(log: &Log, formation: &Formation) -> bool {
    for stream in log.streams() {
        let slot = log.state(stream, group_slot::CONFIGURATION);
        let Some(members) = slot.and_then(|bytes| Members::decode(&bytes).ok()) else {
            return false;
        };
        let is_first = FIRST_GROUPS.contains(&GroupId(stream.0));
        if members.on(formation.node).is_none()
            || (is_first && members.voters != formation.founders().voters)
        {
            return false;
        }
    }
    true
}

/// The formation of a log; `NotFormed` without one.
pub fn read_formation(log: &Log) -> Result<Formation> {
    let bytes = log.node_state(node_slot::FORMATION).ok_or(Error::NotFormed)?;
    Formation::decode(&bytes)
}

/// Upgrades a formation written by an older release, so that that release refuses the directory
/// from now on. It becomes durable with the next sync.
pub fn renew_formation(log: &Log, formation: &Formation) -> Result<()> {
    raise_version(log, formation, VERSION)
}

/// Raises the formation to the version of a directory with shard groups; it becomes durable with
/// the next records pushed.
pub fn mark_sharded(log: &Log, formation: &Formation) -> Result<()> {
    raise_version(log, formation, VERSION_SHARDED)
}

/// Raises the formation to the version of a directory whose nodes or groups change; it becomes
/// durable with the next records pushed.
pub fn mark_membership(log: &Log, formation: &Formation) -> Result<()> {
    raise_version(log, formation, VERSION_MEMBERSHIP)
}

fn raise_version(log: &Log, formation: &Formation, version: u16) -> Result<()> {
    let stored = log.node_state(node_slot::FORMATION);
    if stored.is_some_and(|bytes| {
        Reader::new(&bytes).u16().is_ok_and(|stored_version| stored_version < version)
    }) {
        let bytes = formation.encode_as(version);
        log.push(&[Record::Node { slot: node_slot::FORMATION, bytes: &bytes }])?;
    }
    Ok(())
}

/// Encodes the clock's bound.
pub fn encode_bound(bound: Bound) -> [u8; 16] {
    let numbers = u128::from(bound.slack_ms) << 64 | u128::from(bound.at.0);
    numbers.to_le_bytes()
}

fn decode_bound(bytes: &[u8]) -> std::result::Result<Bound, Truncated> {
    let mut r = Reader::new(bytes);
    let at = Timestamp(r.u64()?);
    let slack_ms = if r.is_empty() { Bound::SLACK_MS } else { r.u64()? };
    Ok(Bound { at, slack_ms })
}

/// Reads the clock's stored bound; `None` if the node has never issued a timestamp.
pub fn read_bound(log: &Log) -> Result<Option<Bound>> {
    let bound = log.node_state(node_slot::HLC_BOUND).map(|bytes| decode_bound(&bytes));
    bound.transpose().map_err(|_| Error::Damaged("invalid clock bound".into()))
}

pub fn encode_hard_state(state: &HardState) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(32);
    bytes.extend_from_slice(&state.term.0.to_le_bytes());
    bytes.extend_from_slice(&state.vote.0.to_le_bytes());
    bytes.extend_from_slice(&state.commit.0.to_le_bytes());
    bytes.extend_from_slice(&state.lead.0.to_le_bytes());
    bytes.extend_from_slice(&state.lead_epoch.to_le_bytes());
    bytes
}

pub fn decode_hard_state(bytes: &[u8]) -> std::result::Result<HardState, Truncated> {
    let mut r = Reader::new(bytes);
    Ok(HardState {
        term: Term(r.u64()?),
        vote: ReplicaId(r.u32()?),
        commit: LogIndex(r.u64()?),
        lead: ReplicaId(r.u32()?),
        lead_epoch: r.u64()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn formation() -> Formation {
        let member = |n: u32| FormedMember {
            node: NodeId(n),
            name: format!("node-{n}"),
            address: format!("10.0.0.{n}:7000"),
        };
        Formation { cluster: 77, node: NodeId(2), members: (1..=3).map(member).collect() }
    }

    #[test]
    fn a_formation_round_trips_and_a_truncated_one_is_damaged() {
        let bytes = formation().encode_as(VERSION);
        assert_eq!(Formation::decode(&bytes), Ok(formation()));
        for cut in 0..bytes.len() {
            let error = Formation::decode(&bytes[..cut]).unwrap_err();
            assert!(matches!(error, Error::Damaged(_)), "{error}");
        }
    }

    #[test]
    fn the_previous_version_is_read_and_a_newer_one_is_refused() {
        for (version, is_read) in [(0, false), (1, true), (2, true), (4, true), (5_u16, false)] {
            let mut bytes = formation().encode_as(VERSION);
            bytes[..2].copy_from_slice(&version.to_le_bytes());
            assert_eq!(Formation::decode(&bytes).is_ok(), is_read, "version {version}");
        }
    }

    #[test]
    fn only_shards_and_membership_raise_the_version_and_a_restart_keeps_it() {
        let fs: Arc<dyn Vfs> = Arc::new(phantom_vfs::SimFs::new(1));
        let dir = Path::new("/db");
        form(&fs, dir, &formation(), b"").unwrap();
        let options = EngineOptions::new(database_name(&formation()), Arc::new(NoClock));
        let engine = Engine::open(fs, dir, options).unwrap();
        let version_after_start = || {
            renew_formation(engine.log(), &formation()).unwrap();
            assert_eq!(read_formation(engine.log()), Ok(formation()));
            engine.log().node_state(node_slot::FORMATION).unwrap()[0]
        };
        assert_eq!(version_after_start(), 2);
        mark_sharded(engine.log(), &formation()).unwrap();
        assert_eq!(version_after_start(), 3);
        mark_membership(engine.log(), &formation()).unwrap();
        mark_sharded(engine.log(), &formation()).unwrap();
        assert_eq!(version_after_start(), 4);
    }

    #[test]
    fn an_invalid_formation_is_refused() {
        let stranger = Formation { node: NodeId(9), ..formation() };
        let nobody = Formation { members: Vec::new(), ..formation() };
        let mut twice = formation();
        twice.members[0].node = NodeId(2);
        let fs: Arc<dyn Vfs> = Arc::new(phantom_vfs::SimFs::new(1));
        for bad in [stranger, nobody, twice] {
            assert!(matches!(form(&fs, Path::new("/db"), &bad, b""), Err(Error::BadFormation(_))));
        }
    }

    #[test]
    fn a_hard_state_round_trips() {
        let state = HardState {
            term: Term(5),
            vote: ReplicaId(2),
            commit: LogIndex(9),
            lead: ReplicaId(3),
            lead_epoch: 0,
        };
        assert_eq!(decode_hard_state(&encode_hard_state(&state)), Ok(state));
        let bound = Bound { at: Timestamp(5 << 16 | 7), slack_ms: 4_000 };
        assert_eq!(decode_bound(&encode_bound(bound)), Ok(bound));
        let without_slack = Bound { slack_ms: Bound::SLACK_MS, ..bound };
        assert_eq!(decode_bound(&bound.at.0.to_le_bytes()), Ok(without_slack));
    }
}
