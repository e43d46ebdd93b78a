//! Relays the commands and the stream of a replication connection. The control plane interprets them
//! (`phantomdb/control/publications/connections.py`), and SQL on such a connection runs as on any other.
//!
//! While it streams, the session requests one piece after another, each with the client's messages since the last.
//! A client that does not read therefore stops the requests.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_protocol::pg::codec;
use phantom_protocol::pg::codec::Frontend;

use super::activity::{Activity, Phase};
use super::message::{Outcome, Request};
use super::session::PgSession;

const COMMANDS: [&str; 7] = [
    "BASE_BACKUP",
    "CREATE_REPLICATION_SLOT",
    "DROP_REPLICATION_SLOT",
    "IDENTIFY_SYSTEM",
    "READ_REPLICATION_SLOT",
    "START_REPLICATION",
    "TIMELINE_HISTORY",
];
/// The limit on a command or a status update, in bytes.
const INPUT_BYTES_MAX: usize = 32 << 10;

/// A connection's part in replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationMode {
    /// It accepts only SQL.
    Off,
    /// It also accepts replication commands.
    Commands,
    /// It sends a slot's changes.
    Streaming,
}

/// The mode for the startup parameter `replication`.
pub(super) fn mode_of(parameter: Option<&str>, is_allowed: bool) -> Result<ReplicationMode> {
    match parameter {
        None | Some("0" | "false" | "off" | "no") => Ok(ReplicationMode::Off),
        Some("database") if is_allowed => Ok(ReplicationMode::Commands),
        Some("database") => {
            let message = "must be superuser or replication role to start walsender";
            Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
        }
        Some(_) => Err(Error::unsupported("physical replication")
            .with_hint("For logical replication, connect with replication=database.")),
    }
}

/// Runs a simple query of a replication connection.
pub(super) fn query(session: &mut PgSession, text: Arc<str>) {
    let word = text
        .trim_start()
        .split(|character: char| !character.is_ascii_uppercase() && character != '_')
        .next();
    if !COMMANDS.contains(&word.unwrap_or_default()) {
        return session.simple_query(text);
    }
    let too_long =
        || Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, "the replication command is too long");
    let refusal = session.transaction.refusal_of_failed(None);
    if let Some(error) = refusal.or_else(|| (text.len() > INPUT_BYTES_MAX).then(too_long)) {
        return session.fail_simple(&error, 0);
    }
    let messages = vec![(b'Q', text.as_bytes().to_vec())];
    session.ask(Request::Replicate(messages), Activity::Replicating { is_last: false });
}

/// Takes the status updates at the start of a stream's input. Other sessions have none.
pub fn take_status_updates(session: &mut PgSession) -> Vec<Vec<u8>> {
    let mut updates = Vec::new();
    let encoding = session.settings.client_encoding();
    while session.replication == ReplicationMode::Streaming
        && let Ok(Some((Frontend::CopyData(body), length))) =
            codec::read_message(session.input.unread(), encoding)
        && length <= INPUT_BYTES_MAX
    {
        session.input.consume(length);
        updates.push(body);
    }
    updates
}

/// Requests the next piece of the stream.
pub(super) fn continue_stream(session: &mut PgSession) -> Result<()> {
    let mut messages: Vec<_> =
        take_status_updates(session).into_iter().map(|update| (b'd', update)).collect();
    let end = match codec::read_message(session.input.unread(), session.settings.client_encoding())
    {
        Ok(None) => session.input.has_ended.then_some(b'X'),
        Ok(Some((message @ (Frontend::CopyDone | Frontend::Terminate), length))) => {
            session.input.consume(length);
            Some(if message == Frontend::CopyDone { b'c' } else { b'X' })
        }
        // The updates before an invalid message count, so it is refused in the next request.
        _ if !messages.is_empty() => None,
        Ok(Some(_)) => {
            return Err(Error::new(sqlstate::PROTOCOL_VIOLATION, "invalid standby message"));
        }
        Err(error) => return Err(error),
    };
    messages.extend(end.map(|kind| (kind, Vec::new())));
    session.ask(Request::Replicate(messages), Activity::Replicating { is_last: end == Some(b'X') });
    Ok(())
}

/// Sends the answer to a request.
pub(super) fn on_outcome(session: &mut PgSession, outcome: Outcome, is_last: bool) {
    session.replication = ReplicationMode::Commands;
    match outcome {
        _ if is_last => session.phase = Phase::Closing,
        Outcome::Replicated { output, is_streaming } => {
            session.out.bytes.extend(output);
            if is_streaming {
                session.replication = ReplicationMode::Streaming;
                session.out.flush();
            } else {
                session.sync();
            }
        }
        Outcome::Failed(error) => session.fail_simple(&error, 0),
        outcome => panic!("a replication command was answered with {outcome:?}"),
    }
}
