//! Names the tables that have rows or index entries in a range of relations, for reports of damage.
//! Also records the shards whose lists of tables are damaged.

use std::ops::RangeInclusive;

use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{CatalogSnapshot, NO_COLOCATION};
use phantom_lsm::Engine;
use phantom_mvcc::damage::lost_relations;
use phantom_mvcc::key::{RelationId, group_of_set};

use super::Catalog;

/// The most tables that an error names.
const NAMED_MAX: usize = 20;
/// A client must not learn the names in other databases.
const NO_TABLES: &str =
    "The file holds no table of this database. `phantomdb status` names those of all databases.";

impl Catalog {
    /// Lets a node start without the damaged schema keys of a shard, which no rejoin could replace.
    /// Returns any other error.
    pub(super) fn lose_shard(&self, engine: &Engine, set: u32, error: Error) -> Result<()> {
        if error.sqlstate != sqlstate::DATA_CORRUPTED {
            return Err(error);
        }
        let group = group_of_set(set).0;
        let message = format!("group {group} has lost its list of tables: {}", error.message);
        engine.incidents().report_damage(&message);
        let lost =
            Error::new(error.sqlstate, message).with_detail(&error.detail).with_hint(&error.hint);
        self.lost_shards.lock().insert(set, lost);
        Ok(())
    }

    /// The error of a set whose schema keys were damaged at the start. Its tables all seem stale.
    pub fn loss_of(&self, set: u32) -> Option<Error> {
        self.lost_shards.lock().get(&set).cloned()
    }
}

/// The number of each named relation in a range, with the name of its table.
fn tables_in(catalog: &CatalogSnapshot, range: &RangeInclusive<RelationId>) -> Vec<(u32, String)> {
    let mut found = Vec::new();
    for table in catalog.tables().filter(|table| table.colocation != NO_COLOCATION) {
        for number in table.indexes.iter().map(|index| index.storage_id).chain([table.storage_id]) {
            if table.sets().any(|set| range.contains(&RelationId { set, number })) {
                found.push((number, format!("{}.{}", table.schema, table.name)));
            }
        }
    }
    found
}

/// The number of each named relation in a range, with the names of its database and its table.
pub fn tables_by_database(
    catalog: &Catalog,
    range: &RangeInclusive<RelationId>,
) -> Vec<(u32, String, String)> {
    let mut found = Vec::new();
    for database in catalog.snapshot().databases() {
        let tables = tables_in(&catalog.of_database(Some(database.oid)), range).into_iter();
        found.extend(tables.map(|(number, table)| (number, database.name.clone(), table)));
    }
    found
}

/// Replaces the relations in the error of a damaged file by the tables of one database.
pub fn with_lost_tables(error: Error, catalog: &CatalogSnapshot) -> Error {
    let Some(range) = lost_relations(&error) else { return error };
    let names: Set<String> = tables_in(catalog, &range).into_iter().map(|(_, name)| name).collect();
    let shown = names.iter().take(NAMED_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
    match names.len() {
        0 => error.with_detail(NO_TABLES),
        1..=NAMED_MAX => error.with_detail(format!("The file may hold rows of {shown}.")),
        count => {
            error.with_detail(format!("The file may hold rows of {count} tables, such as {shown}."))
        }
    }
}
