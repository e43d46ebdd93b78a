//! Detects that a table or column of a RETURN or BEGIN ATOMIC body has been renamed or dropped.
//!
//! Such a body is stored as text. Another object may take an old name, so a call must fail rather than read that one.

use phantom_base::{Error, Result, Set};
use phantom_query::bound::{Expr, ExprKind};
use phantom_query::catalog::{BoundName, CatalogSnapshot, FIRST_USER_OID, Routine};

use crate::bind::Binder;
use crate::bind::stored::constants::Origin;

/// The comment for the statement that has been bound.
pub(in crate::bind) fn comment(binder: &Binder<'_>) -> String {
    let mut named: Set<(u32, u16)> = binder.routines.named_columns.clone().unwrap_or_default();
    named.extend(binder.read.iter().map(|table| (table.oid, 0)));
    let user_tables = named.into_iter().filter(|(oid, _)| *oid >= FIRST_USER_OID);
    BoundName::comment(user_tables.filter_map(|(oid, attnum)| {
        BoundName::of(binder.context.catalog.table_by_oid(oid)?, attnum)
    }))
}

/// Records a column that the statement's own text names, if it belongs to a standard body.
pub(in crate::bind) fn note(binder: &mut Binder<'_>, table: u32, attnum: u16) {
    if let Some(named) = &mut binder.routines.named_columns
        && binder.views.is_empty()
        && matches!(binder.origin, Origin::Definition(_))
    {
        named.insert((table, attnum));
    }
}

/// The same for a column reference.
pub(in crate::bind) fn note_reference(binder: &mut Binder<'_>, column: &Expr) {
    if binder.routines.named_columns.is_some()
        && let ExprKind::Column { relation, attnum } = column.kind
        && let Some(range) = binder.ranges.get(&relation)
        && let Some(column) = range.columns.get(usize::from(attnum) - 1)
    {
        let (table, attnum) = column.origin;
        note(binder, table, attnum);
    }
}

/// # Errors
/// `0A000` if an object that the routine's body names has lost that name.
pub(super) fn check(routine: &Routine, catalog: &CatalogSnapshot) -> Result<()> {
    for name in routine.bound_names() {
        if let Some(table) = catalog.table_by_oid(name.table)
            && BoundName::of(table, name.attnum) != Some(name)
        {
            let detail = format!(
                "The body of {} uses a former name of \"{}\", or of one of its columns.",
                routine.name, table.name
            );
            return Err(Error::unsupported("a changed name in an unquoted SQL function body")
                .with_detail(detail)
                .with_hint("Define it again with CREATE OR REPLACE."));
        }
    }
    Ok(())
}
