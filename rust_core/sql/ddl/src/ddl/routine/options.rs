//! The options of CREATE and ALTER FUNCTION.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DefElem, VariableSetKind};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::utility::setting_words;
use phantom_binder::bind::{BindContext, node_of};
use phantom_settings::shown_name;
use phantom_statement::schema::RoutineOption;

/// The options that procedures accept.
const PROCEDURE_OPTIONS: [&str; 5] = ["as", "language", "transform", "security", "set"];

/// The options in a list of nodes.
pub(super) fn elements(options: &[protobuf::Node]) -> impl Iterator<Item = &DefElem> {
    options.iter().filter_map(|option| match node_of(Some(option))? {
        Node::DefElem(option) => Some(&**option),
        _ => None,
    })
}

/// An option's value as text.
pub(super) fn value_of(option: &DefElem) -> String {
    match node_of(option.arg.as_deref()) {
        Some(Node::String(text)) => text.sval.clone(),
        Some(Node::Boolean(flag)) => flag.boolval.to_string(),
        Some(Node::Integer(number)) => number.ival.to_string(),
        Some(Node::Float(number)) => number.fval.clone(),
        _ => String::new(),
    }
}

/// Checks all options, and returns those other than the language and the body.
pub(super) fn routine_options(
    context: &BindContext<'_>,
    options: &[protobuf::Node],
    is_procedure: bool,
) -> Result<Vec<RoutineOption>> {
    let (mut seen, mut bound) = (Vec::new(), Vec::new());
    for option in elements(options) {
        let name = option.defname.as_str();
        if is_procedure && !PROCEDURE_OPTIONS.contains(&name) {
            let message = "invalid attribute in procedure definition";
            let code = sqlstate::INVALID_FUNCTION_DEFINITION;
            return Err(context.error(code, option.location, message));
        }

        // Only SET may be repeated.
        if name != "set" && seen.contains(&name) {
            let message = "conflicting or redundant options";
            return Err(context.error(sqlstate::SYNTAX_ERROR, option.location, message));
        }
        seen.push(name);

        match (name, node_of(option.arg.as_deref())) {
            ("as" | "language", _) => {}
            (_, Some(Node::VariableSetStmt(set))) => bound.push(routine_setting(context, set)?),
            ("window" | "transform" | "support", _) => {
                let what = format!("a routine with {}", name.to_uppercase());
                return Err(context.unsupported(option.location, what));
            }
            _ => bound.push(routine_attribute(context, name, value_of(option))?),
        }
    }
    Ok(bound)
}

fn routine_attribute(
    context: &BindContext<'_>,
    name: &str,
    value: String,
) -> Result<RoutineOption> {
    let is_positive =
        |value: &str| value.parse().is_ok_and(|number: f32| number.is_normal() && number > 0.0);
    let (code, message) = match (name, value.as_str()) {
        ("cost" | "rows", value) if !is_positive(value) => {
            let message = format!("{} must be positive", name.to_uppercase());
            (sqlstate::INVALID_PARAMETER_VALUE, message)
        }
        ("parallel", value) if !matches!(value, "safe" | "restricted" | "unsafe") => {
            let message = "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE";
            (sqlstate::SYNTAX_ERROR, message.to_owned())
        }
        ("leakproof", "true") if !is_bound_by_superuser(context) => {
            let message = "only superuser can define a leakproof function";
            (sqlstate::INSUFFICIENT_PRIVILEGE, message.to_owned())
        }
        _ => return Ok(RoutineOption::Attribute(name.to_owned(), value)),
    };
    Err(Error::new(code, message))
}

/// Whether the session's role is a superuser.
pub(in crate::ddl) fn is_bound_by_superuser(context: &BindContext<'_>) -> bool {
    let catalog = context.catalog;
    catalog.role(context.role).is_some_and(|role| catalog.is_superuser(role.oid))
}

fn routine_setting(
    context: &BindContext<'_>,
    set: &protobuf::VariableSetStmt,
) -> Result<RoutineOption> {
    let (name, settings) = (set.name.to_ascii_lowercase(), context.settings);
    let value = match set.kind() {
        VariableSetKind::VarResetAll => return Ok(RoutineOption::ResetAll),
        VariableSetKind::VarReset | VariableSetKind::VarSetDefault => None,
        VariableSetKind::VarSetValue => Some(setting_words(set, &name)?.join(", ")),
        VariableSetKind::VarSetCurrent => Some(settings.show(&name)?),
        _ => return Err(Error::unsupported(format!("SET {} in a routine", set.name))),
    };
    settings.check_for_role(&name, value.as_deref())?;
    Ok(RoutineOption::Set(shown_name(&name).to_owned(), value))
}
