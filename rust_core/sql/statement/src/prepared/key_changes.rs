//! Finds the tables in which a statement may give rows other primary keys, or primary keys other rows.

use phantom_base::sync::Arc;
use phantom_catalog::{ForeignKey, Referential, Table};
use phantom_ir::bound::{Command, Expr, ExprKind, Insert, Query};

/// The evidence that a write has put another row under the key of a deleted one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyReuse {
    /// The former row is gone.
    Certain,
    /// The statement also updates rows, and its writes do not show which.
    Possible,
}

/// Whether a write of `target` may reach the rows of `table`.
fn may_reach(target: &Table, table: &Table) -> bool {
    table.oid == target.oid
        || table.partition.is_some() && target.partitioning.is_some()
        || table.has_inheritance() && target.has_inheritance()
}

/// The tables in which a query both deletes and inserts, each with the meaning of a write over an existing row.
pub(super) fn reinserted_tables(
    query: &Query,
    tables: &[Arc<Table>],
) -> Vec<(Arc<Table>, KeyReuse)> {
    let has_write = |table: &Table, is_wanted: fn(&Command) -> bool| {
        let writes = query.writes().filter(|write| is_wanted(&write.command));
        writes
            .filter_map(|write| tables.get(usize::from(write.target)))
            .any(|written| may_reach(written, table))
    };
    let is_update = |command: &Command| {
        matches!(command, Command::Update { .. } | Command::Insert(Insert { update: Some(_), .. }))
    };
    let may_assign = |key: &ForeignKey| {
        !matches!(key.on_update, Referential::NoAction | Referential::Restrict)
            || matches!(key.on_delete, Referential::SetNull | Referential::SetDefault)
    };

    let mut found = Vec::new();
    for table in tables.iter().filter(|table| !table.primary_key.is_empty()) {
        if has_write(table, |command| matches!(command, Command::Delete))
            && has_write(table, |command| matches!(command, Command::Insert(_)))
        {
            let may_update =
                has_write(table, is_update) || table.foreign_keys.iter().any(may_assign);
            let reuse = if may_update { KeyReuse::Possible } else { KeyReuse::Certain };
            found.push((Arc::clone(table), reuse));
        }
    }
    found
}

/// The tables whose primary keys a query may change.
pub(super) fn rekeyed_tables(query: &Query, tables: &[Arc<Table>]) -> Vec<Arc<Table>> {
    let mut found = Vec::new();
    for write in query.writes() {
        let Some(target) = tables.get(usize::from(write.target)) else { continue };
        let assigned = assigned_columns(write, target);
        let is_delete = matches!(write.command, Command::Delete);

        let is_assigned = |table: &Table| {
            may_reach(target, table)
                && table
                    .primary_key
                    .iter()
                    .filter_map(|attnum| target.column_like(table, *attnum))
                    .any(|attnum| assigned.contains(&attnum))
        };
        let may_act = |key: &ForeignKey| {
            let is_updated = if key.parent == target.oid {
                key.parent_columns.iter().any(|attnum| assigned.contains(attnum))
            } else {
                !assigned.is_empty()
            };
            tables.iter().any(|table| table.oid == key.parent)
                && (is_updated
                    && matches!(key.on_update, Referential::Cascade | Referential::SetDefault)
                    || is_delete && key.on_delete == Referential::SetDefault)
        };
        let is_cascaded = |table: &Table| {
            table.foreign_keys.iter().any(|key| {
                key.columns.iter().any(|attnum| table.primary_key.contains(attnum)) && may_act(key)
            })
        };
        found.extend(
            tables.iter().filter(|table| is_assigned(table) || is_cascaded(table)).cloned(),
        );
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
            update
                .assignments
                .iter()
                .filter(|assignment| !is_kept(assignment))
                .map(|(attnum, _)| *attnum)
                .collect()
        }
        _ => Vec::new(),
    }
}
