//! Fails a statement that would see the writes of an exclusive lock's holder, after its transaction has read the locked table.
//!
//! The statement's requests list the tables of both, and each group that it reads looks for their marks (`exclusive`). A holder
//! leaves marks wherever it writes. So a read that would see its rows finds them, if it looks after its admission. An open
//! holder has no mark, and fails no reader.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Result};
use phantom_mvcc::key::set_of_group;
use phantom_mvcc::{Reader, RequestId, View};

use super::exclusive::{
    changed_since_use, holder_mark, holders_writes_mark, is_marked, mark_key, may_be_marked,
};
use crate::leader::{Context, GroupLeader};

/// The marks of more tables are looked up on a worker.
const INLINE_TABLES_MAX: usize = 32;

/// The relations that a transaction has used before a statement. Each OID comes with a timestamp from before its first use.
#[derive(Clone, Debug, Default, PartialEq, Eq, minicbor::Encode, minicbor::Decode)]
pub struct RepeatedReads {
    /// The tables and sequences that the statement uses again.
    #[n(0)]
    pub reused: Vec<(u32, u64)>,
    /// All tables that earlier statements have read, or `ANY_TABLE`.
    #[n(1)]
    pub earlier: Vec<(u32, u64)>,
    /// The tables of the statement, which the exclusive holder of a table in `earlier` may have written.
    /// Parents stand for their partitions.
    #[n(2)]
    pub tables: Vec<u32>,
}

impl RepeatedReads {
    /// Stands for a list of tables that is too long.
    pub const ANY_TABLE: u32 = 0;

    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        self.reused.is_empty() && self.tables.is_empty()
    }

    /// The marks that show whether a holder has written the statement's tables, each with the time of the first read.
    fn written_marks(&self) -> impl Iterator<Item = (u32, u64)> {
        let since = self.earlier.iter().map(|(_, since)| *since).min().unwrap_or(u64::MAX);
        self.tables.iter().map(move |table| (holders_writes_mark(*table), since))
    }

    /// Whether cached rows alone show that the statement passes in a group.
    pub(in crate::leader) fn pass_cached(&self, group: GroupId, newest: &View) -> bool {
        let mut marks = self.reused.iter().copied().chain(self.written_marks());
        self.reused.len().max(self.tables.len()) <= INLINE_TABLES_MAX
            && !marks.any(|mark| may_be_marked(newest, set_of_group(group), mark))
    }

    /// Whether the marks of a group fail the statement. Blocks on the disk.
    ///
    /// A holder's marks do not record which locked table goes with which written table, because that would
    /// need a mark for each pair. So the marks of two holders may be mistaken for those of one.
    fn conflict(&self, group: GroupId, newest: &View) -> Result<bool> {
        let has_any = |marks: &mut dyn Iterator<Item = (u32, u64)>| -> Result<bool> {
            for mark in marks {
                if is_marked(newest, set_of_group(group), mark)? {
                    return Ok(true);
                }
            }
            Ok(false)
        };
        let has_any_table = self.earlier.iter().any(|(table, _)| *table == Self::ANY_TABLE);
        let mut holder_marks =
            self.earlier.iter().map(|(table, since)| (holder_mark(*table), *since));
        Ok(has_any(&mut self.reused.iter().copied())?
            || has_any(&mut self.written_marks())?
                && (has_any_table || has_any(&mut holder_marks)?))
    }

    /// The keys of all marks that `conflict` may read.
    fn keys(&self, group: GroupId) -> Vec<Vec<u8>> {
        let numbers =
            self.reused.iter().copied().chain(self.written_marks()).map(|(number, _)| number);
        let holder_marks = self.earlier.iter().map(|(table, _)| holder_mark(*table));
        numbers.chain(holder_marks).map(|number| mark_key(set_of_group(group), number)).collect()
    }
}

/// The reads that cached rows could not confirm, each with a group and a view of its marks.
#[derive(Default)]
pub struct MarkCheck(Vec<(RepeatedReads, GroupId, View)>);

impl MarkCheck {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Blocks on the disk.
    ///
    /// # Errors
    /// `40001` if a table was marked since its first read.
    pub fn run(&self) -> Result<()> {
        for (reads, group, marks) in &self.0 {
            if reads.conflict(*group, marks)? {
                return Err(changed_since_use("a table or sequence"));
            }
        }
        Ok(())
    }
}

/// Checks the repeated reads of an admitted request as far as cached rows allow, and returns the rest.
pub(in crate::leader) fn check_marks(
    leader: &GroupLeader,
    context: &Context<'_>,
    request: RequestId,
) -> MarkCheck {
    let active = &leader.active[request];
    let reads = &active.repeated_reads;
    let mut check = MarkCheck::default();
    if reads.is_empty() {
        return check;
    }

    // A query in a shard reads local and reference tables from this node's replica.
    let reference_group = active.job.references_at().map(|_| GroupId::ROWS);
    for group in [leader.group].into_iter().chain(reference_group) {
        let (visibility, _) = context.shared.horizon.newest(group, &active.scope.intents);
        let reader = Reader::newest(Arc::clone(&context.shared.engine), visibility);
        let newest = View::new(reader, &active.overlay);
        let keys = if leader.shards.prepared.is_empty() { Vec::new() } else { reads.keys(group) };
        let marks = leader.shards.prepared.with_decided_rows(&newest, &keys);
        if !reads.pass_cached(group, &marks) {
            check.0.push((reads.clone(), group, marks.into_owned()));
        }
    }
    check
}
