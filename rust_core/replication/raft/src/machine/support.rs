//! Drives `Support`: requests support with each heartbeat, logs its state, withdraws expired
//! promises and serves lease reads.

use phantom_base::{GroupId, Nanos, NodeId, Timestamp};

use super::Machine;
use crate::out::DurableAction;
use crate::{BarrierOutcome, Event, LogRecord, Network, Parcel, Promise, SupportState};

const MS: Nanos = 1_000_000;

impl Machine {
    /// Sets the current time, and how far other clocks may be ahead of it. Before the first call no
    /// support is requested and no promise expires.
    pub fn set_time(&mut self, hlc: Timestamp, uncertainty_ms: u64) {
        self.support.set_time(hlc);
        self.uncertainty_ms = uncertainty_ms;
    }

    /// Adopts the timing of a network profile: the slowest that any member has reported. Running
    /// timers keep their deadlines.
    pub fn set_network(&mut self, network: Network) {
        if network != self.limits.network {
            self.limits.adopt(network);
            self.support.set_duration(network.support_ns());
            self.out.events.push(Event::NetworkChanged(network));
        }
    }

    /// The network profile in use.
    pub fn network(&self) -> Network {
        self.limits.network
    }

    /// How many promises this node has withdrawn since it started.
    pub fn withdrawals(&self) -> u64 {
        self.withdrawals
    }

    /// Stops or resumes requesting support. A node whose disk is stalled must let its leases lapse.
    pub fn set_silent(&mut self, is_silent: bool) {
        self.support.is_silent = is_silent;
    }

    /// The support state to store at a clean shutdown.
    pub fn last_support(&self) -> SupportState {
        self.support.last_state()
    }

    /// Opens a barrier without a round, if this node leads the group with a lease that covers `timestamp`, a
    /// fresh reading of its clock.
    pub fn lease(
        &mut self,
        now: Nanos,
        gid: GroupId,
        timestamp: Timestamp,
    ) -> Option<BarrierOutcome> {
        self.support.set_time(timestamp);
        let (cx, groups) = self.split(now);
        let group = groups.get_mut(&gid)?;
        group.has_lease(timestamp, &cx).then(|| group.lease_outcome(timestamp))
    }

    /// The expiry of a group's lease when `lease` last checked it; the minimum unless this node leads.
    pub fn lease_expiry(&self, gid: GroupId) -> Timestamp {
        self.groups.get(&gid).map_or(Timestamp::MIN, crate::group::Group::lease_expiry)
    }

    /// The promise held from `peer`, for invariant checks.
    pub fn held(&self, peer: NodeId) -> Promise {
        self.support.held(peer)
    }

    /// The highest epoch withdrawn from `peer`, for invariant checks.
    pub fn withdrawn(&self, peer: NodeId) -> u64 {
        self.support.withdrawn(peer)
    }

    pub(super) fn ask_support(&mut self) {
        let requests = self.support.ask().into_iter();
        self.out
            .messages
            .extend(requests.map(|(peer, request)| (peer, Parcel::SupportAsked(request))));
    }

    /// Withdraws expired promises and logs the support state if needed.
    pub(super) fn tick_support(&mut self, now: Nanos) {
        if self.stopped {
            return;
        }
        let lapsed = self.support.withdraw();
        if let Some(state) = self.support.take_record() {
            self.out.hold(self.out.batch, DurableAction::Promises { bound: state.bound });
            self.out.record(LogRecord::Support(state));
        }
        if !lapsed.is_empty() {
            let (mut cx, groups) = self.split(now);
            let mut lost = Vec::new();
            for (gid, group) in groups.all_mut() {
                // A group has one promise, so at most one of these nodes matches.
                if lapsed.iter().any(|node| group.support_lapsed(*node, &mut cx)) {
                    lost.push(*gid);
                }
            }
            self.withdrawals += lapsed.len() as u64;
            self.out.events.extend(lapsed.into_iter().map(Event::SupportWithdrawn));
            if !lost.is_empty() {
                self.out.events.push(Event::LeaderLost(lost));
            }
            self.next_tick = self.next_tick.min(now);
        }
    }

    /// When the next promise lapses unless it is renewed.
    pub(super) fn next_lapse(&self, now: Nanos) -> Nanos {
        self.support.next_lapse_ms().map_or(Nanos::MAX, |ms| now.saturating_add(ms * MS))
    }
}
