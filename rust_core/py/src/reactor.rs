//! `Reactor`: the Python handle of a node's network thread, with its events and commands.
//!
//! Commands are posted without waiting. An event is a tuple whose first item is its kind.

use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use phantom_base::{Error, GroupId, Nanos, NodeId, SeededRandom, sqlstate};
use phantom_protocol::http::Response;
use phantom_reactor::connections::{Limits, ListenerKind};
use phantom_reactor::net::ConnId;
use phantom_reactor::thread::{self, Listening, World};
use phantom_reactor::traffic::{Command, LinkName, Peer};
use phantom_runtime::real::{RealClock, RealSpawner, end_at_once};
use phantom_session::health::Profile;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict};

use crate::errors::{CoreError, raise};
use crate::events::dictionary_of;
use crate::node::NodeCore;
use crate::payload::Payload;
use crate::security::Security;

/// The exit codes for a failed disk and for corrupted data.
const DISK_FAILED: i32 = 7;
const DAMAGED: i32 = 6;

/// The sockets of a node and the thread that serves them.
#[pyclass(frozen, module = "phantomdb._core")]
pub struct Reactor(pub(crate) thread::Reactor);

fn end_process(error: &Error) {
    let code = if error.sqlstate == sqlstate::DATA_CORRUPTED { DAMAGED } else { DISK_FAILED };
    end_at_once(code);
}

fn nanos(seconds: f64) -> Nanos {
    Duration::from_secs_f64(seconds).as_nanos() as Nanos
}

/// Takes a descriptor that its owner has given away.
#[allow(unsafe_code, reason = "a number becomes an owner; see the SAFETY comment")]
pub(crate) fn own(fd: RawFd) -> OwnedFd {
    // SAFETY: the caller has detached the descriptor from its socket, so nothing else closes it.
    unsafe { OwnedFd::from_raw_fd(fd) }
}

#[pymethods]
impl Reactor {
    #[staticmethod]
    fn start(
        listeners: [Vec<RawFd>; 6],
        slots: (usize, usize, usize),
        startup_s: f64,
        handshake_s: f64,
        security: &Security,
        seed: u64,
    ) -> PyResult<Self> {
        // Take ownership of the sockets. `listeners` is in the order of `kinds`.
        let listening = |(fds, kind): (Vec<RawFd>, ListenerKind)| {
            fds.into_iter().map(move |fd| Listening { socket: own(fd), kind })
        };
        let kinds = [
            ListenerKind::Peers,
            ListenerKind::Clients,
            ListenerKind::Readers,
            ListenerKind::Operators,
            ListenerKind::Resp,
            ListenerKind::Search,
        ];
        let listening = listeners.into_iter().zip(kinds).flat_map(listening).collect();

        let (peers_max, clients_max, operators_max) = slots;
        let limits = Limits {
            peers_max,
            clients_max,
            operators_max,
            startup_ns: nanos(startup_s),
            handshake_ns: nanos(handshake_s),
            ..Limits::default()
        };
        let world = World {
            clock: Arc::new(RealClock::new()),
            random: Box::new(SeededRandom::new(seed)),
            end_process,
        };

        thread::Reactor::start(listening, limits, security.0.clone(), world, &RealSpawner)
            .map(Self)
            .map_err(|error| {
                CoreError::new_err(("58030", format!("cannot start the reactor: {error}")))
            })
    }

    fn attach(&self, core: &NodeCore) -> PyResult<()> {
        let (core, runtime) = core.take()?;
        self.0.attach(core, runtime);
        Ok(())
    }

    fn secure(&self, security: &Security) {
        self.0.secure(security.0.clone());
    }

    fn wakefd(&self) -> i32 {
        self.0.wakefd().as_raw_fd()
    }

    #[pyo3(signature = (limit = 256))]
    fn take_events<'py>(&self, py: Python<'py>, limit: usize) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.0.take_events(limit).into_iter().map(|event| dictionary_of(py, event)).collect()
    }

    /// Raises the error that ended the thread, if any.
    fn check(&self) -> PyResult<()> {
        match self.0.end() {
            Some(Err(error)) => Err(raise(&error)),
            Some(Ok(())) | None => Ok(()),
        }
    }

    fn status<'py>(&self, py: Python<'py>, since: u64) -> PyResult<Bound<'py, PyBytes>> {
        Ok(PyBytes::new(py, &self.view()?.status.since(since)))
    }

    fn stats<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        Ok(PyBytes::new(py, &self.view()?.metrics.stats()))
    }

    fn distributions<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        Ok(PyBytes::new(py, &self.view()?.metrics.distributions()))
    }

    fn counters<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let view = self.view()?;
        let counters = PyDict::new(py);
        for (name, number) in &view.counters.counted {
            counters.set_item(name, number)?;
        }
        for (reason, number) in view.counters.endings.all() {
            counters.set_item(format!("ended_{reason}"), number)?;
        }
        Ok(counters)
    }

    fn hlc(&self) -> PyResult<u64> {
        Ok(self.view()?.hlc.0)
    }

    // Commands for the core.

    fn resume(&self, session: u64, event: u64, outcome: Vec<u8>) {
        self.say(Command::Resume(session, event, outcome));
    }

    fn read_rows(&self, token: u64, group: u64, spans: Vec<u8>) {
        self.say(Command::ReadRows(token, GroupId(group), spans));
    }

    fn write_rows(&self, token: u64, group: u64, writes: Vec<u8>) {
        self.say(Command::WriteRows(token, GroupId(group), writes));
    }

    fn barrier(&self, token: u64, group: u64) {
        self.say(Command::Barrier(token, GroupId(group)));
    }

    fn run(&self, token: u64, text: String) {
        self.say(Command::Run(token, text));
    }

    fn sql(&self, token: u64, command: &[u8]) {
        self.say(Command::Sql(token, command.to_vec()));
    }

    fn commit(&self, numbers: Vec<u64>, commands: Vec<u8>) {
        self.say(Command::Commit(numbers, commands));
    }

    fn search(&self, token: u64, group: u64, table: (u32, u32), request: &[u8]) {
        self.say(Command::Search(token, GroupId(group), table, request.to_vec()));
    }

    fn search_indexes(&self, token: u64) {
        self.say(Command::SearchIndexes(token));
    }

    fn lock_waits(&self, token: u64) {
        self.say(Command::LockWaits(token));
    }

    fn commit_held(&self, token: u64, txn: [u8; 16], participants: Vec<u64>) {
        self.say(Command::CommitHeld(token, txn, participants.into_iter().map(GroupId).collect()));
    }

    fn discard_held(&self, token: u64, txn: [u8; 16], group: u64) {
        self.say(Command::DiscardHeld(token, txn, GroupId(group)));
    }

    fn break_deadlock(&self, token: u64, group: u64, txn: [u8; 16], request: u64) {
        self.say(Command::BreakDeadlock(token, GroupId(group), txn, request));
    }

    fn temporary_schemas(&self, token: u64) {
        self.say(Command::TemporarySchemas(token));
    }

    fn role(&self, token: u64, name: String, whence: String) {
        self.say(Command::Role(token, name, whence));
    }

    fn look(&self, token: u64) {
        self.say(Command::Look(token));
    }

    fn churn(&self, token: u64, of_all: bool) {
        self.say(Command::Churn(token, of_all));
    }

    fn shard_sizes(&self, token: u64) {
        self.say(Command::ShardSizes(token));
    }

    fn clear_indexes(&self, oids: Option<Vec<u32>>) {
        self.say(Command::ClearIndexes(oids));
    }

    fn leader_loads(&self, token: u64) {
        self.say(Command::Loads(token));
    }

    fn statement_statistics(&self, token: u64, resets: bool) {
        self.say(Command::StatementStatistics(token, resets));
    }

    fn distributed_tables(&self, token: u64) {
        self.say(Command::DistributedTables(token));
    }

    fn add_group(&self, group: u64) {
        self.say(Command::AddGroup(GroupId(group)));
    }

    fn replica(&self, token: u64, command: &[u8]) {
        self.say(Command::Replica(token, command.to_vec()));
    }

    fn changes(&self, token: u64, command: &[u8]) {
        self.say(Command::Changes(token, command.to_vec()));
    }

    fn bulk(&self, peer: u32, message: &[u8]) {
        self.say(Command::Bulk(NodeId(peer), message.to_vec()));
    }

    fn campaign(&self, groups: Vec<u64>) {
        self.say(Command::Campaign(groups.into_iter().map(GroupId).collect()));
    }

    fn leave(&self, token: u64, group: u64, target: u32) {
        self.say(Command::Leave(token, GroupId(group), NodeId(target)));
    }

    fn leave_when_idle(&self, token: u64, group: u64, target: u32, pause_ns: u64) {
        self.say(Command::LeaveWhenIdle(token, GroupId(group), NodeId(target), pause_ns));
    }

    fn control(&self, peer: u32, message: Vec<u8>) {
        self.say(Command::Control(NodeId(peer), message));
    }

    // Commands for connections between nodes.

    fn dial(&self, token: u64, to: String, message: Vec<u8>) {
        self.say(Command::Dial { token, to, message });
    }

    fn dial_through(&self, token: u64, conn: u64, message: Vec<u8>) {
        self.say(Command::DialThrough(token, ConnId::of(conn), message));
    }

    fn splice(&self, conn: u64, to: String, message: Vec<u8>) {
        self.say(Command::Splice(ConnId::of(conn), to, message));
    }

    fn say_last(&self, conn: u64, message: Vec<u8>) {
        self.say(Command::Say(ConnId::of(conn), message));
    }

    #[pyo3(signature = (conn, peer, link, stream, message = None))]
    fn adopt(
        &self,
        conn: u64,
        peer: (u32, u32, u64),
        link: LinkName,
        stream: u8,
        message: Option<Vec<u8>>,
    ) {
        let (node, incarnation, features) = peer;
        let peer = Peer { node: NodeId(node), incarnation, features };
        self.say(Command::Adopt { conn: ConnId::of(conn), peer, link, stream, message });
    }

    fn close(&self, conn: u64) {
        self.say(Command::Close(ConnId::of(conn)));
    }

    fn set_peers(&self, peers: &[u8]) -> PyResult<()> {
        let peers = phantom_node::control::decode_peers(peers).map_err(|error| raise(&error))?;
        self.say(Command::SetPeers(peers));
        Ok(())
    }

    fn finish_links(&self) {
        self.say(Command::FinishLinks);
    }

    // Commands for listeners and admin connections.

    fn respond(
        &self,
        conn: u64,
        status: u16,
        headers: Vec<(String, String)>,
        body: &Bound<'_, PyAny>,
    ) -> PyResult<()> {
        let body = Payload::take(body)?;
        self.say(Command::Respond(ConnId::of(conn), Response { status, headers, body }));
        Ok(())
    }

    fn describe(&self, profile: &[u8]) -> PyResult<()> {
        let profile = Profile::decode(profile).map_err(|error| raise(&error))?;
        self.say(Command::Describe(Arc::new(profile)));
        Ok(())
    }

    fn open_clients(&self) {
        self.say(Command::OpenClients);
    }

    fn drain(&self, grace_s: f64) {
        self.say(Command::Drain(nanos(grace_s)));
    }

    fn stop(&self, py: Python<'_>, patience_s: f64) -> PyResult<()> {
        let patience = Duration::from_secs_f64(patience_s);
        py.detach(|| self.0.stop(patience)).map_err(|error| raise(&error))
    }
}

impl Reactor {
    fn say(&self, command: Command) {
        self.0.post(vec![command]);
    }

    fn view(&self) -> PyResult<Arc<phantom_reactor::view::View>> {
        self.0.view().ok_or_else(|| CoreError::new_err(("55000", "the node is not open")))
    }
}
