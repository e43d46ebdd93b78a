//! Keyspaces whose writes are buffered until the memtable is frozen.

use phantom_base::{Lsn, Map, Random, SeededRandom};
use phantom_lsm::{Batch, Direction, Engine, EngineOptions, Keyspace, Span};
use phantom_vfs::{Crash, SimFs};

use crate::oracle::{self, GROUP, tiny};

const RECORDS: Keyspace = Keyspace(2);
const ALL: Span<'_> = Span { start: None, end: None };

fn open(fs: &SimFs) -> Engine {
    oracle::open(fs, EngineOptions { deferred: vec![RECORDS], ..tiny() }).unwrap()
}

fn contents(engine: &Engine) -> Map<Vec<u8>, Vec<u8>> {
    let at = engine.complete_snapshot();
    let mut rows = engine.scan(&at, RECORDS, ALL, Direction::Forward).unwrap();
    std::iter::from_fn(|| rows.next().unwrap().map(|(k, v)| (k.to_vec(), v.to_vec()))).collect()
}

#[test]
fn only_live_values_reach_the_memtable() {
    let engine = open(&SimFs::new(1));
    for n in 1..=1_000_u64 {
        let mut ops = Batch::new();
        ops.put(RECORDS, b"mark", &n.to_be_bytes()).put(RECORDS, &n.to_be_bytes(), b"prepared");
        ops.delete(RECORDS, &(n - 1).to_be_bytes());
        engine.apply(&[ops.bytes()], &[(GROUP, n)], Lsn(0)).unwrap();
    }
    assert!(!engine.has_frozen());
    assert!(engine.scan(&engine.snapshot(), RECORDS, ALL, Direction::Forward).is_err());
    assert_eq!(*engine.get(None, RECORDS, b"mark").unwrap().unwrap(), 1_000_u64.to_be_bytes());
    let mut writes = engine.writes(&engine.complete_snapshot(), RECORDS, (&[0], &[255])).unwrap();
    assert_eq!(std::iter::from_fn(|| writes.next().unwrap().map(drop)).count(), 2);
}

#[test]
fn a_crash_leaves_the_state_of_the_flushed_position() {
    for seed in 0..30 {
        let (fs, mut random) = (SimFs::new(seed), SeededRandom::new(seed));
        let (engine, mut states) = (open(&fs), vec![Map::new()]);
        for position in 1..=300_u64 {
            let (mut state, mut ops) = (states.last().unwrap().clone(), Batch::new());
            let key = random.below(20).to_be_bytes().to_vec();
            if random.below(2) == 0 {
                ops.delete(RECORDS, &key);
                state.remove(&key);
            } else {
                let value = position.to_be_bytes().repeat(30);
                ops.put(RECORDS, &key, &value);
                state.insert(key, value);
            }
            engine.apply(&[ops.bytes()], &[(GROUP, position)], Lsn(0)).unwrap();
            match random.below(30) {
                0 => engine.flush().unwrap(),
                1 => assert_eq!(contents(&engine), state, "seed {seed}"),
                _ => {}
            }
            states.push(state);
        }
        let reopened = open(&fs.crash(seed, Crash::LoseAll));
        let position = usize::try_from(reopened.position(GROUP)).unwrap();
        assert!(position > 0 && contents(&reopened) == states[position], "seed {seed}");
    }
}
