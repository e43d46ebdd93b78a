//! `ctid`, `xmin` and `xmax`, where they can be true. Rows have keys and timestamps instead of places and transaction IDs.

use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Expr, ExprKind, IS_UPDATED};
use phantom_query::catalog::system::NO_COLOCATION;
use phantom_types::catalog::TID_OF_KEY;
use phantom_types::{Datum, TypeId};

use super::Binder;
use super::scope::Item;

/// The value of an unqualified system column.
pub(super) fn bare(binder: &Binder<'_>, name: &str) -> Result<Option<Expr>> {
    for scope in binder.scopes() {
        match scope.items.iter().filter(|it| it.table.is_some()).collect::<Vec<_>>()[..] {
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
pub(super) fn value(binder: &Binder<'_>, item: &Item, name: &str) -> Option<Expr> {
    let table = item.table.as_ref().filter(|_| !binder.is_kept() && binder.views.is_empty())?;
    if matches!(binder.origin, super::Origin::Definition(_)) {
        return None;
    }
    if table.colocation == NO_COLOCATION {
        return (name == "xmin").then(|| Expr::null(TypeId::XID));
    }

    let relation = item.row_type?.relation;
    let level = [&binder.level]
        .into_iter()
        .chain(binder.outer.iter().rev())
        .find(|it| it.scope.relations.contains(&relation))?;
    match name {
        "xmax" if level.returned_insert == Some(relation) && table.partitioning.is_none() => {
            let [zero, one] = [0_u32, 1].map(|it| {
                Expr::constant(Datum::packed(TypeId::XID, it.to_be_bytes()), TypeId::XID)
            });
            let whens = vec![(Expr::column(relation, IS_UPDATED, TypeId::BOOL), one)];
            Some(Expr {
                kind: ExprKind::Case { whens, otherwise: Some(Box::new(zero)) },
                ..Expr::null(TypeId::XID)
            })
        }
        "ctid" if !level.has_new_rows => {
            Some(Expr::call(TID_OF_KEY, vec![item.row_key()?], TypeId::TID))
        }
        _ => None,
    }
}
