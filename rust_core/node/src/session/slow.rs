//! Statements that take long: how long each takes and what it waits for, and what is told of it then.
//!
//! A session is timed from when it begins with a message of its client, or with the next statement of
//! that message, until the last byte of the answer is made. While a portal is suspended its client has
//! the word, and that is not the statement's time.
//!
//! - A statement that is not slow costs a few numbers: time is that of the turn, no clock is asked.
//! - Values of parameters are not told: who may read a log need not be allowed to read rows.
//! - So many are told in a second; how many more there were is told once the second is over.

use minicbor::Encoder;
use phantom_base::sync::Arc;
use phantom_base::{Nanos, SqlState};
use phantom_wire::pg::{PgSession, Progress};

use super::{Below, SessionId, Sessions};
use crate::control::WRITES;

/// How many are told in a second: a log is read by people, and a node that is slow has other work.
const TOLD_A_SECOND: u32 = 10;
const S: Nanos = 1_000_000_000;
/// How much of a text is told, in bytes: enough to know it by.
const TEXT_BYTES: usize = 1_000;

/// What a statement waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Its text is parsed and bound, or the catalog comes that it names.
    Text,
    /// The control plane decides how it is spread, or carries a schema change out.
    Decision,
    /// The leader of its rows.
    Leader,
    /// A worker of this node computes it.
    Worker,
    /// The client takes what there is.
    Client,
    /// The client asks for more rows of a portal.
    Pause,
}

impl Wait {
    /// Names of all, in their order. Those of a pause are not the statement's.
    const NAMES: [&'static str; 5] = ["text", "decision", "leader", "worker", "client"];
    const COUNT: usize = Self::NAMES.len() + 1;
}

/// How long a session has been at a statement, and what for.
#[derive(Debug, Default)]
pub struct Timing {
    /// When it began, if it is at one.
    since: Option<Nanos>,
    text: Option<Arc<str>>,
    /// Whether that is the client's own, and says more than the statement's.
    keeps_text: bool,
    /// What it waits for, and since when.
    waits: Option<(Wait, Nanos)>,
    /// What it waited for when its client had to be waited for.
    before: Option<Wait>,
    waited: [Nanos; Wait::COUNT],
    rows: u64,
    failed: Option<SqlState>,
    /// It has its end, of which bytes are to be made.
    is_over: bool,
}

impl Timing {
    /// The session begins with a statement, or is at another step of it.
    pub fn begin(&mut self, now: Nanos, text: &Arc<str>) {
        self.since.get_or_insert(now);
        if !self.keeps_text {
            self.text = Some(Arc::clone(text));
        }
    }

    /// The client's text has values that its statement does not show.
    pub fn keep_text(&mut self) {
        self.keeps_text = true;
    }

    /// What the statement waits for from now on, if for anything.
    pub fn wait(&mut self, now: Nanos, what: Option<Wait>) {
        if self.since.is_none() {
            return;
        }
        let until_now = std::mem::replace(&mut self.waits, what.map(|what| (what, now)));
        if let Some((what, since)) = until_now
            && let Some(waited) = self.waited.get_mut(what as usize)
        {
            *waited += now.saturating_sub(since);
        }
    }

    fn wait_for_client(&mut self, now: Nanos, how: Wait) {
        if !self.waits_for_client() {
            self.before = self.waits.map(|(what, _)| what);
        }
        self.wait(now, Some(how));
    }

    fn client_came(&mut self, now: Nanos) {
        if self.waits_for_client() {
            let before = self.before.take();
            self.wait(now, before);
        }
    }

    fn waits_for_client(&self) -> bool {
        matches!(self.waits, Some((Wait::Client | Wait::Pause, _)))
    }

    /// The session has the statement's end.
    pub fn end(&mut self, now: Nanos, end: Result<u64, SqlState>) {
        self.wait(now, None);
        match end {
            Ok(rows) => (self.rows, self.is_over) = (rows, self.since.is_some()),
            Err(code) => self.fail(code),
        }
    }

    /// It ends with an error, unless it has its end already.
    pub fn fail(&mut self, code: SqlState) {
        if self.since.is_some() && !self.is_over {
            (self.failed, self.is_over) = (Some(code), true);
        }
    }

    /// The session has stepped: whether all bytes of the answer are made. `is_open` while there is a
    /// statement that runs.
    pub fn stepped(&mut self, now: Nanos, progress: Progress, is_open: bool) -> bool {
        if self.since.is_none() {
            return false;
        }
        match progress {
            Progress::Flooded => self.wait_for_client(now, Wait::Client),
            _ if self.is_over => return true,
            Progress::Idle if is_open => self.wait_for_client(now, Wait::Pause),
            Progress::Idle | Progress::Closing => return true,
            Progress::More | Progress::Meanwhile | Progress::Waiting => self.client_came(now),
        }
        false
    }

    /// The client has asked for more rows of what is open.
    pub fn asked_for_more(&mut self, now: Nanos) {
        self.client_came(now);
    }

    /// What its statement waits for, in the words of `pg_stat_activity`.
    pub fn waits_for(&self) -> Option<(&'static str, &'static str)> {
        let (what, _) = self.waits?;
        Wait::NAMES.get(what as usize).map(|name| ("IPC", *name))
    }

    /// All is done; how long the statement took, if there was one.
    fn finish(&mut self, now: Nanos) -> Option<(Nanos, Self)> {
        self.wait(now, None);
        let since = self.since?;
        let done = std::mem::take(self);
        let paused = done.waited.last().copied().unwrap_or(0);
        Some((now.saturating_sub(since).saturating_sub(paused), done))
    }
}

/// Slow statements of a node.
#[derive(Debug)]
pub struct Slow {
    /// From which time on they are slow.
    limit_ns: Nanos,
    count: u64,
    /// The second in which they are counted ends then.
    second_ends: Nanos,
    told: u32,
    left_out: u64,
    /// What the control plane is told, as CBOR.
    events: Vec<Vec<u8>>,
}

impl Slow {
    /// Statements that take so long, or longer; none for 0.
    pub fn new(limit_ns: Nanos) -> Self {
        let limit_ns = if limit_ns == 0 { Nanos::MAX } else { limit_ns };
        Self { limit_ns, count: 0, second_ends: 0, told: 0, left_out: 0, events: Vec::new() }
    }

    /// How many there were.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// What the control plane is told, as CBOR: [`slow_statement`, {..}] or
    /// [`slow_statements_left_out`, how many].
    pub fn take_events(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.events)
    }

    /// When it is to be told that some were left out.
    pub fn wakes_at(&self) -> Option<Nanos> {
        (self.left_out > 0).then_some(self.second_ends)
    }

    /// Begins a new second if one is over.
    pub fn pass(&mut self, now: Nanos) {
        if now < self.second_ends {
            return;
        }
        if self.left_out > 0 {
            let mut event = Vec::new();
            Encoder::new(&mut event)
                .array(2)
                .and_then(|out| out.str("slow_statements_left_out"))
                .and_then(|out| out.u64(self.left_out))
                .expect(WRITES);
            self.events.push(event);
        }
        (self.told, self.left_out) = (0, 0);
    }

    /// Whether a statement is slow and to be told.
    fn is_told(&mut self, now: Nanos, took_ns: Nanos) -> bool {
        if took_ns < self.limit_ns {
            return false;
        }
        self.count += 1;
        self.pass(now);
        if self.told == 0 {
            self.second_ends = now + S;
        }
        let is_told = self.told < TOLD_A_SECOND;
        self.told += u32::from(is_told);
        self.left_out += u64::from(!is_told);
        is_told
    }
}

impl Sessions {
    /// A session has made all bytes of an answer, or gives a statement up.
    pub(super) fn finish_timing(&mut self, below: &Below<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(&id) else { return };
        let Some((took_ns, timing)) = session.timing.finish(below.now) else { return };
        self.tally.statements.add(took_ns);
        if self.slow.is_told(below.now, took_ns) {
            let event = encode(took_ns, &timing, &session.pg, &session.from);
            self.slow.events.push(event);
        }
    }
}

/// The beginning of a text. A password is not told, nor what stands behind it.
pub fn cut(text: &str) -> &str {
    const WORD: &[u8] = b"password";
    let mut end = text.len().min(TEXT_BYTES);
    // A text may be very long: no more of it is read than is told.
    let told = text.as_bytes().get(..end).unwrap_or_default();
    let mut words = told.windows(WORD.len());
    if let Some(at) = words.position(|word| word.eq_ignore_ascii_case(WORD)) {
        end = at + WORD.len();
    }
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

fn encode(took_ns: Nanos, timing: &Timing, pg: &PgSession, from: &str) -> Vec<u8> {
    const MS: Nanos = 1_000_000;
    let application = pg.settings().show("application_name").unwrap_or_default();
    let text = timing.text.as_deref().unwrap_or_default();
    let waited = || Wait::NAMES.iter().zip(timing.waited).filter(|(_, ns)| *ns >= MS);
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let mut write = || -> Result<(), minicbor::encode::Error<std::convert::Infallible>> {
        out.array(2)?.str("slow_statement")?.map(10)?;
        out.str("ms")?.u64(took_ns / MS)?;
        out.str("session")?.u32(pg.identity().pid)?;
        out.str("user")?.str(pg.role())?;
        out.str("database")?.str(pg.database())?;
        out.str("application_name")?.str(&application)?;
        out.str("client")?.str(from)?;
        out.str("statement")?.str(cut(text))?;
        out.str("rows")?.u64(timing.rows)?;
        out.str("sqlstate")?.str(timing.failed.as_ref().map_or("", SqlState::as_str))?;
        out.str("waited_ms")?.map(waited().count() as u64)?;
        for (name, ns) in waited() {
            out.str(name)?.u64(ns / MS)?;
        }
        Ok(())
    };
    write().expect(WRITES);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_is_told() {
        assert_eq!(cut("ALTER ROLE ada PassWord 'pencil'"), "ALTER ROLE ada PassWord");
        assert_eq!(cut("SELECT 1"), "SELECT 1");
        let long = "\u{e9}".repeat(TEXT_BYTES);
        assert_eq!(cut(&long).len(), TEXT_BYTES);
    }
}
