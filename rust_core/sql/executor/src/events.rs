//! Reports the changed rows of watched tables. The session fires their triggers after the statement.

use phantom_base::Result;
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, RowEvent};

/// The event for a row's old and new values.
///
/// # Errors
/// `54000` for a row that is too long.
pub(crate) fn event(
    (table, layout): (u32, &RowLayout),
    old: Option<&[Datum]>,
    new: Option<&[Datum]>,
) -> Result<RowEvent> {
    let encoded = |values: &[Datum]| {
        let mut row = Vec::new();
        layout.encode(values, &mut row).map(|()| row)
    };
    Ok(RowEvent { table, old: old.map(encoded).transpose()?, new: new.map(encoded).transpose()? })
}
