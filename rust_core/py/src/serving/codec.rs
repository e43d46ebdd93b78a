//! The CBOR from a serving process. A frame is an array of commands.
//!
//! Payloads are copied, never decoded.

use minicbor::Decoder;
use phantom_base::cbor::named::{self, Bytes};
use phantom_base::cbor::{self, Malformed, Read};
use phantom_base::{GroupId, NodeId};
use phantom_protocol::http::Response;
use phantom_reactor::net::ConnId;
use phantom_reactor::traffic::{Command, RespCommand, Sharing};
use serde::Deserialize;

use crate::resp::{Resp, mode_of};

/// The operations on sessions (`rust_core/server/session/src/driver/own/control.rs`).
const OPEN: u8 = 0;
const CLOSE: u8 = 2;

/// The effects of a frame from the serving process.
#[derive(Default)]
pub struct Batch {
    pub commands: Vec<Command>,
    /// The tags of the peer messages that the process receives from now on.
    pub tags: Option<Vec<Vec<u8>>>,
    /// The answer to a query; empty if there was none.
    pub answer: Vec<u8>,
}

/// A method of `Reactor` or `Resp` with its arguments. See `phantomdb/core/remote/connection.py`.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Call<'a> {
    Subscribe(#[serde(borrow)] Vec<&'a [u8]>),
    Touch(#[serde(borrow)] Vec<&'a [u8]>),
    Configure(bool, bool),
    Uses(#[serde(borrow)] Vec<&'a [u8]>),
    Counters,
    Stats,
    Status(u64),
    Sql(u64, &'a [u8]),
    Search(u64, GroupId, (u32, u32), &'a [u8]),
    SearchIndexes(u64),
    Barrier(u64, GroupId),
    Role(u64, String, String),
    ReadRows(u64, GroupId, &'a [u8]),
    DistributedTables(u64),
    Control(NodeId, &'a [u8]),
    Bulk(NodeId, &'a [u8]),
    Respond(u64, u16, Vec<(String, String)>, &'a [u8]),
    Reply(u64, &'a [u8], (Option<String>, u8, u8, bool)),
    Send(u64, &'a [u8]),
    Push(Vec<u64>, &'a [u8]),
    Share(#[serde(borrow)] Vec<&'a [u8]>, Vec<String>, Vec<String>),
    Close(u64),
    SetBoundGets(u64, Vec<(String, String)>),
}

impl Batch {
    /// Decodes a frame. Queries, and commands on the uses of keys, are executed at once.
    pub fn decode(frame: &[u8], resp: &Resp) -> Read<Self> {
        let mut batch = Self::default();
        named::decode_each(frame, |call| batch.add(call, resp))?;
        Ok(batch)
    }

    fn add(&mut self, call: Call<'_>, resp: &Resp) -> Read<()> {
        let view = || resp.reactor().view().ok_or_else(|| Malformed::message("no core is open"));
        let owned =
            |strings: Vec<&[u8]>| strings.into_iter().map(<[u8]>::to_vec).collect::<Vec<_>>();
        let answer = &mut self.answer;
        let mut post = |command| self.commands.push(command);
        match call {
            Call::Subscribe(tags) => self.tags = Some(owned(tags)),
            Call::Touch(ids) => resp.touch_all(&owned(ids)),
            Call::Uses(ids) => cbor::append(resp.uses_of(&owned(ids)), answer),
            Call::Counters => cbor::append(resp.counters(), answer),
            Call::Stats => named::append(&Bytes(view()?.metrics.stats()), answer),
            Call::Status(since) => named::append(&Bytes(view()?.status.since(since)), answer),
            Call::Configure(is_full, tracks_uses) => post(resp.configured(is_full, tracks_uses)),
            Call::Sql(token, command) => post(Command::Sql(token, command.into())),
            Call::Search(token, group, table, request) => {
                post(Command::Search(token, group, table, request.into()));
            }
            Call::SearchIndexes(token) => post(Command::SearchIndexes(token)),
            Call::Barrier(token, group) => post(Command::Barrier(token, group)),
            Call::Role(token, name, whence) => post(Command::Role(token, name, whence)),
            Call::ReadRows(token, group, spans) => {
                post(Command::ReadRows(token, group, spans.into()));
            }
            Call::DistributedTables(token) => post(Command::DistributedTables(token)),
            Call::Control(peer, message) => post(Command::Control(peer, message.into())),
            Call::Bulk(peer, message) => post(Command::Bulk(peer, message.into())),
            Call::Respond(conn, status, headers, body) => {
                post(Command::Respond(
                    ConnId::of(conn),
                    Response { status, headers, body: body.into() },
                ));
            }
            Call::Reply(conn, data, mode) => post(Command::Resp(RespCommand::Reply(
                ConnId::of(conn),
                data.into(),
                mode_of(mode),
            ))),
            Call::Send(conn, data) => {
                post(Command::Resp(RespCommand::Send(ConnId::of(conn), data.into())));
            }
            Call::Push(conns, data) => {
                let conns = conns.into_iter().map(ConnId::of).collect();
                post(Command::Resp(RespCommand::Push(conns, data.into())));
            }
            Call::Share(commands, segments, reserved_texts) => {
                let commands = owned(commands).into_iter().collect();
                let segments = segments.into_iter().collect();
                post(Command::Resp(RespCommand::Share(Sharing {
                    commands,
                    segments,
                    reserved_texts,
                })));
            }
            Call::Close(conn) => post(Command::Resp(RespCommand::Close(ConnId::of(conn)))),
            Call::SetBoundGets(number, texts) => {
                post(Command::Resp(RespCommand::SetBoundGets(number, texts)));
            }
        }
        Ok(())
    }
}

/// The handle of the session that a command opens (`true`) or closes (`false`).
pub fn session_change(command: &Command) -> Option<(u64, bool)> {
    let Command::Sql(_, encoded) = command else { return None };
    let input = &mut Decoder::new(encoded);
    let (_, operation, handle) = (input.array().ok()?, input.u8().ok()?, input.u64().ok()?);
    matches!(operation, OPEN | CLOSE).then_some((handle, operation == OPEN))
}

/// The command that closes a session, and rolls back its transaction.
pub fn close_session(handle: u64) -> Command {
    Command::Sql(0, cbor::encode((CLOSE, handle)))
}
