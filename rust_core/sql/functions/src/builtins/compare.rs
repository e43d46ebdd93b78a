//! The six comparison operators for each pair of types.

use std::cmp::Ordering;

use phantom_types::float::compare_floats;
use phantom_types::value::datum::unpadded;

use super::datetime::{
    compare_date_timestamp, compare_date_timestamptz, compare_timestamp_timestamptz,
};
use super::definition::{Function, function};
use super::lanes::{
    Bool, Bytes, Char, Date, Decimal, Float4, Float8, Int2, Int4, Int8, Kind, Lsn, Oid, Padded,
    Span, Text, Time, Timestamp, TimestampTz, Uuid, binary, by_row, map2,
};
use crate::Kernel;

macro_rules! six {
    ($form:ident: $a:ident, $b:ident, |$x:ident, $y:ident| $order:expr,
     $eq:ident $ne:ident $lt:ident $le:ident $gt:ident $ge:ident) => {
        $form! {
            $eq($a, $b) -> Bool = |$x, $y| Ok($order == Ordering::Equal);
            $ne($a, $b) -> Bool = |$x, $y| Ok($order != Ordering::Equal);
            $lt($a, $b) -> Bool = |$x, $y| Ok($order == Ordering::Less);
            $le($a, $b) -> Bool = |$x, $y| Ok($order != Ordering::Greater);
            $gt($a, $b) -> Bool = |$x, $y| Ok($order == Ordering::Greater);
            $ge($a, $b) -> Bool = |$x, $y| Ok($order != Ordering::Less);
        }
    };
}

six!(binary: Bool, Bool, |a, b| a.cmp(&b), BOOLEQ BOOLNE BOOLLT BOOLLE BOOLGT BOOLGE);
six!(binary: Int2, Int2, |a, b| a.cmp(&b), INT2EQ INT2NE INT2LT INT2LE INT2GT INT2GE);
six!(binary: Int4, Int4, |a, b| a.cmp(&b), INT4EQ INT4NE INT4LT INT4LE INT4GT INT4GE);
six!(binary: Int8, Int8, |a, b| a.cmp(&b), INT8EQ INT8NE INT8LT INT8LE INT8GT INT8GE);
six!(binary: Int2, Int4, |a, b| i32::from(a).cmp(&b), INT24EQ INT24NE INT24LT INT24LE INT24GT INT24GE);
six!(binary: Int4, Int2, |a, b| a.cmp(&b.into()), INT42EQ INT42NE INT42LT INT42LE INT42GT INT42GE);
six!(binary: Int2, Int8, |a, b| i64::from(a).cmp(&b), INT28EQ INT28NE INT28LT INT28LE INT28GT INT28GE);
six!(binary: Int8, Int2, |a, b| a.cmp(&b.into()), INT82EQ INT82NE INT82LT INT82LE INT82GT INT82GE);
six!(binary: Int4, Int8, |a, b| i64::from(a).cmp(&b), INT48EQ INT48NE INT48LT INT48LE INT48GT INT48GE);
six!(binary: Int8, Int4, |a, b| a.cmp(&b.into()), INT84EQ INT84NE INT84LT INT84LE INT84GT INT84GE);
six!(binary: Float8, Float8, |a, b| compare_floats(a, b),
     FLOAT8EQ FLOAT8NE FLOAT8LT FLOAT8LE FLOAT8GT FLOAT8GE);
six!(by_row: Float4, Float4, |a, b| compare_floats(a.into(), b.into()),
     FLOAT4EQ FLOAT4NE FLOAT4LT FLOAT4LE FLOAT4GT FLOAT4GE);
six!(by_row: Float4, Float8, |a, b| compare_floats(a.into(), b),
     FLOAT48EQ FLOAT48NE FLOAT48LT FLOAT48LE FLOAT48GT FLOAT48GE);
six!(by_row: Float8, Float4, |a, b| compare_floats(a, b.into()),
     FLOAT84EQ FLOAT84NE FLOAT84LT FLOAT84LE FLOAT84GT FLOAT84GE);
six!(binary: Padded, Padded, |a, b| unpadded(a).as_bytes().cmp(unpadded(b).as_bytes()),
     BPCHAREQ BPCHARNE BPCHARLT BPCHARLE BPCHARGT BPCHARGE);
six!(by_row: Char, Char, |a, b| a.cmp(&b), CHAREQ CHARNE CHARLT CHARLE CHARGT CHARGE);
// Labels of enumerated types are compared by their positions.
six!(binary: Oid, Oid, |a, b| a.cmp(&b), OIDEQ OIDNE OIDLT OIDLE OIDGT OIDGE);
six!(by_row: Bytes, Bytes, |a, b| a.cmp(b), BYTEAEQ BYTEANE BYTEALT BYTEALE BYTEAGT BYTEAGE);
six!(binary: Lsn, Lsn, |a, b| a.cmp(&b), LSN_EQ LSN_NE LSN_LT LSN_LE LSN_GT LSN_GE);
six!(binary: Uuid, Uuid, |a, b| a.cmp(&b), UUID_EQ UUID_NE UUID_LT UUID_LE UUID_GT UUID_GE);
six!(binary: Decimal, Decimal, |a, b| a.compare(b),
     NUMERIC_EQ NUMERIC_NE NUMERIC_LT NUMERIC_LE NUMERIC_GT NUMERIC_GE);
six!(binary: Date, Date, |a, b| a.cmp(&b), DATE_EQ DATE_NE DATE_LT DATE_LE DATE_GT DATE_GE);
six!(binary: TimestampTz, TimestampTz, |a, b| a.cmp(&b),
     TIMESTAMPTZ_EQ TIMESTAMPTZ_NE TIMESTAMPTZ_LT TIMESTAMPTZ_LE TIMESTAMPTZ_GT TIMESTAMPTZ_GE);
six!(binary: Timestamp, Timestamp, |a, b| a.cmp(&b),
     TIMESTAMP_EQ TIMESTAMP_NE TIMESTAMP_LT TIMESTAMP_LE TIMESTAMP_GT TIMESTAMP_GE);
six!(by_row: Time, Time, |a, b| a.cmp(&b), TIME_EQ TIME_NE TIME_LT TIME_LE TIME_GT TIME_GE);
six!(by_row: Span, Span, |a, b| a.compare(b),
     INTERVAL_EQ INTERVAL_NE INTERVAL_LT INTERVAL_LE INTERVAL_GT INTERVAL_GE);
six!(binary: Date, Timestamp, |a, b| compare_date_timestamp(a, b),
     DATE_EQ_TIMESTAMP DATE_NE_TIMESTAMP DATE_LT_TIMESTAMP
     DATE_LE_TIMESTAMP DATE_GT_TIMESTAMP DATE_GE_TIMESTAMP);
six!(by_row: Timestamp, Date, |a, b| compare_date_timestamp(b, a).reverse(),
     TIMESTAMP_EQ_DATE TIMESTAMP_NE_DATE TIMESTAMP_LT_DATE
     TIMESTAMP_LE_DATE TIMESTAMP_GT_DATE TIMESTAMP_GE_DATE);

binary! {
    // Text equality compares lengths first, so it is not derived from the ordering.
    TEXTEQ(Text, Text) -> Bool = |a, b| Ok(a == b);
    TEXTNE(Text, Text) -> Bool = |a, b| Ok(a != b);
    TEXT_LT(Text, Text) -> Bool = |a, b| Ok(a.as_bytes() < b.as_bytes());
    TEXT_LE(Text, Text) -> Bool = |a, b| Ok(a.as_bytes() <= b.as_bytes());
    TEXT_GT(Text, Text) -> Bool = |a, b| Ok(a.as_bytes() > b.as_bytes());
    TEXT_GE(Text, Text) -> Bool = |a, b| Ok(a.as_bytes() >= b.as_bytes());
}

const NAMEEQ: Kernel = TEXTEQ;
const NAMENE: Kernel = TEXTNE;
const NAMELT: Kernel = TEXT_LT;
const NAMELE: Kernel = TEXT_LE;
const NAMEGT: Kernel = TEXT_GT;
const NAMEGE: Kernel = TEXT_GE;

/// Compares a date or timestamp with a `timestamptz`, interpreting it in the session's zone.
macro_rules! local_and_instant {
    ($kind:ident, $compare:ident: $($forward:ident $backward:ident $test:ident;)+) => { $(
        pub(crate) const $forward: Kernel = Kernel::vector(
            |arguments, cx| {
                let (local, instant) = ($kind::of(&arguments[0]), TimestampTz::of(&arguments[1]));
                Ok(Bool::datum($compare(local, instant, &cx.format).$test()))
            },
            |arguments, selection, cx| {
                map2::<$kind, TimestampTz, Bool>(arguments, selection, &cx.meter, |local, instant| {
                    Ok($compare(local, instant, &cx.format).$test())
                })
            },
        );
        pub(crate) const $backward: Kernel = Kernel::vector(
            |arguments, cx| {
                let (instant, local) = (TimestampTz::of(&arguments[0]), $kind::of(&arguments[1]));
                let order = $compare(local, instant, &cx.format).reverse();
                Ok(Bool::datum(order.$test()))
            },
            |arguments, selection, cx| {
                map2::<TimestampTz, $kind, Bool>(arguments, selection, &cx.meter, |instant, local| {
                    Ok($compare(local, instant, &cx.format).reverse().$test())
                })
            },
        );
    )+ };
}

local_and_instant! {
    Date, compare_date_timestamptz:
    DATE_EQ_TIMESTAMPTZ TIMESTAMPTZ_EQ_DATE is_eq;
    DATE_NE_TIMESTAMPTZ TIMESTAMPTZ_NE_DATE is_ne;
    DATE_LT_TIMESTAMPTZ TIMESTAMPTZ_LT_DATE is_lt;
    DATE_LE_TIMESTAMPTZ TIMESTAMPTZ_LE_DATE is_le;
    DATE_GT_TIMESTAMPTZ TIMESTAMPTZ_GT_DATE is_gt;
    DATE_GE_TIMESTAMPTZ TIMESTAMPTZ_GE_DATE is_ge;
}

local_and_instant! {
    Timestamp, compare_timestamp_timestamptz:
    TIMESTAMP_EQ_TIMESTAMPTZ TIMESTAMPTZ_EQ_TIMESTAMP is_eq;
    TIMESTAMP_NE_TIMESTAMPTZ TIMESTAMPTZ_NE_TIMESTAMP is_ne;
    TIMESTAMP_LT_TIMESTAMPTZ TIMESTAMPTZ_LT_TIMESTAMP is_lt;
    TIMESTAMP_LE_TIMESTAMPTZ TIMESTAMPTZ_LE_TIMESTAMP is_le;
    TIMESTAMP_GT_TIMESTAMPTZ TIMESTAMPTZ_GT_TIMESTAMP is_gt;
    TIMESTAMP_GE_TIMESTAMPTZ TIMESTAMPTZ_GE_TIMESTAMP is_ge;
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("boollt(bool, bool)", BOOLLT),
    function("boolgt(bool, bool)", BOOLGT),
    function("booleq(bool, bool)", BOOLEQ),
    function("chareq(char, char)", CHAREQ),
    function("nameeq(name, name)", NAMEEQ),
    function("int2eq(int2, int2)", INT2EQ),
    function("int2lt(int2, int2)", INT2LT),
    function("int4eq(int4, int4)", INT4EQ),
    function("int4lt(int4, int4)", INT4LT),
    function("texteq(text, text)", TEXTEQ),
    function("charne(char, char)", CHARNE),
    function("charle(char, char)", CHARLE),
    function("chargt(char, char)", CHARGT),
    function("charge(char, char)", CHARGE),
    function("boolne(bool, bool)", BOOLNE),
    function("int4ne(int4, int4)", INT4NE),
    function("int2ne(int2, int2)", INT2NE),
    function("int2gt(int2, int2)", INT2GT),
    function("int4gt(int4, int4)", INT4GT),
    function("int2le(int2, int2)", INT2LE),
    function("int4le(int4, int4)", INT4LE),
    function("int4ge(int4, int4)", INT4GE),
    function("int2ge(int2, int2)", INT2GE),
    function("textne(text, text)", TEXTNE),
    function("int24eq(int2, int4)", INT24EQ),
    function("int42eq(int4, int2)", INT42EQ),
    function("int24lt(int2, int4)", INT24LT),
    function("int42lt(int4, int2)", INT42LT),
    function("int24gt(int2, int4)", INT24GT),
    function("int42gt(int4, int2)", INT42GT),
    function("int24ne(int2, int4)", INT24NE),
    function("int42ne(int4, int2)", INT42NE),
    function("int24le(int2, int4)", INT24LE),
    function("int42le(int4, int2)", INT42LE),
    function("int24ge(int2, int4)", INT24GE),
    function("int42ge(int4, int2)", INT42GE),
    function("oideq(oid, oid)", OIDEQ),
    function("oidne(oid, oid)", OIDNE),
    function("float4eq(float4, float4)", FLOAT4EQ),
    function("float4ne(float4, float4)", FLOAT4NE),
    function("float4lt(float4, float4)", FLOAT4LT),
    function("float4le(float4, float4)", FLOAT4LE),
    function("float4gt(float4, float4)", FLOAT4GT),
    function("float4ge(float4, float4)", FLOAT4GE),
    function("float8eq(float8, float8)", FLOAT8EQ),
    function("float8ne(float8, float8)", FLOAT8NE),
    function("float8lt(float8, float8)", FLOAT8LT),
    function("float8le(float8, float8)", FLOAT8LE),
    function("float8gt(float8, float8)", FLOAT8GT),
    function("float8ge(float8, float8)", FLOAT8GE),
    function("float48eq(float4, float8)", FLOAT48EQ),
    function("float48ne(float4, float8)", FLOAT48NE),
    function("float48lt(float4, float8)", FLOAT48LT),
    function("float48le(float4, float8)", FLOAT48LE),
    function("float48gt(float4, float8)", FLOAT48GT),
    function("float48ge(float4, float8)", FLOAT48GE),
    function("float84eq(float8, float4)", FLOAT84EQ),
    function("float84ne(float8, float4)", FLOAT84NE),
    function("float84lt(float8, float4)", FLOAT84LT),
    function("float84le(float8, float4)", FLOAT84LE),
    function("float84gt(float8, float4)", FLOAT84GT),
    function("float84ge(float8, float4)", FLOAT84GE),
    function("int8eq(int8, int8)", INT8EQ),
    function("int8ne(int8, int8)", INT8NE),
    function("int8lt(int8, int8)", INT8LT),
    function("int8gt(int8, int8)", INT8GT),
    function("int8le(int8, int8)", INT8LE),
    function("int8ge(int8, int8)", INT8GE),
    function("int84eq(int8, int4)", INT84EQ),
    function("int84ne(int8, int4)", INT84NE),
    function("int84lt(int8, int4)", INT84LT),
    function("int84gt(int8, int4)", INT84GT),
    function("int84le(int8, int4)", INT84LE),
    function("int84ge(int8, int4)", INT84GE),
    function("namelt(name, name)", NAMELT),
    function("namele(name, name)", NAMELE),
    function("namegt(name, name)", NAMEGT),
    function("namege(name, name)", NAMEGE),
    function("namene(name, name)", NAMENE),
    function("oidlt(oid, oid)", OIDLT),
    function("oidle(oid, oid)", OIDLE),
    function("text_lt(text, text)", TEXT_LT),
    function("text_le(text, text)", TEXT_LE),
    function("text_gt(text, text)", TEXT_GT),
    function("text_ge(text, text)", TEXT_GE),
    function("int48eq(int4, int8)", INT48EQ),
    function("int48ne(int4, int8)", INT48NE),
    function("int48lt(int4, int8)", INT48LT),
    function("int48gt(int4, int8)", INT48GT),
    function("int48le(int4, int8)", INT48LE),
    function("int48ge(int4, int8)", INT48GE),
    function("bpchareq(bpchar, bpchar)", BPCHAREQ),
    function("bpcharlt(bpchar, bpchar)", BPCHARLT),
    function("bpcharle(bpchar, bpchar)", BPCHARLE),
    function("bpchargt(bpchar, bpchar)", BPCHARGT),
    function("bpcharge(bpchar, bpchar)", BPCHARGE),
    function("bpcharne(bpchar, bpchar)", BPCHARNE),
    function("date_eq(date, date)", DATE_EQ),
    function("date_lt(date, date)", DATE_LT),
    function("date_le(date, date)", DATE_LE),
    function("date_gt(date, date)", DATE_GT),
    function("date_ge(date, date)", DATE_GE),
    function("date_ne(date, date)", DATE_NE),
    function("time_lt(time, time)", TIME_LT),
    function("time_le(time, time)", TIME_LE),
    function("time_gt(time, time)", TIME_GT),
    function("time_ge(time, time)", TIME_GE),
    function("time_ne(time, time)", TIME_NE),
    function("time_eq(time, time)", TIME_EQ),
    function("timestamptz_eq(timestamptz, timestamptz)", TIMESTAMPTZ_EQ),
    function("timestamptz_ne(timestamptz, timestamptz)", TIMESTAMPTZ_NE),
    function("timestamptz_lt(timestamptz, timestamptz)", TIMESTAMPTZ_LT),
    function("timestamptz_le(timestamptz, timestamptz)", TIMESTAMPTZ_LE),
    function("timestamptz_ge(timestamptz, timestamptz)", TIMESTAMPTZ_GE),
    function("timestamptz_gt(timestamptz, timestamptz)", TIMESTAMPTZ_GT),
    function("interval_eq(interval, interval)", INTERVAL_EQ),
    function("interval_ne(interval, interval)", INTERVAL_NE),
    function("interval_lt(interval, interval)", INTERVAL_LT),
    function("interval_le(interval, interval)", INTERVAL_LE),
    function("interval_ge(interval, interval)", INTERVAL_GE),
    function("interval_gt(interval, interval)", INTERVAL_GT),
    function("charlt(char, char)", CHARLT),
    function("oidgt(oid, oid)", OIDGT),
    function("oidge(oid, oid)", OIDGE),
    function("boolle(bool, bool)", BOOLLE),
    function("boolge(bool, bool)", BOOLGE),
    function("numeric_eq(numeric, numeric)", NUMERIC_EQ),
    function("numeric_ne(numeric, numeric)", NUMERIC_NE),
    function("numeric_gt(numeric, numeric)", NUMERIC_GT),
    function("numeric_ge(numeric, numeric)", NUMERIC_GE),
    function("numeric_lt(numeric, numeric)", NUMERIC_LT),
    function("numeric_le(numeric, numeric)", NUMERIC_LE),
    function("int28eq(int2, int8)", INT28EQ),
    function("int28ne(int2, int8)", INT28NE),
    function("int28lt(int2, int8)", INT28LT),
    function("int28gt(int2, int8)", INT28GT),
    function("int28le(int2, int8)", INT28LE),
    function("int28ge(int2, int8)", INT28GE),
    function("int82eq(int8, int2)", INT82EQ),
    function("int82ne(int8, int2)", INT82NE),
    function("int82lt(int8, int2)", INT82LT),
    function("int82gt(int8, int2)", INT82GT),
    function("int82le(int8, int2)", INT82LE),
    function("int82ge(int8, int2)", INT82GE),
    function("byteaeq(bytea, bytea)", BYTEAEQ),
    function("bytealt(bytea, bytea)", BYTEALT),
    function("byteale(bytea, bytea)", BYTEALE),
    function("byteagt(bytea, bytea)", BYTEAGT),
    function("byteage(bytea, bytea)", BYTEAGE),
    function("byteane(bytea, bytea)", BYTEANE),
    function("timestamp_eq(timestamp, timestamp)", TIMESTAMP_EQ),
    function("timestamp_ne(timestamp, timestamp)", TIMESTAMP_NE),
    function("timestamp_lt(timestamp, timestamp)", TIMESTAMP_LT),
    function("timestamp_le(timestamp, timestamp)", TIMESTAMP_LE),
    function("timestamp_ge(timestamp, timestamp)", TIMESTAMP_GE),
    function("timestamp_gt(timestamp, timestamp)", TIMESTAMP_GT),
    function("date_lt_timestamp(date, timestamp)", DATE_LT_TIMESTAMP),
    function("date_le_timestamp(date, timestamp)", DATE_LE_TIMESTAMP),
    function("date_eq_timestamp(date, timestamp)", DATE_EQ_TIMESTAMP),
    function("date_gt_timestamp(date, timestamp)", DATE_GT_TIMESTAMP),
    function("date_ge_timestamp(date, timestamp)", DATE_GE_TIMESTAMP),
    function("date_ne_timestamp(date, timestamp)", DATE_NE_TIMESTAMP),
    function("date_lt_timestamptz(date, timestamptz)", DATE_LT_TIMESTAMPTZ),
    function("date_le_timestamptz(date, timestamptz)", DATE_LE_TIMESTAMPTZ),
    function("date_eq_timestamptz(date, timestamptz)", DATE_EQ_TIMESTAMPTZ),
    function("date_gt_timestamptz(date, timestamptz)", DATE_GT_TIMESTAMPTZ),
    function("date_ge_timestamptz(date, timestamptz)", DATE_GE_TIMESTAMPTZ),
    function("date_ne_timestamptz(date, timestamptz)", DATE_NE_TIMESTAMPTZ),
    function("timestamp_lt_date(timestamp, date)", TIMESTAMP_LT_DATE),
    function("timestamp_le_date(timestamp, date)", TIMESTAMP_LE_DATE),
    function("timestamp_eq_date(timestamp, date)", TIMESTAMP_EQ_DATE),
    function("timestamp_gt_date(timestamp, date)", TIMESTAMP_GT_DATE),
    function("timestamp_ge_date(timestamp, date)", TIMESTAMP_GE_DATE),
    function("timestamp_ne_date(timestamp, date)", TIMESTAMP_NE_DATE),
    function("timestamptz_lt_date(timestamptz, date)", TIMESTAMPTZ_LT_DATE),
    function("timestamptz_le_date(timestamptz, date)", TIMESTAMPTZ_LE_DATE),
    function("timestamptz_eq_date(timestamptz, date)", TIMESTAMPTZ_EQ_DATE),
    function("timestamptz_gt_date(timestamptz, date)", TIMESTAMPTZ_GT_DATE),
    function("timestamptz_ge_date(timestamptz, date)", TIMESTAMPTZ_GE_DATE),
    function("timestamptz_ne_date(timestamptz, date)", TIMESTAMPTZ_NE_DATE),
    function("timestamp_lt_timestamptz(timestamp, timestamptz)", TIMESTAMP_LT_TIMESTAMPTZ),
    function("timestamp_le_timestamptz(timestamp, timestamptz)", TIMESTAMP_LE_TIMESTAMPTZ),
    function("timestamp_eq_timestamptz(timestamp, timestamptz)", TIMESTAMP_EQ_TIMESTAMPTZ),
    function("timestamp_gt_timestamptz(timestamp, timestamptz)", TIMESTAMP_GT_TIMESTAMPTZ),
    function("timestamp_ge_timestamptz(timestamp, timestamptz)", TIMESTAMP_GE_TIMESTAMPTZ),
    function("timestamp_ne_timestamptz(timestamp, timestamptz)", TIMESTAMP_NE_TIMESTAMPTZ),
    function("timestamptz_lt_timestamp(timestamptz, timestamp)", TIMESTAMPTZ_LT_TIMESTAMP),
    function("timestamptz_le_timestamp(timestamptz, timestamp)", TIMESTAMPTZ_LE_TIMESTAMP),
    function("timestamptz_eq_timestamp(timestamptz, timestamp)", TIMESTAMPTZ_EQ_TIMESTAMP),
    function("timestamptz_gt_timestamp(timestamptz, timestamp)", TIMESTAMPTZ_GT_TIMESTAMP),
    function("timestamptz_ge_timestamp(timestamptz, timestamp)", TIMESTAMPTZ_GE_TIMESTAMP),
    function("timestamptz_ne_timestamp(timestamptz, timestamp)", TIMESTAMPTZ_NE_TIMESTAMP),
    function("uuid_lt(uuid, uuid)", UUID_LT),
    function("uuid_le(uuid, uuid)", UUID_LE),
    function("uuid_eq(uuid, uuid)", UUID_EQ),
    function("uuid_ge(uuid, uuid)", UUID_GE),
    function("uuid_gt(uuid, uuid)", UUID_GT),
    function("uuid_ne(uuid, uuid)", UUID_NE),
    function("pg_lsn_lt(pg_lsn, pg_lsn)", LSN_LT),
    function("pg_lsn_le(pg_lsn, pg_lsn)", LSN_LE),
    function("pg_lsn_eq(pg_lsn, pg_lsn)", LSN_EQ),
    function("pg_lsn_ge(pg_lsn, pg_lsn)", LSN_GE),
    function("pg_lsn_gt(pg_lsn, pg_lsn)", LSN_GT),
    function("pg_lsn_ne(pg_lsn, pg_lsn)", LSN_NE),
    function("enum_eq(anyenum, anyenum)", OIDEQ),
    function("enum_ne(anyenum, anyenum)", OIDNE),
    function("enum_lt(anyenum, anyenum)", OIDLT),
    function("enum_gt(anyenum, anyenum)", OIDGT),
    function("enum_le(anyenum, anyenum)", OIDLE),
    function("enum_ge(anyenum, anyenum)", OIDGE),
];
