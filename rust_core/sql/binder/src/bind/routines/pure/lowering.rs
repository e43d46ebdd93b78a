//! Translates a routine's program into the instructions of a pure routine.

use phantom_base::{Map, Result, SqlState};
use phantom_catalog::{NEXTVAL, SETVAL};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, PureOp, depth};
use phantom_optimizer::simplify::fold::{self, substitute};
use phantom_statement::routine::program::{Op, Over, Query, Raise, Sql, Target};
use phantom_statement::routine::{LoadedRoutine, Shape};
use phantom_types::signature::Volatility;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::{DEPTH_MAX, depth_of, not_pure, variable, volatility_of};
use crate::bind::calls::builtin::call_by_name;
use crate::bind::expr::{collation, is_null_test, text};
use crate::bind::routines::inline::{expression_of, needs_session};
use crate::bind::routines::rows::RowValue;
use crate::bind::routines::variables::{VariableValue, Variables};
use crate::bind::stored::constants::TextOrigin;
use crate::bind::stored::domain_rules::cast_target;
use crate::bind::{Binder, DeclaredType, NO_LOCATION, TypedExpr};

/// The stable functions whose value can vary even under fixed settings.
const STATEMENT_DEPENDENT_FUNCTIONS: [&str; 6] =
    ["now", "transaction_timestamp", "statement_timestamp", "age", "current_database", "version"];

/// The hidden variables of a FOR loop.
#[derive(Clone, Copy)]
enum Loop {
    /// The next value, the last value, and the step; and whether it counts down.
    Range([u16; 3], bool),
    /// The array, and the position of the next element.
    Array([u16; 2]),
}

/// The state of one translation.
pub(super) struct Lowering<'b, 'a, 'l> {
    pub(super) binder: &'b mut Binder<'a>,
    pub(super) loaded: &'l LoadedRoutine,
    /// The type and modifier of each variable, hidden ones last. `None` until the first assignment gives one.
    pub(super) types: Vec<Option<(TypeId, i32)>>,
    pub(super) code: Vec<PureOp>,
    /// The instructions whose jumps still name a position in the program.
    unresolved: Vec<usize>,
    /// Each loop, with the slot that says whether its body has run.
    loops: Map<usize, (Loop, u16)>,
    /// The slot of the SQLSTATE of each block with handlers.
    blocks: Map<usize, u16>,
    pub(super) volatility: Volatility,
    pub(super) reads_clock: bool,
    /// The values of OLD, NEW and `tg_..`, by their slots. Empty unless the body is a trigger's.
    pub(super) trigger_variables: Map<usize, VariableValue>,
    /// NEW, as hidden variables.
    pub(super) new_row: Option<RowValue>,
}

impl<'b, 'a, 'l> Lowering<'b, 'a, 'l> {
    pub(super) fn new(binder: &'b mut Binder<'a>, loaded: &'l LoadedRoutine) -> Result<Self> {
        let rows = [loaded.program.special("old"), loaded.program.special("new")];
        let of_shape = |(slot, shape): (usize, &Option<Shape>)| match shape {
            Some(Shape::Scalar(ty, typmod)) => Ok(Some((*ty, *typmod))),
            Some(_) if !rows.contains(&Some(slot)) => Err(not_pure()),
            _ => Ok(None),
        };
        // The arguments fill the first slots.
        if loaded.has_domains() && !binder.routines.applies_domains
            || loaded.inputs.iter().enumerate().any(|(at, slot)| at != *slot)
        {
            return Err(not_pure());
        }
        let types = loaded.declared.iter().enumerate().map(of_shape).collect::<Result<_>>()?;

        let (code, unresolved, loops, blocks) = Default::default();
        Ok(Self {
            binder,
            loaded,
            types,
            code,
            unresolved,
            loops,
            blocks,
            volatility: Volatility::Immutable,
            reads_clock: false,
            trigger_variables: Map::new(),
            new_row: None,
        })
    }

    /// Returns the position at which each instruction of the program begins.
    pub(super) fn lower_all(&mut self) -> Result<Vec<u32>> {
        self.set_found(Expr::truth(false));
        let mut starts = Vec::new();
        for instruction in &self.loaded.program.code {
            starts.push(self.code.len() as u32);
            if !self.lower_in_trigger(&instruction.op)? {
                self.lower(&instruction.op)?;
            }
        }
        for at in std::mem::take(&mut self.unresolved) {
            match &mut self.code[at] {
                PureOp::Branch { to, .. } | PureOp::Element { to, .. } => {
                    *to = starts[*to as usize];
                }
                PureOp::Try { handlers, .. } => {
                    for (_, to) in handlers {
                        *to = starts[*to as usize];
                    }
                }
                _ => unreachable!("only these instructions jump"),
            }
        }
        Ok(starts)
    }

    fn lower(&mut self, op: &Op) -> Result<()> {
        match op {
            Op::Init { slot, value: None } => {
                let (ty, _) = self.types[*slot].ok_or_else(not_pure)?;
                let value = self.in_domain(Expr::null(ty), None, self.loaded.domains.get(slot))?;
                self.code.push(PureOp::Set { slot: *slot as u16, value });
            }
            Op::Init { slot, value: Some(value) } => {
                let value = self.bind(value)?;
                self.assign(*slot, value)?;
            }
            Op::Assign { target, value } => {
                let value = self.bind(value)?;
                self.assign(plain(target)?, value)?;
            }
            Op::Jump { to } => self.branch(Expr::null(TypeId::BOOL), false, *to),
            Op::Branch { condition, when, to } => {
                let condition = self.value(condition, (TypeId::BOOL, NO_TYPMOD))?;
                self.branch(condition, *when, *to);
            }
            Op::LoopStart { number, over } => self.start_loop(*number, over)?,
            Op::LoopNext { number, targets, exit } => self.advance_loop(*number, targets, *exit)?,
            Op::LoopEnd { number } => {
                let (_, has_run) = self.loops.get(number).ok_or_else(not_pure)?;
                self.set_found(variable(*has_run, TypeId::BOOL));
            }
            Op::Return { value: Some(value) } => {
                let value = self.bind(value)?;
                self.return_value(value)?;
            }
            Op::Return { value: None } => {
                let ty = self.loaded.callee.columns[0].ty;
                let value = self.loaded.outputs.first().map(|slot| variable(*slot as u16, ty));
                self.code.push(PureOp::Return(value.unwrap_or_else(|| Expr::null(ty))));
            }
            Op::ReturnQuery { query: Query::Static { sql } } if self.loaded.is_sql => {
                let value = self.bind_text(&sql.text, sql)?;
                self.return_value(value)?;
            }
            Op::NoReturn => {
                self.fail(*b"2F005", text("control reached end of function without RETURN"));
            }
            Op::Raise(raise) => self.raise(raise)?,
            Op::Reraise { error: Some(number) } => {
                self.code.push(PureOp::Reraise(*self.blocks.get(number).ok_or_else(not_pure)?));
            }
            Op::Try { error, sqlstate, sqlerrm, handlers } => {
                let each = handlers.iter().flat_map(|handler| {
                    handler.conditions.iter().map(|of| (of.clone(), handler.to as u32))
                });
                self.blocks.insert(*error, *sqlstate as u16);
                self.unresolved.push(self.code.len());
                self.code.push(PureOp::Try {
                    sqlstate: *sqlstate as u16,
                    sqlerrm: *sqlerrm as u16,
                    handlers: each.collect(),
                });
            }
            Op::EndTry => self.code.push(PureOp::EndTry),
            _ => return Err(not_pure()),
        }
        Ok(())
    }

    pub(super) fn bind(&mut self, sql: &Sql) -> Result<TypedExpr> {
        self.bind_text(&format!("SELECT {}", sql.text), sql)
    }

    /// Binds a SELECT of one value, in the scope of `sql`.
    fn bind_text(&mut self, select: &str, sql: &Sql) -> Result<TypedExpr> {
        let node = expression_of(select)?;
        let variables = self.variables(sql);
        let is_stored = self.loaded.callee.is_stored();
        self.binder.isolated(Some(variables), |binder| {
            if is_stored {
                binder.source.origin = TextOrigin::Stored;
            }
            binder.expr(&node)
        })
    }

    /// The variables that are in the scope of `sql`.
    pub(super) fn variables(&self, sql: &Sql) -> Variables {
        let variable_of = |(slot, shape): (u16, &Option<(TypeId, i32)>)| match (
            self.trigger_variables.get(&usize::from(slot)),
            *shape,
        ) {
            (Some(value), _) => value.clone(),
            (None, Some((ty, typmod))) => {
                let domain = self.loaded.domains.get(&usize::from(slot)).and_then(cast_target);
                let value = Expr { typmod, ..variable(slot, ty) };
                VariableValue::Scalar(TypedExpr::new(value, DeclaredType::of_domain(domain)))
            }
            (None, None) => VariableValue::Unassigned,
        };
        let program = &self.loaded.program;
        let values = (0..).zip(&self.types).map(variable_of).collect();
        let mut variables = Variables::new(
            &program.visible(sql.scope),
            values,
            self.loaded.positional,
            program.conflict,
        )
        .collated(&self.loaded.collations);
        variables.aggregate_owner = self.loaded.callee.aggregate_owner();
        variables
    }

    fn value(&mut self, sql: &Sql, wanted: (TypeId, i32)) -> Result<Expr> {
        let value = self.bind(sql)?;
        self.converted(value.expr, wanted)
    }

    /// Converts a value, checks that it is pure, and makes it ready to run.
    pub(super) fn converted(&mut self, value: Expr, (ty, typmod): (TypeId, i32)) -> Result<Expr> {
        let value = self.binder.resolve_unknown(value, NO_LOCATION)?;
        let mut value = self.binder.assigned_value(value, ty, typmod)?;
        let name = |expr: &Expr| match expr.kind {
            ExprKind::Call(oid, _) => catalog::procedure(oid).map_or("", |function| function.name),
            _ => "",
        };
        // The statement must see these calls before it runs, and a handler could not undo a notification.
        let has_effects = value.any(&mut |node| match node.kind {
            ExprKind::Call(oid, _)
                if oid == NEXTVAL || SETVAL.contains(&oid) || catalog::asks_catalog(oid) =>
            {
                true
            }
            _ => {
                phantom_statement::is_session_call(node)
                    || name(node).starts_with("pg_")
                    || name(node).starts_with("phantom")
            }
        });
        if has_effects
            || needs_session(&value)
            || value.has_call()
            || value.has_subquery()
            || depth_of(&value) > DEPTH_MAX
        {
            return Err(not_pure());
        }
        self.binder.collations().assign_each([&mut value])?;
        collation::strip_from(&mut value);
        // An error is raised only if its expression is reached.
        drop(fold::fold(&mut value, self.binder.context.eval));
        depth::bound_alone(&mut value)?;
        self.reads_clock |= value.any(&mut |node| {
            STATEMENT_DEPENDENT_FUNCTIONS.contains(&name(node))
                && volatility_of(node) != Volatility::Immutable
        });
        self.volatility = match (self.volatility, volatility_of(&value)) {
            (Volatility::Immutable, other) | (_, other @ Volatility::Volatile) => other,
            (known, _) => known,
        };
        Ok(value)
    }

    /// Applies one of the casts of `Loaded::domains` to a converted value, unless the value's domain,
    /// `current_domain`, is already the cast's target.
    fn in_domain(
        &mut self,
        value: Expr,
        current_domain: Option<u32>,
        cast: Option<&Expr>,
    ) -> Result<Expr> {
        let is_needed =
            |cast: &&Expr| current_domain.is_none() || current_domain != cast_target(cast);
        let Some(mut cast) = cast.filter(is_needed).cloned() else { return Ok(value) };
        if depth_of(&cast) > DEPTH_MAX {
            return Err(not_pure());
        }
        // As in PostgreSQL, the domain's constraints do not count towards the body's volatility.
        let slot = self.add_hidden_variable(value);
        substitute(&mut cast, &|_, ty| variable(slot, ty));
        Ok(cast)
    }

    fn return_value(&mut self, value: TypedExpr) -> Result<()> {
        let current_domain = value.declared.domain();
        let mut value = value.expr;

        // The routine's own handlers do not catch a failed conversion of its result. At most this many blocks are open.
        let blocks = self.blocks.len();
        let is_converted =
            value.ty != self.loaded.callee.columns[0].ty || !self.loaded.result_domains.is_empty();
        if blocks > 0 && is_converted {
            value = self.binder.resolve_unknown(value, NO_LOCATION)?;
            let ty = value.ty;
            value = self.converted(value, (ty, NO_TYPMOD))?;
            value = variable(self.add_hidden_variable(value), ty);
            self.code.extend(std::iter::repeat_n(PureOp::EndTry, blocks));
        }

        let value = self.converted(value, (self.loaded.callee.columns[0].ty, NO_TYPMOD))?;
        let value = self.in_domain(value, current_domain, self.loaded.result_domains.get(&0))?;
        self.code.push(PureOp::Return(value));
        Ok(())
    }

    fn assign(&mut self, slot: usize, value: TypedExpr) -> Result<()> {
        let current_domain = value.declared.domain();
        let value = self.binder.resolve_unknown(value.expr, NO_LOCATION)?;
        let declared = &self.loaded.program.variables[slot];
        if self.trigger_variables.contains_key(&slot)
            || self.types[slot].is_none()
                && declared.kind != phantom_statement::routine::program::VariableKind::Inferred
        {
            return Err(not_pure());
        }
        let wanted = *self.types[slot].get_or_insert((value.ty, NO_TYPMOD));

        let value = self.converted(value, wanted)?;
        let value = self.in_domain(value, current_domain, self.loaded.domains.get(&slot))?;
        self.code.push(PureOp::Set { slot: slot as u16, value });
        if declared.not_null {
            let message = format!(
                "null value cannot be assigned to variable \"{}\" declared NOT NULL",
                declared.name
            );
            self.fail_if(is_null_test(variable(slot as u16, wanted.0)), *b"22004", &message);
        }
        Ok(())
    }

    /// Adds a hidden variable with a value.
    pub(super) fn add_hidden_variable(&mut self, value: Expr) -> u16 {
        self.types.push(Some((value.ty, NO_TYPMOD)));
        let slot = (self.types.len() - 1) as u16;
        self.code.push(PureOp::Set { slot, value });
        slot
    }

    fn set_found(&mut self, value: Expr) {
        let found = self.loaded.program.special("found");
        self.code.extend(found.map(|slot| PureOp::Set { slot: slot as u16, value }));
    }

    /// Jumps to a position of the program.
    fn branch(&mut self, condition: Expr, when: bool, to: usize) {
        self.unresolved.push(self.code.len());
        self.code.push(PureOp::Branch { condition, when, to: to as u32 });
    }

    pub(super) fn fail(&mut self, code: [u8; 5], message: Expr) {
        self.code.push(PureOp::Raise(SqlState(code), Box::new([message, text(""), text("")])));
    }

    fn fail_if(&mut self, condition: Expr, code: [u8; 5], message: &str) {
        self.code.push(PureOp::Branch { condition, when: false, to: self.code.len() as u32 + 2 });
        self.fail(code, text(message));
    }

    /// `left operator right`, over hidden counters.
    fn counters(&mut self, left: u16, operator: &str, right: Expr) -> Result<Expr> {
        self.binder.operator_by_name(operator, variable(left, TypeId::INT8), right)
    }

    fn start_loop(&mut self, number: usize, over: &Over) -> Result<()> {
        let count = |value| Expr::constant(Datum::Int8(value), TypeId::INT8);
        let state = match over {
            Over::Range { from, to, by, reverse } => {
                // Evaluate the bounds once, as bigint, so that the counter cannot overflow.
                let mut slots = [0; 3];
                let bounds = [
                    (Some(from), "lower bound"),
                    (Some(to), "upper bound"),
                    (by.as_ref(), "BY value"),
                ];
                for (slot, (sql, what)) in slots.iter_mut().zip(bounds) {
                    let value =
                        sql.map_or(Ok(count(1)), |sql| self.value(sql, (TypeId::INT4, NO_TYPMOD)))?;
                    let value = self.converted(value, (TypeId::INT8, NO_TYPMOD))?;
                    *slot = self.add_hidden_variable(value);
                    let message = format!("{what} of FOR loop cannot be null");
                    self.fail_if(is_null_test(variable(*slot, TypeId::INT8)), *b"22004", &message);
                }
                let is_backward = self.counters(slots[2], "<=", count(0))?;
                self.fail_if(
                    is_backward,
                    *b"22023",
                    "BY value of FOR loop must be greater than zero",
                );
                Loop::Range(slots, *reverse)
            }
            Over::Array { array, slice: 0 } => {
                let array = self.bind(array)?;
                let ty = Some(array.ty).filter(|ty| ty.is_array()).ok_or_else(not_pure)?;
                let array = self.converted(array.expr, (ty, NO_TYPMOD))?;
                let array = self.add_hidden_variable(array);
                self.fail_if(
                    is_null_test(variable(array, ty)),
                    *b"22004",
                    "FOREACH expression must not be null",
                );
                Loop::Array([array, self.add_hidden_variable(count(0))])
            }
            _ => return Err(not_pure()),
        };

        // FOUND is set from this flag when the loop ends.
        let has_run = self.add_hidden_variable(Expr::truth(false));
        self.loops.insert(number, (state, has_run));
        Ok(())
    }

    fn advance_loop(&mut self, number: usize, targets: &[Target], exit: usize) -> Result<()> {
        let (state, has_run) = *self.loops.get(&number).ok_or_else(not_pure)?;
        let [target] = targets else { return Err(not_pure()) };

        // Exit if the range or the array is exhausted.
        let (value, counter, operator, step) = match state {
            Loop::Range([next, last, step], reverse) => {
                let is_over = self.counters(
                    next,
                    if reverse { "<" } else { ">" },
                    variable(last, TypeId::INT8),
                )?;
                self.branch(is_over, true, exit);
                (
                    variable(next, TypeId::INT8),
                    next,
                    if reverse { "-" } else { "+" },
                    variable(step, TypeId::INT8),
                )
            }
            Loop::Array([array, index]) => {
                let ty = self.types[usize::from(array)]
                    .and_then(|(ty, _)| ty.element())
                    .ok_or_else(not_pure)?;
                let slot = self.add_hidden_variable(Expr::null(ty));
                self.unresolved.push(self.code.len());
                self.code.push(PureOp::Element { array, index, slot, to: exit as u32 });
                (variable(slot, ty), index, "+", Expr::constant(Datum::Int8(1), TypeId::INT8))
            }
        };

        // Assign the loop variable, and advance the hidden counter.
        self.assign(plain(target)?, value.into())?;
        let value = self.counters(counter, operator, step)?;
        self.code.push(PureOp::Set { slot: counter, value });
        self.code.push(PureOp::Set { slot: has_run, value: Expr::truth(true) });
        Ok(())
    }

    fn raise(&mut self, raise: &Raise) -> Result<()> {
        if raise.level != "exception" {
            return Err(not_pure());
        }
        let code = raise.sqlstate.as_deref().unwrap_or("P0001");
        let mut texts = [text(raise.condition.as_deref().unwrap_or(code)), text(""), text("")];
        if let Some([first, rest @ ..]) = raise.pieces.as_deref() {
            let mut parts = vec![text(first)];
            for (argument, piece) in raise.arguments.iter().zip(rest) {
                let value = self.bind(argument)?;
                let kind = ExprKind::CastByText(Box::new(
                    self.binder.resolve_unknown(value.expr, NO_LOCATION)?,
                ));
                let shown = ExprKind::Coalesce(vec![Expr { kind, ..text("") }, text("<NULL>")]);
                parts.extend([Expr { kind: shown, ..text("") }, text(piece)]);
            }
            let message = call_by_name(self.binder, "concat", parts, NO_LOCATION)?;
            texts[0] = self.converted(message, (TypeId::TEXT, NO_TYPMOD))?;
        }
        for option in raise
            .options
            .iter()
            .filter(|option| option.name != "errcode" || raise.sqlstate.is_none())
        {
            let at = ["message", "detail", "hint"].iter().position(|name| *name == option.name);
            texts[at.ok_or_else(not_pure)?] =
                self.value(&option.value, (TypeId::TEXT, NO_TYPMOD))?;
        }
        self.code.push(PureOp::Raise(SqlState::parse(code).ok_or_else(not_pure)?, Box::new(texts)));
        Ok(())
    }
}

/// The slot of a target that is a whole variable.
fn plain(target: &Target) -> Result<usize> {
    (target.field.is_none() && target.subscripts.is_empty())
        .then_some(target.slot)
        .ok_or_else(not_pure)
}
