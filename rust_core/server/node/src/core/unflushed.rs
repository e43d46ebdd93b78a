//! Keeps garbage collection from acting on commits that are only in the memtable.
//!
//! After a crash, a replica resumes at its flushed position, and serves follower reads and snapshots
//! from there. Its tables must then still hold the rows that later commits have replaced. An ordinary
//! commit cannot break that, because only its own flushed versions make older ones garbage. The commit
//! of intents can, and so can a change of the catalog.

use phantom_base::{GroupId, Map, Timestamp};
use phantom_lsm::Engine;
use phantom_mvcc::Horizon;

/// A group's applied position at some moment.
#[derive(Clone, Copy)]
pub struct AppliedAt {
    group: GroupId,
    position: u64,
}

impl AppliedAt {
    pub fn now(group: GroupId, engine: &Engine) -> Self {
        Self { group, position: engine.position(group.0) }
    }

    pub fn is_flushed(self, engine: &Engine) -> bool {
        engine.flushed_position(self.group.0) >= self.position
    }
}

/// The commits of intents that may not be flushed, each with its oldest intent.
#[derive(Default)]
pub struct UnflushedCommits(Map<GroupId, Vec<(AppliedAt, Timestamp)>>);

impl UnflushedCommits {
    /// The timestamp up to which they allow collection, for all commits that the horizon knows by now.
    pub fn limit(&mut self, group: GroupId, horizon: &Horizon, engine: &Engine) -> Timestamp {
        let commits = self.0.entry(group).or_default();
        if let Some(intent) = horizon.take_newly_committed(group) {
            commits.push((AppliedAt::now(group, engine), intent));
        }
        commits.retain(|(applied, _)| !applied.is_flushed(engine));
        commits.iter().map(|(_, intent)| intent.previous()).min().unwrap_or(Timestamp::MAX)
    }

    /// Forgets the commits of replicas whose state has been replaced.
    pub fn forget(&mut self, groups: &[GroupId]) {
        self.0.retain(|group, _| !groups.contains(group));
    }
}
