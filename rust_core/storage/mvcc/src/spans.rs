//! A set of keys of bounded size, for the reads and writes that SERIALIZABLE compares.
//!
//! Beyond its limit, the largest relations are each reduced to one span. That can cause a needless serialization
//! failure, but never a wrong result, and never a conflict between different tables.

use std::ops::Bound::{Excluded, Included, Unbounded};

use phantom_base::{Map, mutant};

use crate::key::RelationId;

/// The size up to which a set is exact.
const BYTES_MAX: usize = 1 << 20;
/// Longer bounds are rounded outwards. A search value can be far longer than any key.
const BOUND_BYTES_MAX: usize = 1 << 10;
/// The memory overhead of a span.
const SPAN_BYTES: usize = 64;

/// Disjoint spans of storage keys, each with an inclusive start and an exclusive end.
#[derive(Clone, Debug, Default)]
pub struct KeySpans {
    ends: Map<Vec<u8>, Vec<u8>>,
    bytes: usize,
    /// The size after the last reduction. With very many relations, that can exceed the limit.
    reduced_bytes: usize,
}

fn size_of_span(start: &[u8], end: &[u8]) -> usize {
    start.len() + end.len() + SPAN_BYTES
}

fn rounded_down(start: Vec<u8>) -> Vec<u8> {
    start.get(..BOUND_BYTES_MAX).map(<[u8]>::to_vec).unwrap_or(start)
}

fn rounded_up(end: Vec<u8>) -> Vec<u8> {
    let prefix = end.get(..BOUND_BYTES_MAX).filter(|prefix| prefix.len() < end.len());
    match prefix.and_then(|prefix| prefix.iter().rposition(|byte| *byte < u8::MAX)) {
        Some(at) => [&end[..at], &[end[at] + 1]].concat(),
        None => end,
    }
}

fn relation_of(key: &[u8]) -> Option<RelationId> {
    RelationId::parse(key).map(|(relation, _)| relation)
}

impl KeySpans {
    /// Adds one key.
    pub fn add_key(&mut self, key: &[u8]) {
        if !self.has(key) {
            self.add(key.to_vec(), [key, &[0]].concat());
        }
    }

    /// Adds a span, which may be empty.
    pub fn add(&mut self, start: Vec<u8>, end: Vec<u8>) {
        if start < end {
            self.insert(rounded_down(start), rounded_up(end));
        }
        if self.bytes > BYTES_MAX.max(2 * self.reduced_bytes) {
            self.reduce();
        }
    }

    /// Adds one span for each relation among sorted keys, from its first key to its last.
    pub fn add_bounds<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) {
        let mut keys = keys.peekable();
        while let Some(first) = keys.next() {
            let relation = relation_of(first);
            let others = std::iter::from_fn(|| keys.next_if(|key| relation_of(key) == relation));
            self.add(first.to_vec(), [others.last().unwrap_or(first), &[0]].concat());
        }
    }

    /// Whether it has no key.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Whether a span has this key.
    pub fn has(&self, key: &[u8]) -> bool {
        let last = self.ends.range::<[u8], _>((Unbounded, Included(key))).next_back();
        last.is_some_and(|(_, end)| key < end.as_slice())
    }

    /// Whether it has a key of `start..end`, which must not be empty.
    pub fn has_any(&self, start: &[u8], end: &[u8]) -> bool {
        self.last_overlap(start, end).is_some()
    }

    /// Whether two sets share a key.
    pub fn overlaps(&self, other: &Self) -> bool {
        other.ends.iter().any(|(start, end)| self.has_any(start, end))
    }

    /// The spans that start with a prefix, in order.
    pub fn under(&self, prefix: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        let from = self.ends.range::<[u8], _>((Included(prefix), Unbounded));
        let spans = from.take_while(|(start, _)| start.starts_with(prefix));
        spans.map(|(start, end)| (start.clone(), end.clone())).collect()
    }

    /// Like `under`, and removes those spans.
    pub fn take_under(&mut self, prefix: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        let spans = self.under(prefix);
        for (start, _) in &spans {
            self.remove(start);
        }
        spans
    }

    /// The start of the last span that overlaps `start..end`.
    fn last_overlap(&self, start: &[u8], end: &[u8]) -> Option<&Vec<u8>> {
        let (from, to) = self.ends.range::<[u8], _>((Unbounded, Excluded(end))).next_back()?;
        (start < to.as_slice()).then_some(from)
    }

    /// Removes the span with this start, and returns its end.
    fn remove(&mut self, start: &[u8]) -> Vec<u8> {
        let end = self.ends.remove(start).expect("the span is in the set");
        self.bytes -= size_of_span(start, &end);
        end
    }

    /// Spans that only touch stay apart, since they may belong to different relations.
    fn insert(&mut self, mut start: Vec<u8>, mut end: Vec<u8>) {
        while let Some(from) = self.last_overlap(&start, &end).cloned() {
            end = end.max(self.remove(&from));
            start = start.min(from);
        }
        self.bytes += size_of_span(&start, &end);
        self.ends.insert(start, end);
    }

    /// Merges the spans of the largest relations, until half of the limit is free.
    fn reduce(&mut self) {
        let mut sizes: Map<RelationId, usize> = Map::new();
        for (start, end) in &self.ends {
            // Each schema key stands for a different table, so schema keys are never merged.
            if let Some(relation) =
                relation_of(start).filter(|relation| *relation != RelationId::schema(relation.set))
            {
                *sizes.entry(relation).or_default() += size_of_span(start, end);
            }
        }
        let mut by_size: Vec<_> = sizes.into_iter().collect();
        by_size.sort_by_key(|(_, bytes)| *bytes);

        while self.bytes > BYTES_MAX / 2
            && let Some((relation, _)) = by_size.pop()
        {
            let prefix: &[u8] =
                if mutant!("reads_merged_across_tables") { &[] } else { &relation.prefix() };
            let spans =
                self.take_under(prefix).into_iter().skip(mutant!("merged_reads_lose_keys").into());
            if let Some((start, end)) = spans.reduce(|(start, _), (_, end)| (start, end)) {
                self.insert(start, end);
            }
        }
        self.reduced_bytes = self.bytes;
    }
}

impl Extend<(Vec<u8>, Vec<u8>)> for KeySpans {
    fn extend<T: IntoIterator<Item = (Vec<u8>, Vec<u8>)>>(&mut self, spans: T) {
        for (start, end) in spans {
            self.add(start, end);
        }
    }
}

impl IntoIterator for KeySpans {
    type Item = (Vec<u8>, Vec<u8>);
    type IntoIter = <Map<Vec<u8>, Vec<u8>> as IntoIterator>::IntoIter;

    fn into_iter(self) -> Self::IntoIter {
        self.ends.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom};

    use super::*;

    #[test]
    fn a_small_set_has_exactly_its_keys() {
        for seed in 0..50 {
            let mut random = SeededRandom::new(seed);
            let mut spans = KeySpans::default();
            let mut model = [false; 100];
            for _ in 0..20 {
                let start = random.below(90) as u8;
                let end = start + random.below(9) as u8;
                spans.add(vec![start], vec![end]);
                model[start.into()..end.into()].fill(true);
            }
            for (key, pair) in (0..).zip(model.windows(2)) {
                assert_eq!(spans.has(&[key]), pair[0], "seed {seed}");
                assert_eq!(spans.has_any(&[key], &[key + 2]), pair.contains(&true), "seed {seed}");
            }
        }
    }

    #[test]
    fn a_very_long_key_takes_little_space() {
        for byte in [7, u8::MAX] {
            let key = RelationId { set: 1, number: 100 }.key(&vec![byte; 2 * BYTES_MAX]);
            let mut spans = KeySpans::default();
            spans.add_key(&key);
            assert!(spans.has(&key));
            assert!(spans.bytes <= 2 * BOUND_BYTES_MAX + SPAN_BYTES);
        }
    }

    #[test]
    fn a_large_set_is_merged_only_within_its_largest_relations() {
        let key = |number, row: u32| RelationId { set: 1, number }.key(&row.to_be_bytes());
        let large = (0..20_000).flat_map(|row| [key(100, row * 2), key(102, row * 2)]);
        let keys: Vec<_> = [key(101, 1), key(101, 3)].into_iter().chain(large).collect();
        let mut spans = KeySpans::default();
        for key in &keys {
            spans.add_key(key);
            assert!(spans.bytes <= BYTES_MAX);
        }
        assert!(keys.iter().all(|key| spans.has(key)));
        assert!(!spans.has(&key(101, 2)));
    }
}
