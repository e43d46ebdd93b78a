//! The CBOR from a serving process. A frame is an array of commands.
//!
//! A command is the name of a method of `Reactor` or `Resp`, followed by its arguments. Payloads
//! are copied, never decoded.

use minicbor::decode::Error;
use minicbor::{Decoder, Encoder};
use phantom_base::{GroupId, NodeId};
use phantom_protocol::http::Response;
use phantom_reactor::net::ConnId;
use phantom_reactor::traffic::{Command, RespCommand, Sharing};

use crate::resp::{Resp, mode_of};

const WRITES: &str = "writing to a Vec cannot fail";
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

impl Batch {
    /// Decodes a frame. Queries, and commands on the uses of keys, are executed at once.
    pub fn decode(frame: &[u8], resp: &Resp) -> Result<Self, Error> {
        let (input, mut batch) = (&mut Decoder::new(frame), Self::default());
        for _ in 0..input.array()?.unwrap_or(0) {
            input.array()?;
            let out = &mut Encoder::new(&mut batch.answer);
            let view = || resp.reactor().view().ok_or_else(|| Error::message("no core is open"));
            match input.str()? {
                "subscribe" => batch.tags = Some(byte_strings(input)?),
                "touch" => resp.touch_all(&byte_strings(input)?),
                "configure" => batch.commands.push(resp.configured(input.bool()?, input.bool()?)),
                "uses" => _ = out.encode(resp.uses_of(&byte_strings(input)?)).expect(WRITES),
                "counters" => _ = out.encode(resp.counters()).expect(WRITES),
                "stats" => _ = out.bytes(&view()?.metrics.stats()).expect(WRITES),
                "status" => _ = out.bytes(&view()?.status.since(input.u64()?)).expect(WRITES),
                name => batch.commands.push(command(name, input)?),
            }
        }
        Ok(batch)
    }
}

fn command(name: &str, input: &mut Decoder<'_>) -> Result<Command, Error> {
    let bytes = |input: &mut Decoder<'_>| input.bytes().map(<[u8]>::to_vec);
    let conn = |input: &mut Decoder<'_>| input.u64().map(ConnId::of);
    Ok(match name {
        "sql" => Command::Sql(input.u64()?, bytes(input)?),
        "search" => {
            Command::Search(input.u64()?, GroupId(input.u64()?), input.decode()?, bytes(input)?)
        }
        "search_indexes" => Command::SearchIndexes(input.u64()?),
        "barrier" => Command::Barrier(input.u64()?, GroupId(input.u64()?)),
        "role" => Command::Role(input.u64()?, input.decode()?, input.decode()?),
        "read_rows" => Command::ReadRows(input.u64()?, GroupId(input.u64()?), bytes(input)?),
        "distributed_tables" => Command::DistributedTables(input.u64()?),
        "control" => Command::Control(NodeId(input.u32()?), bytes(input)?),
        "bulk" => Command::Bulk(NodeId(input.u32()?), bytes(input)?),
        "respond" => Command::Respond(
            conn(input)?,
            Response { status: input.u16()?, headers: input.decode()?, body: bytes(input)? },
        ),
        _ => Command::Resp(match name {
            "reply" => RespCommand::Reply(conn(input)?, bytes(input)?, mode_of(input.decode()?)),
            "send" => RespCommand::Send(conn(input)?, bytes(input)?),
            "push" => {
                let conns = input.decode::<Vec<u64>>()?.into_iter().map(ConnId::of).collect();
                RespCommand::Push(conns, bytes(input)?)
            }
            "share" => RespCommand::Share(Sharing {
                commands: byte_strings(input)?.into_iter().collect(),
                segments: input.decode::<Vec<String>>()?.into_iter().collect(),
                reserved_texts: input.decode()?,
            }),
            "close" => RespCommand::Close(conn(input)?),
            "set_bound_gets" => RespCommand::SetBoundGets(input.u64()?, input.decode()?),
            _ => return Err(Error::message(format!("unknown command {name}"))),
        }),
    })
}

fn byte_strings(input: &mut Decoder<'_>) -> Result<Vec<Vec<u8>>, Error> {
    (0..input.array()?.unwrap_or(0)).map(|_| input.bytes().map(<[u8]>::to_vec)).collect()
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
    Command::Sql(0, minicbor::to_vec((CLOSE, handle)).expect(WRITES))
}
