//! The node's input between turns: peer links and bytes, control plane commands and queries, and
//! client sessions.
//!
//! Each method either queues work for the next turn or reads state. After queuing work the caller
//! must `poll` soon.

use phantom_base::{Error, GroupId, Nanos, NodeId};
use phantom_replication::frame::{BadFrame, Section};
use phantom_replication::link::STREAM_CONTROL;
use phantom_replication::{Formation, Peers, Replication};
use phantom_txn::gateway::{self, Owner, Start};
use phantom_txn::leader::work::Work;
use phantom_wire::pg::Admission;

use super::NodeCore;
use super::barriers::Purpose;
use crate::control;
use crate::session::{Protocol, SessionEvent, SessionId, SessionOut};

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
        self.replication.connected(peer, incarnation, features)
    }

    /// The link to a peer is down.
    pub fn disconnected(&mut self, peer: NodeId) {
        self.replication.disconnected(peer);
        self.parts.forget(peer);
        self.leaders.gateway_gone(&mut self.replication, peer);
        let context =
            gateway::Context { leaders: &self.replication, now: self.clock.monotonic_ns() };
        self.gateway.step(gateway::Input::PeerGone(peer), context);
        self.spans.peer_gone(peer, &mut self.gateway, context);
    }

    /// Adopts a newer list of nodes, and returns the peers whose links the caller must close.
    pub fn set_peers(&mut self, peers: Peers) -> Vec<NodeId> {
        let mut gone: Vec<_> = self.replication.nodes().collect();
        // If the log rejects the record, the next poll fails and ends the node.
        let _ = self.replication.set_peers(peers);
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
        let context =
            gateway::Context { leaders: &self.replication, now: self.clock.monotonic_ns() };
        self.gateway.step(gateway::Input::Start(start), context);
    }

    /// Requests a read barrier in a group; the result arrives in `Effects::rows`.
    pub fn barrier(&mut self, group: GroupId, token: u64) {
        let now = self.clock.monotonic_ns();
        self.ask_barrier(group, now, Purpose::Control(token));
    }

    /// Runs a statement as the first role, in an internal session; the result arrives in
    /// `Effects::rows`.
    pub fn run(&mut self, token: u64, text: &str) {
        let now = self.clock.monotonic_ns();
        let (sessions, mut services) = self.split(now);
        sessions.run_own(&mut services, token, text);
    }

    /// The temporary schemas as CBOR: each one's name, its owner, and whether the owner is alive.
    pub fn temporary_schemas(&self) -> Vec<u8> {
        self.sessions.temporary_schemas()
    }

    /// This node's share of `pg_stat_statements` as CBOR. With `resets`, it is emptied first.
    pub fn statement_statistics(&mut self, resets: bool) -> Vec<u8> {
        self.sessions.statement_statistics(resets)
    }

    /// The login data of a role for a client at address `from`, as CBOR (`Sessions::role`).
    pub fn role(&mut self, name: &str, from: &str) -> Vec<u8> {
        let (sessions, services) = self.split(self.clock.monotonic_ns());
        sessions.role(&services, name, from)
    }

    // Search.

    /// Searches the local replica of a shard of a table, by OID and version; the result arrives in `Effects::rows`.
    pub fn search(&mut self, token: u64, group: GroupId, table: (u32, u32), request: &[u8]) {
        if self.indexes.search(token, (group, table), request, &self.replication) {
            self.ask_barrier(group, self.clock.monotonic_ns(), Purpose::Search(token, group));
        }
    }

    /// The state of the search indexes of the local replicas, as an outcome in CBOR.
    pub fn search_indexes(&mut self) -> Vec<u8> {
        self.indexes.status(&self.replication)
    }

    // Sessions.

    /// Opens a session of the given protocol for a client at address `from`.
    ///
    /// # Errors
    /// `53300` beyond the limit, `57P03` while the node lacks the catalog and so the roles.
    pub fn open_session(&mut self, protocol: Protocol, from: &str) -> Result<SessionId, Error> {
        if self.replication.is_installing_catalog() {
            let message = "the node is installing a snapshot of the catalog";
            let error = Error::new(phantom_base::sqlstate::CANNOT_CONNECT_NOW, message);
            return Err(
                error.with_hint("Connect to another node, or wait until this one is ready.")
            );
        }
        let secret = (self.random.next_u64() >> 32) as u32;
        self.sessions.open(protocol, from, secret)
    }

    /// Restricts the roles that a new session may log in as; without this call there is no
    /// restriction.
    pub fn admit_to_session(&mut self, id: SessionId, admission: Admission) {
        self.sessions.admit(id, admission);
    }

    /// Starts processing a client's bytes, and returns how many were consumed. The next `poll`
    /// sends the work of all clients to the groups together.
    pub fn feed_session(&mut self, id: SessionId, bytes: &[u8]) -> usize {
        // The node may have slept, and a statement without tables reads the clock at once.
        self.replication.clock_now();
        let now = self.clock.monotonic_ns();
        let (sessions, mut services) = self.split(now);
        sessions.feed(&mut services, id, bytes)
    }

    /// Bytes for a client.
    pub fn take_session_out(&mut self, id: SessionId, max: usize) -> Option<SessionOut> {
        let out = self.sessions.take_out(id, max)?;
        if out.goes_on {
            let now = self.clock.monotonic_ns();
            let (sessions, mut services) = self.split(now);
            sessions.go_on(&mut services, id);
        }
        Some(out)
    }

    /// Whether a connection is to be closed once its output is sent.
    pub fn session_is_closing(&self, id: SessionId) -> bool {
        self.sessions.is_closing(id)
    }

    /// Whether a session's client has not authenticated yet.
    pub fn session_is_starting(&self, id: SessionId) -> bool {
        self.sessions.is_starting(id)
    }

    /// Takes the next event of a session that needs a decision.
    pub fn next_session_event(&mut self, id: SessionId) -> Option<SessionEvent> {
        self.sessions.next_event(id)
    }

    /// Answers an event.
    ///
    /// # Errors
    /// `XX000` for an answer that does not decode.
    pub fn resume_session(
        &mut self,
        id: SessionId,
        event: u64,
        outcome: &[u8],
    ) -> Result<(), Error> {
        let now = self.clock.monotonic_ns();
        let (sessions, mut services) = self.split(now);
        sessions.answer(&mut services, id, event, outcome)
    }

    /// Ends a session with 57P01 if no statement runs in it.
    pub fn end_idle_session(&mut self, id: SessionId) {
        let now = self.clock.monotonic_ns();
        let (sessions, mut services) = self.split(now);
        sessions.end_if_idle(&mut services, id);
    }

    /// Cancels the statement of the session with that pid, or terminates the session if `ends`, on
    /// behalf of a session on another node.
    pub(super) fn signal(&mut self, pid: u32, ends: bool) {
        let now = self.clock.monotonic_ns();
        let (sessions, mut services) = self.split(now);
        sessions.signal(&mut services, pid, ends);
    }

    /// Ends the running statement of the session with that pid, if the secret is right.
    pub fn cancel_by_key(&mut self, pid: u32, secret: u32) -> bool {
        let now = self.clock.monotonic_ns();
        let (sessions, mut services) = self.split(now);
        sessions.cancel_by_key(&mut services, pid, secret)
    }

    /// Closes a session and drops its running work.
    pub fn close_session(&mut self, id: SessionId) {
        let now = self.clock.monotonic_ns();
        let (sessions, mut services) = self.split(now);
        sessions.close(&mut services, id);
    }
}
