//! Orders a split with other splits, and with the tables that join its colocation meanwhile.
//!
//! Two locks do so, on names that no object can have. One belongs to a database, the other to a colocation in
//! it:
//!
//! - A split holds the database's lock throughout. Two splits of one shard would otherwise fill the same
//!   keys.
//! - Joining tables share the colocation's lock until they commit, and a split takes it with its tables.
//!   Under that lock, each side looks for the other in the newest catalog.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, mutant, sqlstate};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_leader::catalog::{OwnObjects, name_key};
use phantom_leader::work::{Expected, RowPut};
use phantom_mvcc::key::RelationId;
use phantom_statement::schema::SchemaChange;

use super::rows::put;
use crate::driver::{SessionId, Sessions, TxnServices};

/// The name that one split of a database locks at a time.
pub(super) fn splits_name(catalog: &CatalogSnapshot) -> Vec<u8> {
    name_key("pg_splits", &catalog.database().oid.to_string())
}

fn members_name(catalog: &CatalogSnapshot, member: &Table) -> Vec<u8> {
    let first_set = member.shard_map().map_or(0, |map| map.initial_sets().start);
    name_key("pg_colocations", &format!("{} {first_set}", catalog.database().oid))
}

/// The lock with which a change begins, if it is a split.
pub(super) fn first_lock(change: &SchemaChange, catalog: &CatalogSnapshot) -> Option<RowPut> {
    change
        .is_split()
        .then(|| put(RelationId::NAMES, splits_name(catalog), None, Expected::Anything))
}

/// The part that a schema change has in a colocation.
pub(super) enum ColocationGuard {
    /// It adds tables beside these members.
    Joins(Vec<Arc<Table>>),
    /// It splits a shard of this table, and of all others like it.
    Splits(Arc<Table>),
}

impl ColocationGuard {
    /// The guard of a change, if it gives tables other shards.
    pub fn of(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Option<Self> {
        if mutant!("split_misses_a_joining_table") {
            return None;
        }
        // A new partition changes its parent, which already excludes a split.
        let (old, new) = objects.iter().find_map(|(oid, object)| {
            let old = catalog.table_by_oid(*oid)?;
            let new = object.as_ref()?.table()?;
            (new.may_split() && new.partition.is_none() && old.shard_map() != new.shard_map())
                .then_some((old, new))
        })?;
        if old.storage_id == new.storage_id {
            return Some(Self::Splits(Arc::clone(old)));
        }
        let members: Vec<_> = catalog.splitting_with(new).cloned().collect();
        (!members.is_empty()).then_some(Self::Joins(members))
    }

    /// The lock that a joiner takes with its descriptors.
    pub fn shared_lock(&self, catalog: &CatalogSnapshot) -> Option<RowPut> {
        let Self::Joins(members) = self else { return None };
        Some(put(
            RelationId::NAMES,
            members_name(catalog, members.first()?),
            None,
            Expected::Held(Vec::new()),
        ))
    }

    /// The key that a split locks with its tables.
    pub fn exclusive_key(&self, catalog: &CatalogSnapshot) -> Option<Vec<u8>> {
        let Self::Splits(table) = self else { return None };
        Some(RelationId::NAMES.key(&members_name(catalog, table)))
    }

    /// Checks a catalog that has the change, and is newer than its lock.
    ///
    /// # Errors
    /// `40001` if only some tables of the colocation are split.
    pub fn check(&self, catalog: &CatalogSnapshot) -> Result<()> {
        let other = match self {
            Self::Joins(members) => members.iter().find(|member| {
                catalog.table_by_oid(member.oid).is_some_and(|current| {
                    current.is_split() && current.shard_map() != member.shard_map()
                })
            }),
            Self::Splits(former) => catalog.splitting_with(former).next(),
        };
        other.map_or(Ok(()), |table| {
            let message = format!(
                "could not serialize access: colocated table \"{}\" got other shards meanwhile",
                table.name
            );
            Err(Error::new(sqlstate::SERIALIZATION_FAILURE, message))
        })
    }
}

/// Ends a change that has waited to check its colocation, unless it was cancelled.
pub(in crate::driver) fn recheck_change(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
) {
    let session = &mut sessions.live[id];
    let catalog = sessions.catalogs.of(session);
    let change = session.running.as_mut().and_then(|running| running.procedure.change_mut());
    if let Some(end) = change.and_then(|change| change.recheck(&catalog)) {
        sessions.end_running(services, id, end);
    }
}
