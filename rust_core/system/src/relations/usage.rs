//! The `pg_stat_*` and `pg_statio_*` views of tables, indexes, sequences and conflicts.
//!
//! They list the objects, and the row count of the last ANALYZE. Scans, writes and blocks are not counted by
//! object, so those columns are NULL.

use phantom_base::Result;
use phantom_query::catalog::system::rows::Rows;
use phantom_query::catalog::{CatalogSnapshot, system};

use super::classes::{Kind, each_table, indexes_of};

/// Makes the rows of such a view. Others get none.
pub(super) fn add_rows(view: &str, catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    if view == "pg_stat_database_conflicts" {
        let mut all = catalog.databases();
        return all.try_for_each(|it| {
            rows.add(&[("datid", it.oid.into()), ("datname", (&*it.name).into())])
        });
    }
    let words: Vec<&str> = view.split('_').collect();
    let ["pg", family @ ("stat" | "statio"), .., whose @ ("all" | "sys" | "user"), objects] =
        words[..]
    else {
        return Ok(());
    };
    let has_counts = family == "stat" && !words.contains(&"xact");
    each_table(catalog, |table, kind| {
        if whose != "all" && (whose == "sys") != system::relation(table.oid).is_some() {
            return Ok(());
        }
        let names = || {
            vec![
                ("relid", table.oid.into()),
                ("schemaname", (&table.schema).into()),
                ("relname", (&table.name).into()),
            ]
        };
        match (objects, kind) {
            ("tables", Kind::Table) if has_counts => {
                let count = catalog.statistics(table).and_then(|it| it.rows).map(|it| it as i64);
                rows.add(
                    &names().into_iter().chain([("n_live_tup", count.into())]).collect::<Vec<_>>(),
                )
            }
            ("tables", Kind::Table | Kind::MaterializedView) | ("sequences", Kind::Sequence) => {
                rows.add(&names())
            }
            ("indexes", Kind::Table) => indexes_of(table).iter().try_for_each(|index| {
                let own = [("indexrelid", index.oid.into()), ("indexrelname", index.name.into())];
                rows.add(&names().into_iter().chain(own).collect::<Vec<_>>())
            }),
            _ => Ok(()),
        }
    })
}
