//! Arithmetic on `pg_lsn`.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::Numeric;

use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Decimal, Lsn, by_row};

/// Adds a number of bytes to an LSN. `nan_operation` describes the operation in the error for NaN.
fn moved(start: u64, bytes: &Numeric, nan_operation: &str) -> Result<u64> {
    if !bytes.is_finite() {
        let operation = if bytes.is_nan() { nan_operation } else { "convert infinity to" };
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            format!("cannot {operation} pg_lsn"),
        ));
    }
    let sum = Numeric::from_i128(start.into(), 0).add(bytes)?.round(0)?;
    let position = sum.as_i128().and_then(|(whole, _)| whole.try_into().ok());
    position.ok_or_else(|| Error::new(sqlstate::INVALID_PARAMETER_VALUE, "pg_lsn out of range"))
}

by_row! {
    OF_NUMERIC(Decimal) -> Lsn = |bytes| moved(0, bytes, "convert NaN to");
    PLUS(Lsn, Decimal) -> Lsn = |start, bytes| moved(start, bytes, "add NaN to");
    ADDED_TO(Decimal, Lsn) -> Lsn = |bytes, start| moved(start, bytes, "add NaN to");
    MINUS(Lsn, Decimal) -> Lsn = |start, bytes| moved(start, &bytes.negate(), "subtract NaN from");
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("pg_lsn(numeric)", OF_NUMERIC),
    function("pg_lsn_pli(pg_lsn, numeric)", PLUS),
    function("numeric_pl_pg_lsn(numeric, pg_lsn)", ADDED_TO),
    function("pg_lsn_mii(pg_lsn, numeric)", MINUS),
];
