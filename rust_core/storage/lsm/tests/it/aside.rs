//! Tables that are set aside: reads keep their results, and compactions and purges pass them.

use std::path::Path;
use std::sync::Arc;

use phantom_base::{Random, SeededRandom};
use phantom_lsm::{Batch, Direction, Durability, Engine, EngineOptions, Keyspace, Span};
use phantom_vfs::{Crash, SimFs};

use crate::oracle::{DIR, Oracle, batch, compare, open, tiny};
use crate::rows::{DATA, apply, count, drop_relations, everything, has_row, key, puts, scan};

fn purge(engine: &Engine, keyspace: Keyspace, start: &[u8], end: &[u8]) {
    let mut purge = engine.purge(&[(keyspace, (start.to_vec(), end.to_vec()))]).unwrap();
    assert!((0..3).any(|_| purge.advance() || engine.run_jobs().is_ok() && purge.advance()));
}

fn purge_relation(engine: &Engine, relation: u64) {
    purge(engine, DATA, &relation.to_be_bytes(), &(relation + 1).to_be_bytes());
}

#[test]
#[ignore = "slow"]
fn reads_answer_as_the_oracle_whichever_tables_are_set_aside_and_purged() {
    for seed in 0..8 {
        let mut random = SeededRandom::new(seed);
        let mut fs = SimFs::new(seed);
        let options = || EngineOptions { has_sections: seed >= 4, ..tiny() };
        let mut engine = open(&fs, options()).unwrap();
        let mut oracle = Oracle::default();
        let mut held = None;
        for _ in 0..400 {
            match random.below(40) {
                0..3 => engine.flush().unwrap(),
                3..6 => engine.run_jobs().unwrap(),
                6..8 => {
                    let tables = engine.integrity().tables();
                    let table = tables.get(random.below(tables.len() as u64 + 1) as usize);
                    if let Some(job) =
                        table.and_then(|table| engine.integrity().set_aside(table.file))
                    {
                        job.run().unwrap();
                    }
                }
                8 => {
                    let low = random.below(40);
                    let [start, end] =
                        [low, low + 6].map(|number| format!("t1{number:04}").into_bytes());
                    purge(&engine, Keyspace(10), &start, &end);
                    purge(&engine, Keyspace(11), &start, &end);
                    oracle.plain[1].retain(|key, _| *key < start || *key >= end);
                    oracle.versions[1].retain(|key, _| *key < start || *key >= end);
                }
                9 => {
                    held = None;
                    fs = fs.crash(seed, Crash::LoseAll);
                    engine = open(&fs, options()).unwrap();
                }
                10..12 => match held.take() {
                    Some((at, then)) => compare(&engine, &at, &then, &mut random),
                    None => held = Some((engine.snapshot(), oracle.clone())),
                },
                12..15 => compare(&engine, &engine.snapshot(), &oracle, &mut random),
                _ => {
                    // With few timestamps, versions are written several times.
                    if seed % 2 == 0 {
                        oracle.clock = 0;
                    }
                    let ops = batch(&mut oracle, 1, &mut random);
                    engine.write(ops.bytes(), Durability::Disk).unwrap();
                }
            }
        }
        assert!(engine.integrity().tables().iter().any(phantom_lsm::StoredTable::is_set_aside));
    }
}

fn options() -> EngineOptions {
    EngineOptions { memtable_bytes: 1 << 20, table_bytes: 1 << 20, ..tiny() }
}

/// An engine whose only table has the even rows below 100 of three relations, and is set aside.
fn with_one_table(fs: &SimFs) -> Engine {
    let engine = open(fs, options()).unwrap();
    apply(&engine, &puts((0..150).map(|row| (1 + row / 50, row % 50 * 2)), 1));
    engine.flush().unwrap();
    engine.integrity().set_aside(1).unwrap().run().unwrap();
    engine
}

#[test]
fn only_the_lost_rows_fail_while_their_neighbours_are_replaced_and_compacted() {
    for is_in_footer in [false, true] {
        let fs = SimFs::new(1);
        let size_bytes = with_one_table(&fs).stats().table_bytes;
        let path = Path::new(DIR).join("tables/0000000001.tbl");
        fs.flip(&path, if is_in_footer { size_bytes - 1 } else { size_bytes * 2 / 5 }, 1).unwrap();

        let engine = open(&fs, options()).unwrap();
        purge_relation(&engine, 1);
        purge_relation(&engine, 3);
        for round in 0..20 {
            apply(&engine, &puts((1..=3).map(|relation| (relation, 2 * round + 1)), round + 2));
            engine.flush().unwrap();
            engine.run_jobs().unwrap();
        }
        assert!(engine.stats().sublevels < options().l0_max);

        let fs = fs.crash(1, Crash::LoseAll);
        let engine = open(&fs, options()).unwrap();
        for direction in [Direction::Forward, Direction::Backward] {
            assert_eq!(
                [1..2, 3..4].map(|relations| count(scan(&engine, relations, direction))),
                [20, 20]
            );
        }
        let read =
            |row: u64| engine.get_at(&engine.snapshot(), DATA, &key(2, 2 * row), &everything());
        let lost = (0..50).filter(|row| read(*row).map(Option::unwrap).is_err()).count();
        assert_eq!(lost, if is_in_footer { 50 } else { 3 });

        drop_relations(&engine, 2..3);
        engine.run_jobs().unwrap();
        assert!(fs.content(&path).is_err(), "the file outlasts its last span");
    }
}

#[test]
fn a_tombstone_is_kept_only_for_a_key_of_the_table() {
    let engine = with_one_table(&SimFs::new(1));
    let mut deletes = Batch::new();
    for row in 0..100 {
        deletes.delete_at(DATA, &key(2, row), 2);
    }
    apply(&engine, &deletes);
    engine.flush().unwrap();
    engine.set_gc(DATA, Span::default(), 9, Arc::default()).unwrap();
    engine.run_jobs().unwrap();

    assert!(!(0..100).any(|row| has_row(&engine, 2, row)));
    let newest = |row| engine.newest(&engine.snapshot(), DATA, &key(2, row), u64::MAX).unwrap();
    assert!((50..55).contains(&(0..100).filter_map(newest).count()));
    assert!(engine.may_hold_void(DATA, (&key(2, 0), &key(3, 0)), 1, 1).unwrap());
}

#[test]
fn a_purge_is_recorded_even_if_its_rows_were_dropped_before() {
    let engine = with_one_table(&SimFs::new(1));
    drop_relations(&engine, 1..2);
    engine.run_jobs().unwrap();
    let [start, end] = [0_u64, 2].map(|relation| relation.to_be_bytes().to_vec());
    purge(&engine, DATA, &start, &end);
    assert_eq!(engine.integrity().table(1).unwrap().purged, [(start, end)]);
}

/// An engine whose only table is set aside, and has lost the block of one row. The relations 2, 4
/// and 6 have 48 rows each, and share no block.
fn with_lost_block(relation: u64, row: u64) -> Engine {
    let options = || EngineOptions { filter_prefix: Some(|key| key.get(..8)), ..options() };
    let fs = SimFs::new(1);
    let engine = open(&fs, options()).unwrap();
    apply(&engine, &puts((0..144).map(|row| (2 + row / 48 * 2, row % 48)), 1));
    engine.flush().unwrap();
    engine.integrity().set_aside(1).unwrap().run().unwrap();
    open(&after_loss(&fs, &engine, &key(relation, row)), options()).unwrap()
}

/// The disk after a crash, with a flipped bit in one row of the first table.
fn after_loss(fs: &SimFs, engine: &Engine, key: &[u8]) -> SimFs {
    let found = engine.get_at(&engine.snapshot(), DATA, key, &everything());
    let (_, value) = found.unwrap().unwrap();
    let fs = fs.crash(1, Crash::LoseAll);
    let path = Path::new(DIR).join("tables/0000000001.tbl");
    let offset = fs.content(&path).unwrap().windows(16).position(|window| *window == value[16..32]);
    fs.flip(&path, offset.unwrap() as u64, 1).unwrap();
    fs
}

#[test]
fn a_scan_reads_no_block_that_the_index_places_in_a_purged_span() {
    for lost_row in (3..48).step_by(3) {
        let engine = with_lost_block(4, lost_row);
        purge_relation(&engine, 4);
        apply(&engine, &puts((0..48).map(|row| (4, row)), 2));
        for direction in [Direction::Forward, Direction::Backward] {
            let counts =
                [2..3, 6..7, 2..7].map(|relations| count(scan(&engine, relations, direction)));
            assert_eq!(counts, [48, 48, 144]);
        }
    }
}

#[test]
fn a_seek_into_a_purged_span_reads_none_of_its_blocks() {
    let engine = with_lost_block(4, 25);
    purge_relation(&engine, 4);
    // With so many versions, a scan seeks past the key.
    for at in 2..80 {
        apply(&engine, &puts([(4, 25)], at));
    }
    for direction in [Direction::Forward, Direction::Backward] {
        assert_eq!(count(scan(&engine, 2..7, direction)), 97);
    }
}

#[test]
fn a_scan_of_a_prefix_skips_a_table_whose_filter_lacks_it() {
    let engine = with_lost_block(4, 0);
    apply(&engine, &puts([(3, 0)], 2));
    for direction in [Direction::Forward, Direction::Backward] {
        assert_eq!(count(scan(&engine, 3..4, direction)), 1);
    }
}

#[test]
fn the_keys_of_the_table_are_sampled() {
    let engine = with_one_table(&SimFs::new(1));
    let keys = engine.keys_between(DATA, (&key(1, 0), &key(4, 0)), 2).unwrap();
    assert_eq!(keys.len(), 1);
    assert!((key(2, 0)..key(3, 0)).contains(&keys[0]));
}

#[test]
fn a_merge_reads_no_cached_partition_of_the_table() {
    let reads_of_merges = |relation| {
        let engine = with_one_table(&SimFs::new(1));
        for at in 2..10 {
            apply(&engine, &puts([(relation, 1)], at));
            engine.flush().unwrap();
            engine.run_jobs().unwrap();
        }
        engine.stats().metadata_reads
    };
    assert_eq!(reads_of_merges(2), reads_of_merges(9));
}

#[test]
fn a_lost_block_fails_no_scan_of_another_section() {
    let options = || EngineOptions { has_sections: true, ..options() };
    for lost_row in [0, 49] {
        let fs = SimFs::new(1);
        let engine = open(&fs, options()).unwrap();
        apply(&engine, &puts((0..150).map(|row| (2 + row / 50 * 2, row % 50)), 1));
        engine.flush().unwrap();
        let engine = open(&after_loss(&fs, &engine, &key(4, lost_row)), options()).unwrap();
        let at = engine.snapshot();
        assert!(engine.get_at(&at, DATA, &key(4, lost_row), &everything()).is_err());
        drop(at);

        for direction in [Direction::Forward, Direction::Backward] {
            let counts = [2..3, 3..4, 5..6, 6..7]
                .map(|relations| count(scan(&engine, relations, direction)));
            assert_eq!(counts, [50, 0, 0, 50]);
        }
        engine.integrity().set_aside(1).unwrap().run().unwrap();
        purge_relation(&engine, 4);
        for direction in [Direction::Forward, Direction::Backward] {
            assert_eq!(count(scan(&engine, 2..7, direction)), 100);
        }
    }
}
