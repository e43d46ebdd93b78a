//! The objects of CREATE STATISTICS. Like hints, they are only kept for the catalogs and for dumps.

use minicbor::{Decode, Encode};

use super::Table;
use crate::objects::{KeyExpression, schema_shown};

/// A statistics object. It is a part of its table, but has its own schema and owner.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StatisticsObject {
    /// Its OID; never reused.
    #[n(0)]
    pub oid: u32,
    /// Its schema, always without the number of the database.
    #[n(1)]
    pub schema: String,
    /// Its name.
    #[n(2)]
    pub name: String,
    /// The OID of its owner.
    #[n(3)]
    pub owner: u32,
    /// The letters of `stxkind`.
    #[n(4)]
    pub kinds: String,
    /// The numbers of its columns, in ascending order.
    #[n(5)]
    pub columns: Vec<u16>,
    /// Its expressions.
    #[n(6)]
    pub expressions: Vec<KeyExpression>,
    /// The value of SET STATISTICS, or -1.
    #[n(7)]
    pub target: i32,
}

impl StatisticsObject {
    /// The OID of `pg_statistic_ext`.
    pub const CLASS: u32 = 3381;

    /// The reserved schema that holds the names of a schema's statistics objects.
    pub fn names_of(schema: &str) -> String {
        format!("pg_statistic_ext.{schema}")
    }

    /// The name that it occupies, with the database's number if the table's schema has one.
    pub(in crate::objects) fn stored_name(&self, table: &Table) -> (String, String) {
        let database = table.schema.strip_prefix(schema_shown(&table.schema)).unwrap_or_default();
        (Self::names_of(&self.schema) + database, self.name.clone())
    }
}
