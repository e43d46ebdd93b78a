//! `bit` and `bit varying`.
//!
//! A value is packed as groups of seven bits, each in a byte whose highest bit is set, and then the number of
//! used bits in the last group. A bit string thus sorts before all strings of which it is a prefix.

use phantom_base::{Error, Result, SqlState, sqlstate};

use crate::lexical::too_short;
use crate::{Datum, TypeId};

/// `string_data_length_mismatch`, which only bit strings raise.
pub const LENGTH_MISMATCH: SqlState = SqlState(*b"22026");

const GROUP_BITS: usize = 7;
const GROUP: u8 = 0x80;

/// The number of bits of a packed value.
pub fn len(packed: &[u8]) -> usize {
    let (last, groups) = packed.split_last().expect("the bits were validated");
    groups.len() * GROUP_BITS + usize::from(*last) - GROUP_BITS
}

/// The bytes that hold the bits. Their other bits are the same in all values of one length.
pub fn groups(packed: &[u8]) -> &[u8] {
    &packed[..packed.len() - 1]
}

pub(crate) fn is_valid(packed: &[u8]) -> bool {
    packed.split_last().is_some_and(|(last, groups)| {
        let least = if groups.is_empty() { 7 } else { 1 };
        (least..=7).contains(last) && groups.iter().all(|group| *group >= GROUP)
    })
}

/// The bits of a stored bit string.
pub fn unpack(packed: &[u8]) -> impl DoubleEndedIterator<Item = bool> + ExactSizeIterator + Clone {
    (0..len(packed))
        .map(|at| packed[at / GROUP_BITS] >> (GROUP_BITS - 1 - at % GROUP_BITS) & 1 == 1)
}

/// The stored form of a bit string.
pub fn pack(bits: impl IntoIterator<Item = bool>) -> Vec<u8> {
    let (mut out, mut used) = (Vec::new(), GROUP_BITS);
    for bit in bits {
        if used == GROUP_BITS {
            out.push(GROUP);
            used = 0;
        }
        used += 1;
        *out.last_mut().expect("a group was begun") |= u8::from(bit) << (GROUP_BITS - used);
    }
    out.push(used as u8);
    out
}

/// The value of type `bit` with these bits.
pub fn bit_datum(bits: impl IntoIterator<Item = bool>) -> Datum {
    Datum::packed(TypeId::BIT, pack(bits))
}

/// Applies a type modifier. Only an explicit cast may cut a value, or pad a `bit` with zeros.
pub fn fit(packed: &[u8], (ty, typmod): (TypeId, i32), is_explicit: bool) -> Result<Datum> {
    let actual = len(packed);
    let wanted = usize::try_from(typmod)
        .ok()
        .filter(|length| *length < actual || *length > actual && ty == TypeId::BIT);
    match wanted {
        None => Ok(Datum::packed(ty, packed)),
        Some(wanted) if is_explicit => {
            Ok(Datum::packed(ty, pack(unpack(packed).chain(std::iter::repeat(false)).take(wanted))))
        }
        Some(_) if ty == TypeId::BIT => {
            let message = format!("bit string length {actual} does not match type bit({typmod})");
            Err(Error::new(LENGTH_MISMATCH, message))
        }
        Some(_) => {
            let message = format!("bit string too long for type bit varying({typmod})");
            Err(Error::new(sqlstate::STRING_DATA_RIGHT_TRUNCATION, message))
        }
    }
}

/// Reads binary digits, which may follow a `b`, or hexadecimal ones behind an `x`.
pub(crate) fn read_text(text: &str) -> Result<Vec<u8>> {
    let (digits, width, name) = match text.strip_prefix(['x', 'X']) {
        Some(digits) => (digits, 4, "hexadecimal"),
        None => (text.strip_prefix(['b', 'B']).unwrap_or(text), 1, "binary"),
    };
    if let Some(wrong) = digits.chars().find(|c| !c.is_digit(1 << width)) {
        let message = format!("\"{wrong}\" is not a valid {name} digit");
        return Err(Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message));
    }
    let digits = digits.chars().filter_map(|c| c.to_digit(16));
    Ok(pack(digits.flat_map(|digit| (0..width).rev().map(move |at| digit >> at & 1 == 1))))
}

/// Appends the number of bits, and the bits in bytes.
pub(crate) fn write_binary(packed: &[u8], out: &mut Vec<u8>) {
    out.extend((len(packed) as u32).to_be_bytes());
    let start = out.len();
    out.resize(start + len(packed).div_ceil(8), 0);
    for (at, bit) in unpack(packed).enumerate() {
        out[start + at / 8] |= u8::from(bit) << (7 - at % 8);
    }
}

pub(crate) fn read_binary(bytes: &[u8]) -> Result<Vec<u8>> {
    let (count, bytes) = bytes.split_first_chunk().ok_or_else(too_short)?;
    let count = u32::from_be_bytes(*count) as usize;
    if count.div_ceil(8) != bytes.len() {
        let message = "invalid length in external bit string";
        return Err(Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message));
    }
    Ok(pack((0..count).map(|at| bytes[at / 8] >> (7 - at % 8) & 1 == 1)))
}
