//! Lazy output: messages and log records for which nobody waits.
//!
//! Lazy output causes no system call. It leaves with the next urgent message on its stream, or with
//! the next sync of any group, and after a short delay at the latest. Queues keep their order. Raft
//! tolerates any delay, so nothing here bears on safety.
//!
//! The lazy output is: entries that are proposed as lazy, a shard's commit index when it is sent
//! alone, and entries for learners. Code that must wait for a group calls `hurry`.

use std::ops::RangeInclusive;

use phantom_base::{GroupId, LogIndex, Map, Nanos, NodeId, Term};
use phantom_raft::{Body, Entry, LogRecord, Parcel};

use super::Replication;
use crate::link::{AT_ONCE, Link};

/// The default of the longest delay.
pub const LAZY_NS: Nanos = 10_000_000;

#[derive(Default)]
struct LazyGroup {
    /// The lazy entries at the end of the log, and their term.
    entries: Option<(Term, RangeInclusive<LogIndex>)>,
    /// Some output of the group may be waiting until then.
    delayed_until: Nanos,
    /// All output of the group is urgent until then.
    hurried_until: Nanos,
}

/// Tracks which of a node's output is lazy, and when it is due.
pub(super) struct Lazy {
    delay_ns: Nanos,
    groups: Map<GroupId, LazyGroup>,
    /// When the lazy records in the log must be synced.
    pub sync_at: Option<Nanos>,
}

impl Lazy {
    pub fn new(delay_ns: Nanos) -> Self {
        Self { delay_ns, groups: Map::new(), sync_at: None }
    }

    /// When lazy output that is queued now must leave.
    pub fn due_at(&self, now: Nanos) -> Nanos {
        now + self.delay_ns
    }

    /// Records a proposal. `lazy_in` is its term if the proposal is lazy, and `None` otherwise.
    pub fn proposed(&mut self, gid: GroupId, index: LogIndex, lazy_in: Option<Term>) {
        let entries = &mut self.groups.entry(gid).or_default().entries;
        let run = entries
            .take()
            .filter(|(term, indexes)| Some(*term) == lazy_in && indexes.end().next() == index);
        *entries =
            lazy_in.map(|term| (term, run.map_or(index, |(_, indexes)| *indexes.start())..=index));
    }

    fn are_all_lazy(&self, gid: GroupId, entries: &[Entry]) -> bool {
        let lazy = self.groups.get(&gid).and_then(|group| group.entries.as_ref());
        lazy.is_some_and(|(term, indexes)| {
            entries.iter().all(|entry| entry.term == *term && indexes.contains(&entry.index))
        })
    }

    /// Lets output of a group wait, unless the group is in a hurry. Returns when it is due.
    fn delay(&mut self, gid: GroupId, now: Nanos) -> Nanos {
        let due_at = self.due_at(now);
        let group = self.groups.entry(gid).or_default();
        if now < group.hurried_until {
            return AT_ONCE;
        }
        group.delayed_until = due_at;
        due_at
    }

    /// Whether records may wait for a later sync. If so, schedules one.
    pub fn delays_records(&mut self, records: &[LogRecord], now: Nanos) -> bool {
        let mut records = records.iter().peekable();
        let mut due_at = Nanos::MAX;
        while let Some(record) = records.next() {
            due_at = match (record, records.peek()) {
                // The commit index that precedes a group's entries is as urgent as they are.
                (LogRecord::State { gid, .. }, Some(LogRecord::Append { gid: next, .. }))
                    if gid == next =>
                {
                    due_at
                }
                (LogRecord::Append { gid, entries }, _) if self.are_all_lazy(*gid, entries) => {
                    due_at.min(self.delay(*gid, now))
                }
                _ => AT_ONCE,
            };
        }
        let is_delayed = due_at > now;
        self.sync_at = is_delayed.then(|| self.sync_at.unwrap_or(due_at));
        is_delayed
    }
}

impl Replication {
    /// Makes a group's lazy output urgent, now and for the length of a delay, and tells its
    /// followers the commit index. Call it when something waits for one of the group's replicas.
    pub fn hurry(&mut self, gid: GroupId) {
        let now = self.clock.monotonic_ns();
        self.machine.send_commit_now(now, gid);
        let until = self.lazy.due_at(now);
        let group = self.lazy.groups.entry(gid).or_default();
        group.hurried_until = until;
        if now < std::mem::take(&mut group.delayed_until) {
            self.links.values_mut().for_each(Link::hurry);
            self.sync_lazy_records();
        }
    }

    pub(super) fn sync_lazy_records(&mut self) {
        if self.lazy.sync_at.take().is_some() {
            self.log.request_sync();
        }
    }

    /// When a parcel for a peer must leave.
    pub(super) fn due_at(&mut self, peer: NodeId, parcel: &Parcel, now: Nanos) -> Nanos {
        let Parcel::Group(message) = parcel else { return AT_ONCE };
        let gid = message.gid;
        let is_lazy = match &message.body {
            Body::Commit { .. } => gid > GroupId::ROWS,
            Body::Append { entries, .. } if !entries.is_empty() && gid >= GroupId::ROWS => {
                let learners = self.machine.members(gid).map(|members| &members.learners);
                self.lazy.are_all_lazy(gid, entries)
                    || learners.is_some_and(|all| all.iter().any(|learner| learner.node == peer))
            }
            Body::Answer { .. } => {
                // A follower's barrier opens only once it has applied the commit index.
                self.hurry(gid);
                false
            }
            _ => false,
        };
        if is_lazy { self.lazy.delay(gid, now) } else { AT_ONCE }
    }
}
