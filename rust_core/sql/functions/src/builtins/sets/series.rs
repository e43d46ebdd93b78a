//! `generate_series` and `generate_subscripts`, which produce rows lazily.

use std::cmp::Ordering;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Column, Datum, EvalContext, Interval, Nulls, Numeric, TypeId, Values};

use super::{Rows, RowsFn};
use crate::Kernel;
use crate::builtins::arrays;
use crate::builtins::lanes::{Bool, Int4, Kind};
use crate::builtins::numeric::NUMERIC_ADD;
use crate::builtins::times::interval::{
    ADD_IN_ZONE, TIMESTAMP_PL_INTERVAL, TIMESTAMPTZ_PL_INTERVAL,
};

fn invalid_parameter(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn zero_step_error() -> Error {
    invalid_parameter("step size cannot equal zero")
}

/// An ascending or descending series of integers.
struct Integers {
    ty: TypeId,
    next: Option<i64>,
    stop: i64,
    step: i64,
}

impl Rows for Integers {
    fn next(&mut self, most: usize, _: &EvalContext) -> Result<Vec<Column>> {
        let mut values: Vec<i64> = Vec::new();
        while let Some(next) = self.next.filter(|_| values.len() < most) {
            if if self.step > 0 { next > self.stop } else { next < self.stop } {
                self.next = None;
                break;
            }
            values.push(next);
            self.next = next.checked_add(self.step);
        }
        if values.is_empty() {
            return Ok(Vec::new());
        }
        let nulls = Nulls::none(values.len());
        let values = if self.ty == TypeId::INT4 {
            // The values lie between two int4 bounds, so the cast is lossless.
            Values::Int4(values.into_iter().map(|value| value as i32).collect())
        } else {
            Values::Int8(values)
        };
        Ok(vec![Column::from_parts(self.ty, values, nulls)])
    }

    fn size_bytes(&self) -> usize {
        0
    }
}

/// `generate_series(start, stop[, step])` of int4 and int8.
pub(crate) const GENERATE_SERIES: RowsFn = |types, arguments, _| {
    let number = |at: usize| arguments.get(at).and_then(Datum::as_i64);
    let (start, stop, step) = (number(0), number(1), number(2).unwrap_or(1));
    if step == 0 {
        return Err(zero_step_error());
    }
    let stop = stop.ok_or_else(|| Error::internal("generate_series() has no stop value"))?;
    Ok(Box::new(Integers { ty: types[0], next: start, stop, step }))
};

/// `generate_subscripts(array, dimension[, reverse])`
pub(crate) const GENERATE_SUBSCRIPTS: RowsFn = |types, arguments, _| {
    let at = usize::try_from(Int4::of(&arguments[1])).ok().and_then(|at| at.checked_sub(1));
    let dimension =
        at.and_then(|at| arrays::strict_array(&arguments[0]).dimensions().get(at).copied());
    let is_reverse = arguments.get(2).is_some_and(Bool::of);
    let (next, stop, step) = match dimension {
        None => (None, 0, 1),
        Some(of) if is_reverse => (Some(of.upper().into()), of.lower.into(), -1),
        Some(of) => (Some(of.lower.into()), of.upper().into(), 1),
    };
    Ok(Box::new(Integers { ty: types[0], next, stop, step }))
};

/// A series of any type that supports addition.
struct Steps {
    ty: TypeId,
    next: Option<Datum>,
    stop: Datum,
    step: Datum,
    add: Kernel,
    /// A third argument of `add`.
    zone: Option<Datum>,
    /// How a value past the end compares with `stop`.
    beyond: Ordering,
}

impl Rows for Steps {
    fn next(&mut self, most: usize, cx: &EvalContext) -> Result<Vec<Column>> {
        let mut column = Column::new(self.ty);
        while let Some(next) = self.next.take_if(|_| column.len() < most) {
            if next.compare(&self.stop) == self.beyond {
                break;
            }
            column.push(&next);
            let operands = [next, self.step.clone(), self.zone.clone().unwrap_or(Datum::Null)];
            let count = 2 + usize::from(self.zone.is_some());
            self.next = Some(self.add.call((true, self.ty), &operands[..count], cx)?);
        }
        Ok(if column.is_empty() { Vec::new() } else { vec![column] })
    }

    fn size_bytes(&self) -> usize {
        0
    }
}

fn steps(
    ty: TypeId,
    arguments: &[Datum],
    (step, sign): (Datum, Ordering),
    add: Kernel,
) -> Result<Box<dyn Rows>> {
    if sign.is_eq() {
        return Err(zero_step_error());
    }
    let (next, stop) = (Some(arguments[0].clone()), arguments[1].clone());
    Ok(Box::new(Steps { ty, next, stop, step, add, zone: arguments.get(3).cloned(), beyond: sign }))
}

pub(crate) const GENERATE_SERIES_NUMERIC: RowsFn = |types, arguments, _| {
    for (value, what) in arguments.iter().zip(["start value", "stop value", "step size"]) {
        if let Datum::Numeric(value) = value
            && !value.is_finite()
        {
            let kind = if value.is_nan() { "NaN" } else { "infinity" };
            return Err(invalid_parameter(format!("{what} cannot be {kind}")));
        }
    }
    let one = || Datum::Numeric(Numeric::from_i128(1, 0));
    let step = arguments.get(2).cloned().unwrap_or_else(one);
    let sign = match &step {
        Datum::Numeric(step) => step.signum().cmp(&0),
        _ => Ordering::Equal,
    };
    steps(types[0], arguments, (step, sign), NUMERIC_ADD)
};

fn by_interval(types: &[TypeId], arguments: &[Datum], add: Kernel) -> Result<Box<dyn Rows>> {
    let nothing = Datum::Interval(Interval { months: 0, days: 0, micros: 0 });
    let step = arguments[2].clone();
    let sign = step.compare(&nothing);
    steps(types[0], arguments, (step, sign), add)
}

pub(crate) const GENERATE_SERIES_TIMESTAMP: RowsFn =
    |types, arguments, _| by_interval(types, arguments, TIMESTAMP_PL_INTERVAL);
pub(crate) const GENERATE_SERIES_TIMESTAMPTZ: RowsFn =
    |types, arguments, _| by_interval(types, arguments, TIMESTAMPTZ_PL_INTERVAL);
pub(super) const GENERATE_SERIES_IN_ZONE: RowsFn =
    |types, arguments, _| by_interval(types, arguments, ADD_IN_ZONE);
