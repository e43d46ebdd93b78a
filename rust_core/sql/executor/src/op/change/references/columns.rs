//! Compares the columns of a key in two rows.

use phantom_types::{Datum, codec, format};

/// The key of some columns of a row; `None` with a NULL among them.
pub(super) fn encoded(row: &[Datum], columns: &[u16]) -> Option<Vec<u8>> {
    let mut key = Vec::new();
    for column in columns {
        let value = row.get(usize::from(*column) - 1).filter(|value| !value.is_null())?;
        codec::key::encode_column(value, &mut key);
    }
    Some(key)
}

/// Whether two rows have the same bytes in some columns.
pub(super) fn is_identical(one: &[Datum], other: &[Datum], columns: &[u16]) -> bool {
    let bytes = |row: &[Datum], column: u16| {
        let mut bytes = Vec::new();
        if let Some(value) = row.get(usize::from(column) - 1).filter(|value| !value.is_null()) {
            format::write_binary(value, &mut bytes);
        }
        bytes
    };
    columns.iter().all(|column| bytes(one, *column) == bytes(other, *column))
}
