//! Kernels that build arrays: from elements, by concatenation, by slicing and by casting.
//!
//! They receive their result type, because an empty or all-NULL array does not reveal it.

use std::sync::Arc;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::value::array::{Array, DIMENSIONS_MAX, Dimension, count, too_deep};
use phantom_types::{Column, Datum, TypeId};

use super::{array, array_datum, is_same, strict_array};
use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Kind};

pub(crate) fn element_of(ty: TypeId) -> TypeId {
    ty.element().expect("the procedure returns an array")
}

fn mismatch(message: &str, detail: &str) -> Error {
    Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message).with_detail(detail)
}

/// `ARRAY[a, b]`
const OF_ELEMENTS: Kernel =
    Kernel::typed(|ty, arguments, _| Ok(array_datum(Array::of(ty, arguments))));

/// `ARRAY[[a, b], [c, d]]`: stacks arrays of the same type and shape.
const OF_ARRAYS: Kernel = Kernel::typed(|ty, arguments, _| {
    let parts = arguments.iter().filter_map(array).filter(|part| !part.is_empty());
    let parts: Vec<&Arc<Array>> = parts.collect();
    let Some(first) = parts.first() else { return Ok(array_datum(Array::empty(ty))) };
    let is_alike = |part: &&Arc<Array>| part.dimensions() == first.dimensions();
    if parts.len() < arguments.len() || !parts.iter().all(is_alike) {
        let message =
            "multidimensional arrays must have array expressions with matching dimensions";
        return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
    }
    if first.dimensions().len() == DIMENSIONS_MAX {
        return Err(too_deep(DIMENSIONS_MAX + 1));
    }
    let mut dimensions = vec![Dimension { length: parts.len() as i32, lower: 1 }];
    dimensions.extend(first.dimensions());
    count(&dimensions)?;
    let mut elements = Column::new(element_of(ty));
    for part in &parts {
        elements.append(part.elements());
    }
    Array::new(ty, dimensions, elements).map(array_datum)
});

pub(crate) const ARRAY_APPEND: Kernel =
    Kernel::typed(|ty, arguments, _| extended(ty, &arguments[0], &arguments[1], true));
const ARRAY_PREPEND: Kernel =
    Kernel::typed(|ty, arguments, _| extended(ty, &arguments[1], &arguments[0], false));

/// Appends or prepends an element. A NULL array counts as empty.
fn extended(ty: TypeId, source: &Datum, element: &Datum, at_end: bool) -> Result<Datum> {
    let empty = Arc::new(Array::empty(ty));
    let source = array(source).unwrap_or(&empty);
    if source.dimensions().len() > 1 {
        let message = "argument must be empty or one-dimensional array";
        return Err(Error::new(sqlstate::DATA_EXCEPTION, message));
    }
    let mut elements = Column::with_capacity(element_of(ty), source.len() + 1);
    if !at_end {
        elements.push(element);
    }
    elements.append(source.elements());
    if at_end {
        elements.push(element);
    }
    let lower = source.dimensions().first().map_or(1, |dimension| dimension.lower);
    let dimensions = vec![Dimension { length: elements.len() as i32, lower }];
    count(&dimensions)?;
    Array::new(ty, dimensions, elements).map(array_datum)
}

/// Concatenates two arrays. If one has a dimension less, it becomes an element of the other.
const ARRAY_CAT: Kernel = Kernel::typed(|ty, arguments, _| {
    let (Some(a), Some(b)) = (array(&arguments[0]), array(&arguments[1])) else {
        return Ok(arguments[usize::from(arguments[0].is_null())].clone());
    };
    if a.is_empty() || b.is_empty() {
        return Ok(arguments[usize::from(a.is_empty() && !b.is_empty())].clone());
    }
    let (left, right) = (a.dimensions(), b.dimensions());
    let incompatible = |detail: &str| mismatch("cannot concatenate incompatible arrays", detail);
    let (mut dimensions, added, rest, detail) = match left.len() as i32 - right.len() as i32 {
        0 => {
            let detail =
                "Arrays with differing element dimensions are not compatible for concatenation.";
            (left.to_vec(), right[0].length, &right[1..], detail)
        }
        difference @ (-1 | 1) => {
            let (outer, inner) = if difference < 0 { (right, left) } else { (left, right) };
            let detail = "Arrays with differing dimensions are not compatible for concatenation.";
            (outer.to_vec(), 1, inner, detail)
        }
        _ => {
            return Err(incompatible(&format!(
                "Arrays of {} and {} dimensions are not compatible for concatenation.",
                left.len(),
                right.len()
            )));
        }
    };
    if dimensions[1..] != *rest {
        return Err(incompatible(detail));
    }
    dimensions[0].length = dimensions[0].length.saturating_add(added);
    count(&dimensions)?;
    let mut elements = a.elements().clone();
    elements.append(b.elements());
    Array::new(ty, dimensions, elements).map(array_datum)
});

const ARRAY_REMOVE: Kernel = Kernel::typed(|ty, arguments, _| {
    let Some(whole) = array(&arguments[0]) else { return Ok(Datum::Null) };
    if whole.dimensions().len() > 1 {
        let message = "removing elements from multidimensional arrays is not supported";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let stays = |row: &u32| !is_same(whole.elements(), *row as usize, &arguments[1]);
    let rows: Vec<u32> = (0..whole.len() as u32).filter(stays).collect();
    let lower = whole.dimensions().first().map_or(1, |dimension| dimension.lower);
    let elements = whole.elements().gather(&rows);
    if rows.is_empty() {
        return Ok(array_datum(Array::empty(ty)));
    }
    Array::new(ty, vec![Dimension { length: rows.len() as i32, lower }], elements).map(array_datum)
});

const ARRAY_REPLACE: Kernel = Kernel::typed(|ty, arguments, _| {
    let Some(whole) = array(&arguments[0]) else { return Ok(Datum::Null) };
    let mut elements = Column::with_capacity(element_of(ty), whole.len());
    for row in 0..whole.len() {
        if is_same(whole.elements(), row, &arguments[1]) {
            elements.push(&arguments[2]);
        } else {
            elements.push_from(whole.elements(), row);
        }
    }
    Array::new(ty, whole.dimensions().to_vec(), elements).map(array_datum)
});

/// `array_fill(value, lengths[, lower bounds])`
const ARRAY_FILL: Kernel = Kernel::typed(|ty, arguments, cx| {
    let null = |message| Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message);
    let numbers = |datum: &Datum| -> Result<Vec<i32>> {
        let whole = array(datum)
            .ok_or_else(|| null("dimension array or low bound array cannot be null"))?;
        if whole.dimensions().len() > 1 {
            let detail = "Dimension array must be one dimensional.";
            return Err(mismatch("wrong number of array subscripts", detail));
        }
        if whole.elements().nulls().any() {
            return Err(null("dimension values cannot be null"));
        }
        Ok((0..whole.len()).map(|row| Int4::of(&whole.elements().datum(row))).collect())
    };
    let lengths = numbers(&arguments[1])?;
    let lowers = match arguments.get(2) {
        None => vec![1; lengths.len()],
        Some(lowers) => numbers(lowers)?,
    };
    if lowers.len() != lengths.len() {
        let detail = "Low bound array has different size than dimensions array.";
        return Err(mismatch("wrong number of array subscripts", detail));
    }
    if lengths.len() > DIMENSIONS_MAX {
        return Err(too_deep(lengths.len()));
    }
    let dimensions = lengths.into_iter().zip(lowers);
    let dimensions: Vec<Dimension> =
        dimensions.map(|(length, lower)| Dimension { length, lower }).collect();
    let elements = count(&dimensions)?;
    let bytes = elements.saturating_mul(size_of::<Datum>() + arguments[0].heap_bytes());
    cx.meter.afford(bytes)?;
    cx.meter.spend(bytes)?;
    let elements = Column::constant(element_of(ty), &arguments[0], elements);
    Array::new(ty, dimensions, elements).map(array_datum)
});

/// `array[i, ..]`
const SUBSCRIPT: Kernel = Kernel::scalar(|arguments, _| {
    let subscripts: Vec<i32> = arguments[1..].iter().map(Int4::of).collect();
    Ok(strict_array(&arguments[0]).element(&subscripts))
});

/// `array[i:j, ..]`: the array, a bitmask of the bounds that are given (two bits per dimension),
/// and all bounds.
pub(crate) const SLICE: Kernel = Kernel::scalar(|arguments, _| {
    let is_given = Int4::of(&arguments[1]);
    let end = |at: usize| {
        let value = arguments.get(at + 2).map(Int4::of);
        value.filter(|_| is_given >> at & 1 == 1)
    };
    let bounds: Vec<_> =
        (0..arguments.len() - 2).step_by(2).map(|at| (end(at), end(at + 1))).collect();
    Ok(array_datum(strict_array(&arguments[0]).slice(&bounds)))
});

const TRIM_ARRAY: Kernel = Kernel::scalar(|arguments, _| {
    let (whole, n) = (strict_array(&arguments[0]), Int4::of(&arguments[1]));
    let length = whole.dimensions().first().map_or(0, |dimension| dimension.length);
    if !(0..=length).contains(&n) {
        let message = format!("number of elements to trim must be between 0 and {length}");
        return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
    }
    let Some(dimension) = whole.dimensions().first() else { return Ok(arguments[0].clone()) };
    if n == length {
        return Ok(array_datum(Array::empty(whole.ty())));
    }
    Ok(array_datum(whole.slice(&[(None, Some(dimension.upper() - n))])))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("array_append(anycompatiblearray, anycompatible)", ARRAY_APPEND),
    function("array_prepend(anycompatible, anycompatiblearray)", ARRAY_PREPEND),
    function("array_cat(anycompatiblearray, anycompatiblearray)", ARRAY_CAT),
    function("array_fill(anyelement, int4[])", ARRAY_FILL),
    function("array_fill(anyelement, int4[], int4[])", ARRAY_FILL),
    function("array_remove(anycompatiblearray, anycompatible)", ARRAY_REMOVE),
    function("array_replace(anycompatiblearray, anycompatible, anycompatible)", ARRAY_REPLACE),
    function("trim_array(anyarray, int4)", TRIM_ARRAY),
    // Constructs that PostgreSQL handles in its grammar.
    function("(VARIADIC anynonarray) -> anyarray nonstrict", OF_ELEMENTS).oid(9020),
    function("(VARIADIC anyarray) -> anyarray nonstrict", OF_ARRAYS).oid(9021),
    function("(anyarray, VARIADIC int4) -> anyelement", SUBSCRIPT.in_constant_time()).oid(9022),
    function("(anyarray, VARIADIC int4) -> anyarray", SLICE).oid(9023),
];
