//! Matches and scores the queries for which tantivy differs from Lucene: phrases with slop, and
//! words with several terms.

use phantom_base::Result;
use tantivy::fieldnorm::FieldNormReader;
use tantivy::postings::{Postings, SegmentPostings};
use tantivy::schema::IndexRecordOption;
use tantivy::{DocSet, TERMINATED};

use super::sets::Scored;
use super::{Level, failed, field_of, query::term_of};

/// The parameters of BM25.
const K1: f32 = 1.2;
const B: f32 = 0.75;

/// One position of a phrase, and the terms that may be there.
#[derive(Clone, Debug)]
pub(super) struct Word {
    pub position: u32,
    pub terms: Vec<String>,
}

/// One word, or several in order.
pub(super) struct Phrase {
    words: Vec<Word>,
    slop: u32,
    /// For each word, the others with which it shares a term.
    repeats: Vec<Vec<usize>>,
}

/// The factors of a phrase's score.
#[derive(Clone, Copy, Default)]
pub(super) struct Rarity {
    pub idf: f32,
    pub average_length: f32,
}

impl Phrase {
    pub fn new(words: Vec<Word>, slop: u32) -> Self {
        let shares = |a: &Word, b: &Word| a.terms.iter().any(|term| b.terms.contains(term));
        let others = |at: usize| {
            let others = (0..words.len()).filter(|other| slop > 0 && *other != at);
            others.filter(|other| shares(&words[at], &words[*other])).collect()
        };
        Self { repeats: (0..words.len()).map(others).collect(), words, slop }
    }

    pub fn words(&self) -> &[Word] {
        &self.words
    }

    /// Reports each occurrence: its distance from an exact one, and the position of each word. `lists` has the
    /// ascending positions of each word's terms in a document.
    pub fn find(&self, lists: &[Vec<u32>], on_match: &mut dyn FnMut(u32, &[u32])) {
        if lists.iter().any(Vec::is_empty) {
            return;
        }
        if self.slop > 0 && lists.len() > 1 {
            return Window { phrase: self, lists, next: vec![0; lists.len()] }.slide(on_match);
        }
        let (first, mut positions) = (self.words[0].position, Vec::with_capacity(lists.len()));
        for start in &lists[0] {
            positions.clear();
            let wanted = self.words.iter().map(|word| start + (word.position - first)).zip(lists);
            positions
                .extend(wanted.map_while(|(at, list)| list.binary_search(&at).and(Ok(at)).ok()));
            if positions.len() == lists.len() {
                on_match(0, &positions);
            }
        }
    }

    /// The matching documents of a level.
    #[expect(clippy::cast_precision_loss, reason = "scores have single precision")]
    pub fn search(&self, level: &Level, field: usize, rarity: Rarity) -> Result<Scored> {
        // Open the postings of each word. A single word needs no positions.
        let index = level.reader().inverted_index(field_of(field)).map_err(failed)?;
        let (is_word, mut words) = (self.words.len() == 1, Vec::new());
        let option = if is_word {
            IndexRecordOption::WithFreqs
        } else {
            IndexRecordOption::WithFreqsAndPositions
        };
        for word in &self.words {
            let all =
                word.terms.iter().map(|text| index.read_postings(&term_of(field, text), option));
            let all = all.filter_map(std::result::Result::transpose);
            words.push(all.collect::<std::io::Result<Vec<_>>>().map_err(failed)?);
        }

        // Score each document that has all words with BM25. Closer matches count more.
        let norms =
            level.reader().fieldnorms_readers().get_field(field_of(field)).map_err(failed)?;
        let lengths = if norms.is_some() { level.column(field)? } else { None };
        let (mut matches, mut lists, mut from) = (Vec::new(), vec![Vec::new(); words.len()], 0);
        while let Some(doc) = next_common(&mut words, from) {
            let mut frequency = 0.0;
            for (terms, list) in words.iter_mut().zip(&mut lists) {
                list.clear();
                for term in terms.iter_mut().filter(|postings| postings.doc() == doc) {
                    if is_word {
                        frequency += term.term_freq() as f32;
                    } else {
                        term.append_positions_with_offset(0, list);
                    }
                }
                list.sort_unstable();
            }
            self.find(&lists, &mut |distance, _| frequency += 1.0 / (1.0 + distance as f32));
            // Unlike tantivy's norms, the column counts the terms of one position as one.
            let counted = lengths.map(|column| column.doc_values(doc).sum::<u64>() as u32);
            let id = counted.map(FieldNormReader::fieldnorm_to_id);
            let id = id.or(norms.as_ref().map(|reader| reader.fieldnorm_id(doc)));
            let length = id.map_or(1, FieldNormReader::id_to_fieldnorm) as f32;
            let norm = K1 * (1.0 - B + B * length / rarity.average_length.max(f32::MIN_POSITIVE));
            if frequency > 0.0 {
                matches.push((doc, rarity.idf * (1.0 + K1) * frequency / (frequency + norm)));
            }
            from = doc + 1;
        }
        Ok(Scored::new(matches))
    }
}

/// Advances all postings to the first document from `doc` on that has a term of each word.
fn next_common(words: &mut [Vec<SegmentPostings>], mut doc: u32) -> Option<u32> {
    loop {
        let start = doc;
        for terms in words.iter_mut() {
            let seek = |postings: &mut SegmentPostings| {
                if postings.doc() < doc { postings.seek(doc) } else { postings.doc() }
            };
            doc = terms.iter_mut().map(seek).min().filter(|next| *next != TERMINATED)?;
        }
        if doc == start {
            return Some(doc);
        }
    }
}

/// One position of each word of a phrase. The distance of an occurrence is the spread of the starts that those imply.
struct Window<'a> {
    phrase: &'a Phrase,
    lists: &'a [Vec<u32>],
    /// For each word, the index in its list.
    next: Vec<usize>,
}

impl Window<'_> {
    fn position(&self, word: usize) -> u32 {
        self.lists[word][self.next[word]]
    }

    /// Where the phrase begins according to each word, and the word.
    fn starts(&self) -> impl Iterator<Item = (i64, usize)> {
        let words = self.phrase.words.iter().enumerate();
        words.map(|(at, word)| (i64::from(self.position(at)) - i64::from(word.position), at))
    }

    /// Moves a word to its next position; `None` if it has none.
    fn step(&mut self, word: usize) -> Option<()> {
        self.next[word] += 1;
        (self.next[word] < self.lists[word].len()).then_some(())
    }

    /// While a word shares its position with a repetition, moves the later of the two on.
    fn separate(&mut self, mut word: usize) -> Option<()> {
        let repeats = &self.phrase.repeats;
        while let Some(other) =
            repeats[word].iter().find(|repeat| self.position(**repeat) == self.position(word))
        {
            word = word.max(*other);
            self.step(word)?;
        }
        Some(())
    }

    /// Moves the word that lags most until it has passed the next one, and reports the narrowest window meanwhile.
    fn slide(mut self, on_match: &mut dyn FnMut(u32, &[u32])) {
        let count = self.lists.len();
        let mut is_open = (0..count).all(|word| self.separate(word).is_some());
        let mut positions = Vec::with_capacity(count);
        while is_open {
            let Some((_, word)) = self.starts().min() else { return };
            let second = self
                .starts()
                .filter(|(_, other)| *other != word)
                .min()
                .map_or(0, |(start, _)| start);
            let mut least = i64::MAX;
            while is_open {
                let start = self.starts().nth(word).map_or(0, |(start, _)| start);
                if start > second {
                    break;
                }
                let spread = self.starts().max().map_or(0, |(latest, _)| latest) - start;
                if spread < least {
                    least = spread;
                    positions.clear();
                    positions.extend((0..count).map(|word| self.position(word)));
                }
                is_open = self.step(word).and_then(|()| self.separate(word)).is_some();
            }
            if let Some(distance) =
                u32::try_from(least).ok().filter(|distance| *distance <= self.phrase.slop)
            {
                on_match(distance, &positions);
            }
        }
    }
}
