//! Compiles the queries of analyzed text, with BM25 statistics that are summed over a generation.

use phantom_base::{Map, Result};
use tantivy::Term;
use tantivy::query::{
    Bm25StatisticsProvider, EnableScoring, Occur, PhraseQuery, Query, TermQuery, Weight,
};
use tantivy::schema::IndexRecordOption;

use super::phrases::{Phrase, Rarity, Word};
use super::plan::{Boxed, Node};
use super::query::{prefixed, presence, term_of};
use super::terms::{Similar, completions};
use super::{Level, failed, field_of};
use crate::search::bad_request;
use crate::search::mapping::{Field, FieldType, Mapping};
use crate::search::request::Match;

/// The limit on the terms of one text, and on the wordings of a phrase.
const TERMS_MAX: usize = 1_024;
const WORDINGS_MAX: usize = 64;

/// A word of a query's text, or a passage with synonyms of other lengths.
pub(super) struct Slot {
    /// The position behind it.
    end: u32,
    pub wordings: Vec<Vec<Word>>,
}

/// Analyzes the text of a query.
pub(super) fn slots_of(text: &Match, mapping: &Mapping) -> Result<Vec<Slot>> {
    let field = mapping.field(text.field)?;
    let analyzer = match text.analyzer.as_ref().or(field.search_analyzer.as_ref()) {
        Some(given) => mapping.analyzer(given)?,
        None => field.analyzer.clone().map_or_else(|| mapping.analyzer(&"keyword".into()), Ok)?,
    };
    let tokens = analyzer.tokens(&text.text)?;
    if tokens.len() > TERMS_MAX {
        return Err(bad_request(format!("the text of a query has over {TERMS_MAX} terms")));
    }
    let mut slots = Map::<(u32, u16), Map<u16, Vec<Word>>>::new();
    for token in tokens {
        let (position, term) = (token.position, token.text.into_owned());
        let (key, number) = token
            .branch
            .map_or(((position, 1), 0), |branch| ((branch.first, branch.width), branch.number));
        let words = slots.entry(key).or_default().entry(number).or_default();
        match words.last_mut().filter(|word| word.position == position) {
            Some(word) if word.terms.contains(&term) => {}
            Some(word) => word.terms.push(term),
            None => words.push(Word { position, terms: vec![term] }),
        }
    }
    let slot = |((first, width), wordings): ((u32, u16), Map<u16, Vec<Word>>)| Slot {
        end: first + u32::from(width),
        wordings: wordings.into_values().collect(),
    };
    Ok(slots.into_iter().map(slot).collect())
}

/// The wordings of a whole text: one for each choice among those of its slots.
pub(super) fn wordings_of(slots: &[Slot]) -> Result<Vec<Vec<Word>>> {
    // Each wording so far, with the number of positions by which it is longer than the text.
    let mut all: Vec<(Vec<Word>, i32)> = vec![(Vec::new(), 0)];
    for slot in slots {
        if all.len() * slot.wordings.len() > WORDINGS_MAX {
            return Err(bad_request(format!(
                "synonyms give a phrase over {WORDINGS_MAX} wordings"
            )));
        }
        let mut longer = Vec::new();
        for ((before, shift), wording) in all
            .iter()
            .flat_map(|partial| slot.wordings.iter().map(move |wording| (partial, wording)))
        {
            let moved = wording.iter().map(|word| Word {
                position: word.position.saturating_add_signed(*shift),
                terms: word.terms.clone(),
            });
            let end = wording.last().map_or(slot.end, |word| word.position + 1);
            let shift = shift + end.cast_signed() - slot.end.cast_signed();
            longer.push((before.iter().cloned().chain(moved).collect(), shift));
        }
        all = longer;
    }
    let mut all: Vec<_> =
        all.into_iter().map(|(words, _)| words).filter(|words| !words.is_empty()).collect();
    for words in &mut all {
        words.sort_by_key(|word| word.position);
    }
    Ok(all)
}

/// Resolves a `minimum_should_match` for this many terms.
fn minimum_of(text: &str, count: usize) -> Result<usize> {
    let (is_negative, rest) =
        text.trim().strip_prefix('-').map_or((false, text.trim()), |magnitude| (true, magnitude));
    let amount = match rest.strip_suffix('%') {
        Some(percent) => percent.parse::<u16>().map(|percent| count * usize::from(percent) / 100),
        None => rest.parse(),
    };
    let amount =
        amount.map_err(|_| bad_request(format!("invalid minimum_should_match [{text}]")))?;
    Ok(if is_negative { count.saturating_sub(amount) } else { amount }.max(1))
}

/// Compiles queries of one text or keyword field.
pub(super) struct Words<'a> {
    pub at: usize,
    pub field: &'a Field,
    /// The field's level, in each segment that has the field.
    pub levels: Vec<&'a Level>,
    pub has_scores: bool,
}

impl Words<'_> {
    /// Some or all words of a text. If `ends_in_prefix`, the last one stands for all that begin with it.
    pub fn any(&self, text: &Match, slots: &[Slot], ends_in_prefix: bool) -> Result<Node> {
        // Each position of the text matches any of its synonyms.
        let mut nodes = Vec::new();
        for (at, slot) in slots.iter().enumerate() {
            let is_prefix = ends_in_prefix && at + 1 == slots.len();
            let wording = |words: &Vec<Word>| match (&words[..], &text.fuzziness) {
                ([word], _) if is_prefix => {
                    Node::either(word.terms.iter().map(|term| Ok(prefixed(self.at, term))))
                }
                ([word], Some(options)) if word.terms.len() == 1 => {
                    match Similar::new(&word.terms[0], options)? {
                        Some(similar) => self.similar(&similar),
                        None => self.phrase(words.clone(), 0),
                    }
                }
                ([_, _, ..], _) if text.splits_synonyms => {
                    let each = |word: &Word| Ok((Occur::Must, self.phrase(vec![word.clone()], 0)?));
                    Ok(Node::Bool(words.iter().map(each).collect::<Result<_>>()?, 0))
                }
                _ => self.phrase(words.clone(), 0),
            };
            nodes.push(Node::either(slot.wordings.iter().map(wording))?);
        }

        // Require all positions, or a minimum number of them.
        let (occur, minimum) = match &text.minimum {
            _ if nodes.len() < 2 => return Ok(nodes.pop().unwrap_or_else(Node::nothing)),
            _ if text.all => (Occur::Must, 0),
            Some(minimum) => (Occur::Should, minimum_of(minimum, nodes.len())?),
            None => (Occur::Should, 1),
        };
        Ok(Node::Bool(nodes.into_iter().map(|node| (occur, node)).collect(), minimum))
    }

    /// A phrase whose last word stands for the first `count` terms that begin with it.
    pub fn phrase_prefix(&self, mut words: Vec<Word>, slop: u32, count: usize) -> Result<Node> {
        let Some(Word { position, terms: prefixes }) = words.pop() else {
            return Ok(Node::nothing());
        };
        let mut terms = Vec::new();
        for prefix in &prefixes {
            terms.extend(completions(&self.levels, self.at, prefix, count - terms.len())?);
        }
        terms.sort_unstable();
        terms.dedup();
        if words.is_empty() {
            return Node::either(terms.iter().map(|term| self.term(term)));
        }
        words.push(Word { position, terms });
        self.phrase(words, slop)
    }

    pub fn term(&self, term: &str) -> Result<Node> {
        self.phrase(vec![Word { position: 0, terms: vec![term.to_owned()] }], 0)
    }

    /// One word, or a phrase.
    pub fn phrase(&self, words: Vec<Word>, slop: u32) -> Result<Node> {
        if words.len() > 1 && self.field.ty != FieldType::Text {
            return Ok(Node::nothing());
        }
        let all = words.iter().flat_map(|word| &word.terms);
        let statistics = self.has_scores.then(|| self.statistics(all.clone())).transpose()?;
        let is_plain = words.iter().all(|word| word.terms.len() == 1)
            && !(self.has_scores && self.field.expanding_analyzer().is_some());
        let term = |word: &Word| term_of(self.at, &word.terms[0]);
        let query: Boxed = match &words[..] {
            [word] if is_plain => {
                Box::new(TermQuery::new(term(word), IndexRecordOption::WithFreqs))
            }
            [_, _, ..] if is_plain && slop == 0 => {
                let terms = words.iter().map(|word| (word.position as usize, term(word)));
                Box::new(PhraseQuery::new_with_offset(terms.collect()))
            }
            _ => {
                let rarity = statistics.map(|statistics| match &words[..] {
                    [_] => statistics.of_commonest(),
                    _ => statistics.of_all(all.map(|term| term_of(self.at, term))),
                });
                let phrase = Box::new(Phrase::new(words, slop));
                return Ok(Node::Phrase(self.at, phrase, rarity.unwrap_or_default()));
            }
        };
        Ok(Node::Postings(Some(self.at), Box::new(Rescored { query: query.into(), statistics })))
    }

    /// All similar terms are as rare as the commonest, so that a misspelling does not score best.
    fn similar(&self, similar: &Similar) -> Result<Node> {
        let terms = similar.best(&self.levels, self.at)?;
        let rarity = self.statistics(terms.iter().map(|(term, _)| term))?.of_commonest();
        Node::either(terms.into_iter().map(|(term, share)| {
            let phrase = Phrase::new(vec![Word { position: 0, terms: vec![term] }], 0);
            let idf = rarity.idf * share.max(0.0);
            Ok(Node::Phrase(self.at, Box::new(phrase), Rarity { idf, ..rarity }))
        }))
    }

    fn statistics<'t>(&self, terms: impl Iterator<Item = &'t String>) -> Result<Statistics> {
        let mut sum = Statistics::default();
        sum.frequencies.extend(terms.map(|term| (term_of(self.at, term), 0)));
        for level @ Level { searcher, .. } in &self.levels {
            sum.documents += if self.field.ty == FieldType::Text {
                level.count_with_terms(self.at)?
            } else {
                searcher.doc_freq(&presence(self.at)).map_err(failed)?
            };
            sum.tokens += searcher.total_num_tokens(field_of(self.at)).map_err(failed)?;
            for (term, frequency) in &mut sum.frequencies {
                *frequency += searcher.doc_freq(term).map_err(failed)?;
            }
        }
        Ok(sum)
    }
}

/// BM25's statistics for one field of a generation. As in Lucene, they include dead documents.
#[derive(Clone, Debug, Default)]
struct Statistics {
    documents: u64,
    tokens: u64,
    frequencies: Map<Term, u64>,
}

#[expect(clippy::cast_precision_loss, reason = "scores have single precision")]
impl Statistics {
    fn rarity(&self, frequencies: impl Iterator<Item = u64>) -> Rarity {
        let documents = self.documents.max(1) as f32;
        let idf = |count: u64| ((documents - count as f32 + 0.5) / (count as f32 + 0.5)).ln_1p();
        let idf = frequencies.filter(|count| *count > 0).map(idf).sum();
        Rarity { idf, average_length: self.tokens.max(1) as f32 / documents }
    }

    fn of_commonest(&self) -> Rarity {
        self.rarity(self.frequencies.values().copied().max().into_iter())
    }

    fn of_all(&self, terms: impl Iterator<Item = Term>) -> Rarity {
        self.rarity(terms.map(|term| self.frequencies[&term]))
    }
}

impl Bm25StatisticsProvider for Statistics {
    fn total_num_tokens(&self, _: tantivy::schema::Field) -> tantivy::Result<u64> {
        Ok(self.tokens.max(1))
    }

    fn total_num_docs(&self) -> tantivy::Result<u64> {
        Ok(self.documents.max(1))
    }

    fn doc_freq(&self, term: &Term) -> tantivy::Result<u64> {
        Ok(self.frequencies.get(term).copied().unwrap_or(0))
    }
}

/// A query that is scored with given statistics, or not at all.
#[derive(Clone, Debug)]
struct Rescored {
    query: std::sync::Arc<dyn Query>,
    statistics: Option<Statistics>,
}

impl Query for Rescored {
    fn weight(&self, scoring: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        self.query.weight(match (scoring, &self.statistics) {
            (EnableScoring::Enabled { searcher, .. }, Some(statistics)) => {
                EnableScoring::enabled_from_statistics_provider(statistics, searcher)
            }
            (EnableScoring::Enabled { searcher, .. }, None) => {
                EnableScoring::disabled_from_searcher(searcher)
            }
            (disabled, _) => disabled,
        })
    }
}
