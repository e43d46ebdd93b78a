//! Extracts of PostgreSQL 15's catalogs, which `tests/sql/test_extracts.py` generates.
//!
//! They list supported and absent entries alike, so they do not change when one is implemented.
//! Each is parsed on its first use. `signature` parses `pg_proc.txt`.

use std::sync::LazyLock;

use phantom_base::Map;

use crate::TypeId;

/// The rows of `pg_proc`, sorted by name: an OID and a declaration on each line.
pub(crate) const PG_PROC: &str = include_str!("pg_proc.txt");

/// The name of a setting and its flags on each line.
pub const SETTING_FLAGS: &str = include_str!("setting_flags.txt");

/// The rows of `pg_get_catalog_foreign_keys`.
pub const FOREIGN_KEYS: &str = include_str!("foreign_keys.txt");

/// `domain_in` and `domain_recv`, which read the values of every domain.
pub const DOMAIN_READERS: [u32; 2] = [2597, 2598];

/// A row of `pg_type`.
#[derive(Debug)]
pub struct TypeRow {
    /// `oid`
    pub ty: TypeId,
    /// `typname`
    pub name: &'static str,
    /// `typcategory`
    pub category: char,
    /// `typispreferred`
    pub is_preferred: bool,
    /// How PostgreSQL stores and converts the values.
    pub storage: TypeStorage,
    /// The name in messages.
    pub sql_name: &'static str,
}

/// The columns of `pg_type` that are shown to clients, but have no effect here.
#[derive(Clone, Copy, Debug)]
pub struct TypeStorage {
    /// `typbyval`
    pub by_value: bool,
    /// `typalign`
    pub alignment: &'static str,
    /// `typstorage`
    pub storage: &'static str,
    /// `typinput`, `typoutput`, `typreceive`, `typsend`, `typmodin`, `typmodout` and `typsubscript`
    pub functions: [u32; 7],
}

/// The storage of every enumerated type.
pub const ENUM_STORAGE: TypeStorage = TypeStorage {
    by_value: true,
    alignment: "i",
    storage: "p",
    functions: [3506, 3507, 3532, 3533, 0, 0, 0],
};

/// A row of `pg_operator`.
#[derive(Clone, Copy, Debug)]
pub struct Operator {
    /// `oid`
    pub oid: u32,
    /// `oprname`
    pub name: &'static str,
    /// `oprleft`; a prefix operator has none.
    pub left: Option<TypeId>,
    /// `oprright`
    pub right: TypeId,
    /// `oprresult`
    pub ret: TypeId,
    /// `oprcode`, a procedure's OID
    pub procedure: u32,
    /// `oprcom`: the operator with its sides swapped, or 0.
    pub commutator: u32,
    /// `oprnegate`: the operator with the opposite result, or 0.
    pub negator: u32,
}

/// The contexts in which a cast applies automatically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CastContext {
    /// Anywhere.
    Implicit,
    /// Where a value is assigned to a column.
    Assignment,
    /// Nowhere: only as `CAST` or `::`.
    Explicit,
}

/// How a cast is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CastMethod {
    /// The value stays as it is.
    Binary,
    /// Calls this procedure with the value. A cast from a type to itself also passes the type
    /// modifier and whether the cast is explicit.
    Function(u32),
}

/// A row of `pg_cast`. Casts through text are not rows: PostgreSQL allows them from any type to a
/// string type (assignment) and back (explicit), see `in_out_cast`.
#[derive(Clone, Copy, Debug)]
pub struct CastRow {
    /// `castsource`
    pub source: TypeId,
    /// `casttarget`; equal to the source for a cast that applies a modifier.
    pub target: TypeId,
    /// `castcontext`
    pub context: CastContext,
    /// `castmethod` and `castfunc`
    pub how: CastMethod,
}

/// The rest of a line, whose fields are separated by spaces.
struct Fields(&'static str);

impl Fields {
    fn word(&mut self) -> &'static str {
        let (word, rest) = self.0.split_once(' ').unwrap_or((self.0, ""));
        self.0 = rest;
        word
    }

    fn oid(&mut self) -> u32 {
        self.word().parse().expect("the field of the extract is an OID")
    }
}

/// All types but the row types of catalogs, sorted by OID.
pub static TYPES: LazyLock<Vec<TypeRow>> = LazyLock::new(|| {
    let parse = |mut fields: Fields| TypeRow {
        ty: TypeId(fields.oid()),
        name: fields.word(),
        category: fields.word().parse().expect("a category is one letter"),
        is_preferred: fields.word() == "t",
        storage: TypeStorage {
            by_value: fields.word() == "t",
            alignment: fields.word(),
            storage: fields.word(),
            functions: std::array::from_fn(|_| fields.oid()),
        },
        sql_name: fields.0,
    };
    include_str!("pg_type.txt").lines().map(Fields).map(parse).collect()
});

/// All operators, sorted by OID.
pub static OPERATORS: LazyLock<Vec<Operator>> = LazyLock::new(|| {
    let parse = |mut fields: Fields| Operator {
        oid: fields.oid(),
        name: fields.word(),
        left: Some(TypeId(fields.oid())).filter(|ty| ty.0 != 0),
        right: TypeId(fields.oid()),
        ret: TypeId(fields.oid()),
        procedure: fields.oid(),
        commutator: fields.oid(),
        negator: fields.oid(),
    };
    include_str!("pg_operator.txt").lines().map(Fields).map(parse).collect()
});

/// `oprrest` and `oprjoin`, by the operator's OID.
pub static ESTIMATORS: LazyLock<Map<u32, [u32; 2]>> = LazyLock::new(|| {
    let parse = |mut fields: Fields| (fields.oid(), [fields.oid(), fields.oid()]);
    include_str!("estimators.txt").lines().map(Fields).map(parse).collect()
});

/// `prosrc`, by the function's OID, unless it is the function's name. It is empty for a body in SQL.
pub static SOURCES: LazyLock<Map<u32, &str>> = LazyLock::new(|| {
    let parse = |mut fields: Fields| (fields.oid(), fields.word());
    include_str!("sources.txt").lines().map(Fields).map(parse).collect()
});

/// All casts but those through text.
pub static CASTS: LazyLock<Vec<CastRow>> = LazyLock::new(|| {
    let parse = |mut fields: Fields| {
        Some(CastRow {
            source: TypeId(fields.oid()),
            target: TypeId(fields.oid()),
            context: match fields.word() {
                "i" => CastContext::Implicit,
                "a" => CastContext::Assignment,
                _ => CastContext::Explicit,
            },
            how: match fields.word() {
                "b" => CastMethod::Binary,
                "f" => CastMethod::Function(fields.oid()),
                _ => return None,
            },
        })
    };
    include_str!("pg_cast.txt").lines().map(Fields).filter_map(parse).collect()
});

/// A type's row; `None` for the types of extensions and users.
pub fn type_row(ty: TypeId) -> Option<&'static TypeRow> {
    TYPES.binary_search_by_key(&ty, |row| row.ty).ok().map(|at| &TYPES[at])
}
