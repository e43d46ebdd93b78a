//! The adapter of Raft's state machine to `phantom_sim`, with the cluster-wide invariants.
//!
//! The harness has the time, the processes and the network. A `FakeLog` replaces the disk, and timers
//! fire only in `tick`, so that a script or a seed can order every single event.
//!
//! The methods of `Cluster` name a node by its id, and those of the harness by `index_of` that id.

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use phantom_base::bytes::Reader;
use phantom_base::{
    Error, GroupId, LogIndex, Lsn, Map, Nanos, NodeId, OFFSET_MAX_MS, Random, ReplicaId,
    SeededRandom, Term, Timestamp,
};
use phantom_raft::{
    BarrierOutcome, Body, Entries, Entry, Event, Identity, Limits, Machine, Members, Outcome,
    Parcel, Promise, Ready, Restored, decode_parcel, encode_parcel,
};
use phantom_sim::messages::Messages;
use phantom_sim::seeds::sometimes;
use phantom_sim::{Boot, Machines, Simulation, fresh_disks};
use phantom_vfs::Crash;

use crate::fake_log::FakeLog;
use crate::transcript::{show_members, show_parcel, show_record};

pub const GROUP: GroupId = GroupId(1);

/// The harness's index of the node with id `n`.
pub fn index_of(n: u32) -> usize {
    n as usize - 1
}

fn id_at(index: usize) -> u32 {
    index as u32 + 1
}

/// A node's state outside its Raft machine.
pub struct NodeState {
    pub id: NodeId,
    pub log: FakeLog,
    /// The entries up to this index are not applied again after a restart.
    pub flushed: u64,
    /// Its hybrid clock, which stays above the timestamps issued before a restart.
    pub hlc: Timestamp,
    /// How far its physical clock is ahead of the slowest.
    pub ahead_ms: u64,
    /// Indexes handed out to be applied, and not applied yet.
    pub to_apply: VecDeque<u64>,
    /// The applied entries, by index from 1.
    pub applied: Vec<Entry>,
    /// The list for which its replica was made, if it has one.
    pub replica: Option<Members>,
    /// The id of the last replica that it has made.
    pub last_replica: ReplicaId,
    /// The list that came with its last snapshot.
    pub installed: Option<Members>,
}

/// The observed history of the cluster; scripts print its lines.
#[derive(Default)]
pub struct Seen {
    pub lines: Vec<String>,
    leaders: Map<Term, NodeId>,
    committed: Map<u64, Entry>,
    /// The highest index that was reported to a proposer as committed.
    pub acknowledged: u64,
    pub superseded: Vec<(u64, Arc<[u8]>)>,
    /// By token: the acknowledged index when the barrier was requested.
    pub barriers: Map<u64, u64>,
    /// The first and the last timestamp that was read by lease in each term, and the number of such reads.
    leases: Map<Term, (Timestamp, Timestamp)>,
    pub lease_reads: u64,
    /// The promise that each incarnation of a node held from each peer.
    held: Map<(u32, u32, u32), Promise>,
    pub proposals: Map<u64, (u64, Arc<[u8]>)>,
}

pub struct Cluster {
    pub machines: Machines<Machine>,
    pub limits: Limits,
    pub states: Vec<NodeState>,
    pub net: Messages,
    pub seen: Seen,
    /// Whether machines are given the time, so that they exchange support.
    pub has_clocks: bool,
    /// The directions whose messages are lost, by sender and receiver.
    one_way_cuts: Vec<(u32, u32)>,
    /// The rates of `set_packets`.
    slow: u64,
    flip: u64,
    last_timestamp: u64,
}

impl Cluster {
    pub fn new(nodes: u32, limits: Limits, seed: u64) -> Self {
        Self::founded(nodes, nodes, limits, seed)
    }

    /// A cluster in which only the first `founders` nodes have a replica.
    pub fn founded(nodes: u32, founders: u32, limits: Limits, seed: u64) -> Self {
        let members = Members::founding(&(1..=founders).map(NodeId).collect::<Vec<_>>(), &[]);
        let node = |n| NodeState {
            replica: (n <= founders).then(|| members.clone()),
            last_replica: ReplicaId(if n <= founders { n } else { 0 }),
            installed: None,
            id: NodeId(n),
            log: FakeLog::default(),
            flushed: 0,
            hlc: Timestamp::MIN,
            ahead_ms: 0,
            to_apply: VecDeque::new(),
            applied: Vec::new(),
        };
        Self {
            machines: Machines::new(seed, fresh_disks(seed, nodes, |_, _| {})),
            limits,
            states: (1..=nodes).map(node).collect(),
            net: Messages::default(),
            seen: Seen::default(),
            has_clocks: false,
            one_way_cuts: Vec::new(),
            slow: 0,
            flip: 0,
            last_timestamp: 0,
        }
    }

    pub fn node(&mut self, n: u32) -> &mut NodeState {
        &mut self.states[index_of(n)]
    }

    pub fn machine(&mut self, n: u32) -> &mut Machine {
        self.look(n);
        self.machines.up(index_of(n))
    }

    /// Folds physical time into a node's clock, and notifies its machine.
    fn look(&mut self, n: u32) {
        if !self.has_clocks {
            return;
        }
        let now_ms = self.now() / 1_000_000;
        let node = self.node(n);
        node.hlc = node.hlc.max(Timestamp::from_ms(now_ms + node.ahead_ms));
        let hlc = node.hlc;
        if let Some(machine) = &mut self.machines.nodes[index_of(n)].up {
            machine.set_time(hlc, OFFSET_MAX_MS);
        }
    }

    /// Issues a timestamp of a node. Without clocks, all nodes share one counter.
    fn tick_timestamp(&mut self, n: u32) -> Timestamp {
        self.look(n);
        self.last_timestamp += 1;
        if !self.has_clocks {
            return Timestamp(self.last_timestamp);
        }
        let node = self.node(n);
        node.hlc = node.hlc.next();
        node.hlc
    }

    pub fn is_running(&self, n: u32) -> bool {
        self.machines.is_up(index_of(n))
    }

    pub fn start_all(&mut self) {
        for index in 0..self.states.len() {
            self.start(index);
        }
    }

    /// Crashes a node; `kept` records that were not durable survive.
    pub fn cut_power(&mut self, n: u32, kept: usize) {
        self.end(index_of(n), false, Crash::LoseAll);
        let node = self.node(n);
        node.to_apply.clear();
        node.log.crash(kept);
    }

    /// Takes a node's `Ready` and performs it, except for syncing and applying.
    pub fn pump(&mut self, n: u32) {
        let (now, timestamp) = (self.now(), self.tick_timestamp(n));
        let node = &mut self.states[index_of(n)];
        let Some(machine) = self.machines.nodes[index_of(n)].up.as_mut() else { return };
        let ready = machine.ready(now, timestamp, &node.log);
        let Ready { records, messages, committed, done, barriers, events } = ready;
        for record in &records {
            self.seen.lines.push(format!("n{n} logs {}", show_record(record)));
        }
        if !records.is_empty() {
            let end = node.log.push(records);
            machine.pushed(end);
        }
        for range in committed {
            self.seen.lines.push(format!("n{n} applies {}..={}", range.first, range.last));
            node.to_apply.extend(range.first.0..=range.last.0);
        }
        for event in &events {
            self.seen.lines.push(match event {
                Event::MembersChanged { members, .. } => {
                    format!("n{n} event {}", show_members(members))
                }
                event => format!("n{n} event {event:?}"),
            });
            if let Event::BecameLeader { term, .. } = event {
                let leader = *self.seen.leaders.entry(*term).or_insert(NodeId(n));
                assert_eq!(leader, NodeId(n), "two leaders in {term}");
            }
        }
        for done in done {
            let line = format!("n{n} done {} {:?} {}", done.token, done.outcome, done.index);
            self.seen.lines.push(line);
            self.seen.judge_done(done.token, done.index.0, done.outcome);
        }
        for answer in barriers {
            self.seen.lines.push(format!("n{n} barrier {} {:?}", answer.token, answer.outcome));
            let asked = self.seen.barriers.remove(&answer.token);
            if let phantom_raft::BarrierOutcome::Open { applied, .. } = answer.outcome {
                let asked = asked.expect("answered once");
                assert!(applied.0 >= asked, "stale barrier: {applied}, acknowledged {asked}");
            }
        }
        for (to, parcel) in messages {
            let lost = self.net.is_cut(n, to.0) || self.one_way_cuts.contains(&(n, to.0));
            let arrow = if lost { "-x" } else { "->" };
            self.seen.lines.push(format!("n{n} {arrow} {to} {}", show_parcel(&parcel)));
            if lost {
                continue;
            }
            let shown =
                if self.has_clocks && self.carries_timestamp(&parcel) { timestamp.0 } else { 0 };
            let mut bytes = shown.to_le_bytes().to_vec();
            encode_parcel(&parcel, &mut bytes);
            self.net.send(n, to.0, bytes);
        }
        let broken = self.machine(n).check();
        assert!(broken.is_empty(), "{broken:#?}");
        if self.has_clocks {
            self.judge_promises(n);
        }
    }

    /// Liveness and step-down messages may be sent without a timestamp.
    fn carries_timestamp(&self, parcel: &Parcel) -> bool {
        let needs_none = match parcel {
            Parcel::Group(m) => matches!(m.body, Body::Resignation { .. } | Body::Handover { .. }),
            _ => true,
        };
        !needs_none || self.last_timestamp.is_multiple_of(2)
    }

    /// Checks that a promise that one node holds is withdrawn only after the giver's clock has
    /// passed it.
    fn judge_promises(&mut self, n: u32) {
        let host = &self.machines.nodes[index_of(n)];
        let (id, incarnation) = (host.id, host.starts as u32);
        let machine = host.up.as_ref().expect("it runs");
        for other in self.states.iter().filter(|other| other.id != id) {
            let Some(peer) = &self.machines.nodes[index_of(other.id.0)].up else { continue };
            let held = machine.held(other.id);
            let is_withdrawn = held.epoch > 0 && peer.withdrawn(id) >= held.epoch;
            assert!(
                !is_withdrawn || other.hlc > held.until,
                "{} withdrew early from n{n}: {held:?} at {:?}",
                other.id,
                other.hlc
            );
            let before = self.seen.held.insert((n, other.id.0, incarnation), held);
            // A withdrawal may be announced and then lost in a crash; the promise had expired
            // anyway.
            let now_ms = self.states[index_of(n)].hlc.ms() + OFFSET_MAX_MS;
            let holds = |before: Promise| before.epoch < held.epoch && before.until.ms() > now_ms;
            assert!(
                !before.is_some_and(holds),
                "n{n} gave up what {} had promised: {before:?}",
                other.id
            );
        }
    }

    /// Delivers the message at `at` of a link; a node that is down loses it.
    pub fn deliver_at(&mut self, from: u32, to: u32, at: usize) {
        let Some(bytes) = self.net.take(from, to, at) else {
            return;
        };
        if self.is_running(to) {
            let (shown, bytes) = bytes.split_at(8);
            let shown = Timestamp(u64::from_le_bytes(shown.try_into().expect("a stamp")));
            let node = self.node(to);
            node.hlc = node.hlc.max(shown);
            let parcel = decode_parcel(&mut Reader::new(bytes)).expect("our own bytes");
            let now = self.now();
            let taken = self.machine(to).step(now, NodeId(from), parcel);
            taken.expect("nobody lies here");
            self.pump(to);
        }
    }

    pub fn sync(&mut self, n: u32) {
        let now = self.now();
        let node = self.node(n);
        node.log.sync();
        let lsn = Lsn(node.log.durable as u64);
        if let Some(machine) = &mut self.machines.nodes[index_of(n)].up {
            machine.durable(now, lsn);
            self.pump(n);
        }
    }

    /// Applies up to `count` entries that were handed out.
    pub fn apply(&mut self, n: u32, count: usize) {
        let now = self.now();
        let node = &mut self.states[index_of(n)];
        let Some(machine) = self.machines.nodes[index_of(n)].up.as_mut() else { return };
        let mut last = None;
        for _ in 0..count {
            let Some(index) = node.to_apply.pop_front() else { break };
            let read = node.log.read(GROUP, LogIndex(index), 1);
            let entry = read.into_iter().next().expect("a durable entry");
            assert_eq!(node.applied.len() as u64 + 1, index, "applied in order, once");
            self.seen.judge_applied(&entry);
            node.applied.push(entry);
            last = Some(LogIndex(index));
        }
        if let Some(last) = last {
            machine.applied(now, GROUP, last);
            self.pump(n);
        }
    }

    pub fn propose(&mut self, n: u32, token: u64, data: &[u8]) -> bool {
        let (now, data): (_, Arc<[u8]>) = (self.now(), Arc::from(data));
        let answer = self.machine(n).propose(now, GROUP, Arc::clone(&data), token);
        match answer {
            Ok(index) => {
                self.seen.proposals.insert(token, (index.0, data));
                self.seen.lines.push(format!("n{n} proposed at {index}"));
            }
            Err(refused) => self.seen.lines.push(format!("n{n} refused: {refused}")),
        }
        self.pump(n);
        answer.is_ok()
    }

    /// Tries a lease read, and returns whether the node had a lease.
    pub fn lease(&mut self, n: u32) -> bool {
        if !self.has_clocks {
            return false;
        }
        let (now, timestamp) = (self.now(), self.tick_timestamp(n));
        let opened = self.machine(n).lease(now, GROUP, timestamp);
        if let Some(BarrierOutcome::Open { applied, timestamp, term }) = opened {
            self.seen.lines.push(format!("n{n} reads by lease: {applied} {term}"));
            self.seen.judge_lease(applied, timestamp, term);
        }
        opened.is_some()
    }

    pub fn barrier(&mut self, n: u32, token: u64) {
        let now = self.now();
        match self.machine(n).barrier(now, GROUP, token) {
            Ok(()) => {
                self.seen.barriers.insert(token, self.seen.acknowledged);
            }
            Err(refused) => self.seen.lines.push(format!("n{n} refused: {refused}")),
        }
        self.pump(n);
    }

    pub fn tick(&mut self, n: u32) {
        if self.is_running(n) {
            let now = self.now();
            self.machine(n).tick(now);
            self.pump(n);
        }
    }

    /// Advances the time, and fires the timers of all nodes.
    pub fn tick_all(&mut self, time: Nanos) {
        self.advance(time);
        (1..=self.states.len() as u32).for_each(|n| self.tick(n));
    }

    /// Syncs, delivers and applies everything, except the syncs of `held` nodes, until the cluster
    /// stays idle for `commit_notice_ns`.
    pub fn settle(&mut self, held: &[u32]) {
        self.hang_disks(held, Nanos::MAX);
        self.run_until_idle(Self::is_idle);
        let notice_ns = self.limits.commit_notice_ns;
        if notice_ns > 0 {
            self.tick_all(notice_ns);
            self.run_until_idle(Self::is_idle);
        }
        self.hang_disks(held, 0);
    }

    fn hang_disks(&mut self, nodes: &[u32], until: Nanos) {
        for n in nodes {
            self.machines.nodes[index_of(*n)].hangs_until = until;
        }
    }

    fn is_sync_due(&self, index: usize) -> bool {
        let hangs = self.now() < self.machines.nodes[index].hangs_until;
        self.is_up(index) && !hangs && self.states[index].log.pending() > 0
    }

    fn is_idle(&self) -> bool {
        let has_work =
            |index: usize| self.is_sync_due(index) || !self.states[index].to_apply.is_empty();
        !(0..self.states.len()).any(has_work) && self.net.waiting().is_empty()
    }
}

impl Deref for Cluster {
    type Target = Machines<Machine>;

    fn deref(&self) -> &Self::Target {
        &self.machines
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.machines
    }
}

impl Simulation for Cluster {
    type Process = Machine;

    fn boot(&mut self, index: usize, _: Boot) -> Result<Machine, Error> {
        let (now, limits) = (self.now(), self.limits);
        let (n, starts) = (id_at(index), self.machines.nodes[index].starts);
        let random = SeededRandom::new(self.seed()).fork(u64::from(n) << 32 | starts);
        let node = self.node(n);
        let identity = Identity { node: node.id, incarnation: starts as u32 };
        let mut machine =
            Machine::new(identity, limits, &node.log.support, *b"noop", Box::new(random));
        let is_installing = node.log.is_installing;
        let applied = LogIndex(if is_installing { node.log.last_released() } else { node.flushed });
        node.applied.truncate(applied.0 as usize);
        if let Some(made_for) = &node.replica {
            let (me, hard) = (made_for.on(node.id).expect("it was listed"), node.log.state());
            let lists = node.applied.iter().filter_map(Members::of_entry);
            let lists = lists.chain(node.installed.clone()).chain([made_for.clone()]);
            let members = lists.max_by_key(|list| list.index).expect("one at least");
            let (gid, spares_full) = (GROUP, true);
            let restored = Restored {
                gid,
                me,
                members,
                hard,
                applied,
                skips_full_members: spares_full,
                is_installing,
            };
            machine.add_group(now, restored, &node.log);
        }
        node.to_apply.clear();
        Ok(machine)
    }

    fn try_run(&mut self, index: usize, items: u64) -> Result<(), Error> {
        if items > 0 && !self.is_paused(index) {
            if self.is_sync_due(index) {
                self.sync(id_at(index));
            }
            self.apply(id_at(index), items as usize);
        }
        Ok(())
    }

    /// Recovery ends at the first missing record, so every policy leaves a prefix of the log.
    fn crash(&mut self, index: usize, policy: Crash) {
        let pending = self.states[index].log.pending();
        let kept = match policy {
            Crash::LoseAll => 0,
            Crash::KeepAll => pending,
            _ => self.machines.random.below(pending as u64 + 1) as usize,
        };
        self.cut_power(id_at(index), kept);
    }

    /// Messages stay in flight: Raft must tolerate those of an earlier incarnation.
    fn disconnect(&mut self, _: usize, _: bool) {}

    fn deliver(&mut self) {
        for ((from, to), count) in self.net.waiting() {
            for _ in 0..count {
                if self.is_paused(index_of(to)) || sometimes(&mut self.machines.random, self.slow) {
                    break;
                }
                if sometimes(&mut self.machines.random, self.flip) {
                    // A damaged frame fails its checksum, and never reaches Raft.
                    self.net.take(from, to, 0);
                } else {
                    self.deliver_at(from, to, 0);
                }
            }
        }
    }

    fn set_packets(&mut self, slow: u64, flip: u64) {
        (self.slow, self.flip) = (slow, flip);
    }

    fn cut(&mut self, a: usize, b: usize) {
        self.net.cuts.push((id_at(a), id_at(b)));
    }

    fn lose(&mut self, from: usize, to: usize) {
        self.one_way_cuts.push((id_at(from), id_at(to)));
    }

    fn reset(&mut self, a: usize, b: usize) {
        for (from, to) in [(id_at(a), id_at(b)), (id_at(b), id_at(a))] {
            self.net.links.remove(&(from, to));
            if self.is_running(from) {
                self.machine(from).connected(NodeId(to));
                self.pump(from);
            }
        }
    }

    fn mend_links(&mut self) {
        self.net.cuts.clear();
        self.one_way_cuts.clear();
    }

    fn calm_links(&mut self) {
        self.mend_links();
        self.set_packets(0, 0);
    }
}

impl Seen {
    fn judge_done(&mut self, token: u64, index: u64, outcome: Outcome) {
        let (at, data) = self.proposals.remove(&token).expect("answered once");
        assert_eq!(at, index);
        match outcome {
            Outcome::Committed => {
                assert_eq!(self.committed[&index].data, data, "another entry was acknowledged");
                self.acknowledged = self.acknowledged.max(index);
            }
            Outcome::Superseded => self.superseded.push((index, data)),
            Outcome::Unknown => {}
        }
    }

    /// Checks that a lease read sees all acknowledged writes and overlaps no other term's lease
    /// reads.
    fn judge_lease(&mut self, applied: LogIndex, timestamp: Timestamp, term: Term) {
        let newest = self.acknowledged;
        assert!(applied.0 >= newest, "stale lease: {applied}, acknowledged {newest}");
        self.lease_reads += 1;
        let span = self.leases.entry(term).or_insert((timestamp, timestamp));
        *span = (span.0.min(timestamp), span.1.max(timestamp));
        for (other, (first, last)) in &self.leases {
            let has_uncorrelated_from = match other.cmp(&term) {
                std::cmp::Ordering::Less => *last < timestamp,
                std::cmp::Ordering::Greater => timestamp < *first,
                std::cmp::Ordering::Equal => true,
            };
            assert!(
                has_uncorrelated_from,
                "{timestamp:?} in {term}, {first:?} to {last:?} in {other}"
            );
        }
    }

    fn judge_applied(&mut self, entry: &Entry) {
        let known = self.committed.entry(entry.index.0).or_insert_with(|| entry.clone());
        assert_eq!(known, entry, "committed entries never change");
    }

    /// Superseded proposals were really lost. Proposals must differ in their data.
    pub fn judge_superseded(&self) {
        for (index, data) in &self.superseded {
            assert_ne!(&self.committed[index].data, data, "called lost, but committed");
        }
    }

    pub fn committed(&self) -> &Map<u64, Entry> {
        &self.committed
    }
}
