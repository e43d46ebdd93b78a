//! The node's hybrid logical clock, kept monotonic across restarts and close to its peers' clocks.
//!
//! No timestamp above `bound` is issued. The bound is stored in a `node` slot of the log, one
//! second ahead (more if syncs are slow), and is extended in the background once half of that is
//! used. Only the bound survives a restart, so the node does not vote, acknowledge or read until
//! its clock has passed it.
//!
//! No single wall clock can move the time far. Physical time (`physical`) restarts a little before
//! the bound, at the earliest moment at which the previous run can have ended. `peers` estimates
//! the time of a majority of the system group's voters.
//!
//! - A node that is behind a majority steps forward at once.
//! - A node that is behind both one peer and its own wall clock was down with a majority while that
//!   peer stayed up. It steps to the earlier of the two, and stays silent for as long as a promise
//!   lasts. If no majority follows, it waits as below, and steps again only if that makes a majority.
//! - A node that is ahead of a majority by more than the maximum offset *waits*: it adopts the
//!   majority's time and stays silent, as after a restart, until that passes its last timestamp.
//! - Silent voters count as ahead, so the others follow the fastest among them. But a voter may be
//!   silent only for one node, which its peers then do not follow. So a node also slews back to the
//!   majority that it hears, and waits for it if that does not follow in time.
//! - A node without a stored bound starts at its wall clock, and issues no timestamp until it has
//!   received the time of a majority and adopted it.
//! - New nodes that start together may adopt different times from different majorities. So the
//!   first time is *unconfirmed* until a majority is seen to have reached it, and any node that
//!   learns of it steps forward to it. No such time is later than a majority of wall clocks, so one
//!   wrong wall clock misleads no node. Nobody follows a learner, so it takes only the voters'
//!   settled times, and waits if it is ahead.
//!
//! So physical time lags after an outage of all nodes. Keys expire by the *agreed wall time* instead:
//! the time nearest to physical time that the wall clocks of no majority are all ahead of, or all
//! behind. No timestamp is taken from it, so it may jump in either direction.

mod peers;
mod physical;
mod promises;
mod shared;
mod voters;

use phantom_base::sync::Arc;
use phantom_base::{Clock, ClockAhead, Lsn, Nanos, NodeId, OFFSET_MAX_MS, Timestamp, mark};
use phantom_raft::Network;

pub use peers::{ClockReport, Voters};
pub use promises::{encode_support, read_support};
pub use shared::SharedClock;
pub use voters::VoterList;

use peers::PeerClocks;
use physical::{Physical, Slew};
use voters::ReportedVoters;

/// The minimum lead of a new bound in milliseconds. It is renewed when half of the lead remains.
const AHEAD_MS: u64 = 1_000;
/// The lead that must remain at renewal, in percent of the sync latency: a bound may have to wait
/// for the sync before its own.
const SYNCS_LEFT_PERCENT: u64 = 250;
/// Slower syncs do not extend the lead further, because a restart must wait for the bound to pass.
const SYNC_MAX_NS: Nanos = 2_000_000_000;
/// Physical time that leads the majority by this much is slewed back, whatever the wall clock
/// shows.
const LEAD_MAX_NS: Nanos = 50_000_000;
/// A peer follows this node's time within this long, unless it hears other voters.
const FOLLOW_NS: Nanos = 2 * peers::SAMPLE_NS;
/// The interval between comparisons with the peers' clocks.
const COMPARE_EVERY_NS: Nanos = 50_000_000;
/// Smaller steps forward are not reported.
const REPORTED_STEP_MIN_NS: Nanos = 1_000_000_000;
/// Wall clocks that are this close to physical time agree with it.
const WALL_NOISE_NS: Nanos = 20_000_000;
const MS: Nanos = 1_000_000;

/// A durable upper bound of all issued timestamps, which was `slack_ms` ahead of the clock when it
/// was logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bound {
    pub at: Timestamp,
    pub slack_ms: u64,
}

impl Bound {
    /// The fixed slack of the release that stored none.
    pub const SLACK_MS: u64 = AHEAD_MS;
}

/// A clock event to report to the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockEvent {
    /// The clock is ahead of a majority, so the node pauses.
    Waits {
        /// The time until the majority catches up.
        wait_ns: Nanos,
    },
    /// The node pauses: after a start, until the clock passes the stored bound; after a step to a
    /// surviving peer's time, until its earlier promises expire.
    Starts {
        /// The length of the pause, unless the peers' clocks are further ahead.
        wait_ns: Nanos,
    },
    /// No bound is stored, so the node waits for the clock reports of a majority.
    Asks,
    /// The clock issues timestamps.
    Settled,
    /// The clock stepped forward to its peers' time.
    Forward {
        /// The size of the step.
        by_ns: Nanos,
    },
}

/// The clock and its durable bound.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct NodeClock {
    shared: Arc<SharedClock>,
    physical: Physical,
    slew: Slew,
    peers: PeerClocks,
    reported_voters: ReportedVoters,
    next_comparison: Nanos,
    /// Since when the majority that this node hears has been behind by more than the maximum offset.
    far_ahead_since: Option<Nanos>,
    /// Whether this clock was ahead, and waits for a majority to catch up.
    is_waiting: bool,
    /// No bound is stored, and the time of a majority has not been received yet.
    is_new: bool,
    /// Whether no majority has been seen yet at the time that this node began with.
    is_unconfirmed: bool,
    /// The clock resumed from a stored bound, after a downtime of unknown length.
    was_down: bool,
    /// Whether this clock has been found ahead of a majority since the node started.
    has_waited: bool,
    /// The durable bound: no timestamp above it is issued.
    bound: Timestamp,
    /// The next bound, and the log address at which it becomes durable.
    pending: Option<(Lsn, Timestamp)>,
    /// A timestamp that may have been issued and that physical time has not passed yet.
    must_pass: Option<Timestamp>,
    /// The log's sync latency.
    sync_ns: Nanos,
    /// This node's configured network profile.
    network: Network,
    events: Vec<ClockEvent>,
}

impl NodeClock {
    /// Restores the clock from the `bound` in the log. No voters are known yet.
    pub fn restore(bound: Option<Bound>, clock: &dyn Clock) -> Self {
        let begin = bound.map_or_else(
            || clock.wall_ns(),
            |bound| bound.at.ms().saturating_sub(bound.slack_ms).saturating_mul(MS),
        );
        let first = bound.map_or(ClockEvent::Asks, |bound| ClockEvent::Starts {
            wait_ns: bound.slack_ms.saturating_mul(MS),
        });
        Self {
            shared: Arc::default(),
            physical: Physical::starting_at(begin, clock),
            slew: Slew::Hold,
            peers: PeerClocks::default(),
            reported_voters: ReportedVoters::default(),
            next_comparison: 0,
            far_ahead_since: None,
            is_waiting: false,
            is_new: bound.is_none(),
            is_unconfirmed: bound.is_none(),
            was_down: bound.is_some(),
            has_waited: false,
            bound: bound.map_or(Timestamp::MIN, |bound| bound.at),
            pending: None,
            must_pass: bound.map(|bound| bound.at),
            sync_ns: 0,
            network: Network::default(),
            events: vec![first],
        }
    }

    /// Advances the clock to physical time, and returns a new bound if one is due. The caller logs
    /// it and calls `extended`.
    pub fn advance(&mut self, clock: &dyn Clock, durable: Lsn) -> Option<Bound> {
        if clock.monotonic_ns() >= self.next_comparison {
            self.compare_with_peers(clock);
        }
        let physical = self.physical.advance(clock, self.slew);
        let physical_ms = physical / MS;
        if self.must_pass.is_some_and(|former| physical_ms > former.ms()) {
            self.must_pass = None;
            self.is_waiting = false;
            self.events.push(ClockEvent::Settled);
        }
        if let Some((_, bound)) = self.pending.take_if(|(end, _)| *end <= durable) {
            self.bound = self.bound.max(bound);
        }
        let issued_below = if self.is_settled() { self.bound } else { Timestamp::MIN };
        self.shared.publish(physical, self.physical.updated_at(), issued_below);
        if !self.is_settled() || self.pending.is_some() {
            return None;
        }
        let now_ms = self.shared.hlc.now(physical_ms).ms();
        let ahead_ms = self.ahead_ms();
        let needs_renewal = self.bound.ms() < now_ms + ahead_ms / 2;
        let at = Timestamp::from_ms(now_ms + ahead_ms);
        needs_renewal.then_some(Bound { at, slack_ms: ahead_ms })
    }

    /// The bound was pushed into the log and ends at `end`.
    pub fn extended(&mut self, bound: Bound, end: Lsn) {
        assert!(self.pending.is_none(), "logged {bound:?} while {:?} is pending", self.pending);
        assert!(bound.at > self.bound, "{bound:?} is not above {:?}", self.bound);
        self.pending = Some((end, bound.at));
    }

    fn ahead_ms(&self) -> u64 {
        let left_ms = self.sync_ns.min(SYNC_MAX_NS) / MS * SYNCS_LEFT_PERCENT / 100;
        AHEAD_MS.max(2 * left_ms)
    }

    /// Sets the log's sync latency.
    pub fn set_sync(&mut self, sync_ns: Nanos) {
        self.sync_ns = sync_ns;
    }

    /// Sets this node's configured network profile, which is reported to peers.
    pub fn set_network(&mut self, network: Network) {
        self.network = network;
    }

    /// The slowest network profile that any member is known to be configured with.
    pub fn network(&self) -> Network {
        self.peers.network(self.network)
    }

    /// The sync latencies of this node and of all members in recent contact.
    pub fn syncs(&self, now: Nanos) -> Vec<Nanos> {
        self.peers.syncs(self.sync_ns, now)
    }

    /// Whether the clock has a valid time that is past all timestamps that it may have issued
    /// earlier.
    pub fn is_settled(&self) -> bool {
        self.must_pass.is_none() && !self.is_new
    }

    /// Issues a timestamp above all that were issued or merged before; `None` while the bound that would
    /// cover it is not durable.
    pub fn tick(&mut self, clock: &dyn Clock) -> Option<Timestamp> {
        let physical_ms = self.physical_ms_if_issuing(clock)?;
        // Another thread may have moved the clock meanwhile.
        Some(self.shared.hlc.tick(physical_ms)).filter(|timestamp| *timestamp <= self.bound)
    }

    /// The current timestamp, without ticking; `None` unless the clock is settled and below its
    /// durable bound.
    pub fn present(&mut self, clock: &dyn Clock) -> Option<Timestamp> {
        self.physical_ms_if_issuing(clock).map(|_| self.last()).filter(|last| *last < self.bound)
    }

    /// Physical time in milliseconds, if timestamps may be issued at it.
    fn physical_ms_if_issuing(&mut self, clock: &dyn Clock) -> Option<u64> {
        if !self.is_settled() {
            return None;
        }
        let physical_ms = self.physical_ms(clock);
        (self.shared.hlc.now(physical_ms) < self.bound).then_some(physical_ms)
    }

    /// Merges the timestamp of a frame; refuses one that is too far ahead.
    pub fn merge(&mut self, timestamp: Timestamp, clock: &dyn Clock) -> Result<(), ClockAhead> {
        let mut physical_ms = self.physical_ms(clock);
        if self.is_new {
            // A new node's physical time may still be set back, but the hybrid clock never can.
            physical_ms = physical_ms.min(timestamp.ms());
        }
        self.shared.hlc.merge(timestamp, physical_ms)
    }

    /// The current time for local use; the durable bound may not cover it.
    pub fn now(&mut self, clock: &dyn Clock) -> Timestamp {
        let physical_ms = self.physical_ms(clock);
        self.shared.hlc.now(physical_ms)
    }

    /// How far other nodes' clocks may be ahead: the measured lead, plus the largest step that
    /// peers accept.
    pub fn uncertainty_ms(&self, now: Nanos) -> u64 {
        OFFSET_MAX_MS + self.peers.ahead_at_most(now).div_ceil(MS)
    }

    /// The bound to store at a clean shutdown; `None` if the clock is not settled, so the stored
    /// bound must stay.
    pub fn last_bound(&self) -> Option<Bound> {
        self.is_settled().then(|| Bound { at: self.shared.hlc.last(), slack_ms: 0 })
    }

    /// The agreed wall time in Unix milliseconds, given the cluster's time.
    pub fn wall_ms(&self, cluster_time: Timestamp, clock: &dyn Clock) -> u64 {
        self.shared.wall_ms(cluster_time, clock)
    }

    /// The clock for other threads.
    pub fn shared(&self) -> Arc<SharedClock> {
        Arc::clone(&self.shared)
    }

    /// The durable bound.
    pub fn bound(&self) -> Timestamp {
        self.bound
    }

    /// The newest timestamp that was issued, merged or read from the clock.
    pub fn last(&self) -> Timestamp {
        self.shared.hlc.last()
    }

    /// Takes the events since the last call.
    pub fn take_events(&mut self) -> Vec<ClockEvent> {
        std::mem::take(&mut self.events)
    }

    /// The clock report for a peer.
    pub fn report(&mut self, to: NodeId, clock: &dyn Clock) -> ClockReport {
        let physical_ns = self.physical.advance(clock, self.slew);
        let ahead_ns = self.peers.ahead_of(to, physical_ns, clock.monotonic_ns());
        ClockReport {
            physical_ns,
            ahead_ns,
            sync_ns: self.sync_ns,
            is_settled: self.is_settled(),
            is_unconfirmed: self.is_unconfirmed,
            is_asking: !self.peers.has_reported(to),
            network: self.network,
            wall_lead_ns: clock.wall_ns().checked_signed_diff(physical_ns),
        }
    }

    /// The peers' clock reports, so that the caller can record link changes.
    pub fn peers(&mut self) -> &mut PeerClocks {
        &mut self.peers
    }

    /// The voters that the peers have named.
    pub fn reported_voters(&mut self) -> &mut ReportedVoters {
        &mut self.reported_voters
    }

    /// Records a peer's report. Call before handling the rest of its frame.
    pub fn hear(&mut self, peer: NodeId, report: ClockReport, clock: &dyn Clock) {
        self.peers.hear(peer, report, clock.monotonic_ns());
        self.compare_with_peers(clock);
    }

    fn physical_ms(&mut self, clock: &dyn Clock) -> u64 {
        self.physical.advance(clock, self.slew) / MS
    }

    /// Compares this node's time with its peers' times.
    fn compare_with_peers(&mut self, clock: &dyn Clock) {
        let (own_time, now) = (self.physical.advance(clock, self.slew), clock.monotonic_ns());
        self.next_comparison = now + COMPARE_EVERY_NS;
        if self.is_new {
            let Some(first) = self.peers.initial_time(own_time, now) else { return };
            self.physical.step_to(first);
            self.is_new = false;
            self.events.push(ClockEvent::Settled);
        }
        self.go_forward(clock, now);
        self.agree_on_wall(clock, now);
        let far_ahead_since = self.far_ahead_since.take().unwrap_or(now);
        if !self.is_settled() {
            return;
        }
        let own_time = self.physical.advance(clock, self.slew);
        let is_far_behind = |time: Nanos| own_time > time + OFFSET_MAX_MS * MS;
        let heard = self.peers.heard_at_most(own_time, now);
        // Peers step forward to a voter's unconfirmed time, so such a node is not slowed for being ahead.
        let is_followed = self.is_unconfirmed && self.peers.counts_own();
        let Some(heard) = heard.filter(|heard| !is_followed || !is_far_behind(*heard)) else {
            // Without a majority, nothing limits how far a wrong wall clock could lead.
            self.slew = Slew::Hold;
            return;
        };
        self.is_unconfirmed = false;

        if is_far_behind(heard) {
            let reached =
                self.peers.reached_at_most(own_time, now).filter(|time| is_far_behind(*time));
            let is_not_followed = now >= far_ahead_since + FOLLOW_NS;
            if let Some(time) = reached.or(is_not_followed.then_some(heard)) {
                return self.wait(time);
            }
            self.far_ahead_since = Some(far_ahead_since);
        }
        self.slew = if own_time > heard + LEAD_MAX_NS { Slew::Back } else { Slew::ToWall };
    }

    /// Renews the agreed wall time. Without a majority, it runs on as it is.
    fn agree_on_wall(&mut self, clock: &dyn Clock, now: Nanos) {
        let own_time = self.physical.advance(clock, self.slew);
        let Some((earliest, latest)) = self.peers.wall_range(own_time, clock.wall_ns(), now) else {
            return;
        };
        let agreed = own_time
            .min(latest.saturating_add(WALL_NOISE_NS))
            .max(earliest.saturating_sub(WALL_NOISE_NS));

        // A small step back comes from a delayed report, and would revive keys that have just expired.
        let step_back =
            self.shared.separate_wall_ns(clock).and_then(|wall_ns| wall_ns.checked_sub(agreed));
        if step_back.is_none_or(|step_ns| step_ns == 0 || step_ns > OFFSET_MAX_MS * MS) {
            self.shared.publish_wall((agreed != own_time).then_some(agreed), now);
        }
    }

    /// Steps forward to a majority's time, or to a new node's unconfirmed time.
    fn go_forward(&mut self, clock: &dyn Clock, now: Nanos) {
        let own_time = self.physical.advance(clock, self.slew);
        if let Some(unconfirmed_time) = self
            .peers
            .unconfirmed(now)
            .filter(|unconfirmed_time| *unconfirmed_time > own_time + LEAD_MAX_NS)
        {
            mark!("follows_a_new_node");
            self.is_unconfirmed = true;
            self.step_forward(own_time, unconfirmed_time);
        }
        let own_time = self.physical.advance(clock, self.slew);
        let mut reached = self.peers.reached(own_time, now);
        if self.is_waiting {
            // If silent voters counted as ahead, another fast node could lead this one away again.
            reached = reached.min(self.peers.initial_time(own_time, now));
        }
        if let Some(reached) = reached.filter(|reached| *reached > own_time) {
            mark!("physical_time_goes_forward");
            self.step_forward(own_time, reached);
        }
        if self.was_down {
            self.rejoin_survivor(clock, now);
        }
    }

    /// Steps forward to a time that both a peer and the local wall clock have reached. Nodes that
    /// restart together do not know their downtime, and as a majority they would make a surviving
    /// node wait as long again.
    fn rejoin_survivor(&mut self, clock: &dyn Clock, now: Nanos) {
        let own_time = self.physical.advance(clock, self.slew);
        let is_far = |time: &Nanos| *time > own_time + OFFSET_MAX_MS * MS;
        // Nodes with fast wall clocks that form no majority must not lead each other away in turn.
        let furthest = if self.has_waited {
            self.peers.majority_with_own(now)
        } else {
            self.peers.furthest(now)
        };
        let Some(to) = furthest.map(|peer| peer.min(clock.wall_ns())).filter(is_far) else {
            return;
        };
        mark!("rejoins_a_survivor");
        self.step_forward(own_time, to);
        // The step expires all promises at once, while a leader that is unaware of it may still
        // read under them.
        let wait_ns = self.network().support_ns() + OFFSET_MAX_MS * MS;
        self.must_pass = self.must_pass.max(Some(Timestamp::from_ms((to + wait_ns) / MS)));
        self.slew = Slew::Hold;
        self.events.push(ClockEvent::Starts { wait_ns });
    }

    fn step_forward(&mut self, own: Nanos, to: Nanos) {
        self.physical.step_to(to);
        if to - own >= REPORTED_STEP_MIN_NS {
            self.events.push(ClockEvent::Forward { by_ns: to - own });
        }
    }

    /// Adopts the majority's time, and stays silent until that time has passed the last timestamp.
    fn wait(&mut self, reached: Nanos) {
        mark!("waits_for_the_time_of_a_majority");
        let last = self.shared.hlc.last();
        self.must_pass = Some(last);
        self.is_waiting = true;
        self.has_waited = true;
        self.slew = Slew::Hold;
        self.physical.step_to(reached);
        let wait_ns = last.ms().saturating_mul(MS).saturating_sub(reached);
        self.events.push(ClockEvent::Waits { wait_ns });
    }
}

#[cfg(test)]
mod tests;
