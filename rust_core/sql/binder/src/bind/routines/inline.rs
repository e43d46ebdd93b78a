//! Turns simple routines into expressions, so that they run wherever the query does.
//!
//! - A body in SQL that is one SELECT becomes its expression, or a scalar subquery.
//! - A body in PL/pgSQL that only assigns, branches and returns is run symbolically. Each branch becomes a CASE.
//!
//! A value that is volatile must be computed once, so a body that reads one is not inlined. Nor is a body that
//! fails to bind or to fold: the session then runs it, and reports the error only if it is reached.

use pg_query::protobuf::a_const::Val;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SubLinkType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{Declared, Routine};
use phantom_ir::bound::{Branching, DERIVED, Expr, ExprKind};
use phantom_memory::Meter;
use phantom_optimizer::simplify::fold::{self, is_repeatable};
use phantom_statement::internal_requests::is_internal_request;
use phantom_statement::is_session_call;
use phantom_statement::routine::program::{Op, Query, Sql, Target};
use phantom_statement::routine::{Callee, LoadedRoutine, Shape};
use phantom_statement::schema::StepKind;
use phantom_types::postgres::CastContext;
use phantom_types::signature::Volatility;
use phantom_types::{EvalContext, NO_TYPMOD, TypeId};

use super::CURRENT_SETTING;
use super::domains::may_choose_overload;
use super::nested::only_value;
use super::rows::RowValue;
use super::variables::{VariableValue, Variables, is_true};
use crate::bind::expr::is_null_test;
use crate::bind::query::rows::rewrite;
use crate::bind::scope::NamedValue;
use crate::bind::stored::constants::TextOrigin;
use crate::bind::{Binder, DeclaredType, NO_LOCATION, TypedExpr, node_of, wrap_node};

/// The limits on one body: its length in bytes, the instructions on all its paths, and the nodes of an expression.
const SOURCE_BYTES_MAX: usize = 4 << 10;
const INSTRUCTIONS_MAX: usize = 128;
const NODES_MAX: usize = 1_000;

/// The casts from `smallint` to `integer` and `bigint`, and from `integer` to `bigint`.
const WIDENING_CASTS: [u32; 3] = [313, 754, 481];

/// The error that ends an attempt to inline. No client sees it.
pub(super) fn too_complex() -> Error {
    Error::unsupported("inlining this routine")
}

/// The only target of a SELECT without other clauses.
pub(crate) fn expression_of(select: &str) -> Result<Node> {
    match phantom_parser::parse(select)?.as_slice() {
        [phantom_parser::Statement { node: Node::SelectStmt(select), .. }] => {
            only_value(select).cloned().ok_or_else(too_complex)
        }
        _ => Err(too_complex()),
    }
}

/// Whether an expression has a call that the session answers once before a statement, and whose answer may differ
/// from row to row or inside a trigger.
pub(super) fn needs_session(expr: &Expr) -> bool {
    expr.any(&mut |node| {
        let is_setting =
            matches!(&node.kind, ExprKind::Call(oid, _) if CURRENT_SETTING.contains(oid));
        is_internal_request(node) || is_session_call(node) && (!is_setting || node.reads_columns())
    })
}

impl Binder<'_> {
    /// The value of a call as an expression, if the callee is simple enough. With `has_its_path`, the
    /// binder has applied its SET clauses.
    pub(super) fn inlined(
        &mut self,
        callee: &Arc<Callee>,
        arguments: &[TypedExpr],
        has_its_path: bool,
    ) -> Option<Expr> {
        let routine = Arc::clone(
            callee.routine().filter(|routine| has_its_path || routine.settings.is_empty())?,
        );
        let is_scalar = |shape: &Shape| matches!(shape, Shape::Scalar(..));
        let is_small = |value: &TypedExpr| is_repeatable(value) && value.size() <= NODES_MAX;
        let ty = callee.columns.first()?.ty;
        if !callee.parameters.iter().all(is_scalar)
            || !arguments.iter().all(is_small)
            || ty == TypeId::VOID
            // The body would see the domains of the variables that a pure routine passes to it.
            || self.routines.applies_domains && arguments.iter().any(|argument| argument.declared != DeclaredType::Base)
        {
            return None;
        }
        let is_aggregated = arguments
            .iter()
            .any(|value| value.any(&mut |node| matches!(node.kind, ExprKind::AggregateRef(_))));
        // A body's reads must not share the exemptions of a step.
        let is_restricted = self.context.step_kind().is_some_and(StepKind::covers_all_rows)
            || self.level.is_table_expression()
            || self.level.is_default()
            || matches!(self.level.no_aggregates_in, Some("LIMIT" | "OFFSET" | "CALL arguments"));
        let may_read =
            routine.volatility != Volatility::Volatile && !is_aggregated && !is_restricted;

        // The body is a query level with aggregates of its own, so the caller's aggregates become columns.
        let stand_in = DERIVED + self.range_table.next_derived;
        self.range_table.next_derived += u16::from(is_aggregated);
        let as_column = |kind: &ExprKind| match *kind {
            ExprKind::AggregateRef(at) => {
                Some(ExprKind::Column { relation: stand_in, attnum: at + 1 })
            }
            _ => None,
        };
        let mut value = self.try_inlining(callee, |binder, loaded| {
            let mut given = arguments.to_vec();
            for argument in &mut given {
                rewrite(&mut argument.expr, &as_column);
            }
            let body = SymbolicBody::called_with(loaded, given.iter().cloned());
            let value = if loaded.is_sql {
                binder.sql_body(&body, ty)?
            } else {
                body.run(binder, 0)?.remove(0)
            };
            // Only a body in SQL may skip an argument's error, as when PostgreSQL inlines it.
            let keeps_errors = loaded.is_sql
                || given
                    .iter()
                    .all(|argument| !may_fail(argument) || always_evaluates(&value, argument));
            // Likewise, PostgreSQL folds the constants of a body only if it inlines that.
            let is_folded_there = loaded.is_sql && !routine.is_strict && !value.has_subquery();
            let is_allowed = keeps_errors
                && (is_folded_there || folds_without_error(binder, &value))
                && !value.has_call()
                && !needs_session(&value)
                && (may_read || !value.has_subquery());
            is_allowed.then_some(value).ok_or_else(too_complex)
        })?;
        if is_aggregated {
            rewrite(&mut value, &|kind| match *kind {
                ExprKind::Column { relation, attnum } if relation == stand_in => {
                    Some(ExprKind::AggregateRef(attnum - 1))
                }
                _ => None,
            });
        }
        Some(strict(&routine, arguments, value))
    }

    /// Loads a callee and runs `inline` on it, if the limits allow that. A failure leaves no trace.
    pub(super) fn try_inlining<T>(
        &mut self,
        callee: &Arc<Callee>,
        inline: impl FnOnce(&mut Self, &LoadedRoutine) -> Result<T>,
    ) -> Option<T> {
        let routine = callee.routine()?;
        let routines = &mut self.routines;
        let is_plain = !routine.is_security_definer || routines.definer == Some(routine.oid);
        let fits = routine.source.len() <= SOURCE_BYTES_MAX
            && routines.may_enter(routine.oid)
            && phantom_parser::check_depth_of([self.context.text, &routine.source].into_iter())
                .is_ok();
        // An overload may depend on the domain of a parameter, which only the interpreter applies.
        if !is_plain || !fits || may_choose_overload(self.context.catalog, routine) {
            return None;
        }

        routines.inlining.push(routine.oid);
        routines.inlined += 1;

        // Save the binder's state, to restore it if inlining fails.
        let table_count = self.range_table.tables.len();
        let view_count = self.seen.views.len();
        let copied = self.range_table.copied;
        let was_single_use = self.dependencies.is_single_use;
        let needed = self.seen.routines.clone();

        // An inlined body has no variables with domains, so its calls must not apply any.
        let applies_domains = std::mem::take(&mut self.routines.applies_domains);
        let inlined = self
            .load(callee, None)
            .ok()
            .filter(|loaded| !loaded.has_domains())
            .and_then(|loaded| inline(self, &loaded).ok());
        self.routines.applies_domains = applies_domains;
        self.routines.inlining.pop();
        if inlined.is_none() {
            self.range_table.tables.truncate(table_count);
            self.seen.owners.retain(|relation, _| usize::from(*relation) < table_count);
            self.range_table
                .named_with_only
                .retain(|relation| usize::from(*relation) < table_count);
            self.seen.views.truncate(view_count);
            self.seen.routines = needed;
            self.range_table.copied = copied;
            self.dependencies.is_single_use = was_single_use;
        }
        inlined
    }

    /// The value of a body in SQL that is one SELECT of one column.
    pub(super) fn sql_body(&mut self, body: &SymbolicBody<'_>, ty: TypeId) -> Result<Expr> {
        let [first, _] = body.loaded.program.code.as_slice() else { return Err(too_complex()) };
        let Op::ReturnQuery { query: Query::Static { sql } } = &first.op else {
            return Err(too_complex());
        };
        let Some(Node::SelectStmt(mut select)) =
            phantom_parser::parse(&sql.text)?.pop().map(|statement| statement.node)
        else {
            return Err(too_complex());
        };
        let value = if let Some(value) = only_value(&select) {
            value.clone()
        } else {
            // The function returns the first row.
            let one = protobuf::AConst {
                val: Some(Val::Ival(protobuf::Integer { ival: 1 })),
                ..Default::default()
            };
            let is_one =
                |node: &Node| matches!(node, Node::AConst(constant) if constant.val == one.val);
            if !select.locking_clause.is_empty()
                || !node_of(select.limit_count.as_deref()).is_none_or(is_one)
            {
                return Err(too_complex());
            }
            select.limit_count = Some(Box::new(wrap_node(Node::AConst(one))));
            select.limit_option = protobuf::LimitOption::Count.into();
            Node::SubLink(Box::new(protobuf::SubLink {
                sub_link_type: SubLinkType::ExprSublink.into(),
                subselect: Some(Box::new(wrap_node(Node::SelectStmt(select)))),
                ..Default::default()
            }))
        };
        let value = self.isolated(Some(body.variables(sql)), |binder| {
            if body.loaded.callee.is_stored() {
                binder.source.origin = TextOrigin::Stored;
            }
            let value = binder.expr(&value)?;
            binder.coerce(value.expr, ty, NO_TYPMOD, CastContext::Assignment, NO_LOCATION)
        })?;
        // The result of a function has no modifier, and is no reference to a column.
        Ok(Expr { kind: ExprKind::Relabel(Box::new(value)), ty, typmod: NO_TYPMOD })
    }
}

/// Whether the constants of an expression can be computed. Folding also computes those in branches that no row reaches.
fn folds_without_error(binder: &Binder<'_>, value: &Expr) -> bool {
    let eval = EvalContext { meter: Meter::folding(), ..binder.context.eval.clone() };
    fold::fold(&mut value.clone(), &eval).is_ok()
}

/// Whether evaluating an expression may raise an error or have an effect.
pub(super) fn may_fail(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Const(_) | ExprKind::Param(_) | ExprKind::Column { .. } => false,
        ExprKind::Relabel(of) | ExprKind::Collate(_, of) => may_fail(of),
        ExprKind::Call(oid, arguments) if WIDENING_CASTS.contains(oid) => may_fail(&arguments[0]),
        ExprKind::Call(_, arguments) if arguments.is_empty() => expr.may_be_volatile(),
        _ => true,
    }
}

/// Whether each evaluation of an expression reaches a part of it.
pub(super) fn always_evaluates(expr: &Expr, part: &Expr) -> bool {
    let reached = if expr.branching() == Branching::None { usize::MAX } else { 1 };
    expr == part
        || expr.operands().into_iter().take(reached).any(|expr| always_evaluates(expr, part))
}

/// Makes the value of a STRICT function NULL if an argument is.
pub(super) fn strict(routine: &Routine, arguments: &[TypedExpr], value: Expr) -> Expr {
    if !routine.is_strict || arguments.is_empty() {
        return value;
    }
    let lacks = Expr::condition(ExprKind::Or(
        arguments.iter().map(|argument| is_null_test(argument.expr.clone())).collect(),
    ));
    either(lacks, Expr::null(value.ty), value)
}

/// `CASE WHEN condition THEN yes ELSE no END`, unless both are the same.
pub(super) fn either(condition: Expr, yes: Expr, no: Expr) -> Expr {
    if yes == no {
        return yes;
    }
    let ty = yes.ty;
    let kind = ExprKind::Case { whens: vec![(condition, yes)], otherwise: Some(Box::new(no)) };
    Expr { kind, ty, typmod: NO_TYPMOD }
}

/// A body in PL/pgSQL whose variables hold expressions.
#[derive(Clone)]
pub(super) struct SymbolicBody<'l> {
    pub loaded: &'l LoadedRoutine,
    /// The value of each slot.
    pub values: Vec<VariableValue>,
    /// The instructions that all paths together may still run.
    budget: std::rc::Rc<std::cell::Cell<usize>>,
}

/// Stands for a value that must not be read again.
const SPENT: ExprKind = ExprKind::Previous;

impl<'l> SymbolicBody<'l> {
    /// A body whose variables are all NULL.
    pub fn new(loaded: &'l LoadedRoutine) -> Self {
        let null = |shape: &Option<Shape>| match shape {
            Some(Shape::Scalar(ty, _)) => VariableValue::Scalar(Expr::null(*ty).into()),
            Some(Shape::Row(fields)) => VariableValue::Row(RowValue::null(fields)),
            _ => VariableValue::Unassigned,
        };
        let mut values: Vec<VariableValue> = loaded.declared.iter().map(null).collect();
        if let Some(found) = loaded.program.special("found") {
            values[found] = VariableValue::Scalar(Expr::truth(false).into());
        }
        Self { loaded, values, budget: std::rc::Rc::new(INSTRUCTIONS_MAX.into()) }
    }

    /// A body whose input parameters have these values. Only a polymorphic one takes its argument's declared type.
    pub fn called_with(
        loaded: &'l LoadedRoutine,
        arguments: impl Iterator<Item = TypedExpr>,
    ) -> Self {
        let mut body = Self::new(loaded);
        for (slot, argument) in loaded.inputs.iter().zip(arguments) {
            let parameter =
                loaded.callee.routine().and_then(|routine| routine.parameters.get(*slot));
            let is_polymorphic = parameter
                .is_some_and(|parameter| matches!(parameter.declared, Declared::Polymorphic(_)));
            body.values[*slot] =
                VariableValue::Scalar(if is_polymorphic { argument } else { argument.expr.into() });
        }
        body
    }

    pub(super) fn variables(&self, sql: &Sql) -> Variables {
        let readable = |value: &TypedExpr| {
            if is_repeatable(value) {
                value.clone()
            } else {
                Expr { kind: SPENT, ty: value.ty, typmod: value.typmod }.into()
            }
        };
        let variable_value = |variable_value: &VariableValue| match variable_value {
            VariableValue::Scalar(value) => VariableValue::Scalar(readable(value)),
            VariableValue::Row(row) => VariableValue::Row(RowValue {
                table: row.table,
                presence: row.presence.clone(),
                values: row
                    .values
                    .iter()
                    .map(|field| NamedValue {
                        name: field.name.clone(),
                        value: readable(&field.value),
                    })
                    .collect(),
            }),
            VariableValue::Unassigned => VariableValue::Unassigned,
        };
        let (program, values) =
            (&self.loaded.program, self.values.iter().map(variable_value).collect());
        Variables::new(
            &program.visible(sql.scope),
            values,
            self.loaded.positional,
            program.conflict,
        )
        .collated(&self.loaded.collations)
    }

    /// Binds an expression, and converts it to a type unless `wanted` is `None`.
    fn value(
        &self,
        binder: &mut Binder<'_>,
        sql: &Sql,
        wanted: Option<(TypeId, i32)>,
    ) -> Result<TypedExpr> {
        let node = &expression_of(&format!("SELECT {}", sql.text))?;
        let value = binder.isolated(Some(self.variables(sql)), |binder| {
            // A bare literal is read when it is converted, which must not depend on the caller's text.
            let value = binder.expr(node)?;
            match wanted {
                Some((ty, typmod)) => {
                    binder.assigned_value(value.expr, ty, typmod).map(TypedExpr::from)
                }
                None => binder.resolve_unknown_typed(value, NO_LOCATION),
            }
        })?;
        let is_unfit = value.any(&mut |node| node.kind == SPENT)
            || value.has_subquery()
            || value.has_call()
            || needs_session(&value);
        (!is_unfit && value.size() <= NODES_MAX).then_some(value).ok_or_else(too_complex)
    }

    fn assign(
        &mut self,
        binder: &mut Binder<'_>,
        target: &Target,
        sql: Option<&Sql>,
    ) -> Result<()> {
        let Target { slot, field, subscripts } = target;
        let (wanted, at) = match (&self.loaded.declared[*slot], field) {
            (Some(Shape::Scalar(ty, typmod)), None) => (Some((*ty, *typmod)), None),
            (Some(Shape::Row(fields)), Some(name)) => {
                let at =
                    fields.iter().position(|field| field.name == *name).ok_or_else(too_complex)?;
                (Some((fields[at].ty, fields[at].typmod)), Some(at))
            }
            (None, None) if sql.is_some() => (None, None),
            _ => return Err(too_complex()),
        };
        let value = match (sql, wanted) {
            (Some(sql), _) => self.value(binder, sql, wanted)?,
            (None, wanted) => Expr::null(wanted.ok_or_else(too_complex)?.0).into(),
        };
        // A value that is only kept in a variable might never be computed, so it must have no effect and no error.
        let is_field_of_new = at.is_some() && Some(*slot) == self.loaded.program.special("new");
        if !subscripts.is_empty()
            || self.loaded.program.variables[*slot].not_null
            || !is_field_of_new && may_fail(&value)
        {
            return Err(too_complex());
        }
        match (&mut self.values[*slot], at) {
            (VariableValue::Row(row), Some(at)) if row.is_present() => row.values[at].value = value,
            (held, None) => *held = VariableValue::Scalar(value),
            _ => return Err(too_complex()),
        }
        Ok(())
    }

    /// The value that RETURN gives, or the fields of a trigger's row.
    fn returned(&self, binder: &mut Binder<'_>, sql: &Sql) -> Result<Vec<Expr>> {
        let callee = &self.loaded.callee;
        if let ([column], false) = (&*callee.columns, callee.is_row) {
            return Ok(vec![self.value(binder, sql, Some((column.ty, NO_TYPMOD)))?.expr]);
        }
        let name = sql.text.trim().to_ascii_lowercase();
        let slot =
            self.loaded.program.visible(sql.scope).into_iter().find(|(known, _)| *known == name);
        let is_special = |slot: &usize| Some(*slot) == self.loaded.program.special(&name);
        match slot.and_then(|(_, slot)| slot).filter(is_special).map(|slot| &self.values[slot]) {
            Some(VariableValue::Row(row)) if row.is_present() => {
                Ok(row.values.iter().map(|field| field.value.expr.clone()).collect())
            }
            _ => Err(too_complex()),
        }
    }

    /// Runs the body from an instruction on, and returns its result.
    pub fn run(mut self, binder: &mut Binder<'_>, mut at: usize) -> Result<Vec<Expr>> {
        loop {
            self.budget.set(self.budget.get().checked_sub(1).ok_or_else(too_complex)?);
            let instruction = self.loaded.program.code.get(at).ok_or_else(too_complex)?;
            at += 1;
            match &instruction.op {
                Op::Init { slot, value } => {
                    let target = Target { slot: *slot, field: None, subscripts: Vec::new() };
                    self.assign(binder, &target, value.as_ref())?;
                }
                Op::Assign { target, value } => self.assign(binder, target, Some(value))?,
                Op::Jump { to } if *to >= at => at = *to,
                Op::Return { value: Some(value) } => return self.returned(binder, value),
                Op::Branch { condition, when, to } if *to >= at => {
                    let mut condition =
                        self.value(binder, condition, Some((TypeId::BOOL, NO_TYPMOD)))?.expr;
                    binder.collations().assign_each([&mut condition])?;
                    fold::fold(&mut condition, binder.context.eval)?;

                    // A constant condition selects one branch.
                    let (yes, no) = if *when { (*to, at) } else { (at, *to) };
                    if matches!(condition.kind, ExprKind::Const(_)) {
                        at = if is_true(&condition) { yes } else { no };
                        continue;
                    }

                    // Otherwise run both. The condition is copied, so it must not be volatile.
                    if condition.may_be_volatile() {
                        return Err(too_complex());
                    }
                    let both =
                        self.clone().run(binder, yes)?.into_iter().zip(self.run(binder, no)?);
                    return Ok(both.map(|(yes, no)| either(condition.clone(), yes, no)).collect());
                }
                _ => return Err(too_complex()),
            }
        }
    }
}
