//! Assignment to an element or a slice of an array.
//!
//! An empty array takes the shape of the assigned value. An array of one dimension grows, with NULL
//! in the gap.

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;
use phantom_types::value::array::{Array, Dimension, count};
use phantom_types::{Column, Datum};

use super::{array, array_datum, strict_array};
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Kind};
use crate::{Kernel, oids};

fn subscript_error(message: &str) -> Error {
    Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message)
}

/// The dimension from one subscript to another.
fn between(lower: i32, upper: i32) -> Result<Dimension> {
    if lower > upper {
        return Err(subscript_error("upper bound cannot be less than lower bound"));
    }
    let length = i32::try_from(i64::from(upper) - i64::from(lower) + 1).unwrap_or(i32::MAX);
    Ok(Dimension { length, lower })
}

/// `array[i, ..] = value`. The arguments are the array, the value and the subscripts.
pub(crate) const ELEMENT: Kernel = Kernel::scalar(|arguments, cx| {
    let mut whole = Array::clone(strict_array(&arguments[0]));
    whole.assign(&arguments[2..], &arguments[1], &|added| {
        cx.meter.afford(added * size_of::<Datum>())
    })?;
    Ok(array_datum(whole))
});

/// `array[i:j, ..] = values`. The arguments are the array, the values, a bitmask of the bounds that are
/// given, and all bounds.
pub(crate) const SLICE: Kernel = Kernel::scalar(|arguments, cx| {
    let (whole, is_given, ends) = (
        strict_array(&arguments[0]),
        Int4::of(&arguments[2]),
        Array::assigned_subscripts(&arguments[3..])?,
    );
    let Some(values) = array(&arguments[1]) else { return Ok(arguments[0].clone()) };
    if !whole.is_empty() && ends.len() / 2 > whole.dimensions().len() {
        return Err(subscript_error("wrong number of array subscripts"));
    }
    let end = |at: usize| ends.get(at).copied().filter(|_| is_given >> at & 1 == 1);
    let dimension = |at: usize| {
        let own = whole.dimensions().get(at);
        let ends = end(2 * at)
            .or(own.map(|bounds| bounds.lower))
            .zip(end(2 * at + 1).or(own.map(|bounds| bounds.upper())));
        let (lower, upper) = ends.ok_or_else(|| {
            subscript_error("array slice subscript must provide both boundaries").with_detail(
                "When assigning to a slice of an empty array value, slice boundaries must be fully specified.",
            )
        })?;
        between(lower, upper)
    };
    let place = (0..whole.dimensions().len().max(ends.len() / 2)).map(dimension);
    assigned(whole, &place.collect::<Result<Vec<_>>>()?, values.elements(), &cx.meter)
});

/// A copy of `target` with the leading `values` written to `slice`, which has the same number of dimensions.
fn assigned(target: &Array, slice: &[Dimension], values: &Column, meter: &Meter) -> Result<Datum> {
    let slice_length = count(slice)?;

    // Only an empty or one-dimensional array can grow.
    let dimensions = match (target.dimensions(), slice) {
        ([], _) => slice.to_vec(),
        ([current], [new]) => {
            vec![between(current.lower.min(new.lower), current.upper().max(new.upper()))?]
        }
        (current, _)
            if current.iter().zip(slice).all(|(current, new)| {
                current.lower <= new.lower && new.upper() <= current.upper()
            }) =>
        {
            current.to_vec()
        }
        _ => return Err(subscript_error("array subscript out of range")),
    };
    let length = count(&dimensions)?;
    if values.len() < slice_length {
        return Err(subscript_error("source array too small"));
    }
    meter.afford(length * size_of::<Datum>())?;

    // Fill the result in row-major order, from `values` inside the slice.
    let (mut elements, mut taken) = (Column::with_capacity(target.elements().ty(), length), 0);
    let mut at: Vec<i32> = dimensions.iter().map(|dimension| dimension.lower).collect();
    for _ in 0..length {
        if at.iter().zip(slice).all(|(at, new)| (new.lower..=new.upper()).contains(at)) {
            elements.push(&values.datum(taken));
            taken += 1;
        } else {
            elements.push(&target.element(&at));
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
    Array::new(target.ty(), dimensions, elements).map(array_datum)
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("(anyarray, anyelement, VARIADIC int4) -> anyarray nonstrict", ELEMENT).oid(oids::ASSIGN_ELEMENT),
    function("(anyarray, anyarray, VARIADIC int4) -> anyarray nonstrict", SLICE).oid(oids::ASSIGN_SLICE),
];
