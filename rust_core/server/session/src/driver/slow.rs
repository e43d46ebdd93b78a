//! Statement timing and the slow statement log: how long each statement takes, and its waits.
//!
//! Timing starts when the session begins a client's message, or the next statement of that message,
//! and ends when the last byte of the response is produced. Time in which a suspended portal waits for
//! its client is not counted.
//!
//! - Timing is cheap: it uses the time of the node's turn, and never reads a clock.
//! - Neither literals nor parameter values are logged, because a reader of the log may have no right to read rows.
//! - The log is rate-limited. The number of omitted statements is logged at the end of the second.

use phantom_base::cbor::named::{self, Pairs};
use phantom_base::sync::Arc;
use phantom_base::{Nanos, SqlState};
use phantom_gateway::front::FrontId;
use phantom_ir::bound::Command;
use phantom_leader::catalog::Catalog;
use phantom_statement::Prepared;
use serde::Serialize;

use super::directory::Directory;
use super::state::Session;
use super::statistics::Execution;
use super::statistics::normalize::{last_parameter, normalize};
use crate::health::Tally;
use crate::pg::{PgSession, Progress};

/// The limit on logged statements per second and front. People read the log, and a slow node has other work.
const REPORTS_PER_SECOND: u32 = 10;
const S: Nanos = 1_000_000_000;
/// The limit on a logged text, in bytes: enough to recognise the statement.
const TEXT_BYTES: usize = 1_000;

/// The reason why a statement waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Parsing and binding, or a wait for a newer catalog.
    Text,
    /// The control plane's decision on a query's route or a schema change.
    Decision,
    /// A reply from a group leader.
    Leader,
    /// Execution on a worker of this node.
    Worker,
    /// A slot for a heavy statement.
    Admission,
    /// The client's reading of pending output.
    Client,
    /// The client's request for more rows of a suspended portal.
    Pause,
}

impl Wait {
    /// The names of the variants, in order. `Pause` has none, since it is not the statement's time.
    const NAMES: [&'static str; 6] =
        ["text", "decision", "leader", "worker", "admission", "client"];
    const COUNT: usize = Self::NAMES.len() + 1;
}

/// The elapsed time of a session's statement, broken down by kind of wait.
#[derive(Debug, Default)]
pub struct Timing {
    /// The start time; `None` between statements.
    since: Option<Nanos>,
    text: Option<Arc<str>>,
    /// The current wait and its start time.
    waits: Option<(Wait, Nanos)>,
    /// The wait that was interrupted by waiting for the client.
    before: Option<Wait>,
    waited: [Nanos; Wait::COUNT],
    rows: u64,
    failed: Option<SqlState>,
    /// Whether the statement has finished, and only its response remains to be produced.
    is_over: bool,
    /// The execution that `pg_stat_statements` counts. Preparing a statement is none.
    execution: Option<Execution>,
}

impl Timing {
    /// Starts timing a statement, unless it is timed already, and records its text.
    pub fn begin(&mut self, now: Nanos, text: &Arc<str>) {
        self.since.get_or_insert(now);
        self.text = Some(Arc::clone(text));
    }

    /// Has `pg_stat_statements` count the statement that is being timed.
    pub fn track(&mut self, statement: &Prepared) {
        let reads_by_key = statement.query().is_some_and(|planned| {
            let is_insert = matches!(planned.query.command, Command::Insert(_));
            planned.point.is_some() && !planned.tables.is_empty() && !is_insert
        });
        let (text, parameter_count) = (Arc::clone(&statement.text), statement.parameters.len());
        let rows_read = self.execution.as_ref().map_or(0, |execution| execution.rows_read);
        self.execution = Some(Execution { text, parameter_count, reads_by_key, rows_read });
    }

    /// Like `track`, for a COMMIT that has something to commit.
    pub fn track_commit(&mut self) {
        if self.since.is_some() && self.execution.is_none() {
            self.execution = Some(Execution {
                text: "COMMIT".into(),
                parameter_count: 0,
                reads_by_key: false,
                rows_read: 0,
            });
        }
    }

    /// Adds rows that the statement has scanned.
    pub fn note_rows_read(&mut self, count: u64) {
        if let Some(execution) = &mut self.execution {
            execution.rows_read = execution.rows_read.saturating_add(count);
        }
    }

    /// Ends the current wait and starts the wait `reason`, if any.
    pub fn wait(&mut self, now: Nanos, reason: Option<Wait>) {
        if self.since.is_none() {
            return;
        }
        let until_now = std::mem::replace(&mut self.waits, reason.map(|reason| (reason, now)));
        if let Some((reason, since)) = until_now
            && let Some(waited) = self.waited.get_mut(reason as usize)
        {
            *waited += now.saturating_sub(since);
        }
    }

    /// Starts or ends a wait for admission at the nodes that run the statement.
    pub fn note_queued(&mut self, now: Nanos, is_queued: bool) {
        let reason = Some(if is_queued { Wait::Admission } else { Wait::Leader });
        if self.waits_for_client() { self.before = reason } else { self.wait(now, reason) }
    }

    fn wait_for_client(&mut self, now: Nanos, how: Wait) {
        if !self.waits_for_client() {
            self.before = self.waits.map(|(what, _)| what);
        }
        self.wait(now, Some(how));
    }

    fn end_client_wait(&mut self, now: Nanos) {
        if self.waits_for_client() {
            let before = self.before.take();
            self.wait(now, before);
        }
    }

    fn waits_for_client(&self) -> bool {
        matches!(self.waits, Some((Wait::Client | Wait::Pause, _)))
    }

    /// Records the statement's result: its row count or its error code.
    pub fn end(&mut self, now: Nanos, end: Result<u64, SqlState>) {
        self.wait(now, None);
        match end {
            Ok(rows) => (self.rows, self.is_over) = (rows, self.since.is_some()),
            Err(code) => self.fail(code),
        }
    }

    /// Records an error, unless the statement has a result already.
    pub fn fail(&mut self, code: SqlState) {
        if self.since.is_some() && !self.is_over {
            (self.failed, self.is_over) = (Some(code), true);
        }
    }

    /// Updates the timing after a step of the session. Returns whether the response is complete.
    /// `is_open` is true while a statement is running.
    pub fn stepped(&mut self, now: Nanos, progress: Progress, is_open: bool) -> bool {
        if self.since.is_none() {
            return false;
        }
        match progress {
            Progress::Flooded => self.wait_for_client(now, Wait::Client),
            _ if self.is_over => return true,
            Progress::Idle if is_open => self.wait_for_client(now, Wait::Pause),
            Progress::Idle | Progress::Closing => return true,
            Progress::More | Progress::Meanwhile | Progress::Waiting => self.end_client_wait(now),
        }
        false
    }

    /// Records that the client has requested more rows of a portal.
    pub fn asked_for_more(&mut self, now: Nanos) {
        self.end_client_wait(now);
    }

    /// The current wait, as the wait event type and name of `pg_stat_activity`.
    pub fn waits_for(&self) -> Option<(&'static str, &'static str)> {
        let (what, _) = self.waits?;
        Wait::NAMES.get(what as usize).map(|name| ("IPC", *name))
    }

    /// Stops timing. Returns the duration and the details, if a statement was being timed.
    fn finish(&mut self, now: Nanos) -> Option<(Nanos, Self)> {
        self.wait(now, None);
        let since = self.since?;
        let done = std::mem::take(self);
        let paused = done.waited.last().copied().unwrap_or(0);
        Some((now.saturating_sub(since).saturating_sub(paused), done))
    }
}

/// The slow statement log of a node.
#[derive(Debug)]
pub struct SlowLog {
    /// The duration from which a statement counts as slow.
    limit_ns: Nanos,
    count: u64,
    /// The end of the current rate limit window.
    second_ends: Nanos,
    reported: u32,
    left_out: u64,
    /// Pending events for the control plane, as CBOR.
    events: Vec<Vec<u8>>,
}

impl SlowLog {
    /// Creates a log for statements that take at least `limit_ns`; 0 disables it.
    pub fn new(limit_ns: Nanos) -> Self {
        let limit_ns = if limit_ns == 0 { Nanos::MAX } else { limit_ns };
        Self { limit_ns, count: 0, second_ends: 0, reported: 0, left_out: 0, events: Vec::new() }
    }

    /// The number of slow statements so far, logged or not.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Takes the pending events for the control plane, as CBOR: [`slow_statement`, {..}] or
    /// [`slow_statements_left_out`, count].
    pub fn take_events(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.events)
    }

    /// The time at which to report omitted statements, if there are any.
    pub fn wakes_at(&self) -> Option<Nanos> {
        (self.left_out > 0).then_some(self.second_ends)
    }

    /// Closes the rate limit window if it has ended, and reports the omitted statements.
    pub fn pass(&mut self, now: Nanos) {
        if now < self.second_ends {
            return;
        }
        if self.left_out > 0 {
            let event = SlowEvent::SlowStatementsLeftOut { count: self.left_out };
            self.events.push(named::encode(&event));
        }
        (self.reported, self.left_out) = (0, 0);
    }

    /// Counts a statement if it is slow. Returns whether to log it.
    fn count_if_slow(&mut self, now: Nanos, took_ns: Nanos) -> bool {
        if took_ns < self.limit_ns {
            return false;
        }
        self.count += 1;
        self.pass(now);
        if self.reported == 0 {
            self.second_ends = now + S;
        }
        let is_reported = self.reported < REPORTS_PER_SECOND;
        self.reported += u32::from(is_reported);
        self.left_out += u64::from(!is_reported);
        is_reported
    }
}

/// A front's measurements of its statements.
pub struct StatementMetrics {
    /// The number of statements that have started.
    pub(super) started: u64,
    pub(super) slow: SlowLog,
    pub(super) tally: Tally,
    /// Whether `pg_stat_statements` counts anything.
    is_tracking: bool,
    front: FrontId,
    directory: Arc<Directory>,
    catalog: Catalog,
}

impl StatementMetrics {
    pub(super) fn new(front: FrontId, directory: Arc<Directory>, catalog: Catalog) -> Self {
        let is_tracking = directory.statistics[front.index()].lock().is_on();
        Self {
            started: 0,
            slow: SlowLog::new(0),
            tally: Tally::default(),
            is_tracking,
            front,
            directory,
            catalog,
        }
    }

    /// Whether `pg_stat_statements` counts a session's statements. It omits internal sessions, which have no address.
    pub(super) fn is_tracked(&self, session: &Session) -> bool {
        self.is_tracking && !session.from.is_empty()
    }

    /// Sets the threshold of the slow statement log; 0 disables it.
    pub fn set_slow_threshold(&mut self, limit_ns: Nanos) {
        self.slow = SlowLog::new(limit_ns);
    }

    /// Takes the pending events of the slow statement log, as CBOR.
    pub fn take_slow(&mut self) -> Vec<Vec<u8>> {
        self.slow.take_events()
    }

    /// How many statements were run, and how many of them were slow.
    pub fn counts(&self) -> (u64, u64) {
        (self.started, self.slow.count())
    }

    /// The sessions' counters, for metrics.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Records the duration of a completed or abandoned statement, and logs it if it was slow.
    pub(super) fn finish_timing(&mut self, now: Nanos, session: &mut Session) {
        let Some((took_ns, timing)) = session.timing.finish(now) else { return };
        self.tally.statements.add(took_ns);
        if let Some(execution) = &timing.execution {
            let rows = timing.failed.is_none().then_some(timing.rows);
            let mut statistics = self.directory.statistics[self.front.index()].lock();
            statistics.count((&session.pg, &self.catalog), execution, (took_ns, rows));
        }
        if self.slow.count_if_slow(now, took_ns) {
            let event = encode(took_ns, &timing, &session.pg, &session.from);
            self.slow.events.push(event);
        }
    }
}

/// The prefix of a text that may be logged. So that no secret follows, it ends at the word "password", or at
/// "connection" after "subscription".
pub fn loggable_prefix(text: &str) -> &str {
    let mut end = text.len().min(TEXT_BYTES);
    // A text may be very long, so search only the prefix.
    let reported = text.as_bytes().get(..end).unwrap_or_default();
    let end_of = |word: &[u8], from: usize| {
        let mut words = reported.get(from..)?.windows(word.len());
        Some(from + words.position(|window| window.eq_ignore_ascii_case(word))? + word.len())
    };
    let connection = end_of(b"subscription", 0).and_then(|from| end_of(b"connection", from));
    end = end_of(b"password", 0).unwrap_or(end).min(connection.unwrap_or(end));
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

/// Each variant has the name and the fields of a class in `phantomdb/core/events.py`.
#[derive(Serialize)]
#[serde(tag = "kind")]
enum SlowEvent<'a> {
    SlowStatement {
        ms: u64,
        session: u32,
        user: &'a str,
        database: &'a str,
        application_name: &'a str,
        client: &'a str,
        statement: &'a str,
        rows: u64,
        sqlstate: &'a str,
        waited_ms: Pairs<'a, &'a str, u64>,
    },
    SlowStatementsLeftOut {
        count: u64,
    },
}

fn encode(took_ns: Nanos, timing: &Timing, pg: &PgSession, from: &str) -> Vec<u8> {
    const MS: Nanos = 1_000_000;
    let application = pg.settings().show("application_name").unwrap_or_default();
    let text = timing.text.as_deref().unwrap_or_default();
    let text = normalize(text, last_parameter(text));
    let waited = Wait::NAMES.into_iter().zip(timing.waited).filter(|(_, ns)| *ns >= MS);
    let waited: Vec<_> = waited.map(|(name, ns)| (name, ns / MS)).collect();
    named::encode(&SlowEvent::SlowStatement {
        ms: took_ns / MS,
        session: pg.identity().pid,
        user: pg.role(),
        database: pg.database(),
        application_name: &application,
        client: from,
        statement: loggable_prefix(&text),
        rows: timing.rows,
        sqlstate: timing.failed.as_ref().map_or("", SqlState::as_str),
        waited_ms: Pairs(&waited),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_is_reported() {
        assert_eq!(loggable_prefix("ALTER ROLE ada PassWord 'pencil'"), "ALTER ROLE ada PassWord");
        assert_eq!(loggable_prefix("SELECT 1"), "SELECT 1");
        let long = "\u{e9}".repeat(TEXT_BYTES);
        assert_eq!(loggable_prefix(&long).len(), TEXT_BYTES);
    }
}
