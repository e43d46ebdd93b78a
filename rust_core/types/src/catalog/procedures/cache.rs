//! The functions of the `phantom` schema. Their names include the schema, so unqualified names do
//! not match them.

use super::{Procedure, immutable, stable};
use crate::TypeId as T;
use crate::catalog::LOCK_TOKEN;
use crate::functions::cache;

/// By OID.
pub(super) const ROWS: &[Procedure] = &[
    immutable(9300, "phantom.kv_id", &[T::BYTEA], T::BYTEA, cache::KV_ID),
    immutable(9301, "phantom.kv_add", &[T::BYTEA, T::INT8], T::BYTEA, cache::KV_ADD),
    stable(9302, "phantom.clock", &[], T::INT8, cache::CLOCK),
    stable(9303, "phantom.row_version", &[], T::INT8, cache::ROW_VERSION),
    stable(LOCK_TOKEN, "phantom.lock_token", &[], T::INT8, cache::LOCK_TOKEN),
];
