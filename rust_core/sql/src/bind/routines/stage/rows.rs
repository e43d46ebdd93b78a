//! Emits the code that yields the rows of a query with calls.
//!
//! `reduce` first removes every clause that must see the results of calls for all rows: ORDER BY, DISTINCT, LIMIT,
//! grouping and windows. `project` then runs the rest of the query, and makes the calls for each of its rows.

use phantom_base::{Result, Set};
use phantom_query::bound::{Command, Expr, ExprKind, JoinTree, Query, Rows};
use phantom_types::{Datum, TypeId};

use super::emitter::{Each, Emitter, column_at, select, target};
use super::lift::{self, detached, evaluate, lift, unless};
use super::{has_call, query_has_call, sources};
use crate::routine::staged::{Buffer, When};
use crate::simplify::{Values, replace};

/// Appends the rows of a query to a buffer.
pub(super) fn emit(emitter: &mut Emitter<'_, '_>, query: Query, into: Buffer) -> Result<()> {
    let query = reduce(emitter, query)?;
    if query_has_call(&query) {
        project(emitter, query, &mut |emitter, values| output(emitter, values, into))
    } else {
        emitter.run(query, into)
    }
}

/// Emits `each` for the rows of a query. The expressions that it receives may still have calls.
pub(super) fn for_each_row(
    emitter: &mut Emitter<'_, '_>,
    query: Query,
    each: Each<'_>,
) -> Result<()> {
    let query = reduce(emitter, query)?;
    project(emitter, query, each)
}

/// Appends one row to a buffer.
pub(super) fn output(
    emitter: &mut Emitter<'_, '_>,
    mut values: Vec<Expr>,
    into: Buffer,
) -> Result<()> {
    values.iter_mut().try_for_each(|value| lift(emitter, value))?;
    emitter.run(select(Vec::new(), values), into)
}

fn is_arranged(query: &Query) -> bool {
    !query.sort.is_empty() || query.distinct || query.limit.is_some() || query.offset.is_some()
}

/// Rewrites a query until calls are left only in its targets, in its last condition, and in a FROM item that
/// `sources::is_streamed` accepts.
fn reduce(emitter: &mut Emitter<'_, '_>, mut query: Query) -> Result<Query> {
    if !query_has_call(&query) {
        return Ok(query);
    }
    lift::hoist(emitter, &mut query)?;
    query.limit.iter_mut().chain(&mut query.offset).try_for_each(|count| lift(emitter, count))?;
    if !query_has_call(&query) {
        return Ok(query);
    }
    sources::materialize_with(emitter, &mut query)?;
    if !sources::is_streamed(&query) {
        sources::materialize_from(emitter, &mut query)?;
    }
    if query.grouping.is_some() || !query.windows.is_empty() {
        materialize_input(emitter, &mut query)?;
    }
    if is_arranged(&query) && query_has_call(&query) { arranged(emitter, query) } else { Ok(query) }
}

/// Computes all rows of a query. Returns a query that sorts and limits them.
fn arranged(emitter: &mut Emitter<'_, '_>, mut query: Query) -> Result<Query> {
    use std::mem::take;
    let mut outer = Query {
        sort: take(&mut query.sort),
        distinct: take(&mut query.distinct),
        distinct_on: take(&mut query.distinct_on),
        limit: query.limit.take(),
        offset: query.offset.take(),
        with_ties: take(&mut query.with_ties),
        ..Query::select(Vec::new(), query.targets.clone())
    };
    query.targets.iter_mut().for_each(|target| target.hidden = false);
    query.targets.extend(query.targets.is_empty().then(|| target(placeholder())));
    let types: Vec<TypeId> = query.targets.iter().map(|it| it.expr.ty).collect();
    // Without an order, no call runs beyond the last row that is needed.
    let stops = outer.sort.is_empty() && !outer.distinct && outer.offset.is_none();
    let limit =
        outer.limit.as_mut().filter(|_| stops).map(|it| lift::store(emitter, it)).transpose()?;
    let (into, mut ends) = (emitter.buffer(), Vec::new());
    ends.extend(limit.map(|slot| emitter.jump(When::Full(into, slot))));
    project(emitter, query, &mut |emitter, values| {
        output(emitter, values, into)?;
        ends.extend(limit.map(|slot| emitter.jump(When::Full(into, slot))));
        Ok(())
    })?;
    emitter.land(ends);
    let rows = emitter.pack(into, &types, false)?;
    let derived = emitter.derived(&types, rows);
    for (at, target) in outer.targets.iter_mut().enumerate() {
        target.expr.kind = column_at(derived.relation, at, target.expr.ty).kind;
    }
    outer.from = vec![JoinTree::Derived(Box::new(derived))];
    Ok(outer)
}

/// A column for rows that need none.
pub(super) fn placeholder() -> Expr {
    Expr::constant(Datum::Bool(true), TypeId::BOOL)
}

/// The columns of a new relation, each computed by an expression over other relations.
pub(super) struct Inputs {
    relation: u16,
    pub values: Vec<Expr>,
}

impl Inputs {
    pub fn new(emitter: &mut Emitter<'_, '_>) -> Self {
        Self {
            relation: emitter.derived(&[], Rows::Values(Vec::new())).relation,
            values: Vec::new(),
        }
    }

    /// Makes a whole expression a column.
    pub fn take(&mut self, expr: &mut Expr) {
        let is_shared = !expr.draws() && !expr.has_subquery();
        let known = self.values.iter().position(|it| is_shared && it == expr);
        let at = known.unwrap_or_else(|| {
            self.values.push(expr.clone());
            self.values.len() - 1
        });
        expr.kind = column_at(self.relation, at, expr.ty).kind;
    }

    /// Makes a column of each reference in an expression for which `is_taken` holds.
    pub fn take_references(&mut self, expr: &mut Expr, is_taken: &dyn Fn(&ExprKind) -> bool) {
        if is_taken(&expr.kind) {
            return self.take(expr);
        }
        expr.for_each_operand_mut(&mut |operand| self.take_references(operand, is_taken));
    }

    /// Makes a column of each column of some relations that a query reads.
    pub fn take_columns(&mut self, query: &mut Query, relations: &Set<u16>) {
        let is_taken = |it: &ExprKind| matches!(it, ExprKind::Column { relation, .. } if relations.contains(relation));
        // Constraints and generated columns read the new row as relation 0.
        let rules = (std::mem::take(&mut query.checks), std::mem::take(&mut query.generated));
        query.for_each_expr_mut(&mut |expr| self.take_references(expr, &is_taken));
        (query.checks, query.generated) = rules;
    }

    /// The expressions of the columns. There is at least one.
    pub fn exprs(&self) -> Vec<Expr> {
        if self.values.is_empty() { vec![placeholder()] } else { self.values.clone() }
    }

    pub fn types(&self) -> Vec<TypeId> {
        self.exprs().iter().map(|it| it.ty).collect()
    }

    /// The replacement of each column by its value in one row.
    pub fn row(&self, values: Vec<Expr>) -> Values {
        row_of(self.relation, values)
    }

    /// The relation, over the rows in a buffer.
    pub fn packed(&self, emitter: &mut Emitter<'_, '_>, from: Buffer) -> Result<JoinTree> {
        let types = self.types();
        let rows = emitter.pack(from, &types, false)?;
        Ok(JoinTree::Derived(Box::new(phantom_query::bound::Derived {
            relation: self.relation,
            types,
            rows,
        })))
    }
}

/// The replacement of a relation's columns by these values.
pub(super) fn row_of(relation: u16, values: Vec<Expr>) -> Values {
    (1..).map(|attnum| (relation, attnum)).zip(values).collect()
}

/// The relations of FROM items.
pub(super) fn relations_of(from: &[JoinTree]) -> Set<u16> {
    from.iter().flat_map(|tree| tree.relations().0).collect()
}

/// If the input of a grouping or of windows has calls, computes it, and makes the query read the result.
fn materialize_input(emitter: &mut Emitter<'_, '_>, query: &mut Query) -> Result<()> {
    let has_calls_in_filter = query.filter.as_ref().is_some_and(has_call);
    let mut exprs: Vec<&mut Expr> = Vec::new();
    if let Some(grouping) = &mut query.grouping {
        exprs.extend(&mut grouping.keys);
        for it in &mut grouping.aggregates {
            exprs.extend(it.arguments.iter_mut().chain(&mut it.keys).chain(&mut it.filter));
        }
    } else {
        exprs.extend(query.windows.iter_mut().flat_map(phantom_query::bound::Window::operands_mut));
    }
    exprs.retain(|expr| has_call(expr));
    if exprs.is_empty() && !has_calls_in_filter {
        return Ok(());
    }
    let mut inputs = Inputs::new(emitter);
    for expr in exprs {
        inputs.take(expr);
    }
    let (from, filter) = (std::mem::take(&mut query.from), query.filter.take());
    inputs.take_columns(query, &relations_of(&from));
    let into = emitter.buffer();
    emit(emitter, Query { filter, ..select(from, inputs.exprs()) }, into)?;
    query.from = vec![inputs.packed(emitter, into)?];
    Ok(())
}

/// Emits `each` for the rows of a query that `reduce` has returned.
pub(super) fn project(
    emitter: &mut Emitter<'_, '_>,
    mut query: Query,
    each: Each<'_>,
) -> Result<()> {
    let is_plain =
        query.command == Command::Select && query.grouping.is_none() && query.windows.is_empty();
    let is_one_row =
        is_plain && query.from.is_empty() && query.with.is_empty() && !is_arranged(&query);
    if !is_one_row && !query_has_call(&query) {
        let width = query.visible_targets().count();
        query.targets.extend((width == 0).then(|| target(placeholder())));
        let (types, from) =
            (query.visible_targets().map(|it| it.expr.ty).collect::<Vec<_>>(), emitter.buffer());
        emitter.run(query, from)?;
        return emitter.for_each(from, &types, &mut |emitter, values| {
            each(emitter, values[..width].to_vec())
        });
    }
    let targets = std::mem::take(&mut query.targets).into_iter().filter(|it| !it.hidden);
    let mut targets: Vec<Expr> = targets.map(|it| it.expr).collect();
    if is_one_row {
        return for_row(emitter, &Values::new(), (query.filter.as_ref(), &targets), each);
    }
    if sources::is_streamed(&query) {
        let Some(JoinTree::Derived(derived)) = query.from.pop() else {
            unreachable!("a streamed query has a derived source")
        };
        let relation = derived.relation;
        let mut each = |emitter: &mut Emitter<'_, '_>, values: Vec<Expr>| {
            let are_stored = values.iter().all(|it| matches!(it.kind, ExprKind::Param(_)));
            let row =
                row_of(relation, if are_stored { values } else { evaluate(emitter, values)? });
            for_row(emitter, &row, (query.filter.as_ref(), &targets), each)
        };
        if let Rows::Query(nested) = derived.rows {
            return for_each_row(emitter, detached(*nested), &mut each);
        }
        let from = sources::buffered(emitter, &derived)?;
        return emitter.for_each(from, &derived.types, &mut each);
    }
    let last = query.grouping.as_mut().map_or(&mut query.filter, |it| &mut it.having);
    let (late, early): (Vec<Expr>, Vec<Expr>) =
        Expr::split_all(last.take()).into_iter().partition(has_call);
    *last = Expr::all(early);
    let (mut inputs, mut filter) = (Inputs::new(emitter), Expr::all(late));
    let is_reference = |it: &ExprKind| {
        matches!(it, ExprKind::Column { .. } | ExprKind::GroupKey(_) | ExprKind::AggregateRef(_))
    };
    let is_filtered = filter.is_some();
    for expr in targets.iter_mut().chain(&mut filter) {
        // A volatile value is computed only for the rows that pass the filter.
        if has_call(expr) || is_filtered && expr.draws() {
            inputs.take_references(expr, &is_reference);
        } else if !matches!(expr.kind, ExprKind::Const(_) | ExprKind::Param(_)) {
            inputs.take(expr);
        }
    }
    query.targets = inputs.exprs().into_iter().map(target).collect();
    let from = emitter.buffer();
    emitter.run(query, from)?;
    emitter.for_each(from, &inputs.types(), &mut |emitter, values| {
        for_row(emitter, &inputs.row(values), (filter.as_ref(), &targets), each)
    })
}

/// Emits `each` for the targets of one row, if it passes a filter.
fn for_row(
    emitter: &mut Emitter<'_, '_>,
    row: &Values,
    (filter, targets): (Option<&Expr>, &[Expr]),
    each: Each<'_>,
) -> Result<()> {
    let over_row = |expr: &Expr| {
        let mut expr = expr.clone();
        replace(&mut expr, row);
        expr
    };
    let skip = unless(emitter, filter.map(over_row))?;
    each(emitter, targets.iter().map(over_row).collect())?;
    emitter.land(skip);
    Ok(())
}
