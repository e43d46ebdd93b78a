//! Evaluates an expression for one row. Point plans, VALUES and LIMIT use it; a scan has programs
//! over batches.
//!
//! It recurses as deep as the expression is, which `bound::depth` bounds.

mod pure;

use std::cell::Cell;
use std::cmp::Ordering;

use phantom_base::{Error, Result};
use phantom_functions::catalog;
use phantom_functions::catalog::Procedure;
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId, format};
pub use pure::{RAISE_ROUTINE, call_pure, catches, fire_pure};

use crate::bound::{Expr, ExprKind, Pure, Test};

/// The row that columns are read from.
pub trait Columns {
    /// The value of a column by relation and 1-based number.
    fn column(&self, relation: u16, attnum: u16) -> Result<Datum>;
}

/// No row: for expressions that the binder has found to read no columns.
pub struct NoColumns;

impl Columns for NoColumns {
    fn column(&self, relation: u16, attnum: u16) -> Result<Datum> {
        Err(Error::internal(format!("column {relation}.{attnum} is read without a row")))
    }
}

/// A row of relation 0 as values.
impl Columns for [Datum] {
    #[inline]
    fn column(&self, relation: u16, attnum: u16) -> Result<Datum> {
        let value = usize::from(attnum).checked_sub(1).and_then(|at| self.get(at));
        match value {
            Some(value) if relation == 0 => Ok(value.clone()),
            _ => Err(Error::internal(format!("column {relation}.{attnum} is not in the row"))),
        }
    }
}

/// A function by its OID.
#[inline]
fn procedure(oid: u32) -> Result<&'static Procedure> {
    catalog::procedure(oid)
        .ok_or_else(|| Error::internal(format!("unknown built-in function {oid}")))
}

/// Evaluates `needle operator ANY (array)`, or ALL. Returns `None`, for NULL, if no element decides
/// the result and some comparison is NULL.
pub fn any_of(
    (procedure, all): (&Procedure, bool),
    needle: &Datum,
    array: &Datum,
    eval: &EvalContext,
) -> Result<Option<bool>> {
    let array = match array {
        Datum::Array(array) => array,
        Datum::Null => return Ok(None),
        _ => return Err(Error::internal("operand of ANY is not an array")),
    };
    let mut unknown = false;
    for row in 0..array.len() {
        let element = array.elements().datum(row);
        match procedure.call(&[needle.clone(), element], eval)?.as_bool() {
            Some(value) if value != all => return Ok(Some(value)),
            Some(_) => {}
            None => unknown = true,
        }
    }
    Ok(if unknown { None } else { Some(all) })
}

/// The result of IS NULL, IS TRUE and their like.
#[inline]
fn passes(test: Test, value: &Datum) -> bool {
    match test {
        Test::Null | Test::Unknown => value.is_null(),
        Test::True => value.as_bool() == Some(true),
        Test::False => value.as_bool() == Some(false),
    }
}

/// The inputs of an evaluation other than the row.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    /// The statement's parameters.
    pub parameters: &'a [Datum],
    /// The statement's time and session.
    pub eval: &'a EvalContext,
    /// The value of the step before, until it is read.
    previous: Option<&'a Cell<Option<Datum>>>,
}

impl<'a> Scope<'a> {
    /// The scope of a statement.
    #[inline]
    pub fn new(parameters: &'a [Datum], eval: &'a EvalContext) -> Self {
        Self { parameters, eval, previous: None }
    }
}

impl Scope<'_> {
    /// The value of an expression for a row.
    ///
    /// # Errors
    /// Errors from the functions; `XX000` for an expression that the binder would not produce.
    pub fn value<C: Columns + ?Sized>(&self, expr: &Expr, row: &C) -> Result<Datum> {
        match &expr.kind {
            ExprKind::Const(value) => Ok(value.clone()),
            ExprKind::Param(index) => {
                self.parameters.get(usize::from(*index)).cloned().ok_or_else(|| {
                    Error::internal(format!("parameter ${} has no value", index + 1))
                })
            }
            ExprKind::Column { relation, attnum } => row.column(*relation, *attnum),
            ExprKind::GroupKey(_) | ExprKind::AggregateRef(_) => {
                Err(Error::internal("group value is read outside an aggregation"))
            }
            ExprKind::Call(oid, arguments) => self.function((*oid, expr.ty), arguments, row),
            ExprKind::Pure(pure, arguments) => self.pure(pure, arguments, row),
            ExprKind::CastByText(value) => self.cast_by_text(value, expr, row),
            ExprKind::Relabel(value) | ExprKind::Collate(_, value) => self.value(value, row),
            ExprKind::And(of) => self.connective(of, row, false),
            ExprKind::Or(of) => self.connective(of, row, true),
            ExprKind::Not(of) => Ok(match self.truth(of, row)? {
                None => Datum::Null,
                Some(value) => Datum::Bool(!value),
            }),
            ExprKind::Is(test, of) => Ok(Datum::Bool(passes(*test, &self.value(of, row)?))),
            ExprKind::Distinct(equal, left, right) => {
                let (left, right) = (self.value(left, row)?, self.value(right, row)?);
                self.distinct(*equal, left, right)
            }
            ExprKind::Case { whens, otherwise } => {
                for (condition, value) in whens {
                    if self.is_true(condition, row)? {
                        return self.value(value, row);
                    }
                }
                otherwise.as_ref().map_or(Ok(Datum::Null), |value| self.value(value, row))
            }
            ExprKind::Coalesce(of) => self.coalesce(of, row),
            ExprKind::NullIf(equal, left, right) => {
                let (left, right) = (self.value(left, row)?, self.value(right, row)?);
                let same = self.call(*equal, &[left.clone(), right])?;
                Ok(if same.as_bool() == Some(true) { Datum::Null } else { left })
            }
            ExprKind::Extreme { greatest, of } => self.extreme(*greatest, of, row),
            ExprKind::In { equal, needle, list } => self.is_in(*equal, needle, list, row),
            ExprKind::AnyOf { procedure: oid, all, needle, array } => {
                let (needle, array) = (self.value(needle, row)?, self.value(array, row)?);
                let found = any_of((procedure(*oid)?, *all), &needle, &array, self.eval)?;
                Ok(found.map_or(Datum::Null, Datum::Bool))
            }
            ExprKind::Steps(steps) => self.steps(steps, row),
            ExprKind::Subquery(_) => Err(Error::internal("subquery is evaluated without storage")),
            ExprKind::Previous => self
                .previous
                .and_then(Cell::take)
                .ok_or_else(|| Error::internal("chain value is read outside a chain")),
        }
    }

    /// Calls a built-in function. One or two arguments need no allocation.
    fn function<C: Columns + ?Sized>(
        &self,
        (oid, ty): (u32, TypeId),
        arguments: &[Expr],
        row: &C,
    ) -> Result<Datum> {
        let (held, procedure) = (self.eval.meter.held(), procedure(oid)?);
        let value = match arguments {
            [only] => procedure.call_as(ty, &[self.value(only, row)?], self.eval),
            [left, right] => {
                procedure.call_as(ty, &[self.value(left, row)?, self.value(right, row)?], self.eval)
            }
            _ => {
                let values: Result<Vec<Datum>> =
                    arguments.iter().map(|argument| self.value(argument, row)).collect();
                procedure.call_as(ty, &values?, self.eval)
            }
        }?;
        self.eval.meter.keep(held, value.heap_bytes())?;
        Ok(value)
    }

    #[inline(never)]
    fn pure<C: Columns + ?Sized>(&self, pure: &Pure, arguments: &[Expr], row: &C) -> Result<Datum> {
        let held = self.eval.meter.held();
        let values: Result<_> =
            arguments.iter().map(|argument| self.value(argument, row)).collect();
        let value = call_pure(pure, values?, self.eval)?;
        self.eval.meter.keep(held, value.heap_bytes())?;
        Ok(value)
    }

    fn coalesce<C: Columns + ?Sized>(&self, of: &[Expr], row: &C) -> Result<Datum> {
        for candidate in of {
            let value = self.value(candidate, row)?;
            if !value.is_null() {
                return Ok(value);
            }
        }
        Ok(Datum::Null)
    }

    fn steps<C: Columns + ?Sized>(&self, steps: &[Expr], row: &C) -> Result<Datum> {
        let held = self.eval.meter.held();
        let previous = Cell::new(None);
        let scope = Scope { previous: Some(&previous), ..*self };
        for (at, step) in steps.iter().enumerate() {
            let value = if at == 0 { self.value(step, row)? } else { scope.value(step, row)? };
            self.eval.meter.keep(held, value.heap_bytes())?;
            previous.set(Some(value));
        }
        previous.take().ok_or_else(|| Error::internal("empty chain"))
    }

    /// Whether a condition is true: neither false nor NULL.
    pub fn is_true<C: Columns + ?Sized>(&self, condition: &Expr, row: &C) -> Result<bool> {
        Ok(self.truth(condition, row)? == Some(true))
    }

    fn truth<C: Columns + ?Sized>(&self, condition: &Expr, row: &C) -> Result<Option<bool>> {
        Ok(self.value(condition, row)?.as_bool())
    }

    #[inline]
    fn call(&self, oid: u32, values: &[Datum]) -> Result<Datum> {
        procedure(oid)?.call(values, self.eval)
    }

    fn cast_by_text<C: Columns + ?Sized>(
        &self,
        value: &Expr,
        expr: &Expr,
        row: &C,
    ) -> Result<Datum> {
        let datum = self.value(value, row)?;
        if datum.is_null() {
            return Ok(Datum::Null);
        }
        // Check the budget first: an event loop must give up on a large value before converting it.
        self.eval.meter.afford(datum.heap_bytes())?;
        let mut text = String::new();
        format::write_text(&datum, &self.eval.format, &mut text);
        self.eval.meter.spend(text.len())?;
        self.eval.meter.grow(text.len())?;
        format::read_text(expr.ty, NO_TYPMOD, &text, self.eval)
    }

    /// AND (`decides` false) and OR (`decides` true): the first operand that decides, else NULL if
    /// one was NULL.
    fn connective<C: Columns + ?Sized>(
        &self,
        of: &[Expr],
        row: &C,
        decides: bool,
    ) -> Result<Datum> {
        let mut unknown = false;
        for operand in of {
            match self.truth(operand, row)? {
                Some(value) if value == decides => return Ok(Datum::Bool(decides)),
                Some(_) => {}
                None => unknown = true,
            }
        }
        Ok(if unknown { Datum::Null } else { Datum::Bool(!decides) })
    }

    #[inline]
    fn distinct(&self, equal: u32, left: Datum, right: Datum) -> Result<Datum> {
        if left.is_null() || right.is_null() {
            return Ok(Datum::Bool(left.is_null() != right.is_null()));
        }
        let same = self.call(equal, &[left, right])?;
        Ok(Datum::Bool(same.as_bool() != Some(true)))
    }

    fn extreme<C: Columns + ?Sized>(&self, greatest: bool, of: &[Expr], row: &C) -> Result<Datum> {
        let wanted = if greatest { Ordering::Greater } else { Ordering::Less };
        let mut best = Datum::Null;
        for candidate in of {
            let value = self.value(candidate, row)?;
            if !value.is_null() && (best.is_null() || value.compare(&best) == wanted) {
                best = value;
            }
        }
        Ok(best)
    }

    fn is_in<C: Columns + ?Sized>(
        &self,
        equal: u32,
        needle: &Expr,
        list: &[Expr],
        row: &C,
    ) -> Result<Datum> {
        let needle = self.value(needle, row)?;
        let mut unknown = false;
        for candidate in list {
            let candidate = self.value(candidate, row)?;
            match self.call(equal, &[needle.clone(), candidate])?.as_bool() {
                Some(true) => return Ok(Datum::Bool(true)),
                Some(false) => {}
                None => unknown = true,
            }
        }
        Ok(if unknown { Datum::Null } else { Datum::Bool(false) })
    }
}
