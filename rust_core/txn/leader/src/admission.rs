//! Admission control for heavy statements: a few run at a time, and the rest wait in order.
//!
//! A statement becomes *heavy* once it holds much memory or spills, so no estimate is needed and
//! small statements never touch the queue. It then needs a slot for its next step. All of its
//! tasks on this node share that slot.
//!
//! - A statement that waits for its client, a lock or another node does not occupy its slot. So
//!   the queue cannot be part of a deadlock, and an idle cursor delays nobody.
//! - A statement that has run for long moves to a larger set of slots, so that a few endless
//!   reports do not stop all others.
//! - While memory is nearly exhausted, only the oldest running statement goes on. The others return to the queue.
//!   A long-running one that has added little to the shortage holds nobody up.
//! - Statements without a slot hold memory too. Once that adds up, they become heavy sooner.
//! - A queued statement stays with its owner, which can cancel it by dropping it.

use std::collections::VecDeque;

use phantom_base::sync::{Arc, AtomicBool, AtomicU64, AtomicUsize, Mutex, Ordering};
use phantom_base::{Clock, GroupId, Nanos};
use phantom_executor::StepBudget;
use phantom_memory::Account;
use phantom_runtime::{Mailbox, Runtime};

/// A task is heavy once it holds this fraction (1/n) of the node's statement memory, and at least
/// `HEAVY_BYTES_MIN`.
const HEAVY_PART: usize = 256;
const HEAVY_BYTES_MIN: usize = 2 << 20;
/// A statement that has not needed a worker for this long does not occupy its slot.
const IDLE_NS: Nanos = 50_000_000;
/// A statement counts as long-running from this time after its admission.
const LONG_NS: Nanos = 10_000_000_000;
/// The slots for each worker, long-running statements included.
const SLOTS_PER_WORKER: usize = 4;
/// The rows of a step for a statement without a slot while others have one. Short steps limit the
/// memory that it holds in the queue.
const PROBATION_ROWS: u32 = 1_024;
/// The node is *crowded* while the statements without a slot hold this fraction (1/n) of the memory.
const CROWDED_PART: usize = 10;
/// On a crowded node, a task is heavy from this size on.
const CROWDED_BYTES: usize = 128 << 10;
/// The rows of a task's first step while all statements together hold more than that fraction. Its later
/// steps double.
const CROWDED_ROWS: u32 = 64;

/// The owner of a statement, which resumes it on admission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiter {
    /// A request at a group's leader.
    Leader(GroupId, u64),
    /// A job that spans groups.
    Span(u64),
    /// A session, and the number of its statement that reads no stored row.
    Session(u64, u64),
}

struct Entry {
    waiter: Waiter,
    is_heavy: AtomicBool,
    is_queued: AtomicBool,
    /// The tasks that are with the workers, and when one last left them.
    busy_tasks: AtomicUsize,
    worked_at: AtomicU64,
    /// The memory that all statements held at its last admission.
    held_at_admission: AtomicUsize,
}

#[derive(Default)]
struct Slots {
    /// The admitted statements, with the time of their admission.
    admitted: Vec<(Arc<Entry>, Nanos)>,
    queued: VecDeque<Arc<Entry>>,
    checked_at: Nanos,
    waits: u64,
}

impl Slots {
    /// The statements that occupy their slots, oldest first.
    fn running(&self, now: Nanos) -> impl Iterator<Item = &(Arc<Entry>, Nanos)> + Clone {
        self.admitted.iter().filter(move |(entry, since)| {
            let worked_at = entry.worked_at.load(Ordering::Relaxed).max(*since);
            entry.busy_tasks.load(Ordering::Relaxed) > 0 || now < worked_at + IDLE_NS
        })
    }
}

/// The heavy statements of a node.
pub struct HeavyQueue {
    workers: usize,
    memory: Arc<Account>,
    clock: Arc<dyn Clock>,
    slots: Mutex<Slots>,
    /// Whether any statement is heavy. Most turns and steps check only this.
    is_in_use: AtomicBool,
    /// The sum of `Ticket::unadmitted_bytes`.
    unadmitted_bytes: AtomicUsize,
    changes: Mailbox<(Waiter, bool)>,
}

impl HeavyQueue {
    /// An empty queue for the statements that draw on `memory`.
    pub fn new(runtime: &Runtime, memory: Arc<Account>, clock: Arc<dyn Clock>) -> Arc<Self> {
        let (workers, changes) = (runtime.sql_workers(), runtime.mailbox());
        let (slots, is_in_use, unadmitted_bytes) = Default::default();
        Arc::new(Self { workers, memory, clock, slots, is_in_use, unadmitted_bytes, changes })
    }

    /// The ticket of a new statement.
    pub fn ticket(self: &Arc<Self>, waiter: Waiter) -> Ticket {
        let (is_heavy, is_queued, busy_tasks, worked_at, held_at_admission) = Default::default();
        let entry = Arc::new(Entry {
            waiter,
            is_heavy,
            is_queued,
            busy_tasks,
            worked_at,
            held_at_admission,
        });
        Ticket::of(Some(Arc::new(QueuePlace { queue: Arc::clone(self), entry })))
    }

    /// Takes the statements that have entered the queue (true) or were admitted from it (false).
    pub fn poll(&self, now: Nanos) -> Vec<(Waiter, bool)> {
        if self.next_deadline().is_some_and(|at| at <= now) {
            self.admit_queued(&mut self.slots.lock());
        }
        self.changes.take()
    }

    /// When a slot may become free by time alone, if any statement waits for one.
    pub fn next_deadline(&self) -> Option<Nanos> {
        let slots = self.is_in_use.load(Ordering::Relaxed).then(|| self.slots.lock())?;
        (!slots.queued.is_empty()).then_some(slots.checked_at + IDLE_NS / 2)
    }

    /// The numbers of statements that are admitted, that are queued, and that were ever queued, in this
    /// order.
    pub fn counts(&self) -> [u64; 3] {
        let slots = self.slots.lock();
        [slots.admitted.len() as u64, slots.queued.len() as u64, slots.waits]
    }

    /// Whether statements hold more than the operators that can spill would take.
    fn is_nearly_exhausted(&self) -> bool {
        self.memory.held() > self.memory.limit() / 8 * 5
    }

    /// Whether waiting for a statement is pointless: it has run for long, and its end would free little memory.
    fn is_bystander(&self, (entry, since): &(Arc<Entry>, Nanos), now: Nanos) -> bool {
        let part = self.memory.limit() / 8;
        let before = entry.held_at_admission.load(Ordering::Relaxed);
        now >= since + LONG_NS
            && self.is_nearly_exhausted()
            && self.memory.held() < (before + part).min(part * 7)
    }

    /// Returns whether a statement is the oldest one running. Any other goes to the head of the queue if memory is
    /// nearly exhausted.
    fn rank(&self, entry: &Arc<Entry>) -> bool {
        let (slots, now) = (&mut *self.slots.lock(), self.clock.monotonic_ns());
        let is_first = slots
            .running(now)
            .find(|admitted| Arc::ptr_eq(&admitted.0, entry) || !self.is_bystander(admitted, now))
            .is_none_or(|(first, _)| Arc::ptr_eq(first, entry));
        if !is_first && self.is_nearly_exhausted() && !entry.is_queued.swap(true, Ordering::Relaxed)
        {
            slots.admitted.retain(|(other, _)| !Arc::ptr_eq(other, entry));
            slots.queued.push_front(Arc::clone(entry));
            slots.waits += 1;
            self.changes.post((entry.waiter, true));
        }
        is_first
    }

    fn has_room(&self, slots: &Slots, now: Nanos) -> bool {
        let running = slots.running(now);
        if self.is_nearly_exhausted() {
            return running.clone().all(|admitted| self.is_bystander(admitted, now))
                && running.count() < SLOTS_PER_WORKER;
        }
        let recent = running.clone().filter(|(_, since)| now < since + LONG_NS).count();
        let has_memory = self.memory.held() < self.memory.limit() / 2;
        running.count() < SLOTS_PER_WORKER * self.workers
            && (recent == 0 || (recent < self.workers && has_memory))
    }

    fn count_unadmitted(&self, counted: &mut usize, bytes: usize) {
        if *counted != bytes {
            let change = bytes.wrapping_sub(std::mem::replace(counted, bytes));
            self.unadmitted_bytes.fetch_add(change, Ordering::Relaxed);
        }
    }

    fn enter(&self, entry: &Arc<Entry>) {
        let (slots, now) = (&mut *self.slots.lock(), self.clock.monotonic_ns());
        if entry.is_heavy.swap(true, Ordering::Relaxed) {
            return;
        }
        self.is_in_use.store(true, Ordering::Relaxed);
        if slots.queued.is_empty() && self.has_room(slots, now) {
            entry.held_at_admission.store(self.memory.held(), Ordering::Relaxed);
            return slots.admitted.push((Arc::clone(entry), now));
        }
        entry.is_queued.store(true, Ordering::Relaxed);
        slots.queued.push_back(Arc::clone(entry));
        slots.waits += 1;
        self.changes.post((entry.waiter, true));
    }

    fn leave(&self, entry: &Arc<Entry>) {
        let slots = &mut *self.slots.lock();
        slots.admitted.retain(|(other, _)| !Arc::ptr_eq(other, entry));
        slots.queued.retain(|other| !Arc::ptr_eq(other, entry));
        self.admit_queued(slots);
        self.is_in_use.store(!slots.admitted.is_empty(), Ordering::Relaxed);
    }

    fn admit_queued(&self, slots: &mut Slots) {
        let now = self.clock.monotonic_ns();
        slots.checked_at = now;
        while self.has_room(slots, now)
            && let Some(entry) = slots.queued.pop_front()
        {
            entry.is_queued.store(false, Ordering::Relaxed);
            self.changes.post((entry.waiter, false));
            entry.held_at_admission.store(self.memory.held(), Ordering::Relaxed);
            slots.admitted.push((entry, now));
        }
    }
}

/// A statement's slot or position in the queue, which it leaves on drop.
struct QueuePlace {
    queue: Arc<HeavyQueue>,
    entry: Arc<Entry>,
}

impl Drop for QueuePlace {
    fn drop(&mut self) {
        if self.entry.is_heavy.load(Ordering::Relaxed) {
            self.queue.leave(&self.entry);
        }
    }
}

/// One task's handle on the admission of its statement. The default ticket is never queued.
#[derive(Default)]
pub struct Ticket {
    place: Option<Arc<QueuePlace>>,
    /// Whether the task counts in `Entry::busy_tasks`.
    is_busy: bool,

    /// The memory that the task has needed before its admission.
    unadmitted_bytes: usize,
    /// The sum of its budgets in that time.
    unadmitted_rows: u32,
}

impl Ticket {
    fn of(place: Option<Arc<QueuePlace>>) -> Self {
        Self { place, is_busy: false, unadmitted_bytes: 0, unadmitted_rows: 0 }
    }

    /// Whether its step runs in a slot. It may then use the account's reserve, since the queue stops a younger statement only
    /// between steps.
    pub fn has_slot(&self) -> bool {
        self.is_busy
    }

    /// The ticket for another task of the same statement.
    #[must_use]
    pub fn share(&self) -> Self {
        Self::of(self.place.clone())
    }

    /// Whether the statement waits for a slot.
    pub fn is_queued(&self) -> bool {
        self.place.as_ref().is_some_and(|place| place.entry.is_queued.load(Ordering::Relaxed))
    }

    /// Returns the budget for the task's next step, at most `wanted`; `None` if it must wait.
    pub fn begin_step(&mut self, demand_bytes: usize, wanted: StepBudget) -> Option<StepBudget> {
        let Some(QueuePlace { queue, entry }) = self.place.as_deref() else { return Some(wanted) };
        let short = StepBudget { rows: wanted.rows.min(PROBATION_ROWS) };
        let limit = queue.memory.limit();

        // A statement runs without a slot until it proves heavy.
        if !entry.is_heavy.load(Ordering::Relaxed) {
            let heavy_bytes = HEAVY_BYTES_MIN.max(limit / HEAVY_PART);
            let others = queue.unadmitted_bytes.load(Ordering::Relaxed) - self.unadmitted_bytes;
            let is_crowded =
                others > limit / CROWDED_PART || others > 0 && queue.is_nearly_exhausted();
            if demand_bytes >= CROWDED_BYTES {
                let bytes = if demand_bytes == usize::MAX { heavy_bytes } else { demand_bytes };
                queue.count_unadmitted(&mut self.unadmitted_bytes, bytes);
            }
            if demand_bytes < if is_crowded { CROWDED_BYTES } else { heavy_bytes } {
                let mut budget =
                    if queue.is_in_use.load(Ordering::Relaxed) { short } else { wanted };
                // In a burst, all first steps precede the second ones, which would report their demand.
                if queue.memory.held() > limit / CROWDED_PART && wanted != StepBudget::BRIEF {
                    budget.rows = budget.rows.min(self.unadmitted_rows.max(CROWDED_ROWS));
                }
                self.unadmitted_rows = self.unadmitted_rows.saturating_add(budget.rows);
                return Some(budget);
            }
            queue.enter(entry);
        }

        if self.is_queued() {
            return None;
        }
        if !std::mem::replace(&mut self.is_busy, true) {
            entry.busy_tasks.fetch_add(1, Ordering::Relaxed);
        }
        queue.count_unadmitted(&mut self.unadmitted_bytes, 0);
        let is_first = queue.rank(entry);
        if self.is_queued() {
            self.pause();
            return None;
        }
        // Short steps let a younger statement stop before the account refuses it.
        Some(if is_first || queue.memory.held() < limit / 4 { wanted } else { short })
    }

    /// Records that the task has left the workers.
    pub fn pause(&mut self) {
        if std::mem::take(&mut self.is_busy)
            && let Some(QueuePlace { queue, entry }) = self.place.as_deref()
        {
            entry.worked_at.store(queue.clock.monotonic_ns(), Ordering::Relaxed);
            entry.busy_tasks.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.pause();
        if let Some(place) = &self.place {
            place.queue.count_unadmitted(&mut self.unadmitted_bytes, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::SeededRandom;
    use phantom_runtime::real::RealSpawner;

    use super::*;

    #[derive(Default)]
    struct ManualClock(AtomicU64);

    impl Clock for ManualClock {
        fn wall_ns(&self) -> Nanos {
            0
        }
        fn monotonic_ns(&self) -> Nanos {
            self.0.load(Ordering::Relaxed)
        }
    }

    /// The queue of a node with two workers.
    struct Node(Arc<HeavyQueue>, Arc<ManualClock>);

    impl Node {
        fn new() -> Self {
            let runtime = Runtime::inline(Arc::new(RealSpawner), SeededRandom::new(1));
            let clock = Arc::<ManualClock>::default();
            Self(HeavyQueue::new(&runtime, Account::new(64 << 20), clock.clone()), clock)
        }

        fn start_heavy(&self, count: u64) -> Vec<Ticket> {
            let mut all: Vec<_> = (0..count).map(|job| self.0.ticket(Waiter::Span(job))).collect();
            step_all(&mut all);
            all
        }

        fn admitted_after(&self, time: Nanos) -> Vec<Waiter> {
            let now = self.1.0.fetch_add(time, Ordering::Relaxed) + time;
            self.0
                .poll(now)
                .into_iter()
                .filter(|(_, is_queued)| !is_queued)
                .map(|(waiter, _)| waiter)
                .collect()
        }
    }

    /// Returns how many of the statements may run.
    fn step_all(tickets: &mut [Ticket]) -> usize {
        tickets
            .iter_mut()
            .filter_map(|ticket| ticket.begin_step(usize::MAX, StepBudget::WORKER))
            .count()
    }

    #[test]
    fn heavy_statements_are_admitted_in_order_and_light_ones_pass_them() {
        let node = Node::new();
        let mut tickets = node.start_heavy(5);
        assert_eq!(step_all(&mut tickets), 2);
        assert!(node.0.ticket(Waiter::Span(9)).begin_step(1 << 20, StepBudget::WORKER).is_some());
        tickets.remove(2);
        assert_eq!(node.admitted_after(LONG_NS / 2), [], "a cancelled waiter frees no slot");
        let other_task = tickets.remove(0).share();
        assert_eq!(node.admitted_after(0), []);
        drop(other_task);
        assert_eq!(node.admitted_after(0), [Waiter::Span(3)]);
        drop(tickets);
        assert_eq!((node.0.counts(), node.0.next_deadline()), ([0, 0, 3], None));
    }

    #[test]
    fn only_one_is_admitted_while_memory_is_short() {
        let node = Node::new();
        let mut memory = node.0.memory.share();
        memory.count(40 << 20);
        let mut tickets = node.start_heavy(3);
        assert_eq!(step_all(&mut tickets), 1);
        memory.release();
        assert_eq!(node.admitted_after(IDLE_NS), [Waiter::Span(1)]);
    }

    #[test]
    fn a_statement_that_waits_for_something_else_occupies_no_slot() {
        let node = Node::new();
        let mut tickets = node.start_heavy(4);
        tickets[0].pause();
        assert_eq!(node.admitted_after(IDLE_NS / 2), []);
        assert_eq!(node.admitted_after(IDLE_NS / 2), [Waiter::Span(2)]);
    }

    #[test]
    fn a_younger_statement_waits_for_memory_unless_the_older_one_is_blocked() {
        let node = Node::new();
        let mut tickets = node.start_heavy(2);
        let mut memory = node.0.memory.share();
        memory.count(42 << 20);
        assert_eq!(step_all(&mut tickets), 1);
        assert_eq!(node.admitted_after(LONG_NS), []);
        tickets[0].pause();
        assert_eq!(node.admitted_after(IDLE_NS), [Waiter::Span(1)]);
        assert_eq!(step_all(&mut tickets[1..]), 1);
        assert!(tickets[1].has_slot());
    }

    #[test]
    fn a_long_statement_blocks_nobody_for_memory_that_an_idle_cursor_holds() {
        let node = Node::new();
        let mut cursor = node.0.memory.share();
        cursor.count(42 << 20);
        let mut tickets = node.start_heavy(3);
        assert_eq!(node.admitted_after(LONG_NS), [Waiter::Span(1)]);
        assert_eq!(step_all(&mut tickets), 2);
    }

    #[test]
    fn long_statements_make_room_up_to_a_limit() {
        let node = Node::new();
        let mut tickets = node.start_heavy(20);
        for running in [4, 6, 8, 8] {
            node.admitted_after(LONG_NS);
            assert_eq!(step_all(&mut tickets), running);
        }
    }
}
