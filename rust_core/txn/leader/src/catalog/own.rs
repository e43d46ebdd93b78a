//! The catalog as seen by a transaction that has changed schemas.
//!
//! The transaction's own descriptors overlay the applied ones, just as its rows overlay committed
//! rows. Both its gateway and the leader of its rows use this view.
//!
//! The view is cached with the write buffer, and takes later writes as differences. It is built anew
//! after a schema change is rolled back, or when the applied catalog changes.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set};
use phantom_catalog::statistics::TableEstimate;
use phantom_catalog::{CatalogSnapshot, FIRST_DATABASE, Object, Statistics, Table};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{BufferedRow, CatalogWrites, Overlay};

use super::{Catalog, StatisticsChanges, key_number};

/// The descriptors that a transaction has written, by OID; `None` marks a dropped object.
pub type OwnObjects = Vec<(u32, Option<Object>)>;

type Row<'a> = (&'a Vec<u8>, &'a BufferedRow);

/// The buffered rows of a relation: all of them, or only those with certain keys.
fn rows_of<'a>(
    overlay: &'a Overlay,
    relation: RelationId,
    keys: Option<&Set<&'a Vec<u8>>>,
) -> Vec<Row<'a>> {
    let prefix = relation.prefix();
    let Some(keys) = keys else { return overlay.span(&prefix, &relation.end()).collect() };
    let keys = keys.iter().filter(|key| key.starts_with(&prefix));
    keys.filter_map(|key| Some((*key, overlay.get(key)?))).collect()
}

/// Decodes the descriptors that a transaction has written or dropped.
fn decode_objects(rows: Vec<Row<'_>>) -> Result<OwnObjects> {
    rows.into_iter()
        .map(|(key, write)| {
            let oid = RelationId::parse(key).and_then(|(_, columns)| key_number(columns));
            let object = write.row.as_deref().map(Object::decode).transpose()?;
            match oid {
                Some(oid) if object.as_ref().is_none_or(|object| object.oid() == oid) => {
                    Ok((oid, object))
                }
                _ => Err(Error::internal("a descriptor's OID does not match its key")),
            }
        })
        .collect()
}

/// Decodes the table statistics that a transaction has written.
fn decode_statistics(rows: Vec<Row<'_>>) -> StatisticsChanges {
    let changes = rows.into_iter().filter_map(|(key, write)| {
        let oid = RelationId::parse(key).and_then(|(_, columns)| key_number(columns))?;
        let statistics = write.row.as_deref().and_then(|row| Statistics::decode(row).ok()?);
        Some((oid, statistics.map(Arc::new)))
    });
    changes.collect()
}

/// The changes as seen from a database.
pub(super) fn seen_from(database: u32, changes: &OwnObjects) -> OwnObjects {
    let seen = |object: &Object| object.clone().seen_from(database);
    changes.iter().map(|(oid, object)| (*oid, object.as_ref().and_then(seen))).collect()
}

/// A transaction's catalog, and the state from which it was derived.
struct OwnCatalog {
    applied_version: u64,
    keys: CatalogWrites,
    catalog: Arc<CatalogSnapshot>,
}

/// A transaction's catalogs by database; `None` is the catalog of all databases.
type OwnCatalogs = Map<Option<u32>, OwnCatalog>;

/// Overlays a transaction's changes on the applied catalog of a database, or on that of all databases.
fn with_own(
    applied: Arc<CatalogSnapshot>,
    overlay: &Overlay,
    database: Option<u32>,
) -> Result<Arc<CatalogSnapshot>> {
    let Some(log) = overlay.catalog_log() else { return Ok(applied) };
    let applied_version = applied.version();

    // The cache is taken out, so that no lock is held while rows are decoded.
    let cache = log.cache.lock().take();
    let mut cache: Box<OwnCatalogs> =
        cache.and_then(|attachment| attachment.downcast().ok()).unwrap_or_default();
    let cached = cache.get(&database).filter(|entry| entry.applied_version == applied_version);
    let continued = cached
        .and_then(|entry| Some((&entry.catalog, log.keys.since(&entry.keys)?.collect::<Set<_>>())));
    let (base, keys) = continued.unzip();
    let base = base.unwrap_or(&applied);
    if keys.as_ref().is_some_and(Set::is_empty) {
        let unchanged = Arc::clone(base);
        *log.cache.lock() = Some(cache);
        return Ok(unchanged);
    }

    let mut changed = decode_objects(rows_of(overlay, RelationId::TABLES, keys.as_ref()))?;
    if let Some(database) = database {
        changed = seen_from(database, &changed);
    }
    let statistics = decode_statistics(rows_of(overlay, RelationId::STATISTICS, keys.as_ref()));
    let catalog = if changed.is_empty() && statistics.is_empty() {
        Arc::clone(base)
    } else {
        let mut catalog = base.with(base.version() + 1, changed).with_statistics(statistics);
        catalog.committed = Some(Arc::clone(&applied));
        Arc::new(catalog)
    };

    let derived =
        OwnCatalog { applied_version, keys: log.keys.clone(), catalog: Arc::clone(&catalog) };
    cache.insert(database, derived);
    *log.cache.lock() = Some(cache);
    Ok(catalog)
}

impl Catalog {
    /// The catalog as seen by a transaction with the writes `overlay`, from `database` or else the first
    /// database. The snapshot's version is meaningless.
    ///
    /// # Errors
    /// `XX001` for rows that no replica could apply.
    pub fn seen_by(
        &self,
        overlay: &Overlay,
        database: Option<u32>,
    ) -> Result<Arc<CatalogSnapshot>> {
        with_own(self.of_database(database), overlay, Some(database.unwrap_or(FIRST_DATABASE)))
    }

    /// Like `seen_by`, across all databases.
    ///
    /// # Errors
    /// As `seen_by`.
    pub fn all_seen_by(&self, overlay: &Overlay) -> Result<Arc<CatalogSnapshot>> {
        with_own(self.snapshot(), overlay, None)
    }

    /// Like `all_seen_by`, for the writes of a session on this node, if it has any.
    pub fn with_written(&self, overlay: Option<&Overlay>) -> Arc<CatalogSnapshot> {
        overlay.map_or_else(
            || self.snapshot(),
            |overlay| self.all_seen_by(overlay).expect("written descriptors were validated"),
        )
    }

    /// About how many rows each table has: by its statistics, or else by its size.
    #[expect(clippy::cast_sign_loss, reason = "a count of rows is not negative")]
    pub fn estimated_rows(&self, tables: &[Arc<Table>]) -> Vec<u64> {
        const ROW_BYTES: u64 = 64;
        let rows = |(table, known): (&Arc<Table>, Option<TableEstimate>)| match known {
            Some(known) => known.rows as u64,
            None => self.stored_bytes(table, table.storage_id) / ROW_BYTES,
        };
        tables.iter().zip(self.planner_statistics(tables, &Overlay::default())).map(rows).collect()
    }

    /// The statistics and sizes of a statement's tables, as seen by a transaction with the writes `overlay`.
    pub fn planner_statistics(
        &self,
        tables: &[Arc<Table>],
        overlay: &Overlay,
    ) -> Vec<Option<TableEstimate>> {
        let mut catalog = self.snapshot();
        let written_statistics = decode_statistics(rows_of(overlay, RelationId::STATISTICS, None));
        if !written_statistics.is_empty() {
            self.sizes.clear();
            catalog = Arc::new(catalog.with_statistics(written_statistics));
        }
        let size_bytes = |table: &Table| Some(self.planning_bytes(table));
        catalog.known(tables, size_bytes)
    }
}
