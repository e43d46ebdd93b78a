//! Operators of `inet`, `cidr` and `macaddr`.

use super::{Operator, infix, prefix};
use crate::TypeId as T;

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Operator] = &[
    infix(931, (T::INET, "<<", T::INET, T::BOOL), 927, (933, 0)),
    infix(932, (T::INET, "<<=", T::INET, T::BOOL), 928, (934, 0)),
    infix(933, (T::INET, ">>", T::INET, T::BOOL), 929, (931, 0)),
    infix(934, (T::INET, ">>=", T::INET, T::BOOL), 930, (932, 0)),
    infix(1201, (T::INET, "=", T::INET, T::BOOL), 920, (1201, 1202)),
    infix(1202, (T::INET, "<>", T::INET, T::BOOL), 925, (1202, 1201)),
    infix(1203, (T::INET, "<", T::INET, T::BOOL), 921, (1205, 1206)),
    infix(1204, (T::INET, "<=", T::INET, T::BOOL), 922, (1206, 1205)),
    infix(1205, (T::INET, ">", T::INET, T::BOOL), 923, (1203, 1204)),
    infix(1206, (T::INET, ">=", T::INET, T::BOOL), 924, (1204, 1203)),
    infix(1220, (T::MACADDR, "=", T::MACADDR, T::BOOL), 830, (1220, 1221)),
    infix(1221, (T::MACADDR, "<>", T::MACADDR, T::BOOL), 835, (1221, 1220)),
    infix(1222, (T::MACADDR, "<", T::MACADDR, T::BOOL), 831, (1224, 1225)),
    infix(1223, (T::MACADDR, "<=", T::MACADDR, T::BOOL), 832, (1225, 1224)),
    infix(1224, (T::MACADDR, ">", T::MACADDR, T::BOOL), 833, (1222, 1223)),
    infix(1225, (T::MACADDR, ">=", T::MACADDR, T::BOOL), 834, (1223, 1222)),
    prefix(2634, ("~", T::INET, T::INET), 2627),
    infix(2635, (T::INET, "&", T::INET, T::INET), 2628, (0, 0)),
    infix(2636, (T::INET, "|", T::INET, T::INET), 2629, (0, 0)),
    infix(2637, (T::INET, "+", T::INT8, T::INET), 2630, (2638, 0)),
    infix(2638, (T::INT8, "+", T::INET, T::INET), 2631, (2637, 0)),
    infix(2639, (T::INET, "-", T::INT8, T::INET), 2632, (0, 0)),
    infix(2640, (T::INET, "-", T::INET, T::INT8), 2633, (0, 0)),
    prefix(3147, ("~", T::MACADDR, T::MACADDR), 3144),
    infix(3148, (T::MACADDR, "&", T::MACADDR, T::MACADDR), 3145, (0, 0)),
    infix(3149, (T::MACADDR, "|", T::MACADDR, T::MACADDR), 3146, (0, 0)),
    infix(3552, (T::INET, "&&", T::INET, T::BOOL), 3551, (3552, 0)),
];
