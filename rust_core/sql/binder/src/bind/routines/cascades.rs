//! Finds the changes that the actions of foreign keys may make.
//!
//! The executor performs an action itself, unless the row must pass BEFORE ROW triggers, be routed to a partition, or
//! get a computed default. The session then runs the action as a statement of the table's owner, whose changed rows
//! join those of the statement that caused it.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use phantom_catalog::system::numbers::constraint_of;
use phantom_catalog::{ForeignKey, Referential, Table};
use phantom_statement::routine::Callee;
use phantom_statement::routine::staged::{Event, KeyAction};
use phantom_statement::schema::foreign_keys::due;
use phantom_types::always_quoted;
use phantom_types::codec::comparison::KeySupport;

use super::key_defaults::{check_distinguishable, computed_columns};
use super::triggers::{TableChange, add_change};
use crate::bind::SessionContext;

/// A foreign key whose actions a statement may cause.
struct ActingKey<'c> {
    table: &'c Arc<Table>,
    key: &'c ForeignKey,
    /// The kinds of change to the parent's rows that may occur: true for a delete, false for an update.
    causes: Set<bool>,
    needs_session: bool,
}

/// Adds the changes that follow from `changes`. Returns the actions that the session must perform.
pub(super) fn add_cascades(
    changes: &mut Vec<TableChange>,
    context: SessionContext<'_>,
) -> Result<Vec<KeyAction>> {
    let catalog = context.catalog;
    let mut acting: Map<u32, ActingKey<'_>> = Map::new();
    let mut next = 0;
    while let Some(parent) = changes.get(next) {
        next += 1;
        let is_delete = parent.event == Event::Delete;
        for (root, key, event) in actions_after(parent, context) {
            // A key that partitions have inherited acts on the table that defines it.
            if origin(root, key, context).oid != key.oid {
                continue;
            }
            let assigned = key.columns_set(is_delete).iter().copied().collect();
            let all = TableChange { is_cascade: true, ..TableChange::new(root, event, assigned) }
                .with_partitions(context);
            let needs_session = |change: &TableChange| {
                change.watched(context).before_rows().next().is_some()
                    || !change.is_named && change.may_move_rows(context)
            };
            let unseen = ActingKey { table: root, key, causes: Set::new(), needs_session: false };
            let acting_key = acting.entry(key.oid).or_insert(unseen);
            acting_key.causes.insert(is_delete);
            acting_key.needs_session |= all.iter().any(needs_session)
                || !computed_columns(catalog, root, key, is_delete).is_empty();

            // A change that has gained columns may cascade further.
            for change in all {
                next = add_change(changes, change).map_or(next, |at| at.min(next));
            }
        }
    }

    let mut actions = Vec::new();
    for root in acting.values().filter(|root| root.needs_session) {
        if root.causes.len() > 1 {
            check_distinguishable(catalog, root.table, root.key)?;
        }
        for table in catalog.partition_tree(root.table) {
            let inherited = table
                .declared_keys()
                .filter(|declared_key| origin(table, declared_key, context).oid == root.key.oid);
            actions.extend(
                inherited.map(|declared_key| key_action(table, declared_key, root, context)),
            );
        }
    }
    Ok(actions)
}

/// The foreign keys that act on a change of their parent, each with its table and its own change.
fn actions_after<'c>(
    parent: &TableChange,
    context: SessionContext<'c>,
) -> Vec<(&'c Arc<Table>, &'c ForeignKey, Event)> {
    let is_delete = parent.event == Event::Delete;
    let changed = parent.changed_columns(context);
    let mut actions = Vec::new();
    for child in
        parent.table.referenced_by.iter().filter_map(|oid| context.catalog.table_by_oid(*oid))
    {
        for key in child
            .foreign_keys
            .iter()
            .filter(|key| key.parent == parent.table.oid && !key.disabled.parent)
        {
            let event = match key.action(is_delete) {
                _ if parent.is_move && key.branch.is_some() => continue,
                Referential::NoAction | Referential::Restrict => continue,
                Referential::Cascade if is_delete => Event::Delete,
                _ => Event::Update,
            };
            if is_delete || key.parent_columns.iter().any(|attnum| changed.contains(attnum)) {
                actions.push((child, key, event));
            }
        }
    }
    actions
}

/// The key of the highest ancestor from which a partition has inherited a foreign key, or else that key itself.
fn origin<'c>(
    table: &'c Arc<Table>,
    key: &'c ForeignKey,
    context: SessionContext<'c>,
) -> &'c ForeignKey {
    let copy_in = |ancestor: &'c Arc<Table>| {
        let columns =
            || key.columns.iter().filter_map(|column| ancestor.column_like(table, *column));
        let is_same = |other: &&ForeignKey| {
            (other.parent, other.on_update, other.on_delete)
                == (key.parent, key.on_update, key.on_delete)
                && other.parent_columns == key.parent_columns
                && columns().eq(other.columns.iter().copied())
        };
        ancestor.foreign_keys.iter().find(is_same)
    };
    context.catalog.ancestors(table).filter_map(copy_in).last().unwrap_or(key)
}

/// The statements that perform a foreign key's actions for the rows that are like `old`.
fn key_action(
    table: &Arc<Table>,
    key: &ForeignKey,
    root: &ActingKey<'_>,
    context: SessionContext<'_>,
) -> KeyAction {
    let names: Vec<String> = key
        .columns
        .iter()
        .filter_map(|column| table.column(*column))
        .map(|column| always_quoted(&column.name))
        .collect();

    // All statements find their rows by the old values of the key.
    let target = format!(
        "{}{}.{} AS child",
        if root.table.has_children() { "ONLY " } else { "" },
        always_quoted(&root.table.schema),
        always_quoted(&root.table.name)
    );
    let filter: Vec<String> =
        names.iter().map(|name| format!("child.{name} = old.{name}")).collect();
    // A key of an earlier release tells apart `tsquery` values that `=` does not.
    let columns = key.columns.iter().filter_map(|column| table.column(*column)).zip(&names);
    let inexact = columns.filter(|(column, _)| {
        KeySupport::of(column.ty, &context.eval.format.names) == KeySupport::Nothing
    });
    let filter = inexact.fold(filter.join(" AND "), |filter, (_, name)| {
        format!("{filter} AND child.{name}::pg_catalog.text = old.{name}::pg_catalog.text")
    });
    let updating = |defaults: &[u16]| {
        let assignment = |(column, name): (&u16, &String)| {
            if defaults.contains(column) {
                format!("{name} = DEFAULT")
            } else {
                format!("{name} = new.{name}")
            }
        };
        let assignments: Vec<String> = key.columns.iter().zip(&names).map(assignment).collect();
        Callee::action(
            table,
            format!("UPDATE {target} SET {} WHERE {filter}", assignments.join(", ")),
        )
    };

    // ON DELETE may set fewer columns than ON UPDATE, and therefore comes last.
    let computed = root
        .causes
        .iter()
        .map(|by_delete| computed_columns(context.catalog, table, key, *by_delete));
    let resets =
        computed.filter(|columns| !columns.is_empty()).map(|columns| (updating(&columns), columns));

    KeyAction {
        key: key.oid,
        root_key: root.key.oid,
        table: Arc::clone(table),
        columns: key.columns.clone(),
        delete: Callee::action(table, format!("DELETE FROM {target} WHERE {filter}")),
        update: updating(&[]),
        resets: resets.collect(),
    }
}

/// The checks of the foreign keys to and from changed tables, as in `Staged::late_checks`.
pub(super) fn late_checks(
    changes: &[TableChange],
    context: SessionContext<'_>,
) -> Map<u32, Arc<Callee>> {
    let children = changes
        .iter()
        .flat_map(|change| change.table.referenced_by.iter().chain([&change.table.oid]));
    let children: Set<u32> = children.copied().collect();
    let mut checks = Map::new();
    for child in children.into_iter().filter_map(|oid| context.catalog.table_by_oid(oid)) {
        for key in child.declared_keys() {
            checks
                .insert(constraint_of(key.oid), Callee::action(child, due(&[key.oid].into()).text));
        }
    }
    checks
}
