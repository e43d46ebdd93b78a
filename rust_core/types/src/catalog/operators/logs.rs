//! Operators of `pg_lsn`, a log position.

use super::{Operator, infix};
use crate::TypeId as T;

/// By OID.
pub(super) const ROWS: &[Operator] = &[
    infix(3222, (T::PG_LSN, "=", T::PG_LSN, T::BOOL), 3233, (3222, 3223)),
    infix(3223, (T::PG_LSN, "<>", T::PG_LSN, T::BOOL), 3236, (3223, 3222)),
    infix(3224, (T::PG_LSN, "<", T::PG_LSN, T::BOOL), 3231, (3225, 3227)),
    infix(3225, (T::PG_LSN, ">", T::PG_LSN, T::BOOL), 3235, (3224, 3226)),
    infix(3226, (T::PG_LSN, "<=", T::PG_LSN, T::BOOL), 3232, (3227, 3225)),
    infix(3227, (T::PG_LSN, ">=", T::PG_LSN, T::BOOL), 3234, (3226, 3224)),
    infix(3228, (T::PG_LSN, "-", T::PG_LSN, T::NUMERIC), 3237, (0, 0)),
];
