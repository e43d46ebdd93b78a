//! Binds a body that is written as RETURN or BEGIN ATOMIC when its routine is created.
//!
//! The stored text has qualified names and the values of its literals, so no caller's settings change its meaning.

use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, Set};
use phantom_binder::bind::access::check_named_tables;
use phantom_binder::bind::cursor::text_of;
use phantom_binder::bind::routines::{bound_names, stars};
use phantom_binder::bind::stored::constants::{
    DefinitionLiterals, bind_definition, write_literals,
};
use phantom_binder::bind::{BindContext, Binder, SessionContext};
use phantom_catalog::{Declared, Routine};
use phantom_parser::editor::Editor;
use phantom_statement::routine::program::Conflict;
use phantom_statement::routine::{Environment, Shape};
use phantom_types::{Datum, STORED_ROUTINE_SCHEMA, SessionFormat, format, quoted};

/// How a body refers to the routines that it calls.
#[derive(Clone, Copy)]
pub(super) enum CallNaming {
    /// For execution: a later overload cannot take a callee's place.
    ByOid,
    /// For display and dumps.
    ByName,
}

/// The input parameters of a routine, as its body sees them.
fn parameters_of(context: &BindContext<'_>, routine: &Routine) -> Result<Environment> {
    let mut environment = Environment { conflict: Conflict::UseColumn, ..Environment::default() };
    for (slot, parameter) in routine.inputs().enumerate() {
        environment.names.extend(parameter.name.clone().map(|name| (name, Some(slot))));
        environment.using_domains.push(match parameter.declared {
            Declared::Domain(oid) => Some(oid),
            _ => None,
        });
        environment.shapes.push(match parameter.declared.base(context.catalog) {
            Declared::Scalar(ty) => Shape::of(ty),
            Declared::Row(table) => Shape::Row(context.fields_of_table(table)?),
            _ => Shape::Unassigned,
        });
    }
    environment.names.push((routine.name.clone(), None));
    environment.positional = environment.shapes.len();
    Ok(environment)
}

fn parsed(text: &str) -> Result<Node> {
    let statement = phantom_parser::parse(text)?.pop().map(|statement| statement.node);
    statement.ok_or_else(|| Error::internal("a routine's body has an empty statement"))
}

/// Binds one statement of a body.
fn bind<'a>(
    text: &'a str,
    routine: &Routine,
    context: SessionContext<'a>,
) -> Result<(Binder<'a>, DefinitionLiterals)> {
    let node = parsed(text)?;
    let mut binder = Binder::new(text, &[], context)?;
    let environment = parameters_of(&binder.context, routine)?;
    binder.declare_variables(&environment)?;

    binder.routines.bound_names = Some(Set::new().into());
    let (_, literals) = bind_definition(&mut binder, |binder| binder.statement(&node))?;
    check_named_tables(&binder)?;
    Ok((binder, literals))
}

/// One statement of a body, with qualified names, the columns of its stars and the values of its literals.
pub(super) fn bound_text(
    text: &str,
    routine: &Routine,
    calls: CallNaming,
    context: SessionContext<'_>,
) -> Result<String> {
    // The stars stay if a column cannot be named, as when a subquery has two of one name.
    let written = bind(text, routine, context)?;
    let expanded = text_of(&parsed(&stars::expand(text, &written.0.routines.stars)?)?)?;
    let (binder, mut literals) = bind(&expanded, routine, context).unwrap_or(written);

    // The text is also dumped, and a restore gives objects other OIDs, so literals keep names.
    let names = context.eval.format.names.clone().with_search_path(Some(Vec::new().into()));
    let qualifying = SessionFormat::new(names);
    for (ty, value) in literals.values_mut().flatten() {
        if ty.element().unwrap_or(*ty).is_registered() {
            let mut name = String::new();
            format::write_text(&*value, &qualifying, &mut name);
            *value = Datum::text(&name);
        }
    }

    let mut editor = Editor::new(binder.context.text)?;
    write_literals(&mut editor, &literals, context.eval)?;
    for (at, schema) in &binder.definition.unqualified {
        editor.insert(*at, format!("{}.", quoted(schema)));
    }
    for (location, (parts, oid)) in &binder.routines.calls_by_location {
        // A call with special syntax has no name in the text.
        let tokens = editor.name_at(*location, *parts).filter(|span| editor.word(span.end) == "(");
        if let Some((tokens, called)) = tokens.zip(context.catalog.routine(*oid)) {
            let prefix = match calls {
                CallNaming::ByOid => format!(" {STORED_ROUTINE_SCHEMA}.\"{oid}\""),
                CallNaming::ByName => quoted(&called.schema),
            };
            editor.replace(tokens, format!("{prefix}.{}", quoted(&called.name)));
        }
    }
    Ok(match calls {
        CallNaming::ByOid => bound_names::comment(&binder, routine, &editor) + &editor.finish(),
        CallNaming::ByName => editor.finish(),
    })
}
