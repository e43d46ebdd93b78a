//! Resolves calls: matches their arguments with parameters, and chooses among overloads.
//!
//! ```text
//! matching  positional, named, omitted and VARIADIC arguments, for built-in and users' functions
//! builtin   the choice of a built-in overload, and its arguments
//! sql_body  built-in functions that are defined in SQL
//! ```

pub(super) mod builtin;
pub(super) mod extensions;
pub(super) mod matching;
mod sql_body;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, FuncCall};
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::ExprKind;
use phantom_types::TypeId;

use super::expr::location_of;
use super::{Binder, node_of, strings_of};
use crate::bind::BindContext;

/// How a call is written, apart from the values of its arguments.
pub(super) struct CallSite<'c> {
    /// The parts of the function's name.
    pub words: Vec<&'c str>,
    /// The names of the last arguments. Those before them are positional.
    pub names: Vec<&'c str>,
    /// The position in the statement's text.
    pub location: i32,
    /// The position of the last argument, if that is marked VARIADIC.
    pub variadic_location: Option<i32>,
}

/// The expression of an argument, without its name.
pub(super) fn value_of(argument: &protobuf::Node) -> &protobuf::Node {
    match node_of(Some(argument)) {
        Some(Node::NamedArgExpr(pair)) => pair.arg.as_deref().unwrap_or(argument),
        _ => argument,
    }
}

/// Whether an argument is a parameter of the statement that has the type `void`, or is cast to it.
fn is_void_parameter(binder: &mut Binder<'_>, argument: &protobuf::Node) -> Result<bool> {
    let Some(node) = &argument.node else { return Ok(false) };
    let may_be_void = match node {
        Node::ParamRef(_) => {
            binder.parameters.0.iter().any(|parameter| parameter.ty == Some(TypeId::VOID))
        }
        Node::TypeCast(cast) => {
            matches!(node_of(cast.arg.as_deref()), Some(Node::ParamRef(_)))
                && cast
                    .type_name
                    .iter()
                    .any(|type_name| strings_of(&type_name.names).last() == Some(&"void"))
        }
        _ => false,
    };
    if !may_be_void {
        return Ok(false);
    }
    let value = binder.expr(node)?;
    Ok(value.ty == TypeId::VOID && matches!(value.kind, ExprKind::Param(_)))
}

/// A function's call without its `void` parameters; `None` if it has none. JDBC sends one for each OUT parameter.
// Nested calls recurse through the callers, whose stack frames must stay small.
#[inline(never)]
pub(super) fn without_void_parameters(
    binder: &mut Binder<'_>,
    call: &FuncCall,
) -> Result<Option<Box<FuncCall>>> {
    let mut shorter: Option<Box<FuncCall>> = None;
    for (at, argument) in call.args.iter().enumerate().rev() {
        if is_void_parameter(binder, argument)? {
            shorter.get_or_insert_with(|| Box::new(call.clone())).args.remove(at);
        }
    }
    Ok(shorter)
}

impl<'c> CallSite<'c> {
    /// A call with positional arguments.
    pub fn positional(name: &'c str, location: i32) -> Self {
        Self { words: vec![name], names: Vec::new(), location, variadic_location: None }
    }

    /// # Errors
    /// `42601` for a repeated name, or a positional argument after a named one.
    pub fn of(context: &BindContext<'_>, call: &'c FuncCall) -> Result<Self> {
        let mut names = Vec::new();
        for argument in call.args.iter().filter_map(|node| node_of(Some(node))) {
            match argument {
                Node::NamedArgExpr(pair) if names.contains(&pair.name.as_str()) => {
                    let message = format!("argument name \"{}\" used more than once", pair.name);
                    return Err(context.error(sqlstate::SYNTAX_ERROR, pair.location, message));
                }
                Node::NamedArgExpr(pair) => names.push(pair.name.as_str()),
                _ if names.is_empty() => {}
                _ => {
                    let message = "positional argument cannot follow named argument";
                    return Err(context.error(
                        sqlstate::SYNTAX_ERROR,
                        location_of(argument),
                        message,
                    ));
                }
            }
        }
        let words = strings_of(&call.funcname);
        let variadic_location =
            node_of(call.args.last()).filter(|_| call.func_variadic).map(location_of);
        Ok(Self { words, names, location: call.location, variadic_location })
    }

    /// The function's name without its schema.
    pub fn name(&self) -> &'c str {
        self.words.last().copied().unwrap_or_default()
    }

    /// The call with the names of its arguments' types, for errors.
    pub fn display_with_types(&self, mut types: Vec<String>) -> String {
        for (ty, name) in types.iter_mut().rev().zip(self.names.iter().rev()) {
            *ty = format!("{name} => {ty}");
        }
        format!("{}({})", self.words.join("."), types.join(", "))
    }
}

/// The error for a call that no overload fits, or several. `kind` is "function" or "procedure".
pub(super) fn no_overload(kind: &str, shown: &str, is_ambiguous: bool) -> Error {
    let advice = "You might need to add explicit type casts.";
    if is_ambiguous {
        Error::new(sqlstate::AMBIGUOUS_FUNCTION, format!("{kind} {shown} is not unique"))
            .with_hint(format!("Could not choose a best candidate {kind}. {advice}"))
    } else {
        Error::new(sqlstate::UNDEFINED_FUNCTION, format!("{kind} {shown} does not exist"))
            .with_hint(format!("No {kind} matches the given name and argument types. {advice}"))
    }
}
