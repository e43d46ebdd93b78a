//! *Intents*: the provisional writes of transactions that are too large for one log entry.
//!
//! Such a transaction writes its rows in batches before it commits, as ordinary versions. All
//! versions of one entry have that entry's timestamp, which is unique in the group. They are
//! invisible to other transactions until the commit. Then all become visible at once to reads at or
//! above the commit timestamp, without being rewritten.
//!
//! The status of each such timestamp is stored in a *record*, in a separate keyspace. A timestamp
//! without a record either committed long ago or has no versions left: a committed record is
//! deleted once no read is older, and an aborted one once compactions have removed its versions.
//!
//! The read of changes needs the commit timestamps of intents. So an entry that deletes committed
//! records also writes the group's *floor record*, with the newest of their commits. It has the form
//! of an aborted record at timestamp 0, which is harmless to releases that do not know it.
//!
//! ```text
//! record   group u64 | timestamp u64      big endian
//!          -> fate u8 (0 pending, 1 aborted, 2 committed) | commit timestamp u64, little endian
//! ```

use std::cell::OnceCell;

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Map, Set, Timestamp, mutant};
use phantom_lsm::{Batch, Keyspace, OpKind, Ops};

use crate::key::DATA;

/// The keyspace of intent records.
pub const RECORDS: Keyspace = Keyspace::TRANSACTIONS;

/// The status of the intents written at one timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntentStatus {
    /// Undecided: only their own transaction sees them.
    Pending,
    /// Aborted: no read will ever see them.
    Aborted,
    /// Committed: reads at or above this timestamp see them.
    Committed(Timestamp),
}

impl IntentStatus {
    /// Adds to `ops` a record with this status for the intents written at `at`.
    pub fn write(self, group: GroupId, at: Timestamp, ops: &mut Batch) {
        let (status, commit) = match self {
            Self::Pending => (0, Timestamp::MIN),
            Self::Aborted => (1, Timestamp::MIN),
            Self::Committed(commit) => (2, commit),
        };
        let mut value = vec![status];
        value.extend_from_slice(&commit.0.to_le_bytes());
        ops.put(RECORDS, &record_key(group, at), &value);
    }
}

/// Adds to `ops` the deletion of an intent record.
pub fn forget(group: GroupId, at: Timestamp, ops: &mut Batch) {
    ops.delete(RECORDS, &record_key(group, at));
}

/// Adds to `ops` the deletion of committed records, none of which was committed after `upto`.
pub fn forget_committed(group: GroupId, intents: &[Timestamp], upto: Timestamp, ops: &mut Batch) {
    for at in intents {
        forget(group, *at, ops);
    }
    if !intents.is_empty() {
        let value = [&[1][..], &upto.0.to_le_bytes()].concat();
        ops.put(RECORDS, &record_key(group, Timestamp::MIN), &value);
    }
}

/// Decodes a floor record; `None` for any other.
pub fn read_floor(key: &[u8], value: &[u8]) -> Option<(GroupId, Timestamp)> {
    let (group, ..) = read_record(key, value).filter(|(_, at, _)| *at == Timestamp::MIN)?;
    Some((group, Timestamp(u64::from_le_bytes(*value.last_chunk()?))))
}

fn record_key(group: GroupId, at: Timestamp) -> Vec<u8> {
    [group.0.to_be_bytes(), at.0.to_be_bytes()].concat()
}

/// Decodes an intent record; `None` if the bytes are malformed.
pub fn read_record(key: &[u8], value: &[u8]) -> Option<(GroupId, Timestamp, IntentStatus)> {
    let (group, at) = key.split_first_chunk::<8>()?;
    let at: &[u8; 8] = at.try_into().ok()?;
    let (status, commit) = value.split_first()?;
    let commit: &[u8; 8] = commit.try_into().ok()?;
    let status = match status {
        0 => IntentStatus::Pending,
        1 => IntentStatus::Aborted,
        2 => IntentStatus::Committed(Timestamp(u64::from_le_bytes(*commit))),
        _ => return None,
    };
    Some((GroupId(u64::from_be_bytes(*group)), Timestamp(u64::from_be_bytes(*at)), status))
}

/// Whether a batch writes intents. Such a batch begins with their record.
pub fn writes_intents(ops: &[u8]) -> bool {
    let first = Ops::new(ops).flatten().next().filter(|op| op.keyspace == RECORDS);
    first
        .and_then(|op| read_record(op.key, op.value))
        .is_some_and(|(_, _, status)| status == IntentStatus::Pending)
}

/// The timestamp from which reads see a batch's writes; `None` if it writes nothing visible.
///
/// Each entry has one such timestamp. A group's entries are ordered by it, except for cross-group
/// commits.
pub fn visible_from(ops: &[u8]) -> Option<Timestamp> {
    let ops = Ops::new(ops).map(|op| op.expect("a batch was checked before"));
    ops.filter(|op| op.kind == OpKind::Put || op.keyspace == Keyspace(DATA)).find_map(|op| {
        if op.keyspace == Keyspace(DATA) {
            return Some(Timestamp(op.timestamp()));
        }
        let record = (op.keyspace == RECORDS).then(|| read_record(op.key, op.value)).flatten();
        record.and_then(|(_, _, status)| match status {
            IntentStatus::Committed(commit) => Some(commit),
            IntentStatus::Pending | IntentStatus::Aborted => None,
        })
    })
}

/// The intent records of one group. A bulk load leaves thousands of committed records and every
/// statement consults them, so a read at the current time must not scan those.
#[derive(Debug, Default)]
pub(crate) struct Records {
    statuses: Map<Timestamp, IntentStatus>,
    pending: Set<Timestamp>,
    aborted: Set<Timestamp>,
    /// The sorted union of `pending` and `aborted`. Computed lazily, because one commit decides
    /// many records at once.
    unseen: OnceCell<Arc<[u64]>>,
    /// The newest known commit timestamp.
    newest: Timestamp,
    /// The oldest intent that was committed since this was last taken.
    pub newly_committed: Option<Timestamp>,
    /// Committed intents that every read sees, whose records can be deleted.
    settled: Vec<Timestamp>,
    /// The newest commit whose record was settled here, or deleted by any leader.
    pub forgotten_upto: Timestamp,
}

impl Records {
    /// Records a status. Committed and aborted are final: a later `Pending` is ignored.
    pub fn set(&mut self, at: Timestamp, status: IntentStatus) {
        let before = self.statuses.get(&at).copied();
        if before == Some(status) || status == IntentStatus::Pending && before.is_some() {
            return;
        }
        assert!(
            before.is_none_or(|earlier| earlier == IntentStatus::Pending),
            "{at:?}: {status:?} after {before:?}"
        );
        self.statuses.insert(at, status);
        self.pending.remove(&at);
        match status {
            IntentStatus::Pending => _ = self.pending.insert(at),
            IntentStatus::Aborted => _ = self.aborted.insert(at),
            IntentStatus::Committed(commit) => {
                self.newest = self.newest.max(commit);
                self.newly_committed =
                    Some(self.newly_committed.map_or(at, |oldest| oldest.min(at)));
            }
        }
        self.unseen.take();
    }

    /// The intent timestamps that are invisible to a read at `read`.
    pub fn hidden(&self, read: Timestamp) -> Arc<[u64]> {
        if self.newest <= read || mutant!("intents_seen_before_their_commit") {
            let unseen = || self.pending.union(&self.aborted).map(|at| at.0).collect();
            return Arc::clone(self.unseen.get_or_init(unseen));
        }
        let is_hidden = |status: &IntentStatus| match status {
            IntentStatus::Committed(commit) => *commit > read,
            IntentStatus::Pending | IntentStatus::Aborted => true,
        };
        self.statuses.iter().filter(|(_, status)| is_hidden(status)).map(|(at, _)| at.0).collect()
    }

    /// The intents that were committed after a timestamp, each with its commit.
    pub fn committed_after(&self, after: Timestamp) -> Map<u64, u64> {
        if self.newest <= after {
            return Map::new();
        }
        let committed = self.statuses.iter().filter_map(|(at, status)| match status {
            IntentStatus::Committed(commit) if *commit > after => Some((at.0, commit.0)),
            _ => None,
        });
        committed.collect()
    }

    /// The pending intents.
    pub fn pending(&self) -> Vec<Timestamp> {
        self.pending.iter().copied().collect()
    }

    /// The aborted intents, sorted.
    pub fn aborted(&self) -> Arc<[u64]> {
        self.aborted.iter().map(|at| at.0).collect()
    }

    /// The timestamp up to which versions can be collected, at most `wanted`. The versions beneath
    /// an intent must stay while any read cannot see that intent.
    pub fn collectable(&self, wanted: Timestamp) -> Timestamp {
        let mut below = wanted;
        // Newest first: lowering the bound for one intent may hide the commits of older ones.
        for (at, status) in self.statuses.iter().rev() {
            let is_seen_by_all = match status {
                IntentStatus::Pending => false,
                // Aborted versions are removed separately and shadow nothing.
                IntentStatus::Aborted => true,
                IntentStatus::Committed(commit) => *commit <= below,
            };
            if !is_seen_by_all {
                below = below.min(Timestamp(at.0.saturating_sub(1)));
            }
        }
        below
    }

    /// Moves the intents that committed at or below `horizon` to the settled list.
    pub fn settle(&mut self, horizon: Timestamp) {
        let is_settled = |status: &IntentStatus| match status {
            IntentStatus::Committed(at) => *at <= horizon || mutant!("record_forgotten_early"),
            _ => false,
        };
        let settled =
            self.statuses.iter().filter(|(_, status)| is_settled(status)).map(|(at, _)| *at);
        let settled: Vec<Timestamp> = settled.collect();
        for at in &settled {
            if let Some(IntentStatus::Committed(commit)) = self.statuses.remove(at) {
                self.forgotten_upto = self.forgotten_upto.max(commit);
            }
        }
        self.settled.extend(settled);
    }

    /// Forgets aborted intents whose versions are all gone.
    pub fn forget_aborted(&mut self, at: Timestamp) {
        if self.aborted.remove(&at) {
            self.statuses.remove(&at);
            self.unseen.take();
        }
    }

    /// Takes the committed intents whose records can be deleted; each is returned once.
    pub fn take_settled(&mut self) -> Vec<Timestamp> {
        std::mem::take(&mut self.settled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(statuses: &[(u64, IntentStatus)]) -> Records {
        let mut records = Records::default();
        for (at, status) in statuses {
            records.set(Timestamp(*at), *status);
        }
        records
    }

    #[test]
    fn intents_are_seen_from_their_commit_on_all_at_once() {
        let commit = IntentStatus::Committed(Timestamp(20));
        let records = records(&[
            (5, commit),
            (9, commit),
            (12, IntentStatus::Aborted),
            (30, IntentStatus::Pending),
        ]);
        assert_eq!(*records.hidden(Timestamp(19)), [5, 9, 12, 30]);
        assert_eq!(*records.hidden(Timestamp(20)), [12, 30]);
        assert_eq!(records.pending(), [Timestamp(30)]);
        assert_eq!(*records.aborted(), [12]);
    }

    #[test]
    fn hidden_intents_follow_each_commit_and_abort() {
        let mut records = records(&[(5, IntentStatus::Pending), (9, IntentStatus::Pending)]);
        assert_eq!(*records.hidden(Timestamp::MAX), [5, 9]);
        records.set(Timestamp(5), IntentStatus::Committed(Timestamp(20)));
        records.set(Timestamp(9), IntentStatus::Aborted);
        records.set(Timestamp(9), IntentStatus::Pending);
        assert_eq!((&*records.hidden(Timestamp::MAX), records.pending()), (&[9][..], vec![]));
    }

    #[test]
    fn versions_below_intents_stay_until_all_reads_see_those() {
        let at = |below| Timestamp(below);
        let one = records(&[(5, IntentStatus::Committed(at(20))), (12, IntentStatus::Aborted)]);
        assert_eq!(one.collectable(at(25)), at(25));
        assert_eq!(one.collectable(at(20)), at(20));
        assert_eq!(one.collectable(at(19)), at(4));
        // The pending intent lowers the bound below the older intent's commit.
        let two = records(&[(5, IntentStatus::Committed(at(20))), (10, IntentStatus::Pending)]);
        assert_eq!(two.collectable(at(25)), at(4));
    }

    #[test]
    fn a_record_is_settled_once_when_every_read_sees_its_intents() {
        let mut records =
            records(&[(5, IntentStatus::Committed(Timestamp(20))), (30, IntentStatus::Pending)]);
        records.settle(Timestamp(19));
        assert_eq!(records.take_settled(), []);
        records.settle(Timestamp(20));
        assert_eq!((records.take_settled(), records.take_settled()), (vec![Timestamp(5)], vec![]));
        assert_eq!(*records.hidden(Timestamp(40)), [30]);
    }

    #[test]
    fn a_record_round_trips_and_a_damaged_one_is_refused() {
        for status in
            [IntentStatus::Pending, IntentStatus::Aborted, IntentStatus::Committed(Timestamp(7))]
        {
            let mut ops = Batch::new();
            status.write(GroupId(2), Timestamp(9), &mut ops);
            let op = phantom_lsm::Ops::new(ops.bytes()).next().expect("one").expect("whole");
            assert_eq!(read_record(op.key, op.value), Some((GroupId(2), Timestamp(9), status)));
            assert_eq!(read_record(&op.key[1..], op.value), None);
            assert_eq!(read_record(op.key, &op.value[1..]), None);
        }
    }
}
