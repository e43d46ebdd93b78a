//! The codecs of a transaction's uncommitted rows: [[key, row | null, version seen]..].
//!
//! A derived codec would nest the fields of `Own` in an array of their own.

use std::borrow::Cow;

use minicbor::bytes::ByteSlice;
use minicbor::encode::Write;
use minicbor::{Decoder, Encoder};
use phantom_base::Timestamp;
use phantom_base::cbor::field::{NotByte, read_list};
use phantom_base::cbor::{Field, Read, Written, ensure};
use phantom_base::sync::Arc;
use phantom_mvcc::{BufferedRow, Mode, Overlay};

/// The rows of one statement.
pub struct Writes<'a>(pub Cow<'a, [(Vec<u8>, BufferedRow)]>);

/// Like `Writes`, and each row ends with the mode of its lock.
pub struct LockedWrites<'a>(pub Cow<'a, [(Vec<u8>, BufferedRow, Mode)]>);

/// All rows of a transaction in one group.
pub struct BufferedWrites<'a>(pub Cow<'a, Overlay>);

impl NotByte for Writes<'_> {}
impl NotByte for LockedWrites<'_> {}
impl NotByte for BufferedWrites<'_> {}

fn sent<'a>(
    key: &'a [u8],
    own: &'a BufferedRow,
) -> (&'a ByteSlice, Option<&'a ByteSlice>, Timestamp) {
    (key.into(), own.row.as_deref().map(Into::into), own.seen)
}

fn received(
    (key, row, seen): (&ByteSlice, Option<&ByteSlice>, Timestamp),
) -> (Vec<u8>, BufferedRow) {
    (key.to_vec(), BufferedRow { row: row.map(|row| Arc::from(&**row)), seen })
}

impl<C> Field<C> for Writes<'_> {
    fn write<W: Write>(&self, out: &mut Encoder<W>, _: &mut C) -> Written<W> {
        out.array(self.0.len() as u64)?;
        self.0.iter().try_for_each(|(key, own)| out.encode(sent(key, own))?.ok())
    }

    fn read(input: &mut Decoder<'_>, _: &mut C) -> Read<Self> {
        Ok(Self(read_list(input, |input| input.decode().map(received))?.into()))
    }
}

impl<C> Field<C> for LockedWrites<'_> {
    fn write<W: Write>(&self, out: &mut Encoder<W>, _: &mut C) -> Written<W> {
        out.array(self.0.len() as u64)?;
        self.0.iter().try_for_each(|(key, own, mode)| {
            let (key, row, seen) = sent(key, own);
            out.encode((key, row, seen, mode))?.ok()
        })
    }

    fn read(input: &mut Decoder<'_>, _: &mut C) -> Read<Self> {
        let writes = read_list(input, |input| {
            let (key, row, seen, mode) = input.decode()?;
            let (key, own) = received((key, row, seen));
            Ok((key, own, mode))
        });
        Ok(Self(writes?.into()))
    }
}

impl<C> Field<C> for BufferedWrites<'_> {
    fn write<W: Write>(&self, out: &mut Encoder<W>, _: &mut C) -> Written<W> {
        out.array(self.0.len() as u64)?;
        self.0.iter().try_for_each(|(key, own)| out.encode(sent(key, own))?.ok())
    }

    fn read(input: &mut Decoder<'_>, context: &mut C) -> Read<Self> {
        let mut overlay = Overlay::default();
        for (key, BufferedRow { row, seen }) in Writes::read(input, context)?.0.into_owned() {
            let is_consistent = overlay.get(&key).is_none() && overlay.allows(&key, seen);
            ensure(is_consistent, "inconsistent uncommitted rows")?;
            overlay.write(key, row, seen);
        }
        Ok(Self(Cow::Owned(overlay)))
    }
}
