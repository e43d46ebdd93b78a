//! pgvector's `halfvec`: a vector whose elements have half precision (IEEE 754 binary16).
//!
//! ```text
//! text    as that of `vector`
//! binary  dimensions u16 | 0 u16 | binary16 ..      big endian
//! packed  u16 .., big endian                        its bytes sort like the values, except for -0
//! ```

use std::sync::Arc;

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};

use super::{DIMENSIONS_MAX, check_element, forms, with_type_name};
use crate::float::write_real;
use crate::lexical::too_short;
use crate::{Datum, TypeId};

const SIGN: u16 = 0x8000;
const INFINITY: u16 = 0x7C00;
/// 2^24. The smallest positive binary16 is the reciprocal of this.
const SUBNORMAL_SCALE: f32 = 16_777_216.0;
/// The difference between the exponent biases of `f32` and binary16, shifted to the position of binary16's
/// exponent.
const BIAS_DIFFERENCE: u32 = (127 - 15) << 10;

/// The nearest binary16, ties to even; `None` if that is infinite.
fn narrow(value: f32) -> Option<u16> {
    let (size, bits) = (value.abs(), value.abs().to_bits());
    // A subnormal is a multiple of 2^-24. A normal number loses 13 bits of its mantissa.
    let rounded = if size * SUBNORMAL_SCALE < 1024.0 {
        ((size * SUBNORMAL_SCALE).round_ties_even() as i32).cast_unsigned()
    } else {
        ((bits + 0xFFF + (bits >> 13 & 1)) >> 13) - BIAS_DIFFERENCE
    };
    let rounded = u16::try_from(rounded).ok().filter(|half| *half < INFINITY)?;
    Some(if value.is_sign_negative() { rounded | SIGN } else { rounded })
}

fn widen(half: u16) -> f32 {
    let size = match half & !SIGN {
        small @ ..1024 => f32::from(small) / SUBNORMAL_SCALE,
        INFINITY => f32::INFINITY,
        normal @ ..INFINITY => f32::from_bits((u32::from(normal) + BIAS_DIFFERENCE) << 13),
        _ => f32::NAN,
    };
    if half & SIGN == 0 { size } else { -size }
}

fn halves(packed: &[u8]) -> impl Iterator<Item = u16> {
    let ordered = packed.as_chunks().0.iter().map(|bytes| u16::from_be_bytes(*bytes));
    ordered.map(|bits| if bits & SIGN == 0 { !bits } else { bits ^ SIGN })
}

/// Bytes that compare like a packed value: its own, with 0 in place of -0.
pub(crate) fn sort_key(packed: &[u8]) -> Vec<u8> {
    let ordered = packed.as_chunks().0.iter().map(|bytes| u16::from_be_bytes(*bytes));
    ordered.flat_map(|bits| if bits == !SIGN { SIGN } else { bits }.to_be_bytes()).collect()
}

/// The elements of a packed value.
pub fn unpack(packed: &[u8]) -> Arc<[f32]> {
    halves(packed).map(widen).collect()
}

/// The nearest number of half precision, or the value itself if it is too large for one.
pub(super) fn rounded(value: f32) -> f32 {
    narrow(value).map_or(value, widen)
}

/// Rounds finite elements. Fails with 22003 if one is too large.
pub fn pack(elements: &[f32]) -> Result<Datum> {
    let mut packed = Vec::with_capacity(2 * elements.len());
    for value in elements {
        let half = narrow(*value).ok_or_else(|| {
            let mut text = String::new();
            write_real(*value, 1, &mut text);
            let message = format!("\"{text}\" is out of range for type halfvec");
            Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
        })?;
        packed.extend(if half & SIGN == 0 { half | SIGN } else { !half }.to_be_bytes());
    }
    Ok(Datum::packed(TypeId::HALFVEC, packed))
}

/// Rounds the finite results of a computation.
///
/// # Errors
/// `22003` if one is too large.
pub fn computed(elements: &[f32]) -> Result<Datum> {
    let message = "value out of range: overflow";
    pack(elements).map_err(|_| Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message))
}

/// Whether bytes are a packed value.
pub(crate) fn is_valid(packed: &[u8]) -> bool {
    packed.len().is_multiple_of(2)
        && (1..=DIMENSIONS_MAX).contains(&(packed.len() / 2))
        && halves(packed).all(|half| half & !SIGN < INFINITY)
}

pub(crate) fn read_text(text: &str, typmod: i32) -> Result<Datum> {
    pack(&with_type_name(forms::read_text(text, typmod), TypeId::HALFVEC)?)
}

pub(crate) fn read_binary(reader: &mut Reader<'_>, typmod: i32) -> Result<Datum> {
    let count = with_type_name(forms::read_header(reader, typmod), TypeId::HALFVEC)?;
    let (halves, _) = reader.take(count * 2).map_err(|_| too_short())?.as_chunks();
    let elements = halves.iter().map(|bytes| check_element(widen(u16::from_be_bytes(*bytes))));
    pack(&with_type_name(elements.collect::<Result<Vec<_>>>(), TypeId::HALFVEC)?)
}

pub(crate) fn write_binary(packed: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&((packed.len() / 2) as u16).to_be_bytes());
    out.extend_from_slice(&[0; 2]);
    out.extend(halves(packed).flat_map(u16::to_be_bytes));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_finite_half_survives_and_midpoints_round_to_even() {
        for half in 0..INFINITY {
            assert_eq!(narrow(widen(half)), Some(half));
            let middle = widen(half).midpoint(widen(half + 1).min(65_536.0));
            assert_eq!(narrow(middle), Some(half + half % 2).filter(|even| *even < INFINITY));
        }
    }
}
