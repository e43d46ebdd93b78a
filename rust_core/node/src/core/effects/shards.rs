//! Connects spanning jobs and commits across groups to peers, sessions and the control plane.

use phantom_base::{Error, GroupId, Nanos, NodeId, Timestamp, sqlstate};
use phantom_replication::entry::TxnId;
use phantom_replication::features::DECISIONS;
use phantom_replication::frame::Section;
use phantom_txn::cbor::WRITES;
use phantom_txn::gateway::wire::envelope;
use phantom_txn::gateway::{self, Leaders as _, Owner};
use phantom_txn::leader::Input;
use phantom_txn::leader::work::{ShardWork, Work};
use phantom_txn::span::{Caller, Request};

use crate::core::NodeCore;

/// A gateway that has sent nothing for this long loses its open transactions once a request waits.
const GATEWAY_SILENCE_NS: Nanos = 5_000_000_000;

impl NodeCore {
    /// The stamp for the envelope of a request or reply; `None` in a cluster without shards.
    pub(super) fn envelope_stamp(&self) -> Option<Timestamp> {
        let replication = &self.replication;
        // A clock that has not settled may be too far ahead for a peer to accept.
        let stamp = if replication.is_settled() { replication.hlc() } else { Timestamp::MIN };
        replication.has_shards().then_some(stamp)
    }

    /// Resumes the jobs and commits that waited for workers, replicas or a deadline.
    pub(in crate::core) fn poll_shard_work(&mut self, now: Nanos) {
        self.spans.poll(&mut self.replication, now);
        while let Some((waiters, at)) = self.references.next_ready(&self.replication, now) {
            for (group, request) in waiters {
                let input = Input::References(request, at.clone());
                self.leaders.step(&mut self.replication, group, input);
                self.perform_effects(now);
            }
        }
        self.references.send(&mut self.gateway, &mut self.replication, now);
        let context = gateway::Context { leaders: &self.replication, now };
        self.commits.poll(&mut self.gateway, context);
        self.remote_reads.poll(&mut self.gateway, context);
    }

    /// Sends a clock round that is due, and passes events on to the control plane.
    pub(in crate::core) fn report_shard_work(&mut self, now: Nanos) {
        self.announce(now);
        if let Some(round) = self.spans.round_to_send(now) {
            for peer in self.linked_peers() {
                self.parts.push(peer, Section::Requests, None, &envelope::encode_round(round));
            }
        }
        for (peer, section, message) in self.spans.take_fragment_messages() {
            if self.replication.is_connected(peer) {
                self.parts.push(peer, section, self.envelope_stamp(), &message);
            }
        }
        self.pending.events.extend(self.commits.take_events());
        if self.leaders.take_long_wait() {
            self.on_long_wait();
        }
    }

    /// Has the control plane look for a deadlock, and frees the locks of gateways that hang. The kernel of a
    /// frozen process keeps its links open; closing them ends its transactions on both sides.
    fn on_long_wait(&mut self) {
        let replication = &self.replication;
        if replication.has_shards() {
            self.pending.events.push(minicbor::to_vec(["long_lock_wait"]).expect(WRITES));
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
            self.spans.clock_answered(peer, round);
        } else if self.replication.is_settled() {
            let stamp = Some(self.replication.clock_now());
            self.parts.push(peer, Section::Replies, stamp, &envelope::encode_round(round));
        }
    }

    /// Takes a peer's request to run a fragment, or its reply to one of this node.
    pub(super) fn on_fragment_message(&mut self, peer: NodeId, section: Section, message: &[u8]) {
        let context =
            gateway::Context { leaders: &self.replication, now: self.clock.monotonic_ns() };
        let read = if section == Section::Requests {
            self.spans.on_fragment_request(
                (peer, message),
                &self.catalog,
                &mut self.gateway,
                context,
            )
        } else {
            self.spans.on_fragment_reply(message)
        };
        if read.is_err() {
            phantom_base::mark!("a_message_of_a_fragment_did_not_decode");
            self.disconnected(peer);
        }
    }

    /// Has a group's leader resolve its prepared parts without delay, if the local replica has some.
    pub(in crate::core) fn hurry_prepared_parts(&mut self, group: GroupId) {
        let has_decisions = self.replication.common_features() & DECISIONS != 0;
        if has_decisions && self.leaders.horizon().has_prepared(group) {
            let context =
                gateway::Context { leaders: &self.replication, now: self.clock.monotonic_ns() };
            self.gateway.step(gateway::Input::Hurry(group), context);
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
    ///
    /// # Errors
    /// `22023` for commands that do not decode.
    pub fn command_commits(&mut self, numbers: &[u64], commands: &[u8]) -> Result<(), Error> {
        let now = self.clock.monotonic_ns();
        let context = gateway::Context { leaders: &self.replication, now };
        self.commits.command(numbers, commands, &mut self.gateway, context).map_err(|error| {
            Error::new(sqlstate::INVALID_PARAMETER_VALUE, format!("commands of a commit: {error}"))
        })
    }

    /// Collects the lock waits of all groups that have a leader; the result arrives in
    /// `Effects::rows`.
    pub fn lock_waits(&mut self, token: u64) {
        let groups = self.replication.led_groups().into_iter();
        let requests = groups.map(|group| (group, Work::Shard(ShardWork::Waits))).collect();
        let job = Request::Each(Caller::default(), requests);
        self.spans.submit(Owner::Control(token), job, &self.gateway);
    }

    /// Fails a request with `40P01` if it still waits; the result arrives in `Effects::rows`.
    pub fn break_deadlock(&mut self, token: u64, group: GroupId, txn: TxnId, request: u64) {
        self.submit_work(token, group, Work::Shard(ShardWork::BreakDeadlock(txn, request)));
    }
}
