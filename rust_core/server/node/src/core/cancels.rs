//! Forwards query cancellations between nodes, since a client may send one to any node.
//!
//! A client's pid identifies its session and that session's node. A cancellation is forwarded there
//! as a control plane message.
//!
//! If that node is down, the message is lost along with its sessions. The receiving node checks the
//! secret, and never forwards the message again.

use minicbor::{Decode, Encode};
use phantom_base::NodeId;
use phantom_base::cbor;
use phantom_session::PID_NODES;
use phantom_session::pg::Identity;

use super::NodeCore;

/// The message's tag among control plane messages. In the first release it was one of them.
const TAG: u8 = 7;

impl NodeCore {
    /// Forwards a client's cancel request to another node.
    pub(super) fn send_cancel(&mut self, pid_node: u32, session: Identity) {
        self.send_to_owner(pid_node, encode(session));
    }

    /// Forwards a session's signal to another node.
    pub(super) fn send_signal(&mut self, pid_node: u32, pid: u32, terminates: bool) {
        self.send_to_owner(pid_node, encode_signal(pid, terminates));
    }

    /// Sends a message to the node whose pids begin with `pid_node`, if there is one.
    fn send_to_owner(&mut self, pid_node: u32, message: Vec<u8>) {
        if let Some(peer) = owner_of_pids(self, pid_node) {
            self.send_control(peer, message);
        }
    }

    /// Handles a peer's control plane message if it is a cancellation, and returns whether it was.
    pub(super) fn take_cancel(&mut self, message: &[u8]) -> bool {
        let Some((session, signal)) = decode(message) else { return false };
        match signal {
            Some(ends) => self.front.sessions.signals.post_signal(session.pid, ends),
            None => self.front().cancel_by_key(session.pid, session.secret),
        }
        true
    }
}

/// The node whose pids begin with `pid_node`.
pub(super) fn owner_of_pids(core: &NodeCore, pid_node: u32) -> Option<NodeId> {
    core.replication.nodes().find(|node| node.0 % PID_NODES == pid_node)
}

#[derive(Encode, Decode)]
struct SentCancel {
    #[n(0)]
    tag: u8,
    #[n(1)]
    pid: u32,
    #[n(2)]
    secret: u32,
    /// Set if a session sends it, which needs no secret: true for `pg_terminate_backend`.
    #[n(3)]
    ends: Option<bool>,
}

fn encode(Identity { pid, secret }: Identity) -> Vec<u8> {
    cbor::encode(SentCancel { tag: TAG, pid, secret, ends: None })
}

fn encode_signal(pid: u32, ends: bool) -> Vec<u8> {
    cbor::encode(SentCancel { tag: TAG, pid, secret: 0, ends: Some(ends) })
}

/// Decodes a cancellation and, if a session sent it, whether it terminates its target. `None` for
/// any other bytes.
fn decode(message: &[u8]) -> Option<(Identity, Option<bool>)> {
    cbor::tag_of(message).filter(|tag| *tag == TAG)?;
    let SentCancel { pid, secret, ends, .. } = minicbor::decode(message).ok()?;
    Some((Identity { pid, secret }, ends))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_those_of_the_first_release() {
        let session = Identity { pid: 42, secret: 99 };
        let bytes = [0x83, 7, 0x18, 42, 0x18, 99];
        assert_eq!(encode(session), bytes);
        assert_eq!(decode(&bytes), Some((session, None)));
        let newer = [0x84, 7, 0x18, 42, 0x18, 99, 0xf6];
        assert_eq!(decode(&newer), Some((session, None)));
        let session = Identity { pid: 42, secret: 0 };
        assert_eq!(encode_signal(42, true), [0x84, 7, 0x18, 42, 0, 0xf5]);
        assert_eq!(decode(&encode_signal(42, true)), Some((session, Some(true))));
    }

    #[test]
    fn messages_other_than_cancellations_are_left_to_the_control_plane() {
        let strange: [&[u8]; 7] = [
            &[],
            &[0x83],
            // A disk message; too short; a secret with too many bits; a text; no length.
            &[0x83, 9, 1, 2],
            &[0x82, 7, 1],
            &[0x83, 7, 1, 0x1b, 0, 0, 0, 1, 0, 0, 0, 0],
            &[0x83, 7, 1, 0x61, b'x'],
            &[0x9f, 7, 1, 2, 0xff],
        ];
        for message in strange {
            assert_eq!(decode(message), None, "{message:02x?}");
        }
    }
}
