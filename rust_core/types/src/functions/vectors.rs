//! pgvector's functions, operators and casts.

use std::sync::Arc;

use phantom_base::{Error, Result, sqlstate};

use super::lanes::{Bool, Float8, Int4, Kind, Vector, binary, by_row};
use crate::float::parse_real;
use crate::vector::{self, check_dimensions, check_element, check_same, computed, distance};
use crate::{Array, Column, Datum, Kernel, Meter, Nulls, TypeId, ValueRef, Values};

/// Checks the operands of a distance, and charges for it.
fn measured(a: &[f32], b: &[f32], meter: &Meter) -> Result<()> {
    check_same(a.len(), b.len())?;
    meter.spend(a.len())
}

binary! {
    L2_DISTANCE(Vector, Vector) -> Float8 = |a, b, meter| {
        measured(a, b, meter).map(|()| f64::from(distance::l2_squared(a, b)).sqrt())
    };
    NEGATIVE_INNER_PRODUCT(Vector, Vector) -> Float8 = |a, b, meter| {
        measured(a, b, meter).map(|()| -f64::from(distance::inner_product(a, b)))
    };
    COSINE_DISTANCE(Vector, Vector) -> Float8 = |a, b, meter| {
        measured(a, b, meter).map(|()| distance::cosine(a, b))
    };
}

by_row! {
    L1_DISTANCE(Vector, Vector) -> Float8 = |a, b| {
        check_same(a.len(), b.len()).map(|()| distance::l1(a, b).into())
    };
    INNER_PRODUCT(Vector, Vector) -> Float8 = |a, b| {
        check_same(a.len(), b.len()).map(|()| distance::inner_product(a, b).into())
    };
    L2_SQUARED_DISTANCE(Vector, Vector) -> Float8 = |a, b| {
        check_same(a.len(), b.len()).map(|()| distance::l2_squared(a, b).into())
    };
    DIMS(Vector) -> Int4 = |a| Ok(a.len() as i32);
    NORM(Vector) -> Float8 = |a| Ok(distance::norm(a));
    L2_NORMALIZE(Vector) -> Vector = |a| {
        distance::normalized(a).map_or_else(|| Ok(vec![0.0; a.len()].into()), computed)
    };
    ADD(Vector, Vector) -> Vector = |a, b| pairwise(a, b, |a, b| a + b);
    SUB(Vector, Vector) -> Vector = |a, b| pairwise(a, b, |a, b| a - b);
    MUL(Vector, Vector) -> Vector = |a, b| multiply(a, b);
    CONCAT(Vector, Vector) -> Vector = |a, b| {
        check_dimensions(a.len() + b.len()).map(|()| [&a[..], b].concat().into())
    };
    EQ(Vector, Vector) -> Bool = |a, b| Ok(vector::compare(a, b).is_eq());
    NE(Vector, Vector) -> Bool = |a, b| Ok(vector::compare(a, b).is_ne());
    LT(Vector, Vector) -> Bool = |a, b| Ok(vector::compare(a, b).is_lt());
    LE(Vector, Vector) -> Bool = |a, b| Ok(vector::compare(a, b).is_le());
    GT(Vector, Vector) -> Bool = |a, b| Ok(vector::compare(a, b).is_gt());
    GE(Vector, Vector) -> Bool = |a, b| Ok(vector::compare(a, b).is_ge());
    CMP(Vector, Vector) -> Int4 = |a, b| Ok(vector::compare(a, b) as i32);
    // The cast that applies a modifier.
    FIT(Vector, Int4) -> Vector = |a, typmod| {
        vector::check_typmod(a.len(), typmod).map(|()| Arc::clone(a))
    };
}

fn pairwise(a: &[f32], b: &[f32], combine: fn(f32, f32) -> f32) -> Result<Arc<[f32]>> {
    check_same(a.len(), b.len())?;
    computed(a.iter().zip(b).map(|(a, b)| combine(*a, *b)))
}

fn multiply(a: &[f32], b: &[f32]) -> Result<Arc<[f32]>> {
    check_same(a.len(), b.len())?;
    let has_vanished = |(a, b): (&f32, &f32)| a * b == 0.0 && *a != 0.0 && *b != 0.0;
    // The first element that fails decides the error.
    if a.iter().zip(b).take_while(|(a, b)| (*a * *b).is_finite()).any(has_vanished) {
        let message = "value out of range: underflow";
        return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    pairwise(a, b, |a, b| a * b)
}

/// `subvector(vector, start, count)`, which counts from 1 and clips like `substring`.
pub(crate) const SUBVECTOR: Kernel = Kernel::scalar(|arguments, _| {
    let whole = Vector::of(&arguments[0]);
    let (start, count) = (i64::from(Int4::of(&arguments[1])), i64::from(Int4::of(&arguments[2])));
    let clip = |position: i64| (position - 1).clamp(0, whole.len() as i64) as usize;
    let part = whole.get(clip(start)..clip(start + count)).unwrap_or_default();
    check_dimensions(part.len())?;
    Ok(Datum::Vector(part.into()))
});

/// The cast from an array of numbers.
pub(crate) const FROM_ARRAY: Kernel = Kernel::scalar(|arguments, _| {
    let Datum::Array(array) = &arguments[0] else { panic!("{:?} is no array", arguments[0]) };
    if array.dimensions().len() > 1 {
        return Err(Error::new(sqlstate::DATA_EXCEPTION, "array must be 1-D"));
    }
    if array.elements().nulls().any() {
        return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls"));
    }
    check_dimensions(array.len())?;
    let element = |at| match array.elements().value(at) {
        ValueRef::Int4(value) => Ok(value as f32),
        ValueRef::Float4(value) => check_element(value),
        ValueRef::Float8(value) => check_element(value as f32),
        ValueRef::Numeric(value) => check_element(parse_real(&value.to_string())?),
        other => panic!("{other:?} is no element of a vector"),
    };
    (0..array.len()).map(element).collect::<Result<_>>().map(Datum::Vector)
});

/// The cast to `real[]`.
pub(crate) const TO_ARRAY: Kernel = Kernel::scalar(|arguments, _| {
    let vector = Vector::of(&arguments[0]);
    let (values, nulls) = (Values::Float4(vector.to_vec()), Nulls::none(vector.len()));
    let elements = Column::from_parts(TypeId::FLOAT4, values, nulls);
    Ok(Datum::Array(Array::list(TypeId::FLOAT4_ARRAY, elements).into()))
});
