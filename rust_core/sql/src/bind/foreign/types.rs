//! Unimplemented types of PostgreSQL 15, with the properties that overload resolution needs.
//!
//! The list covers all of `pg_type`, but only those arrays that a listed operator or function
//! takes.

use phantom_types::TypeId as T;

/// An unsupported type.
pub(super) struct Foreign {
    pub(super) name: &'static str,
    pub(super) ty: T,
    /// `pg_type.typcategory` and `typispreferred`.
    pub(super) category: (char, bool),
    /// The supported types that cast to it implicitly.
    pub(super) from: &'static [T],
}

const fn foreign(
    name: &'static str,
    oid: u32,
    category: (char, bool),
    from: &'static [T],
) -> Foreign {
    Foreign { name, ty: T(oid), category, from }
}

/// All supported types except arrays.
const ANYTHING: &[T] = &T::PLAIN;

/// All unsupported types, sorted by name.
#[rustfmt::skip] // A line a row.
pub(super) const TYPES: &[Foreign] = &[
    foreign("_aclitem", 1034, ('A', false), &[]),
    foreign("aclitem", 1033, ('U', false), &[]),
    foreign("anycompatiblemultirange", 4538, ('P', false), &[]),
    foreign("anycompatiblenonarray", 5079, ('P', false), ANYTHING),
    foreign("anycompatiblerange", 5080, ('P', false), &[]),
    foreign("anymultirange", 4537, ('P', false), &[]),
    foreign("box", 603, ('G', false), &[]),
    foreign("cid", 29, ('U', false), &[]),
    foreign("circle", 718, ('G', false), &[]),
    foreign("cstring", 2275, ('P', false), &[]),
    foreign("datemultirange", 4535, ('R', false), &[]),
    foreign("event_trigger", 3838, ('P', false), &[]),
    foreign("fdw_handler", 3115, ('P', false), &[]),
    foreign("gtsvector", 3642, ('U', false), &[]),
    foreign("index_am_handler", 325, ('P', false), &[]),
    foreign("int4multirange", 4451, ('R', false), &[]),
    foreign("int8multirange", 4536, ('R', false), &[]),
    foreign("internal", 2281, ('P', false), &[]),
    foreign("language_handler", 2280, ('P', false), &[]),
    foreign("line", 628, ('G', false), &[]),
    foreign("lseg", 601, ('G', false), &[]),
    foreign("macaddr8", 774, ('U', false), &[T::MACADDR]),
    foreign("money", 790, ('N', false), &[]),
    foreign("nummultirange", 4532, ('R', false), &[]),
    foreign("path", 602, ('G', false), &[]),
    foreign("pg_brin_bloom_summary", 4600, ('Z', false), &[]),
    foreign("pg_brin_minmax_multi_summary", 4601, ('Z', false), &[]),
    foreign("pg_ddl_command", 32, ('P', false), &[]),
    foreign("pg_dependencies", 3402, ('Z', false), &[]),
    foreign("pg_mcv_list", 5017, ('Z', false), &[]),
    foreign("pg_ndistinct", 3361, ('Z', false), &[]),
    foreign("pg_node_tree", 194, ('Z', false), &[]),
    foreign("pg_snapshot", 5038, ('U', false), &[]),
    foreign("point", 600, ('G', false), &[]),
    foreign("polygon", 604, ('G', false), &[]),
    foreign("refcursor", 1790, ('U', false), &[]),
    foreign("regcollation", 4191, ('N', false), &[T::INT8, T::INT2, T::INT4, T::OID]),
    foreign("regdictionary", 3769, ('N', false), &[T::INT8, T::INT2, T::INT4, T::OID]),
    foreign("regoper", 2203, ('N', false), &[T::INT8, T::INT2, T::INT4, T::OID]),
    foreign("regoperator", 2204, ('N', false), &[T::INT8, T::INT2, T::INT4, T::OID]),
    foreign("table_am_handler", 269, ('P', false), &[]),
    foreign("tid", 27, ('U', false), &[]),
    foreign("timetz", 1266, ('D', false), &[T::TIME]),
    foreign("trigger", 2279, ('P', false), &[]),
    foreign("tsm_handler", 3310, ('P', false), &[]),
    foreign("tsmultirange", 4533, ('R', false), &[]),
    foreign("tstzmultirange", 4534, ('R', false), &[]),
    foreign("txid_snapshot", 2970, ('U', false), &[]),
    foreign("xid", 28, ('U', false), &[]),
    foreign("xid8", 5069, ('U', false), &[]),
    foreign("xml", 142, ('U', false), &[]),
];

/// The pseudo-type names that CREATE TABLE accepts and `pg_type` lacks.
const SERIALS: &[&str] = &["bigserial", "serial", "serial2", "serial4", "serial8", "smallserial"];

/// Types that expressions can have, but statements cannot name yet.
const UNNAMED: &[&str] = &[
    "any",
    "anyarray",
    "anycompatible",
    "anycompatiblearray",
    "anyelement",
    "anynonarray",
    "anyrange",
    "record",
    "unknown",
];

/// The unsupported type with this name.
pub(super) fn named(name: &str) -> Option<&'static Foreign> {
    TYPES.binary_search_by(|foreign| foreign.name.cmp(name)).ok().and_then(|at| TYPES.get(at))
}

/// Whether this names a type or array type of PostgreSQL 15 that is unsupported here.
pub(in crate::bind) fn is_foreign_type(name: &str) -> bool {
    let element = name.strip_prefix('_').unwrap_or(name);
    let is_array_of_ours = element != name && T::from_name(element).is_some();
    is_array_of_ours
        || UNNAMED.contains(&element)
        || named(element).is_some()
        || SERIALS.contains(&element)
}
