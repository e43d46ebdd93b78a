//! The node's input between turns: peer links and bytes, and the control plane's commands and queries.
//!
//! Each method either queues work for the next turn or reads state. After queuing work the caller
//! must `poll` soon.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Nanos, NodeId};
use phantom_catalog::ClearedIndexes;
use phantom_gateway::{Owner, Start};
use phantom_groups::frame::{BadFrame, Section};
use phantom_groups::link::STREAM_CONTROL;
use phantom_groups::{Formation, Peers, Replication};
use phantom_leader::answers;
use phantom_leader::work::Work;
use phantom_memory::Account;
use phantom_session::SessionId;

use super::NodeCore;
use super::barriers::BarrierPurpose;
use crate::control;
use crate::front::Inbound;

impl NodeCore {
    // Peers.

    /// Reports a new link to a peer, whose release supports `features`.
    ///
    /// # Errors
    /// For a peer that is no member.
    pub fn connected(
        &mut self,
        peer: NodeId,
        incarnation: u32,
        features: u64,
    ) -> Result<(), BadFrame> {
        self.announcements.on_link(peer);
        self.relay.on_link(peer);
        self.threads.outdate_view();
        self.replication.connected(peer, incarnation, features)
    }

    /// The link to a peer is down.
    pub fn disconnected(&mut self, peer: NodeId) {
        self.replication.disconnected(peer);
        self.parts.forget(peer);
        self.leaders.gateway_gone(&mut self.replication, peer);
        self.threads.peer_gone(peer);
        let now = self.clock.monotonic_ns();
        self.front().receive(now, Inbound::PeerGone(peer));
    }

    /// Adopts a newer list of nodes, and returns the peers whose links the caller must close.
    pub fn set_peers(&mut self, peers: Peers) -> Vec<NodeId> {
        let mut gone: Vec<_> = self.replication.nodes().collect();
        // If the log rejects the record, the next poll fails and ends the node.
        let _ = self.replication.set_peers(peers);
        self.threads.outdate_view();
        gone.retain(|peer| self.replication.nodes().all(|node| node != *peer));
        gone
    }

    /// Takes bytes of a peer; returns how many.
    ///
    /// # Errors
    /// Fails on a bad frame, and the link is closed.
    pub fn feed(&mut self, peer: NodeId, stream: u8, bytes: &[u8]) -> Result<usize, BadFrame> {
        let fed = self.replication.feed(peer, stream, bytes);
        if fed.is_err() {
            self.disconnected(peer);
        }
        fed
    }

    /// Bytes for a peer.
    pub fn take_out(&mut self, peer: NodeId, stream: u8, limit: usize) -> Option<Vec<u8>> {
        self.replication.take_out(peer, stream, limit)
    }

    /// Sends a message of the control plane; lost if the peer is away.
    pub fn send_control(&mut self, peer: NodeId, message: Vec<u8>) {
        // The control plane retries by itself; a full queue means that the peer is not reading.
        let _ = self.replication.send(peer, STREAM_CONTROL, Section::Control, message);
    }

    // Groups.

    /// The replication layer, for commands and queries.
    pub fn replication(&mut self) -> &mut Replication {
        &mut self.replication
    }

    /// The workers, and the waker of this thread's mailboxes.
    pub fn runtime(&self) -> &phantom_runtime::Runtime {
        &self.runtime
    }

    /// The formation stored in this directory.
    pub fn formation(&self) -> &Formation {
        self.replication.formation()
    }

    /// Identity as CBOR.
    pub fn identity(&self) -> Vec<u8> {
        control::encode_identity(&self.replication)
    }

    /// The placement as CBOR: the sets, their groups and the groups' replicas.
    pub fn placement(&self) -> Vec<u8> {
        self.catalog.encode_placement()
    }

    /// The distributed and reference tables of all databases, as CBOR.
    pub fn distributed_tables(&self) -> Vec<u8> {
        self.catalog.encode_distributed()
    }

    /// The writes to tables since their last ANALYZE, as CBOR.
    pub fn churn(&self, all: bool) -> Vec<u8> {
        self.catalog.encode_churn(all)
    }

    /// The estimated size of each shard of each distributed table, as CBOR.
    pub fn shard_sizes(&self) -> Vec<u8> {
        self.catalog.encode_shard_sizes()
    }

    /// Lets queries read these indexes of earlier releases, or all if there is no list.
    pub fn clear_indexes(&self, oids: Option<Vec<u32>>) {
        let listed = |oids: Vec<u32>| ClearedIndexes::Only(Arc::new(oids.into_iter().collect()));
        self.catalog.clear_indexes(oids.map_or(ClearedIndexes::All, listed));
    }

    /// The memory account of all statements on this node.
    pub fn memory(&self) -> &Arc<Account> {
        &self.memory
    }

    /// The counts of work of the groups that this node leads.
    pub fn leader_loads(&self) -> Vec<u8> {
        self.leaders.loads()
    }

    /// The age of the oldest pending disk call; 0 if there is none.
    pub fn disk_waits_ns(&self) -> Nanos {
        self.disk.pending.oldest()
    }

    // Rows of system tables, for the control plane.

    /// Reads rows at a group's leader; the result arrives in `Effects::rows`.
    ///
    /// # Errors
    /// `22023` for spans that do not decode.
    pub fn read_rows(&mut self, token: u64, group: GroupId, spans: &[u8]) -> Result<(), Error> {
        let work = Work::ReadRows(control::decode_spans(spans)?);
        self.submit_work(token, group, work);
        Ok(())
    }

    /// Writes rows in one entry; the result arrives in `Effects::rows`.
    ///
    /// # Errors
    /// `22023` for writes that do not decode.
    pub fn write_rows(&mut self, token: u64, group: GroupId, puts: &[u8]) -> Result<(), Error> {
        let work = Work::WriteRows(control::decode_puts(puts)?);
        self.submit_work(token, group, work);
        Ok(())
    }

    pub(super) fn submit_work(&mut self, token: u64, group: GroupId, work: Work) {
        let catalog_version = self.catalog.snapshot().version();
        let start = Start { catalog_version, ..Start::new(Owner::Control(token), group, work) };
        let now = self.clock.monotonic_ns();
        self.front().send(now, phantom_gateway::Input::Start(start));
    }

    /// Requests a read barrier in a group; the result arrives in `Effects::rows`.
    pub fn barrier(&mut self, group: GroupId, token: u64) {
        let now = self.clock.monotonic_ns();
        self.ask_barrier(group, now, BarrierPurpose::Control(token));
    }

    /// Runs a statement as the first role, in an internal session; the result arrives in
    /// `Effects::rows`.
    pub fn run(&mut self, token: u64, text: &str) {
        let (now, mut front) = (self.clock.monotonic_ns(), self.front());
        let (sessions, mut services) = front.split(now);
        sessions.run_internal(&mut services, token, text);
    }

    /// The temporary schemas as CBOR: each one's name, its owner, and whether the owner is alive.
    pub fn temporary_schemas(&self) -> Vec<u8> {
        self.front.sessions.temporary.list()
    }

    /// This node's share of `pg_stat_statements` as CBOR. With `resets`, it is emptied first.
    pub fn statement_statistics(&self, resets: bool) -> Vec<u8> {
        self.directory.statement_statistics(resets)
    }

    /// The login data of a role for a client at address `from`, as CBOR (`Sessions::role`).
    pub fn role(&mut self, name: &str, from: &str) -> Vec<u8> {
        let (now, mut front) = (self.clock.monotonic_ns(), self.front());
        let (sessions, services) = front.split(now);
        sessions.role(&services, name, from)
    }

    // Search.

    /// Searches the local replica of a shard of a table, by OID and version; the result arrives in `Effects::rows`.
    pub fn search(&mut self, token: u64, group: GroupId, table: (u32, u32), request: &[u8]) {
        if self.indexes.search(token, (group, table), request, &self.replication) {
            self.ask_barrier(
                group,
                self.clock.monotonic_ns(),
                BarrierPurpose::Search(token, group),
            );
        }
    }

    /// The state of the search indexes of the local replicas, as an outcome in CBOR.
    pub fn search_indexes(&mut self) -> Vec<u8> {
        let indexes = self.indexes.status(&self.replication);
        answers::encode_ok(&indexes)
    }

    // Sessions.

    /// Answers an event of a session on any front.
    pub fn resume_session(&mut self, id: SessionId, event: u64, outcome: Vec<u8>) {
        self.send_to_front(self.clock.monotonic_ns(), id, Inbound::Resume(id, event, outcome));
    }
}
