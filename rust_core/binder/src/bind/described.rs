//! Finds the types that clients see for parameters and results (`statement::described`).
//!
//! A table's whole row is bound as a record. Like a domain, its type is tracked while the row is only selected,
//! chosen among others of that type, or collected in an array.

use phantom_base::sync::Arc;
use phantom_query::bound::{Expr, ExprKind, SubqueryKind};
use phantom_query::catalog::CatalogSnapshot;
use phantom_types::catalog::{is_polymorphic, signature};
use phantom_types::{Datum, FIRST_USER_OID, TypeId, row_array};

use super::Binder;
use super::expr::array::{OF_ARRAYS, OF_ELEMENTS};
use super::expr::domains::is_known;
use crate::statement::ResultColumn;
use crate::statement::described::{DescribedType, ParameterDomain};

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
    let mut tables = values.into_iter().filter(has_rows).map(|it| row_type_of(binder, it));
    let first = tables.next()??;
    tables.all(|it| it == Some(first)).then_some(first)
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
