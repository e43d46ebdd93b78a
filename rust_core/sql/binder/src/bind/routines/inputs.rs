//! Moves the calls that a statement makes at most once ahead of it, where they become parameters (`Staged::inputs`).
//!
//! The statement may then run by key, on its shard, or in the interpreter itself. `n * f(n - 1)` needs no executor.

use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{
    Command, Expr, ExprKind, JoinTree, PARAMETERS_MAX, Query, Rows, Target, call_position,
};
use phantom_statement::routine::staged::Input;
use phantom_types::TypeId;

use super::staged::value_part;
use crate::bind::Binder;
use crate::bind::rewrite::try_inside;

/// The inputs of a plan under construction.
pub(super) struct InputHoister<'b, 'a> {
    binder: &'b mut Binder<'a>,
    inputs: Vec<Input>,
    /// The types of the statement's parameters, and then those of the inputs.
    parameters: Vec<TypeId>,
    /// The calls with one value for the whole statement, each with its parameter.
    constants: Vec<(Expr, ExprKind)>,
}

/// The OID of the table, if the statement inserts one row that it computes without a subquery.
pub(super) fn table_of_only_row(query: &Query) -> Option<u32> {
    let Command::Insert(insert) = &query.command else { return None };
    let [row] = insert.rows.as_slice() else { return None };
    let is_plain =
        query.from.is_empty() && query.with.is_empty() && !row.iter().any(Expr::has_subquery);
    is_plain.then(|| query.relations[usize::from(query.target)].table)
}

/// Whether a query is a SELECT that computes its targets for each row that passes its WHERE, without subqueries.
fn is_plain_select(query: &Query) -> bool {
    query.command == Command::Select
        && query.grouping.is_none()
        && query.windows.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && !query.is_nested()
}

/// Collects the subqueries with calls that CASE, COALESCE or OR may skip.
fn add_branch_queries(expr: &Expr, is_in_branch: bool, found: &mut Vec<Query>) {
    if let ExprKind::Subquery(subquery) = &expr.kind
        && is_in_branch
        && subquery.nested.query.has_call()
    {
        found.push(subquery.nested.query.clone());
    }
    let has_branches =
        matches!(expr.kind, ExprKind::Case { .. } | ExprKind::Coalesce(_) | ExprKind::Or(_));
    let mut is_skippable = is_in_branch;
    expr.for_each_operand(&mut |operand| {
        add_branch_queries(operand, is_skippable, found);
        is_skippable |= has_branches;
    });
}

/// Visits the operands of an expression until one fails.
pub(super) fn try_operands(
    expr: &mut Expr,
    visit: &mut dyn FnMut(&mut Expr) -> Result<()>,
) -> Result<()> {
    let mut result = Ok(());
    expr.for_each_operand_mut(&mut |operand| {
        if result.is_ok() {
            result = visit(operand);
        }
    });
    result
}

impl<'b, 'a> InputHoister<'b, 'a> {
    pub fn new(binder: &'b mut Binder<'a>, parameters: Vec<TypeId>) -> Self {
        Self { binder, inputs: Vec::new(), parameters, constants: Vec::new() }
    }

    pub fn finish(self) -> (Vec<Input>, Vec<TypeId>) {
        (self.inputs, self.parameters)
    }

    /// Hoists all calls that compute a statement's only row. `trigger` is the call of its BEFORE INSERT triggers.
    pub fn hoist_from_only_row(&mut self, query: &mut Query, trigger: Option<u32>) -> Result<()> {
        if query.from.is_empty() && is_plain_select(query) {
            let mut guards = Vec::new();
            for mut condition in Expr::split_all(query.filter.take()) {
                self.hoist(&mut condition, &mut guards)?;
                self.store(&mut condition, &guards)?;
                guards.push(condition);
            }
            query
                .targets
                .iter_mut()
                .try_for_each(|target| self.hoist(&mut target.expr, &mut guards))?;
            query.filter = Expr::all(guards);
        }

        if table_of_only_row(query).is_some()
            && let Command::Insert(insert) = &mut query.command
        {
            let row = &mut insert.rows[0];
            row.iter_mut().try_for_each(|value| self.hoist(value, &mut Vec::new()))?;
            if let Some(number) = trigger {
                let input = self.input(call_position(number), row.clone(), &[])?;
                self.inputs.push(input);
                row.iter_mut().try_for_each(|value| self.make_parameter(value))?;
            }
            let policies = query.checks.iter_mut().filter(|check| check.event().is_some());
            policies
                .map(|check| &mut check.condition)
                .try_for_each(|expr| self.hoist_stable(expr))?;
        }
        Ok(())
    }

    /// Hoists the calls in LIMIT, OFFSET and window frames, and stable calls on constants in conditions, as
    /// in `tenant = my_tenant()`. The stable calls stay if the statement changes settings, which they may
    /// read.
    pub fn hoist_constants(&mut self, query: &mut Query, changes_settings: bool) -> Result<()> {
        self.hoist_in(query, changes_settings, true)
    }

    /// Like `hoist_constants`, for a query that a branch may skip unless `is_reached`.
    fn hoist_in(
        &mut self,
        query: &mut Query,
        changes_settings: bool,
        is_reached: bool,
    ) -> Result<()> {
        let ends = query
            .windows
            .iter_mut()
            .flat_map(|window| [&mut window.frame.start, &mut window.frame.end]);
        let counts = ends
            .filter_map(|end| end.offset_mut())
            .chain(&mut query.offset)
            .chain(&mut query.limit);
        for count in counts.filter(|expr| expr.has_call()) {
            if count.reads_columns() {
                return Err(Error::unsupported(
                    "a routine with an outer query's column in LIMIT, OFFSET or a window frame",
                ));
            }
            self.hoist_counts(count)?;
        }

        if !changes_settings && !query.from.is_empty() {
            let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
            while let Some(tree) = pending.pop() {
                if let JoinTree::Join { left, right, on, .. } = tree {
                    on.iter_mut().try_for_each(|on| self.hoist_stable(on))?;
                    pending.extend([left.as_mut(), right]);
                }
            }
            // PostgreSQL's planner evaluates the calls that a column is compared with, even in a branch, but no others.
            let conditions = match &mut query.filter {
                Some(Expr { kind: ExprKind::And(of), .. }) => of.as_mut_slice(),
                filter => filter.as_mut_slice(),
            };
            for condition in
                conditions.iter_mut().filter(|condition| is_reached || condition.reads_columns())
            {
                self.hoist_stable(condition)?;
            }
        }

        let mut in_branches = Vec::new();
        query.for_each_expr(&mut |expr| add_branch_queries(expr, false, &mut in_branches));
        try_inside(query, &mut |inside| {
            let is_skippable = in_branches.contains(inside);
            self.hoist_in(inside, changes_settings, is_reached && !is_skippable)
        })
    }

    /// The call whose rows are all that the statement returns, as in CALL and `SELECT * FROM f()`.
    pub fn only_call(&mut self, query: &mut Query, is_procedure: bool) -> Result<Option<Input>> {
        let is_plain = is_plain_select(query)
            && query.filter.is_none()
            && query.sort.is_empty()
            && !query.distinct;
        let [JoinTree::Derived(derived)] = query.from.as_mut_slice() else { return Ok(None) };
        let Rows::Calls { of, counted: false } = &mut derived.rows else { return Ok(None) };
        let [call] = of.as_mut_slice() else { return Ok(None) };
        let columns = (1..)
            .take(call.types.len())
            .map(|attnum| ExprKind::Column { relation: derived.relation, attnum });
        let returns_all =
            is_plain && columns.eq(query.targets.iter().map(|target| target.expr.kind.clone()));
        let Some(callable) = call_position(call.procedure).filter(|_| is_procedure || returns_all)
        else {
            return Ok(None);
        };
        call.arguments.iter_mut().try_for_each(|argument| self.hoist(argument, &mut Vec::new()))?;
        self.input(Some(callable), call.arguments.clone(), &[]).map(Some)
    }

    /// Hoists the calls of an expression without columns, which is evaluated if all `guards` are true.
    fn hoist(&mut self, expr: &mut Expr, guards: &mut Vec<Expr>) -> Result<()> {
        if let Some(last_call) = expr.operands().iter().rposition(|expr| expr.has_call()) {
            let branching = expr.branching();
            let outer_guards = guards.len();
            let mut position = 0;
            try_operands(expr, &mut |operand| {
                self.hoist(operand, guards)?;
                if position < last_call && branching.is_condition(position) {
                    self.store(operand, guards)?;
                }
                branching.advance(guards, position, operand);
                position += 1;
                Ok(())
            })?;
            guards.truncate(outer_guards);
        }

        if let ExprKind::Call(number, arguments) = &mut expr.kind
            && let Some(callable) = call_position(*number)
        {
            let input = self.input(Some(callable), std::mem::take(arguments), guards)?;
            self.inputs.push(input);
            self.make_parameter(expr)?;
        }
        Ok(())
    }

    /// Makes a condition an input, so that the guards and the statement read one value.
    fn store(&mut self, condition: &mut Expr, guards: &[Expr]) -> Result<()> {
        if matches!(condition.kind, ExprKind::Param(_) | ExprKind::Const(_)) {
            return Ok(());
        }
        let input = self.input(None, vec![condition.clone()], guards)?;
        self.inputs.push(input);
        self.make_parameter(condition)
    }

    fn hoist_stable(&mut self, expr: &mut Expr) -> Result<()> {
        match &mut expr.kind {
            ExprKind::Case { whens, .. } => {
                whens.iter_mut().take(1).try_for_each(|(first, _)| self.hoist_stable(first))
            }
            ExprKind::Coalesce(of) | ExprKind::Or(of) => {
                of.iter_mut().take(1).try_for_each(|first| self.hoist_stable(first))?;
                self.reuse_constants(expr);
                Ok(())
            }
            _ => {
                let is_call = matches!(expr.kind, ExprKind::Call(number, _) if call_position(number).is_some());
                if is_call && !expr.is_volatile() && !expr.reads_columns() && !expr.has_subquery() {
                    return self.hoist_shared(expr);
                }
                try_operands(expr, &mut |operand| self.hoist_stable(operand))
            }
        }
    }

    /// Replaces the stable calls that have been hoisted already.
    fn reuse_constants(&self, expr: &mut Expr) {
        match self.constants.iter().find(|(call, _)| call == expr && !call.is_volatile()) {
            Some((_, parameter)) => expr.kind = parameter.clone(),
            None => expr.for_each_operand_mut(&mut |operand| self.reuse_constants(operand)),
        }
    }

    fn hoist_counts(&mut self, count: &mut Expr) -> Result<()> {
        // `postpone_volatile` copies LIMIT and OFFSET, and their copies must agree.
        if count.has_volatile_call()
            && !matches!(count.kind, ExprKind::Call(number, _) if call_position(number).is_some())
        {
            return try_operands(count, &mut |operand| self.hoist_counts(operand));
        }
        self.hoist_shared(count)
    }

    /// Hoists an expression, unless an equal one has been hoisted.
    fn hoist_shared(&mut self, expr: &mut Expr) -> Result<()> {
        if let Some((_, parameter)) = self.constants.iter().find(|(call, _)| call == expr) {
            expr.kind = parameter.clone();
            return Ok(());
        }
        let call = expr.clone();
        self.hoist(expr, &mut Vec::new())?;
        self.constants.push((call, expr.kind.clone()));
        Ok(())
    }

    fn input(
        &mut self,
        callable: Option<usize>,
        arguments: Vec<Expr>,
        guards: &[Expr],
    ) -> Result<Input> {
        if arguments.is_empty() && guards.is_empty() {
            return Ok(Input { arguments: None, callable });
        }
        let targets = arguments.into_iter().map(Target::of).collect();
        let query =
            Query { filter: Expr::all(guards.to_vec()), ..Query::select(Vec::new(), targets) };
        Ok(Input { arguments: Some(value_part(self.binder, query, &self.parameters)?), callable })
    }

    /// Replaces an expression with the next parameter.
    fn make_parameter(&mut self, expr: &mut Expr) -> Result<()> {
        if self.parameters.len() >= PARAMETERS_MAX {
            return Err(Error::new(
                sqlstate::PROGRAM_LIMIT_EXCEEDED,
                "the statement has too many calls of routines",
            ));
        }
        expr.kind = ExprKind::Param(self.parameters.len() as u16);
        self.parameters.push(expr.ty);
        Ok(())
    }
}
