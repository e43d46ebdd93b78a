//! Looks up built-in functions and aggregates by name.

use phantom_types::catalog::Procedure;
use phantom_types::{Datum, TypeId};

/// The types that a procedure takes for so many arguments; of a variadic one the last repeats.
pub(super) fn signature(procedure: &Procedure, arguments: usize) -> Vec<TypeId> {
    let mut types = procedure.args.to_vec();
    if let Some(repeated) = procedure.variadic
        && arguments >= types.len()
    {
        types.pop();
        while types.len() < arguments {
            types.push(repeated);
        }
    }
    types
}

/// The arguments of a function that may be left out or named, with what they are then.
pub(in crate::bind) fn defaults(name: &str) -> &'static [(&'static str, Datum)] {
    const NONE: Datum = Datum::Int4(0);
    match name {
        "make_interval" => &[
            ("years", NONE),
            ("months", NONE),
            ("weeks", NONE),
            ("days", NONE),
            ("hours", NONE),
            ("mins", NONE),
            ("secs", Datum::Float8(0.0)),
        ],
        _ => &[],
    }
}

/// The aggregates of a name.
pub(in crate::bind) fn aggregates(
    name: &str,
) -> impl Iterator<Item = &'static phantom_agg::Aggregate> {
    phantom_agg::aggregates_named(name)
}
