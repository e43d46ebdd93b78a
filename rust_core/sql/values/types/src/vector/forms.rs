//! The forms of a vector. The first two are pgvector's.
//!
//! ```text
//! text    [1,2.5,-3]
//! binary  dimensions u16 | 0 u16 | f32 ..      big endian
//! stored  f32 ..                               little endian
//! ```

use std::sync::Arc;

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};

use super::{DIMENSIONS_MAX, bad_data, check_dimensions, check_element, check_typmod};
use crate::float::{parse_real, write_real};
use crate::lexical::{is_space, too_short};

/// Reads the text form. Fails with 22P02 or 22003, or if the dimensions or elements are invalid.
pub(crate) fn read_text(text: &str, typmod: i32) -> Result<Arc<[f32]>> {
    let invalid = || {
        let message = format!("invalid input syntax for type vector: \"{text}\"");
        Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message)
    };
    let Some(mut rest) = text.trim_start_matches(is_space).strip_prefix('[') else {
        return Err(invalid().with_detail("Vector contents must start with \"[\"."));
    };
    let mut elements = Vec::new();
    let mut is_open = !rest.trim_start_matches(is_space).starts_with(']');
    while is_open {
        check_dimensions(elements.len() + 1)?;
        let end = rest.bytes().position(|byte| byte == b',' || byte == b']');
        let (number, after) = rest.split_at(end.unwrap_or(rest.len()));
        elements.push(read_element(number.trim_matches(is_space)).ok_or_else(invalid)??);
        is_open = after.starts_with(',');
        rest = after.get(1..).ok_or_else(invalid)?;
    }
    check_dimensions(elements.len())?;
    if !rest.trim_start_matches(is_space).is_empty() {
        return Err(invalid().with_detail("Junk after closing right brace."));
    }
    check_typmod(elements.len(), typmod)?;
    Ok(elements.into())
}

/// `None` if the text is no number. Unlike a `real`, an element that is too small becomes 0.
pub(super) fn read_element(text: &str) -> Option<Result<f32>> {
    let value = text.parse().ok().or_else(|| parse_real(text).ok())?;
    if f32::is_infinite(value) && text.bytes().any(|byte| byte.is_ascii_digit()) {
        let message = format!("\"{text}\" is out of range for type vector");
        return Some(Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)));
    }
    Some(check_element(value))
}

/// Appends the text form, which no setting changes.
pub fn write_text(vector: &[f32], out: &mut String) {
    out.push('[');
    for (at, value) in vector.iter().enumerate() {
        if at > 0 {
            out.push(',');
        }
        write_real(*value, 1, out);
    }
    out.push(']');
}

/// Reads the start of the binary form, and returns the dimensions.
pub(super) fn read_header(reader: &mut Reader<'_>, typmod: i32) -> Result<usize> {
    let count = usize::try_from(reader.i16_be().map_err(|_| too_short())?).unwrap_or(0);
    let unused = reader.i16_be().map_err(|_| too_short())?;
    check_dimensions(count)?;
    check_typmod(count, typmod)?;
    if unused != 0 {
        return Err(bad_data(format!("expected unused to be 0, not {unused}")));
    }
    Ok(count)
}

/// Reads the binary form. Fails with 08P01, or if the dimensions or elements are invalid.
pub(crate) fn read_binary(reader: &mut Reader<'_>, typmod: i32) -> Result<Arc<[f32]>> {
    let count = read_header(reader, typmod)?;
    let (elements, _) = reader.take(count * 4).map_err(|_| too_short())?.as_chunks();
    let vector: Arc<[f32]> = elements.iter().copied().map(f32::from_be_bytes).collect();
    vector.iter().try_for_each(|value| check_element(*value).map(drop))?;
    Ok(vector)
}

/// Appends the binary form.
pub(crate) fn write_binary(vector: &[f32], out: &mut Vec<u8>) {
    out.extend_from_slice(&(vector.len() as u16).to_be_bytes());
    out.extend_from_slice(&[0; 2]);
    out.extend(vector.iter().flat_map(|value| value.to_be_bytes()));
}

/// Reads the stored form; `None` if no vector has that size.
pub(crate) fn read_stored(bytes: &[u8]) -> Option<Arc<[f32]>> {
    let (elements, rest) = bytes.as_chunks();
    let is_whole = rest.is_empty() && (1..=DIMENSIONS_MAX).contains(&elements.len());
    is_whole.then(|| elements.iter().copied().map(f32::from_le_bytes).collect())
}

/// Appends the stored form.
pub(crate) fn write_stored(vector: &[f32], out: &mut Vec<u8>) {
    out.extend(vector.iter().flat_map(|value| value.to_le_bytes()));
}
