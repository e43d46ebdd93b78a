//! The names and functions of large objects.
//!
//! A database's first large object creates a reserved schema with ordinary tables. The functions are
//! `built_in_routines`, which run statements on those tables.

use phantom_base::sync::Arc;
use phantom_types::signature::{Signature, postgres_overloads};

use super::{CatalogSnapshot, Table, schema_shown};

/// The schema of the tables. Tools such as `pg_dump` pass over it, because of its prefix.
pub const SCHEMA: &str = "pg_large_objects";

/// The function behind ALTER LARGE OBJECT. It takes the OIDs of the object and of the role.
pub const SET_OWNER: &str = "phantom_lo_set_owner";
/// The function behind GRANT and REVOKE. It takes the same, a mask of `Right`s, and true for GRANT.
pub const GRANT: &str = "phantom_lo_grant";
/// The function behind COMMENT. It takes the object's OID and the text.
pub const COMMENT: &str = "phantom_lo_comment";

/// The function that creates the schema, unless it exists.
pub const CREATE_TABLES: &str = "phantom_lo_create_tables";

const FUNCTIONS: [&str; 16] = [
    "lo_close",
    "lo_creat",
    "lo_create",
    "lo_from_bytea",
    "lo_get",
    "lo_lseek",
    "lo_lseek64",
    "lo_open",
    "lo_put",
    "lo_tell",
    "lo_tell64",
    "lo_truncate",
    "lo_truncate64",
    "lo_unlink",
    "loread",
    "lowrite",
];

/// The implemented functions of PostgreSQL.
pub fn signatures() -> impl Iterator<Item = &'static Signature> {
    FUNCTIONS.into_iter().flat_map(postgres_overloads)
}

/// Whether the built-in routine with a name uses the tables.
pub fn is_function(name: &str) -> bool {
    FUNCTIONS.contains(&name) || [SET_OWNER, GRANT, COMMENT, CREATE_TABLES].contains(&name)
}

/// The tables of objects of all databases, given the catalog of the cluster.
pub fn object_tables(cluster: &CatalogSnapshot) -> impl Iterator<Item = &Arc<Table>> {
    let named = cluster.find_name("objects").filter_map(|oid| cluster.table_by_oid(oid));
    named.filter(|table| schema_shown(&table.schema) == SCHEMA)
}
