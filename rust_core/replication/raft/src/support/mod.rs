//! Support between nodes: the promises that this node has requested and given.
//!
//! A node asks every peer to support it in epoch e until time u. A peer that promises this votes
//! for no other candidate in the groups that the requester leads, until its own clock has passed u.
//! One promise per pair of nodes backs the leases of all their groups; see `group/lease.rs`. (The
//! idea is that of store liveness in `CockroachDB`.)
//!
//! - All times are hybrid logical times supplied by the caller, never wall-clock times. A stale
//!   time only makes this node more conservative.
//! - A promise is never shortened. It is *withdrawn* only after the local clock has passed it. Its
//!   epoch is then withdrawn permanently, and the requester must use a newer one.
//! - No promise outlasts `bound`, which is logged ahead of time so that no promise waits for a
//!   sync. After a restart all earlier promises are assumed to last until the stored bound.
//! - An epoch combines the requester's durable start count with the number of this peer's
//!   withdrawals since. So epochs are per peer, never repeat, and need not be logged.
//! - A withdrawal precedes any later vote in the same log, so it is durable when the vote is.

use phantom_base::{Map, NodeId, OFFSET_MAX_MS, Timestamp, mark, mutant};

#[cfg(test)]
mod tests;

/// How much further than a promise the bound is logged.
const AHEAD_MS: u64 = 2_000;
/// The bits of an epoch that count within one start.
const COUNT_BITS: u32 = 32;
const MS: u64 = 1_000_000;

/// A request for support, or a promise of it: an epoch and an end time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Promise {
    /// The requester's epoch; 0 means none.
    pub epoch: u64,
    /// The expiry time; `MIN` means that the epoch is withdrawn.
    pub until: Timestamp,
}

/// The support state that survives a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SupportState {
    /// No promise lasts longer.
    pub bound: Timestamp,
    /// The highest withdrawn epoch of each peer.
    pub withdrawn: Vec<(NodeId, u64)>,
}

/// The support that this node has requested from a peer.
#[derive(Debug)]
struct RequestedSupport {
    epoch: u64,
    /// The latest time that it asked for.
    until: Timestamp,
    /// The time until which the peer has promised support in this epoch.
    held: Timestamp,
}

/// The support that this node has promised to a peer.
#[derive(Debug, Default)]
struct PromisedSupport {
    epoch: u64,
    until: Timestamp,
    /// The latest expiry promised in earlier epochs.
    older_until: Timestamp,
    withdrawn: u64,
}

/// This node's support relations with all peers.
#[derive(Debug)]
pub struct Support {
    incarnation: u32,
    duration_ms: u64,
    ahead_ms: u64,
    hlc: Timestamp,
    /// Promises given before the restart may last until this time.
    floor: Timestamp,
    /// The newest durable bound.
    bound: Timestamp,
    /// The newest logged bound, which may not be durable yet.
    logged: Timestamp,
    /// Whether a withdrawal is not in any record yet.
    has_changed: bool,
    /// The local disk is stalled, so this node requests no support.
    pub is_silent: bool,
    asked: Map<NodeId, RequestedSupport>,
    given: Map<NodeId, PromisedSupport>,
}

fn later(time: Timestamp, ms: u64) -> Timestamp {
    Timestamp(time.0.saturating_add(ms << 16))
}

impl Support {
    /// Restores the state at start number `incarnation`; `support_ns` is the duration to request.
    pub fn restore(incarnation: u32, support_ns: u64, state: &SupportState) -> Self {
        let forgotten = mutant!("promise_forgotten_at_restart");
        let floor = if forgotten { Timestamp::MIN } else { state.bound };
        let given = |(peer, withdrawn): &(NodeId, u64)| {
            (*peer, PromisedSupport { withdrawn: *withdrawn, ..PromisedSupport::default() })
        };
        Self {
            incarnation,
            duration_ms: support_ns / MS,
            ahead_ms: AHEAD_MS,
            hlc: Timestamp::MIN,
            floor,
            bound: state.bound,
            logged: state.bound,
            has_changed: false,
            is_silent: false,
            asked: Map::new(),
            given: state.withdrawn.iter().map(given).collect(),
        }
    }

    /// Registers a peer to request support from.
    pub fn add_peer(&mut self, peer: NodeId) {
        let epoch = (u64::from(self.incarnation) << COUNT_BITS) + 1;
        let (until, held) = (Timestamp::MIN, Timestamp::MIN);
        self.asked.entry(peer).or_insert(RequestedSupport { epoch, until, held });
    }

    /// Records a promise to `peer` that a group logged before the restart.
    pub fn remember(&mut self, peer: NodeId, epoch: u64) {
        let given = self.given.entry(peer).or_default();
        given.epoch = given.epoch.max(epoch);
    }

    /// Advances the clock.
    pub fn set_time(&mut self, hlc: Timestamp) {
        self.hlc = self.hlc.max(hlc);
    }

    /// The latest time passed to `set_time`.
    pub fn hlc(&self) -> Timestamp {
        self.hlc
    }

    /// Sets the duration of future requests and the limit of future promises. Existing promises
    /// stay.
    pub fn set_duration(&mut self, support_ns: u64) {
        self.duration_ms = support_ns / MS;
    }

    /// Sets the log sync latency, so that the bound is renewed early enough.
    pub fn set_sync(&mut self, sync_ns: u64) {
        // A bound may have to wait for the sync before its own, and is renewed at half way.
        self.ahead_ms = AHEAD_MS.max(4 * (sync_ns / MS));
    }

    /// The requests to send to all peers; none while the time is unknown or the disk is stalled.
    pub fn ask(&mut self) -> Vec<(NodeId, Promise)> {
        if self.hlc == Timestamp::MIN || self.is_silent {
            return Vec::new();
        }
        let until = later(self.hlc, self.duration_ms);
        let ask = |(peer, asked): (&NodeId, &mut RequestedSupport)| {
            asked.until = asked.until.max(until);
            (*peer, Promise { epoch: asked.epoch, until: asked.until })
        };
        self.asked.iter_mut().map(ask).collect()
    }

    /// Handles a peer's promise or withdrawal.
    pub fn on_given(&mut self, peer: NodeId, promise: Promise) {
        let Some(asked) = self.asked.get_mut(&peer) else { return };
        let Promise { epoch, until } = promise;
        if until > Timestamp::MIN {
            if epoch == asked.epoch {
                // A promise never extends beyond the requested time.
                asked.held = asked.held.max(until.min(asked.until));
            }
            return;
        }
        let is_of_this_incarnation = epoch >> COUNT_BITS == u64::from(self.incarnation);
        if is_of_this_incarnation && epoch >= asked.epoch {
            mark!("support_was_withdrawn");
            let next = epoch + 1;
            (asked.epoch, asked.held) = (next, Timestamp::MIN);
            if mutant!("own_epoch_shared_by_peers") {
                let all = self.asked.values_mut();
                all.for_each(|asked| (asked.epoch, asked.held) = (next, Timestamp::MIN));
            }
        }
    }

    /// Handles a peer's request for support, and returns the answer if there is one.
    pub fn on_asked(&mut self, peer: NodeId, request: Promise) -> Option<Promise> {
        let latest = later(self.hlc, self.duration_ms + OFFSET_MAX_MS);
        let until = request.until.min(self.bound).min(latest);
        let given = self.given.entry(peer).or_default();
        if request.epoch <= given.withdrawn {
            return Some(Promise { epoch: given.withdrawn, until: Timestamp::MIN });
        }
        if request.epoch < given.epoch || until <= self.hlc {
            return None; // It has asked in a newer one since; or nothing can be promised now.
        }
        if request.epoch > given.epoch {
            let older_until = given.older_until.max(given.until);
            let (epoch, until) = (request.epoch, Timestamp::MIN);
            *given = PromisedSupport { epoch, until, older_until, withdrawn: given.withdrawn };
        }
        given.until = given.until.max(until);
        assert!(given.until <= self.bound, "promise {given:?} exceeds the bound {:?}", self.bound);
        Some(Promise { epoch: given.epoch, until: given.until })
    }

    /// Withdraws expired promises, and returns the peers that lost support.
    pub fn withdraw(&mut self) -> Vec<NodeId> {
        let early_ms = if mutant!("support_withdrawn_early") { 700 } else { 0 };
        let (now_ms, floor) = (self.hlc.ms() + early_ms, self.floor);
        // Compare whole milliseconds, so that issuing timestamps cannot expire a promise.
        let is_over = |until: Timestamp| now_ms > until.max(floor).ms();
        let mut lapsed = Vec::new();
        for (peer, given) in &mut self.given {
            let before = given.withdrawn;
            if given.epoch > 0 && is_over(given.older_until) {
                given.withdrawn = given.withdrawn.max(given.epoch - 1);
            }
            if given.epoch > given.withdrawn && is_over(given.last()) {
                mark!("support_withdrawn");
                given.withdrawn = given.epoch;
                lapsed.push(*peer);
            }
            self.has_changed |= given.withdrawn > before;
        }
        lapsed
    }

    /// Takes the state to log, if the bound needs renewal or an epoch was withdrawn.
    pub fn take_record(&mut self) -> Option<SupportState> {
        let needs_renewal = self.bound_needs_renewal();
        if !needs_renewal && !self.has_changed {
            return None;
        }
        if needs_renewal {
            let ahead_ms = self.duration_ms + self.ahead_ms;
            self.logged = self.logged.max(later(self.hlc, ahead_ms));
        }
        self.has_changed = false;
        Some(self.state(self.logged))
    }

    /// The state to store at a clean shutdown, with the lowest bound that covers all promises.
    pub fn last_state(&self) -> SupportState {
        let longest = self.given.values().map(PromisedSupport::last).max().unwrap_or_default();
        let bound = if self.floor > self.hlc { longest.max(self.floor) } else { longest };
        self.state(bound)
    }

    fn state(&self, bound: Timestamp) -> SupportState {
        let withdrawn = self.given.iter().filter(|(_, given)| given.withdrawn > 0);
        let withdrawn = withdrawn.map(|(peer, given)| (*peer, given.withdrawn)).collect();
        SupportState { bound, withdrawn }
    }

    fn bound_needs_renewal(&self) -> bool {
        let left_ms = self.hlc.ms() + self.duration_ms + self.ahead_ms / 2;
        let is_idle = self.hlc == Timestamp::MIN || self.asked.is_empty();
        !is_idle && self.logged == self.bound && self.bound.ms() < left_ms
    }

    /// A record with that bound is durable.
    pub fn durable(&mut self, bound: Timestamp) {
        self.bound = self.bound.max(bound);
    }

    /// Whether a promise in that epoch holds: it was not withdrawn.
    pub fn binds(&self, peer: NodeId, epoch: u64) -> bool {
        self.given.get(&peer).is_none_or(|given| epoch > given.withdrawn)
    }

    /// The epoch in which this node currently supports `peer`.
    pub fn supported(&self, peer: NodeId) -> Option<u64> {
        let given = self.given.get(&peer)?;
        let holds = given.epoch > given.withdrawn && given.until >= self.hlc;
        (holds && given.until > Timestamp::MIN).then_some(given.epoch)
    }

    /// The promise that `peer` has given this node.
    pub fn held(&self, peer: NodeId) -> Promise {
        let asked = self.asked.get(&peer);
        asked.map_or_else(Promise::default, |a| Promise { epoch: a.epoch, until: a.held })
    }

    /// The highest epoch withdrawn from `peer`.
    pub fn withdrawn(&self, peer: NodeId) -> u64 {
        self.given.get(&peer).map_or(0, |given| given.withdrawn)
    }

    /// The end of this node's support for itself.
    pub fn own(&self, now: Timestamp) -> Timestamp {
        later(now, self.duration_ms)
    }

    /// Milliseconds until the next promise lapses unless it is renewed.
    pub fn next_lapse_ms(&self) -> Option<u64> {
        let holding = self.given.values().filter(|given| given.epoch > given.withdrawn);
        let next = holding.map(|given| given.last().max(self.floor)).min()?;
        Some((next.ms() + 1).saturating_sub(self.hlc.ms()).max(1))
    }

    /// Describes each broken invariant; empty if all hold.
    pub fn check(&self) -> Vec<String> {
        let is_over = |given: &&PromisedSupport| given.until > self.bound;
        let over = self.given.values().filter(is_over);
        over.map(|given| format!("promise {given:?} exceeds the bound {:?}", self.bound)).collect()
    }
}

impl PromisedSupport {
    fn last(&self) -> Timestamp {
        self.until.max(self.older_until)
    }
}
