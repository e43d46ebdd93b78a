//! The parts that derived codecs of descriptors share.

use minicbor::decode::Error as DecodeError;
use minicbor::encode::{Error as EncodeError, Write};
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_types::TypeId;

use super::{Firing, Language, Mode, Strategy};

/// The `is_nil` of a last field that is written as null. A derived encoder would omit it.
pub fn never_omitted<T>(_: &T) -> bool {
    false
}

/// Implements the codec of an enum that is stored as the name of its variant.
macro_rules! stored_by_name {
    ($type:ident, $name:ident, $all:expr, $what:literal) => {
        impl<C> Encode<C> for $type {
            fn encode<W: Write>(
                &self,
                out: &mut Encoder<W>,
                _: &mut C,
            ) -> Result<(), EncodeError<W::Error>> {
                out.str(self.$name()).map(drop)
            }
        }

        impl<C> Decode<'_, C> for $type {
            fn decode(input: &mut Decoder<'_>, _: &mut C) -> Result<Self, DecodeError> {
                let name = input.str()?;
                let found = $all.into_iter().find(|it| it.$name() == name);
                found.ok_or_else(|| DecodeError::message(format!("unknown {} {name}", $what)))
            }
        }
    };
}

stored_by_name!(Firing, letter, Firing::ALL, "trigger state");
stored_by_name!(Language, name, Language::ALL, "language");
stored_by_name!(Mode, letter, Mode::ALL, "parameter mode");
stored_by_name!(Strategy, name, Strategy::ALL, "partition strategy");

/// The codec of a type, as its OID.
pub(super) mod type_oid {
    use super::{DecodeError, Decoder, EncodeError, Encoder, TypeId, Write};

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "the derived encoder passes a reference")]
    pub fn encode<C, W: Write>(
        ty: &TypeId,
        out: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        out.u32(ty.0).map(drop)
    }

    pub fn decode<C>(input: &mut Decoder<'_>, _: &mut C) -> Result<TypeId, DecodeError> {
        let oid = input.u32()?;
        TypeId::from_oid(oid).ok_or_else(|| DecodeError::message(format!("unknown type {oid}")))
    }
}
