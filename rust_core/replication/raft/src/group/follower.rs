//! The follower's handling of appends, commit indexes and heartbeat lines (Raft thesis 3.5).

use phantom_base::{LogIndex, ReplicaId, mark, mutant};

use super::{Context, Group};
use crate::out::DurableAction;
use crate::{
    Body, Contradiction, Entry, FreeSpace, Line, LineAnswer, LogRecord, Position, StepDownCause,
};

impl Group {
    pub(super) fn on_append(
        &mut self,
        from: ReplicaId,
        prev: Position,
        commit: LogIndex,
        entries: &[Entry],
        cx: &mut Context<'_>,
    ) {
        if self.is_installing && !mutant!("installing_replica_appends") {
            mark!("append_dropped_during_an_install");
            return;
        }
        if prev.index < self.commit {
            // A stale append: it starts below the commit index.
            mark!("append_below_commit");
            let epoch = self.reported_epoch(from, true, cx);
            return self.answer(from, Body::Accepted { matched: self.commit, epoch }, cx);
        }
        if self.log.term_at(prev.index) != Some(prev.term) {
            mark!("append_rejected");
            let hint = self.log.last_at_or_below(prev.index, prev.term).unwrap_or_default();
            return self.answer(from, Body::Rejected { prev: prev.index, hint }, cx);
        }
        if self.stop_at_rejection(entries, commit) {
            return;
        }
        let matched = entries.last().map_or(prev.index, |entry| entry.index);
        let is_new = |e: &Entry| self.log.term_at(e.index) != Some(e.term);
        if cx.free_space == FreeSpace::None && self.skips_full_members && entries.iter().any(is_new)
        {
            // Send no reply: entries that are not stored must not be acknowledged.
            mark!("entries_not_taken_for_want_of_space");
            return;
        }
        let commit = self.commit.max(commit.min(matched));
        if let Some(skip) = entries.iter().position(is_new) {
            let new_entries = entries.get(skip..).unwrap_or_default();
            self.append(new_entries, commit, cx);
        }
        self.commit = commit;
        self.missing_entry = None;
        let epoch = self.reported_epoch(from, true, cx);
        self.answer(from, Body::Accepted { matched, epoch }, cx);
    }

    /// Logs entries, preceded in the log by the commit index that came with them.
    pub(super) fn append(&mut self, entries: &[Entry], commit: LogIndex, cx: &mut Context<'_>) {
        let (Some(head), Some(tail)) = (entries.first(), entries.last()) else { return };
        assert!(head.index > self.commit, "{}: truncates committed {}", self.gid, head.index);
        assert!(tail.term <= self.term, "{}: {:?} has a future term", self.gid, tail.position());
        let truncates = head.index <= self.log.last();
        if truncates {
            mark!("entries_cut");
            self.truncation_batch = cx.out.batch;
        }
        // The entries now at and after `head` are not the committed ones. A crash between the two
        // records must not leave them below the new commit index.
        let safe_commit = if truncates { commit.min(head.index.previous()) } else { commit };
        if safe_commit > self.commit_saved {
            self.save(safe_commit, cx);
        }
        self.log.append(entries);
        cx.out.record(LogRecord::Append { gid: self.gid, entries: entries.to_vec() });
        self.newest_batch = cx.out.batch;
        cx.out.hold(
            self.newest_batch,
            DurableAction::Durable { gid: self.gid, upto: tail.position() },
        );
        self.on_entries(entries, cx);
    }

    /// Advances the commit index to the one that the leader reported.
    pub(super) fn learn_commit(&mut self, commit: LogIndex) {
        assert!(
            commit <= self.log.last(),
            "{}: commit index {commit} is beyond the last index {}",
            self.gid,
            self.log.last()
        );
        self.commit = self.commit.max(commit);
    }

    /// Whether this replica follows a leader on that node.
    pub fn follows(&self, node: phantom_base::NodeId) -> bool {
        !self.is_leader() && self.leader.is_some() && self.leader_node() == node
    }

    /// Records contact with the leader and restarts the election timer.
    pub fn hear_leader(&mut self, cx: &mut Context<'_>) {
        self.heard_at = Some(cx.now);
        self.early_election_cause = None;
        self.reset_deadline(cx);
    }

    /// Handles a heartbeat line and returns its answer, or `None` if it is for another replica. An
    /// invalid line is refused and changes no state.
    pub fn on_line(
        &mut self,
        from: phantom_base::NodeId,
        line: &Line,
        cx: &mut Context<'_>,
    ) -> Result<Option<LineAnswer>, Contradiction> {
        if !self.is_addressed(from, line.from, line.to) {
            mark!("message_of_another_replica_dropped");
            return Ok(None);
        }
        self.validate_line(line)?;
        if line.term > self.term {
            self.become_follower(line.term, None, StepDownCause::NewerTerm, cx);
        }
        if line.term == self.term {
            self.follow(line.from, cx);
            self.learn_commit(line.commit);
            self.all_have = self.all_have.max(self.under_this_list(line.all_have));
        }
        Ok(Some(LineAnswer {
            gid: self.gid,
            from: self.me.replica,
            to: line.from,
            term: self.term,
            applied: self.applied,
            epoch: self.reported_epoch(line.from, false, cx),
            all_have: self.all_have,
        }))
    }
}
