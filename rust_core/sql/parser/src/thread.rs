//! A thread on which code outside the parse pool can parse.
//!
//! SQL workers have small stacks, and some of their threads are short-lived, so they must not call the parser.
//! They hand a pure function to this one thread and wait for its result. A simulation therefore stays
//! deterministic, and needs no `Spawner` for it.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::OnceLock;
use std::sync::mpsc::{Sender, channel};

use phantom_base::{Error, Result};

use super::STACK_BYTES;

type Job = Box<dyn FnOnce() + Send>;

/// Runs `body` on the thread, which starts at the first call. `body` must not call this function.
///
/// # Errors
/// Errors from `body`; `XX000` if the thread cannot be started.
pub fn on_parser_thread<T: Send + 'static>(
    body: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    static JOBS: OnceLock<Sender<Job>> = OnceLock::new();
    let jobs = JOBS.get_or_init(|| {
        let (jobs, queue) = channel::<Job>();
        let thread = std::thread::Builder::new().name("parse-views".into()).stack_size(STACK_BYTES);
        // If this fails, the queue is dropped and every call reports it.
        drop(thread.spawn(move || queue.into_iter().for_each(|job| job())));
        jobs
    });
    let body = move || super::charged(body);
    let (answer, result) = channel();
    drop(jobs.send(Box::new(move || drop(answer.send(catch_unwind(AssertUnwindSafe(body)))))));
    let result = result.recv().map_err(|_| Error::internal("the parser's thread did not start"))?;
    result.unwrap_or_else(|panic| resume_unwind(panic))
}
