//! Finds the triggers that a statement may fire, and inlines simple BEFORE ROW triggers into its writes.
//!
//! An inlined trigger becomes assignments, so `NEW.updated_at := now()` keeps a statement's point plan.

use phantom_base::sync::Arc;
use phantom_base::{Result, Set};
use phantom_query::bound::{Command, Expr, ExprKind, Query};
use phantom_query::catalog::{
    CatalogSnapshot, Firing as Enabled, ForeignKey, Referential, Table, Timing, Trigger,
};
use phantom_types::{TypeId, always_quoted};

use super::inline::{Symbolic, either, is_repeatable};
use super::rows::RowValue;
use super::variables::{VariableValue, Variables};
use crate::bind::Binder;
use crate::bind::rewrite::REFERENCING;
use crate::bind::stored::constants::bind_stored;
use crate::bind::stored::generation;
use crate::routine::program::Conflict;
use crate::routine::staged::{Event, Firing, KeyAction, Watched};
use crate::routine::{Callee, Code, field, fields_of};
use crate::schema::StepKind;
use crate::simplify::{Values, replace};

/// The relations that stand for NEW and OLD while a trigger is inlined.
const NEW: u16 = u16::MAX;
const OLD: u16 = u16::MAX - 1;

/// A change of a table, with the columns that an UPDATE assigns.
struct Change {
    table: Arc<Table>,
    event: Event,
    assigned: Set<u16>,
    is_cascade: bool,
}

impl Binder<'_> {
    /// The triggers that the writes of a query may fire. Inlined ones are applied to the query, and left out.
    /// Also returns the foreign keys whose actions the session must perform.
    pub(super) fn triggers_of(&mut self, query: &mut Query) -> (Vec<Watched>, Vec<KeyAction>) {
        let catalog = self.context.catalog;
        let table_of =
            |at: u16| catalog.table_by_oid(query.relations.get(usize::from(at))?.table).cloned();
        let has_triggers = |at| table_of(at).is_some_and(|it| may_fire(catalog, &it));
        if !query.is_write() || !(0..query.relations.len() as u16).any(has_triggers) {
            return Default::default();
        }
        if self.step_kind() == Some(StepKind::Copy) {
            return Default::default();
        }
        self.routines.is_used = true;
        let (mut changes, mut written, mut routed) = (Vec::new(), Set::new(), Set::new());
        for write in query.writes() {
            let Some(table) = table_of(write.target) else { continue };
            written.insert(table.oid);
            for (event, assigned) in events_of(&write.command) {
                for change in of_partitions(catalog, &table, event, &assigned) {
                    routed.insert(change.table.oid);
                    add_change(&mut changes, change);
                }
                add_change(
                    &mut changes,
                    Change { table: Arc::clone(&table), event, assigned, is_cascade: false },
                );
            }
        }
        let actions = self.add_cascades(&mut changes);
        let mut watched: Vec<Watched> = changes.iter().map(|it| self.watched(it)).collect();
        for of in &mut watched {
            // Partitions fire row triggers, and the table that the statement names fires statement triggers.
            if of.table.partitioning.is_some() {
                of.firings.retain(|it| !it.trigger.is_for_each_row);
            } else if routed.contains(&of.table.oid) {
                of.firings
                    .retain(|it| it.trigger.is_for_each_row || written.contains(&of.table.oid));
            } else {
                self.inline_triggers(of, query);
            }
        }
        watched.retain(|it| !it.firings.is_empty());
        (watched, actions)
    }

    /// The triggers that TRUNCATE fires on a table.
    pub(super) fn truncate_triggers(&self, table: &Arc<Table>) -> Watched {
        let table = Arc::clone(table);
        self.watched(&Change {
            table,
            event: Event::Truncate,
            assigned: Set::new(),
            is_cascade: false,
        })
    }

    /// Adds the changes that the actions of foreign keys may make. Returns those that fire BEFORE ROW triggers, which
    /// run as statements of their own instead.
    fn add_cascades(&self, changes: &mut Vec<Change>) -> Vec<KeyAction> {
        let (mut next, mut actions) = (0, Vec::<KeyAction>::new());
        while let Some(Change { table: parent, event, assigned, .. }) = changes.get(next) {
            let mut found = Vec::new();
            for child in
                parent.referenced_by.iter().filter_map(|it| self.context.catalog.table_by_oid(*it))
            {
                for key in child.foreign_keys.iter().filter(|key| key.parent == parent.oid) {
                    let is_delete = *event == Event::Delete;
                    if !is_delete && !key.parent_columns.iter().any(|it| assigned.contains(it)) {
                        continue;
                    }
                    let event = match key.action(is_delete) {
                        Referential::NoAction | Referential::Restrict => continue,
                        Referential::Cascade if is_delete => Event::Delete,
                        _ => Event::Update,
                    };
                    let assigned = key.columns_set(is_delete).iter().copied().collect();
                    let change =
                        Change { table: Arc::clone(child), event, assigned, is_cascade: true };
                    if self.watched(&change).before_rows().next().is_none() {
                        found.push(change);
                    } else if actions.iter().all(|it| it.key != key.oid) {
                        actions.push(key_action(child, key));
                    }
                }
            }
            next += 1;
            for change in found {
                // A change that has gained columns may cascade further.
                next = add_change(changes, change).map_or(next, |at| at.min(next));
            }
        }
        actions
    }

    fn watched(&self, Change { table, event, assigned, is_cascade }: &Change) -> Watched {
        let is_replica = self.context.settings.is_replica();
        let fires = |it: &&Trigger| {
            let is_enabled = match it.firing {
                Enabled::Origin => !is_replica,
                Enabled::Replica => is_replica,
                Enabled::Always => true,
                Enabled::Disabled => false,
            };
            let is_assigned = |at: &usize| assigned.contains(&(*at as u16 + 1));
            is_enabled
                && match event {
                    Event::Insert => it.on_insert,
                    Event::Update => {
                        it.on_update
                            && (it.columns.is_empty() || it.columns.iter().any(is_assigned))
                    }
                    Event::Delete => it.on_delete,
                    Event::Truncate => it.on_truncate,
                }
        };
        let fields = fields_of(table);
        let firing = |trigger: &Trigger| {
            let routine = self
                .context
                .catalog
                .routine(trigger.function)
                .expect("a trigger's function exists");
            let code = Code::Trigger(Arc::clone(routine), Arc::clone(table));
            let condition = trigger.condition(table).map(|text| {
                let code = Code::Condition(text.into(), Arc::clone(table));
                Arc::new(Callee::new(
                    code,
                    Vec::new(),
                    Arc::new([field("", TypeId::BOOL, -1)]),
                    false,
                ))
            });
            let mut callee = Callee::new(code, Vec::new(), Arc::clone(&fields), true);
            // The same text may name the transition table of one trigger, and a real table for another.
            callee.key ^= u128::from(trigger.oid);
            let callee = Arc::new(callee);
            Firing { trigger: trigger.clone(), callee, condition }
        };
        let firings = table.triggers.iter().filter(fires).map(firing).collect();
        Watched {
            table: Arc::clone(table),
            fields,
            event: *event,
            is_cascade: *is_cascade,
            firings,
        }
    }

    /// Applies the BEFORE ROW triggers of a change to the query and removes them, if all can be inlined.
    fn inline_triggers(&mut self, watched: &mut Watched, query: &mut Query) {
        if watched.before_rows().next().is_none() || watched.event == Event::Delete {
            return;
        }
        let Some(changed) = self.changed_columns(watched) else { return };
        let mut new = query.clone();
        let is_own = |write: &Query| {
            write.command != Command::Select
                && query.relations[usize::from(write.target)].table == watched.table.oid
        };
        let mut is_applied = true;
        for write in new.with.iter_mut().map(|it| &mut it.query).filter(|it| is_own(it)) {
            is_applied &= apply(watched, &changed, write);
        }
        is_applied &= !is_own(&new) || apply(watched, &changed, &mut new);
        if is_applied {
            // The new assignments may concern further foreign keys.
            self.relations = std::mem::take(&mut new.relations);
            self.connect(&new);
            new.relations = std::mem::take(&mut self.relations);
            *query = new;
            watched
                .firings
                .retain(|it| !it.trigger.is_for_each_row || it.trigger.timing != Timing::Before);
        }
    }

    /// The columns that the BEFORE ROW triggers change, with their values over `NEW` and `OLD`.
    fn changed_columns(&mut self, watched: &Watched) -> Option<Vec<(u16, Expr)>> {
        let row = |relation| {
            let value = |it: &crate::statement::ResultColumn| {
                let kind = ExprKind::Column { relation, attnum: it.attnum };
                (it.name.clone(), Expr { kind, ty: it.ty, typmod: it.typmod })
            };
            RowValue::of(watched.fields.iter().map(value).collect())
        };
        let old =
            if watched.event == Event::Update { row(OLD) } else { RowValue::null(&watched.fields) };

        // Run each trigger symbolically, on the NEW that the previous one returned.
        let (given, mut new) = (row(NEW), row(NEW));
        for firing in watched.before_rows() {
            firing.callee.routine().filter(|it| it.settings.is_empty())?;
            let values = self.try_inlining(&firing.callee, |binder, loaded| {
                let mut body = Symbolic::new(loaded);
                for (slot, variable) in loaded.program.variables.iter().enumerate() {
                    let (Some(crate::routine::Shape::Scalar(ty, _)), true) = (
                        &loaded.declared[slot],
                        loaded.program.special(&variable.name) == Some(slot),
                    ) else {
                        continue;
                    };
                    if let Some(value) = firing.variable(&variable.name, watched) {
                        body.values[slot] = VariableValue::Scalar(Expr::constant(value, *ty));
                    }
                }
                for (name, row) in [("new", &new), ("old", &old)] {
                    loaded
                        .program
                        .special(name)
                        .into_iter()
                        .for_each(|it| body.values[it] = VariableValue::Row(row.clone()));
                }
                let values = body.run(binder, 0)?;
                binder.under_condition(firing, [&new, &old], values)
            })?;
            new.values.iter_mut().zip(values).for_each(|((_, value), new)| *value = new);
        }

        // Keep the columns whose expression has changed, except generated ones.
        let changed = watched
            .fields
            .iter()
            .zip(new.values)
            .zip(given.values)
            .filter(|((_, new), given)| new != given);
        let is_stored = |(attnum, _): &(u16, Expr)| {
            watched.table.column(*attnum).is_some_and(|it| it.generated.is_none())
        };
        let mut changed: Vec<_> = changed
            .map(|((field, (_, value)), _)| (field.attnum, value))
            .filter(is_stored)
            .collect();
        self.assign_each(changed.iter_mut().map(|(_, value)| value)).ok()?;
        Some(changed)
    }

    /// The fields of NEW after a trigger that gives them these `values` if its WHEN is true.
    fn under_condition(
        &mut self,
        firing: &Firing,
        [new, old]: [&RowValue; 2],
        values: Vec<Expr>,
    ) -> Result<Vec<Expr>> {
        let Some(Code::Condition(text, _)) = firing.condition.as_ref().map(|it| &it.code) else {
            return Ok(values);
        };
        let names = [("new".to_owned(), Some(0)), ("old".to_owned(), Some(1))];
        let rows = vec![VariableValue::Row(new.clone()), VariableValue::Row(old.clone())];
        let variables = Variables::new(&names, rows, 0, Conflict::Error);
        let condition =
            self.isolated(Some(variables), |binder| bind_stored(binder, text, Binder::expr))?;
        let condition = self.assigned_value(condition, TypeId::BOOL, -1)?;
        if !is_repeatable(&condition) {
            return Err(phantom_base::Error::unsupported("inlining a volatile condition"));
        }
        let both = values.into_iter().zip(&new.values);
        Ok(both.map(|(yes, (_, no))| either(condition.clone(), yes, no.clone())).collect())
    }
}

/// The statements that perform a foreign key's actions for the rows that are like `old`.
fn key_action(table: &Arc<Table>, key: &ForeignKey) -> KeyAction {
    let names: Vec<String> = key
        .columns
        .iter()
        .filter_map(|it| table.column(*it))
        .map(|it| always_quoted(&it.name))
        .collect();
    let each = |text: fn(&String) -> String, between| {
        names.iter().map(text).collect::<Vec<_>>().join(between)
    };

    // Both statements find their rows by the old values of the key.
    let target = format!(
        "{}.{} AS \"{REFERENCING}\"",
        always_quoted(&table.schema),
        always_quoted(&table.name)
    );
    let filter = each(|it| format!("\"{REFERENCING}\".{it} = old.{it}"), " AND ");
    let assignments = each(|it| format!("{it} = new.{it}"), ", ");

    let callee = |text: String| {
        Arc::new(Callee::new(
            Code::Action(text.into(), Arc::clone(table)),
            Vec::new(),
            Arc::default(),
            true,
        ))
    };
    KeyAction {
        key: key.oid,
        table: Arc::clone(table),
        columns: key.columns.clone(),
        delete: callee(format!("DELETE FROM {target} WHERE {filter}")),
        update: callee(format!("UPDATE {target} SET {assignments} WHERE {filter}")),
    }
}

/// The changes that a command makes to its table.
fn events_of(command: &Command) -> Vec<(Event, Set<u16>)> {
    let update =
        |of: &[(u16, Expr)]| (Event::Update, of.iter().map(|(attnum, _)| *attnum).collect());
    match command {
        Command::Insert(insert) => {
            let upsert = insert.update.iter().map(|it| update(&it.assignments));
            [(Event::Insert, Set::new())].into_iter().chain(upsert).collect()
        }
        Command::Update { assignments } => vec![update(assignments)],
        Command::Delete => vec![(Event::Delete, Set::new())],
        _ => Vec::new(),
    }
}

/// Adds a change, or merges it with a known one. Returns the position of a known one that has gained columns.
fn add_change(changes: &mut Vec<Change>, new: Change) -> Option<usize> {
    let Some(at) =
        changes.iter().position(|it| it.table.oid == new.table.oid && it.event == new.event)
    else {
        changes.push(new);
        return None;
    };
    let before = changes[at].assigned.len();
    changes[at].assigned.extend(new.assigned);
    (changes[at].assigned.len() > before).then_some(at)
}

/// Applies the columns that triggers change to a write. Returns false if that would repeat or drop a volatile value.
fn apply(watched: &Watched, changed: &[(u16, Expr)], write: &mut Query) -> bool {
    let (table, target) = (&watched.table, write.target);
    let with = |given: &Values| -> Option<Vec<(u16, Expr)>> {
        let is_unsafe = |key: (u16, u16)| given.get(&key).is_some_and(|it| !is_repeatable(it));
        let mut values = changed.to_vec();
        for (attnum, value) in &mut values {
            let mut reads = |it: &Expr| matches!(it.kind, ExprKind::Column { relation, attnum } if is_unsafe((relation, attnum)));
            if is_unsafe((NEW, *attnum)) || value.any(&mut reads) {
                return None;
            }
            replace(value, given);
        }
        Some(values)
    };

    // INSERT is rewritten row by row. UPDATE and DO UPDATE continue below.
    let assignments = match (&mut write.command, watched.event) {
        (Command::Insert(insert), Event::Insert) => {
            return insert.rows.iter_mut().all(|row| {
                let given =
                    (1..).zip(&*row).map(|(attnum, it)| ((NEW, attnum), it.clone())).collect();
                with(&given)
                    .map(|values| {
                        for (at, it) in values {
                            row[usize::from(at) - 1] = it;
                        }
                    })
                    .is_some()
            });
        }
        (
            Command::Insert(phantom_query::bound::Insert { update: Some(update), .. }),
            Event::Update,
        ) => &mut update.assignments,
        (Command::Update { assignments }, Event::Update) => assignments,
        _ => return true,
    };

    // OLD is the stored column, and NEW is the assigned value if there is one.
    let mut given = Values::new();
    for field in watched.fields.iter() {
        let old = Expr {
            kind: ExprKind::Column { relation: target, attnum: field.attnum },
            ty: field.ty,
            typmod: field.typmod,
        };
        let new = assignments
            .iter()
            .find(|(attnum, _)| *attnum == field.attnum)
            .map_or(&old, |(_, it)| it);
        given.extend([((NEW, field.attnum), new.clone()), ((OLD, field.attnum), old)]);
    }

    // The triggers' values replace the statement's own.
    let Some(values) = with(&given) else { return false };
    assignments.retain(|(attnum, _)| values.iter().all(|(other, _)| other != attnum));
    assignments.extend(values);
    generation::add_affected(assignments, table);
    true
}

/// Whether a table or one of its partitions has triggers, or such a partition is referenced by a table that may.
fn may_fire(catalog: &CatalogSnapshot, table: &Arc<Table>) -> bool {
    catalog
        .partition_tree(table)
        .iter()
        .any(|it| !it.triggers.is_empty() || it.oid != table.oid && !it.referenced_by.is_empty())
}

/// The changes that one of a partitioned table makes to its partitions. A moved row is deleted and inserted.
fn of_partitions(
    catalog: &CatalogSnapshot,
    table: &Arc<Table>,
    event: Event,
    assigned: &Set<u16>,
) -> Vec<Change> {
    let tree = catalog.partition_tree(table);
    let assigned_in = |member: &Table| {
        assigned.iter().filter_map(|it| member.column_like(table, *it)).collect::<Set<u16>>()
    };
    let moves = tree.iter().any(|member| {
        let mut keys =
            member.partitioning.iter().flat_map(|it| &it.keys).flat_map(|it| it.formula.columns());
        keys.any(|it| assigned_in(member).contains(&it))
    });
    let events = if moves { &[event, Event::Delete, Event::Insert][..] } else { &[event] };
    let leaves = tree.iter().skip(1).filter(|it| it.partitioning.is_none());
    let change = |leaf: &Arc<Table>, event| Change {
        table: Arc::clone(leaf),
        event,
        assigned: assigned_in(leaf),
        is_cascade: false,
    };
    leaves.flat_map(|leaf| events.iter().map(move |event| change(leaf, *event))).collect()
}
