//! Replication's commands, which may be refused, and its queries.

use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, Nanos, NodeId, Term, Timestamp, mutant};
use phantom_lsm::Engine;
use phantom_raft::{Elections, Network, Token};

use super::error::{Refused, Result};
use super::formation::node_slot;
use super::{Barriers, Effects, Formation, Replication};
use crate::entry::NewEntry;

impl Replication {
    /// Proposes an entry in a group that this node leads; returns its index.
    pub fn propose(
        &mut self,
        gid: GroupId,
        entry: NewEntry,
        token: Token,
    ) -> std::result::Result<LogIndex, Refused> {
        self.refuse_while_starting()?;
        let now = self.clock.monotonic_ns();
        // A leader with a full disk and a transfer target must drain its proposals.
        let index = if entry.is_removal && !(self.disk().is_short() && self.is_leaving(gid)) {
            self.machine.propose_removal(now, gid, entry.bytes, token)?
        } else {
            self.machine.propose(now, gid, entry.bytes, token)?
        };
        self.lazy.proposed(gid, index, entry.is_lazy.then(|| self.machine.term(gid)));
        Ok(index)
    }

    /// Begins an election in each group, and returns one result per group.
    pub fn campaign(
        &mut self,
        gids: &[GroupId],
        prevote: bool,
    ) -> Vec<std::result::Result<(), Refused>> {
        let now = self.clock.monotonic_ns();
        let begin = |gid: &GroupId| {
            self.refuse_while_starting()?;
            Ok(self.machine.campaign(now, *gid, prevote)?)
        };
        gids.iter().map(begin).collect()
    }

    /// Starts elections that the control plane, being unresponsive, has not started.
    pub fn campaign_alone(&mut self, gids: &[GroupId]) {
        let now = self.clock.monotonic_ns();
        if self.node_clock.is_settled() {
            for gid in gids {
                // Refused if a leader was elected meanwhile.
                let _ = self.machine.campaign_alone(now, *gid);
            }
        }
    }

    /// How many campaigns were begun here, and why.
    pub fn elections(&self) -> Elections {
        self.machine.elections()
    }

    /// How often this node has withdrawn its support from another.
    pub fn withdrawals(&self) -> u64 {
        self.machine.withdrawals()
    }

    /// Gives leadership of a group up.
    pub fn step_down(&mut self, gid: GroupId) -> std::result::Result<(), Refused> {
        self.refuse_while_starting()?;
        Ok(self.machine.step_down(self.clock.monotonic_ns(), gid)?)
    }

    /// Transfers a group's leadership as soon as a member has caught up, refusing proposals
    /// meanwhile. If none catches up within an election timeout, this node keeps leading and the
    /// caller may retry.
    pub fn leave(&mut self, gid: GroupId) -> std::result::Result<(), Refused> {
        self.leave_to(gid, NodeId::NONE)
    }

    /// Like `leave`, with a given transfer target; `NONE` means any.
    pub fn leave_to(
        &mut self,
        gid: GroupId,
        transfer_target: NodeId,
    ) -> std::result::Result<(), Refused> {
        self.refuse_while_starting()?;
        self.hurry(gid);
        Ok(self.machine.leave_to(self.clock.monotonic_ns(), gid, transfer_target)?)
    }

    /// Whether this node leads a group, and another member could take over.
    pub fn has_transfer_target(&mut self, gid: GroupId) -> bool {
        self.machine.has_transfer_target(self.clock.monotonic_ns(), gid)
    }

    /// Whether this node has begun to transfer a group's leadership, and still leads it.
    pub fn is_transferring(&self, gid: GroupId) -> bool {
        self.machine.is_transferring(gid)
    }

    /// A fresh timestamp, if this node's lease of the group covers it: no later leader exists at
    /// that time.
    pub fn leased_timestamp(&mut self, gid: GroupId) -> Option<Timestamp> {
        if self.links.is_empty() {
            // A single node has no rival, however slow its disk or its election is.
            return Some(self.hlc());
        }
        if self.leader(gid) != self.node() || !self.node_clock.is_settled() {
            return None;
        }
        let now = self.clock.monotonic_ns();
        let timestamp = self.node_clock.tick(&*self.clock)?;
        self.machine.set_time(timestamp, self.node_clock.uncertainty_ms(now));
        (self.machine.lease(now, gid, timestamp).is_some() || mutant!("primary_without_a_lease"))
            .then_some(timestamp)
    }

    /// Bytes of all entries that are applied here, and the newest commit among them.
    #[inline]
    pub fn position(&self) -> (u64, Timestamp) {
        let newest = self.marks.values().map(|mark| mark.newest).max();
        (self.marks.values().map(|mark| mark.bytes).sum(), newest.unwrap_or_default())
    }

    pub(super) fn refuse_while_starting(&self) -> std::result::Result<(), Refused> {
        if self.node_clock.is_settled() { Ok(()) } else { Err(Refused::Starting) }
    }

    /// Issues a timestamp above all that this node has issued or seen; `None` until the clock's
    /// bound is durable.
    #[inline]
    pub fn tick_hlc(&mut self) -> Option<Timestamp> {
        self.node_clock.tick(&*self.clock)
    }

    /// The current time, at or above all timestamps that this node has seen. It is not issued to anything.
    #[inline]
    pub fn clock_now(&mut self) -> Timestamp {
        self.node_clock.now(&*self.clock)
    }

    /// The agreed wall time in Unix milliseconds, given the cluster's time.
    #[inline]
    pub fn wall_ms(&self, cluster_time: Timestamp) -> u64 {
        self.node_clock.wall_ms(cluster_time, &*self.clock)
    }

    /// Merges a timestamp into the clock; false if it is too far ahead.
    #[inline]
    pub fn observe(&mut self, timestamp: Timestamp) -> bool {
        self.node_clock.merge(timestamp, &*self.clock).is_ok()
    }

    /// Whether the clock has passed all timestamps that this node issued before its restart.
    #[inline]
    pub fn is_settled(&self) -> bool {
        self.node_clock.is_settled()
    }

    /// Whether the cluster has shards, on this node or on others.
    #[inline]
    pub fn has_shards(&self) -> bool {
        // Groups 1 and 2 are not shards.
        self.marks.len() > 2 || self.routes.shards().next().is_some()
    }

    /// The last index that this node has applied of a group.
    #[inline]
    pub fn applied_index(&self, gid: GroupId) -> LogIndex {
        self.marks.get(&gid).map_or(LogIndex(0), |mark| mark.index)
    }

    /// Monotonic time.
    #[inline]
    pub fn now(&self) -> Nanos {
        self.clock.monotonic_ns()
    }

    /// The newest timestamp that this node has issued or seen.
    #[inline]
    pub fn hlc(&self) -> Timestamp {
        self.node_clock.last()
    }

    /// How far other nodes' clocks may be ahead of this node's, in milliseconds.
    pub fn uncertainty_ms(&self) -> u64 {
        self.node_clock.uncertainty_ms(self.clock.monotonic_ns())
    }

    /// The group's leader as known here, possibly this node; `NONE` if unknown.
    #[inline]
    pub fn leader(&self, gid: GroupId) -> NodeId {
        self.machine.leader(gid)
    }

    /// The term of a group, as far as this node knows.
    #[inline]
    pub fn term(&self, gid: GroupId) -> Term {
        self.machine.term(gid)
    }

    /// Describes each broken invariant; empty if all hold.
    pub fn check(&self) -> Vec<String> {
        let mut broken = self.machine.check();
        for gid in self.marks.keys() {
            let first = self.log.bounds(phantom_log::Stream(gid.0)).first;
            let flushed = self.engine.flushed_position(gid.0);
            if first > flushed + 1 {
                broken.push(format!("{gid}: released up to {first}, tables hold {flushed}"));
            }
        }
        broken
    }

    /// The formation stored in this directory.
    pub fn formation(&self) -> &Formation {
        &self.formation
    }

    /// The bootstrap record, as the control plane supplied it; empty if there is none.
    pub fn bootstrap_record(&self) -> Vec<u8> {
        self.log
            .node_state(node_slot::BOOTSTRAP_RECORD)
            .map_or_else(Vec::new, |bytes| bytes.to_vec())
    }

    /// Bytes of entries that this start had to apply, since tables did not hold them.
    pub fn replayed_bytes(&self) -> u64 {
        self.replayed_bytes
    }

    /// The network profile in use: the slowest that any member was started with.
    pub fn network(&self) -> Network {
        self.machine.network()
    }

    /// How many barriers were asked for.
    pub fn barriers(&self) -> Barriers {
        self.barriers
    }

    /// This node.
    #[inline]
    pub fn node(&self) -> NodeId {
        self.formation.node
    }

    /// How often this node has started; part of every handshake.
    #[inline]
    pub fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// The engine, for reads. Only the apply worker writes.
    #[inline]
    pub fn engine(&self) -> &Arc<Engine> {
        &self.engine
    }

    /// Steps down in all groups, ends all pending requests and refuses new ones. The last messages
    /// to followers are in `Effects::out`.
    pub fn stop(&mut self) -> Result<Effects> {
        self.machine.stop(self.clock.monotonic_ns());
        self.poll(0)
    }

    /// Syncs all state and stops the workers; the runtime may be closed afterwards.
    pub fn close(mut self) -> Result<()> {
        self.log_final_bounds()?;
        Ok(self.engine.sync()?)
    }
}

impl Drop for Replication {
    /// Stops the services. Unsynced state is left to recovery at the next start.
    fn drop(&mut self) {
        self.applier.close();
        self.snapshots.worker.close();
        self.engine_worker.close();
        self.log.close();
    }
}
