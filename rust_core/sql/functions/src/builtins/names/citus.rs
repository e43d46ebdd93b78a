//! Citus's scalar functions that have no counterpart in PostgreSQL.

use phantom_base::{Error, sqlstate};
use phantom_types::Datum;

use super::oid_of;
use crate::Kernel;
use crate::builtins::definition::{Function, function};

/// `citus_version()`
pub(crate) const VERSION: Kernel = Kernel::scalar(|_, _| {
    Ok(Datum::text(concat!("Citus 12.1 interface of PhantomDB ", env!("CARGO_PKG_VERSION"))))
});

/// `get_shard_id_for_distribution_column(regclass[, value])`. A reference table needs no value.
const SHARD_ID: Kernel = Kernel::scalar(|arguments, cx| {
    if arguments[0].is_null() {
        return Ok(Datum::Null);
    }
    let (table, value) = (oid_of(&arguments[0])?, arguments.get(1).unwrap_or(&Datum::Null));
    let names = &cx.format.names;
    names.shard_id(table, value, cx)?.map(Datum::Int8).ok_or_else(|| {
        let name = names.name_of(table).unwrap_or_else(|| table.to_string());
        if value.is_null() {
            let message = format!("no shard of \"{name}\" holds a null distribution value");
            return Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message);
        }
        let message = format!("relation \"{name}\" is not distributed");
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
    })
});

/// `column_to_column_name(regclass, text)` and its inverse. `pg_dist_partition.partkey` is the name itself here.
const COLUMN_NAME: Kernel = Kernel::scalar(|arguments, cx| {
    let (table, column) = (oid_of(&arguments[0])?, arguments[1].as_str().unwrap_or_default());
    if cx.format.names.column_number(table, column).is_some() {
        return Ok(arguments[1].clone());
    }
    let name = cx.format.names.name_of(table).unwrap_or_else(|| table.to_string());
    let message = format!("column \"{column}\" of relation \"{name}\" does not exist");
    Err(Error::new(sqlstate::UNDEFINED_COLUMN, message))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("citus_version() -> text", VERSION).oid(9200),
    function("citus_relation_size(regclass) -> int8 volatile", super::system::RELATION_SIZE).oid(9201),
    function("citus_table_size(regclass) -> int8 volatile", super::system::RELATION_SIZE).oid(9202),
    function("citus_total_relation_size(regclass) -> int8 volatile", super::system::TOTAL_SIZE).oid(9203),
    function("get_shard_id_for_distribution_column(regclass) -> int8 stable nonstrict", SHARD_ID).oid(9204).reads_catalog(),
    function("get_shard_id_for_distribution_column(regclass, text) -> int8 stable nonstrict", SHARD_ID).oid(9205).reads_catalog(),
    function("get_shard_id_for_distribution_column(regclass, any) -> int8 stable nonstrict", SHARD_ID).oid(9206).reads_catalog(),
    function("column_to_column_name(regclass, text) -> text stable", COLUMN_NAME).oid(9207).reads_catalog(),
    function("column_name_to_column(regclass, text) -> text stable", COLUMN_NAME).oid(9208).reads_catalog(),
];
