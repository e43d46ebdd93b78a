//! Turns the session's calls in expressions into subqueries (`SubqueryKind::Call`). Plans then place them wherever
//! they would place a correlated subquery.

use phantom_base::{Error, Map, Result, sqlstate};
use phantom_ir::bound::{
    Branching, EVALUATE_ONCE, Expr, ExprKind, Nested, Outer, Query, Subquery, SubqueryKind, Target,
    call_position,
};

/// A statement with its calls lowered; `None` if it does not pause.
///
/// # Errors
/// `54001` if one query has more calls than subqueries have numbers.
pub(crate) fn lowered(statement: &Query) -> Result<Option<Query>> {
    let Some(calls) = &statement.calls else { return Ok(None) };
    let mut lowering = Lowering {
        names: &calls.names,
        has_effects_in_with: statement.has_effects_in_with(),
        last_number: 0,
        is_exhausted: false,
    };
    let mut query = statement.clone();
    lowering.query(&mut query);
    if lowering.is_exhausted {
        return Err(Error::new(
            sqlstate::STATEMENT_TOO_COMPLEX,
            "the statement has too many calls of routines",
        ));
    }
    Ok(Some(query))
}

struct Lowering<'a> {
    names: &'a [String],
    /// See `Query::has_effects_in_with`.
    has_effects_in_with: bool,
    /// The highest number of a subquery in the current query.
    last_number: u16,
    is_exhausted: bool,
}

impl Lowering<'_> {
    fn query(&mut self, query: &mut Query) {
        query.for_each_query_mut(&mut |inside| self.query(inside));

        self.last_number = 0;
        query.for_each_expr(&mut |expr| {
            expr.any(&mut |node| {
                if let ExprKind::Subquery(subquery) = &node.kind {
                    self.last_number = self.last_number.max(subquery.number);
                }
                false
            });
        });

        for aggregate in query.grouping.iter_mut().flat_map(|grouping| &mut grouping.aggregates) {
            let operands = aggregate.arguments.iter_mut().chain(&mut aggregate.keys);
            self.guard_by_filter(operands, aggregate.filter.as_mut());
        }
        for call in query.windows.iter_mut().flat_map(|window| &mut window.calls) {
            self.guard_by_filter(call.arguments.iter_mut(), call.filter.as_mut());
        }
        query.for_each_expr_mut(&mut |expr| self.expr(expr, false, &mut Map::new()));
    }

    /// Keeps the calls in an aggregate's operands from running for the rows that its FILTER rejects.
    fn guard_by_filter<'e>(
        &mut self,
        operands: impl Iterator<Item = &'e mut Expr>,
        filter: Option<&mut Expr>,
    ) {
        let Some(filter) = filter else { return };
        for operand in operands.filter(|operand| operand.has_call()) {
            self.evaluate_once(filter);
            *operand = operand.clone().only_if(filter.clone());
        }
    }

    /// Lowers an expression. A guarded subquery has values for only some rows, so it gets a number of its
    /// own. `reached` maps the old numbers to the new ones for the subqueries that were certainly evaluated
    /// before, such as the subject of a CASE.
    fn expr(&mut self, expr: &mut Expr, is_guarded: bool, reached: &mut Map<u16, u16>) {
        let branching = expr.branching();
        let may_call =
            |operand: &&Expr| operand.has_call() || self.has_effects_in_with && operand.reads_cte();
        let last_call = expr.operands().iter().rposition(may_call);
        let before = reached.clone();
        let mut position = 0;
        expr.for_each_operand_mut(&mut |operand| {
            if position == 0 || branching == Branching::None {
                self.expr(operand, is_guarded, reached);
            } else {
                // A planner may reorder the operands of AND.
                let evaluated =
                    if matches!(branching, Branching::Case(_)) { &*reached } else { &before };
                self.expr(operand, true, &mut evaluated.clone());
            }
            if branching.is_condition(position) && Some(position) < last_call {
                self.evaluate_once(operand);
            }
            position += 1;
        });

        match &mut expr.kind {
            ExprKind::Call(number, arguments) if call_position(*number).is_some() => {
                expr.kind = self.call(*number, std::mem::take(arguments));
            }
            ExprKind::Subquery(subquery) if subquery.nested.query.has_call() => {
                let original_number = subquery.number;
                subquery.number = *reached.entry(original_number).or_insert_with(|| {
                    if is_guarded { self.next_number() } else { original_number }
                });
            }
            _ => {}
        }
    }

    fn evaluate_once(&mut self, condition: &mut Expr) {
        if condition.is_policy() {
            // The mark must stay outermost, where it keeps the policy ahead of other conditions.
            condition.for_each_operand_mut(&mut |operand| self.evaluate_once(operand));
        } else if condition.is_volatile() && !matches!(condition.kind, ExprKind::Subquery(_)) {
            condition.kind = self.call(EVALUATE_ONCE, vec![condition.clone()]);
        }
    }

    fn call(&mut self, number: u32, arguments: Vec<Expr>) -> ExprKind {
        let name =
            call_position(number).and_then(|at| self.names.get(at)).cloned().unwrap_or_default();
        let query =
            Query::select(Vec::new(), vec![Target { name, ..Target::of(Expr::truth(true)) }]);
        let outer =
            arguments.into_iter().map(|value| Outer { relation: 0, attnum: 0, value }).collect();
        let kind = SubqueryKind::Call(number);
        ExprKind::Subquery(Box::new(Subquery {
            number: self.next_number(),
            kind,
            nested: Nested { query, outer },
        }))
    }

    fn next_number(&mut self) -> u16 {
        self.last_number = self.last_number.saturating_add(1);
        self.is_exhausted |= self.last_number == u16::MAX;
        self.last_number
    }
}
