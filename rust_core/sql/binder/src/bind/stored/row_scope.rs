//! Scopes in which an expression sees one row of a table, and nothing else.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::Table;

use crate::bind::Binder;
use crate::bind::scope::{RangeEntry, Scope};

/// Runs `bind` with only the table's columns in scope, as relation 0.
pub fn over_table<T>(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Result<T> {
    over_range(binder, RangeEntry::of_table(&table.name, Arc::clone(table)), bind)
}

/// Like `over_table`, for a table under a statement's alias.
pub(crate) fn over_range<T>(
    binder: &mut Binder<'_>,
    range: RangeEntry,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Result<T> {
    let scope = std::mem::replace(&mut binder.level.scope, Scope::of(0, &range, false));
    let range = binder.range_table.entries.insert(0, range);
    let outer = std::mem::take(&mut binder.outer.levels);
    let bound = bind(binder);
    (binder.level.scope, binder.outer.levels) = (scope, outer);
    match range {
        Some(range) => drop(binder.range_table.entries.insert(0, range)),
        None => drop(binder.range_table.entries.remove(&0)),
    }
    bound
}
