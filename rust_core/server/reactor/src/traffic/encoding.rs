//! The CBOR for a serving process. A frame is an array of events.
//!
//! An event has the fields of its tuple in `Reactor.take_events`. Payloads are copied, never decoded.

use std::convert::Infallible;

use minicbor::Encoder;
use phantom_session::pg::Admission;
use phantom_session::resp::Binding;

use super::{Event, Message, RespEvent};

type Out<'a> = Encoder<&'a mut Vec<u8>>;
type Written = Result<(), minicbor::encode::Error<Infallible>>;

const WRITES: &str = "writing to a Vec cannot fail";

/// Appends a batch of messages.
pub(super) fn encode(batch: &[Message], into: &mut Vec<u8>) {
    let out = &mut Encoder::new(into);
    out.array(batch.len() as u64).expect(WRITES);
    batch.iter().try_for_each(|message| write(message, out)).expect(WRITES);
}

fn write(message: &Message, out: &mut Out<'_>) -> Written {
    match message {
        Message::CatalogVersion(version) => out.encode(("catalog_version", version)),
        Message::SearchLeft(conn) => out.encode(("search_left", conn.number())),
        Message::SharedCommands(conn, commands, mode) => {
            out.array(4)?.str("shared_commands")?.u64(conn.number())?;
            out.encode((&mode.role, mode.database, 2 + u8::from(mode.is_resp3)))?;
            return write_commands(commands, out);
        }
        Message::Event(Event::Resp(event)) => return write_resp(event, out),
        Message::Event(Event::Core(it)) => out.array(2)?.str("node")?.bytes(it),
        Message::Event(Event::Control(peer, it)) => {
            out.array(3)?.str("control")?.u32(peer.0)?.bytes(it)
        }
        Message::Event(Event::Ended(token, it) | Event::Results(token, it)) => {
            out.array(3)?.str("ended")?.u64(*token)?.bytes(it)
        }
        Message::Event(Event::Search { conn, from, admission, request: it }) => {
            let (trust, said) = trust_of(admission.clone());
            out.array(10)?.str("search")?.u64(conn.number())?.str(from)?.str(trust)?.str(&said)?;
            out.str(&it.method)?.str(&it.path)?.str(&it.query)?.encode(&it.headers)?.bytes(&it.body)
        }
        Message::Event(event) => unreachable!("{event:?} is for the control plane"),
    }
    .map(drop)
}

fn write_commands(commands: &[phantom_protocol::resp::Command], out: &mut Out<'_>) -> Written {
    out.array(commands.len() as u64)?;
    for words in commands {
        out.array(words.len() as u64)?;
        words.iter().try_for_each(|word| out.bytes(word).map(drop))?;
    }
    Ok(())
}

fn write_resp(event: &RespEvent, out: &mut Out<'_>) -> Written {
    match event {
        RespEvent::Opened(conn, from, admission) => {
            let (trust, said) = trust_of(admission.clone());
            out.encode(("resp_opened", conn.number(), from, trust, said))
        }
        RespEvent::Commands(conn, commands, _) => {
            return write_commands(
                commands,
                out.array(3)?.str("resp_commands")?.u64(conn.number())?,
            );
        }
        RespEvent::Ended(conn) => out.encode(("resp_ended", conn.number())),
        RespEvent::Closed(conn) => out.encode(("resp_closed", conn.number())),
        RespEvent::Bindings(number, bindings) => {
            let bindings: Vec<_> = bindings.iter().cloned().map(binding_fields).collect();
            out.encode(("resp_bindings", number, bindings))
        }
    }
    .map(drop)
}

/// How a connection authenticates, and the role or the reason for a refusal.
pub fn trust_of(admission: Admission) -> (&'static str, String) {
    match admission {
        Admission::Anyone => ("anyone", String::new()),
        Admission::Role(role) => ("certified", role),
        Admission::Password(_) => ("encrypted", String::new()),
        Admission::Nobody(why) => ("nobody", why.message.clone()),
    }
}

type BindingFields =
    (u32, String, String, Option<String>, Option<String>, String, Vec<(String, String)>);

/// The fields of a binding, in the order in which Python reads them.
pub fn binding_fields(it: Binding) -> BindingFields {
    (it.table, it.schema, it.name, it.key_prefix, it.follow_prefix, it.key_column, it.columns)
}
