//! Coroutines: work that can pause in the middle of a call without occupying a worker.
//!
//! Each coroutine has a thread for its stack, but runs only while a worker waits in `resume`. So the SQL pool
//! still bounds the use of processors, and a simulation stays deterministic. If the coroutine waits for the
//! disk, that counts as a wait of the resuming worker.

use std::sync::Arc;

use phantom_base::Spawner;
use phantom_base::sync::{Condvar, Mutex};
use phantom_vfs::waits::{self, Observer};

use crate::work::SQL_STACK_BYTES;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    Paused,
    /// The coroutine runs to completion and can no longer pause.
    Abandoned,
    Finished,
    Panicked,
}

struct Handoff {
    state: Mutex<State>,
    changed: Condvar,
    /// The observer of the thread that waits for the coroutine.
    observer: Mutex<Option<Arc<dyn Observer>>>,
}

impl Handoff {
    /// Passes control to a paused coroutine, and waits until it gives it back.
    fn enter(&self, state: State) {
        *self.observer.lock() = waits::observer();
        self.switch(State::Paused, state);
    }

    /// Called by the coroutine whenever it gets control.
    fn adopt_observer(&self) {
        waits::set_observer(self.observer.lock().clone());
    }

    /// Passes control to the other thread, and returns the state when that thread gives control back.
    fn switch(&self, from: State, to: State) -> State {
        let mut state = self.state.lock();
        if *state == from {
            *state = to;
            self.changed.notify_one();
            while *state == to {
                self.changed.wait(&mut state);
            }
        }
        *state
    }
}

/// A paused or finished coroutine. Dropping it makes its `pause` fail, and waits for its end.
pub struct Coroutine(Arc<Handoff>);

/// Lets the body of a coroutine pause.
#[derive(Clone)]
pub struct Pauser(Arc<Handoff>);

impl Pauser {
    /// Returns control to the worker until the next `resume`. False if there will be none: the body must then end.
    pub fn pause(&self) -> bool {
        let state = self.0.switch(State::Running, State::Paused);
        self.0.adopt_observer();
        state == State::Running
    }
}

impl Coroutine {
    /// Runs `body`, on a stack as large as a SQL worker's, until it pauses or ends.
    pub fn start(spawner: &dyn Spawner, body: impl FnOnce(&Pauser) + Send + 'static) -> Self {
        struct Ended(Pauser);
        impl Drop for Ended {
            fn drop(&mut self) {
                let end = if std::thread::panicking() { State::Panicked } else { State::Finished };
                *self.0.0.state.lock() = end;
                self.0.0.changed.notify_one();
            }
        }
        let handoff = Arc::new(Handoff {
            state: Mutex::new(State::Running),
            changed: Condvar::new(),
            observer: Mutex::new(waits::observer()),
        });
        let ended = Ended(Pauser(Arc::clone(&handoff)));
        let run = move || {
            let ended = ended;
            ended.0.0.adopt_observer();
            body(&ended.0);
        };
        spawner.spawn("coroutine", SQL_STACK_BYTES, Box::new(run));
        let mut state = handoff.state.lock();
        while *state == State::Running {
            handoff.changed.wait(&mut state);
        }
        drop(state);
        Self(handoff)
    }

    /// Runs the body until it pauses again or ends.
    pub fn resume(&self) {
        self.0.enter(State::Running);
    }

    /// Whether the body has returned.
    pub fn is_finished(&self) -> bool {
        let state = *self.0.state.lock();
        assert!(state != State::Panicked, "a coroutine has panicked");
        state == State::Finished
    }
}

impl Drop for Coroutine {
    fn drop(&mut self) {
        self.0.enter(State::Abandoned);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::real::RealSpawner;

    #[test]
    fn a_coroutine_runs_only_when_resumed_and_ends_when_dropped() {
        let pauses = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&pauses);
        let coroutine = Coroutine::start(&RealSpawner, move |pauser| {
            for _ in 0..3 {
                let is_resumed = pauser.pause();
                seen.lock().push(is_resumed);
            }
        });
        assert!(pauses.lock().is_empty() && !coroutine.is_finished());
        coroutine.resume();
        assert_eq!(*pauses.lock(), [true]);
        drop(coroutine);
        assert_eq!(*pauses.lock(), [true, false, false]);
    }
}
