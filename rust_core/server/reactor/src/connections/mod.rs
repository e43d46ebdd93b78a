//! Connection handling and the order of a turn, independent of the network implementation.
//!
//! A turn is one iteration of the event loop. It handles readiness events, control plane commands
//! and timers; accepts connections; reads each socket once, links before clients; polls the core;
//! and writes the core's output. Each of these rules has a test:
//!
//! - A connection is read only once its earlier input has been consumed. This applies back-pressure
//!   to a client that sends too fast or does not read.
//! - Output stays in order, and is sent completely before the node closes a connection.
//! - A client that half-closes still gets responses to its earlier requests. After a protocol
//!   error, input is drained for a while: closing at once would reset the connection and lose the
//!   error message.
//! - A listener has a connection limit. Further connections wait in the kernel's backlog.
//! - A turn reads a bounded number of bytes per socket, links first. TLS handshakes are bounded by
//!   count and time, so a thousand reconnecting clients stop no heartbeat.
//! - Closing a connection releases its session, its link and its listener slot.
//! - A turn that asks to sleep leaves no work: an immediate second turn does nothing.
//!
//! ```text
//! reading    which sockets a turn reads, and its budget for handshakes
//! socket     a socket's readiness and buffers
//! entrance   listeners and connection limits
//! security   encryption and authentication policy
//! client     a client's connection and its session
//! resp       a Redis client's connection
//! operators  HTTP connections of the admin and search listeners
//! threads    the division of clients among session threads
//! backend    the core, or a session thread's front
//! serving    the route of Redis and search events to the serving process
//! greeting   the handshake between nodes
//! link       the streams between two nodes
//! splice     a stream that this node relays for two others
//! distrust   reports of failed TLS handshakes between nodes
//! commands   commands from the control plane
//! ending     reasons for closing a connection
//! turn       the result and timing of a turn
//! ```

mod backend;
mod client;
mod commands;
mod distrust;
mod ending;
mod entrance;
mod greeting;
mod limits;
mod link;
mod operators;
mod reading;
mod resp;
mod security;
mod serving;
mod socket;
mod splice;
mod threads;
mod turn;

use std::collections::VecDeque;
use std::io;

use backend::Backend;
use client::{Client, Refused};
use distrust::RecentFailures;
pub use ending::{Ending, Endings};
use entrance::Entrance;
pub use entrance::ListenerKind;
use greeting::Greeting;
pub use limits::Limits;
use link::{Links, Stream};
use operators::{HttpState, Operator};
use phantom_base::sync::Arc;
use phantom_base::{Clock, Error, Map, Nanos, NodeId, Set, sqlstate};
use phantom_node::core::{Effects, NodeCore};
use phantom_session::{Protocol, SessionId};
use resp::RespClient;
pub use security::Security;
use socket::Socket;
use splice::Splice;
pub use turn::{PhaseTimes, Turn};

use crate::net::{ConnId, Net, Ready};
use crate::slots::Slots;
use crate::traffic::{Command, Event};

/// How much of a socket is read at once, in bytes.
const READ_BYTES: usize = 64 << 10;
/// How much is written to a socket in a turn, in bytes.
const WRITE_BYTES_A_TURN: usize = 256 << 10;
/// The delay before retrying peer input that the core could not accept.
const FEED_RETRY_NS: Nanos = 5_000_000;

/// The purpose of a connection, with the state of its protocol.
#[derive(Debug)]
enum ConnRole {
    /// A client that has sent nothing yet, with its listener's protocol.
    Arrived(Protocol),
    Client(Client),
    Resp(Box<RespClient>),
    Refused(Refused),
    Greeting(Greeting),
    Stream(Stream),
    Splice(Splice),
    Operator(Box<Operator>),
}

impl ConnRole {
    fn is_client(&self) -> bool {
        matches!(self, Self::Arrived(_) | Self::Client(_) | Self::Resp(_) | Self::Refused(_))
            || matches!(self, Self::Operator(operator) if operator.is_search)
    }
}

#[derive(Debug)]
struct Conn {
    socket: Socket,
    part: ConnRole,
    /// The connection is queued for reading.
    is_queued: bool,
}

/// The outcome for a connection after a step.
#[derive(Debug, PartialEq, Eq)]
enum Disposition {
    Stays,
    /// The peer has sent EOF on this stream.
    Ended,
    /// The connection may have input or room for this other connection of its splice.
    Forwards(ConnId),
    Closes(Ending),
}

/// The shared state that a step of one connection can use.
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
struct StepContext<'a> {
    net: &'a mut dyn Net,
    backend: &'a mut Backend,
    events: &'a mut VecDeque<Event>,
    buffer: &'a mut [u8],
    limits: Limits,
    security: &'a Security,
    board: &'a mut HttpState,
    resp: &'a mut resp::Listener,
    now: Nanos,
    is_starting: bool,
    is_draining: bool,
    is_grace_over: bool,
    /// Whether the step has given the core work.
    has_core_work: bool,
    /// The session that the step has opened.
    opened: Option<SessionId>,
    /// The session that the step has closed.
    closed: Option<SessionId>,
    /// The connection has more work, for the next turn.
    serves_again: bool,
}

/// The connections of one thread: the reactor's, or a session thread.
pub struct Connections {
    limits: Limits,
    board: HttpState,
    resp: resp::Listener,
    serving: serving::Routes,
    security: Security,
    entrance: Entrance,
    conns: Slots<Conn>,
    backend: Backend,
    threads: threads::Threads,
    /// Set on a session thread.
    upstream: Option<threads::Upstream>,
    sessions: Map<SessionId, ConnId>,
    links: Links,
    timers: Set<(Nanos, ConnId)>,
    /// Connections with something to be read.
    peers_to_read: VecDeque<ConnId>,
    clients_to_read: VecDeque<ConnId>,
    /// Writable connections that may have output.
    to_write: Set<ConnId>,
    /// Streams with bytes that the core would not take.
    streams_with_pending_input: Set<ConnId>,
    buffer: Vec<u8>,
    events: VecDeque<Event>,
    /// The node does not serve clients yet.
    is_starting: bool,
    /// The drain deadline. Sessions end as soon as they are idle, and all are closed at this time.
    drain_until: Option<Nanos>,
    has_reported_drained: bool,
    /// Whether the core was given work since it was last polled.
    has_core_work: bool,
    endings: Endings,
    distrust: RecentFailures,
    /// The clock that times turns, if timing is enabled.
    clock: Option<Arc<dyn Clock>>,
}

impl Connections {
    /// Starts without listeners or a core.
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            security: Security::default(),
            board: HttpState::default(),
            resp: resp::Listener::default(),
            serving: serving::Routes::default(),
            entrance: Entrance::new(&limits),
            conns: Slots::default(),
            backend: Backend::None,
            threads: threads::Threads::default(),
            upstream: None,
            sessions: Map::new(),
            links: Links::default(),
            timers: Set::new(),
            peers_to_read: VecDeque::new(),
            clients_to_read: VecDeque::new(),
            to_write: Set::new(),
            streams_with_pending_input: Set::new(),
            buffer: vec![0; READ_BYTES],
            events: VecDeque::new(),
            is_starting: true,
            drain_until: None,
            has_reported_drained: false,
            has_core_work: false,
            endings: Endings::default(),
            distrust: RecentFailures::default(),
            clock: None,
        }
    }

    /// Sets the security policy for new connections. Existing ones keep their encryption.
    pub fn secure(&mut self, security: Security) {
        self.threads.order_all(|| threads::Order::Secure(security.clone()));
        self.security = security;
    }

    /// Attaches the core, which links and sessions require. Returns the connections of its session
    /// threads, whose turns the caller must run.
    #[must_use]
    pub fn attach(&mut self, mut core: NodeCore) -> Vec<Self> {
        assert!(matches!(self.backend, Backend::None), "the node already has a core");
        let fronts = core.take_thread_fronts().into_iter();
        let threads = fronts.map(|front| self.add_thread(front, core.runtime())).collect();
        (self.backend, self.has_core_work) = (Backend::Core(Box::new(core)), true);
        threads
    }

    /// The core, if attached. The caller may give it work, so the next turn will not sleep.
    pub fn core(&mut self) -> Option<&mut NodeCore> {
        self.has_core_work = true;
        self.backend.core()
    }

    /// The core, for inspection. Unlike `core`, this does not schedule a turn.
    pub fn look(&mut self) -> Option<&mut NodeCore> {
        self.backend.core()
    }

    /// Detaches and returns the core.
    pub fn detach(&mut self) -> Option<NodeCore> {
        let Backend::Core(core) = std::mem::take(&mut self.backend) else { return None };
        Some(*core)
    }

    /// Takes the pending events for the control plane, and sends the serving processes their events.
    pub fn take_events(&mut self) -> Vec<Event> {
        let events = std::mem::take(&mut self.events);
        self.divert(events.into())
    }

    /// Times turns from now on.
    pub fn timed_by(&mut self, clock: Arc<dyn Clock>) {
        self.clock = Some(clock);
    }

    /// How many connections have ended, by reason.
    pub fn endings(&self) -> &Endings {
        &self.endings
    }

    /// The number of health check responses that directed a load balancer to send clients here.
    pub fn invitations(&self) -> u64 {
        self.board.invitations
    }

    /// How many connections there are, how many have sessions on this thread, and how many links are up.
    pub fn counts(&self) -> (usize, usize, usize) {
        (self.conns.len() + self.threads.clients(), self.sessions.len(), self.links.len())
    }

    /// The connection that carries a stream of a link that is up.
    pub fn stream(&self, peer: NodeId, stream: u8) -> Option<ConnId> {
        self.links.conn(peer, stream)
    }

    /// Runs one turn of the event loop.
    ///
    /// # Errors
    /// Errors that are fatal to the node: a failed sync, corruption, a broken listener.
    pub fn turn(
        &mut self,
        net: &mut dyn Net,
        ready: &[Ready],
        commands: Vec<Command>,
        now: Nanos,
    ) -> Result<Turn, Error> {
        let mut laps = PhaseTimes::begin(self.clock.as_deref());
        let mut moved = !ready.is_empty() || !commands.is_empty();
        if let Backend::Thread(front) = &mut self.backend {
            moved |= front.catch_up();
        }
        moved |= self.take_messages(net, now);
        for readiness in ready {
            self.handle_readiness(net, *readiness, now);
        }
        for command in commands {
            self.execute(net, command, now);
        }
        moved |= self.fire_timers(net, now);
        laps.end(self.clock.as_deref());
        moved |= self.accept_pending(net, now)?;
        moved |= self.read(net, now);
        moved |= self.feed_held(net, now);
        laps.end(self.clock.as_deref());
        self.start_rounds();
        let mut core_ns = self.drive(net, now, &mut moved)?;
        self.finish_rounds();
        // The poll has cleared the signal of any message that came during it.
        moved |= self.take_messages(net, now);
        laps.end(self.clock.as_deref());
        moved |= self.write(net, now);
        self.report_drained();
        if let Backend::Thread(front) = &mut self.backend {
            core_ns = core_ns.min(front.end_turn(moved));
        }
        laps.end(self.clock.as_deref());
        Ok(Turn { moved, sleep_ns: self.sleep_ns(now, core_ns), laps })
    }

    fn sleep_ns(&self, now: Nanos, core_ns: Nanos) -> Nanos {
        let has_more = self.has_core_work
            || !self.peers_to_read.is_empty()
            || !self.clients_to_read.is_empty()
            || !self.to_write.is_empty()
            || self.entrance.can_accept(now);
        if has_more {
            return 0;
        }
        let timer = self.timers.first().map_or(Nanos::MAX, |(at, _)| at.saturating_sub(now));
        let full =
            if self.streams_with_pending_input.is_empty() { Nanos::MAX } else { FEED_RETRY_NS };
        let drained = self.drain_until.filter(|at| !self.has_reported_drained && now < *at);
        let ends = [self.entrance.wakes_at(), drained.unwrap_or(Nanos::MAX)];
        let due = ends.map(|at| at.saturating_sub(now)).into_iter().fold(Nanos::MAX, Nanos::min);
        core_ns.min(timer).min(full).min(due)
    }

    fn split<'a>(
        &'a mut self,
        net: &'a mut dyn Net,
        now: Nanos,
    ) -> (&'a mut Slots<Conn>, StepContext<'a>) {
        let context = StepContext {
            net,
            backend: &mut self.backend,
            events: &mut self.events,
            buffer: &mut self.buffer,
            limits: self.limits,
            security: &self.security,
            board: &mut self.board,
            resp: &mut self.resp,
            now,
            is_starting: self.is_starting,
            is_draining: self.drain_until.is_some(),
            is_grace_over: self.drain_until.is_some_and(|at| now >= at),
            has_core_work: false,
            opened: None,
            closed: None,
            serves_again: false,
        };
        (&mut self.conns, context)
    }

    /// Runs one step of a connection and handles its consequences.
    fn step(
        &mut self,
        net: &mut dyn Net,
        now: Nanos,
        id: ConnId,
        step: impl FnOnce(&mut Conn, &mut StepContext<'_>) -> io::Result<Disposition>,
    ) {
        let (conns, mut context) = self.split(net, now);
        let Some(conn) = conns.get_mut(id) else { return };
        let disposition = step(conn, &mut context)
            .unwrap_or_else(|error| Disposition::Closes(Ending::of(&error, conn.socket.filter())));

        // Apply the effects that the step has left in its context.
        let StepContext { has_core_work: stirred, opened, closed, serves_again, .. } = context;
        self.has_core_work |= stirred;
        if serves_again {
            self.to_write.insert(id);
        }
        if let Some(session) = closed {
            self.sessions.remove(&session);
        }
        if let Some(session) = opened {
            self.sessions.insert(session, id);
        }

        match disposition {
            Disposition::Closes(why) => self.close(net, id, &why, now),
            Disposition::Ended => self.stream_ended(net, id, now),
            Disposition::Stays => self.queue(id),
            Disposition::Forwards(other) => {
                match splice::exchange(&mut self.conns, net, [id, other]) {
                    Some(why) => self.close(net, id, &why, now),
                    None => [id, other].into_iter().for_each(|id| self.queue(id)),
                }
            }
        }
    }

    /// Updates a connection's entries in the read queue, write set and timers.
    fn queue(&mut self, id: ConnId) {
        let Some(Conn { socket, part, is_queued }) = self.conns.get_mut(id) else { return };
        let wants_bytes = match part {
            ConnRole::Client(client) => client.wants_bytes(),
            ConnRole::Resp(client) => client.wants_bytes(),
            ConnRole::Arrived(_) | ConnRole::Refused(_) => true,
            ConnRole::Operator(operator) => operator.wants_bytes(),
            ConnRole::Greeting(greeting) => greeting.wants_bytes(),
            ConnRole::Splice(splice) => splice.wants_bytes(),
            ConnRole::Stream(stream) => {
                if stream.has_pending_input() {
                    self.streams_with_pending_input.insert(id);
                }
                stream.wants_bytes()
            }
        };

        // Peers have their own read queue, so that they do not wait behind clients.
        if socket.has_to_read() && wants_bytes && !*is_queued {
            *is_queued = true;
            let is_clients =
                !matches!(part, ConnRole::Greeting(_) | ConnRole::Stream(_) | ConnRole::Splice(_));
            let queue =
                if is_clients { &mut self.clients_to_read } else { &mut self.peers_to_read };
            queue.push_back(id);
        }
        if socket.can_send() {
            self.to_write.insert(id);
        }

        // Move the timer if the deadline has changed.
        if socket.timer != socket.deadline {
            if let Some(at) = socket.timer {
                self.timers.remove(&(at, id));
            }
            if let Some(at) = socket.deadline {
                self.timers.insert((at, id));
            }
            socket.timer = socket.deadline;
        }
    }

    fn handle_readiness(&mut self, net: &mut dyn Net, readiness: Ready, now: Nanos) {
        let (id, writable) = match readiness {
            Ready::Accept(listener) => return self.entrance.mark_backlog(listener),
            Ready::Conn { conn, readable, writable, ended } => {
                let Some(Conn { socket, .. }) = self.conns.get_mut(conn) else { return };
                socket.may_read |= readable | ended;
                socket.may_write |= writable;
                socket.is_ending |= ended;
                (conn, writable)
            }
            Ready::Sent(conn) => {
                let Some(Conn { socket, .. }) = self.conns.get_mut(conn) else { return };
                socket.take_back(net);
                (conn, true)
            }
        };
        self.queue(id);
        if writable {
            self.write_one(net, id, now);
        }
    }

    /// Polls the core and dispatches its effects; returns how long it can sleep.
    fn drive(&mut self, net: &mut dyn Net, now: Nanos, moved: &mut bool) -> Result<Nanos, Error> {
        self.has_core_work = false;
        let effects: Effects = match &mut self.backend {
            Backend::None => return Ok(Nanos::MAX),
            Backend::Core(core) => core.poll()?,
            Backend::Thread(front) => front.poll(),
        };
        *moved |= effects.moved;

        // Queue the events for the control plane.
        let events = &mut self.events;
        if !effects.elections.is_empty() {
            events.push_back(Event::ElectionDue(effects.elections));
        }
        events.extend(effects.events.into_iter().map(Event::Core));
        events.extend(
            effects.control.into_iter().map(|(peer, message)| Event::Control(peer, message)),
        );
        let asked = effects.asked.into_iter();
        events.extend(
            asked.map(|(id, request)| Event::Session(id, request.id, request.kind, request.body)),
        );
        events.extend(effects.rows.into_iter().map(|(token, end)| Event::Ended(token, end)));
        let pages = effects.pages.into_iter();
        events.extend(pages.map(|(token, outcome, page)| Event::Page(token, outcome, page)));
        events.extend(
            effects.results.into_iter().map(|(token, results)| Event::Results(token, results)),
        );

        // Schedule writes to peers, and drop the links of silent ones.
        for (peer, stream) in effects.out {
            if let Some(id) = self.links.conn(peer, stream)
                && self.conns.get(id).is_some_and(|conn| conn.socket.may_write)
            {
                self.to_write.insert(id);
            }
        }
        for peer in effects.silent {
            let why = Ending::Lost("the peer is silent and holds locks".to_owned());
            self.link_down(net, peer, &why, now);
        }

        for session in effects.sessions {
            if let Some(id) = self.sessions.get(&session).copied() {
                self.serve(net, id, now);
            }
        }
        Ok(effects.sleep_ns)
    }

    /// Forwards a session's events and output.
    fn serve(&mut self, net: &mut dyn Net, id: ConnId, now: Nanos) {
        self.step(net, now, id, |Conn { socket, part, .. }, context| match part {
            ConnRole::Client(client) => client.serve(socket, context),
            ConnRole::Resp(client) => client.serve(socket, context),
            ConnRole::Operator(operator) => operator.serve(socket, context),
            ConnRole::Arrived(_) if context.is_draining => Ok(Disposition::Closes(Ending::Drained)),
            _ => Ok(Disposition::Stays),
        });
    }

    /// Sends as much output as the sockets accept.
    fn write(&mut self, net: &mut dyn Net, now: Nanos) -> bool {
        let ids = std::mem::take(&mut self.to_write);
        let moved = !ids.is_empty();
        for id in ids {
            self.write_one(net, id, now);
        }
        moved
    }

    fn write_one(&mut self, net: &mut dyn Net, id: ConnId, now: Nanos) {
        let is_finishing = self.links.is_finishing;
        let mut has_more = false;
        self.step(net, now, id, |Conn { socket, part, .. }, context| match part {
            ConnRole::Client(client) => client.serve(socket, context),
            ConnRole::Resp(client) => client.serve(socket, context),
            ConnRole::Arrived(_) => {
                // Only the filter can have output yet, such as a TLS handshake.
                socket.flush(context.net, &mut WRITE_BYTES_A_TURN.clone())?;
                Ok(Disposition::Stays)
            }
            ConnRole::Operator(operator) => operator.serve(socket, context),
            ConnRole::Refused(refused) => refused.write(socket, context),
            ConnRole::Greeting(greeting) => greeting.write(socket, context),
            ConnRole::Splice(splice) => splice.write(socket, context.net),
            ConnRole::Stream(stream) => {
                has_more = stream.write(socket, context, is_finishing)?;
                Ok(Disposition::Stays)
            }
        });
        if has_more && self.conns.get(id).is_some() {
            self.to_write.insert(id);
        }
    }

    /// Retries feeding the core the peer bytes that it could not accept earlier.
    fn feed_held(&mut self, net: &mut dyn Net, now: Nanos) -> bool {
        let mut moved = false;
        for id in std::mem::take(&mut self.streams_with_pending_input) {
            self.step(net, now, id, |Conn { part, .. }, context| {
                let ConnRole::Stream(stream) = part else { return Ok(Disposition::Stays) };
                let disposition = stream.feed_held(context);
                moved |= context.has_core_work || disposition != Disposition::Stays;
                Ok(disposition)
            });
        }
        moved
    }

    fn fire_timers(&mut self, net: &mut dyn Net, now: Nanos) -> bool {
        let mut moved = false;
        if self.drain_until.is_some_and(|at| now >= at) {
            for id in self.clients() {
                moved = true;
                // A session sends its error first.
                self.serve(net, id, now);
                self.close(net, id, &Ending::GraceOver, now);
            }
        }
        while let Some((at, id)) = self.timers.first().copied()
            && at <= now
        {
            moved = true;
            self.timers.remove(&(at, id));
            let Some(conn) = self.conns.get_mut(id) else { continue };
            conn.socket.timer = None;
            self.close(net, id, &Ending::TookTooLong, now);
        }
        moved
    }

    fn clients(&self) -> Vec<ConnId> {
        let is_client = |id: &ConnId| self.conns.get(*id).is_some_and(|conn| conn.part.is_client());
        self.conns.ids().into_iter().filter(is_client).collect()
    }

    /// Closes a connection and releases its resources.
    fn close(&mut self, net: &mut dyn Net, id: ConnId, why: &Ending, now: Nanos) {
        let Some(Conn { mut socket, part, .. }) = self.conns.remove(id) else { return };
        socket.send_close_notify(net);
        net.close(id);
        self.endings.count(why);

        // Release the connection's timer and its slot at the listener.
        if let Some(at) = socket.timer {
            self.timers.remove(&(at, id));
        }
        self.to_write.remove(&id);
        self.streams_with_pending_input.remove(&id);
        match (socket.listener, &self.upstream) {
            (Some(listener), Some(upstream)) => upstream.report_closed(listener, why),
            (Some(listener), None) => self.entrance.release_slot(listener, Some(id)),
            (None, _) => {}
        }

        // Report a failed TLS handshake.
        if let ConnRole::Greeting(Greeting { dial, .. }) = &part
            && let Ending::BadTls(why) = why
        {
            let event = self.distrust.report(&socket.address, dial.is_some(), why, now);
            self.events.extend(event);
        }

        // End the session, link or request that used the connection.
        match part {
            ConnRole::Client(client) => {
                self.sessions.remove(&client.session);
                if let Some(mut front) = self.backend.front() {
                    front.close_session(client.session);
                    self.has_core_work = true;
                }
            }
            ConnRole::Resp(client) => self.resp_closed(id, &client),
            ConnRole::Splice(splice) => self.close(net, splice.other, why, now),
            ConnRole::Greeting(Greeting { dial: Some(token), .. }) => {
                let is_refused = matches!(why, Ending::BadTls(_));
                let why = why.to_string();
                self.events.push_back(Event::DialFailed { token, why, is_refused });
            }
            ConnRole::Stream(stream) if stream.is_up => self.link_down(net, stream.peer, why, now),
            ConnRole::Stream(Stream { peer, link, .. }) => {
                // The stream belonged to an incomplete link.
                if let Some(streams) = self.links.give_up(peer, link) {
                    for other in streams.into_iter().flatten() {
                        self.close(net, other, why, now);
                    }
                    self.events.push_back(Event::LinkDown(peer, link, why.to_string()));
                }
            }
            ConnRole::Operator(mut operator) => {
                self.board.search_bytes -= operator.charged_bytes;
                operator.report_left(id, &mut self.board);
            }
            ConnRole::Arrived(_) | ConnRole::Refused(_) | ConnRole::Greeting(_) => {}
        }
    }

    /// Takes a link down: all its streams close.
    fn link_down(&mut self, net: &mut dyn Net, peer: NodeId, why: &Ending, now: Nanos) {
        let Some(link) = self.links.take(peer) else { return };
        for id in link.streams {
            if let Some(Conn { part: ConnRole::Stream(stream), .. }) = self.conns.get_mut(id) {
                stream.is_up = false;
            }
            self.close(net, id, why, now);
        }
        if let Some(core) = self.backend.core() {
            core.disconnected(peer);
            self.has_core_work = true;
        }
        self.events.push_back(Event::LinkDown(peer, link.name, why.to_string()));
    }

    /// Handles EOF on one stream. The peer's last messages may still arrive on the other.
    fn stream_ended(&mut self, net: &mut dyn Net, id: ConnId, now: Nanos) {
        let Some(Conn { part: ConnRole::Stream(stream), .. }) = self.conns.get(id) else { return };
        let peer = stream.peer;
        let Some(link) = self.links.up(peer) else { return };
        link.ended += 1;
        if link.ended == link.streams.len() {
            return self.link_down(net, peer, &Ending::HungUp, now);
        }
        for other in link.streams {
            if let Some(Conn { socket, part: ConnRole::Stream(stream), .. }) =
                self.conns.get_mut(other)
                && !stream.has_received_eof
            {
                socket.deadline = Some(now + self.limits.other_stream_ns);
                self.queue(other);
            }
        }
    }

    fn report_drained(&mut self) {
        let is_draining = self.drain_until.is_some() && !self.has_reported_drained;
        if is_draining && self.threads.clients() == 0 && self.clients().is_empty() {
            self.has_reported_drained = true;
            self.events.push_back(Event::ClientsGone);
        }
    }
}

fn broken_listener(error: &io::Error) -> Error {
    Error::new(sqlstate::IO_ERROR, format!("cannot accept connections: {error}"))
}
