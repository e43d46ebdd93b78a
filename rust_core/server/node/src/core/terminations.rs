//! Carries the messages of `pg_terminate_backend` with a timeout between nodes. They are control messages:
//!
//! ```text
//! [76, target, caller, until, null]     the request
//! [76, target, caller, until, 0]        from release level 2 on: a request that only waits
//! [76, target, caller, until, ended]    the reply; `ended` is false if no session has that pid
//! ```
//!
//! A lost message leaves the caller to its timeout.

use minicbor::Decoder;
use minicbor::data::Type;
use phantom_base::cbor;
use phantom_session::{TerminationCall, TerminationMessage, TerminationOutcome, node_part};

use super::NodeCore;
use super::cancels::owner_of_pids;

const TAG: u8 = 76;

/// Sends a message to the node that it names. A request that no node will answer is answered here.
pub(super) fn send(core: &mut NodeCore, message: TerminationMessage) {
    match (owner_of_pids(core, node_part(message.addressee())), message) {
        // Only a complete session poll, which needs release level 2, makes a `Wait` for a peer.
        (Some(peer), _) => core.send_control(peer, encode(message)),
        (None, TerminationMessage::Request(call) | TerminationMessage::Wait(call)) => {
            let reply = TerminationMessage::Reply(call, TerminationOutcome::NoSession);
            core.front.sessions.signals.post_termination(reply);
        }
        (None, TerminationMessage::Reply(..)) => {}
    }
}

/// Handles a peer's control message if it is one of these, and returns whether it was.
pub(super) fn take(core: &NodeCore, bytes: &[u8]) -> bool {
    let Some(message) = decode(bytes) else { return false };
    core.front.sessions.signals.post_termination(message);
    true
}

fn encode(message: TerminationMessage) -> Vec<u8> {
    let (TerminationMessage::Request(call)
    | TerminationMessage::Wait(call)
    | TerminationMessage::Reply(call, _)) = message;
    let TerminationCall { target, caller, until } = call;
    match message {
        TerminationMessage::Request(_) => cbor::encode((TAG, target, caller, until, None::<bool>)),
        TerminationMessage::Wait(_) => cbor::encode((TAG, target, caller, until, 0)),
        TerminationMessage::Reply(_, outcome) => {
            cbor::encode((TAG, target, caller, until, outcome == TerminationOutcome::Ended))
        }
    }
}

/// The type of the last field tells the messages apart, which a derived codec cannot do.
fn decode(bytes: &[u8]) -> Option<TerminationMessage> {
    let mut input = Decoder::new(bytes);
    if input.array().ok()?? < 5 || input.u8().ok()? != TAG {
        return None;
    }
    let (target, caller) = (input.u32().ok()?, input.u32().ok()?);
    let call = TerminationCall { target, caller, until: input.u64().ok()? };
    match input.datatype().ok()? {
        Type::Null => return Some(TerminationMessage::Request(call)),
        Type::U8 => return Some(TerminationMessage::Wait(call)),
        _ => {}
    }
    let has_ended = input.bool().ok()?;
    let outcome = if has_ended { TerminationOutcome::Ended } else { TerminationOutcome::NoSession };
    Some(TerminationMessage::Reply(call, outcome))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_keep_their_bytes() {
        let call = TerminationCall { target: 1, caller: 2, until: 3 };
        let reply = TerminationMessage::Reply(call, TerminationOutcome::Ended);
        assert_eq!(encode(TerminationMessage::Request(call)), b"\x85\x18\x4c\x01\x02\x03\xf6");
        assert_eq!(encode(TerminationMessage::Wait(call)), b"\x85\x18\x4c\x01\x02\x03\x00");
        assert_eq!(encode(reply), b"\x85\x18\x4c\x01\x02\x03\xf5");
    }

    #[test]
    fn messages_round_trip_and_truncated_ones_are_refused() {
        let call = TerminationCall { target: 2 << 21, caller: 1 << 21, until: u64::MAX };
        let replies = [TerminationOutcome::Ended, TerminationOutcome::NoSession];
        let replies = replies.map(|outcome| TerminationMessage::Reply(call, outcome));
        for message in replies
            .into_iter()
            .chain([TerminationMessage::Request(call), TerminationMessage::Wait(call)])
        {
            let bytes = encode(message);
            assert_eq!(decode(&bytes), Some(message));
            assert!((0..bytes.len()).all(|cut| decode(&bytes[..cut]).is_none()));
        }
    }
}
