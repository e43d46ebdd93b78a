//! Copies the flushed rows of one relation of a stopped node to an empty one, each into a file of its own.
//!
//! ```text
//! scatter_rows DIRECTORY FROM_PREFIX TO_PREFIX
//! ```
//!
//! `tests/fault/test_many_files.py` thus gets as many files as a terabyte has.

use std::path::Path;
use std::sync::Arc;

use phantom_base::Lsn;
use phantom_lsm::{Batch, Direction, Engine, EngineOptions, Keyspace, Result, Span, Visibility};
use phantom_runtime::real::RealClock;
use phantom_vfs::RealFs;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, directory, from, to] = arguments.as_slice() else {
        panic!("usage: scatter_rows DIRECTORY FROM_PREFIX TO_PREFIX");
    };
    let [from, to] =
        [from, to].map(|argument| argument.parse::<u64>().expect("a prefix is a number"));
    let options = EngineOptions {
        ingest_bytes: 1,
        prefix_bytes: usize::MAX,
        ..EngineOptions::new([0; 16], Arc::new(RealClock::new()))
    };
    let engine = Engine::open(Arc::new(RealFs::new(directory)), Path::new(directory), options)?;

    let [start, end, to] = [from, from + 1, to].map(u64::to_be_bytes);
    let span = Span { start: Some(&start), end: Some(&end) };
    let snapshot = engine.snapshot();
    let mut rows = engine.scan_at(
        &snapshot,
        Keyspace::DATA,
        span,
        Visibility::up_to(u64::MAX),
        None,
        Direction::Forward,
    )?;
    let mut copies = Batch::new();
    while let Some(row) = rows.next()? {
        let key = [&to, &row.key[to.len()..]].concat();
        copies.put_at(Keyspace::DATA, &key, row.timestamp, row.value.unwrap_or_default());
    }
    engine.ingest(Keyspace::DATA, &[copies.bytes()], &[], Lsn(0))?;
    engine.sync()
}
