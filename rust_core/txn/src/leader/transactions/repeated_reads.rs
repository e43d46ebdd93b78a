//! Fails a statement that reads a table again after the holder of an exclusive lock on it has committed writes.
//!
//! The statement's requests list such tables, and each group that it reads looks for their marks (`exclusive`). A holder
//! leaves a mark wherever it may write the table. So a read that would see its rows finds the mark, if it looks after its
//! admission. An open holder has no mark, and fails no reader.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Result};
use phantom_mvcc::key::set_of_group;
use phantom_mvcc::{Reader, View};

use super::exclusive::UnlockedReads;
use crate::leader::{Context, GroupLeader, RequestId};

/// The marks of more tables are looked up on a worker.
const INLINE_TABLES_MAX: usize = 32;

/// The OID of each table or sequence that an earlier statement has used, with a timestamp from before that use.
pub type RepeatedReads = Vec<(u32, u64)>;

/// The reads that cached rows could not confirm, each with a view of its marks.
#[derive(Default)]
pub struct MarkCheck(Vec<(UnlockedReads, View)>);

impl MarkCheck {
    /// Adds the check of one group's marks, unless it passes at once.
    pub(in crate::leader) fn add(&mut self, reads: UnlockedReads, marks: &View) {
        if reads.read.len() > INLINE_TABLES_MAX || !reads.pass_cached(marks) {
            self.0.push((reads, marks.clone()));
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Blocks on the disk.
    ///
    /// # Errors
    /// `40001` if a table was marked since its first read.
    pub fn run(&self) -> Result<()> {
        self.0.iter().try_for_each(|(reads, marks)| reads.check(marks))
    }
}

/// The reads as a group checks them.
pub(in crate::leader) fn reads_in(group: GroupId, reads: &RepeatedReads) -> UnlockedReads {
    UnlockedReads { read: reads.clone(), set: set_of_group(group), ..UnlockedReads::default() }
}

/// Checks the repeated reads of an admitted request as far as cached rows allow, and returns the rest.
pub(in crate::leader) fn check_marks(
    leader: &GroupLeader,
    context: &Context<'_>,
    request: RequestId,
) -> MarkCheck {
    let active = &leader.active[request];
    let mut check = MarkCheck::default();
    if active.repeated_reads.is_empty() {
        return check;
    }

    // A query in a shard reads local and reference tables from this node's replica.
    let of_references = active.job.references_at().map(|_| GroupId::ROWS);
    for group in [leader.group].into_iter().chain(of_references) {
        let reads = reads_in(group, &active.repeated_reads);
        let (sight, _) = context.shared.horizon.newest(group, &active.scope.intents);
        let reader = Reader::newest(Arc::clone(&context.shared.engine), sight);
        let newest = View::new(reader, &active.overlay);
        let keys = if leader.shards.prepared.is_empty() { Vec::new() } else { reads.keys() };
        check.add(reads, &leader.shards.prepared.over(&newest, &keys));
    }
    check
}
