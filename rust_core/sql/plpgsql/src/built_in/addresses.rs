//! `pg_get_object_address`: finds an object by its kind and its names.

use phantom_base::{Error, sqlstate};
use phantom_types::{Datum, TypeId, quoted};

use super::{Pass, array, elements, invalid, objects, section, text};
use crate::context::Step;

/// Takes the function's arguments in `call_arguments`: the object's kind, its names, and its argument types.
/// Returns the catalog's OID, the object's OID and the column number.
pub(super) fn find(pass: &mut Pass<'_, '_>, call_arguments: &[Datum]) -> Step<Vec<Datum>> {
    let kind = call_arguments[0].as_str().unwrap_or_default();
    let query = section(include_str!("addresses.sql"), kind)
        .ok_or_else(|| Error::unsupported(format!("the address of object type \"{kind}\"")))?;
    let [names, arguments] = [1, 2].map(|at| elements(&call_arguments[at]));
    if names.iter().chain(&arguments).any(Datum::is_null) {
        return Err(invalid("name or argument lists may not contain nulls".into()).into());
    }
    let names: Vec<_> = names.iter().filter_map(Datum::as_str).collect();
    check_lengths(kind, names.len(), arguments.len())?;

    let (last, others) = names.split_last().expect("the length was checked");
    let in_sql =
        |parts: &[&str]| text(&parts.iter().map(|part| quoted(part)).collect::<Vec<_>>().join("."));
    let container = if others.is_empty() { (TypeId::TEXT, Datum::Null) } else { in_sql(others) };
    let parameters = [in_sql(&names), text(last), container, array(TypeId::TEXT_ARRAY, &arguments)];
    let row = pass.first_row(query, &parameters)?.unwrap_or_default();
    let [Datum::Oid(class), Datum::Oid(object), Datum::Int4(column)] = row[..] else {
        return Err(missing(kind, last, &others.join(".")).into());
    };

    // All kinds of relations share a namespace, and so do all kinds of routines, so check the kind that was
    // found.
    let actual_kind =
        objects::call(pass, "pg_identify_object", class, object, column)?.swap_remove(0);
    if column == 0
        && actual_kind.as_str() != Some(kind)
        && (kind, actual_kind.as_str()) != ("function", Some("aggregate"))
    {
        let article = if kind.starts_with(['a', 'i']) { "an" } else { "a" };
        return Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            format!("\"{last}\" is not {article} {kind}"),
        )
        .into());
    }
    Ok(row)
}

fn check_lengths(kind: &str, names: usize, arguments: usize) -> Result<(), Error> {
    let message = match kind {
        "type" | "cast" | "domain constraint" | "large object" if names != 1 => {
            "name list length must be exactly 1"
        }
        "access method" | "database" | "extension" | "language" | "publication" | "role"
        | "schema" | "subscription" | "tablespace"
            if names > 1 =>
        {
            "name list length must be exactly 1"
        }
        _ if names == 0 => "name list length must be at least 1",
        "cast" | "domain constraint" if arguments != 1 => "argument list length must be exactly 1",
        "operator" if arguments != 2 => "argument list length must be exactly 2",
        _ => return Ok(()),
    };
    Err(invalid(message.to_owned()))
}

fn missing(kind: &str, name: &str, container: &str) -> Error {
    let code = match kind {
        "table column" | "default value" => sqlstate::UNDEFINED_COLUMN,
        "schema" => sqlstate::INVALID_SCHEMA_NAME,
        "database" => sqlstate::INVALID_CATALOG_NAME,
        "operator" => sqlstate::UNDEFINED_FUNCTION,
        _ => sqlstate::UNDEFINED_OBJECT,
    };
    let place = match kind {
        "table column" => format!(" of relation \"{container}\""),
        "table constraint" | "trigger" | "policy" => format!(" for table \"{container}\""),
        _ => String::new(),
    };
    Error::new(
        code,
        format!("{} \"{name}\"{place} does not exist", kind.trim_start_matches("table ")),
    )
}
