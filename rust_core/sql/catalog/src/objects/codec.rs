//! The parts that the derived codecs of descriptors share.

use minicbor::{Decoder, Encode, Encoder};
use phantom_base::cbor::{self, Malformed, Read};

use super::{
    Access, DeferrableKey, Firing, Formula, Grant, KeyExpression, Language, Mode, PolicyCondition,
    Strategy,
};

cbor::scalars!(Access, DeferrableKey, Formula, Grant, KeyExpression, PolicyCondition);

/// Implements the codec of an enum that is stored as the name of its variant.
macro_rules! stored_by_name {
    ($type:ident, $name:ident, $what:literal) => {
        cbor::converted!($type as &str, |variant| variant.$name(), |name| {
            let found = $type::ALL.into_iter().find(|variant| variant.$name() == name);
            found.ok_or_else(|| Malformed::message(format!("unknown {} {name}", $what)))
        });
    };
}

stored_by_name!(Firing, letter, "trigger state");
stored_by_name!(Language, name, "language");
stored_by_name!(Mode, letter, "parameter mode");
stored_by_name!(Strategy, name, "partition strategy");

/// The position of the kind tag in a `Header`, and the number of its fields.
const KIND_POSITION: u64 = 5;
const HEADER_FIELDS: u64 = 8;

/// The fields that begin every descriptor. An object's own codec leaves nulls for those that it lacks.
#[derive(Encode)]
pub(super) struct Header<'a> {
    #[n(0)]
    pub format: u32,
    #[n(1)]
    pub oid: u32,
    #[n(2)]
    pub version: u32,
    #[n(3)]
    pub storage_id: u32,
    #[n(4)]
    pub colocation: u32,
    #[n(5)]
    pub kind: u8,
    #[n(6)]
    pub schema: &'a str,
    #[n(7)]
    pub name: &'a str,
}

impl Header<'_> {
    /// Puts the header in place of the first fields of an encoded object, and keeps at most `fields_max` in all.
    pub fn over(&self, object: &[u8], fields_max: u64) -> Vec<u8> {
        const VALID: &str = "an encoded object is an array that begins with a header";
        let input = &mut Decoder::new(object);
        let fields = cbor::array_length(input).expect(VALID).min(fields_max);
        skip(input, HEADER_FIELDS).expect(VALID);
        let start = input.position();
        skip(input, fields - HEADER_FIELDS).expect(VALID);

        let mut bytes = Vec::new();
        Encoder::new(&mut bytes).array(fields).expect("writing to a Vec cannot fail");
        // The header's own array has a head of one byte.
        bytes.extend_from_slice(&cbor::encode(self)[1..]);
        bytes.extend_from_slice(&object[start..input.position()]);
        bytes
    }
}

/// Reads a descriptor's number of fields and its format.
pub(super) fn read_format(bytes: &[u8]) -> Read<(u64, u32)> {
    let input = &mut Decoder::new(bytes);
    Ok((cbor::array_length(input)?, input.u32()?))
}

/// Reads a descriptor's kind tag.
pub(super) fn read_kind(bytes: &[u8]) -> Read<u8> {
    let input = &mut Decoder::new(bytes);
    cbor::array_length(input)?;
    skip(input, KIND_POSITION)?;
    input.u8()
}

/// Skips a number of fields.
pub(super) fn skip(input: &mut Decoder<'_>, fields: u64) -> Read<()> {
    (0..fields).try_for_each(|_| input.skip())
}
