//! The queues that workers wait on: a job queue, the parse pool's two lanes, and a waker for
//! services.

use std::collections::VecDeque;
use std::time::Duration;

use phantom_base::sync::{Condvar, Mutex};

use crate::work::Steps;

/// The most new jobs that are taken in a row while others wait for their next step.
const OVERTAKES_MAX: u32 = 8;

/// The jobs of one pool. Those with more steps to run take turns. A new job goes ahead of them, so
/// that a short query waits for one step, however many long ones there are.
#[derive(Default)]
pub struct WaitingJobs {
    new: VecDeque<Steps>,
    resumed: VecDeque<Steps>,
    overtakes: u32,
}

impl WaitingJobs {
    pub fn is_empty(&self) -> bool {
        self.new.is_empty() && self.resumed.is_empty()
    }

    pub fn push(&mut self, job: Steps) {
        self.new.push_back(job);
    }

    /// Queues a job for its next step.
    pub fn requeue(&mut self, job: Steps) {
        self.resumed.push_back(job);
    }

    pub fn pop(&mut self) -> Option<Steps> {
        if self.overtakes < OVERTAKES_MAX && !self.new.is_empty() {
            self.overtakes += u32::from(!self.resumed.is_empty());
            return self.new.pop_front();
        }
        self.overtakes = 0;
        self.resumed.pop_front().or_else(|| self.new.pop_front())
    }
}

/// The jobs of a pool without threads.
#[derive(Default)]
pub struct JobQueue(Mutex<WaitingJobs>);

impl JobQueue {
    pub fn push(&self, job: Steps) {
        self.0.lock().push(job);
    }

    /// Runs one step of the next job. Returns false if there was no job.
    pub fn try_step(&self) -> bool {
        let Some(mut job) = self.0.lock().pop() else { return false };
        if job() {
            self.0.lock().requeue(job);
        }
        true
    }
}

#[derive(Default)]
struct Lanes {
    short: VecDeque<Steps>,
    long: VecDeque<Steps>,
    closed: bool,
}

/// The jobs of the parse pool. One worker takes only short jobs, so that long texts cannot block
/// every client. Long jobs take turns, one step at a time.
#[derive(Default)]
pub struct ParseQueue {
    lanes: Mutex<Lanes>,
    arrived: Condvar,
}

impl ParseQueue {
    pub fn push(&self, steps: Steps, is_long: bool) {
        let mut lanes = self.lanes.lock();
        assert!(!lanes.closed, "job submitted after the runtime was closed");
        if is_long { &mut lanes.long } else { &mut lanes.short }.push_back(steps);
        drop(lanes);
        // Not every worker takes every job.
        self.arrived.notify_all();
    }

    /// Works until the queue is closed and empty.
    pub fn work(&self, takes_long: bool) {
        while let Some((mut steps, is_long)) = self.pop(takes_long) {
            if steps() {
                let mut lanes = self.lanes.lock();
                if is_long { &mut lanes.long } else { &mut lanes.short }.push_back(steps);
            }
        }
    }

    fn pop(&self, takes_long: bool) -> Option<(Steps, bool)> {
        let mut lanes = self.lanes.lock();
        loop {
            if takes_long && let Some(steps) = lanes.long.pop_front() {
                return Some((steps, true));
            }
            if let Some(steps) = lanes.short.pop_front() {
                return Some((steps, false));
            }
            if lanes.closed {
                return None;
            }
            self.arrived.wait(&mut lanes);
        }
    }

    pub fn close(&self) {
        self.lanes.lock().closed = true;
        self.arrived.notify_all();
    }
}

#[derive(Default)]
struct WakeState {
    rung: bool,
    closed: bool,
}

/// The waker of a service's threads.
#[derive(Default)]
pub struct WorkerWaker {
    state: Mutex<WakeState>,
    changed: Condvar,
}

impl WorkerWaker {
    /// Wakes one thread, since there may be an item.
    pub fn ring(&self) {
        self.state.lock().rung = true;
        self.changed.notify_one();
    }

    /// Signals that no more items will come.
    pub fn close(&self) {
        self.state.lock().closed = true;
        self.changed.notify_all();
    }

    /// Waits for a signal, at most `timeout`; false once closed.
    pub fn wait(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        if !state.rung && !state.closed {
            self.changed.wait_for(&mut state, timeout);
        }
        state.rung = false;
        !state.closed
    }
}
