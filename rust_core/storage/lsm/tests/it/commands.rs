//! The guarantees of the engine's public methods, one
//! claim per test.

use std::sync::Arc;
use std::time::Duration;

use phantom_base::{Lsn, Random, SeededRandom};
use phantom_log::{Entry, Level, Record, Stream};
use phantom_lsm::{
    Batch, Cached, Durability, Engine, EngineOptions, Error, Keyspace, KeyspaceOptions, Source,
    Span, Visibility,
};
use phantom_vfs::{Crash, RealFs, SimFs, Vfs};

use crate::oracle::{DIR, GROUP, open, replicate, tiny};

const PLAIN: Keyspace = Keyspace(10);

fn put(key: &[u8], value: &[u8]) -> Batch {
    let mut batch = Batch::new();
    batch.put(PLAIN, key, value);
    batch
}

#[test]
fn a_directory_has_one_engine_and_keeps_its_name_and_keyspaces() {
    let fs = SimFs::new(1);
    let engine = open(&fs, tiny()).unwrap();
    assert!(matches!(open(&fs, tiny()), Err(Error::InUse { .. })));
    drop(engine);
    let mut other = tiny();
    other.database = [9; 16];
    assert_eq!(open(&fs, other).unwrap().database(), tiny().database);
    let mut fewer = tiny();
    fewer.keyspaces.pop();
    assert!(matches!(open(&fs, fewer), Err(Error::InvalidArgument { .. })));
    let mut more = tiny();
    let new = KeyspaceOptions { id: Keyspace(40), source: Source::Batch, versioned: false };
    more.keyspaces.push(new);
    open(&fs, more).unwrap();
}

#[test]
fn an_invalid_batch_is_refused_whole() {
    let engine = open(&SimFs::new(1), tiny()).unwrap();
    let mut mixed = put(b"k", b"v");
    mixed.put(Keyspace(2), b"k", b"v");
    assert!(matches!(
        engine.write(mixed.bytes(), Durability::Disk),
        Err(Error::InvalidArgument { .. })
    ));
    assert!(engine.get(None, PLAIN, b"k").unwrap().is_none());
    let mut unknown = Batch::new();
    unknown.put(Keyspace(99), b"k", b"v");
    assert!(matches!(
        engine.write(unknown.bytes(), Durability::Disk),
        Err(Error::NoSuchKeyspace { keyspace: 99 })
    ));
    let short = {
        let mut batch = Batch::new();
        batch.put(Keyspace(11), b"short", b"v");
        batch
    };
    assert!(engine.write(short.bytes(), Durability::Disk).is_err(), "no space for a timestamp");
    let large = put(b"k", &vec![0; phantom_lsm::VALUE_BYTES_MAX + 1]);
    let refused = engine.write(large.bytes(), Durability::Disk);
    assert!(matches!(refused, Err(Error::TooLarge { .. })));
    assert!(engine.get(None, Keyspace(11), b"k").is_err(), "versions are read at a timestamp");
    assert!(engine.set_gc(PLAIN, Span::default(), 1, Arc::default()).is_err());
}

#[test]
fn a_cached_read_never_touches_the_disk() {
    let fs = SimFs::new(1);
    let engine = open(&fs, tiny()).unwrap();
    let mut batch = put(b"k", b"v");
    batch.put_at(Keyspace(11), b"row", 7, b"seven");
    engine.write(batch.bytes(), Durability::Disk).unwrap();
    let at = engine.snapshot();
    let hit = engine.get_cached(None, PLAIN, b"k").unwrap();
    assert!(matches!(hit, Cached::Hit(Some(value)) if *value == *b"v"), "from memory");
    engine.flush().unwrap();

    let calls = fs.calls();
    assert!(matches!(engine.get_cached(None, PLAIN, b"k").unwrap(), Cached::Miss));
    assert!(matches!(
        engine.get_at_cached(&at, Keyspace(11), b"row", &Visibility::up_to(9)).unwrap(),
        Cached::Miss
    ));
    assert!(matches!(engine.newest_cached(&at, Keyspace(11), b"row").unwrap(), Cached::Miss));
    assert!(matches!(engine.get_cached(None, PLAIN, b"absent").unwrap(), Cached::Hit(None)));
    assert_eq!(fs.calls(), calls);

    assert_eq!(engine.get(None, PLAIN, b"k").unwrap().as_deref(), Some(&b"v"[..]));
    assert!(engine.get_at(&at, Keyspace(11), b"row", &Visibility::up_to(9)).unwrap().is_some());
    let calls = fs.calls();
    assert!(matches!(engine.get_cached(None, PLAIN, b"k").unwrap(), Cached::Hit(Some(_))));
    let hit = engine.get_at_cached(&at, Keyspace(11), b"row", &Visibility::up_to(9)).unwrap();
    assert!(matches!(hit, Cached::Hit(Some((7, value))) if *value == *b"seven"));
    assert_eq!(fs.calls(), calls);
}

#[test]
fn a_slice_outlives_the_flush_and_the_engine() {
    let fs = SimFs::new(1);
    let engine = open(&fs, tiny()).unwrap();
    engine.write(put(b"k", b"old").bytes(), Durability::Queued).unwrap();
    let in_memory = engine.get(None, PLAIN, b"k").unwrap().unwrap();
    engine.flush().unwrap();
    let in_block = engine.get(None, PLAIN, b"k").unwrap().unwrap();
    engine.write(put(b"k", b"new").bytes(), Durability::Queued).unwrap();
    engine.flush().unwrap();
    engine.run_jobs().unwrap();
    drop(engine);
    assert_eq!((&*in_memory, &*in_block), (&b"old"[..], &b"old"[..]));
}

#[test]
fn a_flush_waits_for_the_log_that_its_entries_came_from() {
    let fs = SimFs::new(1);
    let engine = open(&fs, tiny()).unwrap();
    let mut batch = Batch::new();
    batch.put(Keyspace(2), b"k", b"v");
    replicate(&engine, 1, &batch).unwrap();
    assert_eq!((engine.position(GROUP), engine.flushed_position(GROUP)), (1, 0));
    assert!(engine.log().durable() < engine.log().end());
    engine.flush().unwrap();
    assert_eq!(engine.flushed_position(GROUP), 1);
    let after = open(&fs.crash(1, Crash::LoseAll), tiny()).unwrap();
    assert_eq!(after.position(GROUP), 1);
    assert_eq!(after.log().bounds(Stream(GROUP)).last, 1, "tables are not ahead of their log");
}

#[test]
fn entries_are_released_up_to_the_durable_position_and_no_further() {
    let fs = SimFs::new(1);
    let engine = open(&fs, tiny()).unwrap();
    let mut batch = Batch::new();
    batch.put(Keyspace(2), b"k", b"v");
    for index in 1..=3 {
        replicate(&engine, index, &batch).unwrap();
    }
    engine.flush().unwrap();
    for index in 4..=9 {
        replicate(&engine, index, &batch).unwrap();
    }
    assert_eq!(engine.release(Stream(GROUP), GROUP, 9).unwrap(), Some(3));
    assert_eq!(engine.release(Stream(GROUP), GROUP, 9).unwrap(), None);
    engine.log().commit(engine.log().end(), Level::Durable).unwrap();
    let after = open(&fs.crash(1, Crash::LoseAll), tiny()).unwrap();
    assert_eq!(after.log().bounds(Stream(GROUP)).first, 4);
    assert_eq!(after.position(GROUP), 3);
}

#[test]
fn the_log_of_a_memtable_grows_with_memory_up_to_a_bound() {
    for (memory_mib, log_mib) in [(16, 15), (128, 15), (512, 60), (65_536, 120)] {
        let mut options = tiny();
        options.memory_bytes = memory_mib << 20;
        options.memtable_bytes = 1 << 20;
        let engine = open(&SimFs::new(1), options).unwrap();
        let freezes_at = |mib: &u64| {
            let end = phantom_base::Lsn(engine.log().end().0 + (mib << 20));
            engine.apply(&[crate::rows::puts([(0, 0)], *mib).bytes()], &[], end).unwrap();
            engine.has_frozen()
        };
        assert_eq!((1..200).find(freezes_at), Some(log_mib));
    }
}

#[test]
fn a_restart_replays_little_because_the_memtable_is_frozen_by_log_bytes_too() {
    let fs = SimFs::new(1);
    let mut options = tiny();
    (options.memtable_bytes, options.memtable_log_bytes) = (1 << 30, 100_000);
    let engine = open(&fs, options.clone()).unwrap();
    for i in 0..600u32 {
        engine.write(put(b"one key", &[i as u8; 1_000]).bytes(), Durability::Queued).unwrap();
        if let Some(job) = engine.next_job() {
            job.run().unwrap();
        }
    }
    engine.sync().unwrap();
    assert!(engine.stats().flushes >= 5 && engine.stats().log_bytes < 250_000);
    drop(engine);
    let engine = open(&fs, options).unwrap();
    let replayed = engine.stats().replayed_bytes;
    assert!(replayed > 0 && replayed < 200_000, "{replayed} bytes");
}

#[test]
fn entries_of_sixteen_megabytes_pass_through_the_smallest_memory() {
    let fs = SimFs::new(1);
    let engine = open(&fs, tiny()).unwrap();
    let value = vec![7; 16 << 20];
    let mut batch = Batch::new();
    batch.put(Keyspace(2), b"large", &value);
    replicate(&engine, 1, &batch).unwrap();
    engine.write(put(b"large", &value).bytes(), Durability::Disk).unwrap();
    engine.flush().unwrap();
    engine.run_jobs().unwrap();
    for keyspace in [Keyspace(2), PLAIN] {
        assert_eq!(engine.get(None, keyspace, b"large").unwrap().unwrap().len(), 16 << 20);
    }
}

#[test]
fn a_position_set_to_zero_is_forgotten() {
    let fs = SimFs::new(1);
    let engine = open(&fs, tiny()).unwrap();
    let entries = &[Entry::new(1, b"")];
    let stream = Stream(8);
    let end = engine.log().push(&[Record::Append { stream, first: 1, entries }]).unwrap();
    engine.apply(&[], &[(8, 1)], end).unwrap();
    engine.flush().unwrap();
    assert_eq!(engine.flushed_position(8), 1, "positions alone are worth a flush");
    engine.apply(&[], &[(8, 0)], Lsn(0)).unwrap();
    engine.flush().unwrap();
    drop(engine);
    let engine = open(&fs, tiny()).unwrap();
    assert_eq!((engine.position(8), engine.flushed_position(8)), (0, 0));
}

#[test]
fn a_stalled_writer_runs_background_jobs_itself() {
    let engine = open(&SimFs::new(1), tiny()).unwrap();
    for i in 0..400u32 {
        let key = format!("{:08}", i.wrapping_mul(2_654_435_761));
        engine.write(put(key.as_bytes(), &[i as u8; 200]).bytes(), Durability::Queued).unwrap();
    }
    let stats = engine.stats();
    assert!(stats.stalls > 0 && stats.flushes > 5 && stats.compactions > 0, "{stats:?}");
    assert!(stats.frozen <= tiny().frozen_max && stats.sublevels <= tiny().l0_max + 1);
}

#[test]
fn a_stalled_writer_fails_if_it_may_neither_wait_nor_run_jobs() {
    let options = EngineOptions { writers_work: false, stall_max: Duration::ZERO, ..tiny() };
    let engine = open(&SimFs::new(1), options).unwrap();
    let mut written = 0..400u32;
    let refused = written.find_map(|i| {
        let key = format!("{:08}", i.wrapping_mul(2_654_435_761));
        engine.write(put(key.as_bytes(), &[i as u8; 200]).bytes(), Durability::Queued).err()
    });
    assert!(matches!(refused, Some(Error::Stalled { .. })), "{refused:?}");
    let stats = engine.stats();
    assert_eq!((stats.flushes, stats.compactions), (0, 0), "{stats:?}");
    while let Some(job) = engine.next_job() {
        job.run().unwrap();
    }
    engine.write(put(b"later", b"v").bytes(), Durability::Queued).unwrap();
}

#[test]
fn try_apply_changes_nothing_while_flushes_are_behind() {
    let options = EngineOptions { writers_work: false, stall_max: Duration::ZERO, ..tiny() };
    let engine = open(&SimFs::new(1), options).unwrap();
    let row = |i: u64| {
        let mut batch = Batch::new();
        batch.put(Keyspace(2), &i.to_be_bytes(), &[7; 200]);
        batch
    };
    let apply = |i: u64| engine.try_apply(&[row(i).bytes()], &[(GROUP, i)], Lsn(0)).unwrap();
    let refused = (1..400).find(|i| apply(*i).is_none()).expect("nobody flushes");
    assert!(engine.has_frozen() && engine.stats().flushes == 0);
    assert_eq!(engine.position(GROUP), refused - 1, "what was not applied has left nothing");
    assert!(engine.get(None, Keyspace(2), &refused.to_be_bytes()).unwrap().is_none());
    while let Some(job) = engine.next_job() {
        job.run().unwrap();
    }
    assert!(!engine.has_frozen() && apply(refused).is_some());
    assert_eq!(engine.position(GROUP), refused);
}

#[test]
fn writes_after_a_restart_with_nothing_to_replay_survive_the_next_one() {
    let fs = SimFs::new(1);
    for round in 0..5u8 {
        let engine = open(&fs, tiny()).unwrap();
        for before in 0..round {
            let found = engine.get(None, PLAIN, &[before]).unwrap();
            assert_eq!(found.as_deref(), Some(&[before; 30][..]), "round {round}");
        }
        engine.flush().unwrap();
        engine.reclaim().unwrap();
        engine.write(put(&[round], &[round; 30]).bytes(), Durability::Disk).unwrap();
        if round == 3 {
            engine.flush().unwrap();
        }
        engine.reclaim().unwrap();
    }
}

#[test]
fn a_missing_log_is_reported_as_corruption() {
    let fs = SimFs::new(1);
    let engine = open(&fs, tiny()).unwrap();
    engine.write(put(b"k", b"v").bytes(), Durability::Disk).unwrap();
    engine.flush().unwrap();
    drop(engine);
    let log = std::path::Path::new(DIR).join("log");
    for name in fs.list(&log).unwrap() {
        fs.remove(&log.join(name)).unwrap();
    }
    let error = open(&fs, tiny()).err().unwrap();
    assert!(matches!(error, Error::Corruption { .. }), "{error}");
}

#[test]
fn it_runs_on_the_real_file_system() {
    let dir = std::env::temp_dir().join(format!("phantom_lsm_{}", std::process::id()));
    let fs: Arc<dyn Vfs> = Arc::new(RealFs::new(std::env::temp_dir()));
    for round in 0..3u8 {
        let engine = Engine::open(fs.clone(), &dir, tiny()).unwrap();
        for before in 0..round {
            assert!(engine.get(None, PLAIN, &[before]).unwrap().is_some(), "{before} in {round}");
        }
        engine.write(put(&[round], &[round; 3_000]).bytes(), Durability::Disk).unwrap();
        let in_use = Engine::open(fs.clone(), &dir, tiny()).err().unwrap();
        assert!(matches!(in_use, Error::InUse { .. }), "{in_use}");
        if round == 1 {
            engine.flush().unwrap();
            engine.run_jobs().unwrap();
        }
    }
    std::fs::remove_dir_all(&dir).unwrap();
}

#[test]
fn split_keys_divide_a_span_into_parts_of_similar_size() {
    const PIECES: usize = 8;
    let engine = open(&SimFs::new(1), tiny()).unwrap();
    for n in 0..4_000_u32 {
        engine.write(put(&n.to_be_bytes(), &[7; 40]).bytes(), Durability::Disk).unwrap();
        if n == 2_500 {
            engine.flush().unwrap();
            engine.run_jobs().unwrap();
        }
    }
    let span = (1_000_u32.to_be_bytes(), 3_800_u32.to_be_bytes());
    let keys = engine.keys_between(PLAIN, (&span.0, &span.1), PIECES).unwrap();
    let ends = [span.0.to_vec()].into_iter().chain(keys).chain([span.1.to_vec()]);
    let ends: Vec<u32> =
        ends.map(|key| u32::from_be_bytes(key.as_slice().try_into().unwrap())).collect();
    assert!((PIECES - 2..=PIECES + 1).contains(&ends.len()), "{ends:?}");
    for piece in ends.windows(2) {
        assert!((100..900).contains(&(piece[1] - piece[0])), "{ends:?}");
    }
    assert_eq!(engine.keys_between(PLAIN, (&[9; 4], &[10; 4]), PIECES).unwrap().len(), 0);
}

#[test]
fn a_flush_compares_its_keys_with_no_rule_of_an_idle_shard() {
    const VERSIONS: Keyspace = Keyspace(11);
    const KEYS: u8 = 50;
    let comparisons = |shards: u16| {
        let engine = open(&SimFs::new(1), tiny()).unwrap();
        for shard in 0..shards {
            let [start, end] = [shard, shard + 1].map(u16::to_be_bytes);
            let span = Span { start: Some(&start), end: Some(&end) };
            engine.set_gc(VERSIONS, span, 1, Arc::default()).unwrap();
        }
        let mut batch = Batch::new();
        for (shard, row) in (0..KEYS / 2).flat_map(|row| [(0, row), (shards - 2, row)]) {
            batch.put_at(VERSIONS, &[&shard.to_be_bytes()[..], &[row]].concat(), 5, b"v");
        }
        engine.write(batch.bytes(), Durability::Disk).unwrap();
        engine.flush().unwrap();
        assert_eq!(engine.stats().flushes, 1);
        engine.stats().rule_comparisons
    };
    let (few, many) = (comparisons(4), comparisons(1_024));
    assert!((1..=3).contains(&(few / u64::from(KEYS))), "{few}");
    // One binary search finds the rule of each of the two shards that have keys.
    assert!(many <= few + 2 * 10, "{few} beside 4 shards, {many} beside 1,024");
}

#[test]
fn void_versions_are_compacted_even_if_no_level_is_full() {
    const VERSIONS: Keyspace = Keyspace(11);
    let engine = open(&SimFs::new(1), tiny()).unwrap();
    let mut random = SeededRandom::new(1);
    let mut write = |keys: std::ops::Range<u8>, at| {
        for key in keys {
            let value: Vec<u8> = (0..500).map(|_| random.below(256) as u8).collect();
            let mut batch = Batch::new();
            engine
                .write(batch.put_at(VERSIONS, &[key], at, &value).bytes(), Durability::Disk)
                .unwrap();
        }
        engine.flush().unwrap();
        engine.run_jobs().unwrap();
        engine.stats().table_bytes
    };
    let (live, all) = (write(0..20, 5), write(20..120, 7));
    assert!(all > 4 * live);
    engine.set_gc(VERSIONS, Span::default(), 0, [7].into()).unwrap();
    engine.run_jobs().unwrap();
    let after = engine.stats();
    assert!((10_000..live + 1_000).contains(&after.table_bytes), "{after:?}");
    engine.set_gc(VERSIONS, Span::default(), 0, [7].into()).unwrap();
    assert!(engine.next_job().is_none(), "no table is rewritten twice");
}

#[test]
fn old_tombstones_are_compacted_even_if_no_level_is_full() {
    const VERSIONS: Keyspace = Keyspace(11);
    let engine = open(&SimFs::new(1), tiny()).unwrap();
    let settle = |batch: &Batch| {
        engine.write(batch.bytes(), Durability::Disk).unwrap();
        engine.flush().unwrap();
        std::iter::from_fn(|| engine.next_job()).for_each(|job| job.run().unwrap());
    };
    let mut random = SeededRandom::new(1);
    let mut deletes = Batch::new();
    for key in 0..100 {
        let value: Vec<u8> = (0..500).map(|_| random.below(256) as u8).collect();
        settle(Batch::new().put_at(VERSIONS, &[key], 1, &value));
        deletes.delete_at(VERSIONS, &[key], 9);
    }
    settle(&deletes);
    let collect = |below| {
        // Tables lie across the border of the two spans.
        for (start, end) in [(None, Some(&[50][..])), (Some(&[50][..]), None)] {
            engine.set_gc(VERSIONS, Span { start, end }, below, Arc::default()).unwrap();
        }
        std::iter::from_fn(|| engine.next_job()).for_each(|job| job.run().unwrap());
        engine.stats().table_bytes
    };
    assert!(collect(8) > 50_000, "somebody may still read them");
    assert_eq!(collect(9), 0);
}
