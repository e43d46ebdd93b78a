//! HTTP connections: to the admin listener, and to the search listener.
//!
//! - Health checks are answered in the turn that reads them. Any other request becomes an event,
//!   and waits for the control plane's `Respond` command.
//! - Requests are served one at a time. Nothing is read while a response is pending or unsent,
//!   which throttles a client that does not read.
//! - Every state has a deadline, because connections are limited. At the limit, the oldest admin
//!   connection is closed at once.
//! - Search connections count as clients, take large bodies, and have no health checks.

use std::io;
use std::sync::Arc;

use phantom_base::Nanos;
use phantom_node::core::NodeCore;
use phantom_protocol::http::{CONTINUE, HttpSession, Parsed, Request, Response};
use phantom_session::health::{Health, Profile};

use super::ending::Ending;
use super::socket::Socket;
use super::{Disposition, StepContext, WRITE_BYTES_A_TURN};
use crate::net::ConnId;
use crate::traffic::Event;

/// The most bytes to read in a turn: enough for a hundred pipelined checks.
const READ_BYTES: usize = 4 << 10;
/// The timeout for a later request or for an answer. A metrics scraper comes back within a minute.
const IDLE_NS: Nanos = 75_000_000_000;

/// How long a search client may take over a request or a response, or stay idle.
const SEARCH_IDLE_NS: Nanos = 600_000_000_000;
/// The request bodies of all search connections together, from arrival to response, in bytes.
const SEARCH_BYTES_MAX: usize = 256 << 20;
/// A search request of up to this many bytes is accepted even beyond that limit.
const SMALL_BYTES: usize = 64 << 10;

/// The state that HTTP connections share, mostly for health checks.
#[derive(Debug, Default)]
pub struct HttpState {
    /// The control plane's latest description of the node.
    pub profile: Arc<Profile>,
    /// When `profile` was received.
    pub described_at: Nanos,
    /// The number of health check responses that directed a load balancer to send clients here.
    pub invitations: u64,
    /// The sum of `Operator::charged_bytes`.
    pub search_bytes: usize,
    /// The search clients that have left with a request pending, and are not yet reported.
    pub departed_clients: Vec<ConnId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// More bytes are needed.
    #[default]
    Reading,
    /// The control plane has its request.
    Asked,
    /// Reading resumes once the response is sent.
    Answered,
    /// The connection closes once the response is sent.
    Closing,
    /// Input is drained until the client closes: unread bytes would cause a reset and lose the
    /// response.
    Lingering,
}

/// An HTTP connection.
#[derive(Debug, Default)]
pub struct Operator {
    session: HttpSession,
    phase: Phase,
    has_ended: bool,
    /// Whether a search request is pending, and its client is not known to have left.
    is_awaited: bool,
    /// Whether it came to the search listener.
    pub is_search: bool,
    /// The bytes of search requests that it buffers, or that the control plane holds for it.
    pub charged_bytes: usize,
}

impl Operator {
    /// A connection to the search listener.
    pub fn for_search() -> Self {
        Self { session: HttpSession::for_large_bodies(), is_search: true, ..Self::default() }
    }

    /// Whether the connection can accept more input now.
    pub fn wants_bytes(&self) -> bool {
        matches!(self.phase, Phase::Reading | Phase::Lingering)
    }

    /// Whether the control plane is handling a request of this connection.
    pub fn is_owed_an_answer(&self) -> bool {
        self.phase == Phase::Asked
    }

    /// Reports, once for each pending search request, that its client has left.
    pub fn report_left(&mut self, id: ConnId, board: &mut HttpState) {
        if std::mem::take(&mut self.is_awaited) {
            board.departed_clients.push(id);
        }
    }

    /// Reads the socket once.
    pub fn read(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        if !self.wants_bytes() {
            return Ok(Disposition::Stays);
        }
        let size = if self.is_search { context.buffer.len() } else { READ_BYTES };
        let into = context.buffer.get_mut(..size).expect("the shared buffer is large enough");
        let Some(count) = socket.recv(context.net, into)? else { return Ok(Disposition::Stays) };
        self.has_ended |= count == 0;
        if self.phase == Phase::Reading {
            self.session.feed(into.get(..count).unwrap_or_default());
        }
        if self.is_search {
            self.charge(context.board);
            if context.board.search_bytes > SEARCH_BYTES_MAX && self.charged_bytes > SMALL_BYTES {
                self.session.abandon();
                self.charge(context.board);
                let why = "too many large requests are in progress; try again later";
                self.respond(socket, &Response::refusal(429, why));
            }
        }
        self.serve(socket, context)
    }

    fn charge(&mut self, board: &mut HttpState) {
        board.search_bytes -= self.charged_bytes;
        self.charged_bytes = self.session.buffered_bytes();
        board.search_bytes += self.charged_bytes;
    }

    /// Queues the control plane's response; ignored if no request is pending.
    pub fn resume(&mut self, socket: &mut Socket, response: &Response) {
        if self.phase == Phase::Asked {
            self.respond(socket, response);
        }
    }

    /// Sends queued output, and processes buffered requests.
    pub fn serve(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        let mut budget = WRITE_BYTES_A_TURN;
        if self.is_search && self.phase == Phase::Answered {
            self.charge(context.board);
            socket.deadline = Some(context.now + SEARCH_IDLE_NS);
        }
        loop {
            socket.flush(context.net, &mut budget)?;
            match self.phase {
                Phase::Answered if socket.has_sent_all() => self.phase = Phase::Reading,
                Phase::Closing if socket.has_sent_all() => {
                    socket.finish(context.net)?;
                    socket.deadline = Some(context.now + context.limits.linger_ns);
                    self.phase = Phase::Lingering;
                }
                Phase::Reading => match self.session.parse(self.has_ended) {
                    Parsed::Nothing if self.has_ended => {
                        return Ok(Disposition::Closes(Ending::Answered));
                    }
                    Parsed::Nothing
                        if self.is_search && context.is_draining && self.session.is_idle() =>
                    {
                        return Ok(Disposition::Closes(Ending::Drained));
                    }
                    Parsed::Nothing => return Ok(Disposition::Stays),
                    Parsed::Expectation => socket.push(CONTINUE.to_vec()),
                    Parsed::Wrong(refusal) => self.respond(socket, &refusal),
                    Parsed::Request(request) if self.is_search => {
                        self.take_search(request, socket, context);
                    }
                    Parsed::Request(request) => self.take(request, socket, context),
                },
                Phase::Lingering if self.has_ended => {
                    return Ok(Disposition::Closes(Ending::Answered));
                }
                // A client that has only half-closed may still read, so the connection stays.
                Phase::Asked if socket.is_ending || self.has_ended => {
                    self.report_left(socket.id, context.board);
                    return Ok(Disposition::Stays);
                }
                _ => return Ok(Disposition::Stays),
            }
        }
    }

    fn take(&mut self, request: Request, socket: &mut Socket, context: &mut StepContext<'_>) {
        socket.deadline = Some(context.now + IDLE_NS);
        let role_status = context.backend.core().map_or_default(NodeCore::role_status);
        let age_ns = context.now.saturating_sub(context.board.described_at);
        if let Some(checked) =
            (Health { role_status, profile: &context.board.profile, age_ns }).check(&request)
        {
            context.board.invitations += u64::from(checked.invites);
            self.respond(socket, &checked.response);
        } else {
            self.phase = Phase::Asked;
            let (conn, from, admission) =
                (socket.id, socket.address.clone(), context.security.admission(socket));
            context.events.push_back(Event::Http { conn, from, admission, request });
        }
    }

    fn take_search(
        &mut self,
        request: Request,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) {
        socket.deadline = Some(context.now + SEARCH_IDLE_NS);
        if context.is_starting {
            self.charge(context.board);
            return self.respond(socket, &Response::refusal(503, "this node is starting"));
        }
        (self.phase, self.is_awaited) = (Phase::Asked, true);
        let (conn, from, admission) =
            (socket.id, socket.address.clone(), context.security.admission(socket));
        context.events.push_back(Event::Search { conn, from, admission, request });
    }

    fn respond(&mut self, socket: &mut Socket, response: &Response) {
        let (bytes, is_last) = self.session.respond(response);
        socket.push(bytes);
        self.is_awaited = false;
        self.phase = if is_last { Phase::Closing } else { Phase::Answered };
    }
}
