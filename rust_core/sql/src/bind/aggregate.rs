//! Calls of aggregates: their arguments, DISTINCT, FILTER and ORDER BY.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_types::{NO_TYPMOD, TypeId};

use super::coerce::Context;
use super::expression::location_of;
use super::operator::{Unresolved, choose};
use super::polymorphic::resolve;
use super::recursive::INVALID_RECURSION;
use super::select::{order_of, too_many_targets};
use super::{Binder, builtin, foreign, inner, words};
use crate::bound::{Aggregate, Expr, ExprKind, Phase, SortKey};

/// The most arguments and sort keys of an aggregate together, as in a select list.
const OPERANDS_MAX: usize = 1_664;

impl Binder<'_> {
    /// Binds `name(..)` where the name is an aggregate's; `shown` is it as it is written.
    pub(super) fn aggregate_call(
        &mut self,
        name: &str,
        shown: &str,
        call: &protobuf::FuncCall,
    ) -> Result<Expr> {
        self.check_aggregate_place(call.location)?;
        let (arguments, filter) = self.in_aggregate(|binder| binder.aggregate_operands(call))?;
        let types: Vec<TypeId> = arguments.iter().map(|argument| argument.ty).collect();
        let row = self.aggregate_row(name, shown, &types, call)?;
        let mut written = Vec::new();
        for argument in arguments.iter().filter(|_| !call.agg_order.is_empty()) {
            written.push(self.copy(argument)?);
        }
        let (coerced, ty) = self.fitted((row.args, row.ret), arguments, call)?;
        let (sort, keys) = self.in_aggregate(|binder| binder.aggregate_order(call, &written))?;
        if call.agg_distinct {
            for (argument, node) in coerced.iter().zip(&call.args) {
                let location = inner(Some(node)).map_or(call.location, location_of);
                self.comparable(argument.ty, "equality", location)?;
            }
        }
        self.check_level(coerced.iter().chain(&keys).chain(&filter), call.location)?;
        let (procedure, distinct) = (row.oid, call.agg_distinct);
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
        self.aggregate_reference(aggregate, call.location)
    }

    /// Refuses an aggregate where none may stand.
    pub(super) fn check_aggregate_place(&self, location: i32) -> Result<()> {
        if let Some(clause) = self.no_aggregates_in {
            let message = format!("aggregate functions are not allowed in {clause}");
            return Err(self.error(sqlstate::GROUPING_ERROR, location, message));
        }
        if self.inside_aggregate {
            let message = "aggregate function calls cannot be nested";
            return Err(self.error(sqlstate::GROUPING_ERROR, location, message));
        }
        if self.scope.relations.iter().any(|relation| self.working.contains(relation)) {
            let message =
                "aggregate functions are not allowed in a recursive query's recursive term";
            return Err(self.error(INVALID_RECURSION, location, message));
        }
        Ok(())
    }

    /// Brings arguments to the types that a signature wants; the type of the value.
    pub(super) fn fitted(
        &mut self,
        signature: (&[TypeId], TypeId),
        arguments: Vec<Expr>,
        call: &protobuf::FuncCall,
    ) -> Result<(Vec<Expr>, TypeId)> {
        let types: Vec<TypeId> = arguments.iter().map(|argument| argument.ty).collect();
        let (wanted, ty) = resolve(signature, &types)?;
        let mut coerced = Vec::with_capacity(arguments.len());
        for (argument, ty) in arguments.into_iter().zip(&wanted) {
            let argument = match *ty {
                // DISTINCT compares, which needs a type.
                TypeId::ANY if call.agg_distinct => self.settle(argument, call.location)?,
                TypeId::ANY => self.any(argument, call.location)?,
                _ => argument,
            };
            let (context, location) = (Context::Implicit, call.location);
            coerced.push(self.coerce(argument, *ty, NO_TYPMOD, context, location)?);
        }
        Ok((coerced, ty))
    }

    pub(super) fn aggregate_reference(
        &mut self,
        aggregate: Aggregate,
        location: i32,
    ) -> Result<Expr> {
        let ty = aggregate.ty;
        let at = self.aggregates.iter().position(|known| *known == aggregate);
        let at = at.unwrap_or_else(|| {
            self.aggregates.push(aggregate);
            self.aggregates.len() - 1
        });
        let at = u16::try_from(at).map_err(|_| {
            self.error(sqlstate::PROGRAM_LIMIT_EXCEEDED, location, "too many aggregates")
        })?;
        Ok(Expr { kind: ExprKind::AggregateRef(at), ty, typmod: NO_TYPMOD })
    }

    /// The aggregate of a name that takes arguments of these types.
    pub(super) fn aggregate_row(
        &self,
        name: &str,
        shown: &str,
        types: &[TypeId],
        call: &protobuf::FuncCall,
    ) -> Result<&'static phantom_agg::Aggregate> {
        let candidates: Vec<_> = builtin::aggregates(name).collect();
        let ours = candidates.iter().map(|row| row.args.to_vec()).collect();
        let signatures = foreign::beside(ours, foreign::overloads(name));
        let chosen = choose(types, &signatures);
        let Some(row) = chosen.and_then(|at| candidates.get(at)) else {
            if types.is_empty() && name == "count" {
                let message = "count(*) must be used to call a parameterless aggregate function";
                return Err(self.error(sqlstate::WRONG_OBJECT_TYPE, call.location, message));
            }
            let why = Unresolved::of(chosen, types, &signatures);
            return Err(self.no_function(name, shown, (types, why), call.location));
        };
        if !call.agg_star && types.is_empty() {
            let message =
                format!("{name}(*) must be used to call a parameterless aggregate function");
            return Err(self.error(sqlstate::WRONG_OBJECT_TYPE, call.location, message));
        }
        Ok(row)
    }

    /// Binds a part of an aggregate, in which no other may stand.
    pub(super) fn in_aggregate<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.inside_aggregate = true;
        let bound = bind(self);
        self.inside_aggregate = false;
        bound
    }

    pub(super) fn aggregate_operands(
        &mut self,
        call: &protobuf::FuncCall,
    ) -> Result<(Vec<Expr>, Option<Expr>)> {
        let mut arguments = Vec::with_capacity(call.args.len());
        for argument in &call.args {
            arguments.push(self.argument(call, argument)?);
        }
        let filter = match inner(call.agg_filter.as_deref()) {
            None => None,
            Some(node) => {
                let bound = self.expr(node)?;
                Some(self.boolean(bound, "FILTER", location_of(node))?)
            }
        };
        Ok((arguments, filter))
    }

    /// ORDER BY in an aggregate, and what it sorts by that is no argument as it is `written`. Names and
    /// numbers mean no columns of a result there.
    fn aggregate_order(
        &mut self,
        call: &protobuf::FuncCall,
        written: &[Expr],
    ) -> Result<(Vec<SortKey>, Vec<Expr>)> {
        let (mut sort, mut keys): (Vec<SortKey>, Vec<Expr>) = (Vec::new(), Vec::new());
        let mut beside = None;
        for item in &call.agg_order {
            let Some(Node::SortBy(by)) = inner(Some(item)) else {
                return Err(Error::unsupported(words::of(inner(Some(item)))));
            };
            let node = inner(by.node.as_deref()).expect("ORDER BY has an expression");
            let location = location_of(node);
            let bound = self.expr(node)?;
            let is_argument = |of: &Expr| bound.ty != TypeId::UNKNOWN && *of == bound;
            let at = if let Some(at) = written.iter().position(is_argument) {
                at
            } else {
                beside = beside.or(Some(location));
                let key = self.settle(bound, location)?;
                let known = keys.iter().position(|known| *known == key);
                if known.is_none() {
                    keys.push(key);
                }
                written.len() + known.unwrap_or(keys.len() - 1)
            };
            let of = written.get(at).or_else(|| keys.get(at - written.len()));
            self.comparable(of.map_or(TypeId::TEXT, |of| of.ty), "ordering", location)?;
            let target = u16::try_from(at).ok().filter(|_| at < OPERANDS_MAX);
            let key = order_of(by, target.ok_or_else(|| too_many_targets(OPERANDS_MAX))?);
            let key = self.at(by.location, key)?;
            if !sort.iter().any(|known| known.target == key.target) {
                sort.push(key);
            }
        }
        match beside {
            Some(location) if call.agg_distinct => Err(self.error(
                sqlstate::INVALID_COLUMN_REFERENCE,
                location,
                "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list",
            )),
            _ => Ok((sort, keys)),
        }
    }

    /// Refuses an aggregate that reads only columns of queries around this one: it would be theirs.
    pub(super) fn check_level<'e>(
        &self,
        operands: impl Iterator<Item = &'e Expr>,
        location: i32,
    ) -> Result<()> {
        let (mut reads_own, mut reads_others) = (false, false);
        for operand in operands {
            operand.any(&mut |expr| {
                if let ExprKind::Column { relation, .. } = expr.kind {
                    let is_own = self.scope.relations.contains(&relation);
                    (reads_own, reads_others) = (reads_own || is_own, reads_others || !is_own);
                }
                reads_own
            });
        }
        if reads_others && !reads_own {
            return Err(self.unsupported(location, "an aggregate of an outer query"));
        }
        Ok(())
    }
}
