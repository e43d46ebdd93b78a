//! Numbered rows in numbered relations, for tests that count costs.

use std::ops::Range;

use phantom_base::{Lsn, Random, SeededRandom};
use phantom_lsm::{Batch, Direction, Engine, Keyspace, Span, VersionIter, Visibility};

pub const DATA: Keyspace = Keyspace::DATA;

/// A relation's number is the prefix of its keys.
pub fn key(relation: u64, row: u64) -> Vec<u8> {
    [relation, row].map(u64::to_be_bytes).concat()
}

/// Puts of 64 bytes that do not compress.
pub fn puts(rows: impl IntoIterator<Item = (u64, u64)>, at: u64) -> Batch {
    let mut random = SeededRandom::new(at);
    let mut batch = Batch::new();
    for (relation, row) in rows {
        let value = [(); 8].map(|()| random.next_u64().to_le_bytes());
        batch.put_at(DATA, &key(relation, row), at, value.as_flattened());
    }
    batch
}

pub fn apply(engine: &Engine, batch: &Batch) {
    engine.apply(&[batch.bytes()], &[], Lsn(0)).unwrap();
}

pub fn ingest(engine: &Engine, batch: &Batch) {
    engine.ingest(DATA, &[batch.bytes()], &[], Lsn(0)).unwrap();
}

pub fn everything() -> Visibility {
    Visibility::up_to(u64::MAX)
}

pub fn has_row(engine: &Engine, relation: u64, row: u64) -> bool {
    engine.get_at(&engine.snapshot(), DATA, &key(relation, row), &everything()).unwrap().is_some()
}

pub fn scan(engine: &Engine, relations: Range<u64>, direction: Direction) -> VersionIter {
    let [start, end] = [relations.start, relations.end].map(u64::to_be_bytes);
    let span = Span { start: Some(&start), end: Some(&end) };
    engine.scan_at(&engine.snapshot(), DATA, span, everything(), None, direction).unwrap()
}

pub fn count(mut scan: VersionIter) -> u64 {
    std::iter::from_fn(|| scan.next().unwrap().map(|_| 1)).sum()
}

/// Declares relations dropped.
pub fn drop_relations(engine: &Engine, relations: Range<u64>) {
    let [start, end] =
        [relations.start, relations.end].map(|relation| relation.to_be_bytes().to_vec());
    engine.set_unwanted(DATA, vec![((start, end), u64::MAX)]).unwrap();
}
