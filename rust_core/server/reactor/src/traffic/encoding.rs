//! The form in which events reach Python: as objects in the control plane, and as CBOR in a serving
//! process, where a frame is an array of events. Payloads are copied, never decoded.

use phantom_base::cbor::named::{self, Bytes};
use phantom_base::{GroupId, NodeId};
use phantom_protocol::http::Request;
use phantom_protocol::resp::Command;
use phantom_session::SessionId;
use phantom_session::pg::Admission;
use phantom_session::resp::Binding;
use serde::{Serialize, Serializer};

use super::{Event, Message, RespEvent};
use crate::net::ConnId;

type Payload<'a> = Bytes<&'a [u8]>;

/// Each variant has the name and the fields of a class in `phantomdb/core`, apart from `Core` and
/// `Session`, whose payloads Python decodes further.
#[derive(Serialize)]
#[serde(tag = "kind")]
enum NamedEvent<'a> {
    Core {
        message: Payload<'a>,
    },
    Session {
        session: SessionId,
        event: u64,
        request: &'a str,
        body: Payload<'a>,
    },
    ElectionDue {
        groups: &'a [GroupId],
    },
    ControlReceived {
        peer: NodeId,
        message: Payload<'a>,
    },
    Ended {
        token: u64,
        outcome: Payload<'a>,
    },
    FirstMessage {
        connection: u64,
        whence: &'a str,
        certified: Option<&'a str>,
        message: Payload<'a>,
    },
    Answered {
        token: u64,
        connection: u64,
        certified: Option<&'a str>,
        message: Payload<'a>,
    },
    DialFailed {
        token: u64,
        why: &'a str,
        is_refused: bool,
    },
    Distrusted {
        address: &'a str,
        dialled: bool,
        why: &'a str,
    },
    HttpRequest(HttpRequest<'a>),
    SearchRequest {
        http: HttpRequest<'a>,
    },
    LinkUp {
        peer: NodeId,
        link: Payload<'a>,
    },
    LinkDown {
        peer: NodeId,
        link: Payload<'a>,
        why: &'a str,
    },
    ListenerFull {
        listener: u32,
    },
    AcceptFailed {
        listener: u32,
        why: &'a str,
    },
    ClientsGone,
    SlowTurn {
        ms: u64,
        took: &'a str,
    },
    Panic {
        boundary: &'a str,
        location: &'a str,
        message: &'a str,
    },
    RespOpened {
        connection: u64,
        whence: &'a str,
        trust: &'a str,
        said: &'a str,
    },
    RespCommands {
        connection: u64,
        commands: Commands<'a>,
    },
    RespEnded {
        connection: u64,
    },
    RespClosed {
        connection: u64,
    },
    RespBindings {
        number: u64,
        bindings: &'a [Binding],
    },
    SharedCommands {
        connection: u64,
        role: Option<&'a str>,
        database: u8,
        protocol: u8,
        commands: Commands<'a>,
    },
    SearchLeft {
        connection: u64,
    },
    CatalogVersion {
        version: u64,
    },
}

#[derive(Serialize)]
struct HttpRequest<'a> {
    connection: u64,
    whence: &'a str,
    trust: &'a str,
    said: &'a str,
    method: &'a str,
    path: &'a str,
    query: &'a str,
    headers: &'a [(String, String)],
    body: Payload<'a>,
}

/// Redis commands, each a list of byte strings.
struct Commands<'a>(&'a [Command]);

struct Words<'a>(&'a Command);

impl Serialize for Commands<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(Words))
    }
}

impl Serialize for Words<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(Bytes))
    }
}

/// The page of `Event::Page` is left out, so that Python can take it without a copy.
impl Serialize for Event {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        NamedEvent::of(self).serialize(serializer)
    }
}

impl Serialize for Message {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let event = match self {
            Self::Event(event) => NamedEvent::of(event),
            Self::CatalogVersion(version) => NamedEvent::CatalogVersion { version: *version },
            Self::SearchLeft(conn) => NamedEvent::SearchLeft { connection: conn.number() },
            Self::SharedCommands(conn, commands, mode) => NamedEvent::SharedCommands {
                connection: conn.number(),
                role: mode.role.as_deref(),
                database: mode.database,
                protocol: 2 + u8::from(mode.is_resp3),
                commands: Commands(commands),
            },
        };
        event.serialize(serializer)
    }
}

/// Appends a batch of messages.
pub(super) fn encode(batch: &[Message], into: &mut Vec<u8>) {
    named::append(&batch, into);
}

impl<'a> NamedEvent<'a> {
    fn of(event: &'a Event) -> Self {
        match event {
            Event::Core(message) => Self::Core { message: Bytes(message) },
            Event::Session(session, event, request, body) => {
                Self::Session { session: *session, event: *event, request, body: Bytes(body) }
            }
            Event::ElectionDue(groups) => Self::ElectionDue { groups },
            Event::Control(peer, message) => {
                Self::ControlReceived { peer: *peer, message: Bytes(message) }
            }
            Event::Ended(token, outcome)
            | Event::Results(token, outcome)
            | Event::Page(token, outcome, _) => {
                Self::Ended { token: *token, outcome: Bytes(outcome) }
            }
            Event::First { conn, from, certified, message } => Self::FirstMessage {
                connection: conn.number(),
                whence: from,
                certified: certified.as_deref(),
                message: Bytes(message),
            },
            Event::Answer { token, conn, certified, message } => Self::Answered {
                token: *token,
                connection: conn.number(),
                certified: certified.as_deref(),
                message: Bytes(message),
            },
            &Event::DialFailed { token, ref why, is_refused } => {
                Self::DialFailed { token, why, is_refused }
            }
            &Event::Distrusted { ref with, dialled, ref why } => {
                Self::Distrusted { address: with, dialled, why }
            }
            Event::Http { conn, from, admission, request } => {
                Self::HttpRequest(HttpRequest::new(*conn, from, admission, request))
            }
            Event::Search { conn, from, admission, request } => {
                Self::SearchRequest { http: HttpRequest::new(*conn, from, admission, request) }
            }
            Event::LinkUp(peer, link) => Self::LinkUp { peer: *peer, link: Bytes(link) },
            Event::LinkDown(peer, link, why) => {
                Self::LinkDown { peer: *peer, link: Bytes(link), why }
            }
            Event::ListenerFull(listener) => Self::ListenerFull { listener: listener.0 },
            Event::AcceptFailed(listener, why) => Self::AcceptFailed { listener: listener.0, why },
            Event::ClientsGone => Self::ClientsGone,
            Event::SlowTurn(ms, took) => Self::SlowTurn { ms: *ms, took },
            Event::Panic(report) => Self::Panic {
                boundary: report.boundary,
                location: &report.location,
                message: &report.message,
            },
            Event::Resp(event) => Self::of_resp(event),
        }
    }

    fn of_resp(event: &'a RespEvent) -> Self {
        match event {
            RespEvent::Opened(conn, whence, admission) => {
                let (trust, said) = trust_of(admission);
                Self::RespOpened { connection: conn.number(), whence, trust, said }
            }
            RespEvent::Commands(conn, commands, _) => {
                Self::RespCommands { connection: conn.number(), commands: Commands(commands) }
            }
            RespEvent::Ended(conn) => Self::RespEnded { connection: conn.number() },
            RespEvent::Closed(conn) => Self::RespClosed { connection: conn.number() },
            RespEvent::Bindings(number, bindings) => {
                Self::RespBindings { number: *number, bindings }
            }
        }
    }
}

impl<'a> HttpRequest<'a> {
    fn new(conn: ConnId, whence: &'a str, admission: &'a Admission, request: &'a Request) -> Self {
        let (trust, said) = trust_of(admission);
        let Request { method, path, query, headers, body } = request;
        let connection = conn.number();
        Self { connection, whence, trust, said, method, path, query, headers, body: Bytes(body) }
    }
}

/// How a connection authenticates, and the role or the reason for a refusal.
fn trust_of(admission: &Admission) -> (&'static str, &str) {
    match admission {
        Admission::Anyone => ("anyone", ""),
        Admission::Role(role) => ("certified", role),
        Admission::Password(_) => ("encrypted", ""),
        Admission::Nobody(why) => ("nobody", &why.message),
    }
}
