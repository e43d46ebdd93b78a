//! Tests of heartbeats for idle groups, with a thousand groups on three nodes.

use phantom_base::{GroupId, LogIndex, Lsn, Map, Nanos, NodeId, ReplicaId, SeededRandom, Term};
use phantom_base::{OFFSET_MAX_MS, Timestamp};
use phantom_raft::{
    Entries, Entry, Event, HardState, Identity, Limits, LogRecord, Machine, Member, Members,
    Parcel, Restored, SupportState, encoded_len,
};

const GROUPS: u64 = 1_000;
const NODES: u32 = 3;
const STEP_NS: Nanos = 10_000_000;

/// A disk on which everything is durable at once.
#[derive(Default)]
struct Disk {
    entries: Map<GroupId, Vec<Entry>>,
    states: Map<GroupId, HardState>,
    support: SupportState,
    end: u64,
}

impl Disk {
    fn push(&mut self, records: Vec<LogRecord>) -> Lsn {
        for record in records {
            match record {
                LogRecord::Append { gid, entries } => {
                    let held = self.entries.entry(gid).or_default();
                    held.truncate(entries[0].index.0 as usize - 1);
                    held.extend(entries);
                }
                LogRecord::State { gid, state } => drop(self.states.insert(gid, state)),
                LogRecord::Support(support) => self.support = support,
                other => unreachable!("{other:?} without a snapshot"),
            }
            self.end += 1;
        }
        Lsn(self.end)
    }

    fn of(&self, gid: GroupId) -> &[Entry] {
        self.entries.get(&gid).map_or(&[], Vec::as_slice)
    }
}

impl Entries for Disk {
    fn bounds(&self, gid: GroupId) -> (LogIndex, LogIndex) {
        (LogIndex(1), LogIndex(self.of(gid).len() as u64))
    }

    fn term_at(&self, gid: GroupId, index: LogIndex) -> Option<Term> {
        self.of(gid).get((index.0 as usize).checked_sub(1)?).map(|entry| entry.term)
    }

    fn read(&self, gid: GroupId, from: LogIndex, _: usize) -> Vec<Entry> {
        self.of(gid)[from.0 as usize - 1..].to_vec()
    }
}

/// The traffic of heartbeats and their answers.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Sent {
    beats: usize,
    lines: usize,
    bytes: usize,
}

struct Nodes {
    now: Nanos,
    machines: Vec<Machine>,
    disks: Vec<Disk>,
    /// Nodes that do nothing and are sent nothing.
    asleep: Vec<usize>,
    sent: Sent,
    elections: usize,
}

fn machine(n: u32, incarnation: u32, disk: &Disk, now: Nanos) -> Machine {
    let identity = Identity { node: NodeId(n), incarnation };
    let random = Box::new(SeededRandom::new(u64::from(n)));
    let mut machine = Machine::new(identity, Limits::default(), &disk.support, *b"noop", random);
    let member = |n| Member { node: NodeId(n), replica: ReplicaId(n) };
    for gid in (1..=GROUPS).map(GroupId) {
        let members = Members::founding(&(1..=NODES).map(NodeId).collect::<Vec<_>>(), &[]);
        let hard = disk.states.get(&gid).copied().unwrap_or_default();
        let applied = LogIndex(0);
        let restored = Restored {
            gid,
            me: member(n),
            members,
            hard,
            applied,
            skips_full_members: true,
            is_installing: false,
        };
        machine.add_group(now, restored, disk);
    }
    machine
}

impl Nodes {
    /// Creates nodes that each lead a third of the groups and have no updates left to send.
    fn quiet() -> Self {
        let now = 1_000_000_000;
        let disks: Vec<_> = (0..NODES).map(|_| Disk::default()).collect();
        let machines = (1..=NODES).zip(&disks).map(|(n, disk)| machine(n, 1, disk, now));
        let (machines, asleep, sent) = (machines.collect(), Vec::new(), Sent::default());
        let mut nodes = Self { now, machines, disks, asleep, sent, elections: 0 };
        for gid in 1..=GROUPS {
            let leader = &mut nodes.machines[(gid % u64::from(NODES)) as usize];
            leader.campaign(now, GroupId(gid), false).expect("nobody leads");
        }
        nodes.pass(2_000);
        nodes
    }

    fn pass(&mut self, ms: u64) -> Sent {
        self.sent = Sent::default();
        for _ in 0..ms / 10 {
            self.now += STEP_NS;
            let mut moved = true;
            while moved {
                moved = false;
                for n in 0..self.machines.len() {
                    moved |= self.turn(n);
                }
            }
        }
        self.sent
    }

    fn turn(&mut self, n: usize) -> bool {
        if self.asleep.contains(&n) {
            return false;
        }
        let (now, hlc) = (self.now, Timestamp::from_ms(self.now / 1_000_000));
        let machine = &mut self.machines[n];
        machine.set_time(hlc, OFFSET_MAX_MS);
        machine.tick(now);
        let ready = machine.ready(now, hlc, &self.disks[n]);
        let moved = !ready.is_empty();
        if !ready.records.is_empty() {
            let end = self.disks[n].push(ready.records);
            machine.pushed(end);
            machine.durable(now, end);
        }
        for range in ready.committed {
            machine.applied(now, range.gid, range.last);
        }
        for event in ready.events {
            if let Event::ElectionDue(groups) = event {
                self.elections += groups.len();
                for gid in groups {
                    // One after another, as the control plane would; refused where it is too late.
                    let _ = machine.campaign(now, gid, true);
                }
            }
        }
        for (to, parcel) in ready.messages {
            let lines = match &parcel {
                Parcel::Heartbeat(beat) => Some(beat.lines.len()),
                Parcel::HeartbeatAnswer(answer) => Some(answer.lines.len()),
                _ => None,
            };
            if let Some(lines) = lines {
                self.sent.beats += 1;
                self.sent.lines += lines;
                self.sent.bytes += encoded_len(&parcel);
            }
            let to = to.0 as usize - 1;
            if !self.asleep.contains(&to) {
                let stepped = self.machines[to].step(now, NodeId(n as u32 + 1), parcel);
                stepped.expect("nobody lies");
            }
        }
        moved
    }

    fn leader(&self, n: usize, gid: u64) -> NodeId {
        self.machines[n].leader(GroupId(gid))
    }
}

#[test]
fn idle_groups_cost_no_byte_and_keep_their_leaders() {
    let mut nodes = Nodes::quiet();
    let sent = nodes.pass(10_000);
    assert_eq!(sent.lines, 0);
    // A heartbeat of 17 bytes and its answer of 13, each 150 ms, for six ordered pairs.
    assert!((300..=900).contains(&sent.beats), "{sent:?}");
    assert_eq!(sent.bytes, sent.beats / 2 * 30);
    assert_eq!(nodes.elections, 0);
}

#[test]
fn one_group_that_is_busy_is_the_only_one_with_lines() {
    let mut nodes = Nodes::quiet();
    let leader = (7 % NODES) as usize;
    for token in 0..20 {
        let now = nodes.now;
        nodes.machines[leader].propose(now, GroupId(7), *b"write", token).expect("it leads");
        nodes.pass(50);
    }
    nodes.sent = Sent::default();
    let now = nodes.now;
    nodes.machines[leader].propose(now, GroupId(7), *b"write", 99).expect("it leads");
    let sent = nodes.pass(1_000);
    // Lines to two followers and their answers, in the one or two heartbeats that carry the update.
    assert!((4..=12).contains(&sent.lines), "{sent:?}");
    assert_eq!(nodes.pass(1_000).lines, 0);
}

#[test]
fn followers_elect_a_leader_even_if_the_resignation_was_lost() {
    let mut nodes = Nodes::quiet();
    nodes.asleep = vec![1, 2];
    let now = nodes.now;
    nodes.machines[0].step_down(now, GroupId(3)).expect("it leads");
    nodes.pass(10);
    nodes.asleep.clear();
    nodes.pass(100);
    assert_eq!((nodes.leader(1, 3), nodes.elections), (NodeId(1), 0), "it does not know");
    nodes.pass(5_000);
    assert!(nodes.elections > 0);
    let leaders: Vec<_> = (0..3).map(|n| nodes.leader(n, 3)).collect();
    assert!(
        leaders[0] != NodeId::NONE && leaders.iter().all(|leader| *leader == leaders[0]),
        "{leaders:?}"
    );
    assert_eq!(nodes.pass(1_000).lines, 0);
}

#[test]
fn a_restarted_follower_learns_its_leaders_again() {
    let mut nodes = Nodes::quiet();
    nodes.machines[2] = machine(3, 2, &nodes.disks[2], nodes.now);
    // The groups that the restarted node led hold new elections; until then it checks them together
    // with other groups.
    nodes.pass(5_000);
    let followed = (1..=GROUPS).filter(|gid| gid % u64::from(NODES) != 2);
    assert_eq!(followed.filter(|gid| nodes.leader(2, *gid) == NodeId::NONE).count(), 0);
    assert_eq!(nodes.pass(2_000).lines, 0);
}

#[test]
fn groups_whose_leader_has_gone_are_led_by_another_and_are_quiet_again() {
    let mut nodes = Nodes::quiet();
    let now = nodes.now;
    for gid in [3, 6, 9] {
        assert_eq!(nodes.leader(1, gid), NodeId(1));
        nodes.machines[0].step_down(now, GroupId(gid)).expect("it leads");
    }
    nodes.pass(5_000);
    let elections = nodes.elections;
    for gid in [3, 6, 9] {
        let leader = nodes.leader(0, gid);
        assert!([NodeId(2), NodeId(3)].contains(&leader), "group {gid}: {leader}");
        assert!((1..3).all(|n| nodes.leader(n, gid) == leader), "group {gid}");
    }
    assert_eq!(nodes.pass(5_000).lines, 0);
    assert_eq!(nodes.elections, elections, "the others have kept theirs");
}

#[test]
fn a_leader_that_was_replaced_during_a_pause_follows_in_each_group() {
    let mut nodes = Nodes::quiet();
    nodes.asleep = vec![0];
    nodes.pass(10_000);
    nodes.asleep.clear();
    nodes.pass(2_000);
    for gid in (1..=GROUPS).filter(|gid| gid % u64::from(NODES) == 0) {
        let leader = nodes.leader(0, gid);
        assert!([NodeId(2), NodeId(3)].contains(&leader), "group {gid}: {leader}");
        assert!((1..3).all(|n| nodes.leader(n, gid) == leader), "group {gid}");
    }
    assert_eq!(nodes.pass(3_000).lines, 0);
}
