//! The text of the security label that describes a table's distribution in a dump.

use std::fmt;

use phantom_base::Set;
use phantom_catalog::{CatalogSnapshot, Table};

/// The provider of these labels.
pub const PROVIDER: &str = "phantom";

/// The label of a schema with a home.
pub const HOME: &str = "home";

/// How a table is distributed.
pub enum Label<'a> {
    /// A reference table.
    Reference,
    /// A table that is distributed by a column.
    Hash {
        /// The number of shards.
        count: u16,
        /// Counts from 1 among the `colocations` of this many shards.
        colocation: usize,
        /// The distribution column; empty for a table in a home other than its schema's.
        column: &'a str,
    },
}

impl<'a> Label<'a> {
    /// Parses a security label.
    pub fn read(text: &'a str) -> Option<Self> {
        if text == "reference" {
            return Some(Self::Reference);
        }
        let (count, rest) = text.strip_prefix("shard_count=")?.split_once(", colocation=")?;
        let (colocation, column) = rest.split_once(", distribution_column=")?;
        let colocation = colocation.parse().ok().filter(|number| *number > 0)?;
        Some(Self::Hash { count: count.parse().ok()?, colocation, column })
    }
}

impl fmt::Display for Label<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reference => out.write_str("reference"),
            Self::Hash { count, colocation, column } => {
                write!(
                    out,
                    "shard_count={count}, colocation={colocation}, distribution_column={column}"
                )
            }
        }
    }
}

/// The first table of each colocation of `count` shards, in the order of a dump.
pub fn colocations(catalog: &CatalogSnapshot, count: u32) -> Vec<&Table> {
    let has_count = |table: &&Table| {
        table.sharding().is_some_and(|sharding| sharding.map.count() == count)
            && !is_at_home(catalog, table)
    };
    let mut tables: Vec<&Table> = catalog
        .tables()
        .map(|table| &**table)
        .filter(|table| table.sequence.is_none())
        .filter(has_count)
        .collect();
    tables.sort_by(|a, b| (&a.schema, &a.name).cmp(&(&b.schema, &b.name)));
    let mut seen = Set::new();
    tables.retain(|table| seen.insert(table.shard_map().cloned()));
    tables
}

/// Whether a table is in the home of its schema or database, and so needs no label.
pub fn is_at_home(catalog: &CatalogSnapshot, table: &Table) -> bool {
    table.home().is_some() && table.home() == catalog.home_in(&table.schema)
}
