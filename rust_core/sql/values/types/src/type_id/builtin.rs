//! The built-in types, with one record each.
//!
//! ```text
//! CONSTANT = OID, ARRAY_CONSTANT = OID: "typname", "name in messages", properties, forms FORMS;
//! ```
//!
//! `record` has the properties, and derives the constants and lists of `TypeId`. A type with `forms`
//! keeps its values in `Datum::Packed`, and `format::packed` finds its text, binary and key forms by
//! that path. The list is a macro so that this module need not import those.
//!
//! Add records at the end: their order numbers the operator classes of inverted indexes.

/// Passes the records to another macro.
#[rustfmt::skip] // A line a type.
macro_rules! builtin_types { ($derive:ident) => { $derive! {
    INT4 = 23, INT4_ARRAY = 1007: "int4", "integer", base(Numeric, 4).plain_input().hashed().btree(1978, "int4_ops", 1976, 351);
    INT2 = 21, INT2_ARRAY = 1005: "int2", "smallint", base(Numeric, 2).plain_input().hashed().btree(1979, "int2_ops", 1976, 350);
    OID = 26, OID_ARRAY = 1028: "oid", "oid", base(Numeric, 4).hashed().preferred().btree(1981, "oid_ops", 1989, 356);
    DATE = 1082, DATE_ARRAY = 1182: "date", "date", base(DateTime, 4).hashed().btree(3122, "date_ops", 434, 1092);
    FLOAT8 = 701, FLOAT8_ARRAY = 1022: "float8", "double precision", base(Numeric, 8).plain_input().hashed().preferred().btree(3123, "float8_ops", 1970, 355);
    INT8 = 20, INT8_ARRAY = 1016: "int8", "bigint", base(Numeric, 8).plain_input().hashed().btree(3124, "int8_ops", 1976, 842);
    NUMERIC = 1700, NUMERIC_ARRAY = 1231: "numeric", "numeric", base(Numeric, -1).plain_input().hashed().with_modifiers().btree(3125, "numeric_ops", 1988, 1769);
    TEXT = 25, TEXT_ARRAY = 1009: "text", "text", base(String, -1).sent_as_text().plain_input().hashed().preferred().btree(3126, "text_ops", 1994, 360);
    TIMESTAMPTZ = 1184, TIMESTAMPTZ_ARRAY = 1185: "timestamptz", "timestamp with time zone", base(DateTime, 8).hashed().preferred().with_modifiers().zoned().btree(3127, "timestamptz_ops", 434, 1314);
    TIMESTAMP = 1114, TIMESTAMP_ARRAY = 1115: "timestamp", "timestamp without time zone", base(DateTime, 8).hashed().with_modifiers().btree(3128, "timestamp_ops", 434, 2045);
    ANYARRAY = 2277: "anyarray", "anyarray", base(Pseudo, -1).btree(10_000, "array_ops", 397, 382);
    BOOL = 16, BOOL_ARRAY = 1000: "bool", "boolean", base(Boolean, 1).plain_input().hashed().preferred().btree(10_003, "bool_ops", 424, 1693);
    BPCHAR = 1042, BPCHAR_ARRAY = 1014: "bpchar", "character", base(String, -1).sent_as_text().plain_input().hashed().with_modifiers().btree(10_004, "bpchar_ops", 426, 1078);
    BYTEA = 17, BYTEA_ARRAY = 1001: "bytea", "bytea", base(User, -1).plain_input().hashed().btree(10_006, "bytea_ops", 428, 1954);
    // One byte; not `character`.
    CHAR = 18, CHAR_ARRAY = 1002: "char", "\"char\"", base(Internal, 1).btree(10_007, "char_ops", 429, 358);
    FLOAT4 = 700, FLOAT4_ARRAY = 1021: "float4", "real", base(Numeric, 4).plain_input().hashed().btree(10_012, "float4_ops", 1970, 354);
    INTERVAL = 1186, INTERVAL_ARRAY = 1187: "interval", "interval", base(TimeSpan, 16).preferred().with_modifiers().btree(10_022, "interval_ops", 1982, 1315);
    NAME = 19, NAME_ARRAY = 1003: "name", "name", base(String, 64).sent_as_text().hashed().btree(10_028, "name_ops", 1994, 359);
    OIDVECTOR = 30: "oidvector", "oidvector", array_of(T::OID).btree(10_032, "oidvector_ops", 1991, 404);
    TIME = 1083, TIME_ARRAY = 1183: "time", "time without time zone", base(DateTime, 8).styleless().hashed().with_modifiers().btree(10_038, "time_ops", 1996, 1107);
    UUID = 2950, UUID_ARRAY = 2951: "uuid", "uuid", base(User, 16).plain_input().hashed().btree(10_065, "uuid_ops", 2968, 2960);
    PG_LSN = 3220, PG_LSN_ARRAY = 3221: "pg_lsn", "pg_lsn", base(User, 8).btree(10_067, "pg_lsn_ops", 3253, 3251);
    ANYENUM = 3500: "anyenum", "anyenum", base(Pseudo, 4).btree(10_069, "enum_ops", 3522, 3514);
    JSONB = 3802, JSONB_ARRAY = 3807: "jsonb", "jsonb", base(User, -1).sent_as_text().plain_input().btree(10_088, "jsonb_ops", 4033, 4044);
    BIT = 1560, BIT_ARRAY = 1561: "bit", "bit", base(BitString, -1).with_modifiers().btree(10_002, "bit_ops", 423, 1596), forms BITS;
    INET = 869, INET_ARRAY = 1041: "inet", "inet", base(Network, -1).plain_input().preferred().btree(10_015, "inet_ops", 1974, 926), forms ADDRESS;
    MACADDR = 829, MACADDR_ARRAY = 1040: "macaddr", "macaddr", base(User, 6).plain_input().btree(10_024, "macaddr_ops", 1984, 836), forms MACADDR;
    VARBIT = 1562, VARBIT_ARRAY = 1563: "varbit", "bit varying", base(BitString, -1).preferred().with_modifiers().btree(10_043, "varbit_ops", 2002, 1672), forms BITS;
    TSVECTOR = 3614, TSVECTOR_ARRAY = 3643: "tsvector", "tsvector", base(User, -1).plain_input().btree(10_071, "tsvector_ops", 3626, 3622), forms TSVECTOR;
    TSQUERY = 3615, TSQUERY_ARRAY = 3645: "tsquery", "tsquery", base(User, -1).plain_input().btree(10_074, "tsquery_ops", 3683, 3668), forms TSQUERY;
    // Preferred, so that `vector_dims('[1]')` is not ambiguous among pgvector's three types.
    VECTOR = 9400, VECTOR_ARRAY = 9401: "vector", "vector", base(User, -1).plain_input().preferred().with_modifiers().of_extension().btree(9461, "vector_ops", 9461, 0);
    HALFVEC = 9402, HALFVEC_ARRAY = 9403: "halfvec", "halfvec", base(User, -1).plain_input().with_modifiers().of_extension().btree(9457, "halfvec_ops", 9457, 0), forms HALFVEC;
    SPARSEVEC = 9404, SPARSEVEC_ARRAY = 9405: "sparsevec", "sparsevec", base(User, -1).plain_input().with_modifiers().of_extension().btree(9458, "sparsevec_ops", 9458, 0), forms SPARSEVEC;
    ANYRANGE = 3831: "anyrange", "anyrange", base(Pseudo, -1).btree(10_076, "range_ops", 3901, 3870);
    CITEXT = 15_410, CITEXT_ARRAY = 15_411: "citext", "citext", base(String, -1).sent_as_text().plain_input().of_extension().btree(9610, "citext_ops", 9610, 0), forms CITEXT;
    HSTORE = 15_412, HSTORE_ARRAY = 15_413: "hstore", "hstore", base(User, -1).plain_input().of_extension().btree(9630, "btree_hstore_ops", 9630, 0), forms HSTORE;
    // A literal whose type nothing has decided yet.
    UNKNOWN = 705: "unknown", "unknown", base(Unknown, -2).sent_as_text();
    VARCHAR = 1043, VARCHAR_ARRAY = 1015: "varchar", "character varying", base(String, -1).sent_as_text().plain_input().hashed().with_modifiers().ordered_as(T::TEXT);
    JSON = 114, JSON_ARRAY = 199: "json", "json", base(User, -1).sent_as_text().plain_input();
    REGPROC = 24, REGPROC_ARRAY = 1008: "regproc", "regproc", base(Numeric, 4).oid_alias();
    REGPROCEDURE = 2202, REGPROCEDURE_ARRAY = 2207: "regprocedure", "regprocedure", base(Numeric, 4).oid_alias();
    REGCLASS = 2205, REGCLASS_ARRAY = 2210: "regclass", "regclass", base(Numeric, 4).oid_alias();
    REGTYPE = 2206, REGTYPE_ARRAY = 2211: "regtype", "regtype", base(Numeric, 4).oid_alias();
    REGNAMESPACE = 4089, REGNAMESPACE_ARRAY = 4090: "regnamespace", "regnamespace", base(Numeric, 4).oid_alias();
    REGROLE = 4096, REGROLE_ARRAY = 4097: "regrole", "regrole", base(Numeric, 4).oid_alias();
    // Its value is an empty text.
    VOID = 2278: "void", "void", base(Pseudo, 4).sent_as_text();
    ANY = 2276: "any", "\"any\"", base(Pseudo, 4);
    ANYELEMENT = 2283: "anyelement", "anyelement", base(Pseudo, 4);
    ANYNONARRAY = 2776: "anynonarray", "anynonarray", base(Pseudo, 4);
    ANYCOMPATIBLE = 5077: "anycompatible", "anycompatible", base(Pseudo, 4);
    ANYCOMPATIBLEARRAY = 5078: "anycompatiblearray", "anycompatiblearray", base(Pseudo, -1);
    REGCONFIG = 3734, REGCONFIG_ARRAY = 3735: "regconfig", "regconfig", base(Numeric, 4).oid_alias();
    CIDR = 650, CIDR_ARRAY = 651: "cidr", "cidr", base(Network, -1).plain_input().ordered_as(T::INET), forms ADDRESS;
    JSONPATH = 4072, JSONPATH_ARRAY = 4073: "jsonpath", "jsonpath", base(User, -1).sent_as_text(), forms JSONPATH;
    INT4RANGE = 3904, INT4RANGE_ARRAY = 3905: "int4range", "int4range", range_of(T::INT4);
    NUMRANGE = 3906, NUMRANGE_ARRAY = 3907: "numrange", "numrange", range_of(T::NUMERIC);
    TSRANGE = 3908, TSRANGE_ARRAY = 3909: "tsrange", "tsrange", range_of(T::TIMESTAMP);
    TSTZRANGE = 3910, TSTZRANGE_ARRAY = 3911: "tstzrange", "tstzrange", range_of(T::TIMESTAMPTZ);
    DATERANGE = 3912, DATERANGE_ARRAY = 3913: "daterange", "daterange", range_of(T::DATE);
    INT8RANGE = 3926, INT8RANGE_ARRAY = 3927: "int8range", "int8range", range_of(T::INT8);
    INT2VECTOR = 22: "int2vector", "int2vector", array_of(T::INT2);
    TIMETZ = 1266, TIMETZ_ARRAY = 1270: "timetz", "time with time zone", base(DateTime, 12).styleless().with_modifiers().zoned().btree(10_041, "timetz_ops", 2000, 1358), forms super::datetime::TIMETZ;
    REFCURSOR = 1790, REFCURSOR_ARRAY = 2201: "refcursor", "refcursor", base(User, -1).sent_as_text().plain_input(), forms REFCURSOR;
    ANYMULTIRANGE = 4537: "anymultirange", "anymultirange", base(Pseudo, -1).btree(10_080, "multirange_ops", 4199, 4273);
    INT4MULTIRANGE = 4451, INT4MULTIRANGE_ARRAY = 6150: "int4multirange", "int4multirange", multirange_of(T::INT4RANGE);
    NUMMULTIRANGE = 4532, NUMMULTIRANGE_ARRAY = 6151: "nummultirange", "nummultirange", multirange_of(T::NUMRANGE);
    TSMULTIRANGE = 4533, TSMULTIRANGE_ARRAY = 6152: "tsmultirange", "tsmultirange", multirange_of(T::TSRANGE);
    TSTZMULTIRANGE = 4534, TSTZMULTIRANGE_ARRAY = 6153: "tstzmultirange", "tstzmultirange", multirange_of(T::TSTZRANGE);
    DATEMULTIRANGE = 4535, DATEMULTIRANGE_ARRAY = 6155: "datemultirange", "datemultirange", multirange_of(T::DATERANGE);
    INT8MULTIRANGE = 4536, INT8MULTIRANGE_ARRAY = 6157: "int8multirange", "int8multirange", multirange_of(T::INT8RANGE);
    MONEY = 790, MONEY_ARRAY = 791: "money", "money", base(Numeric, 8).btree(10_047, "money_ops", 2099, 377), forms MONEY;
    MACADDR8 = 774, MACADDR8_ARRAY = 775: "macaddr8", "macaddr8", base(User, 8).plain_input().btree(10_026, "macaddr8_ops", 3371, 4119), forms MACADDR8;
    TID = 27, TID_ARRAY = 1010: "tid", "tid", base(User, 6).plain_input().btree(10_050, "tid_ops", 2789, 2794), forms TID;
    XID = 28, XID_ARRAY = 1011: "xid", "xid", base(User, 4).plain_input(), forms XID;
    XID8 = 5069, XID8_ARRAY = 271: "xid8", "xid8", base(User, 8).plain_input().btree(10_053, "xid8_ops", 5067, 5096), forms XID8;
    PG_SNAPSHOT = 5038, PG_SNAPSHOT_ARRAY = 5039: "pg_snapshot", "pg_snapshot", base(User, -1).plain_input(), forms SNAPSHOT;
    TXID_SNAPSHOT = 2970, TXID_SNAPSHOT_ARRAY = 2949: "txid_snapshot", "txid_snapshot", base(User, -1).plain_input(), forms SNAPSHOT;
    LTREE = 15_414, LTREE_ARRAY = 15_415: "ltree", "ltree", base(User, -1).sent_as_text().plain_input().of_extension().btree(9310, "ltree_ops", 9310, 0), forms LTREE;
    LQUERY = 15_416, LQUERY_ARRAY = 15_417: "lquery", "lquery", base(User, -1).sent_as_text().plain_input().of_extension(), forms LQUERY;
    LTXTQUERY = 15_418, LTXTQUERY_ARRAY = 15_419: "ltxtquery", "ltxtquery", base(User, -1).sent_as_text().plain_input().of_extension(), forms LTXTQUERY;
    ANYCOMPATIBLENONARRAY = 5079: "anycompatiblenonarray", "anycompatiblenonarray", base(Pseudo, 4);
    ANYCOMPATIBLERANGE = 5080: "anycompatiblerange", "anycompatiblerange", base(Pseudo, -1);
    ANYCOMPATIBLEMULTIRANGE = 4538: "anycompatiblemultirange", "anycompatiblemultirange", base(Pseudo, -1);
} } }

pub(crate) use builtin_types;
