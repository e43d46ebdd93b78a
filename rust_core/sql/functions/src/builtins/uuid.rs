//! UUIDs that are ordered by time, and the fields of a UUID (RFC 9562).

use phantom_base::Result;
use phantom_types::{Datum, EvalContext, Interval};

use super::extensions::fill_random;
use super::extensions::uuid_ossp::{V4, versioned};
use super::lanes::{Int2, Kind, Span, TimestampTz, Uuid, by_row};
use super::times::datetime::overflow;
use super::times::interval::shift;
use crate::Kernel;
use crate::builtins::definition::{Function, function};

/// The epochs of versions 7 and 1, in microseconds before 2000.
const UNIX_EPOCH_US: i64 = 946_684_800_000_000;
const GREGORIAN_EPOCH_US: i64 = 13_165_977_600_000_000;
/// The twelve bits after the milliseconds hold a fraction of a millisecond, in ticks.
const TICKS_PER_MS: i128 = 1 << 12;

fn ticks(instant: i64) -> i128 {
    (i128::from(instant) + i128::from(UNIX_EPOCH_US)) * TICKS_PER_MS / 1000
}

fn version_7(offset: Interval, cx: &EvalContext) -> Result<Datum> {
    let now = cx.volatile_state.wall_time().unwrap_or(i64::MIN).max(cx.statement_time);
    let ascending = (ticks(now) as i64).max(cx.volatile_state.uuid_ticks.get() + 1);
    cx.volatile_state.uuid_ticks.set(ascending);

    let offset_us = i128::from(shift(now, offset, Some(&cx.format.time_zone))?) - i128::from(now);
    let time = i128::from(ascending) + offset_us * TICKS_PER_MS / 1000;
    if !(0..1 << 60).contains(&time) {
        return Err(overflow("timestamp out of range for UUID version 7"));
    }
    let mut uuid = (((time / TICKS_PER_MS) << 80) | ((time % TICKS_PER_MS) << 64)).to_be_bytes();
    fill_random(&mut uuid[8..], cx);
    Ok(versioned(uuid, 7))
}

/// `None` for the variants that have no version.
fn version(uuid: [u8; 16]) -> Option<i16> {
    (uuid[8] >> 6 == 0b10).then_some((uuid[6] >> 4).into())
}

fn timestamp(uuid: [u8; 16]) -> Option<i64> {
    let high = (u128::from_be_bytes(uuid) >> 64) as u64;
    match version(uuid)? {
        1 => {
            let tenths = (high & 0xfff) << 48 | (high & 0xffff_0000) << 16 | high >> 32;
            Some(tenths as i64 / 10 - GREGORIAN_EPOCH_US)
        }
        7 => Some((high >> 16) as i64 * 1000 - UNIX_EPOCH_US),
        _ => None,
    }
}

const V7: Kernel =
    Kernel::scalar(|arguments, cx| version_7(arguments.first().map_or_default(Span::of), cx));

by_row! {
    VERSION(Uuid) -> Option<Int2> = |uuid| Ok(version(uuid));
    TIMESTAMP(Uuid) -> Option<TimestampTz> = |uuid| Ok(timestamp(uuid));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("uuidv4() -> uuid volatile", V4).oid(9258).yielding(),
    function("uuidv7() -> uuid volatile", V7).oid(9259).yielding(),
    function("uuidv7(shift interval) -> uuid volatile", V7).oid(9260).yielding(),
    function("uuid_extract_version(uuid) -> int2", VERSION).oid(9261).yielding(),
    function("uuid_extract_timestamp(uuid) -> timestamptz", TIMESTAMP).oid(9262).yielding(),
];
