//! The codec of `#[cbor(with = "field")]`.
//!
//! It differs from `minicbor`'s own in four ways. It runs the checks of each record inside a value.
//! It writes bytes as a byte string at any depth. It knows `Arc`. And it allocates a list once.

use std::borrow::Cow;

use minicbor::data::Type;
use minicbor::encode::Write;
use minicbor::{Decoder, Encode, Encoder};

use super::{Malformed, Read, Written, array_length, wrong_length};
use crate::sync::Arc;
use crate::{GroupId, LogIndex, NodeId, Term, Timestamp};

/// The most that a list reserves before its items have been read.
const RESERVED_BYTES_MAX: usize = 1 << 20;

/// A value inside a record. `C` is the context of the codec.
pub trait Field<C>: NotByte + Sized {
    /// Encodes the value.
    fn write<W: Write>(&self, out: &mut Encoder<W>, context: &mut C) -> Written<W>;

    /// Decodes and checks a value.
    fn read(input: &mut Decoder<'_>, context: &mut C) -> Read<Self>;
}

/// Every `Field` has this trait and `u8` lacks it, so that lists of bytes can have their own codec.
pub trait NotByte {}

impl<T> NotByte for Vec<T> {}
impl<T> NotByte for Box<T> {}
impl<T> NotByte for Option<T> {}
impl<T: ?Sized> NotByte for Arc<T> {}
impl<T: ToOwned + ?Sized> NotByte for Cow<'_, T> {}
impl<const N: usize> NotByte for [u8; N] {}
impl<T, U> NotByte for (T, U) {}
impl<T, U, V> NotByte for (T, U, V) {}

/// Encodes a field.
pub fn encode<C, T: Field<C>, W: Write>(
    value: &T,
    out: &mut Encoder<W>,
    context: &mut C,
) -> Written<W> {
    value.write(out, context)
}

/// Decodes a field. The error for an unknown variant loses its kind, by which a derived decoder
/// would recognize it and read the field as absent.
pub fn decode<C, T: Field<C>>(input: &mut Decoder<'_>, context: &mut C) -> Read<T> {
    T::read(input, context).map_err(without_variant)
}

#[cold]
fn without_variant(error: Malformed) -> Malformed {
    if error.is_unknown_variant() { Malformed::message(error) } else { error }
}

/// Encodes a field that is not part of a derived record.
pub struct Of<'a, T>(pub &'a T);

impl<C, T: Field<C>> Encode<C> for Of<'_, T> {
    fn encode<W: Write>(&self, out: &mut Encoder<W>, context: &mut C) -> Written<W> {
        self.0.write(out, context)
    }
}

/// Reads an array. Its stated length reserves no more items than the input could fill.
pub fn read_list<'b, T>(
    input: &mut Decoder<'b>,
    mut read: impl FnMut(&mut Decoder<'b>) -> Read<T>,
) -> Read<Vec<T>> {
    let count = array_length(input)?;
    let left = input.input().len() - input.position();
    // The count may be false, so it reserves no more than the input could fill, nor a large buffer.
    let reserved_max = left.min(RESERVED_BYTES_MAX / size_of::<T>().max(1));
    let mut items = Vec::with_capacity(usize::try_from(count).unwrap_or(left).min(reserved_max));
    for _ in 0..count {
        items.push(read(input)?);
    }
    Ok(items)
}

crate::cbor_scalars!(bool, u16, u32, u64, usize, i32, i64, f32, f64, String);
crate::cbor_scalars!(GroupId, LogIndex, NodeId, Term, Timestamp);

/// Implements `Field` for a container, given its generic parameters and the bodies of the methods.
macro_rules! container {
    (
        [$($parameters:tt)*] $type:ty,
        |$value:ident, $out:ident, $context:pat_param| $write:expr,
        |$input:ident, $read_context:pat_param| $read:expr
    ) => {
        impl<C, $($parameters)*> Field<C> for $type {
            fn write<W: Write>(&self, $out: &mut Encoder<W>, $context: &mut C) -> Written<W> {
                let $value = self;
                $write
            }

            fn read($input: &mut Decoder<'_>, $read_context: &mut C) -> Read<Self> {
                $read
            }
        }
    };
}

macro_rules! tuples {
    ($($length:literal: ($($item:ident $at:tt),+)),+) => {$(
        container!(
            [$($item: Field<C>),+] ($($item,)+),
            |tuple, out, context| {
                out.array($length)?;
                $(tuple.$at.write(out, context)?;)+
                Ok(())
            },
            |input, context| match array_length(input)? {
                $length => Ok(($($item::read(input, context)?,)+)),
                fields => Err(wrong_length("tuple", fields)),
            }
        );
    )+};
}

fn write_list<C, T: Field<C>, W: Write>(
    items: &[T],
    out: &mut Encoder<W>,
    context: &mut C,
) -> Written<W> {
    out.array(items.len() as u64)?;
    items.iter().try_for_each(|item| item.write(out, context))
}

container!([] Vec<u8>, |bytes, out, _| out.bytes(bytes)?.ok(), |input, _| Ok(input.bytes()?.into()));
container!([] Arc<[u8]>, |bytes, out, _| out.bytes(bytes)?.ok(), |input, _| Ok(input.bytes()?.into()));
container!([] Arc<str>, |text, out, _| out.str(text)?.ok(), |input, _| Ok(input.str()?.into()));
container!(
    [] Cow<'_, [u8]>,
    |bytes, out, _| out.bytes(bytes)?.ok(),
    |input, _| Ok(input.bytes()?.to_vec().into())
);
container!(
    [const N: usize] [u8; N],
    |bytes, out, _| out.bytes(bytes)?.ok(),
    |input, _| input.bytes()?.try_into().map_err(|_| Malformed::message("an ID of the wrong length"))
);
container!(
    [T: Field<C> + NotByte] Vec<T>,
    |items, out, context| write_list(items, out, context),
    |input, context| read_list(input, |input| T::read(input, context))
);
container!(
    [T: Field<C> + NotByte] Arc<[T]>,
    |items, out, context| write_list(items, out, context),
    |input, context| Vec::<T>::read(input, context).map(Self::from)
);
container!(
    [T: Field<C> + NotByte + Clone] Cow<'_, [T]>,
    |items, out, context| write_list(items, out, context),
    |input, context| Vec::<T>::read(input, context).map(Cow::Owned)
);
container!(
    [T: Field<C> + Clone] Cow<'_, T>,
    |value, out, context| T::write(value, out, context),
    |input, context| T::read(input, context).map(Cow::Owned)
);
container!(
    [T: Field<C>] Box<T>,
    |value, out, context| T::write(value, out, context),
    |input, context| T::read(input, context).map(Box::new)
);
container!(
    [T: Field<C>] Arc<T>,
    |value, out, context| T::write(value, out, context),
    |input, context| T::read(input, context).map(Arc::new)
);
container!(
    [T: Field<C>] Option<T>,
    |value, out, context| match value {
        Some(value) => value.write(out, context),
        None => out.null()?.ok(),
    },
    |input, context| match input.datatype()? {
        Type::Null => input.null().map(|()| None),
        _ => T::read(input, context).map(Some),
    }
);
tuples!(2: (T 0, U 1), 3: (T 0, U 1, V 2));
