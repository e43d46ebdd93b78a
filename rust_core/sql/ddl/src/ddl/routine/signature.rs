//! The parameters and the result of a new routine.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, FunctionParameterMode, TypeName};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::access::check_usage;
use phantom_binder::bind::expr::coerce::can_coerce;
use phantom_binder::bind::expr::location_of;
use phantom_binder::bind::names::qualified;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::stored::constants::{has_user_types, stored_default, written_text};
use phantom_binder::bind::stored::defaults::typed_default;
use phantom_binder::bind::stored::{domain_rules, formulas};
use phantom_binder::bind::{Binder, node_of, objects, strings_of};
use phantom_catalog::{Declared, Mode, Parameter};
use phantom_types::postgres::CastContext;
use phantom_types::{FIRST_USER_OID, NO_TYPMOD, TypeId};

use super::invalid;

/// PostgreSQL's limit on the input parameters of a routine.
const INPUTS_MAX: usize = 100;
/// The clause name in errors about defaults.
const DEFAULTS: &str = "DEFAULT expressions";

/// A type name as it was written.
pub(super) fn written_type(name: &TypeName) -> String {
    let of_column = if name.pct_type { "%TYPE" } else { "" };
    let array = if name.array_bounds.is_empty() { "" } else { "[]" };
    format!("{}{of_column}{array}", strings_of(&name.names).join("."))
}

/// The pseudo-type of this name that routines may use.
fn pseudo_type(name: &str) -> Option<Declared> {
    match (name, TypeId::from_name(name)) {
        ("record", _) => Some(Declared::Record),
        ("trigger", _) => Some(Declared::Trigger),
        ("void", _) => Some(Declared::Void),
        (_, Some(ty)) if ty.is_pseudo() && ty != TypeId::ANY => Some(Declared::Polymorphic(ty.0)),
        _ => None,
    }
}

fn mode_of(parameter: &protobuf::FunctionParameter) -> Mode {
    match parameter.mode() {
        FunctionParameterMode::FuncParamOut => Mode::Out,
        FunctionParameterMode::FuncParamInout => Mode::InOut,
        FunctionParameterMode::FuncParamVariadic => Mode::Variadic,
        FunctionParameterMode::FuncParamTable => Mode::Table,
        _ => Mode::In,
    }
}

/// Checks that a parameter may follow `earlier` ones.
fn check_parameter(earlier: &[Parameter], new: &Parameter, is_procedure: bool) -> Result<()> {
    let is_input = new.mode.is_input();
    let follows_variadic = earlier.iter().any(|parameter| parameter.mode == Mode::Variadic);
    let follows_default = earlier.iter().any(|parameter| parameter.default.is_some());
    let is_array = match new.declared {
        Declared::Scalar(ty) => ty.is_array(),
        other => [TypeId::ANYARRAY.0, TypeId::ANYCOMPATIBLEARRAY.0].contains(&other.oid()),
    };
    // An input and an output may share a name.
    let conflicts = |parameter: &Parameter| {
        parameter.name == new.name
            && (parameter.mode.is_input() && is_input
                || parameter.mode.is_output() && new.mode.is_output())
    };
    if let Some(name) = new.name.as_ref().filter(|_| earlier.iter().any(conflicts)) {
        return Err(invalid(format!("parameter name \"{name}\" used more than once")));
    }
    Err(invalid(match new.default {
        _ if follows_variadic && is_input => "VARIADIC parameter must be the last input parameter",
        _ if follows_variadic && is_procedure => "VARIADIC parameter must be the last parameter",
        _ if new.mode == Mode::Variadic && !is_array => "VARIADIC parameter must be an array",
        Some(_) if !is_input => "only input parameters can have default values",
        None if follows_default && is_input => {
            "input parameters after one with a default value must also have defaults"
        }
        None if follows_default && is_procedure => {
            "procedure OUT parameters cannot appear after one with a default value"
        }
        _ => return Ok(()),
    }))
}

/// Checks that the inputs determine a polymorphic output.
fn check_determined(parameters: &[Parameter], output: Declared) -> Result<()> {
    let family = |declared: Declared| match declared {
        Declared::Polymorphic(oid) => Some(TypeId(oid).is_any_compatible()),
        _ => None,
    };
    let Some(is_compatible) = family(output) else { return Ok(()) };
    let is_range = |declared: Declared| TypeId(declared.oid()).is_any_range();
    let mut inputs = parameters
        .iter()
        .filter(|parameter| parameter.mode.is_input())
        .map(|parameter| parameter.declared);
    if inputs.any(|declared| {
        family(declared) == Some(is_compatible) && (is_range(declared) || !is_range(output))
    }) {
        return Ok(());
    }
    let types = if is_range(output) && is_compatible {
        "anycompatiblerange or anycompatiblemultirange"
    } else if is_range(output) {
        "anyrange or anymultirange"
    } else if is_compatible {
        "anycompatible, anycompatiblearray, anycompatiblenonarray, anycompatiblerange, or \
         anycompatiblemultirange"
    } else {
        "anyelement, anyarray, anynonarray, anyenum, anyrange, or anymultirange"
    };
    let name = TypeId(output.oid()).sql_name();
    let detail = format!("A result of type {name} requires at least one input of type {types}.");
    Err(invalid("cannot determine result data type").with_detail(detail))
}

/// Resolves the type of a parameter or result. `%TYPE` adds a notice.
pub(super) fn declared_type(
    binder: &mut Binder<'_>,
    name: &TypeName,
    notices: &mut Vec<String>,
) -> Result<Declared> {
    let words = strings_of(&name.names);
    if name.pct_type {
        let ty = type_of_column(binder.resolver(), &words)?;
        let (written, ty_name) = (written_type(name), declared_name(binder.resolver(), ty));
        notices.push(format!("type reference {written} converted to {ty_name}"));
        return Ok(ty);
    }
    let (schema, word) = qualified(&words, binder.context.database())?;
    schema.map_or(Ok(()), |schema| check_usage(binder.resolver(), schema))?;
    let is_plain = name.array_bounds.is_empty();
    let is_built_in = is_plain && matches!(schema, None | Some("pg_catalog"));
    if let Some(pseudo) = pseudo_type(word).filter(|_| is_built_in) {
        return Ok(pseudo);
    }
    let name = &TypeName { setof: false, ..name.clone() };
    if let Some(domain) = domain_rules::domain_named(binder, name).and_then(|column| column.domain)
    {
        return Ok(Declared::Domain(domain));
    }
    let error = match binder.resolve_type(name) {
        Ok((ty, _)) => return Ok(Declared::Scalar(ty)),
        Err(error) => error.with_position(0),
    };
    let table = binder.resolver().relation(schema.unwrap_or_default(), word);
    let table =
        table.filter(|table| is_plain && table.oid >= FIRST_USER_OID && table.sequence.is_none());
    let table = table.ok_or(error)?;
    binder.dependencies.named.push(table.oid);
    Ok(Declared::Row(table.oid))
}

fn type_of_column(resolver: Resolver<'_>, words: &[&str]) -> Result<Declared> {
    let (column, table) = words.split_last().expect("the grammar gives two names or more");
    let table = objects::existing_relation(resolver, table)?;
    check_usage(resolver, &table.schema)?;
    let found = table.attnum(column).and_then(|attnum| table.column(attnum));
    found
        .map(|column| column.domain.map_or(Declared::Scalar(column.ty), Declared::Domain))
        .ok_or_else(|| {
            let message =
                format!("column \"{column}\" of relation \"{}\" does not exist", table.name);
            Error::new(sqlstate::UNDEFINED_COLUMN, message)
        })
}

/// A declared type's name in messages.
pub(super) fn declared_name(resolver: Resolver<'_>, declared: Declared) -> String {
    match declared {
        Declared::Scalar(ty) => resolver.type_name(ty),
        other => other.name(resolver.context.catalog),
    }
}

pub(super) fn routine_parameters(
    binder: &mut Binder<'_>,
    create: &protobuf::CreateFunctionStmt,
    notices: &mut Vec<String>,
) -> Result<Vec<Parameter>> {
    let mut parameters: Vec<Parameter> = Vec::with_capacity(create.parameters.len());
    for parameter in &create.parameters {
        let Some(Node::FunctionParameter(parameter)) = node_of(Some(parameter)) else { continue };
        let ty = parameter.arg_type.as_ref().expect("a parameter has a type");
        let declared = declared_type(binder, ty, notices).map_err(|error| {
            let message = format!("type {} does not exist", written_type(ty));
            let code = sqlstate::UNDEFINED_OBJECT;
            if error.sqlstate == code { Error::new(code, message) } else { error }
        })?;
        if ty.setof {
            let kind = if create.is_procedure { "procedures" } else { "functions" };
            return Err(invalid(format!("{kind} cannot accept set arguments")));
        }
        let default = node_of(parameter.defexpr.as_deref());
        let default = default.map(|node| parameter_default(binder, node, declared)).transpose()?;
        let name = Some(parameter.name.clone()).filter(|name| !name.is_empty());
        let new = Parameter { name, mode: mode_of(parameter), declared, default };
        check_parameter(&parameters, &new, create.is_procedure)?;
        parameters.push(new);
        let inputs = parameters.iter().filter(|parameter| parameter.mode.is_input()).count();
        if inputs > INPUTS_MAX {
            let message = format!("functions cannot have more than {INPUTS_MAX} arguments");
            return Err(Error::new(sqlstate::TOO_MANY_ARGUMENTS, message));
        }
        if parameters.len() - inputs > phantom_types::codec::row::COLUMNS_MAX {
            let message = "a routine has more outputs than a row can have columns";
            return Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message));
        }
    }
    Ok(parameters)
}

/// The stored text of a parameter's default.
fn parameter_default(binder: &mut Binder<'_>, node: &Node, declared: Declared) -> Result<String> {
    let location = location_of(node);
    let value = binder.for_printing(|binder| formulas::over_row(binder, node, DEFAULTS))?;
    if value.has_subquery() {
        let message = "cannot use subquery in DEFAULT expression";
        return Err(binder.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message));
    }
    let Declared::Scalar(ty) = declared.base(binder.context.catalog) else {
        if has_user_types(&value) {
            return stored_default(binder, node, |binder, node| {
                formulas::over_row(binder, node, DEFAULTS)
            });
        }
        return written_text(binder, node, |binder, node| {
            formulas::over_row(binder, node, DEFAULTS)
        });
    };
    if !can_coerce(value.ty, ty, CastContext::Assignment) {
        let (wanted, found) = (binder.type_name(ty), binder.type_name(value.ty));
        let message = format!("argument of DEFAULT must be type {wanted}, not type {found}");
        return Err(binder.error(sqlstate::DATATYPE_MISMATCH, location, message));
    }
    stored_default(binder, node, |binder, node| {
        let value = formulas::over_row(binder, node, DEFAULTS)?;
        typed_default(binder, value, (ty, NO_TYPMOD), location)
    })
}

/// The result type of a new routine.
pub(super) fn routine_result(
    binder: &mut Binder<'_>,
    create: &protobuf::CreateFunctionStmt,
    parameters: &[Parameter],
    notices: &mut Vec<String>,
) -> Result<Declared> {
    let outputs = parameters
        .iter()
        .filter(|parameter| parameter.mode.is_output())
        .map(|parameter| parameter.declared);
    let required = match *outputs.clone().collect::<Vec<_>>() {
        [] => create.is_procedure.then_some(Declared::Void),
        [only] if !create.is_procedure => Some(only),
        _ => Some(Declared::Record),
    };
    let written =
        create.return_type.as_ref().map(|type_name| declared_type(binder, type_name, notices));
    let result = match (written.transpose()?, required) {
        (Some(written), Some(required)) if written != required => {
            let name = declared_name(binder.resolver(), required);
            let message = format!("function result type must be {name} because of OUT parameters");
            return Err(invalid(message));
        }
        (Some(result), _) | (_, Some(result)) => result,
        (None, None) => return Err(invalid("function result type must be specified")),
    };
    [result]
        .into_iter()
        .chain(outputs)
        .try_for_each(|declared| check_determined(parameters, declared))?;
    Ok(result)
}
