//! Rows packed into one `bytea` value, so that a session can pass them to a query as a parameter.
//!
//! Each row is its length as a little-endian `u32`, followed by the row in the codec of tables.

use phantom_base::{Error, Result};
use phantom_types::codec::row::RowLayout;
use phantom_types::{Batch, Datum, TypeId};

use crate::builtins::definition::{Function, set_function};
use crate::builtins::sets::{MaterializedRows, RowsFn};
use crate::oids;

/// The layout of packed rows. No table has a column of `void`, whose value is an empty text.
fn layout_of(types: &[TypeId]) -> RowLayout {
    let stored = |ty: &TypeId| if *ty == TypeId::VOID { TypeId::TEXT } else { *ty };
    RowLayout::new(&types.iter().map(stored).collect::<Vec<_>>())
}

/// Packs rows whose columns have these types.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn pack_rows<'a>(types: &[TypeId], rows: impl Iterator<Item = &'a [Datum]>) -> Result<Datum> {
    let layout = layout_of(types);
    let (mut packed, mut encoded) = (Vec::new(), Vec::new());
    for row in rows {
        encoded.clear();
        layout.encode(row, &mut encoded)?;
        packed.extend((encoded.len() as u32).to_le_bytes());
        packed.extend(&encoded);
    }
    Ok(Datum::Bytes(packed.into()))
}

/// Yields the rows that `pack_rows` has packed.
pub(crate) const UNPACK: RowsFn = |types, arguments, _| {
    let malformed = || Error::internal("packed rows are malformed");
    let [Datum::Bytes(packed)] = arguments else { return Err(malformed()) };
    let (layout, mut rows, mut rest) = (layout_of(types), Batch::with_types(types), &**packed);
    while let Some((length, after)) = rest.split_first_chunk() {
        let length = u32::from_le_bytes(*length) as usize;
        let (row, after) = after.split_at_checked(length).ok_or_else(malformed)?;
        rows.push_row(&layout.open(row)?.values(layout.defaults())?);
        rest = after;
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    set_function("(bytea) -> record set", UNPACK).oid(oids::PACKED_ROWS),
];
