//! Validates a read set against stored versions, where the leader's history of writes does not reach back to the snapshot.
//!
//! That happens if a transaction first visits a group long after its snapshot, or after the group has changed its leader.
//! A worker checks the commits up to the start of the history, and the history then covers the later ones.

use phantom_base::sync::Arc;
use phantom_base::{Result, mark, mutant};
use phantom_lsm::{Engine, Keyspace, Visibility};
use phantom_mvcc::{KeySpans, ReadGuard, RequestId};

use super::snapshots::changed_reads;
use crate::leader::active::Job;
use crate::leader::{Context, GroupLeader, Level};

/// A search of a read set for committed versions that its snapshot does not see.
pub struct StoredWritesCheck {
    engine: Arc<Engine>,
    reads: KeySpans,
    snapshot: ReadGuard,
    committed: Visibility,
}

impl StoredWritesCheck {
    /// The check for a request, if that is a commit which needs one and it can be complete. The request must fail if
    /// the check does.
    pub fn begin(
        leader: &mut GroupLeader,
        context: &Context<'_>,
        request: RequestId,
    ) -> Option<Box<Self>> {
        let active = &mut leader.active[request];
        if !matches!(active.job, Job::Commit(_)) || active.scope.level != Level::Serializable {
            return None;
        }
        let at = active.scope.read_ts?;
        let since = Some(leader.recent.begin()).filter(|since| *since > at)?;

        // All commits up to the start of the history must be in storage.
        let (horizon, group) = (&context.shared.horizon, leader.group);
        let reads = leader.transactions.reads_of(active.scope.txn);
        let is_stored = horizon.newest_applied(group) >= Some(since)
            && horizon.votes(group).first().is_none_or(|vote| *vote > since)
            && !leader.shards.prepared.writes_into(&reads);
        let snapshot = horizon.read(group, at, &Arc::default()).filter(|_| is_stored)?;

        mark!("reads_are_checked_against_storage");
        active.reads_checked_upto = since;
        let (committed, _) = horizon.newest(group, &Arc::default());
        Some(Box::new(Self {
            engine: Arc::clone(&context.shared.engine),
            reads,
            snapshot,
            committed,
        }))
    }

    /// Blocks on the disk.
    ///
    /// # Errors
    /// `40001` if a key has such a version.
    pub fn run(&self) -> Result<()> {
        let is_changed = self.finds_a_write();
        let is_changed = is_changed
            .map_err(|error| phantom_mvcc::damage::read_error(self.engine.integrity(), &error))?;
        if is_changed && !mutant!("stored_writes_not_compared") {
            Err(changed_reads())
        } else {
            Ok(())
        }
    }

    fn finds_a_write(&self) -> phantom_lsm::Result<bool> {
        // Intents that were written before the snapshot may have been committed after it.
        let then = self.snapshot.visibility();
        let above = then.hidden.iter().fold(then.at, |above, at| above.min(at.saturating_sub(1)));
        let stored = self.engine.snapshot();
        for (start, end) in self.reads.under(&[]) {
            let mut history =
                self.engine.history(&stored, Keyspace::DATA, (&start, &end), above)?;
            while let Some(version) = history.current() {
                if self.committed.sees(version.timestamp) && !then.sees(version.timestamp) {
                    return Ok(true);
                }
                history.advance()?;
            }
        }
        Ok(false)
    }
}
