//! The functions, operators and casts of `halfvec` and `sparsevec`. They compute with the elements as `f32`.

use std::sync::Arc;

use phantom_base::{Error, Result, sqlstate};

use crate::functions::lanes::{Int4, Kind};
use crate::functions::vectors;
use crate::vector::sparse::Sparse;
use crate::vector::{check_dimensions, check_same, check_typmod, distance, half, renamed};
use crate::{Datum, EvalContext, Kernel, TypeId};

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
            renamed(check_dimensions(dimensions), ty)?;
            let mut all = vec![0.0; dimensions];
            for (index, value) in elements {
                all[index as usize] = value;
            }
            Ok(all.into())
        }
        _ => renamed(vectors::elements_of(value, ty == TypeId::SPARSEVEC), ty),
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

fn measure(arguments: &[Datum], cx: &EvalContext, of: fn(&[f32], &[f32]) -> f64) -> Result<Datum> {
    let (ty, bytes) = packed(&arguments[0]);
    cx.meter.spend(bytes.len())?;
    if ty == TypeId::HALFVEC {
        let (a, b) = (halves(&arguments[0]), halves(&arguments[1]));
        return renamed(check_same(a.len(), b.len()), ty).map(|()| Datum::Float8(of(&a, &b)));
    }
    let (a, b) = (listed(&arguments[0]), listed(&arguments[1]));
    renamed(check_same(a.dimensions, b.dimensions), ty)?;
    let (a, b) = a.aligned(&b);
    Ok(Datum::Float8(of(&a, &b)))
}

/// Rounds computed elements to a `halfvec`.
fn computed(elements: Result<Arc<[f32]>>) -> Result<Datum> {
    half::computed(&renamed(elements, TypeId::HALFVEC)?)
}

fn multiply(a: &[f32], b: &[f32]) -> Result<Datum> {
    let product = computed(vectors::pairwise(a, b, |a, b| a * b))?;
    let has_vanished = |(it, (a, b)): (&f32, (&f32, &f32))| *it == 0.0 && a * b != 0.0;
    if halves(&product).iter().zip(a.iter().zip(b)).any(has_vanished) {
        let message = "value out of range: underflow";
        return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    Ok(product)
}

fn norm(value: &Sparse) -> f64 {
    distance::norm(&value.elements.iter().map(|it| it.1).collect::<Vec<_>>())
}

fn normalize(value: &Datum) -> Result<Datum> {
    let mut own = listed(value);
    let norm = norm(&own).max(f64::MIN_POSITIVE);
    own.elements.iter_mut().for_each(|it| it.1 = (f64::from(it.1) / norm) as f32);
    match packed(value).0 {
        TypeId::HALFVEC => half::pack(&own.elements.iter().map(|it| it.1).collect::<Vec<_>>()),
        _ => own.pack(),
    }
}

kernels! {
    L2_DISTANCE = |it, cx| measure(it, cx, |a, b| f64::from(distance::l2_squared(a, b)).sqrt());
    INNER_PRODUCT = |it, cx| measure(it, cx, |a, b| distance::inner_product(a, b).into());
    NEGATIVE_INNER_PRODUCT = |it, cx| measure(it, cx, |a, b| -f64::from(distance::inner_product(a, b)));
    COSINE_DISTANCE = |it, cx| measure(it, cx, distance::cosine);
    L1_DISTANCE = |it, cx| measure(it, cx, |a, b| distance::l1(a, b).into());
    DIMS = |it, _| Ok(Datum::Int4(listed(&it[0]).dimensions as i32));
    NORM = |it, _| Ok(Datum::Float8(norm(&listed(&it[0]))));
    L2_NORMALIZE = |it, _| normalize(&it[0]);
    SUBVECTOR = |it, _| computed(vectors::part(&halves(&it[0]), Int4::of(&it[1]), Int4::of(&it[2])));
    ADD = |it, _| computed(vectors::pairwise(&halves(&it[0]), &halves(&it[1]), |a, b| a + b));
    SUB = |it, _| computed(vectors::pairwise(&halves(&it[0]), &halves(&it[1]), |a, b| a - b));
    MUL = |it, _| multiply(&halves(&it[0]), &halves(&it[1]));
    CONCAT = |it, _| computed(vectors::concat(&halves(&it[0]), &halves(&it[1])));
    // The cast that applies a modifier.
    FIT = |it, _| check_typmod(listed(&it[0]).dimensions, Int4::of(&it[1])).map(|()| it[0].clone());
    TO_HALF = |it, _| half::pack(&dense(&it[0], TypeId::HALFVEC)?);
    TO_SPARSE = |it, _| Sparse::of_dense(&dense(&it[0], TypeId::SPARSEVEC)?).pack();
    TO_VECTOR = |it, _| dense(&it[0], TypeId::VECTOR).map(Datum::Vector);
    TO_ARRAY = |it, _| Ok(vectors::array_of(&halves(&it[0])));
}
