//! Kernels, which evaluate a procedure for one row or a whole batch.
//!
//! A strict procedure's kernel never sees NULL. No kernel sees a row outside the selection, so only
//! selected rows can raise errors.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use phantom_base::{Map, Random, Result, SecureRandom, Set};

use crate::sequences::{SequenceNews, SequenceValues, Sequences};
use crate::{Column, Datum, Meter, Selection, SessionFormat, TypeId};

/// The fixed cost of a call, in steps.
const CALL_STEPS: usize = 32;
/// Produced values are charged to the meter in chunks of this many bytes.
pub(crate) const GROWN_BYTES: usize = 64 << 10;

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
    pub draws: Draws,
}

/// The random numbers of one evaluation, and the sequence values reserved for it. A clone yields
/// the same ones again.
#[derive(Clone, Debug)]
pub struct Draws {
    random: RefCell<SecureRandom>,
    pub(crate) sequences: Sequences,
    /// The sessions that can be signalled; `None` if signalling is unavailable.
    sessions: Option<Arc<Reach>>,
    /// `phantom.clock()`: the cluster's time in Unix milliseconds.
    pub(crate) clock_ms: Option<i64>,
    /// `phantom.row_version()`: set while a point plan returns a stored row.
    pub(crate) row_version: Cell<Option<i64>>,
}

/// The sessions that an evaluation can signal.
#[derive(Debug, Default)]
pub struct Reach {
    /// The pids that sessions of this node can have.
    pub own: std::ops::Range<u32>,
    /// The pids in `own` that are in use. Sessions on other nodes are not known here.
    pub live: Set<u32>,
    /// For each session that waits for a lock, the sessions that block it.
    pub blocking: Map<u32, Vec<u32>>,
    /// The pids that the current role may signal; `None` means all.
    pub permitted: Option<Set<u32>>,
}

impl Reach {
    /// Whether there is such a session, as far as this node knows.
    pub fn has(&self, pid: u32) -> bool {
        self.live.contains(&pid) || pid >= self.own.end - self.own.start && !self.own.contains(&pid)
    }
}

impl Draws {
    /// Seeds an evaluation's own generator, whose output reveals nothing about `source`.
    pub fn of(source: &mut SecureRandom) -> Self {
        Self { random: RefCell::new(SecureRandom::drawn(source)), ..Self::default() }
    }

    /// Sets the cluster's time, in Unix milliseconds.
    #[must_use]
    pub fn at(self, clock_ms: u64) -> Self {
        Self { clock_ms: Some(clock_ms.cast_signed()), ..self }
    }

    /// Sets the version of the row that is being returned.
    pub fn set_row_version(&self, version: Option<u64>) {
        self.row_version.set(version.map(u64::cast_signed));
    }

    /// Sets the sessions that the evaluation can signal.
    #[must_use]
    pub fn reaching(self, sessions: Option<Arc<Reach>>) -> Self {
        Self { sessions, ..self }
    }

    /// Whether the session exists and the current role may not signal it.
    pub(crate) fn is_barred_from(&self, pid: u32) -> bool {
        let permits = |reach: &Reach| reach.permitted.as_ref().is_none_or(|all| all.contains(&pid));
        self.sessions.as_ref().is_some_and(|reach| reach.has(pid) && !permits(reach))
    }

    /// Records a signal, and returns whether the session exists. `None` if signalling is
    /// unavailable.
    pub(crate) fn signal(&self, pid: u32, ends: bool) -> Option<bool> {
        let is_there = self.sessions.as_ref()?.has(pid);
        self.sequences.signal(pid, ends);
        Some(is_there)
    }

    /// The sessions that block `pid`; `None` if session information is unavailable.
    pub(crate) fn blocking(&self, pid: u32) -> Option<&[u32]> {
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

    /// The side effects recorded so far.
    pub fn news(&self) -> SequenceNews {
        self.sequences.news()
    }

    /// The sequence values drawn, counting all reserved ones as drawn.
    pub fn news_if_used_up(&self) -> SequenceNews {
        self.sequences.news_if_used_up()
    }
}

impl Default for Draws {
    /// Uses a fixed seed, for evaluations that need no random numbers.
    fn default() -> Self {
        let random = RefCell::new(SecureRandom::new([0; 32]));
        let (sequences, row_version) = (Sequences::default(), Cell::default());
        Self { random, sequences, sessions: None, clock_ms: None, row_version }
    }
}

/// An argument of a kernel over a batch.
#[derive(Clone, Copy, Debug)]
pub enum Argument<'a> {
    /// One value per row.
    Column(&'a Column),
    /// The same value for all rows.
    Constant(&'a Datum),
}

impl Argument<'_> {
    /// The value of a row.
    pub fn datum(&self, row: usize) -> Datum {
        match self {
            Self::Column(column) => column.datum(row),
            Self::Constant(datum) => (*datum).clone(),
        }
    }

    /// Whether the value of a row is NULL.
    pub fn is_null(&self, row: usize) -> bool {
        match self {
            Self::Column(column) => column.is_null(row),
            Self::Constant(datum) => datum.is_null(),
        }
    }
}

/// Evaluates one row.
pub type ScalarFn = fn(&[Datum], &EvalContext) -> Result<Datum>;

/// Evaluates one row of a procedure whose result type depends on the call. The type is passed in.
pub type TypedFn = fn(TypeId, &[Datum], &EvalContext) -> Result<Datum>;

/// Evaluates the selected rows. The result is as long as the batch, and unspecified in other rows.
/// NULL arguments give NULL, so only strict procedures have such a function.
pub type VectorFn = fn(&[Argument<'_>], Selection<'_>, &EvalContext) -> Result<Column>;

/// The code of a procedure.
#[derive(Clone, Copy, Debug)]
pub struct Kernel {
    scalar: Scalar,
    vector: Option<VectorFn>,
}

#[derive(Clone, Copy, Debug)]
enum Scalar {
    Plain(ScalarFn),
    Typed(TypedFn),
}

impl Kernel {
    /// A kernel that is evaluated row by row.
    pub const fn scalar(scalar: ScalarFn) -> Self {
        Self { scalar: Scalar::Plain(scalar), vector: None }
    }

    /// A row-by-row kernel that receives its result type.
    pub const fn typed(scalar: TypedFn) -> Self {
        Self { scalar: Scalar::Typed(scalar), vector: None }
    }

    /// A kernel with a faster form for batches.
    pub const fn vector(scalar: ScalarFn, vector: VectorFn) -> Self {
        Self { scalar: Scalar::Plain(scalar), vector: Some(vector) }
    }

    /// Evaluates one row. A strict kernel is skipped if an argument is NULL. Charges steps to the
    /// meter; the caller must charge the result's bytes.
    pub fn call(
        &self,
        (strict, returns): (bool, TypeId),
        arguments: &[Datum],
        cx: &EvalContext,
    ) -> Result<Datum> {
        if strict && arguments.iter().any(Datum::is_null) {
            return Ok(Datum::Null);
        }
        let bytes: usize = arguments.iter().map(Datum::heap_bytes).sum();
        cx.meter.spend(CALL_STEPS + bytes)?;
        match self.scalar {
            Scalar::Plain(scalar) => scalar(arguments, cx),
            Scalar::Typed(scalar) => scalar(returns, arguments, cx),
        }
    }

    /// Evaluates the selected rows. The result has type `returns` and the length of the batch.
    /// Variable-size results are charged to the meter.
    pub fn evaluate(
        &self,
        (strict, returns): (bool, TypeId),
        arguments: &[Argument<'_>],
        selection: Selection<'_>,
        cx: &EvalContext,
    ) -> Result<Column> {
        cx.meter.spend(selection.len())?;
        if let Some(vector) = self.vector {
            let column = vector(arguments, selection, cx)?;
            assert_eq!(column.len(), selection.of(), "a kernel returns a column of the batch");
            return Ok(if column.ty() == returns { column } else { column.relabel(returns) });
        }
        let mut out = Column::with_capacity(returns, selection.of());
        let mut row_arguments = vec![Datum::Null; arguments.len()];
        let mut grown = 0;
        for row in selection.iter() {
            while out.len() < row {
                out.push_null();
            }
            for (slot, argument) in row_arguments.iter_mut().zip(arguments) {
                *slot = argument.datum(row);
            }
            let value = self.call((strict, returns), &row_arguments, cx)?;
            grown += value.heap_bytes();
            if grown >= GROWN_BYTES {
                cx.meter.grow(std::mem::take(&mut grown))?;
            }
            out.push(&value);
        }
        cx.meter.grow(grown)?;
        while out.len() < selection.of() {
            out.push_null();
        }
        Ok(out)
    }
}
