//! Keeps a split from missing a table that joins its colocation meanwhile.
//!
//! A joining table locks one member until its transaction ends. A split therefore gets its own locks either before,
//! and the joiner starts again, or afterwards, and then finds the new table.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_query::catalog::{CatalogSnapshot, Table};
use phantom_txn::catalog::OwnObjects;
use phantom_txn::leader::work::RowPut;

use super::rows::shared_lock;

/// The part that a schema change has in a colocation.
pub(super) enum ColocationGuard {
    /// It adds tables beside this member.
    Joins(Arc<Table>),
    /// It splits a shard of this member, and of the tables with these OIDs.
    Splits(Arc<Table>, Set<u32>),
}

impl ColocationGuard {
    /// The guard of a change, if it gives tables other shards.
    pub fn of(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Option<Self> {
        // A new partition changes its parent, which already excludes a split.
        let (old, new) = objects.iter().find_map(|(oid, object)| {
            let old = catalog.table_by_oid(*oid)?;
            let new = object.as_ref()?.table()?;
            (new.may_split() && new.partition.is_none() && old.shard_map() != new.shard_map())
                .then_some((old, new))
        })?;
        if old.storage_id == new.storage_id {
            return Some(Self::Splits(
                Arc::clone(old),
                objects.iter().map(|(oid, _)| *oid).collect(),
            ));
        }
        let is_unchanged = |member: &&Arc<Table>| objects.iter().all(|(oid, _)| *oid != member.oid);
        catalog.splitting_with(new).find(is_unchanged).cloned().map(Self::Joins)
    }

    /// Returns a joiner's lock, just before the descriptors are written.
    ///
    /// # Errors
    /// `40001` for a split that lacks a table of `catalog`, which must be newer than the split's locks.
    pub fn check(&self, catalog: &CatalogSnapshot) -> Result<Option<RowPut>> {
        match self {
            // Other changes of the member must not void a long copy. Its outdated version makes the lock fail.
            Self::Joins(then) => Ok(catalog.table_by_oid(then.oid).map(|now| {
                let member = if now.shard_map() == then.shard_map() { now } else { then };
                shared_lock(&Table::clone(member).into())
            })),
            Self::Splits(member, oids) => {
                match catalog.splitting_with(member).find(|it| !oids.contains(&it.oid)) {
                    Some(new) => {
                        let message = format!(
                            "could not serialize access: table \"{}\" has joined the split shard",
                            new.name
                        );
                        Err(Error::new(sqlstate::SERIALIZATION_FAILURE, message))
                    }
                    None => Ok(None),
                }
            }
        }
    }
}
