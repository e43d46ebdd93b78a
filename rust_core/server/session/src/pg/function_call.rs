//! The `FunctionCall` message, with which drivers use large objects. It runs as a SELECT of the call.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::large_objects;
use phantom_protocol::pg::codec;
use phantom_protocol::pg::codec::{Bind, Frontend};
use phantom_types::signature::Signature;
use phantom_types::{Datum, format};

use super::activity::Activity;
use super::conversion::convert;
use super::extended::parameters;
use super::message::{Outcome, Request};
use super::portals::SuspendedWork;
use super::session::PgSession;

/// A call in progress.
#[derive(Debug)]
pub struct FunctionCall {
    message: Box<Bind>,
    result: Datum,
}

pub(super) fn begin(session: &mut PgSession, oid: u32, message: Box<Bind>) {
    let function = match session
        .transaction
        .refusal_of_failed(None)
        .map_or_else(|| function_for(oid, &message), Err)
    {
        Ok(function) => function,
        Err(error) => return session.fail_simple(&error, 0),
    };
    let running = session
        .portals
        .iter()
        .find(|(_, portal)| portal.is_running())
        .map(|(name, _)| name.to_owned());
    if let Some(portal) = running {
        return session
            .keep_rest(portal, SuspendedWork::Message(Frontend::FunctionCall(oid, message)));
    }

    let arguments: Vec<String> = (1..=function.args.len()).map(|at| format!("${at}")).collect();
    let text = format!("SELECT pg_catalog.{}({})", function.name, arguments.join(", "));
    let request = Request::Prepare {
        text: text.into(),
        parameter_types: function.args.iter().map(|ty| ty.0).collect(),
    };
    session.ask(
        request,
        Activity::FunctionCall(Box::new(FunctionCall { message, result: Datum::Null })),
    );
}

/// The function that a message calls, if its arguments fit.
fn function_for(oid: u32, message: &Bind) -> Result<&'static Signature> {
    let function =
        large_objects::signatures().find(|signature| signature.oid == oid).ok_or_else(|| {
            Error::unsupported("calling a function by its OID")
                .with_hint("Only the functions of large objects can be called so.")
        })?;
    let given = message.values.len();
    let fault = match (function.args.len(), message.formats.len()) {
        (wanted, _) if wanted != given => {
            format!("{given} arguments but function requires {wanted}")
        }
        (_, formats @ 2..) if formats != given => {
            format!("{formats} argument formats but {given} arguments")
        }
        _ => return Ok(function),
    };
    Err(Error::new(sqlstate::PROTOCOL_VIOLATION, format!("function call message contains {fault}")))
}

pub(super) fn on_outcome(session: &mut PgSession, mut call: Box<FunctionCall>, outcome: Outcome) {
    let (eval, encoding) = (session.eval(), session.settings.client_encoding());
    match outcome {
        Outcome::Prepared(statement, _) => {
            let bytes = call.message.values.iter().flatten().map(Vec::len).sum();
            let read =
                move || (parameters(&call.message, &statement, encoding, &eval), statement, call);
            convert(
                session,
                bytes,
                read,
                |session, (values, statement, call), status| match status.and(values) {
                    Ok(values) => {
                        let request = session.run_request(statement, values, false);
                        session.ask(request, Activity::FunctionCall(call));
                    }
                    Err(error) => session.fail_simple(&error, 0),
                },
            );
        }
        Outcome::Rows(batch) => {
            if let Some(row) = batch.selection().iter().next() {
                call.result = batch.column(0).datum(row);
            }
            session.ask(Request::More, Activity::FunctionCall(call));
        }
        Outcome::Done { .. } => {
            let bytes = call.result.heap_bytes();
            convert(
                session,
                bytes,
                move || response(&call, &eval.format),
                |session, response, status| match status {
                    Ok(()) => {
                        session.out.bytes.extend(response);
                        session.sync();
                    }
                    Err(error) => session.fail_simple(&error, 0),
                },
            );
        }
        Outcome::Failed(error) => session.fail_simple(&error.with_position(0), 0),
        outcome => panic!("a function call was answered with {outcome:?}"),
    }
}

/// The `FunctionCallResponse` message. The texts of these results are ASCII, so the client's encoding does not matter.
fn response(call: &FunctionCall, style: &phantom_types::SessionFormat) -> Vec<u8> {
    let mut value = Vec::new();
    match &call.result {
        Datum::Null => {}
        result if call.message.result_formats == [1] => format::send(result, style, &mut value),
        result => {
            let mut text = String::new();
            format::write_text(result, style, &mut text);
            value = text.into_bytes();
        }
    }
    // The protocol writes NULL as the length -1.
    let length = if call.result.is_null() { u32::MAX } else { value.len() as u32 };
    let mut message = Vec::new();
    codec::write_message(&mut message, b'V', |out| {
        out.extend(length.to_be_bytes());
        out.extend_from_slice(&value);
    });
    message
}
