//! Finds the types that clients see for parameters and results (`statement::described`).
//!
//! A table's whole row is bound as a record. Like a domain, its type is tracked while the row is only selected,
//! chosen among others of that type, or collected in an array.

use phantom_base::sync::Arc;
use phantom_base::{Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_functions::catalog::{is_polymorphic, signature};
use phantom_ir::bound::{Expr, ExprKind, SubqueryKind};
use phantom_statement::ResultColumn;
use phantom_statement::described::{DescribedType, ParameterDomain};
use phantom_types::{Datum, FIRST_USER_OID, TypeId, row_array};

use super::Binder;
use super::expr::array::{OF_ARRAYS, OF_ELEMENTS};
use super::expr::domains::is_known;
use super::stored::constants::is_stored;

fn has_records(value: &Expr) -> bool {
    matches!(value.ty, TypeId::RECORD | TypeId::RECORD_ARRAY)
}

/// Records that a value is a row of a table, and returns it.
pub(super) fn as_row_of(binder: &mut Binder<'_>, mut row: Expr, table: Option<u32>) -> Expr {
    // Stored expressions all number their table 0, and no client sees their types.
    let Some(table) = table.filter(|it| *it >= FIRST_USER_OID && !binder.is_kept()) else {
        return row;
    };
    while let Some((_, known)) = binder.whole_rows.iter().find(|(known, _)| *known == row) {
        if *known == table {
            return row;
        }
        // Casts to two tables with the same columns must not give equal expressions.
        row = Expr { ty: row.ty, typmod: row.typmod, kind: ExprKind::Coalesce(vec![row]) };
    }
    binder.whole_rows.push((row.clone(), table));
    row
}

/// The table whose rows a value of the current query has.
pub(super) fn row_type_of(binder: &Binder<'_>, value: &Expr) -> Option<u32> {
    if !has_records(value) {
        return None;
    }
    if let Some((_, table)) = binder.whole_rows.iter().find(|(known, _)| known == value) {
        return Some(*table);
    }
    match &value.kind {
        ExprKind::Column { relation, attnum } => {
            binder.ranges.get(relation)?.columns.get(usize::from(*attnum) - 1)?.row_type
        }
        ExprKind::AggregateRef(at) => {
            common_row_type(binder, &binder.level.aggregates.get(usize::from(*at))?.arguments)
        }
        ExprKind::Call(OF_ELEMENTS | OF_ARRAYS, of) | ExprKind::Coalesce(of) => {
            common_row_type(binder, of)
        }
        ExprKind::Call(oid, of) => row_type_of_call(binder, *oid, of),
        ExprKind::NullIf(_, of, _) => row_type_of(binder, of),
        ExprKind::Case { .. } => common_row_type(binder, value.operands()),
        ExprKind::Subquery(it) if matches!(it.kind, SubqueryKind::Scalar) => {
            *binder.subquery_row_types.get(&it.number)?
        }
        _ => None,
    }
}

/// The table whose rows a polymorphic built-in function passes on.
pub(super) fn row_type_of_call(binder: &Binder<'_>, oid: u32, arguments: &[Expr]) -> Option<u32> {
    common_row_type(binder, arguments)
        .filter(|_| signature(oid).is_some_and(|it| is_polymorphic(it.ret)))
}

/// The table of all rows among some values. NULL and an empty array fit any.
pub(super) fn common_row_type<'e>(
    binder: &Binder<'_>,
    values: impl IntoIterator<Item = &'e Expr>,
) -> Option<u32> {
    let has_rows = |value: &&Expr| match &value.kind {
        ExprKind::Const(Datum::Null) => false,
        ExprKind::Const(Datum::Array(array)) if array.is_empty() => false,
        _ => has_records(value),
    };
    let tables = values.into_iter().filter(has_rows).map(|it| row_type_of(binder, it));
    common_table(binder.context.catalog, &tables.collect::<Option<Vec<_>>>()?)
}

/// The one among some tables whose row type all their rows can take as they are.
pub(super) fn common_table(catalog: &CatalogSnapshot, tables: &[u32]) -> Option<u32> {
    let chosen = chosen_row_type(catalog, tables.iter().copied())?;
    let fits = |it: &u32| converts(catalog, *it, chosen) && has_same_columns(catalog, *it, chosen);
    tables.iter().all(fits).then_some(chosen)
}

/// The row type that PostgreSQL chooses among several. Its choice moves on to each later one to which it converts.
fn chosen_row_type(catalog: &CatalogSnapshot, types: impl Iterator<Item = u32>) -> Option<u32> {
    types.reduce(|chosen, next| if converts(catalog, chosen, next) { next } else { chosen })
}

/// Whether a row converts to a type: its own, that of an ancestor, or that of which its table is made.
fn converts(catalog: &CatalogSnapshot, from: u32, to: u32) -> bool {
    let is_ancestor = |table| catalog.family(table).iter().any(|it| it.oid == from);
    from == to
        || catalog.table_by_oid(from).is_some_and(|it| it.of_type() == Some(to))
        || catalog.table_by_oid(to).is_some_and(is_ancestor)
}

/// Whether that conversion leaves the row as it is.
fn has_same_columns(catalog: &CatalogSnapshot, from: u32, to: u32) -> bool {
    fn names(table: &Table) -> impl Iterator<Item = &String> {
        table.columns.iter().filter(|it| !it.is_dropped).map(|it| &it.name)
    }
    let tables = catalog.table_by_oid(from).zip(catalog.table_by_oid(to));
    from == to || tables.is_none_or(|(from, to)| names(from).eq(names(to)))
}

/// The table or composite type of a row, if that is known.
pub(super) fn named_row_type(binder: &Binder<'_>, value: &Expr) -> Option<u32> {
    match value.ty {
        TypeId::RECORD => common_row_type(binder, [value]),
        ty => ty.is_composite().then_some(ty.0),
    }
}

/// Checks that the known row types have a common one. Each comes with its position in the text.
///
/// # Errors
/// `42846` for an unrelated type, and `0A000` for a child whose columns are not its parent's.
pub(super) fn check_row_types(
    binder: &Binder<'_>,
    types: impl IntoIterator<Item = (Option<u32>, i32)>,
    context: &str,
) -> Result<()> {
    // Stored texts were checked when they were defined, or come from a release that let them mix row types.
    if is_stored(binder) {
        return Ok(());
    }
    let catalog = binder.context.catalog;
    let known: Vec<_> =
        types.into_iter().filter_map(|(ty, location)| Some((ty?, location))).collect();
    let Some(chosen) = chosen_row_type(catalog, known.iter().map(|it| it.0)) else { return Ok(()) };

    let name = |oid| match catalog.table_by_oid(oid) {
        Some(table) => phantom_types::quoted(&table.name),
        None => binder.type_name(TypeId(oid)),
    };
    for (ty, location) in known {
        let conversion = || format!("type {} to {}", name(ty), name(chosen));
        if !converts(catalog, ty, chosen) {
            let context = if context == "CASE" { "CASE/WHEN" } else { context };
            let message = format!("{context} could not convert {}", conversion());
            return Err(binder.error(sqlstate::CANNOT_COERCE, location, message));
        }
        if !has_same_columns(catalog, ty, chosen) {
            let what = format!("converting {} in {context}", conversion());
            return Err(binder.unsupported(location, what));
        }
    }
    Ok(())
}

/// The OID of a value's type, given what was tracked of it.
pub(super) fn type_oid(held: TypeId, domain: Option<u32>, row_type: Option<u32>) -> u32 {
    match (held, row_type) {
        (TypeId::RECORD, Some(table)) => table,
        (TypeId::RECORD_ARRAY, Some(table)) => row_array::of(table),
        _ => domain.filter(|it| is_known(*it)).unwrap_or(held.shown_oid()),
    }
}

/// Completes the result columns of a statement.
pub(super) fn describe(catalog: &CatalogSnapshot, columns: &mut [ResultColumn]) {
    for column in columns.iter_mut().filter(|it| it.ty.is_array() || it.ty.is_row()) {
        let domain = column
            .domain
            .filter(|it| catalog.domain_column(*it).is_some_and(|it| it.ty == column.ty));
        let oid = type_oid(column.ty, domain, column.row_type);
        column.described = DescribedType::of(catalog, oid, column.ty).map(Arc::new);
    }
}

/// Gives a domain to a parameter without a type that is about to be converted to it.
pub(super) fn infer_domain(binder: &mut Binder<'_>, value: &Expr, domain: Option<u32>) {
    if let (ExprKind::Param(at), TypeId::UNKNOWN, Some(oid)) = (&value.kind, value.ty, domain) {
        let inferred = ParameterDomain { oid, is_declared: false };
        binder.parameter_domains.entry(usize::from(*at)).or_insert(inferred);
    }
}
