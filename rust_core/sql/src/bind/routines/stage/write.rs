//! Emits the code of INSERT, UPDATE and DELETE.
//!
//! A write stays one part unless the session must act between its rows: for BEFORE ROW triggers, or for calls among
//! its values and conditions. Then a query finds and locks the rows, and a loop writes them one by one, by key.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_query::bound::{
    Command, Common, Expr, ExprKind, Insert, JoinTree, LockStrength, Query, ROW_KEY, RowLock, Rows,
    Upsert, WaitPolicy,
};
use phantom_query::catalog::Table;
use phantom_types::TypeId;

use super::emitter::{Each, Emitter, Jump, column_at, select, slot_of};
use super::lift::{self, evaluate, lift};
use super::rows::{self, Inputs, placeholder, row_of};
use super::{has_call, query_has_call, sources};
use crate::bind::rewrite::policies::SESSION_CHECKS;
use crate::bind::rewrite::substituted;
use crate::bind::stored::generation;
use crate::routine::staged::{Buffer, Event, Op, When};
use crate::simplify::{Values, references, replace_in};

/// Emits any query that may write, and appends its rows to a buffer.
pub(super) fn emit(emitter: &mut Emitter<'_, '_>, mut query: Query, into: Buffer) -> Result<()> {
    if !query.is_write() {
        return rows::emit(emitter, query, into);
    }
    lift::hoist(emitter, &mut query)?;
    if !is_whole(emitter, &query) {
        sources::materialize_while(emitter, &mut query, &|it| !it.query.is_write())?;
    }
    if is_whole(emitter, &query) {
        return emitter.run(query, into);
    }
    if query.is_merge() {
        return merge(emitter, query, into);
    }

    // As in PostgreSQL, the main statement gets a row that an unreferenced write in WITH would change too.
    let competes = |common: &&Common| {
        matches!(common.query.command, Command::Update { .. } | Command::Delete)
            && query.command != Command::Select
            && emitter.table(common.query.target).oid == emitter.table(query.target).oid
            && references(&query, common.number) == 0
    };
    let late: Vec<_> = query.with.iter().filter(competes).map(|it| it.number).collect();
    query.with.sort_by_key(|it| late.contains(&it.number));
    sources::materialize_while(emitter, &mut query, &|it| !late.contains(&it.number))?;
    let mut rest =
        Query { with: std::mem::take(&mut query.with), ..select(Vec::new(), Vec::new()) };
    main_statement(emitter, query, into)?;
    sources::materialize_with(emitter, &mut rest)
}

/// Emits a query whose WITH has been computed.
fn main_statement(emitter: &mut Emitter<'_, '_>, mut query: Query, into: Buffer) -> Result<()> {
    if query.command == Command::Select {
        return rows::emit(emitter, query, into);
    }
    if !matches!(query.command, Command::Insert(_)) {
        sources::materialize_from(emitter, &mut query)?;
    }
    let without_returning = Query { targets: Vec::new(), ..query.clone() };
    if !acts_before_rows(emitter, &query) && !query_has_call(&without_returning) {
        return whole(emitter, query, into);
    }
    row_loop(emitter, query, into)
}

fn row_loop(emitter: &mut Emitter<'_, '_>, write: Query, into: Buffer) -> Result<()> {
    if matches!(write.command, Command::Insert(_)) {
        insert(emitter, write, into)
    } else {
        modify(emitter, write, into)
    }
}

/// Whether a query can be one part.
fn is_whole(emitter: &Emitter<'_, '_>, query: &Query) -> bool {
    !query_has_call(query) && !query.writes().any(|write| acts_before_rows(emitter, write))
}

/// Finds the rows of all actions of a MERGE, and only then writes them.
fn merge(emitter: &mut Emitter<'_, '_>, mut query: Query, into: Buffer) -> Result<()> {
    for action in &mut query.with {
        sources::materialize_from(emitter, &mut action.query)?;
    }
    for is_prefetching in [true, false] {
        emitter.is_prefetching = is_prefetching;
        query
            .with
            .iter()
            .rev()
            .try_for_each(|action| row_loop(emitter, action.query.clone(), into))?;
    }
    Ok(())
}

/// The positions in `watched` of the changes whose BEFORE ROW triggers the session fires: that of the target, or
/// those of its partitions.
fn before_rows(emitter: &Emitter<'_, '_>, write: &Query, event: Event) -> Vec<usize> {
    let (oid, catalog) = (emitter.table(write.target).oid, emitter.binder.context.catalog);
    let is_written =
        |table: &Table| table.oid == oid || catalog.ancestors(table).any(|it| it.oid == oid);
    let all = emitter.watched.iter().enumerate();
    all.filter(|(_, it)| {
        it.event == event && is_written(&it.table) && it.before_rows().next().is_some()
    })
    .map(|(at, _)| at)
    .collect()
}

/// The checks of policies that the session makes on the new rows of one kind of change.
fn policy_checks(write: &Query, event: Event) -> impl Iterator<Item = &Expr> {
    let name = SESSION_CHECKS[usize::from(event != Event::Insert)];
    write
        .checks
        .iter()
        .filter(move |it| it.is_of_statement() && it.name == name)
        .map(|it| &it.condition)
}

/// A new row with the expressions of its generated columns.
fn with_generated(write: &Query, row: &[Expr]) -> Vec<Expr> {
    let given = row_of(0, row.to_vec());
    let mut complete = row.to_vec();
    for (attnum, formula) in &write.generated {
        complete[usize::from(*attnum) - 1] = substituted(formula.clone(), &given);
    }
    complete
}

/// Makes the checks of policies on one row.
fn check_policies(
    emitter: &mut Emitter<'_, '_>,
    write: &Query,
    event: Event,
    row: &[Expr],
) -> Result<()> {
    for check in policy_checks(write, event) {
        let values = row_of(write.target, with_generated(write, row));
        evaluate(emitter, vec![substituted(check.clone(), &values)])?;
    }
    Ok(())
}

/// Whether the session fires triggers or checks policies before each row of one kind of change.
fn acts_before(emitter: &Emitter<'_, '_>, write: &Query, event: Event) -> bool {
    !before_rows(emitter, write, event).is_empty() || policy_checks(write, event).next().is_some()
}

fn acts_before_rows(emitter: &Emitter<'_, '_>, write: &Query) -> bool {
    let has = |event| acts_before(emitter, write, event);
    match &write.command {
        Command::Insert(insert) => {
            has(Event::Insert) || insert.update.is_some() && has(Event::Update)
        }
        Command::Update { .. } => has(Event::Update),
        _ => has(Event::Delete),
    }
}

/// Runs a write as one part. Calls in its RETURNING follow.
fn whole(emitter: &mut Emitter<'_, '_>, write: Query, into: Buffer) -> Result<()> {
    if !write.targets.iter().any(|target| has_call(&target.expr)) {
        return emitter.run(write, into);
    }
    rows::project(emitter, write, &mut |emitter, values| rows::output(emitter, values, into))
}

/// Fires BEFORE ROW triggers for rows that `Emitter::compute` has stored, and checks policies on the result.
/// Returns the jumps that skip the row.
fn fire(
    emitter: &mut Emitter<'_, '_>,
    (write, event): (&Query, Event),
    old: &[Expr],
    new: &[Expr],
) -> Result<Vec<Jump>> {
    let (table, mut skips, mut ends) = (emitter.table(write.target), Vec::new(), Vec::new());
    let before = |watched, old: &[Expr], new: &[Expr]| Op::Before {
        watched,
        old: old.first().map(slot_of),
        new: new.first().map(slot_of),
        to: 0,
    };

    for watched in before_rows(emitter, write, event) {
        let partition = Arc::clone(&emitter.watched[watched].table);
        if partition.oid == table.oid {
            skips.push(emitter.forward(before(watched, old, new)));
            continue;
        }

        // A partition's triggers fire only for rows within its bound.
        let [own_old, own_new] = [old, new].map(|row| converted(row, &table, &partition));
        let row = row_of(0, if old.is_empty() { &own_new } else { &own_old }.clone());
        let bound = emitter.binder.partition_bound(&partition)?.map(|it| substituted(it, &row));
        let elsewhere = lift::unless(emitter, bound)?;

        // They see the partition's column order, so convert NEW back afterwards.
        let (own_old, own_new) = (emitter.compute(own_old)?, emitter.compute(own_new)?);
        skips.push(emitter.forward(before(watched, &own_old, &own_new)));
        if let Some(first) = new.first() {
            emitter.assign(slot_of(first), converted(&own_new, &partition, &table))?;
        }
        ends.push(emitter.jump(When::Always));
        emitter.land(elsewhere);
    }

    emitter.land(ends);
    check_policies(emitter, write, event, new).map(|()| skips)
}

/// A row, unless it is empty, in the column order of another table of its partition tree.
fn converted(row: &[Expr], from: &Table, to: &Table) -> Vec<Expr> {
    let columns = to.columns.iter().filter(|_| !row.is_empty());
    columns
        .map(|it| {
            from.attnum(&it.name).map_or(Expr::null(it.ty), |at| row[usize::from(at) - 1].clone())
        })
        .collect()
}

/// The slots that identify a row without a primary key, and the condition that finds it. A key is unique only in
/// its partition.
fn by_row_key(
    emitter: &mut Emitter<'_, '_>,
    target: u16,
    key: (Expr, Expr),
    old: &[Expr],
) -> Result<(Vec<u16>, Option<Expr>)> {
    let (table, mut pairs) = (emitter.table(target), vec![key]);
    if table.partitioning.is_some() {
        let route = emitter.binder.partition_route(&table, &table)?;
        let columns = old.iter().enumerate().map(|(at, it)| column_at(target, at, it.ty)).collect();
        let [stored, found] =
            [columns, old.to_vec()].map(|row| substituted(route.clone(), &row_of(0, row)));
        pairs.push((stored, emitter.compute(vec![found])?.remove(0)));
    }
    let slots = pairs.iter().map(|(_, value)| slot_of(value)).collect();
    let equal = pairs
        .into_iter()
        .map(|(stored, value)| emitter.binder.binary_operator("=", stored, value, -1));
    Ok((slots, Expr::all(equal.collect::<Result<_>>()?)))
}

/// Emits `each` for the rows that a write takes its values from. If no call is volatile, all calls come first,
/// because reading at the view costs more once the statement has written.
fn for_each_input(emitter: &mut Emitter<'_, '_>, source: Query, each: Each<'_>) -> Result<()> {
    let types: Vec<TypeId> = source.targets.iter().map(|it| it.expr.ty).collect();
    if !emitter.is_prefetching {
        if let Some(from) = emitter.prefetched.pop_front() {
            return emitter.for_each(from, &types, each);
        }
        if emitter.binder.routines.may_write() || source.from.is_empty() || !query_has_call(&source)
        {
            return rows::for_each_row(emitter, source, each);
        }
    }
    let from = emitter.buffer();
    rows::emit(emitter, source, from)?;
    if emitter.is_prefetching {
        emitter.prefetched.push_back(from);
        return Ok(());
    }
    emitter.for_each(from, &types, each)
}

/// A query of the rows that an INSERT writes.
fn new_rows(
    emitter: &mut Emitter<'_, '_>,
    mut all: Vec<Vec<Expr>>,
    mut from: Vec<JoinTree>,
) -> Query {
    let mut row = all[0].clone();
    if let [JoinTree::Derived(derived)] = from.as_mut_slice()
        && let Rows::Set { of, .. } = &mut derived.rows
        && of.len() == 1
    {
        derived.rows = Rows::Query(Box::new(phantom_query::bound::Nested::of(of.remove(0))));
    }
    if all.len() == 1 {
        return select(from, row);
    }
    // A column that has the same expression in all rows, as a default does, is computed in the loop.
    let varies: Vec<bool> =
        (0..row.len()).map(|at| all.iter().any(|it| it[at] != row[at])).collect();
    for values in &mut all {
        let mut varies = varies.iter();
        values.retain(|_| varies.next() == Some(&true));
        values.push(placeholder());
    }
    let types: Vec<TypeId> = all[0].iter().map(|it| it.ty).collect();
    let derived = emitter.derived(&types, Rows::Values(all));
    for (at, (value, _)) in row.iter_mut().zip(varies).filter(|(_, varies)| *varies).enumerate() {
        value.kind = column_at(derived.relation, at, value.ty).kind;
    }
    select(vec![JoinTree::Derived(Box::new(derived))], row)
}

fn insert(emitter: &mut Emitter<'_, '_>, mut write: Query, into: Buffer) -> Result<()> {
    let [inserts_by_row, updates_by_row] =
        [Event::Insert, Event::Update].map(|it| acts_before(emitter, &write, it));
    let Command::Insert(mut insert) = std::mem::replace(&mut write.command, Command::Select) else {
        unreachable!("the caller matched the variant");
    };
    let source =
        new_rows(emitter, std::mem::take(&mut insert.rows), std::mem::take(&mut write.from));

    // DO UPDATE becomes a separate step if it needs the session.
    let key = conflict_columns(&emitter.table(write.target), &insert.arbiters)
        .filter(|_| insert.update.is_some());
    let needs_session = |expr: &Expr| has_call(expr) || key.is_some() && expr.has_subquery();
    let upsert = insert.update.take_if(|it| {
        updates_by_row
            || it.assignments.iter().map(|(_, value)| value).chain(&it.filter).any(needs_session)
    });

    // For each row: compute its values, fire BEFORE triggers, and write it.
    for_each_input(emitter, source, &mut |emitter, mut row| {
        if inserts_by_row || key.is_some() || upsert.is_some() || row.iter().any(Expr::has_subquery)
        {
            row = evaluate(emitter, row)?;
        }
        row.iter_mut().try_for_each(|value| lift(emitter, value))?;
        let skip = fire(emitter, (&write, Event::Insert), &[], &row)?;
        let skip_conflicts = insert.skip_conflicts || upsert.is_some();
        let command =
            Command::Insert(Insert { rows: vec![row.clone()], skip_conflicts, ..insert.clone() });
        let one = Query { command, ..write.clone() };
        if key.is_some() && !write.generated.is_empty() {
            row = evaluate(emitter, with_generated(&write, &row))?;
        }
        match &upsert {
            Some(update) => insert_or_update(emitter, one, (update, row.clone()), into)?,
            None => whole(emitter, one, into)?,
        }

        // DO UPDATE must not affect one key twice.
        if let Some(columns) = &key {
            let slots = columns.iter().map(|attnum| slot_of(&row[usize::from(*attnum) - 1]));
            emitter.push(Op::WrittenOnce(slots.collect()));
        }
        emitter.land(skip);
        Ok(())
    })
}

/// The condition that columns of a relation have the values that they have in `row`.
fn has_values(
    emitter: &mut Emitter<'_, '_>,
    relation: u16,
    columns: &[u16],
    row: &[Expr],
) -> Result<Option<Expr>> {
    let equal = |attnum: &u16| {
        let (at, value) = (usize::from(*attnum) - 1, row[usize::from(*attnum) - 1].clone());
        emitter.binder.binary_operator("=", column_at(relation, at, value.ty), value, -1)
    };
    Ok(Expr::all(columns.iter().map(equal).collect::<Result<_>>()?))
}

/// The columns that decide a conflict; `None` unless they are those of the primary key or of a plain index.
fn conflict_columns(table: &Table, arbiters: &[u32]) -> Option<Vec<u16>> {
    match table.indexes.iter().find(|index| arbiters.first() == Some(&index.oid)) {
        None => Some(table.primary_key.clone()),
        Some(index) if index.is_plain() && !index.nulls_are_equal => {
            Some(index.columns().collect())
        }
        Some(_) => None,
    }
}

/// Runs ON CONFLICT DO UPDATE as an INSERT that skips a conflict, and then an UPDATE of the conflicting row.
fn insert_or_update(
    emitter: &mut Emitter<'_, '_>,
    insert: Query,
    (update, excluded): (&Upsert, Vec<Expr>),
    into: Buffer,
) -> Result<()> {
    let (table, target) = (emitter.table(insert.target), insert.target);
    let Command::Insert(Insert { arbiters, .. }) = &insert.command else {
        unreachable!("the command is an INSERT")
    };
    let columns = conflict_columns(&table, arbiters).ok_or_else(|| {
        Error::unsupported("ON CONFLICT on this index with routines or BEFORE triggers")
    })?;
    let conflict = has_values(emitter, target, &columns, &excluded)?;
    let top = emitter.here();
    whole(emitter, insert.clone(), into)?;
    let end = emitter.jump(When::Wrote);

    // Lock the conflicting row, which the view may lack. If it is gone by then, the INSERT runs again.
    let change = RowChange::new(table, Event::Update, &update.assignments);
    let stored = change.stored_columns(target);
    let (first, mut old) = emitter.slots(&stored.iter().map(|it| it.ty).collect::<Vec<_>>())?;
    let from = emitter.buffer();
    let found = select(vec![JoinTree::Relation(target)], stored);
    let locks = vec![change.lock(target)];
    emitter.run_on_newest(Query { filter: conflict, locks, ..found }, from)?;
    emitter.push(Op::Next { from, first, to: top });

    // Update it, if it meets the condition.
    let (_, filter) = change.identify(emitter, target, &mut old)?;
    let mut both = row_of(update.excluded, excluded);
    both.extend(row_of(target, old.clone()));
    let skip = lift::unless(emitter, update.filter.clone().map(|it| substituted(it, &both)))?;
    let values = update.assignments.iter().map(|(_, it)| substituted(it.clone(), &both)).collect();
    change.emit(emitter, (Query { filter, ..insert }, &Values::new()), (&old, values), into)?;
    emitter.land(skip.into_iter().chain([end]));
    Ok(())
}

fn modify(emitter: &mut Emitter<'_, '_>, mut write: Query, into: Buffer) -> Result<()> {
    let (table, target) = (emitter.table(write.target), write.target);
    let (event, assignments) = match &write.command {
        Command::Update { assignments } => (Event::Update, assignments.clone()),
        _ => (Event::Delete, Vec::new()),
    };
    let (from, filter) = (std::mem::take(&mut write.from), write.filter.take());
    write.command = Command::Delete;
    let mut others = rows::relations_of(&from);
    others.remove(&target);
    let mut joined = Inputs::new(emitter);
    joined.take_columns(&mut write, &others);
    let change = RowChange::new(table, event, &assignments);
    let mut values = change.stored_columns(target);
    let width = values.len();
    values.extend(joined.values.iter().chain(assignments.iter().map(|(_, value)| value)).cloned());
    let source = Query { filter, locks: vec![change.lock(target)], ..select(from, values) };
    for_each_input(emitter, source, &mut |emitter, mut values| {
        let assigned = values.split_off(values.len() - assignments.len());
        let mut old = evaluate(emitter, values)?;
        let row = joined.row(old.split_off(width));
        let (key, filter) = change.identify(emitter, target, &mut old)?;
        // A row that has several partners in a join is changed once.
        let repeated = (!others.is_empty()).then(|| emitter.jump(When::Repeated(key)));
        change.emit(emitter, (Query { filter, ..write.clone() }, &row), (&old, assigned), into)?;
        let end = write.is_merge().then(|| emitter.jump(When::Always));
        emitter.land(repeated);
        if end.is_some() {
            let message = "MERGE command cannot affect row a second time";
            emitter.compute(vec![Expr::truth(false).or_fail(
                sqlstate::CARDINALITY_VIOLATION,
                message,
                None,
            )])?;
        }
        emitter.land(end);
        Ok(())
    })
}

/// The UPDATE or DELETE of one locked row.
struct RowChange {
    table: Arc<Table>,
    event: Event,

    /// The columns of SET.
    assigned: Vec<u16>,
}

impl RowChange {
    fn new(table: Arc<Table>, event: Event, assignments: &[(u16, Expr)]) -> Self {
        Self { table, event, assigned: assignments.iter().map(|(attnum, _)| *attnum).collect() }
    }

    fn lock(&self, relation: u16) -> RowLock {
        let is_update = self.event == Event::Update;
        let strength = if is_update { LockStrength::NoKeyUpdate } else { LockStrength::Update };
        RowLock { relation, strength, taken: WaitPolicy::Wait }
    }

    fn hidden_key(&self, target: u16) -> Option<Expr> {
        let column = column_at(target, usize::from(ROW_KEY) - 1, TypeId::BYTEA);
        self.table.primary_key.is_empty().then_some(column)
    }

    /// The table's columns, followed by its hidden key if it has one.
    fn stored_columns(&self, target: u16) -> Vec<Expr> {
        let columns = self.table.columns.iter().enumerate();
        columns
            .map(|(at, it)| column_at(target, at, it.ty))
            .chain(self.hidden_key(target))
            .collect()
    }

    /// Returns the slots that identify a row of `stored_columns`, and the condition that finds it. Removes the hidden
    /// key from the row.
    fn identify(
        &self,
        emitter: &mut Emitter<'_, '_>,
        target: u16,
        old: &mut Vec<Expr>,
    ) -> Result<(Vec<u16>, Option<Expr>)> {
        if let Some(column) = self.hidden_key(target) {
            let value = old.pop().expect("the key was selected");
            return by_row_key(emitter, target, (column, value), old);
        }
        let columns = &self.table.primary_key;
        let slots = columns.iter().map(|attnum| slot_of(&old[usize::from(*attnum) - 1]));
        Ok((slots.collect(), has_values(emitter, target, columns, old)?))
    }

    /// Fires the row's BEFORE triggers and writes it. `joined` has the values of other tables for RETURNING.
    fn emit(
        &self,
        emitter: &mut Emitter<'_, '_>,
        (mut write, joined): (Query, &Values),
        (old, values): (&[Expr], Vec<Expr>),
        into: Buffer,
    ) -> Result<()> {
        let Self { table, event, assigned } = self;
        let mut new = Vec::new();
        if *event == Event::Update {
            new = old.to_vec();
            assigned
                .iter()
                .zip(values)
                .for_each(|(attnum, value)| new[usize::from(*attnum) - 1] = value);
            new = evaluate(emitter, new)?;

            // Also assign the columns that a trigger may change.
            let mut columns: Set<u16> = assigned.iter().copied().collect();
            for watched in
                before_rows(emitter, &write, *event).into_iter().map(|at| &emitter.watched[at])
            {
                columns.extend(
                    watched
                        .assignable()
                        .into_iter()
                        .filter_map(|it| table.column_like(&watched.table, it)),
                );
            }
            let mut assignments =
                columns.into_iter().map(|it| (it, new[usize::from(it) - 1].clone())).collect();
            generation::add_affected(&mut assignments, table);
            write.command = Command::Update { assignments };
        }

        let skip = fire(emitter, (&write, *event), old, &new)?;
        write.from = vec![JoinTree::Relation(write.target)];
        replace_in(&mut write, joined);

        // The write reports its row from any partition, for `Op::Verify` to check.
        let tree = emitter.binder.context.catalog.partition_tree(table);
        let tables: Vec<Arc<Table>> = tree.into_iter().cloned().collect();
        emitter.reported.extend(tables.iter().map(|it| it.oid));
        emitter.reported.sort_unstable();
        emitter.reported.dedup();
        write_locked_row(emitter, write, into)?;
        emitter.push(Op::Verify { tables, old: slot_of(&old[0]), event: *event });
        emitter.land(skip);
        Ok(())
    }
}

/// Writes the newest version of a locked row. Calls and subqueries in RETURNING follow, at the statement's view.
fn write_locked_row(emitter: &mut Emitter<'_, '_>, mut write: Query, into: Buffer) -> Result<()> {
    if !write.targets.iter().any(|it| has_call(&it.expr) || it.expr.has_subquery()) {
        return emitter.run_on_newest(write, into);
    }
    let mut returned: Vec<Expr> = write.visible_targets().map(|it| it.expr.clone()).collect();
    let mut inputs = Inputs::new(emitter);
    for expr in &mut returned {
        inputs.take_references(expr, &|kind| matches!(kind, ExprKind::Column { .. }));
    }
    write.targets = inputs.exprs().into_iter().map(super::emitter::target).collect();
    let from = emitter.buffer();
    emitter.run_on_newest(write, from)?;
    emitter.for_each(from, &inputs.types(), &mut |emitter, values| {
        let row = inputs.row(values);
        rows::output(
            emitter,
            returned.iter().map(|it| substituted(it.clone(), &row)).collect(),
            into,
        )
    })
}
