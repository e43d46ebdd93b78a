//! Looks up built-in functions and aggregates by name.

use phantom_types::catalog::Procedure;
use phantom_types::{Datum, TypeId};

/// A procedure's argument types for a call with this many arguments. A variadic one repeats its
/// last type.
pub(in crate::bind) fn signature(procedure: &Procedure, arguments: usize) -> Vec<TypeId> {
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

/// The optional or nameable parameters of a function, with their defaults.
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
