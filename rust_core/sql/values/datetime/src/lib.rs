//! Dates and instants: the calendar, reading and printing, parts and truncation.
//!
//! A date is days and an instant is microseconds since 2000-01-01 UTC, in the proleptic Gregorian
//! calendar; year 0 is 1 BC. The extreme integers are the infinities. The ranges are PostgreSQL's:
//! dates from 4713-11-24 BC to 5874897-12-31, instants to 294276-12-31.

#![allow(
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    clippy::float_cmp,
    clippy::similar_names,
    clippy::many_single_char_names,
    reason = "arithmetic on representations is this crate's subject; ranges are checked beside"
)]

mod calendar;
mod interval;
mod interval_parts;
mod interval_text;
mod parse;
mod parts;
mod style;
mod tokens;
pub mod typmod;
mod zone;

pub use calendar::{
    Civil, DATE_INFINITY, DATE_NEGATIVE_INFINITY, INSTANT_INFINITY, INSTANT_NEGATIVE_INFINITY,
    MICROS_PER_DAY, MICROS_PER_SECOND, civil_of_instant, date_in_range, days_of_civil,
    days_of_month, instant_in_range, instant_of_civil, instant_of_local, iso_day_of_week,
};
pub use interval::Interval;
pub use interval::out_of_range as interval_out_of_range;
pub use interval_parts::{
    bin, interval_part, interval_part_numeric, time_part, time_part_numeric, truncate_interval,
};
pub use interval_text::{read_interval, write_interval};
pub use parse::{
    DateContext, instant_in, local_in, read_date, read_instant, read_time, read_timestamp,
    read_zoned_time, zone_abbreviations, zone_offset,
};
pub use parts::{
    date_part_as_timestamp, date_part_numeric, instant_part, instant_part_numeric, truncate,
};
pub use style::{DateOrder, DateOutput, IntervalOutput};
pub use zone::{LocalOffset, TimeZone};

/// Rounds an instant or a time to the precision `typmod`. Halves round away from 2000-01-01, or
/// from midnight.
pub fn fit_instant(micros: i64, typmod: i32) -> i64 {
    let Ok(digits @ 0..6) = u32::try_from(typmod) else { return micros };
    if matches!(micros, INSTANT_INFINITY | INSTANT_NEGATIVE_INFINITY) {
        return micros;
    }
    let unit = 10_i64.pow(6 - digits);
    // The range ends far from the integer's, so that half a unit always fits.
    let rounded = (micros.abs() + unit / 2) / unit * unit;
    if micros < 0 { -rounded } else { rounded }
}
