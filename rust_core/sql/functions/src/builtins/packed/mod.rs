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
    EQ = |it, _| Ok(Datum::Bool(order(it).is_eq()));
    NE = |it, _| Ok(Datum::Bool(order(it).is_ne()));
    LT = |it, _| Ok(Datum::Bool(order(it).is_lt()));
    LE = |it, _| Ok(Datum::Bool(order(it).is_le()));
    GT = |it, _| Ok(Datum::Bool(order(it).is_gt()));
    GE = |it, _| Ok(Datum::Bool(order(it).is_ge()));
    CMP = |it, _| Ok(Datum::Int4(order(it) as i32));
    LARGER = |it, _| Ok(it[usize::from(order(it).is_le())].clone());
    SMALLER = |it, _| Ok(it[usize::from(order(it).is_ge())].clone());
}

/// The cast between two types with the same packed form.
pub(crate) const RETYPE: Kernel = Kernel::typed(|ty, arguments, _| match &arguments[0] {
    Datum::Packed(_, bytes) => Ok(Datum::Packed(ty, bytes.clone())),
    other => panic!("{other:?} is not packed"),
});
