//! Assignment to an element or a slice of an array.
//!
//! An empty array takes the shape of the assigned value. An array of one dimension grows, with NULL
//! in the gap.

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;
use phantom_types::value::array::{Array, Dimension, count};
use phantom_types::{Column, Datum};

use super::{array, given, made};
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Kind};
use crate::{Kernel, oids};

fn wrong(message: &str) -> Error {
    Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message)
}

/// The dimension from one subscript to another.
fn between(lower: i32, upper: i32) -> Result<Dimension> {
    if lower > upper {
        return Err(wrong("upper bound cannot be less than lower bound"));
    }
    let length = i32::try_from(i64::from(upper) - i64::from(lower) + 1).unwrap_or(i32::MAX);
    Ok(Dimension { length, lower })
}

pub(crate) const ELEMENT: Kernel = Kernel::scalar(|arguments, cx| {
    let mut whole = Array::clone(given(&arguments[0]));
    whole.assign(&arguments[2..], &arguments[1], &|added| {
        cx.meter.afford(added * size_of::<Datum>())
    })?;
    Ok(made(whole))
});

pub(crate) const SLICE: Kernel = Kernel::scalar(|arguments, cx| {
    let (whole, is_given, ends) = (
        given(&arguments[0]),
        Int4::of(&arguments[2]),
        Array::assigned_subscripts(&arguments[3..])?,
    );
    let Some(values) = array(&arguments[1]) else { return Ok(arguments[0].clone()) };
    if !whole.is_empty() && ends.len() / 2 > whole.dimensions().len() {
        return Err(wrong("wrong number of array subscripts"));
    }
    let end = |at: usize| ends.get(at).copied().filter(|_| is_given >> at & 1 == 1);
    let dimension = |at: usize| {
        let own = whole.dimensions().get(at);
        let ends = end(2 * at)
            .or(own.map(|it| it.lower))
            .zip(end(2 * at + 1).or(own.map(|it| it.upper())));
        let (lower, upper) = ends.ok_or_else(|| {
            wrong("array slice subscript must provide both boundaries").with_detail(
                "When assigning to a slice of an empty array value, slice boundaries must be fully specified.",
            )
        })?;
        between(lower, upper)
    };
    let place = (0..whole.dimensions().len().max(ends.len() / 2)).map(dimension);
    assigned(whole, &place.collect::<Result<Vec<_>>>()?, values.elements(), &cx.meter)
});

/// A copy of `whole` with the leading `values` written to `place`, which has the same number of
/// dimensions.
fn assigned(whole: &Array, place: &[Dimension], values: &Column, meter: &Meter) -> Result<Datum> {
    let wanted = count(place)?;

    // Only an empty or one-dimensional array can grow.
    let dimensions = match (whole.dimensions(), place) {
        ([], _) => place.to_vec(),
        ([own], [new]) => vec![between(own.lower.min(new.lower), own.upper().max(new.upper()))?],
        (own, _)
            if own
                .iter()
                .zip(place)
                .all(|(own, new)| own.lower <= new.lower && new.upper() <= own.upper()) =>
        {
            own.to_vec()
        }
        _ => return Err(wrong("array subscript out of range")),
    };
    let length = count(&dimensions)?;
    if values.len() < wanted {
        return Err(wrong("source array too small"));
    }
    meter.afford(length * size_of::<Datum>())?;

    // Fill the result in row-major order, from `values` inside the slice.
    let (mut elements, mut taken) = (Column::with_capacity(whole.elements().ty(), length), 0);
    let mut at: Vec<i32> = dimensions.iter().map(|it| it.lower).collect();
    for _ in 0..length {
        if at.iter().zip(place).all(|(at, new)| (new.lower..=new.upper()).contains(at)) {
            elements.push(&values.datum(taken));
            taken += 1;
        } else {
            elements.push(&whole.element(&at));
        }

        // Advance the subscripts, the last one fastest.
        for (subscript, dimension) in at.iter_mut().zip(&dimensions).rev() {
            if *subscript < dimension.upper() {
                *subscript += 1;
                break;
            }
            *subscript = dimension.lower;
        }
    }
    Array::new(whole.ty(), dimensions, elements).map(made)
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("(anyarray, anyelement, VARIADIC int4) -> anyarray nonstrict", ELEMENT).oid(oids::ASSIGN_ELEMENT),
    function("(anyarray, anyarray, VARIADIC int4) -> anyarray nonstrict", SLICE).oid(oids::ASSIGN_SLICE),
];
