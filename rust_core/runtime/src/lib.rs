//! Runs a node's background work: on threads, or one job at a time under a seed.
//!
//! Work consists of *jobs*, which run once on a pool, and *services*, which are polled for their
//! next item (log writes and syncs, apply, flushes). `Threads` gives each service and each pool its
//! own threads. With `Inline`, `step` runs one ready item chosen by the seed, so a simulation runs
//! the shipped code in a repeatable order. The parse pool is the exception: parsing is a pure
//! function that needs a deep stack, so it has threads in both modes, and an inline `submit` waits
//! for it.
//!
//! Workers post their results to a `Mailbox`, which signals one eventfd. No worker touches the
//! node's state.

mod coroutine;
pub mod counting;
mod inline;
mod live;
mod mailbox;
mod pool;
mod queue;
pub mod real;
mod threads;
mod work;

use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Duration;

use phantom_base::{SeededRandom, Spawner};

pub use coroutine::{Coroutine, Pauser};
pub use mailbox::{Mailbox, Waker};
pub use queue::WorkerWaker;
pub use work::{Job, PARSE_STACK_BYTES, Pool, SQL_STACK_BYTES, Service, Steps};

use inline::Inline;
use threads::Threads;

/// The workers of one node.
pub struct Runtime {
    mode: Arc<Mode>,
    waker: Waker,
}

enum Mode {
    Threads(Threads),
    Inline(Inline),
}

impl Runtime {
    /// Creates a threaded runtime with `cores` SQL workers, at least one.
    pub fn threads(spawner: Arc<dyn Spawner>, cores: usize) -> std::io::Result<Self> {
        let waker = Waker::with_eventfd()?;
        Ok(Self { mode: Arc::new(Mode::Threads(Threads::new(spawner, cores.max(1)))), waker })
    }

    /// Creates a runtime in which `step` runs all work, in a random order. `spawner` starts the
    /// parse pool's threads when the first text is parsed.
    pub fn inline(spawner: Arc<dyn Spawner>, random: SeededRandom) -> Self {
        Self { mode: Arc::new(Mode::Inline(Inline::new(spawner, random))), waker: Waker::silent() }
    }

    /// The same workers for another event loop: its mailboxes signal a waker of its own.
    pub fn with_own_waker(&self) -> std::io::Result<Self> {
        let waker = if self.is_inline() { Waker::silent() } else { Waker::with_eventfd()? };
        Ok(Self { mode: Arc::clone(&self.mode), waker })
    }

    /// Signals the waker without posting anything.
    pub fn ring(&self) {
        self.waker.ring();
    }

    /// The source of threads, for coroutines.
    pub fn spawner(&self) -> Arc<dyn Spawner> {
        Arc::clone(match &*self.mode {
            Mode::Threads(threads) => &threads.spawner,
            Mode::Inline(inline) => &inline.spawner,
        })
    }

    /// How many SQL jobs can run at once. A simulation interleaves two.
    pub fn sql_workers(&self) -> usize {
        match &*self.mode {
            Mode::Threads(threads) => threads.sql_workers,
            Mode::Inline(_) => 2,
        }
    }

    /// Whether `step` must be called.
    #[inline]
    pub fn is_inline(&self) -> bool {
        matches!(*self.mode, Mode::Inline(_))
    }

    /// Inline only: holds back SQL jobs, to simulate a long job.
    pub fn let_sql_wait(&self, waits: bool) {
        if let Mode::Inline(inline) = &*self.mode {
            inline.let_sql_wait(waits);
        }
    }

    /// Inline only: holds back the log's worker, to simulate a slow sync.
    pub fn let_log_wait(&self, waits: bool) {
        self.let_service_wait("log", waits);
    }

    /// Inline only: holds back the workers of a service.
    pub fn let_service_wait(&self, name: &'static str, waits: bool) {
        if let Mode::Inline(inline) = &*self.mode {
            inline.let_service_wait(name, waits);
        }
    }

    /// Hands a job to a pool. Inline, a job for the parse pool has ended when this returns.
    pub fn submit(&self, pool: Pool, job: Job) {
        match &*self.mode {
            Mode::Threads(threads) => threads.submit(pool, job),
            Mode::Inline(inline) => inline.submit(pool, job),
        }
    }

    /// Submits work to the SQL pool, which interleaves its steps with other jobs. Steps that remain
    /// at shutdown are dropped.
    pub fn submit_turns(&self, steps: Steps) {
        match &*self.mode {
            Mode::Threads(threads) => threads.submit_turns(steps),
            Mode::Inline(inline) => inline.submit_turns(steps),
        }
    }

    /// Like `submit_turns`, but uses `pool` if that is `Pool::Index` or `Pool::Point`.
    pub fn submit_turns_to(&self, pool: Pool, steps: Steps) {
        match (&*self.mode, pool) {
            (Mode::Threads(threads), Pool::Index) => threads.index.push(steps),
            (Mode::Threads(threads), Pool::Point) => threads.point.push(steps),
            _ => self.submit_turns(steps),
        }
    }

    /// Submits work to the parse pool, which interleaves its steps with other jobs. Long jobs never
    /// block short ones. Inline, the work has finished when this returns.
    pub fn submit_steps(&self, steps: Steps, is_long: bool) {
        match &*self.mode {
            Mode::Threads(threads) => threads.parse(steps, is_long),
            Mode::Inline(inline) => inline.parse_and_wait(steps),
        }
    }

    /// Starts polling `service` on `workers` threads.
    pub fn serve(&self, name: &'static str, workers: usize, service: Arc<dyn Service>) {
        match &*self.mode {
            Mode::Threads(threads) => threads.serve(name, workers, &service),
            Mode::Inline(inline) => inline.serve(name, service),
        }
    }

    /// Runs one ready item; false if none was ready. A threaded runtime always returns false.
    pub fn step(&self) -> bool {
        match &*self.mode {
            Mode::Threads(_) => false,
            Mode::Inline(inline) => inline.step(),
        }
    }

    /// Whether the node should do small tasks on its own thread. Inline the answer is random, so
    /// that simulations cover both paths.
    #[inline]
    pub fn does_at_once(&self) -> bool {
        match &*self.mode {
            Mode::Threads(_) => true,
            Mode::Inline(inline) => inline.flip_coin(),
        }
    }

    /// Creates a queue for results from the workers to the node.
    pub fn mailbox<T: Send>(&self) -> Mailbox<T> {
        Mailbox::new(self.waker.clone())
    }

    /// The descriptor that becomes readable when a worker posts while the node sleeps, until it is
    /// read; `None` inline.
    pub fn wakefd(&self) -> Option<BorrowedFd<'_>> {
        self.waker.fd()
    }

    /// Announces that the node is about to wait on `wakefd`. Returns false if something was posted:
    /// the node must then not wait.
    #[inline]
    pub fn prepare_to_sleep(&self) -> bool {
        self.waker.prepare_to_sleep()
    }

    /// Announces that the node is awake, whatever woke it.
    #[inline]
    pub fn mark_awake(&self) {
        self.waker.mark_awake();
    }

    /// Clears the waker's signal, and returns whether it was set. Call before emptying the
    /// mailboxes.
    #[inline]
    pub fn take_signal(&self) -> bool {
        self.waker.take_signal()
    }

    /// Whether something was posted since the last `take_signal`.
    #[inline]
    pub fn has_rung(&self) -> bool {
        self.waker.has_rung()
    }

    /// Runs a job on its own thread and waits at most `patience`. On timeout it returns `None` and
    /// leaves the job running. Inline, the job runs on the calling thread.
    pub fn run_apart<T: Send + 'static>(
        &self,
        name: &'static str,
        patience: Duration,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        match &*self.mode {
            Mode::Threads(threads) => threads.run_apart(name, patience, job),
            Mode::Inline(_) => Some(job()),
        }
    }

    /// Waits until all services have ended (as reported by their `wait`) and all jobs are done.
    pub fn close(&self) {
        match &*self.mode {
            Mode::Threads(threads) => threads.close(),
            Mode::Inline(inline) => inline.close(),
        }
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::sync::{AtomicUsize, Mutex, Ordering};

    use super::real::RealSpawner;
    use super::*;

    struct Countdown(AtomicUsize, Mailbox<usize>);

    impl Service for Countdown {
        fn step(&self) -> bool {
            let take = |left: usize| left.checked_sub(1);
            let left = self.0.try_update(Ordering::SeqCst, Ordering::SeqCst, take);
            left.map(|left| self.1.post(left)).is_ok()
        }

        fn wait(&self, _: Duration) -> bool {
            self.0.load(Ordering::SeqCst) > 0
        }
    }

    #[test]
    fn threads_run_all_jobs_and_services_before_close_returns() {
        let runtime = Runtime::threads(Arc::new(RealSpawner), 2).unwrap();
        let mailbox = runtime.mailbox();
        let service = Countdown(AtomicUsize::new(50), mailbox.clone());
        runtime.serve("countdown", 2, Arc::new(service));
        for n in 100..150 {
            let mailbox = mailbox.clone();
            let pool = [Pool::Sql, Pool::Parse, Pool::Background][n % 3];
            runtime.submit(pool, Box::new(move || mailbox.post(n)));
        }
        runtime.close();
        let mut posted = mailbox.take();
        posted.sort_unstable();
        assert_eq!(posted, (1..=50).chain(100..150).collect::<Vec<_>>());
        assert!(runtime.take_signal(), "the waker was signalled");
        assert!(!runtime.take_signal(), "the signal is cleared");
    }

    #[test]
    fn the_steps_of_several_jobs_are_interleaved() {
        let runtimes = [
            Runtime::threads(Arc::new(RealSpawner), 1).unwrap(),
            Runtime::inline(Arc::new(RealSpawner), SeededRandom::new(1)),
        ];
        for runtime in runtimes {
            let mailbox = runtime.mailbox();
            let all_submitted = Arc::new(WorkerWaker::default());
            if !runtime.is_inline() {
                let waits = Arc::clone(&all_submitted);
                let wait = move || {
                    waits.wait(Duration::from_secs(600));
                };
                runtime.submit(Pool::Sql, Box::new(wait));
            }
            for work in ["a", "b"] {
                let (mailbox, mut left) = (mailbox.clone(), 3);
                let steps = move || {
                    left -= 1;
                    mailbox.post(work);
                    left > 0
                };
                runtime.submit_turns(Box::new(steps));
            }
            let (last, ended) = (mailbox.clone(), Arc::new(WorkerWaker::default()));
            let rings = Arc::clone(&ended);
            let mut turns = 0;
            let end = move || {
                turns += 1;
                if turns == 4 {
                    last.post("end");
                    rings.ring();
                }
                turns < 4
            };
            runtime.submit_turns(Box::new(end));
            all_submitted.ring();
            while runtime.step() {}
            ended.wait(Duration::from_secs(600));
            assert_eq!(mailbox.take(), ["a", "b", "a", "b", "a", "b", "end"]);
            runtime.close();
        }
    }

    #[test]
    fn a_new_job_passes_long_ones_without_starving_them() {
        let runtime = Runtime::inline(Arc::new(RealSpawner), SeededRandom::new(1));
        let mailbox = runtime.mailbox();
        let start = |is_long: bool| {
            let mailbox = mailbox.clone();
            runtime.submit_turns(Box::new(move || {
                mailbox.post(is_long);
                is_long
            }));
        };
        (0..50).for_each(|_| start(true));
        (0..100).for_each(|_| _ = runtime.step());
        mailbox.take();
        (0..50).for_each(|_| start(false));
        (0..9).for_each(|_| _ = runtime.step());
        assert_eq!(mailbox.take(), [&[false; 8][..], &[true]].concat());
    }

    #[test]
    fn a_point_job_runs_while_all_sql_workers_are_blocked() {
        let runtime = Runtime::threads(Arc::new(RealSpawner), 1).unwrap();
        let (mailbox, done) = (runtime.mailbox(), Arc::new(WorkerWaker::default()));
        let (post, awaited) = (mailbox.clone(), Arc::clone(&done));
        runtime
            .submit(Pool::Sql, Box::new(move || post.post(awaited.wait(Duration::from_secs(60)))));
        runtime.submit(Pool::Point, Box::new(move || done.close()));
        runtime.close();
        assert_eq!(mailbox.take(), [false]);
    }

    #[test]
    fn run_apart_times_out_on_a_hung_job() {
        let runtime = Runtime::threads(Arc::new(RealSpawner), 1).unwrap();
        let long = Duration::from_secs(600);
        assert_eq!(runtime.run_apart("quick", long, || 7), Some(7));
        let stuck = Arc::new(WorkerWaker::default());
        let held = Arc::clone(&stuck);
        let hang = move || held.wait(long);
        assert_eq!(runtime.run_apart("slow", Duration::from_millis(1), hang), None);
        stuck.close();
        runtime.close();
    }

    #[test]
    fn a_seed_repeats_the_order_and_another_changes_it() {
        let order = |seed| {
            let runtime = Runtime::inline(Arc::new(RealSpawner), SeededRandom::new(seed));
            let mailbox = runtime.mailbox();
            let service = Countdown(AtomicUsize::new(9), mailbox.clone());
            runtime.serve("countdown", 1, Arc::new(service));
            for n in 100..110 {
                let mailbox = mailbox.clone();
                let pool = [Pool::Sql, Pool::Background][n % 2];
                runtime.submit(pool, Box::new(move || mailbox.post(n)));
            }
            while runtime.step() {}
            mailbox.take()
        };
        assert_eq!(order(1), order(1));
        assert_ne!(order(1), order(2));
        assert_eq!(order(3).len(), 19);
    }

    #[test]
    fn long_parse_jobs_do_not_block_short_ones() {
        let runtime = Runtime::threads(Arc::new(RealSpawner), 1).unwrap();
        let done = Arc::new(AtomicUsize::new(0));
        let (mailbox, waker) = (runtime.mailbox(), Arc::new(WorkerWaker::default()));
        // No long job ends before all short ones are done.
        for long in 0..8 {
            let (done, mailbox) = (Arc::clone(&done), mailbox.clone());
            let steps = move || {
                let is_over = done.load(Ordering::SeqCst) == 50;
                if is_over {
                    mailbox.post(long);
                }
                !is_over
            };
            runtime.submit_steps(Box::new(steps), true);
        }
        for _ in 0..50 {
            let (done, waker) = (Arc::clone(&done), Arc::clone(&waker));
            let short = move || {
                done.fetch_add(1, Ordering::SeqCst);
                waker.ring();
            };
            runtime.submit(Pool::Parse, Box::new(short));
        }
        while done.load(Ordering::SeqCst) < 50 {
            waker.wait(Duration::from_secs(1));
        }
        runtime.close();
        let mut ended = mailbox.take();
        ended.sort_unstable();
        assert_eq!(ended, (0..8).collect::<Vec<_>>());
    }

    #[test]
    fn inline_parsing_has_ended_when_submit_returns_and_has_a_deep_stack() {
        fn deep(n: u32) -> u32 {
            let padding = std::hint::black_box([n; 64]);
            if n == 0 { padding[0] } else { deep(n - 1) + 1 }
        }
        let runtime = Runtime::inline(Arc::new(RealSpawner), SeededRandom::new(1));
        let answer = Arc::new(Mutex::new(0));
        let seen = Arc::clone(&answer);
        runtime.submit(Pool::Parse, Box::new(move || *seen.lock() = deep(60_000)));
        assert_eq!(*answer.lock(), 60_000);
        runtime.close();
    }
}
