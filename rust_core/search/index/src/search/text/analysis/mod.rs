//! Analyzers, which turn text into terms as Lucene's do: character filters, a tokenizer, then token filters.
//!
//! `phantomdb/server/search/analysis` resolves Elasticsearch's names and defaults into a `Spec`. A change to the terms
//! of any analyzer must raise `text::VERSION`, so that stored segments are built again.

mod characters;
mod filters;
mod porter;
mod rewrites;
mod shingles;
mod synonyms;
mod tokenizers;

use std::borrow::Cow;
use std::sync::LazyLock;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use regex_automata::meta::Regex;
use serde::Deserialize;
use serde_json::json;

use self::characters::CharFilter;
use self::filters::Filter;
use self::tokenizers::Tokenizer;
use crate::search::bad_request;

/// The limit on the memory of one text's tokens.
const TOKENS_BYTES_MAX: usize = 128 << 20;
/// The limit on the memory of a compiled regular expression.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// A term, and its place in the text.
#[derive(Clone, Debug)]
pub struct Token<'a> {
    /// The term.
    pub text: Cow<'a, str>,
    /// The offset of its first byte in the text.
    pub start: u32,
    /// The offset behind its last byte.
    pub end: u32,
    /// The number of its word. Synonyms and n-grams of a word share it.
    pub position: u32,
    pub(super) branch: Option<Branch>,
    /// Whether stemmers leave it alone.
    is_protected: bool,
}

/// One of several wordings of a passage, of which at least one has several words.
#[derive(Clone, Copy, Debug)]
pub(super) struct Branch {
    /// The passage's first position, and its number of positions in the text.
    pub first: u32,
    pub width: u16,
    pub number: u16,
}

impl Token<'_> {
    fn with_text(&self, text: String) -> Token<'static> {
        let Self { start, end, position, branch, is_protected, .. } = *self;
        Token { text: text.into(), start, end, position, branch, is_protected }
    }
}

/// The length of a text, before filters have removed any of its tokens.
#[derive(Clone, Copy)]
struct Extent {
    positions: u32,
    bytes: u32,
}

/// The output of one step of an analyzer.
#[derive(Default)]
struct Tokens<'a> {
    all: Vec<Token<'a>>,
    size_bytes: usize,
}

impl<'a> Tokens<'a> {
    fn push(&mut self, token: Token<'a>) -> Result<()> {
        self.size_bytes += size_of::<Token<'_>>() + token.text.len();
        if self.size_bytes > TOKENS_BYTES_MAX {
            return Err(bad_request(format!(
                "the terms of one text take over {TOKENS_BYTES_MAX} bytes"
            )));
        }
        self.all.push(token);
        Ok(())
    }

    /// Appends a part of `text` at the next position.
    fn push_part(&mut self, text: &'a str, start: usize, end: usize) -> Result<()> {
        self.push(Token {
            text: text[start..end].into(),
            start: start as u32,
            end: end as u32,
            position: self.all.len() as u32,
            branch: None,
            is_protected: false,
        })
    }
}

/// A regular expression, which matches in linear time.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
struct Pattern(Regex);

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> std::result::Result<Self, String> {
        let config = Regex::config().nfa_size_limit(Some(PATTERN_BYTES_MAX));
        let built = Regex::builder().configure(config).build(&text);
        built.map(Self).map_err(|_| format!("invalid or unsupported regular expression [{text}]"))
    }
}

/// The definition of an analyzer.
#[derive(Deserialize)]
struct Spec {
    #[serde(default)]
    char_filters: Vec<CharFilter>,
    tokenizer: Tokenizer,
    #[serde(default)]
    filters: Vec<filters::Spec>,
}

/// A compiled analyzer.
pub struct Analyzer {
    char_filters: Vec<CharFilter>,
    tokenizer: Tokenizer,
    filters: Vec<Filter>,
}

impl Analyzer {
    /// Compiles a definition, or returns the built-in analyzer that a string names.
    ///
    /// # Errors
    /// `22023` if it is invalid.
    pub fn new(spec: &serde_json::Value) -> Result<Arc<Self>> {
        if let Some(name) = spec.as_str() {
            let unknown = || bad_request(format!("unknown analyzer [{name}]"));
            return BUILT_IN.get(name).cloned().ok_or_else(unknown);
        }
        let Spec { char_filters, tokenizer, filters } = Spec::deserialize(spec)
            .map_err(|error| bad_request(format!("invalid analyzer: {error}")))?;
        let mut analyzer = Self { char_filters, tokenizer, filters: Vec::new() };
        for spec in filters {
            let filter = Filter::new(spec, &analyzer)?;
            analyzer.filters.push(filter);
        }
        Ok(Arc::new(analyzer))
    }

    /// Like `new`, for JSON text.
    pub fn parse(text: &str) -> Result<Arc<Self>> {
        Self::new(&serde_json::from_str(text).map_err(|error| bad_request(error.to_string()))?)
    }

    /// The tokens of a text, by ascending position.
    ///
    /// # Errors
    /// `22023` if they are too many.
    pub fn tokens<'a>(&self, text: &'a str) -> Result<Vec<Token<'a>>> {
        let tokens = if self.char_filters.is_empty() {
            self.tokenizer.split(text)?
        } else {
            characters::split(&self.char_filters, &self.tokenizer, text)?
        };
        let positions = tokens.last().map_or(0, |token| token.position + 1);
        let extent = Extent { positions, bytes: text.len() as u32 };
        self.filters.iter().try_fold(tokens, |tokens, filter| filter.apply(tokens, extent))
    }

    /// Whether its output can be much larger than the text, or have several terms at one position.
    pub(in crate::search) fn can_expand(&self) -> bool {
        !self.char_filters.is_empty()
            || self.tokenizer.can_expand()
            || self.filters.iter().any(Filter::can_expand)
    }
}

/// The analyzers that mappings and requests may name without defining them.
static BUILT_IN: LazyLock<Map<&str, Arc<Analyzer>>> = LazyLock::new(|| {
    let lowercase = json!({"type": "lowercase"});
    let stop = json!({"type": "stop_language", "language": "English", "ignores_case": false});
    let english = json!([
        {"type": "possessive"}, lowercase, stop, {"type": "porter"}
    ]);
    let specs = [
        ("standard", "standard", json!([lowercase])),
        ("simple", "letter", json!([lowercase])),
        ("whitespace", "whitespace", json!([])),
        ("keyword", "keyword", json!([])),
        ("english", "standard", english),
    ];
    let build = |(name, tokenizer, filters): (&'static str, &str, serde_json::Value)| {
        let spec = json!({"tokenizer": {"type": tokenizer, "length_max": 255}, "filters": filters});
        (name, Analyzer::new(&spec).expect("the definitions above are valid"))
    };
    specs.into_iter().map(build).collect()
});

/// An analyzer as a tokenizer of tantivy.
#[derive(Clone)]
pub(super) struct Indexing {
    pub analyzer: Arc<Analyzer>,
    /// The positions between two values of an array.
    pub gap: usize,
}

pub(super) struct Stream<'a> {
    rest: std::vec::IntoIter<Token<'a>>,
    current: tantivy::tokenizer::Token,
}

impl tantivy::tokenizer::Tokenizer for Indexing {
    type TokenStream<'a> = Stream<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> Stream<'a> {
        // Tantivy starts the next value one position behind the end of this one's last token.
        let current = tantivy::tokenizer::Token { position_length: self.gap, ..Default::default() };
        // The mapping has left out a text with too many tokens.
        Stream { rest: self.analyzer.tokens(text).unwrap_or_default().into_iter(), current }
    }
}

impl tantivy::tokenizer::TokenStream for Stream<'_> {
    fn advance(&mut self) -> bool {
        let Some(token) = self.rest.next() else { return false };
        self.current.text.clear();
        self.current.text.push_str(&token.text);
        self.current.position = token.position as usize;
        true
    }

    fn token(&self) -> &tantivy::tokenizer::Token {
        &self.current
    }

    fn token_mut(&mut self) -> &mut tantivy::tokenizer::Token {
        &mut self.current
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_analyzer_splits_as_its_namesake_does() {
        let shown = |name: &str| {
            let analyzer = Analyzer::new(&name.into()).unwrap();
            let tokens = analyzer.tokens("The 2 QUICK Brown-Foxes' bone's").unwrap().into_iter();
            tokens
                .map(|token| format!("{}:{}", token.position, token.text))
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(shown("standard"), "0:the 1:2 2:quick 3:brown 4:foxes 5:bone's");
        assert_eq!(shown("simple"), "0:the 1:quick 2:brown 3:foxes 4:bone 5:s");
        assert_eq!(shown("whitespace"), "0:The 1:2 2:QUICK 3:Brown-Foxes' 4:bone's");
        assert_eq!(shown("english"), "1:2 2:quick 3:brown 4:fox 5:bone");
    }
}
