//! The functions that report privileges and memberships.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::context::catalog_view::{Right, Securable, read_checked};
use phantom_types::{Array, Batch, Column, Datum, EvalContext, MembershipKind, TypeId};

use super::oid_of;
use super::system::database_of;
use crate::Kernel;
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::lanes::{Kind, Text};
use crate::builtins::sets::{MaterializedRows, RowsFn};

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
    let name = cx
        .format
        .names
        .role_name(owner)
        .map_or_else(|| owner.to_string(), |role| phantom_types::quoted(&role));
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

/// Whether any privilege in the list `wanted` is held. Each may end in WITH GRANT OPTION, and must be in
/// `applicable`. `held` has the bitmasks of the role's privileges and of its grant options, or is `None` if
/// the object does not exist.
fn has_any_privilege(
    applicable: &[Right],
    wanted: &str,
    held: Option<(u16, u16)>,
) -> Result<Datum> {
    let mut has = false;
    for word in wanted.split(',').map(str::trim) {
        let upper = word.to_ascii_uppercase();
        let (name, needs_grant_option) = match upper.strip_suffix(" WITH GRANT OPTION") {
            Some(name) => (name.trim_end(), true),
            None => (&*upper, false),
        };
        // RULE is an obsolete privilege that is accepted and never held.
        if name == "RULE" && applicable.contains(&Right::Trigger) {
            continue;
        }
        let right = Right::named(name)
            .filter(|right| applicable.contains(right))
            .ok_or_else(|| unknown_privilege(word))?;
        let (rights, options) = held.unwrap_or_default();
        has |= if needs_grant_option { options } else { rights } & right as u16 != 0;
    }
    Ok(if held.is_some() { Datum::Bool(has) } else { Datum::Null })
}

/// Splits the arguments of a `has_*_privilege` call into the optional role, the object and the
/// privilege list.
fn split_arguments<'a>(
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

const OF_TABLES: [Right; 8] = [
    Right::Maintain,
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
    let (role, table, wanted) = split_arguments(arguments, cx)?;
    let table = Securable::Relation(relation_of(table, cx)?);
    has_any_privilege(&OF_TABLES, wanted, cx.format.names.rights(role, table))
});

const HAS_ANY_COLUMN_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, table, wanted) = split_arguments(arguments, cx)?;
    let table = Securable::AnyColumn(relation_of(table, cx)?);
    has_any_privilege(&OF_COLUMNS, wanted, cx.format.names.rights(role, table))
});
const HAS_SEQUENCE_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, sequence, wanted) = split_arguments(arguments, cx)?;
    let oid = relation_of(sequence, cx)?;
    if let (Datum::Text(name), None) = (sequence, cx.format.names.sequence(oid)) {
        let message = format!("\"{name}\" is not a sequence");
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    }
    has_any_privilege(&OF_SEQUENCES, wanted, cx.format.names.rights(role, Securable::Relation(oid)))
});
const HAS_SCHEMA_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, schema, wanted) = split_arguments(arguments, cx)?;
    let oid = match schema {
        Datum::Text(name) => cx.format.names.schema(name).ok_or_else(|| {
            let message = format!("schema \"{name}\" does not exist");
            Error::new(sqlstate::INVALID_SCHEMA_NAME, message)
        })?,
        oid => oid_of(oid)?,
    };
    let held = cx.format.names.rights(role, Securable::Schema(oid));
    has_any_privilege(&[Right::Create, Right::Usage], wanted, held)
});
/// `has_function_privilege`. Every role may execute the built-in functions.
const HAS_FUNCTION_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, function, wanted) = split_arguments(arguments, cx)?;
    let names = &cx.format.names;
    let oid = match function {
        Datum::Text(name) => read_checked(TypeId::REGPROCEDURE, name, names)?,
        oid => oid_of(oid)?,
    };
    let built_in = || names.routine(oid).map(|_| (Right::Execute as u16, 0));
    let held = names.rights(role, Securable::Routine(oid)).or_else(built_in);
    has_any_privilege(&[Right::Execute], wanted, held)
});
/// `pg_has_role([role,] role, text)`: whether one role is a member of another, or has its
/// privileges.
const HAS_ROLE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, other, wanted) = split_arguments(arguments, cx)?;
    let names = &cx.format.names;
    // 10 is the OID of the bootstrap superuser.
    let (role, other) = (role.or(names.current_role()).unwrap_or(10), role_of(other, cx)?);
    let mut has = false;
    for word in wanted.split(',').map(str::trim) {
        has |= match word.to_ascii_uppercase().as_str() {
            "USAGE" => names.acts_for(role, other),
            "MEMBER" => names.is_member(role, other, MembershipKind::Any),
            "SET" => names.may_become(role, other),
            upper => match upper.split_once(" WITH ") {
                Some(("USAGE" | "MEMBER" | "SET", "ADMIN OPTION" | "GRANT OPTION")) => {
                    names.is_member(role, other, MembershipKind::Admin)
                }
                _ => return Err(unknown_privilege(word)),
            },
        };
    }
    Ok(Datum::Bool(has))
});
const HAS_DATABASE_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, database, wanted) = split_arguments(arguments, cx)?;
    let held = cx.format.names.rights(role, Securable::Database(database_of(database, cx)?));
    has_any_privilege(&[Right::Create, Right::Temporary, Right::Connect], wanted, held)
});

/// `has_column_privilege([role,] table, column, text)`
const HAS_COLUMN_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let mut arguments = arguments.to_vec();
    let column = arguments.remove(arguments.len() - 2);
    let (role, table, wanted) = split_arguments(&arguments, cx)?;
    let (oid, names) = (relation_of(table, cx)?, &cx.format.names);
    let is_of_system = |name: &str| {
        ["tableoid", "cmax", "xmax", "cmin", "xmin", "ctid"].contains(&name)
            && names.column_number(oid, name).is_none()
    };
    let object = match (&column, names.schema_and_name(oid)) {
        (Datum::Text(name), Some((_, table))) if !is_of_system(name) => {
            let message = || format!("column \"{name}\" of relation \"{table}\" does not exist");
            Securable::Column(
                oid,
                names
                    .column_number(oid, name)
                    .ok_or_else(|| Error::new(sqlstate::UNDEFINED_COLUMN, message()))?,
            )
        }
        // System columns have the privileges of their table.
        (Datum::Int2(number), _) if !(-6..0).contains(number) => {
            Securable::Column(oid, number.cast_unsigned())
        }
        _ => Securable::Relation(oid),
    };
    has_any_privilege(&OF_COLUMNS, wanted, names.rights(role, object))
});

fn is_superuser(role: Option<u32>, cx: &EvalContext) -> bool {
    role.or(cx.format.names.current_role()).is_none_or(|oid| cx.format.names.is_superuser(oid))
}

/// Checks a privilege on an object that takes no grants. Superusers have the privilege, and so do all roles
/// if `is_public` is true. `None` means that the object does not exist.
fn has_fixed(
    arguments: &[Datum],
    cx: &EvalContext,
    right: Right,
    is_public: Option<bool>,
) -> Result<Datum> {
    let (role, _, wanted) = split_arguments(arguments, cx)?;
    let options = if is_superuser(role, cx) { right as u16 } else { 0 };
    has_any_privilege(
        &[right],
        wanted,
        is_public.map(|is_granted| (if is_granted { right as u16 } else { options }, options)),
    )
}

/// Whether the object that a call names is in `known`, a list of OIDs and names. An unknown name is an error.
fn is_among(arguments: &[Datum], kind: &str, known: &[(u32, &str)]) -> Result<bool> {
    match &arguments[arguments.len() - 2] {
        Datum::Text(name) if known.iter().any(|(_, known_name)| **known_name == **name) => Ok(true),
        Datum::Text(name) => {
            Err(Error::new(sqlstate::UNDEFINED_OBJECT, format!("{kind} \"{name}\" does not exist")))
        }
        oid => oid_of(oid).map(|oid| known.iter().any(|(known_oid, _)| *known_oid == oid)),
    }
}

const HAS_TYPE_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = match &arguments[arguments.len() - 2] {
        Datum::Text(name) => read_checked(TypeId::REGTYPE, name, &cx.format.names)?,
        oid => oid_of(oid)?,
    };
    let (role, _, wanted) = split_arguments(arguments, cx)?;
    if let held @ Some(_) = cx.format.names.rights(role, Securable::Type(oid)) {
        return has_any_privilege(&[Right::Usage], wanted, held);
    }
    has_fixed(arguments, cx, Right::Usage, cx.format.names.any_type_name(oid).map(|_| true))
});
const HAS_LANGUAGE_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let exists = is_among(
        arguments,
        "language",
        &[(12, "internal"), (13, "c"), (14, "sql"), (13_563, "plpgsql")],
    )?;
    has_fixed(arguments, cx, Right::Usage, exists.then_some(true))
});
const HAS_TABLESPACE_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let exists = is_among(arguments, "tablespace", &[(1663, "pg_default"), (1664, "pg_global")])?;
    has_fixed(arguments, cx, Right::Create, exists.then_some(false))
});
const HAS_FOREIGN_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    is_among(arguments, "foreign server or wrapper", &[])?;
    has_fixed(arguments, cx, Right::Usage, None)
});

/// `has_parameter_privilege`, which is about grants, and so true only for superusers.
const HAS_PARAMETER_PRIVILEGE: Kernel = Kernel::scalar(|arguments, cx| {
    let (role, _, wanted) = split_arguments(arguments, cx)?;
    let is_known = |word: &str| {
        matches!(
            word.to_ascii_uppercase().trim_end_matches(" WITH GRANT OPTION"),
            "SET" | "ALTER SYSTEM"
        )
    };
    match wanted.split(',').map(str::trim).find(|privilege| !is_known(privilege)) {
        Some(word) => Err(unknown_privilege(word)),
        None => Ok(Datum::Bool(is_superuser(role, cx))),
    }
});

fn unknown_privilege(word: &str) -> Error {
    Error::new(
        sqlstate::INVALID_PARAMETER_VALUE,
        format!("unrecognized privilege type: \"{word}\""),
    )
}

/// `(member, role, 'inherit' or 'set')`, for the newer columns of `pg_auth_members`.
const MEMBERSHIP_OPTION: Kernel = Kernel::scalar(|arguments, cx| {
    let kind = match Text::of(&arguments[2]) {
        "inherit" => MembershipKind::DirectlyInherited,
        "set" => MembershipKind::DirectlySettable,
        other => return Err(unknown_privilege(other)),
    };
    Ok(Datum::Bool(cx.format.names.is_member(oid_of(&arguments[0])?, oid_of(&arguments[1])?, kind)))
});

/// Splits `grantee=letters/grantor`, whose names may be quoted.
fn parts_of_item(item: &str) -> Option<[String; 3]> {
    let mut is_quoted = false;
    let parts = item.split(|letter| {
        is_quoted ^= letter == '"';
        !is_quoted && matches!(letter, '=' | '/')
    });
    let unquoted = |part: &str| {
        part.strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'))
            .unwrap_or(part)
            .replace("\"\"", "\"")
    };
    parts.map(unquoted).collect::<Vec<_>>().try_into().ok()
}

/// `aclexplode`: a row for each privilege of each grant.
const EXPLODE: RowsFn = |types, arguments, cx| {
    let Datum::Array(items) = &arguments[0] else { unreachable!("the function is strict") };
    let role = |name: &str| match cx.format.names.role(name).or(name.parse().ok()) {
        Some(oid) => Ok(Datum::Oid(oid)),
        None => {
            role_of(&Datum::text(if name.is_empty() { "public" } else { name }), cx).map(Datum::Oid)
        }
    };
    let invalid = || Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, "invalid ACL item");

    let mut rows = Batch::with_types(types);
    for item in (0..items.len()).map(|at| items.elements().datum(at)) {
        let [grantee, letters, grantor] = item
            .as_str()
            .and_then(parts_of_item)
            .filter(|parts| parts[1].len() <= 32)
            .ok_or_else(invalid)?;
        for (at, letter) in letters.char_indices().filter(|(_, character)| *character != '*') {
            let name = Datum::text(Right::name_of_letter(letter).ok_or_else(invalid)?);
            rows.push_row(&[
                role(&grantor)?,
                role(&grantee)?,
                name,
                Datum::Bool(letters[at + 1..].starts_with('*')),
            ]);
        }
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("has_table_privilege(name, text, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(name, oid, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(oid, text, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(oid, oid, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(text, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
    function("has_table_privilege(oid, text)", HAS_TABLE_PRIVILEGE).reads_catalog(),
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
    function("has_function_privilege(name, text, text)", HAS_FUNCTION_PRIVILEGE).reads_catalog(),
    function("has_function_privilege(name, oid, text)", HAS_FUNCTION_PRIVILEGE).reads_catalog(),
    function("has_function_privilege(oid, text, text)", HAS_FUNCTION_PRIVILEGE).reads_catalog(),
    function("has_function_privilege(oid, oid, text)", HAS_FUNCTION_PRIVILEGE).reads_catalog(),
    function("has_function_privilege(text, text)", HAS_FUNCTION_PRIVILEGE).reads_catalog(),
    function("has_function_privilege(oid, text)", HAS_FUNCTION_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(name, text, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(name, oid, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(oid, text, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(oid, oid, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(text, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("has_schema_privilege(oid, text)", HAS_SCHEMA_PRIVILEGE).reads_catalog(),
    function("pg_has_role(name, name, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(name, oid, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(oid, name, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(oid, oid, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(name, text)", HAS_ROLE).reads_catalog(),
    function("pg_has_role(oid, text)", HAS_ROLE).reads_catalog(),
    function("has_any_column_privilege(name, text, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(name, oid, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(oid, text, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(oid, oid, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(text, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_any_column_privilege(oid, text)", HAS_ANY_COLUMN_PRIVILEGE).reads_catalog(),
    // The type `aclitem` is absent.
    function("acldefault(char, oid) -> text[]", DEFAULT_RIGHTS).oid(3943),
    function("has_column_privilege(name, text, text, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(name, text, int2, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(name, oid, text, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(name, oid, int2, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(oid, text, text, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(oid, text, int2, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(oid, oid, text, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(oid, oid, int2, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(text, text, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(text, int2, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(oid, text, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_column_privilege(oid, int2, text)", HAS_COLUMN_PRIVILEGE).reads_catalog(),
    function("has_type_privilege(name, text, text)", HAS_TYPE_PRIVILEGE).reads_catalog(),
    function("has_type_privilege(name, oid, text)", HAS_TYPE_PRIVILEGE).reads_catalog(),
    function("has_type_privilege(oid, text, text)", HAS_TYPE_PRIVILEGE).reads_catalog(),
    function("has_type_privilege(oid, oid, text)", HAS_TYPE_PRIVILEGE).reads_catalog(),
    function("has_type_privilege(text, text)", HAS_TYPE_PRIVILEGE).reads_catalog(),
    function("has_type_privilege(oid, text)", HAS_TYPE_PRIVILEGE).reads_catalog(),
    function("has_language_privilege(name, text, text)", HAS_LANGUAGE_PRIVILEGE).reads_catalog(),
    function("has_language_privilege(name, oid, text)", HAS_LANGUAGE_PRIVILEGE).reads_catalog(),
    function("has_language_privilege(oid, text, text)", HAS_LANGUAGE_PRIVILEGE).reads_catalog(),
    function("has_language_privilege(oid, oid, text)", HAS_LANGUAGE_PRIVILEGE).reads_catalog(),
    function("has_language_privilege(text, text)", HAS_LANGUAGE_PRIVILEGE).reads_catalog(),
    function("has_language_privilege(oid, text)", HAS_LANGUAGE_PRIVILEGE).reads_catalog(),
    function("has_tablespace_privilege(name, text, text)", HAS_TABLESPACE_PRIVILEGE).reads_catalog(),
    function("has_tablespace_privilege(name, oid, text)", HAS_TABLESPACE_PRIVILEGE).reads_catalog(),
    function("has_tablespace_privilege(oid, text, text)", HAS_TABLESPACE_PRIVILEGE).reads_catalog(),
    function("has_tablespace_privilege(oid, oid, text)", HAS_TABLESPACE_PRIVILEGE).reads_catalog(),
    function("has_tablespace_privilege(text, text)", HAS_TABLESPACE_PRIVILEGE).reads_catalog(),
    function("has_tablespace_privilege(oid, text)", HAS_TABLESPACE_PRIVILEGE).reads_catalog(),
    function("has_server_privilege(name, text, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_server_privilege(name, oid, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_server_privilege(oid, text, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_server_privilege(oid, oid, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_server_privilege(text, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_server_privilege(oid, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_foreign_data_wrapper_privilege(name, text, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_foreign_data_wrapper_privilege(name, oid, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_foreign_data_wrapper_privilege(oid, text, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_foreign_data_wrapper_privilege(oid, oid, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_foreign_data_wrapper_privilege(text, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_foreign_data_wrapper_privilege(oid, text)", HAS_FOREIGN_PRIVILEGE).reads_catalog(),
    function("has_parameter_privilege(name, text, text)", HAS_PARAMETER_PRIVILEGE).reads_catalog(),
    function("has_parameter_privilege(oid, text, text)", HAS_PARAMETER_PRIVILEGE).reads_catalog(),
    function("has_parameter_privilege(text, text)", HAS_PARAMETER_PRIVILEGE).reads_catalog(),
    function("phantom.membership_option(oid, oid, text) -> bool stable", MEMBERSHIP_OPTION).oid(crate::oids::MEMBERSHIP_OPTION).reads_catalog(),
    set_function("aclexplode(text[], OUT grantor oid, OUT grantee oid, OUT privilege_type text, OUT is_grantable bool) -> record set stable", EXPLODE).oid(1689).reads_catalog(),
];
