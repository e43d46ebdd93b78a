//! The catalog as this node has applied it, and the placement of rows in groups.
//!
//! Descriptors are rows of the first colocation set; every set has its own schema keys. The apply
//! worker passes each batch to `CatalogWatcher`, which decodes the catalog changes and publishes a
//! new snapshot before any proposal of that batch is answered. Readers may keep a snapshot as long
//! as they like.
//!
//! Release 0.1 stored descriptors in the system group. They are not migrated: each stays valid
//! while its table's schema key has the same version, that is, until the table is altered or
//! dropped.

mod churn;
pub mod damage;
mod former;
mod holds;
mod own;
mod placement;
mod sizes;
mod unnamed;

use std::sync::OnceLock;

use phantom_base::sync::{Arc, AtomicBool, AtomicU64, Mutex, Ordering, RwLock};
use phantom_base::{GroupId, Map};
use phantom_catalog::{
    CatalogSnapshot, ClearedIndexes, FIRST_DATABASE, NO_COLOCATION, Object, STATISTICS, Statistics,
    Table,
};
use phantom_groups::entry::BoundTable;
use phantom_groups::{Applied, Observer, Replaced};
use phantom_lsm::{Engine, Keyspace, OpKind, Ops, Visibility};
use phantom_mvcc::key::{DATA, FIRST_SET, RelationId, group_of_set, row_of, set_of_group};
use phantom_mvcc::{Overlay, Reader};
use phantom_pg_catalog::SystemCatalog;
use phantom_types::{
    CatalogView, Datum, Definition, EncodedRows, EvalContext, Label, RelationPart, Relations,
    Right, RowRequest, Securable, SequenceBounds, Sizes,
};

use churn::Churn;
use former::FormerTables;
use holds::Holds;
use own::seen_from;
use sizes::SizeCache;

pub use own::OwnObjects;
pub use placement::{Placement, SYSTEM_SET, ShardSizes};

const _: () =
    assert!(RelationId::STATISTICS.number == STATISTICS, "the statistics relation has two IDs");

/// Changes of table statistics, by OID; `None` removes them.
pub type StatisticsChanges = Vec<(u32, Option<Arc<Statistics>>)>;

/// The newest applied catalog, shared between the apply worker and the binders.
#[derive(Clone, Default)]
pub struct Catalog {
    published: Arc<RwLock<PublishedCatalog>>,
    /// The version of `published`, which each statement reads several times. It is written under that lock.
    version: Arc<AtomicU64>,
    /// The database from which names are seen, if that is not the first.
    database: Option<u32>,
    /// The descriptor version in each table's schema key, by OID.
    schema: Arc<Mutex<Map<u32, u32>>>,
    /// The versions in the schema keys of shards, by set and OID.
    shard_schemas: Arc<Mutex<Map<(u32, u32), u32>>>,
    /// The errors of the shards whose schema keys were damaged at the start, by set.
    lost_shards: Arc<Mutex<Map<u32, phantom_base::Error>>>,
    former: Arc<Mutex<FormerTables>>,
    holds: Holds,
    churn: Arc<Mutex<Churn>>,
    sizes: SizeCache,
    placement: Arc<RwLock<Placement>>,
    /// The sizes of relations by set, as the leaders of shards have announced them.
    remote_sizes: Arc<Mutex<ShardSizes>>,
    /// Set when a range of shards is applied, until the control plane has been notified.
    has_new_ranges: Arc<AtomicBool>,
    /// The storage engine, once the catalog is loaded.
    engine: Arc<OnceLock<Arc<Engine>>>,
}

/// The whole applied catalog, and a lazily built view per database. With one database no view is
/// needed.
#[derive(Clone, Default)]
struct PublishedCatalog {
    all: Arc<CatalogSnapshot>,
    by_database: Map<u32, Arc<CatalogSnapshot>>,
}

impl PublishedCatalog {
    /// Applies changes of objects and statistics.
    fn change(&mut self, version: u64, changes: &OwnObjects, statistics: &StatisticsChanges) {
        for (database, view) in &mut self.by_database {
            let next = view.with(version, seen_from(*database, changes));
            *view = Arc::new(next.with_statistics(statistics.clone()));
        }
        let next = self.all.with(version, changes.clone());
        self.all = Arc::new(next.with_statistics(statistics.clone()));
        let all = &self.all;
        self.by_database
            .retain(|database, _| all.has_databases() && all.database_by_oid(*database).is_some());
    }
}

impl Sizes for Catalog {
    fn relation(&self, oid: u32, part: RelationPart) -> Option<u64> {
        let catalog = self.snapshot();
        let Some(table) = catalog.table_by_oid(oid) else {
            let Some((table, index)) = catalog.index_by_oid(oid) else {
                // A primary key has no storage apart from its table.
                return catalog.relation_name(oid).map(|_| 0);
            };
            let is_main_storage = part == RelationPart::Own;
            return Some(if is_main_storage {
                self.stored_bytes(table, index.storage_id)
            } else {
                0
            });
        };
        Some(match part {
            _ if table.colocation == NO_COLOCATION => 0,
            RelationPart::Own => self.stored_bytes(table, table.storage_id),
            RelationPart::Indexes => {
                let indexes = table.indexes.iter();
                indexes.map(|index| self.stored_bytes(table, index.storage_id)).sum()
            }
        })
    }

    fn database(&self, oid: u32) -> Option<u64> {
        self.snapshot().database_by_oid(oid)?;
        let catalog = self.of_database(Some(oid));
        let parts = catalog
            .tables()
            .flat_map(|table| [(table.oid, RelationPart::Own), (table.oid, RelationPart::Indexes)]);
        Some(parts.filter_map(|(table, part)| self.relation(table, part)).sum())
    }
}

impl Relations for Catalog {
    fn built_ins(&self) -> Vec<phantom_types::Routine> {
        self.relations().built_ins()
    }

    fn user_routine(&self, oid: u32) -> Option<phantom_types::UserRoutine> {
        self.relations().user_routine(oid)
    }

    fn user_routines(&self, schema: &str, name: &str) -> Vec<phantom_types::UserRoutine> {
        self.relations().user_routines(schema, name)
    }

    fn schema(&self, name: &str) -> Option<u32> {
        self.relations().schema(name)
    }

    fn schema_name(&self, oid: u32) -> Option<String> {
        self.relations().schema_name(oid)
    }

    fn role(&self, name: &str) -> Option<u32> {
        self.relations().role(name)
    }

    fn role_name(&self, oid: u32) -> Option<String> {
        self.relations().role_name(oid)
    }

    fn is_superuser(&self, role: u32) -> bool {
        self.relations().is_superuser(role)
    }

    fn database_named(&self, name: &str) -> Option<u32> {
        self.relations().database_named(name)
    }

    fn is_member(&self, role: u32, other: u32, kind: phantom_types::MembershipKind) -> bool {
        self.relations().is_member(role, other, kind)
    }

    fn may_become(&self, role: u32, other: u32) -> bool {
        self.relations().may_become(role, other)
    }

    fn acts_for(&self, role: u32, other: u32) -> bool {
        self.relations().acts_for(role, other)
    }

    fn rights(&self, role: u32, of: Securable) -> Option<(u16, u16)> {
        self.relations().rights(role, of)
    }

    fn oid(&self, schema: &str, name: &str) -> Option<u32> {
        self.relations().oid(schema, name)
    }

    fn name(&self, oid: u32) -> Option<(String, String)> {
        self.relations().name(oid)
    }

    fn kind(&self, oid: u32) -> &'static str {
        self.relations().kind(oid)
    }

    fn definition(&self, of: Definition, names: &CatalogView) -> Option<String> {
        self.relations().definition(of, names)
    }

    fn is_writable(
        &self,
        relation: u32,
        write: Right,
        column: Option<u16>,
        uses_triggers: bool,
    ) -> bool {
        self.relations().is_writable(relation, write, column, uses_triggers)
    }

    fn column_number(&self, table: u32, column: &str) -> Option<u16> {
        self.relations().column_number(table, column)
    }

    fn sequence_of(&self, table: u32, column: &str) -> Option<u32> {
        self.relations().sequence_of(table, column)
    }

    fn comment(&self, class: Option<&str>, oid: u32, column: i32) -> Option<String> {
        self.relations().comment(class, oid, column)
    }

    fn user_type(&self, schema: &str, name: &str) -> Option<u32> {
        self.relations().user_type(schema, name)
    }

    fn array_element(&self, schema: &str, name: &str) -> Option<u32> {
        self.relations().array_element(schema, name)
    }

    fn user_type_name(&self, oid: u32) -> Option<(String, String)> {
        self.relations().user_type_name(oid)
    }

    fn attributes(&self, oid: u32) -> Option<Vec<phantom_types::record::Attribute>> {
        self.relations().attributes(oid)
    }

    fn labels(&self, oid: u32) -> Option<Arc<[Label]>> {
        self.relations().labels(oid)
    }

    fn brief(&self, table: u32, text: &str) -> Option<String> {
        self.relations().brief(table, text)
    }

    fn table_facts(&self, table: u32, role: u32) -> phantom_types::TableFacts {
        self.relations().table_facts(table, role)
    }

    fn published_tables(&self, publication: &str) -> Option<Vec<u32>> {
        self.relations().published_tables(publication)
    }

    fn sequence(&self, oid: u32) -> Option<SequenceBounds> {
        self.relations().sequence(oid)
    }

    fn rows(&self, request: RowRequest<'_>) -> phantom_base::Result<EncodedRows> {
        self.relations().rows(request)
    }

    fn shard_id(
        &self,
        table: u32,
        value: &Datum,
        eval: &EvalContext,
    ) -> phantom_base::Result<Option<i64>> {
        self.relations().shard_id(table, value, eval)
    }

    fn fixed(&self) -> Option<Arc<dyn Relations>> {
        Some(Arc::new(self.relations()))
    }
}

impl Catalog {
    /// About how many bytes a relation takes here, or at its leader if this node has no replica.
    fn bytes_of(&self, set: u32, number: u32) -> u64 {
        match self.local_bytes_of(set, number) {
            0 => self
                .remote_sizes
                .lock()
                .get(&set)
                .and_then(|entries| entries.get(&number).copied())
                .unwrap_or(0),
            bytes => bytes,
        }
    }

    fn local_bytes_of(&self, set: u32, number: u32) -> u64 {
        let relation = RelationId { set, number };
        let (start, end) = (relation.prefix(), relation.end());
        let engine = self.engine.get();
        let bytes = engine.map(|engine| engine.bytes_between_cached(Keyspace(DATA), &start, &end));
        bytes.and_then(Result::ok).unwrap_or_default()
    }

    /// The current snapshot, across all databases.
    #[inline]
    pub fn snapshot(&self) -> Arc<CatalogSnapshot> {
        Arc::clone(&self.published.read().all)
    }

    /// The current snapshot as seen from a database; `None` is the first database.
    pub fn of_database(&self, database: Option<u32>) -> Arc<CatalogSnapshot> {
        let database = database.unwrap_or(FIRST_DATABASE);
        let published = self.published.read();
        if !published.all.has_databases() {
            return Arc::clone(&published.all);
        }
        if let Some(view) = published.by_database.get(&database) {
            return Arc::clone(view);
        }
        drop(published);
        let PublishedCatalog { all, by_database: of } = &mut *self.published.write();
        let view = of.entry(database).or_insert_with(|| Arc::new(all.of_database(database)));
        Arc::clone(view)
    }

    /// A handle that resolves names in a database; `None` is the first database.
    #[must_use]
    pub fn in_database(&self, database: Option<u32>) -> Self {
        Self { database, ..self.clone() }
    }

    fn relations(&self) -> SystemCatalog {
        SystemCatalog(self.of_database(self.database))
    }

    /// The version of the newest snapshot.
    #[inline]
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Sets the indexes of earlier releases that queries may read. The version stays, since no descriptor changes.
    pub fn clear_indexes(&self, cleared: ClearedIndexes) {
        let published = &mut *self.published.write();
        Arc::make_mut(&mut published.all).cleared_indexes = cleared;
        published.by_database.clear();
    }

    /// Changes the snapshot, which must get a new version.
    fn publish(&self, change: impl FnOnce(&mut PublishedCatalog)) {
        let mut published = self.published.write();
        change(&mut published);
        self.version.store(published.all.version(), Ordering::Release);
    }

    /// The descriptor version in a table's schema key in a set, as seen by a transaction with the writes
    /// `overlay`; `None` if there is no such key.
    pub fn schema_version(&self, set: u32, oid: u32, overlay: &Overlay) -> Option<u32> {
        let written = (!overlay.is_empty())
            .then(|| overlay.get(&RelationId::schema(set).key(&number_key(oid))));
        match written.flatten() {
            Some(written) => schema_row(written.row.as_deref()?).map(|(version, _)| version),
            None if set == FIRST_SET => self.schema.lock().get(&oid).copied(),
            None => self.shard_schemas.lock().get(&(set, oid)).copied(),
        }
    }

    /// The retention holds.
    pub fn holds(&self) -> &Holds {
        &self.holds
    }

    /// Sets the placement of rows.
    pub fn place(&self, placement: Placement) {
        *self.placement.write() = placement;
        self.sizes.clear();
    }

    /// The colocation sets of this node's readable replicas, including the system set.
    pub fn sets(&self) -> Vec<u32> {
        self.placement.read().sets().collect()
    }

    /// The group that has the catalog itself.
    #[inline]
    pub fn group(&self) -> GroupId {
        self.group_of(RelationId::TABLES.set).expect("the catalog belongs to a group")
    }

    /// The placement as CBOR.
    pub fn encode_placement(&self) -> Vec<u8> {
        self.placement.read().encode()
    }

    /// Loads the catalog from the engine. Call once, after `place` and before the first batch is
    /// applied.
    ///
    /// # Errors
    /// `XX001` for damaged rows, except in a shard of which this node is the only voter.
    pub fn load(
        &self,
        engine: &Arc<Engine>,
        is_only_voter: impl Fn(GroupId) -> bool,
    ) -> phantom_base::Result<()> {
        self.engine.get_or_init(|| Arc::clone(engine));
        let reader = Reader::newest(engine.clone(), Visibility::up_to(u64::MAX));
        for set in self.sets().into_iter().filter(|set| *set > FIRST_SET) {
            match self.load_shard(&reader, set) {
                Err(error) if is_only_voter(group_of_set(set)) => {
                    self.lose_shard(engine, set, error)?;
                }
                loaded => loaded?,
            }
        }
        self.load_objects(&reader, engine.position(self.group().0))
    }

    fn load_shard(&self, reader: &Reader, set: u32) -> phantom_base::Result<()> {
        let versions = unnamed::schema_versions(set, reader)?.into_iter();
        self.shard_schemas.lock().extend(versions.map(|(oid, version)| ((set, oid), version)));
        Ok(())
    }

    /// Replaces the catalog in memory by the stored one, which is applied up to `position`.
    fn load_objects(&self, reader: &Reader, position: u64) -> phantom_base::Result<()> {
        self.holds.load(reader)?;
        let schema = unnamed::schema_versions(FIRST_SET, reader)?;

        // Load the former descriptors of tables.
        let (mut former, mut oids) = (FormerTables::default(), Vec::new());
        let relation = RelationId::FORMER_TABLES;
        let mut rows = reader.scan(&relation.prefix(), &relation.end())?;
        while let Some(entry) = rows.next()? {
            let oid = Object::decode(entry.row)?.oid();
            former.set(oid, Some(entry.row))?;
            oids.push(oid);
        }
        let mut changes = former.changes(&oids, &schema);

        // Add the current descriptors that match their schema versions.
        let relation = RelationId::TABLES;
        let mut rows = reader.scan(&relation.prefix(), &relation.end())?;
        while let Some(entry) = rows.next()? {
            let object = Object::decode(entry.row)?;
            if schema.get(&object.oid()) == Some(&object.version()) {
                changes.push((object.oid(), Some(object)));
            }
        }

        // Statistics that do not decode count as absent.
        let mut statistics_changes = StatisticsChanges::new();
        let relation = RelationId::STATISTICS;
        let mut rows = reader.scan(&relation.prefix(), &relation.end())?;
        while let Some(entry) = rows.next()? {
            let oid = RelationId::parse(entry.key).and_then(|(_, columns)| key_number(columns));
            let statistics = Statistics::decode(entry.row).ok().flatten().map(Arc::new);
            statistics_changes.extend(oid.map(|oid| (oid, statistics)));
        }

        // Publish the snapshot, under a version that always increases.
        let version = position.max(self.version() + 1);
        *self.schema.lock() = schema;
        *self.former.lock() = former;
        let mut loaded =
            CatalogSnapshot::default().with(version, changes).with_statistics(statistics_changes);
        self.publish(|published| {
            loaded.cleared_indexes = published.all.cleared_indexes.clone();
            *published = PublishedCatalog { all: Arc::new(loaded), by_database: Map::new() };
        });
        Ok(())
    }

    /// Shows a table's descriptor, as if its row had been applied.
    #[cfg(test)]
    pub fn show(&self, version: u64, oid: u32, table: Option<Table>) {
        let changes = vec![(oid, table.map(Object::from))];
        self.publish(|shown| shown.change(version, &changes, &Vec::new()));
    }

    /// Sets the version in a table's schema key.
    #[cfg(test)]
    pub(crate) fn show_schema(&self, oid: u32, version: u32) {
        self.schema.lock().insert(oid, version);
    }

    /// The observer through which the apply worker updates this catalog.
    pub fn watcher(&self) -> Box<dyn Observer> {
        Box::new(CatalogWatcher { catalog: self.clone(), is_being_replaced: false })
    }
}

impl phantom_indexer::AppliedCatalog for Catalog {
    fn snapshot(&self) -> Arc<CatalogSnapshot> {
        Self::snapshot(self)
    }

    fn version(&self) -> u64 {
        Self::version(self)
    }

    fn committed_schema_version(&self, set: u32, table: u32) -> Option<u32> {
        self.schema_version(set, table, &Overlay::default())
    }
}

struct CatalogWatcher {
    catalog: Catalog,
    /// Whether a snapshot is replacing the catalog's group. Until that ends, the catalog in memory stays as
    /// it was.
    is_being_replaced: bool,
}

impl Observer for CatalogWatcher {
    fn forget(&mut self, gid: GroupId) {
        self.is_being_replaced |= gid == self.catalog.group();
        self.catalog.lost_shards.lock().remove(&set_of_group(gid));
        self.catalog.shard_schemas.lock().retain(|(set, _), _| group_of_set(*set) != gid);
    }

    fn reload(&mut self, replaced: &Replaced<'_>) -> phantom_base::Result<()> {
        let (catalog, set) = (&self.catalog, set_of_group(replaced.gid));
        let reader = Reader::newest(Arc::clone(replaced.engine), Visibility::up_to(u64::MAX));
        match set {
            SYSTEM_SET => catalog.has_new_ranges.store(true, Ordering::Relaxed),
            FIRST_SET => self.is_being_replaced = false,
            _ => return catalog.load_shard(&reader, set),
        }
        if self.is_being_replaced {
            return Ok(());
        }
        catalog.load_objects(&reader, replaced.engine.position(catalog.group().0))
    }

    fn applied(&mut self, applied: &Applied<'_>) {
        let (mut changes, mut statistics_changes) = (OwnObjects::new(), StatisticsChanges::new());
        // The OIDs whose schema key or former descriptor this batch writes.
        let mut touched = Vec::new();
        let mut churn = self.catalog.churn.lock();

        // Collect the batch's changes, by system relation.
        for op in Ops::new(applied.batch.ops) {
            let op = op.expect("a batch was checked before it was proposed");
            // The last eight bytes of a versioned key are its timestamp.
            let Some(key) = op.key.len().checked_sub(8).and_then(|end| op.key.get(..end)) else {
                continue;
            };
            if op.keyspace.0 != DATA {
                continue;
            }
            let Some((relation, columns)) = RelationId::parse(key) else { continue };
            churn.count(relation);
            let row = match op.kind {
                OpKind::Put => row_of(op.value),
                OpKind::Delete => None,
            };
            if relation == RelationId::TABLES {
                match row {
                    Some(row) => {
                        let object = Object::decode(row);
                        let object =
                            object.expect("descriptors are checked before they are written");
                        changes.push((object.oid(), Some(object)));
                    }
                    None => changes.extend(key_number(columns).map(|oid| (oid, None))),
                }
            } else if relation == RelationId::FORMER_TABLES {
                let Some(oid) = key_number(columns) else { continue };
                let stored = self.catalog.former.lock().set(oid, row);
                stored.expect("descriptors are checked before they are written");
                touched.push(oid);
            } else if [placement::SHARD_RANGES, placement::REBALANCING].contains(&relation) {
                self.catalog.has_new_ranges.store(true, Ordering::Relaxed);
            } else if relation == RelationId::HOLDS {
                self.catalog.holds.set(key, row);
            } else if relation == RelationId::STATISTICS {
                // Unreadable statistics are ignored: correctness does not depend on them.
                let statistics = row.and_then(|row| Statistics::decode(row).ok()?);
                statistics_changes
                    .extend(key_number(columns).map(|oid| (oid, statistics.map(Arc::new))));
            } else if relation.set > FIRST_SET && relation == RelationId::schema(relation.set) {
                let Some(name) = key_number(columns).map(|oid| (relation.set, oid)) else {
                    continue;
                };
                let mut schemas = self.catalog.shard_schemas.lock();
                match row.and_then(schema_row) {
                    Some((version, _)) => schemas.insert(name, version),
                    None => schemas.remove(&name),
                };
            } else if relation.number == RelationId::schema(relation.set).number {
                self.schema_changed(row, columns);
                touched.extend(key_number(columns));
            }
        }

        // Publish them as one new snapshot.
        drop(churn);
        if !statistics_changes.is_empty() {
            self.catalog.reset_churn(&statistics_changes);
        }
        if !touched.is_empty() {
            let schema = self.catalog.schema.lock();
            changes.splice(..0, self.catalog.former.lock().changes(&touched, &schema));
        }
        if !(changes.is_empty() && statistics_changes.is_empty()) {
            // Versions follow the log of the catalog's group; the system group's indexes are unrelated.
            let index = if applied.gid == GroupId::SYSTEM { 0 } else { applied.index.0 };
            self.catalog.publish(|published| {
                let version = index.max(published.all.version() + 1);
                published.change(version, &changes, &statistics_changes);
            });
        }
    }
}

impl CatalogWatcher {
    fn schema_changed(&self, row: Option<&[u8]>, columns: &[u8]) {
        let mut schema = self.catalog.schema.lock();
        match row {
            Some(row) => {
                if let Some((version, oid)) = schema_row(row) {
                    schema.insert(oid, version);
                }
            }
            None => drop(key_number(columns).and_then(|oid| schema.remove(&oid))),
        }
    }
}

/// Identifies the version of a table's descriptor that a write was bound to.
pub fn bound_table(table: &Table) -> BoundTable {
    BoundTable { oid: table.oid, version: table.version }
}

/// The key columns of a row that is found by a number.
pub fn number_key(number: u32) -> Vec<u8> {
    let mut key = Vec::new();
    phantom_types::codec::key::encode_column(&Datum::Int8(i64::from(number)), &mut key);
    key
}

/// The key columns of a row that is found by a schema and a name in it.
pub fn name_key(schema: &str, name: &str) -> Vec<u8> {
    let mut key = Vec::new();
    for word in [schema, name] {
        phantom_types::codec::key::encode_column(&Datum::text(word), &mut key);
    }
    key
}

/// The number that `number_key` made a key of; `None` for any other key.
pub fn key_number(columns: &[u8]) -> Option<u32> {
    // The key is a length and the number's significant bytes; re-encoding verifies it.
    let (_, bytes) = columns.split_first()?;
    if bytes.len() > 8 {
        return None;
    }
    let number = bytes.iter().fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
    let number = u32::try_from(number).ok()?;
    (number_key(number) == columns).then_some(number)
}

/// The row of a schema key.
pub fn schema_value(oid: u32, version: u32) -> Vec<u8> {
    [version.to_be_bytes(), oid.to_be_bytes()].concat()
}

/// Version and OID of a schema key's row.
pub(crate) fn schema_row(row: &[u8]) -> Option<(u32, u32)> {
    let (version, rest) = row.split_first_chunk::<4>()?;
    let oid = rest.first_chunk::<4>()?;
    Some((u32::from_be_bytes(*version), u32::from_be_bytes(*oid)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_keys_round_trip_and_other_keys_are_refused() {
        for number in [0, 1, 255, 256, 16_384, u32::MAX / 2, u32::MAX] {
            assert_eq!(key_number(&number_key(number)), Some(number));
        }
        let mut longer = number_key(7);
        longer.push(0);
        for other in [&[][..], &[0, 0, 0, 7], &longer] {
            assert_eq!(key_number(other), None);
        }
    }
}
