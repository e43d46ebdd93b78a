//! No cost grows with the number of table files.

use std::path::Path;

use phantom_log::{Entry, Record, Stream};
use phantom_lsm::Direction::{Backward, Forward};
use phantom_lsm::{Cached, Engine, EngineOptions, Error};

use crate::oracle::{DIR, tiny};
use crate::probe::Probe;
use crate::rows::{
    DATA, apply, count, drop_relations, everything, has_row, ingest, key, puts, scan,
};

const OPEN_MAX: usize = 16;

/// A budget that holds the records of all files, but not all filters and indexes.
fn budget_bytes(files: u64) -> u64 {
    files * 780
}

fn options(files: u64) -> EngineOptions {
    EngineOptions {
        ingest_bytes: 1,
        table_bytes: 1_000,
        open_tables_max: OPEN_MAX,
        cache_bytes: Some(budget_bytes(files) as usize),
        ..tiny()
    }
}

/// A disk with a file for each relation, which holds the rows 0 and 2.
fn filled(files: u64) -> Probe {
    let probe = Probe::new();
    let engine = probe.engine(options(files));
    for first in (0..files).step_by(500) {
        ingest(
            &engine,
            &puts((first..first + 500).flat_map(|relation| [(relation, 0), (relation, 2)]), 1),
        );
    }
    assert_eq!(probe.table_files() as u64, files);
    assert!(probe.take().open_max <= OPEN_MAX + 1);
    probe
}

fn check_queries(engine: &Engine, probe: &Probe, files: u64) {
    let middle = files / 2;
    let cold = engine.get_at_cached(&engine.snapshot(), DATA, &key(middle, 0), &everything());
    assert!(matches!(cold, Ok(Cached::Miss)));
    assert!(has_row(engine, middle, 0) && !has_row(engine, middle, 1));
    assert_eq!(probe.take().opens, 1);
    assert_eq!(count(scan(engine, middle + 10..middle + 12, Forward)), 4);
    assert_eq!(count(scan(engine, middle + 20..middle + 22, Backward)), 4);
    assert_eq!(probe.take().opens, 4);

    // Estimates over half of all files read at most the two at the ends.
    let (start, end) = (key(files / 4, 1), key(files / 4 * 3, 1));
    let half = engine.stats().table_bytes / 2;
    assert!(engine.bytes_between_cached(DATA, &start, &end).unwrap().abs_diff(half) < half / 50);
    assert_eq!(engine.keys_between(DATA, (&start, &end), 4).unwrap().len(), 3);
    assert!(!engine.may_hold_void(DATA, (&start, &end), 2, 1).unwrap());
    assert!(engine.may_hold_void(DATA, (&start, &end), 1, 1).unwrap());
    engine.history(&engine.snapshot(), DATA, (&start, &end), 1).unwrap();
    assert_eq!(probe.take().reads, 0);
    assert!(engine.bytes_between(DATA, &start, &end).unwrap().abs_diff(half) < half / 50);
    assert_eq!(probe.take().opens, 2);
}

fn check_costs(files: u64) {
    let probe = filled(files);
    let engine = probe.engine(options(files));
    assert!(probe.take().opens <= 128);
    check_queries(&engine, &probe, files);
    assert!(engine.next_job().is_none());
    assert!(engine.stats().tables_examined <= 128);

    // Reading every file stays within both limits.
    assert!((0..files).all(|relation| has_row(&engine, relation, 2)));
    let stats = engine.stats();
    assert!(stats.metadata_bytes + stats.cache_bytes <= budget_bytes(files), "{stats:?}");
    assert!(probe.take().open_max <= OPEN_MAX + 1);

    // Periodic searches find dropped files anywhere, and delete them unread.
    drop_relations(&engine, files - 300..files - 100);
    (0..=files / 64).for_each(|_| engine.run_jobs().unwrap());
    assert_eq!((probe.table_files() as u64, probe.take().reads), (files - 200, 0));
}

#[test]
fn a_thousand_files_cost_no_more_than_a_few() {
    check_costs(1_000);
}

#[test]
#[ignore = "slow"]
fn fifty_thousand_files_cost_no_more_than_a_few() {
    check_costs(50_000);
}

#[test]
fn damage_in_a_file_that_is_opened_late_fails_only_its_own_reads() {
    let probe = filled(500);
    let path = Path::new(DIR).join("tables/0000000400.tbl");
    let engine = probe.engine(EngineOptions { cache_bytes: Some(0), ..options(500) });
    let last = probe.fs.content(&path).unwrap().len() as u64 - 1;
    probe.fs.flip(&path, last, 1).unwrap();
    let read = engine.get_at(&engine.snapshot(), DATA, &key(399, 0), &everything());
    assert!(matches!(read, Err(Error::Corruption { file, .. }) if file == path));
    assert_eq!(
        count(scan(&engine, 0..399, Forward)) + count(scan(&engine, 400..500, Backward)),
        998
    );
}

#[test]
fn a_replaced_file_stays_until_its_last_reader_has_finished() {
    let probe = filled(500);
    let engine = probe.engine(options(500));
    let reader = scan(&engine, 0..500, Forward);
    drop_relations(&engine, 0..500);
    engine.run_jobs().unwrap();
    assert_eq!(engine.stats().table_bytes, 0);
    assert_eq!(count(reader), 1_000);
    assert_eq!(probe.table_files(), 500, "a reader does not wait for the removal");
    let removal = engine.next_job().unwrap();
    assert!(engine.next_job().is_none(), "the removal is offered twice");
    removal.run().unwrap();
    let stats = engine.stats();
    assert_eq!((probe.table_files(), stats.open_tables, stats.metadata_bytes), (0, 0, 0));
}

#[test]
fn a_shutdown_leaves_the_removal_of_replaced_files_to_the_next_open() {
    let probe = filled(500);
    let engine = probe.engine(options(500));
    let reader = scan(&engine, 0..500, Forward);
    drop_relations(&engine, 0..500);
    engine.run_jobs().unwrap();
    drop(reader);

    let removal = engine.next_job().unwrap();
    engine.stop_jobs();
    removal.run().unwrap();
    assert_eq!(probe.table_files(), 500);
    drop(engine);
    probe.engine(options(500));
    assert_eq!(probe.table_files(), 0);
}

#[test]
fn a_partly_dropped_file_is_measured_once_even_if_no_index_stays_cached() {
    let probe = Probe::new();
    let engine =
        probe.engine(EngineOptions { cache_bytes: Some(0), table_bytes: 1 << 20, ..tiny() });
    apply(&engine, &puts((0..100).map(|relation| (relation, 0)), 1));
    engine.flush().unwrap();
    let before = engine.stats();
    drop_relations(&engine, 10..20);
    engine.next_job().expect("a measurement").run().unwrap();
    assert!(engine.next_job().is_none() && engine.stats().compactions == 0);
    drop_relations(&engine, 10..70);
    engine.run_jobs().unwrap();
    assert!(engine.stats().table_bytes < before.table_bytes / 2);
}

#[test]
fn a_damaged_file_is_deleted_once_all_of_it_is_dropped() {
    let probe = Probe::new();
    let engine = probe.engine(EngineOptions { table_bytes: 1 << 20, ..tiny() });
    apply(&engine, &puts((0..100).map(|relation| (relation, 0)), 1));
    engine.flush().unwrap();
    probe.fs.flip(&Path::new(DIR).join("tables/0000000001.tbl"), 40, 1).unwrap();
    drop_relations(&engine, 10..70);
    assert!(matches!(engine.run_jobs(), Err(Error::Corruption { .. })));
    engine.run_jobs().unwrap();
    assert!(has_row(&engine, 99, 0));

    drop_relations(&engine, 0..100);
    engine.run_jobs().unwrap();
    assert_eq!(probe.table_files(), 0);
}

#[test]
fn a_long_log_keeps_few_files_open_and_reads_a_large_entry_in_few_pieces() {
    let mut probe = Probe::new();
    probe.class = phantom_vfs::FileClass::Log;
    let engine = probe.engine(tiny());
    for first in 1..=50 {
        let data = vec![7; if first == 1 { 4 << 20 } else { 30_000 }].into();
        let entries = &[Entry::shared(1, &data)];
        engine.log().push(&[Record::Append { stream: Stream(1), first, entries }]).unwrap();
        engine.sync().unwrap();
    }
    drop(engine);
    let engine = probe.engine(tiny());
    assert_eq!(engine.log().read(Stream(1), 1, usize::MAX).unwrap().list.len(), 50);
    assert!(probe.take().open_max <= 3);

    engine.log().read(Stream(1), 1, 1).unwrap();
    assert!((1..=10).contains(&probe.take().reads));
}
