//! Ingestion: batches that become tables at once.

use phantom_base::Lsn;
use phantom_log::{Entry, Record, Stream};
use phantom_lsm::{
    Batch, Direction, Engine, EngineOptions, Error, Keyspace, Snapshot, Span, Visibility,
};
use phantom_vfs::{Crash, SimFs};

use crate::oracle::{self, GROUP, tiny};

const DATA: Keyspace = Keyspace::DATA;
const ALL: u64 = u64::MAX;

fn open(fs: &SimFs) -> Result<Engine, Error> {
    oracle::open(fs, EngineOptions { ingest_bytes: 200, prefix_bytes: 1, ..tiny() })
}

fn key(prefix: u8, number: u16) -> Vec<u8> {
    [&[prefix][..], &number.to_be_bytes()].concat()
}

fn puts(prefix: u8, numbers: impl Iterator<Item = u16>, at: u64) -> Batch {
    let mut ops = Batch::new();
    for number in numbers {
        ops.put_at(DATA, &key(prefix, number), at, &number.to_le_bytes());
    }
    ops
}

fn ingest(engine: &Engine, ops: &Batch) {
    engine.ingest(DATA, &[ops.bytes()], &[], Lsn(0)).unwrap();
}

/// The keys that a scan sees, with their timestamps.
fn scan(engine: &Engine, at: &Snapshot, sight: Visibility) -> Vec<(Vec<u8>, u64)> {
    let mut rows =
        engine.scan_at(at, DATA, Span::default(), sight, None, Direction::Forward).unwrap();
    rows.record_deleted_runs();
    std::iter::from_fn(|| rows.next().unwrap().map(|row| (row.key.to_vec(), row.timestamp)))
        .collect()
}

fn count(engine: &Engine) -> usize {
    scan(engine, &engine.snapshot(), Visibility::up_to(ALL)).len()
}

fn tables(engine: &Engine) -> Vec<usize> {
    engine.stats().levels.iter().map(|(tables, _)| *tables).collect()
}

#[test]
fn ascending_batches_are_written_once_and_never_enter_a_memtable() {
    let engine = open(&SimFs::new(1)).unwrap();
    let empty_bytes = engine.stats().memtable_bytes;
    for first in (0..10_000).step_by(100) {
        ingest(&engine, &puts(b'a', (first..first + 100).rev(), 1));
        engine.run_jobs().unwrap();
    }
    let stats = engine.stats();
    assert_eq!((stats.flushes, stats.compactions, stats.memtable_bytes), (0, 0, empty_bytes));
    assert_eq!(
        (stats.ingested_bytes, stats.table_bytes_written),
        (stats.table_bytes, stats.table_bytes)
    );
    assert_eq!((tables(&engine), count(&engine)), (vec![0, 0, 0, 0, 0, 0, 100], 10_000));
}

#[test]
fn small_groups_tombstones_and_puts_among_stored_keys_go_to_the_memtable() {
    let engine = open(&SimFs::new(1)).unwrap();
    let mut ops = puts(b'a', (0..100).step_by(2), 1);
    ops.put_at(DATA, &key(b'b', 1), 1, b"small").delete_at(DATA, &key(b'a', 0), 2);
    ingest(&engine, &ops);
    let ingested = engine.stats().ingested_bytes;
    assert_eq!((tables(&engine)[6], count(&engine)), (1, 50));
    ingest(&engine, &puts(b'a', (1..100).step_by(2), 3));
    assert_eq!((engine.stats().ingested_bytes, count(&engine)), (ingested, 100));
}

#[test]
fn an_older_snapshot_sees_no_ingested_row_even_after_compactions() {
    let fs = SimFs::new(1);
    let engine = open(&fs).unwrap();
    let before = engine.snapshot();
    ingest(&engine, &puts(b'a', 0..100, 1));
    let sees_nothing = || {
        let found = engine.get_at(&before, DATA, &key(b'a', 7), &Visibility::up_to(ALL)).unwrap();
        found.is_none() && scan(&engine, &before, Visibility::up_to(ALL)).is_empty()
    };
    assert!(sees_nothing());
    // This rewrites the table, since its newest versions are void.
    let mut ops = puts(b'b', 1..100, 1);
    ops.put_at(DATA, &key(b'b', 0), 2, b"").put_at(DATA, &key(b'b', 100), 2, b"");
    ingest(&engine, &ops);
    engine.set_gc(DATA, Span::default(), 0, [2].into()).unwrap();
    engine.run_jobs().unwrap();
    assert!(engine.stats().compactions == 1 && sees_nothing());
    assert_eq!(count(&open(&fs.crash(1, Crash::LoseAll)).unwrap()), 199);
}

#[test]
fn rows_ingested_into_a_gap_between_deleted_keys_are_found() {
    let engine = open(&SimFs::new(1)).unwrap();
    let mut ops = Batch::new();
    for number in (0..200).chain(1_000..1_200) {
        ops.delete_at(DATA, &key(b'a', number), 1);
    }
    engine.apply(&[ops.bytes()], &[], Lsn(0)).unwrap();
    assert_eq!(count(&engine), 0);
    ingest(&engine, &puts(b'a', 500..600, 2));
    assert!(engine.stats().ingested_bytes > 0);
    assert_eq!(count(&engine), 100);
}

#[test]
fn a_table_avoids_the_output_of_a_running_compaction() {
    let options =
        EngineOptions { ingest_bytes: 200, prefix_bytes: 1, table_bytes: 9_000, ..tiny() };
    let engine = oracle::open(&SimFs::new(1), options).unwrap();
    for first in (0..8).map(|n| n * 100) {
        ingest(&engine, &puts(b'a', first..first + 16, 1));
    }
    engine.set_gc(DATA, Span::default(), 5, [].into()).unwrap();
    let joining = engine.next_job().expect("eight small neighbours are joined");
    ingest(&engine, &puts(b'a', 20..50, 6));
    joining.run().unwrap();
    assert_eq!((&tables(&engine)[5..], count(&engine)), (&[1, 1][..], 158));
}

#[test]
fn the_tables_of_an_aborted_load_are_removed() {
    let engine = open(&SimFs::new(1)).unwrap();
    for at in 1..=3 {
        ingest(&engine, &puts(b'a', at * 100..at * 100 + 100, at.into()));
    }
    engine.set_gc(DATA, Span::default(), 0, [1, 3].into()).unwrap();
    engine.run_jobs().unwrap();
    assert_eq!((tables(&engine).iter().sum::<usize>(), count(&engine)), (1, 100));
}

/// Entry `index` loads 40 keys, and deletes one that the entry before has loaded.
fn entry(index: u64) -> Batch {
    let first = index as u16 * 40;
    let mut ops = puts(b'a', first..first + 40, index);
    ops.delete_at(DATA, &key(b'a', first - 20), index);
    ops
}

const ENTRIES: u64 = 12;

/// Applies the entries after the engine's position, and logs those that the log lacks.
fn load(engine: &Engine) -> Result<(), Error> {
    let (log, stream) = (engine.log(), Stream(GROUP));
    for index in engine.position(GROUP) + 1..=ENTRIES {
        let ops = entry(index);
        if index > log.bounds(stream).last {
            let entries = &[Entry::new(1, ops.bytes())];
            log.push(&[Record::Append { stream, first: index, entries }])?;
        }
        engine.ingest(DATA, &[ops.bytes()], &[(GROUP, index)], log.end())?;
        if index % 5 == 0 {
            engine.set_gc(DATA, Span::default(), index, [].into())?;
            engine.flush()?;
            engine.run_jobs()?;
        }
    }
    Ok(())
}

#[test]
fn a_crash_at_any_change_of_the_disk_loses_and_doubles_no_row() {
    let rows = |engine: &Engine| scan(engine, &engine.snapshot(), Visibility::up_to(ALL));
    let fs = SimFs::new(1);
    let engine = open(&fs).unwrap();
    load(&engine).unwrap();
    let expected = rows(&engine);
    assert_eq!(expected.len() as u64, ENTRIES * 39 + 1);
    let policies = [Crash::LoseAll, Crash::KeepAll, Crash::PrefixOfOps, Crash::AnySubset(50)];
    for (at, policy) in (1..=fs.changes()).flat_map(|at| policies.map(|policy| (at, policy))) {
        let fs = SimFs::new(at);
        fs.crash_at_change(at);
        let _ = open(&fs).and_then(|engine| load(&engine));
        let engine = open(&fs.crash(at, policy)).unwrap();
        let logged = engine.log().bounds(Stream(GROUP)).last;
        let context = format!("crash at change {at}, {policy:?}");
        assert!(
            rows(&engine).iter().all(|(_, index)| *index <= logged),
            "{context}: ahead of the log"
        );
        load(&engine).unwrap();
        assert!(rows(&engine) == expected, "{context}");
        engine.flush().unwrap();
        engine.run_jobs().unwrap();
        assert!(rows(&engine) == expected, "{context}, compacted");
    }
}
