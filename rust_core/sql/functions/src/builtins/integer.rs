//! Integer arithmetic. Overflow raises 22003 and never wraps.

use super::definition::{Function, function};
use super::lanes::{Int2, Int4, Int8, Kind, Text, binary, by_row, unary};
use super::{division_by_zero, out_of_range};

const INT2: &str = "smallint";
const INT4: &str = "integer";
const INT8: &str = "bigint";

/// Sum, difference, product and quotient of two types in the wider one.
macro_rules! four {
    ($a:ident, $b:ident => $r:ident($native:ty, $name:ident),
     $plus:ident $minus:ident $times:ident $divided:ident) => {
        binary! {
            $plus($a, $b) -> $r = |a, b| {
                <$native>::from(a).checked_add(b.into()).ok_or_else(|| out_of_range($name))
            };
            $minus($a, $b) -> $r = |a, b| {
                <$native>::from(a).checked_sub(b.into()).ok_or_else(|| out_of_range($name))
            };
            $times($a, $b) -> $r = |a, b| {
                <$native>::from(a).checked_mul(b.into()).ok_or_else(|| out_of_range($name))
            };
            $divided($a, $b) -> $r = |a, b| match b {
                0 => Err(division_by_zero()),
                _ => <$native>::from(a).checked_div(b.into()).ok_or_else(|| out_of_range($name)),
            };
        }
    };
}

four!(Int2, Int2 => Int2(i16, INT2), INT2PL INT2MI INT2MUL INT2DIV);
four!(Int4, Int4 => Int4(i32, INT4), INT4PL INT4MI INT4MUL INT4DIV);
four!(Int8, Int8 => Int8(i64, INT8), INT8PL INT8MI INT8MUL INT8DIV);
four!(Int2, Int4 => Int4(i32, INT4), INT24PL INT24MI INT24MUL INT24DIV);
four!(Int4, Int2 => Int4(i32, INT4), INT42PL INT42MI INT42MUL INT42DIV);
four!(Int2, Int8 => Int8(i64, INT8), INT28PL INT28MI INT28MUL INT28DIV);
four!(Int8, Int2 => Int8(i64, INT8), INT82PL INT82MI INT82MUL INT82DIV);
four!(Int4, Int8 => Int8(i64, INT8), INT48PL INT48MI INT48MUL INT48DIV);
four!(Int8, Int4 => Int8(i64, INT8), INT84PL INT84MI INT84MUL INT84DIV);

/// Defines remainder, negation, unary plus and `abs` for one type.
macro_rules! one_type {
    ($kind:ident, $name:ident, $rest:ident $minus:ident $plus:ident $abs:ident) => {
        binary! {
            // The minimum value modulo -1 is 0, although the quotient overflows.
            $rest($kind, $kind) -> $kind = |a, b| match b {
                0 => Err(division_by_zero()),
                _ => Ok(a.wrapping_rem(b)),
            };
        }
        unary! {
            $minus($kind) -> $kind = |a| a.checked_neg().ok_or_else(|| out_of_range($name));
            $plus($kind) -> $kind = |a| Ok(a);
            $abs($kind) -> $kind = |a| a.checked_abs().ok_or_else(|| out_of_range($name));
        }
    };
}

one_type!(Int2, INT2, INT2MOD INT2UM INT2UP INT2ABS);
one_type!(Int4, INT4, INT4MOD INT4UM INT4UP INT4ABS);
one_type!(Int8, INT8, INT8MOD INT8UM INT8UP INT8ABS);

/// Defines the bitwise operators of one type. Shift counts wrap at the processor's shift width.
macro_rules! bits {
    ($kind:ident($native:ty, $wide:ty), $and:ident $or:ident $xor:ident $not:ident $left:ident $right:ident) => {
        by_row! {
            $and($kind, $kind) -> $kind = |a, b| Ok(a & b);
            $or($kind, $kind) -> $kind = |a, b| Ok(a | b);
            $xor($kind, $kind) -> $kind = |a, b| Ok(a ^ b);
            $not($kind) -> $kind = |a| Ok(!a);
            $left($kind, Int4) -> $kind = |a, b| {
                Ok(<$wide>::from(a).wrapping_shl(b.cast_unsigned()) as $native)
            };
            $right($kind, Int4) -> $kind = |a, b| {
                Ok(<$wide>::from(a).wrapping_shr(b.cast_unsigned()) as $native)
            };
        }
    };
}

bits!(Int2(i16, i32), INT2AND INT2OR INT2XOR INT2NOT INT2SHL INT2SHR);
bits!(Int4(i32, i32), INT4AND INT4OR INT4XOR INT4NOT INT4SHL INT4SHR);
bits!(Int8(i64, i64), INT8AND INT8OR INT8XOR INT8NOT INT8SHL INT8SHR);

/// Greatest common divisor and least common multiple of one type.
macro_rules! multiples {
    ($kind:ident, $name:ident, $divisor:ident $multiple:ident) => {
        by_row! {
            $divisor($kind, $kind) -> $kind = |a, b| {
                divisor(a.into(), b.into()).try_into().map_err(|_| out_of_range($name))
            };
            $multiple($kind, $kind) -> $kind = |a, b| {
                if a == 0 || b == 0 {
                    return Ok(0);
                }
                let (a, b) = (i128::from(a), i128::from(b));
                (a / divisor(a, b) * b).abs().try_into().map_err(|_| out_of_range($name))
            };
        }
    };
}

multiples!(Int4, INT4, INT4GCD INT4LCM);
multiples!(Int8, INT8, INT8GCD INT8LCM);

fn divisor(a: i128, b: i128) -> i128 {
    if b == 0 { a.abs() } else { divisor(b, a % b) }
}

by_row! {
    INT4_TO_BIN(Int4) -> Text = |value| Ok(format!("{value:b}"));
    INT8_TO_BIN(Int8) -> Text = |value| Ok(format!("{value:b}"));
    INT4_TO_OCT(Int4) -> Text = |value| Ok(format!("{value:o}"));
    INT8_TO_OCT(Int8) -> Text = |value| Ok(format!("{value:o}"));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("int4mul(int4, int4)", INT4MUL),
    function("int2mul(int2, int2)", INT2MUL),
    function("int2div(int2, int2)", INT2DIV),
    function("int4div(int4, int4)", INT4DIV),
    function("int2mod(int2, int2)", INT2MOD),
    function("int4mod(int4, int4)", INT4MOD),
    function("int24mul(int2, int4)", INT24MUL),
    function("int42mul(int4, int2)", INT42MUL),
    function("int24div(int2, int4)", INT24DIV),
    function("int42div(int4, int2)", INT42DIV),
    function("int2pl(int2, int2)", INT2PL),
    function("int4pl(int4, int4)", INT4PL),
    function("int24pl(int2, int4)", INT24PL),
    function("int42pl(int4, int2)", INT42PL),
    function("int2mi(int2, int2)", INT2MI),
    function("int4mi(int4, int4)", INT4MI),
    function("int24mi(int2, int4)", INT24MI),
    function("int42mi(int4, int2)", INT42MI),
    function("int4um(int4)", INT4UM),
    function("int2um(int2)", INT2UM),
    function("int8um(int8)", INT8UM),
    function("int8pl(int8, int8)", INT8PL),
    function("int8mi(int8, int8)", INT8MI),
    function("int8mul(int8, int8)", INT8MUL),
    function("int8div(int8, int8)", INT8DIV),
    function("int82pl(int8, int2)", INT82PL),
    function("int82mi(int8, int2)", INT82MI),
    function("int82mul(int8, int2)", INT82MUL),
    function("int82div(int8, int2)", INT82DIV),
    function("int28pl(int2, int8)", INT28PL),
    function("mod(int2, int2)", INT2MOD),
    function("mod(int4, int4)", INT4MOD),
    function("int28mi(int2, int8)", INT28MI),
    function("int28mul(int2, int8)", INT28MUL),
    function("int8mod(int8, int8)", INT8MOD),
    function("mod(int8, int8)", INT8MOD),
    function("int28div(int2, int8)", INT28DIV),
    function("int8abs(int8)", INT8ABS),
    function("int4abs(int4)", INT4ABS),
    function("int2abs(int2)", INT2ABS),
    function("int84pl(int8, int4)", INT84PL),
    function("int84mi(int8, int4)", INT84MI),
    function("int84mul(int8, int4)", INT84MUL),
    function("int84div(int8, int4)", INT84DIV),
    function("int48pl(int4, int8)", INT48PL),
    function("int48mi(int4, int8)", INT48MI),
    function("int48mul(int4, int8)", INT48MUL),
    function("int48div(int4, int8)", INT48DIV),
    function("abs(int8)", INT8ABS),
    function("abs(int4)", INT4ABS),
    function("abs(int2)", INT2ABS),
    function("int2and(int2, int2)", INT2AND),
    function("int2or(int2, int2)", INT2OR),
    function("int2xor(int2, int2)", INT2XOR),
    function("int2not(int2)", INT2NOT),
    function("int2shl(int2, int4)", INT2SHL),
    function("int2shr(int2, int4)", INT2SHR),
    function("int4and(int4, int4)", INT4AND),
    function("int4or(int4, int4)", INT4OR),
    function("int4xor(int4, int4)", INT4XOR),
    function("int4not(int4)", INT4NOT),
    function("int4shl(int4, int4)", INT4SHL),
    function("int4shr(int4, int4)", INT4SHR),
    function("int8and(int8, int8)", INT8AND),
    function("int8or(int8, int8)", INT8OR),
    function("int8xor(int8, int8)", INT8XOR),
    function("int8not(int8)", INT8NOT),
    function("int8shl(int8, int4)", INT8SHL),
    function("int8shr(int8, int4)", INT8SHR),
    function("int8up(int8)", INT8UP),
    function("int2up(int2)", INT2UP),
    function("int4up(int4)", INT4UP),
    function("gcd(int4, int4)", INT4GCD),
    function("gcd(int8, int8)", INT8GCD),
    function("lcm(int4, int4)", INT4LCM),
    function("lcm(int8, int8)", INT8LCM),
    function("to_bin(int4) -> text", INT4_TO_BIN).oid(9239).yielding(),
    function("to_bin(int8) -> text", INT8_TO_BIN).oid(9240).yielding(),
    function("to_oct(int4) -> text", INT4_TO_OCT).oid(9241).yielding(),
    function("to_oct(int8) -> text", INT8_TO_OCT).oid(9242).yielding(),
];
