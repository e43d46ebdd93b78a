//! The constraints of tables in `pg_constraint`.

use std::fmt::Write as _;

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::system::numbers::constraint_of;
use phantom_catalog::system::numbers::{CLASSES, CONSTRAINTS};
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{CatalogSnapshot, Deferral, ForeignKey, Referential, Table};
use phantom_types::quoted;

use super::classes::{checks, indexes_of, referenced_index, schema};
use super::partitions::inheritance;
use super::selection::Selection;

/// Adds the row of a table's named constraint.
fn add<'a>(
    rows: &mut Rows,
    (catalog, table, name): (&CatalogSnapshot, &Table, &'a str),
    own: impl IntoIterator<Item = (&'static str, Cell<'a>)>,
) -> Result<()> {
    let mut row = vec![
        ("conname", name.into()),
        ("connamespace", schema(catalog, table).into()),
        ("conrelid", table.oid.into()),
    ];
    row.extend(own);
    row.extend(inheritance(catalog, table, name));
    rows.add(&row)
}

/// The `pg_constraint` letter of a referential action.
fn letter(of: Referential) -> &'static str {
    match of {
        Referential::NoAction => "a",
        Referential::Restrict => "r",
        Referential::Cascade => "c",
        Referential::SetNull => "n",
        Referential::SetDefault => "d",
    }
}

pub fn pg_constraint(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for table in catalog.tables() {
        // Primary keys and unique constraints.
        for index in indexes_of(table) {
            let Some(oid) = index.constraint(table) else { continue };
            add(
                rows,
                (catalog, table, index.name),
                [
                    ("oid", oid.into()),
                    (
                        "contype",
                        if index.is_primary {
                            "p"
                        } else if index.is_unique {
                            "u"
                        } else {
                            "x"
                        }
                        .into(),
                    ),
                    ("connoinherit", (!index.is_copied(table)).into()),
                    ("conexclop", index.operator_oids()),
                    ("conindid", index.oid.into()),
                    ("conkey", index.numbers(|key, _| key.column.into())),
                    ("condeferrable", (index.deferral != Deferral::Never).into()),
                    ("condeferred", (index.deferral == Deferral::Initial).into()),
                ],
            )?;
        }

        for (trigger, constraint) in table.constraint_triggers() {
            add(
                rows,
                (catalog, table, &constraint.name),
                [
                    ("oid", constraint_of(trigger.oid).into()),
                    ("contype", "t".into()),
                    ("condeferrable", (constraint.deferral != Deferral::Never).into()),
                    ("condeferred", (constraint.deferral == Deferral::Initial).into()),
                ],
            )?;
        }
        add_foreign_keys(catalog, table, rows)?;
    }

    // CHECK constraints.
    for (table, check) in checks(catalog) {
        add(
            rows,
            (catalog, table, &check.name),
            [
                ("oid", check.oid.into()),
                ("contype", "c".into()),
                ("connoinherit", check.is_no_inherit.into()),
                ("convalidated", (!check.is_not_valid).into()),
                ("conkey", Cell::Numbers(check.columns().into_iter().map(i64::from).collect())),
                ("conbin", (&check.text(table, false)).into()),
            ],
        )?;
    }
    Ok(())
}

fn add_foreign_keys(catalog: &CatalogSnapshot, table: &Table, rows: &mut Rows) -> Result<()> {
    for key in &table.foreign_keys {
        // PostgreSQL gives an inherited key no branches.
        let is_inherited =
            |parent: &Arc<Table>| parent.foreign_key_like(table, table.declared_key(key)).is_some();
        if key.branch.is_some() && catalog.parent_of(table).is_some_and(is_inherited) {
            continue;
        }
        let Some(parent) = catalog.table_by_oid(key.parent) else { continue };
        let index = referenced_index(key, parent).map_or(0, |index| index.oid);
        let numbers = |of: &[u16]| Cell::Numbers(of.iter().map(|at| (*at).into()).collect());
        let set_columns = match key.set_columns.as_slice() {
            [] => Cell::Null,
            columns => numbers(columns),
        };
        add(
            rows,
            (catalog, table, &key.name),
            [
                ("oid", key.branch.unwrap_or(key.oid).into()),
                ("contype", "f".into()),
                ("conindid", index.into()),
                ("confrelid", key.parent.into()),
                ("confupdtype", letter(key.on_update).into()),
                ("confdeltype", letter(key.on_delete).into()),
                ("confmatchtype", if key.is_full { "f" } else { "s" }.into()),
                ("conkey", numbers(&key.columns)),
                ("confkey", numbers(&key.parent_columns)),
                ("confdelsetcols", set_columns),
                ("convalidated", (!key.is_not_valid).into()),
                ("condeferrable", (key.deferral != Deferral::Never).into()),
                ("condeferred", (key.deferral == Deferral::Initial).into()),
            ],
        )?;
    }
    Ok(())
}

/// Adds to `pg_depend` that each index of a constraint belongs to it, and the constraint to its columns.
pub(super) fn add_dependencies(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for table in catalog.tables() {
        for index in indexes_of(table) {
            let Some(oid) = index.constraint(table) else { continue };
            let columns = index
                .keys
                .iter()
                .map(|(key, _)| ((CONSTRAINTS, oid), (CLASSES, table.oid), key.column, "a"));
            for (of, on, column, kind) in
                columns.chain([((CLASSES, index.oid), (CONSTRAINTS, oid), 0, "i")])
            {
                rows.add(&[
                    ("classid", of.0.into()),
                    ("objid", of.1.into()),
                    ("objsubid", 0.into()),
                    ("refclassid", on.0.into()),
                    ("refobjid", on.1.into()),
                    ("refobjsubid", i64::from(column).into()),
                    ("deptype", kind.into()),
                ])?;
            }
        }
    }
    Ok(())
}

/// The SQL words of a referential action.
pub(super) fn rule(of: Referential) -> &'static str {
    match of {
        Referential::NoAction => "NO ACTION",
        Referential::Restrict => "RESTRICT",
        Referential::Cascade => "CASCADE",
        Referential::SetNull => "SET NULL",
        Referential::SetDefault => "SET DEFAULT",
    }
}

/// A foreign key's definition, as `pg_get_constraintdef` returns it.
pub fn foreign_key_definition(
    table: &Table,
    key: &ForeignKey,
    (parent, called): (&Table, &str),
) -> String {
    let names = |of: &Table, columns: &[u16]| {
        let columns = columns.iter().filter_map(|column| of.column(*column));
        columns.map(|column| quoted(&column.name)).collect::<Vec<_>>().join(", ")
    };
    let (own, other) = (names(table, &key.columns), names(parent, &key.parent_columns));
    let mut text = format!("FOREIGN KEY ({own}) REFERENCES {called}({other})");
    text += if key.is_full { " MATCH FULL" } else { "" };
    for (event, action) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
        if action != Referential::NoAction {
            let _ = write!(text, " ON {event} {}", rule(action));
        }
    }
    if !key.set_columns.is_empty() {
        let _ = write!(text, " ({})", names(table, &key.set_columns));
    }
    text += key.deferral.clause();
    text += if key.is_not_valid { " NOT VALID" } else { "" };
    text
}
