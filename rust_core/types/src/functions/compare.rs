//! The six comparison operators for each pair of types.

use std::cmp::Ordering;

use super::datetime::{
    compare_date_timestamp, compare_date_timestamptz, compare_timestamp_timestamptz,
};
use super::lanes::{
    Bool, Bytes, Char, Date, Decimal, Float4, Float8, Int2, Int4, Int8, Kind, Lsn, Oid, Padded,
    Span, Text, Time, Timestamp, TimestampTz, Uuid, binary, by_row, map2,
};
use crate::Kernel;
use crate::float::compare_floats;
use crate::value::datum::unpadded;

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

pub(crate) const NAMEEQ: Kernel = TEXTEQ;
pub(crate) const NAMENE: Kernel = TEXTNE;
pub(crate) const NAMELT: Kernel = TEXT_LT;
pub(crate) const NAMELE: Kernel = TEXT_LE;
pub(crate) const NAMEGT: Kernel = TEXT_GT;
pub(crate) const NAMEGE: Kernel = TEXT_GE;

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
