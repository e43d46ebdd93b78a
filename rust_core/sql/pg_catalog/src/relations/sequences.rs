//! Defaults and sequences: `pg_attrdef`, `pg_sequence`, and dependencies between objects.

use phantom_base::Result;
use phantom_binder::bind::{grouping_keys, used_columns};
use phantom_catalog::ForeignKey;
use phantom_catalog::system::numbers::{
    CLASSES, CONSTRAINTS, DEFAULTS, POLICIES, RULES, constraint_of, default_of,
};
use phantom_catalog::system::rows::Rows;
use phantom_catalog::{Column, ColumnDefault, Formula, Identity, REGCLASS_CAST, Sequence, Table};
use phantom_types::TypeId;

use super::classes::owner_of;
use super::dependencies;
use super::selection::Selection;

/// The sequences of a catalog.
fn sequences<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = (&'c Table, &'c Sequence)> {
    catalog.tables().filter_map(|table| Some((&**table, table.sequence.as_ref()?)))
}

/// The text of a column's DEFAULT. An identity column has none: its sequence is a part of it.
pub(super) fn default(column: &Column) -> Option<String> {
    match column.default.as_ref()? {
        ColumnDefault::Expression(text) => Some(typed(text, column.ty)),
        ColumnDefault::Sequence(sequence, Identity::Serial) => {
            Some(format!("nextval('{sequence}'{REGCLASS_CAST})"))
        }
        ColumnDefault::Sequence(..) => None,
    }
}

/// Whether a column has a row in `pg_attrdef`, which also holds generation expressions.
pub(super) fn has_definition(column: &Column) -> bool {
    column.generated.is_some() || default(column).is_some()
}

/// Adds the type to a constant in quotes, which earlier releases stored without one.
fn typed(text: &str, ty: TypeId) -> String {
    let quoted = text.strip_prefix('\'').and_then(|text| text.strip_suffix('\''));
    let is_constant = quoted.is_some_and(|text| !text.replace("''", "").contains('\''));
    let is_plain = ty.is_integer() || ty.is_float() || matches!(ty, TypeId::BOOL | TypeId::NUMERIC);
    if !is_constant || is_plain {
        return text.to_owned();
    }
    format!("{text}::{}", if ty == TypeId::BPCHAR { "bpchar" } else { ty.sql_name() })
}

/// The kind of identity, if this is an identity column.
pub(super) fn identity(column: &Column) -> Option<Identity> {
    match column.default {
        Some(ColumnDefault::Sequence(_, identity)) if identity != Identity::Serial => {
            Some(identity)
        }
        _ => None,
    }
}

pub fn pg_attrdef(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for table in catalog.tables() {
        for (attnum, column) in (1..).zip(&table.columns) {
            let generated = column.generated.as_ref().map(|formula| formula.text(table, false));
            if let Some(text) = generated.or_else(|| default(column)) {
                rows.add(&[
                    ("oid", default_of(table.oid, attnum).into()),
                    ("adrelid", table.oid.into()),
                    ("adnum", attnum.into()),
                    ("adbin", (&text).into()),
                ])?;
            }
        }
    }
    Ok(())
}

/// The dependencies of sequences, defaults and constraints on columns, of defaults on sequences,
/// and of views on the relations that they read. Dump tools derive their order from these.
pub fn pg_depend(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    let mut add = |of: (u32, u32), on: (u32, i64), kind: &str| {
        rows.add(&[
            ("classid", of.0.into()),
            ("objid", of.1.into()),
            ("objsubid", 0.into()),
            ("refclassid", CLASSES.into()),
            ("refobjid", on.0.into()),
            ("refobjsubid", on.1.into()),
            ("deptype", kind.into()),
        ])
    };

    // The kinds are PostgreSQL's: "n" is normal, "a" automatic and "i" internal.
    for table in catalog.tables() {
        for (attnum, column) in (1..).zip(&table.columns) {
            if !has_definition(column) {
                continue;
            }
            let own = (DEFAULTS, default_of(table.oid, attnum));
            let kind = if column.generated.is_some() { "i" } else { "a" };
            add(own, (table.oid, attnum.into()), kind)?;
            for relation in column.sequence().into_iter().chain(column.default_relations()) {
                add(own, (relation, 0), "n")?;
            }
            for input in column.generated.iter().flat_map(Formula::columns) {
                add(own, (table.oid, input.into()), "n")?;
            }
        }

        for check in &table.checks {
            for column in check.columns() {
                add((CONSTRAINTS, check.oid), (table.oid, column.into()), "a")?;
            }
        }
        for key in table.declared_keys() {
            for (on, kind) in dependencies_of_key(catalog, table, key) {
                add((CONSTRAINTS, key.oid), on, kind)?;
            }
        }
        for parent in &table.inheritance.parents {
            add((CLASSES, table.oid), (*parent, 0), "n")?;
        }
        if let Some(partition) = &table.partition {
            add((CLASSES, table.oid), (partition.parent, 0), "a")?;
        }
        for policy in &table.security.policies {
            add((POLICIES, policy.oid), (table.oid, 0), "a")?;
            for read in policy
                .queries()
                .flat_map(|query| &query.tables)
                .filter(|dependency| dependency.oid != table.oid)
            {
                add((POLICIES, policy.oid), (read.oid, 0), "n")?;
            }
        }
    }

    // An identity column's sequence is internal to it; other owned sequences are automatic.
    for (sequence, Sequence { owner, .. }) in sequences(catalog) {
        let Some((table, attnum)) = *owner else { continue };
        let column = catalog.table_by_oid(table).and_then(|table| table.column(attnum));
        let is_part = column.is_some_and(|column| identity(column).is_some());
        let kind = if is_part { "i" } else { "a" };
        add((CLASSES, sequence.oid), (table, attnum.into()), kind)?;
    }

    add_rules(catalog, rows)?;
    super::constraints::add_dependencies(catalog, rows)?;
    catalog.tables().try_for_each(|table| dependencies::of_relation(catalog, table, rows))?;
    catalog
        .all_routines()
        .try_for_each(|routine| dependencies::of_routine(catalog, routine, rows))?;
    super::partitions::add_dependencies(catalog, rows)?;
    super::routines::add_dependencies(catalog, rows)?;
    super::composites::add_dependencies(catalog, rows)?;
    super::extensions::add_members(catalog, rows)
}

/// The dependencies of views on the relations and columns that they read, and on the primary keys that
/// they group by. A dump then defines such a view only after the key.
fn add_rules(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    // Listing these rows requires binding some views, so skip the work if the query filters them out.
    if !rows.accepts("classid", RULES.into()) {
        return Ok(());
    }
    for view in catalog.tables().filter(|table| table.view.is_some()) {
        let columns = used_columns(catalog, view)
            .into_iter()
            .map(|(table, attnum)| (CLASSES, table, attnum, "n"));
        let keys = grouping_keys(catalog, view)
            .into_iter()
            .map(|table| (CONSTRAINTS, constraint_of(table), 0, "n"));
        for (class, oid, attnum, kind) in
            [(CLASSES, view.oid, 0, "i")].into_iter().chain(columns).chain(keys)
        {
            rows.add(&[
                ("classid", RULES.into()),
                ("objid", constraint_of(view.oid).into()),
                ("objsubid", 0.into()),
                ("refclassid", class.into()),
                ("refobjid", oid.into()),
                ("refobjsubid", attnum.into()),
                ("deptype", kind.into()),
            ])?;
        }
    }
    Ok(())
}

pub fn pg_sequence(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    sequences(catalog).try_for_each(|(table, sequence)| {
        rows.add(&[
            ("seqrelid", table.oid.into()),
            ("seqtypid", sequence.ty.into()),
            ("seqstart", sequence.start.into()),
            ("seqincrement", sequence.increment.into()),
            ("seqmax", sequence.max.into()),
            ("seqmin", sequence.min.into()),
            ("seqcache", sequence.cache.into()),
            ("seqcycle", sequence.cycles.into()),
        ])
    })
}

/// The catalog has no last values: the binder supplies them (`Binder::show_last_values`).
pub fn pg_sequences(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    sequences(catalog).try_for_each(|(table, sequence)| {
        rows.add(&[
            ("schemaname", (&table.schema).into()),
            ("sequencename", (&table.name).into()),
            ("sequenceowner", (&owner_of(catalog, table)).into()),
            ("data_type", sequence.ty.into()),
            ("start_value", sequence.start.into()),
            ("min_value", sequence.min.into()),
            ("max_value", sequence.max.into()),
            ("increment_by", sequence.increment.into()),
            ("cycle", sequence.cycles.into()),
            ("cache_size", sequence.cache.into()),
        ])
    })
}

/// The columns and the index that a foreign key depends on, each with its `deptype`.
fn dependencies_of_key(
    catalog: &Selection<'_>,
    table: &Table,
    key: &ForeignKey,
) -> impl Iterator<Item = ((u32, i64), &'static str)> {
    let own = key.columns.iter().map(|attnum| ((table.oid, (*attnum).into()), "a"));
    let referenced = key.parent_columns.iter().map(|attnum| ((key.parent, (*attnum).into()), "n"));
    let index = catalog
        .table_by_oid(key.parent)
        .and_then(|parent| super::classes::referenced_index(key, parent));
    own.chain(referenced).chain(index.map(|index| ((index.oid, 0), "n")))
}
