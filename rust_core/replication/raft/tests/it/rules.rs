//! Tests of refusals, batching and limits, which the scripts do not cover.

use phantom_base::{
    GroupId, LogIndex, Lsn, NodeId, ReplicaId, SeededRandom, Term, Timestamp, marks,
};
use phantom_raft::{
    BarrierOutcome, Body, Entry, Event, FreeSpace, Identity, Limits, Machine, Member, Members,
    Message, Outcome, Parcel, Position, Refused, Restored, RoleName, SupportState,
};

use crate::cluster::{Cluster, GROUP};
use crate::fake_log::FakeLog;

/// A cluster whose first node leads.
pub fn led(nodes: u32, limits: Limits) -> Cluster {
    let mut cluster = Cluster::new(nodes, limits, 1);
    cluster.start_all();
    let now = cluster.now();
    cluster.machine(1).campaign(now, GROUP, true).expect("nobody leads");
    cluster.pump(1);
    cluster.settle(&[]);
    cluster
}

fn propose(cluster: &mut Cluster, n: u32, bytes: usize) -> Result<LogIndex, Refused> {
    let now = cluster.now();
    cluster.machine(n).propose(now, GROUP, vec![0; bytes], 1)
}

#[test]
fn a_leader_is_busy_while_too_much_is_uncommitted() {
    let limits = Limits { uncommitted_group_bytes: 100, ..Limits::default() };
    let mut cluster = led(3, limits);
    assert!(cluster.propose(1, 1, &[0; 60]));
    assert!(!cluster.propose(1, 2, &[0; 60]), "120 bytes are over the bound");
    assert!(cluster.propose(1, 3, &[0; 40]));
    cluster.settle(&[]);
    assert!(cluster.propose(1, 4, &[0; 500]), "one entry may always be in flight");
    assert_eq!(propose(&mut cluster, 1, 1), Err(Refused::Busy));
    cluster.settle(&[]);
    assert_eq!(cluster.seen.acknowledged, 4);
}

fn applied(cluster: &mut Cluster, n: u32) -> usize {
    cluster.node(n).applied.len()
}

/// Settles the cluster without advancing time.
fn hurry(cluster: &mut Cluster) {
    let commit_notice_ns = std::mem::take(&mut cluster.limits.commit_notice_ns);
    cluster.settle(&[]);
    cluster.limits.commit_notice_ns = commit_notice_ns;
}

#[test]
fn followers_learn_of_a_commit_with_the_next_entry_or_after_a_short_delay() {
    let limits = Limits { commit_notice_ns: 2_000_000, ..Limits::default() };
    let mut cluster = led(3, limits);
    let before = applied(&mut cluster, 2);
    assert!(cluster.propose(1, 1, b"one"));
    hurry(&mut cluster);
    assert_eq!([1, 2].map(|n| applied(&mut cluster, n)), [before + 1, before]);
    assert!(cluster.propose(1, 2, b"two"));
    hurry(&mut cluster);
    assert_eq!([1, 2].map(|n| applied(&mut cluster, n)), [before + 2, before + 1]);
    let now = cluster.now();
    let next = cluster.machine(1).next_tick();
    assert!(next <= now + limits.commit_notice_ns, "{next} is more than 2 ms after {now}");
    cluster.advance(next.saturating_sub(now));
    cluster.tick(1);
    hurry(&mut cluster);
    assert_eq!(applied(&mut cluster, 2), before + 2);
}

#[test]
fn a_follower_that_reads_hears_of_a_commit_at_once() {
    let mut cluster = led(3, Limits { commit_notice_ns: 2_000_000, ..Limits::default() });
    assert!(cluster.propose(1, 1, b"one"));
    hurry(&mut cluster);
    cluster.barrier(2, 9);
    hurry(&mut cluster);
    let [leader, reader] = [1, 2].map(|n| applied(&mut cluster, n));
    assert_eq!(leader, reader, "it waits for what was committed before it asked");
}

#[test]
fn an_oversized_entry_leaves_the_limit_of_its_group_to_the_others() {
    let limits = Limits { uncommitted_group_bytes: 100, oversized_bytes: 80, ..Limits::default() };
    let mut cluster = led(3, limits);
    for first in [1, 4] {
        for (token, bytes) in (first..).zip([60, 500, 40]) {
            assert!(cluster.propose(1, token, &vec![0; bytes]));
        }
        assert_eq!(propose(&mut cluster, 1, 1), Err(Refused::Busy));
        cluster.settle(&[]);
    }
}

#[test]
fn the_limit_on_uncommitted_bytes_also_applies_to_the_whole_node() {
    let limits = Limits { uncommitted_node_bytes: 100, ..Limits::default() };
    let mut cluster = led(1, limits);
    assert!(cluster.propose(1, 1, &[0; 60]));
    assert_eq!(propose(&mut cluster, 1, 60), Err(Refused::Busy));
    cluster.settle(&[]);
    assert!(cluster.propose(1, 2, &[0; 60]), "what is committed counts no more");
}

#[test]
fn invalid_commands_are_refused_with_their_reason() {
    let mut cluster = led(3, Limits { entry_bytes_max: 10, ..Limits::default() });
    let now = cluster.now();
    let other = GroupId(9);
    assert_eq!(propose(&mut cluster, 1, 11), Err(Refused::TooLarge { bytes: 11 }));
    let refused = Err(Refused::NotLeader { leader: NodeId(1) });
    assert_eq!(propose(&mut cluster, 2, 1), refused);
    assert_eq!(cluster.machine(2).step_down(now, GROUP), refused.map(|_: LogIndex| ()));
    assert_eq!(cluster.machine(1).barrier(now, other, 1), Err(Refused::NoGroup));
    assert_eq!(cluster.machine(1).campaign(now, GROUP, true), Err(Refused::Leads));
    cluster.machine(1).stop(now);
    assert_eq!(cluster.machine(1).barrier(now, GROUP, 1), Err(Refused::Stopped));
}

#[test]
fn stopping_answers_everything_that_waits() {
    let mut cluster = led(3, Limits::default());
    cluster.propose(1, 7, b"x");
    cluster.barrier(1, 8);
    let now = cluster.now();
    let node = &cluster.states[0];
    let machine = cluster.machines.up(0);
    machine.stop(now);
    let ready = machine.ready(now, Timestamp::MAX, &node.log);
    assert_eq!(ready.done.len(), 1);
    assert_eq!(ready.done[0].outcome, Outcome::Unknown);
    assert_eq!(ready.barriers.len(), 1);
    let resignation = |(_, parcel): &(NodeId, Parcel)| matches!(parcel, Parcel::Group(message) if matches!(message.body, Body::Resignation { .. }));
    assert_eq!(ready.messages.iter().filter(|m| resignation(m)).count(), 2);
}

/// A campaign may begin before the node's own timer detects that the leader is silent.
#[test]
fn a_campaign_refuses_the_barriers_that_its_former_leader_was_asked_for() {
    let mut cluster = led(3, Limits::default());
    cluster.net.cuts = vec![(1, 3), (2, 3)];
    cluster.barrier(3, 8);
    cluster.pump(3);
    cluster.advance(cluster.limits.election_min_ns);
    let now = cluster.now();
    let node = &cluster.states[2];
    let machine = cluster.machines.up(2);
    assert_eq!(machine.campaign(now, GROUP, true), Ok(()), "the leader is silent");
    let ready = machine.ready(now, Timestamp::MAX, &node.log);
    let refused = BarrierOutcome::Refused(Refused::NotLeader { leader: NodeId::NONE });
    let answers: Vec<_> = ready.barriers.iter().map(|a| (a.token, a.outcome)).collect();
    assert_eq!(answers, [(8, refused)], "nobody would ask again for it");
}

/// An entry may arrive twice, with another leader's in between. Syncing the first copy
/// guarantees nothing: a crash may keep the entry in between and lose the second copy.
#[test]
fn an_entry_that_was_cut_and_comes_again_is_durable_only_with_its_second_record() {
    let member = |n| Member { node: NodeId(n), replica: ReplicaId(n) };
    let (me, members) = (member(5), Members::founding(&[1, 2, 3, 4, 5].map(NodeId), &[]));
    let (hard, applied) = Default::default();
    let restored = Restored {
        gid: GROUP,
        me,
        members,
        hard,
        applied,
        skips_full_members: true,
        is_installing: false,
    };
    let identity = Identity { node: me.node, incarnation: 1 };
    let random = Box::new(SeededRandom::new(1));
    let (mut log, timestamp) = (FakeLog::default(), Timestamp(1));
    let mut machine =
        Machine::new(identity, Limits::default(), &SupportState::default(), *b"noop", random);
    machine.add_group(0, restored, &log);
    let entry = |index, term| Entry { index: LogIndex(index), term: Term(term), data: [].into() };
    let appends = [(1, 1, vec![entry(1, 1)]), (2, 2, vec![entry(1, 2)])];
    let again = (1, 3, vec![entry(1, 1), entry(2, 3)]);
    for (end, (leader, term, entries)) in (1..).zip(appends.into_iter().chain([again])) {
        let (prev, commit) = (Position::default(), LogIndex(u64::from(end == 3)));
        let body = Body::Append { prev, commit, entries };
        let (from, to, term) = (ReplicaId(leader), me.replica, Term(term));
        let message = Message { gid: GROUP, from, to, term, body };
        machine.step(0, NodeId(leader), Parcel::Group(message)).expect("it may be true");
        machine.ready(0, timestamp, &log).records.into_iter().for_each(|record| log.take(record));
        machine.pushed(Lsn(end));
    }
    for (end, wanted) in [(1, None), (2, None), (3, Some(LogIndex(1)))] {
        machine.durable(0, Lsn(end));
        let committed = machine.ready(0, timestamp, &log).committed;
        assert_eq!(committed.first().map(|range| range.last), wanted, "durable up to {end}");
        assert_eq!(machine.check(), Vec::<String>::new());
    }
}

/// Messages for or from another replica id of the group are dropped.
#[test]
fn messages_of_another_replica_change_nothing() {
    let mut cluster = led(3, Limits::default());
    let now = cluster.now();
    let before = cluster.machine(2).status(GROUP);
    marks::reset();
    let (old, new) = (ReplicaId(2), ReplicaId(7));
    for (from, to) in [(ReplicaId(1), new), (new, old), (ReplicaId(3), old), (old, old)] {
        let body = Body::Resignation { served: Timestamp::MIN };
        let message = Message { gid: GROUP, from, to, term: Term(99), body };
        let taken = cluster.machine(2).step(now, NodeId(1), Parcel::Group(message));
        assert_eq!(taken, Ok(()));
    }
    assert_eq!(marks::count("message_of_another_replica_dropped"), 4);
    let body = Body::Resignation { served: Timestamp::MIN };
    let (from, to) = (ReplicaId(1), ReplicaId(2));
    let message = Message { gid: GroupId(9), from, to, term: Term(99), body };
    assert_eq!(cluster.machine(2).step(now, NodeId(1), Parcel::Group(message)), Ok(()));
    assert_eq!(marks::count("message_of_unknown_group_dropped"), 1);
    assert_eq!(cluster.machine(2).status(GROUP), before);
}

#[test]
fn all_groups_share_one_heartbeat_to_a_peer() {
    const GROUPS: u64 = 50;
    let logs = [FakeLog::default(), FakeLog::default()];
    let member = |n| Member { node: NodeId(n), replica: ReplicaId(n) };
    let mut machines: Vec<Machine> = (1..=2)
        .map(|n| {
            let identity = Identity { node: NodeId(n), incarnation: 1 };
            let random = Box::new(SeededRandom::new(1));
            let mut machine = Machine::new(
                identity,
                Limits::default(),
                &SupportState::default(),
                *b"noop",
                random,
            );
            for gid in (1..=GROUPS).map(GroupId) {
                let (me, members) = (member(n), Members::founding(&[1, 2].map(NodeId), &[]));
                let (hard, applied) = Default::default();
                let restored = Restored {
                    gid,
                    me,
                    members,
                    hard,
                    applied,
                    skips_full_members: true,
                    is_installing: false,
                };
                machine.add_group(0, restored, &logs[0]);
            }
            machine
        })
        .collect();
    for gid in (1..=GROUPS).map(GroupId) {
        machines[0].campaign(0, gid, false).expect("nobody leads");
    }
    let mut end = 0;
    let mut beats = 0;
    for turn in 0..40 {
        let n = turn % 2;
        let peer = NodeId(2 - n as u32);
        machines[n].tick(turn as u64 * 10_000_000);
        let ready = machines[n].ready(turn as u64, Timestamp(turn as u64), &logs[n]);
        if !ready.records.is_empty() {
            end += 1;
            machines[n].pushed(phantom_base::Lsn(end));
        }
        machines[n].durable(0, phantom_base::Lsn(end));
        for (to, parcel) in ready.messages {
            assert_eq!(to, peer);
            if let Parcel::Heartbeat(beat) = &parcel {
                assert!(beat.led.is_some(), "the sum covers all groups");
                assert!([0, GROUPS].contains(&(beat.lines.len() as u64)), "the groups are alike");
                beats += 1;
            }
            machines[1 - n].step(0, NodeId(n as u32 + 1), parcel).expect("it is true");
        }
        let due = |event: &Event| matches!(event, Event::ElectionDue(_));
        assert!(!ready.events.iter().any(due));
    }
    assert!((1..=3).contains(&beats), "{beats} heartbeats in 400 ms");
    for gid in (1..=GROUPS).map(GroupId) {
        let status = machines[1].status(gid).expect("a group");
        assert_eq!((status.role, status.leader), (RoleName::Follower, NodeId(1)));
    }
}

#[test]
fn a_removal_is_accepted_if_a_caught_up_majority_has_its_reserve() {
    use FreeSpace::{Enough, None, Scarce, Short};
    let fill = |cluster: &mut Cluster, free_spaces: [FreeSpace; 3]| {
        (1..=3)
            .zip(free_spaces)
            .for_each(|(n, free_space)| cluster.machine(n).set_space(free_space));
        cluster.tick_all(200_000_000);
        cluster.settle(&[3]);
    };
    for (free_spaces, is_taken) in [
        ([Short, Short, Short], true),
        ([Enough, Short, None], true),
        ([Short, Scarce, None], false),
        ([Scarce, Short, Short], false),
        // The third node was spared, and does not yet hold the entries that it missed.
        ([Short, Scarce, Short], false),
    ] {
        let mut cluster = led(3, Limits::default());
        fill(&mut cluster, [Enough, Enough, Short]);
        assert!(cluster.propose(1, 1, b"missed"));
        cluster.settle(&[]);
        fill(&mut cluster, free_spaces);
        assert_eq!(propose(&mut cluster, 1, 1), Err(Refused::DiskFull), "{free_spaces:?}");
        let now = cluster.now();
        let answer = cluster.machine(1).propose_removal(now, GROUP, *b"delete", 2);
        assert_eq!(answer.is_ok(), is_taken, "{free_spaces:?}: {answer:?}");
    }
}
