//! Peer links: bytes in and out, and the messages of the layers above Raft.

mod features;
mod list;

use phantom_base::release::ReleaseLevel;
use phantom_base::{Nanos, NodeId};
use phantom_raft::{Body, Message, Parcel};

pub use features::{Features, read_features, require_features};
pub use list::{Peer, Peers};

use super::Replication;
use super::clock::{ClockReport, VoterList};
use super::pressure::Pressures;
use crate::entry::{MalformedEntry, check_entry};
use crate::frame::{BadFrame, Frame, Section};
use crate::link::{AT_ONCE, Inbound, Link, QueueFull, STREAM_CONTROL};

/// A message of a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    /// The sender.
    pub from: NodeId,
    /// Requests, replies or control.
    pub section: Section,
    /// The message.
    pub bytes: Vec<u8>,
}

/// Counts of a node's output since it started.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    /// Messages of Raft groups.
    pub raft_messages: u64,
    /// Parts of requests and replies.
    pub parts: u64,
    /// How often bytes were taken for a socket.
    pub sends: u64,
}

/// Checks entries before they are logged. A malformed entry in the log would stop this node at
/// every start.
fn check_entries(parcel: &Parcel) -> Result<(), MalformedEntry> {
    match parcel {
        Parcel::Group(Message { body: Body::Append { entries, .. }, .. }) => {
            entries.iter().try_for_each(|entry| check_entry(&entry.data))
        }
        _ => Ok(()),
    }
}

impl Replication {
    /// Reports a new link to `peer`, with the `incarnation` and `features` from its handshake. It
    /// replaces any older link, whose queued data is dropped.
    pub fn connected(
        &mut self,
        peer: NodeId,
        incarnation: u32,
        features: u64,
    ) -> Result<(), BadFrame> {
        self.link(peer)?.connect(incarnation);
        self.note_features(peer, features);
        self.machine.connected(peer);
        self.node_clock.peers().connected(peer, incarnation);
        // Send a clock report at once, before any frame with a timestamp.
        self.reports_due.insert(peer, 0);
        Ok(())
    }

    /// Reports that the link to `peer` is down. Its received but untaken messages are dropped,
    /// because their flow ids mean nothing on the next link.
    pub fn disconnected(&mut self, peer: NodeId) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.disconnect();
            self.machine.connected(peer);
            self.node_clock.peers().disconnected(peer);
            self.reports_due.remove(&peer);
            self.pressures.set(peer, phantom_lsm::WritePressure::Free);
            self.pending.received.retain(|received| received.from != peer);
        }
    }

    /// Consumes a peer's bytes, and returns how many. Fewer than given means that
    /// `Effects::received` is full: offer the rest after the next `poll`. An error closes the link.
    pub fn feed(&mut self, peer: NodeId, stream: u8, bytes: &[u8]) -> Result<usize, BadFrame> {
        if self.received_bytes >= self.queue_bytes_max {
            return Ok(0);
        }
        let fed = self.take_frames(peer, stream, bytes);
        if fed.is_err() {
            self.disconnected(peer);
        }
        fed.map(|()| bytes.len())
    }

    fn take_frames(&mut self, peer: NodeId, stream: u8, bytes: &[u8]) -> Result<(), BadFrame> {
        self.link(peer)?.feed(stream, bytes)?;
        let now = self.clock.monotonic_ns();
        while let Some(frame) = self.link(peer)?.next_frame(stream, now)? {
            self.take_frame(peer, stream, &frame)?;
        }
        Ok(())
    }

    fn take_frame(&mut self, peer: NodeId, stream: u8, frame: &Frame) -> Result<(), BadFrame> {
        // Handle reports first: one may explain why the frame's timestamp is so far ahead.
        self.take_clock_reports(peer, stream, frame)?;
        // Merge the sender's clock before acting on any message, so that no path can skip it.
        self.node_clock.merge(frame.hlc, &*self.clock)?;
        self.update_raft_time();
        let now = self.clock.monotonic_ns();
        for inbound in self.link(peer)?.open_frame(stream, frame)? {
            match inbound {
                Inbound::Parcel(parcel) if self.node_clock.is_settled() => {
                    check_entries(&parcel)?;
                    self.machine.step(now, peer, parcel)?;
                }
                Inbound::Parcel(_) => phantom_base::mark!("parcel_dropped_before_hlc_bound"),
                Inbound::Payload(section, bytes) => {
                    self.received_bytes += bytes.len();
                    self.pending.received.push(Received { from: peer, section, bytes });
                }
            }
        }
        Ok(())
    }

    fn take_clock_reports(
        &mut self,
        peer: NodeId,
        stream: u8,
        frame: &Frame,
    ) -> Result<(), BadFrame> {
        let lists = self.link(peer)?.contents(stream, frame, Section::Voters);
        for list in lists.map(VoterList::decode).collect::<Result<Vec<_>, _>>()? {
            self.node_clock.reported_voters().hear(list, self.clock.monotonic_ns());
        }

        let clocks = self.link(peer)?.contents(stream, frame, Section::Clock);
        let decode = |bytes| Ok((ClockReport::decode(bytes)?, Pressures::decode(bytes)));
        for (report, pressure) in clocks.map(decode).collect::<Result<Vec<_>, BadFrame>>()? {
            if !self.node_clock.peers().has_reported(peer) {
                // The peer holds back its messages until it knows that this report has arrived.
                self.reports_due.insert(peer, 0);
            }
            self.pressures.set(peer, pressure);
            self.follow_voters();
            self.node_clock.hear(peer, report, &*self.clock);
            self.machine.set_network(self.node_clock.network());
        }
        Ok(())
    }

    fn link(&mut self, peer: NodeId) -> Result<&mut Link, BadFrame> {
        self.links.get_mut(&peer).ok_or(BadFrame::NoLink(peer))
    }

    /// Takes frames for a peer, at most `limit` bytes but at least one frame; `None` if there are
    /// none.
    ///
    /// While the clock's bound is not durable, only liveness messages and those that need no
    /// timestamp are sent. Until the peer knows the clock offset and is settled, only liveness
    /// messages are sent, because it would close the link or drop the rest.
    pub fn take_out(&mut self, peer: NodeId, stream: u8, limit: usize) -> Option<Vec<u8>> {
        let timestamp = self.node_clock.present(&*self.clock);
        let is_acquainted = self.node_clock.peers().is_acquainted(peer);
        let heartbeat_timestamp = timestamp.filter(|_| is_acquainted).unwrap_or_default();
        let reports = if stream == STREAM_CONTROL { self.due_reports(peer) } else { Vec::new() };
        let link = self.links.get_mut(&peer)?;
        let mut out = Vec::new();
        if stream == STREAM_CONTROL {
            link.take_heartbeats(&mut out, &reports, heartbeat_timestamp);
        }
        match timestamp {
            _ if !is_acquainted => {}
            Some(timestamp) => link.take_out(&mut out, stream, limit, timestamp),
            None => link.take_clockless_messages(&mut out, stream, limit),
        }
        self.traffic.sends += u64::from(!out.is_empty());
        (!out.is_empty()).then_some(out)
    }

    /// The clock report and the voters for a peer, if they are due.
    fn due_reports(&mut self, peer: NodeId) -> Vec<(Section, Vec<u8>)> {
        let now = self.clock.monotonic_ns();
        let Some(due) = self.reports_due.get_mut(&peer).filter(|at| **at <= now) else {
            return Vec::new();
        };
        *due = now + self.report_every;
        let report = self.node_clock.report(peer, &*self.clock);
        let mut clock = report.encode();
        self.pressures.append_to(&mut clock);
        // Older nodes judge expiry by the cluster's time, so all do until the last one is upgraded.
        if ReleaseLevel::of(self.common_features()) >= ReleaseLevel(2) {
            report.append_wall_lead(&mut clock);
        }
        let mut reports = vec![(Section::Clock, clock)];
        reports.extend(self.own_voters().map(|list| (Section::Voters, list.encode())));
        reports
    }

    /// Queues a request, reply or control message; refused whole if the peer is disconnected or its
    /// queue is full.
    pub fn send(
        &mut self,
        peer: NodeId,
        stream: u8,
        section: Section,
        bytes: Vec<u8>,
    ) -> Result<(), QueueFull> {
        let allowed = [Section::Requests, Section::Replies, Section::Control];
        assert!(allowed.contains(&section), "{section:?} is reserved for Raft messages");
        self.links.get_mut(&peer).ok_or(QueueFull)?.send(stream, section, bytes)
    }

    /// Queues a part of a request or reply; refused as by `send`. All parts for a peer arrive in order.
    pub fn send_part(
        &mut self,
        peer: NodeId,
        section: Section,
        bytes: Vec<u8>,
        is_lazy: bool,
    ) -> Result<(), QueueFull> {
        let due_at = if is_lazy { self.lazy.due_at(self.clock.monotonic_ns()) } else { AT_ONCE };
        let link = self.links.get_mut(&peer).ok_or(QueueFull)?;
        link.send_part(section, bytes, due_at)?;
        self.traffic.parts += 1;
        Ok(())
    }

    /// See `Link::queued_part_bytes`.
    pub fn queued_part_bytes(&self, peer: NodeId) -> usize {
        self.links.get(&peer).map_or(0, Link::queued_part_bytes)
    }

    /// Counts of this node's output.
    pub fn traffic(&self) -> Traffic {
        self.traffic
    }

    /// Whether a frame has arrived from the peer within `patience`.
    #[inline]
    pub fn hears(&self, peer: NodeId, patience: Nanos) -> bool {
        self.silence_ns(peer).is_some_and(|silence_ns| silence_ns < patience)
    }

    /// Whether the link to the peer is up.
    #[inline]
    pub fn is_connected(&self, peer: NodeId) -> bool {
        self.links.get(&peer).is_some_and(Link::is_connected)
    }
}
