//! The CBOR of stored records and of messages, with codecs that `minicbor` derives.
//!
//! A record is an array, and a field's `#[n(..)]` is its position there. A derived decoder alone
//! is too lenient for bytes from a disk or a peer: it checks no invariant, skips extra fields, and
//! reads an unknown variant inside an `Option` as `None`. So a type states its checks with
//! `record!`, `variants!` or `converted!`, and a field that holds such a type is declared with
//! `#[cbor(n(..), with = "field")]`.
//!
//! Messages for the control plane, which never leave the machine, are `named`.

mod error;
pub mod field;
pub mod named;
#[cfg(test)]
mod tests;

use minicbor::encode::Write;
use minicbor::{Decoder, Encode, Encoder};

pub use self::field::Field;
pub use crate::{cbor_converted as converted, cbor_record as record};
pub use crate::{cbor_scalars as scalars, cbor_variants as variants};
pub use minicbor::decode::Error as Malformed;

/// The result of decoding.
pub type Read<T> = Result<T, Malformed>;
/// The result of encoding.
pub type Written<W> = Result<(), minicbor::encode::Error<<W as Write>::Error>>;

const WRITES: &str = "writing to a Vec cannot fail";

/// Encodes a value.
pub fn encode(value: impl Encode<()>) -> Vec<u8> {
    let mut bytes = Vec::new();
    append(value, &mut bytes);
    bytes
}

/// Appends the encoding of a value. Callers share this writer type, so a codec is compiled once.
pub fn append(value: impl Encode<()>, bytes: &mut Vec<u8>) {
    value.encode(&mut Encoder::new(bytes), &mut ()).expect(WRITES);
}

/// Decodes a value, with its checks.
pub fn decode<T: Field<()>>(bytes: &[u8]) -> Read<T> {
    T::read(&mut Decoder::new(bytes), &mut ())
}

/// Fails with a message unless a condition on decoded values holds.
pub fn ensure(is_valid: bool, message: &'static str) -> Read<()> {
    if is_valid { Ok(()) } else { Err(Malformed::message(message)) }
}

/// Reads the length of an array. No release writes an array of indefinite length.
pub fn array_length(input: &mut Decoder<'_>) -> Read<u64> {
    input.array()?.ok_or_else(|| Malformed::message("array of unknown length"))
}

/// The number that begins a message's array, if it has one.
pub fn tag_of(message: &[u8]) -> Option<u8> {
    let mut head = Decoder::new(message);
    head.array().ok()??;
    head.u8().ok()
}

/// The error for an array whose length is wrong for its type.
#[cold]
pub fn wrong_length(type_name: &str, fields: u64) -> Malformed {
    Malformed::message(format!("invalid {type_name} with {fields} fields"))
}

/// The `skip_if` of a trailing field of a struct, which is omitted while it has its default.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Like `field`, for a last field that is written as null when it is `None`. It needs `has_nil`.
pub mod never_omitted {
    pub use super::field::{decode, encode};

    /// Tells the derived encoder that no value may be omitted.
    pub fn is_nil<T>(_: &T) -> bool {
        false
    }

    /// Tells the derived decoder that no value stands for an unknown one.
    pub fn nil<T>() -> Option<T> {
        None
    }
}

/// Implements `Field` with a type's own codec, given the body of `read`.
#[doc(hidden)]
#[macro_export]
macro_rules! cbor_field {
    ($type:ty, |$input:ident, $context:ident| $read:expr) => {
        impl $crate::cbor::field::NotByte for $type {}

        impl<C> $crate::cbor::Field<C> for $type {
            fn write<W: minicbor::encode::Write>(
                &self,
                out: &mut minicbor::Encoder<W>,
                context: &mut C,
            ) -> $crate::cbor::Written<W> {
                minicbor::Encode::encode(self, out, context)
            }

            fn read(
                $input: &mut minicbor::Decoder<'_>,
                $context: &mut C,
            ) -> $crate::cbor::Read<Self> {
                $read
            }
        }
    };
}

/// Makes fields of types whose codecs need no further checks.
#[doc(hidden)]
#[macro_export]
macro_rules! cbor_scalars {
    ($($type:ty),+ $(,)?) => {
        $($crate::cbor_field!($type, |input, context| input.decode_with(context));)+
    };
}

/// Makes a field of a struct with a derived codec, given a pattern for its number of fields, and
/// optionally a function that checks its invariants: `record!(Sequence, 8.., Sequence::check)`.
#[doc(hidden)]
#[macro_export]
macro_rules! cbor_record {
    ($type:ty, $fields:pat $(, $check:expr)?) => {
        $crate::cbor_field!($type, |input, context| {
            $crate::cbor_expect_fields!($type, input, $fields);
            let value = input.decode_with::<C, Self>(context)?;
            $($check(&value)?;)?
            Ok(value)
        });
    };
}

/// Makes a field of a `flat` enum with a derived codec, given a pattern for the pairs of a tag and
/// a length. The length includes the tag: `variants!(Request, (0, 1) | (1, 3..=4))`.
#[doc(hidden)]
#[macro_export]
macro_rules! cbor_variants {
    ($type:ty, $shapes:pat) => {
        $crate::cbor_field!($type, |input, context| {
            let mut head = input.clone();
            let fields = $crate::cbor::array_length(&mut head)?;
            match (head.u8()?, fields) {
                $shapes => input.decode_with(context),
                (tag, _) => {
                    let name = format!("{} {tag}", stringify!($type));
                    Err($crate::cbor::wrong_length(&name, fields))
                }
            }
        });
    };
}

/// Gives a type the codec of another, with a conversion each way, of which the second may fail:
/// `converted!(TypeId as u32, |ty| ty.0, TypeId::checked)`. A pattern for the number of fields may follow.
#[doc(hidden)]
#[macro_export]
macro_rules! cbor_converted {
    ($type:ty as $form:ty, $into:expr, $from:expr $(, $fields:pat)?) => {
        impl<C> minicbor::Encode<C> for $type {
            fn encode<W: minicbor::encode::Write>(
                &self,
                out: &mut minicbor::Encoder<W>,
                context: &mut C,
            ) -> $crate::cbor::Written<W> {
                let into: fn(&$type) -> $form = $into;
                minicbor::Encode::encode(&into(self), out, context)
            }
        }

        impl<C> minicbor::Decode<'_, C> for $type {
            fn decode(
                input: &mut minicbor::Decoder<'_>,
                context: &mut C,
            ) -> $crate::cbor::Read<Self> {
                $($crate::cbor_expect_fields!($type, input, $fields);)?
                let from: fn($form) -> $crate::cbor::Read<$type> = $from;
                from(input.decode_with(context)?)
            }
        }

        $crate::cbor_scalars!($type);
    };
}

/// Returns an error unless the length of the next array matches a pattern.
#[doc(hidden)]
#[macro_export]
macro_rules! cbor_expect_fields {
    ($type:ty, $input:ident, $fields:pat) => {
        let fields = $crate::cbor::array_length(&mut $input.clone())?;
        if !matches!(fields, $fields) {
            return Err($crate::cbor::wrong_length(stringify!($type), fields));
        }
    };
}
