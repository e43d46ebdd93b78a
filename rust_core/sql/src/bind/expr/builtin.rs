//! Looks up built-in functions and aggregates by name.

use phantom_query::bound::Expr;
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

/// The nameable parameters of a function, with the defaults of those that are optional.
pub(in crate::bind) fn defaults(name: &str) -> Vec<(&'static str, Option<Expr>)> {
    let no = || Some(Expr::constant(Datum::Bool(false), TypeId::BOOL));
    match name {
        "make_interval" => {
            let whole = ["years", "months", "weeks", "days", "hours", "mins"]
                .map(|it| (it, Some(Expr::constant(Datum::Int4(0), TypeId::INT4))));
            whole
                .into_iter()
                .chain([("secs", Some(Expr::constant(Datum::Float8(0.0), TypeId::FLOAT8)))])
                .collect()
        }
        "json_populate_record" | "json_populate_recordset" => {
            vec![("base", None), ("from_json", None), ("use_json_as_text", no())]
        }
        _ if name.starts_with("jsonb_path_") && !name.ends_with("_opr") => {
            let empty = Expr::constant(Datum::text("{}"), TypeId::UNKNOWN);
            vec![("target", None), ("path", None), ("vars", Some(empty)), ("silent", no())]
        }
        _ => Vec::new(),
    }
}

/// The aggregates of a name.
pub(in crate::bind) fn aggregates(
    name: &str,
) -> impl Iterator<Item = &'static phantom_agg::Aggregate> {
    phantom_agg::aggregates_named(name)
}
