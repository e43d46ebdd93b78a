//! The kinds of work that a runtime accepts, and the pools that run it.

use std::time::Duration;

/// The stack of a parse worker: PostgreSQL's grammar recurses as deep as the text does.
pub const PARSE_STACK_BYTES: usize = 64 << 20;

/// The stack of a SQL worker, which must fit the deepest expression that the binder accepts.
pub const SQL_STACK_BYTES: usize = 16 << 20;

/// How many parse workers there are: parsing is rare. Only the first takes long texts.
pub const PARSE_WORKERS: usize = 2;

/// Work that is run once.
pub type Job = Box<dyn FnOnce() + Send>;

/// Work that is done step by step; false once there is none left.
pub type Steps = Box<dyn FnMut() -> bool + Send>;

/// Where a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pool {
    /// Steps of queries, on one running worker per core.
    Sql,
    /// Statements by key that need the disk or much computation; one running worker per core.
    Point,
    /// Parse and bind, short texts; workers with deep stacks.
    Parse,
    /// File work beside flushes: removal of log segments.
    Background,
    /// Builds and merges of search indexes, which may take long.
    Index,
}

/// A continuing source of work, shared by all threads that serve it.
pub trait Service: Send + Sync {
    /// Does one item; false if there was none.
    fn step(&self) -> bool;

    /// Waits until there may be an item, at most `timeout`; false once there never will be.
    fn wait(&self, timeout: Duration) -> bool;
}

/// Wraps a job as work with a single step.
pub fn one_step(job: Job) -> Steps {
    let mut job = Some(job);
    Box::new(move || {
        if let Some(job) = job.take() {
            job();
        }
        false
    })
}
