//! DROP of the kinds of objects that users cannot create here, such as rules and casts. The object is missing, which
//! IF EXISTS accepts. A name that may be that of a built-in object stays refused.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DropStmt, ObjectType as O};
use phantom_base::{Error, Result, Severity, sqlstate};
use phantom_binder::bind::access::check_usage;
use phantom_binder::bind::expr::coerce::can_coerce;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::{Binder, node_of, objects, strings_of};
use phantom_functions::catalog;
use phantom_parser::{unsupported, words};
use phantom_statement::{Body, Utility};
use phantom_types::TypeId;
use phantom_types::postgres::CastContext;

const INDEX_METHODS: [&str; 8] =
    ["btree", "hash", "gist", "gin", "spgist", "brin", "hnsw", "ivfflat"];

/// The command tag, and the name of the kind in messages.
fn describe(kind: O) -> Option<(&'static str, &'static str)> {
    Some(match kind {
        O::ObjectAccessMethod => ("DROP ACCESS METHOD", "access method"),
        O::ObjectCast => ("DROP CAST", "cast"),
        O::ObjectConversion => ("DROP CONVERSION", "conversion"),
        O::ObjectEventTrigger => ("DROP EVENT TRIGGER", "event trigger"),
        O::ObjectFdw => ("DROP FOREIGN DATA WRAPPER", "foreign-data wrapper"),
        O::ObjectForeignServer => ("DROP SERVER", "server"),
        O::ObjectForeignTable => ("DROP FOREIGN TABLE", "foreign table"),
        O::ObjectLanguage => ("DROP LANGUAGE", "language"),
        O::ObjectOpclass => ("DROP OPERATOR CLASS", "operator class"),
        O::ObjectOperator => ("DROP OPERATOR", "operator"),
        O::ObjectOpfamily => ("DROP OPERATOR FAMILY", "operator family"),
        O::ObjectRule => ("DROP RULE", "rule"),
        O::ObjectTsconfiguration => ("DROP TEXT SEARCH CONFIGURATION", "text search configuration"),
        O::ObjectTsdictionary => ("DROP TEXT SEARCH DICTIONARY", "text search dictionary"),
        O::ObjectTsparser => ("DROP TEXT SEARCH PARSER", "text search parser"),
        O::ObjectTstemplate => ("DROP TEXT SEARCH TEMPLATE", "text search template"),
        _ => return None,
    })
}

/// Binds a DROP, if it is of such a kind.
pub(super) fn drop(binder: &mut Binder<'_>, drop: &DropStmt) -> Result<Option<Body>> {
    let kind = drop.remove_type();
    let Some((tag, noun)) = describe(kind) else { return Ok(None) };
    binder.dependencies.is_single_use = true;

    let mut notices = Vec::new();
    for object in &drop.objects {
        let found = match node_of(Some(object)) {
            Some(Node::ObjectWithArgs(object)) => find_operator(binder, object, drop.missing_ok),
            Some(Node::List(types)) if kind == O::ObjectCast => {
                find_cast(binder, &types.items, drop.missing_ok)
            }
            Some(Node::List(list)) => {
                let names = strings_of(&list.items);
                if matches!(kind, O::ObjectOpclass | O::ObjectOpfamily)
                    && !INDEX_METHODS.contains(&names[0])
                {
                    return Err(undefined_object("access method", names[0]));
                }
                find(binder.resolver(), kind, noun, &names)
            }
            _ => find(binder.resolver(), kind, noun, &strings_of(std::slice::from_ref(object))),
        };
        let Err(error) = found else {
            return Err(Error::unsupported(format!(
                "DROP {} of a built-in name",
                words::object(kind)
            )));
        };
        let is_missing = [
            sqlstate::UNDEFINED_OBJECT,
            sqlstate::UNDEFINED_TABLE,
            sqlstate::UNDEFINED_FUNCTION,
            sqlstate::INVALID_SCHEMA_NAME,
        ]
        .contains(&error.sqlstate);
        if !drop.missing_ok || !is_missing {
            return Err(error.with_position(0));
        }
        let message = format!("{}, skipping", error.message);
        notices.push(
            Error::new(sqlstate::SUCCESSFUL_COMPLETION, message).with_severity(Severity::Notice),
        );
    }
    Ok(Some(Body::Utility(Utility::Vacuum { tag, notices, steps: Vec::new() })))
}

fn undefined_object(noun: &str, name: &str) -> Error {
    Error::new(sqlstate::UNDEFINED_OBJECT, format!("{noun} \"{name}\" does not exist"))
}

/// Checks the schema of a name. Returns whether built-in objects or those of extensions can have the name.
fn check_qualifier(resolver: Resolver<'_>, names: &[&str]) -> Result<bool> {
    let [.., schema, _] = names else { return Ok(true) };
    resolver.context.check_schema(schema)?;
    check_usage(resolver, schema)?;
    Ok(matches!(*schema, "pg_catalog" | "public"))
}

/// Whether the built-in objects of a kind have names like this one.
fn is_built_in_name(kind: O, name: &str) -> bool {
    let is_language = |name| {
        phantom_text::config::Config::named(name)
            .err()
            .is_none_or(|error| error.sqlstate == sqlstate::FEATURE_NOT_SUPPORTED)
    };
    match kind {
        O::ObjectAccessMethod => name == "heap" || INDEX_METHODS.contains(&name),
        O::ObjectConversion => name.contains("_to_"),
        O::ObjectLanguage => matches!(name, "c" | "internal" | "sql" | "plpgsql"),
        O::ObjectOpclass | O::ObjectOpfamily => name.ends_with("_ops"),
        O::ObjectTsconfiguration => is_language(name),
        O::ObjectTsdictionary => {
            matches!(name, "simple" | "unaccent")
                || name.strip_suffix("_stem").is_some_and(is_language)
        }
        O::ObjectTsparser => name == "default",
        O::ObjectTstemplate => {
            matches!(name, "simple" | "synonym" | "ispell" | "thesaurus" | "snowball" | "unaccent")
        }
        _ => false,
    }
}

/// Succeeds if the name may belong to a built-in object. Otherwise returns the error for a missing object.
fn find(resolver: Resolver<'_>, kind: O, noun: &str, names: &[&str]) -> Result<()> {
    let (name, before) = names.split_last().expect("the grammar gives a name");
    if kind == O::ObjectRule {
        check_qualifier(resolver, before)?;
        let table = objects::existing_relation(resolver, before)?;
        if table.view.is_some() && *name == "_RETURN" {
            return Ok(());
        }
        return Err(undefined_object(&format!("rule \"{name}\" for relation"), &table.name));
    }

    let (method, names) =
        names.split_at(usize::from(matches!(kind, O::ObjectOpclass | O::ObjectOpfamily)));
    if check_qualifier(resolver, names)? && is_built_in_name(kind, name) {
        return Ok(());
    }
    let error = undefined_object(noun, &names.join("."));
    Err(match (kind, method) {
        (_, [method]) => {
            Error::new(error.sqlstate, format!("{} for access method \"{method}\"", error.message))
        }
        (O::ObjectForeignTable, _) if objects::existing_relation(resolver, names).is_ok() => {
            Error::new(sqlstate::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a foreign table"))
        }
        (O::ObjectForeignTable, _) => undefined_object(noun, name),
        _ => error,
    })
}

fn types_of(binder: &mut Binder<'_>, nodes: &[protobuf::Node]) -> Result<Vec<TypeId>> {
    let names = nodes.iter().filter_map(|node| match &node.node {
        Some(Node::TypeName(name)) => Some(name),
        _ => None,
    });
    names.map(|type_name| Ok(binder.resolve_type(type_name)?.0)).collect()
}

/// Succeeds if the cast may be built in. If `is_notice`, the error names the types as they were written.
fn find_cast(binder: &mut Binder<'_>, nodes: &[protobuf::Node], is_notice: bool) -> Result<()> {
    let [from, to] = types_of(binder, nodes)?[..] else { unreachable!("a cast has two types") };
    if from.user_type().is_none()
        && to.user_type().is_none()
        && (from != to || from.has_modifiers())
        && can_coerce(from, to, CastContext::Explicit)
    {
        return Ok(());
    }
    let [from, to] = [(from, &nodes[0]), (to, &nodes[1])].map(|(ty, node)| match &node.node {
        Some(Node::TypeName(written)) if is_notice => strings_of(&written.names).join("."),
        _ => binder.type_name(ty),
    });
    Err(Error::new(
        sqlstate::UNDEFINED_OBJECT,
        format!("cast from type {from} to type {to} does not exist"),
    ))
}

/// Succeeds if the operator may be built in, or belong to an extension. If `is_notice`, the error omits the
/// types.
fn find_operator(
    binder: &mut Binder<'_>,
    operator: &protobuf::ObjectWithArgs,
    is_notice: bool,
) -> Result<()> {
    let names = strings_of(&operator.objname);
    let name = names.last().expect("the grammar gives a name");
    let may_be_built_in = check_qualifier(binder.resolver(), &names)?;
    let types = types_of(binder, &operator.objargs)?;
    let is_known =
        unsupported::infix(name).contains(&types) || unsupported::prefix(name).contains(&types);
    let is_of_extension = catalog::OPERATORS
        .iter()
        .filter(|operator| operator.name == *name)
        .filter_map(|operator| catalog::signature(operator.procedure))
        .any(|signature| *signature.args == *types);
    if may_be_built_in && (is_known || is_of_extension) {
        return Ok(());
    }

    let mut words: Vec<_> = types.iter().map(|ty| binder.type_name(*ty)).collect();
    words.insert(types.len() - 1, names.join("."));
    let message = if is_notice {
        format!("operator {} does not exist", names.join("."))
    } else {
        format!("operator does not exist: {}", words.join(" "))
    };
    Err(Error::new(sqlstate::UNDEFINED_FUNCTION, message))
}
