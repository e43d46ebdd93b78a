//! Delegated statements: those that the control plane interprets from their syntax trees
//! (`phantomdb/control/catalog/statements`).

use std::fmt;
use std::sync::Arc;

use phantom_base::Map;
use phantom_catalog::{CatalogSnapshot, KeyExpression, Object, Table, Term, large_objects};
use phantom_ir::bound::IndexFormulas;
use serde::Serialize;

use super::{CreateIndex, SchemaChange, TableName};

/// A statement without expressions, with the few parts that only the binder can resolve.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Delegated {
    /// The command tag.
    pub tag: &'static str,
    /// The part of the catalog that it sees.
    pub scope: Scope,
    /// Its syntax tree as CBOR, without any password.
    pub tree: Vec<u8>,
    /// The session that runs it.
    pub session: SessionNames,
    /// The relations or routines that it names, as found along the search path.
    pub names: Vec<TableName>,
    /// The roles that it drops.
    pub dropped_roles: Vec<String>,
    /// The OIDs of the tables of large objects in which its steps look for those roles.
    pub searched_tables: Vec<u32>,
    /// The value of PASSWORD, unless it is NULL.
    pub password: Option<Password>,
    /// The value of VALID UNTIL, in microseconds since 2000-01-01 UTC.
    pub valid_until: Option<i64>,
    /// The checked value of its SET clause.
    pub setting_value: Option<String>,
    /// For a statement on collations, the stored form of each that it names.
    pub collations: Option<Vec<Option<&'static str>>>,
    /// The schema of the object that it creates.
    pub new_schema: Option<String>,
    /// For a statement on statistics objects, the schemas of the search path that the role may use.
    pub search_path: Vec<String>,
    /// The columns and expressions of CREATE STATISTICS.
    pub keys: Vec<KeyExpression>,
    /// The table that they are bound to.
    pub keyed_table: Option<Arc<Table>>,
    /// The roles of DROP OWNED whose privileges the current role has.
    pub dropped_owners: Vec<u32>,
    /// The statements that follow it.
    pub steps: Vec<super::Step>,
    /// The targets of REINDEX.
    pub reindex: Option<Reindex>,
}

/// The indexes that REINDEX rebuilds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reindex {
    /// Their tables at bind time.
    pub tables: Vec<Arc<Table>>,
    /// Their OIDs before the rebuild.
    pub indexes: Vec<u32>,
    /// Their bound expressions and predicates, by the table's OID and the index's name.
    pub formulas: Map<(u32, String), IndexFormulas>,
    /// CONCURRENTLY.
    pub is_concurrent: bool,
    /// The command's name, if it names a partitioned table or index. It then cannot run in a transaction block.
    pub of_partitioned: Option<&'static str>,
}

impl SchemaChange {
    /// Its targets, if it is a REINDEX.
    pub fn reindex(&self) -> Option<&Reindex> {
        let Self::Delegated(statement) = self else { return None };
        statement.reindex.as_ref()
    }

    /// The OIDs of the indexes that it builds again.
    pub fn rebuilt_indexes(&self) -> &[u32] {
        self.reindex().map_or(&[], |reindex| &reindex.indexes)
    }

    /// Whether it is a CREATE INDEX or a REINDEX.
    pub fn is_index_build(&self) -> bool {
        matches!(self, Self::CreateIndex(_)) || self.reindex().is_some()
    }

    /// The bound expressions and predicates of the new indexes of a table, which have these OIDs.
    pub fn index_formulas(&self, table: &Table, oids: &[u32]) -> Vec<IndexFormulas> {
        let new = table.indexes.iter().filter(|index| oids.contains(&index.oid));
        let bound = new.filter_map(|index| {
            let formulas = match self {
                Self::CreateIndex(CreateIndex { over, .. }) => &over.as_ref()?.1,
                Self::AlterTable(alter) => alter.formulas.get(&index.name)?,
                _ => self.reindex()?.formulas.get(&(table.oid, index.name.clone()))?,
            };
            Some(IndexFormulas { index: index.oid, ..formulas.clone() })
        });
        bound.collect()
    }
}

/// The part of the catalog that a delegated statement sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// The objects of the current database, and all roles and databases.
    #[default]
    Database,
    /// The objects of all databases.
    Cluster,
    /// The same, for a statement that cannot run inside a transaction block.
    ClusterOutsideTransaction,
}

/// The names that depend on a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SessionNames {
    /// `CURRENT_ROLE`.
    pub role: String,
    /// `SESSION_USER`.
    pub session_role: String,
    /// The current database.
    pub database: String,
    /// The session's temporary schema, which need not exist.
    pub temporary_schema: String,
}

/// A password, before or after hashing.
#[derive(Clone, PartialEq, Eq)]
pub enum Password {
    /// The plain text, which must not be exposed.
    Plaintext(String),
    /// The stored form.
    Hashed(String),
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

impl Delegated {
    /// The schemas, types and routines that DROP OWNED drops. Nothing may start to depend on them meanwhile.
    pub(super) fn locked(&self, catalog: &CatalogSnapshot) -> Vec<Object> {
        let owned = catalog.find_any(self.dropped_owners.iter().copied().map(Term::Owner));
        let objects = owned.into_iter().filter_map(|oid| catalog.object_by_oid(oid));
        objects.filter(|object| !matches!(object, Object::Table(_) | Object::Database(_))).collect()
    }

    /// Whether the relations and routines that it names still exist, and no table that it must search has appeared.
    pub(super) fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        if !self.dropped_roles.is_empty() {
            let mut tables = large_objects::object_tables(catalog);
            return tables.all(|table| self.searched_tables.contains(&table.oid));
        }
        if let Some(table) = &self.keyed_table {
            return catalog.holds(table);
        }
        if let Some(reindex) = &self.reindex {
            return reindex
                .tables
                .iter()
                .all(|table| catalog.table(&table.schema, &table.name) == Some(table));
        }
        self.names.iter().all(|(schema, name)| {
            catalog.holder(schema, name).is_some()
                || catalog.routine_named(schema, name).is_some()
                || catalog.user_type_named(schema, name).is_some()
        })
    }
}
