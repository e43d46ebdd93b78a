//! Merges the encoded chunks of a round into large sorted parts for each group, on a SQL worker.

use std::collections::VecDeque;

use phantom_base::{Error, Result, mutant, sqlstate};
use phantom_executor::RowWrite;
use phantom_gateway::{Round, RoundPart};
use phantom_leader::work::{NewRow, RowLock, SortedRows};
use phantom_memory::Share;
use phantom_mvcc::key::{RelationId, group_of_set};

use super::encode::Encoded;

/// The parents that one request locks. Each costs the leader a lock and a lookup.
const PARENTS_MAX: usize = 4_096;

/// A merge in progress.
pub struct Merger {
    /// Each chunk, with the position of its first row that is not merged yet.
    chunks: Vec<(Encoded, usize)>,
    part_bytes: usize,
    round: Round,
}

impl Merger {
    /// Starts to merge chunks into parts of at most about `part_bytes`, which `memory` is charged for.
    pub fn new(chunks: Vec<Encoded>, part_bytes: usize, memory: Share) -> Self {
        let chunks = chunks.into_iter().map(|chunk| (chunk, 0)).collect();
        Self { chunks, part_bytes, round: Round { memory, ..Round::default() } }
    }

    /// Merges the rows of one group. Returns the round after the last.
    ///
    /// # Errors
    /// `23505` if two chunks have the same key, and `53200`.
    pub fn step(&mut self) -> Result<Option<Round>> {
        let firsts = self.chunks.iter().filter_map(|(chunk, next)| chunk.rows.get(*next));
        let Some(set) = firsts.map(|new| set_of(new.key)).min() else {
            return self.finish().map(Some);
        };
        let (mut rows, prefix) = (Vec::new(), set.to_be_bytes());
        for (chunk, next) in &mut self.chunks {
            while let Some(new) = chunk.rows.get(*next).filter(|new| new.key.starts_with(&prefix)) {
                rows.push(new);
                *next += 1;
            }
        }
        // This sort merges the runs that it finds.
        rows.sort_by(|a, b| a.key.cmp(b.key));
        if !rows.is_sorted_by(|a, b| a.key < b.key) && !mutant!("load_repeats_a_key") {
            return Err(Error::new(sqlstate::UNIQUE_VIOLATION, "two chunks have the same key"));
        }
        let bytes: usize = rows.iter().map(|new| new.entry_bytes()).sum();
        let buffered = rows.iter().map(|new| RowWrite::OWN_BYTES + new.key.len() + new.row.len());
        self.round.memory.grow(bytes)?;
        self.round.entry_bytes += bytes;
        self.round.buffered_bytes += buffered.sum::<usize>();
        self.round.parts.insert(group_of_set(set), cut(&rows, bytes, self.part_bytes));
        Ok(None)
    }

    /// Adds the parents, each once, and the chunks' counts.
    fn finish(&mut self) -> Result<Round> {
        let (mut round, mut parents) = (std::mem::take(&mut self.round), Vec::new());
        for (chunk, _) in std::mem::take(&mut self.chunks) {
            round.count += chunk.count;
            round.last_values = round.last_values.then(chunk.allocated);
            parents.extend(chunk.parents);
            drop(chunk.memory);
        }
        parents.sort_by(|a, b| a.key.cmp(&b.key));
        parents.dedup_by(|a, b| a.key == b.key);
        round.memory.grow(parents.iter().map(RowLock::size_bytes).sum())?;
        for set_parents in parents.chunk_by(|a, b| set_of(&a.key) == set_of(&b.key)) {
            let parts = round.parts.entry(group_of_set(set_of(&set_parents[0].key))).or_default();
            parts.resize_with(
                parts.len().max(set_parents.len().div_ceil(PARENTS_MAX)),
                RoundPart::default,
            );
            for (part, parents) in parts.iter_mut().zip(set_parents.chunks(PARENTS_MAX)) {
                part.parents = parents.to_vec();
            }
        }
        Ok(round)
    }
}

fn set_of(key: &[u8]) -> u32 {
    RelationId::parse(key).expect("a whole key begins with its relation").0.set
}

/// Cuts rows of `bytes` in total into parts of about equal size. Only a single row may exceed `part_bytes`.
fn cut(mut rows: &[NewRow<'_>], bytes: usize, part_bytes: usize) -> VecDeque<RoundPart> {
    let even_bytes = bytes.div_ceil(bytes.div_ceil(part_bytes));
    let mut parts = VecDeque::new();
    while !rows.is_empty() {
        let mut bytes = 0;
        let fits = |new: &&NewRow<'_>| {
            let fits = bytes == 0 || bytes < even_bytes && bytes + new.entry_bytes() <= part_bytes;
            bytes += if fits { new.entry_bytes() } else { 0 };
            fits
        };
        let (taken, rest) = rows.split_at(rows.iter().take_while(fits).count());
        let mut part = SortedRows::with_capacity(taken.len(), bytes);
        for new in taken {
            part.push(&[], *new);
        }
        parts.push_back(RoundPart { rows: part, parents: Vec::new() });
        rows = rest;
    }
    parts
}

#[cfg(test)]
mod tests {
    use phantom_mvcc::SortedKeys;

    use super::*;

    /// A chunk with these keys, each in the set that its parity gives.
    fn chunk(keys: impl Iterator<Item = u32>) -> Encoded {
        let mut rows = SortedRows::default();
        for key in keys {
            let key = RelationId { set: 1 + key % 2, number: 20_000 }.key(&key.to_be_bytes());
            rows.push(&[], NewRow { key: &key, row: &[0; 65], is_unique: true });
        }
        rows.sort();
        let (count, (parents, drawn, memory)) = (rows.count() as u64, Default::default());
        Encoded { rows, parents, count, allocated: drawn, memory }
    }

    fn merged(chunks: Vec<Encoded>, part_bytes: usize) -> Result<Round> {
        let mut merger = Merger::new(chunks, part_bytes, Share::default());
        std::iter::repeat_with(|| merger.step()).find_map(Result::transpose).unwrap()
    }

    #[test]
    fn each_group_gets_its_rows_in_key_order_in_even_parts() {
        let chunks = (0..3).map(|first| chunk((first..1_000).step_by(3))).collect();
        let round = merged(chunks, 20_000).unwrap();
        assert_eq!((round.count, round.entry_bytes), (1_000, 100_000));
        for parts in round.parts.values() {
            let counts: Vec<usize> = parts.iter().map(|part| part.rows.count()).collect();
            assert_eq!(counts, [167, 167, 166]);
            assert!(parts.iter().flat_map(|part| part.rows.iter()).is_sorted_by_key(|row| row.key));
        }
        assert_eq!(round.parts.len(), 2);
    }

    #[test]
    fn a_key_in_two_chunks_is_refused() {
        let error = merged(vec![chunk(0..10), chunk(9..20)], 1).unwrap_err();
        assert_eq!(error.sqlstate, sqlstate::UNIQUE_VIOLATION);
    }
}
