//! The `statement_timeout` of a statement that takes several requests: one that calls routines, has steps, or is a
//! COPY FROM. Its parts share one deadline.

use phantom_base::{Error, sqlstate};

use super::session::PgSession;

/// Whether a statement of several requests has begun, so that the next request is a part of it.
fn has_parts(session: &PgSession) -> bool {
    session.calls.is_running() || session.steps.is_some() || session.is_copying_in()
}

/// Sets the deadline of a statement that is about to begin, unless it is a part of another.
pub(super) fn start(session: &mut PgSession) {
    if !has_parts(session) {
        let timeout = session.settings.statement_timeout_ms().cast_signed();
        session.deadline = (timeout > 0).then(|| session.times.now + timeout * 1_000);
    }
}

/// Lets the steps of a commit run without a deadline, as in PostgreSQL, unless the commit is a part of a call.
pub(super) fn start_unlimited(session: &mut PgSession) {
    if !has_parts(session) {
        session.deadline = None;
    }
}

/// The error of a statement whose deadline has passed. It is checked between the statement's parts.
pub(super) fn expiry(session: &PgSession) -> Option<Error> {
    session.deadline.filter(|end| *end <= session.times.now).map(|_| {
        Error::new(sqlstate::QUERY_CANCELED, "canceling statement due to statement timeout")
            .with_routine("ProcessInterrupts")
    })
}

/// The time that a session's next request may take, in milliseconds; 0 is no limit.
pub fn request_timeout_ms(session: &PgSession) -> u64 {
    if !has_parts(session) {
        return session.settings.statement_timeout_ms();
    }
    session
        .deadline
        .map_or(0, |end| u64::try_from(end - session.times.now).unwrap_or(0) / 1_000 + 1)
}
