//! A leader's view of one follower's progress, and flow control for its appends.
//!
//! A follower is *probed* until the point is found where the logs meet: one append at a time. From
//! then on entries are *replicated*: sent without waiting for answers, within a window. A rejected
//! append, a new connection, or silence where answers are due falls back to probing. (The states
//! are those of etcd's library; its third, sending a snapshot, is here `TooFarBehind`.)

use std::collections::VecDeque;

use phantom_base::{LogIndex, Nanos};

use crate::{FreeSpace, Limits, Member};

/// An unanswered probe is repeated after this many heartbeats.
const PROBE_AGAIN_BEATS: u64 = 2;

/// When a probe is repeated with an entry that travels in pieces: the largest at 8 MiB/s.
const PROBE_LARGE_AGAIN_NS: Nanos = 10_000_000_000;

/// A learner has caught up if all entries that it lacks are in flight and total at most this many
/// bytes.
const CAUGHT_UP_BYTES: usize = 1 << 20;

#[derive(Debug, PartialEq, Eq)]
pub enum ProgressState {
    /// One append at a time. The next is sent at the time `again`, or at once if that is `None`.
    Probe { again: Option<Nanos> },
    /// Appends follow each other.
    Replicate(Window),
    /// The follower needs entries that have been released.
    TooFarBehind,
}

/// Appends that are not answered.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Window {
    /// The last index and the size of each, in order.
    inflight: VecDeque<(LogIndex, usize)>,
    bytes: usize,
    /// When the oldest of them was sent, or the last answer came.
    since: Nanos,
    /// Whether the newest append is so large that no other may follow it.
    alone: bool,
}

impl Window {
    fn is_open(&self, limits: &Limits) -> bool {
        let few = self.inflight.len() < limits.window_messages;
        !self.alone && few && self.bytes < limits.window_bytes
    }

    fn push(&mut self, last: LogIndex, bytes: usize, now: Nanos, alone: bool) {
        if self.inflight.is_empty() {
            self.since = now;
        }
        self.inflight.push_back((last, bytes));
        self.bytes += bytes;
        self.alone = alone;
    }

    fn answered(&mut self, matched: LogIndex, now: Nanos) {
        while let Some((_, bytes)) = self.inflight.front().filter(|(last, _)| *last <= matched) {
            self.bytes -= bytes;
            self.inflight.pop_front();
            self.since = now;
        }
        self.alone = self.alone && !self.inflight.is_empty();
    }

    /// The last index in it.
    pub fn last(&self) -> Option<LogIndex> {
        self.inflight.back().map(|(last, _)| *last)
    }

    fn is_overdue(&self, now: Nanos, limits: &Limits) -> bool {
        let usual = limits.election_min_ns.max(3 * limits.sync_ns);
        let patience = if self.alone { PROBE_LARGE_AGAIN_NS } else { usual };
        !self.inflight.is_empty() && now.saturating_sub(self.since) > patience
    }
}

/// The replication state of one follower.
#[derive(Debug)]
pub struct Progress {
    pub member: Member,
    /// Whether it has a vote in the list in force.
    pub is_voter: bool,
    /// The follower's log durably matches the leader's up to this index.
    pub matched: LogIndex,
    /// The next index to send.
    pub next: LogIndex,
    pub state: ProgressState,
    /// When the follower's last message in this term arrived.
    pub heard_at: Nanos,
    /// The epoch in which it has fortified this leader; 0 until it reports one.
    pub epoch: u64,
    /// The applied index that the follower reported.
    pub applied: LogIndex,
    /// The follower knows that all members hold entries up to this index.
    pub all_have: LogIndex,
    /// The free space level that it last reported in this term.
    pub free_space: Option<FreeSpace>,
    /// The newest commit index sent to the follower; the message may have been lost.
    pub commit_told: LogIndex,
    /// When the follower was last notified that it is too far behind.
    pub told_at: Nanos,
}

impl Progress {
    /// The progress of a follower that is only known to hold entries up to `matched`.
    pub fn new(member: Member, matched: LogIndex, next: LogIndex, now: Nanos) -> Self {
        assert!(matched < next, "{member:?}: next index {next} is not above match {matched}");
        Self {
            member,
            is_voter: true,
            matched,
            next,
            state: ProgressState::Probe { again: None },
            heard_at: now,
            epoch: 0,
            applied: LogIndex(0),
            all_have: LogIndex(0),
            free_space: None,
            commit_told: LogIndex(0),
            told_at: 0,
        }
    }

    /// Whether the follower has been in contact within an election timeout. A new leader treats all
    /// followers as just contacted.
    pub fn is_heard(&self, now: Nanos, limits: &Limits) -> bool {
        now.saturating_sub(self.heard_at) < limits.election_min_ns
    }

    /// Whether the follower is in contact and accepts entries.
    pub fn is_active(&self, now: Nanos, limits: &Limits) -> bool {
        self.is_heard(now, limits) && matches!(self.state, ProgressState::Replicate(_))
    }

    /// Whether commits would not wait for it. Under load a follower always lacks the entries that
    /// are in flight, so a few of those are allowed.
    pub fn is_caught_up(&self, commit: LogIndex, now: Nanos, limits: &Limits) -> bool {
        let ProgressState::Replicate(window) = &self.state else { return false };
        let is_brief = now.saturating_sub(window.since) < limits.heartbeat_ns;
        let is_close = self.next > commit && window.bytes <= CAUGHT_UP_BYTES && is_brief;
        let has_space = !self.is_short_of_space();
        self.is_heard(now, limits) && has_space && (self.matched >= commit || is_close)
    }

    /// Whether its disk is known to be under its reserve.
    pub fn is_short_of_space(&self) -> bool {
        self.free_space.is_some_and(|free_space| free_space < FreeSpace::Enough)
    }

    /// Whether it has applied the whole log, has no append in flight and has reported its free
    /// space.
    pub fn misses_nothing(&self, last: LogIndex) -> bool {
        let is_in_step =
            matches!(&self.state, ProgressState::Replicate(window) if window.last().is_none());
        is_in_step && self.applied >= last && self.free_space.is_some()
    }

    /// Whether an append may leave now.
    pub fn may_send(&self, now: Nanos, limits: &Limits) -> bool {
        match &self.state {
            ProgressState::Probe { again } => again.is_none_or(|at| now >= at),
            ProgressState::Replicate(window) => window.is_open(limits),
            ProgressState::TooFarBehind => false,
        }
    }

    /// Records an append of `bytes` that ends at `last`; `last` is before `next` in a bare probe.
    pub fn sent(&mut self, last: LogIndex, bytes: usize, now: Nanos, limits: &Limits) {
        let large = bytes > limits.send_alone_bytes;
        match &mut self.state {
            ProgressState::Probe { again } => {
                // An answer waits for its own sync, and perhaps for one that is already running.
                let usual = (PROBE_AGAIN_BEATS * limits.heartbeat_ns).max(2 * limits.sync_ns);
                let wait = if large { PROBE_LARGE_AGAIN_NS } else { usual };
                *again = Some(now + wait);
            }
            ProgressState::Replicate(window) => {
                assert!(last >= self.next, "append ends before the next index");
                window.push(last, bytes, now, large);
                self.next = last.next();
            }
            ProgressState::TooFarBehind => {
                unreachable!("append sent to a follower that needs a snapshot")
            }
        }
    }

    /// Records that the follower matches up to `matched`; returns whether that advanced it.
    pub fn accepted(&mut self, matched: LogIndex, now: Nanos) -> bool {
        let has_advanced = matched > self.matched;
        self.matched = self.matched.max(matched);
        self.next = self.next.max(self.matched.next());
        match &mut self.state {
            ProgressState::Probe { .. } => {
                self.next = self.matched.next();
                self.state = ProgressState::Replicate(Window::default());
            }
            ProgressState::Replicate(window) => window.answered(matched, now),
            ProgressState::TooFarBehind => {}
        }
        has_advanced
    }

    /// Records that the follower has no entry that equals ours at `prev`; `meet` is the last
    /// index at which the logs may be equal. Stale rejections change nothing and return false.
    pub fn rejected(&mut self, prev: LogIndex, meet: LogIndex) -> bool {
        let stale = match &self.state {
            ProgressState::Probe { .. } => prev.next() != self.next,
            ProgressState::Replicate(_) => prev <= self.matched,
            ProgressState::TooFarBehind => true,
        };
        if stale || prev <= self.matched {
            return false;
        }
        self.next = match &self.state {
            // Entries that are known to match need no probing.
            ProgressState::Replicate(_) => self.matched.next(),
            _ => meet.min(prev.previous()).max(self.matched).next(),
        };
        self.state = ProgressState::Probe { again: None };
        self.commit_told = LogIndex(0);
        true
    }

    /// Restarts probing from the last match, since messages in flight may be lost. A follower that
    /// is too far behind is notified again for the same reason.
    pub fn probe(&mut self) {
        if matches!(self.state, ProgressState::Replicate(_)) {
            self.next = self.matched.next();
        }
        self.state = ProgressState::Probe { again: None };
        self.commit_told = LogIndex(0);
    }

    /// Falls back to probing if answers are overdue.
    pub fn suspect_loss(&mut self, now: Nanos, limits: &Limits) {
        if matches!(&self.state, ProgressState::Replicate(window) if window.is_overdue(now, limits))
        {
            phantom_base::mark!("append_answers_overdue");
            self.probe();
        }
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{NodeId, ReplicaId};

    use super::*;

    fn replicating() -> Progress {
        let member = Member { node: NodeId(2), replica: ReplicaId(2) };
        let mut progress = Progress::new(member, LogIndex(0), LogIndex(10), 0);
        progress.sent(LogIndex(9), 0, 0, &Limits::default());
        assert!(progress.accepted(LogIndex(9), 0));
        progress
    }

    #[test]
    fn a_probe_waits_for_its_answer() {
        let member = Member { node: NodeId(2), replica: ReplicaId(2) };
        let limits = Limits::default();
        let mut progress = Progress::new(member, LogIndex(0), LogIndex(10), 0);
        assert!(progress.may_send(0, &limits));
        progress.sent(LogIndex(9), 0, 0, &limits);
        let again = PROBE_AGAIN_BEATS * limits.heartbeat_ns;
        assert!(!progress.may_send(again - 1, &limits));
        assert!(progress.may_send(again, &limits), "its answer may be lost");
    }

    #[test]
    fn the_window_closes_by_count_and_by_bytes() {
        let limits = Limits { window_messages: 2, window_bytes: 100, ..Limits::default() };
        let mut progress = replicating();
        progress.sent(LogIndex(10), 10, 0, &limits);
        assert!(progress.may_send(0, &limits));
        progress.sent(LogIndex(11), 10, 0, &limits);
        assert!(!progress.may_send(0, &limits));
        progress.accepted(LogIndex(11), 0);
        progress.sent(LogIndex(12), 100, 0, &limits);
        assert!(!progress.may_send(0, &limits));
    }

    #[test]
    fn nothing_follows_a_large_entry_before_its_answer() {
        let limits = Limits { send_alone_bytes: 50, ..Limits::default() };
        let mut progress = replicating();
        progress.sent(LogIndex(10), 51, 0, &limits);
        assert!(!progress.may_send(0, &limits));
        progress.accepted(LogIndex(10), 0);
        assert!(progress.may_send(0, &limits));
    }

    #[test]
    fn a_late_rejection_changes_nothing() {
        let mut progress = replicating();
        assert!(!progress.rejected(LogIndex(5), LogIndex(2)), "it matches up to 9 since");
        assert!(matches!(progress.state, ProgressState::Replicate(_)));
        assert!(progress.rejected(LogIndex(12), LogIndex(10)));
        assert_eq!(progress.next, LogIndex(10), "what matches is not searched again");
    }
}
