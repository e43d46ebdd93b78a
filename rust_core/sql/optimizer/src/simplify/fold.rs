//! Constant folding, as in PostgreSQL's `eval_const_expressions`.
//!
//! Immutable calls and casts on constants become constants, and dead branches are removed.
//!
//! - Folding runs after the whole statement is bound, because binding compares expressions as
//!   written.
//! - A failing call fails the statement even if no row would reach it: `CASE` protects only
//!   branches that constants rule out. As in PostgreSQL, the error comes at Bind, not at Describe.
//! - Casts of text to dates and times depend on the session and the clock, so they run at each
//!   execution. So do calls that exceed the meter or return large values: plans are cached, and
//!   work on the parse pool cannot be cancelled.
//! - Parameters are never folded. PostgreSQL folds them in a statement's first five plans only, so
//!   its errors may come and go.

use phantom_base::Result;
use phantom_functions::catalog;
use phantom_ir::bound::{Command, Expr, ExprKind, JoinTree, Nested, Pure, PureOp, Query, Rows};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::signature::Volatility;
use phantom_types::{Category, Datum, EvalContext, TypeId};

/// Folds all expressions of a query. The query stays valid if folding fails.
///
/// # Errors
/// The error of the first call on constants that fails.
pub fn fold_query(query: &mut Query, eval: &EvalContext) -> Result<()> {
    Folder { eval }.query(query)
}

/// Folds an expression by itself.
///
/// # Errors
/// As `fold_query`.
pub fn fold(expr: &mut Expr, eval: &EvalContext) -> Result<()> {
    Folder { eval }.fold(expr)
}

struct Folder<'a> {
    eval: &'a EvalContext,
}

impl Folder<'_> {
    fn query(&self, query: &mut Query) -> Result<()> {
        for cte in &mut query.with {
            self.query(&mut cte.query)?;
            cte.recursion.iter_mut().try_for_each(|of| self.query(&mut of.query))?;
        }
        if let Command::Update { assignments } = &mut query.command {
            assignments.iter_mut().try_for_each(|(_, value)| self.fold(value))?;
        }
        if let Some(grouping) = &mut query.grouping {
            self.fold_all(&mut grouping.keys)?;
            for aggregate in &mut grouping.aggregates {
                self.fold_all(&mut aggregate.arguments)?;
                self.fold_all(&mut aggregate.keys)?;
                aggregate.filter.iter_mut().try_for_each(|filter| self.fold(filter))?;
            }
        }
        for window in &mut query.windows {
            self.fold_all(&mut window.partition)?;
            self.fold_all(&mut window.order)?;
            for end in [&mut window.frame.start, &mut window.frame.end] {
                end.offset_mut().into_iter().try_for_each(|offset| self.fold(offset))?;
            }
            for call in &mut window.calls {
                self.fold_all(&mut call.arguments)?;
                call.filter.iter_mut().try_for_each(|filter| self.fold(filter))?;
            }
        }
        query.targets.iter_mut().try_for_each(|target| self.fold(&mut target.expr))?;
        query.from.iter_mut().try_for_each(|tree| self.join(tree))?;
        self.condition(&mut query.filter)?;
        if let Some(Expr { kind: ExprKind::And(of), .. }) = &mut query.filter {
            // A point lookup evaluates the conditions in this order. A scan orders its own.
            of.sort_by_cached_key(Expr::rank);
        }
        if let Some(grouping) = &mut query.grouping {
            self.condition(&mut grouping.having)?;
        }
        query.offset.iter_mut().chain(&mut query.limit).try_for_each(|count| self.fold(count))?;
        if let Command::Insert(insert) = &mut query.command {
            insert.rows.iter_mut().try_for_each(|row| self.fold_all(row))?;
            if let Some(update) = &mut insert.update {
                update.assignments.iter_mut().try_for_each(|(_, value)| self.fold(value))?;
                self.condition(&mut update.filter)?;
            }
        }
        query.checks.iter_mut().try_for_each(|check| self.fold(&mut check.condition))
    }

    fn fold_all(&self, exprs: &mut [Expr]) -> Result<()> {
        exprs.iter_mut().try_for_each(|expr| self.fold(expr))
    }

    fn join(&self, tree: &mut JoinTree) -> Result<()> {
        match tree {
            JoinTree::Relation(_) => Ok(()),
            JoinTree::Derived(derived) => match &mut derived.rows {
                Rows::Query(nested) => self.nested(nested),
                Rows::Values(rows) => rows.iter_mut().try_for_each(|row| self.fold_all(row)),
                Rows::Set { of, .. } => of.iter_mut().try_for_each(|query| self.query(query)),
                Rows::Cte(_) | Rows::Gathered(_) => Ok(()),
                Rows::Calls { of, .. } => {
                    of.iter_mut().try_for_each(|call| self.fold_all(&mut call.arguments))
                }
            },
            JoinTree::Join { left, right, on, .. } => {
                self.join(left)?;
                self.join(right)?;
                self.condition(on)
            }
        }
    }

    fn nested(&self, nested: &mut Nested) -> Result<()> {
        nested.outer.iter_mut().try_for_each(|outer| self.fold(&mut outer.value))?;
        self.query(&mut nested.query)
    }

    /// Folds a filter condition, and removes it if it is always true.
    fn condition(&self, condition: &mut Option<Expr>) -> Result<()> {
        let Some(expr) = condition else { return Ok(()) };
        // A policy stays even beside FALSE, because other conditions may later move to its scan.
        let first = if let ExprKind::And(of) = &expr.kind { of.first() } else { None };
        let policy = first.filter(|expr| expr.is_policy()).cloned();
        self.fold(expr)?;
        without_unknown(expr);
        if let Some(mut policy) = policy.filter(|_| is_constant(expr)) {
            self.fold(&mut policy)?;
            expr.kind = ExprKind::And(vec![policy, Expr::truth(false)]);
        }
        if is_true(expr) {
            *condition = None;
        }
        Ok(())
    }

    fn fold(&self, expr: &mut Expr) -> Result<()> {
        match &mut expr.kind {
            ExprKind::Const(_)
            | ExprKind::Param(_)
            | ExprKind::Column { .. }
            | ExprKind::GroupKey(_)
            | ExprKind::AggregateRef(_)
            // Chains are split into steps only after their constants are folded.
            | ExprKind::Steps(_)
            | ExprKind::Previous => Ok(()),
            ExprKind::Subquery(subquery) => self.nested(&mut subquery.nested),
            ExprKind::Call(oid, arguments) => {
                self.fold_all(arguments)?;
                let Some(procedure) = catalog::procedure(*oid) else { return Ok(()) };
                if procedure.strict && arguments.iter().any(is_null) {
                    become_value(expr, Datum::Null);
                    return Ok(());
                }
                let is_immutable = procedure.volatility == Volatility::Immutable;
                if is_immutable && arguments.iter().all(is_constant) {
                    return self.evaluate(expr);
                }
                Ok(())
            }
            ExprKind::Pure(..) => self.pure(expr),
            ExprKind::CastByText(_) => self.cast(expr),
ExprKind::Relabel(_) => self.relabel(expr),
ExprKind::Collate(_, of)| ExprKind::Not(of)
            | ExprKind::Is(_, of) => {
                self.fold(of)?;
                if is_constant(of) { self.evaluate(expr) } else { Ok(()) }
            }
            ExprKind::And(_) => self.connective(expr, false),
            ExprKind::Or(_) => self.connective(expr, true),
            ExprKind::Distinct(_, left, right) => {
                self.fold(left)?;
                self.fold(right)?;
                if is_constant(left) && is_constant(right) { self.evaluate(expr) } else { Ok(()) }
            }
            ExprKind::NullIf(_, left, right) => {
                self.fold(left)?;
                self.fold(right)?;
                if is_null(left) || is_null(right) {
                    become_operand(expr);
                } else if is_constant(left) && is_constant(right) {
                    return self.evaluate(expr);
                }
                Ok(())
            }
            ExprKind::Case { .. } => self.case(expr),
            ExprKind::Coalesce(_) => self.coalesce(expr),
            ExprKind::Extreme { of, .. } => {
                self.fold_all(of)?;
                if of.iter().all(is_constant) { self.evaluate(expr) } else { Ok(()) }
            }
            // The operator's volatility decides whether this can be folded.
            ExprKind::AnyOf { procedure, needle, array, .. } => {
                self.fold(needle)?;
                self.fold(array)?;
                let is_immutable = catalog::procedure(*procedure)
                    .is_some_and(|procedure| procedure.volatility == Volatility::Immutable);
                let all = is_constant(needle) && is_constant(array);
                if is_immutable && all { self.evaluate(expr) } else { Ok(()) }
            }
            ExprKind::In { needle, list, .. } => {
                self.fold(needle)?;
                self.fold_all(list)?;
                let all = is_constant(needle) && list.iter().all(is_constant);
                if all { self.evaluate(expr) } else { Ok(()) }
            }
        }
    }

    /// Replaces the call of a routine that is one expression with that expression.
    fn pure(&self, expr: &mut Expr) -> Result<()> {
        let ExprKind::Pure(pure, arguments) = &mut expr.kind else { return Ok(()) };
        self.fold_all(arguments)?;
        let Some(value) = unwrapped(pure, arguments) else {
            return Ok(());
        };
        // A body that fails on its constants stays a call, which fails only if a row reaches that part.
        let mut value = Expr { kind: value.kind, ty: expr.ty, typmod: expr.typmod };
        if self.fold(&mut value).is_ok() {
            *expr = value;
        }
        Ok(())
    }

    fn relabel(&self, expr: &mut Expr) -> Result<()> {
        let ExprKind::Relabel(of) = &mut expr.kind else { return Ok(()) };
        if matches!(of.kind, ExprKind::Column { .. })
            && (of.ty, of.typmod) == (expr.ty, expr.typmod)
        {
            // The label has only removed a domain, and would keep an index's expression from matching.
            expr.kind = of.kind.clone();
            return Ok(());
        }
        self.fold(of)?;
        if is_constant(of) { self.evaluate(expr) } else { Ok(()) }
    }

    fn cast(&self, expr: &mut Expr) -> Result<()> {
        let ExprKind::CastByText(of) = &mut expr.kind else { return Ok(()) };
        self.fold(of)?;
        let is_of_time =
            |ty: &TypeId| matches!(ty.category(), Category::DateTime | Category::TimeSpan);
        let of_time = [of.ty, expr.ty].iter().any(is_of_time);
        if is_null(of) {
            become_value(expr, Datum::Null);
        } else if is_constant(of) && !of_time {
            return self.evaluate(expr);
        }
        Ok(())
    }

    /// Evaluates an expression whose inputs are all constant, unless that exceeds the meter.
    fn evaluate(&self, expr: &mut Expr) -> Result<()> {
        let meter = &self.eval.meter;
        let held_bytes = meter.held();
        let scope = Scope::new(&[], self.eval);
        let value = scope.value(expr, &NoColumns).and_then(|value| {
            meter.settle(held_bytes);
            meter.grow(value.heap_bytes())?;
            Ok(value)
        });
        meter.settle(held_bytes);
        match value {
            Ok(value) => become_value(expr, value),
            Err(_) if meter.ran_out() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Folds AND (`deciding_value` false) or OR (`deciding_value` true). Operands after a deciding constant are
    /// not folded.
    fn connective(&self, expr: &mut Expr, deciding_value: bool) -> Result<()> {
        let (ExprKind::And(of) | ExprKind::Or(of)) = &mut expr.kind else {
            unreachable!("the caller matched the variant");
        };

        // Flatten nested uses of the same operator, and drop constants that do not decide.
        let mut pending: Vec<Expr> = std::mem::take(of);
        pending.reverse();
        let mut has_null = false;
        while let Some(mut operand) = pending.pop() {
            let folded = match nested(&mut operand, deciding_value) {
                Some(inner) => {
                    pending.extend(inner.into_iter().rev());
                    continue;
                }
                None => self.fold(&mut operand),
            };
            if let Err(error) = folded {
                of.push(operand);
                return Err(error);
            }
            match &operand.kind {
                ExprKind::Const(Datum::Null) => has_null = true,
                ExprKind::Const(value) if value.as_bool() == Some(deciding_value) => {
                    become_value(expr, Datum::Bool(deciding_value));
                    return Ok(());
                }
                ExprKind::Const(_) => {}
                _ => match nested(&mut operand, deciding_value) {
                    Some(inner) => pending.extend(inner.into_iter().rev()),
                    None => of.push(operand),
                },
            }
        }

        // One NULL must stay: it is the result if no other operand decides.
        if has_null {
            of.push(Expr::null(TypeId::BOOL));
        }
        match of.len() {
            0 => become_value(expr, Datum::Bool(!deciding_value)),
            1 => become_operand(expr),
            _ => {}
        }
        Ok(())
    }

    /// Folds CASE: drops WHENs that are never true, and everything after one that always is.
    fn case(&self, expr: &mut Expr) -> Result<()> {
        let ExprKind::Case { whens, otherwise } = &mut expr.kind else {
            unreachable!("the caller matched the variant");
        };

        let mut at = 0;
        while let Some((condition, value)) = whens.get_mut(at) {
            self.fold(condition)?;
            if is_constant(condition) && !is_true(condition) {
                whens.remove(at);
                continue;
            }
            self.fold(value)?;

            // The value of a WHEN that always holds becomes the ELSE.
            if is_true(condition) {
                *otherwise = Some(Box::new(value.clone()));
                whens.truncate(at);
                if whens.is_empty() {
                    become_operand(expr);
                }
                return Ok(());
            }
            at += 1;
        }

        if let Some(otherwise) = otherwise {
            self.fold(otherwise)?;
        }
        if whens.is_empty() {
            become_operand(expr);
        }
        Ok(())
    }

    /// Folds COALESCE: drops NULLs, and everything after a constant.
    fn coalesce(&self, expr: &mut Expr) -> Result<()> {
        let ExprKind::Coalesce(of) = &mut expr.kind else {
            unreachable!("the caller matched the variant");
        };
        let mut at = 0;
        while let Some(candidate) = of.get_mut(at) {
            self.fold(candidate)?;
            if is_null(candidate) {
                of.remove(at);
                continue;
            }
            at += 1;
            if is_constant(candidate) {
                of.truncate(at);
            }
        }
        match of.as_slice() {
            [] => become_value(expr, Datum::Null),
            [only] if is_constant(only) => become_operand(expr),
            _ => {}
        }
        Ok(())
    }
}

/// Treats NULL as false in a filter condition, which may then decide an AND or OR.
fn without_unknown(expr: &mut Expr) {
    let (ExprKind::And(of) | ExprKind::Or(of)) = &mut expr.kind else {
        return;
    };
    of.iter_mut().for_each(without_unknown);
    let is_never = |expr: &Expr| is_constant(expr) && !is_true(expr);
    if let ExprKind::And(of) = &expr.kind {
        if of.iter().any(is_never) {
            become_value(expr, Datum::Bool(false));
        }
    } else if let ExprKind::Or(of) = &mut expr.kind {
        of.retain(|operand| !is_never(operand));
        match of.len() {
            0 => become_value(expr, Datum::Bool(false)),
            1 => become_operand(expr),
            _ => {}
        }
    }
}

fn is_constant(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Const(_))
}

fn is_null(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Const(Datum::Null))
}

fn is_true(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Const(Datum::Bool(true)))
}

fn become_value(expr: &mut Expr, value: Datum) {
    expr.kind = ExprKind::Const(value);
}

/// Replaces an expression with its only or first operand.
fn become_operand(expr: &mut Expr) {
    let kind = std::mem::replace(&mut expr.kind, ExprKind::Const(Datum::Null));
    let operand = match kind {
        ExprKind::And(of) | ExprKind::Or(of) | ExprKind::Coalesce(of) => of.into_iter().next(),
        ExprKind::NullIf(_, left, _) => Some(*left),
        ExprKind::Case { otherwise, .. } => otherwise.map(|otherwise| *otherwise),
        other => unreachable!("{other:?} cannot fold to an operand"),
    };
    // A CASE without ELSE becomes NULL.
    if let Some(operand) = operand {
        expr.kind = operand.kind;
    }
}

/// The operands of an AND in an AND, or of an OR in an OR.
fn nested(operand: &mut Expr, deciding_value: bool) -> Option<Vec<Expr>> {
    match &mut operand.kind {
        ExprKind::And(of) if !deciding_value => Some(std::mem::take(of)),
        ExprKind::Or(of) if deciding_value => Some(std::mem::take(of)),
        _ => None,
    }
}

/// The value of a call as an ordinary expression, if the body is one and its arguments can be repeated.
fn unwrapped(pure: &Pure, arguments: &[Expr]) -> Option<Expr> {
    const NODES_MAX: usize = 1_000;
    let [PureOp::Return(value)] = pure.code.as_slice() else { return None };
    let size = value.size() * arguments.iter().map(Expr::size).max().unwrap_or(1);
    if pure.is_strict
        || pure.ignores_session
        || size > NODES_MAX
        || !arguments.iter().all(is_repeatable)
    {
        return None;
    }
    let mut value = value.clone();
    substitute(&mut value, &|slot, _| arguments[usize::from(slot)].clone());
    Some(value)
}

/// Replaces each parameter with a value.
pub fn substitute(expr: &mut Expr, value: &dyn Fn(u16, TypeId) -> Expr) {
    match expr.kind {
        ExprKind::Param(slot) => *expr = value(slot, expr.ty),
        _ => expr.for_each_operand_mut(&mut |operand| substitute(operand, value)),
    }
}

/// Whether an expression can be evaluated any number of times, or not at all.
pub fn is_repeatable(expr: &Expr) -> bool {
    !expr.may_be_volatile() && !expr.has_subquery()
}
