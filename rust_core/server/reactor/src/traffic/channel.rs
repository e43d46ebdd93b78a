//! The socket to one serving process. A frame is a length of four bytes, and a batch of messages.
//!
//! The reactor never waits for that process. It writes a small batch itself if the socket has room,
//! which saves waking a thread. Anything else joins a bounded backlog, which a thread writes.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use phantom_base::Spawner;
use phantom_base::sync::{Condvar, Mutex};
use phantom_protocol::resp::Command;
use phantom_session::resp::Mode;
use rustix::net::SendFlags;

use super::encoding::encode;
use super::{Event, RespEvent};
use crate::net::ConnId;

/// The largest batch that the reactor encodes and writes itself.
const DIRECT_BYTES_MAX: usize = 64 << 10;
/// Beyond this backlog, peers' messages are dropped, as a congested link would drop them.
const CONGESTED_BYTES: usize = 512 << 20;
/// Beyond this backlog, the channel closes, and so the process ends. It also limits a frame.
const BACKLOG_BYTES_MAX: usize = 1 << 30;
/// The size that is charged for a message or a word, apart from its payload.
const OVERHEAD_BYTES: usize = 64;

/// A message for the serving process.
#[derive(Debug)]
pub enum Message {
    /// An event of a client, a completion, or a peer's message.
    Event(Event),
    /// Redis commands for a secondary process, which knows only this mode of their connection.
    SharedCommands(ConnId, Vec<Command>, Mode),
    /// A search client has disconnected while its request was pending.
    SearchLeft(ConnId),
    /// The catalog's version, which is at least as new as the messages that follow.
    CatalogVersion(u64),
}

#[derive(Debug)]
enum Unsent {
    Batch(Vec<Message>),
    /// The end of a frame that the socket did not take.
    Rest(Vec<u8>),
}

#[derive(Debug, Default)]
struct Outbox {
    backlog: VecDeque<(Unsent, usize)>,
    /// The size of the backlog, including the entry that is being written.
    size_bytes: usize,
    /// The encoded tags of the peer messages that the process receives.
    tags: Vec<Vec<u8>>,
    is_closed: bool,
}

/// The sending half of the socket to a serving process.
#[derive(Debug)]
pub struct Channel {
    socket: UnixStream,
    /// The start of the range of tokens that the process uses.
    pub first_token: u64,
    outbox: Mutex<Outbox>,
    changed: Condvar,
}

impl PartialEq for Channel {
    fn eq(&self, other: &Self) -> bool {
        self.first_token == other.first_token
    }
}

impl Eq for Channel {}

impl Channel {
    /// Starts the writing thread, which runs until `close`.
    pub fn open(socket: UnixStream, first_token: u64, spawner: &dyn Spawner) -> Arc<Self> {
        let (outbox, changed) = (Mutex::default(), Condvar::new());
        let channel = Arc::new(Self { socket, first_token, outbox, changed });
        let writer = Arc::clone(&channel);
        spawner.spawn("serving-out", 0, Box::new(move || writer.write_backlog()));
        channel
    }

    /// The socket, from which the caller reads the process's commands.
    pub fn socket(&self) -> &UnixStream {
        &self.socket
    }

    /// Sets the tags, each in CBOR, of the peer messages that the process receives.
    pub fn subscribe(&self, tags: Vec<Vec<u8>>) {
        self.outbox.lock().tags = tags;
    }

    /// Whether a peer's message, a short CBOR array that starts with a tag, is for the process.
    pub(crate) fn is_subscribed(&self, message: &[u8]) -> bool {
        let (outbox, fields) = (self.outbox.lock(), message.get(1..).unwrap_or_default());
        !outbox.is_closed && outbox.tags.iter().any(|tag| fields.starts_with(tag))
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.outbox.lock().is_closed
    }

    /// Sends a batch without waiting. After `close`, it is dropped.
    pub fn send(&self, mut batch: Vec<Message>) {
        let mut outbox = self.outbox.lock();
        if outbox.is_closed {
            return;
        }
        if outbox.size_bytes > BACKLOG_BYTES_MAX {
            drop(outbox);
            return self.close();
        }
        if outbox.size_bytes > CONGESTED_BYTES {
            batch.retain(|message| !matches!(message, Message::Event(Event::Control(..))));
        }
        let size_bytes = OVERHEAD_BYTES + batch.iter().map(size_of).sum::<usize>();
        let unsent = if outbox.size_bytes == 0 && size_bytes <= DIRECT_BYTES_MAX {
            let mut frame = Self::frame(&batch, size_bytes);
            let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
            // If this send fails, the writing thread meets the same error again, and handles it.
            let sent = rustix::net::send(&self.socket, &frame, flags).unwrap_or(0);
            if sent == frame.len() {
                return;
            }
            Unsent::Rest(frame.split_off(sent))
        } else {
            Unsent::Batch(batch)
        };
        outbox.size_bytes += size_bytes;
        outbox.backlog.push_back((unsent, size_bytes));
        self.changed.notify_one();
    }

    /// Shuts the socket down in both directions, and ends the thread.
    pub fn close(&self) {
        self.outbox.lock().is_closed = true;
        self.changed.notify_one();
        // Shutdown fails only if the other end is gone already.
        let _ = self.socket.shutdown(Shutdown::Both);
    }

    fn frame(batch: &[Message], size_bytes: usize) -> Vec<u8> {
        let mut frame = Vec::with_capacity(size_bytes);
        frame.extend([0; 4]);
        encode(batch, &mut frame);
        let (header, body) = frame.split_at_mut(4);
        header.copy_from_slice(&(body.len() as u32).to_be_bytes());
        frame
    }

    fn write_backlog(&self) {
        while let Some((unsent, size_bytes)) = self.next() {
            let bytes = match unsent {
                Unsent::Batch(batch) if size_bytes <= BACKLOG_BYTES_MAX => {
                    Self::frame(&batch, size_bytes)
                }
                Unsent::Batch(_) => break,
                Unsent::Rest(bytes) => bytes,
            };
            if (&self.socket).write_all(&bytes).is_err() {
                break;
            }
            self.outbox.lock().size_bytes -= size_bytes;
        }
        self.close();
        let backlog = std::mem::take(&mut self.outbox.lock().backlog);
        drop(backlog);
    }

    fn next(&self) -> Option<(Unsent, usize)> {
        let mut outbox = self.outbox.lock();
        while !outbox.is_closed {
            if let Some(entry) = outbox.backlog.pop_front() {
                return Some(entry);
            }
            self.changed.wait(&mut outbox);
        }
        None
    }
}

/// Estimates the memory of a message.
fn size_of(message: &Message) -> usize {
    let commands_bytes = |commands: &[Command]| -> usize {
        commands.iter().flatten().map(|word| word.len() + size_of_val(word)).sum()
    };
    let event = match message {
        Message::Event(event) => event,
        Message::SharedCommands(_, commands, _) => {
            return OVERHEAD_BYTES + commands_bytes(commands);
        }
        Message::SearchLeft(_) | Message::CatalogVersion(_) => return OVERHEAD_BYTES,
    };
    let payload_bytes = match event {
        Event::Ended(_, bytes) | Event::Results(_, bytes) | Event::Control(_, bytes) => bytes.len(),
        Event::Search { request, .. } => {
            let headers = request.headers.iter().map(|(name, value)| name.len() + value.len());
            request.path.len() + request.query.len() + request.body.len() + headers.sum::<usize>()
        }
        Event::Resp(RespEvent::Commands(_, commands, _)) => commands_bytes(commands),
        _ => 0,
    };
    OVERHEAD_BYTES + payload_bytes
}

/// Waits for a whole frame, and returns its body.
pub fn read_frame(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut header = [0; 4];
    input.read_exact(&mut header)?;
    let size_bytes = u32::from_be_bytes(header) as usize;
    if size_bytes > BACKLOG_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a frame is too large"));
    }
    let mut body = vec![0; size_bytes];
    input.read_exact(&mut body)?;
    Ok(body)
}

/// Writes a frame, and waits for room in the socket.
pub fn write_frame(mut socket: &UnixStream, body: &[u8]) -> io::Result<()> {
    socket.write_all(&[&(body.len() as u32).to_be_bytes(), body].concat())
}
