//! Finds the terms of a field that match a prefix or a regular expression, or are spelled like a word.

use std::sync::OnceLock;

use levenshtein_automata::{DFA, Distance, LevenshteinAutomatonBuilder, SINK_STATE};
use phantom_base::{Result, Set};
use tantivy_fst::{Automaton, Regex};

use super::{Level, failed, field_of};
use crate::search::bad_request;
use crate::search::request::Fuzziness;

/// The longest fuzzy term, in characters.
const FUZZY_CHARS_MAX: usize = 255;

/// Compiles a pattern that must match a whole term.
pub(super) fn regex_of(pattern: &str) -> Result<Regex> {
    Regex::new(pattern).map_err(|_| bad_request("a pattern is invalid, or has over 1000 states"))
}

pub(super) fn accepts(automaton: &impl Automaton, term: &str) -> bool {
    let end = term.bytes().fold(automaton.start(), |state, byte| automaton.accept(&state, byte));
    automaton.is_match(&end)
}

/// The first `count` terms that begin with a prefix. `levels` has the field's nesting level in each segment.
pub(super) fn completions(
    levels: &[&Level],
    field: usize,
    prefix: &str,
    count: usize,
) -> Result<Vec<String>> {
    let mut found = Set::new();
    for level in levels {
        let index = level.reader().inverted_index(field_of(field)).map_err(failed)?;
        let mut stream = index.terms().range().ge(prefix).into_stream().map_err(failed)?;
        for _ in 0..count {
            if !stream.advance() || !stream.key().starts_with(prefix.as_bytes()) {
                break;
            }
            found.insert(String::from_utf8_lossy(stream.key()).into_owned());
        }
    }
    Ok(found.into_iter().take(count).collect())
}

/// The terms within some edits of a word.
pub(super) struct Similar {
    /// The start of the word, which has no edits.
    prefix: String,
    rest: DFA,
    length: usize,
    count_max: usize,
}

impl Automaton for Similar {
    /// How many bytes of the prefix have matched, and the state of the DFA for the rest of the word.
    type State = (usize, u32);

    fn start(&self) -> Self::State {
        (0, self.rest.initial_state())
    }

    fn is_match(&self, &(matched, state): &Self::State) -> bool {
        matched == self.prefix.len() && matches!(self.rest.distance(state), Distance::Exact(_))
    }

    fn can_match(&self, (_, state): &Self::State) -> bool {
        *state != SINK_STATE
    }

    fn accept(&self, &(matched, state): &Self::State, byte: u8) -> Self::State {
        match self.prefix.as_bytes().get(matched) {
            Some(wanted) => (matched + 1, if *wanted == byte { state } else { SINK_STATE }),
            None => (matched, self.rest.transition(state, byte)),
        }
    }
}

impl Similar {
    /// `None` if the word is too short for an edit.
    pub fn new(word: &str, options: &Fuzziness) -> Result<Option<Self>> {
        static BUILDERS: [OnceLock<LevenshteinAutomatonBuilder>; 4] =
            [const { OnceLock::new() }; 4];
        let length = word.chars().count();
        // Like `fuzziness: AUTO`, each length threshold that the word reaches allows one more edit.
        let edits = options.lengths.iter().filter(|least| length >= **least).count();
        if edits == 0 {
            return Ok(None);
        }
        if length > FUZZY_CHARS_MAX {
            return Err(bad_request(format!("a fuzzy term has over {FUZZY_CHARS_MAX} characters")));
        }
        let builder = BUILDERS[2 * (edits - 1) + usize::from(options.transposes)]
            .get_or_init(|| LevenshteinAutomatonBuilder::new(edits as u8, options.transposes));
        let prefix: String = word.chars().take(options.prefix_length).collect();
        let rest = builder.build_dfa(&word[prefix.len()..]);
        Ok(Some(Self { prefix, rest, length, count_max: options.expansions }))
    }

    /// The most similar terms, each with its share of unchanged characters.
    #[expect(clippy::cast_precision_loss, reason = "words are short")]
    pub fn best(&self, levels: &[&Level], field: usize) -> Result<Vec<(String, f32)>> {
        let mut best: Vec<(String, f32)> = Vec::new();
        for level in levels {
            let index = level.reader().inverted_index(field_of(field)).map_err(failed)?;
            let mut stream = index.terms().search(self).into_stream().map_err(failed)?;
            while stream.advance() {
                let term = String::from_utf8_lossy(stream.key()).into_owned();
                let edits = f32::from(self.rest.eval(&stream.key()[self.prefix.len()..]).to_u8());
                let shorter = term.chars().count().min(self.length).max(1);
                best.push((term, 1.0 - edits / shorter as f32));
            }
            best.sort_by(|left, right| right.1.total_cmp(&left.1).then(left.0.cmp(&right.0)));
            best.dedup_by(|left, right| left.0 == right.0);
            best.truncate(self.count_max);
        }
        Ok(best)
    }
}
