//! The state that expressions can read: the time of the statement, the settings of the session, and its
//! view of the catalog (`catalog_view`).

pub mod catalog_view;
mod locales;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

pub use locales::Locales;
use minicbor::{Decode, Encode};
use phantom_base::{Clock, Error, Map, Random, Result, SecureRandom, Set, sqlstate};
use phantom_memory::Meter;

use crate::sequences::{SequenceValues, Sequences, SideEffects};
use crate::vector::SearchSettings;
use crate::{CatalogView, DateOrder, DateOutput, IntervalOutput, TimeZone, quoting};

/// The statement's state that expressions can read.
#[derive(Clone, Debug)]
pub struct EvalContext {
    /// `now()`: microseconds since 2000-01-01 UTC.
    pub transaction_time: i64,
    /// `statement_timestamp()`: microseconds since 2000-01-01 UTC.
    pub statement_time: i64,
    /// The session's formatting settings.
    pub format: Arc<SessionFormat>,
    /// `current_database()`
    pub database: Arc<str>,
    /// `version()`
    pub server_version: Arc<str>,
    /// The evaluation's budget of work and memory.
    pub meter: Meter,
    /// The state that volatile functions use.
    pub volatile_state: VolatileState,
}

impl EvalContext {
    /// The context for values that are computed before their statement runs, on a thread that cannot be cancelled.
    #[must_use]
    pub fn bounded(&self) -> Self {
        Self { meter: Meter::binding(), ..self.clone() }
    }
}

/// The random numbers of one evaluation, and the sequence values reserved for it. A clone yields
/// the same ones again.
#[derive(Clone, Debug)]
pub struct VolatileState {
    random: RefCell<SecureRandom>,
    /// The values that `nextval` may take, and those that it has taken.
    pub sequences: Sequences,
    /// The sessions that can be signalled; `None` if signalling is unavailable.
    sessions: Option<Arc<SignalTargets>>,
    /// `phantom.clock()`: the cluster's time in Unix milliseconds.
    pub clock_ms: Option<i64>,
    /// `phantom.row_version()`: set while a point plan returns a stored row.
    pub row_version: Cell<Option<i64>>,
    /// `phantom.lock_token()`: set by the leader that reads the rows of a point plan.
    pub lock_token: Option<i64>,
    wall_clock: WallClock,
    /// The time in the last result of `uuidv7()`, which the next one must exceed.
    pub uuid_ticks: Cell<i64>,
}

/// The clock of `clock_timestamp()`, if the evaluation has one.
#[derive(Clone, Default)]
struct WallClock(Option<Arc<dyn Clock>>);

impl std::fmt::Debug for WallClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0.is_some() { "a clock" } else { "no clock" })
    }
}

/// The sessions that an evaluation can signal.
#[derive(Debug, Default)]
pub struct SignalTargets {
    /// The pids that sessions of this node can have.
    pub local_pids: std::ops::Range<u32>,
    /// The pids in `local_pids` that are in use. Sessions on other nodes are not known here.
    pub live: Set<u32>,
    /// For each session that waits for a lock, the sessions that block it.
    pub blocking: Map<u32, Vec<u32>>,
    /// The pids that the current role may signal; `None` means all.
    pub permitted: Option<Set<u32>>,
    /// The pids of superusers' sessions, unless all are permitted.
    pub superusers: Set<u32>,
}

impl SignalTargets {
    /// Whether there is such a session, as far as this node knows.
    pub fn has(&self, pid: u32) -> bool {
        self.live.contains(&pid)
            || pid >= self.local_pids.end - self.local_pids.start && !self.local_pids.contains(&pid)
    }

    /// Checks that the current role may cancel a session's statement, or terminate the session if
    /// `terminates`.
    ///
    /// # Errors
    /// `42501` if the session exists and the role may not.
    pub fn check_permission(&self, pid: u32, terminates: bool) -> Result<()> {
        if !self.has(pid) || self.permitted.as_ref().is_none_or(|all| all.contains(&pid)) {
            return Ok(());
        }
        let (action, whose, routine) = if terminates {
            ("terminate superuser process", "process is being terminated", "pg_terminate_backend")
        } else {
            ("cancel superuser query", "query is being canceled", "pg_cancel_backend")
        };
        let message = if self.superusers.contains(&pid) {
            format!("must be a superuser to {action}")
        } else if self.local_pids.contains(&pid) {
            format!("must be a member of the role whose {whose} or member of pg_signal_backend")
        } else {
            "must be a superuser to signal a session of another node".to_owned()
        };
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message).with_routine(routine))
    }
}

impl VolatileState {
    /// Seeds an evaluation's own generator, whose output reveals nothing about `source`.
    pub fn seeded_from(source: &mut SecureRandom) -> Self {
        Self { random: RefCell::new(SecureRandom::seeded_from(source)), ..Self::default() }
    }

    /// Sets the cluster's time, in Unix milliseconds.
    #[must_use]
    pub fn with_cluster_time(self, clock_ms: u64) -> Self {
        Self { clock_ms: Some(clock_ms.cast_signed()), ..self }
    }

    /// Sets the clock of `clock_timestamp()`.
    #[must_use]
    pub fn with_clock(self, clock: Option<Arc<dyn Clock>>) -> Self {
        Self { wall_clock: WallClock(clock), ..self }
    }

    /// The clock's time in microseconds since 2000-01-01 UTC.
    pub fn wall_time(&self) -> Option<i64> {
        const UNIX_TO_2000_US: i64 = 946_684_800_000_000;
        Some(i64::try_from(self.wall_clock.0.as_ref()?.wall_ns() / 1_000).ok()? - UNIX_TO_2000_US)
    }

    /// Sets the version of the row that is being returned.
    pub fn set_row_version(&self, version: Option<u64>) {
        self.row_version.set(version.map(u64::cast_signed));
    }

    /// Sets the value of `phantom.lock_token()`.
    pub fn set_lock_token(&mut self, token: u64) {
        self.lock_token = Some(token.cast_signed());
    }

    /// Sets the sessions that the evaluation can signal.
    #[must_use]
    pub fn with_signal_targets(self, sessions: Option<Arc<SignalTargets>>) -> Self {
        Self { sessions, ..self }
    }

    /// Records a signal, and returns whether the session exists.
    pub fn signal(&self, pid: u32, terminates: bool) -> Result<bool> {
        let unavailable =
            || Error::unsupported("canceling or terminating a session in this context");
        let sessions = self.sessions.as_ref().ok_or_else(unavailable)?;
        sessions.check_permission(pid, terminates)?;
        self.sequences.signal(pid, terminates);
        Ok(sessions.has(pid))
    }

    /// The sessions that block `pid`; `None` if session information is unavailable.
    pub fn blocking(&self, pid: u32) -> Option<&[u32]> {
        let sessions = self.sessions.as_ref()?;
        Some(sessions.blocking.get(&pid).map_or(&[], Vec::as_slice))
    }

    /// Adds reserved sequence values.
    pub fn add(&self, values: Vec<SequenceValues>) {
        self.sequences.add(values);
    }

    /// The reserved sequence values that were not used.
    pub fn unused(&self) -> Vec<SequenceValues> {
        self.sequences.unused()
    }

    /// The next 64 random bits.
    pub fn next_u64(&self) -> u64 {
        self.random.borrow_mut().next_u64()
    }

    /// Records the change of a row in a watched table.
    ///
    /// # Errors
    /// `54000` if the statement's events exceed their limit.
    pub fn report(&self, event: crate::RowEvent) -> Result<()> {
        self.sequences.report(event)
    }

    /// The side effects recorded so far.
    pub fn side_effects(&self) -> SideEffects {
        self.sequences.side_effects()
    }

    /// The sequence values allocated, counting all reserved ones as allocated.
    pub fn side_effects_if_used_up(&self) -> SideEffects {
        self.sequences.side_effects_if_used_up()
    }
}

impl Default for VolatileState {
    /// Uses a fixed seed, for evaluations that need no random numbers.
    fn default() -> Self {
        let random = RefCell::new(SecureRandom::new([0; 32]));
        let (sequences, row_version) = (Sequences::default(), Cell::default());
        Self {
            random,
            sequences,
            sessions: None,
            clock_ms: None,
            row_version,
            lock_token: None,
            wall_clock: WallClock(None),
            uuid_ticks: Cell::default(),
        }
    }
}

/// The session settings that affect the input and output of values.
#[derive(Clone, Debug, PartialEq)]
pub struct SessionFormat {
    /// First word of `DateStyle`.
    pub date_output: DateOutput,
    /// Second word of `DateStyle`.
    pub date_order: DateOrder,
    /// `TimeZone`
    pub time_zone: TimeZone,
    /// `extra_float_digits`, -15 to 3; above 0 is the shortest text that reads back equal.
    pub extra_float_digits: i32,
    /// `IntervalStyle`
    pub interval_output: IntervalOutput,
    /// `bytea_output`
    pub bytea_output: BytesOutput,
    /// `quote_all_identifiers`
    pub quotes_all: bool,
    /// `lc_numeric`, `lc_time` and `lc_monetary`
    pub locales: Locales,
    /// The vector search settings. They are kept here so that they reach every node that runs the
    /// statement.
    pub hnsw: SearchSettings,
    /// The settings of searches in texts, which are kept here for the same reason.
    pub text: TextSettings,
    /// The catalog view that resolves OIDs to names.
    pub names: CatalogView,
}

impl SessionFormat {
    /// The default settings, with a view of the catalog.
    pub fn new(names: CatalogView) -> Self {
        Self {
            date_output: DateOutput::Iso,
            date_order: DateOrder::Mdy,
            time_zone: TimeZone::utc(),
            extra_float_digits: 1,
            interval_output: IntervalOutput::Postgres,
            bytea_output: BytesOutput::Hex,
            quotes_all: false,
            locales: Locales::C,
            hnsw: SearchSettings::default(),
            text: TextSettings::default(),
            names,
        }
    }
}

impl SessionFormat {
    /// A name as an identifier.
    pub fn identifier(&self, name: &str) -> String {
        if self.quotes_all { quoting::always_quoted(name) } else { quoting::quoted(name) }
    }

    /// Applies `quote_all_identifiers` to SQL that the server has printed.
    pub fn requoted(&self, text: String) -> String {
        if self.quotes_all { quoting::with_all_quoted(&text) } else { text }
    }
}

/// The session's settings for searches in texts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TextSettings {
    /// The thresholds of `pg_trgm`: for `similarity`, `word_similarity` and `strict_word_similarity`.
    pub thresholds: [f64; 3],
    /// The OID of `default_text_search_config`.
    pub config: u32,
}

impl Default for TextSettings {
    fn default() -> Self {
        Self { thresholds: [0.3, 0.6, 0.5], config: phantom_text::config::ENGLISH }
    }
}

/// How bytes are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum BytesOutput {
    /// `\\x00ff`
    #[n(0)]
    Hex,
    /// Printable characters as they are, other bytes as `\\377`.
    #[n(1)]
    Escape,
}
