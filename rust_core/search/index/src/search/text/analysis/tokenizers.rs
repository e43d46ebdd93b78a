//! Tokenizers, which split a text into words.

use std::num::NonZeroUsize;
use std::ops::Range;

use phantom_base::Result;
use phantom_text::unicode::{is_alphabetic, is_alphanumeric};
use serde::Deserialize;
use unicode_segmentation::UnicodeSegmentation;

use super::{Pattern, Token, Tokens};

/// Words with more than `length_max` characters are split.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Tokenizer {
    /// Unicode's word boundaries (UAX 29).
    Standard {
        length_max: NonZeroUsize,
    },
    Letter {
        length_max: NonZeroUsize,
    },
    Whitespace {
        length_max: NonZeroUsize,
    },
    Keyword {},
    /// The texts between the matches, or else one group of each match.
    Pattern {
        pattern: Pattern,
        group: Option<usize>,
    },
    /// The n-grams of each match of `words`.
    Grams {
        words: Pattern,
        grams: Grams,
    },
    /// A path, and each of its ancestors.
    Path {
        delimiter: char,
    },
}

/// The parts of a word that have from `min` to `max` characters.
#[derive(Clone, Copy, Deserialize)]
pub(super) struct Grams {
    min: NonZeroUsize,
    max: usize,
    /// Whether they all begin where the word does.
    is_edge: bool,
}

impl Grams {
    /// Their ranges in a word, by start and then by length.
    pub fn of(self, word: &str) -> impl Iterator<Item = Range<usize>> {
        let starts = word.char_indices().take(if self.is_edge { 1 } else { usize::MAX });
        starts.flat_map(move |(start, _)| {
            let ends = word[start..]
                .char_indices()
                .map(move |(at, character)| start + at + character.len_utf8());
            ends.take(self.max).skip(self.min.get() - 1).map(move |end| start..end)
        })
    }
}

/// Java's definition, which leaves out the spaces that forbid a line break.
fn is_space(character: char) -> bool {
    character.is_whitespace() && !matches!(character, '\u{85}' | '\u{A0}' | '\u{2007}' | '\u{202F}')
        || matches!(character, '\u{1C}'..='\u{1F}')
}

/// Thai, Lao, Myanmar and Khmer have no spaces between words. Lucene keeps a run of their letters whole.
fn is_unspaced(character: char) -> bool {
    matches!(character, '\u{E00}'..='\u{EFF}' | '\u{1000}'..='\u{109F}' | '\u{1780}'..='\u{17FF}')
        && is_alphabetic(character)
}

/// Whether a segment with this character is a word: a letter, a digit or an emoji.
fn makes_word(character: char) -> bool {
    match character {
        '²' | '³' | '¹' | '¼'..='¾' | '\u{2070}'..='\u{2089}' | '\u{2150}'..='\u{215F}' => {
            false
        }
        '\u{2600}'..='\u{2712}' | '\u{1F000}'..='\u{1FAFF}' => true,
        _ => {
            is_alphanumeric(character) || !character.is_ascii() && "©®™⭐✔✨❌❤".contains(character)
        }
    }
}

fn unicode_words(text: &str) -> Vec<Range<usize>> {
    if text.is_ascii() {
        return text.unicode_word_indices().map(|(at, word)| at..at + word.len()).collect();
    }
    let (mut words, mut run_end) = (Vec::<Range<usize>>::new(), None);
    for (at, word) in text.split_word_bound_indices().filter(|(_, word)| word.contains(makes_word))
    {
        let (end, is_run) = (at + word.len(), word.starts_with(is_unspaced));
        match words.last_mut().filter(|_| is_run && run_end == Some(at)) {
            Some(last) => last.end = end,
            None => words.push(at..end),
        }
        run_end = is_run.then_some(end);
    }
    words
}

/// The ranges between some separators.
fn between(separators: impl Iterator<Item = Range<usize>>, length: usize) -> Vec<Range<usize>> {
    let mut start = 0;
    let before =
        |separator: Range<usize>| std::mem::replace(&mut start, separator.end)..separator.start;
    separators
        .chain(std::iter::once(length..length))
        .map(before)
        .filter(|range| !range.is_empty())
        .collect()
}

fn split_at(text: &str, separates: fn(char) -> bool) -> Vec<Range<usize>> {
    between(
        text.match_indices(separates).map(|(at, separator)| at..at + separator.len()),
        text.len(),
    )
}

impl Tokenizer {
    pub fn can_expand(&self) -> bool {
        matches!(self, Self::Grams { .. } | Self::Path { .. })
    }

    pub fn split<'a>(&self, text: &'a str) -> Result<Vec<Token<'a>>> {
        let mut out = Tokens::default();

        // Find the words. Some tokenizers produce their tokens directly.
        let (words, length_max) = match self {
            Self::Standard { length_max } => (unicode_words(text), length_max.get()),
            Self::Letter { length_max } => {
                (split_at(text, |character| !is_alphabetic(character)), length_max.get())
            }
            Self::Whitespace { length_max } => (split_at(text, is_space), length_max.get()),
            Self::Pattern { pattern, group: None } => (
                between(pattern.0.find_iter(text).map(|separator| separator.range()), text.len()),
                usize::MAX,
            ),
            Self::Pattern { pattern, group: Some(group) } => {
                let groups =
                    pattern.0.captures_iter(text).filter_map(|captures| captures.get_group(*group));
                (groups.map(|span| span.range()).collect(), usize::MAX)
            }
            Self::Keyword {} => return out.push_part(text, 0, text.len()).map(|()| out.all),
            Self::Grams { words, grams } => {
                for word in words.0.find_iter(text) {
                    for gram in grams.of(&text[word.range()]) {
                        out.push_part(text, word.start() + gram.start, word.start() + gram.end)?;
                    }
                }
                return Ok(out.all);
            }
            Self::Path { delimiter } => {
                let ends = text.match_indices(*delimiter).map(|(at, _)| at).chain([text.len()]);
                ends.filter(|end| *end > 0).try_for_each(|end| out.push_part(text, 0, end))?;
                out.all.iter_mut().for_each(|token| token.position = 0);
                return Ok(out.all);
            }
        };

        // Split the words that exceed the maximum length.
        out.all.reserve(words.len());
        for Range { mut start, end } in words {
            while start < end {
                let is_long = end - start > length_max;
                let cut = is_long.then(|| text[start..end].char_indices().nth(length_max));
                let stop = cut.flatten().map_or(end, |(at, _)| start + at);
                out.push_part(text, start, stop)?;
                start = stop;
            }
        }
        Ok(out.all)
    }
}
