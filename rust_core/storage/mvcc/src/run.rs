//! *Runs*: many new rows of one relation, sorted and compressed, that are written as intents.
//!
//! A worker builds a run once. Its rows have no timestamp yet, so the leader logs it without reading
//! it. Replicas expand it when they apply its entry.
//!
//! ```text
//! run   set u32 | relation u32 | compressed pairs      big endian; `phantom_base::sorted`, `compress_ops`
//! ```

use phantom_base::Timestamp;
use phantom_base::sorted::SortedReader;
use phantom_base::sync::Arc;
use phantom_lsm::{Batch, Keyspace, compress_ops, decompress_ops};

use crate::key::{DATA, KEY_BYTES_MAX, RelationId, value_of};

/// The limit on a run's size as a batch. Only a run with a very large row comes near it.
const BYTES_MAX: usize = phantom_lsm::VALUE_BYTES_MAX;
/// The bytes that a row takes in a batch, apart from its key columns and its own bytes.
const ROW_OVERHEAD_BYTES: usize = 31;

/// An encoded run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run(pub Arc<[u8]>);

impl Run {
    /// Compresses the output of a `SortedWriter`: key columns, each with its row.
    pub fn new(relation: RelationId, pairs: Vec<u8>) -> Self {
        Self([&relation.prefix()[..], &compress_ops(pairs)].concat().into())
    }

    /// The relation of its rows; `None` if the run is too short to name one.
    pub fn relation(&self) -> Option<RelationId> {
        self.0.first_chunk().map(RelationId::of_prefix)
    }
}

/// Whether an encoded run is well formed, its keys ascend, and it fits a batch.
pub fn is_valid(run: &[u8]) -> bool {
    let (mut last, mut bytes) = (Vec::new(), 0);
    let check = |key: &[u8], row: &[u8]| {
        bytes += ROW_OVERHEAD_BYTES + key.len() + row.len();
        let is_valid = key > last.as_slice() && key.len() <= KEY_BYTES_MAX && bytes <= BYTES_MAX;
        key.clone_into(&mut last);
        is_valid
    };
    visit(run, check).is_some()
}

/// Adds the rows of a valid run to `ops`, as versions at `at`. Returns `None` if it does not decode.
pub fn expand(run: &[u8], at: Timestamp, ops: &mut Batch) -> Option<()> {
    let (prefix, flags) = (RelationId::of_prefix(run.first_chunk()?).key(&[]), value_of(&[]));
    visit(run, |key, row| {
        ops.put_parts_at(Keyspace(DATA), [&prefix, key], at.0, [&flags, row]);
        true
    })
}

/// Passes each row to `accept`. Returns `None` if that refuses one, or the run does not decode.
fn visit(run: &[u8], mut accept: impl FnMut(&[u8], &[u8]) -> bool) -> Option<()> {
    let (_relation, compressed) = run.split_first_chunk::<8>()?;
    let mut pairs = SortedReader::new(decompress_ops(compressed).ok()?);
    while pairs.advance().ok()? {
        accept(pairs.key(), pairs.value()).then_some(())?;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use phantom_base::sorted::SortedWriter;

    use super::*;

    const RELATION: RelationId = RelationId { set: 3, number: 16_385 };

    fn run_of(keys: &[&[u8]]) -> Run {
        let mut pairs = SortedWriter::default();
        for key in keys {
            pairs.push(key, b"row");
        }
        Run::new(RELATION, pairs.take())
    }

    #[test]
    fn a_run_expands_to_the_puts_of_its_rows() {
        let (run, mut expected) = (run_of(&[b"aa", b"ab"]), Batch::new());
        for key in [b"aa", b"ab"] {
            expected.put_at(Keyspace(DATA), &RELATION.key(key), 9, &value_of(b"row"));
        }
        let mut ops = Batch::new();
        assert_eq!(expand(&run.0, Timestamp(9), &mut ops), Some(()));
        assert_eq!((ops.bytes(), run.relation()), (expected.bytes(), Some(RELATION)));
    }

    #[test]
    fn a_truncated_or_unsorted_run_is_refused() {
        let is_refused = |run: &[u8]| !is_valid(run);
        assert!(is_refused(&run_of(&[b"b", b"a"]).0) && is_refused(&run_of(&[b"a", b"a"]).0));
        let run = run_of(&[b"aa", b"ab"]);
        assert!(is_valid(&run.0));
        assert!(is_refused(&run.0[..run.0.len() - 1]) && is_refused(&run.0[..7]));
    }
}
