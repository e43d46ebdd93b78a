//! The functions, operators and casts of bit strings, and those that pgvector adds.

use std::iter::repeat_n;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::packed::bits::{LENGTH_MISMATCH, bit_datum, fit, groups, len, pack, unpack};
use phantom_types::packed::bytes_of;
use phantom_types::vector::half;
use phantom_types::{Datum, EvalContext, TypeId};

use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Bool, Int4, Kind};
use crate::builtins::out_of_range;

fn bits(value: &Datum) -> impl DoubleEndedIterator<Item = bool> + ExactSizeIterator + Clone {
    unpack(bytes_of(value))
}

fn count(value: &Datum) -> usize {
    len(bytes_of(value))
}

pub(super) fn bitwise(
    arguments: &[Datum],
    verb: &str,
    combine: fn(bool, bool) -> bool,
) -> Result<Datum> {
    if count(&arguments[0]) != count(&arguments[1]) {
        let message = format!("cannot {verb} bit strings of different sizes");
        return Err(Error::new(LENGTH_MISMATCH, message));
    }
    Ok(bit_datum(bits(&arguments[0]).zip(bits(&arguments[1])).map(|(a, b)| combine(a, b))))
}

/// Shifts to the left, or by a negative number to the right. The length stays.
fn shifted(value: &Datum, by: i64) -> Datum {
    let moved = count(value).min(by.unsigned_abs() as usize);
    let (left, right) = if by < 0 { (0, moved) } else { (moved, 0) };
    let all = repeat_n(false, right).chain(bits(value).skip(left)).chain(repeat_n(false, left));
    bit_datum(all.take(count(value)))
}

fn negative_length() -> Error {
    Error::new(sqlstate::SUBSTRING_ERROR, "negative substring length not allowed")
}

fn substring(arguments: &[Datum]) -> Result<Datum> {
    let start = i64::from(Int4::of(&arguments[1]));
    let length = arguments.get(2).map_or(u32::MAX.into(), |argument| i64::from(Int4::of(argument)));
    if length < 0 {
        return Err(negative_length());
    }
    let before = |position: i64| (position - 1).max(0) as usize;
    Ok(bit_datum(bits(&arguments[0]).take(before(start + length)).skip(before(start))))
}

fn overlay(arguments: &[Datum]) -> Result<Datum> {
    let start = Int4::of(&arguments[2]);
    let length = arguments.get(3).map_or(count(&arguments[1]) as i32, Int4::of);
    if start <= 0 {
        return Err(negative_length());
    }
    let end = start.checked_add(length).ok_or_else(|| out_of_range("integer"))?;
    let (whole, tail) = (bits(&arguments[0]), bits(&arguments[0]).skip(end.max(1) as usize - 1));
    Ok(bit_datum(whole.take(start as usize - 1).chain(bits(&arguments[1])).chain(tail)))
}

fn position(arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
    cx.meter.afford(count(&arguments[0]) + count(&arguments[1]))?;
    let text = |value| bits(value).map(|bit| if bit { '1' } else { '0' }).collect::<String>();
    let found = text(&arguments[0]).find(&text(&arguments[1])).filter(|_| count(&arguments[0]) > 0);
    Ok(Datum::Int4(found.map_or(0, |at| at as i32 + 1)))
}

/// The position that the second argument names in the first.
fn index(arguments: &[Datum]) -> Result<usize> {
    let (at, count) = (Int4::of(&arguments[1]), count(&arguments[0]));
    usize::try_from(at).ok().filter(|at| *at < count).ok_or_else(|| {
        let message = format!("bit index {at} out of valid range (0..{})", count as i64 - 1);
        Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message)
    })
}

fn set_bit(arguments: &[Datum]) -> Result<Datum> {
    let (index, new) = (index(arguments)?, Int4::of(&arguments[2]));
    if !matches!(new, 0 | 1) {
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, "new bit must be 0 or 1"));
    }
    Ok(bit_datum(
        bits(&arguments[0]).enumerate().map(|(at, bit)| if at == index { new == 1 } else { bit }),
    ))
}

/// The length that the second argument asks for, if it is positive.
fn wanted_length(arguments: &[Datum], cx: &EvalContext) -> Result<Option<usize>> {
    let wanted = arguments.get(1).map(Int4::of).filter(|length| *length > 0);
    TypeId::BIT.pack_typmod(wanted.as_slice())?;
    let wanted = wanted.map(|length| length as usize);
    cx.meter.afford(wanted.unwrap_or(0) / 4)?;
    cx.meter.spend(wanted.unwrap_or(0)).map(|()| wanted)
}

/// The last bits of an integer, with its sign extended.
fn of_integer(arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
    let number = arguments[0].as_i64().expect("the argument is an integer");
    let length = wanted_length(arguments, cx)?.unwrap_or(1);
    Ok(bit_datum((0..length).rev().map(|at| number >> at.min(63) & 1 == 1)))
}

fn to_integer(value: &Datum, ty: TypeId) -> Result<u64> {
    if count(value) > 8 * ty.length() as usize {
        return Err(out_of_range(ty.sql_name()));
    }
    Ok(bits(value).fold(0, |number, bit| number << 1 | u64::from(bit)))
}

fn fitted(arguments: &[Datum], ty: TypeId, cx: &EvalContext) -> Result<Datum> {
    let typmod = wanted_length(arguments, cx)?.map_or(-1, |length| length as i32);
    fit(bytes_of(&arguments[0]), (ty, typmod), Bool::of(&arguments[2]))
}

/// The number of ones in a combination of two strings of one length.
fn ones(arguments: &[Datum], combine: fn(u8, u8) -> u8) -> Result<f64> {
    let (a, b) = (bytes_of(&arguments[0]), bytes_of(&arguments[1]));
    if len(a) != len(b) {
        let message = format!("different bit lengths {} and {}", len(a), len(b));
        return Err(Error::new(sqlstate::DATA_EXCEPTION, message));
    }
    let pairs = groups(a).iter().zip(groups(b));
    Ok(pairs.map(|(a, b)| (combine(*a, *b) << 1).count_ones()).sum::<u32>().into())
}

fn jaccard(arguments: &[Datum]) -> Result<Datum> {
    let (both, either) = (ones(arguments, |a, b| a & b)?, ones(arguments, |a, b| a | b)?);
    Ok(Datum::Float8(1.0 - both / either.max(1.0)))
}

/// A one for each positive element of a `vector` or a `halfvec`.
fn quantized(value: &Datum) -> Datum {
    let signs = |elements: &[f32]| bit_datum(elements.iter().map(|element| *element > 0.0));
    match value {
        Datum::Vector(elements) => signs(elements),
        _ => signs(&half::unpack(bytes_of(value))),
    }
}

kernels! {
    BIT_AND = |arguments, _| bitwise(arguments, "AND", |a, b| a & b);
    BIT_OR = |arguments, _| bitwise(arguments, "OR", |a, b| a | b);
    BITXOR = |arguments, _| bitwise(arguments, "XOR", |a, b| a ^ b);
    BITNOT = |arguments, _| Ok(bit_datum(bits(&arguments[0]).map(|bit| !bit)));
    BITSHIFTLEFT = |arguments, _| Ok(shifted(&arguments[0], Int4::of(&arguments[1]).into()));
    BITSHIFTRIGHT = |arguments, _| Ok(shifted(&arguments[0], -i64::from(Int4::of(&arguments[1]))));
    BITCAT = |arguments, _| Ok(Datum::packed(TypeId::VARBIT, pack(bits(&arguments[0]).chain(bits(&arguments[1])))));
    BITSUBSTR = |arguments, _| substring(arguments);
    BITOVERLAY = |arguments, _| overlay(arguments);
    BITPOSITION = |arguments, cx| position(arguments, cx);
    BITLENGTH = |arguments, _| Ok(Datum::Int4(count(&arguments[0]) as i32));
    BITOCTETLENGTH = |arguments, _| Ok(Datum::Int4(count(&arguments[0]).div_ceil(8) as i32));
    BIT_BIT_COUNT = |arguments, _| Ok(Datum::Int8(bits(&arguments[0]).map(i64::from).sum()));
    BITGETBIT = |arguments, _| Ok(Datum::Int4(bits(&arguments[0]).nth(index(arguments)?).map_or(0, i32::from)));
    BITSETBIT = |arguments, _| set_bit(arguments);
    BITFROMINT = |arguments, cx| of_integer(arguments, cx);
    BITTOINT4 = |arguments, _| Ok(Datum::Int4(to_integer(&arguments[0], TypeId::INT4)? as i32));
    BITTOINT8 = |arguments, _| Ok(Datum::Int8(to_integer(&arguments[0], TypeId::INT8)? as i64));
    BIT = |arguments, cx| fitted(arguments, TypeId::BIT, cx);
    VARBIT = |arguments, cx| fitted(arguments, TypeId::VARBIT, cx);
    HAMMING_DISTANCE = |arguments, _| ones(arguments, |a, b| a ^ b).map(Datum::Float8);
    JACCARD_DISTANCE = |arguments, _| jaccard(arguments);
    BINARY_QUANTIZE = |arguments, _| Ok(quantized(&arguments[0]));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("biteq(bit, bit)", super::EQ),
    function("bitne(bit, bit)", super::NE),
    function("bitge(bit, bit)", super::GE),
    function("bitgt(bit, bit)", super::GT),
    function("bitle(bit, bit)", super::LE),
    function("bitlt(bit, bit)", super::LT),
    function("bitcmp(bit, bit)", super::CMP),
    function("varbiteq(varbit, varbit)", super::EQ),
    function("varbitne(varbit, varbit)", super::NE),
    function("varbitge(varbit, varbit)", super::GE),
    function("varbitgt(varbit, varbit)", super::GT),
    function("varbitle(varbit, varbit)", super::LE),
    function("varbitlt(varbit, varbit)", super::LT),
    function("varbitcmp(varbit, varbit)", super::CMP),
    function("bitand(bit, bit)", BIT_AND),
    function("bitor(bit, bit)", BIT_OR),
    function("bitxor(bit, bit)", BITXOR),
    function("bitnot(bit)", BITNOT),
    function("bitshiftleft(bit, int4)", BITSHIFTLEFT),
    function("bitshiftright(bit, int4)", BITSHIFTRIGHT),
    function("bitcat(varbit, varbit)", BITCAT),
    function("substring(bit, int4, int4)", BITSUBSTR),
    function("length(bit)", BITLENGTH),
    function("octet_length(bit)", BITOCTETLENGTH),
    function("bit(int4, int4)", BITFROMINT),
    function("int4(bit)", BITTOINT4),
    function("bit(bit, int4, bool)", BIT),
    function("varbit(varbit, int4, bool)", VARBIT),
    function("position(bit, bit)", BITPOSITION),
    function("substring(bit, int4)", BITSUBSTR),
    function("bit_length(bit)", BITLENGTH),
    function("bit(int8, int4)", BITFROMINT),
    function("int8(bit)", BITTOINT8),
    function("overlay(bit, bit, int4, int4)", BITOVERLAY),
    function("overlay(bit, bit, int4)", BITOVERLAY),
    function("get_bit(bit, int4)", BITGETBIT),
    function("set_bit(bit, int4, int4)", BITSETBIT),
    function("bit_count(bit)", BIT_BIT_COUNT),
    function("hamming_distance(bit, bit) -> float8", HAMMING_DISTANCE).extension_oid(9540),
    function("jaccard_distance(bit, bit) -> float8", JACCARD_DISTANCE).extension_oid(9541),
    function("binary_quantize(vector) -> bit", BINARY_QUANTIZE).extension_oid(9542),
    function("binary_quantize(halfvec) -> bit", BINARY_QUANTIZE).extension_oid(9543),
    function("(bit) -> varbit", super::RETYPE).oid(9863),
    function("(varbit) -> bit", super::RETYPE).oid(9864),
];
