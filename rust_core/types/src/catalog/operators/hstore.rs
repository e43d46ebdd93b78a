//! Operators of `hstore`.

use super::{Operator, infix, prefix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(9630, (T::HSTORE, "->", T::TEXT, T::TEXT), 9630, (0, 0)),
    infix(9631, (T::HSTORE, "->", T::TEXT_ARRAY, T::TEXT_ARRAY), 9639, (0, 0)),
    infix(9632, (T::HSTORE, "?", T::TEXT, T::BOOL), 9632, (0, 0)),
    infix(9633, (T::HSTORE, "?|", T::TEXT_ARRAY, T::BOOL), 9633, (0, 0)),
    infix(9634, (T::HSTORE, "?&", T::TEXT_ARRAY, T::BOOL), 9634, (0, 0)),
    infix(9635, (T::HSTORE, "-", T::TEXT, T::HSTORE), 9645, (0, 0)),
    infix(9636, (T::HSTORE, "-", T::TEXT_ARRAY, T::HSTORE), 9646, (0, 0)),
    infix(9637, (T::HSTORE, "-", T::HSTORE, T::HSTORE), 9647, (0, 0)),
    infix(9638, (T::HSTORE, "||", T::HSTORE, T::HSTORE), 9648, (0, 0)),
    infix(9639, (T::HSTORE, "<@", T::HSTORE, T::BOOL), 9635, (9640, 0)),
    infix(9640, (T::HSTORE, "@>", T::HSTORE, T::BOOL), 9631, (9639, 0)),
    prefix(9641, ("%%", T::HSTORE, T::TEXT_ARRAY), 9654),
    prefix(9642, ("%#", T::HSTORE, T::TEXT_ARRAY), 9655),
    infix(9643, (T::ANYELEMENT, "#=", T::HSTORE, T::ANYELEMENT), 9641, (0, 0)),
    infix(9644, (T::HSTORE, "<>", T::HSTORE, T::BOOL), 9643, (9644, 9645)),
    infix(9645, (T::HSTORE, "=", T::HSTORE, T::BOOL), 9642, (9645, 9644)),
];
