//! Procedures of `pg_lsn`, and of a node's position in its log.

use super::{Procedure, immutable, volatile};
use crate::TypeId as T;
use crate::functions::compare;
use crate::functions::names::system;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    volatile(2849, "pg_current_wal_lsn", &[], T::PG_LSN, system::SETTING),
    volatile(2852, "pg_current_wal_insert_lsn", &[], T::PG_LSN, system::SETTING),
    volatile(3073, "pg_is_wal_replay_paused", &[], T::BOOL, system::REPLAY_IS_PAUSED),
    immutable(3165, "pg_wal_lsn_diff", &[T::PG_LSN, T::PG_LSN], T::NUMERIC, system::LSN_DISTANCE),
    immutable(3166, "pg_size_pretty", &[T::NUMERIC], T::TEXT, system::NUMERIC_SIZE_PRETTY),
    immutable(3231, "pg_lsn_lt", &[T::PG_LSN, T::PG_LSN], T::BOOL, compare::LSN_LT),
    immutable(3232, "pg_lsn_le", &[T::PG_LSN, T::PG_LSN], T::BOOL, compare::LSN_LE),
    immutable(3233, "pg_lsn_eq", &[T::PG_LSN, T::PG_LSN], T::BOOL, compare::LSN_EQ),
    immutable(3234, "pg_lsn_ge", &[T::PG_LSN, T::PG_LSN], T::BOOL, compare::LSN_GE),
    immutable(3235, "pg_lsn_gt", &[T::PG_LSN, T::PG_LSN], T::BOOL, compare::LSN_GT),
    immutable(3236, "pg_lsn_ne", &[T::PG_LSN, T::PG_LSN], T::BOOL, compare::LSN_NE),
    immutable(3237, "pg_lsn_mi", &[T::PG_LSN, T::PG_LSN], T::NUMERIC, system::LSN_DISTANCE),
    volatile(3330, "pg_current_wal_flush_lsn", &[], T::PG_LSN, system::SETTING),
    volatile(crate::catalog::EXPORT_SNAPSHOT, "pg_export_snapshot", &[], T::TEXT, system::SETTING),
    volatile(3810, "pg_is_in_recovery", &[], T::BOOL, system::SETTING),
    volatile(3820, "pg_last_wal_receive_lsn", &[], T::PG_LSN, system::SETTING),
    volatile(3821, "pg_last_wal_replay_lsn", &[], T::PG_LSN, system::SETTING),
    volatile(3830, "pg_last_xact_replay_timestamp", &[], T::TIMESTAMPTZ, system::SETTING),
    volatile(crate::catalog::IMPORT_SNAPSHOT, "phantom.import_snapshot", &[T::TEXT], T::TEXT, system::SETTING),
];
