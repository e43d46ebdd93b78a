//! A pool of worker threads that bounds the *running* workers, not the threads.
//!
//! A worker needs one of the pool's permits to run. It gives the permit up while it waits for a
//! disk (`phantom_vfs::waits`), and a parked or new thread takes the next job. So two cores can have
//! dozens of reads in flight, and jobs whose data is cached do not queue behind those.
//!
//! A worker whose read has ended may resume without a permit, and the next permit that is released is then
//! not passed on. Waiting for a permit would cost a second thread switch for each read. The worker waits only
//! if many workers are running already. It then goes ahead of queued jobs, and waits only briefly, because it
//! may hold a lock that the others need.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use phantom_base::Spawner;
use phantom_base::sync::{AtomicBool, Condvar, Mutex, MutexGuard, Ordering};
use phantom_vfs::waits::{self, Observer};

use crate::live::LiveThreads;
use crate::queue::WaitingJobs;
use crate::work::Steps;

/// The longest that a worker waits for a permit in the middle of a job.
const RESUME_WITHIN: Duration = Duration::from_millis(10);
/// After a read, a worker resumes at once if fewer than this many workers per permit are running.
const RUNNING_PER_PERMIT: usize = 4;
/// A spare thread ends after it has been parked for this long.
const SPARE_FOR: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub struct PoolOptions {
    pub name: &'static str,
    /// How many workers run at once.
    pub permits: usize,
    /// How many more threads may be started to stand in for workers that wait for a disk.
    pub spare_threads: usize,
    /// 0 selects the system's default.
    pub stack_bytes: usize,
}

pub struct WorkerPool {
    options: PoolOptions,
    spawner: Arc<dyn Spawner>,
    alive: Arc<LiveThreads>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    jobs: WaitingJobs,
    is_closed: bool,
    threads: usize,
    /// The workers that hold a permit, or run over the limit.
    running: usize,
    /// Threads without a job. The last is woken first, so that unneeded ones time out.
    parked: Vec<Arc<Ticket>>,
    /// Workers whose read has ended, oldest first.
    resuming: VecDeque<Arc<Ticket>>,
}

/// A thread's request for a permit. It is used only under the pool's lock.
#[derive(Default)]
struct Ticket {
    is_granted: AtomicBool,
    changed: Condvar,
}

impl Ticket {
    /// Waits until the permit is granted or the pool is closed; returns whether it was granted.
    fn wait(&self, state: &mut MutexGuard<'_, State>, timeout: Duration) -> bool {
        let is_pending =
            |state: &mut State| !state.is_closed && !self.is_granted.load(Ordering::Relaxed);
        self.changed.wait_while_for(state, is_pending, timeout);
        self.is_granted.swap(false, Ordering::Relaxed)
    }
}

impl State {
    /// Gives a free permit to a resuming worker, or else to a parked thread if there is a job.
    /// The caller must notify the returned ticket.
    fn grant(&mut self, permits: usize) -> Option<Arc<Ticket>> {
        let limit = if self.resuming.is_empty() { permits } else { RUNNING_PER_PERMIT * permits };
        if self.running >= limit {
            return None;
        }
        let has_job = !self.jobs.is_empty();
        let ticket = self.resuming.pop_front().or_else(|| self.parked.pop_if(|_| has_job))?;
        ticket.is_granted.store(true, Ordering::Relaxed);
        self.running += 1;
        Some(ticket)
    }
}

impl WorkerPool {
    /// Starts a thread for each permit.
    pub fn start(
        options: PoolOptions,
        spawner: Arc<dyn Spawner>,
        alive: Arc<LiveThreads>,
    ) -> Arc<Self> {
        let pool = Arc::new(Self { options, spawner, alive, state: Mutex::default() });
        for _ in 0..options.permits {
            pool.spawn(pool.state.lock()).expect("the system can start another thread");
        }
        pool
    }

    pub fn push(self: &Arc<Self>, job: Steps) {
        let mut state = self.state.lock();
        assert!(!state.is_closed, "job submitted after the runtime was closed");
        state.jobs.push(job);
        self.dispatch(state);
    }

    /// Lets the threads end once the queue is empty.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        for ticket in &state.parked {
            ticket.changed.notify_one();
        }
    }

    /// Puts a free permit to use, on a new thread if necessary.
    fn dispatch(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        let PoolOptions { permits, spare_threads, .. } = self.options;
        if let Some(ticket) = state.grant(permits) {
            // Unlock first, so that the woken worker does not block on the mutex.
            drop(state);
            ticket.changed.notify_one();
        } else if state.running < permits
            && state.threads < permits + spare_threads
            && !state.jobs.is_empty()
            && self.spawn(state).is_err()
        {
            // The job waits for an existing thread. One may have parked for lack of this permit.
            let mut state = self.state.lock();
            state.threads -= 1;
            state.running -= 1;
            if let Some(ticket) = state.grant(permits) {
                ticket.changed.notify_one();
            }
        }
    }

    /// Starts a thread that holds a permit.
    fn spawn(self: &Arc<Self>, mut state: MutexGuard<'_, State>) -> std::io::Result<()> {
        let name = format!("{}-{}", self.options.name, state.threads);
        state.threads += 1;
        state.running += 1;
        drop(state);
        let pool = Arc::clone(self);
        let body = self.alive.counted(move || pool.work());
        self.spawner.try_spawn(&name, self.options.stack_bytes, body)
    }

    fn work(self: Arc<Self>) {
        if self.options.spare_threads > 0 {
            waits::set_observer(Some(Arc::clone(&self) as _));
        }
        let ticket = Arc::default();
        while let Some(mut job) = self.next_job(&ticket) {
            if job() {
                let mut state = self.state.lock();
                // After close, the job's result has no receiver.
                if !state.is_closed {
                    state.jobs.requeue(job);
                }
            }
        }
        waits::set_observer(None);
    }

    /// The next job for a thread that holds a permit; `None` if the thread must end.
    fn next_job(&self, ticket: &Arc<Ticket>) -> Option<Steps> {
        let permits = self.options.permits;
        let mut state = self.state.lock();
        loop {
            let keeps_permit = state.running <= permits && state.resuming.is_empty();
            if keeps_permit && let Some(job) = state.jobs.pop() {
                return Some(job);
            }

            // Pass the permit on, and park until another is granted.
            state.running -= 1;
            if let Some(next) = state.grant(permits) {
                next.changed.notify_one();
            }
            state.parked.push(Arc::clone(ticket));
            while !ticket.wait(&mut state, SPARE_FOR) {
                if state.is_closed || state.threads > permits {
                    state.parked.retain(|other| !Arc::ptr_eq(other, ticket));
                    state.threads -= 1;
                    return None;
                }
            }
        }
    }
}

impl Observer for WorkerPool {
    fn begin_wait(self: Arc<Self>) {
        let mut state = self.state.lock();
        state.running -= 1;
        self.dispatch(state);
    }

    fn end_wait(&self) {
        let mut state = self.state.lock();
        if state.running >= RUNNING_PER_PERMIT * self.options.permits {
            let ticket = Arc::<Ticket>::default();
            state.resuming.push_back(Arc::clone(&ticket));
            if ticket.wait(&mut state, RESUME_WITHIN) {
                return;
            }
            state.resuming.retain(|other| !Arc::ptr_eq(other, &ticket));
        }
        state.running += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::real::RealSpawner;
    use crate::work::one_step;
    use crate::{Coroutine, Pool, Runtime};

    /// A count that threads can wait for.
    #[derive(Default)]
    struct Count(Mutex<usize>, Condvar);

    impl Count {
        fn add(&self) {
            *self.0.lock() += 1;
            self.1.notify_all();
        }

        fn reach(&self, wanted: usize) {
            let mut count = self.0.lock();
            self.1.wait_while_for(&mut count, |count| *count < wanted, Duration::from_secs(60));
            assert!(*count >= wanted, "{} of {wanted}", *count);
        }
    }

    /// A disk whose reads all hang until it is released.
    #[derive(Default)]
    struct Disk {
        reads: Count,
        released: Count,
    }

    impl Disk {
        fn read(&self) {
            waits::during(|| {
                self.reads.add();
                self.released.reach(1);
            });
        }

        fn reader(self: &Arc<Self>) -> crate::Job {
            let disk = Arc::clone(self);
            Box::new(move || disk.read())
        }
    }

    fn pool(permits: usize, spare_threads: usize) -> Arc<WorkerPool> {
        let options = PoolOptions { name: "test", permits, spare_threads, stack_bytes: 0 };
        WorkerPool::start(options, Arc::new(RealSpawner), Arc::default())
    }

    fn finish(pool: &WorkerPool) {
        pool.close();
        pool.alive.wait();
        let state = pool.state.lock();
        assert_eq!((state.running, state.threads, state.jobs.is_empty()), (0, 0, true));
    }

    /// Refuses all threads but the first.
    struct OneThread(AtomicBool);

    impl Spawner for OneThread {
        fn try_spawn(
            &self,
            name: &str,
            stack_bytes: usize,
            body: Box<dyn FnOnce() + Send>,
        ) -> std::io::Result<()> {
            if self.0.swap(true, Ordering::Relaxed) {
                return Err(std::io::ErrorKind::WouldBlock.into());
            }
            RealSpawner.try_spawn(name, stack_bytes, body)
        }
    }

    #[test]
    fn jobs_wait_for_the_existing_threads_if_the_system_refuses_a_spare_one() {
        let options = PoolOptions { name: "test", permits: 1, spare_threads: 4, stack_bytes: 0 };
        let pool = WorkerPool::start(options, Arc::new(OneThread(false.into())), Arc::default());
        let disk = Arc::<Disk>::default();
        pool.push(one_step(disk.reader()));
        disk.reads.reach(1);
        (0..3).for_each(|_| pool.push(one_step(disk.reader())));
        disk.released.add();
        disk.reads.reach(4);
        finish(&pool);
    }

    #[test]
    fn two_cores_have_64_reads_in_flight_and_a_cached_read_passes_them() {
        for pool in [Pool::Point, Pool::Sql] {
            let runtime = Runtime::threads(Arc::new(RealSpawner), 2).unwrap();
            let disk = Arc::<Disk>::default();
            (0..64).for_each(|_| runtime.submit(pool, disk.reader()));
            disk.reads.reach(64);
            runtime.submit(pool, Box::new(move || disk.released.add()));
            runtime.close();
        }
    }

    #[test]
    fn reads_beyond_the_limit_on_threads_wait_in_the_queue() {
        let (pool, disk) = (pool(2, 3), Arc::<Disk>::default());
        (0..20).for_each(|_| pool.push(one_step(disk.reader())));
        disk.reads.reach(5);
        assert_eq!((pool.state.lock().threads, *disk.reads.0.lock()), (5, 5));
        disk.released.add();
        finish(&pool);
        disk.reads.reach(20);
    }

    #[test]
    fn spare_threads_take_no_job_while_all_permits_are_in_use() {
        let (pool, disk) = (pool(2, 8), Arc::<Disk>::default());
        (0..8).for_each(|_| pool.push(one_step(disk.reader())));
        disk.reads.reach(8);
        let [begun, may_end] = [(); 2].map(|()| Arc::<Count>::default());
        for _ in 0..8 {
            let (begun, may_end) = (Arc::clone(&begun), Arc::clone(&may_end));
            pool.push(one_step(Box::new(move || {
                begun.add();
                may_end.reach(1);
            })));
        }
        begun.reach(2);

        // The readers finish although no permit is released, as they must if they hold a lock.
        disk.released.add();
        let is_settled = |state: &State| state.threads - state.parked.len() == 2;
        while !is_settled(&pool.state.lock()) && *begun.0.lock() == 2 {
            std::thread::yield_now();
        }
        assert_eq!(*begun.0.lock(), 2);
        may_end.add();
        finish(&pool);
    }

    #[test]
    fn a_coroutine_that_reads_gives_up_the_permit_of_its_worker() {
        let (pool, disk) = (pool(1, 1), Arc::<Disk>::default());
        let read = disk.reader();
        let coroutine = Coroutine::start(&RealSpawner, move |pauser| {
            pauser.pause();
            read();
        });
        pool.push(one_step(Box::new(move || coroutine.resume())));
        disk.reads.reach(1);
        pool.push(one_step(Box::new(move || disk.released.add())));
        finish(&pool);
    }

    #[test]
    fn no_step_and_no_permit_is_lost_among_many_short_waits() {
        let (pool, steps) = (pool(2, 6), Arc::<Count>::default());
        for _ in 0..200 {
            let steps = Arc::clone(&steps);
            let mut left = 5;
            pool.push(Box::new(move || {
                waits::during(|| steps.add());
                left -= 1;
                left > 0
            }));
        }
        steps.reach(1_000);
        finish(&pool);
    }
}
