//! The names and functions of large objects.
//!
//! A database's first large object creates a reserved schema with two ordinary tables. The functions are routines that
//! no catalog stores, and that the interpreter implements with statements on those tables.

use phantom_base::sync::Arc;
use phantom_types::TypeId;
use phantom_types::catalog::{Signature, postgres_overloads};

use super::{
    Access, Declared, FIRST_USER_OID, Language, Mode, Parameter, Routine, RoutineHints, Volatility,
};

/// The schema of the tables. Tools such as `pg_dump` pass over it, because of its prefix.
pub const SCHEMA: &str = "pg_large_objects";

/// The function behind ALTER LARGE OBJECT. It takes the OIDs of the object and of the role.
pub const SET_OWNER: &str = "phantom_lo_set_owner";
const SET_OWNER_OID: u32 = 9799;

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

/// The functions with a name.
pub fn routines_named(name: &str) -> Vec<Arc<Routine>> {
    if name == SET_OWNER {
        return vec![routine(SET_OWNER_OID, name, &[TypeId::OID; 2], TypeId::VOID)];
    }
    let overloads = if FUNCTIONS.contains(&name) { postgres_overloads(name) } else { &[] };
    overloads.iter().map(|it| routine(it.oid, name, it.args, it.ret)).collect()
}

/// Whether a routine is one of those functions.
pub fn is_function(routine: &Routine) -> bool {
    routine.oid < FIRST_USER_OID && routine.schema == "pg_catalog"
}

/// Whether a routine is `lo_get`, which reads at the snapshot of its statement although it is volatile.
pub fn reads_at_view(routine: &Routine) -> bool {
    is_function(routine) && routine.name == "lo_get"
}

fn routine(oid: u32, name: &str, arguments: &[TypeId], result: TypeId) -> Arc<Routine> {
    let parameter = |ty: &TypeId| Parameter {
        name: None,
        mode: Mode::In,
        declared: Declared::Scalar(*ty),
        default: None,
    };
    // Its statements run as a superuser, so they must find none of the caller's objects.
    let settings = [
        ("search_path", "pg_catalog, pg_temp"),
        ("client_min_messages", "warning"),
        ("citus.enable_schema_based_sharding", "off"),
    ];
    Arc::new(Routine {
        oid,
        version: 0,
        schema: "pg_catalog".to_owned(),
        name: name.to_owned(),
        is_procedure: false,
        language: Language::PlPgSql,
        parameters: arguments.iter().map(parameter).collect(),
        result: if result == TypeId::VOID { Declared::Void } else { Declared::Scalar(result) },
        returns_set: false,
        volatility: Volatility::Volatile,
        is_strict: true,
        is_security_definer: true,
        settings: settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        source: String::new(),
        program: None,
        access: Access::default(),
        comment: None,
        hints: RoutineHints::default(),
        standard_body: None,
        aggregate: None,
    })
}
