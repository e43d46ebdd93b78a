//! The session threads of a simulated node. A seed decides which of them run, and in which order,
//! before and after each turn of the reactor's thread.

use phantom_base::{Error, Nanos, Random, SeededRandom};
use phantom_reactor::connections::Connections;
use phantom_reactor::net::sim::SimSockets;

struct Thread {
    connections: Connections,
    sockets: SimSockets,
    wakes_at: Nanos,
}

pub struct Threads {
    all: Vec<Thread>,
    order: SeededRandom,
}

impl Threads {
    pub fn new(all: Vec<Connections>, host: &SimSockets, order: SeededRandom) -> Self {
        let thread = |(connections, number)| Thread {
            connections,
            sockets: host.of_thread(number),
            wakes_at: 0,
        };
        Self { all: all.into_iter().zip(1..).map(thread).collect(), order }
    }

    pub fn has_any(&self) -> bool {
        !self.all.is_empty()
    }

    /// Offers turns to threads that are drawn: any one may get several, or none.
    pub fn run_some(&mut self, at: Nanos) -> Result<(), Error> {
        let count = self.all.len() as u64;
        (0..count).try_for_each(|_| self.all[self.order.below(count) as usize].run(at))
    }
}

impl Thread {
    /// Runs a turn, if a real thread would have woken up.
    fn run(&mut self, at: Nanos) -> Result<(), Error> {
        let (number, runtime) = self.connections.session_thread().expect("it is one");
        let ready = self.sockets.take_ready();
        if ready.is_empty() && !runtime.has_rung() && at < self.wakes_at {
            return Ok(());
        }
        let mut turn = self.connections.turn(&mut self.sockets, &ready, Vec::new(), at)?;
        if turn.sleep_ns > 0 && !self.sockets.has_ready() && !runtime.has_rung() {
            turn = self.connections.turn(&mut self.sockets, &[], Vec::new(), at)?;
            assert!(!turn.moved, "session thread {number} sleeps over work");
        }
        self.connections.report_events(None);
        self.wakes_at = at.saturating_add(turn.sleep_ns);
        Ok(())
    }
}
