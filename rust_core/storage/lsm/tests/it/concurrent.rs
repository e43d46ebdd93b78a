//! Concurrent compactions against the oracle, and under a crash at every change of the disk.
//!
//! Jobs are taken long before they run, finish in any order, and run inside each other's writes.

use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Random, SeededRandom};
use phantom_lsm::{Durability, Engine, EngineOptions, Error, Job};
use phantom_vfs::Crash;

use crate::oracle::{Oracle, batch, compare, observe, open, tiny};
use crate::probe::Probe;

fn options() -> EngineOptions {
    EngineOptions {
        table_bytes: 600,
        level_bytes: 500,
        l0_max: 1_000,
        compactions_max: 6,
        ..tiny()
    }
}

struct Script {
    engine: Engine,
    random: SeededRandom,
    taken: Arc<Mutex<Vec<Job>>>,
    taken_max: usize,
    /// The state with all acknowledged writes, and with all attempted ones.
    acknowledged: Oracle,
    attempted: Oracle,
}

impl Script {
    fn new(probe: &Probe, seed: u64) -> Self {
        let taken: Arc<Mutex<Vec<Job>>> = Arc::default();
        let (others, fs) = (Arc::downgrade(&taken), probe.fs.clone());
        let mut random = SeededRandom::new(!seed);
        probe.during_writes(move || {
            let job = others.upgrade().unwrap().lock().pop_if(|_| random.one_in(8));
            if let Some(Err(error)) = job.map(Job::run) {
                assert!(fs.is_crashed(), "{error}");
            }
        });
        Self {
            engine: probe.engine(options()),
            random: SeededRandom::new(seed),
            taken,
            taken_max: 0,
            acknowledged: Oracle::default(),
            attempted: Oracle::default(),
        }
    }

    /// Writes and flushes, and then runs some compactions.
    fn round(&mut self) -> Result<(), Error> {
        for _ in 0..=self.random.below(8) {
            let batch = batch(&mut self.attempted, 1, &mut self.random);
            self.engine.write(batch.bytes(), Durability::Disk)?;
            self.acknowledged = self.attempted.clone();
        }
        self.engine.flush()?;
        for _ in 0..self.random.below(10) {
            let mut taken = self.taken.lock();
            taken.extend(std::iter::from_fn(|| self.engine.next_job()));
            self.taken_max = self.taken_max.max(taken.len());
            if !taken.is_empty() {
                let at = self.random.below(taken.len() as u64) as usize;
                let job = taken.swap_remove(at);
                drop(taken);
                job.run()?;
            }
        }
        Ok(())
    }
}

#[test]
fn compactions_that_finish_in_any_order_answer_as_the_oracle() {
    let seeds = std::env::var("PHANTOM_SEEDS").ok().and_then(|n| n.parse().ok()).unwrap_or(4);
    for seed in 0..seeds {
        println!("seed {seed}");
        let mut script = Script::new(&Probe::new(), seed);
        let mut held = None;
        for round in 0..60 {
            script.round().unwrap();
            let now = (script.engine.snapshot(), script.acknowledged.clone());
            for (at, oracle) in held.iter().chain([&now]) {
                compare(&script.engine, at, oracle, &mut script.random);
            }
            if round % 10 == 0 {
                held = held.is_none().then_some(now);
            }
        }
        assert!(script.taken_max > 2, "two keyspaces ran only {} at once", script.taken_max);
    }
}

fn crash_at_every_change(seed: u64, rounds: usize) {
    let policies = [Crash::LoseAll, Crash::KeepAll, Crash::PrefixOfOps, Crash::AnySubset(50)];
    for at in 1.. {
        let probe = Probe::new();
        let mut script = Script::new(&probe, seed);
        probe.fs.crash_at_change(probe.fs.changes() + at);
        let outcome = (0..rounds).try_for_each(|_| script.round());
        if !probe.fs.is_crashed() {
            outcome.unwrap();
            assert!(script.taken_max > 2, "two keyspaces ran only {} at once", script.taken_max);
            return;
        }
        let policy = policies[at as usize % policies.len()];
        let engine = open(&probe.fs.crash(at, policy), options()).unwrap();
        engine.run_jobs().unwrap();
        let seen = observe(&engine).unwrap();
        let is_visible_to_all_snapshots =
            |oracle: &Oracle| oracle.plain == seen.plain && oracle.versions == seen.versions;
        let is_allowed = is_visible_to_all_snapshots(&script.acknowledged)
            || is_visible_to_all_snapshots(&script.attempted);
        assert!(is_allowed, "seed {seed}, crash at change {at}, {policy:?}");
    }
}

#[test]
fn a_crash_at_any_change_among_concurrent_compactions_loses_nothing() {
    crash_at_every_change(1, 6);
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_change_of_a_deep_tree_loses_nothing() {
    crash_at_every_change(2, 25);
}
