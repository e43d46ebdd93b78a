//! System information functions: visibility, definitions, sizes and privileges, and signalling
//! other sessions.

use phantom_base::{Error, Result, sqlstate};

use super::oid_of;
use crate::context::catalog_view::{Part, Right, Securable, Sizes, is_temporary, read_checked};
use crate::format::show_stored;
use crate::functions::definition::{Function, function};
use crate::functions::lanes::{Bool, Int4, Int8, Kind, Text};
use crate::{
    Addition, Array, Column, Datum, Definition, EvalContext, FIRST_USER_OID, Kernel, TypeId, oids,
};

pub(crate) fn known(is_known: bool) -> Datum {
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
        Some(of) => cx.format.names.is_visible_type(of).map_or(Datum::Null, Datum::Bool),
        None => known(TypeId::from_oid(ty.0).is_some()),
    })
});
/// Visibility for kinds of objects that users cannot create, so that only built-in ones exist.
const SYSTEMS_IS_VISIBLE: Kernel =
    Kernel::scalar(|arguments, _| Ok(known(oid_of(&arguments[0])? < FIRST_USER_OID)));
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
/// Returns NULL, for kinds of objects that never exist here.
pub(crate) const NOTHING: Kernel = Kernel::scalar(|_, _| Ok(Datum::Null));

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
    Ok(Datum::text(&show_stored(&names.named(brief.as_deref().unwrap_or(text)), &cx.format)))
});

fn defined(cx: &EvalContext, of: Definition) -> Datum {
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
/// `pg_get_viewdef`, by OID or name. The line-wrapping argument is ignored.
const VIEW_DEFINITION: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = match &arguments[0] {
        Datum::Text(name) => read_checked(TypeId::REGCLASS, name, &cx.format.names)?,
        oid => oid_of(oid)?,
    };
    Ok(defined(cx, Definition::View(oid)))
});
/// `pg_relation_is_updatable(relation, uses_triggers)`: a bit for each kind of write that it takes.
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
    let column = arguments[1].as_i64().and_then(|it| u16::try_from(it).ok());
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

/// `acldefault("char", oid)`: the default privileges for a kind of object, first those of PUBLIC
/// and then the owner's.
const DEFAULT_RIGHTS: Kernel = Kernel::scalar(|arguments, cx| {
    let Datum::Char(kind) = arguments[0] else { unreachable!("the object kind is a char") };
    let (everybodys, owners) = match kind {
        b'c' => ("", ""),
        b'r' => ("", "arwdDxt"),
        b's' => ("", "rwU"),
        b'd' => ("Tc", "CTc"),
        b'f' => ("X", "X"),
        b'l' | b'T' => ("U", "U"),
        b'L' => ("", "rw"),
        b'n' => ("", "UC"),
        b'p' => ("", "sA"),
        b't' => ("", "C"),
        b'F' | b'S' => ("", "U"),
        _ => {
            let message = format!("unrecognized object type abbreviation: {}", char::from(kind));
            return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
        }
    };
    let owner = oid_of(&arguments[1])?;
    let name = cx.format.names.role_name(owner).unwrap_or_else(|| owner.to_string());
    let mut rights = Vec::new();
    if !everybodys.is_empty() {
        rights.push(Datum::text(&format!("={everybodys}/{name}")));
    }
    if !owners.is_empty() {
        rights.push(Datum::text(&format!("{name}={owners}/{name}")));
    }
    let rights = Array::list(TypeId::TEXT_ARRAY, Column::from_datums(TypeId::TEXT, &rights));
    Ok(Datum::Array(rights.into()))
});

/// The fallback for a function that the session must run before the statement, if it has not done
/// so.
const INTERNAL_REQUEST: Kernel = Kernel::scalar(|_, _| {
    Err(Error::unsupported("calling a sleep or lock function in this context"))
});

/// `pg_cancel_backend(pid)` and `pg_terminate_backend(pid)`. They take effect when the statement
/// ends.
const CANCEL_SESSION: Kernel = Kernel::scalar(|arguments, cx| signal(arguments, cx, false));
const END_SESSION: Kernel = Kernel::scalar(|arguments, cx| signal(arguments, cx, true));

/// `pg_blocking_pids(pid)`
const BLOCKING: Kernel = Kernel::scalar(|arguments, cx| {
    let pids = cx.draws.blocking(Int4::of(&arguments[0]).cast_unsigned());
    let pids =
        pids.ok_or_else(|| Error::unsupported("calling pg_blocking_pids() in this context"))?;
    let pids: Vec<Datum> = pids.iter().map(|pid| Datum::Int4(pid.cast_signed())).collect();
    Ok(Datum::Array(Array::of(TypeId::INT4_ARRAY, &pids).into()))
});

fn signal(arguments: &[Datum], cx: &EvalContext, ends: bool) -> Result<Datum> {
    let pid = Int4::of(&arguments[0]).cast_unsigned();
    if cx.draws.is_barred_from(pid) {
        let whose = if ends { "process is being terminated" } else { "query is being canceled" };
        let message =
            format!("must be a member of the role whose {whose} or member of pg_signal_backend");
        return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message).with_routine(if ends {
            "pg_terminate_backend"
        } else {
            "pg_cancel_backend"
        }));
    }
    let is_there = cx.draws.signal(pid, ends);
    let is_there = is_there
        .ok_or_else(|| Error::unsupported("canceling or terminating a session in this context"));
    is_there.map(Datum::Bool)
}

fn sizes(cx: &EvalContext) -> Result<&dyn Sizes> {
    cx.format
        .names
        .sizes()
        .ok_or_else(|| Error::unsupported("calling an object size function in this context"))
}

fn size(arguments: &[Datum], cx: &EvalContext, parts: &[Part]) -> Result<Datum> {
    let (oid, sizes) = (oid_of(&arguments[0])?, sizes(cx)?);
    let sum: Option<u64> = parts.iter().map(|part| sizes.relation(oid, *part)).sum();
    Ok(sum.map_or(Datum::Null, |bytes| Datum::Int8(bytes.cast_signed())))
}

/// `pg_relation_size(regclass)` and `pg_table_size(regclass)`. Rows are stored by primary key,
/// which has no separate index.
pub(crate) const RELATION_SIZE: Kernel =
    Kernel::scalar(|arguments, cx| size(arguments, cx, &[Part::Own]));
/// `pg_indexes_size(regclass)`
const INDEXES_SIZE: Kernel = Kernel::scalar(|arguments, cx| size(arguments, cx, &[Part::Indexes]));
/// `pg_total_relation_size(regclass)`
pub(crate) const TOTAL_SIZE: Kernel =
    Kernel::scalar(|arguments, cx| size(arguments, cx, &[Part::Own, Part::Indexes]));
/// The OID of the role `pg_read_all_stats`.
const READ_ALL_STATS: u32 = 3375;

/// `pg_database_size(name)`, or by its OID.
const DATABASE_SIZE: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = database_of(&arguments[0], cx)?;
    let Some(bytes) = sizes(cx)?.database(oid) else { return Ok(Datum::Null) };
    let (rights, _) = cx.format.names.rights(None, Securable::Database(oid)).unwrap_or_default();
    let is_monitor = |role| cx.format.names.acts_for(role, READ_ALL_STATS);
    if rights & Right::Connect as u16 == 0 && !cx.format.names.asker().is_none_or(is_monitor) {
        let name = arguments[0].as_str().map_or_else(|| oid.to_string(), str::to_owned);
        let message = format!("permission denied for database {name}");
        return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
    }
    Ok(Datum::Int8(bytes.cast_signed()))
});

/// The OID of a database that is given by name or by OID.
fn database_of(database: &Datum, cx: &EvalContext) -> Result<u32> {
    let Datum::Text(name) = database else { return oid_of(database) };
    cx.format.names.database_named(name).ok_or_else(|| {
        let message = format!("database \"{name}\" does not exist");
        Error::new(sqlstate::INVALID_CATALOG_NAME, message)
    })
}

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
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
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
    Ok(Datum::Numeric(crate::Numeric::from_i128(i128::from(*to) - i128::from(*from), 0)))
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

/// The encoding number of UTF8, the only supported encoding.
const UTF8: i32 = 6;

const ENCODING_NAME: Kernel = Kernel::scalar(|arguments, _| {
    let number = Int4::of(&arguments[0]);
    match number {
        UTF8 => Ok(Datum::text("UTF8")),
        // PostgreSQL has 42 encodings, and returns an empty name for other numbers.
        0..42 => Err(Error::unsupported(format!("encoding {number}"))),
        _ => Ok(Datum::text("")),
    }
});

/// Whether any privilege in the list `wanted` is held. Each may end in WITH GRANT OPTION, and must
/// be in `known`. `held` is `None` if the object does not exist.
fn has_one(known: &[Right], wanted: &str, held: Option<(u16, u16)>) -> Result<Datum> {
    let mut has = false;
    for word in wanted.split(',').map(str::trim) {
        let upper = word.to_ascii_uppercase();
        let (name, of_options) = match upper.strip_suffix(" WITH GRANT OPTION") {
            Some(name) => (name.trim_end(), true),
            None => (&*upper, false),
        };
        // RULE is an obsolete privilege that is accepted and never held.
        if name == "RULE" && known.contains(&Right::Trigger) {
            continue;
        }
        let right = Right::named(name).filter(|right| known.contains(right)).ok_or_else(|| {
            let message = format!("unrecognized privilege type: \"{word}\"");
            Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
        })?;
        let (rights, options) = held.unwrap_or_default();
        has |= if of_options { options } else { rights } & right as u16 != 0;
    }
    Ok(if held.is_some() { Datum::Bool(has) } else { Datum::Null })
}

/// Splits the arguments of a `has_*_privilege` call into the optional role, the object and the
/// privilege list.
fn asked<'a>(
    arguments: &'a [Datum],
    cx: &EvalContext,
) -> Result<(Option<u32>, &'a Datum, &'a str)> {
    let [others @ .., object, privileges] = arguments else {
        panic!("expected an object and privileges")
    };
    let role = others.first().map(|role| role_of(role, cx)).transpose()?;
    Ok((role, object, Text::of(privileges)))
}

/// The OID of a role that is given by name or by OID.
fn role_of(role: &Datum, cx: &EvalContext) -> Result<u32> {
    let Datum::Text(name) = role else { return oid_of(role) };
    match &**name {
        "public" => Ok(0),
        name => cx.format.names.role(name).ok_or_else(|| {
            let message = format!("role \"{name}\" does not exist");
            Error::new(sqlstate::UNDEFINED_OBJECT, message)
        }),
    }
}

fn relation_of(relation: &Datum, cx: &EvalContext) -> Result<u32> {
    match relation {
        Datum::Text(name) => read_checked(TypeId::REGCLASS, name, &cx.format.names),
        oid => oid_of(oid),
    }
}

const OF_TABLES: [Right; 7] = [
    Right::Select,
    Right::Insert,
    Right::Update,
    Right::Delete,
    Right::Truncate,
    Right::References,
    Right::Trigger,
];
const OF_COLUMNS: [Right; 4] = [Right::Select, Right::Insert, Right::Update, Right::References];
const OF_SEQUENCES: [Right; 3] = [Right::Usage, Right::Select, Right::Update];

const HAS_TABLE_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, table, wanted) = asked(arguments, cx)?;
    let table = Securable::Relation(relation_of(table, cx)?);
    has_one(&OF_TABLES, wanted, cx.format.names.rights(role, table))
});
/// `has_any_column_privilege`. There are no column-level grants, so the table's privileges decide.
const HAS_ANY_COLUMN_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, table, wanted) = asked(arguments, cx)?;
    let table = Securable::Relation(relation_of(table, cx)?);
    has_one(&OF_COLUMNS, wanted, cx.format.names.rights(role, table))
});
const HAS_SEQUENCE_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, sequence, wanted) = asked(arguments, cx)?;
    let oid = relation_of(sequence, cx)?;
    if let (Datum::Text(name), None) = (sequence, cx.format.names.sequence(oid)) {
        let message = format!("\"{name}\" is not a sequence");
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    }
    has_one(&OF_SEQUENCES, wanted, cx.format.names.rights(role, Securable::Relation(oid)))
});
const HAS_SCHEMA_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, schema, wanted) = asked(arguments, cx)?;
    let oid = match schema {
        Datum::Text(name) => cx.format.names.schema(name).ok_or_else(|| {
            let message = format!("schema \"{name}\" does not exist");
            Error::new(sqlstate::INVALID_SCHEMA_NAME, message)
        })?,
        oid => oid_of(oid)?,
    };
    let held = cx.format.names.rights(role, Securable::Schema(oid));
    has_one(&[Right::Create, Right::Usage], wanted, held)
});
/// `has_function_privilege`. Every role may execute the built-in functions.
const HAS_FUNCTION_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, function, wanted) = asked(arguments, cx)?;
    let names = &cx.format.names;
    let oid = match function {
        Datum::Text(name) => read_checked(TypeId::REGPROCEDURE, name, names)?,
        oid => oid_of(oid)?,
    };
    let built_in = || names.routine(oid).map(|_| (Right::Execute as u16, 0));
    let held = names.rights(role, Securable::Routine(oid)).or_else(built_in);
    has_one(&[Right::Execute], wanted, held)
});
/// `pg_has_role([role,] role, text)`: whether one role is a member of another, or has its
/// privileges.
const HAS_ROLE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, other, wanted) = asked(arguments, cx)?;
    let names = &cx.format.names;
    let (role, other) = (role.or(names.asker()).unwrap_or(10), role_of(other, cx)?);
    let mut has = false;
    for word in wanted.split(',').map(str::trim) {
        has |= match word.to_ascii_uppercase().as_str() {
            "USAGE" => names.acts_for(role, other),
            "MEMBER" => names.may_become(role, other),
            _ => {
                let message = format!("unrecognized privilege type: \"{word}\"");
                return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
            }
        };
    }
    Ok(Datum::Bool(has))
});
const HAS_DATABASE_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, database, wanted) = asked(arguments, cx)?;
    let held = cx.format.names.rights(role, Securable::Database(database_of(database, cx)?));
    has_one(&[Right::Create, Right::Temporary, Right::Connect], wanted, held)
});

/// `pg_get_serial_sequence(text, text)`
const SERIAL_SEQUENCE: Kernel = Kernel::scalar(|arguments, cx| {
    let (table, column) = (Text::of(&arguments[0]), Text::of(&arguments[1]));
    let oid = read_checked(TypeId::REGCLASS, table, &cx.format.names)?;
    if !cx.format.names.has_column(oid, column) {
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
    function("pg_get_ruledef(oid)", RULE_DEFINITION).since(Addition::KeyCasts).reads_catalog(),
    function("pg_encoding_to_char(int4)", ENCODING_NAME),
    function("pg_get_viewdef(text)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_viewdef(oid)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_userbyid(oid)", ROLE_NAME).reads_catalog(),
    function("pg_get_indexdef(oid)", INDEX_DEFINITION).reads_catalog(),
    function("pg_get_triggerdef(oid)", TRIGGER_DEFINITION).reads_catalog(),
    function("pg_get_serial_sequence(text, text)", SERIAL_SEQUENCE).reads_catalog(),
    function("pg_get_expr(text, oid)", EXPRESSION).reads_catalog(),
    function("has_table_privilege(name, text, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(name, oid, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(oid, text, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(oid, oid, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(text, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(oid, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("shobj_description(oid, name)", OBJECT_COMMENT).reads_catalog(),
    function("pg_backend_pid()", SETTING),
    function("pg_conf_load_time()", SETTING),
    function("current_setting(text)", SETTING),
    function("set_config(text, text, bool)", SETTING),
    function("pg_table_is_visible(oid)", TABLE_IS_VISIBLE).reads_catalog(),
    function("pg_type_is_visible(oid)", TYPE_IS_VISIBLE).reads_catalog(),
    function("pg_opclass_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_conversion_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_terminate_backend(int4, int8)", END_SESSION),
    function("pg_database_size(name)", DATABASE_SIZE),
    function("pg_cancel_backend(int4)", CANCEL_SESSION),
    function("has_sequence_privilege(name, text, text)", HAS_SEQUENCE_PRIVILEGE).reads_catalog(),
    function("has_sequence_privilege(name, oid, text)", HAS_SEQUENCE_PRIVILEGE).reads_catalog(),
    function("has_sequence_privilege(oid, text, text)", HAS_SEQUENCE_PRIVILEGE).reads_catalog(),
    function("has_sequence_privilege(oid, oid, text)", HAS_SEQUENCE_PRIVILEGE).reads_catalog(),
    function("has_sequence_privilege(text, text)", HAS_SEQUENCE_PRIVILEGE).reads_catalog(),
    function("has_sequence_privilege(oid, text)", HAS_SEQUENCE_PRIVILEGE).reads_catalog(),
    function("has_database_privilege(name, text, text)", HAS_DATABASE_PRIVILEGE).reads_catalog(),
    function("has_database_privilege(name, oid, text)", HAS_DATABASE_PRIVILEGE).reads_catalog(),
    function("has_database_privilege(oid, text, text)", HAS_DATABASE_PRIVILEGE).reads_catalog(),
    function("has_database_privilege(oid, oid, text)", HAS_DATABASE_PRIVILEGE).reads_catalog(),
    function("has_database_privilege(text, text)", HAS_DATABASE_PRIVILEGE).reads_catalog(),
    function("has_database_privilege(oid, text)", HAS_DATABASE_PRIVILEGE).reads_catalog(),
    function("has_function_privilege(name, text, text)", HAS_FUNCTION_PRIVILEGE).since(Addition::Routines).reads_catalog(),
    function("has_function_privilege(name, oid, text)", HAS_FUNCTION_PRIVILEGE).since(Addition::Routines).reads_catalog(),
    function("has_function_privilege(oid, text, text)", HAS_FUNCTION_PRIVILEGE).since(Addition::Routines).reads_catalog(),
    function("has_function_privilege(oid, oid, text)", HAS_FUNCTION_PRIVILEGE).since(Addition::Routines).reads_catalog(),
    function("has_function_privilege(text, text)", HAS_FUNCTION_PRIVILEGE).since(Addition::Routines).reads_catalog(),
    function("has_function_privilege(oid, text)", HAS_FUNCTION_PRIVILEGE).since(Addition::Routines).reads_catalog(),
    function("has_schema_privilege(name, text, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(name, oid, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(oid, text, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(oid, oid, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(text, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(oid, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("pg_total_relation_size(regclass)", TOTAL_SIZE),
    function("pg_size_pretty(int8)", SIZE_PRETTY),
    function("pg_database_size(oid)", DATABASE_SIZE),
    function("pg_relation_size(regclass)", RELATION_SIZE),
    function("pg_get_ruledef(oid, bool)", RULE_DEFINITION).since(Addition::KeyCasts).reads_catalog(),
    function("pg_get_viewdef(text, bool)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_viewdef(oid, bool)", VIEW_DEFINITION).reads_catalog(),
    function("pg_get_indexdef(oid, int4, bool)", INDEX_DEFINITION).reads_catalog(),
    function("pg_get_constraintdef(oid, bool)", CONSTRAINT_DEFINITION).reads_catalog(),
    function("pg_get_expr(text, oid, bool)", EXPRESSION).reads_catalog(),
    function("pg_postmaster_start_time()", SETTING),
    function("pg_blocking_pids(int4)", BLOCKING),
    function("pg_sleep(float8)", INTERNAL_REQUEST),
    function("pg_has_role(name, name, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(name, oid, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(oid, name, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(oid, oid, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(name, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(oid, text)", HAS_ROLE).reads_catalog(),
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
    function("pg_table_size(regclass)", RELATION_SIZE),
    function("pg_indexes_size(regclass)", INDEXES_SIZE),
    function("has_any_column_privilege(name, text, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(name, oid, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(oid, text, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(oid, oid, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(text, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(oid, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("pg_is_wal_replay_paused()", REPLAY_IS_PAUSED),
    function("pg_advisory_xact_lock(int8)", INTERNAL_REQUEST),
    function("pg_advisory_xact_lock_shared(int8)", INTERNAL_REQUEST),
    function("pg_try_advisory_xact_lock(int8)", INTERNAL_REQUEST),
    function("pg_try_advisory_xact_lock_shared(int8)", INTERNAL_REQUEST),
    function("pg_advisory_xact_lock(int4, int4)", INTERNAL_REQUEST),
    function("pg_advisory_xact_lock_shared(int4, int4)", INTERNAL_REQUEST),
    function("pg_try_advisory_xact_lock(int4, int4)", INTERNAL_REQUEST),
    function("pg_try_advisory_xact_lock_shared(int4, int4)", INTERNAL_REQUEST),
    function("pg_trigger_depth()", SETTING).since(Addition::Routines),
    function("pg_wal_lsn_diff(pg_lsn, pg_lsn)", LSN_DISTANCE),
    function("pg_size_pretty(numeric)", NUMERIC_SIZE_PRETTY),
    function("pg_lsn_mi(pg_lsn, pg_lsn)", LSN_DISTANCE),
    function("current_setting(text, bool)", SETTING),
    function("pg_current_wal_flush_lsn()", SETTING),
    function("pg_statistics_obj_is_visible(oid)", NOTHING).reads_catalog(),
    function("pg_ts_parser_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_ts_dict_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_ts_config_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_ts_template_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_tablespace_location(oid)", TABLESPACE_LOCATION).reads_catalog(),
    function("pg_logical_emit_message(bool, text, text)", INTERNAL_REQUEST).since(Addition::Level(1)),
    function("pg_logical_emit_message(bool, text, bytea)", INTERNAL_REQUEST).since(Addition::Level(1)),
    function("pg_export_snapshot()", SETTING),
    function("pg_is_in_recovery()", SETTING),
    function("pg_collation_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_last_wal_receive_lsn()", SETTING),
    function("pg_last_wal_replay_lsn()", SETTING),
    function("pg_opfamily_is_visible(oid)", SYSTEMS_IS_VISIBLE).reads_catalog(),
    function("pg_last_xact_replay_timestamp()", SETTING),
    // The type `aclitem` is absent.
    function("acldefault(char, oid) -> text[]", DEFAULT_RIGHTS).oid(3943),
    function("pg_relation_is_publishable(regclass)", IS_PUBLISHABLE).reads_catalog(),
    function("pg_relation_is_updatable(regclass, bool)", RELATION_IS_UPDATABLE).reads_catalog().since(Addition::Level(1)),
    function("pg_column_is_updatable(regclass, int2, bool)", COLUMN_IS_UPDATABLE).reads_catalog().since(Addition::Level(1)),
    function("pg_get_statisticsobjdef_columns(oid)", NOTHING).reads_catalog(),
    function("(text) -> text stable", SETTING).oid(9063),
    // Released nodes call this overload, which lacks the parameter with a default.
    function("pg_terminate_backend(int4) -> bool volatile", END_SESSION).oid(9064),
    function("phantom_session_token() -> int8 stable", SETTING).oid(9065),
    function("phantom.import_snapshot(text) -> text volatile", SETTING).oid(oids::IMPORT_SNAPSHOT),
];
