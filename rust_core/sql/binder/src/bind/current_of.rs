//! WHERE CURRENT OF. A locking cursor returns the keys of its rows, and the condition looks the current one up.

use pg_query::protobuf::CurrentOfExpr;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::built_in_routines::CURRENT_OF;
use phantom_functions::catalog::TID_OF_KEY;
use phantom_ir::bound::{Expr, Query, Target};
use phantom_types::codec::row::COLUMNS_MAX;
use phantom_types::{Datum, TypeId};

use super::calls::builtin::call_by_name;
use super::expr::text;
use super::routines::built_in;
use super::scope::{FromItem, Scope};
use super::{Binder, NO_LOCATION};

/// The `tableoid` and the key of an item's row.
fn identity(item: &FromItem) -> Option<[Expr; 2]> {
    // Reading these values would need privileges on further columns.
    item.table.as_ref().filter(|table| table.access.columns.is_none())?;
    Some([item.table_oid().ok()??, item.row_key()?])
}

/// Appends the identities of its locked rows to a cursor's columns. Returns `Prepared::cursor_tables`.
pub(super) fn add_keys(binder: &Binder<'_>, query: &mut Query) -> Vec<u32> {
    let has_room = query.targets.len() + 4 * query.locks.len() <= COLUMNS_MAX;
    if !binder.routines.is_named_cursor
        || query.is_write()
        || !has_room
        || query.lock_count() != query.locks.len()
    {
        return Vec::new();
    }
    let identity_of = |relation: u16| {
        let range = binder
            .range_table
            .entries
            .get(&relation)
            .filter(|_| query.from.iter().any(|tree| tree.relations().0.contains(&relation)))?;
        Some((
            range.table.as_ref()?.oid,
            identity(Scope::of(relation, range, false).items.first()?)?,
        ))
    };
    let identities: Option<(Vec<_>, Vec<_>)> =
        query.locks.iter().map(|lock| identity_of(lock.relation)).collect();
    let (tables, keys) = identities.unwrap_or_default();

    let visible = query.visible_targets().count();
    for key in query.sort.iter_mut().filter(|key| usize::from(key.target) >= visible) {
        key.target += 2 * tables.len() as u16;
    }
    query.targets.splice(visible..visible, keys.into_iter().flatten().map(Target::of));
    tables
}

/// The condition of an UPDATE or DELETE, whose table is the first in scope.
pub(super) fn condition(binder: &mut Binder<'_>, clause: &CurrentOfExpr) -> Result<Expr> {
    let item = &binder.level.scope.items[0];
    let table = item.table.clone().filter(|table| !table.is_view()).ok_or_else(|| {
        Error::new(sqlstate::FEATURE_NOT_SUPPORTED, "WHERE CURRENT OF on a view is not supported")
    })?;
    let [partition, key] = identity(item)
        .ok_or_else(|| Error::unsupported("WHERE CURRENT OF on a table with column privileges"))?;

    let name = &clause.cursor_name;
    let variable = binder
        .variables()
        .and_then(|variables| variables.find(&[name]))
        .transpose()?
        .map(|variable| variable.expr)
        .filter(|variable| variable.ty == TypeId::REFCURSOR);
    let has_relatives =
        table.partition.is_some() || table.partitioning.is_some() || table.has_inheritance();
    let arguments = vec![
        variable.unwrap_or_else(|| {
            Expr::constant(Datum::packed(TypeId::REFCURSOR, name.as_bytes()), TypeId::REFCURSOR)
        }),
        Expr::constant(Datum::Oid(table.oid), TypeId::OID),
        text(&table.name),
        Expr::truth(has_relatives),
    ];
    let current = built_in::call(&mut binder.routines, CURRENT_OF, arguments, TypeId::TID);
    call_by_name(
        binder,
        "tideq",
        vec![Expr::call(TID_OF_KEY, vec![key, partition], TypeId::TID), current],
        NO_LOCATION,
    )
}
