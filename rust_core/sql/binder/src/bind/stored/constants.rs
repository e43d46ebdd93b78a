//! Keeps the meaning of a stored expression independent of the sessions that later bind it.
//!
//! - Its literals are stored as the values that they were bound to, in a fixed format.
//! - Users' objects are stored by OID or with their schemas, so a bare name in it means a built-in object.
//! - Keywords such as `CURRENT_USER` stay keywords, although binding replaces them.

use pg_query::protobuf::SqlValueFunctionOp;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::REGCLASS_CAST;
use phantom_functions::catalog::{DOMAIN_CAST, default_format};
use phantom_ir::bound::{Expr, ExprKind, shown};
use phantom_parser::editor::Editor;
use phantom_types::{Datum, EvalContext, NO_TYPMOD, STORED_ROUTINE_SCHEMA, TypeId, format};

use super::defaults::{SELECT, text_of};
use super::parsed;
use super::type_usage::storing;
use crate::bind::access::is_step;
use crate::bind::expr::location_of;
use crate::bind::routines::bound_names;
use crate::bind::{Binder, Resolver, TextSource, TypedExpr, literals, node_of};

/// The values of the literals that depend on the session, by byte offset. BETWEEN and IN can bind one literal
/// as several types.
pub type DefinitionLiterals = Map<i32, Vec<(TypeId, Datum)>>;

/// The source of the text that is being bound.
#[derive(Default)]
pub(crate) enum TextOrigin {
    /// A statement, or the body of a routine.
    #[default]
    Session,
    /// A definition that will be stored, with its literals so far.
    Definition(DefinitionLiterals),
    /// The catalog.
    Stored,
    /// A parameter's default that an earlier release stored with the bare name of a user's overload.
    StoredAsTyped,
}

/// Whether the text that is being bound comes from the catalog.
pub(crate) fn is_stored(source: &TextSource) -> bool {
    matches!(source.origin, TextOrigin::Stored | TextOrigin::StoredAsTyped)
        || !source.views.is_empty()
}

/// Whether the text that is being bound may have been stored by an earlier release: a definition, the body of a
/// routine, or a step that a schema change derives from one. It keeps the forms that only such a release accepted.
pub(crate) fn allows_former_syntax(resolver: Resolver<'_>) -> bool {
    is_stored(resolver.source) || is_step(resolver) || resolver.is_in_routine
}

/// Parses a stored expression, and runs `bind` on it.
pub(crate) fn bind_stored<'a, T>(
    binder: &mut Binder<'a>,
    text: &str,
    bind: impl FnOnce(&mut Binder<'a>, &Node) -> Result<T>,
) -> Result<T> {
    let node = parsed(text)?;
    let outer_origin = std::mem::replace(&mut binder.source.origin, TextOrigin::Stored);
    let bound = bind(binder, &node);
    binder.source.origin = outer_origin;
    // Positions in the stored text mean nothing in this statement.
    bound.map_err(|error| error.with_position(0))
}

/// Binds the stored default of a parameter.
pub(crate) fn bind_parameter_default(binder: &mut Binder<'_>, text: &str) -> Result<TypedExpr> {
    match binder.isolated(None, |binder| bind_stored(binder, text, Binder::expr)) {
        Err(error) if error.sqlstate == sqlstate::UNDEFINED_FUNCTION => {
            binder.isolated(None, |binder| {
                binder.source.origin = TextOrigin::StoredAsTyped;
                binder.expr(&parsed(text)?).map_err(|error| error.with_position(0))
            })
        }
        bound => bound,
    }
}

/// Whether the bare name of a built-in function excludes users' routines.
pub(crate) fn hides_overloads(source: &TextSource) -> bool {
    is_stored(source) && !matches!(source.origin, TextOrigin::StoredAsTyped)
}

/// Runs `bind` for a definition, checks USAGE on its types, and also returns its literals.
pub fn bind_definition<'a, T>(
    binder: &mut Binder<'a>,
    bind: impl FnOnce(&mut Binder<'a>) -> Result<T>,
) -> Result<(T, DefinitionLiterals)> {
    storing(binder, |binder| with_literals(binder, bind))
}

fn with_literals<'a, T>(
    binder: &mut Binder<'a>,
    bind: impl FnOnce(&mut Binder<'a>) -> Result<T>,
) -> Result<(T, DefinitionLiterals)> {
    let outer_origin =
        std::mem::replace(&mut binder.source.origin, TextOrigin::Definition(Map::new()));
    let bound = binder.for_printing(bind);
    let TextOrigin::Definition(literals) =
        std::mem::replace(&mut binder.source.origin, outer_origin)
    else {
        unreachable!("a nested text restores the origin")
    };
    Ok((bound?, literals))
}

/// Runs `bind` for literals that are not in the text of the definition that is being bound, if there is one.
pub(crate) fn outside_definition<'a, T>(
    binder: &mut Binder<'a>,
    bind: impl FnOnce(&mut Binder<'a>) -> Result<T>,
) -> Result<T> {
    match binder.source.origin {
        TextOrigin::Definition(_) => Ok(with_literals(binder, bind)?.0),
        _ => bind(binder),
    }
}

/// Reads a literal. Also returns whether its value can change over time.
pub(crate) fn read_literal(
    binder: &mut Binder<'_>,
    (ty, typmod): (TypeId, i32),
    text: &str,
    location: i32,
) -> Result<(Datum, bool)> {
    let depends = format::depends_on_session(ty);
    if depends && is_stored(&binder.source) {
        return format::read_stored(ty, typmod, text, &binder.context.eval_now());
    }
    let eval = literals::note(binder, ty);
    if depends
        && (ty.element().unwrap_or(ty).is_registered() || ty.has_rows())
        && !is_step(binder.resolver())
    {
        // This checks USAGE on the schemas that the literal names.
        format::read_text(ty, typmod, text, &eval)?;
    }
    let read = format::read_literal(ty, typmod, text, &eval)?;
    if depends {
        literals::check_inlined(binder, (ty, typmod), text, &read)?;
    }
    bound_names::note_constant(binder, &read.0);
    if depends && let TextOrigin::Definition(literals) = &mut binder.source.origin {
        literals.entry(location).or_default().push((ty, read.0.clone()));
    }
    Ok(read)
}

/// A text that gives each of a literal's types its value; `None` if none is found.
fn literal_text(values: &[(TypeId, Datum)], cx: &EvalContext) -> Option<String> {
    let write = |(ty, value): &(TypeId, Datum), is_local: bool| {
        let mut fixed = default_format();
        if is_local {
            fixed.time_zone = cx.format.time_zone.clone();
        }
        if ty.has_rows() {
            fixed.names = cx.format.names.clone().with_search_path(Some(Vec::new().into()));
        }
        let mut text = String::new();
        format::write_text(value, &fixed, &mut text);
        text
    };
    let first = values.first()?;
    if values.iter().all(|(ty, _)| *ty == first.0) {
        return Some(write(first, false));
    }
    // In the right zone, an instant's text also has the date and the local time.
    values.iter().flat_map(|value| [write(value, true), write(value, false)]).find(|text| {
        values.iter().all(|(ty, value)| {
            format::read_stored(*ty, NO_TYPMOD, text, cx).is_ok_and(|(read, _)| read == *value)
        })
    })
}

/// Replaces literals with their values.
pub fn write_literals(
    editor: &mut Editor<'_>,
    literals: &DefinitionLiterals,
    cx: &EvalContext,
) -> Result<()> {
    for (location, values) in literals {
        let text = literal_text(values, cx).ok_or_else(|| {
            Error::unsupported(
                "a stored literal with a time zone that is compared with several types",
            )
            .with_hint("Cast the literal to its type.")
        })?;
        let tokens = editor.string_at(*location).ok_or_else(|| {
            Error::unsupported("a stored literal whose type comes from another part of the query")
                .with_hint("Cast the literal to its type.")
        })?;
        editor.replace(tokens, format!(" '{}'", text.replace('\'', "''")));
    }
    Ok(())
}

/// An expression as it was written, but with the values of its literals and the OIDs of its routines.
pub fn written_text<'a>(
    binder: &mut Binder<'a>,
    node: &Node,
    bind: impl FnOnce(&mut Binder<'a>, &Node) -> Result<Expr>,
) -> Result<String> {
    let text = text_of(node)?;
    let outer_calls = std::mem::take(&mut binder.routines.calls_by_location);
    let (_, literals) = bind_definition(binder, |binder| bind(binder, &parsed(&text)?))?;
    let statement = format!("{SELECT}{text}");
    let mut editor = Editor::new(&statement)?;
    write_literals(&mut editor, &literals, binder.context.eval)?;
    for (location, (parts, oid)) in
        std::mem::replace(&mut binder.routines.calls_by_location, outer_calls)
    {
        if let Some(tokens) =
            editor.name_at(location, parts).filter(|span| editor.word(span.end) == "(")
        {
            editor.replace(tokens, format!(" {STORED_ROUTINE_SCHEMA}.\"{oid}\""));
        }
    }
    for (location, values) in &literals {
        if let [(ty, _)] = values.as_slice() {
            editor.cast_string(*location, &ty.format(NO_TYPMOD));
        }
    }
    let text = text_of(&parsed(&editor.finish()[SELECT.len()..])?)?;
    Ok(text.replace("::pg_catalog.regclass", REGCLASS_CAST))
}

/// Runs `bind` for an expression that is only printed, with placeholders that `keyword` names.
pub fn with_keywords<'a, T>(binder: &mut Binder<'a>, bind: impl FnOnce(&mut Binder<'a>) -> T) -> T {
    let kept_keywords = std::mem::replace(&mut binder.definition.keeps_keywords, true);
    let bound = binder.for_printing(bind);
    binder.definition.keeps_keywords = kept_keywords;
    bound
}

/// The keyword that a placeholder stands for.
pub fn keyword(expr: &Expr) -> String {
    let ExprKind::Param(number) = expr.kind else { return String::new() };
    let name = SqlValueFunctionOp::try_from(i32::from(number))
        .map_or("", |function| function.as_str_name());
    let name = name.trim_start_matches("SVFOP_");
    name.strip_suffix("_N")
        .map_or_else(|| name.to_owned(), |base| format!("{base}({})", expr.typmod))
}

/// The stored text of a column's or a parameter's default: as PostgreSQL prints it, if that binds to the same
/// expression.
pub fn stored_default<'a>(
    binder: &mut Binder<'a>,
    node: &Node,
    bind: impl Fn(&mut Binder<'a>, &Node) -> Result<Expr>,
) -> Result<String> {
    // The binder replaces `current_schema()` by its present value, which must not be stored.
    let asked = std::mem::take(&mut binder.dependencies.asks_session);
    let bound = storing(binder, |binder| with_keywords(binder, |binder| bind(binder, node)))?;
    let asks_session = std::mem::replace(&mut binder.dependencies.asks_session, asked);
    if binder.has_parameters() {
        return Err(binder.unsupported(location_of(node), "a parameter in a DEFAULT"));
    }

    let text = match &bound.kind {
        ExprKind::Const(Datum::Array(array)) if array.is_empty() && is_constructor(node) => {
            format!("ARRAY[]::{}", bound.ty.format(bound.typmod))
        }
        _ => shown(&bound, false, &keyword),
    };
    let again = with_keywords(binder, |binder| bind_stored(binder, &text, &bind));

    let has_types = has_user_types(&bound);
    let has_names = has_types || bound.any(&mut |node| matches!(node.kind, ExprKind::Pure(..)));
    let is_constant = matches!(bound.kind, ExprKind::Const(_));
    if !asks_session && again.is_ok_and(|expr| has_names || is_constant || expr == bound) {
        return Ok(text);
    }
    if has_types && !matches!(node, Node::AConst(_)) {
        let what = "storing this DEFAULT expression with a user-defined type";
        return Err(binder
            .unsupported(location_of(node), what)
            .with_hint("Compute it in a function."));
    }
    written_text(binder, node, bind)
}

/// Whether an expression has types or labels that can be renamed. Only its printed text has their numbers.
pub fn has_user_types(expr: &Expr) -> bool {
    expr.any(&mut |node| {
        node.ty.user_type().is_some() || matches!(node.kind, ExprKind::Call(DOMAIN_CAST, _))
    })
}

/// Whether an expression is `ARRAY[..]`, with any casts.
fn is_constructor(node: &Node) -> bool {
    match node {
        Node::TypeCast(cast) => node_of(cast.arg.as_deref()).is_some_and(is_constructor),
        node => matches!(node, Node::AArrayExpr(_)),
    }
}
