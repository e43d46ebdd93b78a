//! Splits messages between gateways and leaders into parts that fit a frame, and reassembles them.
//!
//! ```text
//! part   flags u8 (1 first, 2 last, 4 overtakes) | bytes
//! ```
//!
//! Links preserve order, so parts arrive in sequence; a first part discards any incomplete message
//! before it. When a link's queue is full, the remaining parts wait here, bounded by the flows' credit.
//! Waiting and partly received messages count against the node's memory but are never refused, because a
//! missing part would close the link.
//!
//! A large message enters the link's queue only as that drains. Meanwhile, messages of one part *overtake* it, unless
//! they share a `Subject` with one that waits. No request overtakes the end of a transaction, whose locks it may need.

use std::borrow::Cow;
use std::collections::VecDeque;

use phantom_base::{Map, NodeId, Set, Timestamp};
use phantom_groups::frame::Section;
use phantom_groups::link::PART_TRAILER_BYTES;
use phantom_leader::work::{FlowId, Reply};
use phantom_memory::Share;

use super::flows::too_large;
use phantom_leader::wire;
use phantom_leader::wire::subject::{Subject, subjects};

/// The largest payload of a part, in bytes.
const PART_BYTES: usize = 256 << 10;
/// The size limit of a message, in bytes. A page of changes may have two versions of the largest row.
pub const MESSAGE_BYTES_MAX: usize = 160 << 20;

/// The size from which a message is large.
pub const LARGE_BYTES: usize = 4 << 20;
/// A large message waits while its link has queued this much.
const QUEUED_BYTES_MAX: usize = 2 << 20;
/// An upper bound on the bytes that precede the rows of a reply.
const REPLY_HEAD_BYTES: usize = 64;

const FIRST: u8 = 1;
const LAST: u8 = 2;
const OVERTAKES: u8 = 4;

/// The links to all peers.
pub trait Links {
    /// Queues a part. Returns false if there is no space.
    fn send(&mut self, peer: NodeId, section: Section, part: Vec<u8>, is_lazy: bool) -> bool;
    /// The bytes that wait in a link's queue.
    fn queued_bytes(&self, peer: NodeId) -> usize;
}

/// An outgoing message. Its parts are cut as the link drains, so that no turn copies all of it.
struct Outgoing {
    section: Section,
    timestamp: Option<Timestamp>,
    bytes: Vec<u8>,
    sent_bytes: usize,
    /// Whether the last part may wait for a later frame.
    is_lazy: bool,
}

impl Outgoing {
    fn is_large(&self) -> bool {
        self.bytes.len() >= LARGE_BYTES
    }

    /// The next part, and the bytes of the message that are sent with it.
    fn next_part(&self) -> (Vec<u8>, usize) {
        let timestamp = self.timestamp.filter(|_| self.sent_bytes == 0);
        let head_bytes = timestamp.map_or(0, |_| wire::envelope::HEAD_BYTES);
        let end = self.bytes.len().min(self.sent_bytes + PART_BYTES - head_bytes);
        let chunk = self.bytes.get(self.sent_bytes..end).unwrap_or_default();
        let first = if self.sent_bytes == 0 { FIRST } else { 0 };
        let last = if end == self.bytes.len() { LAST } else { 0 };

        let mut part = Vec::with_capacity(1 + head_bytes + chunk.len() + PART_TRAILER_BYTES);
        part.push(first | last);
        wire::envelope::begin(timestamp, &mut part);
        part.extend_from_slice(chunk);
        (part, end)
    }
}

/// Sends the messages of a queue that may overtake the others. Returns their size.
fn overtake(peer: NodeId, queue: &mut VecDeque<Outgoing>, links: &mut impl Links) -> usize {
    let (mut waiting, mut has_waiting_end, mut bytes) = (Set::new(), false, 0);
    queue.retain(|message| {
        let message_subjects = subjects(message.section, &message.bytes);
        let must_wait = message.bytes.len() + wire::envelope::HEAD_BYTES > PART_BYTES
            || message_subjects.iter().any(|subject| waiting.contains(subject))
            || has_waiting_end && message.section == Section::Requests;
        if !must_wait {
            let (mut part, _) = message.next_part();
            *part.first_mut().expect("a part has flags") |= OVERTAKES;
            if links.send(peer, message.section, part, message.is_lazy) {
                bytes += message.bytes.len();
                return false;
            }
        }
        has_waiting_end |= matches!(message_subjects[..], [Subject::Transaction(_)]);
        waiting.extend(message_subjects);
        true
    });
    bytes
}

/// Outgoing parts that wait for space in the links' queues, and partly received messages.
#[derive(Default)]
pub struct Parts {
    waiting: Map<NodeId, VecDeque<Outgoing>>,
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

    /// Queues a message for a peer, in an envelope if there is a timestamp.
    pub fn push(
        &mut self,
        peer: NodeId,
        section: Section,
        timestamp: Option<Timestamp>,
        message: Vec<u8>,
    ) {
        let head_bytes = timestamp.map_or(0, |_| wire::envelope::HEAD_BYTES);
        assert!(
            head_bytes + message.len() <= MESSAGE_BYTES_MAX,
            "the message exceeds the receiver's limit"
        );
        self.requests += u64::from(timestamp.is_some() && section == Section::Requests);
        self.memory.count(self.memory.held() + message.len());
        let message =
            Outgoing { section, timestamp, bytes: message, sent_bytes: 0, is_lazy: false };
        self.waiting.entry(peer).or_default().push_back(message);
    }

    /// Queues a leader's reply. A reply over `MESSAGE_BYTES_MAX` is replaced by an error (54000).
    pub fn push_reply(
        &mut self,
        gateway: NodeId,
        flow: FlowId,
        timestamp: Option<Timestamp>,
        reply: &Reply,
    ) {
        let rows = if let Reply::Rows(rows) = reply { rows.size_bytes() } else { 0 };
        let mut message = Vec::with_capacity(REPLY_HEAD_BYTES + rows);
        wire::append_reply(flow, reply, &mut message);
        if wire::envelope::HEAD_BYTES + message.len() > MESSAGE_BYTES_MAX {
            let error = too_large("answer", message.len());
            message = wire::encode_reply(flow, &Reply::Failed(error));
        }
        self.push(gateway, Section::Replies, timestamp, message);
    }

    /// Lets the message that was just queued for a peer wait for a later frame.
    pub fn mark_lazy(&mut self, peer: NodeId) {
        if let Some(message) = self.waiting.get_mut(&peer).and_then(VecDeque::back_mut) {
            message.is_lazy = true;
        }
    }

    /// Passes each peer's parts to its link, until that is full. Returns whether any parts still wait.
    pub fn flush(&mut self, links: &mut impl Links) -> bool {
        let mut bytes = 0;
        for (peer, queue) in &mut self.waiting {
            while let Some(message) = queue.front_mut() {
                if message.is_large() && links.queued_bytes(*peer) >= QUEUED_BYTES_MAX {
                    bytes += overtake(*peer, queue, links);
                    break;
                }
                let (part, end) = message.next_part();
                let is_last = end == message.bytes.len();
                if !links.send(*peer, message.section, part, message.is_lazy && is_last) {
                    break;
                }
                message.sent_bytes = end;
                if is_last {
                    bytes += end;
                    queue.pop_front();
                }
            }
        }
        self.memory.count(self.memory.held() - bytes);
        self.waiting.retain(|_, queue| !queue.is_empty());
        !self.waiting.is_empty()
    }

    /// Whether a large message waits for its link to drain.
    pub fn has_large(&self) -> bool {
        self.waiting.values().filter_map(VecDeque::front).any(Outgoing::is_large)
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
        if *flags == FIRST | LAST | OVERTAKES
            || *flags == FIRST | LAST && !self.arriving.contains_key(&key)
        {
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
            if begun.len() > LARGE_BYTES {
                // Growth would copy the message. Reserved pages take no memory until they are written.
                begun.reserve_exact(MESSAGE_BYTES_MAX - begun.len());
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
        let waiting = self.waiting.values().flatten().map(|message| message.bytes.len());
        let arriving = self.arriving.values().map(Vec::len);
        self.memory.count(waiting.chain(arriving).sum());
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::GroupId;
    use phantom_leader::work::{Fragment, Rows, ToLeader, Work};
    use phantom_memory::Account;

    use super::*;

    fn sent(sender: &mut Parts) -> Vec<Vec<u8>> {
        let mut parts = Vec::new();
        loop {
            let mut link = Link(Vec::new());
            let has_more = sender.flush(&mut link);
            parts.extend(link.0);
            if !has_more {
                return parts;
            }
        }
    }

    struct Link(Vec<Vec<u8>>);

    impl Links for Link {
        fn send(&mut self, _: NodeId, _: Section, part: Vec<u8>, _: bool) -> bool {
            self.0.push(part);
            true
        }
        fn queued_bytes(&self, _: NodeId) -> usize {
            self.0.iter().map(Vec::len).sum()
        }
    }

    /// The order in which a large request of flow and transaction 1, and some later ones, arrive.
    fn arrivals(later: &[ToLeader]) -> Vec<usize> {
        let mut messages: Vec<_> = [run(1)]
            .iter()
            .chain(later)
            .map(|message| wire::encode_to_leader(message, false))
            .collect();
        messages[0].resize(LARGE_BYTES, 0);
        let (mut sender, mut receiver) = (Parts::default(), Parts::default());
        for message in &messages {
            sender.push(NodeId(2), Section::Requests, None, message.clone());
        }
        let mut order = Vec::new();
        while order.len() < messages.len() {
            let mut link = Link(Vec::new());
            sender.flush(&mut link);
            assert!((1..QUEUED_BYTES_MAX + PART_BYTES).contains(&link.queued_bytes(NodeId(2))));
            for part in link.0 {
                let whole = receiver.receive(NodeId(1), Section::Requests, &part).unwrap();
                order.extend(
                    whole.map(|whole| {
                        messages.iter().position(|message| *message == *whole).unwrap()
                    }),
                );
            }
        }
        order
    }

    fn run(number: u8) -> ToLeader {
        let fragment = Fragment::autocommit(GroupId::ROWS, [number; 16], 0, Work::Locks);
        ToLeader::Run(Fragment { flow: number.into(), ..fragment })
    }

    #[test]
    fn only_the_requests_of_other_transactions_overtake_a_large_one() {
        let end = |number| ToLeader::End(GroupId::ROWS, [number; 16]);
        let later = [ToLeader::Cancel(1), run(2), end(2), end(1), run(3)];
        assert_eq!(arrivals(&later), [2, 3, 0, 1, 4, 5]);
    }

    #[test]
    fn the_replies_of_a_flow_stay_behind_its_large_rows() {
        let (mut leader, mut gateway) = (Parts::default(), Parts::default());
        for (flow, count) in [(1, LARGE_BYTES), (1, 1), (2, 2)] {
            let rows = Rows::Remote { count: 1, bytes: vec![0; count] };
            leader.push_reply(NodeId(2), flow, None, &Reply::Rows(rows));
        }
        let parts = sent(&mut leader);
        let whole = parts
            .iter()
            .filter_map(|part| gateway.receive(NodeId(1), Section::Replies, part).unwrap());
        let order: Vec<_> = whole
            .map(|message| (wire::decode_reply(&message).unwrap().0, message.len() > LARGE_BYTES))
            .collect();
        assert_eq!(order, [(2, false), (1, true), (1, false)]);
    }

    #[test]
    fn parts_are_reassembled_and_a_first_part_discards_an_incomplete_message() {
        let peer = NodeId(2);
        let account = Account::new(0);
        let mut sender = Parts::new(account.share());
        let message: Vec<u8> = (0..PART_BYTES * 2 + 5).map(|i| i as u8).collect();
        sender.push(peer, Section::Requests, None, message.clone());
        let parts = sent(&mut sender);
        assert_eq!(parts.len(), 3);
        sender.push(peer, Section::Requests, None, message.clone());
        assert_eq!(account.held(), message.len());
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
        let bytes = vec![0; MESSAGE_BYTES_MAX];
        leader.push_reply(NodeId(2), 7, None, &Reply::Rows(Rows::Remote { count: 1, bytes }));
        let parts = sent(&mut leader);
        let received = parts.iter().map(|part| gateway.receive(NodeId(1), Section::Replies, part));
        let message = received.last().expect("a part").expect("it fits").expect("it is whole");
        let (flow, reply) = wire::decode_reply(&message).expect("a reply");
        let Reply::Failed(error) = reply else { panic!("{reply:?}") };
        assert_eq!((flow, error.sqlstate), (7, phantom_base::sqlstate::PROGRAM_LIMIT_EXCEEDED));
    }
}
