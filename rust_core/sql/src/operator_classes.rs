//! The default operator classes of types.

use phantom_query::catalog::InvertedKind as Kind;
use phantom_types::TypeId;

/// The B-tree operator classes: OID, name, family, type.
#[rustfmt::skip] // A line a row.
pub const OPERATOR_CLASSES: &[(u32, &str, u32, TypeId)] = &[
    (1978, "int4_ops", 1976, TypeId::INT4),
    (1979, "int2_ops", 1976, TypeId::INT2),
    (1981, "oid_ops", 1989, TypeId::OID),
    (3122, "date_ops", 434, TypeId::DATE),
    (3123, "float8_ops", 1970, TypeId::FLOAT8),
    (3124, "int8_ops", 1976, TypeId::INT8),
    (3125, "numeric_ops", 1988, TypeId::NUMERIC),
    (3126, "text_ops", 1994, TypeId::TEXT),
    (3127, "timestamptz_ops", 434, TypeId::TIMESTAMPTZ),
    (3128, "timestamp_ops", 434, TypeId::TIMESTAMP),
    (10_000, "array_ops", 397, TypeId::ANYARRAY),
    (10_003, "bool_ops", 424, TypeId::BOOL),
    (10_004, "bpchar_ops", 426, TypeId::BPCHAR),
    (10_006, "bytea_ops", 428, TypeId::BYTEA),
    (10_007, "char_ops", 429, TypeId::CHAR),
    (10_012, "float4_ops", 1970, TypeId::FLOAT4),
    (10_022, "interval_ops", 1982, TypeId::INTERVAL),
    (10_028, "name_ops", 1994, TypeId::NAME),
    (10_032, "oidvector_ops", 1991, TypeId::OIDVECTOR),
    (10_038, "time_ops", 1996, TypeId::TIME),
    (10_065, "uuid_ops", 2968, TypeId::UUID),(10_067, "pg_lsn_ops", 3253, TypeId::PG_LSN),
    (10_069, "enum_ops", 3522, TypeId::ANYENUM),
    (10_088, "jsonb_ops", 4033, TypeId::JSONB),
    (10_002, "bit_ops", 423, TypeId::BIT),
    (10_015, "inet_ops", 1974, TypeId::INET),
    (10_024, "macaddr_ops", 1984, TypeId::MACADDR),
    (10_043, "varbit_ops", 2002, TypeId::VARBIT),
    (10_071, "tsvector_ops", 3626, TypeId::TSVECTOR),
    (10_074, "tsquery_ops", 3683, TypeId::TSQUERY),
    (9461, "vector_ops", 9461, TypeId::VECTOR),
    (9457, "halfvec_ops", 9457, TypeId::HALFVEC),
    (9458, "sparsevec_ops", 9458, TypeId::SPARSEVEC),
    (10_076, "range_ops", 3901, TypeId::ANYRANGE),
    (9610, "citext_ops", 9610, TypeId::CITEXT),
    (9630, "btree_hstore_ops", 9630, TypeId::HSTORE),
];

/// The default operator class of a type.
pub fn operator_class(ty: TypeId) -> u32 {
    let ty = match ty {
        TypeId::VARCHAR => TypeId::TEXT,
        TypeId::CIDR => TypeId::INET,
        _ if ty.is_range() => TypeId::ANYRANGE,
        _ if ty.is_enum() => TypeId::ANYENUM,
        _ if ty.is_row() => return 2994,
        _ if ty.is_registered() => TypeId::OID,
        TypeId::OIDVECTOR => ty,
        _ if ty.is_array() => TypeId::ANYARRAY,
        _ => ty,
    };
    OPERATOR_CLASSES.iter().find(|class| class.3 == ty).map_or(0, |class| class.0)
}

/// The position in `OPERATOR_CLASSES` of the class that orders a type.
pub fn position(ty: TypeId) -> Option<usize> {
    OPERATOR_CLASSES.iter().position(|class| class.0 == operator_class(ty))
}

/// The name of an access method's default class for a type.
pub fn default_class_name(kind: Kind, ty: TypeId) -> Option<String> {
    let name = OPERATOR_CLASSES[kind.default_class(ty).and(position(ty))?].1;
    Some(match kind {
        Kind::Brin => {
            name.replace("_ops", if ty.is_range() { "_inclusion_ops" } else { "_minmax_ops" })
        }
        _ => name.replace("btree", kind.name()),
    })
}
