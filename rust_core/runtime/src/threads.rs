//! The threaded runtime: threads for each service and pool.

use std::sync::Arc;
use std::time::Duration;

use phantom_base::Spawner;
use phantom_base::sync::{Condvar, Mutex};

use crate::live::LiveThreads;
use crate::pool::{PoolOptions, WorkerPool};
use crate::queue::ParseQueue;
use crate::work::{Job, Pool, SQL_STACK_BYTES, Service, Steps, one_step};

/// The longest that a service sleeps, since not every source of work has a waker.
const SERVICE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The most spare threads of the SQL pool, and of the point pool. They replace workers that wait for the
/// disk.
const DISK_WAITS_MAX: usize = 64;

/// Real workers.
pub struct Threads {
    pub(super) spawner: Arc<dyn Spawner>,
    alive: Arc<LiveThreads>,
    pub sql_workers: usize,
    sql: Arc<WorkerPool>,
    pub(super) point: Arc<WorkerPool>,
    parse: Arc<ParseQueue>,
    background: Arc<WorkerPool>,
    pub(super) index: Arc<WorkerPool>,
}

impl Threads {
    pub fn new(spawner: Arc<dyn Spawner>, cores: usize) -> Self {
        let alive = Arc::<LiveThreads>::default();
        let pool = |name, permits, spare_threads, stack_bytes| {
            let options = PoolOptions { name, permits, spare_threads, stack_bytes };
            WorkerPool::start(options, Arc::clone(&spawner), Arc::clone(&alive))
        };
        let parse = Arc::default();
        alive.spawn_parse_workers(&*spawner, &parse);
        Self {
            sql_workers: cores,
            sql: pool("sql", cores, DISK_WAITS_MAX, SQL_STACK_BYTES),
            point: pool("point", cores, DISK_WAITS_MAX, SQL_STACK_BYTES),
            background: pool("background", 1, 0, 0),
            index: pool("index", cores.div_ceil(4), 0, 0),
            parse,
            spawner,
            alive,
        }
    }

    pub fn submit(&self, pool: Pool, job: Job) {
        match pool {
            Pool::Sql => self.sql.push(one_step(job)),
            Pool::Point => self.point.push(one_step(job)),
            Pool::Parse => self.parse(one_step(job), false),
            Pool::Background => self.background.push(one_step(job)),
            Pool::Index => self.index.push(one_step(job)),
        }
    }

    pub fn submit_turns(&self, steps: Steps) {
        self.sql.push(steps);
    }

    pub fn parse(&self, steps: Steps, is_long: bool) {
        self.parse.push(steps, is_long);
    }

    pub fn serve(&self, name: &str, workers: usize, service: &Arc<dyn Service>) {
        for n in 0..workers {
            let service = Arc::clone(service);
            let body = move || {
                loop {
                    while service.step() {}
                    if !service.wait(SERVICE_POLL_INTERVAL) {
                        // Work that arrived before shutdown is still completed.
                        while service.step() {}
                        break;
                    }
                }
            };
            self.alive.spawn(&*self.spawner, &format!("{name}-{n}"), 0, body);
        }
    }

    /// Runs a job on a thread that `close` does not wait for.
    pub fn run_apart<T: Send + 'static>(
        &self,
        name: &str,
        patience: Duration,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let done = Arc::new((Mutex::new(None), Condvar::new()));
        let shared = Arc::clone(&done);
        let body = move || {
            let outcome = job();
            *shared.0.lock() = Some(outcome);
            shared.1.notify_all();
        };
        self.spawner.spawn(name, 0, Box::new(body));
        let mut outcome = done.0.lock();
        if outcome.is_none() {
            done.1.wait_for(&mut outcome, patience);
        }
        outcome.take()
    }

    /// Waits for all workers to exit. The services must have been closed first.
    pub fn close(&self) {
        self.close_queues();
        self.alive.wait();
    }

    fn close_queues(&self) {
        self.parse.close();
        for queue in [&self.sql, &self.point, &self.background, &self.index] {
            queue.close();
        }
    }
}

impl Drop for Threads {
    /// Closes the job queues without waiting, since services may still be running.
    fn drop(&mut self) {
        self.close_queues();
    }
}
