//! Purges, and the scan of all versions that copies a span.

use phantom_base::Lsn;
use phantom_lsm::{Batch, Engine, Keyspace, OpKind, Visibility};
use phantom_vfs::{Crash, SimFs};

use crate::oracle::{self, tiny};

const DATA: Keyspace = Keyspace::DATA;

fn open(fs: &SimFs) -> Engine {
    oracle::open(fs, tiny()).unwrap()
}

/// Three versions of 200 keys under each of the prefixes a, b and c, spread over the levels. The
/// second version is a tombstone.
fn filled(fs: &SimFs) -> Engine {
    let engine = open(fs);
    for (ts, n) in (1..=3).flat_map(|ts| (0..200_u8).map(move |n| (ts, n))) {
        let mut ops = Batch::new();
        for key in [[b'a', n], [b'b', n], [b'c', n]] {
            _ = if ts == 2 {
                ops.delete_at(DATA, &key, ts)
            } else {
                ops.put_at(DATA, &key, ts, &[n; 40])
            };
        }
        engine.apply(&[ops.bytes()], &[], Lsn(0)).unwrap();
    }
    engine
}

fn versions(engine: &Engine, prefix: u8) -> Vec<(u8, u64, OpKind)> {
    let mut writes = engine.writes(&engine.snapshot(), DATA, (&[prefix], &[prefix + 1])).unwrap();
    let mut found = Vec::new();
    while let Some(op) = writes.next().unwrap() {
        found.push((op.key[1], op.timestamp(), op.kind));
    }
    found
}

#[test]
fn a_scan_of_writes_returns_versions_and_tombstones_oldest_first() {
    let of_key = |n| [(n, 1, OpKind::Put), (n, 2, OpKind::Delete), (n, 3, OpKind::Put)];
    let expected: Vec<_> = (0..200).rev().flat_map(of_key).collect();
    assert_eq!(versions(&filled(&SimFs::new(1)), b'b'), expected);
}

#[test]
fn a_purge_durably_empties_its_span_alone_while_older_reads_keep_their_rows() {
    let fs = SimFs::new(1);
    let engine = filled(&fs);
    let (reading, neighbour) = (engine.snapshot(), versions(&engine, b'a'));
    let mut purge = engine.purge(&[(DATA, (b"b".to_vec(), b"c".to_vec()))]).unwrap();
    let mut is_done = || (0..3).any(|_| engine.run_jobs().is_ok() && purge.advance());
    assert!(is_done());
    assert_eq!(versions(&engine, b'b'), []);
    assert!(engine.get_at(&reading, DATA, b"b\x07", &Visibility::up_to(1)).unwrap().is_some());
    let mut kept = engine.writes(&reading, DATA, (b"b", b"c")).unwrap();
    assert_eq!(std::iter::from_fn(|| kept.next().unwrap().map(drop)).count(), 600);
    let reopened = open(&fs.crash(1, Crash::LoseAll));
    assert_eq!(versions(&reopened, b'b'), []);
    assert!(versions(&reopened, b'a') == neighbour && versions(&reopened, b'c') == neighbour);
}
