//! Sets of a segment's documents, as bitmaps. Filters on columns are evaluated on these, 64 documents at a time.

use phantom_base::sync::Arc;
use tantivy::query::{
    BitSetDocSet, ConstScorer, EnableScoring, Explanation, Query, Scorer, Weight,
};
use tantivy::{BitSet, DocSet, SegmentReader, TERMINATED};

/// Some documents of a segment.
#[derive(Clone)]
pub struct RowSet {
    words: Vec<u64>,
}

impl RowSet {
    /// The empty set, for a segment of `row_count` documents.
    pub(super) fn new(row_count: usize) -> Self {
        Self { words: vec![0; row_count.div_ceil(64)] }
    }

    /// The set in which bit `n` of word `m` is document `64 * m + n`.
    pub(super) fn of_words(words: Vec<u64>) -> Self {
        Self { words }
    }

    #[inline]
    pub fn contains(&self, doc: u32) -> bool {
        self.words[doc as usize / 64] >> (doc % 64) & 1 == 1
    }

    pub(super) fn len(&self) -> usize {
        self.words.iter().map(|word| word.count_ones() as usize).sum()
    }

    pub(super) fn insert_all(&mut self, docs: impl IntoIterator<Item = u32>) {
        docs.into_iter().for_each(|doc| self.words[doc as usize / 64] |= 1 << (doc % 64));
    }

    /// Keeps the documents that are in `other`, or with `is_negated` those that are not.
    pub(super) fn intersect(&mut self, other: &Self, is_negated: bool) {
        let flip = if is_negated { u64::MAX } else { 0 };
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word &= other ^ flip);
    }

    /// Appends documents from the word `next` on, until `docs` has at least `count`. Returns the following word.
    pub(super) fn read(&self, mut next: usize, count: usize, docs: &mut Vec<u32>) -> usize {
        while docs.len() < count && next < self.words.len() {
            let (mut word, first) = (self.words[next], next as u32 * 64);
            docs.extend((0..word.count_ones()).map(|_| {
                let doc = first + word.trailing_zeros();
                word &= word.wrapping_sub(1);
                doc
            }));
            next += 1;
        }
        next
    }
}

/// A query for given documents of one segment, with a score of 1.
#[derive(Clone)]
pub(super) struct Fixed(pub Arc<BitSet>);

impl std::fmt::Debug for Fixed {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{} documents", self.0.len())
    }
}

impl Query for Fixed {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for Fixed {
    fn scorer(&self, _: &SegmentReader, boost: f32) -> tantivy::Result<Box<dyn Scorer>> {
        Ok(Box::new(ConstScorer::new(BitSetDocSet::from(BitSet::clone(&self.0)), boost)))
    }

    fn explain(&self, _: &SegmentReader, _: u32) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("a set of documents", 1.0))
    }
}

/// A query for given documents of one segment, in ascending order and each with its score.
#[derive(Clone, Debug, Default)]
pub(super) struct Scored(Arc<Vec<(u32, f32)>>);

impl Scored {
    pub fn new(matches: Vec<(u32, f32)>) -> Self {
        Self(Arc::new(matches))
    }
}

impl Query for Scored {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for Scored {
    fn scorer(&self, _: &SegmentReader, boost: f32) -> tantivy::Result<Box<dyn Scorer>> {
        Ok(Box::new(Cursor { matches: Arc::clone(&self.0), next: 0, boost }))
    }

    fn explain(&self, _: &SegmentReader, _: u32) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("a list of documents", 1.0))
    }
}

struct Cursor {
    matches: Arc<Vec<(u32, f32)>>,
    next: usize,
    boost: f32,
}

impl DocSet for Cursor {
    fn advance(&mut self) -> u32 {
        self.next = self.matches.len().min(self.next + 1);
        self.doc()
    }

    fn seek(&mut self, target: u32) -> u32 {
        self.next += self.matches[self.next..].partition_point(|(doc, _)| *doc < target);
        self.doc()
    }

    fn doc(&self) -> u32 {
        self.matches.get(self.next).map_or(TERMINATED, |(doc, _)| *doc)
    }

    fn size_hint(&self) -> u32 {
        self.matches.len() as u32
    }
}

impl Scorer for Cursor {
    fn score(&mut self) -> f32 {
        self.matches.get(self.next).map_or(0.0, |(_, score)| score * self.boost)
    }
}
