//! The node-wide memory account, from which each statement holds shares.
//!
//! - Dropping a share releases it, so errors, cancellations, panics and lost links leak nothing.
//! - A request that does not fit fails at once (53200). Statements wait between their steps instead,
//!   in the queue of heavy statements.
//! - Queries reserve in increments (`cover`), which keeps the account off the per-row path.
//! - The last quarter of the query budget is for the oldest statement, with all its fragments. Otherwise many queries growing
//!   together could all fail before one finishes. An admitted heavy statement may also finish its current step from it.
//! - The last sixteenth is for small shares: half of it for queries over few rows, all of it for
//!   one-off reservations (`resize`). Point statements thus keep running beside large queries.
//! - Operators that can spill stop well below those limits (`spare`), so that others do not fail.
//! - Memory that cannot be refused, such as the rows that a commit returns, is counted (`count`)
//!   even beyond the limit. The caller must state what bounds it.
//!
//! The account knows no queries or threads, and a share may be dropped on any thread.

use std::sync::Weak;

use phantom_base::sync::{Arc, AtomicBool, AtomicU64, AtomicUsize, Mutex, Ordering};
use phantom_base::{Error, Result, Set, sqlstate};

use crate::SpillFiles;

/// The largest share that may use the reserve for small shares, in bytes.
const SMALL_BYTES: usize = 64 << 10;
/// The reserve for small shares is the limit divided by this.
const SMALL_RESERVE_DIVISOR: usize = 16;
/// The reserve for the oldest statement is the query budget divided by this.
const OLDEST_RESERVE_DIVISOR: usize = 4;
/// A share of up to the limit divided by this may use the oldest statement's reserve too, so that its
/// statement does not fail before it can be queued.
const MODEST_SHARE_DIVISOR: usize = 64;
/// The bytes that a task of a parallel query needs even when it spills: its operator's minimum, the
/// spill buffers, a batch, and rows in flight.
const TASK_BYTES: usize = 4 << 20;
/// A query reserves an eighth more than it needs, clamped to these bounds, in bytes.
const STEP_BYTES_MIN: usize = 64 << 10;
const STEP_BYTES_MAX: usize = 1 << 20;

/// The account of a node.
#[derive(Debug)]
pub struct Account {
    limit: usize,
    held: AtomicUsize,
    /// The most bytes held since `has_fallen_by` last returned true.
    peak: AtomicUsize,
    refused: AtomicU64,
    queue: Mutex<StatementQueue>,
    spill_files: Option<Box<dyn SpillFiles>>,
}

/// The queue of statements that hold more than a small share, oldest first.
#[derive(Debug, Default)]
struct StatementQueue {
    next: u64,
    places: Set<u64>,
}

/// A statement's position in the queue, which it leaves on drop.
#[derive(Debug)]
struct QueuePosition {
    account: Arc<Account>,
    number: u64,
}

impl Drop for QueuePosition {
    fn drop(&mut self) {
        self.account.queue.lock().places.remove(&self.number);
    }
}

/// The state that the fragments of one statement share.
#[derive(Debug, Default)]
struct Statement {
    /// The position in the queue, while any fragment holds it.
    place: Mutex<Weak<QueuePosition>>,
    /// The most bytes that one of its shares has needed.
    demand: AtomicUsize,
    /// Whether it may use the reserve of the oldest statement.
    has_precedence: AtomicBool,
}

/// One holder's reservation. The default share has no account and is never refused.
#[derive(Debug, Default)]
pub struct Share {
    account: Option<Arc<Account>>,
    held: usize,
    /// The holder's position in the queue of statements.
    place: Option<Arc<QueuePosition>>,
    statement: Option<Arc<Statement>>,
}

/// The memory limits of a query.
#[derive(Clone, Debug)]
pub struct QueryMemory {
    /// The limit on the values that the query computes at once and on the rows that it buffers.
    /// Without an account, it also limits the operators.
    pub bytes: usize,
    /// The account; `None` if memory is not shared, as in tests of a single query.
    pub account: Option<Arc<Account>>,
    statement: Option<Arc<Statement>>,
}

impl Account {
    /// An account of `limit` bytes, none of them held.
    pub fn new(limit: usize) -> Arc<Self> {
        Self::with_spill_files(limit, None)
    }

    /// Like `new`, with files for the rows that do not fit.
    pub fn with_spill_files(limit: usize, spill_files: Option<Box<dyn SpillFiles>>) -> Arc<Self> {
        let (held, peak) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let (refused, line) = (AtomicU64::new(0), Mutex::new(StatementQueue::default()));
        Arc::new(Self { limit, held, peak, refused, queue: line, spill_files })
    }

    /// The files for the rows that do not fit.
    pub fn spill_files(&self) -> Option<&dyn SpillFiles> {
        self.spill_files.as_deref()
    }

    /// The bytes that an operator may hold before it spills, if it holds `own` now. All operators together
    /// stay below five eighths of the limit, and each leaves a quarter of the remainder for the next.
    pub fn spare(&self, own: usize) -> usize {
        let others = self.held().saturating_sub(own);
        (self.limit / 8 * 5).saturating_sub(others) / 4 * 3
    }

    /// The most bytes that can be reserved.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// The bytes currently reserved.
    pub fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// The number of refused reservations.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Whether usage has dropped sharply: the peak reached at least `bytes`, and less than an
    /// eighth of it is still held. A true result resets the peak.
    pub fn has_fallen_by(&self, bytes: usize) -> bool {
        let (peak, held) = (self.peak.load(Ordering::Relaxed), self.held());
        let has_fallen = peak >= bytes && held < peak / 8;
        if has_fallen {
            self.peak.store(held, Ordering::Relaxed);
        }
        has_fallen
    }

    /// A share that holds nothing yet.
    pub fn share(self: &Arc<Self>) -> Share {
        Share { account: Some(self.clone()), held: 0, place: None, statement: None }
    }

    /// Reserves `bytes` if the total then stays within `total_max`.
    fn try_reserve(&self, bytes: usize, total_max: usize) -> bool {
        let fits = |held: usize| held.checked_add(bytes).filter(|held| *held <= total_max);
        // The numbers guard no other memory, so their order with other accesses does not matter.
        let update = self.held.try_update(Ordering::Relaxed, Ordering::Relaxed, fits);
        if let Ok(before) = update {
            self.peak.fetch_max(before + bytes, Ordering::Relaxed);
        }
        update.is_ok()
    }

    fn release(&self, bytes: usize) {
        let before = self.held.fetch_sub(bytes, Ordering::Relaxed);
        assert!(before >= bytes, "released {bytes} bytes, but only {before} were held");
    }

    /// Reserves `bytes` for a query. Returns false if they do not fit.
    fn try_reserve_for_query(&self, bytes: usize, share: &Share) -> bool {
        let query_budget = self.limit - self.limit / SMALL_RESERVE_DIVISOR;
        let is_oldest = || {
            share
                .statement
                .as_ref()
                .is_some_and(|statement| statement.has_precedence.load(Ordering::Relaxed))
                || share
                    .place
                    .as_ref()
                    .is_some_and(|place| self.queue.lock().places.first() == Some(&place.number))
        };
        let is_modest = share.held.saturating_add(bytes) <= self.limit / MODEST_SHARE_DIVISOR;
        self.try_reserve(bytes, query_budget - query_budget / OLDEST_RESERVE_DIVISOR)
            || ((is_modest || is_oldest()) && self.try_reserve(bytes, query_budget))
    }

    #[cold]
    fn join_queue(self: &Arc<Self>, shared: Option<&Statement>) -> Arc<QueuePosition> {
        let mut shared = shared.map(|statement| statement.place.lock());
        if let Some(place) = shared.as_ref().and_then(|weak| weak.upgrade()) {
            return place;
        }
        let mut waiting = self.queue.lock();
        waiting.next += 1;
        let number = waiting.next;
        waiting.places.insert(number);
        let place = Arc::new(QueuePosition { account: Arc::clone(self), number });
        if let Some(shared) = &mut shared {
            **shared = Arc::downgrade(&place);
        }
        place
    }

    #[cold]
    fn refuse(&self, bytes: usize) -> Error {
        self.refused.fetch_add(1, Ordering::Relaxed);
        let (held, limit) = (self.held(), self.limit);
        let detail = format!(
            "Statements hold {held} of the {limit} bytes that --sql-memory gives to this node, and \
             this one needs {bytes} more."
        );
        Error::new(sqlstate::OUT_OF_MEMORY, "out of memory").with_detail(detail).with_hint(
            "Try again when fewer statements run, select fewer rows, or raise --sql-memory.",
        )
    }
}

impl Share {
    /// The bytes that this share has reserved.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Grows or shrinks the reservation to `bytes`.
    ///
    /// # Errors
    /// `53200` if the account has too little left; the share is then unchanged.
    pub fn resize(&mut self, bytes: usize) -> Result<()> {
        if bytes <= self.held {
            self.count(bytes);
            return Ok(());
        }
        if let Some(account) = &self.account {
            let reserve =
                if bytes <= SMALL_BYTES { 0 } else { account.limit / SMALL_RESERVE_DIVISOR };
            let more = bytes - self.held;
            if !account.try_reserve(more, account.limit - reserve) {
                return Err(account.refuse(more));
            }
        }
        self.held = bytes;
        Ok(())
    }

    /// Reserves `bytes` more.
    ///
    /// # Errors
    /// As `resize`.
    pub fn grow(&mut self, bytes: usize) -> Result<()> {
        self.resize(self.held.saturating_add(bytes))
    }

    /// Reserves `bytes` plus some headroom, so that a growing query rarely touches the account.
    ///
    /// # Errors
    /// As `resize`.
    pub fn cover(&mut self, bytes: usize) -> Result<()> {
        // Keep the reservation if it is neither too small nor far too large.
        let step = (bytes / 8).clamp(STEP_BYTES_MIN, STEP_BYTES_MAX);
        let wanted = if bytes == 0 { 0 } else { bytes.saturating_add(step) };
        let is_enough = self.held >= bytes && self.held <= wanted.saturating_add(step);
        if bytes > 0 && is_enough {
            return Ok(());
        }

        if let Some(account) = self.account.as_ref().filter(|_| wanted > self.held) {
            if wanted > 2 * STEP_BYTES_MIN && self.place.is_none() {
                self.place = Some(account.join_queue(self.statement.as_deref()));
            }
            if let Some(statement) = &self.statement {
                statement.demand.fetch_max(bytes, Ordering::Relaxed);
            }

            // Try with headroom first, then without.
            let steps = [wanted, bytes].into_iter().filter(|wanted| *wanted >= self.held);
            for wanted in steps {
                if account.try_reserve_for_query(wanted - self.held, self) {
                    self.held = wanted;
                    return Ok(());
                }
            }

            // A small query may also use half of the account's reserve.
            let for_small = account.limit - account.limit / SMALL_RESERVE_DIVISOR / 2;
            if bytes <= SMALL_BYTES
                && account.try_reserve(bytes.saturating_sub(self.held), for_small)
            {
                self.held = self.held.max(bytes);
                return Ok(());
            }
            return Err(account.refuse(bytes.saturating_sub(self.held)));
        }
        self.resize(wanted)
    }

    /// Sets the reservation to `bytes`, even beyond the limit.
    pub fn count(&mut self, bytes: usize) {
        let held = std::mem::replace(&mut self.held, bytes);
        let Some(account) = &self.account else { return };
        if bytes > held {
            let is_reserved = account.try_reserve(bytes - held, usize::MAX);
            assert!(is_reserved, "the memory account overflowed");
        } else if bytes < held {
            account.release(held - bytes);
        }
    }

    /// Releases the whole reservation.
    pub fn release(&mut self) {
        self.count(0);
        self.place = None;
    }

    /// A share of the same account that holds nothing yet.
    #[must_use]
    pub fn another(&self) -> Self {
        Self {
            account: self.account.clone(),
            held: 0,
            place: None,
            statement: self.statement.clone(),
        }
    }

    /// Whether the share belongs to an account.
    pub fn is_counted(&self) -> bool {
        self.account.is_some()
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.release();
    }
}

impl QueryMemory {
    /// A bound without an account.
    pub fn alone(bytes: usize) -> Self {
        Self { bytes, account: None, statement: None }
    }

    /// A limit of `bytes` on values, with operators that reserve memory from `account`.
    pub fn new(bytes: usize, account: Arc<Account>) -> Self {
        Self { bytes, account: Some(account), statement: None }
    }

    /// The limits for a statement with several fragments, which share one position in the queue.
    #[must_use]
    pub fn for_fragments(&self) -> Self {
        Self { statement: Some(Arc::default()), ..self.clone() }
    }

    /// The most bytes that one share has needed since `for_fragments`; `usize::MAX` after a spill.
    pub fn demand_bytes(&self) -> usize {
        self.statement.as_ref().map_or(0, |statement| statement.demand.load(Ordering::Relaxed))
    }

    /// Records that the statement's rows do not fit in memory.
    pub fn mark_spilled(&self) {
        if let Some(statement) = &self.statement {
            statement.demand.store(usize::MAX, Ordering::Relaxed);
        }
    }

    /// Sets whether the statement may use the oldest statement's reserve. It may while the queue of heavy
    /// statements controls it.
    pub fn set_precedence(&self, has_precedence: bool) {
        if let Some(statement) = &self.statement {
            statement.has_precedence.store(has_precedence, Ordering::Relaxed);
        }
    }

    /// How many more tasks of parallel queries fit now; at least one.
    pub fn tasks_max(&self) -> usize {
        self.account.as_ref().map_or(usize::MAX, |account| (account.spare(0) / TASK_BYTES).max(1))
    }

    /// A share that holds nothing yet.
    pub fn share(&self) -> Share {
        let (account, statement) = (self.account.clone(), self.statement.clone());
        Share { account, held: 0, place: None, statement }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 16 << 20;
    const KEPT_BYTES: usize = LIMIT / SMALL_RESERVE_DIVISOR;

    #[test]
    fn all_fragments_of_the_oldest_statement_may_use_its_reserve() {
        let node = QueryMemory::new(usize::MAX, Account::new(LIMIT));
        let statement = node.for_fragments();
        let (mut first, mut second, mut other) =
            (statement.share(), statement.share(), node.share());
        first.cover(9 << 20).unwrap();
        assert!(other.cover(3 << 20).is_err());
        second.cover(3 << 20).unwrap();
        drop((first, second));
        other.cover(13 << 20).unwrap();
    }

    #[test]
    fn dropping_a_share_releases_it_and_a_refusal_changes_nothing() {
        let account = Account::new(LIMIT);
        let (mut first, mut second) = (account.share(), account.share());
        first.resize(LIMIT - KEPT_BYTES).unwrap();
        let error = second.resize(SMALL_BYTES + 1).unwrap_err();
        assert_eq!(error.sqlstate, sqlstate::OUT_OF_MEMORY);
        assert!(error.detail.contains(&LIMIT.to_string()), "{}", error.detail);
        assert!(error.hint.contains("--sql-memory"), "{}", error.hint);
        assert_eq!((account.held(), account.refused()), (LIMIT - KEPT_BYTES, 1));
        first.resize(1).unwrap();
        second.grow(SMALL_BYTES + 1).unwrap();
        drop(first);
        assert_eq!(account.held(), second.held());
        drop(second);
        assert_eq!(account.held(), 0);
    }

    #[test]
    fn small_shares_find_room_where_queries_have_taken_all() {
        let account = Account::new(LIMIT);
        let mut query = account.share();
        while query.cover(query.held() + 1).is_ok() {}
        assert!(query.held() <= LIMIT - KEPT_BYTES, "{}", query.held());
        assert!(account.share().cover(SMALL_BYTES + 1).is_err(), "a large one finds nothing");
        let fill = |hold: fn(&mut Share) -> Result<()>| {
            let mut small: Vec<Share> = Vec::new();
            loop {
                let mut share = account.share();
                if hold(&mut share).is_err() {
                    return small;
                }
                small.push(share);
            }
        };
        let queries = fill(|share| share.cover(SMALL_BYTES));
        assert_eq!(queries.len(), KEPT_BYTES / SMALL_BYTES / 2);
        let by_key = fill(|share| share.resize(SMALL_BYTES));
        assert_eq!(by_key.len(), KEPT_BYTES / SMALL_BYTES / 2);
        drop((query, queries, by_key));
        assert_eq!(account.held(), 0);
    }

    #[test]
    fn a_share_grows_in_steps_and_releases_unused_memory() {
        let account = Account::new(LIMIT);
        let mut share = account.share();
        let mut reservations = 0;
        for bytes in (1..=4 << 20).step_by(1 << 10) {
            let before = share.held();
            share.cover(bytes).unwrap();
            assert!(share.held() >= bytes && share.held() <= bytes + 2 * STEP_BYTES_MAX);
            reservations += usize::from(share.held() != before);
        }
        assert!(reservations < 64, "{reservations} reservations for 4,096 sizes");
        share.cover(1).unwrap();
        assert!(share.held() <= 2 * STEP_BYTES_MIN, "{}", share.held());
        share.cover(0).unwrap();
        assert_eq!(account.held(), 0);
    }

    #[test]
    fn of_queries_that_grow_side_by_side_the_eldest_comes_through() {
        let account = Account::new(LIMIT);
        let mut queries: Vec<Share> = (0..8).map(|_| account.share()).collect();
        let wanted = LIMIT - KEPT_BYTES;
        for bytes in (1..=wanted).step_by(16 << 10).chain([wanted]) {
            // The youngest asks first.
            for query in queries.iter_mut().rev() {
                if query.held() > 0 || bytes == 1 {
                    let _ = query.cover(bytes).inspect_err(|_| query.release());
                }
            }
        }
        let held: Vec<usize> = queries.iter().map(Share::held).collect();
        assert_eq!(held.iter().filter(|held| **held == wanted).count(), 1, "{held:?}");
        drop(queries);
        assert_eq!((account.held(), account.queue.lock().places.len()), (0, 0));
    }

    #[test]
    fn memory_already_allocated_is_counted_beyond_the_limit() {
        let account = Account::new(LIMIT);
        let mut share = account.share();
        share.count(2 * LIMIT);
        assert_eq!(account.held(), 2 * LIMIT);
        assert!(account.share().resize(1).is_err());
        share.count(1);
        assert_eq!(account.held(), 1);
    }

    #[test]
    fn threads_that_draw_and_drop_leave_nothing_and_never_pass_the_limit() {
        let account = Account::new(LIMIT);
        std::thread::scope(|scope| {
            for thread in 0..4_usize {
                let account = &account;
                scope.spawn(move || {
                    for round in 0..2_000_usize {
                        let mut share = account.share();
                        let _ = share.cover((thread + 1) * round * 997 % LIMIT);
                        assert!(account.held() <= LIMIT);
                        let _ = share.resize(round * 31 % LIMIT);
                    }
                });
            }
        });
        assert_eq!((account.held(), account.queue.lock().places.len()), (0, 0));
        assert!(account.has_fallen_by(1 << 20) && !account.has_fallen_by(1 << 20));
    }
}
