//! Classifies the names that routines can share with built-in functions.

use pg_query::protobuf::FuncCall;
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::{Declared, Routine};
use phantom_functions::catalog;
use phantom_ir::window_functions;
use phantom_types::TypeId;

use crate::bind::Resolver;
use crate::bind::calls::{CallSite, builtin};
use crate::bind::query::rows::set_function_named;

/// Whether a name is that of a built-in aggregate, window function or set-returning function.
pub(super) fn is_special(call: &FuncCall, name: &str) -> bool {
    set_function_named(call).is_some_and(|signature| {
        !signature.properties.is_of_extension && !signature.properties.is_yielding
    }) || builtin::aggregates(name).any(|signature| !signature.properties.is_yielding)
        || window_functions::named(name).next().is_some()
}

/// Whether a call has a meaning without any routine.
pub(super) fn is_built_in(call: &FuncCall, name: &str) -> bool {
    catalog::procedures_named(name).next().is_some()
        || set_function_named(call).is_some()
        || builtin::aggregates(name).next().is_some()
        || TypeId::from_name(name).is_some()
        || ["current_schema", "current_schemas", "pg_typeof"].contains(&name)
}

/// Whether a user has defined a function like one of an extension, which PostgreSQL has only on request.
pub(super) fn is_replaced(
    procedure: &phantom_types::signature::Signature,
    routines: &[Arc<Routine>],
) -> bool {
    let types = || procedure.args.iter().map(|ty| ty.0);
    procedure.properties.is_of_extension
        && routines
            .iter()
            .any(|routine| routine.inputs().map(|parameter| parameter.declared.oid()).eq(types()))
}

/// Whether a built-in aggregate takes a call at least as well as the users' aggregates of its name.
pub(super) fn is_built_in_aggregate(
    resolver: Resolver<'_>,
    call: &FuncCall,
    routines: &[Arc<Routine>],
    given: &[TypeId],
) -> Result<bool> {
    let site = CallSite::of(resolver.context, call)?;
    if site.words.len() > 1 || routines.iter().any(|routine| routine.aggregate.is_none()) {
        return Ok(false);
    }
    if call.agg_within_group {
        return Ok(true);
    }
    let windows = window_functions::named(site.name()).map(|function| &function.signature);
    let is_exact = |routine: &Arc<Routine>| {
        routine
            .inputs()
            .map(|parameter| parameter.declared)
            .eq(given.iter().copied().map(Declared::Scalar))
    };
    let built_in = builtin::Overload::choose(
        resolver,
        &site,
        given,
        builtin::aggregates(site.name())
            .filter(|signature| !signature.properties.is_yielding)
            .chain(windows),
    );
    Ok(built_in.is_ok_and(|overload| overload.wanted == given || !routines.iter().any(is_exact)))
}
