//! The control plane's commands for its sessions, and their results (`phantomdb/core/sql`).
//!
//! ```text
//! open   [0, handle, role, database, timeout in ms]  ->  [true, true]
//! call   [1, handle, [[text, [parameter..]]..]]      ->  [true, [is in block, outcome]]
//! close  [2, handle]                                     no result
//! ```
//!
//! A parameter is null, bytes (binary format) or a string (text format). A call's outcome is
//! `[true, [[count, [name..], [[value..]..]]..]]` or `[false, [SQLSTATE, message]]`.

use minicbor::Decoder;
use minicbor::data::Type;
use phantom_base::{Error, Result, sqlstate};
use phantom_leader::answers::{encode_bool, encode_failed, encode_ok};
use phantom_leader::cbor::{Out, Read, Written, counted, expect_fields, write_list};
use phantom_types::TypeId;

use super::super::{Sessions, TxnServices};
use super::{Recipient, has_ended};
use crate::caller::{CallOutcome, Parameter, Rows};

type Statement<'a> = (&'a str, Vec<Parameter<'a>>);

enum Command<'a> {
    Open { role: &'a str, database: &'a str, timeout_ms: u64 },
    Call(Vec<Statement<'a>>),
    Close,
}

impl Sessions {
    /// Executes a command of the control plane. Returns its result if that is known at once.
    pub fn command_own(
        &mut self,
        services: &mut TxnServices<'_>,
        token: u64,
        command: &[u8],
    ) -> Option<Vec<u8>> {
        let command = decode(command).map_err(|error| Error::internal(error.to_string()));
        let result = command.and_then(|(handle, command)| match command {
            Command::Open { role, database, timeout_ms } => {
                let id = self.open_own(role, Some(timeout_ms.min(i32::MAX as u64)));
                self.own.by_handle.insert(handle, id);
                if !database.is_empty() {
                    self.enter_own(id, database)?;
                }
                Ok(Some(encode_bool(true)))
            }
            Command::Call(statements) => {
                statements.iter().try_for_each(check)?;
                let id = *self.own.by_handle.get(&handle).ok_or_else(has_ended)?;
                self.call(services, id, Recipient::Control(token), |caller| {
                    for (text, parameters) in &statements {
                        caller.add(text, parameters, true);
                    }
                    caller.sync();
                })?;
                Ok(None)
            }
            Command::Close => {
                if let Some(id) = self.own.by_handle.remove(&handle) {
                    self.close_own(services, id);
                }
                Ok(None)
            }
        });
        result.unwrap_or_else(|error| Some(encode_failed(&error)))
    }
}

/// Rejects a statement that the protocol cannot carry.
fn check((text, parameters): &Statement<'_>) -> Result<()> {
    if text.contains('\0') {
        let message = "a statement contains a zero byte";
        return Err(Error::new(sqlstate::CHARACTER_NOT_IN_REPERTOIRE, message));
    }
    if parameters.len() > u16::MAX.into() {
        let message = format!("a statement can have at most {} parameters", u16::MAX);
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}

fn decode(bytes: &[u8]) -> Read<(u64, Command<'_>)> {
    let input = &mut Decoder::new(bytes);
    counted(input)?;
    let (tag, handle) = (input.u8()?, input.u64()?);
    let command = match tag {
        0 => Command::Open { role: input.str()?, database: input.str()?, timeout_ms: input.u64()? },
        1 => Command::Call((0..counted(input)?).map(|_| statement(input)).collect::<Read<_>>()?),
        _ => Command::Close,
    };
    Ok((handle, command))
}

fn statement<'a>(input: &mut Decoder<'a>) -> Read<Statement<'a>> {
    expect_fields(input, 2)?;
    let text = input.str()?;
    let parameters = (0..counted(input)?).map(|_| match input.datatype()? {
        Type::Null => input.null().map(|()| Parameter::Null),
        Type::Bytes => input.bytes().map(Parameter::Binary),
        _ => input.str().map(|text| Parameter::Text(text.as_bytes())),
    });
    Ok((text, parameters.collect::<Read<_>>()?))
}

/// Encodes only whether a call has succeeded.
pub fn encode_outcome(called: &CallOutcome) -> Vec<u8> {
    called.results.as_ref().map_or_else(encode_failed, |_| encode_bool(true))
}

/// Encodes the result of a call.
pub fn encode(called: &CallOutcome) -> Vec<u8> {
    encode_ok(|out| {
        out.array(2)?.bool(called.is_in_block)?.array(2)?.bool(called.results.is_ok())?;
        match &called.results {
            Ok(results) => write_list(results, out, write_rows),
            Err(error) => out.array(2)?.str(error.sqlstate.as_str())?.str(&error.message).map(drop),
        }
    })
}

fn write_rows(result: &Rows, out: &mut Out<'_>) -> Written {
    out.array(3)?.u64(result.count)?;
    write_list(&result.columns, out, |(name, _), out| out.str(name).map(drop))?;
    write_list(&result.rows, out, |row, out| {
        out.array(row.len() as u64)?;
        row.iter().zip(&result.columns).try_for_each(|(value, (_, oid))| match value {
            Some(bytes) => write_value(TypeId(*oid), bytes, out),
            None => out.null().map(drop),
        })
    })
}

/// Writes a value that is in binary format. Types without a CBOR counterpart stay bytes.
fn write_value(ty: TypeId, bytes: &[u8], out: &mut Out<'_>) -> Written {
    let bits = || bytes.iter().fold(0_u64, |bits, byte| bits << 8 | u64::from(*byte));
    match ty {
        TypeId::BOOL => out.bool(bits() != 0),
        TypeId::INT2 => out.i16((bits() as u16).cast_signed()),
        TypeId::INT4 => out.i32((bits() as u32).cast_signed()),
        TypeId::INT8 => out.i64(bits().cast_signed()),
        TypeId::OID => out.u64(bits()),
        TypeId::FLOAT4 => out.f32(f32::from_bits(bits() as u32)),
        TypeId::FLOAT8 => out.f64(f64::from_bits(bits())),
        TypeId::TEXT | TypeId::VARCHAR | TypeId::NAME | TypeId::JSON => {
            out.str(&String::from_utf8_lossy(bytes))
        }
        // The first byte is the version of the format.
        TypeId::JSONB => out.str(&String::from_utf8_lossy(bytes.get(1..).unwrap_or_default())),
        _ => out.bytes(bytes),
    }
    .map(drop)
}
