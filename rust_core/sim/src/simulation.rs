//! Starts, steps and crashes the nodes of a simulation, whatever runs on them.
//!
//! A node may end by itself only for a disk error that the test has caused.

use std::ops::DerefMut;

use phantom_base::{Error, Nanos, Random, SqlState, sqlstate};
use phantom_vfs::Crash;

use crate::clock::MS;
use crate::machines::{Boot, Machines};

/// How long a test waits for a condition while there are no faults.
pub const PATIENCE_NS: Nanos = 60_000 * MS;
/// The step of `calm_until`.
const CALM_STEP_NS: Nanos = 5 * MS;
/// The most background items that a node runs in a step without faults.
const CALM_ITEMS: u64 = 100;
/// The most rounds of `run_until_idle`.
const ROUNDS_MAX: u32 = 1_000;

/// A simulated cluster. An adapter supplies the process of a node and the network between nodes.
///
/// Nodes are named by their index in `Machines::nodes`.
pub trait Simulation: DerefMut<Target = Machines<Self::Process>> + Sized {
    /// The software that runs on a machine from a start to a stop.
    type Process;

    /// The errors with which a failed disk may end a process.
    const DISK_ERRORS: &[SqlState] = &[sqlstate::IO_ERROR, sqlstate::DISK_FULL];

    /// Creates a node's process from the contents of its disk.
    fn boot(&mut self, n: usize, boot: Boot) -> Result<Self::Process, Error>;

    /// Runs up to `items` background items of a node, and then its own thread. Does nothing if the
    /// node is down or paused. An error ends the process.
    fn try_run(&mut self, n: usize, items: u64) -> Result<(), Error>;

    /// Disposes of a process that has crashed. Its disk is stopped already.
    fn on_exit(&mut self, _process: Self::Process) {}

    /// Breaks the connections of a node that has crashed. Its peers may notice only if its machine
    /// still has power.
    fn disconnect(&mut self, n: usize, has_power: bool);

    /// Delivers the packets that have arrived by now.
    fn deliver(&mut self);

    /// Connects the pairs that can connect, unless the nodes do that themselves.
    fn dial(&mut self) {}

    /// Makes one in `slow` packets slow, and flips a bit of one in `flip`; 0 is never.
    fn set_packets(&mut self, slow: u64, flip: u64);

    /// Breaks a pair's connections, and prevents new ones until `mend_links`.
    fn cut(&mut self, a: usize, b: usize);

    /// Stops the packets of one direction.
    fn lose(&mut self, from: usize, to: usize);

    /// Breaks a pair's connections; both ends notice.
    fn reset(&mut self, a: usize, b: usize);

    /// Ends all cuts.
    fn mend_links(&mut self);

    /// Ends all faults of the network.
    fn calm_links(&mut self);

    /// Starts a node, or returns the error of opening its directory.
    fn open(&mut self, n: usize) -> Result<(), Error> {
        let boot = self.next_boot(n);
        let process = self.boot(n, boot)?;
        self.nodes[n].up = Some(process);
        Ok(())
    }

    /// Starts a node. If its disk fails, it stays down.
    fn start(&mut self, n: usize) {
        if let Err(error) = self.open(n) {
            self.fail(n, &error);
        }
    }

    /// Runs a node. If its disk fails, it ends.
    fn run(&mut self, n: usize, items: u64) {
        if let Err(error) = self.try_run(n, items) {
            self.fail(n, &error);
        }
    }

    /// Ends a node for a fatal error, and asserts that its disk has caused that.
    fn fail(&mut self, n: usize, error: &Error) {
        let node = &self.nodes[n];
        let is_disk_error = Self::DISK_ERRORS.contains(&error.sqlstate);
        assert!(is_disk_error && node.has_bad_disk(), "{}: {error:?}", node.id);
        // Its last writes may or may not be on the disk.
        self.end(n, true, Crash::AnySubset(50));
    }

    /// Kills a node's process, or cuts its machine's power. Unsynced writes survive as `policy`
    /// says.
    fn end(&mut self, n: usize, has_power: bool, policy: Crash) {
        let seed = self.random.next_u64();
        self.nodes[n].fs.stop();
        if let Some(process) = self.nodes[n].up.take() {
            self.on_exit(process);
        }
        let node = &mut self.nodes[n];
        node.fs = node.fs.crash(seed, policy);
        self.note(b"crash");
        self.disconnect(n, has_power);
    }

    /// Like `end`, with the adapter's choice of `has_power`.
    fn crash(&mut self, n: usize, policy: Crash) {
        self.end(n, true, policy);
    }

    /// Advances the time, and delivers packets.
    fn pass(&mut self, time: Nanos) {
        self.advance(time);
        self.deliver();
    }

    /// Runs all nodes for one step without new faults.
    fn calm_step(&mut self, time: Nanos) {
        self.dial();
        self.pass(time);
        (0..self.nodes.len()).for_each(|n| self.run(n, CALM_ITEMS));
    }

    /// Runs `ms` steps of a millisecond.
    fn steps(&mut self, ms: u64) {
        (0..ms).for_each(|_| self.calm_step(MS));
    }

    /// Runs all nodes and delivers their packets, without advancing the time, until no work is left.
    fn run_until_idle(&mut self, is_idle: impl Fn(&Self) -> bool) {
        for _ in 0..ROUNDS_MAX {
            if is_idle(self) {
                return;
            }
            (0..self.nodes.len()).for_each(|n| self.run(n, u64::MAX));
            self.deliver();
        }
        panic!("the cluster never becomes idle");
    }

    /// Runs without new faults until `look` returns a value. `what` names it in a failure.
    fn calm_until<T>(&mut self, what: &str, look: impl FnMut(&mut Self) -> Option<T>) -> T {
        self.calm_within(PATIENCE_NS, what, look)
    }

    /// Like `calm_until`, with `patience` in place of the usual limit of a minute.
    fn calm_within<T>(
        &mut self,
        patience: Nanos,
        what: &str,
        look: impl FnMut(&mut Self) -> Option<T>,
    ) -> T {
        poll(self, CALM_STEP_NS, patience, what, look)
    }

    /// Runs without new faults until a condition holds, checking it every millisecond.
    fn until(&mut self, what: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        poll(self, MS, PATIENCE_NS, what, |cluster| holds(cluster).then_some(()));
    }
}

fn poll<S: Simulation, T>(
    cluster: &mut S,
    step: Nanos,
    patience: Nanos,
    what: &str,
    mut look: impl FnMut(&mut S) -> Option<T>,
) -> T {
    let end = cluster.now() + patience;
    loop {
        if let Some(found) = look(cluster) {
            return found;
        }
        assert!(cluster.now() < end, "not within {} ms without faults: {what}", patience / MS);
        cluster.calm_step(step);
    }
}
