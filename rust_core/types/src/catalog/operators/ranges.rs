//! Operators of ranges.

use super::{Operator, infix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(3882, (T::ANYRANGE, "=", T::ANYRANGE, T::BOOL), 3855, (3882, 3883)),
    infix(3883, (T::ANYRANGE, "<>", T::ANYRANGE, T::BOOL), 3856, (3883, 3882)),
    infix(3884, (T::ANYRANGE, "<", T::ANYRANGE, T::BOOL), 3871, (3887, 3886)),
    infix(3885, (T::ANYRANGE, "<=", T::ANYRANGE, T::BOOL), 3872, (3886, 3887)),
    infix(3886, (T::ANYRANGE, ">=", T::ANYRANGE, T::BOOL), 3873, (3885, 3884)),
    infix(3887, (T::ANYRANGE, ">", T::ANYRANGE, T::BOOL), 3874, (3884, 3885)),
    infix(3888, (T::ANYRANGE, "&&", T::ANYRANGE, T::BOOL), 3857, (3888, 0)),
    infix(3889, (T::ANYRANGE, "@>", T::ANYELEMENT, T::BOOL), 3858, (3891, 0)),
    infix(3890, (T::ANYRANGE, "@>", T::ANYRANGE, T::BOOL), 3859, (3892, 0)),
    infix(3891, (T::ANYELEMENT, "<@", T::ANYRANGE, T::BOOL), 3860, (3889, 0)),
    infix(3892, (T::ANYRANGE, "<@", T::ANYRANGE, T::BOOL), 3861, (3890, 0)),
    infix(3893, (T::ANYRANGE, "<<", T::ANYRANGE, T::BOOL), 3863, (3894, 0)),
    infix(3894, (T::ANYRANGE, ">>", T::ANYRANGE, T::BOOL), 3864, (3893, 0)),
    infix(3895, (T::ANYRANGE, "&<", T::ANYRANGE, T::BOOL), 3865, (0, 0)),
    infix(3896, (T::ANYRANGE, "&>", T::ANYRANGE, T::BOOL), 3866, (0, 0)),
    infix(3897, (T::ANYRANGE, "-|-", T::ANYRANGE, T::BOOL), 3862, (3897, 0)),
    infix(3898, (T::ANYRANGE, "+", T::ANYRANGE, T::ANYRANGE), 3867, (3898, 0)),
    infix(3899, (T::ANYRANGE, "-", T::ANYRANGE, T::ANYRANGE), 3869, (0, 0)),
    infix(3900, (T::ANYRANGE, "*", T::ANYRANGE, T::ANYRANGE), 3868, (3900, 0)),
];
