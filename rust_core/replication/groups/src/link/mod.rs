//! The link to one peer: its send queues and partly received frames.
//!
//! Stream 0 carries control and Raft messages and stream 1 bulk data, so bulk data never delays a
//! vote. Each stream has a bounded queue. On overflow a Raft message is dropped, as on a network,
//! and any other is refused. Liveness messages (heartbeats, their answers, clock reports) bypass
//! the queues: the newest of each kind is sent first, even while the clock issues no timestamps. A
//! parcel with an entry over 512 KiB travels in pieces on stream 1 and is delivered once complete.
//!
//! `outgoing` queues messages and builds frames; `incoming` decodes frames and reassembles parcels;
//! `parts` keeps requests and replies in order across both streams; `pieces` cuts large parcels.

mod incoming;
mod outgoing;
mod parts;
mod pieces;
#[cfg(test)]
mod tests;

use phantom_base::{Nanos, NodeId};
use phantom_raft::Parcel;

use crate::frame::{Decoder, Route, Section};
use incoming::Assembly;
use outgoing::{Heartbeats, OutQueue};
use parts::PartOrder;
pub use parts::{PART_TRAILER_BYTES, SMALL_PART_BYTES_MAX};
use pieces::Pieces;

/// The number of streams in a link.
pub const STREAMS: usize = 2;
/// Control, Raft, and small requests and replies.
pub const STREAM_CONTROL: u8 = 0;
/// Bulk: large entries, batches of queries.
pub const STREAM_BULK: u8 = 1;

/// The time at which an urgent message is due.
pub const AT_ONCE: Nanos = 0;

/// A message was not queued: it is too large, the queue is full, or the link is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the queue to the peer is full, or the message is over 1 MiB")]
pub struct QueueFull;

/// A message received from a peer.
#[derive(Debug, PartialEq, Eq)]
pub enum Inbound {
    /// For the Raft machine.
    Parcel(Parcel),
    /// For the layer that owns that section.
    Payload(Section, Vec<u8>),
}

/// A link to one peer.
#[derive(Debug)]
pub struct Link {
    /// The route of outgoing frames.
    out_route: Route,
    /// The route that incoming frames must carry; `None` while disconnected.
    in_route: Option<Route>,
    out: [OutQueue; STREAMS],
    heartbeats: Heartbeats,
    decoders: [Decoder; STREAMS],
    /// When the first bytes of each stream's incomplete frame arrived.
    began_at: [Option<Nanos>; STREAMS],
    /// When the last frame arrived.
    heard_at: Option<Nanos>,
    assembly: Option<Assembly>,
    pieces: Pieces,
    parts: PartOrder,
    /// The size limit of each send queue.
    queue_bytes_max: usize,
    /// A part of a request or reply that is larger than this takes stream 1.
    small_part_bytes_max: usize,
}

impl Link {
    /// Creates a disconnected link whose outgoing frames carry `route`.
    pub fn new(route: Route, queue_bytes_max: usize, small_part_bytes_max: usize) -> Self {
        Self {
            out_route: route,
            in_route: None,
            out: Default::default(),
            heartbeats: Heartbeats::default(),
            decoders: Default::default(),
            began_at: Default::default(),
            heard_at: None,
            assembly: None,
            pieces: Pieces::default(),
            parts: PartOrder::default(),
            queue_bytes_max,
            small_part_bytes_max,
        }
    }

    /// Starts a connection after a handshake with the peer's `incarnation`. Data queued for an
    /// older connection is dropped, since part of it may have been sent.
    pub fn connect(&mut self, incarnation: u32) {
        self.disconnect();
        let Route { cluster, from, to, .. } = self.out_route;
        self.in_route = Some(Route { cluster, from: to, to: from, incarnation });
    }

    /// Drops the connection and all buffered data.
    pub fn disconnect(&mut self) {
        self.in_route = None;
        self.out = Default::default();
        self.heartbeats = Heartbeats::default();
        self.decoders = Default::default();
        self.began_at = Default::default();
        self.heard_at = None;
        self.assembly = None;
        self.pieces = Pieces::default();
        self.parts = PartOrder::default();
    }

    /// Whether the handshake has completed.
    #[inline]
    pub fn is_connected(&self) -> bool {
        self.in_route.is_some()
    }

    /// When the last frame arrived on this link.
    pub fn heard_at(&self) -> Option<Nanos> {
        self.heard_at
    }

    /// The peer.
    pub fn peer(&self) -> NodeId {
        self.out_route.to
    }
}
