//! Calls of aggregates: their arguments, DISTINCT, FILTER and ORDER BY.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_functions::aggregates::Phase;
use phantom_ir::bound::{Aggregate, Expr, ExprKind, Rows, SortKey};
use phantom_parser::words;
use phantom_types::{NO_TYPMOD, TypeId};

use super::location_of;
use super::polymorphic::aggregate_result_type;
use crate::bind::calls::builtin::{Overload, aggregates, types_of};
use crate::bind::calls::{CallSite, value_of};
use crate::bind::query::level::OuterLevels;
use crate::bind::query::order::order_of;
use crate::bind::query::recursive::INVALID_RECURSION;
use crate::bind::query::rows::column;
use crate::bind::query::select::too_many_targets;
use crate::bind::scope::Scope;
use crate::bind::{Binder, DeclaredType, Resolver, TypedExpr, exprs_of, node_of};

/// The maximum number of arguments and sort keys of an aggregate, as for a select list.
const OPERANDS_MAX: usize = 1_664;

impl OuterLevels {
    /// Replaces the placeholders of aggregates that a subquery moved to the current query.
    pub(super) fn pass_aggregates(&self, expr: &mut Expr) {
        if self.aggregates.is_empty() {
            return;
        }
        if let ExprKind::Column { relation, .. } = expr.kind
            && let Some((depth, value)) = self.aggregates.get(&relation)
            && *depth == self.levels.len()
        {
            *expr = value.clone();
        }
        expr.for_each_operand_mut(&mut |operand| self.pass_aggregates(operand));
    }
}

impl Binder<'_> {
    /// Binds a call of an aggregate.
    #[inline(never)]
    pub(super) fn aggregate_call(&mut self, call: &protobuf::FuncCall) -> Result<TypedExpr> {
        if self.outer.levels.is_empty() || self.level.inside_aggregate {
            self.check_aggregate_place(call.location)?;
        }
        // In a subquery, the operands determine which query level the aggregate belongs to.
        let clause = self.level.no_aggregates_in.take();
        let aggregate = self.aggregate_of(call);
        self.level.no_aggregates_in = clause;
        let (aggregate, declared) = aggregate?;
        let value = if let Some(depth) = self.depth_of(&aggregate) {
            self.outer_aggregate(aggregate, depth, call.location)?
        } else {
            self.check_aggregate_place(call.location)?;
            self.aggregate_reference(aggregate, call.location)?
        };
        Ok(TypedExpr::new(value, declared))
    }

    /// Binds the call to an `Aggregate`. Also returns the declared type of the result.
    fn aggregate_of(&mut self, call: &protobuf::FuncCall) -> Result<(Aggregate, DeclaredType)> {
        let (arguments, filter) = self.in_aggregate(|binder| binder.aggregate_operands(call))?;
        let overload = choose_aggregate(self.resolver(), call, &arguments)?;
        let mut written = Vec::new();
        for argument in arguments.iter().filter(|_| !call.agg_order.is_empty()) {
            written.push(self.range_table.copy(argument)?);
        }
        let ty = overload.concrete(overload.signature.ret)?;
        let coerced = overload.bind(self, arguments, call.location)?;
        let declared =
            aggregate_result_type(self.context.catalog, overload.signature.name, &coerced, ty);
        let mut coerced = exprs_of(coerced);
        if call.agg_distinct {
            // DISTINCT compares the arguments, so untyped literals need a type.
            let settled = coerced.into_iter().map(|expr| self.resolve_unknown(expr, call.location));
            coerced = settled.collect::<Result<_>>()?;
        }
        let (sort, keys) = self.in_aggregate(|binder| binder.aggregate_order(call, &written))?;
        if call.agg_distinct {
            for (argument, node) in coerced.iter().zip(&call.args) {
                let location = node_of(Some(node)).map_or(call.location, location_of);
                self.context.check_comparable(argument.ty, "equality", location)?;
            }
        }

        let (procedure, distinct) = (overload.signature.oid, call.agg_distinct);
        let aggregate = Aggregate {
            procedure,
            arguments: coerced,
            distinct,
            sort,
            keys,
            filter,
            ty,
            phase: Phase::Whole,
        };
        Ok((aggregate, declared))
    }

    /// Refuses an aggregate in a clause that does not allow one.
    pub(super) fn check_aggregate_place(&self, location: i32) -> Result<()> {
        if let Some(clause) = self.level.no_aggregates_in {
            let message = format!("aggregate functions are not allowed in {clause}");
            return Err(self.error(sqlstate::GROUPING_ERROR, location, message));
        }
        if self.level.inside_aggregate {
            let message = "aggregate function calls cannot be nested";
            return Err(self.error(sqlstate::GROUPING_ERROR, location, message));
        }
        if self
            .level
            .scope
            .relations
            .iter()
            .any(|relation| self.ctes.working_tables.contains(relation))
        {
            let message =
                "aggregate functions are not allowed in a recursive query's recursive term";
            return Err(self.error(INVALID_RECURSION, location, message));
        }
        Ok(())
    }

    pub(super) fn aggregate_reference(
        &mut self,
        mut aggregate: Aggregate,
        location: i32,
    ) -> Result<Expr> {
        let is_key =
            super::collation::clauses::adapt_aggregate(&mut self.collations(), &mut aggregate)?;
        let ty = aggregate.ty;
        let mut operands =
            aggregate.arguments.iter().chain(&aggregate.keys).chain(&aggregate.filter);
        let is_shared = self.level.may_repeat_target || !operands.any(Expr::is_volatile);
        let at =
            self.level.aggregates.iter().position(|existing| is_shared && *existing == aggregate);
        let at = at.unwrap_or_else(|| {
            self.level.aggregates.push(aggregate);
            self.level.aggregates.len() - 1
        });
        let at = u16::try_from(at).map_err(|_| {
            self.error(sqlstate::PROGRAM_LIMIT_EXCEEDED, location, "too many aggregates")
        })?;
        let mut value = Expr { kind: ExprKind::AggregateRef(at), ty, typmod: NO_TYPMOD };
        if is_key {
            value.uncollate();
        }

        Ok(value)
    }

    /// Binds an operand of an aggregate, in which other aggregates are not allowed.
    pub(super) fn in_aggregate<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.level.inside_aggregate = true;
        let bound = bind(self);
        self.level.inside_aggregate = false;
        bound
    }

    pub(super) fn aggregate_operands(
        &mut self,
        call: &protobuf::FuncCall,
    ) -> Result<(Vec<TypedExpr>, Option<Expr>)> {
        let mut arguments = Vec::with_capacity(call.args.len());
        for argument in &call.args {
            arguments.push(self.argument(call, value_of(argument))?);
        }
        let filter = match node_of(call.agg_filter.as_deref()) {
            None => None,
            Some(node) => {
                let bound = self.expr(node)?;
                Some(self.boolean(bound.expr, "FILTER", location_of(node))?)
            }
        };
        Ok((arguments, filter))
    }

    /// Binds an aggregate's ORDER BY. Returns the sort keys, and the sort expressions that are not
    /// among the `written` arguments. Names and numbers do not refer to output columns here.
    fn aggregate_order(
        &mut self,
        call: &protobuf::FuncCall,
        written: &[Expr],
    ) -> Result<(Vec<SortKey>, Vec<Expr>)> {
        let (mut sort, mut keys): (Vec<SortKey>, Vec<Expr>) = (Vec::new(), Vec::new());
        let mut non_argument_location = None;
        // The arguments of a user's aggregate arrive as one row, in a form that the parser never gives.
        let is_packed =
            matches!(node_of(call.args.first()), Some(Node::RowExpr(row)) if row.row_format == 0);
        let packed = written.first().filter(|_| is_packed && call.agg_distinct);
        for item in &call.agg_order {
            let Some(Node::SortBy(by)) = node_of(Some(item)) else {
                return Err(Error::unsupported(words::of(node_of(Some(item)))));
            };
            let node = node_of(by.node.as_deref()).expect("ORDER BY has an expression");
            let location = location_of(node);
            let bound = self.expr(node)?.expr;

            // Reuse an equal argument or earlier key, or else add a key.
            let is_argument =
                |sorted_value: &Expr| bound.ty != TypeId::UNKNOWN && *sorted_value == bound;
            let at = if let Some(at) = written.iter().position(is_argument) {
                at
            } else {
                let mut is_field = false;
                if let Some(row) = packed {
                    row.for_each_operand(&mut |operand| is_field |= *operand == bound);
                }
                non_argument_location = non_argument_location.or((!is_field).then_some(location));
                let key = self.resolve_unknown(bound, location)?;
                let existing = keys.iter().position(|existing| *existing == key);
                if existing.is_none() {
                    keys.push(key);
                }
                written.len() + existing.unwrap_or(keys.len() - 1)
            };

            // Sorting twice by the same value has no effect.
            let sorted_value = written.get(at).or_else(|| keys.get(at - written.len()));
            self.context.check_comparable(
                sorted_value.map_or(TypeId::TEXT, |sorted_value| sorted_value.ty),
                "ordering",
                location,
            )?;
            let target = u16::try_from(at).ok().filter(|_| at < OPERANDS_MAX);
            let key = order_of(by, target.ok_or_else(|| too_many_targets(OPERANDS_MAX))?);
            let key = self.at(by.location, key)?;
            if !sort.iter().any(|existing| existing.target == key.target) {
                sort.push(key);
            }
        }

        // DISTINCT sorts by the other arguments too.
        sort.extend(packed.map(|_| SortKey { target: 0, descending: false, nulls_first: false }));
        match non_argument_location {
            Some(location) if call.agg_distinct => Err(self.error(
                sqlstate::INVALID_COLUMN_REFERENCE,
                location,
                "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list",
            )),
            _ => Ok((sort, keys)),
        }
    }

    /// The depth of the outer query that an aggregate belongs to: the nearest one whose columns it reads, if it
    /// reads none of the current query.
    pub(super) fn depth_of(&self, aggregate: &Aggregate) -> Option<usize> {
        let reads =
            |scope: &Scope| reads_any(aggregate, |relation| scope.relations.contains(&relation));
        self.outer
            .levels
            .iter()
            .rposition(|level| reads(&level.scope))
            .filter(|_| !reads(&self.level.scope))
    }

    /// Moves an aggregate to an outer query. A placeholder column stands for it until binding
    /// returns to that level.
    fn outer_aggregate(
        &mut self,
        aggregate: Aggregate,
        depth: usize,
        location: i32,
    ) -> Result<Expr> {
        let refusal =
            if reads_any(&aggregate, |relation| self.outer.aggregates.contains_key(&relation)) {
                Some("aggregate function calls cannot be nested")
            } else {
                let message =
                    "aggregate functions are not allowed in FROM clause of their own query level";
                (!self.outer.sublink_depths.contains(&depth)).then_some(message)
            };
        if let Some(message) = refusal {
            return Err(self.error(sqlstate::GROUPING_ERROR, location, message));
        }
        let value = self.at_depth(depth, |binder| {
            binder.check_aggregate_place(location)?;
            binder.aggregate_reference(aggregate, location)
        })?;
        Ok(outer_value(self, value, depth))
    }
}

/// Resolves an aggregate by its name and arguments.
pub(super) fn choose_aggregate(
    resolver: Resolver<'_>,
    call: &protobuf::FuncCall,
    arguments: &[TypedExpr],
) -> Result<Overload> {
    let site = CallSite::of(resolver.context, call)?;
    let name = site.name();
    let overload = Overload::choose(resolver, &site, &types_of(arguments), aggregates(name))?;
    if !call.agg_star && arguments.is_empty() {
        let message = format!("{name}(*) must be used to call a parameterless aggregate function");
        return Err(resolver.context.error(sqlstate::WRONG_OBJECT_TYPE, call.location, message));
    }
    Ok(overload)
}

/// Whether an aggregate reads a column of a relation that `is_meant`.
fn reads_any(aggregate: &Aggregate, is_meant: impl Fn(u16) -> bool) -> bool {
    let mut is_read = |expr: &Expr| match expr.kind {
        ExprKind::Column { relation, .. } => is_meant(relation),
        _ => false,
    };
    let mut operands = aggregate.arguments.iter().chain(&aggregate.keys).chain(&aggregate.filter);
    operands.any(|operand| operand.any(&mut is_read))
}

/// Returns a placeholder column for a per-group value of the outer query at `depth`.
pub(crate) fn outer_value(binder: &mut Binder<'_>, value: Expr, depth: usize) -> Expr {
    let relation = binder
        .derived("", Rows::Values(Vec::new()), vec![column("?column?", value.ty, NO_TYPMOD)])
        .relation;
    let inside = Expr { kind: ExprKind::Column { relation, attnum: 1 }, ..value.clone() };
    binder.outer.aggregates.insert(relation, (depth, value));
    inside
}
