//! Types, operators and functions of PostgreSQL 15 that are not implemented here.
//!
//! Using one reports "not supported" instead of "does not exist".
//!
//! These operators and overloads compete with ours in overload resolution, and can win or cause
//! ambiguity. Otherwise `date + $1` would resolve to its only candidate, `date + integer`, and the
//! client would get a different type than from PostgreSQL, or a result instead of an error.
//!
//! `phantom_types::postgres` lists them. `relations.txt` has one line for each system table, view
//! or domain of PostgreSQL 15: schema, name.

use phantom_types::TypeId;
use phantom_types::postgres::{self, CastContext, TypeRow};
use phantom_types::signature::{Signature, postgres_overloads};

const RELATIONS: &str = include_str!("relations.txt");

/// `internal`. No statement can call a function that takes it.
const INTERNAL: TypeId = TypeId(2281);

/// The pseudo-type names that CREATE TABLE accepts and `pg_type` lacks.
const SERIALS: &[&str] = &["bigserial", "serial", "serial2", "serial4", "serial8", "smallserial"];

/// The signatures of the infix operators with this name.
pub fn infix(name: &str) -> Vec<Vec<TypeId>> {
    let named = postgres::OPERATORS.iter().filter(|row| row.name == name);
    named.filter_map(|row| Some(vec![row.left?, row.right])).collect()
}

/// The signatures of the prefix operators with this name.
pub fn prefix(name: &str) -> Vec<Vec<TypeId>> {
    let named = postgres::OPERATORS.iter().filter(|row| row.left.is_none() && row.name == name);
    named.map(|row| vec![row.right]).collect()
}

/// The callable functions and aggregates with this name.
pub fn overloads(name: &str) -> impl Iterator<Item = &'static Signature> {
    postgres_overloads(name).iter().filter(|row| !row.args.contains(&INTERNAL))
}

/// The supported signatures, followed by those of `all` that are unsupported.
pub fn beside(mut ours: Vec<Vec<TypeId>>, all: Vec<Vec<TypeId>>) -> Vec<Vec<TypeId>> {
    let foreign: Vec<_> = all.into_iter().filter(|row| !ours.contains(row)).collect();
    ours.extend(foreign);
    ours
}

/// Whether PostgreSQL 15 has a function of that name.
pub fn is_foreign_function(name: &str) -> bool {
    !postgres_overloads(name).is_empty()
}

/// Whether PostgreSQL 15 has a table, a view or a domain of that name in a system schema.
pub fn is_system_relation(schema: &str, name: &str) -> bool {
    RELATIONS.lines().any(|line| line.split_once(' ') == Some((schema, name)))
}

/// Whether PostgreSQL 15 accepts this as the name of a type or of an array type.
pub fn is_foreign_type(name: &str) -> bool {
    let element = name.strip_prefix('_').unwrap_or(name);
    postgres::TYPES.iter().any(|row| row.name == element) || SERIALS.contains(&element)
}

/// The row of an unsupported type.
fn absent(ty: TypeId) -> Option<&'static TypeRow> {
    if TypeId::from_oid(ty.0).is_some() { None } else { postgres::type_row(ty) }
}

/// Whether `from` casts implicitly to the unsupported type `ty`; `None` if `ty` is supported.
pub fn takes(ty: TypeId, from: TypeId) -> Option<bool> {
    absent(ty)?;
    let mut casts = postgres::CASTS.iter().filter(|row| row.target == ty && row.source == from);
    Some(from == TypeId::UNKNOWN || casts.any(|row| row.context == CastContext::Implicit))
}

/// The category of a supported or unsupported type, and whether it is that category's preferred
/// type.
pub fn category(ty: TypeId) -> (char, bool) {
    match absent(ty) {
        Some(row) => (row.category, row.is_preferred),
        None => (ty.category().letter(), ty.is_preferred()),
    }
}

/// The name in messages of an unsupported type.
pub fn type_of_oid(oid: u32) -> Option<&'static str> {
    absent(TypeId(oid)).map(|row| row.sql_name)
}

/// The name in messages of a supported or unsupported type.
pub fn shown(ty: TypeId) -> &'static str {
    type_of_oid(ty.0).unwrap_or_else(|| ty.sql_name())
}

/// The name in messages for a name in `pg_type`.
pub fn shown_name(name: &str) -> &str {
    let row = postgres::TYPES.iter().find(|row| row.name == name);
    row.and_then(|row| type_of_oid(row.ty.0)).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_relations_are_known_by_schema_and_name() {
        assert!(is_system_relation("pg_catalog", "pg_class"));
        assert!(is_system_relation("information_schema", "sql_identifier"));
        assert!(!is_system_relation("pg_catalog", "tables"));
        assert!(RELATIONS.lines().all(|line| line.split(' ').count() == 2));
    }
}
