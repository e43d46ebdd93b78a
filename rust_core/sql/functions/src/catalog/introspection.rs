//! Kernels that describe procedures and operators.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::format::show_stored;
use phantom_types::signature::Volatility;
use phantom_types::{CatalogView, Datum, Definition, Routine, RoutinePart, SessionFormat, quoted};

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Kind};
use crate::builtins::names::oid_of;
use crate::builtins::names::system::true_or_null;

const FUNCTION_IS_VISIBLE: Kernel = Kernel::scalar(|arguments, cx| {
    let (oid, names) = (oid_of(&arguments[0])?, &cx.format.names);
    if let Some(routine) = names.user_routine(oid) {
        return Ok(Datum::Bool(names.is_visible_routine(&routine)));
    }
    Ok(names
        .routine(oid)
        .map_or(Datum::Null, |routine| Datum::Bool(routine.schema == "pg_catalog")))
});

/// A function's parameters, as in its definition.
fn parameters(routine: &Routine, names: &CatalogView, with_defaults: bool) -> String {
    let mut shown = names.type_names(&routine.arguments);
    let Some(signature) = super::signature(routine.oid) else { return shown.join(", ") };
    for (text, parameter) in shown.iter_mut().zip(signature.parameters) {
        if let Some(name) = parameter.name {
            *text = format!("{} {text}", quoted(name));
        }
        if parameter.is_variadic {
            *text = format!("VARIADIC {text}");
        }
        if let Some(default) = parameter.default.filter(|_| with_defaults) {
            *text = format!("{text} DEFAULT {default}");
        }
    }
    let named = signature.columns.iter().filter(|(name, _)| !name.is_empty());
    shown.extend(named.map(|(name, ty)| format!("OUT {name} {}", ty.sql_name())));
    shown.join(", ")
}

/// A function's result type, as in its definition.
fn result(routine: &Routine, names: &CatalogView) -> String {
    let set = if super::set_procedure(routine.oid).is_some() { "SETOF " } else { "" };
    format!("{set}{}", names.type_names(&[routine.result]).concat())
}

/// A part of a routine's definition; NULL if the routine or the part does not exist.
fn part_of(oid: &Datum, part: RoutinePart, format: &SessionFormat) -> Result<Datum> {
    let names = &format.names;
    let oid = oid_of(oid)?;
    let text = match (names.routine(oid), part) {
        (None, RoutinePart::StandardBody) => names.definition(Definition::Routine(oid, part)),
        (None, _) => names.definition(Definition::Routine(oid, part)).map(|text| {
            // Only the defaults are stored as bound. The body stays as it was written.
            let language = text.find("\n LANGUAGE ").map(|at| at + 1);
            let end = language.and_then(|at| Some(at + text[at..].find('\n')?));
            let (head, body) = text.split_at(end.unwrap_or(text.len()));
            show_stored(head, format) + body
        }),
        (Some(routine), RoutinePart::Parameters) => Some(parameters(&routine, names, true)),
        (Some(routine), RoutinePart::Identity) => Some(parameters(&routine, names, false)),
        (Some(_), RoutinePart::Default(number)) => super::signature(oid).and_then(|signature| {
            let at = usize::try_from(number).ok()?.checked_sub(1)?;
            signature.parameters.get(at)?.default.map(str::to_owned)
        }),
        (Some(routine), RoutinePart::Result) => Some(result(&routine, names)),
        (Some(_), _) => None,
    };
    Ok(text.map_or(Datum::Null, |text| Datum::text(&text)))
}

/// `pg_get_function_arguments(oid)`
const FUNCTION_ARGUMENTS: Kernel =
    Kernel::scalar(|arguments, cx| part_of(&arguments[0], RoutinePart::Parameters, &cx.format));

/// `pg_get_function_identity_arguments(oid)`
const FUNCTION_IDENTITY: Kernel =
    Kernel::scalar(|arguments, cx| part_of(&arguments[0], RoutinePart::Identity, &cx.format));

/// `pg_get_function_sqlbody(oid)`
const FUNCTION_BODY: Kernel =
    Kernel::scalar(|arguments, cx| part_of(&arguments[0], RoutinePart::StandardBody, &cx.format));

/// `pg_get_function_arg_default(oid, integer)`
const FUNCTION_DEFAULT: Kernel = Kernel::scalar(|arguments, cx| {
    part_of(&arguments[0], RoutinePart::Default(Int4::of(&arguments[1])), &cx.format)
});

/// `pg_get_function_result(oid)`
const FUNCTION_RESULT: Kernel =
    Kernel::scalar(|arguments, cx| part_of(&arguments[0], RoutinePart::Result, &cx.format));

/// `pg_get_functiondef(oid)`. Built-in functions are shown as internal.
const FUNCTION_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    let (oid, names) = (oid_of(&arguments[0])?, &cx.format.names);
    if let Some(aggregate) = names.aggregate(oid) {
        let message = format!("\"{}\" is an aggregate function", aggregate.name);
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    }
    let Some(routine) = names.routine(oid) else {
        return part_of(&arguments[0], RoutinePart::Whole, &cx.format);
    };
    let (volatility, is_strict) = super::signature(oid)
        .map_or((Volatility::Immutable, true), |row| (row.volatility, row.strict));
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
        parameters(&routine, names, true),
        result(&routine, names),
        phantom_types::postgres::SOURCES
            .get(&oid)
            .filter(|source| !source.is_empty())
            .unwrap_or(&routine.name),
    )))
});

const OPERATOR_IS_VISIBLE: Kernel = Kernel::scalar(|arguments, _| {
    Ok(true_or_null(super::operator(oid_of(&arguments[0])?).is_some()))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("pg_function_is_visible(oid)", FUNCTION_IS_VISIBLE).reads_catalog(),
    function("pg_operator_is_visible(oid)", OPERATOR_IS_VISIBLE).reads_catalog(),
    function("pg_get_functiondef(oid)", FUNCTION_DEFINITION).reads_catalog(),
    function("pg_get_function_arguments(oid)", FUNCTION_ARGUMENTS).reads_catalog(),
    function("pg_get_function_result(oid)", FUNCTION_RESULT).reads_catalog(),
    function("pg_get_function_identity_arguments(oid)", FUNCTION_IDENTITY).reads_catalog(),
    function("pg_get_function_arg_default(oid, int4)", FUNCTION_DEFAULT).reads_catalog(),
    function("pg_get_function_sqlbody(oid)", FUNCTION_BODY).reads_catalog(),
];
