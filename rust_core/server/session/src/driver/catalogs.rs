//! The catalog as each session sees it: that of its database, with its transaction's schema changes on top.

use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, FIRST_DATABASE};
use phantom_gateway::front::FrontId;
use phantom_leader::catalog::{Catalog, OwnObjects};
use phantom_mvcc::CatalogWrites;
use phantom_pg_catalog::catalog_view;
use phantom_statement::schema::SchemaChange;

use super::state::Session;

/// The first version number of catalogs that are private to a transaction.
const FIRST_PRIVATE_VERSION: u64 = 1 << 63;

/// A transaction's view of the catalog, and the state from which it was built.
pub(super) struct PrivateCatalog {
    applied_version: u64,
    database: Option<u32>,
    writes: CatalogWrites,
    pub catalog: Arc<CatalogSnapshot>,
}

/// Builds the catalogs of a front's sessions.
pub(super) struct SessionCatalogs {
    /// The catalog that this node has applied.
    pub applied: Catalog,
    front: FrontId,
    /// The next version for a transaction's private catalog. No applied catalog has such a version.
    next_version: u64,
}

impl SessionCatalogs {
    pub fn new(applied: Catalog, front: FrontId) -> Self {
        Self { applied, front, next_version: FIRST_PRIVATE_VERSION + front.number(1) }
    }

    /// The version of the catalog as a session sees it.
    pub fn version_of(&mut self, session: &mut Session) -> u64 {
        if session.transaction.as_ref().is_some_and(|transaction| transaction.changes_catalog) {
            self.of(session).version()
        } else {
            self.applied.version()
        }
    }

    /// The catalog of a session's database, without its transaction's changes.
    pub fn committed(&self, session: &Session) -> Arc<CatalogSnapshot> {
        self.applied.of_database(session.pg.settings().other_database())
    }

    /// The catalog as a session sees it: the applied catalog with its transaction's changes on top.
    pub fn of(&mut self, session: &mut Session) -> Arc<CatalogSnapshot> {
        let database = session.pg.settings().other_database();
        let applied = self.applied.of_database(database);
        let Session { transaction: Some(transaction), pg, .. } = session else {
            return applied;
        };
        let Some(rows) = transaction.catalog_rows().filter(|_| transaction.changes_catalog) else {
            return applied;
        };
        let writes = rows.catalog_log().map_or_default(|log| log.keys.clone());
        if let Some(private) = &transaction.catalog
            && private.applied_version == applied.version()
            && private.database == database
            && private.writes.is_same(&writes)
        {
            return Arc::clone(&private.catalog);
        }

        let private = self
            .applied
            .seen_by(rows, database)
            .expect("descriptors are checked before they are written");
        // Cached plans are valid for one version, so this catalog needs one that no other has.
        let catalog =
            Arc::new(private.with(self.front.take(&mut self.next_version), OwnObjects::new()));
        transaction.catalog = Some(PrivateCatalog {
            applied_version: applied.version(),
            database,
            writes,
            catalog: Arc::clone(&catalog),
        });
        pg.set_catalog_view(catalog_view(Arc::clone(&catalog)));
        catalog
    }

    /// The catalog against which a schema change is decided, and its database. Cluster-wide changes use the
    /// catalog of all databases.
    pub fn for_change(
        &mut self,
        session: &mut Session,
        change: &SchemaChange,
    ) -> (Arc<CatalogSnapshot>, u32) {
        if change.is_of_cluster() {
            return (self.of_cluster(session), FIRST_DATABASE);
        }
        let database = session.pg.settings().other_database().unwrap_or(FIRST_DATABASE);
        (self.of(session), database)
    }

    /// The catalog of all databases, as a session's transaction sees it.
    pub fn of_cluster(&self, session: &Session) -> Arc<CatalogSnapshot> {
        let written_rows =
            session.transaction.as_ref().and_then(|transaction| transaction.catalog_rows());
        self.applied.with_written(written_rows)
    }
}
