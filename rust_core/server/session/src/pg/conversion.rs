//! Conversions of large messages and rows, which run on a worker so that the event loop serves other sessions.
//!
//! A session does nothing else while its conversion runs. It then continues as if it had done the work itself.

use std::fmt;

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Error, Result};
use phantom_protocol::pg::codec;
use phantom_protocol::pg::codec::Frontend;
use phantom_settings::Settings;
use phantom_types::Batch;

use super::buffers::Output;
use super::message::Request;
use super::session::PgSession;

/// The size from which a message or a batch is converted on a worker.
pub(super) const LARGE_BYTES: usize = 4 << 20;

/// Work that any one of its clones can run, once.
pub struct Job<T>(Arc<Mutex<Option<Work<T>>>>);

type Work<T> = Box<dyn FnOnce() -> T + Send>;

impl<T> Job<T> {
    /// Wraps a function.
    pub fn new(work: impl FnOnce() -> T + Send + 'static) -> Self {
        Self(Arc::new(Mutex::new(Some(Box::new(work)))))
    }

    /// Does the work.
    pub fn run(&self) -> T {
        let work = self.0.lock().take();
        work.expect("a job runs once")()
    }
}

impl<T> Clone for Job<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> fmt::Debug for Job<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Job")
    }
}

type Continuation = Box<dyn FnOnce(&mut PgSession, Result<()>) + Send>;

/// A conversion that a session waits for.
pub(super) struct Conversion {
    /// Set by the worker when it is done.
    continuation: Arc<Mutex<Option<Continuation>>>,
    /// A cancellation that has arrived meanwhile.
    pub cancelled: Option<Error>,
    /// Whether the worker has the state of a COPY FROM.
    pub has_copy: bool,
}

/// Runs `work`, on a worker if it is large, and then passes its result and any cancellation to `then`. The caller
/// must do nothing after this call.
pub(super) fn convert<T: Send + 'static>(
    session: &mut PgSession,
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
    then: impl FnOnce(&mut PgSession, T, Result<()>) + Send + 'static,
) {
    if bytes < LARGE_BYTES {
        return then(session, work(), Ok(()));
    }
    let continuation: Arc<Mutex<Option<Continuation>>> = Arc::default();
    let slot = Arc::clone(&continuation);
    session.requests.send(Request::Convert(Job::new(move || {
        let result = work();
        *slot.lock() = Some(Box::new(move |session, status| then(session, result, status)));
    })));
    session.conversion = Some(Conversion { continuation, cancelled: None, has_copy: false });
}

/// Continues a session after its conversion. Returns false if that is still running.
pub(super) fn finish(session: &mut PgSession) -> bool {
    let ended =
        session.conversion.as_ref().and_then(|conversion| conversion.continuation.lock().take());
    let Some(continuation) = ended else { return false };
    let cancelled = session.conversion.take().and_then(|conversion| conversion.cancelled);
    continuation(session, cancelled.map_or(Ok(()), Err));
    if session.conversion.is_none() {
        session.input.lent_bytes = 0;
    }
    true
}

/// Starts to decode the next message if it is large and whole. Returns whether it has.
pub(super) fn read_large_message(session: &mut PgSession) -> bool {
    let Some(&kind @ (b'Q' | b'P' | b'B' | b'd')) = session.input.unread().first() else {
        return false;
    };
    let Some(input) = session.input.take_large_message() else { return false };
    let encoding = session.settings.client_encoding();
    let read = move || codec::read_message(input.unread(), encoding);
    convert(session, LARGE_BYTES, read, move |session, read, status| match (read, status) {
        (Err(error), _) => session.end(&error),
        (_, Err(error)) if session.incoming.is_some() => session.fail_copy(&error),
        (_, Err(error)) if kind != b'd' => {
            session.replay.push_back(Frontend::Wrong {
                error,
                is_extended: kind != b'Q',
                is_sync: false,
            });
        }
        (Ok(read), _) => session.message(read.expect("the message is whole").0),
    });
    true
}

/// Appends the messages that `write` makes of a batch to the session's output. `state` passes from `write` to `then`.
pub(super) fn write_rows<S: Send + 'static>(
    session: &mut PgSession,
    batch: Batch,
    mut state: S,
    write: impl FnOnce(&mut S, &mut Output, &Settings, &Batch) -> Result<()> + Send + 'static,
    then: impl FnOnce(&mut PgSession, S, Result<()>) + Send + 'static,
) {
    if batch.size_bytes() < LARGE_BYTES {
        let written = write(&mut state, &mut session.out, &session.settings, &batch);
        return then(session, state, written);
    }
    let settings = session.settings.clone();
    let work = move || {
        let mut out = Output::default();
        let written = write(&mut state, &mut out, &settings, &batch);
        (state, out, written)
    };
    convert(session, LARGE_BYTES, work, |session, (state, out, written), status| {
        session.out.append(out);
        then(session, state, status.and(written));
    });
}
