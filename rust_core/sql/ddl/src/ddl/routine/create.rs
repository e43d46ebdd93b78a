//! CREATE FUNCTION and CREATE PROCEDURE: the language and the body.

use pg_query::DeparseOptions;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, CreateFunctionStmt};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::names::qualified;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::stored::defaults::text_of;
use phantom_binder::bind::{BindContext, Binder, SessionContext, node_of, strings_of};
use phantom_catalog::{Access, Declared, Language, Routine, RoutineHints, Table};
use phantom_statement::Body;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::routine::BOUND_BODY;
use phantom_statement::schema::{
    RoutineAction, RoutineChange, Step, TableName, index_calls, indexed_by,
};
use phantom_types::signature::Volatility;
use phantom_types::{Definition, quoted};

use super::options::{elements, value_of};
use super::standard::{CallNaming, bound_text};
use super::{Consulted, change, invalid, options, signature};
use crate::ddl::table;

/// The longest body. Every node keeps all bodies in memory.
const BODY_BYTES_MAX: usize = 512 << 10;

fn language_of(create: &CreateFunctionStmt) -> Result<Language> {
    let named = elements(&create.options).find(|option| option.defname == "language").map(value_of);
    let name = match (&named, &create.sql_body) {
        (Some(name), _) => name.as_str(),
        (None, Some(_)) => return Ok(Language::Sql),
        (None, None) => return Err(invalid("no language specified")),
    };
    Language::named(name).ok_or_else(|| {
        let error = if matches!(name, "c" | "internal") || name.starts_with("pl") {
            Error::unsupported(format!("language \"{name}\""))
        } else {
            Error::new(sqlstate::UNDEFINED_OBJECT, format!("language \"{name}\" does not exist"))
        };
        error.with_hint("Routines can be written in sql and plpgsql.")
    })
}

/// The statements in the nested lists of BEGIN ATOMIC.
fn statements_of(node: &Node) -> Vec<&Node> {
    match node {
        Node::List(list) => list
            .items
            .iter()
            .filter_map(|node| node_of(Some(node)))
            .flat_map(statements_of)
            .collect(),
        statement => vec![statement],
    }
}

/// Returns a body that is written as RETURN or BEGIN ATOMIC in two forms: as plain statements, and in the
/// SQL-standard syntax. `edit` rewrites each plain statement.
fn standard_body(body: &Node, edit: &dyn Fn(String) -> Result<String>) -> Result<(String, String)> {
    let (mut plain, mut standard) = (Vec::new(), Vec::new());
    for statement in statements_of(body) {
        let (text, shown) = match statement {
            Node::ReturnStmt(returned) => {
                let value =
                    text_of(node_of(returned.returnval.as_deref()).expect("RETURN has a value"))?;
                let text = edit(format!("SELECT {value}"))?;
                let shown = text.replacen("SELECT", "RETURN", 1);
                (text, shown)
            }
            Node::SelectStmt(_)
            | Node::InsertStmt(_)
            | Node::UpdateStmt(_)
            | Node::MergeStmt(_)
            | Node::DeleteStmt(_) => {
                let text = statement.deparse(DeparseOptions::default());
                let text = text.map_err(|error| {
                    Error::internal(format!("cannot deparse a routine's body: {error}"))
                })?;
                let text = edit(text)?;
                (text.clone(), text)
            }
            other => {
                let what = phantom_parser::words::statement(other);
                let message = format!("{what} is not yet supported in unquoted SQL function body");
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
            }
        };
        plain.push(text);
        standard.push(shown);
    }

    // A lone RETURN needs no BEGIN ATOMIC.
    if matches!(body, Node::ReturnStmt(_)) {
        return Ok((plain.concat(), standard.concat()));
    }
    let lines: Vec<String> = standard.into_iter().map(|text| format!(" {text};\n")).collect();
    Ok((plain.join(";\n"), format!("BEGIN ATOMIC\n{}END", lines.concat())))
}

/// Replaces a routine's standard body with its bound form.
fn bind_standard_body(
    routine: &mut Routine,
    body: &Node,
    checks_body: bool,
    context: SessionContext<'_>,
) -> Result<()> {
    let bound = |calls| standard_body(body, &|text| bound_text(&text, routine, calls, context));
    // A dump creates routines before their tables. It has an empty search path, and qualifies all names.
    let is_dump = context.settings.path().iter().all(|schema| schema.starts_with("pg_"));
    match bound(CallNaming::ByOid) {
        Ok((source, _)) => {
            let (_, standard_text) = bound(CallNaming::ByName)?;
            routine.source = source;
            routine.standard_body = Some(standard_text);
        }
        Err(error)
            if !checks_body && (is_dump || error.sqlstate == sqlstate::FEATURE_NOT_SUPPORTED) => {}
        Err(error) => return Err(error.with_position(0)),
    }
    routine.source.insert_str(0, BOUND_BODY);
    Ok(())
}

/// The source of a body, and its text in the SQL-standard syntax if the body is not a string.
fn body_of(create: &CreateFunctionStmt, language: Language) -> Result<(String, Option<String>)> {
    let quoted = elements(&create.options).find(|option| option.defname == "as");
    match (
        quoted.and_then(|option| node_of(option.arg.as_deref())),
        node_of(create.sql_body.as_deref()),
    ) {
        (Some(_), Some(_)) => Err(invalid("duplicate function body specified")),
        (Some(Node::List(list)), None) => match *strings_of(&list.items) {
            [source] => Ok((source.to_owned(), None)),
            _ => Err(invalid(format!(
                "only one AS item needed for language \"{}\"",
                language.name()
            ))),
        },
        (_, Some(_)) if language != Language::Sql => {
            Err(invalid("inline SQL function body only valid for language SQL"))
        }
        (_, Some(body)) => {
            standard_body(body, &Ok).map(|(source, standard_text)| (source, Some(standard_text)))
        }
        (_, None) => Err(invalid("no function body specified")),
    }
}

/// Checks that a routine's language can handle its pseudo-types.
fn check_pseudo_types(routine: &Routine) -> Result<()> {
    let is_sql = routine.language == Language::Sql;
    if is_sql && routine.result == Declared::Trigger {
        return Err(invalid("SQL functions cannot return type trigger"));
    }
    for parameter in
        routine.parameters.iter().filter(|parameter| !is_sql || parameter.mode.is_input())
    {
        let name = match parameter.declared {
            Declared::Polymorphic(_) if routine.standard_body.is_some() => {
                return Err(invalid(
                    "SQL function with unquoted function body cannot have polymorphic arguments",
                ));
            }
            Declared::Trigger => "trigger",
            Declared::Void => "void",
            Declared::Record if is_sql => "record",
            _ => continue,
        };
        return Err(if is_sql {
            invalid(format!("SQL functions cannot have arguments of type {name}"))
        } else {
            let message = format!("PL/pgSQL functions cannot accept type {name}");
            Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
        });
    }
    Ok(())
}

/// The schema and name of a routine that is created or moved.
pub(super) fn new_routine_name(resolver: Resolver<'_>, words: &[&str]) -> Result<TableName> {
    let (schema, name) = qualified(words, resolver.context.database())?;
    let range = protobuf::RangeVar {
        schemaname: schema.unwrap_or_default().to_owned(),
        relname: name.to_owned(),
        location: -1,
        ..protobuf::RangeVar::default()
    };
    Ok((table::creation_schema(resolver, &range)?, range.relname))
}

pub(super) fn create_routine(binder: &mut Binder<'_>, create: &CreateFunctionStmt) -> Result<Body> {
    let (schema, name) = new_routine_name(binder.resolver(), &strings_of(&create.funcname))?;
    let options = options::routine_options(&binder.context, &create.options, create.is_procedure)?;
    let (language, mut notices) = (language_of(create)?, Vec::new());
    let parameters = signature::routine_parameters(binder, create, &mut notices)?;
    let result = signature::routine_result(binder, create, &parameters, &mut notices)?;
    let (source, standard_body) = body_of(create, language)?;

    let mut routine = Box::new(Routine {
        oid: 0,
        version: 1,
        schema,
        name,
        is_procedure: create.is_procedure,
        language,
        parameters,
        result,
        returns_set: create.return_type.as_ref().is_some_and(|type_name| type_name.setof),
        volatility: Volatility::Volatile,
        is_strict: false,
        is_security_definer: false,
        settings: Vec::new(),
        source,
        program: None,
        access: Access::default(),
        comment: None,
        hints: RoutineHints::default(),
        standard_body,
        aggregate: None,
    });

    // Validate the signature and the body.
    check_pseudo_types(&routine)?;
    let checks_body = binder.context.settings.show("check_function_bodies")? == "on";
    let position = check_body(binder.resolver(), &routine, checks_body)?;
    if let Some(body) = node_of(create.sql_body.as_deref()) {
        match &mut routine.standard_body {
            // The deparsed body has no comments, so a match in it is inside a string.
            Some(standard_text)
                if binder.context.text.contains(Routine::OUTDATED)
                    && !standard_text.contains(Routine::OUTDATED) =>
            {
                standard_text.insert_str(0, Routine::OUTDATED);
            }
            _ => bind_standard_body(&mut routine, body, checks_body, *binder.context)?,
        }
        binder.dependencies.is_single_use = true;
    }

    // Find the routine that this one replaces. A new body requires rebuilding its indexes.
    let overloads = binder.context.catalog.routines(&routine.schema, &routine.name);
    let overloads: Vec<_> = overloads.cloned().collect();
    let same = overloads.iter().filter(|other| other.unique_name() == routine.unique_name());
    let targets: Vec<_> = same.cloned().collect();
    let changed = targets.first().filter(|other| {
        create.replace && (other.source != routine.source || other.parameters != routine.parameters)
    });
    let rebuilt = changed
        .map(|old| rebuilding(&binder.context, &mut binder.dependencies, old.oid))
        .transpose()?;
    let consulted: Consulted = vec![((routine.schema.clone(), routine.name.clone()), overloads)];

    let tag = if create.is_procedure { "CREATE PROCEDURE" } else { "CREATE FUNCTION" };
    let replaces = create.replace;
    let action =
        RoutineAction::Create { routine, options, replaces, checks_body, position, rebuilt };
    Ok(change(RoutineChange { tag, targets, consulted, qualified: Vec::new(), notices, action }))
}

/// The tables whose indexes call a routine, and the steps that build those indexes again.
fn rebuilding(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    routine: u32,
) -> Result<(Vec<Arc<Table>>, Vec<Step>)> {
    let tables: Vec<_> = indexed_by(context.catalog, routine).cloned().collect();
    let (names, mut drops, mut creates) = (&context.eval.format.names, Vec::new(), Vec::new());
    for table in &tables {
        for index in table.indexes.iter().filter(|index| index_calls(index, routine)) {
            let name = format!("{}.{}", quoted(&table.schema), quoted(&index.name));
            let create = names.definition(Definition::Index { oid: index.oid, brief: false });
            if index.is_constraint {
                return Err(Error::unsupported(format!(
                    "replacing a function that exclusion constraint {name} uses"
                ))
                .with_hint("Drop the constraint first, and add it again."));
            }
            // The indexes of partitions stay attached to their parent's, which has no entries.
            if table.partitioning.is_some() {
                continue;
            }
            if table.partition.is_some() {
                creates.push(format!("REINDEX INDEX {name}"));
                continue;
            }
            drops.push(format!("DROP INDEX {name}"));
            creates.push(
                create.ok_or_else(|| Error::internal(format!("index {name} has no definition")))?,
            );
            for comment in table.comments.iter().filter(|comment| comment.oid == index.oid) {
                let text = comment.text.replace('\'', "''");
                creates.push(format!("COMMENT ON INDEX {name} IS '{text}'"));
            }
        }
    }
    dependencies.is_single_use = true;
    Ok((tables, drops.into_iter().chain(creates).map(Step::of).collect()))
}

/// Checks a body's size and, in SQL, its syntax. Returns its position in the statement, or 0 if escapes
/// have changed its text.
fn check_body(resolver: Resolver<'_>, routine: &Routine, checks_syntax: bool) -> Result<u32> {
    let source = &routine.source;
    if source.len() > BODY_BYTES_MAX {
        let message = format!("the body of a routine can have at most {BODY_BYTES_MAX} bytes");
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let is_quoted = |(at, _): &(usize, &str)| {
        resolver.context.text.get(..*at).is_some_and(|before| before.ends_with(['$', '\'']))
    };
    let start = resolver.context.text.match_indices(source.as_str()).find(is_quoted);
    let start = start.and_then(|(at, _)| i32::try_from(at).ok());
    let position = phantom_parser::position_of(resolver.context.text, start.unwrap_or(-1));
    if checks_syntax && routine.language == Language::Sql {
        let statements = phantom_parser::parse(source).map_err(|error| {
            let is_known = position != 0 && error.position != 0;
            let outer = if is_known { position + error.position - 1 } else { 0 };
            error.with_position(outer)
        })?;
        check_last_statement(
            resolver,
            routine,
            statements.last().map(|statement| &statement.node),
        )?;
    }
    Ok(position)
}

/// Checks that a function in SQL with a result ends in a statement that can return rows.
fn check_last_statement(
    resolver: Resolver<'_>,
    routine: &Routine,
    last: Option<&Node>,
) -> Result<()> {
    let returns_rows = match last {
        Some(Node::InsertStmt(insert)) => insert.returning_clause.is_some(),
        Some(Node::UpdateStmt(update)) => update.returning_clause.is_some(),
        Some(Node::DeleteStmt(delete)) => delete.returning_clause.is_some(),
        other => other.is_some(),
    };
    if returns_rows || routine.result == Declared::Void || routine.is_polymorphic() {
        return Ok(());
    }
    let result = signature::declared_name(resolver, routine.result);
    Err(invalid(format!("return type mismatch in function declared to return {result}"))
        .with_detail(
            "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.",
        ))
}
