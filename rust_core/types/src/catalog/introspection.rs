//! Kernels that describe the built-in procedures and operators.

use phantom_base::{Error, sqlstate};

use super::Volatility;
use crate::functions::names::oid_of;
use crate::functions::names::system::known;
use crate::{CatalogView, Datum, Kernel, Routine, quoted};

pub(super) const FUNCTION_IS_VISIBLE: Kernel = Kernel::scalar(|arguments, cx| {
    let routine = cx.format.names.routine(oid_of(&arguments[0])?);
    Ok(routine.map_or(Datum::Null, |routine| Datum::Bool(routine.schema == "pg_catalog")))
});

/// A function's parameters, as in its definition.
fn parameters(routine: &Routine, names: &CatalogView) -> String {
    let mut shown = names.type_names(&routine.arguments);
    let is_variadic = super::procedure(routine.oid).is_some_and(|row| row.variadic.is_some());
    if let Some(last) = shown.last_mut().filter(|_| is_variadic) {
        last.insert_str(0, "VARIADIC ");
    }
    let columns = super::set_procedure(routine.oid).into_iter().flat_map(|row| row.columns);
    let named = columns.filter(|(name, _)| !name.is_empty());
    shown.extend(named.map(|(name, ty)| format!("OUT {name} {}", ty.sql_name())));
    shown.join(", ")
}

/// A function's result type, as in its definition.
fn result(routine: &Routine, names: &CatalogView) -> String {
    let set = if super::set_procedure(routine.oid).is_some() { "SETOF " } else { "" };
    format!("{set}{}", names.type_names(&[routine.result]).concat())
}

/// `pg_get_function_arguments(oid)`
pub(super) const FUNCTION_ARGUMENTS: Kernel = Kernel::scalar(|arguments, cx| {
    let names = &cx.format.names;
    let routine = names.routine(oid_of(&arguments[0])?);
    Ok(routine.map_or(Datum::Null, |routine| Datum::text(&parameters(&routine, names))))
});

/// `pg_get_function_result(oid)`
pub(super) const FUNCTION_RESULT: Kernel = Kernel::scalar(|arguments, cx| {
    let names = &cx.format.names;
    let routine = names.routine(oid_of(&arguments[0])?);
    Ok(routine.map_or(Datum::Null, |routine| Datum::text(&result(&routine, names))))
});

/// `pg_get_functiondef(oid)`. All functions are internal, and their source is their name.
pub(super) const FUNCTION_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    let (oid, names) = (oid_of(&arguments[0])?, &cx.format.names);
    if let Some(aggregate) = names.aggregate(oid) {
        let message = format!("\"{}\" is an aggregate function", aggregate.name);
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    }
    let Some(routine) = names.routine(oid) else { return Ok(Datum::Null) };
    let of_scalar = super::procedure(oid).map(|row| (row.volatility, row.strict));
    let of_set = super::set_procedure(oid).map(|row| (row.volatility, row.strict));
    let (volatility, is_strict) = of_scalar.or(of_set).unwrap_or((Volatility::Immutable, true));
    let volatility = match volatility {
        Volatility::Immutable => " IMMUTABLE",
        Volatility::Stable => " STABLE",
        Volatility::Volatile => "",
    };
    let strict = if is_strict { " STRICT" } else { "" };
    Ok(Datum::text(&format!(
        "CREATE OR REPLACE FUNCTION {}.{}({})\n RETURNS {}\n LANGUAGE internal\n\
         {volatility} PARALLEL SAFE{strict}\nAS $function${}$function$\n",
        routine.schema,
        quoted(routine.name),
        parameters(&routine, names),
        result(&routine, names),
        routine.name,
    )))
});

pub(super) const OPERATOR_IS_VISIBLE: Kernel =
    Kernel::scalar(|arguments, _| Ok(known(super::operator(oid_of(&arguments[0])?).is_some())));
