//! Connects spanning jobs and commits across groups to peers, sessions and the control plane.

use phantom_base::{GroupId, Nanos, NodeId, Timestamp};
use phantom_distsql::{Caller, Request, job_of_message};
use phantom_gateway::{Leaders as _, Owner};
use phantom_groups::entry::TxnId;
use phantom_groups::frame::Section;
use phantom_leader::Input;
use phantom_leader::wire::envelope;
use phantom_leader::work::{Resolution, ShardWork, Work};

use crate::core::NodeCore;
use crate::front::{FrontState, Inbound};

/// A gateway that has sent nothing for this long loses its open transactions once a request waits.
const GATEWAY_SILENCE_NS: Nanos = 5_000_000_000;

impl NodeCore {
    /// The timestamp for the envelope of a request or reply; `None` in a cluster without shards.
    pub(in crate::core) fn envelope_timestamp(&self) -> Option<Timestamp> {
        let replication = &self.replication;
        // A clock that has not settled may be too far ahead for a peer to accept.
        let timestamp = if replication.is_settled() { replication.hlc() } else { Timestamp::MIN };
        replication.has_shards().then_some(timestamp)
    }

    /// Resumes the jobs and commits that waited for workers, replicas or a deadline.
    pub(in crate::core) fn poll_shard_work(&mut self, now: Nanos) {
        self.front().poll_jobs(now);
        while let Some((waiters, at)) = self.references.next_ready(&self.replication, now) {
            for (group, request) in waiters {
                let input = Input::References(request, at.clone());
                self.leaders.step(&mut self.replication, group, input);
                self.perform_effects(now);
            }
        }
        self.references.send(&mut self.front.gateway, &mut self.replication, now);
    }

    /// Sends announcements and the jobs' messages, and reports long waits for locks.
    pub(in crate::core) fn report_shard_work(&mut self, now: Nanos) {
        self.announce(now);
        self.front.queue_job_messages(now);
        self.empty_outbox(now);
        if self.leaders.take_long_wait() {
            self.on_long_wait();
        }
    }

    /// Has the control plane look for a deadlock, and frees the locks of gateways that hang. The kernel of a
    /// frozen process keeps its links open; closing them ends its transactions on both sides.
    fn on_long_wait(&mut self) {
        let replication = &self.replication;
        if replication.has_shards() {
            self.pending.events.push(crate::control::CoreEvent::LongLockWait.encode());
        }
        self.pending.silent.extend(replication.nodes().filter(|peer| {
            replication.is_connected(*peer)
                && !replication.hears(*peer, GATEWAY_SILENCE_NS)
                && self.leaders.has_transaction_of(*peer)
        }));
    }

    /// Takes a peer's clock round, or its answer to one of this node.
    pub(super) fn on_clock_round(&mut self, peer: NodeId, section: Section, round: u64) {
        if section == Section::Replies {
            self.send_to_front(self.clock.monotonic_ns(), round, Inbound::ClockAnswer(peer, round));
        } else if self.replication.is_settled() {
            let timestamp = Some(self.replication.clock_now());
            self.parts.push(peer, Section::Replies, timestamp, envelope::encode_round(round));
        }
    }

    /// Takes a peer's request to run a fragment, or its reply to one of this node.
    pub(super) fn on_fragment_message(&mut self, peer: NodeId, section: Section, message: &[u8]) {
        let now = self.clock.monotonic_ns();
        let is_read = if section == Section::Requests {
            let FrontState { spans, gateway, .. } = &mut self.front;
            let context = phantom_gateway::Context { leaders: &self.replication, now };
            spans.on_fragment_request((peer, message), &self.catalog, gateway, context).is_ok()
        } else {
            match job_of_message(message).filter(|job| self.front.id.owner_of(*job) > 0) {
                Some(job) => {
                    self.send_to_front(now, job, Inbound::FragmentReply(peer, message.to_vec()));
                    true
                }
                None => self.front.spans.on_fragment_reply(message).is_ok(),
            }
        };
        if !is_read {
            phantom_base::mark!("a_message_of_a_fragment_did_not_decode");
            self.disconnected(peer);
        }
    }

    /// Has a group's leader resolve its prepared parts without delay, if the local replica has some.
    pub(in crate::core) fn hurry_prepared_parts(&mut self, group: GroupId) {
        if self.leaders.horizon().has_prepared(group) {
            let now = self.clock.monotonic_ns();
            self.front().send(now, phantom_gateway::Input::Hurry(group));
        }
    }

    /// Sends a change of the catalog to its learners without delay: their sessions bind to it.
    pub(in crate::core) fn hurry_catalog(&mut self) {
        let version = self.catalog.version();
        if std::mem::replace(&mut self.hurried_catalog, version) != version {
            self.replication.hurry(GroupId::ROWS);
        }
    }

    /// Carries out the coordinator's commands for each of some commits.
    pub fn command_commits(&mut self, numbers: &[u64], commands: &[u8]) {
        let (now, id) = (self.clock.monotonic_ns(), self.front.id);
        for numbers in numbers.chunk_by(|a, b| id.owner_of(*a) == id.owner_of(*b)) {
            self.send_to_front(
                now,
                numbers[0],
                Inbound::Commit(numbers.to_vec(), commands.to_vec()),
            );
        }
    }

    /// Commits the held parts of a transaction; the result arrives in `Effects::rows`.
    pub fn commit_held(&mut self, token: u64, txn: TxnId, participants: &[GroupId]) {
        let now = self.clock.monotonic_ns();
        self.front.commits.commit_held(Owner::Control(token), txn, participants, now);
    }

    /// Discards a transaction's part in one group, unless it has voted; the result arrives in `Effects::rows`.
    pub fn discard_held(&mut self, token: u64, txn: TxnId, group: GroupId) {
        let work = ShardWork::Resolve(txn, Resolution::DiscardHeld);
        self.submit_work(token, group, Work::Shard(work));
    }

    /// Collects the lock waits of all groups that have a leader; the result arrives in
    /// `Effects::rows`.
    pub fn lock_waits(&mut self, token: u64) {
        let groups = self.replication.led_groups().into_iter();
        let requests = groups.map(|group| (group, Work::Shard(ShardWork::Waits))).collect();
        let job = Request::Each(Caller::default(), requests);
        self.front.spans.submit(Owner::Control(token), job, &self.front.gateway);
    }

    /// Fails a request with `40P01` if it still waits; the result arrives in `Effects::rows`.
    pub fn break_deadlock(&mut self, token: u64, group: GroupId, txn: TxnId, request: u64) {
        self.submit_work(token, group, Work::Shard(ShardWork::BreakDeadlock(txn, request)));
    }
}
