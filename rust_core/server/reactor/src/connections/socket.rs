//! A connection's socket: its readiness and its buffers.
//!
//! Bytes pass through a `Filter`. Reads return plaintext; the send buffer holds wire bytes.

use std::io;

use phantom_base::Nanos;

use crate::filter::Filter;
use crate::net::{ConnId, ListenerId, Net};

/// The most encrypted bytes read at once: almost one TLS record.
const WIRE_BYTES: usize = 16 << 10;

/// A socket with its readiness, deadline and buffers.
#[derive(Debug)]
pub struct Socket {
    pub id: ConnId,
    /// The listener that accepted it; `None` if this node dialled.
    pub listener: Option<ListenerId>,
    /// The remote address.
    pub address: String,
    /// Whether the socket may be readable.
    pub may_read: bool,
    pub may_write: bool,
    /// The other side has closed; unread input may remain.
    pub is_ending: bool,
    /// When the connection times out.
    pub deadline: Option<Nanos>,
    /// The deadline that a timer was set for.
    pub timer: Option<Nanos>,
    filter: Filter,
    unread: Unread,
    unsent: Unsent,
}

/// Plaintext from the filter that has not been read yet.
#[derive(Debug, Default)]
struct Unread {
    plain: Vec<u8>,
    /// How much of it was read.
    read: usize,
    /// `recv` has already reported EOF.
    has_reported_eof: bool,
}

/// Output that has not been sent yet.
#[derive(Debug, Default)]
struct Unsent {
    bytes: Vec<u8>,
    /// How much of it was sent.
    sent: usize,
    /// Earlier bytes are with the sender thread, which has not reported back yet.
    is_with_sender_thread: bool,
    /// The write side shuts down once all bytes are sent.
    is_finishing: bool,
}

impl Socket {
    /// A new connection, not known to be readable or writable.
    pub fn new(
        id: ConnId,
        listener: Option<ListenerId>,
        address: String,
        mut filter: Filter,
    ) -> Self {
        let mut unsent = Unsent::default();
        filter.begin(&mut unsent.bytes);
        Self {
            id,
            listener,
            address,
            may_read: false,
            may_write: false,
            is_ending: false,
            deadline: None,
            timer: None,
            filter,
            unread: Unread::default(),
            unsent,
        }
    }

    /// The socket's filter.
    pub fn filter(&self) -> &Filter {
        &self.filter
    }

    /// Continues under another filter. Unread plaintext is dropped, so that a relay cannot pass its
    /// own bytes off as those of the node behind it.
    pub fn replace_filter(&mut self, mut filter: Filter) {
        filter.begin(&mut self.unsent.bytes);
        (self.filter, self.unread) = (filter, Unread::default());
    }

    /// Reads once; `None` if no bytes are available now, 0 at the end of input.
    pub fn recv(&mut self, net: &mut dyn Net, into: &mut [u8]) -> io::Result<Option<usize>> {
        if self.filter.is_plain() && self.unread.plain.is_empty() {
            return self.recv_wire(net, into);
        }
        if self.unread.plain.is_empty() && !self.filter.has_ended() {
            let mut wire = [0; WIRE_BYTES];
            let Some(count) = self.recv_wire(net, &mut wire)? else { return Ok(None) };
            if count == 0 {
                self.filter.end()?;
                return Ok(Some(0));
            }
            self.receive(net, wire.get(..count).unwrap_or_default())?;
        }
        let rest = self.unread.plain.get(self.unread.read..).unwrap_or_default();
        let count = rest.len().min(into.len());
        if let (Some(to), Some(from)) = (into.get_mut(..count), rest.get(..count)) {
            to.copy_from_slice(from);
        }
        self.unread.read += count;
        if self.unread.read == self.unread.plain.len() {
            // Free the buffer, so that an idle connection holds no memory.
            (self.unread.plain, self.unread.read) = (Vec::new(), 0);
        }
        if count > 0 {
            return Ok(Some(count));
        }
        let has_ended = self.filter.has_ended();
        self.unread.has_reported_eof |= has_ended;
        Ok(has_ended.then_some(0))
    }

    fn receive(&mut self, net: &mut dyn Net, wire: &[u8]) -> io::Result<()> {
        self.forget_sent();
        let result = self.filter.receive(wire, &mut self.unread.plain, &mut self.unsent.bytes);
        if result.is_err() {
            // The connection closes. Send the TLS alert if the socket accepts it now.
            let mut budget = usize::MAX;
            let _ = self.flush(net, &mut budget);
        }
        result
    }

    fn recv_wire(&mut self, net: &mut dyn Net, into: &mut [u8]) -> io::Result<Option<usize>> {
        match net.recv(self.id, into) {
            Ok(count) => {
                // A short read means that the socket is drained. A pending EOF is the exception:
                // its event has already come, and will not repeat.
                if count < into.len() && !self.is_ending {
                    self.may_read = false;
                }
                if count == 0 {
                    self.may_read = false;
                }
                Ok(Some(count))
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.may_read = false;
                Ok(None)
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether `recv` may return data or EOF.
    pub fn has_to_read(&self) -> bool {
        let is_announced = self.filter.has_ended();
        !self.unread.plain.is_empty()
            || (is_announced && !self.unread.has_reported_eof)
            || (self.may_read && !is_announced)
    }

    /// Whether the other side has closed, and all of its input has been read.
    pub fn has_ended(&self) -> bool {
        (self.is_ending || self.filter.has_ended()) && !self.has_to_read()
    }

    /// Appends bytes to the send buffer.
    pub fn push(&mut self, bytes: Vec<u8>) {
        self.forget_sent();
        if self.unsent.bytes.is_empty() && !self.filter.is_encrypted() {
            self.unsent.bytes = bytes;
        } else {
            self.filter.write_plaintext(&bytes, &mut self.unsent.bytes);
        }
    }

    /// Whether nothing waits to be sent.
    pub fn has_sent_all(&self) -> bool {
        !self.unsent.is_with_sender_thread
            && self.unsent.sent == self.unsent.bytes.len()
            && !self.filter.holds()
    }

    /// Whether wire bytes are queued and can be written now.
    pub fn can_send(&self) -> bool {
        self.may_write
            && !self.unsent.is_with_sender_thread
            && self.unsent.sent < self.unsent.bytes.len()
    }

    /// Shuts down the write side once all queued bytes are sent.
    pub fn finish(&mut self, net: &mut dyn Net) -> io::Result<()> {
        self.forget_sent();
        self.filter.finish(&mut self.unsent.bytes);
        self.unsent.is_finishing = true;
        let mut budget = usize::MAX;
        self.flush(net, &mut budget)
    }

    /// Sends TLS `close_notify` if the socket accepts it now. Without it, the other side could not
    /// distinguish a clean close from a truncation attack.
    pub fn send_close_notify(&mut self, net: &mut dyn Net) {
        if self.filter.is_encrypted() {
            self.forget_sent();
            self.filter.finish(&mut self.unsent.bytes);
            let mut budget = usize::MAX;
            // An error means that the other side is already gone.
            let _ = self.flush(net, &mut budget);
        }
    }

    fn forget_sent(&mut self) {
        if self.unsent.sent == self.unsent.bytes.len() {
            (self.unsent.bytes, self.unsent.sent) = (Vec::new(), 0);
        }
    }

    /// Offers the queued bytes to the sender thread. If it declines, the caller must `flush`.
    pub fn hand_over(&mut self, net: &mut dyn Net) {
        if self.can_send() && self.unsent.sent == 0 {
            match net.hand_over(self.id, std::mem::take(&mut self.unsent.bytes)) {
                Ok(()) => self.unsent.is_with_sender_thread = true,
                Err(bytes) => self.unsent.bytes = bytes,
            }
        }
    }

    /// Completes a hand-over. Any unsent bytes go back to the front of the send buffer.
    pub fn take_back(&mut self, net: &mut dyn Net) {
        assert!(self.unsent.is_with_sender_thread, "{} has no send in flight", self.id);
        self.unsent.is_with_sender_thread = false;
        let mut rest = net.take_back(self.id);
        if !rest.is_empty() {
            assert_eq!(
                self.unsent.sent, 0,
                "bytes were written before an earlier send had completed"
            );
            rest.append(&mut self.unsent.bytes);
            self.unsent.bytes = rest;
        }
    }

    /// Sends as much as the socket accepts within `budget`, and deducts it from `budget`.
    pub fn flush(&mut self, net: &mut dyn Net, budget: &mut usize) -> io::Result<()> {
        while self.can_send() && *budget > 0 {
            let rest = self.unsent.bytes.get(self.unsent.sent..).unwrap_or_default();
            let piece = rest.get(..rest.len().min(*budget)).unwrap_or(rest);
            match net.send(self.id, piece) {
                Ok(count) => {
                    self.unsent.sent += count;
                    *budget -= count;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.may_write = false,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        // Free the buffer, so that an idle connection holds no memory.
        self.forget_sent();
        if self.unsent.is_finishing && self.has_sent_all() {
            self.unsent.is_finishing = false;
            net.finish(self.id);
        }
        Ok(())
    }
}
