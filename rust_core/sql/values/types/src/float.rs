//! float8 and float4 as text.
//!
//! With `extra_float_digits` above 0 (the default), the output is the shortest decimal that reads
//! back as the same value, and the closest one if there are several. Like PostgreSQL, it skips
//! decimals that lie exactly halfway to a neighbouring float, although they would read back too.

use std::cmp::Ordering;
use std::fmt::Write as _;
use std::ops::Neg;
use std::str::FromStr;

use phantom_base::{Error, Result, sqlstate};

use crate::TypeId;
use crate::lexical::{TO_STRING, invalid_input, is_space};

const DIGITS: i32 = 15;
const REAL_DIGITS: i32 = 6;
/// Decimals of up to 17 digits lie half way between floats only within these magnitudes.
const HALF_WAY_MIN: f64 = 1e15;
const HALF_WAY_MAX: f64 = 1e42;
/// A fraction with more binary digits than this has over 17 decimal digits, so no short decimal is
/// halfway to it.
const FRACTIONS: f64 = 131_072.0;
/// The same two bounds for float4, whose longest texts have 9 digits.
const REAL_HALF_WAY_MIN: f32 = 4e6;
const REAL_HALF_WAY_MAX: f32 = 1e19;

/// Reads `float8in`'s syntax. Fails with 22P02 for bad syntax, and with 22003 on overflow or
/// underflow.
pub fn parse_float(text: &str) -> Result<f64> {
    parse(text, TypeId::FLOAT8, |value| value, |value| (value == 0.0, value.is_infinite()))
}

/// The same for `float4in`.
pub fn parse_real(text: &str) -> Result<f32> {
    parse(text, TypeId::FLOAT4, |value| value as f32, |value| (value == 0.0, value.is_infinite()))
}

/// Reads a float of either width. `narrow` converts a value written in C-only syntax, and `classify` returns
/// whether a value is zero and whether it is infinite.
fn parse<T: FromStr + Neg<Output = T> + Copy>(
    text: &str,
    ty: TypeId,
    narrow: impl Fn(f64) -> T,
    classify: impl Fn(T) -> (bool, bool),
) -> Result<T> {
    let trimmed = text.trim_matches(is_space);
    let unsigned = trimmed.strip_prefix(['+', '-']).unwrap_or(trimmed);
    let as_c = || {
        let value = narrow(c_forms(unsigned)?);
        Some(if trimmed.starts_with('-') { -value } else { value })
    };
    let Some(value) = trimmed.parse::<T>().ok().or_else(as_c) else {
        return Err(invalid_input(ty, text));
    };

    // Infinity and NaN are valid when spelled out.
    if unsigned.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return Ok(value);
    }

    // A written number must not overflow to infinity or underflow to zero.
    let exponent: &[char] = if unsigned.starts_with("0x") || unsigned.starts_with("0X") {
        &['p', 'P']
    } else {
        &['e', 'E']
    };
    let mantissa = unsigned.split(exponent).next().unwrap_or("");
    let is_digit = |c: char| c.is_ascii_hexdigit() && c != '0';
    let (is_zero, is_infinite) = classify(value);
    let has_underflowed = is_zero && mantissa.chars().any(is_digit);
    if is_infinite || has_underflowed {
        return Err(Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            format!("\"{trimmed}\" is out of range for type {}", ty.sql_name()),
        ));
    }
    Ok(value)
}

/// Parses the forms that C's `strtod` accepts and Rust does not: `0x1f`, `0x1.8p3`, `nan(1)`.
fn c_forms(unsigned: &str) -> Option<f64> {
    let lower = unsigned.to_ascii_lowercase();
    if let Some(note) = lower.strip_prefix("nan(").and_then(|rest| rest.strip_suffix(')')) {
        let is_note = note.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        return is_note.then_some(f64::NAN);
    }
    let hexadecimal = lower.strip_prefix("0x")?;
    let (digits, power) = hexadecimal.split_once('p').unwrap_or((hexadecimal, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut power = exponent(power)?;
    let mut mantissa: u64 = 0;
    for digit in whole.chars().chain(fraction.chars()) {
        let digit = u64::from(digit.to_digit(16)?);
        if mantissa >> 59 == 0 {
            mantissa = mantissa << 4 | digit;
        } else {
            // The digit matters only for rounding, so keep it as a sticky bit.
            mantissa |= u64::from(digit != 0);
            power = power.saturating_add(4);
        }
    }
    if mantissa == 0 {
        return Some(0.0);
    }
    let places = i32::try_from(fraction.len()).ok()?;
    power = power.saturating_sub(places.checked_mul(4)?);
    // Scale in two steps, because the power alone may underflow.
    let half = power.clamp(-2200, 2200) / 2;
    let rest = power.clamp(-2200, 2200) - half;
    Some(mantissa as f64 * 2f64.powi(half) * 2f64.powi(rest))
}

/// A decimal exponent: a sign and digits, however many.
fn exponent(text: &str) -> Option<i32> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned.is_empty() || !unsigned.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    // Saturate: any exponent beyond a float's range gives the same result.
    let size = unsigned.parse().unwrap_or(i32::MAX);
    Some(if text.starts_with('-') { -size } else { size })
}

/// Appends the text of a float.
pub fn write_float(value: f64, extra_float_digits: i32, out: &mut String) {
    if value.is_nan() {
        return out.push_str("NaN");
    }
    if value.is_infinite() {
        return out.push_str(if value > 0.0 { "Infinity" } else { "-Infinity" });
    }
    if extra_float_digits > 0 {
        write_scientific(&shortest(value), DIGITS, out);
    } else {
        let digits = (DIGITS + extra_float_digits).max(1);
        write_scientific(&format!("{value:.*e}", digits as usize - 1), digits, out);
    }
}

/// Appends a float as C's `%g` does, with six digits.
pub fn write_short_float(value: f64, out: &mut String) {
    if value.is_finite() {
        write_scientific(&format!("{value:.5e}"), REAL_DIGITS, out);
    } else {
        out.push_str(if value.is_nan() {
            "nan"
        } else if value > 0.0 {
            "inf"
        } else {
            "-inf"
        });
    }
}

/// Appends the text of a float4.
pub(crate) fn write_real(value: f32, extra_float_digits: i32, out: &mut String) {
    if !value.is_finite() {
        return write_float(value.into(), extra_float_digits, out);
    }
    if extra_float_digits > 0 {
        write_scientific(&shortest_real(value), REAL_DIGITS, out);
    } else {
        let digits = (REAL_DIGITS + extra_float_digits).max(1);
        write_scientific(&format!("{value:.*e}", digits as usize - 1), digits, out);
    }
}

/// Like `shortest`, for a float4.
fn shortest_real(value: f32) -> String {
    let mut text = format!("{value:e}");
    let digits = text.bytes().take_while(|&byte| byte != b'e').filter(u8::is_ascii_digit).count();
    if value.fract() != 0.0 && (f64::from(value) * FRACTIONS).fract() == 0.0 {
        // Ties go to the even digit.
        let even = format!("{value:.*e}", digits - 1);
        text = if even.parse() == Ok(value) { even } else { text };
    }
    if !(REAL_HALF_WAY_MIN..REAL_HALF_WAY_MAX).contains(&value.abs()) {
        return text;
    }
    let is_half_way = |text: &str| {
        let (more, less) = neighbours(text);
        [more, less].iter().any(|text| text.parse() != Ok(value.abs()))
    };
    (digits..=9)
        .map(|digits| format!("{value:.*e}", digits - 1))
        .find(|longer| longer.parse() == Ok(value) && !is_half_way(longer))
        .unwrap_or(text)
}

/// `d.ddde-x` with the fewest digits.
fn shortest(value: f64) -> String {
    let text = format!("{value:e}");
    let magnitude = value.abs();
    // Whole numbers are printed as they are; other long fractions of two are never half way.
    let plain = magnitude < HALF_WAY_MIN && value.fract() == 0.0;
    if plain || magnitude >= HALF_WAY_MAX || (value * FRACTIONS).fract() != 0.0 {
        return text;
    }
    let digits = text.bytes().take_while(|&byte| byte != b'e').filter(u8::is_ascii_digit).count();
    // Ties go to the even digit.
    let even = format!("{value:.*e}", digits - 1);
    let text = if even.parse() == Ok(value) { even } else { text };
    if value.to_bits() & 1 != 0 || magnitude < HALF_WAY_MIN || !is_half_way(&text, value) {
        return text;
    }
    // More digits until they are no longer half way to a neighbour.
    (digits..=17)
        .map(|digits| format!("{value:.digits$e}"))
        .find(|longer| longer.parse() == Ok(value) && !is_half_way(longer, value))
        .unwrap_or(text)
}

/// Whether a number just above or below `text` parses to a float other than `value`.
fn is_half_way(text: &str, value: f64) -> bool {
    let (more, less) = neighbours(text);
    [more, less].iter().any(|text| text.parse() != Ok(value.abs()))
}

/// The magnitudes just above and just below that of a number in scientific notation.
fn neighbours(text: &str) -> (String, String) {
    let (mantissa, exponent) = text.split_once('e').expect("scientific notation has an exponent");
    let digits = mantissa.trim_start_matches('-').replace('.', "");
    let exponent: i32 = exponent.parse().expect("a printed exponent is an integer");
    let scale = exponent - (digits.len() as i32 - 1);
    // The shortest digits never end in 0, but padded ones may. The decrement then borrows from an
    // earlier digit.
    let whole: u64 = digits.parse().expect("at most 18 digits");
    let zeros = "0".repeat(60);
    let nines = "9".repeat(61);
    (format!("{whole}{zeros}1e{}", scale - 61), format!("{}{nines}e{}", whole - 1, scale - 61))
}

/// Rewrites a number in scientific notation as C's `%g` would with `digits_max` digits.
fn write_scientific(text: &str, digits_max: i32, out: &mut String) {
    let (mantissa, exponent) = text.split_once('e').expect("scientific notation has an exponent");
    let exponent: i32 = exponent.parse().expect("a printed exponent is an integer");
    let (negative, mantissa) = match mantissa.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, mantissa),
    };
    if negative {
        out.push('-');
    }

    // Keep the exponent only for very small or large values. Otherwise move the point.
    let (first, rest) = mantissa.split_at(1);
    let rest = rest.trim_start_matches('.').trim_end_matches('0');
    if exponent < -4 || exponent >= digits_max {
        out.push_str(first);
        if !rest.is_empty() {
            out.push('.');
            out.push_str(rest);
        }
        let sign = if exponent < 0 { '-' } else { '+' };
        write!(out, "e{sign}{:02}", exponent.abs()).expect(TO_STRING);
    } else if exponent < 0 {
        out.push_str("0.");
        out.extend(std::iter::repeat_n('0', (-exponent - 1) as usize));
        out.push_str(first);
        out.push_str(rest);
    } else {
        let before = exponent as usize;
        out.push_str(first);
        out.push_str(&rest[..before.min(rest.len())]);
        out.extend(std::iter::repeat_n('0', before.saturating_sub(rest.len())));
        if rest.len() > before {
            out.push('.');
            out.push_str(&rest[before..]);
        }
    }
}

/// Orders vectors element by element, then the shorter first.
pub fn compare_vectors(a: &[f32], b: &[f32]) -> Ordering {
    let mut orders = a.iter().zip(b).map(|(a, b)| compare_floats((*a).into(), (*b).into()));
    orders.find(|order| order.is_ne()).unwrap_or(a.len().cmp(&b.len()))
}

/// PostgreSQL's order of floats: NaN is the greatest and equals itself, -0 equals 0.
pub fn compare_floats(a: f64, b: f64) -> Ordering {
    a.partial_cmp(&b).unwrap_or_else(|| a.is_nan().cmp(&b.is_nan()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(value: f64, extra_float_digits: i32) -> String {
        let mut out = String::new();
        write_float(value, extra_float_digits, &mut out);
        out
    }

    #[test]
    fn floats_are_printed_as_postgresql_prints_them() {
        for (value, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (0.1, "0.1"),
            (1e-5, "1e-05"),
            (0.0001, "0.0001"),
            (1e15, "1e+15"),
            (123_456_789_012_345.0, "123456789012345"),
            (1e23, "9.999999999999999e+22"),
            (4_611_686_016_279_904_256.0, "4.6116860162799043e+18"),
            (f64::from_bits(0x4309_9999_9999_999a), "900719925474099.2"),
            (5e-324, "5e-324"),
            (f64::MAX, "1.7976931348623157e+308"),
            (f64::NEG_INFINITY, "-Infinity"),
        ] {
            assert_eq!(shown(value, 1), text);
        }
        assert_eq!(shown(0.1 + 0.2, 0), "0.3");
        assert_eq!(shown(0.1 + 0.2, 1), "0.30000000000000004");
        assert_eq!(shown(1234.5678, -11), "1235");
        assert_eq!(shown(1234.5678, -15), "1e+03");
    }

    #[test]
    fn parsing_accepts_only_representable_floats() {
        assert_eq!(parse_float(" 1.5e3 ").unwrap(), 1500.0);
        assert!(parse_float("nan").unwrap().is_nan());
        assert!(parse_float("nan(1_a)").unwrap().is_nan());
        for (text, value) in [
            ("0x10", 16.0),
            ("-0X1F", -31.0),
            ("0x1.8p3", 12.0),
            ("0x.8", 0.5),
            ("0x1p-1074", 5e-324),
            ("0x0p9999", 0.0),
            ("0x1fffffffffffff8", 144_115_188_075_855_864.0),
            ("0x20000000000001000000000001", 2f64.powi(101) + 2f64.powi(49)),
        ] {
            assert_eq!(parse_float(text).unwrap(), value, "{text}");
        }
        for (text, code) in [
            ("1e400", "22003"),
            ("1e-400", "22003"),
            ("", "22P02"),
            ("1x", "22P02"),
            ("0x", "22P02"),
            ("0xg", "22P02"),
            ("0x1p", "22P02"),
            ("0x1p1024", "22003"),
            ("0x1p-1090", "22003"),
            ("nan(-)", "22P02"),
        ] {
            assert_eq!(parse_float(text).unwrap_err().sqlstate.as_str(), code, "{text}");
        }
    }
}
