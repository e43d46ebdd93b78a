//! Intervals. Months, days and microseconds are stored separately, because months and days vary in
//! length.

use std::cmp::Ordering;

use phantom_base::{Error, Result, sqlstate};

use super::calendar::{MICROS_PER_DAY, MICROS_PER_SECOND};
use crate::typmod::{field, interval_typmod};

pub(crate) const MONTHS_PER_YEAR: i32 = 12;
/// The days in a month, for comparing intervals.
pub(crate) const DAYS_PER_MONTH: i32 = 30;
const SECONDS_PER_DAY: f64 = 86_400.0;

/// A length of time. `==` is identity: `24:00` is not `1 day`, though they compare equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interval {
    /// Whole months.
    pub months: i32,
    /// Whole days.
    pub days: i32,
    /// Microseconds, which may exceed a day.
    pub micros: i64,
}

impl Interval {
    /// The length in microseconds, with months of 30 days and days of 24 hours: the key for
    /// comparing and hashing.
    pub fn span(self) -> i128 {
        let days = i128::from(self.months) * i128::from(DAYS_PER_MONTH) + i128::from(self.days);
        days * i128::from(MICROS_PER_DAY) + i128::from(self.micros)
    }

    /// PostgreSQL's order.
    pub fn compare(self, other: Self) -> Ordering {
        self.span().cmp(&other.span())
    }

    /// Negates the interval. Fails with 22008 on overflow.
    pub fn negate(self) -> Result<Self> {
        Ok(Self {
            months: self.months.checked_neg().ok_or_else(out_of_range)?,
            days: self.days.checked_neg().ok_or_else(out_of_range)?,
            micros: self.micros.checked_neg().ok_or_else(out_of_range)?,
        })
    }

    /// Adds two intervals. Fails with 22008 on overflow.
    #[expect(clippy::should_implement_trait, reason = "the sum may overflow")]
    pub fn add(self, other: Self) -> Result<Self> {
        Ok(Self {
            months: self.months.checked_add(other.months).ok_or_else(out_of_range)?,
            days: self.days.checked_add(other.days).ok_or_else(out_of_range)?,
            micros: self.micros.checked_add(other.micros).ok_or_else(out_of_range)?,
        })
    }

    /// Subtracts `other`. Fails with 22008 on overflow.
    pub fn subtract(self, other: Self) -> Result<Self> {
        Ok(Self {
            months: self.months.checked_sub(other.months).ok_or_else(out_of_range)?,
            days: self.days.checked_sub(other.days).ok_or_else(out_of_range)?,
            micros: self.micros.checked_sub(other.micros).ok_or_else(out_of_range)?,
        })
    }

    /// Applies `scale` to each field, and carries fractions into the next smaller field. Fails with
    /// 22008 on overflow.
    pub fn scale(self, scale: impl Fn(f64) -> f64) -> Result<Self> {
        let whole = |value: f64| {
            let fits = value >= f64::from(i32::MIN) && value <= f64::from(i32::MAX);
            if fits { Ok(value as i32) } else { Err(out_of_range()) }
        };
        let (months, days) = (scale(self.months.into()), scale(self.days.into()));
        let mut out = Self { months: whole(months)?, days: whole(days)?, micros: 0 };
        let more_days = to_micros((months - f64::from(out.months)) * f64::from(DAYS_PER_MONTH));
        let rest = days - f64::from(out.days) + more_days - more_days.trunc();
        let mut seconds = to_micros(rest * SECONDS_PER_DAY);
        // Rounding may have produced a whole day.
        if seconds.abs() >= SECONDS_PER_DAY {
            let more = (seconds / SECONDS_PER_DAY).trunc();
            out.days = out.days.checked_add(more as i32).ok_or_else(out_of_range)?;
            seconds -= more * SECONDS_PER_DAY;
        }
        out.days = out.days.checked_add(more_days as i32).ok_or_else(out_of_range)?;
        let micros = scale(self.micros as f64) + seconds * MICROS_PER_SECOND as f64;
        let micros = micros.round_ties_even();
        if !(micros >= i64::MIN as f64 && micros < -(i64::MIN as f64)) {
            return Err(out_of_range());
        }
        out.micros = micros as i64;
        Ok(out)
    }

    /// Divides by a nonzero number. Fails with 22008 on overflow.
    pub fn divide(self, by: f64) -> Result<Self> {
        self.scale(|value| value / by)
    }

    /// Converts each 24 hours into a day. Fails with 22008 on overflow.
    pub fn justify_hours(self) -> Result<Self> {
        let days = (self.micros / MICROS_PER_DAY) as i32;
        let mut out = Self {
            days: self.days.checked_add(days).ok_or_else(out_of_range)?,
            micros: self.micros % MICROS_PER_DAY,
            ..self
        };
        out.share_day();
        Ok(out)
    }

    /// Converts each 30 days into a month. Fails with 22008 on overflow.
    pub fn justify_days(self) -> Result<Self> {
        let mut out = self.with_months_of_days()?;
        if out.months > 0 && out.days < 0 {
            (out.months, out.days) = (out.months - 1, out.days + DAYS_PER_MONTH);
        } else if out.months < 0 && out.days > 0 {
            (out.months, out.days) = (out.months + 1, out.days - DAYS_PER_MONTH);
        }
        Ok(out)
    }

    /// Justifies hours and days, and gives all fields the same sign. Fails with 22008 on overflow.
    pub fn justify(self) -> Result<Self> {
        let same_sign = self.days > 0 && self.micros > 0 || self.days < 0 && self.micros < 0;
        // Convert days to months first, in case adding the days from the hours would overflow.
        let mut out = if same_sign { self.with_months_of_days()? } else { self };
        let days = (out.micros / MICROS_PER_DAY) as i32;
        out.micros %= MICROS_PER_DAY;
        out.days = out.days.checked_add(days).ok_or_else(out_of_range)?;
        out = out.with_months_of_days()?;
        let below = (out.days, out.micros);
        if out.months > 0 && below < (0, 0) {
            (out.months, out.days) = (out.months - 1, out.days + DAYS_PER_MONTH);
        } else if out.months < 0 && below > (0, 0) {
            (out.months, out.days) = (out.months + 1, out.days - DAYS_PER_MONTH);
        }
        out.share_day();
        Ok(out)
    }

    fn with_months_of_days(self) -> Result<Self> {
        let months = self.days / DAYS_PER_MONTH;
        let months = self.months.checked_add(months).ok_or_else(out_of_range)?;
        Ok(Self { months, days: self.days % DAYS_PER_MONTH, ..self })
    }

    /// Gives days and hours the same sign.
    fn share_day(&mut self) {
        if self.days > 0 && self.micros < 0 {
            (self.days, self.micros) = (self.days - 1, self.micros + MICROS_PER_DAY);
        } else if self.days < 0 && self.micros > 0 {
            (self.days, self.micros) = (self.days + 1, self.micros - MICROS_PER_DAY);
        }
    }

    /// Truncates and rounds the interval to a type modifier.
    #[must_use]
    pub fn fit(self, typmod: i32) -> Self {
        let Some((fields, digits)) = interval_typmod(typmod) else { return self };
        let mut out = self;
        let unit = match fields {
            field::YEAR => {
                out.months -= out.months % MONTHS_PER_YEAR;
                (out.days, out.micros) = (0, 0);
                1
            }
            _ if fields & !(field::YEAR | field::MONTH) == 0 => {
                (out.days, out.micros) = (0, 0);
                1
            }
            field::DAY => MICROS_PER_DAY,
            _ if fields & (field::MINUTE | field::SECOND) == 0 => 3_600 * MICROS_PER_SECOND,
            _ if fields & field::SECOND == 0 => 60 * MICROS_PER_SECOND,
            _ => 1,
        };
        out.micros = if unit == MICROS_PER_DAY { 0 } else { out.micros - out.micros % unit };
        if let Some(digits @ 0..6) = digits {
            let unit = 10_i64.pow(6 - digits);
            let half = if out.micros < 0 { -unit / 2 } else { unit / 2 };
            out.micros = out.micros.saturating_add(half) / unit * unit;
        }
        out
    }
}

/// Rounds a number of seconds or days to six decimal places.
fn to_micros(value: f64) -> f64 {
    (value * 1_000_000.0).round_ties_even() / 1_000_000.0
}

/// The error for an interval that overflows.
pub fn out_of_range() -> Error {
    Error::new(sqlstate::DATETIME_FIELD_OVERFLOW, "interval out of range")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_is_as_long_as_thirty_days_and_no_part_of_it_is_lost() {
        let month = Interval { months: 1, ..Interval::default() };
        let days = Interval { days: 30, ..Interval::default() };
        assert_eq!(month.compare(days), Ordering::Equal);
        assert_ne!(month, days);
        let half = month.scale(|value| value / 2.0).unwrap();
        assert_eq!(half, Interval { days: 15, ..Interval::default() });
        assert_eq!(days.justify_days().unwrap(), month);
    }
}
