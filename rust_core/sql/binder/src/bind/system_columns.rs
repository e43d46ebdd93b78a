//! `ctid`, `xmin` and `xmax`, where a truthful value exists. Rows here have keys and timestamps instead of
//! physical locations and transaction IDs.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::Table;
use phantom_catalog::system::NO_COLOCATION;
use phantom_functions::catalog::{CHECKED_TID, TID_OF_KEY};
use phantom_ir::bound::{Expr, ExprKind, IS_UPDATED, Query};
use phantom_types::{Datum, TypeId};

use super::routines::{for_all_nodes, for_all_queries};
use super::scope::FromItem;
use super::stored::constants::TextOrigin;
use super::{BindContext, Binder, RangeTable};

/// The value of an unqualified system column.
pub(super) fn bare(binder: &Binder<'_>, name: &str) -> Result<Option<Expr>> {
    for scope in binder.scopes() {
        match scope.items.iter().filter(|item| item.table.is_some()).collect::<Vec<_>>()[..] {
            [] => {}
            [only] => return Ok(value(binder, only, name)),
            _ => {
                return Err(Error::new(
                    sqlstate::AMBIGUOUS_COLUMN,
                    format!("column reference \"{name}\" is ambiguous"),
                ));
            }
        }
    }
    Ok(None)
}

/// The value of an item's system column; `None` if it has none here.
pub(super) fn value(binder: &Binder<'_>, item: &FromItem, name: &str) -> Option<Expr> {
    let table = item.table.as_ref().filter(|_| !binder.level.is_table_expression())?;
    let is_new = matches!(binder.source.origin, TextOrigin::Definition(_));
    let is_stored = !binder.source.views.is_empty();
    if (is_new || is_stored) && !(name == "ctid" && (is_stored || binder.definition.is_view)) {
        return None;
    }
    if table.colocation == NO_COLOCATION {
        return (name == "xmin").then(|| Expr::null(TypeId::XID));
    }

    let relation = item.row_type?.relation;
    let level = [&binder.level]
        .into_iter()
        .chain(binder.outer.levels.iter().rev())
        .find(|level| level.scope.relations.contains(&relation))?;
    match name {
        "xmax"
            if level.returning_insert_relation == Some(relation)
                && table.partitioning.is_none() =>
        {
            let [zero, one] = [0_u32, 1].map(|number| {
                Expr::constant(Datum::packed(TypeId::XID, number.to_be_bytes()), TypeId::XID)
            });
            let whens = vec![(Expr::column(relation, IS_UPDATED, TypeId::BOOL), one)];
            Some(Expr {
                kind: ExprKind::Case { whens, otherwise: Some(Box::new(zero)) },
                ..Expr::null(TypeId::XID)
            })
        }
        "ctid" if !level.has_new_rows => {
            // In a view, the item has only the columns from its creation.
            let table = binder.context.catalog.table_by_oid(table.oid).unwrap_or(table);
            let values = hashed_columns(&binder.context, &binder.range_table, table, relation)?;
            Some(Expr::call(
                TID_OF_KEY,
                [item.row_key()?].into_iter().chain(values).collect(),
                TypeId::TID,
            ))
        }
        _ => None,
    }
}

/// The values in a row's `ctid`, which must be the same through all of its parents. `None` if a child has other columns.
fn hashed_columns(
    context: &BindContext<'_>,
    range_table: &RangeTable,
    table: &Table,
    relation: u16,
) -> Option<Vec<Expr>> {
    fn names(table: &Table) -> impl Iterator<Item = &str> {
        table.columns.iter().filter(|column| !column.is_dropped).map(|column| column.name.as_str())
    }
    let catalog = context.catalog;
    if table.has_children()
        && !range_table.named_with_only.contains(&relation)
        && catalog.descendants(table).iter().any(|other| names(other).ne(names(table)))
    {
        return None;
    }
    let root = catalog.ancestors(table).last().map_or(table, |table| table);
    let column = |name| {
        let attnum = table.attnum(name)?;
        Some(Expr::column(relation, attnum, table.column(attnum)?.ty))
    };
    names(root).map(column).collect()
}

/// Makes a query that reads `ctid` fail if it meets a `tid` such as `(0,2)`, which names no row here.
pub(super) fn refuse_physical_tids(query: &mut Query) {
    let mut reads_ctid = false;
    for_all_nodes(query, &mut |expr| {
        reads_ctid |= matches!(expr.kind, ExprKind::Call(TID_OF_KEY, _));
    });
    if reads_ctid {
        for_all_queries(query, &mut |query| {
            query.for_each_expr_mut(&mut |expr| check_tids(expr, false));
        });
    }
}

fn check_tids(expr: &mut Expr, is_compared: bool) {
    let is_comparison = expr.ty == TypeId::BOOL && !matches!(expr.kind, ExprKind::Subquery(_));
    expr.for_each_operand_mut(&mut |operand| check_tids(operand, is_comparison));
    let may_be_place = match expr.kind {
        ExprKind::Const(_) | ExprKind::Param(_) | ExprKind::CastByText(_) => true,
        ExprKind::Call(TID_OF_KEY, _) => false,
        _ => is_compared,
    };
    if may_be_place && matches!(expr.ty, TypeId::TID | TypeId::TID_ARRAY) {
        *expr = Expr::call(CHECKED_TID, vec![expr.clone()], expr.ty);
    }
}
