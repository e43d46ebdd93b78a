//! The encoding of arrays inside rows.
//!
//! ```text
//! shape     u8     how many dimensions; with bit 7, some element is NULL
//! bounds    length i32, lower bound i32, a dimension
//! nulls     with bit 7: (n + 7) / 8 bytes, bit i of byte i / 8 is element i; 1 is NULL
//! elements  of a fixed width: each in order, 0 if NULL
//!           of others: where each ends u32, all of them; then their bytes
//! ```
//!
//! Little endian; `value` defines the bytes of elements. An array without elements is one byte,
//! 0.

use phantom_base::bytes::Reader;

use super::value::{fixed_width, read_fixed, read_variable, write_fixed, write_variable};
use crate::value::array::{Array, DIMENSIONS_MAX, Dimension, count};
use crate::{Column, TypeId};

const HAS_NULLS: u8 = 0x80;

/// Appends an array.
pub(super) fn write(array: &Array, out: &mut Vec<u8>) {
    let elements = array.elements();
    let has_nulls = elements.nulls().any();
    out.push(array.dimensions().len() as u8 | if has_nulls { HAS_NULLS } else { 0 });
    for dimension in array.dimensions() {
        out.extend_from_slice(&dimension.length.to_le_bytes());
        out.extend_from_slice(&dimension.lower.to_le_bytes());
    }
    if has_nulls {
        let start = out.len();
        out.resize(start + array.len().div_ceil(8), 0);
        for row in (0..array.len()).filter(|&row| elements.is_null(row)) {
            out[start + row / 8] |= 1 << (row % 8);
        }
    }
    if let Some(width) = fixed_width(elements.ty()) {
        (0..array.len()).for_each(|row| write_fixed(elements.value(row), width, out));
        return;
    }
    let ends = out.len();
    out.resize(ends + array.len() * 4, 0);
    let start = out.len();
    for row in 0..array.len() {
        write_variable(elements.value(row), out);
        // Rows are far smaller than 4 GiB; the size is checked once the whole row is written.
        let end = (out.len() - start) as u32;
        out[ends + row * 4..ends + row * 4 + 4].copy_from_slice(&end.to_le_bytes());
    }
}

/// Reads an array of type `ty`; `None` if the bytes are malformed.
pub(super) fn read(ty: TypeId, bytes: &[u8]) -> Option<Array> {
    let mut reader = Reader::new(bytes);
    let shape = reader.u8().ok()?;
    let dimensions = usize::from(shape & !HAS_NULLS);
    if dimensions > DIMENSIONS_MAX {
        return None;
    }
    let mut bounds = Vec::with_capacity(dimensions);
    for _ in 0..dimensions {
        bounds.push(Dimension { length: reader.i32().ok()?, lower: reader.i32().ok()? });
    }

    // The bitmap is present only if there are NULLs.
    let elements = count(&bounds).ok()?;
    let nulls = if shape & HAS_NULLS == 0 { 0 } else { elements.div_ceil(8) };
    let nulls = reader.take(nulls).ok()?;
    let is_null = |row: usize| nulls.get(row / 8).is_some_and(|byte| byte >> (row % 8) & 1 == 1);

    // Each element has a slot: its value if the width is fixed, or else its end offset.
    let element_type = ty.element()?;
    let width = fixed_width(element_type);
    let slots = reader.take(elements.checked_mul(width.unwrap_or(4))?).ok()?;
    let mut column = Column::with_capacity(element_type, elements);
    let mut start = 0;
    for (row, slot) in slots.chunks_exact(width.unwrap_or(4)).enumerate() {
        let value = if width.is_some() {
            read_fixed(element_type, slot)
        } else {
            let end = u32::from_le_bytes(slot.try_into().ok()?) as usize;
            let value = reader.rest().get(start..end)?;
            start = end;
            if is_null(row) {
                column.push_null();
                continue;
            }
            read_variable(element_type, value)?
        };
        if is_null(row) {
            column.push_null();
        } else {
            column.push(&value);
        }
    }

    // No bytes may be left over.
    let is_consumed =
        width.is_some() && reader.is_empty() || width.is_none() && start == reader.rest().len();
    is_consumed.then(|| Array::new(ty, bounds, column).ok()).flatten()
}
