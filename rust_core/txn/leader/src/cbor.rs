//! Helpers for the CBOR of messages and records: lists, optional values, common fields.

use minicbor::data::Type;
use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};
use phantom_groups::entry::TxnId;
use phantom_mvcc::Mode;
use phantom_types::Notification;

/// Why encoding into a vector cannot fail.
pub const WRITES: &str = "writing to a Vec cannot fail";

/// The result of encoding into a vector.
pub type Written = Result<(), minicbor::encode::Error<std::convert::Infallible>>;
/// An encoder that appends to a vector.
pub type Out<'a> = Encoder<&'a mut Vec<u8>>;
/// The result of decoding.
pub type Read<T> = Result<T, DecodeError>;

/// Writes bytes, or null.
pub fn write_maybe(bytes: Option<&[u8]>, out: &mut Out<'_>) -> Written {
    match bytes {
        Some(bytes) => out.bytes(bytes)?,
        None => out.null()?,
    };
    Ok(())
}

/// Writes an array.
pub fn write_list<T>(
    items: &[T],
    out: &mut Out<'_>,
    mut write: impl FnMut(&T, &mut Out<'_>) -> Written,
) -> Written {
    out.array(items.len() as u64)?;
    items.iter().try_for_each(|item| write(item, out))
}

/// Reads the head of an array of known length.
pub fn counted(input: &mut Decoder<'_>) -> Read<u64> {
    input.array()?.ok_or_else(|| DecodeError::message("array of unknown length"))
}

/// Reads the head of an array, and fails unless it has the expected length.
pub fn expect_fields(input: &mut Decoder<'_>, expected: u64) -> Read<()> {
    match counted(input)? {
        found if found == expected => Ok(()),
        found => {
            Err(DecodeError::message(format!("expected an array of {expected} items, got {found}")))
        }
    }
}

/// Reads an array. Its stated length reserves no more memory than the input could fill.
pub fn list<T>(
    input: &mut Decoder<'_>,
    mut read: impl FnMut(&mut Decoder<'_>) -> Read<T>,
) -> Read<Vec<T>> {
    let count = counted(input)?;
    let left = input.input().len() - input.position();
    let mut items = Vec::with_capacity(usize::try_from(count).unwrap_or(left).min(left));
    for _ in 0..count {
        items.push(read(input)?);
    }
    Ok(items)
}

/// Reads a value that may be null.
pub fn maybe<T>(
    input: &mut Decoder<'_>,
    read: impl FnOnce(&mut Decoder<'_>) -> Read<T>,
) -> Read<Option<T>> {
    if input.datatype()? == Type::Null {
        input.null()?;
        return Ok(None);
    }
    read(input).map(Some)
}

pub(crate) fn read_mode(input: &mut Decoder<'_>) -> Read<Mode> {
    let mode = input.u8()?;
    let known = Mode::ALL.into_iter().find(|known| *known as u8 == mode);
    known.ok_or_else(|| DecodeError::message(format!("unknown lock mode {mode}")))
}

pub(crate) fn read_txn(input: &mut Decoder<'_>) -> Read<TxnId> {
    input.bytes()?.try_into().map_err(|_| DecodeError::message("invalid transaction ID"))
}

/// Writes [[channel, payload]..].
pub fn write_notifications(all: &[Notification], out: &mut Out<'_>) -> Written {
    out.array(all.len() as u64)?;
    all.iter().try_for_each(|it| out.array(2)?.str(&it.channel)?.str(&it.payload).map(drop))
}

/// Reads the output of `write_notifications`.
pub fn read_notifications(input: &mut Decoder<'_>) -> Read<Vec<Notification>> {
    list(input, |input| {
        expect_fields(input, 2)?;
        let (channel, payload) = (input.str()?, input.str()?);
        let valid = Notification::new(channel, payload).ok();
        let valid = valid.filter(|_| !channel.contains('\0') && !payload.contains('\0'));
        valid.ok_or_else(|| minicbor::decode::Error::message("an invalid notification"))
    })
}
