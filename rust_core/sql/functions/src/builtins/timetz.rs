//! The functions of `time with time zone`.

use phantom_base::Result;
use phantom_datetime::{
    MICROS_PER_DAY, MICROS_PER_SECOND, civil_of_instant, instant_in_range, local_in, time_part,
    time_part_numeric,
};
use phantom_types::format::datetime::ZonedTime;
use phantom_types::packed::bytes_of;
use phantom_types::{Datum, TypeId};

use super::definition::{Function, function, sql_function};
use super::lanes::{Date, Decimal, Float8, Int4, Operand, Span, Text, Time, TimestampTz, by_row};
use super::packed;
use super::times::datetime::{date_as_timestamp, is_finite_instant, offset_by, overflow};
use super::times::interval::on_clock;
use super::times::periods;
use crate::builtins::datetime::current_date;
use crate::kernel::OperandType;

impl Operand for ZonedTime {
    type In<'a> = Self;
    type Out = Self;

    const DECLARED: OperandType = OperandType { ty: TypeId::TIMETZ, is_nullable: false };

    fn read(datum: &Datum) -> Self {
        Self::of(bytes_of(datum))
    }

    fn write(value: Self) -> Datum {
        value.pack()
    }
}

by_row! {
    OF_TIME(Time) -> ZonedTime = |micros; cx| {
        let local = i64::from(current_date(cx)) * MICROS_PER_DAY + micros;
        ZonedTime::new(micros, cx.format.time_zone.offset_of_local(local).into())
    };
    OF_INSTANT(TimestampTz) -> Option<ZonedTime> = |instant; cx| {
        if !is_finite_instant(instant) {
            return Ok(None);
        }
        let (civil, offset) = civil_of_instant(instant, &cx.format.time_zone);
        ZonedTime::new(civil.time_micros(), offset.seconds.into()).map(Some)
    };
    TO_TIME(ZonedTime) -> Time = |time| Ok(time.micros);
    SCALE(ZonedTime, Int4) -> ZonedTime = |time, typmod| Ok(time.fit(typmod));

    PLUS_INTERVAL(ZonedTime, Span) -> ZonedTime = |time, span| Ok(later(time, span.micros));
    INTERVAL_PLUS(Span, ZonedTime) -> ZonedTime = |span, time| Ok(later(time, span.micros));
    MINUS_INTERVAL(ZonedTime, Span) -> ZonedTime = |time, span| {
        Ok(later(time, span.micros.wrapping_neg()))
    };
    PLUS_DATE(ZonedTime, Date) -> TimestampTz = |time, date| on_date(time, date);
    DATE_PLUS(Date, ZonedTime) -> TimestampTz = |date, time| on_date(time, date);

    AT_ZONE(Text, ZonedTime) -> ZonedTime = |zone, time; cx| {
        at_offset(time, local_in(zone, cx.transaction_time)? - cx.transaction_time)
    };
    AT_INTERVAL(Span, ZonedTime) -> ZonedTime = |zone, time| at_offset(time, offset_by(zone, 0, 1)?);
    EXTRACT(Text, ZonedTime) -> Option<Decimal> = |unit, time| {
        time_part_numeric(unit, time.micros, Some(time.offset_s))
    };
    PART(Text, ZonedTime) -> Option<Float8> = |unit, time| {
        time_part(unit, time.micros, Some(time.offset_s))
    };
}

fn later(time: ZonedTime, micros: i64) -> ZonedTime {
    ZonedTime { micros: on_clock(time.micros, micros), ..time }
}

/// The same time on a clock with another offset.
fn at_offset(time: ZonedTime, offset_micros: i64) -> Result<ZonedTime> {
    ZonedTime::new(on_clock(time.utc_micros(), offset_micros), offset_micros / MICROS_PER_SECOND)
}

/// The instant of a time on a date. Fails with 22008.
fn on_date(time: ZonedTime, date: i32) -> Result<i64> {
    let midnight = date_as_timestamp(date)?;
    if !is_finite_instant(midnight) {
        return Ok(midnight);
    }
    let instant =
        midnight.checked_add(time.utc_micros()).filter(|micros| instant_in_range(*micros));
    instant.ok_or_else(|| overflow("date out of range for timestamp"))
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("timetz_eq(timetz, timetz)", packed::EQ),
    function("timetz_ne(timetz, timetz)", packed::NE),
    function("timetz_lt(timetz, timetz)", packed::LT),
    function("timetz_le(timetz, timetz)", packed::LE),
    function("timetz_gt(timetz, timetz)", packed::GT),
    function("timetz_ge(timetz, timetz)", packed::GE),
    function("timetz_cmp(timetz, timetz)", packed::CMP),
    function("timetz(time)", OF_TIME),
    function("timetz(timestamptz)", OF_INSTANT),
    function("time(timetz)", TO_TIME),
    function("timetz(timetz, int4)", SCALE),
    function("timetz_pl_interval(timetz, interval)", PLUS_INTERVAL),
    function("interval_pl_timetz(interval, timetz)", INTERVAL_PLUS),
    function("timetz_mi_interval(timetz, interval)", MINUS_INTERVAL),
    function("timetzdate_pl(timetz, date)", PLUS_DATE),
    function("datetimetz_pl(date, timetz)", DATE_PLUS),
    function("timestamptz(date, timetz)", DATE_PLUS),
    function("timezone(text, timetz)", AT_ZONE),
    function("timezone(interval, timetz)", AT_INTERVAL),
    function("extract(text, timetz)", EXTRACT),
    function("date_part(text, timetz)", PART),
    sql_function("timetz_larger(timetz, timetz)", "greatest($1, $2)"),
    sql_function("timetz_smaller(timetz, timetz)", "least($1, $2)"),
    sql_function("overlaps(timetz, timetz, timetz, timetz)", periods::ENDS),
];
