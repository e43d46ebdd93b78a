//! Casts that are procedures, between numbers, booleans and texts.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::float::parse_real;
use phantom_types::format::characters::{fit_bpchar, fit_varchar, truncate_name};
use phantom_types::format::{parse_char, write_char};
use phantom_types::type_id::{LENGTH_MAX, varchar_typmod};
use phantom_types::value::datum::unpadded;
use phantom_types::{Datum, Numeric};

use super::definition::{Function, function};
use super::lanes::{
    Bool, Char, Decimal, Float4, Float8, Int2, Int4, Int8, Kind, Oid, Padded, Text, by_row, unary,
};
use super::out_of_range;
use super::text::too_large;
use crate::Kernel;

unary! {
    I2TOI4(Int2) -> Int4 = |a| Ok(a.into());
    INT28(Int2) -> Int8 = |a| Ok(a.into());
    INT48(Int4) -> Int8 = |a| Ok(a.into());
    I4TOI2(Int4) -> Int2 = |a| a.try_into().map_err(|_| out_of_range("smallint"));
    INT82(Int8) -> Int2 = |a| a.try_into().map_err(|_| out_of_range("smallint"));
    INT84(Int8) -> Int4 = |a| a.try_into().map_err(|_| out_of_range("integer"));
    I2TOD(Int2) -> Float8 = |a| Ok(a.into());
    I4TOD(Int4) -> Float8 = |a| Ok(a.into());
    I8TOD(Int8) -> Float8 = |a| Ok(a as f64);
    DTOI2(Float8) -> Int2 = |a| whole(a, 32_768.0, "smallint").map(|whole| whole as i16);
    DTOI4(Float8) -> Int4 = |a| whole(a, 2_147_483_648.0, "integer").map(|whole| whole as i32);
    DTOI8(Float8) -> Int8 = |a| {
        whole(a, 9_223_372_036_854_775_808.0, "bigint").map(|whole| whole as i64)
    };
    INT2_NUMERIC(Int2) -> Decimal = |a| Ok(Numeric::from(i64::from(a)));
    INT4_NUMERIC(Int4) -> Decimal = |a| Ok(Numeric::from(i64::from(a)));
    INT8_NUMERIC(Int8) -> Decimal = |a| Ok(Numeric::from(a));
    FLOAT8_NUMERIC(Float8) -> Decimal = |a| Numeric::from_f64(a);
    NUMERIC_INT2(Decimal) -> Int2 = |a| {
        a.to_i64("smallint")?.try_into().map_err(|_| out_of_range("smallint"))
    };
    NUMERIC_INT4(Decimal) -> Int4 = |a| {
        a.to_i64("integer")?.try_into().map_err(|_| out_of_range("integer"))
    };
    NUMERIC_INT8(Decimal) -> Int8 = |a| a.to_i64("bigint");
    NUMERIC_FLOAT8(Decimal) -> Float8 = |a| a.to_f64();
    INT4_BOOL(Int4) -> Bool = |a| Ok(a != 0);
    BOOL_INT4(Bool) -> Int4 = |a| Ok(i32::from(a));
    BOOLTEXT(Bool) -> Text = |a| Ok(if a { "true" } else { "false" }.to_owned());
    NAME_TEXT(Text) -> Text = |a| Ok(a.to_owned());
    TEXT_NAME(Text) -> Text = |a| Ok(truncate_name(a).to_owned());
}

by_row! {
    FTOD(Float4) -> Float8 = |a| Ok(a.into());
    DTOF(Float8) -> Float4 = |a| narrow(a);
    I2TOF(Int2) -> Float4 = |a| Ok(a.into());
    I4TOF(Int4) -> Float4 = |a| Ok(a as f32);
    I8TOF(Int8) -> Float4 = |a| Ok(a as f32);
    FTOI2(Float4) -> Int2 = |a| whole(a.into(), 32_768.0, "smallint").map(|whole| whole as i16);
    FTOI4(Float4) -> Int4 = |a| {
        whole(a.into(), 2_147_483_648.0, "integer").map(|whole| whole as i32)
    };
    FTOI8(Float4) -> Int8 = |a| {
        whole(a.into(), 9_223_372_036_854_775_808.0, "bigint").map(|whole| whole as i64)
    };
    FLOAT4_NUMERIC(Float4) -> Decimal = |a| Numeric::from_f32(a);
    NUMERIC_FLOAT4(Decimal) -> Float4 = |a| parse_real(&a.to_string());
    I8TOOID(Int8) -> Oid = |a| a.try_into().map_err(|_| out_of_range("OID"));
    OIDTOI8(Oid) -> Int8 = |a| Ok(a.into());
    INT2_OID(Int2) -> Oid = |a| Ok(i32::from(a).cast_unsigned());
    INT4_OID(Int4) -> Oid = |a| Ok(a.cast_unsigned());
    OID_INT4(Oid) -> Int4 = |a| Ok(a.cast_signed());
    CHARTOI4(Char) -> Int4 = |a| Ok(a.cast_signed().into());
    I4TOCHAR(Int4) -> Char = |a| {
        i8::try_from(a).map(i8::cast_unsigned).map_err(|_| out_of_range("\"char\""))
    };
    CHAR_TEXT(Char) -> Text = |a| Ok(shown_char(a));
    CHAR_BPCHAR(Char) -> Padded = |a| Ok(shown_char(a));
    TEXT_CHAR(Text) -> Char = |a| Ok(parse_char(a));
    BPCHAR_CHAR(Padded) -> Char = |a| Ok(parse_char(a));
    TEXT_BPCHAR(Text) -> Padded = |a| Ok(a.to_owned());
    NAME_BPCHAR(Text) -> Padded = |a| Ok(a.to_owned());
    BPCHAR_NAME(Padded) -> Text = |a| Ok(unpadded(truncate_name(a)).to_owned());
    BPCHAR_TEXT(Padded) -> Text = |a| Ok(unpadded(a).to_owned());
    BPCHARLEN(Padded) -> Int4 = |a| Ok(unpadded(a).chars().count() as i32);
    BPCHAROCTETLEN(Padded) -> Int4 = |a| Ok(a.len() as i32);
    BOOL_BPCHAR(Bool) -> Padded = |a| Ok(if a { "true" } else { "false" }.to_owned());
}

/// `varchar(value, typmod, explicit)`: an explicit cast truncates; otherwise only spaces may be cut
/// off.
pub(crate) const VARCHAR: Kernel = Kernel::scalar(|arguments, _| {
    let text = Text::of(&arguments[0]);
    let fitted = fit_varchar(text, Int4::of(&arguments[1]), Bool::of(&arguments[2]))?;
    Ok(if fitted.len() == text.len() { arguments[0].clone() } else { Datum::text(fitted) })
});

/// `bpchar(value, typmod, explicit)`, which also pads.
pub(crate) const BPCHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let (text, typmod) = (Padded::of(&arguments[0]), Int4::of(&arguments[1]));
    // A direct call can pass a length that no column could have.
    let length = varchar_typmod(typmod).unwrap_or(0);
    if length > LENGTH_MAX as usize {
        return Err(too_large());
    }
    cx.meter.afford(length)?;
    let fitted = fit_bpchar(text, typmod, Bool::of(&arguments[2]))?;
    cx.meter.spend(fitted.len())?;
    Ok(Datum::Padded(fitted.into()))
});

fn shown_char(value: u8) -> String {
    let mut out = String::new();
    write_char(value, &mut out);
    out
}

/// Narrows a float8 to a float4. Fails with 22003 on overflow or underflow.
fn narrow(value: f64) -> Result<f32> {
    let narrow = value as f32;
    let what = match narrow {
        _ if narrow.is_infinite() && value.is_finite() => "overflow",
        0.0 if value != 0.0 => "underflow",
        _ => return Ok(narrow),
    };
    Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, format!("value out of range: {what}")))
}

/// The nearest whole number, half to even, within `-limit..limit`.
fn whole(value: f64, limit: f64, type_name: &str) -> Result<f64> {
    let whole = value.round_ties_even();
    if whole >= -limit && whole < limit { Ok(whole) } else { Err(out_of_range(type_name)) }
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("int4(char)", CHARTOI4),
    function("char(int4)", I4TOCHAR),
    function("float8(int2)", I2TOD),
    function("float4(int2)", I2TOF),
    function("int2(float8)", DTOI2),
    function("int2(float4)", FTOI2),
    function("float8(float4)", FTOD),
    function("float4(float8)", DTOF),
    function("int4(int2)", I2TOI4),
    function("int2(int4)", I4TOI2),
    function("float8(int4)", I4TOD),
    function("int4(float8)", DTOI4),
    function("float4(int4)", I4TOF),
    function("int4(float4)", FTOI4),
    function("text(bpchar)", BPCHAR_TEXT),
    function("text(name)", NAME_TEXT),
    function("name(text)", TEXT_NAME),
    function("bpchar(name)", NAME_BPCHAR),
    function("name(bpchar)", BPCHAR_NAME),
    function("int4(int8)", INT84),
    function("int8(int4)", INT48),
    function("float8(int8)", I8TOD),
    function("int8(float8)", DTOI8),
    function("float4(int8)", I8TOF),
    function("int8(float4)", FTOI8),
    function("bpchar(bpchar, int4, bool)", BPCHAR),
    function("varchar(varchar, int4, bool)", VARCHAR),
    function("int2(int8)", INT82),
    function("int8(int2)", INT28),
    function("bpchar(char)", CHAR_BPCHAR),
    function("char(text)", TEXT_CHAR),
    function("text(char)", CHAR_TEXT),
    function("oid(int8)", I8TOOID),
    function("int8(oid)", OIDTOI8),
    function("length(bpchar)", BPCHARLEN),
    function("character_length(bpchar)", BPCHARLEN),
    function("char_length(bpchar)", BPCHARLEN),
    function("octet_length(bpchar)", BPCHAROCTETLEN),
    function("name(varchar)", TEXT_NAME),
    function("varchar(name)", NAME_TEXT),
    function("numeric(int4)", INT4_NUMERIC),
    function("numeric(float4)", FLOAT4_NUMERIC),
    function("numeric(float8)", FLOAT8_NUMERIC),
    function("int4(numeric)", NUMERIC_INT4),
    function("float4(numeric)", NUMERIC_FLOAT4),
    function("float8(numeric)", NUMERIC_FLOAT8),
    function("int8(numeric)", NUMERIC_INT8),
    function("numeric(int8)", INT8_NUMERIC),
    function("numeric(int2)", INT2_NUMERIC),
    function("int2(numeric)", NUMERIC_INT2),
    function("bool(int4)", INT4_BOOL),
    function("int4(bool)", BOOL_INT4),
    function("text(bool)", BOOLTEXT),
    function("(text) -> bpchar", TEXT_BPCHAR).oid(9005),
    function("(int4) -> oid", INT4_OID).oid(9006),
    function("(oid) -> int4", OID_INT4).oid(9007),
    function("(int2) -> oid", INT2_OID).oid(9008),
    function("(bpchar) -> char", BPCHAR_CHAR).oid(9009),
    function("(bool) -> bpchar", BOOL_BPCHAR).oid(9010),
];
