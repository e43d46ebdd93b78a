//! Resolves names to OIDs: `'public.t'::regclass`, `'int4[]'::regtype`.

use phantom_base::{Error, Result, sqlstate};
use phantom_text::config::Config as TextConfig;

use super::labels::{read_label, read_type, without_dimensions};
use super::routines::split_types;
use super::{CatalogView, support};
use crate::TypeId;

/// Resolves a name to an OID of the alias type `ty`.
///
/// # Errors
/// PostgreSQL's error for that kind of object: `42P01`, `42704`, `42883`, `3F000` or `22P02`.
/// `42602` for invalid name syntax.
pub(crate) fn read(ty: TypeId, text: &str, catalog_view: &CatalogView) -> Result<u32> {
    if ty.is_enum() {
        return read_label(ty, text, catalog_view);
    }

    // A dash or a number is an OID, and needs no look-up.
    if text == "-" {
        return Ok(0);
    }
    if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return text.parse().map_err(|_| {
            let message = format!("value \"{text}\" is out of range for type oid");
            Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
        });
    }

    // Types and signatures have their own syntax.
    if ty == TypeId::REGTYPE {
        let found = visible_row_type(text, catalog_view)
            .or_else(|| read_type(text, catalog_view).map(TypeId::shown_oid))
            .or_else(|| super::absent_type(text))
            .or_else(|| {
                let element = without_dimensions(text);
                let table =
                    row_type(element, catalog_view).filter(|oid| *oid >= crate::FIRST_USER_OID)?;
                Some(if element == text.trim_end() { table } else { crate::row_array::of(table) })
            })
            .or_else(|| row_array_type(text, catalog_view));
        return found.ok_or_else(|| missing_type(text, catalog_view));
    }
    if ty == TypeId::REGPROCEDURE {
        return catalog_view.read_routine(text);
    }

    // All other objects have a name with an optional schema.
    let words = names(text)?;
    if words.len() > 1 && matches!(ty, TypeId::REGROLE | TypeId::REGNAMESPACE) {
        return Err(Error::new(sqlstate::INVALID_NAME, "invalid name syntax"));
    }
    let shown = words.join(".");
    let (schema, name) = qualified(text, catalog_view)?;
    let (schema, name) = (schema.as_deref(), name.as_str());
    match ty {
        TypeId::REGCLASS => catalog_view
            .relation(schema, name)
            .ok_or_else(|| missing(sqlstate::UNDEFINED_TABLE, "relation", &shown)),
        TypeId::REGPROC => function((schema, name), &shown, catalog_view),
        TypeId::REGCONFIG => {
            let is_built_in = schema.is_none_or(|schema| schema == "pg_catalog");
            TextConfig::named(if is_built_in { name } else { &shown }).map(|config| config.oid)
        }
        TypeId::REGNAMESPACE => catalog_view
            .schema(name)
            .ok_or_else(|| missing(sqlstate::INVALID_SCHEMA_NAME, "schema", &shown)),
        _ => catalog_view
            .role(name)
            .ok_or_else(|| missing(sqlstate::UNDEFINED_OBJECT, "role", &shown)),
    }
}

/// As `read`, for a name that a query computes. The role needs USAGE on a schema that qualifies it.
pub fn read_checked(ty: TypeId, text: &str, catalog_view: &CatalogView) -> Result<u32> {
    let name = match ty {
        TypeId::REGCLASS | TypeId::REGPROC => text,
        TypeId::REGPROCEDURE | TypeId::REGTYPE => without_suffix(text),
        _ => return read(ty, text, catalog_view),
    };
    check_usage(name, catalog_view)?;
    if ty == TypeId::REGPROCEDURE {
        let list = text[name.len()..].trim().trim_matches(['(', ')']);
        for argument in split_types(list) {
            check_usage(without_suffix(argument), catalog_view)?;
        }
    }
    read(ty, text, catalog_view)
}

fn check_usage(name: &str, catalog_view: &CatalogView) -> Result<()> {
    if let Ok((Some(schema), _)) = qualified(name, catalog_view)
        && !catalog_view.may_use(&schema)
    {
        let message = format!("permission denied for schema {schema}");
        return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
    }
    Ok(())
}

/// A name without the arguments, modifiers or brackets that follow it.
fn without_suffix(text: &str) -> &str {
    let mut is_quoted = false;
    let end = text.find(|c| {
        is_quoted ^= c == '"';
        !is_quoted && matches!(c, '(' | '[')
    });
    without_dimensions(&text[..end.unwrap_or(text.len())])
}

/// Splits a name into its schema, which must exist, and its last part. It may begin with the current database.
pub(super) fn qualified(
    text: &str,
    catalog_view: &CatalogView,
) -> Result<(Option<String>, String)> {
    let names = names(text)?;
    let shown = names.join(".");
    let (schema, name) = match names.as_slice() {
        [name] => return Ok((None, name.clone())),
        [schema, name] => (schema, name),
        [database, schema, name] if catalog_view.is_current_database(database) => (schema, name),
        [_, _, _] => {
            let message = format!("cross-database references are not implemented: \"{shown}\"");
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        _ => {
            let message = format!("improper qualified name (too many dotted names): {shown}");
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
    };
    let schema = catalog_view.resolve_temporary_alias(schema);
    if catalog_view.schema(schema).is_none() {
        return Err(missing(sqlstate::INVALID_SCHEMA_NAME, "schema", schema));
    }
    Ok((Some(schema.to_owned()), name.clone()))
}

/// The row type of the table or view with this name, which has the relation's OID.
fn row_type(text: &str, catalog_view: &CatalogView) -> Option<u32> {
    let oid = read(TypeId::REGCLASS, text, catalog_view).ok()?;
    catalog_view.has_row_type(oid).then_some(oid)
}

/// The row type or its array that an unqualified name means. A key word such as `integer` names a built-in type.
fn visible_row_type(text: &str, catalog_view: &CatalogView) -> Option<u32> {
    let element = without_dimensions(text);
    let (schema, name) = qualified(element, catalog_view).ok()?;
    let is_built_in = TypeId::from_sql_name(element).is_some_and(|ty| !ty.is_of_extension());
    if schema.is_some() || is_built_in {
        return None;
    }
    let found = catalog_view.row_type_on_path(&name)?;
    if element == text.trim_end() {
        return Some(found);
    }
    crate::row_array::element(found).is_none().then(|| crate::row_array::of(found))
}

/// The array of a table's row type, by its own name.
fn row_array_type(text: &str, catalog_view: &CatalogView) -> Option<u32> {
    let (schema, name) = qualified(text, catalog_view).ok()?;
    let relations = catalog_view.relations.as_ref()?;
    let find = |candidate: &str| {
        relations
            .array_element(candidate, &name)
            .filter(|_| schema.is_some() || catalog_view.may_use(candidate))
    };
    catalog_view.first_on_path(schema.as_deref(), find).map(crate::row_array::of)
}

/// The error for an unknown type. The row types of system relations cannot be named.
fn missing_type(text: &str, catalog_view: &CatalogView) -> Error {
    match row_type(text.trim_end().trim_end_matches("[]"), catalog_view) {
        Some(_) => Error::unsupported(format!("the row type of {text}")),
        None => missing(sqlstate::UNDEFINED_OBJECT, "type", text),
    }
}

/// Whether an error reports a missing object, for which the `to_reg..` functions return NULL.
pub fn is_missing(error: &Error) -> bool {
    [
        sqlstate::UNDEFINED_OBJECT,
        sqlstate::UNDEFINED_TABLE,
        sqlstate::UNDEFINED_FUNCTION,
        sqlstate::AMBIGUOUS_FUNCTION,
        sqlstate::INVALID_SCHEMA_NAME,
    ]
    .contains(&error.sqlstate)
}

fn missing(code: phantom_base::SqlState, what: &str, name: &str) -> Error {
    Error::new(code, format!("{what} \"{name}\" does not exist"))
}

fn function(
    (schema, name): (Option<&str>, &str),
    shown: &str,
    catalog_view: &CatalogView,
) -> Result<u32> {
    let mut oids: Vec<u32> =
        catalog_view.user_routines(schema, name).iter().map(|routine| routine.oid).collect();
    if oids.is_empty() || schema.is_none() {
        oids.extend(
            support(name).map_or_else(|| catalog_view.procedures.oids(name), |oid| vec![oid]),
        );
        if oids.is_empty() {
            oids.extend(
                catalog_view
                    .built_ins()
                    .filter(|routine| routine.name == name)
                    .map(|routine| routine.oid),
            );
        }
    }
    match *oids {
        [] => Err(missing(sqlstate::UNDEFINED_FUNCTION, "function", shown)),
        [oid] => Ok(oid),
        _ => {
            let message = format!("more than one function named \"{shown}\"");
            Err(Error::new(sqlstate::AMBIGUOUS_FUNCTION, message))
        }
    }
}

/// Splits a qualified name at its dots, and folds unquoted parts to lower case.
pub(super) fn names(text: &str) -> Result<Vec<String>> {
    let invalid = || Error::new(sqlstate::INVALID_NAME, "invalid name syntax");
    let mut names = Vec::new();
    let mut rest = text.trim();
    loop {
        let mut name = String::new();
        if let Some(quoted) = rest.strip_prefix('"') {
            rest = quoted;
            loop {
                let end = rest.find('"').ok_or_else(invalid)?;
                name.push_str(&rest[..end]);
                rest = &rest[end + 1..];
                match rest.strip_prefix('"') {
                    Some(after) => (rest, ()) = (after, name.push('"')),
                    None => break,
                }
            }
        } else {
            // As in PostgreSQL, an unquoted name extends to the next dot or space.
            let end = rest.find(|c: char| c == '.' || c.is_ascii_whitespace());
            let end = end.unwrap_or(rest.len());
            name = rest[..end].to_ascii_lowercase();
            rest = &rest[end..];
        }
        if name.is_empty() {
            return Err(invalid());
        }
        names.push(name);
        rest = rest.trim_start();
        match rest.strip_prefix('.') {
            Some(after) => rest = after.trim_start(),
            None if rest.is_empty() => return Ok(names),
            None => return Err(invalid()),
        }
    }
}
