//! Finds the roles, relations and indexes that commands name.

use pg_query::protobuf::{RoleSpec, RoleSpecType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Role, Table, Term};

use super::names::refuse_system_catalog;
use super::{Binder, Resolver};

/// The role of a name, or of a keyword such as `CURRENT_USER`.
///
/// # Errors
/// `42704` if there is none. PUBLIC is not a role.
pub fn existing_role<'a>(binder: &Binder<'a>, role: &RoleSpec) -> Result<&'a Role> {
    let name = match role.roletype() {
        RoleSpecType::RolespecCurrentRole | RoleSpecType::RolespecCurrentUser => {
            binder.context.role
        }
        RoleSpecType::RolespecSessionUser => binder.context.settings.session_role(),
        RoleSpecType::RolespecPublic => "public",
        _ => &role.rolename,
    };
    let found = binder.context.catalog.role(name).map(|role| &**role);
    found.ok_or_else(|| {
        Error::new(sqlstate::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"))
    })
}

/// The relation of a possibly qualified name.
pub fn existing_relation(resolver: Resolver<'_>, names: &[&str]) -> Result<Arc<Table>> {
    existing(resolver, names, |schema, name| resolver.context.catalog.table(schema, name).cloned())
}

/// The table of the index with a possibly qualified name.
pub fn indexed_table(resolver: Resolver<'_>, names: &[&str]) -> Result<Arc<Table>> {
    existing(resolver, names, |schema, name| {
        let has_index = |table: &&Arc<Table>| {
            let is_key = table.primary_key_name == name && !table.primary_key.is_empty();
            is_key || table.indexes.iter().any(|index| index.name == name)
        };
        resolver.context.catalog.tables_with(Term::name(schema, name)).find(has_index).cloned()
    })
}

/// Looks a name up with `find`, along the search path if it has no schema.
fn existing(
    resolver: Resolver<'_>,
    names: &[&str],
    find: impl Fn(&str, &str) -> Option<Arc<Table>>,
) -> Result<Arc<Table>> {
    let found = match *names {
        [name] => {
            refuse_system_catalog("pg_catalog", name)?;
            resolver.along_path(name, |schema| find(schema, name))
        }
        [.., schema, name] => {
            refuse_system_catalog(schema, name)?;
            find(resolver.context.resolve_schema_alias(schema), name)
        }
        [] => None,
    };
    found.ok_or_else(|| {
        let message = format!("relation \"{}\" does not exist", names.join("."));
        Error::new(sqlstate::UNDEFINED_TABLE, message)
    })
}
