//! Estimates of the peers' physical times, and of the time that a majority has reached.
//!
//! Every node reports its physical time to each peer once per heartbeat, in an otherwise empty
//! frame if necessary. Messages take time, so a report is a *lower bound* of the sender's clock.
//! The sender also reports its lower bound of the receiver's lead, which gives the receiver an
//! upper bound. So neither round trips nor wall clocks are needed, and a delayed report is less
//! precise but never wrong.
//!
//! Bounds loosen with age because clocks are slewed. One older than `SAMPLE_NS` is replaced by a
//! newer one.
//!
//! Majorities are those of the system group's voters. Other nodes follow that time and have no say
//! in it. A node that knows no voter yet follows the settled peers that it is in contact with.

use phantom_base::bytes::Reader;
use phantom_base::{Map, Nanos, NodeId, Set};
use phantom_raft::Network;

use super::physical::{at_least_after, drift_max};
use crate::frame::BadFrame;

/// How long the best bound is preferred to the newest one.
pub const SAMPLE_NS: Nanos = 2_000_000_000;

/// A node's report of its clock and its sync latency.
///
/// 25 bytes: physical u64, ahead i64, sync u64, flags u8 (1: settled, then two bits of the network:
/// 0 lan, 1 shared, 2 wan, then 8: unconfirmed, 16: asking). The write pressure and the lead of the
/// wall clock may follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReport {
    /// The sender's physical time.
    pub physical_ns: Nanos,
    /// A lower bound of the receiver's lead over the sender; `i64::MIN` until the sender has
    /// received the receiver's time.
    pub ahead_ns: i64,
    /// The sync latency of the sender's log.
    pub sync_ns: Nanos,
    /// Whether the sender issues timestamps, so that its time is not set back.
    pub is_settled: bool,
    /// Whether this is a new node's first time, which no majority is known to have reached.
    /// Receivers step forward to it.
    pub is_unconfirmed: bool,
    /// Whether the sender has no report of the receiver from this link, so that `ahead_ns` may be
    /// outdated.
    pub is_asking: bool,
    /// The sender's configured network profile.
    pub network: Network,
    /// How far the sender's wall clock is ahead of its physical time, from release level 2 on.
    pub wall_lead_ns: Option<i64>,
}

/// The offset of the wall clock's lead in a report.
const WALL_LEAD_AT: usize = 26;

/// The position and mask of the network profile in the flags.
const NETWORK_AT: u8 = 1;
const NETWORK_BITS: u8 = 0b11;
const SETTLED: u8 = 1;
const UNCONFIRMED: u8 = 8;
const ASKING: u8 = 16;

fn network_of(flags: u8) -> Network {
    match flags >> NETWORK_AT & NETWORK_BITS {
        // Releases that know no other profile send 0 too.
        0 => Network::Lan,
        1 => Network::Shared,
        _ => Network::Wan,
    }
}

impl ClockReport {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(25);
        bytes.extend_from_slice(&self.physical_ns.to_le_bytes());
        bytes.extend_from_slice(&self.ahead_ns.to_le_bytes());
        bytes.extend_from_slice(&self.sync_ns.to_le_bytes());
        let settled = if self.is_settled { SETTLED } else { 0 };
        let unconfirmed = if self.is_unconfirmed { UNCONFIRMED } else { 0 };
        let asking = if self.is_asking { ASKING } else { 0 };
        bytes.push(settled | (self.network as u8) << NETWORK_AT | unconfirmed | asking);
        bytes
    }

    /// Adds the lead of the wall clock to an encoded report, after the byte of the write pressure.
    pub fn append_wall_lead(&self, bytes: &mut Vec<u8>) {
        if let Some(lead_ns) = self.wall_lead_ns {
            bytes.resize(WALL_LEAD_AT, 0);
            bytes.extend_from_slice(&lead_ns.to_le_bytes());
        }
    }

    /// Decodes a report, refusing a time that does not fit an `i64`.
    pub fn decode(bytes: &[u8]) -> Result<Self, BadFrame> {
        let mut r = Reader::new(bytes);
        let physical_ns = r.u64()?;
        if i64::try_from(physical_ns).is_err() {
            return Err(BadFrame::Time(physical_ns));
        }
        let ahead_ns = r.u64()?.cast_signed();
        let (sync_ns, flags) = (r.u64()?, r.u8()?);
        let (is_settled, is_unconfirmed) = (flags & SETTLED != 0, flags & UNCONFIRMED != 0);
        let (is_asking, network) = (flags & ASKING != 0, network_of(flags));
        let wall_lead = bytes.get(WALL_LEAD_AT..).and_then(<[u8]>::first_chunk);
        let wall_lead_ns = wall_lead.copied().map(i64::from_le_bytes);
        Ok(Self {
            physical_ns,
            ahead_ns,
            sync_ns,
            is_settled,
            is_unconfirmed,
            is_asking,
            network,
            wall_lead_ns,
        })
    }
}

#[derive(Debug)]
struct PeerClock {
    newest: ClockReport,
    newest_at: Nanos,
    /// The best lower bound, and when it came.
    physical_ns: Nanos,
    at: Nanos,
    /// Whether the newest report arrived over the current link.
    is_from_current_link: bool,
}

impl PeerClock {
    fn is_fresh(&self, now: Nanos) -> bool {
        now.saturating_sub(self.newest_at) < SAMPLE_NS
    }

    fn knows_us(&self) -> bool {
        self.newest.ahead_ns != i64::MIN
    }

    fn at_least(&self, now: Nanos) -> Nanos {
        at_least_after(self.physical_ns, now.saturating_sub(self.at))
    }
}

/// The nodes whose clocks count.
#[derive(Debug, Default)]
pub struct Voters {
    others: Set<NodeId>,
    has_own: bool,
}

impl Voters {
    /// The `voters` as node `own` sees them.
    pub fn of(own: NodeId, voters: impl Iterator<Item = NodeId>) -> Self {
        let mut others: Set<NodeId> = voters.collect();
        Self { has_own: others.remove(&own), others }
    }

    fn count(&self) -> usize {
        self.others.len() + usize::from(self.has_own)
    }
}

/// The peers' latest clock reports. Every `now` here is monotonic time.
#[derive(Debug, Default)]
pub struct PeerClocks {
    voters: Voters,
    clocks: Map<NodeId, PeerClock>,
    /// The last connected incarnation of each peer.
    incarnations: Map<NodeId, u32>,
    /// The network profile that each peer last reported, in any incarnation.
    networks: Map<NodeId, Network>,
}

impl PeerClocks {
    pub fn set_voters(&mut self, voters: Voters) {
        self.voters = voters;
    }

    /// Whether this node's own clock counts.
    pub fn counts_own(&self) -> bool {
        self.voters.has_own
    }

    /// Forgets a node that was removed.
    pub fn forget(&mut self, peer: NodeId) {
        self.clocks.remove(&peer);
        self.incarnations.remove(&peer);
        self.networks.remove(&peer);
    }

    /// The reports of the peers whose clocks count.
    fn counted_clocks(&self, now: Nanos) -> impl Iterator<Item = &PeerClock> {
        let counts = move |(peer, clock): &(&NodeId, &PeerClock)| match self.voters.count() {
            0 => clock.is_fresh(now) && clock.newest.is_settled,
            _ => self.voters.others.contains(peer),
        };
        self.clocks.iter().filter(counts).map(|(_, clock)| clock)
    }

    /// The number of clocks that count, whether or not they are in contact.
    fn member_count(&self, now: Nanos) -> usize {
        match self.voters.count() {
            0 => self.counted_clocks(now).count(),
            count => count,
        }
    }

    /// The peers' `times`, and `own` if this node votes.
    fn with_own(&self, times: impl Iterator<Item = Nanos>, own: Nanos) -> Vec<Nanos> {
        times.chain(self.voters.has_own.then_some(own)).collect()
    }

    /// Records a new link. A new incarnation may have another clock, so its old report is dropped.
    pub fn connected(&mut self, peer: NodeId, incarnation: u32) {
        if self.incarnations.insert(peer, incarnation) != Some(incarnation) {
            self.clocks.remove(&peer);
        }
        self.disconnected(peer);
    }

    /// Records a closed link. Its report stays valid for a while, because a peer whose clock is
    /// refused only ever has short-lived links.
    pub fn disconnected(&mut self, peer: NodeId) {
        if let Some(clock) = self.clocks.get_mut(&peer) {
            clock.is_from_current_link = false;
        }
    }

    /// Whether the peer is settled, and reports have crossed this link both ways. Only then may
    /// timestamps be sent: a refused one closes the link, and on another stream it could overtake
    /// this node's report on every new link.
    pub fn is_acquainted(&self, peer: NodeId) -> bool {
        let peer_clock =
            self.clocks.get(&peer).filter(|peer_clock| peer_clock.is_from_current_link);
        peer_clock.is_some_and(|clock| {
            clock.knows_us() && !clock.newest.is_asking && clock.newest.is_settled
        })
    }

    /// Whether the peer has reported on this link.
    pub fn has_reported(&self, peer: NodeId) -> bool {
        self.clocks.get(&peer).is_some_and(|clock| clock.is_from_current_link)
    }

    pub fn hear(&mut self, peer: NodeId, report: ClockReport, now: Nanos) {
        self.networks.insert(peer, report.network);
        let physical_ns = report.physical_ns;
        let first = PeerClock {
            newest: report,
            newest_at: now,
            physical_ns,
            at: now,
            is_from_current_link: true,
        };
        let clock = self.clocks.entry(peer).or_insert(first);
        let stays_put = report.is_settled && clock.newest.is_settled;
        let is_better = clock.at_least(now) > report.physical_ns;
        if !(stays_put && is_better && now.saturating_sub(clock.at) < SAMPLE_NS) {
            (clock.physical_ns, clock.at) = (report.physical_ns, now);
        }
        (clock.newest, clock.newest_at, clock.is_from_current_link) = (report, now, true);
    }

    /// A lower bound of how far a peer's clock is ahead of `own_time`; `i64::MIN` without a report.
    pub fn ahead_of(&self, peer: NodeId, own_time: Nanos, now: Nanos) -> i64 {
        let clock = self.clocks.get(&peer);
        let signed = |time_ns: Nanos| i64::try_from(time_ns).unwrap_or(i64::MAX);
        clock.map_or(i64::MIN, |clock| signed(clock.at_least(now)) - signed(own_time))
    }

    /// An upper bound on how far the clocks of peers in recent contact are ahead of this node's.
    pub fn ahead_at_most(&self, now: Nanos) -> Nanos {
        let counts =
            |clock: &&PeerClock| clock.is_fresh(now) && clock.newest.is_settled && clock.knows_us();
        let ahead = |clock: &PeerClock| {
            let drift = drift_max(now.saturating_sub(clock.newest_at));
            drift.saturating_add_signed(clock.newest.ahead_ns.saturating_neg())
        };
        self.clocks.values().filter(counts).map(ahead).max().unwrap_or_default()
    }

    /// A lower bound of the time that a majority has reached, from settled peers.
    pub fn reached(&self, own: Nanos, now: Nanos) -> Option<Nanos> {
        let settled =
            self.counted_clocks(now).filter(|clock| clock.is_fresh(now) && clock.newest.is_settled);
        majority_time_with_silent_ahead(
            self.with_own(settled.map(|clock| clock.at_least(now)), own),
            self.member_count(now),
        )
    }

    /// A lower bound of the latest time of any settled peer.
    pub fn furthest(&self, now: Nanos) -> Option<Nanos> {
        let counts = |clock: &&PeerClock| clock.is_fresh(now) && clock.newest.is_settled;
        self.clocks.values().filter(counts).map(|clock| clock.at_least(now)).max()
    }

    /// The latest time that a majority would have reached if this node stepped to it.
    pub fn majority_with_own(&self, now: Nanos) -> Option<Nanos> {
        let settled =
            self.counted_clocks(now).filter(|clock| clock.is_fresh(now) && clock.newest.is_settled);
        let times = self.with_own(settled.map(|clock| clock.at_least(now)), Nanos::MAX);
        majority_time(times, self.member_count(now)).filter(|time| *time < Nanos::MAX)
    }

    /// The latest unconfirmed time of any voter.
    pub fn unconfirmed(&self, now: Nanos) -> Option<Nanos> {
        let counts = |clock: &&PeerClock| {
            clock.is_fresh(now) && clock.newest.is_settled && clock.newest.is_unconfirmed
        };
        self.counted_clocks(now).filter(counts).map(|clock| clock.at_least(now)).max()
    }

    /// An upper bound of the time that a majority has reached, from the peers' reports of this
    /// node's lead.
    pub fn reached_at_most(&self, own: Nanos, now: Nanos) -> Option<Nanos> {
        majority_time_with_silent_ahead(self.at_most(own, now), self.member_count(now))
    }

    /// Like `reached_at_most`, but silent members do not count as ahead.
    pub fn heard_at_most(&self, own: Nanos, now: Nanos) -> Option<Nanos> {
        majority_time(self.at_most(own, now), self.member_count(now))
    }

    /// Upper bounds of the times of peers that exchange reports with this node, and `own`.
    fn at_most(&self, own: Nanos, now: Nanos) -> Vec<Nanos> {
        let at_most = |clock: &PeerClock| {
            let counts = clock.is_fresh(now) && clock.newest.is_settled && clock.knows_us();
            let drift = drift_max(now.saturating_sub(clock.newest_at)).cast_signed();
            let ahead = clock.newest.ahead_ns.saturating_sub(drift);
            let at_most = own.saturating_add_signed(ahead.saturating_neg());
            // An upper bound below the peer's own report predates a clock step.
            (counts && at_most >= clock.at_least(now)).then_some(at_most)
        };
        self.with_own(self.counted_clocks(now).filter_map(at_most), own)
    }

    /// The first time of a node without a stored bound: the latest that a majority has reached.
    pub fn initial_time(&self, own: Nanos, now: Nanos) -> Option<Nanos> {
        let counted =
            self.counted_clocks(now).filter(|clock| self.counts_own() || clock.newest.is_settled);
        let times = self.with_own(counted.map(|peer_clock| peer_clock.at_least(now)), own);
        majority_time(times, self.member_count(now))
    }

    /// The latest time that a majority's wall clocks have reached, and the earliest one that a majority's
    /// have not passed. Both are the median if an odd number of voters all report.
    pub fn wall_range(&self, own: Nanos, own_wall: Nanos, now: Nanos) -> Option<(Nanos, Nanos)> {
        let bounds = |clock: &PeerClock| {
            let is_current = clock.is_fresh(now) && clock.newest.is_settled;
            let lead_ns = clock.newest.wall_lead_ns.filter(|_| is_current)?;
            // A delayed report makes the peer's physical time seem early, but leaves its lead as it is.
            let physical = clock.at_least(now);
            let wall = |physical: Nanos| physical.saturating_add_signed(lead_ns);
            Some((wall(physical), wall(physical.max(own))))
        };
        let (lower, upper): (Vec<_>, Vec<_>) = self.counted_clocks(now).filter_map(bounds).unzip();
        let members = self.member_count(now);
        let reached = majority_time(self.with_own(lower.into_iter(), own_wall), members)?;

        let mut upper = self.with_own(upper.into_iter(), own_wall);
        upper.sort_unstable();
        Some((reached, *upper.get(members / 2)?))
    }

    /// The slowest known network profile of any member; `own` is this node's.
    pub fn network(&self, own: Network) -> Network {
        self.networks.values().copied().fold(own, Network::max)
    }

    /// The sync latencies of members in recent contact, and `own`.
    pub fn syncs(&self, own: Nanos, now: Nanos) -> Vec<Nanos> {
        let fresh = self.clocks.values().filter(|clock| clock.is_fresh(now));
        fresh.map(|clock| clock.newest.sync_ns).chain([own]).collect()
    }
}

/// The latest time that a majority has reached. Silent members count as ahead, because their
/// timestamps cannot be taken back, so the others must follow the fastest among them.
fn majority_time_with_silent_ahead(mut times: Vec<Nanos>, members: usize) -> Option<Nanos> {
    let silent = members.checked_sub(times.len()).expect("only voters are counted");
    let rank = (members / 2).checked_sub(silent)?;
    times.sort_unstable_by(|a, b| b.cmp(a));
    times.get(rank).copied()
}

/// The greatest time that a majority of the members has reached, judging by the reported `times`.
fn majority_time(mut times: Vec<Nanos>, members: usize) -> Option<Nanos> {
    times.sort_unstable_by(|a, b| b.cmp(a));
    times.get(members / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Nanos = 1_000_000_000;

    #[test]
    fn the_agreed_time_is_that_of_a_majority_and_silent_members_count_as_ahead() {
        assert_eq!(majority_time_with_silent_ahead(vec![7], 1), Some(7));
        assert_eq!(
            majority_time_with_silent_ahead(vec![7, 90, 5], 3),
            Some(7),
            "one that is wrong moves nobody"
        );
        assert_eq!(majority_time_with_silent_ahead(vec![90, 95, 5], 3), Some(90), "two do");
        assert_eq!(majority_time_with_silent_ahead(vec![7, 90], 3), Some(90));
        assert_eq!(majority_time_with_silent_ahead(vec![7], 3), None, "alone it knows nothing");
        assert_eq!(majority_time_with_silent_ahead(vec![7, 90], 2), Some(7));
        assert_eq!(majority_time_with_silent_ahead(vec![1, 2, 3, 4], 5), Some(3));
    }

    #[test]
    fn a_delayed_report_is_less_precise_but_never_wrong() {
        let report = |physical_ns, is_settled| ClockReport {
            physical_ns,
            ahead_ns: i64::MIN,
            sync_ns: 0,
            is_settled,
            is_unconfirmed: false,
            is_asking: false,
            network: Network::Lan,
            wall_lead_ns: None,
        };
        let mut peers = PeerClocks::default();
        peers.hear(NodeId(2), report(100 * S, true), S);
        // Half a second on its way: the older bound is still the better one, and a little looser.
        peers.hear(NodeId(2), report(100 * S, true), S + S / 2);
        assert_eq!(peers.ahead_of(NodeId(2), 100 * S, S + S / 2), 475_000_000);
        peers.hear(NodeId(2), report(101 * S, true), 2 * S);
        assert_eq!(peers.ahead_of(NodeId(2), 100 * S, 2 * S), S.cast_signed());
        // A clock may have gone back in another incarnation, or in one that has issued no timestamp
        // yet.
        peers.hear(NodeId(2), report(50 * S, false), 2 * S);
        assert_eq!(peers.ahead_of(NodeId(2), 100 * S, 2 * S), -50 * S.cast_signed());
    }

    #[test]
    fn only_voters_count_and_a_node_that_knows_none_follows_its_peers() {
        let report = |physical_ns| ClockReport {
            physical_ns,
            ahead_ns: i64::MIN,
            sync_ns: 0,
            is_settled: true,
            is_unconfirmed: false,
            is_asking: false,
            network: Network::Lan,
            wall_lead_ns: None,
        };
        let mut peers = PeerClocks::default();
        assert_eq!(peers.initial_time(S, 0), None, "its own wall clock is no majority");
        for (node, time) in [(2, 10 * S), (3, 20 * S), (4, 90 * S), (5, 90 * S), (6, 90 * S)] {
            peers.hear(NodeId(node), report(time), 0);
        }
        assert_eq!(peers.initial_time(S, 0), Some(90 * S));
        peers.set_voters(Voters::of(NodeId(1), [1, 2, 3].map(NodeId).into_iter()));
        assert_eq!(peers.reached(S, 0), Some(10 * S), "three learners move nobody");
        peers.set_voters(Voters::of(NodeId(1), [NodeId(3)].into_iter()));
        assert_eq!(peers.reached(99 * S, 0), Some(20 * S), "a learner's own clock does not count");
        peers.forget(NodeId(3));
        assert_eq!(peers.reached(99 * S, 0), None);
    }

    #[test]
    fn the_slowest_network_profile_of_any_member_applies() {
        let report = |network| ClockReport {
            physical_ns: S,
            ahead_ns: i64::MIN,
            sync_ns: 0,
            is_settled: true,
            is_unconfirmed: false,
            is_asking: false,
            network,
            wall_lead_ns: None,
        };
        let mut peers = PeerClocks::default();
        assert_eq!(peers.network(Network::Shared), Network::Shared);
        peers.hear(NodeId(2), report(Network::Wan), 0);
        peers.hear(NodeId(3), report(Network::Lan), 0);
        assert_eq!(peers.network(Network::Shared), Network::Wan);
        // After a reconnect it may report another value; until then the last one holds.
        peers.connected(NodeId(2), 2);
        assert_eq!(peers.network(Network::Shared), Network::Wan);
        peers.hear(NodeId(2), report(Network::Lan), 0);
        assert_eq!(peers.network(Network::Shared), Network::Shared);
    }

    #[test]
    fn a_report_round_trips() {
        let report = ClockReport {
            physical_ns: 1 << 60,
            ahead_ns: -5,
            sync_ns: 7,
            is_settled: true,
            is_unconfirmed: false,
            is_asking: false,
            network: Network::Lan,
            wall_lead_ns: None,
        };
        for (network, marks) in Network::ALL.into_iter().flat_map(|n| (0..8).map(move |m| (n, m))) {
            let (is_settled, is_unconfirmed) = (marks & 1 != 0, marks & 2 != 0);
            let is_asking = marks & 4 != 0;
            let report = ClockReport { is_settled, is_unconfirmed, is_asking, network, ..report };
            assert_eq!(ClockReport::decode(&report.encode()), Ok(report));
        }
        assert!(ClockReport::decode(&report.encode()[..24]).is_err());
        let nobodys = ClockReport { physical_ns: 1 << 63, ..report };
        assert_eq!(ClockReport::decode(&nobodys.encode()), Err(BadFrame::Time(1 << 63)));
    }
}
