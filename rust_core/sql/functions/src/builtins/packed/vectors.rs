//! The functions, operators and casts of `halfvec` and `sparsevec`. They compute with the elements as `f32`.

use std::sync::Arc;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::vector::sparse::Sparse;
use phantom_types::vector::{
    check_dimensions, check_same, check_typmod, distance, half, with_type_name,
};
use phantom_types::{Datum, EvalContext, TypeId};

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Kind};
use crate::builtins::vectors;

fn packed(value: &Datum) -> (TypeId, &[u8]) {
    let Datum::Packed(ty, bytes) = value else { panic!("{value:?} is not a halfvec or sparsevec") };
    (*ty, bytes)
}

/// All elements of an array of numbers or of any kind of vector, for a value of type `ty`.
fn dense(value: &Datum, ty: TypeId) -> Result<Arc<[f32]>> {
    match value {
        Datum::Vector(elements) => Ok(Arc::clone(elements)),
        Datum::Packed(TypeId::HALFVEC, bytes) => Ok(half::unpack(bytes)),
        Datum::Packed(_, bytes) => {
            let Sparse { dimensions, elements } = Sparse::unpack(bytes);
            with_type_name(check_dimensions(dimensions), ty)?;
            let mut all = vec![0.0; dimensions];
            for (index, value) in elements {
                all[index as usize] = value;
            }
            Ok(all.into())
        }
        _ => with_type_name(vectors::elements_of(value, ty == TypeId::SPARSEVEC), ty),
    }
}

fn halves(value: &Datum) -> Arc<[f32]> {
    half::unpack(packed(value).1)
}

/// A value with its zeros left out, if it is sparse.
fn listed(value: &Datum) -> Sparse {
    match packed(value) {
        (TypeId::HALFVEC, bytes) => Sparse::of_dense(&half::unpack(bytes)),
        (_, bytes) => Sparse::unpack(bytes),
    }
}

fn measure(
    arguments: &[Datum],
    cx: &EvalContext,
    metric: fn(&[f32], &[f32]) -> f64,
) -> Result<Datum> {
    let (ty, bytes) = packed(&arguments[0]);
    cx.meter.spend(bytes.len())?;
    if ty == TypeId::HALFVEC {
        let (a, b) = (halves(&arguments[0]), halves(&arguments[1]));
        return with_type_name(check_same(a.len(), b.len()), ty)
            .map(|()| Datum::Float8(metric(&a, &b)));
    }
    let (a, b) = (listed(&arguments[0]), listed(&arguments[1]));
    with_type_name(check_same(a.dimensions, b.dimensions), ty)?;
    let (a, b) = a.aligned(&b);
    Ok(Datum::Float8(metric(&a, &b)))
}

/// Rounds computed elements to a `halfvec`.
fn computed(elements: Result<Arc<[f32]>>) -> Result<Datum> {
    half::computed(&with_type_name(elements, TypeId::HALFVEC)?)
}

fn multiply(a: &[f32], b: &[f32]) -> Result<Datum> {
    let product = computed(vectors::pairwise(a, b, |a, b| a * b))?;
    let has_vanished = |(element, (a, b)): (&f32, (&f32, &f32))| *element == 0.0 && a * b != 0.0;
    if halves(&product).iter().zip(a.iter().zip(b)).any(has_vanished) {
        let message = "value out of range: underflow";
        return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    Ok(product)
}

fn norm(value: &Sparse) -> f64 {
    distance::norm(&value.elements.iter().map(|&(_, element)| element).collect::<Vec<_>>())
}

fn normalize(value: &Datum) -> Result<Datum> {
    let mut sparse = listed(value);
    let norm = norm(&sparse);
    for (_, element) in &mut sparse.elements {
        *element = if norm > 0.0 { (f64::from(*element) / norm) as f32 } else { 0.0 };
    }
    match packed(value).0 {
        TypeId::HALFVEC => {
            half::pack(&sparse.elements.iter().map(|&(_, element)| element).collect::<Vec<_>>())
        }
        _ => sparse.pack(),
    }
}

kernels! {
    L2_DISTANCE = |arguments, cx| measure(arguments, cx, |a, b| f64::from(distance::l2_squared(a, b)).sqrt());
    INNER_PRODUCT = |arguments, cx| measure(arguments, cx, |a, b| distance::inner_product(a, b).into());
    NEGATIVE_INNER_PRODUCT = |arguments, cx| measure(arguments, cx, |a, b| -f64::from(distance::inner_product(a, b)));
    COSINE_DISTANCE = |arguments, cx| measure(arguments, cx, distance::cosine);
    L1_DISTANCE = |arguments, cx| measure(arguments, cx, |a, b| distance::l1(a, b).into());
    DIMS = |arguments, _| Ok(Datum::Int4(listed(&arguments[0]).dimensions as i32));
    NORM = |arguments, _| Ok(Datum::Float8(norm(&listed(&arguments[0]))));
    L2_NORMALIZE = |arguments, _| normalize(&arguments[0]);
    SUBVECTOR = |arguments, _| computed(vectors::part(&halves(&arguments[0]), Int4::of(&arguments[1]), Int4::of(&arguments[2])));
    ADD = |arguments, _| computed(vectors::pairwise(&halves(&arguments[0]), &halves(&arguments[1]), |a, b| a + b));
    SUB = |arguments, _| computed(vectors::pairwise(&halves(&arguments[0]), &halves(&arguments[1]), |a, b| a - b));
    MUL = |arguments, _| multiply(&halves(&arguments[0]), &halves(&arguments[1]));
    CONCAT = |arguments, _| computed(vectors::concat(&halves(&arguments[0]), &halves(&arguments[1])));
    // The cast that applies a modifier.
    FIT = |arguments, _| check_typmod(listed(&arguments[0]).dimensions, Int4::of(&arguments[1])).map(|()| arguments[0].clone());
    TO_HALF = |arguments, _| half::pack(&dense(&arguments[0], TypeId::HALFVEC)?);
    TO_SPARSE = |arguments, _| Sparse::of_dense(&dense(&arguments[0], TypeId::SPARSEVEC)?).pack();
    TO_VECTOR = |arguments, _| dense(&arguments[0], TypeId::VECTOR).map(Datum::Vector);
    TO_ARRAY = |arguments, _| Ok(vectors::array_of(&halves(&arguments[0])));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("l2_distance(halfvec, halfvec) -> float8", L2_DISTANCE).extension_oid(9470).distance(),
    function("halfvec_negative_inner_product(halfvec, halfvec) -> float8", NEGATIVE_INNER_PRODUCT).extension_oid(9471).distance(),
    function("cosine_distance(halfvec, halfvec) -> float8", COSINE_DISTANCE).extension_oid(9472).distance(),
    function("l1_distance(halfvec, halfvec) -> float8", L1_DISTANCE).extension_oid(9473),
    function("inner_product(halfvec, halfvec) -> float8", INNER_PRODUCT).extension_oid(9474),
    function("vector_dims(halfvec) -> int4", DIMS).extension_oid(9476),
    function("l2_norm(halfvec) -> float8", NORM).extension_oid(9477),
    function("l2_normalize(halfvec) -> halfvec", L2_NORMALIZE).extension_oid(9478),
    function("subvector(halfvec, int4, int4) -> halfvec", SUBVECTOR).extension_oid(9479),
    function("halfvec_add(halfvec, halfvec) -> halfvec", ADD).extension_oid(9480),
    function("halfvec_sub(halfvec, halfvec) -> halfvec", SUB).extension_oid(9481),
    function("halfvec_mul(halfvec, halfvec) -> halfvec", MUL).extension_oid(9482),
    function("halfvec_concat(halfvec, halfvec) -> halfvec", CONCAT).extension_oid(9483),
    function("halfvec_eq(halfvec, halfvec) -> bool", super::EQ).extension_oid(9484),
    function("halfvec_ne(halfvec, halfvec) -> bool", super::NE).extension_oid(9485),
    function("halfvec_lt(halfvec, halfvec) -> bool", super::LT).extension_oid(9486),
    function("halfvec_le(halfvec, halfvec) -> bool", super::LE).extension_oid(9487),
    function("halfvec_gt(halfvec, halfvec) -> bool", super::GT).extension_oid(9488),
    function("halfvec_ge(halfvec, halfvec) -> bool", super::GE).extension_oid(9489),
    function("halfvec_cmp(halfvec, halfvec) -> int4", super::CMP).extension_oid(9490),
    function("(halfvec, int4) -> halfvec", FIT).extension_oid(9491),
    function("(int4[]) -> halfvec", TO_HALF).extension_oid(9492),
    function("(float4[]) -> halfvec", TO_HALF).extension_oid(9493),
    function("(float8[]) -> halfvec", TO_HALF).extension_oid(9494),
    function("(numeric[]) -> halfvec", TO_HALF).extension_oid(9495),
    function("(vector) -> halfvec", TO_HALF).extension_oid(9496),
    function("(sparsevec) -> halfvec", TO_HALF).extension_oid(9497),
    function("(halfvec) -> vector", TO_VECTOR).extension_oid(9498),
    function("(halfvec) -> float4[]", TO_ARRAY).extension_oid(9499),
    function("l2_distance(sparsevec, sparsevec) -> float8", L2_DISTANCE).extension_oid(9510),
    function("sparsevec_negative_inner_product(sparsevec, sparsevec) -> float8", NEGATIVE_INNER_PRODUCT).extension_oid(9511),
    function("cosine_distance(sparsevec, sparsevec) -> float8", COSINE_DISTANCE).extension_oid(9512),
    function("l1_distance(sparsevec, sparsevec) -> float8", L1_DISTANCE).extension_oid(9513),
    function("inner_product(sparsevec, sparsevec) -> float8", INNER_PRODUCT).extension_oid(9514),
    function("l2_norm(sparsevec) -> float8", NORM).extension_oid(9517),
    function("l2_normalize(sparsevec) -> sparsevec", L2_NORMALIZE).extension_oid(9518),
    function("sparsevec_eq(sparsevec, sparsevec) -> bool", super::EQ).extension_oid(9524),
    function("sparsevec_ne(sparsevec, sparsevec) -> bool", super::NE).extension_oid(9525),
    function("sparsevec_lt(sparsevec, sparsevec) -> bool", super::LT).extension_oid(9526),
    function("sparsevec_le(sparsevec, sparsevec) -> bool", super::LE).extension_oid(9527),
    function("sparsevec_gt(sparsevec, sparsevec) -> bool", super::GT).extension_oid(9528),
    function("sparsevec_ge(sparsevec, sparsevec) -> bool", super::GE).extension_oid(9529),
    function("sparsevec_cmp(sparsevec, sparsevec) -> int4", super::CMP).extension_oid(9530),
    function("(sparsevec, int4) -> sparsevec", FIT).extension_oid(9531),
    function("(int4[]) -> sparsevec", TO_SPARSE).extension_oid(9532),
    function("(float4[]) -> sparsevec", TO_SPARSE).extension_oid(9533),
    function("(float8[]) -> sparsevec", TO_SPARSE).extension_oid(9534),
    function("(numeric[]) -> sparsevec", TO_SPARSE).extension_oid(9535),
    function("(vector) -> sparsevec", TO_SPARSE).extension_oid(9536),
    function("(halfvec) -> sparsevec", TO_SPARSE).extension_oid(9537),
    function("(sparsevec) -> vector", TO_VECTOR).extension_oid(9538),
];
