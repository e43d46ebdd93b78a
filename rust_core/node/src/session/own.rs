//! Statements that run on behalf of the control plane, each in its own session without a connection.
//!
//! Such a session runs as the bootstrap superuser, does not count as a client session, and ends with its
//! statement. Its output is parsed here as a client would parse it.

use phantom_base::{Error, SqlState, sqlstate};
use phantom_sql::catalog::POSTGRES;
use phantom_wire::pg::Identity;

use super::state::Session;
use super::{Below, Protocol, SessionEvent, SessionId, Sessions};
use crate::control;

/// The statement timeout. An endless wait would hold the statement's locks and block its caller.
const TIMEOUT: &str = "10s";
/// The number of output bytes taken at once.
const TAKE_BYTES: usize = 64 << 10;

/// A statement of the control plane.
#[derive(Debug)]
pub(super) struct Own {
    token: u64,
    said: Vec<u8>,
}

/// The output of internal sessions for the control plane.
#[derive(Debug, Default)]
pub struct OwnNews {
    /// Events that need a decision.
    pub asked: Vec<(SessionId, SessionEvent)>,
    /// The results of finished statements: the token and the outcome as CBOR.
    pub ended: Vec<(u64, Vec<u8>)>,
    /// Whether any session has advanced, which may have created other work.
    pub has_moved: bool,
}

impl Sessions {
    /// Starts a statement for the control plane. Its result is reported under `token`.
    pub fn run_own(&mut self, below: &mut Below<'_>, token: u64, text: &str) {
        let id = self.add(|pid| Session::new(Protocol::Pg, "", Identity { pid, secret: 0 }));
        let role = self.snapshot().role_by_oid(POSTGRES).map(|role| role.name.clone());
        let session = self.live.get_mut(&id).expect("it was just added");
        session.pg.serve_as(&role.unwrap_or_default(), TIMEOUT);
        let length = u32::try_from(text.len() + 5).expect("a statement of ours is short");
        session.pg.feed(&[b"Q", &length.to_be_bytes()[..], text.as_bytes(), b"\0"].concat());
        self.own.insert(id, Own { token, said: Vec::new() });
        self.advance(below, id);
    }

    /// Collects the events and results of internal sessions, and closes those that have finished.
    pub fn take_own_news(&mut self, below: &mut Below<'_>) -> OwnNews {
        let mut news = OwnNews::default();
        let ids: Vec<SessionId> = self.own.keys().copied().collect();
        for id in ids {
            while let Some(event) = self.next_event(id) {
                news.asked.push((id, event));
            }
            while let Some(out) = self.take_out(id, TAKE_BYTES) {
                self.own.get_mut(&id).expect("it is one of them").said.extend(out.bytes);
                if out.goes_on {
                    self.go_on(below, id);
                    news.has_moved = true;
                }
            }
            let own = self.own.get(&id).expect("it is one of them");
            let Some(end) = end_of(&own.said, self.is_closing(id)) else { continue };
            let end = match end {
                Ok(()) => control::encode_told(true),
                Err(error) => control::encode_failed(&error),
            };
            news.ended.push((own.token, end));
            self.own.remove(&id);
            self.close(below, id);
        }
        news.has_moved |= !news.asked.is_empty() || !news.ended.is_empty();
        news
    }
}

/// Parses a statement's outcome from its session's output. Returns `None` if it has not finished.
fn end_of(said: &[u8], is_closing: bool) -> Option<Result<(), Error>> {
    let (mut rest, mut end) = (said, Ok(()));
    while let Some((head, after)) = rest.split_first_chunk::<5>() {
        let [kind, length @ ..] = *head;
        let body = (u32::from_be_bytes(length) as usize).checked_sub(4)?;
        let (body, after) = after.split_at_checked(body)?;
        match kind {
            b'E' => end = Err(error_of(body)),
            b'Z' => return Some(end),
            _ => {}
        }
        rest = after;
    }
    is_closing.then(|| end.and(Err(Error::internal("a session of the node has ended"))))
}

/// Parses the body of an `ErrorResponse`, whose fields are each tagged with a letter.
fn error_of(body: &[u8]) -> Error {
    let field = |letter: u8| {
        let mut fields = body.split(|byte| *byte == 0);
        let found = fields.find_map(|field| field.strip_prefix(&[letter]));
        String::from_utf8_lossy(found.unwrap_or_default()).into_owned()
    };
    Error::new(SqlState::parse(&field(b'C')).unwrap_or(sqlstate::INTERNAL_ERROR), field(b'M'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_has_ended_when_its_session_is_ready_or_over() {
        let done = b"C\0\0\0\x10DROP SCHEMA\0Z\0\0\0\x05I";
        assert_eq!(end_of(done, false), Some(Ok(())));
        assert_eq!(end_of(done.get(..20).unwrap(), false), None);
        let failed = b"E\0\0\0\x12C40001\0Mlate\0\0";
        assert_eq!(end_of(failed, false), None, "it is not ready yet");
        for (said, is_closing) in
            [([&failed[..], b"Z\0\0\0\x05I"].concat(), false), (failed.into(), true)]
        {
            let error =
                end_of(&said, is_closing).expect("it has ended").expect_err("it has failed");
            assert_eq!(
                (error.sqlstate, &*error.message),
                (sqlstate::SERIALIZATION_FAILURE, "late")
            );
        }
    }
}
