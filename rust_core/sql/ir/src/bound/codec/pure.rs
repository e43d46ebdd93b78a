//! A call of a pure routine is encoded as a call of `Pure::oid`. Its first argument is a `bytea` constant with the body:
//!
//! ```text
//! body  [routine, is variadic, is strict, ignores session, slots, [op..], time zone?]
//! op    [0, slot, expr] | [1, expr, when, to] | [2, array, index, slot, to] | [3, expr] | [4, sqlstate, expr, expr, expr]
//!       | [5, sqlstate, sqlerrm, [[condition, to]..]] | [6] | [7, slot]
//! ```
//!
//! A time zone implies `ignores session`, which is then written as false.

use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};
use phantom_base::SqlState;
use phantom_base::sync::Arc;
use phantom_catalog::Event;
use phantom_types::signature::Volatility;
use phantom_types::{Datum, TimeZone, TypeId};

use super::reader::Reader;
use super::writer::Writer;
use crate::bound::{Expr, ExprKind, Pure, PureOp, PureTrigger};

type Written = Result<(), minicbor::encode::Error<std::convert::Infallible>>;

/// The plain call that stands for a call of a pure routine.
pub(super) fn as_call(pure: &Pure, arguments: &[Expr]) -> ExprKind {
    let mut writer = Writer { out: Encoder::new(Vec::new()), value: Vec::new() };
    let mut write = || -> Written {
        let Pure { routine, is_variadic, is_strict, ignores_session, slots, code, .. } = pure;
        let zone = pure.zone.as_ref().filter(|_| *ignores_session);
        writer.out.array(6 + u64::from(zone.is_some()))?.u32(*routine)?.bool(*is_variadic)?;
        writer.out.bool(*is_strict)?.bool(*ignores_session && zone.is_none())?.u16(*slots)?;
        writer.out.array(code.len() as u64)?;
        code.iter().try_for_each(|op| write_op(op, &mut writer))?;
        zone.map_or(Ok(()), |zone| writer.out.str(zone.name()).map(drop))
    };
    write().expect("writing to a Vec cannot fail");
    let body = Expr::constant(Datum::Bytes(writer.out.into_writer().into()), TypeId::BYTEA);
    ExprKind::Call(pure.oid(), [&[body], arguments].concat())
}

/// Writes [table, event, first slot, contexts, a call of the body].
pub(super) fn write_trigger(trigger: &PureTrigger, writer: &mut Writer) -> Written {
    let PureTrigger { table, event, body, first_slot, contexts } = trigger;
    writer.out.array(5)?.u32(*table)?.str(event.name())?.u16(*first_slot)?.encode(contexts)?;
    writer.expr(&Expr::condition(ExprKind::Pure(Arc::clone(body), Vec::new())))
}

pub(super) fn read_trigger(reader: &mut Reader<'_>) -> Result<Arc<PureTrigger>, DecodeError> {
    let invalid = || DecodeError::message("invalid trigger");
    let input = &mut reader.input;
    if input.array()? != Some(5) {
        return Err(invalid());
    }
    let table = input.u32()?;
    let name = input.str()?;
    let event = [Event::Insert, Event::Update, Event::Delete]
        .into_iter()
        .find(|candidate| candidate.name() == name)
        .ok_or_else(invalid)?;
    let first_slot = input.u16()?;
    let contexts = input.decode()?;
    let ExprKind::Pure(body, _) = reader.expr()?.kind else { return Err(invalid()) };
    Ok(Arc::new(PureTrigger { table, event, body, first_slot, contexts }))
}

fn write_op(op: &PureOp, writer: &mut Writer) -> Written {
    let out = &mut writer.out;
    match op {
        PureOp::Set { slot, value } => {
            out.array(3)?.u8(0)?.u16(*slot)?;
            writer.expr(value)
        }
        PureOp::Branch { condition, when, to } => {
            out.array(4)?.u8(1)?;
            writer.expr(condition)?;
            writer.out.bool(*when)?.u32(*to).map(drop)
        }
        PureOp::Element { array, index, slot, to } => {
            out.array(5)?.u8(2)?.u16(*array)?.u16(*index)?.u16(*slot)?.u32(*to).map(drop)
        }
        PureOp::Return(value) => {
            out.array(2)?.u8(3)?;
            writer.expr(value)
        }
        PureOp::Raise(code, texts) => {
            out.array(5)?.u8(4)?.str(code.as_str())?;
            texts.iter().try_for_each(|text| writer.expr(text))
        }
        PureOp::Try { sqlstate, sqlerrm, handlers } => {
            out.array(4)?.u8(5)?.u16(*sqlstate)?.u16(*sqlerrm)?.encode(handlers).map(drop)
        }
        PureOp::EndTry => out.array(1)?.u8(6).map(drop),
        PureOp::Reraise(slot) => out.array(2)?.u8(7)?.u16(*slot).map(drop),
    }
}

/// The inverse of `as_call`. `depth` is the nesting of the call.
pub(super) fn of_call(
    volatility: Volatility,
    mut arguments: Vec<Expr>,
    depth: usize,
) -> Result<ExprKind, DecodeError> {
    let Some(ExprKind::Const(Datum::Bytes(body))) =
        (!arguments.is_empty()).then(|| arguments.remove(0).kind)
    else {
        return Err(DecodeError::message("a pure call without a body"));
    };
    // The interpreter's frames are larger than those of an operator.
    let mut reader = Reader { input: Decoder::new(&body), depth: depth + 8 };
    let has_zone = reader.input.array()? == Some(7);
    let input = &mut reader.input;
    let (routine, is_variadic) = (input.u32()?, input.bool()?);
    let (is_strict, ignores_session, slots) = (input.bool()?, input.bool()?, input.u16()?);
    let count = input.array()?.unwrap_or(0);
    let code = (0..count).map(|_| read_op(&mut reader)).collect::<Result<_, _>>()?;
    let named = |name| {
        TimeZone::from_setting(name).ok_or_else(|| DecodeError::message("invalid time zone"))
    };
    let zone = has_zone.then(|| reader.input.str().and_then(named)).transpose()?;
    Ok(ExprKind::Pure(
        Arc::new(Pure {
            routine,
            is_variadic,
            volatility,
            is_strict,
            ignores_session: ignores_session || has_zone,
            zone,
            slots,
            code,
        }),
        arguments,
    ))
}

fn read_op(reader: &mut Reader<'_>) -> Result<PureOp, DecodeError> {
    let input = &mut reader.input;
    input.array()?;
    Ok(match input.u8()? {
        0 => PureOp::Set { slot: input.u16()?, value: reader.expr()? },
        1 => PureOp::Branch {
            condition: reader.expr()?,
            when: reader.input.bool()?,
            to: reader.input.u32()?,
        },
        2 => PureOp::Element {
            array: input.u16()?,
            index: input.u16()?,
            slot: input.u16()?,
            to: input.u32()?,
        },
        3 => PureOp::Return(reader.expr()?),
        4 => {
            let code = SqlState::parse(input.str()?)
                .ok_or_else(|| DecodeError::message("an invalid SQLSTATE"))?;
            PureOp::Raise(code, Box::new([reader.expr()?, reader.expr()?, reader.expr()?]))
        }
        5 => {
            PureOp::Try { sqlstate: input.u16()?, sqlerrm: input.u16()?, handlers: input.decode()? }
        }
        6 => PureOp::EndTry,
        7 => PureOp::Reraise(input.u16()?),
        other => return Err(DecodeError::message(format!("unknown instruction kind {other}"))),
    })
}
