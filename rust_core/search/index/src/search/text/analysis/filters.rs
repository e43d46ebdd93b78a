//! Token filters, which change, drop or add terms.

use phantom_base::{Result, Set};
use phantom_text::characters::lower;
use phantom_text::unicode::simple_uppercase;
use serde::Deserialize;
use tantivy::tokenizer::{
    AsciiFoldingFilter, Language, RawTokenizer, Stemmer, StopWordFilter, TextAnalyzer, TokenFilter,
};

use super::rewrites::Rewrites;
use super::shingles::Shingles;
use super::synonyms::{Rule, Synonyms};
use super::tokenizers::Grams;
use super::{Analyzer, Extent, Token, Tokens, porter};
use crate::search::bad_request;

const APOSTROPHES: [char; 3] = ['\'', '\u{2019}', '\u{FF07}'];

/// The definition of a filter.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Spec {
    Fold {
        keeps_original: bool,
    },
    Snowball {
        language: Language,
    },
    StopLanguage {
        language: Language,
        ignores_case: bool,
    },
    Synonyms {
        rules: Vec<Rule>,
        is_lenient: bool,
    },
    Grams {
        grams: Grams,
        keeps_original: bool,
    },
    Shingles(Shingles),
    Rewrites(Rewrites),
    #[serde(untagged)]
    Simple(Simple),
}

/// A filter that needs no preparation, and makes at most one token of each.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Simple {
    Lowercase,
    Uppercase,
    Trim,
    Reverse,
    Porter,
    /// Removes a final `'s`.
    Possessive,
    /// Removes an article with its apostrophe, as in `l'eau`.
    Elision {
        articles: Words,
    },
    Stop {
        words: Words,
    },
    /// Keeps later stemmers from some words.
    Protect {
        words: Words,
    },
    Length {
        min: usize,
        max: usize,
    },
    Truncate {
        length: usize,
    },
    Unique,
}

/// A set of words, which are in lower case if it ignores case.
#[derive(Deserialize)]
pub(super) struct Words {
    all: Set<String>,
    ignores_case: bool,
}

impl Words {
    fn contains(&self, word: &str) -> bool {
        if self.ignores_case { self.all.contains(&lower(word)) } else { self.all.contains(word) }
    }
}

pub(super) enum Filter {
    Simple(Simple),
    /// With whether the unfolded term stays too.
    Fold(TextAnalyzer, bool),
    Stem(TextAnalyzer),
    /// With whether it ignores case.
    Stop(TextAnalyzer, bool),
    Synonyms(Synonyms),
    Grams(Grams, bool),
    Shingles(Shingles),
    Rewrites(Rewrites),
}

/// A filter of tantivy, for one term at a time.
fn of_tantivy(filter: impl TokenFilter) -> TextAnalyzer {
    TextAnalyzer::builder(RawTokenizer::default()).filter(filter).build()
}

fn filtered(filter: &mut TextAnalyzer, term: &str) -> Option<String> {
    let mut stream = filter.token_stream(term);
    stream.advance().then(|| stream.token().text.clone())
}

/// Small Greek letters with an iota below stay as they are, because their capitals have two characters.
fn uppercase(letter: char) -> char {
    match u32::from(letter) {
        0x1F80..=0x1FA7 | 0x1FB3 | 0x1FC3 | 0x1FF3 => letter,
        _ => simple_uppercase(letter),
    }
}

impl Filter {
    /// `before` is the analyzer up to this filter.
    pub fn new(spec: Spec, before: &Analyzer) -> Result<Self> {
        Ok(match spec {
            Spec::Simple(simple) => Self::Simple(simple),
            Spec::Shingles(shingles) => Self::Shingles(shingles),
            Spec::Rewrites(rewrites) => Self::Rewrites(rewrites),
            Spec::Fold { keeps_original } => {
                Self::Fold(of_tantivy(AsciiFoldingFilter), keeps_original)
            }
            Spec::Snowball { language } => Self::Stem(of_tantivy(Stemmer::new(language))),
            Spec::StopLanguage { language, ignores_case } => {
                let absent = || bad_request(format!("there are no stop words for {language:?}"));
                Self::Stop(
                    of_tantivy(StopWordFilter::new(language).ok_or_else(absent)?),
                    ignores_case,
                )
            }
            Spec::Synonyms { rules, is_lenient } => {
                Self::Synonyms(Synonyms::new(&rules, before, is_lenient)?)
            }
            Spec::Grams { grams, keeps_original } => Self::Grams(grams, keeps_original),
        })
    }

    pub fn can_expand(&self) -> bool {
        matches!(
            self,
            Self::Fold(_, true)
                | Self::Synonyms(_)
                | Self::Grams(..)
                | Self::Shingles(_)
                | Self::Rewrites(Rewrites { can_expand: true, .. })
        )
    }

    pub fn apply<'a>(&self, mut tokens: Vec<Token<'a>>, extent: Extent) -> Result<Vec<Token<'a>>> {
        let mut out = Tokens::default();
        match self {
            Self::Simple(simple) => {
                let mut seen = Set::new();
                tokens.retain_mut(|token| simple.apply(token, &mut seen));
                return Ok(tokens);
            }
            Self::Stem(stemmer) => {
                let mut stemmer = stemmer.clone();
                for token in tokens.iter_mut().filter(|token| !token.is_protected) {
                    token.text = filtered(&mut stemmer, &token.text).unwrap_or_default().into();
                }
                return Ok(tokens);
            }
            Self::Stop(words, ignores_case) => {
                let mut words = words.clone();
                tokens.retain(|token| {
                    let lowered = ignores_case.then(|| lower(&token.text));
                    words.token_stream(lowered.as_deref().unwrap_or(&token.text)).advance()
                });
                return Ok(tokens);
            }
            Self::Synonyms(synonyms) => return synonyms.apply(&tokens),
            Self::Shingles(shingles) => return shingles.apply(&tokens, extent),
            Self::Rewrites(rewrites) => return rewrites.apply(tokens),
            Self::Fold(folder, keeps_original) => {
                let mut folder = folder.clone();
                for token in tokens {
                    let text = (!token.text.is_ascii()).then(|| filtered(&mut folder, &token.text));
                    let changed = text.flatten().filter(|folded| *folded != token.text);
                    let is_kept = changed.is_none() || *keeps_original;
                    changed.map_or(Ok(()), |folded| out.push(token.with_text(folded)))?;
                    is_kept.then_some(token).map_or(Ok(()), |original| out.push(original))?;
                }
            }
            Self::Grams(grams, keeps_original) => {
                for token in tokens {
                    let mut has_whole = false;
                    for gram in grams.of(&token.text) {
                        has_whole |= gram.len() == token.text.len();
                        out.push(token.with_text(token.text[gram].to_owned()))?;
                    }
                    if *keeps_original && !has_whole {
                        out.push(token)?;
                    }
                }
            }
        }
        Ok(out.all)
    }
}

impl Simple {
    /// Changes a token, and returns whether it stays. `seen` is for `Unique`.
    #[inline]
    fn apply(&self, token: &mut Token<'_>, seen: &mut Set<String>) -> bool {
        let text = &*token.text;
        let changed = match self {
            Self::Stop { words } => return !words.contains(text),
            Self::Length { min, max } => {
                return (*min..=*max).contains(&text.encode_utf16().count());
            }
            Self::Unique => return seen.insert(text.to_owned()),
            Self::Protect { words } => {
                token.is_protected |= words.contains(text);
                None
            }
            Self::Lowercase => {
                let may_change = |byte: u8| byte.is_ascii_uppercase() || !byte.is_ascii();
                text.bytes().any(may_change).then(|| lower(text))
            }
            Self::Uppercase => Some(text.chars().map(uppercase).collect()),
            Self::Trim => Some(text.trim().to_owned()),
            Self::Reverse => Some(text.chars().rev().collect()),
            Self::Truncate { length } => Some(text.chars().take(*length).collect()),
            Self::Porter => (!token.is_protected).then(|| porter::stem(text)),
            Self::Possessive => {
                let stem =
                    text.strip_suffix(['s', 'S']).and_then(|rest| rest.strip_suffix(APOSTROPHES));
                stem.map(str::to_owned)
            }
            Self::Elision { articles } => {
                let parts =
                    text.split_once(APOSTROPHES).filter(|(article, _)| articles.contains(article));
                parts.map(|(_, word)| word.to_owned())
            }
        };
        if let Some(changed) = changed {
            token.text = changed.into();
        }
        true
    }
}
