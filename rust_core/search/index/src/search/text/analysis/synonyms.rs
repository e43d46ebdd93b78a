//! Replaces words and passages by their synonyms.
//!
//! All wordings of a passage begin at its first position, and the following words keep theirs. That is what an index
//! can store. Each token also names its `Branch`, from which a query tells the wordings apart.

use phantom_base::{Map, Result};

use super::{Analyzer, Branch, Token, Tokens};
use crate::search::bad_request;

/// The limits on the words of one wording, and on the wordings of one passage.
const WORDS_MAX: usize = 32;
const WORDINGS_MAX: usize = 256;

/// Each of the first texts is replaced by all of the second.
pub(super) type Rule = (Vec<String>, Vec<String>);
type Wording = Vec<String>;

/// The passages by their first word, each with its replacements.
pub(super) struct Synonyms(Map<String, Map<Wording, Vec<Wording>>>);

/// The words of a rule's text, which must follow each other without a gap.
fn wording(text: &str, analyzer: &Analyzer) -> Result<Wording> {
    let tokens = analyzer.tokens(text)?;
    let is_plain = tokens.iter().zip(0..).all(|(token, at)| token.position == at);
    if !is_plain || !(1..=WORDS_MAX).contains(&tokens.len()) {
        return Err(bad_request(format!(
            "the synonym [{text}] must be analyzed to between 1 and {WORDS_MAX} consecutive words"
        )));
    }
    Ok(tokens.into_iter().map(|token| token.text.into_owned()).collect())
}

impl Synonyms {
    /// The texts of the rules pass through `before`, as those of documents do. If `is_lenient`, those that it
    /// breaks up are skipped.
    pub fn new(rules: &[Rule], before: &Analyzer, is_lenient: bool) -> Result<Self> {
        let wordings = |texts: &[String]| {
            let all = texts.iter().map(|text| wording(text, before));
            all.filter(|result| result.is_ok() || !is_lenient).collect::<Result<Vec<_>>>()
        };
        let mut all = Map::<_, Map<_, Vec<_>>>::new();
        for (from, to) in rules {
            let to = wordings(to)?;
            for passage in wordings(from)?.into_iter().filter(|_| !to.is_empty()) {
                let word = passage[0].clone();
                let replacements = all.entry(word.clone()).or_default().entry(passage).or_default();
                for wording in &to {
                    if !replacements.contains(wording) {
                        replacements.push(wording.clone());
                    }
                    if replacements.len() > WORDINGS_MAX {
                        return Err(bad_request(format!(
                            "[{word}] has over {WORDINGS_MAX} synonyms"
                        )));
                    }
                }
            }
        }
        Ok(Self(all))
    }

    /// The longest passage at the start of some tokens.
    fn find(&self, tokens: &[Token<'_>]) -> Option<(&Wording, &Vec<Wording>)> {
        let is_here = |passage: &Wording| {
            let mut pairs = passage.iter().zip(tokens).zip(tokens[0].position..);
            passage.len() <= tokens.len()
                && pairs.all(|((word, token), at)| *word == token.text && token.position == at)
        };
        // A passage sorts after its own prefixes, so the last match is the longest.
        self.0.get(&*tokens[0].text)?.iter().rev().find(|(passage, _)| is_here(passage))
    }

    pub fn apply<'a>(&self, mut rest: &[Token<'a>]) -> Result<Vec<Token<'a>>> {
        let mut out = Tokens::default();
        while let Some(first) = rest.first() {
            let Some((passage, wordings)) = self.find(rest) else {
                out.push(first.clone())?;
                rest = &rest[1..];
                continue;
            };
            let (matched, after) = rest.split_at(passage.len());
            let has_branches =
                matched.len() > 1 || wordings.iter().any(|wording| wording.len() > 1);
            for (wording, number) in wordings.iter().zip(0..) {
                let branch = Branch { first: first.position, width: matched.len() as u16, number };
                for (at, word) in wording.iter().enumerate() {
                    let mut token = matched[at.min(matched.len() - 1)].with_text(word.clone());
                    if at + 1 == wording.len() {
                        token.end = matched[matched.len() - 1].end;
                    }
                    token.position = first.position + at as u32;
                    token.branch = has_branches.then_some(branch).or(token.branch);
                    out.push(token)?;
                }
            }
            rest = after;
        }
        out.all.sort_by_key(|token| token.position);
        Ok(out.all)
    }
}
