//! Simulated machines in one process, each with its own disk and clocks.

use std::sync::Arc;

use phantom_base::sync::{AtomicU64, Ordering};
use phantom_base::{Nanos, NodeId, SeededRandom};
use phantom_runtime::Runtime;
use phantom_runtime::real::RealSpawner;
use phantom_vfs::{SimFs, Vfs};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::clock::{MS, NodeClock};

/// The data directory of every node, on its own disk.
pub const DIR: &str = "data";
/// With fewer free bytes on its disk, a write of a node may fail.
const FULL_BYTES: u64 = 1 << 20;

/// The id of a seed's cluster. No two seeds share one.
pub fn cluster_id(seed: u64) -> u64 {
    0x0057_A7E0 ^ seed
}

/// Creates the disks of nodes 1 to `count`, and has `form` initialise each.
pub fn fresh_disks(
    seed: u64,
    count: u32,
    form: impl Fn(NodeId, &Arc<dyn Vfs>),
) -> Vec<(NodeId, SimFs)> {
    let disk = |n: u32| {
        let fs = SimFs::new(seed ^ u64::from(n) << 40);
        form(NodeId(n), &(Arc::new(fs.clone()) as Arc<dyn Vfs>));
        (NodeId(n), fs)
    };
    (1..=count).map(disk).collect()
}

/// The resources with which a node's process starts.
pub struct Boot {
    /// The machine's disk.
    pub fs: Arc<dyn Vfs>,
    /// The machine's clocks.
    pub clock: Arc<NodeClock>,
    /// New workers, which the simulation steps.
    pub runtime: Arc<Runtime>,
    /// The randomness of this start. Fork 1 belongs to the runtime.
    pub random: SeededRandom,
}

/// One machine, and the process `P` that runs on it.
pub struct Machine<P> {
    /// The id of its node.
    pub id: NodeId,
    /// Its disk.
    pub fs: SimFs,
    /// Its clocks.
    pub clock: Arc<NodeClock>,
    /// The process, while it runs.
    pub up: Option<P>,
    /// The process does nothing before this time.
    pub paused_until: Nanos,
    /// How long a sync of its log takes.
    pub sync_ns: Nanos,
    /// No sync completes before this time.
    pub hangs_until: Nanos,
    /// How often it was started.
    pub starts: u64,
}

impl<P> Machine<P> {
    /// Whether the disk still delays a sync that has been pending for `pending_ns`.
    pub fn is_sync_delayed(&self, now: Nanos, pending_ns: Nanos) -> bool {
        now < self.hangs_until || (1..self.sync_ns).contains(&pending_ns)
    }

    /// Whether the disk has stopped, has returned an injected error, or is or was full.
    pub(crate) fn has_bad_disk(&self) -> bool {
        if self.fs.is_crashed() {
            return true;
        }
        let has_failed = self.fs.faults_fired().iter().any(|fired| *fired > 0);
        let free = self.fs.space().expect("a simulated disk reports its space").free;
        // The disk may have been full earlier without ending the node, because the log continues in the space
        // that it has reserved.
        has_failed || free < FULL_BYTES || self.fs.was_full()
    }
}

/// All machines of a simulation, with its time and randomness.
pub struct Machines<P> {
    /// The random numbers of the simulation itself, as opposed to those of its nodes.
    pub random: SeededRandom,
    /// The machines, by index.
    pub nodes: Vec<Machine<P>>,
    seed: u64,
    time: Arc<AtomicU64>,
    trace: u64,
    last_token: u64,
}

impl<P> Machines<P> {
    /// Creates a machine for each disk. None runs yet.
    pub fn new(seed: u64, disks: Vec<(NodeId, SimFs)>) -> Self {
        let time = Arc::new(AtomicU64::new(1_000 * MS));
        let machine = |(id, fs)| Machine {
            id,
            fs,
            clock: Arc::new(NodeClock::of(Arc::clone(&time))),
            up: None,
            paused_until: 0,
            sync_ns: 0,
            hangs_until: 0,
            starts: 0,
        };
        let nodes = disks.into_iter().map(machine).collect();
        Self { random: SeededRandom::new(seed), nodes, seed, time, trace: seed, last_token: 0 }
    }

    /// The simulation's seed.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// The simulation's time. A machine's own clocks may be ahead of it.
    pub fn now(&self) -> Nanos {
        self.time.load(Ordering::Relaxed)
    }

    /// Advances the time. Unlike `Simulation::pass`, it delivers nothing.
    pub fn advance(&self, time: Nanos) {
        self.time.fetch_add(time, Ordering::Relaxed);
    }

    /// Whether a machine has a process, paused or not.
    pub fn is_up(&self, n: usize) -> bool {
        self.nodes[n].up.is_some()
    }

    /// Whether a machine is paused.
    pub fn is_paused(&self, n: usize) -> bool {
        self.nodes[n].paused_until > self.now()
    }

    /// The process of a machine, which must be up.
    pub fn up(&mut self, n: usize) -> &mut P {
        self.nodes[n].up.as_mut().expect("the node is up")
    }

    /// Returns a number that is unique in this simulation.
    pub fn token(&mut self) -> u64 {
        self.last_token += 1;
        self.last_token
    }

    /// Mixes an event into the trace.
    pub fn note(&mut self, event: &[u8]) {
        self.trace = xxh3_64_with_seed(event, self.trace);
    }

    /// A hash of all noted events, and of every call to every disk.
    pub fn trace(&self) -> u64 {
        self.nodes.iter().fold(self.trace, |hash, node| hash ^ node.fs.trace_hash())
    }

    /// Counts a start of a machine, and returns the resources of its new process.
    pub(crate) fn next_boot(&mut self, n: usize) -> Boot {
        let node = &mut self.nodes[n];
        assert!(node.up.is_none(), "{} is already up", node.id);
        node.starts += 1;
        let random = SeededRandom::new(self.seed).fork(node.starts << 8 | n as u64);
        let runtime = Arc::new(Runtime::inline(Arc::new(RealSpawner), random.fork(1)));
        Boot { fs: Arc::new(node.fs.clone()), clock: Arc::clone(&node.clock), runtime, random }
    }
}
