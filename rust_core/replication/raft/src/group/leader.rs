//! Leading: proposals, appends to followers, commit by counting (Raft thesis 3.5, 3.6).

use std::collections::VecDeque;
use std::sync::Arc;

use phantom_base::{LogIndex, Nanos, NodeId, ReplicaId, Timestamp, mark, mutant};

use super::{Context, Group, Role};
use crate::progress::{Progress, ProgressState};
use crate::quorum;
use crate::{
    Body, Entries, Entry, Event, FreeSpace, Line, LineAnswer, Member, Position, Refused,
    StepDownCause, Token,
};

/// State that only a leader has.
#[derive(Debug)]
pub struct Leader {
    /// The first entry of this term. Only entries from here on commit by counting replicas.
    pub(super) term_start: LogIndex,
    pub(super) followers: Vec<Progress>,
    /// Entries of this leadership that are not committed, with their sizes.
    uncommitted: VecDeque<(LogIndex, usize)>,
    uncommitted_bytes: usize,
    /// The part of those bytes that is in oversized entries.
    oversized_bytes: usize,
    /// Whether followers may have entries or a commit index to receive.
    unsent: bool,
    /// When to send the commit index alone, unless an append carries it first.
    notice_at: Option<Nanos>,
    /// When the pending leadership transfer began.
    pub(super) leaving_since: Option<Nanos>,
    /// The transfer target; `NONE` means the first member to catch up.
    pub(super) transfer_target: NodeId,
    /// The latest known end of a majority's support. Only a change of members resets it.
    pub(super) expiry: Timestamp,
}

impl Leader {
    pub fn uncommitted_bytes(&self) -> usize {
        self.uncommitted_bytes
    }

    pub(super) fn follower(&mut self, replica: ReplicaId) -> Option<&mut Progress> {
        self.followers.iter_mut().find(|f| f.member.replica == replica)
    }
}

impl Group {
    /// The progress of all other members; none unless this replica leads.
    pub(super) fn followers(&self) -> &[Progress] {
        match &self.role {
            Role::Leader(leader) => &leader.followers,
            _ => &[],
        }
    }

    pub(super) fn become_leader(&mut self, cx: &mut Context<'_>) {
        assert_eq!(self.vote, Some(self.me.replica), "{}: a leader voted for itself", self.gid);
        let next = self.log.last().next();
        // Every member has the entries up to `all_have`, so a stale rejection must not move the
        // probe below it, where entries may be released.
        let all_have = self.all_have();
        let progress = |member: Member| Progress {
            is_voter: self.members().has_vote(member.replica),
            ..Progress::new(member, all_have, next, cx.now)
        };
        let followers = self.others().map(progress).collect();
        self.fortified = None; // Its own majority has passed what was promised to others.
        self.leader = Some(self.me.replica);
        self.role = Role::Leader(Box::new(Leader {
            term_start: next,
            followers,
            uncommitted: VecDeque::new(),
            uncommitted_bytes: 0,
            oversized_bytes: 0,
            unsent: true,
            notice_at: None,
            leaving_since: None,
            transfer_target: NodeId::NONE,
            expiry: Timestamp::MIN,
        }));
        cx.out.events.push(Event::BecameLeader { gid: self.gid, term: self.term });
        // Without an entry of its own term, the leader could commit nothing and open no barrier.
        self.append_own(Arc::clone(cx.noop), cx);
    }

    pub(super) fn append_own(&mut self, data: Arc<[u8]>, cx: &mut Context<'_>) -> LogIndex {
        let index = self.log.last().next();
        let bytes = data.len();
        self.append(&[Entry { index, term: self.term, data }], self.commit, cx);
        let Role::Leader(leader) = &mut self.role else { unreachable!("only a leader appends") };
        leader.uncommitted.push_back((index, bytes));
        leader.uncommitted_bytes += bytes;
        if bytes > cx.limits.oversized_bytes {
            leader.oversized_bytes += bytes;
        }
        leader.unsent = true;
        cx.out.uncommitted += bytes;
        index
    }

    /// Appends an entry; `token` is returned with its outcome. A refusal changes no state.
    pub fn propose(
        &mut self,
        data: Arc<[u8]>,
        makes_space: bool,
        token: Token,
        cx: &mut Context<'_>,
    ) -> Result<LogIndex, Refused> {
        let Role::Leader(leader) = &self.role else { return Err(self.not_leader()) };
        if self.is_leaving() {
            return Err(Refused::NotLeader { leader: NodeId::NONE });
        }
        let bytes = data.len();
        if bytes > cx.limits.entry_bytes_max {
            return Err(Refused::TooLarge { bytes });
        }
        if !(self.has_space(cx) || makes_space && self.has_reserve(cx)) {
            return Err(Refused::DiskFull);
        }
        // One entry may always be in flight, or one above the bound could never be proposed.
        let counted = leader.uncommitted_bytes - leader.oversized_bytes;
        let group_full = counted > 0
            && bytes <= cx.limits.oversized_bytes
            && counted + bytes > cx.limits.uncommitted_group_bytes;
        let node_full =
            cx.out.uncommitted > 0 && cx.out.uncommitted + bytes > cx.limits.uncommitted_node_bytes;
        if group_full || node_full || self.proposals.len() >= cx.limits.tokens_max {
            return Err(Refused::Busy);
        }
        let index = self.append_own(data, cx);
        self.proposals.insert((index, self.term), token);
        Ok(index)
    }

    pub(super) fn on_accepted(
        &mut self,
        from: ReplicaId,
        matched: LogIndex,
        epoch: u64,
        cx: &mut Context<'_>,
    ) {
        let (released, last) = (self.log.released().index, self.log.last());
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.follower(from) else { return };
        assert!(matched <= last, "{from} matches {matched}, the log ends at {last}");
        follower.heard_at = cx.now;
        follower.epoch = follower.epoch.max(epoch);
        if follower.state == ProgressState::TooFarBehind && matched >= released {
            follower.probe();
        }
        let has_advanced = follower.accepted(matched, cx.now);
        leader.unsent = true;
        if has_advanced {
            self.advance_commit(cx);
        }
    }

    pub(super) fn on_rejected(
        &mut self,
        from: ReplicaId,
        prev: LogIndex,
        hint: Position,
        cx: &mut Context<'_>,
    ) {
        let last_common = self.log.last_at_or_below(hint.index, hint.term);
        let first = self.log.first();
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.follower(from) else { return };
        follower.heard_at = cx.now;
        // If no retained entry can match, the search ends before the last released entry.
        let last_common =
            last_common.map_or_else(|| first.previous().previous(), |position| position.index);
        if follower.rejected(prev, last_common) {
            mark!("fell_back_to_probing");
            leader.unsent = true;
        }
    }

    /// Commits the entries that are durable on a majority; the leader's own log counts only as far
    /// as it is synced. Entries of older terms commit only along with one of this term.
    pub(super) fn advance_commit(&mut self, cx: &mut Context<'_>) {
        let durable = self.log.durable();
        let Role::Leader(leader) = &self.role else { return };
        let voters = leader.followers.iter().filter(|f| f.is_voter || mutant!("learner_commits"));
        let mut matched: Vec<LogIndex> = voters.map(|f| f.matched).collect();
        matched.push(durable);
        let reached = quorum::reached(&mut matched);
        let counts = reached >= leader.term_start || mutant!("older_term_committed_by_count");
        if counts && reached > self.commit {
            self.commit_up_to(reached, cx);
        }
    }

    /// Advances the commit index to an entry of the log that is known to be committed.
    pub(super) fn commit_up_to(&mut self, reached: LogIndex, cx: &mut Context<'_>) {
        self.commit = reached;
        let Role::Leader(leader) = &mut self.role else { return };
        leader.unsent = true;
        while leader.uncommitted.front().is_some_and(|(index, _)| *index <= reached) {
            let (_, bytes) = leader.uncommitted.pop_front().expect("the queue is not empty");
            leader.uncommitted_bytes -= bytes;
            if bytes > cx.limits.oversized_bytes {
                leader.oversized_bytes -= bytes;
            }
            cx.out.uncommitted -= bytes;
        }
    }

    /// Whether an entry of this term is committed. Only then is the commit index known to be the
    /// newest, which lease reads and read-index rounds require.
    pub(super) fn has_committed_in_term(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if self.commit >= leader.term_start)
    }

    /// When to send followers a message with only the commit index; `None` if they already have it.
    pub fn notice_at(&self) -> Option<Nanos> {
        match &self.role {
            Role::Leader(leader) => leader.notice_at,
            _ => None,
        }
    }

    /// Makes the commit index due at once, because a follower's read waits for it.
    pub fn send_commit_now(&mut self, now: Nanos) {
        if let Role::Leader(leader) = &mut self.role {
            leader.notice_at = Some(now);
        }
    }

    /// Sends each follower the entries that its window allows. Called at the end of a step, so that
    /// entries proposed together are sent together. The commit index goes with them, or alone if no
    /// entries follow soon.
    pub fn send_appends(&mut self, entries: &dyn Entries, cx: &mut Context<'_>) {
        let now = cx.now;
        let needs_all = !(self.skips_full_members && self.can_skip_full_members(cx));
        let Role::Leader(leader) = &mut self.role else { return };
        let notice_at = leader.notice_at;
        if !std::mem::take(&mut leader.unsent) && notice_at.is_none_or(|at| now < at) {
            return;
        }
        let mut followers = std::mem::take(&mut leader.followers);
        let mut lags = false;
        for follower in &mut followers {
            if follower.is_short_of_space() {
                self.send_to_full_member(follower, needs_all && follower.is_voter, entries, cx);
            } else {
                while self.send_append(follower, Some(entries), cx) {}
            }
            let commit = self.commit.min(follower.matched);
            let replicates = matches!(follower.state, ProgressState::Replicate(_));
            if !replicates || commit <= follower.commit_told {
                continue;
            }
            if cx.limits.commit_notice_ns == 0 || notice_at.is_some_and(|at| now >= at) {
                follower.commit_told = commit;
                self.send(follower.member.replica, self.term, Body::Commit { index: commit }, cx);
            } else {
                lags = true;
            }
        }
        assert_eq!(now, cx.now);
        if let Role::Leader(leader) = &mut self.role {
            leader.followers = followers;
            let since = leader.notice_at.filter(|at| now < *at);
            // Rounded down, so that the notices of many groups share a frame.
            let due = now + cx.limits.commit_notice_ns;
            let due = due - due % (cx.limits.commit_notice_ns / 2).max(1);
            leader.notice_at = lags.then(|| since.unwrap_or(due));
        }
    }

    /// Sends one append, without entries if there is no `source`. Returns whether another may follow.
    pub(super) fn send_append(
        &self,
        follower: &mut Progress,
        source: Option<&dyn Entries>,
        cx: &mut Context<'_>,
    ) -> bool {
        // Learners receive only committed entries.
        let probing = matches!(follower.state, ProgressState::Probe { .. });
        let gets_all = follower.is_voter || mutant!("learner_sent_uncommitted_entries");
        let end = if gets_all { self.log.last() } else { self.commit };
        let nothing_new = follower.next > end;
        if !follower.may_send(cx.now, cx.limits) || (nothing_new && !probing) {
            return false;
        }

        // If the preceding entry was released, the follower needs a snapshot.
        let to = follower.member.replica;
        let prev = follower.next.previous();
        let Some(prev_term) = self.log.term_at(prev) else {
            mark!("member_too_far_behind");
            let (gid, first) = (self.gid, self.log.first());
            (follower.state, follower.told_at) = (ProgressState::TooFarBehind, cx.now);
            self.send(to, self.term, Body::TooFarBehind { released: self.log.released() }, cx);
            let node = follower.member.node;
            cx.out.events.push(Event::MemberTooFarBehind { gid, node, first });
            return false;
        };

        // Only a probe may be sent without entries.
        let mut entries = Vec::new();
        if let Some(source) = source.filter(|_| !nothing_new) {
            entries = self.log.read(self.gid, follower.next, cx.limits.append_bytes, source);
            entries.retain(|entry| entry.index <= end);
            if entries.is_empty() && !probing {
                return false; // The entries are not readable yet; a heartbeat reply retries.
            }
        }

        // The follower may commit only as far as this append proves that its log matches.
        let bytes = entries.iter().map(|entry| entry.data.len()).sum();
        let last = entries.last().map_or(prev, |entry| entry.index);
        let commit = self.commit.min(last);
        follower.commit_told = follower.commit_told.max(commit);
        follower.sent(last, bytes, cx.now, cx.limits);
        let prev = Position { index: prev, term: prev_term };
        self.send(to, self.term, Body::Append { prev, commit, entries }, cx);
        !probing
    }

    /// This group's heartbeat line for each peer. The flag says whether the line must be sent, because the
    /// leader or the follower has an update for the other.
    pub fn lines(&self, cx: &Context<'_>) -> Vec<(NodeId, Line, bool)> {
        let Role::Leader(leader) = &self.role else { return Vec::new() };
        let (all_have, last) = (self.all_have(), self.log.last());
        let is_up_to_date = |follower: &Progress| {
            let promise = cx.support.held(follower.member.node);
            self.commit == last
                && follower.misses_nothing(last)
                && follower.all_have >= all_have
                && (follower.epoch == promise.epoch && promise.until > Timestamp::MIN)
        };
        let line = |follower: &Progress| Line {
            gid: self.gid,
            from: self.me.replica,
            to: follower.member.replica,
            term: self.term,
            commit: self.commit.min(follower.matched),
            all_have,
        };
        leader.followers.iter().map(|f| (f.member.node, line(f), !is_up_to_date(f))).collect()
    }

    /// Handles a line of a heartbeat's answer.
    pub fn on_line_answer(
        &mut self,
        from: NodeId,
        line: &LineAnswer,
        free_space: FreeSpace,
        cx: &mut Context<'_>,
    ) {
        if !self.is_addressed(from, line.from, line.to) {
            return;
        }
        if line.term > self.term {
            mark!("stale_leader_told");
            return self.become_follower(line.term, None, StepDownCause::NewerTerm, cx);
        }
        if line.term < self.term {
            return;
        }
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.follower(line.from) else { return };
        follower.heard_at = cx.now;
        follower.applied = follower.applied.max(line.applied);
        follower.all_have = follower.all_have.max(line.all_have);
        follower.epoch = follower.epoch.max(line.epoch);
        follower.free_space = Some(free_space);
        follower.suspect_loss(cx.now, cx.limits);
        leader.unsent = true;
        self.repeat_too_far_behind(line.from, cx);
    }

    /// Records contact with a follower whose node confirmed the heartbeat's sum. Returns whether
    /// its free space level changed.
    pub fn hear_follower(&mut self, now: Nanos, node: NodeId, free_space: FreeSpace) -> bool {
        let Role::Leader(leader) = &mut self.role else { return false };
        let mut followers = leader.followers.iter_mut();
        let Some(follower) = followers.find(|f| f.member.node == node) else { return false };
        follower.heard_at = now;
        let has_changed = follower.free_space.replace(free_space) != Some(free_space);
        leader.unsent |= has_changed;
        has_changed
    }

    /// Probes the follower on a reconnected `node`, since messages on the old link may be lost.
    pub fn on_connected(&mut self, node: NodeId) {
        if let Role::Leader(leader) = &mut self.role {
            leader.followers.iter_mut().filter(|f| f.member.node == node).for_each(Progress::probe);
            leader.unsent = true;
        }
    }

    /// Steps down without contact to a quorum, so that clients do not wait on a leader that cannot
    /// serve.
    pub(super) fn tick_leader(&mut self, cx: &mut Context<'_>) {
        self.update_all_have();
        let Role::Leader(leader) = &mut self.role else { return };
        let counts = |f: &&Progress| f.is_voter || mutant!("learner_keeps_a_leader_alive");
        let mut heard: Vec<Nanos> =
            leader.followers.iter().filter(counts).map(|f| f.heard_at).collect();
        heard.push(cx.now);
        let quorum_heard = quorum::reached(&mut heard);
        if cx.now.saturating_sub(quorum_heard) > cx.limits.election_min_ns {
            mark!("leader_without_quorum_stepped_down");
            let led = self.step_down(StepDownCause::NoQuorum, cx);
            assert_eq!(led, Ok(()), "{}: a leader can step down", self.gid);
            return;
        }
        self.abort_overdue_transfer(cx);
        self.repeat_round(cx);
    }

    /// Proposed here and not yet committed, in bytes.
    pub fn uncommitted_bytes(&self) -> usize {
        match &self.role {
            Role::Leader(leader) => leader.uncommitted_bytes,
            _ => 0,
        }
    }

    fn update_all_have(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let followers = leader.followers.iter().map(|f| f.matched);
        let all_have = followers.chain([self.log.durable()]).min();
        self.all_have = self.all_have.max(all_have.unwrap_or_default());
    }
}
