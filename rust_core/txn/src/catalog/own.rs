//! The catalog as seen by a transaction that has changed schemas.
//!
//! The transaction's own descriptors overlay the applied ones, just as its rows overlay committed
//! rows. Both its gateway and the leader of its rows use this view.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_mvcc::Overlay;
use phantom_mvcc::key::RelationId;
use phantom_query::catalog::{CatalogSnapshot, FIRST_DATABASE, Object, Statistics, Table};
use phantom_query::statistics::Known;

use super::{Catalog, KnownTables, key_number};

/// The descriptors that a transaction has written, by OID; `None` marks a dropped object.
pub type OwnObjects = Vec<(u32, Option<Object>)>;

/// The descriptors that a transaction has written or dropped.
///
/// # Errors
/// `XX001` for rows that no replica could apply.
pub fn own_objects(own: &Overlay) -> Result<OwnObjects> {
    let tables = RelationId::TABLES;
    let rows = own.span(&tables.prefix(), &tables.end());
    rows.map(|(key, own)| {
        let oid = RelationId::parse(key).and_then(|(_, columns)| key_number(columns));
        let object = own.row.as_deref().map(Object::decode).transpose()?;
        match oid {
            Some(oid) if object.as_ref().is_none_or(|object| object.oid() == oid) => {
                Ok((oid, object))
            }
            _ => Err(Error::internal("a descriptor stands under a key that is not its own")),
        }
    })
    .collect()
}

/// The table statistics that a transaction has written.
pub fn own_statistics(own: &Overlay) -> KnownTables {
    let relation = RelationId::STATISTICS;
    let rows = own.span(&relation.prefix(), &relation.end());
    let known = rows.filter_map(|(key, own)| {
        let oid = RelationId::parse(key).and_then(|(_, columns)| key_number(columns))?;
        let statistics = own.row.as_deref().and_then(|row| Statistics::decode(row).ok()?);
        Some((oid, statistics.map(Arc::new)))
    });
    known.collect()
}

/// The changes as seen from a database.
pub fn seen_from(database: u32, changes: &OwnObjects) -> OwnObjects {
    let seen = |object: &Object| object.clone().seen_from(database);
    changes.iter().map(|(oid, object)| (*oid, object.as_ref().and_then(seen))).collect()
}

/// Overlays a transaction's changes on a catalog snapshot.
fn with_own(
    applied: Arc<CatalogSnapshot>,
    changed: OwnObjects,
    own: &Overlay,
) -> Arc<CatalogSnapshot> {
    let known = own_statistics(own);
    if changed.is_empty() && known.is_empty() {
        return applied;
    }
    Arc::new(applied.with(applied.version() + 1, changed).with_statistics(known))
}

impl Catalog {
    /// The catalog as seen by a transaction with the writes `own`, from `database` or else the
    /// first database. The snapshot's version is meaningless.
    ///
    /// # Errors
    /// Any error from `own_objects`.
    pub fn seen_by(&self, own: &Overlay, database: Option<u32>) -> Result<Arc<CatalogSnapshot>> {
        let applied = self.of_database(database);
        let changed = seen_from(database.unwrap_or(FIRST_DATABASE), &own_objects(own)?);
        Ok(with_own(applied, changed, own))
    }

    /// Like `seen_by`, across all databases.
    ///
    /// # Errors
    /// Any error from `own_objects`.
    pub fn all_seen_by(&self, own: &Overlay) -> Result<Arc<CatalogSnapshot>> {
        let (applied, changed) = (self.snapshot(), own_objects(own)?);
        Ok(with_own(applied, changed, own))
    }

    /// About how many rows each table has: by its statistics, or else by its size.
    #[expect(clippy::cast_sign_loss, reason = "a count of rows is not negative")]
    pub fn estimated_rows(&self, tables: &[Arc<Table>]) -> Vec<u64> {
        const ROW_BYTES: u64 = 64;
        let rows = |(table, known): (&Arc<Table>, Option<Known>)| match known {
            Some(known) => known.rows as u64,
            None => self.stored_bytes(table, table.storage_id) / ROW_BYTES,
        };
        tables.iter().zip(self.known(tables, &Overlay::default())).map(rows).collect()
    }

    /// The statistics and sizes of a statement's tables, as seen by a transaction with the writes
    /// `own`.
    pub fn known(&self, tables: &[Arc<Table>], own: &Overlay) -> Vec<Option<Known>> {
        let (mut catalog, own) = (self.snapshot(), own_statistics(own));
        if !own.is_empty() {
            self.sizes.clear();
            catalog = Arc::new(catalog.with_statistics(own));
        }
        let size_bytes = |table: &Table| Some(self.planning_bytes(table));
        catalog.known(tables, size_bytes)
    }
}
