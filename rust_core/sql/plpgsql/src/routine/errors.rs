//! RAISE, the matching of handlers, and the items of GET STACKED DIAGNOSTICS.

pub(super) use phantom_base::sqlstate::RAISE_EXCEPTION;
use phantom_base::{Error, Result, Severity, SqlState, sqlstate};
use phantom_ir::scalar::RAISE_ROUTINE;
use phantom_statement::routine::program::Raise;

pub(super) const NO_DATA_FOUND: SqlState = SqlState(*b"P0002");
pub(super) const TOO_MANY_ROWS: SqlState = SqlState(*b"P0003");
pub(super) const ASSERT_FAILURE: SqlState = SqlState(*b"P0004");
pub(super) const NO_RETURN: SqlState = SqlState(*b"2F005");
pub(super) const INVALID_TRANSACTION_TERMINATION: SqlState = SqlState(*b"2D000");
pub(super) const NO_ACTIVE_HANDLER: SqlState = SqlState(*b"0Z002");
pub(super) const INVALID_FUNCTION_DEFINITION: SqlState = SqlState(*b"42P13");

/// The message of a RAISE, given the texts of its arguments and options. `None` for a level that clients do not see.
pub(super) fn raised(raise: &Raise, texts: Vec<Option<String>>) -> Result<Option<Error>> {
    let mut texts = texts.into_iter();

    // Fill in the format's placeholders.
    let mut message = raise.pieces.as_ref().map(|pieces| {
        let mut message = pieces.first().cloned().unwrap_or_default();
        for (piece, value) in pieces.iter().skip(1).zip(texts.by_ref()) {
            message.extend([value.as_deref().unwrap_or("<NULL>"), piece]);
        }
        message
    });

    // Apply the USING options.
    let mut code = raise.sqlstate.as_deref().and_then(SqlState::parse);
    let (mut condition, mut fields) =
        (raise.condition.clone(), Error::new(RAISE_EXCEPTION, "").fields().clone());
    for (option, value) in raise.options.iter().zip(texts) {
        let value = value.ok_or_else(|| {
            Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, "RAISE statement option cannot be null")
        })?;
        match option.name.as_str() {
            "message" => message = Some(value),
            "detail" => fields.detail = value,
            "hint" => fields.hint = value,
            "column" => fields.column = value,
            "constraint" => fields.constraint = value,
            "datatype" => fields.data_type = value,
            "table" => fields.table = value,
            "schema" => fields.schema = value,
            _ => {
                let unknown = || {
                    Error::new(
                        sqlstate::UNDEFINED_OBJECT,
                        format!("unrecognized exception condition \"{value}\""),
                    )
                };
                code = Some(code.or_else(|| SqlState::parse(&value)).ok_or_else(unknown)?);
                condition = Some(value);
            }
        }
    }

    // The level gives the severity and the default SQLSTATE. DEBUG and LOG are not sent.
    let default;
    (fields.severity, default) = match raise.level.as_str() {
        "exception" => (Severity::Error, RAISE_EXCEPTION),
        "warning" => (Severity::Warning, sqlstate::WARNING),
        "notice" => (Severity::Notice, sqlstate::SUCCESSFUL_COMPLETION),
        "info" => (Severity::Info, sqlstate::SUCCESSFUL_COMPLETION),
        _ => return Ok(None),
    };
    fields.sqlstate =
        code.filter(|state| *state != sqlstate::SUCCESSFUL_COMPLETION).unwrap_or(default);
    fields.message = message.or(condition).unwrap_or_else(|| fields.sqlstate.to_string());
    Ok(Some(Error::from_fields(fields).with_routine(RAISE_ROUTINE)))
}

/// Whether a handler's condition matches an error. No handler catches a cancellation, or the end of the session.
pub(super) fn matches(condition: &str, error: &Error) -> bool {
    let is_cancel =
        error.sqlstate == sqlstate::QUERY_CANCELED && error.place.routine != RAISE_ROUTINE;
    error.severity != Severity::Fatal && !is_cancel && phantom_ir::scalar::catches(condition, error)
}

/// An item of GET STACKED DIAGNOSTICS.
pub(super) fn stacked<'e>(item: &str, error: &'e Error) -> &'e str {
    match item {
        "returned_sqlstate" => error.sqlstate.as_str(),
        "message_text" => &error.message,
        "pg_exception_detail" => &error.detail,
        "pg_exception_hint" => &error.hint,
        "column_name" => &error.column,
        "constraint_name" => &error.constraint,
        "pg_datatype_name" => &error.data_type,
        "table_name" => &error.table,
        "schema_name" => &error.schema,
        _ => &error.context,
    }
}
