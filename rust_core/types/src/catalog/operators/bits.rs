//! Operators of bit strings.

use super::{Operator, infix, prefix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(1784, (T::BIT, "=", T::BIT, T::BOOL), 1581, (1784, 1785)),
    infix(1785, (T::BIT, "<>", T::BIT, T::BOOL), 1582, (1785, 1784)),
    infix(1786, (T::BIT, "<", T::BIT, T::BOOL), 1595, (1787, 1789)),
    infix(1787, (T::BIT, ">", T::BIT, T::BOOL), 1593, (1786, 1788)),
    infix(1788, (T::BIT, "<=", T::BIT, T::BOOL), 1594, (1789, 1787)),
    infix(1789, (T::BIT, ">=", T::BIT, T::BOOL), 1592, (1788, 1786)),
    infix(1791, (T::BIT, "&", T::BIT, T::BIT), 1673, (1791, 0)),
    infix(1792, (T::BIT, "|", T::BIT, T::BIT), 1674, (1792, 0)),
    infix(1793, (T::BIT, "#", T::BIT, T::BIT), 1675, (1793, 0)),
    prefix(1794, ("~", T::BIT, T::BIT), 1676),
    infix(1795, (T::BIT, "<<", T::INT4, T::BIT), 1677, (0, 0)),
    infix(1796, (T::BIT, ">>", T::INT4, T::BIT), 1678, (0, 0)),
    infix(1797, (T::VARBIT, "||", T::VARBIT, T::VARBIT), 1679, (0, 0)),
    infix(1804, (T::VARBIT, "=", T::VARBIT, T::BOOL), 1666, (1804, 1805)),
    infix(1805, (T::VARBIT, "<>", T::VARBIT, T::BOOL), 1667, (1805, 1804)),
    infix(1806, (T::VARBIT, "<", T::VARBIT, T::BOOL), 1671, (1807, 1809)),
    infix(1807, (T::VARBIT, ">", T::VARBIT, T::BOOL), 1669, (1806, 1808)),
    infix(1808, (T::VARBIT, "<=", T::VARBIT, T::BOOL), 1670, (1809, 1807)),
    infix(1809, (T::VARBIT, ">=", T::VARBIT, T::BOOL), 1668, (1808, 1806)),
    infix(9540, (T::BIT, "<~>", T::BIT, T::FLOAT8), 9540, (9540, 0)),
    infix(9541, (T::BIT, "<%>", T::BIT, T::FLOAT8), 9541, (9541, 0)),
];
