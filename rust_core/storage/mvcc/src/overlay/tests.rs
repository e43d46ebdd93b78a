//! An overlay over a real engine reads as if its rows had been committed.

use std::path::Path;

use phantom_base::{Clock, Lsn, Nanos, Random, SeededRandom};
use phantom_lsm::{Batch, Engine, EngineOptions, Keyspace, KeyspaceOptions, Source, Visibility};
use phantom_vfs::SimFs;

use super::*;
use crate::key::{DATA, value_of};

struct NoClock;

impl Clock for NoClock {
    fn wall_ns(&self) -> Nanos {
        0
    }
    fn monotonic_ns(&self) -> Nanos {
        0
    }
}

fn engine(rows: &Map<Vec<u8>, Vec<u8>>) -> Arc<Engine> {
    let data = KeyspaceOptions { id: Keyspace(DATA), source: Source::Stream, versioned: true };
    let options = EngineOptions {
        keyspaces: vec![data],
        disk_reserve: Some(0),
        ..EngineOptions::new([1; 16], Arc::new(NoClock))
    };
    let engine = Engine::open(Arc::new(SimFs::new(1)), Path::new("data"), options).unwrap();
    let mut ops = Batch::new();
    for (key, row) in rows {
        ops.put_at(Keyspace(DATA), key, 5, &value_of(row));
    }
    engine.apply(&[ops.bytes()], &[(1, 1)], Lsn(0)).unwrap();
    Arc::new(engine)
}

fn key(random: &mut SeededRandom) -> Vec<u8> {
    vec![b'a' + random.below(20) as u8]
}

/// All rows of a scan, and whether each is the transaction's own.
fn scanned(
    view: &View,
    direction: Direction,
    start: &[u8],
    end: &[u8],
) -> Vec<(Vec<u8>, Vec<u8>, bool)> {
    let mut rows = view.scan_towards(direction, start, end).unwrap();
    let mut found = Vec::new();
    while let Some(entry) = rows.next().unwrap() {
        found.push((entry.key.to_vec(), entry.row.to_vec(), entry.version == OWN));
    }
    assert!(rows.next().unwrap().is_none(), "a scan ends once");
    found
}

#[test]
fn a_transaction_sees_its_own_rows_in_key_order() {
    for seed in 0..300 {
        let mut random = SeededRandom::new(seed);
        let stored: Map<Vec<u8>, Vec<u8>> =
            (0..random.below(12)).map(|n| (key(&mut random), vec![n as u8])).collect();
        let mut overlay = Overlay::default();
        let mut model: Map<Vec<u8>, (Vec<u8>, bool)> =
            stored.iter().map(|(key, row)| (key.clone(), (row.clone(), false))).collect();
        for n in 0..random.below(12) {
            let key = key(&mut random);
            let row = (!random.one_in(3)).then(|| vec![100 + n as u8]);
            let seen = if overlay.get(&key).is_some() {
                OWN
            } else if stored.contains_key(&key) {
                Timestamp(5)
            } else {
                Timestamp::MIN
            };
            overlay.write(key.clone(), row.as_deref().map(Arc::from), seen);
            match row {
                Some(row) => drop(model.insert(key, (row, true))),
                None => drop(model.remove(&key)),
            }
        }
        let view = View::new(
            Reader::newest(engine(&stored), Visibility::up_to(u64::MAX)),
            &Arc::new(overlay),
        );
        for _ in 0..10 {
            let (start, end) = (key(&mut random), key(&mut random));
            let between = model.iter().filter(|(key, _)| **key >= start && **key < end);
            let mut wanted: Vec<_> =
                between.map(|(key, (row, own))| (key.clone(), row.clone(), *own)).collect();
            assert_eq!(scanned(&view, Direction::Forward, &start, &end), wanted, "seed {seed}");
            wanted.reverse();
            assert_eq!(scanned(&view, Direction::Backward, &start, &end), wanted, "seed {seed}");
            let found =
                view.get(&start).unwrap().map(|row| (row.bytes().to_vec(), row.version() == OWN));
            assert_eq!(found.as_ref(), model.get(&start), "seed {seed}");
        }
    }
}

#[test]
fn a_rewritten_row_keeps_the_version_that_it_first_replaced() {
    let mut overlay = Overlay::default();
    overlay.write(b"key".to_vec(), Some(Arc::from(*b"first")), Timestamp(7));
    let once = overlay.size_bytes();
    overlay.write(b"key".to_vec(), None, OWN);
    overlay.write(b"key".to_vec(), Some(Arc::from(*b"third")), Timestamp(7));
    let own = BufferedRow { row: Some(Arc::from(*b"third")), seen: Timestamp(7) };
    assert_eq!((overlay.get(b"key"), overlay.len()), (Some(&own), 1));
    assert_eq!(overlay.size_bytes(), once);
}
