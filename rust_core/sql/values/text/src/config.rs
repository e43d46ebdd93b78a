//! Text search configurations, which turn tokens into lexemes. All are built in.
//!
//! The files in `stop_words` are the Snowball project's lists, as PostgreSQL 15 ships them.

use std::sync::OnceLock;

use pagefind_stem::{Algorithm, Stemmer};
use phantom_base::{Error, Result, Set, sqlstate};

use crate::Budget;
use crate::characters::lower;
use crate::tokens::{self, TokenKind};

/// The longest lexeme, in bytes.
pub const LEXEME_BYTES_MAX: usize = 2046;
/// Longer words are not stemmed.
const STEMMED_BYTES_MAX: usize = 1000;

/// A configuration.
pub struct Config {
    /// Its OID, which values of `regconfig` store.
    pub oid: u32,
    /// Its name.
    pub name: &'static str,
    /// `None` only folds case.
    algorithm: Option<fn() -> Algorithm>,
    stop_text: &'static str,
    stop_words: OnceLock<Set<&'static str>>,
}

const fn config(
    oid: u32,
    name: &'static str,
    algorithm: fn() -> Algorithm,
    stop_text: &'static str,
) -> Config {
    Config { oid, name, algorithm: Some(algorithm), stop_text, stop_words: OnceLock::new() }
}

/// The OID of `english`, the default configuration.
pub const ENGLISH: u32 = 13_164;

/// All configurations.
#[rustfmt::skip] // A line a row.
pub static CONFIGS: [Config; 19] = [
    Config { oid: 3748, name: "simple", algorithm: None, stop_text: "", stop_words: OnceLock::new() },
    config(13_152, "arabic", || Algorithm::Arabic, ""),
    config(13_160, "danish", || Algorithm::Danish, include_str!("stop_words/danish.txt")),
    config(13_162, "dutch", || Algorithm::Dutch, include_str!("stop_words/dutch.txt")),
    config(ENGLISH, "english", || Algorithm::English, include_str!("stop_words/english.txt")),
    config(13_166, "finnish", || Algorithm::Finnish, include_str!("stop_words/finnish.txt")),
    config(13_168, "french", || Algorithm::French, include_str!("stop_words/french.txt")),
    config(13_170, "german", || Algorithm::German, include_str!("stop_words/german.txt")),
    config(13_172, "greek", || Algorithm::Greek, ""),
    config(13_176, "hungarian", || Algorithm::Hungarian, include_str!("stop_words/hungarian.txt")),
    config(13_182, "italian", || Algorithm::Italian, include_str!("stop_words/italian.txt")),
    config(13_188, "norwegian", || Algorithm::Norwegian, include_str!("stop_words/norwegian.txt")),
    config(13_190, "portuguese", || Algorithm::Portuguese, include_str!("stop_words/portuguese.txt")),
    config(13_192, "romanian", || Algorithm::Romanian, ""),
    config(13_194, "russian", || Algorithm::Russian, include_str!("stop_words/russian.txt")),
    config(13_198, "spanish", || Algorithm::Spanish, include_str!("stop_words/spanish.txt")),
    config(13_200, "swedish", || Algorithm::Swedish, include_str!("stop_words/swedish.txt")),
    config(13_202, "tamil", || Algorithm::Tamil, ""),
    config(13_204, "turkish", || Algorithm::Turkish, include_str!("stop_words/turkish.txt")),
];

/// The configurations of PostgreSQL 15 that are not built in.
const ABSENT: &str =
    "armenian basque catalan hindi indonesian irish lithuanian nepali serbian yiddish";

/// The result of normalizing a token under a configuration.
pub enum Lexized {
    /// Nothing: it is blank, markup, or too long. It takes no position.
    Ignored,
    /// A stop word, which only takes a position.
    Stop,
    /// A lexeme.
    Lexeme(String),
}

impl Config {
    /// Whether it has a list of stop words.
    pub fn has_stop_words(&self) -> bool {
        !self.stop_text.is_empty()
    }

    /// The configuration with an OID.
    pub fn of(oid: u32) -> Option<&'static Self> {
        CONFIGS.iter().find(|config| config.oid == oid)
    }

    /// The configuration with a name.
    ///
    /// # Errors
    /// `0A000` for another of PostgreSQL's configurations, and else `42704`.
    pub fn named(name: &str) -> Result<&'static Self> {
        CONFIGS.iter().find(|config| config.name == name).ok_or_else(|| {
            let what = format!("text search configuration \"{name}\"");
            if ABSENT.split(' ').any(|absent| absent == name) {
                return Error::unsupported(what)
                    .with_hint("The configuration simple fits any language.");
            }
            Error::new(sqlstate::UNDEFINED_OBJECT, what + " does not exist")
        })
    }

    /// Turns a token into its lexeme.
    pub fn lexize(&self, kind: TokenKind, token: &str) -> Lexized {
        let dictionary = self.dictionary(kind).filter(|_| token.len() <= LEXEME_BYTES_MAX);
        dictionary.map_or(Lexized::Ignored, |dictionary| dictionary.stem(token))
    }

    /// The configuration whose dictionary takes a kind of token.
    pub fn dictionary(&self, kind: TokenKind) -> Option<&Self> {
        match kind {
            TokenKind::Blank | TokenKind::Tag | TokenKind::Protocol | TokenKind::Entity => None,
            // Russian texts quote English words.
            TokenKind::AsciiWord | TokenKind::AsciiHyphenated | TokenKind::AsciiPart
                if self.name == "russian" =>
            {
                Self::of(ENGLISH)
            }
            TokenKind::AsciiWord
            | TokenKind::AsciiHyphenated
            | TokenKind::AsciiPart
            | TokenKind::Word
            | TokenKind::Hyphenated
            | TokenKind::Part => Some(self),
            _ => CONFIGS.iter().find(|config| config.algorithm.is_none()),
        }
    }

    /// Looks a word up in its own dictionary.
    pub fn stem(&self, word: &str) -> Lexized {
        let lowered = lower(word);
        let algorithm = self.algorithm.filter(|_| word.len() <= STEMMED_BYTES_MAX);
        let Some(algorithm) = algorithm else { return lexeme(lowered) };
        let stop_words =
            self.stop_words.get_or_init(|| self.stop_text.split_whitespace().collect());
        if stop_words.contains(lowered.as_str()) {
            return Lexized::Stop;
        }
        let stem = Stemmer::create(algorithm()).stem(&lowered).into_owned();
        lexeme(if stem.is_empty() { lowered } else { stem })
    }

    /// Calls `take` with each lexeme of a text and its position. Positions go on from `last`, and the
    /// new last one is returned.
    ///
    /// # Errors
    /// Fails if the budget runs out, or if `take` fails.
    pub fn lexemes(
        &self,
        (text, mut last): (&str, usize),
        budget: &dyn Budget,
        mut take: impl FnMut(String, usize) -> Result<()>,
    ) -> Result<usize> {
        tokens::split(text, budget, |kind, token| {
            let lexized = self.lexize(kind, token);
            last += usize::from(!matches!(lexized, Lexized::Ignored));
            let Lexized::Lexeme(lexeme) = lexized else { return Ok(()) };
            budget.spend(256)?;
            take(lexeme, last)
        })?;
        Ok(last)
    }
}

/// A lexeme, or a stop word if case folding has made the text too long.
fn lexeme(text: String) -> Lexized {
    if text.len() <= LEXEME_BYTES_MAX { Lexized::Lexeme(text) } else { Lexized::Stop }
}
