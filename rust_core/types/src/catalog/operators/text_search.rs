//! Operators of full-text search.

use super::{Operator, infix, prefix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(3627, (T::TSVECTOR, "<", T::TSVECTOR, T::BOOL), 3616, (3632, 3631)),
    infix(3628, (T::TSVECTOR, "<=", T::TSVECTOR, T::BOOL), 3617, (3631, 3632)),
    infix(3629, (T::TSVECTOR, "=", T::TSVECTOR, T::BOOL), 3618, (3629, 3630)),
    infix(3630, (T::TSVECTOR, "<>", T::TSVECTOR, T::BOOL), 3619, (3630, 3629)),
    infix(3631, (T::TSVECTOR, ">=", T::TSVECTOR, T::BOOL), 3620, (3628, 3627)),
    infix(3632, (T::TSVECTOR, ">", T::TSVECTOR, T::BOOL), 3621, (3627, 3628)),
    infix(3633, (T::TSVECTOR, "||", T::TSVECTOR, T::TSVECTOR), 3625, (0, 0)),
    infix(3636, (T::TSVECTOR, "@@", T::TSQUERY, T::BOOL), 3634, (3637, 0)),
    infix(3637, (T::TSQUERY, "@@", T::TSVECTOR, T::BOOL), 3635, (3636, 0)),
    infix(3660, (T::TSVECTOR, "@@@", T::TSQUERY, T::BOOL), 3634, (3661, 0)),
    infix(3661, (T::TSQUERY, "@@@", T::TSVECTOR, T::BOOL), 3635, (3660, 0)),
    infix(3674, (T::TSQUERY, "<", T::TSQUERY, T::BOOL), 3662, (3679, 3678)),
    infix(3675, (T::TSQUERY, "<=", T::TSQUERY, T::BOOL), 3663, (3678, 3679)),
    infix(3676, (T::TSQUERY, "=", T::TSQUERY, T::BOOL), 3664, (3676, 3677)),
    infix(3677, (T::TSQUERY, "<>", T::TSQUERY, T::BOOL), 3665, (3677, 3676)),
    infix(3678, (T::TSQUERY, ">=", T::TSQUERY, T::BOOL), 3666, (3675, 3674)),
    infix(3679, (T::TSQUERY, ">", T::TSQUERY, T::BOOL), 3667, (3674, 3675)),
    infix(3680, (T::TSQUERY, "&&", T::TSQUERY, T::TSQUERY), 3669, (0, 0)),
    infix(3681, (T::TSQUERY, "||", T::TSQUERY, T::TSQUERY), 3670, (0, 0)),
    prefix(3682, ("!!", T::TSQUERY, T::TSQUERY), 3671),
    infix(3693, (T::TSQUERY, "@>", T::TSQUERY, T::BOOL), 3691, (3694, 0)),
    infix(3694, (T::TSQUERY, "<@", T::TSQUERY, T::BOOL), 3692, (3693, 0)),
    infix(3762, (T::TEXT, "@@", T::TEXT, T::BOOL), 3760, (0, 0)),
    infix(3763, (T::TEXT, "@@", T::TSQUERY, T::BOOL), 3761, (0, 0)),
    infix(5005, (T::TSQUERY, "<->", T::TSQUERY, T::TSQUERY), 5003, (0, 0)),
];
