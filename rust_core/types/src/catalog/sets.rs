//! Set-returning functions.

use super::Volatility;
use crate::TypeId as T;
use crate::functions::arrays::TEXT_TO_ARRAY;
use crate::functions::json::{hstore, path, records, rows as json};
use crate::functions::packed::text_search;
use crate::functions::regex;
use crate::functions::sets::{self, KEYWORDS, RowsFn};

/// A row of `pg_proc` with `proretset`.
#[derive(Clone, Copy, Debug)]
pub struct SetProcedure {
    /// `oid`
    pub oid: u32,
    /// `proname`
    pub name: &'static str,
    /// `proargtypes`
    pub args: &'static [T],
    /// The result columns. An unnamed column takes the function's name. If the list is empty, the
    /// caller defines the columns with two extra arguments each: name and type modifier.
    pub columns: &'static [(&'static str, T)],
    /// `proisstrict`: a NULL argument yields no rows.
    pub strict: bool,
    /// `provolatile`
    pub volatility: Volatility,
    /// Produces the rows.
    pub rows: RowsFn,
}

impl SetProcedure {
    /// The function's schema.
    pub fn schema(&self) -> &'static str {
        if self.name.starts_with("_pg_") { "information_schema" } else { "pg_catalog" }
    }
}

const fn set(
    oid: u32,
    name: &'static str,
    args: &'static [T],
    columns: &'static [(&'static str, T)],
    rows: RowsFn,
) -> SetProcedure {
    SetProcedure { oid, name, args, columns, strict: true, volatility: Volatility::Immutable, rows }
}

/// A function whose result columns come from the caller's column definition list.
const fn defined(oid: u32, name: &'static str, args: &'static [T], rows: RowsFn) -> SetProcedure {
    SetProcedure {
        strict: false,
        volatility: Volatility::Stable,
        ..set(oid, name, args, &[], rows)
    }
}

const KEYS: &[(&str, T)] = &[("", T::TEXT)];

/// All set-returning functions, by OID.
#[rustfmt::skip] // A line a row.
pub static SET_PROCEDURES: &[SetProcedure] = &[
    set(938, "generate_series", &[T::TIMESTAMP, T::TIMESTAMP, T::INTERVAL], &[("", T::TIMESTAMP)], sets::GENERATE_SERIES_TIMESTAMP),
    SetProcedure {
        volatility: Volatility::Stable,
        ..set(939, "generate_series", &[T::TIMESTAMPTZ, T::TIMESTAMPTZ, T::INTERVAL], &[("", T::TIMESTAMPTZ)], sets::GENERATE_SERIES_TIMESTAMPTZ)
    },
    set(1066, "generate_series", &[T::INT4, T::INT4, T::INT4], &[("", T::INT4)], sets::GENERATE_SERIES),
    set(1067, "generate_series", &[T::INT4, T::INT4], &[("", T::INT4)], sets::GENERATE_SERIES),
    set(1068, "generate_series", &[T::INT8, T::INT8, T::INT8], &[("", T::INT8)], sets::GENERATE_SERIES),
    set(1069, "generate_series", &[T::INT8, T::INT8], &[("", T::INT8)], sets::GENERATE_SERIES),
    set(1191, "generate_subscripts", &[T::ANYARRAY, T::INT4, T::BOOL], &[("", T::INT4)], sets::GENERATE_SUBSCRIPTS),
    set(1192, "generate_subscripts", &[T::ANYARRAY, T::INT4], &[("", T::INT4)], sets::GENERATE_SUBSCRIPTS),
    SetProcedure {
        volatility: Volatility::Stable,
        ..set(1686, "pg_get_keywords", &[], &[("word", T::TEXT), ("catcode", T::CHAR), ("barelabel", T::BOOL), ("catdesc", T::TEXT), ("baredesc", T::TEXT)], KEYWORDS)
    },
    set(2289, "pg_options_to_table", &[T::TEXT_ARRAY], &[("option_name", T::TEXT), ("option_value", T::TEXT)], sets::OPTIONS),
    set(2331, "unnest", &[T::ANYARRAY], &[("", T::ANYELEMENT)], sets::UNNEST),
    set(2763, "regexp_matches", &[T::TEXT, T::TEXT], &[("", T::TEXT_ARRAY)], regex::REGEXP_MATCHES),
    set(2764, "regexp_matches", &[T::TEXT, T::TEXT, T::TEXT], &[("", T::TEXT_ARRAY)], regex::REGEXP_MATCHES),
    set(2765, "regexp_split_to_table", &[T::TEXT, T::TEXT], KEYS, |types, of, cx| sets::elements(regex::REGEXP_SPLIT_TO_ARRAY, types, of, cx)),
    set(2766, "regexp_split_to_table", &[T::TEXT, T::TEXT, T::TEXT], KEYS, |types, of, cx| sets::elements(regex::REGEXP_SPLIT_TO_ARRAY, types, of, cx)),
    defined(3204, "json_to_record", &[T::JSON], records::TO_RECORD),
    defined(3205, "json_to_recordset", &[T::JSON], records::TO_RECORDSET),
    set(3208, "jsonb_each", &[T::JSONB], &[("key", T::TEXT), ("value", T::JSONB)], json::JSONB_EACH),
    set(3219, "jsonb_array_elements", &[T::JSONB], &[("value", T::JSONB)], json::JSONB_ARRAY_ELEMENTS),
    set(3259, "generate_series", &[T::NUMERIC, T::NUMERIC, T::NUMERIC], &[("", T::NUMERIC)], sets::GENERATE_SERIES_NUMERIC),
    set(3260, "generate_series", &[T::NUMERIC, T::NUMERIC], &[("", T::NUMERIC)], sets::GENERATE_SERIES_NUMERIC),
    set(3322, "unnest", &[T::TSVECTOR], &[("lexeme", T::TEXT), ("positions", T::INT2_ARRAY), ("weights", T::TEXT_ARRAY)], text_search::UNNEST),
    SetProcedure {
        volatility: Volatility::Volatile,
        ..set(3423, "pg_partition_tree", &[T::REGCLASS], &[("relid", T::REGCLASS), ("parentrelid", T::REGCLASS), ("isleaf", T::BOOL), ("level", T::INT4)], crate::functions::tables::TREE)
    },
    SetProcedure {
        volatility: Volatility::Volatile,
        ..set(3425, "pg_partition_ancestors", &[T::REGCLASS], &[("relid", T::REGCLASS)], crate::functions::tables::ANCESTORS)
    },
    set(3465, "jsonb_array_elements_text", &[T::JSONB], &[("value", T::TEXT)], json::JSONB_ARRAY_ELEMENTS),
    SetProcedure { columns: &[("", T::ANYELEMENT)], ..defined(3475, "jsonb_populate_recordset", &[T::ANYELEMENT, T::JSONB], records::POPULATE_RECORDSET) },
    defined(3490, "jsonb_to_record", &[T::JSONB], records::TO_RECORD),
    defined(3491, "jsonb_to_recordset", &[T::JSONB], records::TO_RECORDSET),
    set(3716, "ts_parse", &[T::TEXT, T::TEXT], &[("tokid", T::INT4), ("token", T::TEXT)], text_search::PARSE),
    set(3931, "jsonb_object_keys", &[T::JSONB], KEYS, json::JSONB_OBJECT_KEYS),
    set(3932, "jsonb_each_text", &[T::JSONB], &[("key", T::TEXT), ("value", T::TEXT)], json::JSONB_EACH_TEXT),
    set(3955, "json_array_elements", &[T::JSON], &[("value", T::JSON)], json::JSON_ARRAY_ELEMENTS),
    set(3957, "json_object_keys", &[T::JSON], KEYS, json::JSON_OBJECT_KEYS),
    set(3958, "json_each", &[T::JSON], &[("key", T::TEXT), ("value", T::JSON)], json::JSON_EACH),
    set(3959, "json_each_text", &[T::JSON], &[("key", T::TEXT), ("value", T::TEXT)], json::JSON_EACH),
    SetProcedure { columns: &[("", T::ANYELEMENT)], ..defined(3961, "json_populate_recordset", &[T::ANYELEMENT, T::JSON, T::BOOL], records::POPULATE_RECORDSET) },
    set(3969, "json_array_elements_text", &[T::JSON], &[("value", T::TEXT)], json::JSON_ARRAY_ELEMENTS_TEXT),
    set(4006, "jsonb_path_query", &[T::JSONB, T::JSONPATH, T::JSONB, T::BOOL], &[("", T::JSONB)], path::QUERY),
    // Not strict, because a NULL delimiter is meaningful.
    SetProcedure {
        strict: false,
        ..set(6160, "string_to_table", &[T::TEXT, T::TEXT], KEYS, |types, of, cx| sets::elements(TEXT_TO_ARRAY, types, of, cx))
    },
    SetProcedure {
        strict: false,
        ..set(6161, "string_to_table", &[T::TEXT, T::TEXT, T::TEXT], KEYS, |types, of, cx| sets::elements(TEXT_TO_ARRAY, types, of, cx))
    },
    set(9661, "skeys", &[T::HSTORE], KEYS, hstore::SKEYS),
    set(9662, "svals", &[T::HSTORE], KEYS, hstore::SVALS),
    set(9663, "each", &[T::HSTORE], &[("key", T::TEXT), ("value", T::TEXT)], hstore::EACH),
    // For the rows of tables. Only the binder calls them.
    defined(super::POPULATE_ROW, "populate a row", &[T::RECORD, T::ANYELEMENT], records::POPULATE_ROW),
    defined(super::POPULATE_ROWS, "populate rows", &[T::RECORD, T::ANYELEMENT], records::POPULATE_ROWS),
    set(13_208, "_pg_expandarray", &[T::ANYARRAY], &[("x", T::ANYELEMENT), ("n", T::INT4)], sets::EXPAND_ARRAY),
];

/// Yields the rows of `pack_rows`. Only the binder calls it, so it has no row in `pg_proc`.
pub static PACKED_ROWS: SetProcedure =
    set(9800, "packed_rows", &[T::BYTEA], &[], crate::packed_rows::UNPACK);

/// The set-returning function with this OID.
pub fn set_procedure(oid: u32) -> Option<&'static SetProcedure> {
    if oid == PACKED_ROWS.oid {
        return Some(&PACKED_ROWS);
    }
    let at = SET_PROCEDURES.binary_search_by_key(&oid, |row| row.oid).ok()?;
    SET_PROCEDURES.get(at)
}

/// The set-returning functions with this name.
pub fn set_procedures_named(name: &str) -> impl Iterator<Item = &'static SetProcedure> {
    SET_PROCEDURES.iter().filter(move |row| row.name == name)
}
