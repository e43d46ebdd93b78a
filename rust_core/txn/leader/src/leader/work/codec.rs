//! The codecs of the enums whose variants have no tag between nodes. The shape of the value tells
//! them apart, which a derived codec cannot do.

use minicbor::data::Type;
use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::Timestamp;
use phantom_base::cbor::field::{self, Of};
use phantom_base::cbor::{self, Malformed, Read, Written, array_length, wrong_length};

use super::{AdvisoryAsk, Expected, TableLocks, TableStep};

cbor::scalars!(Expected, AdvisoryAsk);

impl<C> Encode<C> for Expected {
    fn encode<W: Write>(&self, out: &mut Encoder<W>, _: &mut C) -> Written<W> {
        match self {
            Self::Anything => out.null(),
            Self::Version(version) => out.u64(*version),
            Self::Unused => out.array(0),
            Self::Row(row) => out.encode((Of(row),)),
            Self::Held(row) => out.array(2)?.bytes(row)?.null(),
        }?
        .ok()
    }
}

impl<C> Decode<'_, C> for Expected {
    fn decode(input: &mut Decoder<'_>, context: &mut C) -> Read<Self> {
        match input.datatype()? {
            Type::Null => input.null().map(|()| Self::Anything),
            Type::Array => match array_length(input)? {
                0 => Ok(Self::Unused),
                1 => field::decode(input, context).map(Self::Row),
                2 => {
                    let row = field::decode(input, context)?;
                    input.null().map(|()| Self::Held(row))
                }
                fields => Err(wrong_length("precondition", fields)),
            },
            _ => input.u64().map(Self::Version),
        }
    }
}

impl<C> Encode<C> for AdvisoryAsk {
    fn encode<W: Write>(&self, out: &mut Encoder<W>, _: &mut C) -> Written<W> {
        match self {
            Self::Leave(locks) => out.encode((Of(locks),)),
            Self::Take { key, mode, waits } => out.encode((Of(key), mode, waits)),
            Self::Tables(TableLocks { keys, mode, step }) => {
                let (step, at) = match *step {
                    TableStep::Try => (0, Timestamp::MIN),
                    TableStep::Close => (1, Timestamp::MIN),
                    TableStep::Drain(at) => (2, at),
                };
                out.encode((Of(keys), mode, step, at))
            }
        }?
        .ok()
    }
}

impl<C> Decode<'_, C> for AdvisoryAsk {
    fn decode(input: &mut Decoder<'_>, context: &mut C) -> Read<Self> {
        match array_length(input)? {
            1 => field::decode(input, context).map(Self::Leave),
            3 => {
                let key = field::decode(input, context)?;
                Ok(Self::Take { key, mode: input.decode()?, waits: input.bool()? })
            }
            4 => {
                let (keys, mode) = (field::decode(input, context)?, input.decode()?);
                let step = match (input.u8()?, input.decode()?) {
                    (0, _) => TableStep::Try,
                    (1, _) => TableStep::Close,
                    (2, at) => TableStep::Drain(at),
                    _ => return Err(Malformed::message("unknown table lock step")),
                };
                Ok(Self::Tables(TableLocks { keys, mode, step }))
            }
            fields => Err(wrong_length("locks", fields)),
        }
    }
}
