//! VALIDATE CONSTRAINT, which lets writers go on.
//!
//! Writers enforce a constraint whether it is valid or not, so their plans stay right, and one snapshot
//! suffices to check the older rows. The descriptor therefore changes without a new version, and its schema
//! key is only held against other schema changes.
//!
//! The schema key then no longer shows every change. So whoever replaces a descriptor with a NOT VALID
//! constraint also compares the descriptor itself.

use phantom_base::release::ReleaseLevel;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, Object, Table};
use phantom_gateway::Leaders;
use phantom_leader::catalog::{OwnObjects, key_number, number_key};
use phantom_leader::work::{Expected, RowPut};
use phantom_mvcc::key::RelationId;
use phantom_statement::schema::{Action, SchemaChange};
use phantom_types::is_temporary;

use super::rows::{put, schema_value};

/// The catalog that a change was decided for.
pub struct Validation<'a> {
    catalog: &'a CatalogSnapshot,
    database: u32,
}

/// Refuses writes that compare a descriptor while the catalog's leader runs 0.3.0. That release compares the bytes of
/// the oldest format that holds the table, so it would never find the expected ones.
pub(super) fn check_leader(puts: &[RowPut], leaders: &dyn Leaders) -> Result<()> {
    let compares =
        |put: &RowPut| is_of_descriptor(put) && matches!(put.expected, Expected::Row(Some(_)));
    if puts.iter().any(compares)
        && ReleaseLevel::of(leaders.catalog_leader_features()) < ReleaseLevel(2)
    {
        let message = "cannot validate a constraint, or change a table with a NOT VALID one, while the primary runs release 0.3.0";
        let error = Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        return Err(error.with_hint("Upgrade the primary, or connect to it.").into_refusal());
    }
    Ok(())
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
            || !alter.actions.iter().all(|action| matches!(action, Action::ValidateConstraint(_)))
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

    /// Makes the writes of another change fail if a constraint was validated since its decision. That cannot
    /// matter to a drop, nor happen to a temporary table.
    pub fn guard(&self, puts: &mut [RowPut]) {
        for put in puts.iter_mut().filter(|put| is_of_descriptor(put) && put.value.is_some()) {
            let old = key_number(&put.key).and_then(|oid| self.catalog.table_by_oid(oid));
            let has_not_valid_constraint = |table: &Table| {
                table.checks.iter().any(|check| check.is_not_valid)
                    || table.foreign_keys.iter().any(|key| key.is_not_valid)
            };
            if let Some(old) =
                old.filter(|table| has_not_valid_constraint(table) && !is_temporary(&table.schema))
            {
                put.expected = Expected::Row(Some(self.encode(old)));
            }
        }
    }
}
