//! Counts the rows that were written to each table since its last ANALYZE, for the control plane to
//! decide when the next one is due (`phantomdb/control/planning/churn.py`).
//!
//! Every replica counts the writes that it applies, so the counts survive a change of leader. They are
//! lost in a restart, which is why the report also has each table's size.

use phantom_base::cbor;
use phantom_base::{Map, Set};
use phantom_catalog::{FIRST_DATABASE, Hint, NO_COLOCATION, Table};
use phantom_mvcc::key::RelationId;
use phantom_types::{FIRST_USER_OID, is_temporary};

use super::{Catalog, StatisticsChanges};

/// The rows and index entries that were written, by storage id.
#[derive(Default)]
pub(super) struct Churn(Map<u32, u64>);

impl Churn {
    /// Counts one write.
    #[inline]
    pub fn count(&mut self, relation: RelationId) {
        if relation.number >= FIRST_USER_OID {
            *self.0.entry(relation.number).or_default() += 1;
        }
    }
}

impl Catalog {
    /// A recent measurement of a table's `stored_bytes`, which is close enough to choose a plan.
    pub(super) fn planning_bytes(&self, table: &Table) -> u64 {
        let writes = self.churn.lock().0.get(&table.storage_id).copied().unwrap_or(0);
        self.sizes.get(table.storage_id, writes, || self.stored_bytes(table, table.storage_id))
    }

    /// Starts counting anew for the tables that have new statistics.
    pub(super) fn reset_churn(&self, analysed: &StatisticsChanges) {
        let catalog = self.snapshot();
        let tables = analysed.iter().filter_map(|(oid, _)| catalog.table_by_oid(*oid));
        let mut churn = self.churn.lock();
        tables.for_each(|table| _ = churn.0.remove(&table.storage_id));
        self.sizes.clear();
    }

    /// Writes [[database, OID, rows written, rows then or null, bytes then, bytes now, parameters]..] for the
    /// tables that were written since their last ANALYZE. With `all` the others are listed too.
    pub fn encode_churn(&self, all: bool) -> Vec<u8> {
        let (counts, local) = (self.churn.lock().0.clone(), self.sets());
        let (mut report, mut live_storage_ids) = (Vec::new(), Set::new());
        for database in self.snapshot().databases() {
            let database_catalog =
                self.of_database(Some(database.oid).filter(|oid| *oid != FIRST_DATABASE));
            for table in database_catalog.tables().filter(|table| is_analysed(table)) {
                let count = counts.get(&table.storage_id);
                live_storage_ids.insert(table.storage_id);
                if count.is_none() && !all {
                    continue;
                }
                // Assume that shards without a local replica change at the same rate.
                let local_shards =
                    table.sets().filter(|set| local.contains(set)).count().max(1) as u64;
                let written = count.unwrap_or(&0) * table.sets().len() as u64 / local_shards;
                let analysed = database_catalog.statistics(table);
                let (rows, bytes) = analysed
                    .map_or((None, 0), |statistics| (statistics.rows, statistics.stored_bytes));
                let bytes_now = self.stored_bytes(table, table.storage_id);
                let hints = table.parameters(Hint::TABLE, 0);
                let hints: Vec<_> =
                    hints.map(|hint| (hint.name.clone(), hint.value.clone())).collect();
                report.push((
                    database.name.clone(),
                    table.oid,
                    written,
                    rows,
                    bytes,
                    bytes_now,
                    hints,
                ));
            }
        }
        // This drops the counts of indexes and of dropped tables.
        self.churn.lock().0.retain(|number, _| live_storage_ids.contains(number) || !all);
        cbor::encode(report)
    }
}

fn is_analysed(table: &Table) -> bool {
    let has_rows =
        table.colocation != NO_COLOCATION && table.sequence.is_none() && !table.is_view();
    has_rows && !is_temporary(&table.schema)
}
