//! The control plane's commands for its sessions, and their results (`phantomdb/core/sql`).
//!
//! A parameter is null, bytes (binary format) or a string (text format). A call's result is
//! `[is in block, outcome]`, with an outcome of
//! `[true, [[count, [name..], [[value..]..]]..]]` or `[false, [SQLSTATE, message]]`.

use minicbor::data::Type;
use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::cbor::{Read, Written};
use phantom_base::{Error, Result, sqlstate};
use phantom_leader::answers::{encode_failed, encode_ok};
use phantom_types::TypeId;

use super::super::{Sessions, TxnServices};
use super::{Recipient, has_ended};
use crate::caller::{CallOutcome, Parameter, Rows};

type Statement<'a> = (&'a str, Vec<Parameter<'a>>);

/// Each command begins with the handle of its session.
#[derive(Decode)]
#[cbor(flat)]
enum Command<'a> {
    /// The role, the database and the timeout in milliseconds.
    #[n(0)]
    Open(#[n(0)] u64, #[n(1)] &'a str, #[n(2)] &'a str, #[n(3)] u64),
    #[n(1)]
    Call(#[n(0)] u64, #[b(1)] Vec<Statement<'a>>),
    /// It has no result.
    #[n(2)]
    Close(#[n(0)] u64),
}

impl Sessions {
    /// Executes a command of the control plane. Returns its result if that is known at once.
    pub fn command_own(
        &mut self,
        services: &mut TxnServices<'_>,
        token: u64,
        command: &[u8],
    ) -> Option<Vec<u8>> {
        let command = minicbor::decode(command).map_err(|error| Error::internal(error.to_string()));
        let result = command.and_then(|command| match command {
            Command::Open(handle, role, database, timeout_ms) => {
                let id = self.open_internal(role, Some(timeout_ms.min(i32::MAX as u64)));
                self.own.by_handle.insert(handle, id);
                if !database.is_empty() {
                    self.set_internal_database(id, database)?;
                }
                Ok(Some(encode_ok(true)))
            }
            Command::Call(handle, statements) => {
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
            Command::Close(handle) => {
                if let Some(id) = self.own.by_handle.remove(&handle) {
                    self.close_internal(services, id);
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

impl<'b: 'a, 'a, C> Decode<'b, C> for Parameter<'a> {
    fn decode(input: &mut Decoder<'b>, _: &mut C) -> Read<Self> {
        match input.datatype()? {
            Type::Null => input.null().map(|()| Self::Null),
            Type::Bytes => input.bytes().map(Self::Binary),
            _ => input.str().map(|text| Self::Text(text.as_bytes())),
        }
    }
}

/// Encodes only whether a call has succeeded.
pub fn encode_outcome(outcome: &CallOutcome) -> Vec<u8> {
    outcome.results.as_ref().map_or_else(encode_failed, |_| encode_ok(true))
}

/// Encodes the result of a call.
pub fn encode(outcome: &CallOutcome) -> Vec<u8> {
    match &outcome.results {
        Ok(results) => encode_ok((outcome.is_in_block, (true, results))),
        Err(error) => encode_ok((outcome.is_in_block, (false, (error.sqlstate, &error.message)))),
    }
}

// The type of each column decides the form of its values, which a derived codec cannot do.
impl<C> Encode<C> for Rows {
    fn encode<W: Write>(&self, out: &mut Encoder<W>, _: &mut C) -> Written<W> {
        out.array(3)?.u64(self.count)?.array(self.columns.len() as u64)?;
        self.columns.iter().try_for_each(|(name, _)| out.str(name)?.ok())?;
        out.array(self.rows.len() as u64)?;
        self.rows.iter().try_for_each(|row| {
            out.array(row.len() as u64)?;
            row.iter().zip(&self.columns).try_for_each(|(value, (_, oid))| match value {
                Some(bytes) => write_value(TypeId(*oid), bytes, out),
                None => out.null()?.ok(),
            })
        })
    }
}

/// Writes a value that is in binary format. Types without a CBOR counterpart stay bytes.
fn write_value<W: Write>(ty: TypeId, bytes: &[u8], out: &mut Encoder<W>) -> Written<W> {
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
