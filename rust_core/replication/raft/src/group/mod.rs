//! One group's replica on this node: its role, term, log and pending requests.
//!
//! The submodules are `election` (campaigns, votes, timers), `leader` (proposals, appends, commit),
//! `follower` (messages from the leader), `validation` (message validation), `barrier` (read-index
//! rounds), `lease` (lease reads), `free_space` (full disks), `handover` (leadership transfer),
//! `membership` (member lists and snapshots) and `check` (invariants). All their side effects go through `Context`.

mod barrier;
mod check;
mod election;
mod follower;
mod free_space;
mod handover;
mod leader;
mod lease;
mod membership;
mod status;
mod validation;

use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, Map, Nanos, NodeId, Random, ReplicaId, Set, Term, mutant};

use crate::entries::GroupLog;
use crate::out::{Batch, DurableAction, Out};
use crate::support::Support;
use crate::{
    Body, Contradiction, Done, ElectionCause, Entries, FreeSpace, HardState, Identity,
    LeadershipTransfer, Limits, LogRecord, Member, Message, Outcome, Parcel, Position, Refused,
    Restored, StepDownCause, Token,
};

use barrier::Barriers;
use leader::Leader;
use lease::Fortified;
use membership::MemberLists;

pub use status::{GroupStatus, MemberStatus, RoleName};

/// The node-wide state that a group reads, and the outbox that it writes to.
pub struct Context<'a> {
    pub now: Nanos,
    /// No replica of this node may campaign.
    pub is_sidelined: bool,
    pub identity: Identity,
    pub limits: &'a Limits,
    pub random: &'a mut dyn Random,
    pub noop: &'a Arc<[u8]>,
    /// The last context given to a round or a read-index request of this node.
    pub contexts: &'a mut u64,
    pub free_space: FreeSpace,
    pub support: &'a Support,
    /// How far clocks of other nodes may be ahead of this one's, in milliseconds.
    pub uncertainty_ms: u64,
    pub out: &'a mut Out,
}

impl Context<'_> {
    /// A context that this node has never used, even before a restart.
    fn fresh_context(&mut self) -> u64 {
        *self.contexts += 1;
        *self.contexts
    }
}

#[derive(Debug)]
enum Role {
    Follower,
    PreCandidate(Votes),
    Candidate(Votes),
    Leader(Box<Leader>),
}

/// The votes received in a campaign.
#[derive(Debug, Default)]
struct Votes {
    granted: Set<ReplicaId>,
    refused: Set<ReplicaId>,
}

/// A replica.
#[derive(Debug)]
pub struct Group {
    gid: GroupId,
    me: Member,
    lists: MemberLists,
    term: Term,
    vote: Option<ReplicaId>,
    /// The leader of this term, if this replica knows it.
    leader: Option<ReplicaId>,
    role: Role,
    log: GroupLog,
    commit: LogIndex,
    /// The commit index of the newest `State` record.
    commit_saved: LogIndex,
    /// The last index that was handed to the caller to apply.
    delivered: LogIndex,
    applied: LogIndex,
    /// All members hold entries up to here durably.
    all_have: LogIndex,
    /// This replica's promise to its leader.
    fortified: Option<Fortified>,
    /// The old leader's permit, if this replica is a transfer target.
    permit: LeadershipTransfer,
    /// When the last message from this term's leader arrived.
    heard_at: Option<Nanos>,
    /// When this replica voted in this term; not kept across restarts.
    voted_at: Option<Nanos>,
    /// When the election timer expires.
    deadline: Nanos,
    /// Why the timer was brought forward.
    early_election_cause: Option<ElectionCause>,
    /// The batch of this group's newest record. Answers wait until it is durable.
    newest_batch: Batch,
    /// The batch of the newest record that truncated entries.
    truncation_batch: Batch,
    /// This node's proposals, by index and term.
    proposals: Map<(LogIndex, Term), Token>,
    /// When the outcome of proposals from a lost leadership is reported as unknown.
    proposals_until: Nanos,
    barriers: Barriers,
    /// The last entry that the leader has released, if this replica lacks it.
    missing_entry: Option<Position>,
    /// Whether a committed entry rejects this replica's state. Not stored: after a restart, the leader sends
    /// that entry again.
    is_rejected: bool,
    is_installing: bool,
    skips_full_members: bool,
}

impl Group {
    pub fn restore(restored: Restored, entries: &dyn Entries, cx: &mut Context<'_>) -> Self {
        let Restored {
            gid,
            me,
            members,
            hard,
            applied,
            skips_full_members: spares_full,
            is_installing,
        } = restored;
        assert_eq!(members.check(), Ok(()), "{gid}: invalid members {members:?}");
        assert_eq!(me.node, cx.identity.node, "{gid}: the replica belongs to another node");
        let log = GroupLog::restore(gid, entries);
        assert!(applied <= log.last(), "{gid}: applied {applied}, log ends at {}", log.last());
        assert!(hard.term >= log.last_position().term, "{gid}: the log is ahead of the term");
        // A commit index is logged before the entries that came with it, so it may exceed the log.
        // An applied entry was committed, whatever the last state record says.
        let commit = hard.commit.max(applied).min(log.last());
        let mut group = Self {
            gid,
            me,
            lists: MemberLists::restore(gid, members, applied, entries),
            term: hard.term,
            vote: (hard.vote != ReplicaId(0)).then_some(hard.vote),
            leader: None,
            role: Role::Follower,
            log,
            commit,
            commit_saved: commit,
            delivered: applied,
            applied,
            all_have: LogIndex(0),
            fortified: None,
            permit: LeadershipTransfer::default(),
            heard_at: None,
            voted_at: None,
            deadline: 0,
            early_election_cause: None,
            newest_batch: Batch(0),
            truncation_batch: Batch(0),
            proposals: Map::new(),
            proposals_until: 0,
            barriers: Barriers::default(),
            missing_entry: None,
            is_rejected: false,
            is_installing,
            skips_full_members: spares_full,
        };

        // A promise made before the restart still binds this replica.
        group.fortified = group.restored_promise(hard.lead, hard.lead_epoch);
        if group.is_alone() {
            group.deadline = cx.now; // A sole voter campaigns at once.
        } else {
            group.reset_deadline(cx);
        }
        group
    }

    /// Whether this replica is the only voter.
    pub fn is_alone(&self) -> bool {
        self.members().voters == [self.me]
    }

    pub fn replica(&self) -> ReplicaId {
        self.me.replica
    }

    pub fn term(&self) -> Term {
        self.term
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    pub fn leader_node(&self) -> NodeId {
        self.leader.map_or(NodeId::NONE, |leader| Member::of(leader).node)
    }

    fn not_leader(&self) -> Refused {
        Refused::NotLeader { leader: self.leader_node() }
    }

    fn others(&self) -> impl Iterator<Item = Member> + use<'_> {
        self.members().all().filter(|member| *member != self.me)
    }

    fn other_voters(&self) -> impl Iterator<Item = Member> + use<'_> {
        self.members().voters.iter().copied().filter(|member| *member != self.me)
    }

    /// Whether a message from `node` is from a replica on that node, and addressed to this replica.
    /// The sender need not be in the local member list, which may be outdated.
    fn is_addressed(&self, node: NodeId, from: ReplicaId, to: ReplicaId) -> bool {
        let sender = Member::of(from);
        if mutant!("unlisted_replica_ignored") && self.members().on(node) != Some(sender) {
            return false;
        }
        sender.node == node && node != self.me.node && to == self.me.replica
    }

    /// Handles a message. A message for another replica id is dropped. An invalid message is
    /// refused and changes no state.
    pub fn step(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_>,
    ) -> Result<(), Contradiction> {
        if !self.is_addressed(from, message.from, message.to) {
            phantom_base::mark!("message_of_another_replica_dropped");
            return Ok(());
        }
        let Message { from, term, body, .. } = message;
        self.validate(from, term, &body)?;
        self.step_validated(from, term, body, cx);
        Ok(())
    }

    fn step_validated(&mut self, from: ReplicaId, term: Term, body: Body, cx: &mut Context<'_>) {
        if mutant!("learner_ignores_candidates")
            && matches!(body, Body::PreVote { .. } | Body::Vote { .. })
            && !self.members().has_vote(self.me.replica)
        {
            return;
        }
        match body {
            Body::PreVote { last } => return self.on_pre_vote(from, term, last, cx),
            Body::PreVoteAnswer { granted, transfer } => {
                self.release_promise_to(from, transfer);
                if granted {
                    return self.on_pre_vote_granted(from, term, cx);
                }
            }
            Body::Vote { permit, .. } => {
                self.on_permit(permit, cx);
                if self.ignores(from, term, cx) {
                    // Do not adopt a rival's term: that would disrupt a working leader.
                    phantom_base::mark!("candidate_ignored_while_leader_is_heard");
                    return;
                }
            }
            Body::Resignation { served } | Body::Handover { served, .. } => {
                self.release_promise_to(from, LeadershipTransfer { term, served });
            }
            _ => {}
        }
        if term > self.term {
            self.become_follower(term, None, StepDownCause::NewerTerm, cx);
        }
        if term < self.term {
            return self.on_stale(from, &body, cx);
        }
        self.step_in_term(from, body, cx);
    }

    fn step_in_term(&mut self, from: ReplicaId, body: Body, cx: &mut Context<'_>) {
        match body {
            Body::PreVote { .. } | Body::PreVoteAnswer { granted: true, .. } => {
                unreachable!("pre-votes are handled before terms are compared")
            }
            Body::PreVoteAnswer { granted: false, .. } => self.on_pre_vote_refused(from, cx),
            Body::Vote { last, .. } => self.on_vote(from, last, cx),
            Body::VoteAnswer { granted } => self.on_vote_answer(from, granted, cx),
            Body::Append { prev, commit, entries } => {
                self.follow(from, cx);
                self.on_append(from, prev, commit, &entries, cx);
            }
            Body::Commit { index } => {
                self.follow(from, cx);
                self.learn_commit(index);
            }
            Body::Resignation { .. } => self.on_resignation(from, cx),
            Body::Handover { transfer_target, served } => {
                self.on_handover(from, transfer_target, served, cx);
            }
            Body::TooFarBehind { released } => {
                self.follow(from, cx);
                self.on_too_far_behind(from, released, cx);
            }
            Body::Round { context } => {
                self.follow(from, cx);
                self.send(from, self.term, Body::RoundAnswer { context }, cx);
            }
            Body::Accepted { matched, epoch } => self.on_accepted(from, matched, epoch, cx),
            Body::Rejected { prev, hint } => self.on_rejected(from, prev, hint, cx),
            Body::RoundAnswer { context } => self.on_round_answer(from, context, cx),
            Body::Ask { request } => self.on_ask(from, request, cx),
            Body::Answer { request, index, timestamp } => {
                self.on_answer(request, index, timestamp, cx);
            }
        }
    }

    /// Sends the current term to a stale leader or candidate, and drops other stale messages.
    fn on_stale(&mut self, from: ReplicaId, body: &Body, cx: &mut Context<'_>) {
        match body {
            Body::Vote { .. } => self.answer(from, Body::VoteAnswer { granted: false }, cx),
            Body::Append { prev, .. } => {
                phantom_base::mark!("stale_leader_told");
                let hint = self.log.last_position();
                self.answer(from, Body::Rejected { prev: prev.index, hint }, cx);
            }
            Body::Commit { .. } | Body::Round { .. } | Body::TooFarBehind { .. } => {
                let hint = self.log.last_position();
                self.answer(from, Body::Rejected { prev: LogIndex(0), hint }, cx);
            }
            _ => phantom_base::mark!("stale_message_dropped"),
        }
    }

    /// Sends at once. Only for messages that do not depend on this node's disk.
    fn send(&self, to: ReplicaId, term: Term, body: Body, cx: &mut Context<'_>) {
        let member = Member::of(to);
        assert_ne!(member, self.me, "a node cannot message itself");
        let message = Message { gid: self.gid, from: self.me.replica, to, term, body };
        cx.out.messages.push((member.node, Parcel::Group(message)));
    }

    /// Sends once every record of this group is durable, as votes and acknowledgements require.
    fn answer(&self, to: ReplicaId, body: Body, cx: &mut Context<'_>) {
        let member = Member::of(to);
        let (gid, from, term) = (self.gid, self.me.replica, self.term);
        let parcel = Parcel::Group(Message { gid, from, to, term, body });
        let is_vote =
            matches!(&parcel, Parcel::Group(m) if matches!(m.body, Body::VoteAnswer { .. }));
        if self.newest_batch <= cx.out.durable || (is_vote && mutant!("vote_before_sync")) {
            cx.out.messages.push((member.node, parcel));
        } else {
            cx.out.hold(self.newest_batch, DurableAction::Send { to: member.node, parcel });
        }
    }

    fn broadcast(&self, term: Term, body: &Body, cx: &mut Context<'_>) {
        for member in self.others() {
            self.send(member.replica, term, body.clone(), cx);
        }
    }

    fn send_to_voters(&self, term: Term, body: &Body, cx: &mut Context<'_>) {
        for member in self.other_voters() {
            self.send(member.replica, term, body.clone(), cx);
        }
    }

    /// Logs term, vote and commit index. `commit` is lower than `self.commit` if entries between
    /// the two are about to be truncated: a restart must not treat those as committed.
    fn save(&mut self, commit: LogIndex, cx: &mut Context<'_>) {
        let none = ReplicaId(0);
        let state = HardState {
            term: self.term,
            vote: self.vote.unwrap_or(none),
            commit,
            lead: self.fortified.map(|promise| promise.leader).or(self.leader).unwrap_or(none),
            lead_epoch: self.fortified.map_or(0, |promise| promise.epoch),
        };
        self.commit_saved = commit;
        cx.out.record(LogRecord::State { gid: self.gid, state });
        self.newest_batch = cx.out.batch;
    }

    /// Records that the log is durable up to `upto`. Records older than the last truncation are
    /// ignored: their entries may have been truncated and appended again, and a crash may keep only
    /// the truncation.
    pub fn synced(&mut self, upto: Position, cx: &mut Context<'_>) {
        if cx.out.durable < self.truncation_batch {
            phantom_base::mark!("durable_before_the_newest_cut");
            return;
        }
        self.log.synced(upto);
        if self.is_leader() {
            self.advance_commit(cx);
        }
    }

    /// The range that may be applied now and was not handed out before: committed and durable.
    pub fn take_committed(&mut self) -> Option<(LogIndex, LogIndex)> {
        let upto = self.commit.min(self.log.durable());
        if upto <= self.delivered || self.is_installing {
            return None;
        }
        let first = self.delivered.next();
        self.delivered = upto;
        Some((first, upto))
    }

    /// The caller has applied up to `index`: answers proposals and opens barriers.
    pub fn applied(&mut self, index: LogIndex, cx: &mut Context<'_>) {
        assert!(
            index >= self.applied && index <= self.delivered,
            "{}: applied {index} after {}, handed out {}",
            self.gid,
            self.applied,
            self.delivered
        );
        self.applied = index;
        while let Some(slot) = self.proposals.first_entry() {
            let (at, term) = *slot.key();
            if at > index {
                break;
            }
            let committed = self.log.term_at(at) == Some(term);
            let outcome = if committed { Outcome::Committed } else { Outcome::Superseded };
            let token = slot.remove();
            cx.out.done.push(Done { token, gid: self.gid, index: at, outcome });
        }
        self.on_lists_applied(cx);
        self.open_barriers(cx);
    }

    /// The caller has released entries up to `upto` in the log.
    pub fn released(&mut self, upto: LogIndex) {
        assert!(upto <= self.applied, "{}: only applied entries are released", self.gid);
        self.log.release(upto);
    }

    /// The index up to which all members are known to hold entries durably.
    pub fn all_have(&self) -> LogIndex {
        self.under_this_list(self.all_have.min(self.commit))
    }

    /// Steps down, and ends all pending proposals and barriers.
    pub fn stop(&mut self, cx: &mut Context<'_>) {
        if self.is_leader() {
            let _ = self.step_down(StepDownCause::Asked, cx);
        }
        self.give_up_proposals(cx);
        self.stop_barriers(cx);
    }

    fn give_up_proposals(&mut self, cx: &mut Context<'_>) {
        for ((index, _), token) in std::mem::take(&mut self.proposals) {
            let outcome = Outcome::Unknown;
            cx.out.done.push(Done { token, gid: self.gid, index, outcome });
        }
    }

    /// Runs the timers, and returns whether an election is due.
    pub fn tick(&mut self, cx: &mut Context<'_>) -> bool {
        if self.is_leader() {
            self.tick_leader(cx);
            return false;
        }
        if cx.now >= self.proposals_until && !self.proposals.is_empty() {
            phantom_base::mark!("proposal_fate_unknown");
            self.give_up_proposals(cx);
        }
        self.repeat_requests(cx);
        self.election_due(cx)
    }

    /// The latest time at which `tick` must be called.
    pub fn next_tick(&self, cx: &Context<'_>) -> Nanos {
        let beat = cx.now + cx.limits.heartbeat_ns;
        if self.is_leader() {
            beat
        } else if !self.proposals.is_empty() || self.barriers.has_requests() {
            beat.min(self.deadline)
        } else {
            self.deadline
        }
    }
}
