//! Raft's side of snapshots (Raft thesis 5.1). The caller moves the data.
//!
//! If a member lacks released entries, the leader reports the last released entry to it. The
//! member's caller then begins an *installation*, which is logged. Until it ends, the replica keeps
//! its term, vote, promises, member list and log. It votes and answers heartbeats, but does not
//! campaign, append, apply or open barriers.
//!
//! A snapshot needs no quorum, since the quorum may depend on it. Any replica that is not installing
//! may send one, once it has applied all that the receiver knows to be committed.
//!
//! A replica never appends an entry that rejects it (`Step::Reject`). Without that committed entry
//! it wins no election and passes no barrier, until a snapshot has replaced its state.

use phantom_base::{LogIndex, ReplicaId, Term, mark, mutant};

use super::super::{Context, Group, Role};
use crate::progress::ProgressState;
use crate::{Body, Entry, Event, LogRecord, Members, Position, Refused, StepDownCause};

impl Group {
    pub(in crate::group) fn is_too_far_behind(&self) -> bool {
        self.missing_entry.is_some() || self.is_rejected || self.is_installing
    }

    /// Records a committed rejection of this replica; returns whether to drop the append.
    pub(in crate::group) fn stop_at_rejection(
        &mut self,
        entries: &[Entry],
        commit: LogIndex,
    ) -> bool {
        let rejection =
            entries.iter().find(|entry| Members::rejected_by(entry) == Some(self.me.replica));
        self.is_rejected |= rejection.is_some_and(|entry| entry.index <= commit);
        self.is_rejected || rejection.is_some()
    }

    /// The last entry that is known to be committed.
    pub(in crate::group) fn committed_position(&self) -> Position {
        let term = self.log.term_at(self.commit).expect("only applied entries are released");
        Position { index: self.commit, term }
    }

    /// Whether this replica holds or has applied a committed entry.
    fn holds(&self, entry: Position) -> bool {
        entry.index <= self.commit || self.log.term_at(entry.index) == Some(entry.term)
    }

    /// Repeats the last released entry to a follower that is too far behind. The message also
    /// serves as a probe, whose answer ends that state.
    pub(in crate::group) fn repeat_too_far_behind(&mut self, to: ReplicaId, cx: &mut Context<'_>) {
        let released = self.log.released();
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(follower) = leader.follower(to) else { return };
        let is_due = cx.now.saturating_sub(follower.told_at) >= cx.limits.election_min_ns;
        if follower.state == ProgressState::TooFarBehind && is_due {
            follower.told_at = cx.now;
            self.send(to, self.term, Body::TooFarBehind { released }, cx);
        }
    }

    pub(in crate::group) fn on_too_far_behind(
        &mut self,
        leader: ReplicaId,
        released: Position,
        cx: &mut Context<'_>,
    ) {
        if self.is_installing {
            return;
        }
        if self.holds(released) && !mutant!("late_too_far_behind_believed") {
            mark!("too_far_behind_was_outdated");
            self.missing_entry = None;
            return self.accept(leader, released.index.max(self.commit), cx);
        }
        if self.missing_entry.replace(released).is_none() {
            let (gid, node, first) = (self.gid, self.me.node, released.index.next());
            cx.out.events.push(Event::MemberTooFarBehind { gid, node, first });
        }
    }

    fn accept(&self, leader: ReplicaId, matched: LogIndex, cx: &mut Context<'_>) {
        let epoch = self.reported_epoch(leader, true, cx);
        self.answer(leader, Body::Accepted { matched, epoch }, cx);
    }

    /// Begins an installation, after which the caller may discard the replica's applied state.
    pub fn begin_install(&mut self, cx: &mut Context<'_>) -> Result<(), Refused> {
        // A leader's report of its last released entry cannot be checked if it has no term.
        let lacks_entries = self.missing_entry.is_some_and(|entry| entry.term != Term(0));
        if self.is_installing || !(lacks_entries || self.is_rejected) {
            return Err(Refused::NeedsNoSnapshot);
        }
        self.enter_install(cx);
        Ok(())
    }

    /// Begins an installation in a replica whose applied state is damaged. It must follow a leader,
    /// so the last copy of a group is never discarded.
    pub fn begin_repair(&mut self, cx: &mut Context<'_>) -> Result<(), Refused> {
        if self.is_installing || self.is_leader() || self.leader.is_none() {
            return Err(Refused::NoSnapshot);
        }
        self.enter_install(cx);
        Ok(())
    }

    fn enter_install(&mut self, cx: &mut Context<'_>) {
        mark!("install_begun");
        if !matches!(self.role, Role::Follower) {
            self.become_follower(self.term, None, StepDownCause::Asked, cx);
        }
        (self.missing_entry, self.is_installing, self.delivered) = (None, true, self.applied);
        self.is_rejected = false;
        self.give_up_proposals(cx);
        self.stop_barriers(cx);
        cx.out.record(LogRecord::Installing { gid: self.gid });
        self.newest_batch = cx.out.batch;
    }

    /// Prepares to send a snapshot to a replica in `term` that has committed up to `committed`.
    /// Succeeds once this replica has applied that entry; until then the caller asks again.
    pub fn offer_snapshot(
        &mut self,
        term: Term,
        committed: Position,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        if self.is_installing || self.is_rejected {
            return Err(Refused::NoSnapshot);
        }
        if term > self.term && !mutant!("snapshot_terms_ignored") {
            self.become_follower(term, None, StepDownCause::NewerTerm, cx);
        }
        // The term must be durable first. Otherwise a crash could leave the entry applied under a
        // term whose leader lacks it.
        if committed.index > self.commit
            && self.holds(committed)
            && self.newest_batch <= cx.out.durable
        {
            mark!("commit_learned_from_a_snapshots_receiver");
            self.commit_up_to(committed.index, cx);
        }
        let is_new_enough = self.applied >= committed.index.max(LogIndex(1));
        if is_new_enough || mutant!("snapshot_older_than_its_receiver") {
            Ok(())
        } else {
            Err(Refused::NoSnapshot)
        }
    }

    /// Ends an installation. The caller has durably stored the state up to the entry `at`, which a
    /// replica in `term` sent along with the committed list `members`.
    pub fn finish_install(
        &mut self,
        term: Term,
        at: Position,
        members: &Members,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        // Refuse a snapshot that is unexpected, or may contradict committed entries.
        if !self.is_installing {
            return Err(Refused::NeedsNoSnapshot);
        }
        let is_held = self.log.term_at(at.index) == Some(at.term);
        if at.term > term || (at.index <= self.commit && !is_held) {
            return Err(Refused::NoSnapshot);
        }
        if term > self.term && !mutant!("snapshot_terms_ignored") {
            self.become_follower(term, None, StepDownCause::NewerTerm, cx);
        }

        // Entries after the snapshot stay only if the log matches its last entry.
        let keeps_tail = is_held || mutant!("conflicting_tail_kept") && at.index < self.log.last();
        let truncates = !keeps_tail && at.index <= self.log.last();
        if keeps_tail {
            mark!("tail_kept_behind_a_snapshot");
        } else {
            let committed = self.committed_members().clone();
            self.lists.rebase(&committed);
            self.lists.newer.clear();
            self.truncation_batch = cx.out.batch;
        }
        self.log.install(at, keeps_tail);
        cx.out.record(LogRecord::Installed { gid: self.gid, at, truncates });

        // Adopt the snapshot's position and member list.
        self.is_installing = false;
        (self.commit, self.delivered, self.applied) =
            (self.commit.max(at.index), at.index, at.index);
        self.save(self.commit, cx);
        if self.lists.rebase(members) {
            cx.out.events.push(Event::MembersChanged { gid: self.gid, members: members.clone() });
        }
        self.on_new_list(cx);

        // Let the leader resume replication.
        if let Some(leader) = self.leader {
            self.accept(leader, self.commit, cx);
        }
        Ok(())
    }
}
