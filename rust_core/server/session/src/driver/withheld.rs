//! Output that waits until other nodes have released the session's locks.
//!
//! A client that has read the end of its transaction, or of its connection, expects them to be free for
//! everyone. Output waits only for the releases that came before it, so a routine that keeps releasing
//! locks still delivers its notices. No connection waits for the advisory locks that `temporary` keeps.

use phantom_gateway::Gateway;
use phantom_leader::work::FlowId;

use super::state::SessionOut;
use super::{SessionId, Sessions};

/// The output that a session has produced and its client may not see yet.
#[derive(Default)]
pub(super) struct Withheld {
    /// The output, which waits for the confirmations with lower ids than this.
    out: Option<Box<(SessionOut, FlowId)>>,
    /// Whether the connection cannot wait any longer.
    is_overdue: bool,
}

impl Withheld {
    pub fn has_out(&self) -> bool {
        self.out.is_some()
    }

    /// Lets all output pass from now on.
    pub fn stop_waiting(&mut self) {
        self.is_overdue = true;
    }

    /// Returns the withheld output, or else that of `next`, unless it has to wait.
    #[inline]
    pub fn take(
        &mut self,
        gateway: &Gateway,
        pid: u32,
        next: impl FnOnce() -> Option<SessionOut>,
    ) -> Option<SessionOut> {
        let (out, below) = match self.out.take() {
            Some(withheld) => *withheld,
            None => (next()?, gateway.next_flow()),
        };
        let oldest = gateway.releases().oldest_unconfirmed(pid);
        if self.is_overdue || oldest.is_none_or(|id| id >= below) {
            return Some(out);
        }
        self.out = Some(Box::new((out, below)));
        None
    }
}

/// Whether a session has output to deliver later, or locks that a peer has yet to release.
#[inline]
pub fn awaits_releases(sessions: &Sessions, gateway: &Gateway, id: SessionId) -> bool {
    sessions.live.get(id).is_some_and(|session| {
        let is_unconfirmed =
            gateway.releases().oldest_unconfirmed(session.pg.identity().pid).is_some();
        session.withheld.has_out() || is_unconfirmed && !session.withheld.is_overdue
    })
}

/// Wakes the session with this pid after a confirmation, so that its output leaves and its idle time begins.
pub fn on_locks_released(sessions: &mut Sessions, pid: u32) {
    sessions.ready.extend(sessions.live.id_of_pid(pid));
}
