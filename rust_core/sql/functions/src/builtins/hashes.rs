//! The hashes of values, as PostgreSQL computes them on little-endian machines.
//!
//! Dumps load each hash partition directly, and applications store these numbers, so they must agree bit for bit.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Datum, NO_TYPMOD, TypeId, format, record};

use super::definition::{Function, function};
use super::digest::lookup3;
use super::lanes::{Int8, Kind};
use crate::Kernel;

const MICROS_IN_DAY: i64 = 86_400_000_000;

/// For each bound of a range, the flags of the binary format that mean that it has no value.
const LACKS_BOUND: [u8; 2] = [0x09, 0x11];

/// The 64-bit hash of a value. With seed 0, its low half is the 32-bit hash.
pub(super) fn hash(value: &Datum, seed: u64) -> Result<u64> {
    Ok(match value {
        Datum::Null => 0,
        Datum::Bool(flag) => of_integer((*flag).into(), seed),
        Datum::Char(byte) => of_integer(byte.cast_signed().into(), seed),
        Datum::Int2(number) => of_integer((*number).into(), seed),
        Datum::Int4(number) | Datum::Date(number) => of_integer((*number).into(), seed),
        Datum::Oid(oid) => of_integer((*oid).into(), seed),
        Datum::Lsn(lsn) => of_integer(lsn.cast_signed(), seed),
        Datum::Int8(number)
        | Datum::Time(number)
        | Datum::Timestamp(number)
        | Datum::TimestampTz(number) => of_integer(*number, seed),
        Datum::Interval(interval) => {
            let days = i64::from(interval.months) * 30 + i64::from(interval.days);
            of_integer(days.wrapping_mul(MICROS_IN_DAY).wrapping_add(interval.micros), seed)
        }
        Datum::Float4(number) => of_float((*number).into(), seed),
        Datum::Float8(number) => of_float(*number, seed),
        Datum::Text(text) => lookup3(text.as_bytes(), seed),
        Datum::Padded(text) => lookup3(text.trim_end_matches(' ').as_bytes(), seed),
        Datum::Bytes(bytes) => lookup3(bytes, seed),
        Datum::Uuid(uuid) => lookup3(uuid, seed),
        Datum::Numeric(_) => of_numeric(&binary(value), seed),
        Datum::Array(array) if array.ty() == TypeId::OIDVECTOR => {
            let oids = (0..array.len()).map(|at| binary(&array.elements().datum(at)));
            lookup3(&oids.flat_map(|oid| oid.into_iter().rev()).collect::<Vec<_>>(), seed)
        }
        Datum::Array(array) => {
            combined(1, (0..array.len()).map(|at| hash(&array.elements().datum(at), seed)))?
        }
        Datum::Packed(ty, row) if ty.is_row() => {
            combined(0, record::unpack(row).iter().map(|(_, field)| hash(field, seed)))?
        }
        Datum::Packed(ty, _) => of_packed(*ty, &binary(value), seed)?,
        _ => {
            return Err(Error::unsupported(
                "the hash of a JSON value, a vector, a label or an object's name",
            ));
        }
    })
}

fn binary(value: &Datum) -> Vec<u8> {
    let mut bytes = Vec::new();
    format::write_binary(value, &mut bytes);
    bytes
}

fn combined(start: u64, mut parts: impl Iterator<Item = Result<u64>>) -> Result<u64> {
    parts.try_fold(start, |all, part| Ok(all.wrapping_mul(31).wrapping_add(part?)))
}

fn of_integer(value: i64, seed: u64) -> u64 {
    let high = (if value < 0 { !value } else { value }) >> 32;
    lookup3(&((value ^ high) as i32).to_le_bytes(), seed)
}

fn of_float(value: f64, seed: u64) -> u64 {
    match value {
        0.0 => seed,
        _ => lookup3(&if value.is_nan() { f64::NAN } else { value }.to_le_bytes(), seed),
    }
}

/// Hashes a numeric's binary format, whose 16-bit words are the digit count, the weight, the sign, the scale
/// and the digits. A sign other than 0 or 0x4000 marks NaN or an infinity.
fn of_numeric(binary: &[u8], seed: u64) -> u64 {
    match binary.as_chunks::<2>().0 {
        [_, _, [0 | 0x40, 0], _] => seed.wrapping_sub(1),
        [_, weight, [0 | 0x40, 0], _, digits @ ..] => {
            let digits: Vec<u8> = digits.iter().flat_map(|[high, low]| [*low, *high]).collect();
            lookup3(&digits, seed) ^ i64::from(i16::from_be_bytes(*weight)).cast_unsigned()
        }
        _ => seed,
    }
}

fn of_packed(ty: TypeId, binary: &[u8], seed: u64) -> Result<u64> {
    if let Some(range) = ty.member_range() {
        return combined(1, parts(&binary[4..]).map(|member| of_packed(range, member, seed)));
    }
    if let Some(subtype) = ty.subtype() {
        return of_range(subtype, binary, seed);
    }
    match ty {
        TypeId::MACADDR | TypeId::MACADDR8 => Ok(lookup3(binary, seed)),
        // The family, the mask and the address.
        TypeId::INET | TypeId::CIDR => Ok(lookup3(&[&binary[..2], &binary[4..]].concat(), seed)),
        TypeId::TIMETZ => Ok(of_binary(TypeId::INT8, &binary[..8], seed)?
            ^ of_binary(TypeId::INT4, &binary[8..], seed)?),
        TypeId::BIT | TypeId::VARBIT | TypeId::MONEY | TypeId::TSVECTOR | TypeId::TSQUERY => {
            let message = format!("could not identify a hash function for type {}", ty.sql_name());
            Err(Error::new(sqlstate::UNDEFINED_FUNCTION, message))
        }
        _ => Err(Error::unsupported(format!("the hash of type {}", ty.sql_name()))),
    }
}

fn of_binary(ty: TypeId, binary: &[u8], seed: u64) -> Result<u64> {
    hash(&format::read_binary(ty, NO_TYPMOD, binary, 0)?, seed)
}

fn of_range(subtype: TypeId, binary: &[u8], seed: u64) -> Result<u64> {
    let flags = binary[0];
    let mut bounds = parts(&binary[1..]);
    let [lower, upper] = LACKS_BOUND.map(|mask| {
        let bound = if flags & mask == 0 { bounds.next() } else { None };
        bound.map_or(Ok(0), |bytes| of_binary(subtype, bytes, seed))
    });

    let start = of_integer(flags.into(), seed) ^ lower?;
    let [high, low] = [start >> 32, start].map(|half| u64::from((half as u32).rotate_left(1)));
    Ok((high << 32 | low) ^ upper?)
}

/// Splits bytes into parts, each of which follows its length.
fn parts(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, tail) = rest.split_first_chunk()?;
        rest = tail;
        rest.split_off(..u32::from_be_bytes(*length) as usize)
    })
}

kernels! {
    SHORT = |arguments, _| Ok(Datum::Int4((hash(&arguments[0], 0)? as u32).cast_signed()));
    SEEDED = |arguments, _| Ok(Datum::Int8(hash(&arguments[0], Int8::of(&arguments[1]).cast_unsigned())?.cast_signed()));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("hashbpchar(bpchar)", SHORT),
    function("hashbpcharextended(bpchar, int8)", SEEDED),
    function("hashchar(char)", SHORT),
    function("hashcharextended(char, int8)", SEEDED),
    function("hashfloat4(float4)", SHORT),
    function("hashfloat4extended(float4, int8)", SEEDED),
    function("hashfloat8(float8)", SHORT),
    function("hashfloat8extended(float8, int8)", SEEDED),
    function("hashinet(inet)", SHORT),
    function("hashinetextended(inet, int8)", SEEDED),
    function("hashint2(int2)", SHORT),
    function("hashint2extended(int2, int8)", SEEDED),
    function("hashint4(int4)", SHORT),
    function("hashint4extended(int4, int8)", SEEDED),
    function("hashint8(int8)", SHORT),
    function("hashint8extended(int8, int8)", SEEDED),
    function("hashmacaddr(macaddr)", SHORT),
    function("hashmacaddrextended(macaddr, int8)", SEEDED),
    function("hashmacaddr8(macaddr8)", SHORT),
    function("hashmacaddr8extended(macaddr8, int8)", SEEDED),
    function("hashname(name)", SHORT),
    function("hashnameextended(name, int8)", SEEDED),
    function("hashoid(oid)", SHORT),
    function("hashoidextended(oid, int8)", SEEDED),
    function("hashoidvector(oidvector)", SHORT),
    function("hashoidvectorextended(oidvector, int8)", SEEDED),
    function("hash_array(anyarray)", SHORT),
    function("hash_array_extended(anyarray, int8)", SEEDED),
    function("hash_multirange(anymultirange)", SHORT),
    function("hash_multirange_extended(anymultirange, int8)", SEEDED),
    function("hash_numeric(numeric)", SHORT),
    function("hash_numeric_extended(numeric, int8)", SEEDED),
    function("hash_range(anyrange)", SHORT),
    function("hash_range_extended(anyrange, int8)", SEEDED),
    function("hash_record(record)", SHORT),
    function("hash_record_extended(record, int8)", SEEDED),
    function("interval_hash(interval)", SHORT),
    function("interval_hash_extended(interval, int8)", SEEDED),
    function("pg_lsn_hash(pg_lsn)", SHORT),
    function("pg_lsn_hash_extended(pg_lsn, int8)", SEEDED),
    function("time_hash(time)", SHORT),
    function("time_hash_extended(time, int8)", SEEDED),
    function("timestamp_hash(timestamp)", SHORT),
    function("timestamp_hash_extended(timestamp, int8)", SEEDED),
    function("timetz_hash(timetz)", SHORT),
    function("timetz_hash_extended(timetz, int8)", SEEDED),
    function("uuid_hash(uuid)", SHORT),
    function("uuid_hash_extended(uuid, int8)", SEEDED),
];
