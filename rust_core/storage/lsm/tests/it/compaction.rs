//! The shape of the tree, the bytes that compaction writes, and writes under overload.

use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Lsn, Random, SeededRandom};
use phantom_lsm::{Batch, Direction, Engine, EngineOptions, WritePressure};

use crate::oracle::tiny;
use crate::probe::Probe;
use crate::rows::{apply, count, drop_relations, ingest, puts, scan};

/// The proportions of the defaults, with kilobytes for megabytes.
fn scaled() -> EngineOptions {
    EngineOptions {
        memtable_bytes: 24 << 10,
        table_bytes: 16 << 10,
        level_bytes: 64 << 10,
        block_bytes: 1 << 10,
        l0_compact: 4,
        l0_max: 24,
        ..tiny()
    }
}

fn random_rows(random: &mut SeededRandom, rows: usize) -> Batch {
    let at = random.next_u64();
    puts((0..rows).map(|_| (1, random.next_u64())), at)
}

#[test]
fn random_writes_leave_most_data_in_the_last_level_and_no_debt() {
    let engine = Probe::new().engine(scaled());
    let mut random = SeededRandom::new(1);
    for _ in 0..400 {
        apply(&engine, &random_rows(&mut random, 50));
        engine.run_jobs().unwrap();
    }
    let stats = engine.stats();
    assert_eq!(stats.levels[1..4], [(0, 0); 3]);
    assert!(stats.levels[6].1 * 4 > stats.table_bytes * 3, "{stats:?}");
    assert!(stats.sublevels < 8 && stats.debt_bytes == 0, "{stats:?}");
    assert!(stats.table_bytes_written < 6 * stats.flushed_bytes, "{stats:?}");

    // Level 0 stays deep only until scans read it.
    assert!(stats.sublevels >= 4, "{stats:?}");
    assert_eq!(count(scan(&engine, 1..2, Direction::Forward)), 20_000);
    engine.run_jobs().unwrap();
    let stats = engine.stats();
    assert!(stats.read_amplification <= 6 && stats.debt_bytes == 0, "{stats:?}");

    // A backlog in level 0 drains in several ranges at once.
    for _ in 0..8 {
        apply(&engine, &random_rows(&mut random, 200));
        engine.flush().unwrap();
    }
    let stats = engine.stats();
    assert!(stats.levels[0].0 > 3 * stats.sublevels, "{stats:?}");
    assert!(stats.debt_bytes > stats.levels[0].1, "{stats:?}");
    let jobs: Vec<_> = std::iter::from_fn(|| engine.next_job()).collect();
    assert_eq!(jobs.len(), scaled().compactions_max);
    jobs.into_iter().rev().for_each(|job| job.run().unwrap());
    assert_eq!(count(scan(&engine, 1..2, Direction::Forward)), 21_600);
}

#[test]
fn appended_rows_are_not_rewritten_and_a_drop_deletes_whole_files() {
    let probe = Probe::new();
    let engine = probe.engine(scaled());
    for row in 0..8_000 {
        // Relations 1 and 3 grow, and each of their neighbours has one row that keeps changing.
        let counters = [(0, 0), (2, 0), (4, 0)].into_iter().filter(|_| row % 80 == 0);
        apply(&engine, &puts(counters.chain([(1, row), (3, row)]), row + 1));
        if engine.has_frozen() {
            engine.run_jobs().unwrap();
        }
    }
    let before = engine.stats();
    assert!(before.table_bytes_written * 10 < before.flushed_bytes * 13, "{before:?}");
    drop_relations(&engine, 1..2);
    (0..5).for_each(|_| engine.run_jobs().unwrap());
    let after = engine.stats();
    assert!(after.table_bytes * 100 < before.table_bytes * 52, "{after:?}");
    assert_eq!(after.table_bytes_written, before.table_bytes_written);
}

#[test]
fn small_ingested_tables_do_not_each_rewrite_the_table_beneath_them() {
    let engine = Probe::new().engine(EngineOptions { ingest_bytes: 1, ..scaled() });
    // One table of the last level spans the relations that are then loaded.
    for at in 1..=4 {
        apply(&engine, &puts([(0, 0), (99, 0)], at));
        engine.flush().unwrap();
    }
    for (round, relation) in
        (0..20).flat_map(|round| (1..=32).map(move |relation| (round, relation)))
    {
        engine.run_jobs().unwrap();
        let rows = (round * 4..round * 4 + 4).map(|row| (relation, row));
        ingest(&engine, &puts(rows, 5 + round * 32 + relation));
    }
    let stats = engine.stats();
    assert!(stats.table_bytes_written * 2 < stats.ingested_bytes * 5, "{stats:?}");
    assert_eq!(count(scan(&engine, 1..33, Direction::Forward)), 20 * 32 * 4);
}

/// A writer that is far faster than compaction, and the thread that flushes for it.
struct Overload {
    random: SeededRandom,
    batches: u64,
    sublevels_max: usize,
    /// The tables that compaction has written since the last admitted batch.
    wait_tables: u64,
    wait_tables_max: u64,
}

impl Overload {
    const BATCHES: u64 = 4_000;
    const ROWS: usize = 5;

    /// Writes until the engine throttles it, at most one memtable.
    fn write(&mut self, engine: &Engine) {
        if self.batches == Self::BATCHES {
            return;
        }
        self.wait_tables_max = self.wait_tables_max.max(self.wait_tables);
        self.wait_tables += 1;
        while self.batches < Self::BATCHES
            && engine.write_pressure() <= WritePressure::Paced
            && !engine.has_frozen()
        {
            let batch = random_rows(&mut self.random, Self::ROWS);
            assert!(engine.try_apply(&[batch.bytes()], &[], Lsn(0)).unwrap().is_some());
            self.batches += 1;
            self.wait_tables = 0;
        }
        if engine.has_frozen() {
            engine.flush().unwrap();
        }
        self.sublevels_max = self.sublevels_max.max(engine.stats().sublevels);
    }
}

#[test]
fn under_steady_overload_level_0_stays_bounded_and_writes_never_stop() {
    let probe = Probe::new();
    let engine = Arc::new(probe.engine(EngineOptions { writers_work: false, ..scaled() }));
    let load = Arc::new(Mutex::new(Overload {
        random: SeededRandom::new(1),
        batches: 0,
        sublevels_max: 0,
        wait_tables: 0,
        wait_tables_max: 0,
    }));
    let (writer, target) = (load.clone(), Arc::downgrade(&engine));
    probe.during_writes(move || {
        if let Some(mut writer) = writer.try_lock() {
            writer.write(&target.upgrade().unwrap());
        }
    });
    while load.lock().batches < Overload::BATCHES {
        load.lock().write(&engine);
        if let Some(job) = engine.next_job() {
            job.run().unwrap();
        }
    }
    let Overload { sublevels_max, wait_tables_max, .. } = *load.lock();
    assert!((9..=20).contains(&sublevels_max), "{sublevels_max} sublevels");
    assert!(wait_tables_max <= 8, "a write waited for {wait_tables_max} tables");
    let rows = count(scan(&engine, 1..2, Direction::Forward));
    assert_eq!(rows, Overload::BATCHES * Overload::ROWS as u64);
}

#[test]
fn writes_do_not_wait_for_compactions_that_were_stopped() {
    let engine = Probe::new().engine(EngineOptions { writers_work: false, ..scaled() });
    let mut random = SeededRandom::new(1);
    let mut flush = |memtables| {
        for _ in 0..memtables {
            apply(&engine, &random_rows(&mut random, 50));
            engine.flush().unwrap();
        }
    };
    flush(4);
    engine.next_job().unwrap().run().unwrap();
    while engine.write_pressure() <= WritePressure::Paced {
        flush(1);
    }
    engine.stop_jobs();
    assert!(engine.next_job().is_none() && engine.write_pressure() <= WritePressure::Paced);
}

#[test]
fn large_writes_wait_before_small_ones_and_committed_entries_wait_for_neither() {
    let options = EngineOptions {
        writers_work: false,
        table_bytes: 256 << 10,
        memtable_bytes: 1 << 20,
        ..scaled()
    };
    let engine = Probe::new().engine(options);
    let mut random = SeededRandom::new(1);
    let mut write = |rows| {
        let batch = random_rows(&mut random, rows);
        assert!(engine.try_apply(&[batch.bytes()], &[], Lsn(0)).unwrap().is_some());
    };
    for flushes in 1..=13 {
        assert_eq!(engine.write_pressure(), WritePressure::Free);
        write(50);
        engine.flush().unwrap();
        if flushes == 4 {
            engine.next_job().unwrap().run().unwrap();
        }
    }
    assert_eq!(engine.write_pressure(), WritePressure::Paced);
    write(50);
    assert_eq!(engine.write_pressure(), WritePressure::LargeWait);
    (0..300).for_each(|_| write(5));
    assert_eq!(engine.write_pressure(), WritePressure::AllWait);
    engine.run_jobs().unwrap();
    assert_eq!(engine.write_pressure(), WritePressure::Free);
}
