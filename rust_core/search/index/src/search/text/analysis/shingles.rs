//! Shingles: terms that join several neighbouring words.

use phantom_base::Result;
use serde::Deserialize;

use super::{Extent, Token, Tokens};

#[derive(Deserialize)]
pub(super) struct Shingles {
    /// The fewest and the most words of a shingle.
    min: usize,
    max: usize,
    separator: String,
    /// Stands for a word that an earlier filter has removed.
    filler: String,
    keeps_words: bool,
    /// Whether the words stay if they are too few for a shingle.
    keeps_few_words: bool,
}

/// A token, or the place of a removed one.
#[derive(Clone, Copy)]
struct Word<'a> {
    text: Option<&'a str>,
    start: u32,
    end: u32,
    is_protected: bool,
}

impl Shingles {
    /// The shingles that begin at one word share a position.
    pub fn apply(&self, tokens: &[Token<'_>], extent: Extent) -> Result<Vec<Token<'static>>> {
        let words = self.words(tokens, extent);
        let keeps_words = self.keeps_words || self.keeps_few_words && words.len() < self.min;
        let mut out = Tokens::default();
        for (at, first) in words.iter().enumerate() {
            let position = out.all.last().map_or(0, |token| token.position + 1);
            let mut text = String::new();
            let mut has_token = false;
            let count_before = out.all.len();
            for (count, word) in (1..=self.max).zip(&words[at..]) {
                text.push_str(word.text.unwrap_or(&self.filler));
                has_token |= word.text.is_some();
                if has_token && (count >= self.min || count == 1 && keeps_words) {
                    out.push(Token {
                        text: text.clone().into(),
                        start: first.start,
                        end: word.end,
                        position,
                        branch: None,
                        is_protected: first.is_protected,
                    })?;
                }
                text.push_str(&self.separator);
            }
            // As in Lucene, this may lose the last words behind a filler.
            if out.all.len() == count_before {
                break;
            }
        }
        Ok(out.all)
    }

    /// The tokens, with as much of each gap as one shingle can reach.
    fn words<'a>(&self, tokens: &'a [Token<'_>], extent: Extent) -> Vec<Word<'a>> {
        let gap = |count: u32, at: u32| {
            let count = (count as usize).min(self.max.saturating_sub(1));
            std::iter::repeat_n(Word { text: None, start: at, end: at, is_protected: false }, count)
        };
        let mut words = Vec::with_capacity(tokens.len());
        let mut next = 0;
        for token in tokens {
            words.extend(gap(token.position.saturating_sub(next), token.start));
            words.push(Word {
                text: Some(&token.text),
                start: token.start,
                end: token.end,
                is_protected: token.is_protected,
            });
            next = token.position + 1;
        }
        words.extend(gap(extent.positions.saturating_sub(next), extent.bytes));
        words
    }
}
