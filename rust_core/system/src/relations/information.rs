//! The relations of `information_schema` that have rows.

use phantom_base::Result;
use phantom_query::catalog::system::rows::{Cell, Rows};
use phantom_query::catalog::{
    CatalogSnapshot, Collation, Column, Declared, Deferral, Identity, PUBLIC_ROLE, Table,
};
use phantom_types::{Right, TypeId, is_temporary};

use super::classes::{
    Kind, ShownIndex, checks, each_table, indexes_of, is_text, referenced_index, rule, schema,
    view_definition,
};
use super::sequences;
use super::viewer::{ANY, BEYOND_SELECT, OF_COLUMNS, Viewer};

/// The offset that type modifiers add to lengths.
const HEADER: i32 = 4;
/// Bytes of the longest text, and of the longest character.
const TEXT_BYTES_MAX: i32 = 1 << 30;
const CHARACTER_BYTES_MAX: i32 = 4;

type Value<'a> = (&'static str, Cell<'a>);

fn database(catalog: &CatalogSnapshot) -> Cell<'_> {
    (&catalog.database().name).into()
}

pub(super) fn of_table<'a>(catalog: &'a CatalogSnapshot, table: &'a Table) -> [Value<'a>; 3] {
    [
        ("table_catalog", database(catalog)),
        ("table_schema", (&table.schema).into()),
        ("table_name", (&table.name).into()),
    ]
}

fn of_constraint<'a>(
    catalog: &'a CatalogSnapshot,
    table: &'a Table,
    name: &'a str,
) -> [Value<'a>; 3] {
    [
        ("constraint_catalog", database(catalog)),
        ("constraint_schema", (&table.schema).into()),
        ("constraint_name", name.into()),
    ]
}

fn add<'a>(
    rows: &mut Rows,
    first: impl IntoIterator<Item = Value<'a>>,
    then: impl IntoIterator<Item = Value<'a>>,
) -> Result<()> {
    rows.add(&first.into_iter().chain(then).collect::<Vec<_>>())
}

pub fn information_schema_catalog_name(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    rows.add(&[("catalog_name", database(catalog))])
}

pub fn character_sets(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    rows.add(&[("default_collate_catalog", database(catalog))])
}

pub fn schemata(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    catalog.schemas().try_for_each(|(_, name)| {
        let access = catalog.access_of_schema(name);
        if !viewer.sees(&access, Right::OF_SCHEMAS) {
            return Ok(());
        }
        let owner = catalog.role_by_oid(access.owner);
        rows.add(&[
            ("catalog_name", database(catalog)),
            ("schema_name", name.into()),
            ("schema_owner", owner.map(|owner| &*owner.name).into()),
        ])
    })
}

pub fn tables(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    each_table(catalog, |table, kind| {
        if matches!(kind, Kind::Sequence | Kind::MaterializedView) || !viewer.sees_table(table, ANY)
        {
            return Ok(());
        }
        let table_type = match kind {
            _ if is_temporary(&table.schema) => "LOCAL TEMPORARY",
            Kind::View => "VIEW",
            _ => "BASE TABLE",
        };
        let is_written = if kind == Kind::View { "NO" } else { "YES" };
        let values = [("table_type", table_type.into()), ("is_insertable_into", is_written.into())];
        add(rows, of_table(catalog, table), values)
    })
}

pub fn views(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    each_table(catalog, |table, kind| {
        if kind != Kind::View || !viewer.sees_table(table, ANY) {
            return Ok(());
        }
        let definition =
            viewer.owns(&table.access).then(|| view_definition(catalog, table, rows)).flatten();
        add(rows, of_table(catalog, table), [("view_definition", definition.as_deref().into())])
    })
}

pub fn columns(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    each_table(catalog, |table, kind| {
        if kind == Kind::MaterializedView || !viewer.sees_table(table, OF_COLUMNS) {
            return Ok(());
        }
        let columns = (1_i64..).zip(&table.columns);
        for (attnum, column) in columns.filter(|(_, column)| !column.is_dropped) {
            let ty = column.ty;
            let interval = interval_fields(column);
            let domain = column.domain.and_then(|oid| catalog.enumeration_by_oid(oid));
            let base = domain.and_then(|it| it.base());
            let default = sequences::default(column).map(|it| rows.expression(&it));
            let [shown, type_schema, type_name] =
                super::routines::described(catalog, Declared::Scalar(ty));
            let mut texts = identity(catalog, column);
            if let Some(formula) = &column.generated {
                texts.push(("is_generated", "ALWAYS".to_owned()));
                texts.push(("generation_expression", rows.expression(&formula.text(table, false))));
            }
            let own_collation = match column.collation {
                Collation::Default if ty == TypeId::NAME => Some(Collation::C.name()),
                Collation::Default => None,
                other => Some(other.name()),
            };
            let values = [
                ("column_name", (&column.name).into()),
                ("ordinal_position", attnum.into()),
                ("column_default", default.as_ref().into()),
                (
                    "is_nullable",
                    if column.not_null || base.is_some_and(|it| it.not_null) {
                        "NO"
                    } else {
                        "YES"
                    }
                    .into(),
                ),
                ("data_type", (&shown).into()),
                ("interval_type", interval.as_deref().into()),
                ("collation_catalog", own_collation.map_or(Cell::Null, |_| database(catalog))),
                ("collation_schema", own_collation.map(|_| "pg_catalog").into()),
                ("collation_name", own_collation.into()),
                ("udt_catalog", database(catalog)),
                ("udt_schema", (&type_schema).into()),
                ("udt_name", (&type_name).into()),
            ];
            let identifier = attnum.to_string();
            let of_type = [("dtd_identifier", identifier.as_str().into())];
            let of_view = [("is_updatable", "NO".into())];
            let of_view = of_view.into_iter().filter(|_| kind == Kind::View);
            let of_identity = texts.iter().map(|(name, text)| (*name, text.as_str().into()));
            let values = values.into_iter().chain(of_type).chain(of_identity).chain(of_view);
            let of_domain = domain.into_iter().flat_map(|it| super::domains::named(catalog, it));
            add(rows, of_table(catalog, table), values.chain(sizes(column)).chain(of_domain))?;
        }
        Ok(())
    })
}

/// The length, precision and scale of a column's type.
pub(super) fn sizes<'a>(column: &Column) -> [Value<'a>; 6] {
    [
        ("character_maximum_length", length(column).into()),
        ("character_octet_length", octets(column).into()),
        ("numeric_precision", precision(column).into()),
        ("numeric_precision_radix", radix(column.ty).into()),
        ("numeric_scale", scale(column).into()),
        ("datetime_precision", digits(column).into()),
    ]
}

/// The identity attributes of a column that is GENERATED .. AS IDENTITY.
fn identity(catalog: &CatalogSnapshot, column: &Column) -> Vec<(&'static str, String)> {
    let Some(identity) = sequences::identity(column) else { return Vec::new() };
    let sequence = column.sequence().and_then(|oid| catalog.table_by_oid(oid));
    let Some(sequence) = sequence.and_then(|table| table.sequence) else { return Vec::new() };
    let generation = if identity == Identity::Always { "ALWAYS" } else { "BY DEFAULT" };
    vec![
        ("is_identity", "YES".to_owned()),
        ("identity_generation", generation.to_owned()),
        ("identity_start", sequence.start.to_string()),
        ("identity_increment", sequence.increment.to_string()),
        ("identity_maximum", sequence.max.to_string()),
        ("identity_minimum", sequence.min.to_string()),
        ("identity_cycle", if sequence.cycles { "YES" } else { "NO" }.to_owned()),
    ]
}

/// The `n` of `varchar(n)` and `character(n)`.
fn length(column: &Column) -> Option<i32> {
    if column.ty.is_bits() {
        return (column.typmod >= 0).then_some(column.typmod);
    }
    let has_length = matches!(column.ty, TypeId::VARCHAR | TypeId::BPCHAR);
    (has_length && column.typmod >= HEADER).then(|| column.typmod - HEADER)
}

fn octets(column: &Column) -> Option<i32> {
    let is_measured = is_text(column.ty) && !column.ty.is_array() && column.ty != TypeId::NAME;
    is_measured.then(|| length(column).map_or(TEXT_BYTES_MAX, |n| n * CHARACTER_BYTES_MAX))
}

/// The numeric precision: bits, or the declared digits of a `numeric`.
fn precision(column: &Column) -> Option<i32> {
    match column.ty {
        TypeId::INT2 => Some(16),
        TypeId::INT4 => Some(32),
        TypeId::INT8 => Some(64),
        TypeId::FLOAT4 => Some(24),
        TypeId::FLOAT8 => Some(53),
        TypeId::NUMERIC if column.typmod >= HEADER => Some((column.typmod - HEADER) >> 16),
        _ => None,
    }
}

fn radix(ty: TypeId) -> Option<i32> {
    match ty {
        TypeId::NUMERIC => Some(10),
        _ if ty.is_integer() || ty.is_float() => Some(2),
        _ => None,
    }
}

fn scale(column: &Column) -> Option<i32> {
    match column.ty {
        // Eleven bits with a sign.
        TypeId::NUMERIC if column.typmod >= HEADER => {
            Some((((column.typmod - HEADER) & 0x7ff) ^ 1024) - 1024)
        }
        ty if ty.is_integer() => Some(0),
        _ => None,
    }
}

/// The precision of fractional seconds.
fn digits(column: &Column) -> Option<i32> {
    /// The precision in an interval's modifier that means "unspecified".
    const ALL: i32 = 0xffff;
    match column.ty {
        TypeId::DATE => Some(0),
        TypeId::TIME | TypeId::TIMESTAMP | TypeId::TIMESTAMPTZ => {
            Some(if column.typmod < 0 { 6 } else { column.typmod })
        }
        TypeId::INTERVAL => {
            let digits = column.typmod & ALL;
            Some(if column.typmod < 0 || digits == ALL { 6 } else { digits })
        }
        _ => None,
    }
}

/// `DAY TO SECOND(2)`
fn interval_fields(column: &Column) -> Option<String> {
    if column.ty != TypeId::INTERVAL {
        return None;
    }
    column.ty.format(column.typmod).strip_prefix("interval ").map(str::to_uppercase)
}

pub fn table_constraints(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    for table in catalog.tables().filter(|it| viewer.sees_table(it, BEYOND_SELECT)) {
        for index in constraints(table) {
            let kind = if index.is_primary { "PRIMARY KEY" } else { "UNIQUE" };
            let nulls =
                (!index.is_primary).then_some(if index.nulls_are_equal { "NO" } else { "YES" });
            let kind = [("constraint_type", kind.into()), ("nulls_distinct", nulls.into())];
            let of_key = of_constraint(catalog, table, index.name);
            add(rows, of_key, of_table(catalog, table).into_iter().chain(kind))?;
        }
        for key in &table.foreign_keys {
            let specified = |is_so| if is_so { "YES" } else { "NO" };
            let kind = [
                ("constraint_type", "FOREIGN KEY".into()),
                ("is_deferrable", specified(key.deferral != Deferral::Never).into()),
                ("initially_deferred", specified(key.deferral == Deferral::Initial).into()),
            ];
            let of_key = of_constraint(catalog, table, &key.name);
            add(rows, of_key, of_table(catalog, table).into_iter().chain(kind))?;
        }
        let own = table.checks.iter().map(|check| check.name.clone());
        for name in own.chain(not_null(catalog, table).map(|(name, _)| name)) {
            let kind = [("constraint_type", "CHECK".into())];
            add(
                rows,
                of_constraint(catalog, table, &name),
                of_table(catalog, table).into_iter().chain(kind),
            )?;
        }
    }
    Ok(())
}

/// The indexes that back a table's PRIMARY KEY and UNIQUE constraints.
fn constraints(table: &Table) -> impl Iterator<Item = ShownIndex<'_>> {
    indexes_of(table).into_iter().filter(|index| index.is_constraint)
}

/// The NOT NULL columns, each with the constraint name that the standard requires.
fn not_null<'c>(
    catalog: &CatalogSnapshot,
    table: &'c Table,
) -> impl Iterator<Item = (String, &'c Column)> {
    let columns = (1..).zip(&table.columns).filter(|(_, column)| column.not_null);
    let (schema, oid) = (schema(catalog, table), table.oid);
    columns.map(move |(attnum, column)| (format!("{schema}_{oid}_{attnum}_not_null"), column))
}

pub fn table_privileges(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    table_grants(catalog, rows, true)
}

pub fn role_table_grants(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    table_grants(catalog, rows, false)
}

/// The privileges on tables that the viewer's roles have granted or received, and optionally those of PUBLIC.
fn table_grants(catalog: &CatalogSnapshot, rows: &mut Rows, with_public: bool) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    let name = |role: u32| match catalog.role_by_oid(role) {
        Some(role) => role.name.as_str(),
        None => "PUBLIC",
    };
    for table in
        catalog.tables().filter(|table| table.sequence.is_none() && !table.is_materialized())
    {
        for grant in table.access.grants(Right::OF_TABLES) {
            let is_received = if grant.grantee == PUBLIC_ROLE {
                with_public
            } else {
                viewer.acts_for(grant.grantee)
            };
            if !is_received && !viewer.acts_for(grant.grantor) {
                continue;
            }
            for (right, shown) in Right::names(grant.rights) {
                let is_owners = catalog.acts_for(grant.grantee, table.access.owner);
                let may_give = is_owners || grant.options & right as u16 != 0;
                let is_select = right == Right::Select;
                rows.add(&[
                    ("grantor", name(grant.grantor).into()),
                    ("grantee", name(grant.grantee).into()),
                    ("table_catalog", database(catalog)),
                    ("table_schema", (&table.schema).into()),
                    ("table_name", (&table.name).into()),
                    ("privilege_type", shown.into()),
                    ("is_grantable", if may_give { "YES" } else { "NO" }.into()),
                    ("with_hierarchy", if is_select { "YES" } else { "NO" }.into()),
                ])?;
            }
        }
    }
    Ok(())
}

pub fn check_constraints(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    for (table, check) in checks(catalog).filter(|(it, _)| viewer.owns(&it.access)) {
        let clause = format!("({})", rows.expression(&check.text(table, false)));
        add(
            rows,
            of_constraint(catalog, table, &check.name),
            [("check_clause", clause.as_str().into())],
        )?;
    }
    for table in catalog.tables().filter(|it| viewer.owns(&it.access)) {
        for (name, column) in not_null(catalog, table) {
            let clause = format!("{} IS NOT NULL", column.name);
            add(
                rows,
                of_constraint(catalog, table, &name),
                [("check_clause", clause.as_str().into())],
            )?;
        }
    }
    Ok(())
}

pub fn key_column_usage(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    for table in catalog.tables().filter(|it| viewer.sees_table(it, OF_COLUMNS)) {
        for index in constraints(table) {
            for (position, (_, column)) in (1_i64..).zip(&index.keys) {
                let column =
                    [("column_name", (&column.name).into()), ("ordinal_position", position.into())];
                let of_key = of_constraint(catalog, table, index.name);
                add(rows, of_key, of_table(catalog, table).into_iter().chain(column))?;
            }
        }
        for key in &table.foreign_keys {
            let Some(parent) = catalog.table_by_oid(key.parent) else { continue };
            let index = referenced_index(key, parent);
            for (at, (column, of)) in (1_i64..).zip(key.columns.iter().zip(&key.parent_columns)) {
                let Some(column) = table.column(*column) else { continue };
                let place = index.as_ref().and_then(|index| {
                    let place = index.keys.iter().position(|(key, _)| key.column == *of)?;
                    i32::try_from(place + 1).ok()
                });
                let column = [
                    ("column_name", (&column.name).into()),
                    ("ordinal_position", at.into()),
                    ("position_in_unique_constraint", place.into()),
                ];
                let of_key = of_constraint(catalog, table, &key.name);
                add(rows, of_key, of_table(catalog, table).into_iter().chain(column))?;
            }
        }
    }
    Ok(())
}

pub fn constraint_column_usage(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    for table in catalog.tables() {
        for index in constraints(table).filter(|_| viewer.owns(&table.access)) {
            for (_, column) in &index.keys {
                let column = [("column_name", (&column.name).into())];
                let of_key = of_constraint(catalog, table, index.name);
                add(rows, of_table(catalog, table), column.into_iter().chain(of_key))?;
            }
        }
        for key in &table.foreign_keys {
            let Some(parent) =
                catalog.table_by_oid(key.parent).filter(|it| viewer.owns(&it.access))
            else {
                continue;
            };
            for column in key.parent_columns.iter().filter_map(|column| parent.column(*column)) {
                let column = [("column_name", (&column.name).into())];
                let of_key = of_constraint(catalog, table, &key.name);
                add(rows, of_table(catalog, parent), column.into_iter().chain(of_key))?;
            }
        }
    }
    for (table, check) in checks(catalog).filter(|(it, _)| viewer.owns(&it.access)) {
        for column in check.columns().into_iter().filter_map(|attnum| table.column(attnum)) {
            let column = [("column_name", (&column.name).into())];
            let of_check = of_constraint(catalog, table, &check.name);
            add(rows, of_table(catalog, table), column.into_iter().chain(of_check))?;
        }
    }
    Ok(())
}

pub fn referential_constraints(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    for table in catalog.tables().filter(|it| viewer.sees_table(it, BEYOND_SELECT)) {
        for key in &table.foreign_keys {
            let Some(parent) = catalog.table_by_oid(key.parent) else { continue };
            let index = referenced_index(key, parent).filter(|index| index.is_constraint);
            let values = [
                (
                    "unique_constraint_catalog",
                    index.as_ref().map_or(Cell::Null, |_| database(catalog)),
                ),
                ("unique_constraint_schema", index.as_ref().map(|_| parent.schema.as_str()).into()),
                ("unique_constraint_name", index.as_ref().map(|index| index.name).into()),
                ("match_option", if key.is_full { "FULL" } else { "NONE" }.into()),
                ("update_rule", rule(key.on_update).into()),
                ("delete_rule", rule(key.on_delete).into()),
            ];
            add(rows, of_constraint(catalog, table, &key.name), values)?;
        }
    }
    Ok(())
}
