//! VALIDATE CONSTRAINT, which lets writers go on.
//!
//! Writers enforce a constraint whether it is valid or not, so their plans stay right, and one snapshot
//! suffices to check the older rows. The descriptor therefore changes without a new version, and its schema
//! key is only held against other schema changes.
//!
//! The schema key then no longer shows every change. So whoever replaces a descriptor with a NOT VALID
//! constraint also compares the descriptor itself.

use phantom_base::release::ReleaseLevel;
use phantom_mvcc::key::RelationId;
use phantom_query::catalog::{CatalogSnapshot, Object, Table};
use phantom_sql::schema::{Action, SchemaChange};
use phantom_txn::catalog::{OwnObjects, key_number, number_key};
use phantom_txn::leader::work::{Expected, RowPut};

use super::rows::{put, schema_value};

/// The catalog that a change was decided for.
pub struct Validation<'a> {
    catalog: &'a CatalogSnapshot,
    database: u32,
}

/// The feature word that all members need before these writes are sent. A leader of 0.3.0 compares descriptors by
/// their bytes in the oldest format that holds them, so it would never find an expected one.
pub(super) fn needs(puts: &[RowPut]) -> u64 {
    let compares =
        |put: &RowPut| is_of_descriptor(put) && matches!(put.expected, Expected::Row(Some(_)));
    if puts.iter().any(compares) { ReleaseLevel(2).bits() } else { 0 }
}

fn is_of_descriptor(write: &RowPut) -> bool {
    write.relation == put(RelationId::TABLES, Vec::new(), None, Expected::Anything).relation
}

fn with_all_valid(table: &Table) -> Table {
    let mut table = table.clone();
    table.checks.iter_mut().for_each(|check| check.is_not_valid = false);
    table.foreign_keys.iter_mut().for_each(|key| key.is_not_valid = false);
    table
}

impl<'a> Validation<'a> {
    pub fn new(catalog: &'a CatalogSnapshot, database: u32) -> Self {
        Self { catalog, database }
    }

    fn encode(&self, table: &Table) -> Vec<u8> {
        Object::from(table.clone()).put_into(self.database).encode()
    }

    /// All writes of a change, if it does nothing but validate constraints.
    pub fn puts(&self, change: &SchemaChange, objects: &OwnObjects) -> Option<Vec<RowPut>> {
        let SchemaChange::AlterTable(alter) = change else { return None };
        if objects.is_empty()
            || !alter.actions.iter().all(|it| matches!(it, Action::ValidateConstraint(_)))
        {
            return None;
        }
        let mut puts = Vec::new();
        for (oid, object) in objects {
            let old = self.catalog.object_by_oid(*oid)?;
            let held = Expected::Held(schema_value(&old));
            puts.push(put(RelationId::schema(old.colocation()), number_key(*oid), None, held));

            let old = old.table()?;
            // The decision lists the same children, but perhaps in another order.
            let new = Table {
                version: old.version,
                referenced_by: old.referenced_by.clone(),
                ..object.as_ref()?.table()?.clone()
            };
            if self.encode(&with_all_valid(old)) != self.encode(&with_all_valid(&new)) {
                return None;
            }
            let (old, new) = (self.encode(old), self.encode(&new));
            if old != new {
                puts.push(put(
                    RelationId::TABLES,
                    number_key(*oid),
                    Some(new),
                    Expected::Row(Some(old)),
                ));
            }
        }
        Some(puts)
    }

    /// Makes the writes of another change fail if a constraint was validated since its decision.
    pub fn guard(&self, puts: &mut [RowPut]) {
        for put in puts.iter_mut().filter(|put| is_of_descriptor(put)) {
            let old = key_number(&put.key).and_then(|oid| self.catalog.table_by_oid(oid));
            let is_unproven = |table: &Table| {
                table.checks.iter().any(|it| it.is_not_valid)
                    || table.foreign_keys.iter().any(|it| it.is_not_valid)
            };
            if let Some(old) = old.filter(|it| is_unproven(it)) {
                put.expected = Expected::Row(Some(self.encode(old)));
            }
        }
    }
}
