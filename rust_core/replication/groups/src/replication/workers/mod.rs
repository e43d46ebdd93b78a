//! The storage workers, as services of the runtime: log writing, flush and compaction, and `apply`.

pub mod apply;
mod chunk;
mod values;

use std::sync::Arc;
use std::time::Duration;

use phantom_base::mark;
use phantom_log::Log;
use phantom_lsm::Engine;
use phantom_runtime::{Mailbox, Service, WorkerWaker};

/// After the log has been idle for this long, an idle record is written behind the last record.
const IDLE_AFTER: Duration = Duration::from_millis(100);

/// Writes and syncs the queued records.
pub struct LogWorker {
    log: Arc<Log>,
    /// Signalled after a sync or a log failure; the node then reads the log's state itself.
    mailbox: Mailbox<()>,
}

impl LogWorker {
    /// The worker of `log`.
    pub fn new(log: Arc<Log>, mailbox: Mailbox<()>) -> Self {
        Self { log, mailbox }
    }
}

impl Service for LogWorker {
    fn step(&self) -> bool {
        if !self.log.pause().is_zero() {
            return false;
        }
        let Some(mut work) = self.log.work() else { return false };
        let is_sync = work.is_sync();
        let result = work.run();
        let must_report = is_sync || result.is_err();
        self.log.done(work, result);
        if must_report {
            self.mailbox.post(());
        }
        true
    }

    fn wait(&self, timeout: Duration) -> bool {
        self.log.rest(self.log.pause());
        let before = self.log.end();
        let more = self.log.wait_for_work(timeout);
        if more && timeout >= IDLE_AFTER && self.log.end() == before {
            // The log remembers a failure, and the next push reports it.
            let _ = self.log.push_idle();
        }
        more
    }
}

/// Flushes and compacts.
pub struct EngineWorker {
    engine: Arc<Engine>,
    worker_waker: WorkerWaker,
}

impl EngineWorker {
    /// A worker of `engine`; several threads may serve it.
    pub fn new(engine: Arc<Engine>) -> Self {
        Self { engine, worker_waker: WorkerWaker::default() }
    }

    /// Wakes a worker, since applied entries may have made a flush due.
    pub fn ring(&self) {
        self.worker_waker.ring();
    }

    /// Signals the workers to exit. They abandon their jobs, since a backlog can take minutes.
    pub fn close(&self) {
        self.engine.stop_jobs();
        self.worker_waker.close();
    }
}

impl Service for EngineWorker {
    fn step(&self) -> bool {
        let Some(job) = self.engine.next_job() else { return false };
        // A failed job is undone and offered again after a wait. An error that poisons the engine
        // is reported where entries are applied.
        let name = if job.is_flush() { "flush" } else { "compaction" };
        let done = self.engine.incidents().ok(name, job.run()).is_some();
        if done {
            // The result may have made several jobs due.
            self.ring();
        } else {
            mark!("background_job_failed");
        }
        done
    }

    fn wait(&self, timeout: Duration) -> bool {
        self.worker_waker.wait(timeout)
    }
}
