//! The row types of tables, and the conversions between them. The executor holds such a row as a record.

use phantom_base::{Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_types::{FIRST_USER_OID, TypeId};

use super::stored::constants::is_stored;
use super::{DeclaredType, QueryLevel, Resolver};

/// The type of a row of a table. No client sees the types in a stored expression, so those stay records.
pub(super) fn row_of_table(level: &QueryLevel, table: Option<u32>) -> DeclaredType {
    let table = table.filter(|oid| *oid >= FIRST_USER_OID && !level.is_table_expression());
    table.map_or(DeclaredType::Base, DeclaredType::Row)
}

/// The one among some tables whose row type all their rows can take as they are.
pub(super) fn common_table(catalog: &CatalogSnapshot, tables: &[u32]) -> Option<u32> {
    let chosen = chosen_row_type(catalog, tables.iter().copied())?;
    let fits =
        |oid: &u32| converts(catalog, *oid, chosen) && has_same_columns(catalog, *oid, chosen);
    tables.iter().all(fits).then_some(chosen)
}

/// The row type that PostgreSQL chooses among several. Its choice moves on to each later one to which it converts.
fn chosen_row_type(catalog: &CatalogSnapshot, types: impl Iterator<Item = u32>) -> Option<u32> {
    types.reduce(|chosen, next| if converts(catalog, chosen, next) { next } else { chosen })
}

/// Whether a row converts to a type: its own, that of an ancestor, or that of which its table is made.
fn converts(catalog: &CatalogSnapshot, from: u32, to: u32) -> bool {
    let is_ancestor = |table| catalog.family(table).iter().any(|table| table.oid == from);
    from == to
        || catalog.table_by_oid(from).is_some_and(|table| table.of_type() == Some(to))
        || catalog.table_by_oid(to).is_some_and(is_ancestor)
}

/// Whether that conversion leaves the row as it is.
fn has_same_columns(catalog: &CatalogSnapshot, from: u32, to: u32) -> bool {
    fn names(table: &Table) -> impl Iterator<Item = &String> {
        table.columns.iter().filter(|column| !column.is_dropped).map(|column| &column.name)
    }
    let tables = catalog.table_by_oid(from).zip(catalog.table_by_oid(to));
    from == to || tables.is_none_or(|(from, to)| names(from).eq(names(to)))
}

/// Checks that the known row types have a common one. Each comes with its position in the text.
///
/// # Errors
/// `42846` for an unrelated type, and `0A000` for a child whose columns are not its parent's.
pub(super) fn check_row_types(
    resolver: Resolver<'_>,
    types: impl IntoIterator<Item = (Option<u32>, i32)>,
    context: &str,
) -> Result<()> {
    // Stored texts were checked when they were defined, or come from a release that let them mix row types.
    if is_stored(resolver.source) {
        return Ok(());
    }
    let catalog = resolver.context.catalog;
    let known: Vec<_> =
        types.into_iter().filter_map(|(ty, location)| Some((ty?, location))).collect();
    let Some(chosen) = chosen_row_type(catalog, known.iter().map(|row| row.0)) else {
        return Ok(());
    };

    let name = |oid| match catalog.table_by_oid(oid) {
        Some(table) => phantom_types::quoted(&table.name),
        None => resolver.type_name(TypeId(oid)),
    };
    for (ty, location) in known {
        let conversion = || format!("type {} to {}", name(ty), name(chosen));
        if !converts(catalog, ty, chosen) {
            let context = if context == "CASE" { "CASE/WHEN" } else { context };
            let message = format!("{context} could not convert {}", conversion());
            return Err(resolver.context.error(sqlstate::CANNOT_COERCE, location, message));
        }
        if !has_same_columns(catalog, ty, chosen) {
            let what = format!("converting {} in {context}", conversion());
            return Err(resolver.context.unsupported(location, what));
        }
    }
    Ok(())
}
