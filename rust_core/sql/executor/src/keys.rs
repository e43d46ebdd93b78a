//! Computes the primary key of a new or updated row.

use phantom_base::Result;
use phantom_catalog::Table;
use phantom_types::{Datum, codec};

/// The encoded key of a row of a table with a primary key.
///
/// # Errors
/// `54000` for a key over 8 KiB.
pub fn key_of(table: &Table, row: &[Datum]) -> Result<Vec<u8>> {
    assert!(!table.primary_key.is_empty(), "{} has no key columns", table.name);
    let columns = table.primary_key.iter().map(|attnum| {
        row.get(usize::from(*attnum) - 1).expect("a row has all columns of its table")
    });
    let mut key = Vec::new();
    codec::key::encode(columns, &mut key)?;
    Ok(key)
}

/// The key of the row under `key` after an update.
///
/// # Errors
/// `54000` for a key over 8 KiB.
pub(crate) fn updated_key(table: &Table, key: &[u8], new: &[Datum]) -> Result<Vec<u8>> {
    if table.primary_key.is_empty() {
        Ok(table.updated_row_id_key(key, new))
    } else {
        key_of(table, new)
    }
}
