//! The analyzers, which split text into terms as OpenSearch's of the same names do.

use std::sync::LazyLock;

use tantivy::tokenizer::{
    Language, LowerCaser, RawTokenizer, Stemmer, StopWordFilter, TextAnalyzer, Token, TokenStream,
    Tokenizer, TokenizerManager,
};
use unicode_segmentation::UnicodeSegmentation;

use crate::search::mapping::Analyzer;

/// Longer words are split, at this many characters.
const WORD_CHARS_MAX: usize = 255;

type Words<'a> = Box<dyn Iterator<Item = &'a str> + 'a>;

/// A tokenizer made from a function that finds words.
#[derive(Clone)]
struct Splitter {
    split: for<'a> fn(&'a str) -> Words<'a>,
    token: Token,
}

struct Stream<'a> {
    words: Words<'a>,
    /// The remainder of a long word.
    rest: &'a str,
    token: &'a mut Token,
}

impl Tokenizer for Splitter {
    type TokenStream<'a> = Stream<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> Stream<'a> {
        self.token.reset();
        Stream { words: (self.split)(text), rest: "", token: &mut self.token }
    }
}

impl TokenStream for Stream<'_> {
    fn advance(&mut self) -> bool {
        while self.rest.is_empty() {
            let Some(word) = self.words.next() else { return false };
            self.rest = word;
        }
        let is_long = self.rest.len() > WORD_CHARS_MAX;
        let end = is_long.then(|| self.rest.char_indices().nth(WORD_CHARS_MAX)).flatten();
        let (word, rest) = self.rest.split_at(end.map_or(self.rest.len(), |(at, _)| at));
        self.rest = rest;
        word.clone_into(&mut self.token.text);
        self.token.position = self.token.position.wrapping_add(1);
        true
    }

    fn token(&self) -> &Token {
        self.token
    }

    fn token_mut(&mut self) -> &mut Token {
        self.token
    }
}

fn build(analyzer: Analyzer) -> TextAnalyzer {
    let by = |split| TextAnalyzer::builder(Splitter { split, token: Token::default() });
    match analyzer {
        Analyzer::Standard => by(|text| Box::new(text.unicode_words())).filter(LowerCaser).build(),
        Analyzer::Simple => by(|text| Box::new(text.split(|it: char| !it.is_alphabetic())))
            .filter(LowerCaser)
            .build(),
        Analyzer::Whitespace => by(|text| Box::new(text.split_whitespace())).build(),
        Analyzer::Keyword => RawTokenizer::default().into(),
        Analyzer::English => by(|text| Box::new(text.unicode_words()))
            .filter(LowerCaser)
            .filter(
                StopWordFilter::new(Language::English)
                    .expect("the feature `stopwords` has English"),
            )
            .filter(Stemmer::new(Language::English))
            .build(),
    }
}

/// The name under which an analyzer is registered.
pub fn name(analyzer: Analyzer) -> &'static str {
    match analyzer {
        Analyzer::Standard => "standard",
        Analyzer::Simple => "simple",
        Analyzer::Whitespace => "whitespace",
        Analyzer::Keyword => "raw",
        Analyzer::English => "english",
    }
}

/// All analyzers.
pub fn all() -> TokenizerManager {
    static ALL: LazyLock<TokenizerManager> = LazyLock::new(|| {
        use Analyzer::{English, Keyword, Simple, Standard, Whitespace};
        let all = TokenizerManager::new();
        for analyzer in [Standard, Simple, Whitespace, Keyword, English] {
            all.register(name(analyzer), build(analyzer));
        }
        // Tantivy looks this one up for fields that have no text.
        all.register("default", build(Keyword));
        all
    });
    ALL.clone()
}

/// The terms of a text, with their positions.
pub fn terms(analyzer: Analyzer, text: &str) -> Vec<(usize, String)> {
    let (mut analyzer, mut terms) =
        (all().get(name(analyzer)).expect("all are registered"), Vec::new());
    analyzer
        .token_stream(text)
        .process(&mut |token| terms.push((token.position, token.text.clone())));
    terms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_analyzer_splits_as_its_namesake_does() {
        let shown = |analyzer| {
            let terms = terms(analyzer, "The 2 QUICK Brown-Foxes' bone's").into_iter();
            terms.map(|(at, term)| format!("{at}:{term}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(shown(Analyzer::Standard), "0:the 1:2 2:quick 3:brown 4:foxes 5:bone's");
        assert_eq!(shown(Analyzer::Simple), "0:the 1:quick 2:brown 3:foxes 4:bone 5:s");
        assert_eq!(shown(Analyzer::Whitespace), "0:The 1:2 2:QUICK 3:Brown-Foxes' 4:bone's");
        assert_eq!(shown(Analyzer::English), "1:2 2:quick 3:brown 4:fox 5:bone");
    }
}
