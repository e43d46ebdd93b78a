//! The operators of INSERT, UPDATE and DELETE.

use std::borrow::Cow;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_catalog::equality::same_form;
use phantom_catalog::{Event, Table};
use phantom_ir::bound::{Checked, Command, Expr, ExprKind, Insert, Query, Upsert};
use phantom_ir::program::{Program, Shape, Source};
use phantom_optimizer::plan::plan;
use phantom_types::TypeId;

use super::pipeline::{Pipeline, all_columns, over_relation};
use super::{Builder, Built, Inputs};
use crate::entries::Indexes;
use crate::foreign::ForeignKeyChecks;
use crate::op::{
    Analyze, Change, ClaimRule, ConflictAction, Enforce, EnforceParts, InsertParts, InsertRows,
    LoadedBatches, LoadedRows, Modify, ModifyParts, NewRows, Project, QueuedRows, References,
    Returning, RowQueue, SubqueryValues, ValueRows, ViewWrite,
};
use crate::operator::{Operator, Writer};
use crate::parents::ConnectedTables;
use crate::statement_writes::EarlierWrites;

/// A writer, and the shape of the rows that RETURNING reads.
type ShapedWriter = (Box<dyn Writer>, Shape);

/// The earlier writes of the statement, and the queue of the rows that enter or leave a partition.
type WriteContext<'a> = (&'a EarlierWrites, Option<&'a RowQueue>);

impl Builder<'_> {
    /// Builds a write. Its columns are those of RETURNING.
    ///
    /// # Errors
    /// `XX000` for a query that the binder would not produce.
    pub fn write(&self, query: &Arc<Query>, hidden_keys: Vec<[u8; 12]>) -> Result<Box<dyn Writer>> {
        let inputs = self.with_ctes()?;
        let builder = Builder { inputs: &inputs, ..*self };
        let Inputs { tables, formulas, locked, defers, .. } = self.inputs;
        let writer = match &query.command {
            _ if query.has_writes_in_with() => builder.several_writes(query, hidden_keys)?,
            Command::Enforce(rules) => builder.enforce(self.target()?, rules)?,
            Command::Analyze(survey) => Box::new(Analyze::new(self.target()?, tables, survey)),
            Command::Settle(_) => {
                Box::new(References::settling(query, (tables, formulas), locked.clone()))
            }
            _ => {
                let keys = &mut [(query.target, hidden_keys)].into();
                builder.any_write(query, keys, &self.inputs.earlier)?
            }
        };
        if self.is_incremental() || !ForeignKeyChecks::of_statement(query, tables).any() {
            return Ok(writer);
        }
        let how = (locked.clone(), *defers);
        Ok(Box::new(References::new(Some(writer), query, (tables, formulas), how)))
    }

    /// See `KeptUse::keeps_writer`.
    pub fn keeps_writer(&self) -> bool {
        self.inputs.kept.as_ref().is_some_and(|kept| kept.keeps_writer)
    }

    /// Compiles an expression of the writer. Compiling evaluates parameters and stable calls, whose values
    /// are valid for one execution only.
    fn writer_program(&self, expr: &Expr, shape: &Shape) -> Result<Program> {
        let metered_bytes = self.eval.meter.held();
        let program = self.compiler().compile(expr, shape)?;
        let mut may_change = |node: &Expr| {
            matches!(node.kind, ExprKind::Param(_) | ExprKind::CastByText(_))
                || node.is_mutable_node()
        };
        // No account would cover the computed constants of an idle writer.
        let is_transient = self.keeps_writer()
            && (self.eval.meter.held() > metered_bytes || expr.any(&mut may_change));
        Ok(if is_transient { program.transient(expr, shape) } else { program })
    }

    fn writer_programs<'e>(
        &self,
        exprs: impl IntoIterator<Item = &'e Expr>,
        shape: &Shape,
    ) -> Result<Vec<Program>> {
        exprs.into_iter().map(|expr| self.writer_program(expr, shape)).collect()
    }

    /// See `EarlierWrites`.
    pub(super) fn is_incremental(&self) -> bool {
        self.inputs.earlier.is_incremental
    }

    /// The table that the query writes.
    pub(super) fn target(&self) -> Result<&Arc<Table>> {
        let query = self.query;
        let is_plain = query.grouping.is_none()
            && !query.distinct
            && query.sort.is_empty()
            && query.limit.is_none()
            && query.offset.is_none();
        let fits = |table: &&Arc<Table>| {
            table.is_view() || query.targets.iter().all(|target| !target.hidden)
        };
        let table = self
            .inputs
            .tables
            .get(usize::from(query.target))
            .filter(|table| is_plain && fits(table));
        table.ok_or_else(|| Error::internal("invalid plan for a write"))
    }

    /// An INSERT, UPDATE or DELETE, without its foreign keys.
    pub(super) fn one_write(
        &self,
        query: &Arc<Query>,
        hidden_keys: Vec<[u8; 12]>,
        earlier: WriteContext<'_>,
    ) -> Result<Box<dyn Writer>> {
        let table = self.target()?;
        let (writer, shape) = match &query.command {
            _ if table.is_view() => {
                let (rows, shape) =
                    Pipeline { builder: self, table }.instead(self.inserted_rows(query)?)?;
                (Box::new(ViewWrite::new(Project::new(rows, self.returning(&shape)?))) as _, shape)
            }
            Command::Insert(insert) => self.insert(table, insert, (query, hidden_keys), earlier)?,
            Command::Update { assignments } => self.modify(table, Some(assignments), earlier)?,
            Command::Delete => self.modify(table, None, earlier)?,
            _ => return Err(Error::internal("command is not a write")),
        };
        if !has_later_steps(self) {
            return Ok(writer);
        }

        // Views check the written rows before RETURNING sees them.
        let slot = SubqueryValues::slot();
        let mut checked =
            Pipeline { builder: self, table }.check_options((Box::new(slot.clone()), shape))?;
        if let Some(merge) = self.inputs.merge.as_ref().filter(|merge| merge.is_returned_by(query))
        {
            checked = merge.append_to(checked);
        }
        let targets = || query.visible_targets().map(|target| &target.expr);
        let (output, shape) = self.with_subqueries(targets(), checked)?;
        let targets = self.compiler().compile_all(targets(), &shape)?;
        Ok(Box::new(Returning::new(writer, SubqueryValues::new(slot, output), targets)))
    }

    /// The rows of a write's FROM and WHERE.
    pub(super) fn source_rows(&self, needed: &Set<Source>) -> Result<Built> {
        match &self.inputs.merge {
            Some(merge) => merge.rows_of(self),
            None => match super::kept::rows(self, || needed.clone(), None) {
                Some((built, _)) => Ok(built),
                None => self.rows(&plan(self.query, None, &self.estimator())?, needed),
            },
        }
    }

    fn new_rows(&self, table: &Table, insert: &Insert, query: &Arc<Query>) -> Result<NewRows> {
        for row in &insert.rows {
            check_row(table, row)?;
        }
        if let (Some(chunk), [row]) = (&self.inputs.chunk, insert.rows.as_slice()) {
            let parameters = self.inputs.parameters.clone();
            return Ok(NewRows::Loaded(LoadedRows::new(&**chunk, row.clone(), parameters)));
        }
        Ok(match insert.rows.as_slice() {
            [row] if !query.from.is_empty() => {
                let built = self.source_rows(&Source::of_all(row))?;
                let (input, shape) = self.with_subqueries(row, built)?;
                NewRows::Found { input, row: self.writer_programs(row, &shape)? }
            }
            _ if query.from.is_empty() && query.filter.is_none() => {
                let (query, parameters) = (query.clone(), self.inputs.parameters.clone());
                NewRows::Written { query, parameters, next: 0 }
            }
            _ => return Err(Error::internal("invalid row source for INSERT")),
        })
    }

    /// The operator that yields the new rows, if the query is an INSERT.
    pub(super) fn inserted_rows(&self, query: &Arc<Query>) -> Result<Option<Box<dyn Operator>>> {
        let (Command::Insert(insert), table) = (&query.command, self.target()?) else {
            return Ok(None);
        };
        let types = table.columns.iter().map(|column| column.ty).collect();
        Ok(Some(match self.new_rows(table, insert, query)? {
            NewRows::Loaded(rows) => Box::new(LoadedBatches(rows, types)),
            NewRows::Found { input, row } => Box::new(Project::new(input, row)),
            NewRows::Written { parameters, .. } => {
                Box::new(ValueRows::new(insert.rows.clone(), parameters, types))
            }
        }))
    }

    fn insert(
        &self,
        table: &Arc<Table>,
        insert: &Insert,
        (query, hidden_keys): (&Arc<Query>, Vec<[u8; 12]>),
        (earlier, queue): WriteContext<'_>,
    ) -> Result<ShapedWriter> {
        // The new rows come from the queue if there is one, or else from the statement.
        let pipeline = Pipeline { builder: self, table };
        let all: Vec<u16> = (1..).take(table.columns.len()).collect();
        let mut shape = self.scan_shape(query.target, &all)?;
        let input = match queue {
            Some(queue) => Some(Box::new(QueuedRows(queue.clone(), shape.types().to_vec())) as _),
            None if pipeline.is_needed(Event::Insert) => self.inserted_rows(query)?,
            None => None,
        };
        let rows = match input {
            Some(input) => {
                NewRows::Found { input: pipeline.insert(input)?, row: all_columns(&shape) }
            }
            None => self.new_rows(table, insert, query)?,
        };

        // Compile ON CONFLICT and RETURNING over all columns.
        let on_conflict = match &insert.update {
            None if insert.skip_conflicts => ConflictAction::Skip,
            None => ConflictAction::Refuse,
            Some(update) => self.upsert(table, update, &all)?,
        };
        let marks_updates = query.targets.iter().any(|target| target.expr.reads_is_updated());
        if marks_updates {
            shape.push(Source::Column(query.target, phantom_ir::bound::IS_UPDATED), TypeId::BOOL);
        }
        let returning = self.returning(&shape)?;

        let (table, arbiters) = (table.clone(), insert.arbiters.clone());
        let checks = pipeline.plain_checks();
        let indexes = Indexes::of(&table, &self.inputs.formulas, |_| true);
        let writer = InsertRows::new(InsertParts {
            is_watched: query.watched.contains(&table.oid),
            is_kept: self.keeps_writer() && !pipeline.is_needed(Event::Insert),
            table,
            indexes,
            rows,
            on_conflict,
            arbiters,
            marks_updates,
            hidden_keys,
            checks,
            generated: query.generated.clone(),
            parameters: self.inputs.parameters.clone(),
            earlier: earlier.clone(),
            locked: self.inputs.locked.clone(),
            returning,
        });
        Ok((Box::new(writer), shape))
    }

    /// Compiles DO UPDATE over the columns of the existing row, followed by those of the excluded
    /// row.
    fn upsert(&self, table: &Arc<Table>, update: &Upsert, all: &[u16]) -> Result<ConflictAction> {
        let mut shape = self.scan_shape(self.query.target, all)?;
        for (attnum, column) in (1..).zip(&table.columns) {
            shape.push(Source::Column(update.excluded, attnum), column.ty);
        }
        let filter: Vec<&Expr> = update.filter.iter().collect();
        let exprs: Vec<&Expr> =
            update.assignments.iter().map(|(_, value)| value).chain(&update.filter).collect();

        // Subqueries and calls run only for a row that the policies and WHERE accept.
        let pipeline = Pipeline { builder: self, table };
        if pipeline.is_needed(Event::Update) || exprs.iter().any(|expr| expr.has_subquery()) {
            let slot = SubqueryValues::slot();
            let mut assignments = update.assignments.clone();
            let accepted = self.filtered((Box::new(slot.clone()), shape), &filter)?;
            let (output, shape) = pipeline.update(accepted, &mut assignments, false)?;
            return Ok(ConflictAction::Update {
                subqueries: Some(SubqueryValues::new(slot, output)),
                assignments: self.assignments(table, &assignments, &shape)?,
                filter: Vec::new(),
            });
        }

        if filter.iter().any(|condition| !same_form(condition.ty, TypeId::BOOL)) {
            return Err(Error::internal("the condition of DO UPDATE is not boolean"));
        }
        Ok(ConflictAction::Update {
            subqueries: None,
            assignments: self.assignments(table, &update.assignments, &shape)?,
            filter: self.writer_programs(filter, &shape)?,
        })
    }

    /// UPDATE, with its assignments, or DELETE.
    fn modify(
        &self,
        table: &Arc<Table>,
        assignments: Option<&Vec<(u16, Expr)>>,
        (earlier, queue): WriteContext<'_>,
    ) -> Result<ShapedWriter> {
        let (query, target) = (self.query, self.query.target);
        let values = || assignments.into_iter().flatten().map(|(_, value)| value);

        // Plan the scan. Only a DELETE without indexes or triggers can omit the old row.
        let mut needed = Source::of_all(query.targets.iter().map(|target| &target.expr));
        needed.extend(Source::of_all(values()));
        needed.extend([Source::Key(target), Source::Version(target)]);
        let is_watched = query.watched.contains(&table.oid);
        let pipeline = Pipeline { builder: self, table };
        let event = if assignments.is_some() { Event::Update } else { Event::Delete };
        let all: Vec<u16> = match assignments {
            None if table.indexes.is_empty() && !is_watched && !pipeline.is_needed(event) => {
                Vec::new()
            }
            _ => (1..).take(table.columns.len()).collect(),
        };
        needed.extend(all.iter().map(|attnum| Source::Column(target, *attnum)));
        let mut built = self.source_rows(&needed)?;

        // Add the steps before the writer.
        let rule = ClaimRule {
            earlier: earlier.clone(),
            is_merge: query.is_merge(),
            is_delete: assignments.is_none(),
        };
        if pipeline.needs_lock(event) {
            built = pipeline.lock(built, &rule)?;
        }
        let mut final_values = assignments.map(|list| Cow::Borrowed(list.as_slice()));
        let (input, shape) = match &mut final_values {
            None => pipeline.delete(built)?,
            Some(new_values) if pipeline.is_needed(Event::Update) => {
                pipeline.update(built, new_values.to_mut(), queue.is_some())?
            }
            Some(_) => self.with_subqueries(values(), built)?,
        };

        // Compile the assignments, and find the indexes that they affect.
        let place = |source| shape.find(source).map(|(at, _)| at);
        let formulas = &self.inputs.formulas;
        let is_assigned =
            |attnum| assignments.into_iter().flatten().any(|assignment| assignment.0 == attnum);
        let generated = query.generated.iter().filter(|(attnum, _)| is_assigned(*attnum));
        let generated: Vec<_> =
            generated.map(|(at, value)| (*at, over_relation(value.clone(), target))).collect();
        let (change, indexes) = match &final_values {
            None => (Change::Delete, Indexes::of(table, formulas, |_| true)),
            Some(new_values) => {
                let change = Change::Update(self.assignments(table, new_values, &shape)?);
                // A row that leaves its partition loses all its entries there.
                let indexes = match queue {
                    Some(_) => Indexes::of(table, formulas, |_| true),
                    None => Indexes::changed_by(table, formulas, is_assigned),
                };
                (change, indexes)
            }
        };

        let columns = all.iter().map(|attnum| place(Source::Column(target, *attnum)));
        let writer = Modify::new(ModifyParts {
            table: table.clone(),
            indexes,
            input,
            key: place(Source::Key(target))?,
            version: place(Source::Version(target))?,
            columns: columns.collect::<Result<_>>()?,
            change,
            is_watched,
            is_kept: self.keeps_writer() && !pipeline.is_needed(event),
            rule,
            leaving: queue.cloned(),
            checks: pipeline.plain_checks(),
            generated: self.assignments(table, &generated, &shape)?,
            parameters: self.inputs.parameters.clone(),
            returning: self.returning(&shape)?,
        });
        Ok((Box::new(writer), shape))
    }

    /// Builds the operator that applies new indexes and constraints to existing rows.
    fn enforce(&self, table: &Arc<Table>, rules: &[u32]) -> Result<Box<dyn Writer>> {
        let indexes = Indexes::of(table, &self.inputs.formulas, |index| rules.contains(&index.oid));
        let foreign_keys: Vec<_> =
            table.declared_keys().filter(|key| rules.contains(&key.oid)).cloned().collect();
        let tables = ConnectedTables::new(&self.inputs.tables);
        let detached: Vec<_> =
            tables.iter().filter(|other| rules.contains(&other.oid)).cloned().collect();
        if indexes.iter().count() + foreign_keys.len() + detached.len() != rules.len() {
            return Err(Error::internal("constraint to validate is not on the table"));
        }
        let mut read: Set<u16> =
            indexes.iter().flat_map(|maintained| maintained.index.reads()).collect();
        read.extend(foreign_keys.iter().flat_map(|key| &key.columns));
        let mut needed: Set<Source> = [Source::Key(0), Source::Version(0)].into();
        needed.extend(read.iter().map(|attnum| Source::Column(0, *attnum)));
        let built = self.source_rows(&needed)?;
        let (input, shape): Built = built;
        let place = |source| shape.find(source).map(|(at, _)| at);
        let column = |at: &u16| Ok((usize::from(*at) - 1, place(Source::Column(0, *at))?));
        let columns = read.iter().map(column).collect::<Result<_>>()?;
        let (table, key) = (table.clone(), place(Source::Key(0))?);
        Ok(Box::new(Enforce::new(EnforceParts {
            table,
            input,
            key,
            columns,
            indexes,
            foreign_keys,
            tables,
            detached,
        })))
    }

    /// The programs for a writer's output: RETURNING, or all columns if further operators follow.
    fn returning(&self, shape: &Shape) -> Result<Vec<Program>> {
        if has_later_steps(self) {
            return Ok(all_columns(shape));
        }
        self.writer_programs(self.query.visible_targets().map(|target| &target.expr), shape)
    }

    fn assignments(
        &self,
        table: &Table,
        assignments: &[(u16, Expr)],
        shape: &Shape,
    ) -> Result<Vec<(usize, Program)>> {
        let mut seen = Set::new();
        let mut programs = Vec::with_capacity(assignments.len());
        for (attnum, value) in assignments {
            let column = table.column(*attnum).filter(|_| seen.insert(*attnum));
            if !column.is_some_and(|column| same_form(column.ty, value.ty)) {
                return Err(Error::internal(format!("invalid assignment to column {attnum}")));
            }
            programs.push((usize::from(*attnum) - 1, self.writer_program(value, shape)?));
        }
        Ok(programs)
    }
}

/// Whether written rows pass operators after their writer.
fn has_later_steps(Builder { query: write, inputs, .. }: &Builder<'_>) -> bool {
    write.visible_targets().any(|target| target.expr.has_subquery())
        || write.checks.iter().any(Checked::is_of_view)
        || inputs.merge.as_ref().is_some_and(|merge| merge.is_returned_by(write))
}

fn check_row(table: &Table, row: &[Expr]) -> Result<()> {
    let fits = row.len() == table.columns.len()
        && row.iter().zip(&table.columns).all(|(expr, column)| same_form(expr.ty, column.ty));
    if fits {
        Ok(())
    } else {
        Err(Error::internal("INSERT row does not match the table's columns"))
    }
}
