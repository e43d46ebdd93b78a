//! Array types and their element types, by PostgreSQL's OIDs.
//!
//! `int2vector` and `oidvector`, which the system catalogs use, are arrays too. Their lower bound
//! is 0, and they print without braces.

use crate::TypeId;

/// An array type.
#[derive(Clone, Copy)]
struct ArrayType {
    ty: TypeId,
    element: TypeId,
    name: &'static str,
    sql_name: &'static str,
}

macro_rules! arrays {
    ($($array:ident = $oid:literal of $element:ident, $name:literal, $sql_name:literal;)+) => {
        impl TypeId {
            $(
                #[doc = concat!("`", $sql_name, "`")]
                pub const $array: Self = Self($oid);
            )+

            /// All array types.
            pub const ARRAYS: [Self; [$($oid),+].len()] = [$(Self::$array),+];
        }

        const ROWS: &[ArrayType] = &[$(
            ArrayType {
                ty: TypeId::$array,
                element: TypeId::$element,
                name: $name,
                sql_name: $sql_name,
            },
        )+];
    };
}

arrays! {
    INT2VECTOR = 22 of INT2, "int2vector", "int2vector";
    OIDVECTOR = 30 of OID, "oidvector", "oidvector";
    JSON_ARRAY = 199 of JSON, "_json", "json[]";
    BOOL_ARRAY = 1000 of BOOL, "_bool", "boolean[]";
    BYTEA_ARRAY = 1001 of BYTEA, "_bytea", "bytea[]";
    CHAR_ARRAY = 1002 of CHAR, "_char", "\"char\"[]";
    NAME_ARRAY = 1003 of NAME, "_name", "name[]";
    INT2_ARRAY = 1005 of INT2, "_int2", "smallint[]";
    INT4_ARRAY = 1007 of INT4, "_int4", "integer[]";
    REGPROC_ARRAY = 1008 of REGPROC, "_regproc", "regproc[]";
    TEXT_ARRAY = 1009 of TEXT, "_text", "text[]";
    BPCHAR_ARRAY = 1014 of BPCHAR, "_bpchar", "character[]";
    VARCHAR_ARRAY = 1015 of VARCHAR, "_varchar", "character varying[]";
    INT8_ARRAY = 1016 of INT8, "_int8", "bigint[]";
    FLOAT4_ARRAY = 1021 of FLOAT4, "_float4", "real[]";
    FLOAT8_ARRAY = 1022 of FLOAT8, "_float8", "double precision[]";
    OID_ARRAY = 1028 of OID, "_oid", "oid[]";
    TIMESTAMP_ARRAY = 1115 of TIMESTAMP, "_timestamp", "timestamp without time zone[]";
    DATE_ARRAY = 1182 of DATE, "_date", "date[]";
    TIME_ARRAY = 1183 of TIME, "_time", "time without time zone[]";
    TIMESTAMPTZ_ARRAY = 1185 of TIMESTAMPTZ, "_timestamptz", "timestamp with time zone[]";
    INTERVAL_ARRAY = 1187 of INTERVAL, "_interval", "interval[]";
    NUMERIC_ARRAY = 1231 of NUMERIC, "_numeric", "numeric[]";
    REGPROCEDURE_ARRAY = 2207 of REGPROCEDURE, "_regprocedure", "regprocedure[]";
    REGCLASS_ARRAY = 2210 of REGCLASS, "_regclass", "regclass[]";
    REGTYPE_ARRAY = 2211 of REGTYPE, "_regtype", "regtype[]";
    UUID_ARRAY = 2951 of UUID, "_uuid", "uuid[]";
    PG_LSN_ARRAY = 3221 of PG_LSN, "_pg_lsn", "pg_lsn[]";
    JSONB_ARRAY = 3807 of JSONB, "_jsonb", "jsonb[]";
    REGNAMESPACE_ARRAY = 4090 of REGNAMESPACE, "_regnamespace", "regnamespace[]";
    REGROLE_ARRAY = 4097 of REGROLE, "_regrole", "regrole[]";
    TSVECTOR_ARRAY = 3643 of TSVECTOR, "_tsvector", "tsvector[]";
    TSQUERY_ARRAY = 3645 of TSQUERY, "_tsquery", "tsquery[]";
    REGCONFIG_ARRAY = 3735 of REGCONFIG, "_regconfig", "regconfig[]";
    INET_ARRAY = 1041 of INET, "_inet", "inet[]";
    CIDR_ARRAY = 651 of CIDR, "_cidr", "cidr[]";
    MACADDR_ARRAY = 1040 of MACADDR, "_macaddr", "macaddr[]";
    BIT_ARRAY = 1561 of BIT, "_bit", "bit[]";
    VARBIT_ARRAY = 1563 of VARBIT, "_varbit", "bit varying[]";
    VECTOR_ARRAY = 9401 of VECTOR, "_vector", "vector[]";
    HALFVEC_ARRAY = 9403 of HALFVEC, "_halfvec", "halfvec[]";
    SPARSEVEC_ARRAY = 9405 of SPARSEVEC, "_sparsevec", "sparsevec[]";
    JSONPATH_ARRAY = 4073 of JSONPATH, "_jsonpath", "jsonpath[]";
    CITEXT_ARRAY = 15_411 of CITEXT, "_citext", "citext[]";
    HSTORE_ARRAY = 15_413 of HSTORE, "_hstore", "hstore[]";
    INT4RANGE_ARRAY = 3905 of INT4RANGE, "_int4range", "int4range[]";
    NUMRANGE_ARRAY = 3907 of NUMRANGE, "_numrange", "numrange[]";
    TSRANGE_ARRAY = 3909 of TSRANGE, "_tsrange", "tsrange[]";
    TSTZRANGE_ARRAY = 3911 of TSTZRANGE, "_tstzrange", "tstzrange[]";
    DATERANGE_ARRAY = 3913 of DATERANGE, "_daterange", "daterange[]";
    INT8RANGE_ARRAY = 3927 of INT8RANGE, "_int8range", "int8range[]";
}

const fn row(ty: TypeId) -> Option<&'static ArrayType> {
    let mut at = 0;
    while at < ROWS.len() {
        if ROWS[at].ty.0 == ty.0 {
            return Some(&ROWS[at]);
        }
        at += 1;
    }
    None
}

/// An array type's `typname` and its name in messages.
pub(super) const fn names(ty: TypeId) -> Option<(&'static str, &'static str)> {
    match row(ty) {
        Some(row) => Some((row.name, row.sql_name)),
        None if ty.has_rows() && !ty.is_row() => Some(("_record", "record[]")),
        None if is_of_users(ty) => Some(("_enum", "enum[]")),
        None => None,
    }
}

/// Whether `ty` is the array type of a user-defined type. Its OID follows that type's.
const fn is_of_users(ty: TypeId) -> bool {
    ty.enumeration().is_some() && ty.0 & 1 == 1
}

impl TypeId {
    /// The element type; `None` if this is not an array type.
    pub const fn element(self) -> Option<Self> {
        match row(self) {
            Some(row) => Some(row.element),
            None if is_of_users(self) => self.enumeration(),
            None if self.0 == Self::RECORD_ARRAY.0 => Some(Self::RECORD),
            None => None,
        }
    }

    /// The array type with this element type, if one exists.
    pub fn array(self) -> Option<Self> {
        if self.enumeration() == Some(self) {
            return Some(Self(self.0 + 1));
        }
        if self == Self::RECORD {
            return Some(Self::RECORD_ARRAY);
        }
        ROWS.iter().find(|row| row.element == self && !row.ty.is_vector()).map(|row| row.ty)
    }

    /// Whether values of the type are arrays.
    pub const fn is_array(self) -> bool {
        self.element().is_some()
    }

    /// Whether this is `int2vector` or `oidvector`.
    pub const fn is_vector(self) -> bool {
        matches!(self, Self::INT2VECTOR | Self::OIDVECTOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_and_their_arrays_find_each_other() {
        for array in TypeId::ARRAYS {
            let element = array.element().expect("what it is of");
            let is_its_own = element.array() == Some(array);
            assert_eq!(is_its_own, !array.is_vector(), "{array}");
            assert!(!element.is_array());
        }
        assert_eq!((TypeId::UNKNOWN.array(), TypeId::INT4.element()), (None, None));
    }
}
