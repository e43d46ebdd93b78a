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

use super::expr::location_of;
use super::{Binder, inner, strings_of};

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
    match inner(Some(argument)) {
        Some(Node::NamedArgExpr(pair)) => pair.arg.as_deref().unwrap_or(argument),
        _ => argument,
    }
}

impl<'c> CallSite<'c> {
    /// A call with positional arguments.
    pub fn positional(name: &'c str, location: i32) -> Self {
        Self { words: vec![name], names: Vec::new(), location, variadic_location: None }
    }

    /// # Errors
    /// `42601` for a repeated name, or a positional argument after a named one.
    pub fn of(binder: &Binder<'_>, call: &'c FuncCall) -> Result<Self> {
        let mut names = Vec::new();
        for argument in call.args.iter().filter_map(|node| inner(Some(node))) {
            match argument {
                Node::NamedArgExpr(pair) if names.contains(&pair.name.as_str()) => {
                    let message = format!("argument name \"{}\" used more than once", pair.name);
                    return Err(binder.error(sqlstate::SYNTAX_ERROR, pair.location, message));
                }
                Node::NamedArgExpr(pair) => names.push(pair.name.as_str()),
                _ if names.is_empty() => {}
                _ => {
                    let message = "positional argument cannot follow named argument";
                    return Err(binder.error(
                        sqlstate::SYNTAX_ERROR,
                        location_of(argument),
                        message,
                    ));
                }
            }
        }
        let words = strings_of(&call.funcname);
        let variadic_location =
            inner(call.args.last()).filter(|_| call.func_variadic).map(location_of);
        Ok(Self { words, names, location: call.location, variadic_location })
    }

    /// The function's name without its schema.
    pub fn name(&self) -> &'c str {
        self.words.last().copied().unwrap_or_default()
    }

    /// The call with the names of its arguments' types, for errors.
    pub fn shown(&self, mut types: Vec<String>) -> String {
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
