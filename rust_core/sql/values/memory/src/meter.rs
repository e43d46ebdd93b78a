//! The budget of an evaluation: work, memory, and cancellation.
//!
//! - A *step* is about a nanosecond. Kernels with superlinear cost charge steps in their loops, and
//!   others per call. Nothing runs long without a check, so cancellation can interrupt a kernel.
//! - *Bytes* count variable-size values. A producer charges them (`grow`), or checks before
//!   building a large one (`afford`). After dropping values, the caller settles the remainder.
//! - A query's meter reserves its bytes from the node's account in increments, until the next
//!   `begin`.
//! - Exhausting a `brief` meter is not a client error. The evaluation is pure, and is repeated with
//!   the query's own meter on a thread that may run longer. `ran_out` reports this case.
//!
//! A meter belongs to one evaluation and one thread at a time. It knows no clocks or threads.

use std::cell::{Cell, RefCell};

use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, Result, sqlstate};

use crate::account::{QueryMemory, Share};

/// The step budget on a thread that other work is waiting for: a millisecond or two.
const BRIEF_STEPS: u64 = 1_500_000;
/// The memory budget of such an evaluation, in bytes.
const BRIEF_BYTES: usize = 4 << 20;
/// The step budget for folding the constants of one statement.
const FOLD_STEPS: u64 = 1_000_000;
/// The largest folded constant, in bytes. It is small because many plans are cached.
const FOLD_BYTES: usize = 8 << 10;
/// The budget of a value that the binder must compute. Nothing can cancel that computation, so the budget
/// ends it within a second.
const BIND_STEPS: u64 = 500_000_000;
const BIND_BYTES: usize = 32 << 20;
/// The number of steps that a loop accumulates before charging the meter.
const PACE_STEPS: usize = 1 << 16;

/// Tracks the steps and bytes that one evaluation uses, and its cancellation.
#[derive(Debug)]
pub struct Meter {
    /// The remaining steps.
    steps: Cell<u64>,
    /// The memory limit, in bytes.
    limit_bytes: Cell<usize>,
    /// The bytes usable without a new reservation: all of `limit_bytes`, or the amount reserved from the
    /// account.
    granted: Cell<usize>,
    /// The bytes in use.
    held: Cell<usize>,
    share: RefCell<Share>,
    ran_out: Cell<bool>,
    /// Whether no worker will repeat the evaluation, so that running out is the client's error.
    is_final: bool,
    cancelled: Option<Arc<AtomicBool>>,
}

impl Clone for Meter {
    /// A meter with the same limits and account that holds no memory.
    fn clone(&self) -> Self {
        let share = self.share.borrow().another();
        Self {
            is_final: self.is_final,
            ..Self::of(self.steps.get(), self.limit_bytes.get(), share, self.cancelled.clone())
        }
    }
}

impl Default for Meter {
    fn default() -> Self {
        Self::of(u64::MAX, usize::MAX, Share::default(), None)
    }
}

impl Meter {
    /// A small budget, for a thread that other work is waiting for.
    pub fn brief() -> Self {
        Self::of(BRIEF_STEPS, BRIEF_BYTES, Share::default(), None)
    }

    /// The budget for constant folding in the binder.
    pub fn folding() -> Self {
        Self::of(FOLD_STEPS, FOLD_BYTES, Share::default(), None)
    }

    /// The budget of a value that the binder cannot leave to the executor, such as a literal.
    pub fn binding() -> Self {
        Self { is_final: true, ..Self::of(BIND_STEPS, BIND_BYTES, Share::default(), None) }
    }

    /// The budget of a query on a worker: unlimited steps until `cancelled` is set, and the query's
    /// memory limit.
    pub fn of_query(memory: &QueryMemory, cancelled: Arc<AtomicBool>) -> Self {
        Self::of(u64::MAX, memory.bytes, memory.share(), Some(cancelled))
    }

    fn of(steps: u64, room: usize, share: Share, cancelled: Option<Arc<AtomicBool>>) -> Self {
        let meter = Self {
            steps: Cell::new(steps),
            limit_bytes: Cell::new(0),
            granted: Cell::new(0),
            held: Cell::new(0),
            share: RefCell::new(share),
            ran_out: Cell::new(false),
            is_final: false,
            cancelled,
        };
        meter.begin(room);
        meter
    }

    /// Charges steps to the meter.
    ///
    /// # Errors
    /// `57014` once the statement is cancelled; another error if the steps are exhausted.
    #[inline]
    pub fn spend(&self, steps: usize) -> Result<()> {
        match self.steps.get().checked_sub(steps as u64) {
            Some(left) if !self.is_cancelled() => {
                self.steps.set(left);
                Ok(())
            }
            _ => Err(self.refuse_steps()),
        }
    }

    /// Checks that `bytes` more would fit. They are reserved from the account but not yet charged.
    ///
    /// # Errors
    /// `53200` if they do not fit.
    #[inline]
    pub fn afford(&self, bytes: usize) -> Result<()> {
        match self.held.get().checked_add(bytes) {
            Some(held) if held <= self.granted.get() => Ok(()),
            Some(held) if held <= self.limit_bytes.get() => self.reserve(held),
            _ => Err(self.refuse_bytes()),
        }
    }

    /// Charges bytes to the meter.
    ///
    /// # Errors
    /// `53200` if the memory limit is exceeded.
    #[inline]
    pub fn grow(&self, bytes: usize) -> Result<()> {
        self.afford(bytes)?;
        self.held.set(self.held.get() + bytes);
        Ok(())
    }

    /// The bytes in use.
    #[inline]
    pub fn held(&self) -> usize {
        self.held.get()
    }

    /// Sets the bytes in use, after values were dropped.
    #[inline]
    pub fn settle(&self, held: usize) {
        self.held.set(held);
    }

    /// Releases all bytes beyond `held`, and charges `bytes` instead.
    ///
    /// # Errors
    /// `53200` if the memory limit is exceeded.
    #[inline]
    pub fn keep(&self, held: usize, bytes: usize) -> Result<()> {
        self.held.set(held);
        self.grow(bytes)
    }

    /// Resets the meter to no bytes in use and a limit of `limit_bytes`, and releases its reservation.
    pub fn begin(&self, room: usize) {
        let mut share = self.share.borrow_mut();
        share.release();
        self.granted.set(if share.is_counted() { 0 } else { room });
        self.limit_bytes.set(room);
        self.held.set(0);
    }

    #[cold]
    fn reserve(&self, held: usize) -> Result<()> {
        let mut share = self.share.borrow_mut();
        share.cover(held).inspect_err(|_| self.ran_out.set(true))?;
        self.granted.set(share.held().min(self.limit_bytes.get()));
        Ok(())
    }

    /// Whether steps or bytes were refused.
    #[inline]
    pub fn ran_out(&self) -> bool {
        self.ran_out.get()
    }

    /// A counter for a long loop, which charges the meter in chunks.
    pub fn pace(&self) -> Pace<'_> {
        Pace { meter: self, due: 0 }
    }

    #[inline]
    fn is_cancelled(&self) -> bool {
        self.cancelled.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    #[cold]
    fn refuse_steps(&self) -> Error {
        if self.is_cancelled() {
            let message = "canceling statement due to user request";
            return Error::new(sqlstate::QUERY_CANCELED, message);
        }
        self.ran_out.set(true);
        if self.is_final {
            let message = "an argument takes too long to compute";
            return Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("Compute it in an earlier statement.");
        }
        Error::internal("an evaluation was deferred to a worker, but never ran")
    }

    #[cold]
    fn refuse_bytes(&self) -> Error {
        self.ran_out.set(true);
        let room = self.limit_bytes.get();
        Error::new(sqlstate::OUT_OF_MEMORY, "out of memory")
            .with_detail(format!("An expression needs more than the {room} bytes left to a query."))
            .with_hint("Select fewer rows or columns, or raise the memory of a query.")
    }
}

/// Accumulates the steps of a loop, and charges them to the meter in chunks.
#[derive(Debug)]
pub struct Pace<'a> {
    meter: &'a Meter,
    due: usize,
}

impl Pace<'_> {
    /// Counts `steps` more.
    ///
    /// # Errors
    /// As `Meter::spend`.
    #[inline]
    pub fn step(&mut self, steps: usize) -> Result<()> {
        self.due += steps;
        if self.due < PACE_STEPS {
            return Ok(());
        }
        self.meter.spend(std::mem::take(&mut self.due))
    }

    /// Charges the remaining steps at the end of the loop.
    ///
    /// # Errors
    /// As `Meter::spend`.
    #[inline]
    pub fn end(self) -> Result<()> {
        self.meter.spend(self.due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Account;

    #[test]
    fn refused_memory_is_not_charged() {
        let meter = Meter::brief();
        meter.grow(BRIEF_BYTES - 1).unwrap();
        assert_eq!(meter.grow(2).unwrap_err().sqlstate, sqlstate::OUT_OF_MEMORY);
        assert!(meter.ran_out());
        meter.grow(1).unwrap();
        meter.keep(1, BRIEF_BYTES - 1).unwrap();
        assert_eq!(meter.held(), BRIEF_BYTES);
        assert!(meter.grow(usize::MAX).is_err());
    }

    #[test]
    fn the_meter_of_a_query_draws_on_the_account_and_gives_back_with_the_next_step() {
        let account = Account::new(1 << 20);
        let memory = QueryMemory::new(100 << 20, account.clone());
        let meter = Meter::of_query(&memory, Arc::new(AtomicBool::new(false)));
        assert_eq!(account.held(), 0, "a meter that made nothing holds nothing");
        meter.grow(100 << 10).unwrap();
        assert!(account.held() >= 100 << 10);
        let another = meter.clone();
        another.grow(10).unwrap();
        let error = meter.afford(2 << 20).unwrap_err();
        assert!(error.hint.contains("--sql-memory"), "{}", error.hint);
        drop(another);
        meter.begin(50);
        assert_eq!((account.held(), meter.held()), (0, 0));
        assert!(meter.grow(51).unwrap_err().detail.contains("left to a query"));
        meter.grow(50).unwrap();
        drop(meter);
        assert_eq!(account.held(), 0);
    }

    #[test]
    fn a_cancelled_statement_spends_no_more_and_has_not_run_out() {
        let flag = Arc::new(AtomicBool::new(false));
        let meter = Meter::of_query(&QueryMemory::alone(100), flag.clone());
        meter.spend(usize::MAX).unwrap();
        flag.store(true, Ordering::Relaxed);
        let mut pace = meter.pace();
        pace.step(PACE_STEPS - 1).unwrap();
        assert_eq!(pace.step(1).unwrap_err().sqlstate, sqlstate::QUERY_CANCELED);
        assert!(!meter.ran_out());
    }
}
