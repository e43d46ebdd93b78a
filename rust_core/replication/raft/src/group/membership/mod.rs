//! Changes of the member list, one replica at a time (Raft thesis 4.1), and the snapshots that bring
//! a member up to date (`snapshot`).
//!
//! A list counts as soon as its entry is in the log, and no longer if that entry is truncated. Two
//! lists that differ by one voter have overlapping majorities. To keep all lists in use that close, a
//! leader changes nothing until an entry of its own term and the previous change are committed.
//!
//! - Only voters count: for commits, elections, rounds, leases, check-quorum and transfers.
//! - A learner never campaigns. It answers requests for votes, since it may have been promoted
//!   without knowing, and it keeps its promises as a voter does.
//! - A replica without a vote is sent only committed entries. With the longest log it would refuse
//!   every candidate and never campaign itself.
//! - A leader never takes its own vote away; it transfers leadership first.

mod snapshot;

use phantom_base::{GroupId, LogIndex, NodeId, ReplicaId, Set, Timestamp, mark, mutant};

use super::{Context, Group, Role};
use crate::progress::Progress;
use crate::quorum::majority;
use crate::{ChangeRefused, Entries, Entry, Event, Members, Position, Refused, Step};

/// How much of the log is read at once in the search for member lists, in bytes.
const SEARCH_BYTES: usize = 1 << 20;

/// A replica's member lists: one that is known to be committed, then the newer ones in its log.
#[derive(Debug)]
pub struct MemberLists {
    base: Members,
    newer: Vec<Members>,
}

impl MemberLists {
    /// Finds the lists after `base` among the entries above `applied`.
    pub fn restore(gid: GroupId, base: Members, applied: LogIndex, entries: &dyn Entries) -> Self {
        let mut from = applied.max(base.index).next();
        let mut lists = Self { base, newer: Vec::new() };
        let (_, last) = entries.bounds(gid);
        while from <= last && !mutant!("change_forgotten_at_restart") {
            let read = entries.read(gid, from, SEARCH_BYTES);
            // The caller has recorded the failed read, and stops the node.
            let Some(end) = read.last() else { break };
            from = end.index.next();
            lists.append(&read);
        }
        lists
    }

    /// Records the lists in appended entries, and drops those in the entries that they replace.
    /// Returns whether any list was added or dropped.
    fn append(&mut self, entries: &[Entry]) -> bool {
        let Some(head) = entries.first() else { return false };
        let count = self.newer.len();
        if !mutant!("truncated_change_kept") {
            self.newer.retain(|list| list.index < head.index);
        }
        let kept = self.newer.len();
        // A new replica begins with a list that is newer than the first entries that it receives.
        let lists = entries.iter().filter_map(Members::of_entry);
        self.newer.extend(lists.filter(|list| list.index > self.base.index));
        kept < count || kept < self.newer.len()
    }

    /// The newest list at or below `index`, or else the base.
    fn at(&self, index: LogIndex) -> &Members {
        self.newer.iter().rfind(|list| list.index <= index).unwrap_or(&self.base)
    }

    /// Makes a committed list the base if it is newer; returns whether it was.
    fn rebase(&mut self, committed: &Members) -> bool {
        let is_newer = committed.index > self.base.index;
        if is_newer {
            self.base = committed.clone();
            self.newer.retain(|list| list.index > committed.index);
        }
        is_newer
    }
}

impl Group {
    /// The list in force: the newest in the log.
    pub fn members(&self) -> &Members {
        if mutant!("change_counts_from_its_commit") {
            return self.committed_members();
        }
        self.lists.newer.last().unwrap_or(&self.lists.base)
    }

    /// The newest list that is known to be committed.
    pub fn committed_members(&self) -> &Members {
        self.lists.at(self.commit)
    }

    /// The last entry of the log.
    pub fn last_position(&self) -> Position {
        self.log.last_position()
    }

    /// How many voters make a majority.
    pub(super) fn quorum(&self) -> usize {
        majority(self.members().voters.len())
    }

    /// How many of these replicas are voters.
    pub(super) fn count_voters(&self, replicas: &Set<ReplicaId>) -> usize {
        replicas.iter().filter(|replica| self.members().has_vote(**replica)).count()
    }

    /// Refuses a campaign of a replica that must not lead.
    pub(super) fn check_may_campaign(&self, cx: &Context<'_>) -> Result<(), Refused> {
        if !self.members().has_vote(self.me.replica) && !mutant!("learner_campaigns") {
            Err(Refused::NoVoter)
        } else if self.is_too_far_behind() || self.log.last() < self.members().index {
            Err(Refused::TooFarBehind)
        } else if cx.is_sidelined {
            Err(Refused::Sidelined)
        } else {
            Ok(())
        }
    }

    /// Fails if this replica may not propose a membership change now.
    pub(super) fn check_may_change(&self) -> Result<(), Refused> {
        if !self.is_leader() {
            Err(self.not_leader())
        } else if self.is_leaving() {
            Err(ChangeRefused::Leaving.into())
        } else if !self.has_committed_in_term() && !mutant!("change_before_an_own_commit") {
            Err(ChangeRefused::NewLeader.into())
        } else if self.members().index > self.commit && !mutant!("two_changes_at_once") {
            Err(ChangeRefused::Pending { index: self.members().index }.into())
        } else {
            Ok(())
        }
    }

    /// Appends the list that follows the one at `expected` by one step, and returns its index. Full
    /// disks do not refuse it, so that replicas can be moved away from them.
    pub fn change_members(
        &mut self,
        expected: LogIndex,
        step: Step,
        node: NodeId,
        cx: &mut Context<'_>,
    ) -> Result<LogIndex, Refused> {
        // The change must build on the current list, and leave the leader its vote.
        self.check_may_change()?;
        let current = self.members();
        if current.index != expected && !mutant!("stale_change_accepted") {
            return Err(ChangeRefused::Stale { expected, current: current.index }.into());
        }
        let is_loss = matches!(step, Step::Demote | Step::Remove | Step::Reject);
        if is_loss && node == self.me.node && !mutant!("leader_gives_up_its_own_vote") {
            return Err(ChangeRefused::OwnVote.into());
        }
        let next = current.after(step, node, self.log.last().next())?;

        // A lagging voter could stall commits.
        let lags = |follower: &Progress| {
            follower.member.node == node && !follower.is_caught_up(self.commit, cx.now, cx.limits)
        };
        if step == Step::Promote
            && self.followers().iter().any(lags)
            && !mutant!("lagging_learner_promoted")
        {
            return Err(ChangeRefused::Lags { node }.into());
        }

        // The new list must have a live majority, or the change could never commit.
        let rejected = next.on(node).filter(|_| step == Step::Reject);
        let counts = |follower: &&Progress| {
            next.has_vote(follower.member.replica)
                && Some(follower.member) != rejected
                && follower.is_active(cx.now, cx.limits)
        };
        let active = 1 + self.followers().iter().filter(counts).count();
        if active < majority(next.voters.len()) && !mutant!("change_without_a_live_majority") {
            return Err(ChangeRefused::NoMajority.into());
        }

        mark!("members_changed");
        Ok(self.append_own(next.to_entry(rejected), cx))
    }

    /// Updates the member lists after entries were appended or truncated.
    pub(super) fn on_entries(&mut self, entries: &[Entry], cx: &mut Context<'_>) {
        if self.lists.append(entries) {
            self.on_new_list(cx);
        }
    }

    /// Resets the state that applied only to the members of the previous list.
    fn on_new_list(&mut self, cx: &mut Context<'_>) {
        let members = self.members().clone();
        cx.out.new_peers.extend(members.nodes().filter(|node| *node != self.me.node));
        if !mutant!("all_have_kept_over_a_change") {
            self.all_have = LogIndex(0);
        }
        let (me, next) = (self.me, self.log.last().next());
        let Role::Leader(leader) = &mut self.role else { return };
        if !mutant!("lease_kept_over_a_change") {
            leader.expiry = Timestamp::MIN;
        }
        let mut before = std::mem::take(&mut leader.followers);
        for member in members.all().filter(|member| *member != me) {
            let position = before.iter().position(|progress| progress.member == member);
            let fresh = || Progress::new(member, LogIndex(0), next, cx.now);
            let mut follower = position.map_or_else(fresh, |at| before.swap_remove(at));
            follower.is_voter = members.has_vote(member.replica);
            leader.followers.push(follower);
        }
        self.close_rounds(cx);
    }

    /// Reports the newest list that is applied, and forgets the older ones.
    pub(super) fn on_lists_applied(&mut self, cx: &mut Context<'_>) {
        if self.lists.newer.first().is_some_and(|list| list.index <= self.applied) {
            let members = self.lists.at(self.applied).clone();
            self.lists.rebase(&members);
            cx.out.events.push(Event::MembersChanged { gid: self.gid, members });
        }
    }

    /// `index` if it is a valid `all_have` under the list in force, or else 0.
    ///
    /// A leader announces no index below that of its own member list, and a follower accepts none below that
    /// of its list. So each of them holds the entries of both lists, and their lists are the same.
    pub(super) fn under_this_list(&self, index: LogIndex) -> LogIndex {
        let is_unchecked =
            mutant!("all_have_of_another_list") || mutant!("all_have_kept_over_a_change");
        let counts = index >= self.members().index || is_unchecked;
        if counts { index } else { LogIndex(0) }
    }
}
