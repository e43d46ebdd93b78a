//! Ingestion, purges and garbage collection among concurrent compactions, against a model.
//!
//! Writes cover narrow ranges, so that tables skip levels, move unread and fill each other's gaps.

use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Map, Random, SeededRandom};
use phantom_lsm::{Batch, Direction, Engine, EngineOptions, Job, Snapshot, Span};
use phantom_vfs::{Crash, SimFs};

use crate::oracle::{open, tiny};
use crate::probe::Probe;
use crate::rows::{DATA, apply, count, everything, ingest, key, puts, scan};

const RELATIONS: u64 = 6;
const ROWS: u64 = 80;

/// The timestamp of each live row.
type Rows = Map<Vec<u8>, u64>;

fn options() -> EngineOptions {
    EngineOptions {
        ingest_bytes: 1,
        block_bytes: 20,
        table_bytes: 1_000,
        level_bytes: 300,
        l0_max: 1_000,
        frozen_max: 1_000,
        compactions_max: 4,
        ..tiny()
    }
}

fn check(engine: &Engine, at: &Snapshot, expected: &Rows) {
    for direction in [Direction::Forward, Direction::Backward] {
        let mut scan =
            engine.scan_at(at, DATA, Span::default(), everything(), None, direction).unwrap();
        let next = || scan.next().unwrap().map(|row| (row.key.to_vec(), row.timestamp));
        assert!(std::iter::from_fn(next).collect::<Rows>() == *expected, "{direction:?}");
    }
    for key in (0..RELATIONS * ROWS).map(|n| key(n / ROWS, n % ROWS)) {
        let found = engine.get_at(at, DATA, &key, &everything()).unwrap();
        assert_eq!(found.map(|(timestamp, _)| timestamp), expected.get(&key).copied());
    }
}

struct Writer {
    random: SeededRandom,
    now: u64,
    rows: Rows,
}

impl Writer {
    /// Deletes or loads a few neighbouring rows, and makes their older versions garbage.
    fn write(&mut self, engine: &Engine) {
        self.now += 1;
        let relation = self.random.below(RELATIONS);
        let first = self.random.below(ROWS);
        let rows = first..=first + self.random.below(8);
        if self.random.one_in(2) {
            let mut batch = Batch::new();
            for row in rows {
                batch.delete_at(DATA, &key(relation, row), self.now);
                self.rows.remove(&key(relation, row));
            }
            apply(engine, &batch);
        } else {
            ingest(engine, &puts(rows.clone().map(|row| (relation, row)), self.now));
            self.rows.extend(rows.map(|row| (key(relation, row), self.now)));
        }
        if self.random.one_in(3) {
            engine.freeze();
            engine.set_gc(DATA, Span::default(), self.now, [].into()).unwrap();
        }
    }

    fn purge(&mut self, engine: &Engine, jobs: &Jobs) {
        let relation = self.random.below(RELATIONS);
        let [start, end] = [relation, relation + 1].map(|number| number.to_be_bytes().to_vec());
        self.rows.retain(|key, _| !key.starts_with(&start));
        let mut purge = engine.purge(&[(DATA, (start, end))]).unwrap();
        while !purge.advance() {
            assert!(jobs.run_one(engine, &mut self.random), "the purge is stuck");
        }
    }
}

/// The jobs that have been taken but not run.
#[derive(Default)]
struct Jobs(Mutex<Vec<Job>>);

impl Jobs {
    /// Takes all due jobs and runs one; returns whether there was one.
    fn run_one(&self, engine: &Engine, random: &mut SeededRandom) -> bool {
        let mut taken = self.0.lock();
        taken.extend(std::iter::from_fn(|| engine.next_job()));
        if taken.is_empty() {
            return false;
        }
        let at = random.below(taken.len() as u64) as usize;
        let job = taken.swap_remove(at);
        drop(taken);
        job.run().unwrap();
        true
    }
}

fn check_seed(seed: u64) {
    let probe = Probe::new();
    let engine = Arc::new(probe.engine(options()));
    let jobs = Arc::<Jobs>::default();
    let writer = Writer { random: SeededRandom::new(seed), now: 0, rows: Rows::new() };
    let writer = Arc::new(Mutex::new(writer));

    // Writes and other jobs also happen in the middle of a job.
    let shared = (engine.clone(), jobs.clone(), writer.clone());
    let mut random = SeededRandom::new(!seed);
    probe.during_writes(move || {
        let (engine, jobs, writer) = &shared;
        if let Some(mut writer) = writer.try_lock().filter(|_| random.one_in(8)) {
            writer.write(engine);
        }
        while random.one_in(3) && jobs.run_one(engine, &mut random) {}
    });

    let mut random = SeededRandom::new(seed << 32);
    let mut held = None;
    for round in 1..=400 {
        writer.lock().write(&engine);
        while !random.one_in(3) && jobs.run_one(&engine, &mut random) {}
        if random.one_in(40) {
            writer.lock().purge(&engine, &jobs);
        }
        if round % 20 == 0 {
            let now = (engine.snapshot(), writer.lock().rows.clone());
            held.iter().chain([&now]).for_each(|(at, rows)| check(&engine, at, rows));
            held = random.one_in(3).then_some(now);
        }
    }

    probe.during_writes(|| {});
    jobs.0.lock().clear();
    engine.flush().unwrap();
    let reopened = open(&probe.fs.crash(seed, Crash::LoseAll), options()).unwrap();
    reopened.run_jobs().unwrap();
    check(&reopened, &reopened.snapshot(), &writer.lock().rows);
}

#[test]
fn no_row_is_lost_and_no_deleted_or_purged_row_returns() {
    let seeds = std::env::var("PHANTOM_SEEDS").ok().and_then(|n| n.parse().ok()).unwrap_or(3);
    for seed in 0..seeds {
        println!("seed {seed}");
        check_seed(seed);
    }
}

/// A node applies entries on one thread while it installs a snapshot on another.
#[test]
fn an_ingestion_that_ends_leaves_compactions_paused_for_the_next_one() {
    let engine = &open(&SimFs::new(1), options()).unwrap();
    std::thread::scope(|scope| {
        for relation in 0..4 {
            scope.spawn(move || {
                (0..250).for_each(|row| ingest(engine, &puts([(relation, row)], 1)));
            });
        }
    });
    assert_eq!(count(scan(engine, 0..4, Direction::Forward)), 1_000);
}
