//! pgvector's functions, operators and casts.

use std::sync::Arc;

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;
use phantom_types::float::{compare_vectors, parse_real};
use phantom_types::vector::{check_dimensions, check_element, check_same, computed, distance};
use phantom_types::{Array, Column, Datum, Nulls, TypeId, ValueRef, Values, vector};

use super::definition::{Function, function};
use super::lanes::{Bool, Float4, Float8, Int4, Kind, Vector, binary, by_row};
use crate::Kernel;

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
    CONCAT(Vector, Vector) -> Vector = |a, b| concat(a, b);
    EQ(Vector, Vector) -> Bool = |a, b| Ok(compare_vectors(a, b).is_eq());
    NE(Vector, Vector) -> Bool = |a, b| Ok(compare_vectors(a, b).is_ne());
    LT(Vector, Vector) -> Bool = |a, b| Ok(compare_vectors(a, b).is_lt());
    LE(Vector, Vector) -> Bool = |a, b| Ok(compare_vectors(a, b).is_le());
    GT(Vector, Vector) -> Bool = |a, b| Ok(compare_vectors(a, b).is_gt());
    GE(Vector, Vector) -> Bool = |a, b| Ok(compare_vectors(a, b).is_ge());
    CMP(Vector, Vector) -> Int4 = |a, b| Ok(compare_vectors(a, b) as i32);
    // RuVector's distances have single precision.
    L2_REAL(Vector, Vector) -> Float4 = |a, b| {
        check_same(a.len(), b.len()).map(|()| distance::l2_squared(a, b).sqrt())
    };
    COSINE_REAL(Vector, Vector) -> Float4 = |a, b| {
        check_same(a.len(), b.len()).map(|()| distance::cosine(a, b) as f32)
    };
    INNER_PRODUCT_REAL(Vector, Vector) -> Float4 = |a, b| {
        check_same(a.len(), b.len()).map(|()| distance::inner_product(a, b))
    };
    L1_REAL(Vector, Vector) -> Float4 = |a, b| {
        check_same(a.len(), b.len()).map(|()| distance::l1(a, b))
    };
    // The cast that applies a modifier.
    FIT(Vector, Int4) -> Vector = |a, typmod| {
        vector::check_typmod(a.len(), typmod).map(|()| Arc::clone(a))
    };
}

pub(super) fn concat(a: &[f32], b: &[f32]) -> Result<Arc<[f32]>> {
    check_dimensions(a.len() + b.len()).map(|()| [a, b].concat().into())
}

pub(super) fn pairwise(a: &[f32], b: &[f32], combine: fn(f32, f32) -> f32) -> Result<Arc<[f32]>> {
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
pub(super) fn part(whole: &[f32], start: i32, count: i32) -> Result<Arc<[f32]>> {
    let clip = |position: i64| (position - 1).clamp(0, whole.len() as i64) as usize;
    let (start, count) = (i64::from(start), i64::from(count));
    let part = whole.get(clip(start)..clip(start + count)).unwrap_or_default();
    check_dimensions(part.len()).map(|()| part.into())
}

pub(crate) const SUBVECTOR: Kernel = Kernel::scalar(|arguments, _| {
    part(Vector::of(&arguments[0]), Int4::of(&arguments[1]), Int4::of(&arguments[2]))
        .map(Datum::Vector)
});

/// The casts from an array of numbers, and to `real[]`.
pub(crate) const FROM_ARRAY: Kernel =
    Kernel::scalar(|arguments, _| elements_of(&arguments[0], false).map(Datum::Vector));
pub(crate) const TO_ARRAY: Kernel =
    Kernel::scalar(|arguments, _| Ok(array_of(Vector::of(&arguments[0]))));

/// The elements of an array of numbers. A sparse vector may have more of them than a dense one.
pub(super) fn elements_of(array: &Datum, is_sparse: bool) -> Result<Arc<[f32]>> {
    let Datum::Array(array) = array else { panic!("expected an array, got {array:?}") };
    if array.dimensions().len() > 1 {
        return Err(Error::new(sqlstate::DATA_EXCEPTION, "array must be 1-D"));
    }
    if array.elements().nulls().any() {
        return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls"));
    }
    check_dimensions(if is_sparse { array.len().min(1) } else { array.len() })?;
    let element = |at| match array.elements().value(at) {
        ValueRef::Int4(value) => Ok(value as f32),
        ValueRef::Float4(value) => check_element(value),
        ValueRef::Float8(value) => check_element(value as f32),
        ValueRef::Numeric(value) => check_element(parse_real(&value.to_string())?),
        other => panic!("invalid vector element {other:?}"),
    };
    (0..array.len()).map(element).collect()
}

pub(super) fn array_of(vector: &[f32]) -> Datum {
    let (values, nulls) = (Values::Float4(vector.to_vec()), Nulls::none(vector.len()));
    let elements = Column::from_parts(TypeId::FLOAT4, values, nulls);
    Datum::Array(Array::list(TypeId::FLOAT4_ARRAY, elements).into())
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("l2_distance(vector, vector) -> float8", L2_DISTANCE).extension_oid(9410).distance(),
    function("vector_negative_inner_product(vector, vector) -> float8", NEGATIVE_INNER_PRODUCT).extension_oid(9411).distance(),
    function("cosine_distance(vector, vector) -> float8", COSINE_DISTANCE).extension_oid(9412).distance(),
    function("l1_distance(vector, vector) -> float8", L1_DISTANCE).extension_oid(9413),
    function("inner_product(vector, vector) -> float8", INNER_PRODUCT).extension_oid(9414),
    function("vector_l2_squared_distance(vector, vector) -> float8", L2_SQUARED_DISTANCE).extension_oid(9415),
    function("vector_dims(vector) -> int4", DIMS).extension_oid(9416),
    function("vector_norm(vector) -> float8", NORM).extension_oid(9417),
    function("l2_normalize(vector) -> vector", L2_NORMALIZE).extension_oid(9418),
    function("subvector(vector, int4, int4) -> vector", SUBVECTOR).extension_oid(9419),
    function("vector_add(vector, vector) -> vector", ADD).extension_oid(9420),
    function("vector_sub(vector, vector) -> vector", SUB).extension_oid(9421),
    function("vector_mul(vector, vector) -> vector", MUL).extension_oid(9422),
    function("vector_concat(vector, vector) -> vector", CONCAT).extension_oid(9423),
    function("vector_eq(vector, vector) -> bool", EQ).extension_oid(9424),
    function("vector_ne(vector, vector) -> bool", NE).extension_oid(9425),
    function("vector_lt(vector, vector) -> bool", LT).extension_oid(9426),
    function("vector_le(vector, vector) -> bool", LE).extension_oid(9427),
    function("vector_gt(vector, vector) -> bool", GT).extension_oid(9428),
    function("vector_ge(vector, vector) -> bool", GE).extension_oid(9429),
    function("vector_cmp(vector, vector) -> int4", CMP).extension_oid(9430),
    function("(vector, int4) -> vector", FIT).extension_oid(9431),
    function("(int4[]) -> vector", FROM_ARRAY).extension_oid(9432),
    function("(float4[]) -> vector", FROM_ARRAY).extension_oid(9433),
    function("(float8[]) -> vector", FROM_ARRAY).extension_oid(9434),
    function("(numeric[]) -> vector", FROM_ARRAY).extension_oid(9435),
    function("(vector) -> float4[]", TO_ARRAY).extension_oid(9436),
    function("ruvector_l2_distance(vector, vector) -> float4", L2_REAL).extension_oid(9442),
    function("ruvector_cosine_distance(vector, vector) -> float4", COSINE_REAL).extension_oid(9443),
    function("ruvector_inner_product(vector, vector) -> float4", INNER_PRODUCT_REAL).extension_oid(9444),
    function("ruvector_l1_distance(vector, vector) -> float4", L1_REAL).extension_oid(9445),
    function("ruvector_dims(vector) -> int4", DIMS).extension_oid(9446),
];
