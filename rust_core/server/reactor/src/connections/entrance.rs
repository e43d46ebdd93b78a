//! Accepting and dialling connections: listeners, their connection limits, and `accept` errors.

use std::collections::VecDeque;
use std::io;

use phantom_base::{Error, Nanos};

use super::greeting::{Greeting, framed};
use super::operators::Operator;
use super::socket::Socket;
use super::splice::Splice;
use super::threads::Accepted;
use super::{Conn, ConnRole, Connections, Ending, Limits, broken_listener};
use crate::filter::Filter;
use crate::net::{AcceptError, ConnId, ListenerId, Net};
use crate::traffic::Event;

/// The most connections that a listener accepts in one turn.
const ACCEPTS_A_TURN: usize = 64;
/// How long a listener pauses after running out of descriptors.
const SHORTAGE_NS: Nanos = 100_000_000;
/// The minimum interval between reports that a listener is full.
const FULL_REPORT_INTERVAL_NS: Nanos = 60_000_000_000;

/// The protocol that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    /// Clients of the PostgreSQL protocol.
    Clients,
    /// PostgreSQL clients whose sessions start read-only.
    Readers,
    /// Clients of the Redis protocol.
    Resp,
    /// HTTP clients of the search API.
    Search,
    /// HTTP clients of the admin API.
    Operators,
    /// Other nodes.
    Peers,
}

#[derive(Debug)]
struct ListenerState {
    kind: ListenerKind,
    /// The backlog may hold pending connections.
    has_backlog: bool,
    is_open: bool,
    /// The earliest time to retry after running out of descriptors.
    not_before: Nanos,
    full_reported_at: Option<Nanos>,
}

/// The connection limit and count for one kind of listener.
#[derive(Clone, Copy, Debug)]
struct Quota {
    slots: usize,
    taken: usize,
}

/// The listeners, indexed by `ListenerId`, and their connection limits.
#[derive(Debug)]
pub struct Entrance {
    states: Vec<ListenerState>,
    clients: Quota,
    peers: Quota,
    operators: Quota,
    /// The open admin connections, oldest first.
    oldest_operators: VecDeque<ConnId>,
}

impl Entrance {
    /// Starts without listeners, with the given connection limits.
    pub fn new(limits: &Limits) -> Self {
        let quota = |slots| {
            assert!(slots > 0, "a listener must admit at least one connection");
            Quota { slots, taken: 0 }
        };
        let (clients, peers) = (quota(limits.clients_max), quota(limits.peers_max));
        let operators = quota(limits.operators_max);
        Self { states: Vec::new(), clients, peers, operators, oldest_operators: VecDeque::new() }
    }

    fn quota(&mut self, kind: ListenerKind) -> &mut Quota {
        match kind {
            ListenerKind::Operators => &mut self.operators,
            ListenerKind::Clients
            | ListenerKind::Readers
            | ListenerKind::Resp
            | ListenerKind::Search => &mut self.clients,
            ListenerKind::Peers => &mut self.peers,
        }
    }

    fn is_full(&self, kind: ListenerKind) -> bool {
        let quota = match kind {
            ListenerKind::Operators => self.operators,
            ListenerKind::Clients
            | ListenerKind::Readers
            | ListenerKind::Resp
            | ListenerKind::Search => self.clients,
            ListenerKind::Peers => self.peers,
        };
        quota.taken >= quota.slots
    }

    fn waits(&self, state: &ListenerState) -> bool {
        state.is_open && state.has_backlog && !self.is_full(state.kind)
    }

    /// Records that a listener has pending connections.
    pub fn mark_backlog(&mut self, listener: ListenerId) {
        if let Some(state) = self.states.get_mut(listener.0 as usize) {
            state.has_backlog = true;
        }
    }

    /// Frees the slot of a closed connection that this listener accepted. `id` is `None` if a session
    /// thread had it.
    pub fn release_slot(&mut self, listener: ListenerId, id: Option<ConnId>) {
        let kind = self.state(listener).kind;
        self.quota(kind).taken -= 1;
        if kind == ListenerKind::Operators {
            self.oldest_operators.retain(|operator| Some(*operator) != id);
        }
    }

    /// Whether a pending connection can be accepted now.
    pub fn can_accept(&self, now: Nanos) -> bool {
        self.states.iter().any(|state| self.waits(state) && now >= state.not_before)
    }

    /// When a listener that ran out of descriptors should retry.
    pub fn wakes_at(&self) -> Nanos {
        let waiting = self.states.iter().filter(|state| self.waits(state));
        waiting.map(|state| state.not_before).min().unwrap_or(Nanos::MAX)
    }

    fn acceptable_kind(&self, listener: ListenerId, now: Nanos) -> Option<ListenerKind> {
        let state = self.states.get(listener.0 as usize)?;
        (self.waits(state) && now >= state.not_before).then_some(state.kind)
    }

    /// Whether to report that a listener is full; if so, records the time.
    fn take_full_report(&mut self, listener: ListenerId, now: Nanos) -> bool {
        let Some(state) = self.states.get(listener.0 as usize) else { return false };
        let is_full = state.is_open && state.has_backlog && self.is_full(state.kind);
        let is_due = state.full_reported_at.is_none_or(|at| now >= at + FULL_REPORT_INTERVAL_NS);
        if is_full && is_due {
            self.state(listener).full_reported_at = Some(now);
        }
        is_full && is_due
    }

    fn state(&mut self, listener: ListenerId) -> &mut ListenerState {
        self.states.get_mut(listener.0 as usize).expect("a listening socket has a listener")
    }

    /// Marks all client listeners as closed, and returns them.
    pub fn close_clients(&mut self) -> Vec<ListenerId> {
        self.client_listeners()
            .map(|(listener, state)| {
                state.is_open = false;
                listener
            })
            .collect()
    }

    fn client_listeners(&mut self) -> impl Iterator<Item = (ListenerId, &mut ListenerState)> {
        let all = self.states.iter_mut().enumerate();
        all.filter(|(_, state)| {
            matches!(
                state.kind,
                ListenerKind::Clients
                    | ListenerKind::Readers
                    | ListenerKind::Resp
                    | ListenerKind::Search
            )
        })
        .map(|(at, state)| {
            (ListenerId(u32::try_from(at).expect("the listener count is small")), state)
        })
    }
}

impl Connections {
    /// Serves a listening socket. Clients are refused with `57P03` until the control plane admits them.
    pub fn add_listener(&mut self, listener: ListenerId, kind: ListenerKind) {
        let states = &mut self.entrance.states;
        assert_eq!(
            listener.0 as usize,
            states.len(),
            "listeners are added in the order of sockets"
        );
        states.push(ListenerState {
            kind,
            has_backlog: true,
            is_open: true,
            not_before: 0,
            full_reported_at: None,
        });
    }

    /// Accepts pending connections; returns whether it made progress.
    pub(super) fn accept_pending(&mut self, net: &mut dyn Net, now: Nanos) -> Result<bool, Error> {
        let mut moved = false;
        for at in 0..self.entrance.states.len() {
            let listener = ListenerId(u32::try_from(at).expect("the listener count is small"));
            for _ in 0..ACCEPTS_A_TURN {
                let Some(kind) = self.entrance.acceptable_kind(listener, now) else {
                    if self.entrance.take_full_report(listener, now) {
                        self.events.push_back(Event::ListenerFull(listener));
                    }
                    break;
                };
                match net.accept(listener) {
                    Ok((id, from)) => {
                        moved = true;
                        self.entrance.quota(kind).taken += 1;

                        // Pass the socket to a session thread, or serve it on this one.
                        let accepted = Accepted { listener, kind, from };
                        if self.threads.takes(kind) {
                            self.threads.assign(net.release(id), accepted);
                        } else {
                            self.admit(id, accepted, now);
                        }
                        if kind == ListenerKind::Operators {
                            self.keep_a_slot(net, now);
                            self.entrance.oldest_operators.push_back(id);
                        }
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        self.entrance.state(listener).has_backlog = false;
                    }
                    Err(error) => {
                        moved = true;

                        // Back off while resources are short. Only a broken listener is fatal.
                        match AcceptError::of(&error) {
                            AcceptError::OneClient => {}
                            AcceptError::Shortage => {
                                self.entrance.state(listener).not_before = now + SHORTAGE_NS;
                            }
                            AcceptError::Broken => return Err(broken_listener(&error)),
                        }
                        self.events.push_back(Event::AcceptFailed(listener, error.to_string()));
                    }
                }
            }
        }
        Ok(moved)
    }

    /// At the admin connection limit, closes the oldest one that awaits no response. Anyone may
    /// connect there, and a load balancer whose health checks were locked out would end all
    /// sessions on all nodes.
    fn keep_a_slot(&mut self, net: &mut dyn Net, now: Nanos) {
        if !self.entrance.is_full(ListenerKind::Operators) {
            return;
        }
        let is_owed_nothing = |id: &ConnId| {
            let part = self.conns.get(*id).map(|conn| &conn.part);
            matches!(part, Some(ConnRole::Operator(operator)) if !operator.is_owed_an_answer())
        };
        if let Some(id) = self.entrance.oldest_operators.iter().copied().find(is_owed_nothing) {
            self.close(net, id, &Ending::TookTooLong, now);
        }
    }

    /// Starts serving an accepted connection on this thread.
    pub(super) fn admit(&mut self, id: ConnId, accepted: Accepted, now: Nanos) {
        let Accepted { listener, kind, from } = accepted;
        let mut socket = Socket::new(id, Some(listener), from, self.security.filter(kind));
        // Writability is not assumed: it arrives as one edge-triggered event.
        let Limits { handshake_ns, startup_ns, .. } = self.limits;
        let (part, timeout_ns) = match kind {
            ListenerKind::Peers => (ConnRole::Greeting(Greeting::new(None)), handshake_ns),
            ListenerKind::Operators => (ConnRole::Operator(Box::default()), handshake_ns),
            ListenerKind::Clients => (ConnRole::Arrived(phantom_session::Protocol::Pg), startup_ns),
            ListenerKind::Search => {
                (ConnRole::Operator(Box::new(Operator::for_search())), startup_ns)
            }
            ListenerKind::Resp => (ConnRole::Resp(Box::default()), startup_ns),
            ListenerKind::Readers => {
                (ConnRole::Arrived(phantom_session::Protocol::PgRead), startup_ns)
            }
        };
        socket.deadline = Some(now + timeout_ns);
        self.conns.put(id, Conn { socket, part, is_queued: false });
        self.queue(id);
    }

    /// Connects to a peer, and queues the first message.
    pub(super) fn dial(
        &mut self,
        net: &mut dyn Net,
        token: u64,
        to: &str,
        message: &[u8],
        now: Nanos,
    ) {
        match net.dial(to) {
            Ok(id) => {
                let mut socket = Socket::new(id, None, to.to_owned(), self.security.dial_filter());
                socket.deadline = Some(now + self.limits.handshake_ns);
                socket.push(framed(message));
                let part = ConnRole::Greeting(Greeting::new(Some(token)));
                self.conns.put(id, Conn { socket, part, is_queued: false });
                self.queue(id);
            }
            Err(error) => {
                let why = error.to_string();
                self.events.push_back(Event::DialFailed { token, why, is_refused: false });
            }
        }
    }

    /// Starts a new handshake on a connection that its peer has spliced to a third node.
    pub(super) fn dial_through(&mut self, token: u64, id: ConnId, message: &[u8], now: Nanos) {
        let (filter, deadline) = (self.security.dial_filter(), now + self.limits.handshake_ns);
        let Some((socket, greeting)) = self.greeting(id) else {
            let why = "the relay has closed the connection".to_owned();
            return self.events.push_back(Event::DialFailed { token, why, is_refused: false });
        };
        *greeting = Greeting::new(Some(token));
        socket.deadline = Some(deadline);
        socket.replace_filter(filter);
        socket.push(framed(message));
        self.queue(id);
    }

    /// Answers a peer's first message, and splices its connection to a new one.
    pub(super) fn splice(
        &mut self,
        net: &mut dyn Net,
        id: ConnId,
        to: &str,
        message: &[u8],
        now: Nanos,
    ) {
        let conn = self.conns.get_mut(id).filter(|conn| matches!(conn.part, ConnRole::Greeting(_)));
        let Some(conn) = conn else { return };
        let other = match net.dial(to) {
            Ok(other) => other,
            Err(error) => return self.close(net, id, &Ending::Lost(error.to_string()), now),
        };
        conn.socket.push(framed(message));
        conn.socket.replace_filter(Filter::Plain);
        conn.part = ConnRole::Splice(Splice::new(other));
        let mut socket = Socket::new(other, None, to.to_owned(), Filter::Plain);
        socket.deadline = Some(now + self.limits.handshake_ns);
        let part = ConnRole::Splice(Splice::new(id));
        self.conns.put(other, Conn { socket, part, is_queued: false });
        self.write_one(net, id, now);
    }

    /// Looks up a peer connection that is still in its handshake.
    pub(super) fn greeting(&mut self, id: ConnId) -> Option<(&mut Socket, &mut Greeting)> {
        match self.conns.get_mut(id)? {
            Conn { socket, part: ConnRole::Greeting(greeting), .. } => Some((socket, greeting)),
            _ => None,
        }
    }
}
