//! Tests of the clock at restarts, steps and cluster formation.

use phantom_base::sync::{AtomicU64, Ordering};
use phantom_base::{Random, SeededRandom};

use super::*;

/// A clock that tests set: monotonic milliseconds, and the lead of the wall clock over them.
struct ManualClock {
    monotonic: AtomicU64,
    wall_ahead: AtomicU64,
}

impl ManualClock {
    fn at(monotonic: u64, wall_ahead: u64) -> Self {
        Self { monotonic: AtomicU64::new(monotonic), wall_ahead: AtomicU64::new(wall_ahead) }
    }

    fn pass(&self, ms: u64) {
        self.monotonic.fetch_add(ms, Ordering::Relaxed);
    }

    fn set_wall(&self, ahead: u64) {
        self.wall_ahead.store(ahead, Ordering::Relaxed);
    }
}

impl Clock for ManualClock {
    fn wall_ns(&self) -> Nanos {
        self.monotonic_ns() + self.wall_ahead.load(Ordering::Relaxed) * MS
    }

    fn monotonic_ns(&self) -> Nanos {
        self.monotonic.load(Ordering::Relaxed) * MS
    }
}

const HOUR_MS: u64 = 3_600_000;

/// The report of a settled peer: its physical time in ms, and our lead as it measures it.
fn report(at_ms: u64, we_are_ahead_ms: i64) -> ClockReport {
    let (physical_ns, ahead_ns) = (at_ms * MS, we_are_ahead_ms * MS.cast_signed());
    let network = phantom_raft::Network::Lan;
    let (is_settled, is_unconfirmed, is_asking) = (true, false, false);
    ClockReport {
        physical_ns,
        ahead_ns,
        sync_ns: 0,
        is_settled,
        is_unconfirmed,
        is_asking,
        network,
        wall_lead_ns: None,
    }
}

fn physical_ms(node_clock: &mut NodeClock, clock: &ManualClock) -> u64 {
    node_clock.report(NodeId(9), clock).physical_ns / MS
}

/// The clock of node 1, where nodes 1 to `voters` vote.
fn restore(bound: Option<Bound>, voters: u32, clock: &ManualClock) -> NodeClock {
    let mut node_clock = NodeClock::restore(bound, clock);
    node_clock.peers().set_voters(Voters::of(NodeId(1), (1..=voters).map(NodeId)));
    node_clock
}

/// The settled clock of one of three members, at 100,000 ms.
fn settled(clock: &ManualClock) -> NodeClock {
    let bound = Bound { at: Timestamp::from_ms(100_000), slack_ms: AHEAD_MS };
    let mut node_clock = restore(Some(bound), 3, clock);
    clock.pass(AHEAD_MS + 1);
    cover(&mut node_clock, clock);
    assert!(node_clock.tick(clock).is_some());
    node_clock
}

/// Makes the requested bound durable, as the log would.
fn cover(node_clock: &mut NodeClock, clock: &ManualClock) {
    if let Some(bound) = node_clock.advance(clock, Lsn(0)) {
        node_clock.extended(bound, Lsn(1));
        node_clock.advance(clock, Lsn(1));
    }
}

#[test]
fn no_stamp_lies_above_a_durable_bound() {
    let clock = ManualClock::at(10_000, 0);
    let mut node_clock = restore(None, 1, &clock);
    let bound = node_clock.advance(&clock, Lsn(0)).expect("the first bound");
    assert_eq!(bound, Bound { at: Timestamp::from_ms(11_000), slack_ms: 1_000 });
    node_clock.extended(bound, Lsn(5));
    assert_eq!(node_clock.tick(&clock), None, "it is logged and not durable");
    assert_eq!(node_clock.advance(&clock, Lsn(5)), None);
    assert!(node_clock.tick(&clock).is_some());
    clock.pass(501);
    let next = node_clock.advance(&clock, Lsn(5)).expect("half of it is used");
    node_clock.extended(next, Lsn(9));
    assert!(node_clock.tick(&clock).is_some(), "nobody waits for the extension");
    clock.pass(699);
    assert_eq!(node_clock.advance(&clock, Lsn(5)), None);
    assert_eq!(node_clock.tick(&clock), None, "the disk is slow: silence");
    node_clock.advance(&clock, Lsn(9));
    assert!(node_clock.tick(&clock).is_some());
}

#[test]
fn a_restart_waits_until_its_clock_has_passed_the_former_bound_whatever_the_wall_clock_says() {
    for wall_ahead in [0, 8 * HOUR_MS] {
        let clock = ManualClock::at(5_000, wall_ahead);
        let bound = Bound { at: Timestamp::from_ms(10_700), slack_ms: 1_000 };
        let mut node_clock = restore(Some(bound), 3, &clock);
        clock.pass(1_000);
        assert_eq!(node_clock.advance(&clock, Lsn(0)), None);
        assert!(!node_clock.is_settled());
        clock.pass(1);
        let bound = node_clock.advance(&clock, Lsn(0)).expect("a bound of its own");
        assert_eq!(bound.at, Timestamp::from_ms(11_701), "no farther ahead than ever");
        assert!(node_clock.is_settled());
        node_clock.extended(bound, Lsn(1));
        assert_eq!(node_clock.tick(&clock), None);
        node_clock.advance(&clock, Lsn(1));
        assert!(node_clock.tick(&clock).expect("settled and durable") > Timestamp::from_ms(10_700));
    }
}

#[test]
fn slow_syncs_extend_the_bound_and_a_restart_knows_its_lead() {
    let clock = ManualClock::at(10_000, 0);
    let mut node_clock = restore(None, 1, &clock);
    node_clock.set_sync(800 * MS);
    let bound = node_clock.advance(&clock, Lsn(0)).expect("the first bound");
    assert_eq!(bound, Bound { at: Timestamp::from_ms(14_000), slack_ms: 4_000 });
    node_clock.set_sync(60_000 * MS);
    assert_eq!(node_clock.ahead_ms(), 10_000, "a disk that hangs makes no restart wait for ever");
    let mut restarted = restore(Some(bound), 1, &clock);
    assert_eq!(physical_ms(&mut restarted, &clock), 10_000);
}

#[test]
fn a_wrong_wall_clock_moves_time_by_a_twentieth_of_how_long_it_is_wrong() {
    let clock = ManualClock::at(10_000, 0);
    let mut node_clock = restore(None, 1, &clock);
    cover(&mut node_clock, &clock);
    clock.set_wall(8 * HOUR_MS);
    clock.pass(2_000);
    assert_eq!(physical_ms(&mut node_clock, &clock), 12_100);
    clock.set_wall(0);
    clock.pass(1_000);
    assert_eq!(physical_ms(&mut node_clock, &clock), 13_050);
    clock.pass(2_000);
    assert_eq!(physical_ms(&mut node_clock, &clock), 15_000, "and it is back, slowly, as it left");
}

#[test]
fn a_node_behind_a_majority_goes_forward_at_once_and_not_with_one_alone() {
    let clock = ManualClock::at(0, 0);
    let mut node_clock = settled(&clock);
    node_clock.hear(NodeId(2), report(100_000, 0), &clock);
    node_clock.hear(NodeId(3), report(900_000, 0), &clock);
    assert!(physical_ms(&mut node_clock, &clock) < 101_000, "one of three is wrong");
    node_clock.hear(NodeId(2), report(800_000, 0), &clock);
    assert_eq!(physical_ms(&mut node_clock, &clock), 800_000);
    assert!(node_clock.merge(Timestamp::from_ms(800_200), &clock).is_ok());
}

#[test]
fn a_wrong_wall_clock_never_leads_a_node_out_of_its_cluster() {
    let clock = ManualClock::at(0, 8 * HOUR_MS);
    let mut node_clock = settled(&clock);
    let mut others_ms = physical_ms(&mut node_clock, &clock);
    for _ in 0..2_000 {
        clock.pass(100);
        others_ms += 100;
        let own = physical_ms(&mut node_clock, &clock).cast_signed();
        let ahead = own - others_ms.cast_signed();
        assert!((-1..=60).contains(&ahead), "{ahead} ms ahead");
        (2..=3).for_each(|n| node_clock.hear(NodeId(n), report(others_ms, ahead), &clock));
        cover(&mut node_clock, &clock);
        assert!(node_clock.is_settled());
    }
}

#[test]
fn a_node_ahead_of_the_majority_is_silent_until_that_has_passed_its_stamps() {
    let clock = ManualClock::at(0, 0);
    let mut node_clock = settled(&clock);
    node_clock.take_events();
    let (own, last) = (physical_ms(&mut node_clock, &clock), node_clock.last());
    for n in 2..=3 {
        node_clock.hear(NodeId(n), report(own - 8_000, 8_000), &clock);
    }
    assert!(!node_clock.is_settled());
    assert_eq!(node_clock.take_events(), [ClockEvent::Waits { wait_ns: 8_000 * MS }]);
    clock.pass(7_900);
    cover(&mut node_clock, &clock);
    assert_eq!((node_clock.is_settled(), node_clock.tick(&clock)), (false, None));
    clock.pass(101);
    cover(&mut node_clock, &clock);
    assert!(node_clock.tick(&clock).expect("as long as it was ahead, and no longer") > last);
}

#[test]
fn a_new_node_merges_stamps_without_spreading_its_wrong_clock() {
    let clock = ManualClock::at(10_000, 8 * HOUR_MS);
    let mut node_clock = restore(None, 3, &clock);
    let timestamp = Timestamp::from_ms(20_000);
    node_clock.merge(timestamp, &clock).expect("it is behind");
    node_clock.hear(NodeId(2), report(20_000, 0), &clock);
    cover(&mut node_clock, &clock);
    let first = node_clock.tick(&clock).expect("it stamps");
    assert!(first > timestamp && first.ms() <= 20_001, "{first:?}");
}

#[test]
fn reports_from_before_a_clock_step_are_ignored() {
    let clock = ManualClock::at(10_000, 8 * HOUR_MS);
    let mut node_clock = restore(None, 3, &clock);
    node_clock.hear(NodeId(2), report(20_000, 0), &clock);
    cover(&mut node_clock, &clock);
    let eight_hours = (8 * HOUR_MS).cast_signed();
    for n in 2..=3 {
        node_clock.hear(NodeId(n), report(20_000, eight_hours), &clock);
    }
    assert!(node_clock.is_settled() && node_clock.tick(&clock).is_some());
}

#[test]
fn a_new_node_with_a_wrong_clock_takes_the_others_time_before_it_stamps() {
    let clock = ManualClock::at(10_000, 8 * HOUR_MS);
    let mut node_clock = restore(None, 3, &clock);
    assert_eq!(node_clock.advance(&clock, Lsn(0)), None, "nothing so far ahead becomes durable");
    let new = ClockReport { is_settled: false, ..report(20_000, 0) };
    node_clock.hear(NodeId(2), new, &clock);
    assert!(node_clock.is_settled());
    let bound = node_clock.advance(&clock, Lsn(0)).expect("a bound");
    assert_eq!(bound.at, Timestamp::from_ms(20_000 + AHEAD_MS));
}

/// Starts new nodes whose wall clocks are hours apart, and lets them make contact in some order.
fn form(walls_h: &[u64], seed: u64) -> Vec<(ManualClock, NodeClock)> {
    let mut random = SeededRandom::new(seed);
    let members = walls_h.len();
    let id = |at: usize| NodeId(at as u32 + 1);
    let begin = |(at, hours): (usize, &u64)| {
        let clock = ManualClock::at(10_000, hours * HOUR_MS);
        let mut node_clock = NodeClock::restore(None, &clock);
        node_clock.peers().set_voters(Voters::of(id(at), (0..members).map(id)));
        (clock, node_clock)
    };
    let mut nodes: Vec<_> = walls_h.iter().enumerate().map(begin).collect();
    for _ in 0..members * 200 {
        let from = random.next_u64() as usize % members;
        let to = (from + 1 + random.next_u64() as usize % (members - 1)) % members;
        let (clock, node_clock) = &mut nodes[from];
        let report = node_clock.report(id(to), clock);
        let (clock, node_clock) = &mut nodes[to];
        node_clock.hear(id(from), report, clock);
        cover(node_clock, clock);
        node_clock.tick(clock);
        for (clock, _) in &nodes {
            clock.pass(1);
        }
    }
    nodes
}

#[test]
#[ignore = "slow"]
fn new_nodes_with_wrong_clocks_agree_in_any_order_of_contact() {
    for seed in 0..300 {
        for (walls_h, middle_h) in
            [(&[16, 8, 5][..], 8), (&[8, 5], 5), (&[30, 20, 9, 8, 5], 9), (&[8, 8, 5, 5], 5)]
        {
            let mut nodes = form(walls_h, seed);
            let times: Vec<_> = nodes.iter_mut().map(|(c, s)| physical_ms(s, c)).collect();
            let (first, last) = (times.iter().min().unwrap(), times.iter().max().unwrap());
            assert!(last - first <= OFFSET_MAX_MS, "{seed}, {walls_h:?}: {times:?}");
            assert!(*last < (middle_h + 1) * HOUR_MS, "{seed}, {walls_h:?}: a wrong one leads");
            for (clock, node_clock) in &mut nodes {
                assert!(node_clock.tick(clock).is_some(), "{seed}, {walls_h:?}: it stamps");
                let waits = |event: &ClockEvent| matches!(event, ClockEvent::Waits { .. });
                assert!(
                    !node_clock.take_events().iter().any(waits),
                    "{seed}, {walls_h:?}: it waits"
                );
            }
        }
    }
}

#[test]
fn a_node_steps_to_a_surviving_peers_time_and_waits_out_its_promises() {
    for (wall_ahead, wanted) in
        [(0, None), (HOUR_MS, Some(HOUR_MS)), (9 * HOUR_MS, Some(2 * HOUR_MS))]
    {
        let clock = ManualClock::at(99_000, wall_ahead);
        let mut node_clock = settled(&clock);
        let own = physical_ms(&mut node_clock, &clock);
        node_clock.hear(NodeId(2), report(own, 0), &clock);
        node_clock.hear(NodeId(3), report(own + 2 * HOUR_MS, -2 * HOUR_MS.cast_signed()), &clock);
        assert_eq!(physical_ms(&mut node_clock, &clock), own + wanted.unwrap_or(0));
        clock.pass(Network::Lan.support_ns() / MS);
        cover(&mut node_clock, &clock);
        assert_eq!(node_clock.tick(&clock).is_none(), wanted.is_some());
        clock.pass(OFFSET_MAX_MS + 1);
        cover(&mut node_clock, &clock);
        assert!(node_clock.tick(&clock).is_some());
    }
}

/// Lets node 2 report for `ms`, with a clock that starts at `peer_ms` and does not follow.
fn hear_only_one_peer(node_clock: &mut NodeClock, clock: &ManualClock, peer_ms: &mut u64, ms: u64) {
    for _ in 0..ms / 100 {
        clock.pass(100);
        *peer_ms += 100;
        let ahead = physical_ms(node_clock, clock).cast_signed() - peer_ms.cast_signed();
        node_clock.hear(NodeId(2), report(*peer_ms, ahead), clock);
        cover(node_clock, clock);
    }
}

#[test]
fn a_wrong_wall_clock_does_not_lead_a_node_away_from_the_only_peer_that_it_hears() {
    let clock = ManualClock::at(0, 8 * HOUR_MS);
    let mut node_clock = settled(&clock);
    node_clock.take_events();
    let mut peer_ms = physical_ms(&mut node_clock, &clock);

    hear_only_one_peer(&mut node_clock, &clock, &mut peer_ms, 60_000);

    assert!(physical_ms(&mut node_clock, &clock) <= peer_ms + 60);
    assert_eq!(node_clock.take_events(), []);
}

#[test]
fn a_node_waits_for_the_only_peer_that_it_hears_if_that_does_not_follow() {
    let clock = ManualClock::at(0, 0);
    let mut node_clock = settled(&clock);
    let mut peer_ms = physical_ms(&mut node_clock, &clock) - 8_000;

    hear_only_one_peer(&mut node_clock, &clock, &mut peer_ms, 3_000);
    assert!(node_clock.is_settled(), "the peer may not have missed the third node yet");
    hear_only_one_peer(&mut node_clock, &clock, &mut peer_ms, 2_000);
    assert!(!node_clock.is_settled());
    hear_only_one_peer(&mut node_clock, &clock, &mut peer_ms, 8_000);
    assert!(node_clock.tick(&clock).expect("the peer has caught up").ms() <= peer_ms + 60);
}

#[test]
fn another_fast_node_of_five_does_not_end_a_wait() {
    let clock = ManualClock::at(0, 0);
    let mut node_clock = settled(&clock);
    node_clock.peers().set_voters(Voters::of(NodeId(1), (1..=5).map(NodeId)));
    let mut slow_ms = physical_ms(&mut node_clock, &clock) - 8_000;

    for _ in 0..60 {
        let ahead = physical_ms(&mut node_clock, &clock).cast_signed() - slow_ms.cast_signed();
        node_clock.hear(NodeId(3), report(slow_ms + 8_000, ahead - 8_000), &clock);
        hear_only_one_peer(&mut node_clock, &clock, &mut slow_ms, 100);
    }

    assert!(physical_ms(&mut node_clock, &clock) <= slow_ms + 60);
}

#[test]
fn a_node_that_had_to_wait_does_not_step_to_a_minority_again() {
    // Node 5 is a learner, or one of five voters.
    for voters in [3, 5] {
        let clock = ManualClock::at(99_000, HOUR_MS);
        let mut node_clock = settled(&clock);
        node_clock.peers().set_voters(Voters::of(NodeId(1), (1..=voters).map(NodeId)));
        let mut majority_ms = physical_ms(&mut node_clock, &clock);

        for _ in 0..100 {
            node_clock.hear(NodeId(5), report(majority_ms + 1_500, 0), &clock);
            let ahead =
                physical_ms(&mut node_clock, &clock).cast_signed() - majority_ms.cast_signed();
            (3..=4).for_each(|n| node_clock.hear(NodeId(n), report(majority_ms, ahead), &clock));
            hear_only_one_peer(&mut node_clock, &clock, &mut majority_ms, 100);
        }

        assert!(node_clock.tick(&clock).expect("its wait is over").ms() <= majority_ms + 60);
    }
}

#[test]
fn a_waiting_node_steps_again_if_that_makes_a_majority() {
    let clock = ManualClock::at(99_000, HOUR_MS);
    let mut node_clock = settled(&clock);
    let mut slow_ms = physical_ms(&mut node_clock, &clock);
    node_clock.hear(NodeId(3), report(slow_ms, 0), &clock);
    node_clock.hear(NodeId(4), report(slow_ms + HOUR_MS, 0), &clock);
    hear_only_one_peer(&mut node_clock, &clock, &mut slow_ms, 10_000);
    assert!(physical_ms(&mut node_clock, &clock) <= slow_ms + 60, "it waits for the majority");

    // Node 3 has failed, and node 2 has now stepped to the survivor's time too.
    node_clock.hear(NodeId(2), report(slow_ms + HOUR_MS, -HOUR_MS.cast_signed()), &clock);
    clock.pass(2_000);
    cover(&mut node_clock, &clock);

    assert!(node_clock.tick(&clock).expect("it serves").ms() > slow_ms + HOUR_MS);
}

/// The clock of a new node 9, where nodes 1 to 3 vote.
fn new_learner(clock: &ManualClock) -> NodeClock {
    let mut node_clock = NodeClock::restore(None, clock);
    node_clock.peers().set_voters(Voters::of(NodeId(9), (1..=3).map(NodeId)));
    node_clock
}

#[test]
fn a_new_learner_takes_no_time_that_the_voters_may_still_set_back() {
    let clock = ManualClock::at(0, 0);
    let mut node_clock = new_learner(&clock);

    for n in 1..=2 {
        node_clock.hear(NodeId(n), ClockReport { is_settled: false, ..report(HOUR_MS, 0) }, &clock);
    }
    assert!(!node_clock.is_settled());
    (1..=2).for_each(|n| node_clock.hear(NodeId(n), report(20_000, 0), &clock));

    assert!(node_clock.is_settled());
    assert_eq!(physical_ms(&mut node_clock, &clock), 20_000);
}

#[test]
fn a_new_learner_that_is_ahead_waits_because_no_voter_follows_it() {
    let clock = ManualClock::at(0, 0);
    let mut node_clock = new_learner(&clock);
    for n in 1..=2 {
        node_clock.hear(NodeId(n), ClockReport { ahead_ns: i64::MIN, ..report(20_000, 0) }, &clock);
    }
    clock.pass(60_000);
    cover(&mut node_clock, &clock);

    // All voters were down for that minute.
    (1..=3).for_each(|n| node_clock.hear(NodeId(n), report(20_000, 60_000), &clock));

    assert!(!node_clock.is_settled());
    assert_eq!(physical_ms(&mut node_clock, &clock), 20_000);
}

/// The agreed wall time of a node less its physical time, after two peers have reported these leads of
/// their wall clocks. `None` is a silent peer.
fn agreed_lead_ms(own_lead_ms: u64, peers: [Option<i64>; 2]) -> i64 {
    let clock = ManualClock::at(99_000, own_lead_ms);
    let mut node_clock = settled(&clock);
    let own = physical_ms(&mut node_clock, &clock);
    for (peer, lead_ms) in (2..).zip(peers).filter_map(|(peer, lead)| Some((peer, lead?))) {
        let wall_lead_ns = Some(lead_ms * MS.cast_signed());
        node_clock.hear(NodeId(peer), ClockReport { wall_lead_ns, ..report(own, 0) }, &clock);
    }
    let now = node_clock.now(&clock);
    node_clock.wall_ms(now, &clock).cast_signed() - now.ms().cast_signed()
}

#[test]
fn the_agreed_wall_time_follows_a_majority_of_wall_clocks_and_no_single_one() {
    let (hour, noise) = (HOUR_MS.cast_signed(), (WALL_NOISE_NS / MS).cast_signed());
    assert_eq!(agreed_lead_ms(HOUR_MS, [Some(hour), Some(hour)]), hour - noise, "after an outage");
    assert_eq!(agreed_lead_ms(HOUR_MS, [Some(hour), None]), hour - noise, "with one node down");
    assert_eq!(agreed_lead_ms(HOUR_MS, [Some(9 * hour), Some(0)]), hour - noise, "the median");
    assert_eq!(
        agreed_lead_ms(0, [Some(-60_000), Some(-60_000)]),
        noise - 60_000,
        "clocks were set back"
    );
    assert_eq!(agreed_lead_ms(HOUR_MS, [None, None]), 0, "one node is no majority");
    assert_eq!(agreed_lead_ms(HOUR_MS, [Some(0), Some(0)]), 0);
    for wrong in [hour, -hour] {
        assert_eq!(agreed_lead_ms(0, [Some(wrong), None]), 0, "a tie keeps the cluster's time");
    }
}

#[test]
fn the_lead_of_the_wall_clock_follows_the_bytes_that_older_nodes_read() {
    let sent = ClockReport { wall_lead_ns: Some(-7), ..report(1, 2) };
    let mut bytes = sent.encode();
    assert_eq!(ClockReport::decode(&bytes).unwrap(), report(1, 2));
    sent.append_wall_lead(&mut bytes);
    assert_eq!((ClockReport::decode(&bytes).unwrap(), bytes[25]), (sent, 0));
}
