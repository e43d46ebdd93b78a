//! The one place in which an event loop waits: for its sockets, its wakers or a timer.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use phantom_base::{Clock, Error, Nanos, sqlstate};
use phantom_runtime::{Runtime, Waker};

use crate::idle_poll::IdlePoll;
use crate::net::Ready;
use crate::net::real::RealNet;

/// The sockets and wakers of one thread.
pub struct Sleeper {
    pub net: RealNet,
    /// The control plane's waker, on the reactor's thread.
    commands: Option<Waker>,
    runtime: Option<Arc<Runtime>>,
    clock: Arc<dyn Clock>,
    idle: IdlePoll,
}

impl Sleeper {
    /// # Errors
    /// Any operating system error.
    pub fn new(net: RealNet, commands: Option<Waker>, clock: Arc<dyn Clock>) -> io::Result<Self> {
        if let Some(waker) = &commands {
            net.watch(waker.fd().expect("the waker has a descriptor"))?;
        }
        Ok(Self { net, commands, runtime: None, clock, idle: IdlePoll::default() })
    }

    /// Also wakes for the mailboxes of this runtime from now on.
    pub fn watch(&mut self, runtime: Arc<Runtime>) -> Result<(), Error> {
        let waker = runtime.wakefd().expect("a runtime with threads has a waker");
        self.net.watch(waker).map_err(|error| broken(&error))?;
        self.runtime = Some(runtime);
        Ok(())
    }

    /// Ends a turn, and waits for a network event, a waker or a timer.
    pub fn wait(&mut self, sleep_ns: Nanos, ready: &mut Vec<Ready>) -> Result<(), Error> {
        ready.clear();
        if !self.net.end_turn() || sleep_ns == 0 {
            return self.sleep(sleep_ns, ready);
        }
        let answered = self.clock.monotonic_ns();
        if !self.idle.pays() || !self.busy_poll(answered, ready)? {
            self.sleep(sleep_ns, ready)?;
        }
        self.idle.heard_after(self.clock.monotonic_ns() - answered);
        Ok(())
    }

    /// Busy-polls for one polling period; returns whether an event came.
    fn busy_poll(&mut self, since: Nanos, ready: &mut Vec<Ready>) -> Result<bool, Error> {
        while self.clock.monotonic_ns() - since < IdlePoll::AT_MOST_NS {
            self.net.wait(Some(Duration::ZERO), ready).map_err(|error| broken(&error))?;
            if !ready.is_empty() || self.net.has_intake_event() || self.has_rung() {
                return Ok(true);
            }
            // The client may need this processor to send its request.
            std::thread::yield_now();
        }
        Ok(false)
    }

    /// Whether the control plane or a worker has signalled its waker.
    fn has_rung(&self) -> bool {
        self.commands.as_ref().is_some_and(Waker::has_rung)
            || self.runtime.as_ref().is_some_and(|runtime| runtime.has_rung())
    }

    /// Sleeps until the next event, unless a waker has already fired.
    fn sleep(&mut self, sleep_ns: Nanos, ready: &mut Vec<Ready>) -> Result<(), Error> {
        let sleeps = sleep_ns > 0 && self.prepare_to_sleep();
        let at_most = if sleeps { sleep_ns } else { 0 };
        let at_most = (at_most < Nanos::MAX).then(|| Duration::from_nanos(at_most));
        self.net.wait(at_most, ready).map_err(|error| broken(&error))?;
        if sleeps {
            self.commands.iter().for_each(Waker::mark_awake);
            self.runtime.iter().for_each(|runtime| runtime.mark_awake());
        }
        Ok(())
    }

    /// Announces the sleep to both wakers; returns false if either has already fired.
    fn prepare_to_sleep(&self) -> bool {
        if !self.commands.as_ref().is_none_or(Waker::prepare_to_sleep) {
            return false;
        }
        let sleeps = self.runtime.as_ref().is_none_or(|runtime| runtime.prepare_to_sleep());
        if !sleeps {
            self.commands.iter().for_each(Waker::mark_awake);
        }
        sleeps
    }
}

/// The error that ends a node whose event loop cannot go on.
pub fn broken(error: &io::Error) -> Error {
    Error::new(sqlstate::IO_ERROR, format!("the reactor cannot wait: {error}"))
}
