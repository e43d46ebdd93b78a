//! Batches as bytes, for spill files. These never outlive the process, so the format may change.
//!
//! ```text
//! batch    rows u32 | column ..
//! column   value ..
//! value    00 for NULL, or 01 | length u32 if the type's varies | bytes, as `value` defines them
//! ```

use phantom_base::bytes::Reader;

use super::value::{fixed_width, read_fixed, read_variable, write_fixed, write_variable};
use crate::{Batch, Column, TypeId};

/// Appends the rows of columns.
pub fn encode(columns: &[Column], rows: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(&u32::try_from(rows).expect("a batch is small").to_le_bytes());
    for column in columns {
        let width = fixed_width(column.ty());
        for value in (0..rows).map(|row| column.value(row)) {
            out.push(u8::from(!value.is_null()));
            match width {
                _ if value.is_null() => {}
                Some(width) => write_fixed(value, width, out),
                None => {
                    out.extend_from_slice(&[0; 4]);
                    let start = out.len();
                    write_variable(value, out);
                    let len = u32::try_from(out.len() - start).expect("a value is below 4 GiB");
                    out[start - 4..start].copy_from_slice(&len.to_le_bytes());
                }
            }
        }
    }
}

/// Reads a batch of these types; `None` if the bytes are malformed.
pub fn decode(types: &[TypeId], bytes: &[u8]) -> Option<Batch> {
    let mut reader = Reader::new(bytes);
    let rows = reader.u32().ok()? as usize;
    let columns = types.iter().map(|ty| decode_column(*ty, rows, &mut reader));
    let columns = columns.collect::<Option<_>>()?;
    reader.is_empty().then(|| Batch::new(columns, rows))
}

fn decode_column(ty: TypeId, rows: usize, reader: &mut Reader<'_>) -> Option<Column> {
    let (width, is_text) = (fixed_width(ty), ty.is_text());
    let mut column = Column::with_capacity(ty, rows.min(reader.rest().len()));
    for _ in 0..rows {
        if reader.u8().ok()? == 0 {
            column.push_null();
        } else if let Some(width) = width {
            column.push(&read_fixed(ty, reader.take(width).ok()?));
        } else {
            let len = reader.u32().ok()? as usize;
            let bytes = reader.take(len).ok()?;
            if is_text {
                column.push_str(std::str::from_utf8(bytes).ok()?);
            } else {
                column.push(&read_variable(ty, bytes)?);
            }
        }
    }
    Some(column)
}
