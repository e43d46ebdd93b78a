//! The session threads: event loops for the clients that the reactor's thread hands to them.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use phantom_base::{Clock, Error, Spawner};

use crate::connections::Connections;
use crate::net::real::RealNet;
use crate::sleeper::{Sleeper, broken};

/// The running session threads of a node.
pub struct SessionThreads {
    /// Disconnects once all of them have ended.
    ended: Receiver<()>,
}

impl SessionThreads {
    /// Spawns a thread for each set of connections.
    ///
    /// # Errors
    /// If the process may open no more descriptors.
    pub fn start(
        all: Vec<Connections>,
        clock: &Arc<dyn Clock>,
        spawner: &dyn Spawner,
    ) -> Result<Self, Error> {
        let (running, ended) = channel();
        for connections in all {
            let (number, runtime) = connections.session_thread().expect("this is a session thread");
            let new = || Sleeper::new(RealNet::new(number, spawner)?, None, Arc::clone(clock));
            let mut sleeper = new().map_err(|error| broken(&error))?;
            sleeper.watch(runtime)?;
            let (clock, running): (_, Sender<()>) = (Arc::clone(clock), running.clone());
            let run = move || {
                serve(connections, sleeper, &*clock).expect("a session thread can wait and poll");
                drop(running);
            };
            spawner.spawn("sessions", 0, Box::new(run));
        }
        Ok(Self { ended })
    }

    /// Waits until the threads, which were asked to end, have closed their connections.
    pub fn wait(self, patience: Duration) {
        // A thread that hangs ends with the process.
        let _ = self.ended.recv_timeout(patience);
    }
}

fn serve(
    mut connections: Connections,
    mut sleeper: Sleeper,
    clock: &dyn Clock,
) -> Result<(), Error> {
    let (mut ready, mut sleep_ns) = (Vec::new(), 0);
    while !connections.is_stopped() {
        sleeper.wait(sleep_ns, &mut ready)?;
        let turn = connections.turn(&mut sleeper.net, &ready, Vec::new(), clock.monotonic_ns())?;
        connections.report_events(turn.laps.slow_turn());
        sleep_ns = turn.sleep_ns;
    }
    Ok(())
}
