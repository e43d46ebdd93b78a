//! Kernels, which evaluate a procedure for one row or a whole batch.
//!
//! A strict procedure's kernel never sees NULL. No kernel sees a row outside the selection, so only
//! selected rows can raise errors.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use phantom_base::{Map, Random, Result, SecureRandom, Set};

use crate::sequences::{SequenceNews, SequenceValues, Sequences};
use crate::{Column, Datum, Meter, Selection, SessionFormat, TypeId};

/// What a call costs beside what it looks at, in steps.
const CALL_STEPS: usize = 32;
/// Bytes of produced values after which the meter is told.
pub(crate) const GROWN_BYTES: usize = 64 << 10;

/// What an expression may know of its statement.
#[derive(Clone, Debug)]
pub struct EvalContext {
    /// `now()`: microseconds since 2000-01-01 UTC.
    pub transaction_time: i64,
    /// `statement_timestamp()`: microseconds since 2000-01-01 UTC.
    pub statement_time: i64,
    /// The session's settings about the form of values.
    pub format: Arc<SessionFormat>,
    /// `current_database()`
    pub database: Arc<str>,
    /// `version()`
    pub server_version: Arc<str>,
    /// What the evaluation may spend.
    pub meter: Meter,
    /// What volatile functions draw.
    pub draws: Draws,
}

/// Random numbers of one evaluation, and values of sequences that are set aside for it. A copy draws
/// the same ones again.
#[derive(Clone, Debug)]
pub struct Draws {
    random: RefCell<SecureRandom>,
    pub(crate) sequences: Sequences,
    /// Who can be signalled; `None` where nobody can.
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
    /// Those of them that there are. Who is on another node is not known here.
    pub live: Set<u32>,
    /// For whom sessions wait that wait for locks.
    pub blocking: Map<u32, Vec<u32>>,
    /// Those that it may signal; `None` is all.
    pub permitted: Option<Set<u32>>,
}

impl Reach {
    /// Whether there is such a session, as far as this node knows.
    pub fn has(&self, pid: u32) -> bool {
        self.live.contains(&pid) || pid >= self.own.end - self.own.start && !self.own.contains(&pid)
    }
}

impl Draws {
    /// Creates an evaluation's own numbers, which reveal nothing about `source`.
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

    /// Lets it signal sessions.
    #[must_use]
    pub fn reaching(self, sessions: Option<Arc<Reach>>) -> Self {
        Self { sessions, ..self }
    }

    /// Whether a session is there that it may not signal.
    pub(crate) fn is_barred_from(&self, pid: u32) -> bool {
        let permits = |reach: &Reach| reach.permitted.as_ref().is_none_or(|all| all.contains(&pid));
        self.sessions.as_ref().is_some_and(|reach| reach.has(pid) && !permits(reach))
    }

    /// Signals a session; whether there is one. `None` where no sessions are at hand.
    pub(crate) fn signal(&self, pid: u32, ends: bool) -> Option<bool> {
        let is_there = self.sessions.as_ref()?.has(pid);
        self.sequences.signal(pid, ends);
        Some(is_there)
    }

    /// For whom a session waits; `None` where nobody knows.
    pub(crate) fn blocking(&self, pid: u32) -> Option<&[u32]> {
        let sessions = self.sessions.as_ref()?;
        Some(sessions.blocking.get(&pid).map_or(&[], Vec::as_slice))
    }

    /// Adds values of sequences.
    pub fn add(&self, values: Vec<SequenceValues>) {
        self.sequences.add(values);
    }

    /// Values that were not drawn.
    pub fn unused(&self) -> Vec<SequenceValues> {
        self.sequences.unused()
    }

    /// The next 64 random bits.
    pub fn next_u64(&self) -> u64 {
        self.random.borrow_mut().next_u64()
    }

    /// What was done to sequences.
    pub fn news(&self) -> SequenceNews {
        self.sequences.news()
    }

    /// The values drawn, if all that were set aside count as drawn.
    pub fn news_if_used_up(&self) -> SequenceNews {
        self.sequences.news_if_used_up()
    }
}

impl Default for Draws {
    /// The same numbers each time: for what draws none.
    fn default() -> Self {
        let random = RefCell::new(SecureRandom::new([0; 32]));
        let (sequences, row_version) = (Sequences::default(), Cell::default());
        Self { random, sequences, sessions: None, clock_ms: None, row_version }
    }
}

/// An argument of a kernel over a batch.
#[derive(Clone, Copy, Debug)]
pub enum Argument<'a> {
    /// A value a row.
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

/// Evaluates one row where the type of the result is told by those of the arguments, or by what is
/// asked for: it is given.
pub type TypedFn = fn(TypeId, &[Datum], &EvalContext) -> Result<Datum>;

/// Evaluates the rows of a selection; the column is as long as the batch, and what it holds in
/// rows outside the selection is unspecified. NULL arguments give NULL: only strict procedures
/// have one.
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

    /// A kernel that is evaluated row by row and told what type to return.
    pub const fn typed(scalar: TypedFn) -> Self {
        Self { scalar: Scalar::Typed(scalar), vector: None }
    }

    /// A kernel with a faster form for batches.
    pub const fn vector(scalar: ScalarFn, vector: VectorFn) -> Self {
        Self { scalar: Scalar::Plain(scalar), vector: Some(vector) }
    }

    /// One row; a strict kernel is not run when an argument is NULL. The meter has the steps then;
    /// the bytes of the value are the caller's to take.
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

    /// The rows of `selection`; the column has type `returns` and the length of the batch. The meter
    /// has its bytes then, where those vary.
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
