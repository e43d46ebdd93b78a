//! The read set of a serializable transaction, which is validated at commit.
//!
//! Its size is bounded: beyond `BYTES_MAX` it collapses into one span from the first key to the last.
//! That can cause a needless serialization failure, but never a wrong result.

use phantom_base::Set;
use phantom_mvcc::Reads;

/// The memory limit of a read set, in bytes.
const BYTES_MAX: usize = 1 << 20;
/// The limit on separate spans. Each write is compared with all of them.
const SPANS_MAX: usize = 64;
/// The memory overhead of a key, in bytes.
const KEY_BYTES: usize = 64;

/// The keys and key spans that a transaction has read.
#[derive(Default)]
pub struct ReadSet {
    keys: Set<Vec<u8>>,
    /// Spans with an inclusive start and an exclusive end.
    spans: Vec<(Vec<u8>, Vec<u8>)>,
    /// The schema keys of the tables that were read. They are never merged into a span.
    tables: Set<Vec<u8>>,
    bytes: usize,
}

impl ReadSet {
    /// Adds keys or a span.
    pub fn add(&mut self, reads: &Reads) {
        match reads {
            Reads::Keys(keys) => {
                for key in keys {
                    if !self.has(key) {
                        self.bytes += key.len() + KEY_BYTES;
                        self.keys.insert(key.clone());
                    }
                }
            }
            Reads::Span(start, end) => {
                let is_in = |(from, to): &(Vec<u8>, Vec<u8>)| from <= start && end <= to;
                if start < end && !self.spans.iter().any(is_in) {
                    self.bytes += start.len() + end.len() + KEY_BYTES;
                    self.spans.push((start.clone(), end.clone()));
                }
            }
        }
        if self.bytes > BYTES_MAX || self.spans.len() > SPANS_MAX {
            self.merge_into_one_span();
        }
    }

    /// Adds a table's schema key. After a schema change, the table's rows may be written under other keys.
    pub fn add_table(&mut self, schema_key: Vec<u8>) {
        self.tables.insert(schema_key);
    }

    /// Whether nothing was read.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.spans.is_empty() && self.tables.is_empty()
    }

    /// Whether the set covers a key, whether or not a row was found under it.
    pub fn has(&self, key: &[u8]) -> bool {
        let is_in =
            |(start, end): &(Vec<u8>, Vec<u8>)| key >= start.as_slice() && key < end.as_slice();
        self.keys.contains(key) || self.tables.contains(key) || self.spans.iter().any(is_in)
    }

    fn merge_into_one_span(&mut self) {
        let after = |mut key: Vec<u8>| {
            key.push(0);
            key
        };
        let keys = std::mem::take(&mut self.keys);
        let ends = [keys.first().cloned(), keys.last().cloned().map(after)];
        if let [Some(first), Some(end)] = ends {
            self.spans.push((first, end));
        }
        let spans = std::mem::take(&mut self.spans);
        let one = spans.into_iter().reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        self.bytes = one.as_ref().map_or(0, |(start, end)| start.len() + end.len() + KEY_BYTES);
        self.spans.extend(one);
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom};

    use super::*;

    #[test]
    fn a_read_set_covers_all_reads_beyond_its_size_limit() {
        for seed in 0..20 {
            let mut random = SeededRandom::new(seed);
            let mut key =
                |bytes: usize| -> Vec<u8> { (0..bytes).map(|_| random.below(256) as u8).collect() };
            let (mut set, mut read) = (ReadSet::default(), Vec::new());
            for _ in 0..300 {
                let (one, start, end) = (key(8_000), key(2), key(2));
                set.add(&Reads::Keys(vec![one.clone()]));
                if seed % 2 == 0 {
                    set.add(&Reads::Span(start.clone(), end.clone()));
                    read.extend((start < end).then_some(start));
                }
                read.push(one);
                assert!(set.bytes <= BYTES_MAX && set.spans.len() <= SPANS_MAX);
            }
            assert!(read.iter().all(|key| set.has(key)), "seed {seed}");
        }
    }

    #[test]
    fn a_read_set_excludes_keys_that_were_not_read() {
        let mut set = ReadSet::default();
        set.add(&Reads::Keys(vec![b"b".to_vec()]));
        set.add(&Reads::Span(b"d".to_vec(), b"f".to_vec()));
        let had: Vec<bool> = [b"a", b"b", b"c", b"d", b"e", b"f"].map(|key| set.has(key)).into();
        assert_eq!(had, [false, true, false, true, true, false]);
    }
}
