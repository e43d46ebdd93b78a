//! Planned transfers of leadership. Locks do not move with a leader, so a transfer first lets the
//! group's open transactions end.
//!
//! Under load there is no moment without one, so new transactions are turned away meanwhile. That
//! pause must be short: an open transaction may wait, in another group, for one that is turned away.
//! The control plane chooses its length, tries again, and decides when to stop waiting.

use phantom_base::{GroupId, Nanos, NodeId, mark};
use phantom_leader::Input;
use phantom_leader::answers::encode_ok;

use super::NodeCore;

/// A transfer that waits for open transactions.
pub struct Departure {
    token: u64,
    group: GroupId,
    target: NodeId,
    gives_up_at: Nanos,
}

impl NodeCore {
    /// Starts to transfer a group's leadership at once. Returns whether that is possible.
    pub fn leave(&mut self, group: GroupId, target: NodeId) -> bool {
        // The next leader would have to lock their rows again. A refusal only costs that.
        let _ = self.leaders.propose(&mut self.replication, group, None);
        self.replication.leave_to(group, target).is_ok()
    }

    /// Like `leave`, once no transaction is open in the group, if that happens within `pause_ns`.
    /// The result arrives in `Effects::rows`.
    pub fn leave_when_idle(&mut self, token: u64, group: GroupId, target: NodeId, pause_ns: Nanos) {
        let oldest = self.leaders.get(group).and_then(|(leader, _)| leader.oldest_transaction());
        let now_ms = self.replication.clock_now().ms();
        // A transaction that is older than the pause is unlikely to end within it.
        let is_busy = oldest.is_some_and(|began| began.ms() + pause_ns / 1_000_000 < now_ms);
        if is_busy || !self.replication.has_transfer_target(group) {
            return self.pending.rows.push((token, encode_ok(false)));
        }
        let gives_up_at = self.clock.monotonic_ns().saturating_add(pause_ns);
        self.leaders.step(&mut self.replication, group, Input::TurnAway(gives_up_at));
        self.departures.push(Departure { token, group, target, gives_up_at });
    }

    /// Starts the transfers whose groups are idle, and gives up those whose pause is over. Returns
    /// when the next pause ends.
    pub(super) fn poll_departures(&mut self, now: Nanos) -> Option<Nanos> {
        for departure in std::mem::take(&mut self.departures) {
            let Departure { token, group, target, gives_up_at } = departure;
            let leader = self.leaders.get(group);
            let is_idle = leader.is_none_or(|(leader, _)| leader.oldest_transaction().is_none());
            if !is_idle && now < gives_up_at {
                mark!("a_transfer_waits_for_transactions");
                self.departures.push(departure);
                continue;
            }
            let has_begun = is_idle && self.leave(group, target);
            self.leaders.step(&mut self.replication, group, Input::TurnAway(0));
            self.pending.rows.push((token, encode_ok(has_begun)));
        }
        self.departures.iter().map(|departure| departure.gives_up_at).min()
    }
}
