//! Runs five loads of RocksDB's `db_bench` on the engine, and prints their rates in the same form.
//!
//! ```text
//! engine_bench DIRECTORY KEYS READS MEMORY_BYTES WRITES_PER_SECOND
//! ```
//!
//! Keys have 16 bytes. Values have 100 bytes, and compress to half. Each write is handed to the
//! operating system, and not synced. `bench/suites/test_engine.py` runs both programs.

use std::hint::black_box;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use phantom_base::sync::{AtomicBool, Ordering};
use phantom_base::{Clock, Random, SeededRandom};
use phantom_lsm::{
    Batch, Direction, Durability, Engine, EngineOptions, Keyspace, KeyspaceOptions, Source, Span,
};
use phantom_runtime::WorkerWaker;
use phantom_runtime::real::RealClock;
use phantom_vfs::RealFs;

const KEYSPACE: Keyspace = Keyspace(1);
const SCANNED_KEYS: usize = 10;
const SECOND_NS: u64 = 1_000_000_000;
const PAUSE: Duration = Duration::from_millis(10);

/// One thread's operations on random keys.
struct Client<'a> {
    engine: &'a Engine,
    keys: u64,
    random: SeededRandom,
}

impl Client<'_> {
    fn key(&mut self) -> [[u8; 8]; 2] {
        [self.random.below(self.keys).to_be_bytes(), [b'0'; 8]]
    }

    fn write(&mut self) {
        let noise = [(); 7].map(|()| self.random.next_u64().to_le_bytes());
        let mut batch = Batch::new();
        batch.put(KEYSPACE, self.key().as_flattened(), &noise.as_flattened()[..50].repeat(2));
        self.engine.write(batch.bytes(), Durability::Os).expect("a write succeeds");
    }

    fn read(&mut self) {
        black_box(
            self.engine.get(None, KEYSPACE, self.key().as_flattened()).expect("a read succeeds"),
        );
    }

    fn scan(&mut self) {
        let key = self.key();
        let span = Span { start: Some(key.as_flattened()), end: None };
        let snapshot = self.engine.snapshot();
        let mut rows = self
            .engine
            .scan(&snapshot, KEYSPACE, span, Direction::Forward)
            .expect("a seek succeeds");
        for _ in 0..=SCANNED_KEYS {
            black_box(rows.next().expect("a step succeeds"));
        }
    }

    fn measure(&mut self, name: &str, count: u64, operation: fn(&mut Self)) {
        let clock = RealClock::new();
        let began = clock.monotonic_ns();
        (0..count).for_each(|_| operation(self));
        println!("{name} : {} ops/sec", count * SECOND_NS / (clock.monotonic_ns() - began));
    }

    fn write_steadily(&mut self, per_second: u64, is_over: &AtomicBool) {
        let clock = RealClock::new();
        let mut due = clock.monotonic_ns();
        while !is_over.load(Ordering::Relaxed) {
            if clock.monotonic_ns() < due {
                WorkerWaker::default().wait(PAUSE);
            }
            self.write();
            due += SECOND_NS / per_second;
        }
    }
}

/// Does the background work that a node's workers do.
fn work(engine: &Engine, is_over: &AtomicBool) {
    while !is_over.load(Ordering::Relaxed) {
        if engine.log().asks_for_segment() {
            engine.log().prepare_segment();
        }
        if engine.wait_for_job(PAUSE) {
            engine.run_jobs().expect("a job succeeds");
        }
    }
}

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, directory, keys, reads, memory, rate] = arguments.as_slice() else {
        panic!("usage: engine_bench DIRECTORY KEYS READS MEMORY_BYTES WRITES_PER_SECOND");
    };
    let [keys, reads, memory_bytes, rate] = [keys, reads, memory, rate]
        .map(|argument| argument.parse::<u64>().expect("the argument is a number"));
    let options = EngineOptions {
        keyspaces: vec![KeyspaceOptions { id: KEYSPACE, source: Source::Batch, versioned: false }],
        memory_bytes: memory_bytes as usize,
        prefix_bytes: 0,
        open_tables_max: 512,
        writers_work: false,
        ..EngineOptions::new([1; 16], Arc::new(RealClock::new()))
    };
    let workers = 1 + options.compactions_max;
    let engine = &Engine::open(Arc::new(RealFs::new(directory)), Path::new(directory), options)
        .expect("the engine opens");

    let is_over = &AtomicBool::new(false);
    let [mut client, mut writer] =
        [1, 2].map(|seed| Client { engine, keys, random: SeededRandom::new(seed) });
    std::thread::scope(|threads| {
        for _ in 0..workers {
            threads.spawn(|| work(engine, is_over));
        }
        client.measure("fillrandom", keys, Client::write);
        client.measure("overwrite", keys, Client::write);
        while engine.has_frozen() || engine.stats().debt_bytes > 0 {
            WorkerWaker::default().wait(PAUSE);
        }
        client.measure("readrandom", reads, Client::read);
        client.measure("seekrandom", reads, Client::scan);
        threads.spawn(|| writer.write_steadily(rate, is_over));
        client.measure("readwhilewriting", reads, Client::read);
        is_over.store(true, Ordering::Relaxed);
    });
}
