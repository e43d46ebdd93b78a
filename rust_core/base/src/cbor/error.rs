//! The form in which an error travels between nodes.

use minicbor::{Decode, Encode};

use super::{Malformed, Read, converted};
use crate::{Error, ErrorFields, Severity, SourceLocation, SqlState};

/// Marks a refusal. It stands in the place of the routine's name, where every release accepts any text.
const REFUSAL_ROUTINE: &str = "phantom_refusal";

/// The location is omitted if there is neither one nor a context.
#[derive(Encode, Decode)]
struct SentError<'a> {
    #[n(0)]
    severity: Severity,
    #[n(1)]
    sqlstate: SqlState,
    #[n(2)]
    message: &'a str,
    #[n(3)]
    detail: &'a str,
    #[n(4)]
    hint: &'a str,
    #[n(5)]
    position: u32,
    #[n(6)]
    schema: &'a str,
    #[n(7)]
    table: &'a str,
    #[n(8)]
    column: &'a str,
    #[n(9)]
    data_type: &'a str,
    #[n(10)]
    constraint: &'a str,
    #[n(11)]
    file: Option<&'a str>,
    #[n(12)]
    line: Option<u32>,
    #[n(13)]
    routine: Option<&'a str>,
    /// Only the context of a PL/pgSQL function is sent.
    #[n(14)]
    context: Option<&'a str>,
}

converted!(Error as SentError<'_>, sent, |sent| Ok(received(&sent)), 11 | 14 | 15);
converted!(SqlState as &str, SqlState::as_str, read_sqlstate);

fn read_sqlstate(code: &str) -> Read<SqlState> {
    SqlState::parse(code).ok_or_else(|| Malformed::message(format!("invalid SQLSTATE {code}")))
}

fn sent(error: &Error) -> SentError<'_> {
    let context = Some(&*error.context).filter(|text| text.starts_with("PL/pgSQL function"));
    let place = Some(&error.place).filter(|place| context.is_some() || !place.file.is_empty());
    SentError {
        severity: error.severity,
        sqlstate: error.sqlstate,
        message: &error.message,
        detail: &error.detail,
        hint: &error.hint,
        position: error.position,
        schema: &error.schema,
        table: &error.table,
        column: &error.column,
        data_type: &error.data_type,
        constraint: &error.constraint,
        file: place.map(|place| &*place.file),
        line: place.map(|place| place.line),
        routine: place.map(|place| if error.is_refusal { REFUSAL_ROUTINE } else { &place.routine }),
        context,
    }
}

fn received(sent: &SentError<'_>) -> Error {
    let owned = |text: Option<&str>| text.unwrap_or_default().to_owned();
    let is_refusal = sent.routine == Some(REFUSAL_ROUTINE);
    Error::from_fields(ErrorFields {
        severity: sent.severity,
        sqlstate: sent.sqlstate,
        message: sent.message.to_owned(),
        detail: sent.detail.to_owned(),
        hint: sent.hint.to_owned(),
        position: sent.position,
        schema: sent.schema.to_owned(),
        table: sent.table.to_owned(),
        column: sent.column.to_owned(),
        data_type: sent.data_type.to_owned(),
        constraint: sent.constraint.to_owned(),
        place: SourceLocation {
            file: owned(sent.file).into(),
            line: sent.line.unwrap_or(0),
            routine: owned(sent.routine.filter(|_| !is_refusal)).into(),
        },
        context: owned(sent.context),
        is_refusal,
    })
}
