//! A client's connection and its session in a front.

use std::io;

use phantom_base::{Error, Nanos, Severity, sqlstate};
use phantom_protocol::pg::refusal::Refusal;
use phantom_session::{Protocol, SessionId};

use super::ending::Ending;
use super::socket::Socket;
use super::{ConnRole, Disposition, StepContext, WRITE_BYTES_A_TURN};
use crate::traffic::Event;

/// The most bytes taken from a session at once.
const TAKE_BYTES: usize = 256 << 10;

/// The state of a client connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The client has not begun its session.
    Starting,
    Serving,
    /// The client has half-closed; the session answers the input that it has.
    HalfClosed,
    /// The client's input ended the session, whose final output is still to be sent.
    BadInput,
    /// The final output is sent; input is drained until the client closes or falls silent, at most up to this time.
    Lingering(Nanos),
}

/// Reads a new client's first bytes, then opens a session or refuses it.
///
/// A client that leaves before sending anything never takes a session. `part` is updated even if
/// the connection then fails, so that the caller closes an opened session.
pub fn greet(
    protocol: Protocol,
    part: &mut ConnRole,
    socket: &mut Socket,
    context: &mut StepContext<'_>,
) -> io::Result<Disposition> {
    let Some(count) = socket.recv(context.net, context.buffer)? else {
        return Ok(Disposition::Stays);
    };
    if count == 0 {
        return Ok(Disposition::Closes(Ending::ClientLeft));
    }

    let opened = match context.backend.front() {
        _ if context.is_starting => Err(starting_up()),
        Some(mut front) => front.open_session(protocol, &socket.address),
        None => return Ok(Disposition::Closes(Ending::NoCore)),
    };

    // A refused client's bytes are parsed too, so that it gets the error in its protocol.
    match opened {
        Ok(session) => {
            context.opened = Some(session);
            let mut client = Client::new(session);
            let disposition = client.feed(count, socket, context);
            *part = ConnRole::Client(client);
            disposition
        }
        Err(error) => {
            let mut refused = Refused::new(Refusal::new(error));
            let disposition = refused.handle_input(count, socket, context);
            *part = ConnRole::Refused(refused);
            disposition
        }
    }
}

/// PostgreSQL's answer during startup, after which libpq tries its next host.
fn starting_up() -> Error {
    Error::new(sqlstate::CANNOT_CONNECT_NOW, "the database system is starting up")
        .with_severity(Severity::Fatal)
        .with_hint("A node serves once it has read its log and reached a majority of its cluster.")
}

/// A client that has a session.
#[derive(Debug)]
pub struct Client {
    pub session: SessionId,
    /// Bytes that the session has not taken.
    pending_input: Vec<u8>,
    phase: Phase,
}

impl Client {
    pub fn new(session: SessionId) -> Self {
        Self { session, pending_input: Vec::new(), phase: Phase::Starting }
    }

    /// Whether the connection can accept more input now.
    pub fn wants_bytes(&self) -> bool {
        match self.phase {
            Phase::Starting | Phase::Serving => self.pending_input.is_empty(),
            Phase::HalfClosed | Phase::BadInput => false,
            Phase::Lingering(_) => true,
        }
    }

    /// Reads the socket once and feeds the session.
    pub fn read(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        if !self.wants_bytes() {
            return Ok(Disposition::Stays);
        }
        let Some(count) = socket.recv(context.net, context.buffer)? else {
            return Ok(Disposition::Stays);
        };
        if let Phase::Lingering(end) = self.phase {
            socket.deadline = Some(end.min(context.now + context.limits.linger_ns));
            return Ok(if count == 0 {
                Disposition::Closes(Ending::SessionEnded)
            } else {
                Disposition::Stays
            });
        }
        self.feed(count, socket, context)
    }

    /// Feeds the bytes just read to the session; a count of 0 means EOF.
    fn feed(
        &mut self,
        count: usize,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        let Some(mut front) = context.backend.front() else {
            return Ok(Disposition::Closes(Ending::NoCore));
        };
        let bytes = context.buffer.get(..count).unwrap_or_default();
        if bytes.is_empty() {
            self.phase = Phase::HalfClosed;
            front.feed_session(self.session, b"");
        } else {
            if self.phase == Phase::Starting {
                let transport = phantom_pg_catalog::Transport {
                    local_address: context.net.local_address(socket.id),
                    encryption: socket
                        .filter()
                        .encryption()
                        .and_then(|encryption| Some(encryption.negotiated()?.into())),
                };
                front.admit_to_session(self.session, context.security.admission(socket), transport);
            }
            let taken = front.feed_session(self.session, bytes);
            self.pending_input.extend_from_slice(bytes.get(taken..).unwrap_or_default());
            if front.session_is_closing(self.session) {
                self.phase = Phase::BadInput;
            }
        }
        context.has_core_work = true;
        self.serve(socket, context)
    }

    /// Feeds the session any held input, and forwards its events and output.
    pub fn serve(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        let Some(mut front) = context.backend.front() else {
            return Ok(Disposition::Closes(Ending::NoCore));
        };
        if context.is_draining {
            front.drain_session(self.session, context.is_grace_over);
        }

        // Feed the session and send its output, until the socket or the session has to wait.
        let mut budget = WRITE_BYTES_A_TURN;
        loop {
            if !self.pending_input.is_empty() {
                let taken = front.feed_session(self.session, &self.pending_input);
                self.pending_input.drain(..taken);
                if self.pending_input.is_empty() {
                    self.pending_input = Vec::new();
                }
                if taken > 0 && front.session_is_closing(self.session) {
                    self.phase = Phase::BadInput;
                }
                context.has_core_work |= taken > 0;
            }
            while let Some(event) = front.next_session_event(self.session) {
                let session_event = Event::Session(self.session, event.id, event.kind, event.body);
                context.events.push_back(session_event);
            }
            socket.hand_over(context.net);
            socket.flush(context.net, &mut budget)?;
            if !socket.has_sent_all() {
                break;
            }
            let Some(out) = front.take_session_out(self.session, TAKE_BYTES) else { break };
            context.has_core_work |= out.goes_on | context.backend.post_releases();
            socket.push(out.bytes);
            front = context.backend.front().expect("the backend has not changed");
        }

        // The login deadline ends with the startup phase.
        if self.phase == Phase::Starting && !front.session_is_starting(self.session) {
            self.phase = Phase::Serving;
            socket.deadline = None;
        }

        // Close a finished session. After bad input, linger so that the client can read the error.
        let is_over = socket.has_sent_all()
            && front.session_is_closing(self.session)
            && !front.session_awaits_releases(self.session);
        if is_over && !matches!(self.phase, Phase::Lingering(_)) {
            // A bad message may have waited behind a statement, and so ended the session after it was fed.
            let has_bad_input = self.phase == Phase::BadInput
                || self.phase != Phase::HalfClosed && front.session_has_refused_input(self.session);
            if !has_bad_input || socket.has_ended() {
                let has_left = self.phase == Phase::HalfClosed;
                let ending = if has_left { Ending::ClientLeft } else { Ending::SessionEnded };
                return Ok(Disposition::Closes(ending));
            }
            socket.finish(context.net)?;
            self.phase = Phase::Lingering(context.now + context.limits.linger_max_ns);
            socket.deadline = Some(context.now + context.limits.linger_ns);
        }
        Ok(Disposition::Stays)
    }
}

/// A client that is refused a session, and receives the reason.
#[derive(Debug)]
pub struct Refused {
    refusal: Refusal,
    is_answered: bool,
}

impl Refused {
    pub fn new(refusal: Refusal) -> Self {
        Self { refusal, is_answered: false }
    }

    /// Reads and answers the first message, then drains input until the client closes.
    pub fn read(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        let Some(count) = socket.recv(context.net, context.buffer)? else {
            return Ok(Disposition::Stays);
        };
        self.handle_input(count, socket, context)
    }

    fn handle_input(
        &mut self,
        count: usize,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        if count == 0 {
            return Ok(Disposition::Closes(Ending::Refused));
        }
        if !self.is_answered {
            let bytes = context.buffer.get(..count).unwrap_or_default();
            let mut answer = Vec::new();
            self.is_answered = self.refusal.feed(bytes, &mut answer);
            socket.push(answer);
        }
        self.write(socket, context)
    }

    /// Sends the refusal, then shuts down the write side.
    pub fn write(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        let had_all = socket.has_sent_all();
        socket.flush(context.net, &mut WRITE_BYTES_A_TURN.clone())?;
        if self.is_answered && !had_all && socket.has_sent_all() {
            socket.finish(context.net)?;
            socket.deadline = Some(context.now + context.limits.linger_ns);
        }
        Ok(Disposition::Stays)
    }
}
