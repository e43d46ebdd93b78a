//! The output of one turn of the core or of a session thread's front, and the limits of a turn.

use phantom_base::{GroupId, Nanos, NodeId};
use phantom_session::{SessionEvent, SessionId};

/// Limits on the rounds and the duration of a turn, so that sockets are served under load.
pub const ROUNDS_MAX: u32 = 64;
pub const WHOLE_TURN_NS: Nanos = 10_000_000;

/// The output of `poll` for the event loop.
#[derive(Debug, Default)]
pub struct Effects {
    /// Peers and streams with bytes to send.
    pub out: Vec<(NodeId, u8)>,
    /// Sessions that have something for their connection.
    pub sessions: Vec<SessionId>,
    /// Messages of the control plane.
    pub control: Vec<(NodeId, Vec<u8>)>,
    /// Results of the control plane's reads, writes, barriers and statements: token and CBOR.
    pub rows: Vec<(u64, Vec<u8>)>,
    /// Results of its reads of changes: token, CBOR, and the page.
    pub pages: Vec<(u64, Vec<u8>, Vec<u8>)>,
    /// Results of the calls of the control plane's sessions: token and CBOR.
    pub results: Vec<(u64, Vec<u8>)>,
    /// Events that need a decision, from sessions that have no connection.
    pub asked: Vec<(SessionId, SessionEvent)>,
    /// Groups without a leader, whose timers have run out.
    pub elections: Vec<GroupId>,
    /// Peers whose links must be closed: they are silent, and requests may be waiting for their locks.
    pub silent: Vec<NodeId>,
    /// Other events, as CBOR.
    pub events: Vec<Vec<u8>>,
    /// Whether anything was done.
    pub moved: bool,
    /// The longest time until the next `poll`; 0 while work remains. If it is not 0, the node is
    /// idle and an immediate second `poll` does nothing.
    pub sleep_ns: Nanos,
}
