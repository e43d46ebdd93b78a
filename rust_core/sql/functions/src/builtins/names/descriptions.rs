//! Functions with which tools describe types and the server.

use phantom_base::Error;
use phantom_types::{Array, Datum, Definition, TypeId};

use super::oid_of;
use super::system::defined;
use crate::builtins::definition::{Function, function, sql_function};
use crate::kernel::Kernel;

/// `oidvectortypes(oidvector)`
const TYPE_NAMES: Kernel = Kernel::scalar(|arguments, cx| {
    let Datum::Array(oids) = &arguments[0] else { unreachable!("the function is strict") };
    let mut names = Vec::new();
    for at in 0..oids.len() {
        let name = cx.format.names.any_type_name(oid_of(&oids.elements().datum(at))?);
        names.push(name.unwrap_or_else(|| "???".to_owned()));
    }
    Ok(Datum::text(&names.join(", ")))
});

/// `pg_index_column_has_property(index, column, property)`
const INDEX_COLUMN_PROPERTY: Kernel = Kernel::scalar(|arguments, cx| {
    let column = arguments[1].as_i64().and_then(|number| u16::try_from(number).ok()).unwrap_or(0);
    let Some(order) =
        cx.format.names.definition(Definition::IndexOrder(oid_of(&arguments[0])?, column))
    else {
        return Ok(Datum::Null);
    };
    Ok(match arguments[2].as_str().unwrap_or_default().to_ascii_lowercase().as_str() {
        word @ ("asc" | "desc" | "nulls_first" | "nulls_last") => Datum::Bool(order.contains(word)),
        "orderable" => Datum::Bool(!order.is_empty()),
        word @ ("distance_orderable" | "returnable" | "search_array" | "search_nulls") => {
            return Err(Error::unsupported(format!("the index property {word}")));
        }
        _ => Datum::Null,
    })
});

/// `phantom.conflict_query(oid)`, for `phantomdb verify`.
const CONFLICT_QUERY: Kernel = Kernel::scalar(|arguments, cx| {
    let query = cx.format.names.definition(Definition::ConflictQuery(oid_of(&arguments[0])?));
    Ok(query.map_or(Datum::Null, |text| Datum::text(&text)))
});
/// `pg_get_statisticsobjdef(oid)`
const STATISTICS: Kernel =
    Kernel::scalar(|arguments, cx| Ok(defined(cx, Definition::Statistics(oid_of(&arguments[0])?))));
/// `pg_get_statisticsobjdef_columns(oid)`
const STATISTICS_KEYS: Kernel = Kernel::scalar(|arguments, cx| {
    Ok(defined(cx, Definition::StatisticsKeys(oid_of(&arguments[0])?)))
});
/// `pg_get_statisticsobjdef_expressions(oid)`
const STATISTICS_EXPRESSIONS: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = oid_of(&arguments[0])?;
    let mut texts = Vec::new();
    while let text @ Datum::Text(_) =
        defined(cx, Definition::StatisticsExpression(oid, texts.len()))
    {
        texts.push(text);
    }
    Ok(if texts.is_empty() {
        Datum::Null
    } else {
        Datum::Array(Array::of(TypeId::TEXT_ARRAY, &texts).into())
    })
});
/// `pg_statistics_obj_is_visible(oid)`
const STATISTICS_IS_VISIBLE: Kernel = Kernel::scalar(|arguments, cx| {
    let name =
        cx.format.names.definition(Definition::StatisticsVisibleName(oid_of(&arguments[0])?));
    Ok(name.map_or(Datum::Null, |text| Datum::Bool(!text.is_empty())))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("pg_index_column_has_property(regclass, int4, text)", INDEX_COLUMN_PROPERTY).reads_catalog(),
    function("oidvectortypes(oidvector)", TYPE_NAMES).reads_catalog(),
    sql_function("getdatabaseencoding()", "'UTF8'"),
    // No transaction waits for a safe snapshot.
    sql_function("pg_safe_snapshot_blocking_pids(int4)", "'{}'"),
    sql_function("pg_jit_available()", "false"),
    sql_function("pg_current_logfile()", "NULL"),
    function("phantom.conflict_query(oid) -> text stable", CONFLICT_QUERY).oid(9387).reads_catalog(),
    function("pg_statistics_obj_is_visible(oid)", STATISTICS_IS_VISIBLE).reads_catalog(),
    function("pg_get_statisticsobjdef_columns(oid)", STATISTICS_KEYS).reads_catalog(),
    function("pg_get_statisticsobjdef(oid)", STATISTICS).reads_catalog(),
    function("pg_get_statisticsobjdef_expressions(oid)", STATISTICS_EXPRESSIONS).reads_catalog(),
    sql_function("information_schema._pg_char_max_length(oid, int4) -> int4", "CASE WHEN $1 IN (1560, 1562) THEN nullif($2, -1) WHEN $1 IN (1042, 1043) THEN nullif($2, -1) - 4 END").oid(9380),
    sql_function("information_schema._pg_char_octet_length(oid, int4) -> int4", "CASE WHEN $1 IN (25, 1042, 1043) THEN coalesce(4 * (nullif($2, -1) - 4), 1 << 30) END").oid(9381),
    sql_function("information_schema._pg_numeric_precision(oid, int4) -> int4", "CASE $1 WHEN 1700 THEN (nullif($2, -1) - 4) / 65536 ELSE (ARRAY[16, 32, 64, 24, 53])[array_position(ARRAY[21, 23, 20, 700, 701], $1::int4)] END").oid(9382),
    sql_function("information_schema._pg_numeric_precision_radix(oid, int4) -> int4", "CASE WHEN $1 = 1700 THEN 10 WHEN $1 IN (20, 21, 23, 700, 701) THEN 2 END").oid(9383),
    sql_function("information_schema._pg_numeric_scale(oid, int4) -> int4", "CASE WHEN $1 = 1700 THEN (nullif($2, -1) - 4) % 65536 WHEN $1 IN (20, 21, 23) THEN 0 END").oid(9384),
    sql_function("information_schema._pg_datetime_precision(oid, int4) -> int4", "CASE WHEN $1 = 1082 THEN 0 WHEN $1 IN (1083, 1114, 1184, 1186, 1266) THEN least($2 & 65535, 6) END").oid(9385),
];
