//! Links: the streams between this node and a peer, with at most one link per peer.
//!
//! Stream 0 carries consensus and control messages and stream 1 bulk data, so a large response
//! never delays a vote. Both nodes dial, and the newest link replaces an older one. A link is up
//! once both streams are, and down as soon as either closes. Messages in flight are then lost, and
//! the core resends them.

use std::io;

use phantom_base::{Map, NodeId};
use phantom_groups::frame::BadFrame;
use phantom_groups::link::STREAMS;

use super::ending::Ending;
use super::socket::Socket;
use super::{Disposition, StepContext, WRITE_BYTES_A_TURN};
use crate::net::ConnId;
use crate::traffic::LinkName;

/// The most bytes taken from the core for a stream at once.
const TAKE_BYTES: usize = 256 << 10;

/// The connections of a link, by stream.
pub type Streams = [Option<ConnId>; STREAMS];

/// A link that is not complete.
#[derive(Debug)]
struct PartialLink {
    incarnation: u32,
    streams: Streams,
}

/// A link that is up.
#[derive(Debug)]
pub struct ActiveLink {
    pub name: LinkName,
    pub streams: [ConnId; STREAMS],
    /// The number of streams on which the peer has sent EOF.
    pub ended: usize,
}

/// All links of a node.
#[derive(Debug, Default)]
pub struct Links {
    arriving: Map<(NodeId, LinkName), PartialLink>,
    up: Map<NodeId, ActiveLink>,
    /// Whether each stream shuts down once its queued output is sent.
    pub is_finishing: bool,
}

impl Links {
    /// The number of links that are up.
    pub fn len(&self) -> usize {
        self.up.len()
    }

    /// The link to a peer, if it is up.
    pub fn up(&mut self, peer: NodeId) -> Option<&mut ActiveLink> {
        self.up.get_mut(&peer)
    }

    /// Removes and returns the link to a peer, if it is up.
    pub fn take(&mut self, peer: NodeId) -> Option<ActiveLink> {
        self.up.remove(&peer)
    }

    /// All peers with links.
    pub fn peers(&self) -> Vec<NodeId> {
        self.up.keys().copied().collect()
    }

    /// The connection that carries a stream.
    pub fn conn(&self, peer: NodeId, stream: u8) -> Option<ConnId> {
        self.up.get(&peer)?.streams.get(usize::from(stream)).copied()
    }

    /// Adds a stream, and returns all streams if the link is now complete. Fails if the stream's
    /// number is invalid or taken, or if the link belongs to another incarnation of the peer.
    pub fn add(
        &mut self,
        peer: NodeId,
        incarnation: u32,
        name: LinkName,
        stream: (u8, ConnId),
    ) -> Result<Option<[ConnId; STREAMS]>, ()> {
        if usize::from(stream.0) >= STREAMS {
            return Err(());
        }
        let link = self
            .arriving
            .entry((peer, name))
            .or_insert_with(|| PartialLink { incarnation, streams: Streams::default() });
        let slot = link.streams.get_mut(usize::from(stream.0)).expect("the stream is in range");
        if slot.is_some() || link.incarnation != incarnation {
            return Err(());
        }
        *slot = Some(stream.1);
        let [Some(control), Some(bulk)] = link.streams else { return Ok(None) };
        self.arriving.remove(&(peer, name));
        Ok(Some([control, bulk]))
    }

    /// Makes a complete link the peer's current one.
    pub fn activate(&mut self, peer: NodeId, name: LinkName, streams: [ConnId; STREAMS]) {
        let older = self.up.insert(peer, ActiveLink { name, streams, ended: 0 });
        assert!(older.is_none(), "{peer} already has a link");
    }

    /// Abandons an incomplete link, and returns its streams if it existed.
    pub fn give_up(&mut self, peer: NodeId, name: LinkName) -> Option<Streams> {
        self.arriving.remove(&(peer, name)).map(|link| link.streams)
    }
}

/// One connection of a link.
#[derive(Debug)]
pub struct Stream {
    pub peer: NodeId,
    pub link: LinkName,
    pub number: u8,
    pub is_up: bool,
    /// Bytes that the core has not taken.
    pending_input: Vec<u8>,
    /// The peer has sent EOF on this stream.
    pub has_received_eof: bool,
    /// This node has shut down its write side.
    has_finished: bool,
}

impl Stream {
    pub fn new(peer: NodeId, link: LinkName, number: u8) -> Self {
        Self {
            peer,
            link,
            number,
            is_up: false,
            pending_input: Vec::new(),
            has_received_eof: false,
            has_finished: false,
        }
    }

    pub fn wants_bytes(&self) -> bool {
        self.is_up && self.pending_input.is_empty() && !self.has_received_eof
    }

    /// Whether input is held that the core has not accepted yet.
    pub fn has_pending_input(&self) -> bool {
        !self.pending_input.is_empty()
    }

    /// Reads the socket once and feeds the core.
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
        if count == 0 {
            self.has_received_eof = true;
            return Ok(Disposition::Ended);
        }
        let bytes = context.buffer.get(..count).unwrap_or_default();
        let Some(core) = context.backend.core() else {
            return Ok(Disposition::Closes(Ending::NoCore));
        };
        context.has_core_work = true;
        match core.feed(self.peer, self.number, bytes) {
            Ok(taken) => {
                self.pending_input.extend_from_slice(bytes.get(taken..).unwrap_or_default());
                Ok(Disposition::Stays)
            }
            Err(bad) => Ok(Disposition::Closes(self.bad_frame_ending(&bad))),
        }
    }

    fn bad_frame_ending(&self, bad: &BadFrame) -> Ending {
        Ending::BadFrame(format!("stream {}: {bad}", self.number))
    }

    /// Retries feeding the held input to the core.
    pub fn feed_held(&mut self, context: &mut StepContext<'_>) -> Disposition {
        let Some(core) = context.backend.core() else { return Disposition::Stays };
        match core.feed(self.peer, self.number, &self.pending_input) {
            Ok(taken) => {
                self.pending_input.drain(..taken);
                context.has_core_work |= taken > 0;
                Disposition::Stays
            }
            Err(bad) => Disposition::Closes(self.bad_frame_ending(&bad)),
        }
    }

    /// Sends the core's output for the peer; returns whether the turn's budget ran out first.
    pub fn write(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
        is_finishing: bool,
    ) -> io::Result<bool> {
        let mut budget = WRITE_BYTES_A_TURN;
        loop {
            socket.flush(context.net, &mut budget)?;
            if !socket.has_sent_all() {
                return Ok(budget == 0);
            }
            if !self.is_up {
                return Ok(false);
            }
            let core = context.backend.core();
            let bytes = core.and_then(|core| core.take_out(self.peer, self.number, TAKE_BYTES));
            let Some(bytes) = bytes else { break };
            socket.push(bytes);
        }
        if is_finishing && !self.has_finished {
            self.has_finished = true;
            socket.finish(context.net)?;
        }
        Ok(false)
    }
}
