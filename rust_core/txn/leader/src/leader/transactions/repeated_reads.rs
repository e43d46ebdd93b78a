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
    changed_since_use, is_marked, mark_key, may_be_marked, of_holder, of_holders_writes,
};
use crate::leader::{Context, GroupLeader};

/// The marks of more tables are looked up on a worker.
const INLINE_TABLES_MAX: usize = 32;

/// The relations that a transaction has used before a statement. Each OID comes with a timestamp from before its first use.
#[derive(Clone, Debug, Default, PartialEq, Eq, minicbor::Encode, minicbor::Decode)]
pub struct RepeatedReads {
    /// The tables and sequences that the statement uses again.
    #[n(0)]
    pub again: Vec<(u32, u64)>,
    /// All tables that earlier statements have read, or `ANY_TABLE`.
    #[n(1)]
    pub earlier: Vec<(u32, u64)>,
    /// The tables of the statement, in which a holder of one of those may have written. Parents stand for their partitions.
    #[n(2)]
    pub tables: Vec<u32>,
}

impl RepeatedReads {
    /// Stands for a list of tables that is too long.
    pub const ANY_TABLE: u32 = 0;

    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        self.again.is_empty() && self.tables.is_empty()
    }

    /// The marks that show whether a holder has written the statement's tables, each with the time of the first read.
    fn written_marks(&self) -> impl Iterator<Item = (u32, u64)> {
        let since = self.earlier.iter().map(|(_, since)| *since).min().unwrap_or(u64::MAX);
        self.tables.iter().map(move |table| (of_holders_writes(*table), since))
    }

    /// Whether cached rows alone show that the statement passes in a group.
    pub(in crate::leader) fn pass_cached(&self, group: GroupId, newest: &View) -> bool {
        let mut marks = self.again.iter().copied().chain(self.written_marks());
        self.again.len().max(self.tables.len()) <= INLINE_TABLES_MAX
            && !marks.any(|mark| may_be_marked(newest, set_of_group(group), mark))
    }

    /// Whether the marks of a group fail the statement. Blocks on the disk.
    ///
    /// A holder's marks do not pair its tables, because their number would be a product. So two holders may pass for one.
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
        let mut held = self.earlier.iter().map(|(table, since)| (of_holder(*table), *since));
        Ok(has_any(&mut self.again.iter().copied())?
            || has_any(&mut self.written_marks())? && (has_any_table || has_any(&mut held)?))
    }

    /// The keys of all marks that `conflict` may read.
    fn keys(&self, group: GroupId) -> Vec<Vec<u8>> {
        let numbers = self.again.iter().copied().chain(self.written_marks()).map(|it| it.0);
        let held = self.earlier.iter().map(|(table, _)| of_holder(*table));
        numbers.chain(held).map(|number| mark_key(set_of_group(group), number)).collect()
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
    let of_references = active.job.references_at().map(|_| GroupId::ROWS);
    for group in [leader.group].into_iter().chain(of_references) {
        let (sight, _) = context.shared.horizon.newest(group, &active.scope.intents);
        let reader = Reader::newest(Arc::clone(&context.shared.engine), sight);
        let newest = View::new(reader, &active.overlay);
        let keys = if leader.shards.prepared.is_empty() { Vec::new() } else { reads.keys(group) };
        let marks = leader.shards.prepared.over(&newest, &keys);
        if !reads.pass_cached(group, &marks) {
            check.0.push((reads.clone(), group, marks.into_owned()));
        }
    }
    check
}
