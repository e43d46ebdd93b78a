//! Builds the operators that add the values of expression subqueries as columns.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_ir::bound::{
    Branching, Expr, ExprKind, Nested, Query, Subquery, SubqueryKind, membership,
};
use phantom_ir::program::{Shape, Source};
use phantom_types::{Datum, TypeId};

use super::derived::parameterized;
use super::{Builder, Built};
use crate::build::rerun::{QueryLocation, SubqueryColumn, SubqueryParts};
use crate::op::{CallColumn, Guarded, MemberColumn, MemberSet, RowByRow, SubqueryValues};
use crate::pause::CallQueue;

impl Builder<'_> {
    /// Appends to the input one column for each subquery in `exprs`.
    pub(super) fn with_subqueries<'e>(
        &self,
        exprs: impl IntoIterator<Item = &'e Expr>,
        built: Built,
    ) -> Result<Built> {
        self.with_filtered_subqueries(exprs.into_iter().map(|expr| (expr, None)), built)
    }

    /// Like `with_subqueries`, for expressions that may each have the FILTER of an aggregate. A FILTER
    /// precedes the expressions that it guards in the list.
    pub(super) fn with_filtered_subqueries<'e>(
        &self,
        exprs: impl IntoIterator<Item = (&'e Expr, Option<&'e Expr>)>,
        mut built: Built,
    ) -> Result<Built> {
        let exprs: Vec<_> = exprs.into_iter().filter(|(expr, _)| expr.has_subquery()).collect();
        if let Some(session) = &self.inputs.session
            && exprs.iter().any(|(expr, _)| {
                // A cursor must know which of its rows depend on each locked row.
                session.calls.cursor.is_some() && expr.has_locking_subquery()
                    || if session.may_stop_early || session.calls.follows_settings {
                        expr.has_call()
                    } else {
                        expr.has_volatile_call()
                    }
            })
        {
            built.0 = Box::new(RowByRow::new(built.0));
        }
        exprs.into_iter().try_fold(built, |built, (expr, filter)| {
            // `lowering` has already put the filter around an expression with calls.
            let mut guards = filter.filter(|_| !expr.has_call()).into_iter().cloned().collect();
            self.with_subqueries_of(expr, (&mut guards, &mut Vec::new()), built)
        })
    }

    /// Appends the subqueries of an expression that is evaluated if all `guards` are true, each after those in its
    /// outer references. `around` has the enclosing expressions, each with the number of guards that apply to all its
    /// remaining operands.
    fn with_subqueries_of<'e>(
        &self,
        expr: &'e Expr,
        (guards, around): (&mut Vec<Expr>, &mut Vec<(&'e Expr, usize)>),
        mut built: Built,
    ) -> Result<Built> {
        if Source::of(expr).is_some_and(|source| built.1.find(source).is_ok()) {
            return Ok(built);
        }

        // A subquery defers its own errors, but neither its effects nor the errors of its outer values.
        let has_call = self.inputs.session.is_some() && expr.has_call();
        let tracks_guards = expr.branching() != Branching::None
            && (has_call || expr.any(&mut |node| self.must_wait(node)));
        let outer_guards = guards.len();
        let mut lasting_guards = outer_guards;
        for (position, operand) in expr.operands().into_iter().enumerate() {
            if expr.branching().is_condition(position) {
                lasting_guards = guards.len();
            }
            around.push((expr, lasting_guards));
            built = self.with_subqueries_of(operand, (guards, around), built)?;
            around.pop();
            if tracks_guards {
                expr.branching().advance(guards, position, operand);
            }
        }
        guards.truncate(outer_guards);

        let ExprKind::Subquery(subquery) = &expr.kind else { return Ok(built) };
        let is_call = matches!(subquery.kind, SubqueryKind::Call(_));
        let guards = if is_call || has_call && subquery.nested.query.has_call() {
            guards.as_slice()
        } else if !guards.is_empty() && self.must_wait(expr) {
            let mut places = around.iter().copied().chain([(expr, outer_guards)]);
            let reads = self.reads_of(subquery);
            // All copies of the subquery share one column, so only the guards of an expression that contains
            // every copy apply.
            let shared = places.rfind(|(enclosing, _)| reads_in(enclosing, subquery) == reads);
            repeatable(guards.split_at(shared.map_or(0, |enclosing| enclosing.1)).0, &built.1)
        } else {
            &[]
        };
        if guards.is_empty() {
            self.with_subquery(subquery, expr.ty, built)
        } else {
            self.with_guarded(subquery, expr.ty, guards, built)
        }
    }

    /// Whether an expression is a subquery that has effects, or whose outer values may fail to compute.
    fn must_wait(&self, expr: &Expr) -> bool {
        let ExprKind::Subquery(subquery) = &expr.kind else { return false };
        let Nested { query, outer } = &subquery.nested;
        outer.iter().any(|reference| Source::of(&reference.value).is_none())
            || query.is_volatile()
            || query.has_locks()
            || self.inputs.has_effects_in_with && query.reads_cte()
    }

    /// The number of places in the query that read a subquery's column.
    fn reads_of(&self, subquery: &Subquery) -> usize {
        let mut count = 0;
        self.query.for_each_expr(&mut |expr| count += reads_in(expr, subquery));
        count
    }

    fn with_guarded(
        &self,
        subquery: &Subquery,
        ty: TypeId,
        guards: &[Expr],
        (input, shape): Built,
    ) -> Result<Built> {
        let guards = self.conditions(&guards.iter().collect::<Vec<_>>(), &shape)?;
        let slot = SubqueryValues::slot();
        let width = shape.types().len();
        let (output, shape) = self.with_subquery(subquery, ty, (Box::new(slot.clone()), shape))?;
        let types = shape.types().iter().skip(width).copied().collect();
        Ok((Box::new(Guarded::new(input, guards, SubqueryValues::new(slot, output), types)), shape))
    }

    /// The queue for the statement's calls.
    pub(super) fn call_queue(&self) -> Result<CallQueue> {
        let queue = self.inputs.session.as_ref().map(|session| session.queue.clone());
        queue.ok_or_else(|| Error::internal("a query without a session calls a routine"))
    }

    /// Like `with_subqueries`, for rows that an operator supplies itself. `None` without subqueries.
    pub(super) fn subquery_values(
        &self,
        exprs: &[&Expr],
        shape: Shape,
    ) -> Result<(Option<SubqueryValues>, Shape)> {
        if !exprs.iter().any(|expr| expr.has_subquery()) {
            return Ok((None, shape));
        }
        let slot = SubqueryValues::slot();
        let input = (Box::new(slot.clone()) as _, shape);
        let (output, shape) = self.with_subqueries(exprs.iter().copied(), input)?;
        Ok((Some(SubqueryValues::new(slot, output)), shape))
    }

    /// The set of a membership test, which all runs of an enclosing query share.
    fn member_set(&self, number: u16, query: &Query) -> Result<Arc<MemberSet>> {
        let inputs = self.inputs;
        let make = || {
            let types: Vec<TypeId> = query.targets.iter().map(|target| target.expr.ty).collect();
            let rows = self.visible_rows(query, inputs, &types)?;
            Ok(MemberSet::new(rows, inputs.failures.clone(), &inputs.memory))
        };
        match inputs.invariants.upgrade() {
            Some(invariants) => {
                invariants.sets.get_or_make(QueryLocation::Subquery(number), &[query], inputs, make)
            }
            None => make(),
        }
    }

    fn with_subquery(
        &self,
        subquery: &Subquery,
        ty: TypeId,
        (input, mut shape): Built,
    ) -> Result<Built> {
        let nested = &subquery.nested;

        // A membership test builds its set once, for all input rows.
        if let Some((needle, set)) = membership(subquery) {
            let needle = self.compiler().compile(needle, &shape)?;
            let set = self.member_set(subquery.number, &set)?;
            shape.push(Source::Subquery(subquery.number), TypeId::BOOL);
            shape.push(Source::Failure(subquery.number), TypeId::INT4);
            return Ok((Box::new(MemberColumn::new(input, needle, set)), shape));
        }

        // Validate the result type.
        let fits = match subquery.kind {
            SubqueryKind::Call(_) => true,
            SubqueryKind::Exists => ty == TypeId::BOOL,
            SubqueryKind::Scalar => {
                nested.query.targets.first().is_some_and(|target| target.expr.ty == ty)
            }
            SubqueryKind::Any | SubqueryKind::All => {
                let target = nested.query.targets.first();
                ty == TypeId::BOOL && target.is_some_and(|target| target.expr.ty == TypeId::BOOL)
            }
        };
        if !fits {
            return Err(Error::internal("subquery returns an unexpected type"));
        }

        // Other subqueries take their outer references as parameters.
        let outer = nested.outer.iter().map(|outer| &outer.value);
        let outer = self.compiler().compile_all(outer, &shape)?;
        shape.push(Source::Subquery(subquery.number), ty);
        shape.push(Source::Failure(subquery.number), TypeId::INT4);
        if let SubqueryKind::Call(number) = subquery.kind {
            return Ok((
                Box::new(CallColumn::new(input, self.call_queue()?, number, outer, ty)),
                shape,
            ));
        }
        let parts = SubqueryParts {
            input,
            number: subquery.number,
            kind: subquery.kind,
            ty,
            query: query_of(subquery, self.inputs.parameters.len())?,
            inputs: self.inputs.clone(),
            outer,
        };
        Ok((Box::new(SubqueryColumn::new(parts)), shape))
    }
}

fn reads_in(expr: &Expr, subquery: &Subquery) -> usize {
    let mut count = usize::from(Source::of(expr) == Some(Source::Subquery(subquery.number)));
    expr.for_each_operand(&mut |operand| count += reads_in(operand, subquery));
    count
}

/// The first guards, as far as they can be evaluated over `shape`, and give the values that their expression will see.
fn repeatable<'g>(guards: &'g [Expr], shape: &Shape) -> &'g [Expr] {
    guards.split(|guard| !is_repeatable(guard, shape)).next().unwrap_or_default()
}

fn is_repeatable(guard: &Expr, shape: &Shape) -> bool {
    // A column keeps its value, even that of a volatile call.
    if let Some(source) = Source::of(guard) {
        return shape.find(source).is_ok();
    }
    guard.kind != ExprKind::Previous
        && !guard.is_volatile_node()
        && guard.operands().into_iter().all(|operand| is_repeatable(operand, shape))
}

/// The query that runs for a subquery, whose outer references are the parameters from `first` on.
/// EXISTS needs only its first row.
pub(crate) fn query_of(subquery: &Subquery, first: usize) -> Result<Query> {
    let mut query = parameterized(&subquery.nested, first)?;
    if subquery.kind == SubqueryKind::Exists && query.limit.is_none() {
        query.limit = Some(Expr::constant(Datum::Int8(1), TypeId::INT8));
    }
    Ok(query)
}
