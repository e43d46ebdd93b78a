//! Builds the steps that a row passes between its source and its writer.
//!
//! Every written row takes the same path: routing to a partition, lock, new values, BEFORE ROW triggers, generated
//! columns, policies, constraints, conflict, write, event, check options. Writers do the steps that cannot pause.
//! The others are operators, which exist only if the statement needs them.

use phantom_base::sync::Arc;
use phantom_base::{Result, Set};
use phantom_catalog::{Event, Table};
use phantom_ir::bound::{
    Checked, Command, Expr, ExprKind, LockStrength, PureTrigger, Query, RowLock, Test, WaitPolicy,
};
use phantom_ir::program::{Program, Shape, Source};

use super::{Builder, Built};
use crate::op::{
    BeforeRowTriggers, CheckOptions, ClaimRule, LockRows, LockedColumns, Project, PureTriggers,
    RowByRow, SkipChanged, TriggerParts,
};
use crate::operator::Operator;

/// The relation whose columns hold the new row.
const NEW_ROW: u16 = u16::MAX;

/// The pipeline of one write into one table.
pub(super) struct Pipeline<'a> {
    pub builder: &'a Builder<'a>,
    pub table: &'a Arc<Table>,
}

impl Pipeline<'_> {
    /// Whether the rows of an event need any operator before their writer.
    pub fn is_needed(&self, event: Event) -> bool {
        self.builder.is_incremental()
            || self.policies(event).next().is_some()
            || self.pure_triggers(event).next().is_some()
    }

    /// Whether the rows of an event must be locked although they may not be written.
    pub fn needs_lock(&self, event: Event) -> bool {
        self.builder.is_incremental() || self.pure_triggers(event).any(|trigger| trigger.may_skip())
    }

    fn pure_triggers(&self, event: Event) -> impl Iterator<Item = &Arc<PureTrigger>> {
        let all = self.builder.inputs.statement.triggers.iter();
        all.filter(move |trigger| trigger.table == self.table.oid && trigger.event == event)
    }

    /// The checks that are left to the writer.
    pub fn plain_checks(&self) -> Vec<Checked> {
        self.builder.query.checks.iter().filter(|check| check.is_plain()).cloned().collect()
    }

    /// The steps of INSERT, over rows with the table's columns. Those stay the first columns.
    pub fn insert(&self, mut input: Box<dyn Operator>) -> Result<Box<dyn Operator>> {
        let mut shape = Shape::default();
        self.add_new_row(&mut shape);
        if self.builder.is_incremental() {
            input = Box::new(RowByRow::new(input));
        }
        let built = self.triggers((input, shape), Event::Insert, None)?;
        Ok(self.checked(self.generated(built)?, Event::Insert, None)?.0)
    }

    /// Locks the rows of UPDATE or DELETE before they have effects, and passes them on one by one.
    pub fn lock(&self, (input, shape): Built, rule: &ClaimRule) -> Result<Built> {
        let Builder { query, inputs, .. } = self.builder;
        let strength =
            if rule.is_delete { LockStrength::Update } else { LockStrength::NoKeyUpdate };
        let target = LockedColumns {
            tables: inputs.tables.clone(),
            partition: None,
            lock: RowLock { relation: query.target, strength, wait_policy: WaitPolicy::Wait },
            key: shape.find(Source::Key(query.target))?.0,
            version: shape.find(Source::Version(query.target))?.0,
        };
        // If the table has BEFORE DELETE triggers, PostgreSQL words the error for a changed row as for an
        // update.
        let has_triggers = inputs.session.as_ref().is_some_and(|session| {
            session.calls.before_rows.contains_key(&(self.table.oid, Event::Delete))
        });
        let rule = ClaimRule { is_delete: rule.is_delete && !has_triggers, ..rule.clone() };
        let unchanged =
            |input| Box::new(SkipChanged { input, target: target.clone(), rule: rule.clone() });
        let locked = LockRows::new(
            unchanged(input),
            vec![target.clone()],
            shape.types().len(),
            inputs.locked.clone(),
        );
        if !self.builder.is_incremental() {
            return Ok((Box::new(locked), shape));
        }
        Ok((unchanged(one_by_one(query, locked)), shape))
    }

    /// The steps of DELETE, over the target's columns.
    pub fn delete(&self, built: Built) -> Result<Built> {
        self.triggers(built, Event::Delete, None)
    }

    /// The steps of UPDATE, over the target's columns. `assignments` are changed to read the resulting row.
    /// With `may_leave`, a row outside the partition's bound is deleted here and inserted elsewhere.
    pub fn update(
        &self,
        built: Built,
        assignments: &mut [(u16, Expr)],
        may_leave: bool,
    ) -> Result<Built> {
        let Builder { query, .. } = self.builder;

        // Append the new row.
        let (input, mut shape) =
            self.builder.with_subqueries(assignments.iter().map(|(_, value)| value), built)?;
        let mut columns = all_columns(&shape);
        for (attnum, column) in (1..).zip(&self.table.columns) {
            let value = match assignments.iter_mut().find(|(assigned, _)| *assigned == attnum) {
                Some((_, value)) => {
                    std::mem::replace(value, Expr::column(NEW_ROW, attnum, column.ty))
                }
                None => Expr::column(query.target, attnum, column.ty),
            };
            columns.push(self.builder.compiler().compile(&value, &shape)?);
        }
        self.add_new_row(&mut shape);

        // The policies on a row that leaves are checked by its new partition.
        let bound = query.checks.iter().find(|check| may_leave && check.is_partition_bound());
        let leaves =
            bound.map(|check| over_relation(check.condition.clone(), NEW_ROW).is(Test::False));
        let mut built =
            self.triggers((Box::new(Project::new(input, columns)), shape), Event::Update, None)?;
        built = self.generated(built)?;
        if leaves.is_some() {
            built = self.triggers(built, Event::Delete, leaves.as_ref())?;
        }
        self.checked(built, Event::Update, leaves.as_ref())
    }

    /// All steps of a write into a view with INSTEAD OF triggers. The target's columns then hold the returned row.
    pub fn instead(&self, inserted: Option<Box<dyn Operator>>) -> Result<Built> {
        let builder @ Builder { query, .. } = self.builder;
        let all: Vec<u16> = (1..).take(self.table.columns.len()).collect();
        let row = builder.scan_shape(query.target, &all)?;
        if let Some(rows) = inserted {
            return Ok((self.insert(rows)?, row));
        }

        // Append the old row, whose values are the hidden targets.
        let mut needed = Set::new();
        query.for_each_expr(&mut |expr| needed.extend(Source::of_all([expr])));
        let old = || query.targets.iter().filter(|target| target.hidden).map(|target| &target.expr);
        let (input, mut shape) = builder.with_subqueries(old(), builder.source_rows(&needed)?)?;
        let mut columns = all_columns(&shape);
        columns.extend(builder.compiler().compile_all(old(), &shape)?);
        shape.append(&row);
        let built: Built = (Box::new(RowByRow::new(Box::new(Project::new(input, columns)))), shape);
        let Command::Update { assignments } = &query.command else { return self.delete(built) };

        let (input, shape) = self.update(built, &mut assignments.clone(), false)?;
        let mut columns = all_columns(&shape);
        for attnum in all {
            let place = |relation| shape.find(Source::Column(relation, attnum));
            columns.swap(place(query.target)?.0, place(NEW_ROW)?.0);
        }
        Ok((Box::new(Project::new(input, columns)), shape))
    }

    /// Checks written rows, which the target's columns hold, against the conditions of views.
    pub fn check_options(&self, built: Built) -> Result<Built> {
        let Builder { query, .. } = self.builder;
        let checks = query.checks.iter().filter(|check| check.is_of_view());
        let conditions: Vec<_> =
            checks.map(|check| over_relation(check.condition.clone(), query.target)).collect();
        if conditions.is_empty() {
            return Ok(built);
        }

        let (input, shape) = self.builder.with_subqueries(&conditions, built)?;
        let place = |attnum| Ok(shape.find(Source::Column(query.target, attnum))?.0);
        let operator = CheckOptions {
            input,
            table: self.table.clone(),
            columns: (1..).take(self.table.columns.len()).map(place).collect::<Result<_>>()?,
            conditions: self.builder.conditions(&conditions.iter().collect::<Vec<_>>(), &shape)?,
        };
        Ok((Box::new(operator), shape))
    }

    fn add_new_row(&self, shape: &mut Shape) {
        for (attnum, column) in (1..).zip(&self.table.columns) {
            shape.push(Source::Column(NEW_ROW, attnum), column.ty);
        }
    }

    fn policies(&self, event: Event) -> impl Iterator<Item = &Checked> {
        self.builder.query.checks.iter().filter(move |check| check.event() == Some(event))
    }

    /// Fires the BEFORE ROW triggers of an event, for the rows that meet `condition`.
    fn triggers(
        &self,
        (input, shape): Built,
        event: Event,
        condition: Option<&Expr>,
    ) -> Result<Built> {
        let session = self.builder.inputs.session.as_ref();
        let number =
            session.and_then(|session| session.calls.before_rows.get(&(self.table.oid, event)));
        let triggers: Vec<_> = self.pure_triggers(event).cloned().collect();
        if number.is_none() && triggers.is_empty() {
            return Ok((input, shape));
        }

        let (input, shape) = self.within_domains((input, shape))?;
        let positions = |relation, is_passed: bool| {
            let columns = (1..).take(if is_passed { self.table.columns.len() } else { 0 });
            columns
                .map(|attnum| Ok(shape.find(Source::Column(relation, attnum))?.0))
                .collect::<Result<_>>()
        };
        let old = positions(self.builder.query.target, event != Event::Insert)?;
        let new = positions(NEW_ROW, event != Event::Delete)?;
        let Some((session, &number)) = session.zip(number) else {
            assert!(condition.is_none(), "the session fires the triggers of rows that may move");
            return Ok((Box::new(PureTriggers { input, triggers, old, new, failed: None }), shape));
        };
        let parts = TriggerParts {
            input,
            queue: session.queue.clone(),
            number,
            conditions: self.builder.conditions(condition.as_slice(), &shape)?,
            old,
            new,
        };
        Ok((Box::new(BeforeRowTriggers::new(parts)), shape))
    }

    /// Checks the new row of a view against the domains of its columns. For a table, the writer does.
    fn within_domains(&self, built: Built) -> Result<Built> {
        let checks = self.builder.query.checks.iter();
        checks.filter(|check| self.table.is_view() && !check.is_of_statement()).try_fold(
            built,
            |built, check| {
                self.builder.filtered(built, &[&over_relation(check.condition.clone(), NEW_ROW)])
            },
        )
    }

    /// Computes the generated columns that policies may read.
    fn generated(&self, (input, shape): Built) -> Result<Built> {
        let Builder { query, .. } = self.builder;
        if query.generated.is_empty() || !query.has_event_checks() {
            return Ok((input, shape));
        }
        let mut columns = all_columns(&shape);
        for (attnum, value) in &query.generated {
            let (at, _) = shape.find(Source::Column(NEW_ROW, *attnum))?;
            let value =
                self.builder.compiler().compile(&over_relation(value.clone(), NEW_ROW), &shape)?;
            *columns.get_mut(at).expect("the position is in the shape") = value;
        }
        Ok((Box::new(Project::new(input, columns)), shape))
    }

    /// Checks the policies of an event in their order, except for the rows that meet `exempt`.
    fn checked(&self, built: Built, event: Event, exempt: Option<&Expr>) -> Result<Built> {
        self.policies(event).try_fold(built, |built, check| {
            let mut condition = over_relation(check.condition.clone(), NEW_ROW);
            if let Some(exempt) = exempt {
                condition = Expr::condition(ExprKind::Or(vec![exempt.clone(), condition]));
            }
            self.builder.filtered(built, &[&condition])
        })
    }
}

/// Passes on a query's locked rows one by one. All rows are locked first, so that a wait for a lock repeats
/// no effect. There are two exceptions: a volatile call in FROM or WHERE must see the effects of the earlier
/// rows, and an action of MERGE gets its rows in turn with the other actions.
pub(super) fn one_by_one(query: &Query, locked: LockRows) -> Box<dyn Operator> {
    let search =
        Query { filter: query.filter.clone(), ..Query::select(query.from.clone(), Vec::new()) };
    let input = Box::new(locked);
    Box::new(if search.has_volatile_call() || query.is_merge() {
        RowByRow::new(input)
    } else {
        RowByRow::reading_ahead(input)
    })
}

/// Programs that return all columns unchanged.
pub(super) fn all_columns(shape: &Shape) -> Vec<Program> {
    shape.types().iter().enumerate().map(|(at, ty)| Program::column(at, *ty)).collect()
}

/// Renumbers an expression over a single table so that it reads relation `target`.
pub(super) fn over_relation(mut expr: Expr, target: u16) -> Expr {
    fn renumber(expr: &mut Expr, target: u16) {
        if let ExprKind::Column { relation, .. } = &mut expr.kind {
            *relation = target;
        }
        expr.for_each_operand_mut(&mut |operand| renumber(operand, target));
    }
    renumber(&mut expr, target);
    expr
}
