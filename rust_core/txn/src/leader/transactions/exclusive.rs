//! Detects the updates that would be lost because plain reads take no table lock.
//!
//! In PostgreSQL, ACCESS EXCLUSIVE keeps a table's readers from overlapping with its holder. Here they overlap, and
//! the reader's commit fails instead if both have written the same table.
//!
//! The holder's commit writes *marks* in each group where it has rows: one for each table that it has locked, and one
//! for each that it has written. A mark is an empty row beside the idempotency keys, and expires with them.

use phantom_base::{Error, Result, Timestamp, sqlstate};
use phantom_lsm::Cached;
use phantom_mvcc::View;
use phantom_mvcc::key::RelationId;

/// The fact about a table that a mark records.
#[derive(Clone, Copy)]
pub enum TableMark {
    /// A writer has held it in ACCESS EXCLUSIVE mode.
    Locked,
    /// The holder of such a lock has written it.
    Written,
}

impl TableMark {
    /// The mark's whole key. No encoded idempotency key begins with this byte.
    pub fn key(self, set: u32, table: u32) -> Vec<u8> {
        RelationId::outcomes(set).key(&[&[0xFF, self as u8], &table.to_be_bytes()[..]].concat())
    }
}

/// The plain reads of a committing transaction, and the tables that it may have written with their results.
#[derive(Clone, Debug, PartialEq, Eq, minicbor::Encode, minicbor::Decode)]
pub struct UnlockedReads {
    /// The OID of each table, with a timestamp from before its first read.
    #[n(0)]
    pub read: Vec<(u32, u64)>,
    /// The OIDs of the written tables.
    #[n(1)]
    pub written: Vec<u32>,
    /// The set whose marks apply.
    #[n(2)]
    pub set: u32,
}

impl UnlockedReads {
    /// The keys of the marks that may conflict.
    pub(in crate::leader) fn keys(&self) -> Vec<Vec<u8>> {
        let read = self.read.iter().map(|(table, _)| TableMark::Locked.key(self.set, *table));
        read.chain(self.written.iter().map(|table| TableMark::Written.key(self.set, *table)))
            .collect()
    }

    /// Whether cached rows alone show that no table was locked since it was read.
    pub(in crate::leader) fn pass_cached(&self, newest: &View) -> bool {
        self.read.iter().all(|(table, since)| {
            matches!(newest.get_cached(&TableMark::Locked.key(self.set, *table)),
       Ok(Cached::Hit(mark)) if mark.as_ref().is_none_or(|it| it.version().0 <= *since))
        })
    }

    /// Compares the reads with the marks. Blocks on the disk.
    pub(in crate::leader) fn check(&self, newest: &View) -> Result<()> {
        let time = |mark: TableMark, table: u32| -> Result<Timestamp> {
            Ok(newest.get(&mark.key(self.set, table))?.map_or(Timestamp::MIN, |it| it.version()))
        };
        let mut written = Timestamp::MIN;
        for table in &self.written {
            written = written.max(time(TableMark::Written, *table)?);
        }
        for (table, since) in &self.read {
            if written.min(time(TableMark::Locked, *table)?).0 > *since {
                return Err(changed_since_use("a table"));
            }
        }
        Ok(())
    }
}

/// The error for a transaction that has used a relation both before and after an exclusive change of it.
pub fn changed_since_use(relation: &str) -> Error {
    let message = format!(
        "could not serialize access: {relation} was changed under an exclusive lock after this transaction used it"
    );
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
   .with_hint("Retry the transaction. For a table, LOCK TABLE .. IN ACCESS SHARE MODE before the first read prevents this.")
}
