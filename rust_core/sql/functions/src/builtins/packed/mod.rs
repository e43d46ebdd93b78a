//! The functions of the types whose values are packed into bytes, and the comparisons that they share.

pub(crate) mod addresses;
pub(crate) mod bits;
pub(crate) mod extents;
pub(crate) mod fold;
pub(crate) mod identifiers;
pub(crate) mod money;
pub(crate) mod multiranges;
pub(crate) mod ranges;
pub(crate) mod text_parts;
pub(crate) mod text_search;
pub(crate) mod vectors;

use std::cmp::Ordering;

use phantom_types::Datum;

use crate::Kernel;

fn order(arguments: &[Datum]) -> Ordering {
    arguments[0].compare(&arguments[1])
}

kernels! {
    EQ = |arguments, _| Ok(Datum::Bool(order(arguments).is_eq()));
    NE = |arguments, _| Ok(Datum::Bool(order(arguments).is_ne()));
    LT = |arguments, _| Ok(Datum::Bool(order(arguments).is_lt()));
    LE = |arguments, _| Ok(Datum::Bool(order(arguments).is_le()));
    GT = |arguments, _| Ok(Datum::Bool(order(arguments).is_gt()));
    GE = |arguments, _| Ok(Datum::Bool(order(arguments).is_ge()));
    CMP = |arguments, _| Ok(Datum::Int4(order(arguments) as i32));
    LARGER = |arguments, _| Ok(arguments[usize::from(order(arguments).is_le())].clone());
    SMALLER = |arguments, _| Ok(arguments[usize::from(order(arguments).is_ge())].clone());
}

/// The cast between two types with the same packed form.
pub(crate) const RETYPE: Kernel = Kernel::typed(|ty, arguments, _| match &arguments[0] {
    Datum::Packed(_, bytes) => Ok(Datum::Packed(ty, bytes.clone())),
    other => panic!("{other:?} is not packed"),
});
