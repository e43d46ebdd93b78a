//! Finds the parts of a text that a query matches, for highlighting. The text is analyzed again.

use std::borrow::Cow;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use tantivy_fst::Regex;

use super::phrases::Phrase;
use super::terms::{Similar, accepts, regex_of};
use super::words::{slots_of, wordings_of};
use crate::search::bad_request;
use crate::search::mapping::Mapping;
use crate::search::request::{Match, Query};

/// The matching rule of a leaf query.
enum Leaf {
    Terms(Set<String>),
    Prefix(String),
    Pattern(Regex),
    Similar(Similar),
    /// With whether its last word is a prefix.
    Phrase(Phrase, bool),
}

/// The leaves of one query, each with its field.
pub struct Highlighter {
    mapping: Arc<Mapping>,
    leaves: Vec<(usize, Leaf)>,
}

impl Highlighter {
    /// Takes the JSON of a request's query.
    ///
    /// # Errors
    /// `22023` if it is invalid.
    pub fn new(mapping: Arc<Mapping>, query: &[u8]) -> Result<Self> {
        let query = serde_json::from_slice(query)
            .map_err(|error| bad_request(format!("invalid search request: {error}")))?;
        let mut highlighter = Self { mapping, leaves: Vec::new() };
        highlighter.add(&query)?;
        Ok(highlighter)
    }

    fn add(&mut self, query: &Query) -> Result<()> {
        let (field, leaf) = match query {
            Query::Term { field, value } => (field, Leaf::Terms([value.clone()].into())),
            Query::Terms { field, values } => {
                let texts = values.iter().filter_map(|value| value.as_str().map(str::to_owned));
                (field, Leaf::Terms(texts.collect()))
            }
            Query::Prefix { field, value } => (field, Leaf::Prefix(value.clone())),
            Query::Pattern { field, pattern } => (field, Leaf::Pattern(regex_of(pattern)?)),
            Query::Match(text) | Query::Fuzzy(text) => return self.add_words(text, false),
            Query::BoolPrefix(text) => return self.add_words(text, true),
            Query::Phrase(text) | Query::PhrasePrefix(text) => {
                let has_prefix = matches!(query, Query::PhrasePrefix(_));
                for words in wordings_of(&slots_of(text, &self.mapping)?)? {
                    let phrase = Phrase::new(words, text.slop);
                    self.leaves.push((text.field, Leaf::Phrase(phrase, has_prefix)));
                }
                return Ok(());
            }
            Query::Bool(clauses) => {
                let mut wanted = clauses.must.iter().chain(&clauses.filter).chain(&clauses.should);
                return wanted.try_for_each(|query| self.add(query));
            }
            Query::Best { queries, .. } => {
                return queries.iter().try_for_each(|query| self.add(query));
            }
            Query::Constant { query }
            | Query::Boost { query, .. }
            | Query::Nested { query, .. }
            | Query::Functions { query, .. } => return self.add(query),
            _ => return Ok(()),
        };
        self.leaves.push((*field, leaf));
        Ok(())
    }

    fn add_words(&mut self, text: &Match, ends_in_prefix: bool) -> Result<()> {
        let slots = slots_of(text, &self.mapping)?;
        let count = slots.len();
        for (at, slot) in slots.into_iter().enumerate() {
            for words in slot.wordings {
                let fuzziness = text.fuzziness.as_ref().filter(|_| words.len() == 1);
                let similar = fuzziness
                    .map(|options| Similar::new(&words[0].terms[0], options))
                    .transpose()?;
                let is_prefix = ends_in_prefix && at + 1 == count;
                let leaf = match similar.flatten().filter(|_| !is_prefix) {
                    Some(similar) => Leaf::Similar(similar),
                    None => Leaf::Phrase(Phrase::new(words, 0), is_prefix),
                };
                self.leaves.push((text.field, leaf));
            }
        }
        Ok(())
    }

    /// The matching terms in a value of a field, by ascending offset: start and end in bytes, and the term. Only
    /// leaves of that field count, unless `takes_any_field`.
    pub fn marks(
        &self,
        at: usize,
        text: &str,
        takes_any_field: bool,
    ) -> Result<Vec<(u32, u32, String)>> {
        let own = self.leaves.iter().filter(|(field, _)| takes_any_field || *field == at);
        let leaves: Vec<&Leaf> = own.map(|(_, leaf)| leaf).collect();
        if leaves.is_empty() {
            return Ok(Vec::new());
        }

        // Analyze the text as the field does.
        let analyzer = self.mapping.field(at)?.analyzer.clone();
        let tokens =
            analyzer.map_or_else(|| self.mapping.analyzer(&"keyword".into()), Ok)?.tokens(text)?;
        // The tokens of each term, by their indexes.
        let mut terms = Map::<&Cow<'_, str>, Vec<usize>>::new();
        for (index, token) in tokens.iter().enumerate() {
            terms.entry(&token.text).or_default().push(index);
        }
        let select = |is_match: &dyn Fn(&str) -> bool| -> Vec<usize> {
            terms
                .iter()
                .filter(|(term, _)| is_match(term))
                .flat_map(|(_, indexes)| indexes)
                .copied()
                .collect()
        };

        // Mark the tokens that any leaf of the query matches.
        let mut marked = Set::new();
        for leaf in leaves {
            match leaf {
                Leaf::Terms(wanted) => marked.extend(select(&|term| wanted.contains(term))),
                Leaf::Prefix(prefix) => marked.extend(select(&|term| term.starts_with(prefix))),
                Leaf::Pattern(regex) => marked.extend(select(&|term| accepts(regex, term))),
                Leaf::Similar(similar) => marked.extend(select(&|term| accepts(similar, term))),
                Leaf::Phrase(phrase, has_prefix) => {
                    let words = phrase.words().iter().enumerate().map(|(number, word)| {
                        let is_prefix = *has_prefix && number + 1 == phrase.words().len();
                        let fits = |term: &str, own: &str| {
                            term == own || is_prefix && term.starts_with(own)
                        };
                        let found = select(&|term| word.terms.iter().any(|own| fits(term, own)));
                        let mut found: Vec<_> = found
                            .iter()
                            .map(|token_index| (tokens[*token_index].position, *token_index))
                            .collect();
                        found.sort_unstable();
                        found
                    });
                    mark_phrase(phrase, &words.collect::<Vec<_>>(), &mut marked);
                }
            }
        }

        let marked = marked.into_iter().map(|index| &tokens[index]);
        let mut marks: Vec<_> =
            marked.map(|token| (token.start, token.end, token.text.to_string())).collect();
        marks.sort_unstable();
        Ok(marks)
    }
}

/// Marks the tokens of a phrase's occurrences. `words` has the position and the index of each word's tokens.
fn mark_phrase(phrase: &Phrase, words: &[Vec<(u32, usize)>], marked: &mut Set<usize>) {
    let lists: Vec<Vec<u32>> =
        words.iter().map(|tokens| tokens.iter().map(|(position, _)| *position).collect()).collect();
    phrase.find(&lists, &mut |_, positions| {
        for (tokens, position) in words.iter().zip(positions) {
            let from = &tokens[tokens.partition_point(|(at, _)| at < position)..];
            marked
                .extend(from.iter().take_while(|(at, _)| at == position).map(|(_, index)| *index));
        }
    });
}
