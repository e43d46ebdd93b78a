//! Scopes in which an expression sees one row of a table, and nothing else.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::Table;

use crate::bind::Binder;
use crate::bind::scope::{Range, Scope};

/// Runs `bind` with only the table's columns in scope, as relation 0.
pub fn over_table<T>(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Result<T> {
    over_range(binder, Range::of_table(&table.name, Arc::clone(table)), bind)
}

/// Like `over_table`, for a table under a statement's alias.
pub(in crate::bind) fn over_range<T>(
    binder: &mut Binder<'_>,
    range: Range,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Result<T> {
    let scope = std::mem::replace(&mut binder.level.scope, Scope::of(0, &range, false));
    let range = binder.ranges.insert(0, range);
    let outer = std::mem::take(&mut binder.outer);
    let bound = bind(binder);
    (binder.level.scope, binder.outer) = (scope, outer);
    match range {
        Some(range) => drop(binder.ranges.insert(0, range)),
        None => drop(binder.ranges.remove(&0)),
    }
    bound
}
