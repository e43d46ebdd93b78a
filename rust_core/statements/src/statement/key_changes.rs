//! Finds the tables in which a statement may give rows other primary keys.

use phantom_base::sync::Arc;
use phantom_query::bound::{Command, Expr, ExprKind, Insert, Query};
use phantom_query::catalog::{ForeignKey, Referential, Table};

/// The tables whose primary keys a query may change.
pub(super) fn rekeyed_tables(query: &Query, tables: &[Arc<Table>]) -> Vec<Arc<Table>> {
    let mut found = Vec::new();
    for write in query.writes() {
        let Some(target) = tables.get(usize::from(write.target)) else { continue };
        let assigned = assigned_columns(write, target);
        let is_delete = matches!(write.command, Command::Delete);

        let is_assigned = |table: &Table| {
            let may_be_target = table.oid == target.oid
                || table.partition.is_some() && target.partitioning.is_some()
                || table.has_inheritance() && target.has_inheritance();
            may_be_target
                && table
                    .primary_key
                    .iter()
                    .filter_map(|it| target.column_like(table, *it))
                    .any(|it| assigned.contains(&it))
        };
        let may_act = |key: &ForeignKey| {
            let is_updated = if key.parent == target.oid {
                key.parent_columns.iter().any(|it| assigned.contains(it))
            } else {
                !assigned.is_empty()
            };
            tables.iter().any(|it| it.oid == key.parent)
                && (is_updated
                    && matches!(key.on_update, Referential::Cascade | Referential::SetDefault)
                    || is_delete && key.on_delete == Referential::SetDefault)
        };
        let is_cascaded = |table: &Table| {
            table.foreign_keys.iter().any(|key| {
                key.columns.iter().any(|it| table.primary_key.contains(it)) && may_act(key)
            })
        };
        found.extend(tables.iter().filter(|it| is_assigned(it) || is_cascaded(it)).cloned());
    }
    found
}

/// The columns that a write may change in existing rows. Those that its triggers may change are assigned too.
fn assigned_columns(write: &Query, target: &Table) -> Vec<u16> {
    match &write.command {
        Command::Update { assignments } => assignments.iter().map(|(attnum, _)| *attnum).collect(),
        Command::Insert(Insert { update: Some(update), arbiters, .. }) => {
            // After a conflict on the primary key, `id = excluded.id` changes nothing.
            let is_kept = |(attnum, value): &(u16, Expr)| {
                matches!(arbiters[..], [] | [0])
                    && target.triggers.is_empty()
                    && target.primary_key.contains(attnum)
                    && value.kind == ExprKind::Column { relation: update.excluded, attnum: *attnum }
            };
            update.assignments.iter().filter(|it| !is_kept(it)).map(|(attnum, _)| *attnum).collect()
        }
        _ => Vec::new(),
    }
}
