//! Conversions between numeric and machine integers and floats.

use phantom_base::{Error, Result, sqlstate};

use super::{Numeric, Parts};

impl Numeric {
    /// Rounds half away from zero to an integer. As in PostgreSQL, fails with 22003 if out of range
    /// and with 0A000 for NaN and the infinities. The errors name `type_name`.
    pub fn to_i64(&self, type_name: &str) -> Result<i64> {
        let refused = |what| {
            Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                format!("cannot convert {what} to {type_name}"),
            )
        };
        if self.is_nan() {
            return Err(refused("NaN"));
        }
        if !self.is_finite() {
            return Err(refused("infinity"));
        }
        self.round(0)?.as_i128().and_then(|(whole, _)| i64::try_from(whole).ok()).ok_or_else(|| {
            Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, format!("{type_name} out of range"))
        })
    }

    /// The nearest float. Fails with 22003 on overflow or underflow.
    pub fn to_f64(&self) -> Result<f64> {
        let value = self.to_f64_unchecked();
        if self.is_finite() && (value.is_infinite() || value == 0.0 && self.signum() != 0) {
            return Err(Error::new(
                sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
                format!("\"{self}\" is out of range for type double precision"),
            ));
        }
        Ok(value)
    }

    /// The nearest float, which may be infinite or zero.
    pub fn to_f64_unchecked(&self) -> f64 {
        match self.parts() {
            Parts::NaN => f64::NAN,
            Parts::PositiveInfinity => f64::INFINITY,
            Parts::NegativeInfinity => f64::NEG_INFINITY,
            Parts::Short(coefficient, 0) => coefficient as f64,
            Parts::Short(..) | Parts::Long(_) => {
                self.to_string().parse().expect("a numeric's text parses as a float")
            }
        }
    }

    /// The float to 15 significant digits, as PostgreSQL casts it.
    pub fn from_f64(value: f64) -> Result<Self> {
        Self::from_float(value, 15)
    }

    /// The float4 to 6 significant digits.
    pub fn from_f32(value: f32) -> Result<Self> {
        Self::from_float(value.into(), 6)
    }

    fn from_float(value: f64, digits: usize) -> Result<Self> {
        if value.is_nan() {
            return Ok(Self::NAN);
        }
        if value.is_infinite() {
            return Ok(if value > 0.0 { Self::INFINITY } else { Self::NEGATIVE_INFINITY });
        }
        // As C's `%g`: `digits` significant digits, without trailing zeros.
        let printed = format!("{value:.*e}", digits - 1);
        let (mantissa, exponent) =
            printed.split_once('e').expect("scientific notation has an exponent");
        let mantissa = mantissa.trim_end_matches('0').trim_end_matches('.');
        Self::parse(&format!("{mantissa}e{exponent}"))
    }
}
