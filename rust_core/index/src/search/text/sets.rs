//! Sets of a segment's documents, as bitmaps. Filters on columns are evaluated on these, 64 documents at a time.

/// Some documents of a segment.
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
