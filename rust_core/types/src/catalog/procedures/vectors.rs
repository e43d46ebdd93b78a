//! pgvector's functions. A real server assigns their OIDs when the extension is created.

use super::{Procedure, immutable};
use crate::TypeId as T;
use crate::functions::vectors;
use crate::vector::distance::Metric;

const ONE: &[T] = &[T::VECTOR];
const TWO: &[T] = &[T::VECTOR, T::VECTOR];

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(Metric::L2.procedure(), "l2_distance", TWO, T::FLOAT8, vectors::L2_DISTANCE),
    immutable(Metric::InnerProduct.procedure(), "vector_negative_inner_product", TWO, T::FLOAT8, vectors::NEGATIVE_INNER_PRODUCT),
    immutable(Metric::Cosine.procedure(), "cosine_distance", TWO, T::FLOAT8, vectors::COSINE_DISTANCE),
    immutable(9413, "l1_distance", TWO, T::FLOAT8, vectors::L1_DISTANCE),
    immutable(9414, "inner_product", TWO, T::FLOAT8, vectors::INNER_PRODUCT),
    immutable(9415, "vector_l2_squared_distance", TWO, T::FLOAT8, vectors::L2_SQUARED_DISTANCE),
    immutable(9416, "vector_dims", ONE, T::INT4, vectors::DIMS),
    immutable(9417, "vector_norm", ONE, T::FLOAT8, vectors::NORM),
    immutable(9418, "l2_normalize", ONE, T::VECTOR, vectors::L2_NORMALIZE),
    immutable(9419, "subvector", &[T::VECTOR, T::INT4, T::INT4], T::VECTOR, vectors::SUBVECTOR),
    immutable(9420, "vector_add", TWO, T::VECTOR, vectors::ADD),
    immutable(9421, "vector_sub", TWO, T::VECTOR, vectors::SUB),
    immutable(9422, "vector_mul", TWO, T::VECTOR, vectors::MUL),
    immutable(9423, "vector_concat", TWO, T::VECTOR, vectors::CONCAT),
    immutable(9424, "vector_eq", TWO, T::BOOL, vectors::EQ),
    immutable(9425, "vector_ne", TWO, T::BOOL, vectors::NE),
    immutable(9426, "vector_lt", TWO, T::BOOL, vectors::LT),
    immutable(9427, "vector_le", TWO, T::BOOL, vectors::LE),
    immutable(9428, "vector_gt", TWO, T::BOOL, vectors::GT),
    immutable(9429, "vector_ge", TWO, T::BOOL, vectors::GE),
    immutable(9430, "vector_cmp", TWO, T::INT4, vectors::CMP),
    immutable(9431, "", &[T::VECTOR, T::INT4], T::VECTOR, vectors::FIT),
    immutable(9432, "", &[T::INT4_ARRAY], T::VECTOR, vectors::FROM_ARRAY),
    immutable(9433, "", &[T::FLOAT4_ARRAY], T::VECTOR, vectors::FROM_ARRAY),
    immutable(9434, "", &[T::FLOAT8_ARRAY], T::VECTOR, vectors::FROM_ARRAY),
    immutable(9435, "", &[T::NUMERIC_ARRAY], T::VECTOR, vectors::FROM_ARRAY),
    immutable(9436, "", ONE, T::FLOAT4_ARRAY, vectors::TO_ARRAY),
];
