//! Fault injection for simulated machines.

use phantom_base::sync::Ordering;
use phantom_base::{Nanos, SeededRandom};
use phantom_vfs::{Crash, FaultScript};

use super::{Life, Machines};
use crate::trouble::Troubled;

impl<L: Life> Troubled for Machines<L> {
    fn random(&mut self) -> &mut SeededRandom {
        &mut self.random
    }

    fn count(&self) -> usize {
        self.nodes.len()
    }

    fn now(&self) -> Nanos {
        Self::now(self)
    }

    fn is_up(&self, n: usize) -> bool {
        self.nodes[n].up.is_some()
    }

    fn start(&mut self, n: usize) {
        Self::start(self, n);
    }

    fn crash(&mut self, n: usize, policy: Crash) {
        Self::crash(self, n, policy);
    }

    fn pause(&mut self, n: usize, until: Nanos) {
        self.nodes[n].paused_until = until;
    }

    fn run_ahead(&mut self, n: usize, by: Nanos) {
        self.nodes[n].clock.run_ahead(by);
    }

    fn set_wall(&mut self, n: usize, offset_ns: i64) {
        self.nodes[n].clock.offset_ns.store(offset_ns, Ordering::Relaxed);
    }

    fn set_sync(&mut self, n: usize, sync_ns: Nanos) {
        self.nodes[n].sync_ns = sync_ns;
    }

    fn hang(&mut self, n: usize, until: Nanos) {
        self.nodes[n].hangs_until = until;
    }

    fn set_faults(&mut self, n: usize, script: FaultScript) {
        self.nodes[n].fs.set_faults(script);
    }

    fn set_packets(&mut self, slow: u64, flip: u64) {
        (self.links.slow, self.links.flip) = (slow, flip);
    }

    fn cut(&mut self, from: usize, to: usize) {
        self.links.cut(from, to);
    }

    fn lose(&mut self, from: usize, to: usize) {
        self.links.lose(from, to);
    }

    fn reset(&mut self, a: usize, b: usize) {
        Self::reset(self, a, b);
    }

    fn mend_links(&mut self) {
        self.links.join_all();
    }

    fn calm_links(&mut self) {
        self.links.calm();
    }

    fn dial(&mut self) {
        Self::dial(self);
    }

    fn pass(&mut self, time: Nanos) {
        Self::pass(self, time);
    }

    fn run(&mut self, n: usize, items: u64) {
        Self::run(self, n, items);
    }
}
