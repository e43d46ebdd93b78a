//! LOCK TABLE. A view is locked together with all tables and views that it reads.

use pg_query::protobuf::LockStmt;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, Set};
use phantom_catalog::Table;
use phantom_statement::needs::{Extent, Need};
use phantom_statement::{LockTables, TableLockMode};

use super::{Binder, node_of, view};
use crate::bind::query::from::table_or_view;

/// The modes of LOCK TABLE, which the parser numbers from 1.
const LOCK_MODES: [TableLockMode; 8] = [
    TableLockMode::AccessShare,
    TableLockMode::RowShare,
    TableLockMode::RowExclusive,
    TableLockMode::ShareUpdateExclusive,
    TableLockMode::Share,
    TableLockMode::ShareRowExclusive,
    TableLockMode::Exclusive,
    TableLockMode::AccessExclusive,
];

/// The entry of `LockTables::checked` for a relation that the statement names.
pub(super) fn need(table: &Table) -> Need {
    Need {
        object: table.oid,
        rights: 0,
        any: true,
        by: None,
        is_named: true,
        extent: Extent::Whole,
    }
}

pub(super) fn bind(binder: &mut Binder<'_>, lock: &LockStmt) -> Result<LockTables> {
    let catalog = binder.context.catalog;
    let mode = usize::try_from(lock.mode - 1).ok().and_then(|at| LOCK_MODES.get(at));
    let mode = *mode.ok_or_else(|| Error::internal("LOCK TABLE has an unknown mode"))?;
    let mut bound =
        LockTables { tables: Vec::new(), checked: Vec::new(), mode, waits: !lock.nowait };

    let mut expanded = Set::new();
    for relation in &lock.relations {
        let Some(Node::RangeVar(range)) = node_of(Some(relation)) else { continue };
        let named =
            table_or_view(binder.resolver(), range).map_err(|error| error.with_position(0))?;
        let mut pending = vec![(&named, need(&named))];
        while let Some((table, checked)) = pending.pop() {
            let is_only = checked.is_named && !range.inh;
            let family = catalog.family(table).into_iter();
            bound.tables.extend(family.filter(|other| !is_only || other.oid == table.oid).cloned());
            bound.checked.push(checked);

            let Some(query) =
                table.view.as_ref().filter(|_| table.is_view() && expanded.insert(table.oid))
            else {
                continue;
            };
            // The entry for a function's rows has no name.
            let read = query
                .tables
                .iter()
                .rev()
                .filter(|table| !table.is_literal() && !table.name.is_empty());
            let read = read
                .filter_map(|table| catalog.table_by_oid(table.oid))
                .filter(|table| table.is_view() || table.kind() == "table");
            pending.extend(read.map(|other| {
                (other, Need { by: view::reader_of(table), is_named: false, ..need(other) })
            }));
        }
    }
    binder.dependencies.relations.extend(bound.tables.iter().cloned());
    Ok(bound)
}
