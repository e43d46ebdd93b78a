//! HTTP connections to the admin listener, from load balancers, scrapers and operators.
//!
//! - Health checks are answered in the turn that reads them. Any other request becomes an event,
//!   and waits for the control plane's `Respond` command.
//! - Requests are served one at a time. Nothing is read while a response is pending or unsent,
//!   which throttles a client that does not read.
//! - Every state has a deadline, because connections are limited. At the limit, the oldest one is
//!   closed at once.

use std::io;
use std::sync::Arc;

use phantom_base::Nanos;
use phantom_node::core::NodeCore;
use phantom_node::health::{Health, Profile};
use phantom_wire::http::{CONTINUE, Heard, HttpSession, Request, Response};

use super::ending::Ending;
use super::socket::Socket;
use super::{Fate, Hands, WRITE_BYTES_A_TURN};
use crate::traffic::Event;

/// How much is read in a turn, in bytes: a hundred checks, if somebody sends them without waiting.
const READ_BYTES: usize = 4 << 10;
/// How long a later request may take, or an answer: a scraper comes back within a minute.
const IDLE_NS: Nanos = 75_000_000_000;

/// The state that health checks use in addition to the core's.
#[derive(Debug, Default)]
pub struct Board {
    /// The control plane's latest description of the node.
    pub profile: Arc<Profile>,
    /// When `profile` was received.
    pub described_at: Nanos,
    /// How many health checks have told a load balancer to send clients here.
    pub invitations: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// It needs more bytes.
    #[default]
    Reading,
    /// The control plane has its request.
    Asked,
    /// Reading resumes once the response is sent.
    Answered,
    /// The connection closes once the response is sent.
    LeadershipTransfer,
    /// Input is drained until the client closes: unread bytes would cause a reset and lose the
    /// response.
    Lingering,
}

/// An HTTP connection to the admin listener.
#[derive(Debug, Default)]
pub struct Operator {
    session: HttpSession,
    phase: Phase,
    has_ended: bool,
}

impl Operator {
    /// Whether the connection can accept more input now.
    pub fn wants_bytes(&self) -> bool {
        matches!(self.phase, Phase::Reading | Phase::Lingering)
    }

    /// Whether the control plane is handling a request of this connection.
    pub fn is_owed_an_answer(&self) -> bool {
        self.phase == Phase::Asked
    }

    /// Reads the socket once.
    pub fn read(&mut self, socket: &mut Socket, hands: &mut Hands<'_>) -> io::Result<Fate> {
        if !self.wants_bytes() {
            return Ok(Fate::Stays);
        }
        let into = hands.buffer.get_mut(..READ_BYTES).expect("that of clients is larger");
        let Some(count) = socket.recv(hands.net, into)? else { return Ok(Fate::Stays) };
        self.has_ended |= count == 0;
        if self.phase == Phase::Reading {
            self.session.feed(into.get(..count).unwrap_or_default());
        }
        self.serve(socket, hands)
    }

    /// Queues the control plane's response; ignored if no request is pending.
    pub fn resume(&mut self, socket: &mut Socket, response: &Response) {
        if self.phase == Phase::Asked {
            self.respond(socket, response);
        }
    }

    /// Sends queued output, and processes buffered requests.
    pub fn serve(&mut self, socket: &mut Socket, hands: &mut Hands<'_>) -> io::Result<Fate> {
        let mut budget = WRITE_BYTES_A_TURN;
        loop {
            socket.flush(hands.net, &mut budget)?;
            match self.phase {
                Phase::Answered if socket.has_sent_all() => self.phase = Phase::Reading,
                Phase::LeadershipTransfer if socket.has_sent_all() => {
                    socket.finish(hands.net)?;
                    socket.deadline = Some(hands.now + hands.limits.linger_ns);
                    self.phase = Phase::Lingering;
                }
                Phase::Reading => match self.session.hear(self.has_ended) {
                    Heard::Nothing if self.has_ended => return Ok(Fate::Closes(Ending::Answered)),
                    Heard::Nothing => return Ok(Fate::Stays),
                    Heard::Expectation => socket.push(CONTINUE.to_vec()),
                    Heard::Wrong(refusal) => self.respond(socket, &refusal),
                    Heard::Request(request) => self.take(request, socket, hands),
                },
                Phase::Lingering if self.has_ended => return Ok(Fate::Closes(Ending::Answered)),
                _ => return Ok(Fate::Stays),
            }
        }
    }

    fn take(&mut self, request: Request, socket: &mut Socket, hands: &mut Hands<'_>) {
        socket.deadline = Some(hands.now + IDLE_NS);
        let role_status = hands.core.as_deref_mut().map(NodeCore::role_status).unwrap_or_default();
        let age_ns = hands.now.saturating_sub(hands.board.described_at);
        if let Some(checked) =
            (Health { role_status, profile: &hands.board.profile, age_ns }).check(&request)
        {
            hands.board.invitations += u64::from(checked.invites);
            self.respond(socket, &checked.response);
        } else {
            self.phase = Phase::Asked;
            let (conn, from, admission) =
                (socket.id, socket.address.clone(), hands.security.admission(socket));
            hands.events.push_back(Event::Http { conn, from, admission, request });
        }
    }

    fn respond(&mut self, socket: &mut Socket, response: &Response) {
        let (bytes, is_last) = self.session.respond(response);
        socket.push(bytes);
        self.phase = if is_last { Phase::LeadershipTransfer } else { Phase::Answered };
    }
}
