//! From a bound expression to instructions, with all checks that a fragment needs.
//!
//! It recurses as deep as the expression is, which `bound::depth` bounds.

use phantom_base::{Error, Result};
use phantom_catalog::equality::{is_equality, same_form, same_keys};
use phantom_functions::catalog;
use phantom_functions::catalog::{Procedure, ResolvedTypes};
use phantom_types::codec::comparison::KeySupport;
use phantom_types::signature::Volatility;
use phantom_types::{Datum, EvalContext, NO_TYPMOD, Selection, TypeId, codec, format};

use super::{InSet, Instruction, Keep, Op, Operand, Program, Shape, Source};
use crate::bound::{Expr, ExprKind, Pure};
use crate::program::Failures;

/// The context for compiling expressions.
#[derive(Clone, Copy)]
pub struct Compiler<'a> {
    /// The statement's parameters, which are constants here.
    pub parameters: &'a [Datum],
    /// The statement's time and session.
    pub eval: &'a EvalContext,
    /// The errors of subqueries, if the expressions may have subqueries.
    pub failures: Option<&'a Failures>,
}

impl Compiler<'_> {
    /// The comparisons of a type that an index can answer.
    pub fn key_support(&self, ty: TypeId) -> KeySupport {
        KeySupport::of(ty, &self.eval.format.names)
    }

    /// Compiles an expression over batches of a shape.
    ///
    /// # Errors
    /// `XX000` for an expression that the binder would not produce.
    pub fn compile(&self, expr: &Expr, shape: &Shape) -> Result<Program> {
        let mut builder = Builder {
            compiler: self,
            shape,
            instructions: Vec::new(),
            constants: Vec::new(),
            sets: Vec::new(),
            registers: Pool::default(),
            // Slot 0 is the caller's selection.
            selections: Pool { made: 1, free: Vec::new() },
            truths: Pool::default(),
            previous: None,
        };
        let result = builder.expr(expr, 0)?;
        Ok(Program {
            instructions: builder.instructions,
            constants: builder.constants,
            sets: builder.sets,
            result,
            ty: expr.ty,
            registers: std::iter::repeat_with(|| None).take(builder.registers.made).collect(),
            grown: vec![0; builder.registers.made],
            selections: vec![Vec::new(); builder.selections.made - 1],
            truths: vec![Vec::new(); builder.truths.made],
            origin: None,
        })
    }

    /// The value of an expression, if that is known before any row is read.
    pub fn constant(&self, expr: &Expr) -> Option<Datum> {
        let plain = match &expr.kind {
            ExprKind::Const(value) => value,
            ExprKind::Param(index) => self.parameters.get(usize::from(*index))?,
            _ if expr.reads_columns() => return None,
            _ => return self.computed(expr),
        };
        plain.fits(expr.ty).then(|| plain.clone())
    }

    /// Evaluates an expression without columns, unless it is volatile or fails.
    fn computed(&self, expr: &Expr) -> Option<Datum> {
        let mut program = self.compile(expr, &Shape::default()).ok()?;
        if program.constant().is_some() || expr.may_be_volatile() {
            return program.constant().cloned();
        }
        // Compiling folds calls, but not forms such as CASE and COALESCE.
        let held = self.eval.meter.held();
        let value = program.run(&[], Selection::All(1), self.eval).map(|column| column.datum(0));
        self.eval.meter.settle(held);
        value.ok()
    }

    /// The program of a condition.
    ///
    /// # Errors
    /// As `compile`; also for one that is not boolean.
    pub fn condition(&self, expr: &Expr, shape: &Shape) -> Result<Program> {
        expect_type(expr, TypeId::BOOL, "a condition")?;
        self.compile(expr, shape)
    }

    /// The programs of several expressions.
    ///
    /// # Errors
    /// As `compile`.
    pub fn compile_all<'e>(
        &self,
        exprs: impl IntoIterator<Item = &'e Expr>,
        shape: &Shape,
    ) -> Result<Vec<Program>> {
        exprs.into_iter().map(|expr| self.compile(expr, shape)).collect()
    }
}

fn expect_type(expr: &Expr, ty: TypeId, what: &str) -> Result<()> {
    if same_form(expr.ty, ty) {
        return Ok(());
    }
    Err(Error::internal(format!("{what} has type {}, not {ty}", expr.ty)))
}

/// An allocator of reusable numbers.
#[derive(Default)]
struct Pool {
    made: usize,
    free: Vec<usize>,
}

impl Pool {
    fn take(&mut self) -> usize {
        self.free.pop().unwrap_or_else(|| {
            self.made += 1;
            self.made - 1
        })
    }

    fn give(&mut self, at: usize) {
        self.free.push(at);
    }
}

struct Builder<'a> {
    compiler: &'a Compiler<'a>,
    shape: &'a Shape,
    instructions: Vec<Instruction>,
    constants: Vec<Datum>,
    sets: Vec<InSet>,
    registers: Pool,
    selections: Pool,
    truths: Pool,
    /// The result and type of the previous step, until it is read.
    previous: Option<(Operand, TypeId)>,
}

/// Refuses a type that no value has.
fn check_known(ty: TypeId) -> Result<()> {
    let is_known = TypeId::ALL.contains(&ty) || ty.user_type().is_some() || ty.has_rows();
    is_known.then_some(()).ok_or_else(|| Error::internal(format!("unknown type {ty}")))
}

impl Builder<'_> {
    /// Emits the code that computes an expression for the rows of a slot.
    fn expr(&mut self, expr: &Expr, at: usize) -> Result<Operand> {
        check_known(expr.ty)?;
        match &expr.kind {
            ExprKind::Const(value) => self.typed_constant(value.clone(), expr.ty),
            ExprKind::Param(index) => {
                let value = self.compiler.parameters.get(usize::from(*index));
                let value = value.cloned().ok_or_else(|| {
                    Error::internal(format!("parameter ${} has no value", index + 1))
                })?;
                self.typed_constant(value, expr.ty)
            }
            ExprKind::Column { .. } | ExprKind::GroupKey(_) | ExprKind::AggregateRef(_) => {
                self.source(expr)
            }
            ExprKind::Subquery(subquery) => {
                self.raise(subquery.number, at);
                self.source(expr)
            }
            ExprKind::Call(oid, arguments) => self.call(*oid, arguments, expr.ty, at),
            ExprKind::Pure(pure, arguments) => self.pure(pure, arguments, expr.ty, at),
            ExprKind::CastByText(of) => self.cast_by_text(of, expr.ty, at),
            ExprKind::Relabel(of) | ExprKind::Collate(_, of) => {
                // Only the program's result carries a type, so relabelling needs no instruction.
                expect_type(of, expr.ty, "a relabelled value")?;
                self.expr(of, at)
            }
            ExprKind::And(of) => self.connective(expr, of, false, at),
            ExprKind::Or(of) => self.connective(expr, of, true, at),
            ExprKind::Not(of) => {
                expect_type(expr, TypeId::BOOL, "NOT")?;
                let of = self.condition(of, at)?;
                Ok(self.emit(Op::Not(of), at, &[of]))
            }
            ExprKind::Is(test, of) => {
                expect_type(expr, TypeId::BOOL, "IS")?;
                let of = self.expr(of, at)?;
                Ok(self.emit(Op::Is(*test, of), at, &[of]))
            }
            ExprKind::Distinct(equal, left, right) => {
                expect_type(expr, TypeId::BOOL, "IS DISTINCT FROM")?;
                let (equal, sides) = self.compared(*equal, left, right, at)?;
                Ok(self.emit(Op::Distinct { equal, sides }, at, &sides))
            }
            ExprKind::NullIf(equal, left, right) => {
                expect_type(left, expr.ty, "an operand of NULLIF")?;
                let (equal, sides) = self.compared(*equal, left, right, at)?;
                Ok(self.emit(Op::NullIf { equal, sides, ty: expr.ty }, at, &sides))
            }
            ExprKind::Case { whens, otherwise } => {
                self.case(whens, otherwise.as_deref(), expr.ty, at)
            }
            ExprKind::Coalesce(of) => self.coalesce(of, expr.ty, at),
            ExprKind::Extreme { greatest, of } => self.extreme(*greatest, of, expr.ty, at),
            ExprKind::In { equal, needle, list } => {
                expect_type(expr, TypeId::BOOL, "IN")?;
                self.is_in(*equal, needle, list, at)
            }
            ExprKind::AnyOf { procedure, all, needle, array } => {
                expect_type(expr, TypeId::BOOL, "ANY or ALL")?;
                self.any_of((*procedure, *all), needle, array, at)
            }
            ExprKind::Steps(steps) => self.steps(steps, expr.ty, at),
            ExprKind::Previous => {
                let (operand, ty) = self
                    .previous
                    .take()
                    .ok_or_else(|| Error::internal("chain value is read outside a chain"))?;
                expect_type(expr, ty, "the value of a chain step")?;
                Ok(operand)
            }
        }
    }

    /// Emits an instruction that raises a subquery's error for the rows that have one.
    fn raise(&mut self, subquery: u16, at: usize) {
        if let Ok((place, _)) = self.shape.find(Source::Failure(subquery))
            && let Some(failures) = self.compiler.failures
        {
            let numbers = Operand::Column(place);
            self.effect(Op::Raise { numbers, failures: failures.clone() }, at);
        }
    }

    fn extreme(&mut self, greatest: bool, of: &[Expr], ty: TypeId, at: usize) -> Result<Operand> {
        let mut operands = Vec::with_capacity(of.len());
        for candidate in of {
            expect_type(candidate, ty, "an argument of GREATEST or LEAST")?;
            operands.push(self.expr(candidate, at)?);
        }
        if let Some(values) = self.values_of(&operands).filter(|_| ty.is_integer()) {
            let numbers = values.into_iter().filter(|value| !value.is_null());
            let value = if greatest {
                numbers.max_by_key(Datum::as_i64)
            } else {
                numbers.min_by_key(Datum::as_i64)
            };
            return Ok(self.constant(value.unwrap_or(Datum::Null)));
        }
        let used = operands.clone();
        Ok(self.emit(Op::Extreme { greatest, of: operands, ty }, at, &used))
    }

    /// Emits the same code as for the operator chain that the steps replaced.
    fn steps(&mut self, steps: &[Expr], ty: TypeId, at: usize) -> Result<Operand> {
        let mut last = None;
        for step in steps {
            self.previous = last.take().or(self.previous);
            let operand = self.expr(step, at)?;
            last = Some((operand, step.ty));
        }
        let (operand, last) = last.ok_or_else(|| Error::internal("empty chain"))?;
        if !same_form(last, ty) {
            return Err(Error::internal(format!("chain has type {last}, not {ty}")));
        }
        Ok(operand)
    }

    fn typed_constant(&mut self, value: Datum, ty: TypeId) -> Result<Operand> {
        if !value.fits(ty) {
            return Err(Error::internal(format!("value is not of type {ty}")));
        }
        Ok(self.constant(value))
    }

    fn constant(&mut self, value: Datum) -> Operand {
        self.constants.push(value);
        Operand::Constant(self.constants.len() - 1)
    }

    fn source(&self, expr: &Expr) -> Result<Operand> {
        let source = Source::of(expr).expect("the expression is an input");
        let (at, ty) = self.shape.find(source)?;
        expect_type(expr, ty, "a column")?;
        Ok(Operand::Column(at))
    }

    fn condition(&mut self, of: &Expr, at: usize) -> Result<Operand> {
        expect_type(of, TypeId::BOOL, "a condition")?;
        self.expr(of, at)
    }

    fn call(&mut self, oid: u32, of: &[Expr], ty: TypeId, at: usize) -> Result<Operand> {
        let types: Vec<TypeId> = of.iter().map(|argument| argument.ty).collect();
        let procedure = procedure_of(oid, &types, ty)?;
        let mut arguments = Vec::with_capacity(of.len());
        for argument in of {
            arguments.push(self.expr(argument, at)?);
        }
        if procedure.volatility != Volatility::Volatile
            && let Some(values) = self.values_of(&arguments)
            && let Ok(value) = procedure.call_as(ty, &values, self.compiler.eval)
            && self.compiler.eval.meter.grow(value.heap_bytes()).is_ok()
        {
            return Ok(self.constant(value));
        }
        let used = arguments.clone();
        Ok(self.emit(Op::Call { procedure, arguments, ty }, at, &used))
    }

    fn pure(
        &mut self,
        pure: &phantom_base::sync::Arc<Pure>,
        of: &[Expr],
        ty: TypeId,
        at: usize,
    ) -> Result<Operand> {
        let used = of.iter().map(|operand| self.expr(operand, at)).collect::<Result<Vec<_>>>()?;
        Ok(self.emit(Op::Pure { pure: pure.clone(), arguments: used.clone(), ty }, at, &used))
    }

    fn cast_by_text(&mut self, of: &Expr, ty: TypeId, at: usize) -> Result<Operand> {
        let of = self.expr(of, at)?;
        if let Some(values) = self.values_of(&[of])
            && let Ok(value) = cast_by_text(values.first(), ty, self.compiler.eval)
            && self.compiler.eval.meter.grow(value.heap_bytes()).is_ok()
        {
            return Ok(self.constant(value));
        }
        Ok(self.emit(Op::CastByText { of, ty }, at, &[of]))
    }

    /// The values of the operands, if all are constants.
    fn values_of(&self, operands: &[Operand]) -> Option<Vec<Datum>> {
        let value = |operand: &Operand| match operand {
            Operand::Constant(at) => self.constants.get(*at).cloned(),
            _ => None,
        };
        operands.iter().map(value).collect()
    }

    /// An equality function and its two sides.
    fn compared(
        &mut self,
        equal: u32,
        left: &Expr,
        right: &Expr,
        at: usize,
    ) -> Result<(&'static Procedure, [Operand; 2])> {
        let equal = procedure_of(equal, &[left.ty, right.ty], TypeId::BOOL)?;
        let left = self.expr(left, at)?;
        let right = self.expr(right, at)?;
        Ok((equal, [left, right]))
    }

    fn connective(
        &mut self,
        expr: &Expr,
        of: &[Expr],
        decides: bool,
        at: usize,
    ) -> Result<Operand> {
        expect_type(expr, TypeId::BOOL, "AND or OR")?;
        let truth = self.truths.take();
        self.effect(Op::Begin { truth, decides }, at);
        let mut open = at;
        for operand in of {
            let value = self.condition(operand, open)?;
            open = self.decide(truth, value, decides, (open, at));
        }
        Ok(self.truth(truth, (open, at)))
    }

    /// Emits one operand of a connective, and returns the slot of the rows that remain undecided.
    fn decide(
        &mut self,
        truth: usize,
        of: Operand,
        decides: bool,
        (open, outer): (usize, usize),
    ) -> usize {
        let into = self.selections.take();
        self.effect(Op::Decide { truth, of, decides, into }, open);
        self.release(&[of]);
        self.close(open, outer);
        into
    }

    fn truth(&mut self, truth: usize, (open, at): (usize, usize)) -> Operand {
        self.close(open, at);
        let value = self.emit(Op::Truth { truth }, at, &[]);
        self.truths.give(truth);
        value
    }

    /// Frees a slot, unless it is the outer one.
    fn close(&mut self, slot: usize, outer: usize) {
        if slot != outer {
            self.selections.give(slot);
        }
    }

    fn narrow(&mut self, of: Operand, keep: Keep, from: usize) -> usize {
        let into = self.selections.take();
        self.effect(Op::Narrow { of, keep, into }, from);
        into
    }

    fn case(
        &mut self,
        whens: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
        ty: TypeId,
        at: usize,
    ) -> Result<Operand> {
        let mut open = at;
        let mut pieces = Vec::with_capacity(whens.len() + 1);
        for (condition, value) in whens {
            expect_type(value, ty, "a branch of CASE")?;
            let condition = self.condition(condition, open)?;
            let taken = self.narrow(condition, Keep::True, open);
            let rest = self.narrow(condition, Keep::NotTrue, open);
            self.release(&[condition]);
            self.close(open, at);
            pieces.push((taken, self.expr(value, taken)?));
            open = rest;
        }
        if let Some(value) = otherwise {
            expect_type(value, ty, "a branch of CASE")?;
            pieces.push((open, self.expr(value, open)?));
        } else {
            self.close(open, at);
        }
        Ok(self.choose(pieces, ty, at))
    }

    fn coalesce(&mut self, of: &[Expr], ty: TypeId, at: usize) -> Result<Operand> {
        let mut open = at;
        let mut pieces = Vec::with_capacity(of.len());
        for candidate in of {
            expect_type(candidate, ty, "an argument of COALESCE")?;
            let value = self.expr(candidate, open)?;
            let found = self.narrow(value, Keep::NotNull, open);
            let rest = self.narrow(value, Keep::Null, open);
            self.close(open, at);
            pieces.push((found, value));
            open = rest;
        }
        self.close(open, at);
        Ok(self.choose(pieces, ty, at))
    }

    fn choose(&mut self, pieces: Vec<(usize, Operand)>, ty: TypeId, at: usize) -> Operand {
        let used: Vec<Operand> = pieces.iter().map(|(_, value)| *value).collect();
        let slots: Vec<usize> = pieces.iter().map(|(slot, _)| *slot).collect();
        let value = self.emit(Op::Choose { pieces, ty }, at, &used);
        for slot in slots {
            self.close(slot, at);
        }
        value
    }

    fn is_in(&mut self, equal: u32, needle: &Expr, list: &[Expr], at: usize) -> Result<Operand> {
        // Validate the operator for each element's type.
        let mut procedure = None;
        for candidate in list {
            procedure = Some(procedure_of(equal, &[needle.ty, candidate.ty], TypeId::BOOL)?);
        }

        // Constants go into a hash set if equal values have equal keys.
        let is_hashed =
            is_equality(equal) && list.iter().all(|candidate| same_keys(needle.ty, candidate.ty));
        let needle = self.expr(needle, at)?;
        let mut set = InSet { is_empty: true, ..InSet::default() };
        let mut others = Vec::new();
        for candidate in list {
            match self.plain_constant(candidate)? {
                Some(value) if is_hashed => set.add(&value),
                _ => others.push(candidate),
            }
        }

        // Probe the set first.
        let truth = self.truths.take();
        self.effect(Op::Begin { truth, decides: true }, at);
        let mut open = at;
        if !set.is_empty || others.is_empty() {
            self.sets.push(set);
            let found = self.emit(Op::In { needle, set: self.sets.len() - 1 }, open, &[]);
            open = self.decide(truth, found, true, (open, at));
        }

        // Compare the other elements in turn, only for rows that are still undecided.
        for candidate in others {
            let procedure = procedure.expect("the list is not empty");
            let candidate = self.expr(candidate, open)?;
            let arguments = vec![needle, candidate];
            let call = Op::Call { procedure, arguments, ty: TypeId::BOOL };
            let same = self.emit(call, open, &[candidate]);
            open = self.decide(truth, same, true, (open, at));
        }
        self.release(&[needle]);
        Ok(self.truth(truth, (open, at)))
    }

    fn any_of(
        &mut self,
        (oid, all): (u32, bool),
        needle: &Expr,
        array: &Expr,
        at: usize,
    ) -> Result<Operand> {
        let element = array.ty.element();
        let element = element.ok_or_else(|| Error::internal("operand of ANY is not an array"))?;
        let procedure = procedure_of(oid, &[needle.ty, element], TypeId::BOOL)?;
        let is_hashed = !all && is_equality(oid) && same_keys(needle.ty, element);
        let needle = self.expr(needle, at)?;
        let array = self.expr(array, at)?;
        if is_hashed
            && let Operand::Constant(constant) = array
            && let Some(Datum::Array(values)) = self.constants.get(constant)
        {
            let mut set = InSet { is_empty: true, ..InSet::default() };
            for row in 0..values.len() {
                set.add(&values.elements().datum(row));
            }
            self.sets.push(set);
            return Ok(self.emit(Op::In { needle, set: self.sets.len() - 1 }, at, &[needle]));
        }
        let sides = [needle, array];
        Ok(self.emit(Op::AnyOf { procedure, all, sides }, at, &sides))
    }

    /// The value of a constant or parameter.
    fn plain_constant(&mut self, expr: &Expr) -> Result<Option<Datum>> {
        let value = match &expr.kind {
            ExprKind::Const(value) => Some(value),
            ExprKind::Param(index) => self.compiler.parameters.get(usize::from(*index)),
            _ => None,
        };
        match value {
            Some(value) if !value.fits(expr.ty) => {
                Err(Error::internal(format!("value is not of type {}", expr.ty)))
            }
            value => Ok(value.cloned()),
        }
    }

    /// Emits an instruction that writes a register; the registers of `used` are free after it.
    fn emit(&mut self, op: Op, selection: usize, used: &[Operand]) -> Operand {
        let out = self.registers.take();
        self.instructions.push(Instruction { op, selection, out });
        self.release(used);
        Operand::Register(out)
    }

    /// Emits an instruction that writes no register.
    fn effect(&mut self, op: Op, selection: usize) {
        self.instructions.push(Instruction { op, selection, out: usize::MAX });
    }

    fn release(&mut self, used: &[Operand]) {
        for operand in used {
            if let Operand::Register(at) = operand {
                self.registers.give(*at);
            }
        }
    }
}

impl InSet {
    fn add(&mut self, value: &Datum) {
        self.is_empty = false;
        if value.is_null() {
            self.has_null = true;
            return;
        }
        let mut key = Vec::with_capacity(16);
        codec::comparison::encode_column(value, &mut key);
        self.keys.insert(&key);
    }
}

/// The function with this OID, if it takes and returns these types.
fn procedure_of(oid: u32, types: &[TypeId], ret: TypeId) -> Result<&'static Procedure> {
    let procedure = catalog::procedure(oid)
        .ok_or_else(|| Error::internal(format!("unknown built-in function {oid}")))?;
    let counted = types.len() == procedure.args.len()
        || types.len() > procedure.args.len() && procedure.repeats_last();
    let wanted = |at: usize| procedure.args.get(at).or_else(|| procedure.args.last()).copied();
    let wanted: Vec<TypeId> = (0..types.len()).map_while(wanted).collect();
    let takes = |(wanted, ty): (&TypeId, &TypeId)| wanted.is_pseudo() || same_form(*wanted, *ty);
    let returns = |meaning: ResolvedTypes| match meaning.type_of(procedure.ret) {
        // Some casts receive their result type from the call.
        Some(returned) => returned == TypeId::ANY || same_form(returned, ret),
        // If no argument determines the result type, any array type is allowed.
        None => ret.is_array(),
    };
    let fits = counted
        && wanted.iter().zip(types).all(takes)
        && ResolvedTypes::of(&wanted, types).is_some_and(returns);
    if !fits {
        let message = format!("function {oid} ({}) is called with {types:?}", procedure.name);
        return Err(Error::internal(message));
    }
    Ok(procedure)
}

/// Casts a value through its text form. NULL stays NULL.
pub(super) fn cast_by_text(value: Option<&Datum>, ty: TypeId, eval: &EvalContext) -> Result<Datum> {
    let Some(value) = value.filter(|value| !value.is_null()) else { return Ok(Datum::Null) };
    let mut text = String::new();
    format::write_text(value, &eval.format, &mut text);
    eval.meter.spend(text.len())?;
    format::read_text(ty, NO_TYPMOD, &text, eval)
}
