//! The relations that a transaction has used without a lock, where PostgreSQL would hold one until its end.
//!
//! Their descriptors show a later TRUNCATE or conversion, so the session refuses the next write.
//! Leaders detect the other changes under an exclusive lock at the commit (`UnlockedReads`).

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Timestamp};
use phantom_query::catalog::{CatalogSnapshot, NO_COLOCATION, Table};
use phantom_sql::statement::Planned;
use phantom_txn::leader::changed_since_use;

/// The first use of each such relation, by OID.
#[derive(Default)]
pub struct UnlockedUses {
    uses: Map<u32, FirstUse>,
    /// The version of the catalog at the first statement.
    catalog_version: Option<u64>,
}

struct FirstUse {
    /// The relation's committed descriptor at that time.
    relation: Arc<Table>,
    at: Timestamp,
    statement: u64,
}

impl UnlockedUses {
    /// Checks and records a query that begins `at` a time. `catalog` is the committed one.
    ///
    /// # Errors
    /// `40001` if it writes a relation whose contents were replaced since their first use.
    pub fn add(
        &mut self,
        planned: &Planned,
        catalog: &CatalogSnapshot,
        statement: u64,
        at: Timestamp,
    ) -> Result<()> {
        if *self.catalog_version.get_or_insert(catalog.version()) != catalog.version() {
            let written =
                planned.tables.iter().filter(|it| planned.may_change(it)).map(|it| it.oid);
            let mut changed = written.filter_map(|it| catalog.table_by_oid(it));
            if let Some(now) = changed.find(|it| self.is_replaced(it)) {
                return Err(changed_since_use(&format!("{} \"{}\"", now.kind(), now.name)));
            }
        }

        let read = planned
            .tables
            .iter()
            .filter(|it| !planned.takes_locks() && it.colocation != NO_COLOCATION);
        for relation in read.map(|it| it.oid).filter_map(|it| catalog.table_by_oid(it)) {
            self.uses.entry(relation.oid).or_insert_with(|| FirstUse {
                relation: Arc::clone(relation),
                at,
                statement,
            });
        }
        Ok(())
    }

    /// Whether a relation has other contents than at its first use, or has taken the name of a used one.
    fn is_replaced(&self, now: &Table) -> bool {
        match self.uses.get(&now.oid) {
            Some(first) => now.has_replaced_contents(&first.relation),
            None => self
                .uses
                .values()
                .any(|it| it.relation.name == now.name && it.relation.schema == now.schema),
        }
    }

    /// Forgets a statement that starts again.
    pub fn remove(&mut self, statement: u64) {
        self.uses.retain(|_, first| first.statement != statement);
    }

    /// The value of `UnlockedReads::read`.
    pub(super) fn read_tables(&self) -> Vec<(u32, u64)> {
        let tables = self.uses.values().filter(|it| it.relation.sequence.is_none());
        tables.map(|it| (it.relation.oid, it.at.0)).collect()
    }
}
