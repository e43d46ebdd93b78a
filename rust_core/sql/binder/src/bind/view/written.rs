//! Writes into views.
//!
//! The statement is bound over the view's columns, but assigns those of the relation below it (`layers`). Its
//! expressions are then rewritten to read that relation, and it gets the views' conditions.

use std::rc::Rc;

use pg_query::protobuf;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::{Column, ColumnDefault, Event, Hint, Identity, Table};
use phantom_functions::catalog::TID_OF_KEY;
use phantom_ir::bound::{
    Checked, Command, Expr, ExprKind, Insert, JoinTree, Query, Rows, SubqueryKind, Target, Test,
};
use phantom_statement::needs::PrivilegeFacts;
use phantom_types::Right;

use super::layers::{Layer, base_column, unfold, view_of};
use super::{expand, is_on, option};
use crate::bind::Binder;
use crate::bind::scope::{RangeEntry, Scope};
use crate::bind::stored::defaults::column_default;

/// The most nodes of an expression in which the columns of views are written out.
const EXPANDED_MAX: usize = 100_000;

/// The relation that an INSERT, UPDATE or DELETE changes.
pub(crate) struct WriteTarget {
    pub table: Arc<Table>,
    pub target: u16,
    /// The columns of the relation that the statement names.
    pub scope: Scope,
    /// The FROM item that yields the existing rows.
    pub rows: JoinTree,
}

impl WriteTarget {
    /// Resolves a target's name. It becomes the statement's next relation, and a view is noted in the binder's level.
    pub fn of(binder: &mut Binder<'_>, range: &protobuf::RangeVar, event: Event) -> Result<Self> {
        let target = binder.range_table.tables.len() as u16;
        let known_views = binder.seen.views.len();
        let Some((mut view, mut scope, mut rows)) = WrittenView::of(binder, range, event)? else {
            let table = binder.range_variable(range)?;
            let (target, scope) = binder.table_scope(&table, range)?;
            return Ok(Self { table, target, scope, rows: JoinTree::Relation(target) });
        };

        // A view with triggers must precede the tables that it reads, so those are bound again.
        if let JoinTree::Derived(triggered) = &rows {
            let table =
                view_of(&binder.context, &binder.seen, triggered).expect("the item is a view");
            let writer = binder.seen.views[binder.seen.view_places[&triggered.relation]].by;
            binder.range_table.tables.truncate(target.into());
            binder.range_table.named_with_only.retain(|relation| *relation < target);
            binder.seen.owners.retain(|relation, _| *relation < target);
            binder.seen.views.truncate(known_views);

            binder.add_relation(&table)?;
            binder.seen.owners.extend(writer.map(|role| (target, role)));
            binder
                .range_table
                .entries
                .insert(target, RangeEntry::of_table(&table.name, Arc::clone(&table)));
            (view, scope, rows) =
                WrittenView::of(binder, range, event)?.expect("the name is still a view's");
        }
        binder.level.written_view = Some(Rc::new(view));
        Ok(Self { table: binder.table_of(target), target, scope, rows })
    }
}

/// The view that a write names.
pub struct WrittenView {
    pub view: Arc<Table>,
    /// The number under which the statement reads its columns.
    pub relation: u16,
    event: Event,
    layers: Vec<Layer>,
    /// The relation that the innermost layer reads. It is the target, unless that is a view.
    base: u16,
}

impl WrittenView {
    /// Expands a view. Also returns its columns, and the FROM item below its layers.
    fn of(
        binder: &mut Binder<'_>,
        range: &protobuf::RangeVar,
        event: Event,
    ) -> Result<Option<(Self, Scope, JoinTree)>> {
        let no_writes_in_with = binder.ctes.write_refusal;
        let Some((JoinTree::Derived(named), mut scope)) = expand(binder, range)? else {
            return Ok(None);
        };
        binder.ctes.write_refusal = no_writes_in_with;
        let view = view_of(&binder.context, &binder.seen, &named).expect("the item is a view");
        scope.items[0].schema = range.alias.is_none().then(|| view.schema.clone());

        let relation = named.relation;
        let (layers, rows) = unfold(binder, JoinTree::Derived(named), event, true)?;
        let base = rows.relations().0.pop_first().expect("an item has a relation");
        Ok(Some((Self { view, relation, event, layers, base }, scope, rows)))
    }

    /// The target's column behind one of the view's.
    pub fn column(&self, attnum: u16) -> Result<u16> {
        base_column(&self.layers, attnum, self.event)
    }

    /// Whether the innermost view has a column of the target, with its domain.
    pub fn shows(&self, attnum: u16) -> bool {
        let Some(layer) = self.layers.last() else { return false };
        (1..).zip(&layer.view.columns).filter(|(_, column)| column.domain.is_some()).any(
            |(view_attnum, _)| {
                base_column(std::slice::from_ref(layer), view_attnum, self.event)
                    .is_ok_and(|base| base == attnum)
            },
        )
    }

    /// The DEFAULT that a view gives an inserted column of the target. The outermost one wins.
    pub fn default(
        &self,
        binder: &mut Binder<'_>,
        column: &Column,
        attnum: u16,
    ) -> Result<Option<Expr>> {
        for (at, view_attnum) in self.defaults() {
            if base_column(&self.layers[at..], view_attnum, self.event).ok() != Some(attnum) {
                continue;
            }
            if !column.is_writable()
                || matches!(column.default, Some(ColumnDefault::Sequence(_, Identity::Always)))
            {
                let message =
                    format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
                return Err(Error::new(sqlstate::GENERATED_ALWAYS, message));
            }

            // The value counts as assigned below its view, so the view's owner needs the privilege.
            if let Some(table) = binder.range_table.tables.get(usize::from(self.base)) {
                binder.seen.columns.defaulted.insert((table.table, attnum));
            }
            let mut below = view_attnum;
            for pair in self.layers[at..].windows(2) {
                below = base_column(&pair[..1], below, self.event)?;
                binder.seen.columns.defaulted.insert((pair[1].view.oid, below));
            }
            return column_default(binder, &self.layers[at].view, view_attnum).map(Some);
        }
        Ok(None)
    }

    /// Refuses an INSERT for which a DEFAULT would assign a computed column, or a column twice.
    pub fn check_defaults(&self) -> Result<()> {
        for (at, view_attnum) in self.defaults() {
            let below = |attnum| base_column(&self.layers[at..], attnum, self.event);
            let assigned = below(view_attnum)?;
            let all = (1..).take(self.layers[at].values.len());
            if all.filter(|attnum| below(*attnum).ok() == Some(assigned)).count() > 1 {
                return Err(Error::unsupported("a DEFAULT of a column that its view shows twice"));
            }
        }
        Ok(())
    }

    /// The columns that have a DEFAULT, each after the position of its layer.
    fn defaults(&self) -> impl Iterator<Item = (usize, u16)> {
        self.layers.iter().enumerate().flat_map(|(at, layer)| {
            let columns = (1..).zip(&layer.view.columns);
            columns
                .filter(|(_, column)| column.default.is_some())
                .map(move |(attnum, _)| (at, attnum))
        })
    }

    /// The columns that an INSERT without a list fills, and the error for a further value if the view has more.
    pub fn leading_columns(&self) -> (Vec<u16>, Option<Error>) {
        let mut columns = Vec::new();
        for (attnum, column) in (1..).zip(&self.view.columns) {
            match self.column(attnum) {
                Ok(twice) if columns.contains(&twice) => {
                    let message =
                        format!("multiple assignments to same column \"{}\"", column.name);
                    return (columns, Some(Error::new(sqlstate::SYNTAX_ERROR, message)));
                }
                Ok(next) => columns.push(next),
                Err(error) => return (columns, Some(error)),
            }
        }
        (columns, None)
    }

    /// An expression over any of the layers, as one over the target's columns in relation `row`.
    pub fn over_row(&self, binder: &mut Binder<'_>, mut expr: Expr, row: u16) -> Result<Expr> {
        let mut rewriter = Rewriter::new(self, binder, None);
        rewriter.rewrite(&mut expr, row, Some(&mut Map::new()));
        rewriter.finish().map(|()| expr)
    }

    /// Rewrites the bound statement.
    pub fn apply(&self, binder: &mut Binder<'_>, write: &mut Query) -> Result<()> {
        let excluded = match &write.command {
            Command::Insert(insert) => insert.update.as_ref().map(|update| update.excluded),
            _ => None,
        };
        self.require_rights(&mut binder.seen, write, excluded);
        self.require_columns(binder, write);
        let table = binder.table_of(write.target);
        binder.range_table.entries.extend(
            excluded
                .map(|relation| (relation, RangeEntry::of_table("excluded", Arc::clone(&table)))),
        );
        if self.event == Event::Insert {
            self.guard_conflicts(write, &table);
        } else {
            self.add_filters(write);
        }

        // RETURNING reads the written row. Every other expression reads the existing row.
        let mut rewriter = Rewriter::new(self, binder, excluded);
        for target in &mut write.targets {
            rewriter.rewrite(&mut target.expr, write.target, None);
        }
        write.for_each_expr_mut(&mut |expr| rewriter.rewrite(expr, self.base, None));
        rewriter.finish()?;

        if table.is_view() && self.event != Event::Insert {
            let old = (1..)
                .zip(&table.columns)
                .map(|(attnum, column)| Expr::column(self.base, attnum, column.ty));
            write.targets.extend(old.map(|value| Target { hidden: true, ..Target::of(value) }));
        }
        if self.event != Event::Delete {
            write.checks.extend(self.check_options(binder, &table)?);
        }
        refuse_written_ctid(write)
    }

    /// Requires the same privileges on each view as on the target. A view's own conditions need none.
    fn require_rights(&self, seen: &mut PrivilegeFacts, write: &Query, excluded: Option<u16>) {
        let mut rights = match self.event {
            Event::Insert if excluded.is_some() => Right::Insert as u16 | Right::Update as u16,
            Event::Insert => Right::Insert as u16,
            Event::Update => Right::Update as u16,
            Event::Delete | Event::Truncate => Right::Delete as u16,
        };
        let mut is_read = seen.compared.contains(&write.target);
        write.for_each_expr(&mut |expr| {
            is_read |= reads(expr, |relation| relation == self.relation);
        });
        if is_read {
            rights |= Right::Select as u16;
            seen.compared.push(write.target);
        } else {
            seen.unread.insert(write.target);
        }

        for relation in self.layers.iter().map(|layer| layer.relation).chain([self.base]) {
            if let Some(place) = seen.view_places.get(&relation) {
                seen.views[*place].rights = rights;
            }
        }
    }

    /// Records the columns of each view that the statement reads, or that stand for an assigned one.
    fn require_columns(&self, binder: &mut Binder<'_>, write: &Query) {
        let table = binder.table_of(write.target).oid;
        let uses = &mut binder.seen.columns;
        write.for_each_expr(&mut |expr| uses.note_read(expr));
        for (at, Layer { view, .. }) in
            self.layers.iter().enumerate().filter(|(_, layer)| layer.view.access.columns.is_some())
        {
            for (view_attnum, _) in (1..).zip(&view.columns) {
                let Ok(base) = base_column(&self.layers[at..], view_attnum, self.event) else {
                    continue;
                };
                for assigned in [&mut uses.inserted, &mut uses.updated] {
                    if assigned.contains(&(table, base)) {
                        assigned.insert((view.oid, view_attnum));
                    }
                }
            }
        }
    }

    /// Makes ON CONFLICT DO UPDATE fail on a row that a view hides, before any outer condition can read that row.
    fn guard_conflicts(&self, write: &mut Query, table: &Table) {
        let Command::Insert(Insert { update: Some(update), .. }) = &mut write.command else {
            return;
        };
        let first = (1..).zip(&table.columns).find(|(_, column)| !column.is_dropped);
        let witness = first
            .map(|(attnum, column)| Expr::column(write.target, attnum, column.ty).is(Test::Null));
        for Layer { view, filter, .. } in &self.layers {
            let Some(filter) = filter.clone() else { continue };
            let message = format!("conflicting row is not visible through view \"{}\"", view.name);
            let is_visible = filter.or_fail(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                &message,
                witness.clone(),
            );
            let outer = update.filter.take().unwrap_or_else(|| Expr::truth(true));
            update.filter = Some(outer.only_if(is_visible));
        }
    }

    /// Limits an UPDATE or a DELETE to the rows of the views.
    fn add_filters(&self, write: &mut Query) {
        let statement_conditions = Expr::split_all(write.filter.take());
        let of_layers = self.layers.iter().rev().map(|layer| {
            (Expr::split_all(layer.filter.clone()), is_on(&layer.view, Hint::BARRIER))
        });

        // The guard holds for the rows that pass all barriers so far.
        let mut all: Vec<Expr> = Vec::new();
        let mut passed: Option<Expr> = None;
        let mut guard: Option<Expr> = None;
        let mut repeats_effects = false;
        for (conditions, is_barrier) in of_layers.chain([(statement_conditions, false)]) {
            for mut condition in conditions.iter().cloned() {
                if let Some(guard) = &guard {
                    let given = condition.clone();
                    self.protect(&mut condition, guard);
                    repeats_effects |= condition != given && guard.is_volatile();
                }
                all.push(condition);
            }
            if let Some(filter) = Expr::all(conditions) {
                passed = Some(passed.into_iter().fold(filter, Expr::only_if));
            }
            if is_barrier {
                guard.clone_from(&passed);
            }
        }

        // One chain of all layers evaluates each condition once.
        if repeats_effects {
            all.retain(|expr| !expr.is_volatile() && !expr.has_subquery());
            all.extend(passed);
        }
        write.filter = Expr::all(all);
    }

    /// Makes the parts of a condition that could reveal a row NULL unless `guard` is true. The rest can still join.
    fn protect(&self, expr: &mut Expr, guard: &Expr) {
        let layer_of = |relation| self.layers.iter().position(|layer| layer.relation == relation);
        if !reads(expr, |relation| layer_of(relation).is_some()) {
            return;
        }
        let is_safe = match &expr.kind {
            ExprKind::Column { relation, attnum } => layer_of(*relation)
                .is_some_and(|at| base_column(&self.layers[at..], *attnum, self.event).is_ok()),
            ExprKind::Subquery(subquery) => {
                subquery.kind != SubqueryKind::Scalar && only_compares(&subquery.nested.query)
            }
            _ => {
                let mut itself = expr.clone();
                itself
                    .for_each_operand_mut(&mut |operand| *operand = Expr::column(0, 1, operand.ty));
                itself.is_leakproof()
            }
        };
        if is_safe {
            expr.for_each_operand_mut(&mut |operand| self.protect(operand, guard));
        } else {
            *expr = expr.clone().only_if(guard.clone());
        }
    }

    /// The checks of the layers with WITH CHECK OPTION, and of those below a cascaded one, innermost first.
    fn check_options(&self, binder: &mut Binder<'_>, table: &Table) -> Result<Vec<Checked>> {
        let witness =
            table.columns.first().map(|column| Expr::column(0, 1, column.ty).is(Test::Null));
        let mut checks = Vec::new();
        let mut is_cascaded = false;
        for Layer { view, filter, .. } in &self.layers {
            let check_option = option(view, Hint::CHECK_OPTION);
            is_cascaded |=
                check_option.is_some_and(|option| option.eq_ignore_ascii_case("cascaded"));
            let Some(filter) = filter.clone().filter(|_| is_cascaded || check_option.is_some())
            else {
                continue;
            };
            let message = format!("new row violates check option for view \"{}\"", view.name);
            let condition = self.over_row(binder, filter, 0)?;
            checks.push(Checked::of_view(condition.or_fail(
                sqlstate::WITH_CHECK_OPTION_VIOLATION,
                &message,
                witness.clone(),
            )));
        }
        checks.reverse();
        Ok(checks)
    }
}

/// Refuses a view's `ctid` where it would be that of a written row, whose key is not known.
fn refuse_written_ctid(write: &Query) -> Result<()> {
    let mut exprs: Vec<_> = write.targets.iter().map(|target| &target.expr).collect();
    exprs.extend(write.checks.iter().map(|check| &check.condition));
    if let Command::Insert(insert) = &write.command
        && let Some(update) = &insert.update
    {
        exprs.extend(update.assignments.iter().map(|(_, value)| value).chain(&update.filter));
    }
    if exprs
        .iter()
        .any(|expr| expr.any(&mut |node| matches!(node.kind, ExprKind::Call(TID_OF_KEY, _))))
    {
        return Err(Error::unsupported("the ctid of a row that is written through a view"));
    }
    Ok(())
}

/// Whether a query only compares and returns columns of one table, so that nothing in it can fail or have an effect.
fn only_compares(query: &Query) -> bool {
    let has_plain_rows = match query.from.as_slice() {
        [JoinTree::Relation(_)] => true,
        [JoinTree::Derived(derived)] => {
            matches!(&derived.rows, Rows::Query(query) if only_compares(&query.query))
        }
        _ => false,
    };
    let mut is_safe = has_plain_rows
        && !query.may_be_volatile()
        && !query.has_locks()
        && query.grouping.is_none()
        && query.windows.is_empty()
        && query.limit.is_none()
        && query.offset.is_none();
    query.for_each_expr(&mut |expr| is_safe &= expr.is_leakproof() && !expr.has_subquery());
    is_safe
}

fn reads(expr: &Expr, is_meant: impl Fn(u16) -> bool) -> bool {
    expr.any(
        &mut |node| matches!(node.kind, ExprKind::Column { relation, .. } if is_meant(relation)),
    )
}

/// Replaces the columns of layers with their values.
struct Rewriter<'r> {
    view: &'r WrittenView,
    next_subquery: &'r mut u16,
    /// The relation of `excluded`, which has the view's columns before and the target's afterwards.
    excluded: Option<u16>,
    copied_nodes: usize,
}

impl<'r> Rewriter<'r> {
    fn new(of: &'r WrittenView, binder: &'r mut Binder<'_>, excluded: Option<u16>) -> Self {
        Self {
            view: of,
            next_subquery: &mut binder.range_table.next_subquery,
            excluded,
            copied_nodes: 0,
        }
    }

    fn is_exhausted(&self) -> bool {
        self.copied_nodes > EXPANDED_MAX || *self.next_subquery > u16::MAX / 2
    }

    /// `renumbered` is set within a copy of a view's expression, and has the new numbers of its subqueries.
    fn rewrite(&mut self, expr: &mut Expr, row: u16, mut renumbered: Option<&mut Map<u16, u16>>) {
        match &mut expr.kind {
            _ if self.is_exhausted() => {}
            ExprKind::Column { relation, .. } if *relation == self.view.base => *relation = row,
            ExprKind::Column { relation, .. } if Some(*relation) == self.excluded => {
                let excluded = std::mem::replace(relation, self.view.relation);
                self.rewrite(expr, excluded, renumbered);
            }
            ExprKind::Column { relation, attnum } => {
                let Some(layer) = self.view.layers.iter().find(|layer| layer.relation == *relation)
                else {
                    return;
                };
                *expr = layer.values[usize::from(*attnum) - 1].clone();
                self.copied_nodes += expr.size();
                self.rewrite(expr, row, Some(&mut Map::new()));
            }
            other => {
                // Copies may read different rows, so a value is shared only within one of them.
                if let (Some(numbers), ExprKind::Subquery(subquery)) = (&mut renumbered, other) {
                    subquery.number = *numbers.entry(subquery.number).or_insert_with(|| {
                        *self.next_subquery += 1;
                        *self.next_subquery - 1
                    });
                }
                expr.for_each_operand_mut(&mut |operand| {
                    self.rewrite(operand, row, renumbered.as_deref_mut());
                });
            }
        }
    }

    fn finish(self) -> Result<()> {
        if self.is_exhausted() {
            let message = format!(
                "the columns of view \"{}\" are too complex for a write",
                self.view.view.name
            );
            return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message));
        }
        Ok(())
    }
}
