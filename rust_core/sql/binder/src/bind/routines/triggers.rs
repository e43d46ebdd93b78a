//! Finds the triggers that a statement may fire, and inlines simple BEFORE ROW triggers into its writes.
//!
//! An inlined trigger becomes assignments, so `NEW.updated_at := now()` keeps a statement's point plan. The
//! executor runs those that are only pure, and the session the rest.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set};
use phantom_catalog::built_in_routines::vector_columns;
use phantom_catalog::{CatalogSnapshot, Firing as Enabled, Formula, Table, Timing, Trigger};
use phantom_ir::bound::{Command, Expr, ExprKind, Insert, Query};
use phantom_optimizer::simplify::fold::{fold_query, is_repeatable};
use phantom_optimizer::simplify::{Values, replace};
use phantom_statement::routine::program::Conflict;
use phantom_statement::routine::staged::{Event, Firing, KeyAction, WatchedTable};
use phantom_statement::routine::{Callee, Code, field, fields_of};
use phantom_statement::schema::StepKind;
use phantom_types::{NO_TYPMOD, TypeId};

use super::cascades::{add_cascades, late_checks};
use super::domains::matter_to_trigger;
use super::inline::{SymbolicBody, either};
use super::key_defaults::sets_default;
use super::pure::pure_trigger;
use super::rows::RowValue;
use super::variables::{VariableValue, Variables};
use crate::bind::expr::collation::has_own_order;
use crate::bind::scope::NamedValue;
use crate::bind::stored::constants::bind_stored;
use crate::bind::stored::generation;
use crate::bind::{BindContext, Binder, SessionContext};

/// The relations that stand for NEW and OLD while a trigger is inlined.
const NEW: u16 = u16::MAX;
const OLD: u16 = u16::MAX - 1;

/// The work that a statement's writes leave to its session.
#[derive(Default)]
pub(super) struct Triggers {
    pub watched: Vec<WatchedTable>,
    pub actions: Vec<KeyAction>,
    pub late_checks: Map<u32, Arc<Callee>>,
}

impl Triggers {
    pub fn is_empty(&self) -> bool {
        self.watched.is_empty() && self.actions.is_empty()
    }

    /// Makes a query report the changed rows that these triggers and actions need.
    pub fn request_events(&self, query: &mut Query) {
        let watched = self.watched.iter().filter(|watched| watched.needs_events());
        let tables = watched
            .flat_map(|watched| watched.partitions.keys().copied().chain([watched.table.oid]));
        let reported: Set<u32> = tables
            .chain(self.actions.iter().map(|action| action.key))
            .chain(self.late_checks.keys().copied())
            .collect();
        query.watched = reported.into_iter().collect();
        for cte in query.with.iter_mut().filter(|cte| cte.query.is_write()) {
            cte.query.watched.clone_from(&query.watched);
        }
    }
}

/// A change of a table.
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub(super) struct TableChange {
    pub table: Arc<Table>,
    pub event: Event,
    /// The columns that an UPDATE names.
    pub assigned: Set<u16>,
    pub is_cascade: bool,
    /// Whether a statement names the table, and not only one of its ancestors.
    pub is_named: bool,
    /// See `WatchedTable::has_moved_rows`.
    pub has_moved_rows: bool,
    /// Whether its rows only leave or enter a partition because they are updated.
    pub is_move: bool,
}

impl TableChange {
    pub fn new(table: &Arc<Table>, event: Event, assigned: Set<u16>) -> Self {
        Self {
            table: Arc::clone(table),
            event,
            assigned,
            is_cascade: false,
            is_named: true,
            has_moved_rows: false,
            is_move: false,
        }
    }

    /// The columns whose values an UPDATE may change, also through its triggers.
    pub fn changed_columns(&self, context: SessionContext<'_>) -> Set<u16> {
        if self.event != Event::Update {
            return Set::new();
        }
        let mut columns = &self.assigned | &self.watched(context).assignable();
        for (attnum, column) in (1..).zip(&self.table.columns) {
            if column
                .generated
                .iter()
                .flat_map(Formula::columns)
                .any(|attnum| columns.contains(&attnum))
            {
                columns.insert(attnum);
            }
        }
        columns
    }

    /// This change, and those that it makes to the table's partitions. A moved row is deleted and inserted.
    pub fn with_partitions(self, context: SessionContext<'_>) -> Vec<Self> {
        // Inserts and the actions of foreign keys do not reach children.
        let tree = if self.is_cascade || self.event == Event::Insert {
            context.catalog.partition_tree(&self.table)
        } else {
            context.catalog.family(&self.table)
        };
        let leaves = tree.iter().skip(1).filter(|table| table.partitioning.is_none());
        let of_leaf = |leaf: &Arc<Table>, event| {
            let assigned = self
                .assigned
                .iter()
                .filter_map(|attnum| leaf.column_like(&self.table, *attnum))
                .collect();
            Self {
                is_cascade: self.is_cascade,
                is_named: false,
                is_move: event != self.event,
                ..Self::new(leaf, event, assigned)
            }
        };
        let mut all: Vec<Self> = leaves.clone().map(|leaf| of_leaf(leaf, self.event)).collect();
        let has_moved_rows = all.iter().any(|change| change.may_move_rows(context));
        if has_moved_rows {
            all.extend(
                leaves
                    .flat_map(|leaf| [of_leaf(leaf, Event::Delete), of_leaf(leaf, Event::Insert)]),
            );
        }
        all.push(Self { has_moved_rows, ..self });
        all
    }

    /// Whether it may give a row of a partition another partition key.
    pub fn may_move_rows(&self, context: SessionContext<'_>) -> bool {
        let changed = self.changed_columns(context);
        context.catalog.ancestors(&self.table).any(|parent| {
            let keys = parent
                .partitioning
                .iter()
                .flat_map(|partitioning| &partitioning.keys)
                .flat_map(|key| key.formula.columns());
            keys.filter_map(|key| self.table.column_like(parent, key))
                .any(|attnum| changed.contains(&attnum))
        })
    }

    /// The triggers that it fires. Partitions fire row triggers, and the named table fires statement triggers.
    pub fn watched(&self, context: SessionContext<'_>) -> WatchedTable {
        let Self { table, event, assigned, is_named, .. } = self;
        let is_replica = context.settings.is_replica();
        let fires = |trigger: &&Trigger| {
            let is_enabled = match trigger.firing {
                Enabled::Origin => !is_replica,
                Enabled::Replica => is_replica,
                Enabled::Always => true,
                Enabled::Disabled => false,
            };
            let is_assigned = |at: &usize| assigned.contains(&(*at as u16 + 1));
            let has_level =
                if trigger.is_for_each_row { table.partitioning.is_none() } else { *is_named };
            let may_change =
                |name: &String| table.attnum(name).is_none_or(|attnum| assigned.contains(&attnum));
            let has_work = *event != Event::Update
                || vector_columns(trigger).is_none_or(|(_, texts)| texts.iter().any(may_change));
            is_enabled
                && has_level
                && has_work
                && trigger.is_on(*event)
                && (*event != Event::Update
                    || trigger.columns.is_empty()
                    || trigger.columns.iter().any(is_assigned))
        };
        self.firing(table.triggers.iter().filter(fires), context)
    }

    /// This change, with the given triggers.
    pub fn firing<'t>(
        &self,
        triggers: impl Iterator<Item = &'t Trigger>,
        context: SessionContext<'_>,
    ) -> WatchedTable {
        let Self { table, event, is_cascade, has_moved_rows, .. } = self;
        let fields = fields_of(table);
        let firing = |trigger: &Trigger| {
            let routine = context
                .catalog
                .trigger_function(trigger.function)
                .expect("a trigger's function exists");
            let code = Code::Trigger(Arc::clone(routine), Arc::clone(table));
            // The action of a foreign key is a statement of the table's owner. Its AFTER triggers fire once it has ended.
            let is_in_action =
                *is_cascade && trigger.timing == Timing::Before && !trigger.is_for_each_row;
            let acting_role = is_in_action.then_some(table.access.owner);
            let condition = trigger.condition(table).map(|text| {
                let code = Code::Condition(text.into(), Arc::clone(table));
                let columns = Arc::new([field("", TypeId::BOOL, NO_TYPMOD)]);
                Arc::new(Callee {
                    caller: acting_role,
                    ..Callee::new(code, Vec::new(), columns, false)
                })
            });
            let mut callee = Callee {
                caller: acting_role,
                ..Callee::new(code, Vec::new(), Arc::clone(&fields), true)
            };
            // The same text may name the transition table of one trigger, and a real table for another.
            callee.key ^= u128::from(trigger.oid);
            let callee = Arc::new(callee);
            Firing {
                trigger: trigger.clone(),
                callee,
                condition,
                variables: std::sync::OnceLock::new(),
            }
        };
        let firings = triggers.map(firing).collect();
        let tree = context.catalog.family(table).into_iter().skip(1);
        WatchedTable {
            table: Arc::clone(table),
            partitions: tree.map(|table| (table.oid, Arc::clone(table))).collect(),
            has_moved_rows: *has_moved_rows,
            fields,
            event: *event,
            is_cascade: *is_cascade,
            firings,
        }
    }
}

impl Binder<'_> {
    /// The triggers that the writes of a query may fire. Inlined ones are applied to the query, and left out.
    pub(super) fn triggers_of(&mut self, query: &mut Query) -> Result<Triggers> {
        let catalog = self.context.catalog;
        let table_of =
            |at: u16| catalog.table_by_oid(query.relations.get(usize::from(at))?.table).cloned();
        let has_triggers = |at| table_of(at).is_some_and(|table| may_fire(catalog, &table));
        if !query.is_write() || !(0..query.relations.len() as u16).any(has_triggers) {
            return Ok(Triggers::default());
        }
        if self.context.step_kind() == Some(StepKind::Copy) {
            return Ok(Triggers::default());
        }
        self.routines.is_used = true;

        // List the changes, and the triggers of each.
        let mut changes = Vec::new();
        let mut routed = Set::new();
        for write in query.writes() {
            let Some(table) = table_of(write.target) else { continue };
            for (event, assigned) in events_of(&write.command) {
                for change in
                    TableChange::new(&table, event, assigned).with_partitions(*self.context)
                {
                    routed.extend((!change.is_named).then_some(change.table.oid));
                    add_change(&mut changes, change);
                }
            }
        }
        let actions = add_cascades(&mut changes, *self.context)?;
        let mut watched: Vec<WatchedTable> =
            changes.iter().map(|change| change.watched(*self.context)).collect();

        check_transition_tables(&changes, &watched)?;

        // Put the effects of BEFORE ROW triggers into the query. A moved row must pass them before the next is read.
        let moves_rows = changes.iter().any(|change| change.has_moved_rows);
        for change_triggers in watched.iter_mut().filter(|watched| !watched.is_cascade) {
            if !routed.contains(&change_triggers.table.oid)
                && !change_triggers.table.is_view()
                && !change_triggers.table.has_children()
            {
                self.inline_triggers(change_triggers, query);
            }
            assign_changeable(change_triggers, query, catalog);
            if !moves_rows && !change_triggers.table.is_view() {
                take_pure_triggers(self, change_triggers, query);
            }
        }
        watched.retain(|watched| !watched.firings.is_empty());

        // The new assignments may concern further foreign keys.
        self.range_table.tables = std::mem::take(&mut query.relations);
        self.add_foreign_key_tables(query);
        query.relations = std::mem::take(&mut self.range_table.tables);
        let late_checks =
            if actions.is_empty() { Map::new() } else { late_checks(&changes, *self.context) };
        Ok(Triggers { watched, actions, late_checks })
    }

    /// Applies the BEFORE ROW triggers of a change to the query and removes them, if all can be inlined.
    fn inline_triggers(&mut self, watched: &mut WatchedTable, query: &mut Query) {
        if watched.before_rows().next().is_none() || watched.event == Event::Delete {
            return;
        }
        let Some(changed) = self.changed_columns(watched) else { return };
        let mut new = query.clone();
        let writes_table = |write: &Query| {
            write.command != Command::Select
                && query.relations[usize::from(write.target)].table == watched.table.oid
        };
        let mut is_applied = true;
        for write in
            new.with.iter_mut().map(|cte| &mut cte.query).filter(|query| writes_table(query))
        {
            is_applied &= apply(watched, &changed, write);
        }
        is_applied &= !writes_table(&new) || apply(watched, &changed, &mut new);

        // Folding may fail in a branch that the trigger would not take.
        if is_applied && fold_query(&mut new.clone(), self.context.eval).is_ok() {
            *query = new;
            forget_before_rows(watched);
        }
    }

    /// The columns that the BEFORE ROW triggers change, with their values over `NEW` and `OLD`.
    fn changed_columns(&mut self, watched: &WatchedTable) -> Option<Vec<(u16, Expr)>> {
        if has_own_orders(&self.context, watched) {
            return None;
        }
        let row = |relation| {
            let value = |field: &phantom_statement::ResultColumn| {
                let kind = ExprKind::Column { relation, attnum: field.attnum };
                NamedValue {
                    name: field.name.clone(),
                    value: Expr { kind, ty: field.ty, typmod: field.typmod }.into(),
                }
            };
            RowValue::of(watched.fields.iter().map(value).collect())
        };
        let old =
            if watched.event == Event::Update { row(OLD) } else { RowValue::null(&watched.fields) };

        // Run each trigger symbolically, on the NEW that the previous one returned.
        let (given, mut new) = (row(NEW), row(NEW));
        for firing in watched.before_rows() {
            firing.callee.routine().filter(|routine| {
                routine.settings.is_empty()
                    && !matter_to_trigger(self.context.catalog, firing, &watched.table)
            })?;
            let values = self.try_inlining(&firing.callee, |binder, loaded| {
                let mut body = SymbolicBody::new(loaded);
                for (slot, variable) in loaded.program.variables.iter().enumerate() {
                    let (Some(phantom_statement::routine::Shape::Scalar(ty, _)), true) = (
                        &loaded.declared[slot],
                        loaded.program.special(&variable.name) == Some(slot),
                    ) else {
                        continue;
                    };
                    if let Some(value) = firing.variable(&variable.name, watched) {
                        body.values[slot] =
                            VariableValue::Scalar(Expr::constant(value, *ty).into());
                    }
                }
                for (name, row) in [("new", &new), ("old", &old)] {
                    loaded
                        .program
                        .special(name)
                        .into_iter()
                        .for_each(|slot| body.values[slot] = VariableValue::Row(row.clone()));
                }
                let values = body.run(binder, 0)?;
                binder.under_condition(firing, [&new, &old], values)
            })?;
            new.values.iter_mut().zip(values).for_each(|(field, new)| field.value = new.into());
        }

        // Keep the columns whose expression has changed, except generated ones.
        let changed = watched
            .fields
            .iter()
            .zip(new.values)
            .zip(given.values)
            .filter(|((_, new), given)| new.value != given.value);
        let is_stored = |(attnum, _): &(u16, Expr)| {
            watched.table.column(*attnum).is_some_and(|column| column.generated.is_none())
        };
        let mut changed: Vec<_> = changed
            .map(|((field, new), _)| (field.attnum, new.value.expr))
            .filter(is_stored)
            .collect();
        self.collations().assign_each(changed.iter_mut().map(|(_, value)| value)).ok()?;
        Some(changed)
    }

    /// The fields of NEW after a trigger that gives them these `values` if its WHEN is true.
    fn under_condition(
        &mut self,
        firing: &Firing,
        [new, old]: [&RowValue; 2],
        values: Vec<Expr>,
    ) -> Result<Vec<Expr>> {
        let Some(condition) = when_over(self, firing, [new, old])? else { return Ok(values) };
        if !is_repeatable(&condition) {
            return Err(Error::unsupported("inlining a volatile condition"));
        }
        let both = values.into_iter().zip(&new.values);
        Ok(both.map(|(yes, no)| either(condition.clone(), yes, no.value.expr.clone())).collect())
    }
}

/// A trigger's WHEN over NEW and OLD, if it has one.
pub(super) fn when_over(
    binder: &mut Binder<'_>,
    firing: &Firing,
    [new, old]: [&RowValue; 2],
) -> Result<Option<Expr>> {
    let Some(Code::Condition(text, _)) = firing.condition.as_ref().map(|callee| &callee.code)
    else {
        return Ok(None);
    };
    let names = [("new".to_owned(), Some(0)), ("old".to_owned(), Some(1))];
    let rows = vec![VariableValue::Row(new.clone()), VariableValue::Row(old.clone())];
    let variables = Variables::new(&names, rows, 0, Conflict::Error);
    let condition =
        binder.isolated(Some(variables), |binder| bind_stored(binder, text, Binder::expr))?;
    binder.assigned_value(condition.expr, TypeId::BOOL, NO_TYPMOD).map(Some)
}

/// Moves the BEFORE ROW triggers of a change into the query, if all are pure.
fn take_pure_triggers(binder: &mut Binder<'_>, watched: &mut WatchedTable, query: &mut Query) {
    // The limit on inlined bodies is not meant for the copies that partitions have of a trigger.
    let inlined = binder.routines.inlined;
    let all: Option<Vec<_>> =
        watched.before_rows().map(|firing| pure_trigger(binder, firing, watched)).collect();
    binder.routines.inlined = inlined;
    if let Some(all) = all {
        query.triggers.extend(all);
        forget_before_rows(watched);
    }
}

fn forget_before_rows(watched: &mut WatchedTable) {
    watched.firings.retain(|firing| {
        !firing.trigger.is_for_each_row || firing.trigger.timing != Timing::Before
    });
}

/// The changes that a command makes to its table.
fn events_of(command: &Command) -> Vec<(Event, Set<u16>)> {
    let update =
        |of: &[(u16, Expr)]| (Event::Update, of.iter().map(|(attnum, _)| *attnum).collect());
    match command {
        Command::Insert(insert) => {
            let upsert = insert.update.iter().map(|action| update(&action.assignments));
            [(Event::Insert, Set::new())].into_iter().chain(upsert).collect()
        }
        Command::Update { assignments } => vec![update(assignments)],
        Command::Delete => vec![(Event::Delete, Set::new())],
        _ => Vec::new(),
    }
}

/// Adds a change, or merges it with a known one. Returns the position of a known one that may now cascade further.
pub(super) fn add_change(changes: &mut Vec<TableChange>, new: TableChange) -> Option<usize> {
    let Some(at) = changes
        .iter()
        .position(|change| change.table.oid == new.table.oid && change.event == new.event)
    else {
        changes.push(new);
        return None;
    };
    changes[at].is_named |= new.is_named;
    changes[at].has_moved_rows |= new.has_moved_rows;
    let is_wider = changes[at].is_move && !new.is_move;
    changes[at].is_move &= new.is_move;
    let before = changes[at].assigned.len();
    changes[at].assigned.extend(new.assigned);
    (is_wider || changes[at].assigned.len() > before).then_some(at)
}

/// Applies the columns that triggers change to a write. Returns false if that would repeat or drop a volatile value.
fn apply(watched: &WatchedTable, changed: &[(u16, Expr)], write: &mut Query) -> bool {
    let (table, target) = (&watched.table, write.target);
    let substituted = |given: &Values| -> Option<Vec<(u16, Expr)>> {
        let is_unsafe = |key: (u16, u16)| given.get(&key).is_some_and(|expr| !is_repeatable(expr));
        let mut values = changed.to_vec();
        for (attnum, value) in &mut values {
            let mut reads = |expr: &Expr| matches!(expr.kind, ExprKind::Column { relation, attnum } if is_unsafe((relation, attnum)));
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
                    (1..).zip(&*row).map(|(attnum, expr)| ((NEW, attnum), expr.clone())).collect();
                substituted(&given)
                    .map(|values| {
                        for (at, value) in values {
                            row[usize::from(at) - 1] = value;
                        }
                    })
                    .is_some()
            });
        }
        (Command::Insert(Insert { update: Some(update), .. }), Event::Update) => {
            &mut update.assignments
        }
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
            .map_or(&old, |(_, expr)| expr);
        given.extend([((NEW, field.attnum), new.clone()), ((OLD, field.attnum), old)]);
    }

    // The triggers' values replace the statement's own.
    let Some(values) = substituted(&given) else { return false };
    assignments.retain(|(attnum, _)| values.iter().all(|(other, _)| other != attnum));
    assignments.extend(values);
    generation::add_affected(assignments, table);
    true
}

/// Whether a table or one of its partitions has triggers or a SET DEFAULT action, or is a partition that foreign keys connect to other tables.
fn may_fire(catalog: &CatalogSnapshot, table: &Arc<Table>) -> bool {
    catalog.family(table).iter().any(|table| {
        !table.triggers.is_empty()
            || table.foreign_keys.iter().any(sets_default)
            || (table.partition.is_some() || table.has_inheritance())
                && !(table.referenced_by.is_empty() && table.foreign_keys.is_empty())
    })
}

/// Lets the updates of a table assign each column that its BEFORE ROW triggers may change, so that indexes, foreign
/// keys and partitions take it into account.
fn assign_changeable(watched: &WatchedTable, query: &mut Query, catalog: &CatalogSnapshot) {
    let changeable = if watched.event == Event::Update { watched.assignable() } else { Set::new() };
    let of_with = query.with.iter_mut().map(|cte| (&mut cte.query.command, cte.query.target));
    for (command, target) in of_with.chain([(&mut query.command, query.target)]) {
        let assignments = match command {
            Command::Update { assignments } => assignments,
            Command::Insert(Insert { update: Some(update), .. }) => &mut update.assignments,
            _ => continue,
        };
        let is_above = |table: &&Arc<Table>| {
            catalog
                .ancestors(&watched.table)
                .chain([&watched.table])
                .any(|other| other.oid == table.oid)
                || catalog.descendants(table).iter().any(|table| table.oid == watched.table.oid)
        };
        let Some(table) =
            catalog.table_by_oid(query.relations[usize::from(target)].table).filter(is_above)
        else {
            continue;
        };
        for attnum in
            changeable.iter().filter_map(|attnum| table.column_like(&watched.table, *attnum))
        {
            if assignments.iter().all(|(assigned, _)| *assigned != attnum) {
                assignments.push((
                    attnum,
                    Expr::column(target, attnum, table.columns[usize::from(attnum) - 1].ty),
                ));
            }
        }
        generation::add_affected(assignments, table);
    }
}

/// Refuses a statement in whose transition tables moved rows could not be told from inserted or deleted ones.
fn check_transition_tables(changes: &[TableChange], watched: &[WatchedTable]) -> Result<()> {
    for update in watched.iter().filter(|watched| watched.has_moved_rows) {
        let is_related = |watched: &WatchedTable| {
            watched.table.oid == update.table.oid
                || update.partitions.contains_key(&watched.table.oid)
                || watched.partitions.contains_key(&update.table.oid)
        };
        let mut related = changes
            .iter()
            .zip(watched)
            .filter(|(change, watched)| change.is_named && is_related(watched))
            .map(|(_, watched)| watched);
        let mut triggers =
            related.clone().flat_map(|watched| &watched.firings).map(|firing| &firing.trigger);
        if related.any(|watched| watched.event != Event::Update)
            && triggers.any(|trigger| trigger.old_table.is_some() || trigger.new_table.is_some())
        {
            return Err(Error::unsupported(
                "a transition table in a statement that updates a partition key and also inserts or deletes",
            ));
        }
    }
    Ok(())
}

/// Whether a column sorts otherwise than the database. Only the session gives NEW and OLD such collations.
pub(super) fn has_own_orders(context: &BindContext<'_>, watched: &WatchedTable) -> bool {
    watched.table.columns.iter().any(|column| has_own_order(context.catalog, column.collation))
}
