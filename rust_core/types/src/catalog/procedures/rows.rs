//! Procedures of several values of any types.

use super::{Procedure, immutable};
use crate::catalog::Volatility::Stable;
use crate::catalog::{
    IS_SAMPLED, PACK_ROW, PARTITION_HASH, PARTITION_MATCHES, PARTITION_OF, POLICY, REQUIRE,
    UNPACK_ROW,
};
use crate::functions::{rows, tables};
use crate::{Kernel, TypeId as T};

/// A procedure that takes any number of arguments of any type, NULLs among them, after the first of `args`.
const fn variadic(
    oid: u32,
    name: &'static str,
    args: &'static [T],
    ret: T,
    kernel: Kernel,
) -> Procedure {
    Procedure { variadic: Some(T::ANY), strict: false, ..immutable(oid, name, args, ret, kernel) }
}

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    variadic(438, "num_nulls", &[T::ANY], T::INT4, rows::NUM_NULLS),
    variadic(440, "num_nonnulls", &[T::ANY], T::INT4, rows::NUM_NONNULLS),
    variadic(IS_SAMPLED, "row is sampled", &[T::FLOAT4, T::FLOAT8, T::ANY], T::BOOL, rows::IS_SAMPLED),
    variadic(PACK_ROW, "packed row", &[T::ANY], T::BYTEA, rows::PACK),
    immutable(UNPACK_ROW, "column of a row", &[T::BYTEA, T::INT4], T::ANY, rows::UNPACK),
    Procedure { volatility: Stable, ..variadic(POLICY, "row policy", &[T::BOOL, T::ANY], T::BOOL, tables::POLICY) },
    Procedure { volatility: Stable, ..variadic(REQUIRE, "row must satisfy", &[T::BOOL, T::ANY], T::BOOL, tables::REQUIRE) },
    variadic(PARTITION_OF, "partition of", &[T::BYTEA_ARRAY, T::OID_ARRAY, T::ANY], T::OID, tables::PARTITION_OF),
    variadic(PARTITION_MATCHES, "partition matches", &[T::ANY], T::BOOL, tables::PARTITION_MATCHES),
    variadic(PARTITION_HASH, "partition hash", &[T::ANY], T::INT8, tables::PARTITION_HASH),
];
