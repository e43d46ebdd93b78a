//! Carries the notifications of LISTEN and NOTIFY between nodes: at most once, and in each sender's order.
//!
//! Notifications travel as control messages, like the cache's pub/sub, but never reach the control
//! plane.
//!
//! Messages for a peer without a link wait for a while. `number` counts the messages for one peer, so the
//! peer can detect a loss and warn its listeners. An empty message on a new link reveals a loss at once.

use std::borrow::Cow;
use std::collections::VecDeque;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, field};
use phantom_base::{Map, Nanos, NodeId};
use phantom_groups::frame::Section;
use phantom_groups::link::STREAM_CONTROL;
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
        let (database, pid) = from;
        let message = cbor::encode(SentNotifications {
            tag: TAG,
            incarnation,
            number: self.last_number,
            database,
            pid,
            notifications: all.into(),
        });
        self.waiting_bytes += message.len();
        self.waiting.push_back((now + WAIT_NS, message));
    }
}

impl NodeCore {
    /// Queues a session's notifications for all peers.
    pub(in crate::core) fn queue_notifications(&mut self, now: Nanos, notified: &Notified) {
        let Self { replication, relay, .. } = self;
        for peer in replication.nodes().filter(|node| *node != replication.node()) {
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
        let incarnation_and_time = (replication.incarnation(), now);
        for (peer, outbox) in &mut relay.outboxes {
            if std::mem::take(&mut outbox.has_new_link) {
                outbox.push(incarnation_and_time, ("", 0), &[]);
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
        let Some((incarnation, number, notified)) = decode(message) else { return false };
        let last = self.relay.received.insert(from, (incarnation, number));
        let last_number = last
            .filter(|(last_incarnation, _)| *last_incarnation == incarnation)
            .map_or(0, |(_, last)| last);
        if number.checked_sub(1) != Some(last_number) {
            self.front.sessions.miss_notifications();
        }
        self.front.sessions.deliver(&notified.into(), None);
        true
    }
}

#[derive(Encode, Decode)]
struct SentNotifications<'a> {
    #[n(0)]
    tag: u8,
    #[n(1)]
    incarnation: u32,
    #[n(2)]
    number: u64,
    #[n(3)]
    database: &'a str,
    #[n(4)]
    pid: u32,
    #[cbor(n(5), with = "field")]
    notifications: Cow<'a, [Notification]>,
}

fn decode(message: &[u8]) -> Option<(u32, u64, Notified)> {
    cbor::tag_of(message).filter(|tag| *tag == TAG)?;
    let SentNotifications { incarnation, number, database, pid, notifications, .. } =
        minicbor::decode(message).ok()?;
    let notified = Notified { database: database.into(), pid, notifications: notifications.into() };
    Some((incarnation, number, notified))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notifications_keep_their_bytes() {
        let notifications = vec![Notification::new("c", "p").unwrap()];
        let mut outbox = Outbox::default();
        outbox.push((2, 0), ("d", 3), &notifications);
        let bytes = b"\x86\x18\x4b\x02\x01\x61d\x03\x81\x82\x61c\x61p";
        assert_eq!(outbox.waiting[0].1, bytes);
        let notified = Notified { database: "d".into(), pid: 3, notifications };
        assert_eq!(decode(bytes), Some((2, 1, notified)));
    }
}
