//! Orders a writer's plain reads, which take no table lock, against the holders of exclusive locks.
//!
//! In PostgreSQL, ACCESS EXCLUSIVE keeps a table's readers from overlapping with the lock's holder. Here a
//! transaction locks the tables that it has read only for its commit. It fails if one of them is locked
//! exclusively, or if a holder has committed writes since those reads. It never waits for the holder, because
//! the holder may need the transaction's rows next, and would then be the victim of a deadlock.
//!
//! That holder leaves a *mark* in each group of the table: an empty row beside the idempotency keys, which expires with them.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Timestamp, sqlstate};
use phantom_lsm::Cached;
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{LockTable, Mode, Owner, View};

/// The storage key of a table's mark. No encoded idempotency key begins with these bytes.
pub fn mark_key(set: u32, table: u32) -> Vec<u8> {
    RelationId::outcomes(set).key(&[&[0xFF, 0], &table.to_be_bytes()[..]].concat())
}

/// The bit that `key_changes_mark` sets in an OID.
const KEY_CHANGES: u32 = 1 << 31;

/// The number under which the changes of a table's primary keys are marked and locked, like a table of their own.
pub fn key_changes_mark(table: u32) -> u32 {
    table | KEY_CHANGES
}

/// The bit of the marks with which a holder pairs the tables that it has locked with those that it has written.
const PAIRED: u32 = 1 << 30;

/// The number of a table's mark in the groups where its holder has written other tables.
pub fn holder_mark(table: u32) -> u32 {
    table | PAIRED
}

/// The number of the mark of a table that the holder of another has written.
pub fn holders_writes_mark(table: u32) -> u32 {
    table | PAIRED | KEY_CHANGES
}

/// Whether the mark with a number is newer than a timestamp. Blocks on the disk.
pub(super) fn is_marked(newest: &View, set: u32, (number, since): (u32, u64)) -> Result<bool> {
    Ok(newest.get(&mark_key(set, number))?.is_some_and(|mark| mark.version().0 > since))
}

/// Like `is_marked`, but also true if that would need the disk.
pub(super) fn may_be_marked(newest: &View, set: u32, (number, since): (u32, u64)) -> bool {
    !matches!(newest.get_cached(&mark_key(set, number)),
        Ok(Cached::Hit(mark)) if mark.as_ref().is_none_or(|row| row.version().0 <= since))
}

fn conflict(marked: u32) -> Error {
    if marked & KEY_CHANGES == 0 {
        return changed_since_use("a table or sequence");
    }
    Error::new(sqlstate::SERIALIZATION_FAILURE, "could not serialize access: another transaction has updated primary keys in the table of a locking cursor")
.with_hint("Retry the transaction. The cursor may have missed a row.")
}

/// The storage key that the readers of a table lock when they commit. Locking the table's schema key instead
/// would conflict with CREATE INDEX too.
///
/// An exclusive holder takes this key after the schema keys, so the table's writers never find it taken.
pub fn readers_key(set: u32, table: u32) -> Vec<u8> {
    RelationId::outcomes(set).key(&[&[0xFF, 1], &table.to_be_bytes()[..]].concat())
}

/// The reads without locks that one group checks: those of a committing transaction, or the listing of a cursor.
#[derive(Clone, Debug, Default, PartialEq, Eq, minicbor::Encode, minicbor::Decode)]
pub struct UnlockedReads {
    /// The OID of each table, with a timestamp from before its first read.
    #[n(0)]
    pub read: Vec<(u32, u64)>,
    /// The set whose marks apply.
    #[n(1)]
    pub set: u32,
    /// Before the commit: the OIDs of the tables that the transaction closes to other readers.
    #[n(2)]
    pub closed: Vec<u32>,
    /// The timestamp at which a cursor has listed the keys that the request locks (`listings`).
    #[n(3)]
    pub listed_at: Option<u64>,
}

phantom_base::cbor::scalars!(UnlockedReads);

impl UnlockedReads {
    /// The check of a request that locks keys which were listed `at` a time.
    pub fn of_listing(at: Timestamp) -> Arc<Self> {
        Arc::new(Self { listed_at: Some(at.0), ..Self::default() })
    }

    /// The locks on the readers' keys.
    pub(in crate::leader) fn locks(&self) -> impl Iterator<Item = (Vec<u8>, Mode)> {
        let read = self
            .read
            .iter()
            .filter(|(table, _)| !self.closed.contains(table))
            .map(|(table, _)| (readers_key(self.set, *table), Mode::KeyShare));
        read.chain(self.closed.iter().map(|table| (readers_key(self.set, *table), Mode::Update)))
    }

    /// Fails if another owner has closed one of the read tables.
    pub(in crate::leader) fn check_open(&self, lock_table: &LockTable, owner: Owner) -> Result<()> {
        let is_closed = |(table, _): &(u32, u64)| {
            lock_table.is_taken(owner, &readers_key(self.set, *table), Mode::KeyShare)
        };
        self.read
            .iter()
            .find(|read| is_closed(read))
            .map_or(Ok(()), |(table, _)| Err(conflict(*table)))
    }

    /// The keys of the marks that may conflict.
    pub(in crate::leader) fn keys(&self) -> Vec<Vec<u8>> {
        self.read.iter().map(|(table, _)| mark_key(self.set, *table)).collect()
    }

    /// Whether cached rows alone show that no table was marked since it was read.
    pub(in crate::leader) fn pass_cached(&self, newest: &View) -> bool {
        !self.read.iter().any(|read| may_be_marked(newest, self.set, *read))
    }

    /// Compares the reads with the marks. Blocks on the disk.
    pub(in crate::leader) fn check(&self, newest: &View) -> Result<()> {
        for (table, since) in &self.read {
            if is_marked(newest, self.set, (*table, *since))? {
                return Err(conflict(*table));
            }
        }
        Ok(())
    }
}

/// The error for a transaction that has used a relation both before and after an exclusive change of it.
pub fn changed_since_use(relation: &str) -> Error {
    let message = format!(
        "could not serialize access: {relation} was locked exclusively while this transaction used it"
    );
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
   .with_hint("Retry the transaction. For a table, LOCK TABLE .. IN ACCESS SHARE MODE before the first read prevents this.")
}
