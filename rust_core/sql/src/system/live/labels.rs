//! The distribution of tables as security labels, which is how `pg_dump` learns of it.
//!
//! A dump has each label as a statement of its own, before the table's rows. `--no-security-labels` leaves
//! them out, so that the tables are restored as local ones, or into PostgreSQL.

use std::fmt;

use phantom_base::{Map, Result, Set};
use phantom_types::quoted;

use crate::catalog::{CatalogSnapshot, Distribution, Table};
use crate::system::{CLASSES, Cell, Rows};

/// The provider of these labels.
pub(crate) const PROVIDER: &str = "phantom";

/// How a table is distributed.
pub(crate) enum Label<'a> {
    Reference,
    /// `colocation` counts from 1 among the `colocations` of this many shards.
    Hash {
        count: u16,
        colocation: usize,
        column: &'a str,
    },
}

impl<'a> Label<'a> {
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
pub(crate) fn colocations(catalog: &CatalogSnapshot, count: u32) -> Vec<&Table> {
    let has_count = |table: &&Table| table.sharding().is_some_and(|it| it.count == count);
    let mut tables: Vec<&Table> =
        catalog.tables().map(|table| &**table).filter(has_count).collect();
    tables.sort_by(|a, b| (&a.schema, &a.name).cmp(&(&b.schema, &b.name)));
    let mut seen = Set::new();
    tables.retain(|table| seen.insert(table.sharding().map(|it| it.first_set)));
    tables
}

/// The tables that are not local, each with its label.
fn labels(catalog: &CatalogSnapshot) -> impl Iterator<Item = (&Table, String)> {
    let mut by_count: Map<u32, Vec<&Table>> = Map::new();
    catalog.tables().filter_map(move |table| {
        let Some(sharding) = table.sharding() else {
            return (table.distribution == Distribution::Reference)
                .then(|| (&**table, Label::Reference.to_string()));
        };
        let firsts =
            by_count.entry(sharding.count).or_insert_with(|| colocations(catalog, sharding.count));
        let colocation = 1 + firsts.iter().position(|first| first.sets() == table.sets())?;
        let (count, column) =
            (u16::try_from(sharding.count).ok()?, &table.column(sharding.column)?.name);
        Some((&**table, Label::Hash { count, colocation, column }.to_string()))
    })
}

fn cells<'a>(table: &Table, label: &'a str) -> Vec<(&'static str, Cell<'a>)> {
    vec![
        ("objoid", table.oid.into()),
        ("classoid", CLASSES.into()),
        ("objsubid", 0.into()),
        ("provider", PROVIDER.into()),
        ("label", label.into()),
    ]
}

pub(crate) fn pg_seclabel(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    labels(catalog).try_for_each(|(table, label)| rows.add(&cells(table, &label)))
}

pub(crate) fn pg_seclabels(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    labels(catalog).try_for_each(|(table, label)| {
        let name = format!("{}.{}", quoted(&table.schema), quoted(&table.name));
        let mut cells = cells(table, &label);
        cells.push(("objtype", "table".into()));
        cells.push(("objnamespace", catalog.schema_oid(&table.schema).into()));
        cells.push(("objname", (&name).into()));
        rows.add(&cells)
    })
}
