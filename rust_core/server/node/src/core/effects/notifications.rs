//! Carries the notifications of LISTEN and NOTIFY between nodes: at most once, and in each sender's order.
//!
//! Notifications travel as control messages, like the cache's pub/sub, but never reach the control
//! plane:
//!
//! ```text
//! [75, incarnation, number, database, pid, [[channel, payload]..]]
//! ```
//!
//! Messages for a peer without a link wait for a while. `number` counts those for one peer, which
//! so detects a loss and warns its listeners. An empty message on a new link reveals it at once.

use std::collections::VecDeque;

use minicbor::{Decoder, Encoder};
use phantom_base::{Map, Nanos, NodeId};
use phantom_groups::frame::Section;
use phantom_groups::link::STREAM_CONTROL;
use phantom_leader::cbor::{Read, WRITES, read_notifications, write_notifications};
use phantom_session::pg::Notified;
use phantom_types::Notification;

use crate::core::NodeCore;

const TAG: u8 = 75;
/// The notifications of a message, which then has at most about 256 KiB: Raft shares the stream.
const PER_MESSAGE: usize = 32;
/// How long a message waits for a link, and how many bytes wait for one peer.
const WAIT_NS: Nanos = 10_000_000_000;
const WAITING_BYTES_MAX: usize = 16 << 20;

/// The state of the exchange with each peer.
#[derive(Default)]
pub struct Relay {
    outboxes: Map<NodeId, Outbox>,
    /// The incarnation and the number of each peer's last message.
    received: Map<NodeId, (u32, u64)>,
}

#[derive(Default)]
struct Outbox {
    last_number: u64,
    /// Messages with the times when they expire, and their size.
    waiting: VecDeque<(Nanos, Vec<u8>)>,
    waiting_bytes: usize,
    has_new_link: bool,
}

impl Relay {
    /// A peer has a new link; the old one may have lost messages.
    pub fn on_link(&mut self, peer: NodeId) {
        self.outboxes.entry(peer).and_modify(|outbox| outbox.has_new_link = true);
    }
}

impl Outbox {
    fn push(&mut self, (incarnation, now): (u32, Nanos), from: (&str, u32), all: &[Notification]) {
        self.last_number += 1;
        let mut message = Vec::new();
        Encoder::new(&mut message)
            .array(6)
            .and_then(|out| {
                out.u8(TAG)?.u32(incarnation)?.u64(self.last_number)?.str(from.0)?.u32(from.1)
            })
            .and_then(|out| write_notifications(all, out))
            .expect(WRITES);
        self.waiting_bytes += message.len();
        self.waiting.push_back((now + WAIT_NS, message));
    }
}

impl NodeCore {
    /// Queues a session's notifications for all peers.
    pub(in crate::core) fn queue_notifications(&mut self, now: Nanos, notified: &Notified) {
        let Self { replication, relay, .. } = self;
        for peer in replication.nodes().filter(|it| *it != replication.node()) {
            let (outbox, from) =
                (relay.outboxes.entry(peer).or_default(), (&*notified.database, notified.pid));
            for part in notified.notifications.chunks(PER_MESSAGE) {
                outbox.push((replication.incarnation(), now), from, part);
            }
        }
    }

    /// Sends the queued notifications.
    pub(in crate::core) fn send_notifications(&mut self, now: Nanos) {
        let Self { replication, relay, .. } = self;
        let stamp = (replication.incarnation(), now);
        for (peer, outbox) in &mut relay.outboxes {
            if std::mem::take(&mut outbox.has_new_link) {
                outbox.push(stamp, ("", 0), &[]);
            }
            while let Some((expires, message)) = outbox.waiting.front() {
                let is_dropped = *expires < now || outbox.waiting_bytes > WAITING_BYTES_MAX;
                let is_sent = !is_dropped
                    && replication.is_connected(*peer)
                    && replication
                        .send(*peer, STREAM_CONTROL, Section::Control, message.clone())
                        .is_ok();
                if !is_dropped && !is_sent {
                    break;
                }
                outbox.waiting_bytes -= message.len();
                outbox.waiting.pop_front();
            }
        }
    }

    /// Handles a peer's control message if it has notifications, and returns whether it had.
    pub(super) fn take_notifications(&mut self, from: NodeId, message: &[u8]) -> bool {
        let Ok((incarnation, number, notified)) = decode(message) else { return false };
        let last = self.relay.received.insert(from, (incarnation, number));
        let last_number = last.filter(|(of, _)| *of == incarnation).map_or(0, |(_, last)| last);
        if number.checked_sub(1) != Some(last_number) {
            self.front.sessions.miss_notifications();
        }
        self.front.sessions.deliver(&notified.into(), None);
        true
    }
}

fn decode(message: &[u8]) -> Read<(u32, u64, Notified)> {
    let mut input = Decoder::new(message);
    if input.array()? < Some(6) || input.u8()? != TAG {
        return Err(minicbor::decode::Error::message("not a notification message"));
    }
    let (incarnation, number) = (input.u32()?, input.u64()?);
    let (database, pid) = (input.str()?.into(), input.u32()?);
    let notifications = read_notifications(&mut input)?;
    Ok((incarnation, number, Notified { database, pid, notifications }))
}
