//! Finds what an encoded message is about, which decides the messages that it may overtake.

use crate::leader::work::FlowId;
use minicbor::Decoder;
use phantom_groups::entry::TxnId;
use phantom_groups::frame::Section;

use super::envelope;

/// Messages with a subject in common must stay in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// A flow of this node.
    Request(FlowId),
    /// A flow of the peer.
    Reply(FlowId),
    /// A transaction of this node.
    Transaction(TxnId),
    /// Fragments of plans, announcements, and all else.
    Other,
}

/// The subjects of a message, from its first bytes. A round of clocks has none.
pub fn subjects(section: Section, message: &[u8]) -> Vec<Subject> {
    if envelope::decode_round(message).is_some() {
        return Vec::new();
    }
    read(section, &mut Decoder::new(message)).unwrap_or_else(|| vec![Subject::Other])
}

fn read(section: Section, input: &mut Decoder<'_>) -> Option<Vec<Subject>> {
    let transaction = |input: &mut Decoder<'_>| {
        let _group = input.u64().ok()?;
        input.bytes().ok()?.try_into().ok().map(Subject::Transaction)
    };
    input.array().ok()?;
    Some(match input.u8().ok()? {
        _ if section == Section::Replies => vec![Subject::Reply(input.u64().ok()?)],
        1 | 4 => vec![Subject::Request(input.u64().ok()?), transaction(input)?],
        2 | 3 | 10 => vec![Subject::Request(input.u64().ok()?)],
        5..=8 => vec![transaction(input)?],
        _ => return None,
    })
}
