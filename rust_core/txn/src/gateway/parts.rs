//! Splits messages between gateways and leaders into parts that fit a frame, and reassembles them.
//!
//! ```text
//! part   flags u8 (1 first, 2 last) | bytes
//! ```
//!
//! Links preserve order, so parts arrive in sequence; a first part discards any incomplete message
//! before it. When a link's queue is full, the remaining parts wait here, bounded by the flows' credit.
//! Waiting and partly received messages count against the node's memory but are never refused, because a
//! missing part would close the link.

use std::borrow::Cow;
use std::collections::VecDeque;

use phantom_base::release::ReleaseLevel;
use phantom_base::{Map, NodeId, Timestamp};
use phantom_replication::frame::Section;
use phantom_types::Share;

use super::flows::too_large;
use super::wire;
use crate::leader::work::{FlowId, Reply};

/// The largest payload of a part, in bytes.
const PART_BYTES: usize = 256 << 10;
/// The size limit of a message, in bytes. A page of changes may have two versions of the largest row.
const MESSAGE_BYTES_MAX: usize = 160 << 20;
/// The limit of the releases below level 1.
const FORMER_MESSAGE_BYTES_MAX: usize = 64 << 20;

/// An upper bound on the bytes that precede the rows of a reply.
const REPLY_HEAD_BYTES: usize = 64;

const FIRST: u8 = 1;
const LAST: u8 = 2;

/// The size limit of a message to a node with these features.
pub fn message_bytes_max(features: u64) -> usize {
    if features & ReleaseLevel(1).bits() == 0 {
        FORMER_MESSAGE_BYTES_MAX
    } else {
        MESSAGE_BYTES_MAX
    }
}

/// An outgoing part.
struct Part {
    section: Section,
    bytes: Vec<u8>,
    /// Whether the part may wait for a later frame.
    is_lazy: bool,
}

/// Outgoing parts that wait for space in the links' queues, and partly received messages.
#[derive(Default)]
pub struct Parts {
    waiting: Map<NodeId, VecDeque<Part>>,
    arriving: Map<(NodeId, Section), Vec<u8>>,
    memory: Share,
    requests: u64,
}

impl Parts {
    /// Creates empty buffers, whose contents are charged to `memory`.
    pub fn new(memory: Share) -> Self {
        Self { memory, ..Self::default() }
    }

    /// How many requests with an envelope were queued for peers: those of statements in a cluster with shards.
    pub fn requests(&self) -> u64 {
        self.requests
    }

    /// Queues a message for a peer, in an envelope if there is a stamp.
    pub fn push(
        &mut self,
        peer: NodeId,
        section: Section,
        stamp: Option<Timestamp>,
        message: &[u8],
    ) {
        if stamp.is_some() {
            self.requests += u64::from(section == Section::Requests);
            let mut whole = Vec::with_capacity(REPLY_HEAD_BYTES + message.len());
            wire::envelope::begin(stamp, &mut whole);
            whole.extend_from_slice(message);
            return self.push(peer, section, None, &whole);
        }
        assert!(message.len() <= MESSAGE_BYTES_MAX, "the message exceeds the receiver's limit");
        let queue = self.waiting.entry(peer).or_default();
        let count = message.len().div_ceil(PART_BYTES).max(1);
        for (at, chunk) in message.chunks(PART_BYTES).enumerate() {
            let mut part = Vec::with_capacity(1 + chunk.len());
            let first = if at == 0 { FIRST } else { 0 };
            let last = if at + 1 == count { LAST } else { 0 };
            part.push(first | last);
            part.extend_from_slice(chunk);
            queue.push_back(Part { section, bytes: part, is_lazy: false });
        }
        self.memory.count(self.memory.held() + message.len() + count);
    }

    /// Queues a leader's reply. A reply over `bytes_max` is replaced by an error (54000).
    pub fn push_reply(
        &mut self,
        gateway: NodeId,
        flow: FlowId,
        stamp: Option<Timestamp>,
        reply: &Reply,
        bytes_max: usize,
    ) {
        let rows = if let Reply::Rows(rows) = reply { rows.size_bytes() } else { 0 };
        // Most replies fit one part, so encode directly into the buffer that is queued.
        let mut part = Vec::with_capacity(1 + REPLY_HEAD_BYTES + rows);
        part.push(FIRST | LAST);
        wire::envelope::begin(stamp, &mut part);
        wire::append_reply(flow, reply, &mut part);
        let (_, message) = part.split_at(1);
        if message.len() > bytes_max {
            let error = too_large("answer", message.len(), bytes_max);
            let message = wire::encode_reply(flow, &Reply::Failed(error));
            self.push(gateway, Section::Replies, stamp, &message);
        } else if message.len() > PART_BYTES {
            self.push(gateway, Section::Replies, None, message);
        } else {
            self.memory.count(self.memory.held() + part.len());
            let part = Part { section: Section::Replies, bytes: part, is_lazy: false };
            self.waiting.entry(gateway).or_default().push_back(part);
        }
    }

    /// Lets the message that was just queued for a peer wait for a later frame.
    pub fn mark_lazy(&mut self, peer: NodeId) {
        if let Some(part) = self.waiting.get_mut(&peer).and_then(VecDeque::back_mut) {
            part.is_lazy = true;
        }
    }

    /// Passes each peer's parts to `send`, with whether they are lazy, until it refuses one. Returns whether
    /// any parts still wait.
    pub fn flush(&mut self, mut send: impl FnMut(NodeId, Section, Vec<u8>, bool) -> bool) -> bool {
        let mut bytes = 0;
        for (peer, queue) in &mut self.waiting {
            while let Some(part) = queue.front() {
                if !send(*peer, part.section, part.bytes.clone(), part.is_lazy) {
                    break;
                }
                bytes += part.bytes.len();
                queue.pop_front();
            }
        }
        self.memory.count(self.memory.held() - bytes);
        self.waiting.retain(|_, queue| !queue.is_empty());
        !self.waiting.is_empty()
    }

    /// The parts that wait for a peer.
    #[cfg(test)]
    pub fn waiting(&self, peer: NodeId) -> Vec<Vec<u8>> {
        self.waiting[&peer].iter().map(|part| part.bytes.clone()).collect()
    }

    /// Accepts a part from a peer. Returns the whole message if this part completes it.
    ///
    /// # Errors
    /// A description, if the parts are malformed or too large. The caller must close the link.
    pub fn receive<'a>(
        &mut self,
        peer: NodeId,
        section: Section,
        part: &'a [u8],
    ) -> Result<Option<Cow<'a, [u8]>>, &'static str> {
        let (flags, bytes) = part.split_first().ok_or("empty message part")?;
        let key = (peer, section);

        // A message in one part needs no copy.
        if *flags == FIRST | LAST && !self.arriving.contains_key(&key) {
            return Ok(Some(Cow::Borrowed(bytes)));
        }

        // A first part replaces any unfinished message.
        if flags & FIRST != 0 {
            let dropped = self.arriving.insert(key, bytes.to_vec());
            let dropped = dropped.map_or(0, |message| message.len());
            self.memory.count(self.memory.held() + bytes.len() - dropped);
        } else {
            let begun =
                self.arriving.get_mut(&key).ok_or("the first part of a message is missing")?;
            if begun.len() + bytes.len() > MESSAGE_BYTES_MAX {
                return Err("message exceeds the size limit");
            }
            begun.extend_from_slice(bytes);
            self.memory.count(self.memory.held() + bytes.len());
        }

        if flags & LAST == 0 {
            return Ok(None);
        }
        let message = self.arriving.remove(&key);
        let bytes = message.as_ref().map_or(0, Vec::len);
        self.memory.count(self.memory.held() - bytes);
        Ok(message.map(Cow::Owned))
    }

    /// Drops all outgoing and partly received messages of a link that has closed.
    pub fn forget(&mut self, peer: NodeId) {
        self.waiting.remove(&peer);
        self.arriving.retain(|(from, _), _| *from != peer);
        let waiting = self.waiting.values().flatten().map(|part| part.bytes.len());
        let arriving = self.arriving.values().map(Vec::len);
        self.memory.count(waiting.chain(arriving).sum());
    }
}

#[cfg(test)]
mod tests {
    use phantom_types::Account;

    use super::*;
    use crate::leader::work::Rows;

    #[test]
    fn parts_are_reassembled_and_a_first_part_discards_an_incomplete_message() {
        let peer = NodeId(2);
        let account = Account::new(0);
        let mut sender = Parts::new(account.share());
        let message: Vec<u8> = (0..PART_BYTES * 2 + 5).map(|i| i as u8).collect();
        sender.push(peer, Section::Requests, None, &message);
        let parts = sender.waiting(peer);
        assert_eq!(parts.len(), 3);
        assert_eq!(account.held(), message.len() + parts.len());
        sender.forget(peer);
        assert_eq!(account.held(), 0, "a link that ends takes along what waited for it");
        let mut receiver = Parts::new(account.share());
        let mut take = |part: &[u8]| {
            let taken = receiver.receive(peer, Section::Requests, part);
            taken.map(|whole| whole.map(Cow::into_owned))
        };
        assert_eq!(take(&parts[0]), Ok(None));
        assert_eq!(take(&parts[0]), Ok(None), "the link was cut in between");
        assert_eq!(take(&parts[1]), Ok(None));
        assert_eq!(account.held(), 2 * PART_BYTES, "what was begun before is gone");
        assert_eq!(take(&parts[2]), Ok(Some(message)));
        assert!(take(&parts[2]).is_err());
        assert!(take(&[]).is_err());
        assert_eq!(account.held(), 0);
    }

    #[test]
    fn an_oversized_reply_becomes_an_error_and_keeps_the_link_open() {
        let (mut leader, mut gateway) = (Parts::default(), Parts::default());
        let bytes = vec![0; FORMER_MESSAGE_BYTES_MAX];
        leader.push_reply(
            NodeId(2),
            7,
            None,
            &Reply::Rows(Rows::Remote { count: 1, bytes }),
            message_bytes_max(0),
        );
        let parts = leader.waiting(NodeId(2));
        let received = parts.iter().map(|part| gateway.receive(NodeId(1), Section::Replies, part));
        let message = received.last().expect("a part").expect("it fits").expect("it is whole");
        let (flow, reply) = wire::decode_reply(&message).expect("a reply");
        let Reply::Failed(error) = reply else { panic!("{reply:?}") };
        assert_eq!((flow, error.sqlstate), (7, phantom_base::sqlstate::PROGRAM_LIMIT_EXCEEDED));
    }
}
