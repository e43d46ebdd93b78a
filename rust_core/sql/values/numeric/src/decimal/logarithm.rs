//! Logarithms and `exp`, showing as many digits as PostgreSQL does.

use phantom_base::{Error, Result, sqlstate};

use super::arithmetic::{DISPLAY_SCALE_MAX, SIGNIFICANT_DIGITS_MIN};
use super::big::Big;
use super::power::{EXPONENT_MAX, exp, ln, ln_place};
use super::{Numeric, division_by_zero, overflow};
use phantom_memory::Meter;

/// The bound on a result's estimated magnitude when its scale is chosen.
const PLACES_MAX: f64 = 2_000.0;
/// Digits computed beyond the last that is shown.
const GUARD_DIGITS: i64 = 12;

fn check_positive(value: &Numeric) -> Result<()> {
    let what = match value.signum() {
        0 => "zero",
        ..0 => "a negative number",
        _ => return Ok(()),
    };
    let message = format!("cannot take logarithm of {what}");
    Err(Error::new(sqlstate::INVALID_ARGUMENT_FOR_LOGARITHM, message))
}

impl Numeric {
    /// The natural logarithm. Fails with 2201E for zero and negative values.
    pub fn ln(&self, meter: &Meter) -> Result<Self> {
        if self.is_nan() {
            return Ok(Self::NAN);
        }
        check_positive(self)?;
        let Some(value) = self.big() else { return Ok(Self::INFINITY) };
        let scale = (SIGNIFICANT_DIGITS_MIN - ln_place(&value))
            .max(self.scale().into())
            .clamp(0, DISPLAY_SCALE_MAX);
        Self::from_big(ln(&value, scale, meter)?)
    }

    /// The logarithm to a base. Fails with 2201E for zero and negative values.
    pub fn log(&self, base: &Self, meter: &Meter) -> Result<Self> {
        if self.is_nan() || base.is_nan() {
            return Ok(Self::NAN);
        }
        check_positive(base)?;
        check_positive(self)?;
        let (value, base_value) = match (self.big(), base.big()) {
            (Some(value), Some(base)) => (value, base),
            (None, None) => return Ok(Self::NAN),
            (None, _) => return Ok(Self::INFINITY),
            (_, None) => return Ok(Self::ZERO),
        };
        let place = ln_place(&value) - ln_place(&base_value);
        let scale = (SIGNIFICANT_DIGITS_MIN - place)
            .max(self.scale().into())
            .max(base.scale().into())
            .clamp(0, DISPLAY_SCALE_MAX);
        let precise = |argument: &Big| {
            ln(argument, scale + place.max(0) - ln_place(argument).min(0) + GUARD_DIGITS, meter)
        };
        let divisor = precise(&base_value)?;
        if divisor.is_zero() {
            return Err(division_by_zero());
        }
        Self::from_big(precise(&value)?.divide(&divisor, scale as u32, true, meter)?)
    }

    /// `e ^ self`. Fails with 22003 where it is too long.
    pub fn exp(&self, meter: &Meter) -> Result<Self> {
        if self.is_nan() {
            return Ok(Self::NAN);
        }
        let Some(value) = self.big() else {
            return Ok(if self.signum() > 0 { Self::INFINITY } else { Self::ZERO });
        };
        let float = self.to_f64_unchecked();
        let places = (float * std::f64::consts::LOG10_E).clamp(-PLACES_MAX, PLACES_MAX) as i64;
        let scale =
            (SIGNIFICANT_DIGITS_MIN - places).max(self.scale().into()).clamp(0, DISPLAY_SCALE_MAX);
        if float.abs() >= EXPONENT_MAX {
            return if float > 0.0 { Err(overflow()) } else { Ok(Self::short(0, scale as u32)) };
        }
        Self::from_big(exp(&value, scale, places, meter)?)
    }

    /// The scale without trailing zeros; `None` for NaN and the infinities.
    pub fn min_scale(&self) -> Option<i32> {
        let text = self.is_finite().then(|| self.to_string())?;
        let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
        Some(fraction.trim_end_matches('0').len() as i32)
    }
}
