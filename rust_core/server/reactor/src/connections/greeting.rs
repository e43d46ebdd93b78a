//! The handshake on a connection between nodes, before it joins a link.
//!
//! Each side sends one message with a four-byte length prefix, the dialling side first. The
//! messages are opaque here: the control plane interprets them.

use std::io;

use super::ending::Ending;
use super::socket::Socket;
use super::{Disposition, StepContext, WRITE_BYTES_A_TURN};
use crate::filter::Tls;
use crate::traffic::Event;

/// The size limit of a handshake message, in bytes.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
const LENGTH_BYTES: usize = 4;
/// The first bytes of a TLS alert or handshake record, where a length is expected.
const TLS: [[u8; 2]; 2] = [[0x15, 3], [0x16, 3]];

/// A message with its length before it.
pub fn framed(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).expect("messages are under 1 MiB");
    [&length.to_be_bytes()[..], message].concat()
}

/// The state of a handshake between nodes.
#[derive(Debug)]
pub struct Greeting {
    /// The token of the dial; none if the other side dialled.
    pub dial: Option<u64>,
    received: Vec<u8>,
    /// The message is with the control plane, which decides the next step.
    is_asked: bool,
    /// The connection closes once its output is sent.
    is_closing: bool,
}

impl Greeting {
    pub fn new(dial: Option<u64>) -> Self {
        Self { dial, received: Vec::new(), is_asked: false, is_closing: false }
    }

    pub fn wants_bytes(&self) -> bool {
        !self.is_asked && !self.is_closing
    }

    /// Reads no further than the message's end: the bytes after it belong to a link.
    pub fn read(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        while self.wants_bytes() && socket.has_to_read() {
            // Read the length prefix first, then the message.
            let wanted = match self.length() {
                None => LENGTH_BYTES - self.received.len(),
                Some(length) if (1..=MESSAGE_BYTES_MAX).contains(&length) => {
                    LENGTH_BYTES + length - self.received.len()
                }
                Some(_) if TLS.iter().any(|first| self.received.starts_with(first)) => {
                    let why = "the peer uses TLS, but this node does not";
                    return Ok(Disposition::Closes(Ending::BadTls(why.to_owned())));
                }
                Some(length) => {
                    let why = format!("invalid handshake length of {length} bytes");
                    return Ok(Disposition::Closes(Ending::Malformed(why)));
                }
            };

            let read_bytes = wanted.min(context.buffer.len());
            let into = context.buffer.get_mut(..read_bytes).unwrap_or_default();
            let Some(count) = socket.recv(context.net, into)? else { break };
            if count == 0 {
                return Ok(Disposition::Closes(Ending::Unfinished));
            }
            self.received.extend_from_slice(context.buffer.get(..count).unwrap_or_default());

            // A zero length is not a complete message: the next iteration rejects it.
            let whole = self.length().map(|length| LENGTH_BYTES + length);
            if whole == Some(self.received.len()) && whole != Some(LENGTH_BYTES) {
                self.ask(socket, context);
            }
        }
        Ok(Disposition::Stays)
    }

    fn length(&self) -> Option<usize> {
        let head = self.received.first_chunk::<LENGTH_BYTES>()?;
        Some(u32::from_be_bytes(*head) as usize)
    }

    fn ask(&mut self, socket: &Socket, context: &mut StepContext<'_>) {
        self.is_asked = true;
        let message = self.received.split_off(LENGTH_BYTES);
        self.received = Vec::new();
        let conn = socket.id;
        let other = socket.filter().encryption().and_then(Tls::peer_identity);
        let certified = other.map(|identity| identity.name.clone());
        context.events.push_back(match self.dial {
            Some(token) => Event::Answer { token, conn, certified, message },
            None => Event::First { conn, from: socket.address.clone(), certified, message },
        });
    }

    /// Closes the connection once its queued output is sent.
    pub fn close_after_send(&mut self) {
        self.is_closing = true;
    }

    /// Sends the queued output.
    pub fn write(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        socket.flush(context.net, &mut WRITE_BYTES_A_TURN.clone())?;
        let is_over = self.is_closing && socket.has_sent_all();
        Ok(if is_over { Disposition::Closes(Ending::Answered) } else { Disposition::Stays })
    }
}
