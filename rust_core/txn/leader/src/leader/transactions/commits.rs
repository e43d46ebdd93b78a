//! A record of recent commits, from which a gateway learns the outcome of a transaction whose leader was
//! lost.
//!
//! Each replica records the commits that it applies, and a new leader answers only after applying all entries
//! of its predecessors. A transaction that is missing from the record has not committed and never will,
//! provided that the record reaches back to the transaction's start.

use phantom_base::sync::Mutex;
use phantom_base::{GroupId, Map, Timestamp, mutant};
use phantom_groups::entry::TxnId;

/// The length of a generation, in milliseconds. Two generations are kept.
const GENERATION_MS: u64 = 20_000;
/// The limit on transactions in one generation.
const COUNT_MAX: usize = 100_000;
/// The clock skew allowed for, in milliseconds. A transaction's start time comes from its gateway's clock.
const CLOCK_SKEW_MS: u64 = 1_000;

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitStatus {
    /// Committed at this timestamp.
    Committed(Timestamp),
    /// Not committed.
    NotCommitted,
    /// The transaction is older than the record.
    Unknown,
}

/// The commits of one group, in two generations.
#[derive(Debug, Default)]
struct RecentCommits {
    /// The record is complete for commits after this timestamp.
    from: Timestamp,
    older: Map<TxnId, Timestamp>,
    newer: Map<TxnId, Timestamp>,
    /// When the newer generation began.
    began: Timestamp,
}

/// Recently committed transactions, by group.
#[derive(Debug, Default)]
pub struct Commits(Mutex<Map<GroupId, RecentCommits>>);

impl Commits {
    /// Starts an empty record for a group. Commits up to `from` are unknown.
    pub fn begin(&self, group: GroupId, from: Timestamp) {
        self.0
            .lock()
            .insert(group, RecentCommits { from, began: from, ..RecentCommits::default() });
    }

    /// Records a commit.
    pub fn add(&self, group: GroupId, txn: TxnId, at: Timestamp) {
        let mut groups = self.0.lock();
        let recent = groups.entry(group).or_default();
        let is_old = at.ms() >= recent.began.ms() + GENERATION_MS;
        if is_old || recent.newer.len() >= COUNT_MAX {
            recent.from = recent.began;
            recent.older = std::mem::take(&mut recent.newer);
            recent.began = at;
        }
        recent.newer.insert(txn, at);
    }

    /// Looks up the outcome of a transaction that is no longer in progress.
    pub fn ended(&self, group: GroupId, txn: TxnId) -> CommitStatus {
        let groups = self.0.lock();
        let Some(recent) = groups.get(&group) else { return CommitStatus::NotCommitted };
        if let Some(at) = recent.newer.get(&txn).or_else(|| recent.older.get(&txn)) {
            return CommitStatus::Committed(*at);
        }
        let is_remembered = super::began(txn).ms() > recent.from.ms() + CLOCK_SKEW_MS;
        let is_certain = is_remembered || recent.from == Timestamp::MIN;
        if is_certain || mutant!("forgotten_commits_denied") {
            CommitStatus::NotCommitted
        } else {
            CommitStatus::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(2);

    fn at(ms: u64) -> Timestamp {
        Timestamp::from_ms(ms)
    }

    fn txn(begun_ms: u64) -> TxnId {
        let mut txn = [7; 16];
        txn[..8].copy_from_slice(&at(begun_ms).0.to_be_bytes());
        txn
    }

    #[test]
    fn an_unrecorded_transaction_has_not_committed_unless_it_predates_the_record() {
        let commits = Commits::default();
        commits.begin(GROUP, at(50_000));
        commits.add(GROUP, txn(60_000), at(60_001));
        let ended = |begun| commits.ended(GROUP, txn(begun));
        assert_eq!(ended(60_000), CommitStatus::Committed(at(60_001)));
        assert_eq!(
            [ended(49_000), ended(50_900), ended(51_001)],
            [CommitStatus::Unknown, CommitStatus::Unknown, CommitStatus::NotCommitted]
        );
    }

    #[test]
    fn an_old_commit_becomes_unknown_and_is_never_denied() {
        let commits = Commits::default();
        let step = GENERATION_MS / 4;
        for number in 1..100 {
            let now = number * step;
            commits.add(GROUP, txn(now), at(now + 1));
            for past in 1..=number {
                let ended = commits.ended(GROUP, txn(past * step));
                assert_ne!(ended, CommitStatus::NotCommitted, "{past} at {number}");
                let is_young = (number - past) * step < GENERATION_MS;
                assert!(!is_young || ended != CommitStatus::Unknown, "{past} at {number}");
            }
        }
        assert_eq!(commits.ended(GROUP, txn(99 * step + 7)), CommitStatus::NotCommitted);
    }

    #[test]
    fn a_flood_of_commits_is_bounded() {
        let commits = Commits::default();
        for number in 0..3 * COUNT_MAX as u64 {
            let mut id = txn(30_000);
            id[8..].copy_from_slice(&number.to_be_bytes());
            commits.add(GROUP, id, at(30_001 + number / 100_000));
        }
        let groups = commits.0.lock();
        let recent = &groups[&GROUP];
        assert!(recent.newer.len() <= COUNT_MAX && recent.older.len() <= COUNT_MAX);
    }
}
