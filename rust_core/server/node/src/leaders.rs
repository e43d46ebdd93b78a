//! The `GroupLeader` of each group that this node leads.
//!
//! A `GroupLeader` is created with leadership or for a follower read, and removed once it is idle. A
//! turn looks only at those that have requests or a deadline, so idle shards cost nothing.

use std::collections::VecDeque;

use phantom_base::cbor;
use phantom_base::sync::Arc;
use phantom_base::{GroupId, Nanos, NodeId, Set};
use phantom_groups::entry::NewEntry;
use phantom_groups::write_queue::WriteQueue;
use phantom_groups::{Refused, Replication};
use phantom_leader::work::{Fragment, Origin};
use phantom_leader::{
    Context, Effect, GroupLeader, Input, Load, Replica, Shared, Task, TaskOutput, Turn,
};
use phantom_mvcc::{Horizon, RequestId};
use phantom_raft::GroupMap;
use phantom_runtime::Mailbox;

/// A worker's result, with its group and request.
pub type WorkerResult = (GroupId, RequestId, TaskOutput);

/// All leaders of a node.
pub struct Leaders {
    groups: GroupMap<GroupLeader>,
    /// The groups that have requests.
    busy: Set<GroupId>,
    /// The next deadline of each group that has one.
    deadlines: Set<(Nanos, GroupId)>,
    shared: Shared,
    effects: VecDeque<Effect>,
    /// The workers' results.
    pub worked: Mailbox<WorkerResult>,
}

impl Leaders {
    pub fn new(shared: Shared, worked: Mailbox<WorkerResult>) -> Self {
        let (groups, busy, deadlines, effects) = Default::default();
        Self { groups, busy, deadlines, shared, effects, worked }
    }

    fn busy(&self) -> impl Iterator<Item = (GroupId, &GroupLeader)> {
        self.busy.iter().filter_map(|group| Some((*group, self.groups.get(group)?)))
    }

    pub fn query_counts(&self) -> phantom_leader::QueryCounts {
        self.shared.queries
    }

    /// How many requests have not ended, and how many statements were begun again.
    pub fn counts(&self) -> (usize, u64) {
        (self.busy().map(|(_, leader)| leader.count()).sum(), self.shared.restarts)
    }

    /// The leader state of a group, if there is any, and the state that all leaders share.
    pub fn get(&self, group: GroupId) -> Option<(&GroupLeader, &Shared)> {
        Some((self.groups.get(&group)?, &self.shared))
    }

    /// `Load::of` and the new samples of each group that is led here, as CBOR. From now on, spanning queries count for
    /// these groups too.
    pub fn loads(&self) -> Vec<u8> {
        self.shared.key_counts.set(self.groups.all().values());
        let mut samples = self.shared.samples.take();
        let loads = self.groups.all().iter().filter_map(|(group, leader)| {
            Some((
                Load::of(leader)?,
                samples.remove(group).unwrap_or_default(),
                leader.load.senders(),
                Load::has_advisory_locks(leader),
            ))
        });
        cbor::encode(loads.collect::<Vec<_>>())
    }

    /// Wraps a leader's task for a worker. Each call runs a turn, and returns whether another must follow.
    pub fn turns_of(
        &self,
        group: GroupId,
        request: RequestId,
        task: Task,
    ) -> impl FnMut() -> bool + use<> {
        let keys = self.groups.get(&group).map_or_default(|leader| leader.load.keys.clone());
        let (worked, mut task) = (self.worked.clone(), Some(task));
        move || {
            let before = phantom_lsm::keys_read_by_thread();
            let turn = task.take().expect("the job has not ended").turn();
            keys.add_since(before);
            match turn {
                Turn::Again(rest) => task = Some(rest),
                Turn::Done(done) => worked.post((group, request, done)),
            }
            task.is_some()
        }
    }

    /// How often the state of a leader has been looked up or iterated over.
    pub fn group_visits(&self) -> u64 {
        self.groups.visits()
    }

    /// Up to where versions may be collected.
    pub fn horizon(&self) -> &Arc<Horizon> {
        &self.shared.horizon
    }

    /// Whether a request has waited long for locks since this was last asked.
    pub fn take_long_wait(&mut self) -> bool {
        std::mem::take(&mut self.shared.has_long_wait)
    }

    /// Whether a gateway has an open transaction in a group that is led here.
    pub fn has_transaction_of(&self, gateway: NodeId) -> bool {
        self.groups.all().values().any(|leader| leader.has_transaction_of(gateway))
    }

    /// How many deadlocks across groups were broken here.
    pub fn deadlocks(&self) -> u64 {
        self.shared.deadlocks
    }

    pub fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Gives an input to the leader of a group.
    pub fn step(&mut self, replica: &mut dyn Replica, group: GroupId, input: Input) {
        let reads_replica = |fragment: &Fragment| fragment.staleness.is_some();
        let needs_leader = matches!(&input, Input::Led(_))
            || matches!(&input, Input::Run(_, fragment) if reads_replica(fragment));
        if needs_leader && !self.groups.contains_key(&group) {
            self.groups.insert(group, GroupLeader::new(group));
        }
        let shared = &mut self.shared;
        let mut context = Context { shared, replica, effects: &mut self.effects };
        let Some(leader) = self.groups.get_mut(&group) else {
            // Any other input belongs to a request that has already ended.
            if let Input::Run(origin, _) = input {
                context.not_leader(group, origin);
            }
            return;
        };
        let (was_busy, before) = (leader.count() > 0, leader.next_deadline());
        let keys = phantom_lsm::keys_read_by_thread();
        leader.step(input, &mut context);
        leader.load.keys.add_since(keys);
        let after = leader.next_deadline().filter(|_| !leader.is_idle());
        if after != before {
            if let Some(at) = before {
                self.deadlines.remove(&(at, group));
            }
            self.deadlines.extend(after.map(|at| (at, group)));
        }
        match (was_busy, leader.count() > 0) {
            (false, true) => _ = self.busy.insert(group),
            (true, false) => _ = self.busy.remove(&group),
            _ => {}
        }
        if leader.is_idle() {
            self.groups.remove(&group);
        }
    }

    /// Proposes a group's pending resolutions, and then `next` if they are accepted.
    pub fn propose(
        &mut self,
        replication: &mut Replication,
        group: GroupId,
        next: Option<(RequestId, NewEntry)>,
    ) -> Result<(), Refused> {
        let mut propose = |token, entry| replication.propose(group, entry, token).map(drop);
        match self.groups.get_mut(&group) {
            Some(leader) => leader.propose_in_order(next, propose),
            None => next.map_or(Ok(()), |(token, entry)| propose(token, entry)),
        }
    }

    /// Finds the group of a remote gateway's request, which its later messages do not name.
    pub fn group_of(&self, origin: Origin) -> Option<GroupId> {
        self.busy().find(|(_, leader)| leader.has(origin)).map(|(group, _)| group)
    }

    /// Sends the reads of session threads to the leaders, until their next barriers.
    pub fn close_read_gates(&self) {
        self.groups.all().values().for_each(GroupLeader::close_read_gate);
    }

    /// The link to a gateway is gone.
    pub fn gateway_gone(&mut self, replica: &mut dyn Replica, gateway: NodeId) {
        self.effects.retain(|effect| match effect {
            Effect::Reply(origin, _) | Effect::ReplyLazily(origin, _) => origin.gateway != gateway,
            _ => true,
        });
        for group in self.groups.all().keys().copied().collect::<Vec<_>>() {
            self.step(replica, group, Input::GatewayGone(gateway));
        }
    }

    /// The earliest deadline of any leader.
    pub fn next_deadline(&self) -> Option<Nanos> {
        let first = self.deadlines.first().map(|(at, _)| *at);
        first.into_iter().chain(self.shared.writes.next_deadline()).min()
    }

    /// The writes that wait for compactions.
    pub fn writes(&self) -> &WriteQueue {
        &self.shared.writes
    }

    /// Resumes the throttled writes that may proceed, and ends the lock waits that have timed out.
    pub fn look_at_time(&mut self, replica: &mut dyn Replica, now: Nanos) {
        for (group, request) in self.shared.writes.poll(now, |group| replica.write_pressure(group))
        {
            self.step(replica, group, Input::WriteAdmitted(request));
        }
        let due = self.deadlines.iter().take_while(|(at, _)| *at <= now);
        for group in due.map(|(_, group)| *group).collect::<Vec<_>>() {
            self.step(replica, group, Input::Time(now));
        }
    }

    /// Resumes the writes that waited for a timestamp, once the clock issues some. They may need a
    /// worker to read their rows.
    pub fn resume_timestamp_waits(&mut self, replica: &mut dyn Replica) {
        if self.shared.awaits_timestamps && replica.next_timestamp().is_some() {
            self.shared.awaits_timestamps = false;
            for group in self.groups.all().keys().copied().collect::<Vec<_>>() {
                self.step(replica, group, Input::TimestampsAvailable);
            }
        }
    }
}
