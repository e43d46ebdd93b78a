//! Starts threads and counts them, so that a runtime can wait for their end.

use std::sync::Arc;

use phantom_base::Spawner;
use phantom_base::sync::{Condvar, Mutex};

use crate::queue::ParseQueue;
use crate::work::{PARSE_STACK_BYTES, PARSE_WORKERS};

/// Threads that have started and not ended.
#[derive(Default)]
pub struct LiveThreads {
    count: Mutex<usize>,
    ended: Condvar,
}

impl LiveThreads {
    /// Starts a thread and counts it until its body has ended, by a panic too.
    pub fn spawn(
        self: &Arc<Self>,
        spawner: &dyn Spawner,
        name: &str,
        stack_bytes: usize,
        body: impl FnOnce() + Send + 'static,
    ) {
        spawner.spawn(name, stack_bytes, self.counted(body));
    }

    /// Wraps the body of a thread, so that the thread is counted until the body has ended or is dropped.
    pub fn counted(
        self: &Arc<Self>,
        body: impl FnOnce() + Send + 'static,
    ) -> Box<dyn FnOnce() + Send> {
        struct Ended(Arc<LiveThreads>);
        impl Drop for Ended {
            fn drop(&mut self) {
                *self.0.count.lock() -= 1;
                self.0.ended.notify_all();
            }
        }
        *self.count.lock() += 1;
        let ended = Ended(Arc::clone(self));
        Box::new(move || {
            let _ended = ended;
            body();
        })
    }

    /// Starts the workers of the parse pool.
    pub fn spawn_parse_workers(self: &Arc<Self>, spawner: &dyn Spawner, queue: &Arc<ParseQueue>) {
        for n in 0..PARSE_WORKERS {
            let queue = Arc::clone(queue);
            let body = move || queue.work(n == 0);
            self.spawn(spawner, &format!("parse-{n}"), PARSE_STACK_BYTES, body);
        }
    }

    /// Waits until all have ended.
    pub fn wait(&self) {
        let mut count = self.count.lock();
        while *count > 0 {
            self.ended.wait(&mut count);
        }
    }
}
