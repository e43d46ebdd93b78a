//! The changed rows that a leader reports for triggers: `[[table, old row | null, new row | null]..]`.

use crate::cbor::{Out, Read, Written, list, write_list};
use minicbor::bytes::ByteSlice;
use minicbor::{Decode, Decoder, Encode};
use phantom_catalog::never_omitted;
use phantom_types::RowEvent;

#[derive(Encode, Decode)]
struct SentEvent<'a> {
    #[n(0)]
    table: u32,
    #[b(1)]
    old: Option<&'a ByteSlice>,
    #[cbor(b(2), encode_with = "Encode::encode", is_nil = "never_omitted")]
    new: Option<&'a ByteSlice>,
}

pub(super) fn write(events: &[RowEvent], out: &mut Out<'_>) -> Written {
    write_list(events, out, |RowEvent { table, old, new }, out| {
        let [old, new] = [old, new].map(|row| row.as_deref().map(<&ByteSlice>::from));
        out.encode(SentEvent { table: *table, old, new }).map(drop)
    })
}

pub(super) fn read(input: &mut Decoder<'_>) -> Read<Vec<RowEvent>> {
    list(input, |input| {
        let SentEvent { table, old, new } = input.decode()?;
        let [old, new] = [old, new].map(|row| row.map(|row| row.to_vec()));
        Ok(RowEvent { table, old, new })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_keep_their_bytes() {
        let event = |old, new| RowEvent { table: 7, old, new };
        let events = [event(None, Some(vec![1])), event(Some(vec![2]), None)];
        let mut bytes = Vec::new();
        write(&events, &mut Out::new(&mut bytes)).unwrap();
        assert_eq!(bytes, b"\x82\x83\x07\xf6\x41\x01\x83\x07\x41\x02\xf6");
        assert_eq!(read(&mut Decoder::new(&bytes)).unwrap(), events);
    }
}
