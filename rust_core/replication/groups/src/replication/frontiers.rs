//! Frontiers: the timestamps up to which this node's replicas hold every commit.
//!
//! An idle group and a lagging replica look alike, so the logs alone prove no consistent cut across
//! groups. Each leader therefore announces a timestamp and an index: all commits up to the timestamp
//! are in the entries up to the index, and later commits lie above it. A replica that has applied that
//! index logs the timestamp. Recovery from survivors cuts at the least frontier (`survivor`).
//!
//! The frontiers of groups on other nodes are kept too, because a cut may combine several survivors,
//! and each must still have its versions at that cut.
//!
//! ```text
//! node slot 10   count x (group u32 | frontier u64 | is of the local replica u8)
//! ```

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{GroupId, LogIndex, Map, Timestamp};
use phantom_log::{Log, Record};

use super::Replication;
use super::error::{Error, Result};
use super::formation::node_slot;

/// A frontier that has stood still for a day no longer holds garbage collection back.
const HELD_MS: u64 = 24 * 60 * 60 * 1_000;

#[derive(Clone, Copy)]
struct Frontier {
    at: Timestamp,
    /// Whether the local replica has reached it. Otherwise this node had no readable replica.
    is_local: bool,
}

/// The newest frontier of each group.
#[derive(Default)]
pub(super) struct Frontiers {
    by_group: Map<GroupId, Frontier>,
    /// The oldest announcement that each local replica has not reached yet.
    awaited: Map<GroupId, (LogIndex, Timestamp)>,
    has_changed: bool,
}

impl Frontiers {
    pub fn read(log: &Log) -> Result<Self> {
        let stored = log.node_state(node_slot::FRONTIERS).map(|bytes| decode(&bytes)).transpose();
        let by_group = stored.map_err(|_| Error::Damaged("invalid frontiers".into()))?;
        Ok(Self { by_group: by_group.unwrap_or_default(), ..Self::default() })
    }

    /// The frontier of the local replica of a group; `MIN` if it has none.
    pub fn local(&self, gid: GroupId) -> Timestamp {
        self.by_group
            .get(&gid)
            .filter(|frontier| frontier.is_local)
            .map_or(Timestamp::MIN, |frontier| frontier.at)
    }

    /// Notes that the local replica is gone. Returns whether it had a frontier.
    pub fn forget_replica(&mut self, gid: GroupId) -> bool {
        self.awaited.remove(&gid);
        let was_local = self
            .by_group
            .get_mut(&gid)
            .is_some_and(|frontier| std::mem::take(&mut frontier.is_local));
        self.has_changed |= was_local;
        was_local
    }

    fn advance(&mut self, gid: GroupId, new: Frontier) {
        if self.by_group.get(&gid).is_none_or(|old| old.at < new.at) {
            self.by_group.insert(gid, new);
            self.has_changed = true;
        }
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.by_group.len() * 13);
        for (gid, frontier) in &self.by_group {
            bytes.extend_from_slice(&(gid.0 as u32).to_le_bytes());
            bytes.extend_from_slice(&frontier.at.0.to_le_bytes());
            bytes.push(frontier.is_local.into());
        }
        bytes
    }
}

fn decode(bytes: &[u8]) -> std::result::Result<Map<GroupId, Frontier>, Truncated> {
    let (mut r, mut by_group) = (Reader::new(bytes), Map::new());
    while !r.is_empty() {
        let (gid, at, [is_local]) = (GroupId(r.u32()?.into()), Timestamp(r.u64()?), r.array()?);
        by_group.insert(gid, Frontier { at, is_local: is_local == 1 });
    }
    Ok(by_group)
}

impl Replication {
    /// Takes a leader's announcement that the entries up to `index` hold all commits up to `at`.
    pub fn note_frontier(&mut self, gid: GroupId, index: LogIndex, at: Timestamp) {
        let is_local = self.is_readable(gid);
        if is_local && self.applied_index(gid) < index {
            // A newer announcement would keep a replica that always lags from ever having a frontier.
            self.frontiers.awaited.entry(gid).or_insert((index, at));
        } else {
            self.frontiers.advance(gid, Frontier { at, is_local });
        }
    }

    /// Logs the frontiers, if they have changed. The applied entries precede that record in the log.
    pub fn log_frontiers(&mut self) {
        for (gid, (index, at)) in std::mem::take(&mut self.frontiers.awaited) {
            self.note_frontier(gid, index, at);
        }
        if std::mem::take(&mut self.frontiers.has_changed) {
            let bytes = self.frontiers.encode();
            // A log that rejects the record ends the node at the next poll.
            let _ = self.log.push(&[Record::Node { slot: node_slot::FRONTIERS, bytes: &bytes }]);
        }
    }

    /// The oldest timestamp at which a recovery may cut; `MAX` if there is none.
    pub fn least_frontier(&self) -> Timestamp {
        let now_ms = self.hlc().ms();
        let frontiers = self.frontiers.by_group.values().map(|frontier| frontier.at);
        // A single node announces no frontiers. Without the check of the links, those from before the cluster
        // shrank would still count.
        let recent = frontiers.filter(|at| !self.links.is_empty() && now_ms < at.ms() + HELD_MS);
        recent.min().unwrap_or(Timestamp::MAX)
    }
}
