//! The changed rows that a leader reports for triggers: `[[table, old row | null, new row | null]..]`.

use minicbor::Decoder;
use minicbor::bytes::{ByteSlice, ByteVec};
use phantom_types::RowEvent;

use crate::cbor::{Out, Read, Written, expect_fields, list};

pub(super) fn write(events: &[RowEvent], out: &mut Out<'_>) -> Written {
    out.array(events.len() as u64)?;
    for RowEvent { table, old, new } in events {
        out.array(3)?.u32(*table)?;
        for row in [old, new] {
            out.encode(row.as_deref().map(<&ByteSlice>::from))?;
        }
    }
    Ok(())
}

pub(super) fn read(input: &mut Decoder<'_>) -> Read<Vec<RowEvent>> {
    list(input, |input| {
        expect_fields(input, 3)?;
        let table = input.u32()?;
        let mut row = || input.decode::<Option<ByteVec>>().map(|row| row.map(Vec::from));
        Ok(RowEvent { table, old: row()?, new: row()? })
    })
}
