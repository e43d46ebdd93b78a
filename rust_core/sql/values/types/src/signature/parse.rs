//! Parses the declarations of `pg_proc.txt` and of definitions.
//!
//! ```text
//! declaration  name(parameter, ..) -> type flag..
//! parameter    [VARIADIC | OUT] [name] type [= default]
//! type         a `typname`, with `[]` for its array type
//! flag         set | aggregate | window | stable | volatile | nonstrict | operator
//! ```
//!
//! Without flags, a function is scalar, immutable and strict.

use std::sync::LazyLock;

use phantom_base::Map;

use super::{FunctionKind, Parameter, Properties, Signature, Volatility};
use crate::{TypeId, postgres};

fn type_named(name: &str) -> Option<TypeId> {
    static BY_NAME: LazyLock<Map<&str, TypeId>> = LazyLock::new(|| {
        let mut types: Map<_, _> = postgres::TYPES.iter().map(|row| (row.name, row.ty)).collect();
        types.extend(TypeId::ALL.map(|ty| (ty.name(), ty)));
        // System catalogs store expressions as text here.
        types.insert("pg_node_tree", TypeId::TEXT);
        types
    });
    match name.strip_suffix("[]") {
        Some(element) => BY_NAME.get(format!("_{element}").as_str()).copied(),
        None => BY_NAME.get(name).copied(),
    }
}

/// Parses `name(type, ..)`.
pub(super) fn reference(text: &str) -> Option<(&str, Vec<TypeId>)> {
    let (name, list) = text.strip_suffix(')')?.split_once('(')?;
    Some((name, list.split_terminator(", ").map(type_named).collect::<Option<_>>()?))
}

/// Parses `[VARIADIC] [name] type [= default]`.
fn parameter(text: &str) -> Option<(Parameter<'_>, TypeId)> {
    let mut parts = text.splitn(2, " = ");
    let head = parts.next()?;
    let variadic = head.strip_prefix("VARIADIC ");
    let mut words = variadic.unwrap_or(head).rsplitn(2, ' ');
    let ty = type_named(words.next()?)?;
    Some((
        Parameter { name: words.next(), default: parts.next(), is_variadic: variadic.is_some() },
        ty,
    ))
}

/// Parses a whole declaration.
pub(super) fn declaration(oid: u32, text: &'static str) -> Option<Signature> {
    let (name, rest) = text.split_once('(')?;
    let (list, result) = rest.split_once(") -> ")?;

    let mut args = Vec::new();
    let mut parameters = Vec::new();
    let mut columns = Vec::new();
    for item in list.split_terminator(", ") {
        if let Some(output) = item.strip_prefix("OUT ") {
            let (output, ty) = parameter(output)?;
            columns.push((output.name.unwrap_or_default(), ty));
        } else {
            let (input, ty) = parameter(item)?;
            parameters.push(input);
            args.push(ty);
        }
    }

    let mut words = result.split(' ');
    let mut signature = Signature {
        oid,
        name,
        kind: FunctionKind::Scalar,
        args: Box::leak(args.into_boxed_slice()),
        parameters: Box::leak(parameters.into_boxed_slice()),
        ret: type_named(words.next()?)?,
        columns: &[],
        strict: true,
        volatility: Volatility::Immutable,
        properties: Properties::NONE,
    };
    for flag in words {
        match flag {
            "set" => signature.kind = FunctionKind::Set,
            "aggregate" => signature.kind = FunctionKind::Aggregate,
            "window" => signature.kind = FunctionKind::Window,
            "stable" => signature.volatility = Volatility::Stable,
            "volatile" => signature.volatility = Volatility::Volatile,
            "nonstrict" => signature.strict = false,
            // This flag only keeps a function out of the manual.
            "operator" => {}
            _ => return None,
        }
    }

    if signature.kind == FunctionKind::Set && columns.is_empty() && signature.ret != TypeId::RECORD
    {
        columns.push(("", signature.ret));
    }
    Some(Signature { columns: columns.leak(), ..signature })
}
