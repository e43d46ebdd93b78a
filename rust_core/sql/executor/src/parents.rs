//! Finds the table in which a row's parent must be: the referenced table, or one of its partitions.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_catalog::{ForeignKey, Table};
use phantom_ir::bound::Expr;
use phantom_ir::partition_map::PartitionMap;
use phantom_ir::scalar::Scope;
use phantom_types::{Datum, EvalContext};

use crate::foreign::{ParentKey, still_referenced};
use crate::referring::as_referenced;
use crate::statement_writes::ChangedRow;

/// The tables of a statement, including those that foreign keys connect to it.
pub(crate) struct ConnectedTables {
    by_oid: Map<u32, Arc<Table>>,
    /// For each partitioned table that was reached: the OID of a row's partition.
    routes: Map<u32, Expr>,
    /// The referenced keys, by the OIDs of the foreign key and of the table.
    parent_keys: Map<(u32, u32), Arc<ParentKey>>,
}

impl ConnectedTables {
    pub fn new(tables: &[Arc<Table>]) -> Self {
        let by_oid = tables.iter().map(|table| (table.oid, Arc::clone(table))).collect();
        Self { by_oid, routes: Map::new(), parent_keys: Map::new() }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.by_oid.values()
    }

    pub fn get(&self, oid: u32) -> Result<Arc<Table>> {
        let table = self.by_oid.get(&oid).cloned();
        table.ok_or_else(|| Error::internal(format!("foreign key needs unbound table {oid}")))
    }

    /// The referenced key in a foreign key's parent, or in a partition of that parent.
    pub fn parent_key(&mut self, key: &ForeignKey, table: &Arc<Table>) -> Result<Arc<ParentKey>> {
        if let Some(parent_key) = self.parent_keys.get(&(key.oid, table.oid)) {
            return Ok(Arc::clone(parent_key));
        }
        let parent = self.get(key.parent)?;
        let columns =
            key.parent_columns.iter().filter_map(|attnum| table.column_like(&parent, *attnum));
        let translated = ForeignKey { parent_columns: columns.collect(), ..key.clone() };
        let parent_key = ParentKey::of(&translated, table)
            .map(Arc::new)
            .ok_or_else(|| Error::internal("referenced key is missing"))?;
        self.parent_keys.insert((key.oid, table.oid), Arc::clone(&parent_key));
        Ok(parent_key)
    }

    /// The table that would hold a row's parent, and the referenced key there. If no partition would, that is a
    /// partitioned table, which has no rows.
    pub fn locate(
        &mut self,
        key: &ForeignKey,
        row: &[Datum],
        eval: &EvalContext,
    ) -> Result<(Arc<Table>, Arc<ParentKey>)> {
        let parent = self.get(key.parent)?;
        let mut table = Arc::clone(&parent);
        while table.partitioning.is_some() {
            // A unique key contains the partition key, so the referenced columns suffice.
            let mut values = vec![Datum::Null; table.columns.len()];
            for (value, referenced) in key.values(row).into_iter().zip(&key.parent_columns) {
                let column = parent.column(*referenced).expect("the referenced column exists");
                let slot = table
                    .attnum(&column.name)
                    .and_then(|attnum| values.get_mut(usize::from(attnum) - 1));
                *slot.expect("a partition has its parent's columns") =
                    as_referenced(value, column.ty, eval)?.into_owned();
            }
            match Scope::new(&[], eval).value(self.route(&table), values.as_slice())? {
                Datum::Oid(oid) if oid != table.oid => table = self.get(oid)?,
                _ => break,
            }
        }
        self.parent_key(key, &table).map(|place| (table, place))
    }

    /// The error for a change of a row that `child` still references. Like PostgreSQL's, it names the table that
    /// has declared the key, and the partitioned table if the row has moved.
    pub fn still_referenced<'t>(
        &'t self,
        changed: &ChangedRow,
        mut child: &'t Table,
        key: &'t ForeignKey,
        eval: &EvalContext,
    ) -> Result<Error> {
        let mut declared = child.declared_key(key);
        while let Some(above) =
            child.partition.as_ref().and_then(|partition| self.by_oid.get(&partition.parent))
            && let Some(inherited) = above.foreign_key_like(child, declared)
        {
            (child, declared) = (above, inherited);
        }
        let is_branch = |candidate: &&ForeignKey| {
            candidate.oid == declared.oid
                && candidate.parent == key.parent
                && changed.moved.is_none()
        };
        let named = child.foreign_keys.iter().find(is_branch).unwrap_or(declared);

        let (table, parent) = (self.get(changed.table)?, self.get(named.parent)?);
        let value = |name| changed.old.as_ref()?.get(usize::from(table.attnum(name)?) - 1).cloned();
        let row: Vec<Datum> = parent
            .columns
            .iter()
            .map(|column| value(&column.name).unwrap_or(Datum::Null))
            .collect();
        Ok(still_referenced(&parent, &row, named, child, &eval.format))
    }

    fn route(&mut self, table: &Table) -> &Expr {
        self.routes.entry(table.oid).or_insert_with(|| {
            let partitioning = table.partitioning.as_ref().expect("the table is partitioned");
            let partitions: Vec<_> =
                partitioning.partitions.iter().filter_map(|oid| self.by_oid.get(oid)).collect();
            let keys = partitioning
                .keys
                .iter()
                .filter_map(|key| Some(Expr::column(0, key.column()?, key.ty)));
            PartitionMap::of_some(table, &partitions)
                .expect("the table is partitioned")
                .partition_of(keys.collect(), None)
        })
    }
}
