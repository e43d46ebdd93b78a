//! The functions of the `phantom` schema that the SQL statements behind Redis commands call.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::Datum;

use super::definition::{Function, function};
use super::lanes::{Bytes, Int8, by_row};
use crate::{Kernel, oids};

/// Milliseconds from 1970-01-01 to 2000-01-01.
const EPOCH_MS: i64 = 946_684_800_000;

/// The hash of a key, by which keys are ordered and sampled.
pub fn key_hash(key: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(key)
}

/// The primary key of a key's row: eight bytes of its hash, then the key.
pub fn key_id(key: &[u8]) -> Vec<u8> {
    [&key_hash(key).to_be_bytes(), key].concat()
}

/// Parses an integer as Redis does: no spaces, plus sign, leading zeros or negative zero.
pub fn integer(bytes: &[u8]) -> Option<i64> {
    match bytes {
        b"0" => Some(0),
        [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..] => str::from_utf8(bytes).ok()?.parse().ok(),
        _ => None,
    }
}

fn add(value: &[u8], by: i64) -> Result<i64> {
    let Some(value) = integer(value) else {
        let message = "value is not an integer or out of range";
        return Err(Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message));
    };
    value.checked_add(by).ok_or_else(|| {
        Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "increment or decrement would overflow")
    })
}

by_row! {
    KV_ID(Bytes) -> Bytes = |key| Ok(key_id(key).into());
}

by_row! {
    KV_ADD(Bytes, Int8) -> Bytes = |value, by| Ok(add(value, by)?.to_string().as_bytes().into());
}

/// `phantom.clock()`. Falls back on the wall clock if no cluster clock is set, as while a gateway
/// only routes.
const CLOCK: Kernel = Kernel::scalar(|_, cx| {
    Ok(Datum::Int8(cx.volatile_state.clock_ms.unwrap_or(cx.statement_time / 1_000 + EPOCH_MS)))
});

/// `phantom.row_version()`
const ROW_VERSION: Kernel =
    Kernel::scalar(|_, cx| {
        cx.volatile_state.row_version.get().map(Datum::Int8).ok_or_else(|| {
            Error::unsupported("phantom.row_version() outside a SELECT by primary key")
        })
    });

/// `phantom.lock_token()`
pub(crate) const LOCK_TOKEN: Kernel = Kernel::scalar(|_, cx| {
    let what = "phantom.lock_token() outside a plain SELECT by primary key at the leader";
    cx.volatile_state.lock_token.map(Datum::Int8).ok_or_else(|| Error::unsupported(what))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("phantom.kv_id(bytea) -> bytea", KV_ID).oid(9300),
    function("phantom.kv_add(bytea, int8) -> bytea", KV_ADD).oid(9301),
    function("phantom.clock() -> int8 stable", CLOCK).oid(9302),
    function("phantom.row_version() -> int8 stable", ROW_VERSION).oid(oids::ROW_VERSION),
    function("phantom.lock_token() -> int8 stable", LOCK_TOKEN).oid(oids::LOCK_TOKEN),
];
