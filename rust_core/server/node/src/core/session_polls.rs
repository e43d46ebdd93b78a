//! Carries session polls between nodes, as control messages that need release level 2:
//!
//! ```text
//! [77, token, question]
//! [78, token, parts, rivals, [session..]]    one part of an answer
//! ```
//!
//! Nothing is repeated. A node that is silent, late or older is named as missing.

use minicbor::{Decode, Encode};
use phantom_base::cbor;
use phantom_base::release::ReleaseLevel;
use phantom_base::{Map, Nanos, NodeId};
use phantom_gateway::SILENCE_NS;
use phantom_session::{CountedSession, PollId, PollMessage, PollQuestion, SessionPoll};

use super::NodeCore;

const QUESTION_TAG: u8 = 77;
const ANSWER_TAG: u8 = 78;
/// How long a poll waits for a node that was heard lately.
const POLL_WAIT_NS: Nanos = 2_000_000_000;
/// The sessions in one part, which then has under 256 KiB.
const SESSIONS_PER_PART: usize = 128;

#[derive(Decode, Encode)]
struct Question {
    #[n(0)]
    tag: u8,
    #[n(1)]
    token: u64,
    #[n(2)]
    asks: PollQuestion,
}

#[derive(Decode, Encode)]
struct AnswerPart {
    #[n(0)]
    tag: u8,
    #[n(1)]
    token: u64,
    /// The number of parts of the whole answer.
    #[n(2)]
    parts: usize,
    /// The answer to `PollQuestion::Rivals`, which has only one part.
    #[n(3)]
    rivals: usize,
    #[n(4)]
    sessions: Vec<CountedSession>,
}

/// A question that some peers have yet to answer.
struct OpenQuestion {
    id: PollId,
    poll: SessionPoll,
    /// For each of those peers, the number of parts that have arrived.
    awaited: Map<NodeId, usize>,
    until: Nanos,
}

/// This node's open questions, by their tokens.
#[derive(Default)]
pub(super) struct PeerPolls {
    open: Map<u64, OpenQuestion>,
    asked: u32,
}

/// Sends a front's question to all peers, or its answer to one.
pub(super) fn send(core: &mut NodeCore, now: Nanos, message: PollMessage) {
    match message {
        PollMessage::Ask(id, question) => ask(core, now, id, question),
        PollMessage::Answer(peer, token, poll) => {
            let (sessions, rivals) = (poll.sessions, poll.rivals);
            let parts = sessions.len().div_ceil(SESSIONS_PER_PART).max(1);
            let mut sessions = sessions.into_iter();
            for _ in 0..parts {
                let sessions = sessions.by_ref().take(SESSIONS_PER_PART).collect();
                let part = AnswerPart { tag: ANSWER_TAG, token, parts, rivals, sessions };
                core.send_bulk(peer, cbor::encode(part));
            }
        }
    }
}

fn ask(core: &mut NodeCore, now: Nanos, id: PollId, asks: PollQuestion) {
    // With the incarnation, an answer that is meant for an earlier process matches no token.
    core.polls.asked = core.polls.asked.wrapping_add(1);
    let token = u64::from(core.replication.incarnation()) << 32 | u64::from(core.polls.asked);
    let question = cbor::encode(Question { tag: QUESTION_TAG, token, asks });

    let (mut poll, mut awaited) = (SessionPoll::default(), Map::new());
    let this_node = core.replication.node();
    for peer in core.replication.nodes().filter(|node| *node != this_node).collect::<Vec<_>>() {
        let replication = &core.replication;
        if replication.is_connected(peer)
            && replication.hears(peer, SILENCE_NS)
            && ReleaseLevel::of(replication.announced(peer)) >= ReleaseLevel(2)
        {
            core.send_control(peer, question.clone());
            awaited.insert(peer, 0);
        } else {
            poll.missing.push(replication.name_of(peer).to_owned());
        }
    }
    let until = now + POLL_WAIT_NS;
    core.polls.open.insert(token, OpenQuestion { id, poll, awaited, until });
}

/// Handles a peer's control message if it is one of these, and returns whether it was.
pub(super) fn take(core: &mut NodeCore, peer: NodeId, bytes: &[u8]) -> bool {
    match cbor::tag_of(bytes) {
        Some(QUESTION_TAG) => {
            let Ok(Question { token, asks, .. }) = minicbor::decode(bytes) else { return false };
            core.front.sessions.polls.count_for_peer(peer, token, asks);
            true
        }
        Some(ANSWER_TAG) => minicbor::decode(bytes).map(|part| add_part(core, peer, part)).is_ok(),
        _ => false,
    }
}

fn add_part(core: &mut NodeCore, peer: NodeId, part: AnswerPart) {
    let Some(open) = core.polls.open.get_mut(&part.token) else { return };
    let Some(arrived) = open.awaited.get_mut(&peer) else { return };
    open.poll.sessions.extend(part.sessions);
    open.poll.rivals = open.poll.rivals.saturating_add(part.rivals);
    *arrived += 1;
    if *arrived >= part.parts {
        open.awaited.remove(&peer);
    }
}

/// Passes to their fronts the polls that are complete, or that can wait no longer.
pub(super) fn report(core: &mut NodeCore, now: Nanos) {
    let NodeCore { polls, replication, directory, .. } = core;
    let is_over = |_: &u64, open: &mut OpenQuestion| {
        now >= open.until || !open.awaited.keys().any(|peer| replication.is_connected(*peer))
    };
    for (_, mut open) in polls.open.extract_if(.., is_over) {
        let missing = open.awaited.keys().map(|peer| replication.name_of(*peer).to_owned());
        open.poll.missing.extend(missing);
        directory.post_poll_answer(open.id, open.poll);
    }
}
