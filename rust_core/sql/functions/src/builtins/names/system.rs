//! System information functions: visibility, definitions, sizes and privileges, and signalling
//! other sessions.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::context::catalog_view::{
    RelationPart, Right, Securable, Sizes, is_temporary, read_checked,
};
use phantom_types::format::show_stored;
use phantom_types::{Array, Datum, Definition, EvalContext, FIRST_USER_OID, TypeId};

use super::oid_of;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Bool, Int4, Int8, Kind, Text};
use crate::{Kernel, oids};

pub(crate) fn true_or_null(is_known: bool) -> Datum {
    if is_known { Datum::Bool(true) } else { Datum::Null }
}

/// `pg_table_is_visible(oid)`: whether the unqualified name resolves to this relation.
const TABLE_IS_VISIBLE: Kernel = Kernel::scalar(|arguments, cx| {
    Ok(cx.format.names.is_visible(oid_of(&arguments[0])?).map_or(Datum::Null, Datum::Bool))
});
/// `pg_type_is_visible(oid)`. Built-in types are in `pg_catalog`, which is always visible.
const TYPE_IS_VISIBLE: Kernel = Kernel::scalar(|arguments, cx| {
    let ty = TypeId(oid_of(&arguments[0])?);
    Ok(match ty.user_type() {
        Some(of) => {
            let names = &cx.format.names;
            let relation = phantom_types::row_array::element(ty.0).unwrap_or(ty.0);
            names
                .is_visible_row_type(relation)
                .or_else(|| names.is_visible(relation))
                .or_else(|| names.is_visible_type(of))
                .map_or(Datum::Null, Datum::Bool)
        }
        None => true_or_null(TypeId::from_oid(ty.0).is_some()),
    })
});
/// Visibility for kinds of objects that users cannot create, so that only built-in ones exist.
const SYSTEMS_IS_VISIBLE: Kernel =
    Kernel::scalar(|arguments, _| Ok(true_or_null(oid_of(&arguments[0])? < FIRST_USER_OID)));
/// `pg_my_temp_schema()`: 0 until the session has one.
const TEMPORARY_SCHEMA: Kernel =
    Kernel::scalar(|_, cx| Ok(Datum::Oid(cx.format.names.temporary_oid())));
/// `pg_is_other_temp_schema(oid)`
const IS_OTHERS_TEMPORARY_SCHEMA: Kernel = Kernel::scalar(|arguments, cx| {
    let names = &cx.format.names;
    let schema = names.schema_name(oid_of(&arguments[0])?);
    let is_others = |schema: &str| is_temporary(schema) && names.temporary() != Some(schema);
    Ok(Datum::Bool(schema.is_some_and(|schema| is_others(&schema))))
});

/// The fallback for `current_setting`, `set_config` and similar calls that the session has not
/// already evaluated.
const SETTING: Kernel =
    Kernel::scalar(|_, _| Err(Error::unsupported("reading or changing a setting in this context")));

/// `pg_tablespace_location(oid)`: there are only the built-in tablespaces, whose location is empty.
const TABLESPACE_LOCATION: Kernel = Kernel::scalar(|_, _| Ok(Datum::text("")));

/// `pg_get_userbyid(oid)`
const ROLE_NAME: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = oid_of(&arguments[0])?;
    let name = cx.format.names.role_name(oid);
    Ok(Datum::text(&name.unwrap_or_else(|| format!("unknown (OID={oid})"))))
});

/// `pg_get_expr(text, oid[, pretty])`. Expressions are stored as display text, except for the names
/// of sequences and types, and the format of constants.
const EXPRESSION: Kernel = Kernel::scalar(|arguments, cx| {
    let (text, names) = (Text::of(&arguments[0]), &cx.format.names);
    let brief = match arguments.get(2) {
        Some(Datum::Bool(true)) => names.brief(oid_of(&arguments[1])?, text),
        _ => None,
    };
    Ok(Datum::text(&show_stored(
        &names.with_object_names(brief.as_deref().unwrap_or(text)),
        &cx.format,
    )))
});

pub(super) fn defined(cx: &EvalContext, of: Definition) -> Datum {
    cx.format
        .names
        .definition(of)
        .map_or(Datum::Null, |text| Datum::text(&show_stored(&text, &cx.format)))
}

/// `pg_get_constraintdef(oid[, pretty])`. `pretty` omits redundant parentheses.
pub(crate) const CONSTRAINT_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    let (oid, brief) = (oid_of(&arguments[0])?, arguments.get(1).is_some_and(Bool::of));
    Ok(defined(cx, Definition::Constraint { oid, brief }))
});
/// `pg_get_triggerdef(oid[, pretty])`
const TRIGGER_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    let (oid, brief) = (oid_of(&arguments[0])?, arguments.get(1).is_some_and(Bool::of));
    Ok(defined(cx, Definition::Trigger { oid, brief }))
});
/// `pg_get_viewdef`, by OID or name.
const VIEW_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = match &arguments[0] {
        Datum::Text(name) => read_checked(TypeId::REGCLASS, name, &cx.format.names)?,
        oid => oid_of(oid)?,
    };
    Ok(match arguments.get(1) {
        Some(Datum::Int4(width)) => defined(cx, Definition::WrappedView(oid, *width)),
        _ => defined(cx, Definition::View(oid)),
    })
});
/// `pg_relation_is_updatable(relation, uses_triggers)`: a bit for each of UPDATE, INSERT and DELETE that the
/// relation accepts.
const RELATION_IS_UPDATABLE: Kernel = Kernel::scalar(|arguments, cx| {
    let (oid, uses_triggers) = (oid_of(&arguments[0])?, Bool::of(&arguments[1]));
    let bits = [(Right::Update, 4), (Right::Insert, 8), (Right::Delete, 16)].into_iter();
    let taken =
        bits.filter(|(write, _)| cx.format.names.is_writable(oid, *write, None, uses_triggers));
    Ok(Datum::Int4(taken.map(|(_, bit)| bit).sum()))
});
/// `pg_column_is_updatable(relation, number, uses_triggers)`.
const COLUMN_IS_UPDATABLE: Kernel = Kernel::scalar(|arguments, cx| {
    let (oid, uses_triggers) = (oid_of(&arguments[0])?, Bool::of(&arguments[2]));
    let column = arguments[1].as_i64().and_then(|number| u16::try_from(number).ok());
    let takes = |write| cx.format.names.is_writable(oid, write, column, uses_triggers);
    Ok(Datum::Bool(
        column > Some(0) && takes(Right::Update) && (!uses_triggers || takes(Right::Delete)),
    ))
});
/// `pg_get_ruledef(oid[, pretty])`. The only rules are those that define views.
const RULE_DEFINITION: Kernel =
    Kernel::scalar(|arguments, cx| Ok(defined(cx, Definition::Rule(oid_of(&arguments[0])?))));
/// `pg_get_indexdef(oid[, column, pretty])`. `pretty` omits redundant parts.
const INDEX_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = oid_of(&arguments[0])?;
    let (column, brief) = match arguments {
        [_, column, brief] => (Int4::of(column), Bool::of(brief)),
        _ => (0, false),
    };
    Ok(match u16::try_from(column) {
        Ok(0) => defined(cx, Definition::Index { oid, brief }),
        Ok(column) => defined(cx, Definition::IndexColumn { oid, column, brief }),
        Err(_) => Datum::Null,
    })
});

/// `pg_relation_is_publishable(regclass)`: true for user tables.
const IS_PUBLISHABLE: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = oid_of(&arguments[0])?;
    let is_known = cx.format.names.is_visible(oid).is_some();
    Ok(if is_known { Datum::Bool(oid >= FIRST_USER_OID) } else { Datum::Null })
});

/// The fallback for a function that the session must run before the statement, if it has not done
/// so.
const INTERNAL_REQUEST: Kernel = Kernel::scalar(|_, _| {
    Err(Error::unsupported("calling a function that waits or locks in this context"))
});

/// `pg_cancel_backend(pid)` and `pg_terminate_backend(pid)`. They take effect when the statement
/// ends.
const CANCEL_SESSION: Kernel = Kernel::scalar(|arguments, cx| signal(arguments, cx, false));
const END_SESSION: Kernel = Kernel::scalar(|arguments, cx| signal(arguments, cx, true));

/// `pg_blocking_pids(pid)`
const BLOCKING: Kernel = Kernel::scalar(|arguments, cx| {
    let pids = cx.volatile_state.blocking(Int4::of(&arguments[0]).cast_unsigned());
    let pids =
        pids.ok_or_else(|| Error::unsupported("calling pg_blocking_pids() in this context"))?;
    let pids: Vec<Datum> = pids.iter().map(|pid| Datum::Int4(pid.cast_signed())).collect();
    Ok(Datum::Array(Array::of(TypeId::INT4_ARRAY, &pids).into()))
});

fn signal(arguments: &[Datum], cx: &EvalContext, terminates: bool) -> Result<Datum> {
    let pid = Int4::of(&arguments[0]).cast_unsigned();
    cx.volatile_state.signal(pid, terminates).map(Datum::Bool)
}

fn sizes(cx: &EvalContext) -> Result<&dyn Sizes> {
    cx.format
        .names
        .sizes()
        .ok_or_else(|| Error::unsupported("calling an object size function in this context"))
}

fn size(arguments: &[Datum], cx: &EvalContext, parts: &[RelationPart]) -> Result<Datum> {
    let (oid, sizes) = (oid_of(&arguments[0])?, sizes(cx)?);
    let sum: Option<u64> = parts.iter().map(|part| sizes.relation(oid, *part)).sum();
    // A relation that is not committed yet has no measured size.
    let sum = sum.or_else(|| cx.format.names.name_of(oid).map(|_| 0));
    Ok(sum.map_or(Datum::Null, |bytes| Datum::Int8(bytes.cast_signed())))
}

/// `pg_relation_size(regclass)` and `pg_table_size(regclass)`. Rows are stored by primary key,
/// which has no separate index.
pub(crate) const RELATION_SIZE: Kernel =
    Kernel::scalar(|arguments, cx| size(arguments, cx, &[RelationPart::Own]));
/// `pg_indexes_size(regclass)`
const INDEXES_SIZE: Kernel =
    Kernel::scalar(|arguments, cx| size(arguments, cx, &[RelationPart::Indexes]));
/// `pg_total_relation_size(regclass)`
pub(crate) const TOTAL_SIZE: Kernel = Kernel::scalar(|arguments, cx| {
    size(arguments, cx, &[RelationPart::Own, RelationPart::Indexes])
});
/// The OID of the role `pg_read_all_stats`.
const READ_ALL_STATS: u32 = 3375;

/// `pg_database_size(name)`, or by its OID.
const DATABASE_SIZE: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = database_of(&arguments[0], cx)?;
    let Some(bytes) = sizes(cx)?.database(oid) else { return Ok(Datum::Null) };
    let (rights, _) = cx.format.names.rights(None, Securable::Database(oid)).unwrap_or_default();
    let is_monitor = |role| cx.format.names.acts_for(role, READ_ALL_STATS);
    if rights & Right::Connect as u16 == 0 && !cx.format.names.current_role().is_none_or(is_monitor)
    {
        let name = arguments[0].as_str().map_or_else(|| oid.to_string(), str::to_owned);
        let message = format!("permission denied for database {name}");
        return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
    }
    Ok(Datum::Int8(bytes.cast_signed()))
});

/// The OID of a database that is given by name or by OID.
pub(super) fn database_of(database: &Datum, cx: &EvalContext) -> Result<u32> {
    let Datum::Text(name) = database else { return oid_of(database) };
    cx.format.names.database_named(name).ok_or_else(|| {
        let message = format!("database \"{name}\" does not exist");
        Error::new(sqlstate::INVALID_CATALOG_NAME, message)
    })
}

/// The units of `pg_size_pretty`, each with the size from which the next unit is used. Above bytes, that size
/// counts half units.
const UNITS: [(&str, i128); 6] = [
    ("bytes", 10 * 1024),
    ("kB", 20 * 1024 - 1),
    ("MB", 20 * 1024 - 1),
    ("GB", 20 * 1024 - 1),
    ("TB", 20 * 1024 - 1),
    ("PB", i128::MAX),
];

/// `pg_size_pretty(bigint)`: in the first unit in which it has four digits or a few more, rounded half up.
const SIZE_PRETTY: Kernel =
    Kernel::scalar(|arguments, _| Ok(size_pretty(Int8::of(&arguments[0]).into())));

/// `pg_size_pretty(numeric)`, which takes LSN differences. Only sizes in bytes keep their fraction.
const NUMERIC_SIZE_PRETTY: Kernel = Kernel::scalar(|arguments, _| {
    let Datum::Numeric(size) = &arguments[0] else { return Ok(Datum::Null) };
    let Some((whole, 0)) = size.trunc(0)?.as_i128() else {
        let message = "pg_size_pretty of a non-finite number or over 38 digits is not supported";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message).into_refusal());
    };
    if whole.abs() >= UNITS[0].1 {
        return Ok(size_pretty(whole));
    }
    let mut text = String::new();
    size.write(&mut text);
    Ok(Datum::text(&(text + " bytes")))
});

/// A size in bytes as the text that `pg_size_pretty` returns.
pub fn size_pretty(mut size: i128) -> Datum {
    let mut is_halved = false;
    for (at, (unit, limit)) in UNITS.into_iter().enumerate() {
        if size.abs() < limit {
            let shown = if is_halved { i128::midpoint(size, size.signum()) } else { size };
            return Datum::text(&format!("{shown} {unit}"));
        }
        // Units above bytes keep one extra bit for rounding.
        size /= if at == 0 { 1 << 9 } else { 1 << 10 };
        is_halved = true;
    }
    unreachable!("the last unit fits any size")
}

/// `pg_is_wal_replay_paused()`: always false, since replay cannot be paused.
const REPLAY_IS_PAUSED: Kernel = Kernel::scalar(|_, _| Ok(Datum::Bool(false)));

/// The distance in bytes between two log positions.
const LSN_DISTANCE: Kernel = Kernel::scalar(|arguments, _| {
    let [Datum::Lsn(to), Datum::Lsn(from)] = arguments else { return Ok(Datum::Null) };
    Ok(Datum::Numeric(phantom_types::Numeric::from_i128(i128::from(*to) - i128::from(*from), 0)))
});

/// `obj_description(oid, catalog)`, or without the catalog.
const OBJECT_COMMENT: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = oid_of(&arguments[0])?;
    let comment = cx.format.names.comment(arguments.get(1).map(Text::of), oid, 0);
    Ok(comment.map_or(Datum::Null, |text| Datum::text(&text)))
});
/// `col_description(table, column)`
const COLUMN_COMMENT: Kernel = Kernel::scalar(|arguments, cx| {
    let (table, column) = (oid_of(&arguments[0])?, Int4::of(&arguments[1]));
    let comment = cx.format.names.comment(Some("pg_class"), table, column);
    Ok(comment.map_or(Datum::Null, |text| Datum::text(&text)))
});

/// `pg_relation_size(regclass, fork)`. All bytes count as the main fork.
const FORK_SIZE: Kernel = Kernel::scalar(|arguments, cx| {
    let whole = size(arguments, cx, &[RelationPart::Own])?;
    match Text::of(&arguments[1]) {
        fork if fork == "main" || whole.is_null() => Ok(whole),
        "fsm" | "vm" | "init" => Ok(Datum::Int8(0)),
        _ => Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, "invalid fork name")
            .with_hint(r#"Valid fork names are "main", "fsm", "vm", and "init"."#)),
    }
});

/// `pg_current_logfile(format)`: NULL, since a node logs to its standard error.
const LOG_FILE: Kernel = Kernel::scalar(|arguments, _| match arguments[0].as_str() {
    None | Some("stderr" | "csvlog" | "jsonlog") => Ok(Datum::Null),
    Some(other) => Err(Error::new(
        sqlstate::INVALID_PARAMETER_VALUE,
        format!("log format \"{other}\" is not supported"),
    )
    .with_hint(r#"The supported log formats are "stderr", "csvlog", and "jsonlog"."#)),
});

/// `pg_get_serial_sequence(text, text)`
const SERIAL_SEQUENCE: Kernel = Kernel::scalar(|arguments, cx| {
    let (table, column) = (Text::of(&arguments[0]), Text::of(&arguments[1]));
    let oid = read_checked(TypeId::REGCLASS, table, &cx.format.names)?;
    if cx.format.names.column_number(oid, column).is_none() {
        let message = format!("column \"{column}\" of relation \"{table}\" does not exist");
        return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message));
    }
    let sequence = cx.format.names.sequence_of(oid, column);
    Ok(sequence.map_or(Datum::Null, |name| Datum::text(&cx.format.requoted(name))))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("obj_description(oid, name)", OBJECT_COMMENT).reads_catalog(),
    function("col_description(oid, int4)", COLUMN_COMMENT).reads_catalog(),
    function("obj_description(oid)", OBJECT_COMMENT).reads_catalog(),
    function("pg_get_constraintdef(oid)", CONSTRAINT_DEFINITION).reads_catalog(),
    function("pg_get_ruledef(oid)", RULE_DEFINITION).reads_catalog(),
    function("pg_encoding_to_char(int4)", super::encodings::NAME),
    function("pg_get_viewdef(text)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_viewdef(oid)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_userbyid(oid)", ROLE_NAME).reads_catalog(),
    function("pg_get_indexdef(oid)", INDEX_DEFINITION).reads_catalog(),
    function("pg_get_triggerdef(oid)", TRIGGER_DEFINITION).reads_catalog(),
    function("pg_get_serial_sequence(text, text)", SERIAL_SEQUENCE).reads_catalog(),
    function("pg_get_expr(text, oid)", EXPRESSION).reads_catalog(),
    function("shobj_description(oid, name)", OBJECT_COMMENT).reads_catalog(),
    function("pg_backend_pid()", SETTING),
    function("pg_conf_load_time()", SETTING),
    function("current_setting(text)", SETTING),
    function("set_config(text, text, bool)", SETTING),
    function("pg_table_is_visible(oid)", TABLE_IS_VISIBLE).reads_catalog(),
    function("pg_type_is_visible(oid)", TYPE_IS_VISIBLE).reads_catalog(),
    function("pg_opclass_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_conversion_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_terminate_backend(int4, int8)", INTERNAL_REQUEST),
    function("pg_database_size(name)", DATABASE_SIZE),
    function("pg_cancel_backend(int4)", CANCEL_SESSION),
    function("pg_total_relation_size(regclass)", TOTAL_SIZE),
    function("pg_size_pretty(int8)", SIZE_PRETTY),
    function("pg_database_size(oid)", DATABASE_SIZE),
    function("pg_relation_size(regclass)", RELATION_SIZE),
    function("pg_get_ruledef(oid, bool)", RULE_DEFINITION).reads_catalog(),
    function("pg_get_viewdef(oid, int4)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_viewdef(text, bool)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_viewdef(oid, bool)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_indexdef(oid, int4, bool)", INDEX_DEFINITION).reads_catalog(),
    function("pg_get_constraintdef(oid, bool)", CONSTRAINT_DEFINITION).reads_catalog(),
    function("pg_get_expr(text, oid, bool)", EXPRESSION).reads_catalog(),
    function("pg_postmaster_start_time()", SETTING),
    function("pg_blocking_pids(int4)", BLOCKING),
    function("pg_sleep(float8)", INTERNAL_REQUEST),
    function("pg_get_triggerdef(oid, bool)", TRIGGER_DEFINITION).reads_catalog(),
    function("pg_current_wal_lsn()", SETTING),
    function("pg_current_wal_insert_lsn()", SETTING),
    function("pg_my_temp_schema()", TEMPORARY_SCHEMA),
    function("pg_is_other_temp_schema(oid)", IS_OTHERS_TEMPORARY_SCHEMA).reads_catalog(),
    function("pg_advisory_lock(int8)", INTERNAL_REQUEST),
    function("pg_advisory_lock_shared(int8)", INTERNAL_REQUEST),
    function("pg_try_advisory_lock(int8)", INTERNAL_REQUEST),
    function("pg_try_advisory_lock_shared(int8)", INTERNAL_REQUEST),
    function("pg_advisory_unlock(int8)", INTERNAL_REQUEST),
    function("pg_advisory_unlock_shared(int8)", INTERNAL_REQUEST),
    function("pg_advisory_lock(int4, int4)", INTERNAL_REQUEST),
    function("pg_advisory_lock_shared(int4, int4)", INTERNAL_REQUEST),
    function("pg_try_advisory_lock(int4, int4)", INTERNAL_REQUEST),
    function("pg_try_advisory_lock_shared(int4, int4)", INTERNAL_REQUEST),
    function("pg_advisory_unlock(int4, int4)", INTERNAL_REQUEST),
    function("pg_advisory_unlock_shared(int4, int4)", INTERNAL_REQUEST),
    function("pg_advisory_unlock_all()", INTERNAL_REQUEST),
    function("txid_current()", SETTING),
    function("txid_current_if_assigned()", SETTING),
    function("pg_current_xact_id()", SETTING),
    function("pg_current_xact_id_if_assigned()", SETTING),
    function("current_query()", SETTING),
    function("pg_client_encoding()", SETTING),
    function("inet_client_addr()", SETTING),
    function("inet_client_port()", SETTING),
    function("inet_server_addr()", SETTING),
    function("inet_server_port()", SETTING),
    function("pg_relation_size(regclass, text)", FORK_SIZE),
    function("pg_current_logfile(text)", LOG_FILE),
    function("pg_table_size(regclass)", RELATION_SIZE),
    function("pg_indexes_size(regclass)", INDEXES_SIZE),
    function("pg_is_wal_replay_paused()", REPLAY_IS_PAUSED),
    function("pg_advisory_xact_lock(int8)", INTERNAL_REQUEST),
    function("pg_advisory_xact_lock_shared(int8)", INTERNAL_REQUEST),
    function("pg_try_advisory_xact_lock(int8)", INTERNAL_REQUEST),
    function("pg_try_advisory_xact_lock_shared(int8)", INTERNAL_REQUEST),
    function("pg_advisory_xact_lock(int4, int4)", INTERNAL_REQUEST),
    function("pg_advisory_xact_lock_shared(int4, int4)", INTERNAL_REQUEST),
    function("pg_try_advisory_xact_lock(int4, int4)", INTERNAL_REQUEST),
    function("pg_try_advisory_xact_lock_shared(int4, int4)", INTERNAL_REQUEST),
    function("pg_trigger_depth()", SETTING),
    function("pg_wal_lsn_diff(pg_lsn, pg_lsn)", LSN_DISTANCE),
    function("pg_size_pretty(numeric)", NUMERIC_SIZE_PRETTY),
    function("pg_lsn_mi(pg_lsn, pg_lsn)", LSN_DISTANCE),
    function("current_setting(text, bool)", SETTING),
    function("pg_current_wal_flush_lsn()", SETTING),
    function("pg_ts_parser_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_ts_dict_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_ts_config_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_ts_template_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_tablespace_location(oid)", TABLESPACE_LOCATION).reads_catalog(),
    function("pg_logical_emit_message(bool, text, text)", INTERNAL_REQUEST),
    function("pg_logical_emit_message(bool, text, bytea)", INTERNAL_REQUEST),
    function("pg_export_snapshot()", SETTING),
    function("pg_is_in_recovery()", SETTING),
    function("pg_collation_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_last_wal_receive_lsn()", SETTING),
    function("pg_last_wal_replay_lsn()", SETTING),
    function("pg_opfamily_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_last_xact_replay_timestamp()", SETTING),
    function("pg_relation_is_publishable(regclass)", IS_PUBLISHABLE).reads_catalog(),
    function("pg_relation_is_updatable(regclass, bool)", RELATION_IS_UPDATABLE).reads_catalog(),
    function("pg_column_is_updatable(regclass, int2, bool)", COLUMN_IS_UPDATABLE).reads_catalog(),
    function("(text) -> text stable", SETTING).oid(9063),
    // Released nodes call this overload, which lacks the parameter with a default.
    function("pg_terminate_backend(int4) -> bool volatile", END_SESSION).oid(9064),
    function("phantom_session_token() -> int8 stable", SETTING).oid(9065),
    function("phantom.import_snapshot(text) -> text volatile", SETTING).oid(oids::IMPORT_SNAPSHOT),
    function("phantom.hold_role(oid) -> void volatile", INTERNAL_REQUEST).oid(oids::HOLD_ROLE),
];
