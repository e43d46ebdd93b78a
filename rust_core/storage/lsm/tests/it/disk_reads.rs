//! The reads that reach the disk: read-ahead, the page cache, and scans beside a working set.

use phantom_lsm::Direction::{Backward, Forward};
use phantom_lsm::{Cached, Engine, EngineOptions, FilterPrefix, PlannedRead};

use crate::oracle::tiny;
use crate::probe::Probe;
use crate::rows::{DATA, apply, count, everything, has_row, ingest, key, puts, scan};

const ROWS: u64 = 20_000;
const BLOCK_BYTES: usize = 4_000;

/// Two relations, each in one file of 400 blocks, and a cache for a third of one.
fn filled() -> (Probe, Engine) {
    let probe = Probe::new();
    let engine = probe.engine(EngineOptions {
        block_bytes: BLOCK_BYTES,
        cache_bytes: Some(640_000),
        ..tiny()
    });
    for relation in 0..2 {
        ingest(&engine, &puts((0..ROWS).map(|row| (relation, row)), 1));
    }
    probe.take();
    (probe, engine)
}

#[test]
fn a_long_scan_reads_growing_pieces_and_a_short_one_only_its_blocks() {
    let (probe, engine) = filled();
    for (relation, direction) in [(0, Forward), (1, Backward)] {
        let mut rows = scan(&engine, relation..relation + 1, direction);
        (0..12).for_each(|_| assert!(rows.next().unwrap().is_some()));
        assert!(probe.take().read_bytes < 3 * BLOCK_BYTES);
        assert_eq!(count(rows), ROWS - 12);
        let counts = probe.take();
        assert!(counts.reads <= 20, "{counts:?}");
        assert!(counts.read_bytes as u64 <= engine.stats().table_bytes / 100 * 52, "{counts:?}");
    }
}

#[test]
fn large_scans_do_not_evict_the_working_set() {
    let (probe, engine) = filled();
    let reads_of_working_set = || {
        probe.take();
        assert!((0..ROWS).step_by(800).all(|row| has_row(&engine, 0, row)));
        probe.take().reads
    };
    // The working set must first win its place in a full cache.
    count(scan(&engine, 1..2, Forward));
    assert!((0..5).any(|_| reads_of_working_set() == 0));
    for direction in [Forward, Forward, Backward] {
        count(scan(&engine, 1..2, direction));
        assert_eq!(reads_of_working_set(), 0);
    }
}

#[test]
fn a_read_that_must_not_wait_takes_verified_blocks_from_the_page_cache() {
    let (probe, engine) = filled();
    let get = |row| engine.get_at_cached(&engine.snapshot(), DATA, &key(0, row), &everything());
    assert!(matches!(get(500), Ok(Cached::Miss)));
    probe.fill_page_cache();
    assert!(matches!(get(500), Ok(Cached::Hit(Some(_)))));
    probe.fs.flip("/db/tables/0000000001.tbl".as_ref(), 40, 1).unwrap();
    assert!(matches!(get(0), Ok(Cached::Miss)));
    assert_eq!(probe.take().reads, 0);
}

#[test]
fn a_look_up_reads_only_one_partition_of_a_large_filter_and_index() {
    let probe = Probe::new();
    let options = EngineOptions { block_bytes: 1_000, cache_bytes: Some(40_000), ..tiny() };
    let engine = probe.engine(options);
    ingest(&engine, &puts((0..ROWS).map(|row| (0, row)), 1));
    assert!(probe.take().read_bytes > 40_000, "the metadata exceeds the cache");
    for row in (0..ROWS).step_by(777) {
        assert!(has_row(&engine, 0, row));
        let counts = probe.take();
        assert!(counts.reads <= 2 && counts.read_bytes < 5_500, "{counts:?}");
    }
    for (pieces, rows) in [(2, ROWS), (16, ROWS), (4, 400)] {
        let keys = engine.keys_between(DATA, (&key(0, 0), &key(0, rows)), pieces).unwrap();
        assert_eq!(keys.len(), pieces - 1);
        assert!((key(0, rows * 4 / 10)..key(0, rows * 7 / 10)).contains(&keys[pieces / 2 - 1]));
    }
}

/// Six overlapping tables, each with every sixth of 600 relations. No block is cached.
fn striped(probe: &Probe, filter_prefix: Option<FilterPrefix>) -> Engine {
    let options = EngineOptions {
        filter_prefix,
        memtable_bytes: 1 << 20,
        table_bytes: 1 << 20,
        cache_bytes: Some(4 << 20),
        l0_max: 100,
        open_tables_max: 16,
        ..tiny()
    };
    let engine = probe.engine(options);
    for stripe in engine.stats().sublevels as u64..6 {
        let relations = (stripe..600).step_by(6);
        apply(
            &engine,
            &puts(relations.flat_map(|relation| [(relation, 0), (relation, 1)]), stripe + 1),
        );
        engine.flush().unwrap();
    }
    probe.take();
    engine
}

#[test]
fn a_scan_of_one_prefix_skips_the_tables_whose_filters_lack_it() {
    let relation: FilterPrefix = |key| key.get(..8);
    for (written_with, blocks_per_scan) in [(Some(relation), 1..3), (None, 6..15)] {
        let probe = Probe::new();
        drop(striped(&probe, written_with));
        let engine = striped(&probe, Some(relation));
        for direction in [Forward, Backward] {
            assert!((0..600).all(|relation| count(scan(
                &engine,
                relation..relation + 1,
                direction
            )) == 2));
        }
        let stats = engine.stats();
        assert!(
            blocks_per_scan.contains(&((stats.cache_hits + stats.cache_misses) / 1_200)),
            "{stats:?}"
        );
        assert!(
            (0..599).all(|relation| count(scan(&engine, relation..relation + 2, Forward)) == 4)
        );
    }
}

#[test]
fn a_batch_of_keys_is_requested_together_but_only_while_reads_miss_the_page_cache() {
    let (probe, engine) = filled();
    let rows = || (0..ROWS).step_by(400);
    let prefetch = |relation| {
        let keys: Vec<_> = rows().map(|row| key(relation, row)).collect();
        engine.prefetch(DATA, keys.iter().map(|key| PlannedRead::Key(key)));
    };
    prefetch(0);
    assert!(rows().all(|row| has_row(&engine, 0, row)));
    let counts = probe.take();
    assert_eq!((counts.reads, counts.unannounced), (50, 0));

    // Neither cached blocks nor those in the page cache are requested.
    prefetch(0);
    probe.fill_page_cache();
    (0..100).for_each(|_| prefetch(1));
    assert_eq!((engine.stats().prefetches, engine.is_disk_bound()), (50, false));
}

#[test]
fn a_scan_requests_its_first_block_in_all_levels_together() {
    let probe = Probe::new();
    let engine = striped(&probe, None);
    drop(scan(&engine, 300..400, Forward));
    let counts = probe.take();
    assert_eq!((counts.reads, counts.unannounced), (6, 0));
}

#[test]
fn open_scans_together_read_ahead_no_more_than_their_budget() {
    const SCANS: u64 = 20;
    let probe = Probe::new();
    let engine = probe.engine(EngineOptions {
        block_bytes: BLOCK_BYTES,
        ingest_bytes: 1,
        cache_bytes: Some(4 << 20),
        ..tiny()
    });
    for relation in 0..SCANS {
        ingest(&engine, &puts((0..4_000).map(|row| (relation, row)), 1));
    }
    probe.take();

    let mut scans: Vec<_> =
        (0..SCANS).map(|relation| scan(&engine, relation..relation + 1, Forward)).collect();
    for rows in &mut scans {
        (0..2_000).for_each(|_| assert!(rows.next().unwrap().is_some()));
    }
    // A block at the edge of a buffer is read twice.
    let counts = probe.take();
    let consumed = engine.stats().table_bytes as usize / 2 + counts.reads * BLOCK_BYTES / 2;
    assert!(counts.read_bytes <= consumed + tiny().memory_bytes / 32, "{counts:?} for {consumed}");
}

#[test]
fn a_large_value_is_left_to_a_flush_and_is_not_read_with_its_neighbours() {
    let probe = Probe::new();
    let engine = probe.engine(tiny());
    let mut batch = puts([(0, 0), (0, 2)], 1);
    batch.put_at(DATA, &key(0, 1), 1, &vec![0; 5 << 20]);
    ingest(&engine, &batch);
    assert_eq!(probe.table_files(), 0);

    engine.flush().unwrap();
    probe.take();
    assert!(has_row(&engine, 0, 0) && has_row(&engine, 0, 2));
    assert!(probe.take().read_bytes < 1_000 && has_row(&engine, 0, 1));
}
