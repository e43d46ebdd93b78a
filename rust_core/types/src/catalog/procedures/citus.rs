//! Citus's scalar functions.

use super::{Procedure, Volatility, immutable, loose, stable, volatile};
use crate::TypeId as T;
use crate::functions::names::{citus, system};

const SHARD_ID: &str = "get_shard_id_for_distribution_column";

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(9200, "citus_version", &[], T::TEXT, citus::VERSION),
    volatile(9201, "citus_relation_size", &[T::REGCLASS], T::INT8, system::RELATION_SIZE),
    volatile(9202, "citus_table_size", &[T::REGCLASS], T::INT8, system::RELATION_SIZE),
    volatile(9203, "citus_total_relation_size", &[T::REGCLASS], T::INT8, system::TOTAL_SIZE),
    loose(9204, SHARD_ID, (&[T::REGCLASS], T::INT8), (Volatility::Stable, citus::SHARD_ID)),
    loose(9205, SHARD_ID, (&[T::REGCLASS, T::TEXT], T::INT8), (Volatility::Stable, citus::SHARD_ID)),
    loose(9206, SHARD_ID, (&[T::REGCLASS, T::ANY], T::INT8), (Volatility::Stable, citus::SHARD_ID)),
    stable(9207, "column_to_column_name", &[T::REGCLASS, T::TEXT], T::TEXT, citus::COLUMN_NAME),
    stable(9208, "column_name_to_column", &[T::REGCLASS, T::TEXT], T::TEXT, citus::COLUMN_NAME),
];
