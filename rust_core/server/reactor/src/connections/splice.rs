//! Splices: pairs of connections over which this node relays a stream between two other nodes.
//!
//! The bytes are opaque, so the two nodes keep their own handshake and TLS. Each direction buffers
//! at most two reads; beyond that, TCP's flow control holds the sender back. EOF is forwarded after
//! the last byte, and an error on either connection closes both.

use std::io;

use super::ending::Ending;
use super::socket::Socket;
use super::{Conn, ConnRole, Disposition, StepContext, WRITE_BYTES_A_TURN};
use crate::net::{ConnId, Net};
use crate::slots::Slots;

/// The progress of the bytes that arrive on one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Input {
    Open,
    /// EOF has been read.
    Ended,
    /// EOF has been forwarded.
    Forwarded,
}

/// One connection of a splice.
#[derive(Debug)]
pub struct Splice {
    /// The other connection.
    pub other: ConnId,
    /// Input for which the other connection has no room yet.
    pending_input: Vec<u8>,
    input: Input,
}

impl Splice {
    pub fn new(other: ConnId) -> Self {
        Self { other, pending_input: Vec::new(), input: Input::Open }
    }

    pub fn wants_bytes(&self) -> bool {
        self.pending_input.is_empty() && self.input == Input::Open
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
        match socket.recv(context.net, context.buffer)? {
            None => {}
            Some(0) => {
                // The other node may never close its side.
                socket.deadline = Some(context.now + context.limits.handshake_ns);
                self.input = Input::Ended;
            }
            Some(count) => {
                socket.deadline = None;
                self.pending_input
                    .extend_from_slice(context.buffer.get(..count).unwrap_or_default());
            }
        }
        Ok(Disposition::Forwards(self.other))
    }

    /// Sends the queued output.
    pub fn write(&self, socket: &mut Socket, net: &mut dyn Net) -> io::Result<Disposition> {
        socket.flush(net, &mut WRITE_BYTES_A_TURN.clone())?;
        Ok(Disposition::Forwards(self.other))
    }
}

/// Moves the input of each connection to the other. Returns the reason if the splice has ended.
pub fn exchange(conns: &mut Slots<Conn>, net: &mut dyn Net, [a, b]: [ConnId; 2]) -> Option<Ending> {
    match [forward(conns, net, a, b), forward(conns, net, b, a)] {
        [Err(error), _] | [_, Err(error)] => Some(Ending::Lost(error.to_string())),
        [Ok(Input::Forwarded), Ok(Input::Forwarded)] => Some(Ending::HungUp),
        _ => None,
    }
}

fn forward(
    conns: &mut Slots<Conn>,
    net: &mut dyn Net,
    from: ConnId,
    to: ConnId,
) -> io::Result<Input> {
    let has_room = side(conns, to).0.has_sent_all();
    let (_, source) = side(conns, from);
    if has_room && source.input == Input::Ended {
        source.input = Input::Forwarded;
        side(conns, to).0.finish(net)?;
    } else if has_room && !source.pending_input.is_empty() {
        let bytes = std::mem::take(&mut source.pending_input);
        side(conns, to).0.push(bytes);
    }
    Ok(side(conns, from).1.input)
}

fn side(conns: &mut Slots<Conn>, id: ConnId) -> (&mut Socket, &mut Splice) {
    match conns.get_mut(id) {
        Some(Conn { socket, part: ConnRole::Splice(splice), .. }) => (socket, splice),
        _ => unreachable!("both connections of a splice close together"),
    }
}
