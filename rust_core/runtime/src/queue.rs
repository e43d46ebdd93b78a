//! The queues that workers wait on: a job queue, the parse pool's two lanes, and a waker for
//! services.

use std::collections::VecDeque;
use std::time::Duration;

use phantom_base::sync::{Condvar, Mutex};

use crate::work::Steps;

/// The most new jobs that are taken in a row while others wait for their next step.
const OVERTAKES_MAX: u32 = 8;

#[derive(Default)]
struct Waiting {
    new: VecDeque<Steps>,
    resumed: VecDeque<Steps>,
    overtakes: u32,
    closed: bool,
}

impl Waiting {
    fn pop(&mut self) -> Option<Steps> {
        if self.overtakes < OVERTAKES_MAX && !self.new.is_empty() {
            self.overtakes += u32::from(!self.resumed.is_empty());
            return self.new.pop_front();
        }
        self.overtakes = 0;
        self.resumed.pop_front().or_else(|| self.new.pop_front())
    }
}

/// The jobs of one pool. Those with more steps to run take turns. A new job goes ahead of them, so
/// that a short query waits for one step, however many long ones there are.
#[derive(Default)]
pub struct JobQueue {
    waiting: Mutex<Waiting>,
    arrived: Condvar,
}

impl JobQueue {
    pub fn push(&self, job: Steps) {
        let mut waiting = self.waiting.lock();
        assert!(!waiting.closed, "job submitted after the runtime was closed");
        waiting.new.push_back(job);
        // Unlock first, so that the woken worker does not block on the mutex.
        drop(waiting);
        self.arrived.notify_one();
    }

    /// Does a step of the next job, without waiting; whether there was one.
    pub fn try_step(&self) -> bool {
        let job = self.waiting.lock().pop();
        job.map(|job| self.step(job)).is_some()
    }

    /// Works until the queue is closed and empty.
    pub fn work(&self) {
        while let Some(job) = self.pop() {
            self.step(job);
        }
    }

    fn step(&self, mut job: Steps) {
        if job() {
            let mut waiting = self.waiting.lock();
            // After close, the job's result has no receiver. No wakeup is needed, because this
            // worker takes the next job itself.
            if !waiting.closed {
                waiting.resumed.push_back(job);
            }
        }
    }

    /// The next job; `None` once the queue is closed and empty.
    fn pop(&self) -> Option<Steps> {
        let mut waiting = self.waiting.lock();
        loop {
            if let Some(job) = waiting.pop() {
                return Some(job);
            }
            if waiting.closed {
                return None;
            }
            self.arrived.wait(&mut waiting);
        }
    }

    pub fn close(&self) {
        self.waiting.lock().closed = true;
        self.arrived.notify_all();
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
