//! INHERITS in descriptors. A child has the columns and CHECK constraints of its parents, by name, and may have more.
//! Unlike a partitioned table, a parent has rows of its own.

use minicbor::{Decode, Encode};
use phantom_base::Set;
use phantom_base::sync::Arc;

use super::{CatalogSnapshot, Check, Table};

/// A table's parents and children.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Inheritance {
    /// The OIDs of its parents, in their order.
    #[n(0)]
    pub parents: Vec<u32>,
    /// The OIDs of its children.
    #[n(1)]
    pub children: Vec<u32>,
    /// The columns that only its parents define. They are dropped with the last of those definitions.
    #[n(2)]
    pub columns: Vec<String>,
    /// The same for CHECK constraints.
    #[n(3)]
    pub checks: Vec<String>,
}

impl Table {
    /// Whether other tables inherit from it.
    pub fn has_children(&self) -> bool {
        !self.inheritance.children.is_empty()
    }

    /// Whether it has parents or children.
    pub fn has_inheritance(&self) -> bool {
        self.has_children() || !self.inheritance.parents.is_empty()
    }

    /// The CHECK constraints that its children must have.
    pub fn inheritable_checks(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().filter(|check| !check.is_no_inherit)
    }
}

impl CatalogSnapshot {
    /// The tables from which one inherits directly.
    pub fn parents(&self, table: &Table) -> Vec<&Arc<Table>> {
        table.inheritance.parents.iter().filter_map(|oid| self.table_by_oid(*oid)).collect()
    }

    /// The tables that inherit from one, each once, level by level.
    pub fn descendants(&self, table: &Table) -> Vec<&Arc<Table>> {
        let mut seen = Set::new();
        let mut children_of = |parent: &Table| -> Vec<_> {
            let new = parent.inheritance.children.iter().filter(|oid| seen.insert(**oid));
            new.filter_map(|oid| self.table_by_oid(*oid)).collect()
        };
        let mut all = children_of(table);
        let mut next = 0;
        while let Some(child) = all.get(next).copied() {
            all.extend(children_of(child));
            next += 1;
        }
        all
    }

    /// A table, and the partitions or descendants whose rows count as its own.
    pub fn family<'c>(&'c self, table: &'c Arc<Table>) -> Vec<&'c Arc<Table>> {
        [self.partition_tree(table), self.descendants(table)].concat()
    }
}
