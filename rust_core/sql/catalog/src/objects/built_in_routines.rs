//! The built-in functions that run statements, or use state of their session.
//!
//! They are bound and called like users' routines, but no catalog stores them, and the interpreter has their code.

use std::sync::LazyLock;

use phantom_base::sync::Arc;
use phantom_functions::catalog;
use phantom_types::TypeId;
use phantom_types::signature::{FunctionKind, Signature, builtin, postgres_overloads};

use super::{
    Access, Declared, FIRST_USER_OID, Language, Mode, Parameter, Routine, RoutineHints, Trigger,
    Volatility, large_objects,
};

/// `random()`, which is such a routine after `setseed`.
pub const RANDOM: u32 = 1598;
/// `obj_description` without and with a catalog, which are such routines once large objects have comments.
pub const DESCRIPTIONS: [u32; 2] = [1348, 1215];
/// The routine that returns a cursor's row for WHERE CURRENT OF.
pub const CURRENT_OF: u32 = 9796;
/// `current_user`. It and the next three are such routines in a statement that may change their values.
pub const CURRENT_USER: u32 = 745;
/// `session_user`
pub const SESSION_USER: u32 = 746;
/// `current_schema`
pub const CURRENT_SCHEMA: u32 = 1402;
/// `current_schemas(bool)`
pub const CURRENT_SCHEMAS: u32 = 1403;
/// `tsvector_update_trigger` and `tsvector_update_trigger_column`.
const VECTOR_TRIGGERS: [u32; 2] = [3752, 3753];
const TRIGGER: TypeId = TypeId(2279);

/// PostgreSQL's functions, apart from those of large objects. Their overloads that have kernels are not routines.
const NAMES: &[&str] = &[
    "pg_collation_actual_version",
    "pg_database_collation_actual_version",
    "pg_describe_object",
    "pg_get_object_address",
    "pg_identify_object",
    "pg_identify_object_as_address",
    "pg_index_has_property",
    "pg_indexam_has_property",
    "pg_isolation_test_session_is_blocked",
    "pg_listening_channels",
    "pg_notification_queue_usage",
    "pg_sleep_for",
    "pg_sleep_until",
    "pg_stat_clear_snapshot",
    "pg_stat_get_backend_activity",
    "pg_stat_get_backend_activity_start",
    "pg_stat_get_backend_client_addr",
    "pg_stat_get_backend_client_port",
    "pg_stat_get_backend_dbid",
    "pg_stat_get_backend_idset",
    "pg_stat_get_backend_pid",
    "pg_stat_get_backend_start",
    "pg_stat_get_backend_userid",
    "pg_stat_get_backend_wait_event",
    "pg_stat_get_backend_wait_event_type",
    "pg_stat_get_backend_xact_start",
    "setseed",
    "suppress_redundant_updates_trigger",
    "ts_rewrite",
    "ts_stat",
    "tsvector_update_trigger",
    "tsvector_update_trigger_column",
];

const OWN: [(u32, &str); 5] = [
    (9795, "phantom_lo_create_tables() -> void volatile"),
    (CURRENT_OF, "current_of(refcursor, oid, text, bool) -> tid stable nonstrict"),
    (9797, "phantom_lo_comment(oid, text) -> void volatile"),
    (9798, "phantom_lo_grant(oid, oid, int4, bool) -> void volatile"),
    (9799, "phantom_lo_set_owner(oid, oid) -> void volatile"),
];

static ALL: LazyLock<Vec<Arc<Routine>>> = LazyLock::new(|| {
    let own = OWN.map(|(oid, declaration)| builtin(declaration, ()).oid(oid).resolve());
    let replacing = DESCRIPTIONS.into_iter().chain([RANDOM]).filter_map(catalog::signature);
    let identity = ["current_user", "session_user", "current_schema", "current_schemas"];
    let replacing = replacing.chain(identity.into_iter().flat_map(postgres_overloads));
    signatures()
        .chain(replacing)
        .copied()
        .chain(own)
        .map(|signature| Arc::new(routine(&signature)))
        .collect()
});

/// The signatures of the built-in routines that `pg_proc` shows.
pub fn signatures() -> impl Iterator<Item = &'static Signature> {
    let overloads = NAMES.iter().flat_map(|name| postgres_overloads(name));
    overloads
        .filter(|overload| catalog::signature(overload.oid).is_none())
        .chain(large_objects::signatures())
}

/// The routines that a statement can call by a name.
pub fn named(name: &str) -> Vec<Arc<Routine>> {
    if !NAMES.contains(&name) && !large_objects::is_function(name) {
        return Vec::new();
    }
    ALL.iter().filter(|routine| routine.name == name).cloned().collect()
}

/// The routine with an OID.
pub fn by_oid(oid: u32) -> Option<&'static Arc<Routine>> {
    ALL.iter().find(|routine| routine.oid == oid)
}

/// Whether a routine is one of the built-in routines.
pub fn contains(routine: &Routine) -> bool {
    routine.oid < FIRST_USER_OID && routine.schema == "pg_catalog"
}

/// Whether a routine reads at the snapshot of its statement although it is volatile.
pub fn reads_at_view(routine: &Routine) -> bool {
    contains(routine)
        && matches!(routine.name.as_str(), "lo_get" | "lo_open" | "ts_stat" | "ts_rewrite")
}

/// If a trigger's built-in function computes a `tsvector`: the name of that column, and those of the texts.
pub fn vector_columns(trigger: &Trigger) -> Option<(&str, &[String])> {
    let [target, _, texts @ ..] = trigger.arguments.as_slice() else { return None };
    (VECTOR_TRIGGERS.contains(&trigger.function) && !texts.is_empty()).then_some((target, texts))
}

fn routine(signature: &Signature) -> Routine {
    let parameter = |name: Option<&str>, mode, ty| Parameter {
        name: name.map(str::to_owned),
        mode,
        declared: Declared::Scalar(ty),
        default: None,
    };
    let inputs = signature
        .parameters
        .iter()
        .zip(signature.args)
        .map(|(argument, ty)| parameter(argument.name, Mode::In, *ty));
    let outputs = signature
        .columns
        .iter()
        .filter(|(name, _)| !name.is_empty())
        .map(|(name, ty)| parameter(Some(name), Mode::Out, *ty));

    // The statements on large objects run as a superuser, so they must find none of the caller's objects.
    let is_security_definer = large_objects::is_function(signature.name);
    let settings = [
        ("search_path", "pg_catalog, pg_temp"),
        ("client_min_messages", "warning"),
        ("citus.enable_schema_based_sharding", "off"),
    ];
    let settings = settings.into_iter().filter(|_| is_security_definer);
    Routine {
        oid: signature.oid,
        version: 0,
        schema: "pg_catalog".to_owned(),
        name: signature.name.to_owned(),
        is_procedure: false,
        language: Language::PlPgSql,
        parameters: inputs.chain(outputs).collect(),
        result: match signature.ret {
            TypeId::VOID => Declared::Void,
            TypeId::RECORD => Declared::Record,
            TRIGGER => Declared::Trigger,
            ty => Declared::Scalar(ty),
        },
        returns_set: signature.kind == FunctionKind::Set,
        volatility: if signature.volatility == phantom_types::signature::Volatility::Volatile {
            Volatility::Volatile
        } else {
            Volatility::Stable
        },
        is_strict: signature.strict,
        is_security_definer,
        settings: settings.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        source: String::new(),
        program: None,
        access: Access::default(),
        comment: None,
        hints: RoutineHints::default(),
        standard_body: None,
        aggregate: None,
    }
}
