//! Chooses the new storage of a schema change that a backfill fills (`phantom_distsql`), before the
//! descriptors are written.
//!
//! Small tables are filled afterwards by ordinary writes, which commit in one entry.

use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, Index, NO_COLOCATION, Object, Table};
use phantom_executor::Fill;
use phantom_groups::entry::BoundTable;
use phantom_leader::catalog::{Catalog, OwnObjects};
use phantom_statement::schema::SchemaChange;

use crate::driver::TxnServices;
use crate::driver::state::Session;

/// A table is large from this fraction of the size at which a transaction writes intents.
const LARGE_FRACTION: usize = 8;

/// The circumstances of a schema change that decide how it fills storage.
pub(super) struct FillPolicy {
    sizes: Catalog,
    large_bytes: u64,
    /// Whether the transaction has written nothing. An online change reads only committed rows.
    is_first_write: bool,
}

impl FillPolicy {
    pub fn of(sizes: &Catalog, services: &TxnServices<'_>, session: &Session) -> Self {
        Self {
            sizes: sizes.clone(),
            large_bytes: (services.spans.intents_from_bytes() / LARGE_FRACTION) as u64,
            is_first_write: session
                .transaction
                .as_ref()
                .is_none_or(|transaction| !transaction.has_written()),
        }
    }

    fn is_large<'t>(&self, tables: impl IntoIterator<Item = &'t Arc<Table>>) -> bool {
        let bytes =
            |table: &Table| table.sets().map(|set| self.sizes.shard_bytes(table, set)).sum();
        tables.into_iter().map(|table| -> u64 { bytes(table) }).sum::<u64>() >= self.large_bytes
    }

    /// Whether a change of distribution moves these tables' rows online.
    pub fn moves_online(&self, change: &SchemaChange, tables: &[Arc<Table>]) -> bool {
        self.is_first_write && (change.forbids_transaction_block() || self.is_large(tables))
    }

    /// The storage that a backfill fills, and whether it does so online.
    pub fn fills(
        &self,
        change: &SchemaChange,
        catalog: &CatalogSnapshot,
        objects: &OwnObjects,
    ) -> (Vec<Fill>, bool) {
        if change.is_split() {
            let fills = objects.iter().filter_map(|(oid, object)| {
                Some(Fill::of_split(catalog.table_by_oid(*oid)?, object.as_ref()?.table()?))
            });
            return (fills.flatten().collect(), true);
        }

        let is_move = matches!(change, SchemaChange::Distribution(_));
        let is_online = is_move || change.forbids_transaction_block() && self.is_first_write;
        let tables = || objects.iter().filter_map(|(_, object)| object.as_ref()?.table());
        let fill = |(oid, object): &(u32, Option<Object>)| {
            let Some(Object::Table(target)) = object else { return None };
            let source = catalog.table_by_oid(*oid)?;
            let is_filled = if source.storage_id == target.storage_id {
                is_online || self.is_large([source])
            } else {
                // Otherwise steps copy the rows, from a hidden table with the old storage.
                is_move && tables().all(|table| table.storage_id != source.storage_id)
            };
            let is_new = |index: &&Index| {
                let is_old = |old: &Index| {
                    old.oid == index.oid && !change.rebuilt_indexes().contains(&old.oid)
                };
                (source.storage_id != target.storage_id || !source.indexes.iter().any(is_old))
                    && index.method.has_entries()
                    && (is_online || !index.is_global(target))
            };
            let indexes: Vec<u32> =
                target.indexes.iter().filter(is_new).map(|index| index.oid).collect();
            let formulas = change.index_formulas(target, &indexes);
            let (source, target) = (Arc::clone(source), Arc::new(target.clone()));
            let fill = Fill { source, target, indexes, formulas };
            (is_filled && (fill.moves_rows() || !fill.indexes.is_empty())).then_some(fill)
        };
        (objects.iter().filter_map(fill).collect(), is_online)
    }
}

/// The stored tables that a change replaces, with their present versions.
pub(super) fn changed_tables(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Vec<BoundTable> {
    let tables = objects.iter().filter_map(|(oid, _)| catalog.table_by_oid(*oid));
    let stored = tables.filter(|table| table.colocation != NO_COLOCATION);
    stored.map(|table| BoundTable { oid: table.oid, version: table.version }).collect()
}
