//! Citus's scalar functions that have no counterpart in PostgreSQL.

use phantom_base::{Error, sqlstate};

use super::oid_of;
use crate::{Datum, Kernel};

/// `citus_version()`
pub(crate) const VERSION: Kernel = Kernel::scalar(|_, _| {
    Ok(Datum::text(concat!("Citus 12.1 interface of PhantomDB ", env!("CARGO_PKG_VERSION"))))
});

/// `get_shard_id_for_distribution_column(regclass[, value])`. A reference table needs no value.
pub(crate) const SHARD_ID: Kernel = Kernel::scalar(|arguments, cx| {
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
pub(crate) const COLUMN_NAME: Kernel = Kernel::scalar(|arguments, cx| {
    let (table, column) = (oid_of(&arguments[0])?, arguments[1].as_str().unwrap_or_default());
    if cx.format.names.has_column(table, column) {
        return Ok(arguments[1].clone());
    }
    let name = cx.format.names.name_of(table).unwrap_or_else(|| table.to_string());
    let message = format!("column \"{column}\" of relation \"{name}\" does not exist");
    Err(Error::new(sqlstate::UNDEFINED_COLUMN, message))
});
