//! Functions of several values of any types: counting NULLs, sampling rows, and passing a row as one value.

use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_types::{Datum, NO_TYPMOD, codec, format};
use xxhash_rust::xxh3::xxh3_64;

use super::definition::{Function, function};
use crate::{Kernel, oids};

/// The SQLSTATEs of TABLESAMPLE.
const INVALID_ARGUMENT: SqlState = SqlState(*b"2202H");
const INVALID_REPEAT: SqlState = SqlState(*b"2202G");

fn count(arguments: &[Datum], is_null: bool) -> Datum {
    let count = arguments.iter().filter(|value| value.is_null() == is_null).count();
    Datum::Int4(i32::try_from(count).unwrap_or(i32::MAX))
}

const NUM_NULLS: Kernel = Kernel::scalar(|arguments, _| Ok(count(arguments, true)));
const NUM_NONNULLS: Kernel = Kernel::scalar(|arguments, _| Ok(count(arguments, false)));

/// Whether TABLESAMPLE keeps a row. The arguments are the percentage, a seed, and values that identify the row.
pub(crate) const IS_SAMPLED: Kernel = Kernel::scalar(|arguments, _| {
    let invalid = |code: SqlState, message| Err(Error::new(code, message));
    let percent = match arguments[0] {
        Datum::Float4(percent) if (0.0..=100.0).contains(&percent) => f64::from(percent),
        Datum::Null => return invalid(INVALID_ARGUMENT, "TABLESAMPLE parameter cannot be null"),
        _ => return invalid(INVALID_ARGUMENT, "sample percentage must be between 0 and 100"),
    };
    if arguments[1].is_null() {
        return invalid(INVALID_REPEAT, "TABLESAMPLE REPEATABLE parameter cannot be null");
    }
    let mut bytes = Vec::new();
    arguments[1..].iter().for_each(|value| codec::key::encode_column(value, &mut bytes));
    let fraction = (xxh3_64(&bytes) >> 11) as f64 / (1_u64 << 53) as f64;
    Ok(Datum::Bool(fraction * 100.0 < percent))
});

/// The length that stands for NULL in a packed row.
const NULL: u32 = u32::MAX;

/// Packs values into a `bytea`: each in binary format, after its length.
const PACK: Kernel = Kernel::scalar(|arguments, _| {
    let (mut row, mut bytes) = (Vec::new(), Vec::new());
    for value in arguments {
        bytes.clear();
        let mut length = NULL;
        if !value.is_null() {
            format::write_binary(value, &mut bytes);
            length = bytes.len() as u32;
        }
        row.extend(length.to_le_bytes());
        row.extend_from_slice(&bytes);
    }
    Ok(Datum::Bytes(row.into()))
});

/// The value at a position, from 0, of a packed row.
pub(crate) const UNPACK: Kernel = Kernel::typed(|ty, arguments, _| {
    let [Datum::Bytes(row), Datum::Int4(position)] = arguments else { return Err(damaged()) };
    let mut rest: &[u8] = row;
    for _ in 0..*position {
        next_value(&mut rest)?;
    }
    next_value(&mut rest)?
        .map_or(Ok(Datum::Null), |bytes| format::read_binary(ty, NO_TYPMOD, bytes, 1))
});

fn next_value<'r>(rest: &mut &'r [u8]) -> Result<Option<&'r [u8]>> {
    let (length, after) = rest.split_first_chunk().ok_or_else(damaged)?;
    let length = Some(u32::from_le_bytes(*length)).filter(|length| *length != NULL);
    let (value, after) =
        after.split_at_checked(length.unwrap_or(0) as usize).ok_or_else(damaged)?;
    *rest = after;
    Ok(length.map(|_| value))
}

fn damaged() -> Error {
    Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, "a packed row is damaged")
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("num_nulls(any)", NUM_NULLS),
    function("num_nonnulls(any)", NUM_NONNULLS),
    function("row is sampled(float4, float8, VARIADIC any) -> bool nonstrict", IS_SAMPLED).oid(oids::IS_SAMPLED),
    function("packed row(VARIADIC any) -> bytea nonstrict", PACK).oid(oids::PACK_ROW),
    function("column of a row(bytea, int4) -> any", UNPACK).oid(oids::UNPACK_ROW),
];
