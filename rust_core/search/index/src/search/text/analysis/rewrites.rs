//! Rewrites each term by stages of rules. Python defines the light stemmers and spelling rules of languages that way.

use phantom_base::Result;
use serde::Deserialize;

use super::characters::CharFilter;
use super::{Token, Tokens};

#[derive(Deserialize)]
pub(super) struct Rewrites {
    stages: Vec<Vec<Rule>>,
    /// A term of fewer UTF-16 units stays as it is.
    length_min: usize,
    /// Whether it leaves protected words alone.
    is_stemmer: bool,
    /// Whether a term can become much longer.
    pub can_expand: bool,
}

#[derive(Deserialize)]
struct Rule {
    edit: CharFilter,
    /// The fewest UTF-16 units of a term that it applies to.
    length_min: usize,
    /// Whether a match skips the remaining rules of its stage.
    is_final: bool,
}

impl Rewrites {
    pub fn apply<'a>(&self, tokens: Vec<Token<'a>>) -> Result<Vec<Token<'a>>> {
        let mut out = Tokens::default();
        for mut token in tokens {
            if !(self.is_stemmer && token.is_protected) {
                self.rewrite(&mut token)?;
            }
            out.push(token)?;
        }
        Ok(out.all)
    }

    fn rewrite(&self, token: &mut Token<'_>) -> Result<()> {
        let mut length = token.text.encode_utf16().count();
        if length < self.length_min {
            return Ok(());
        }
        for stage in &self.stages {
            for rule in stage {
                if length >= rule.length_min
                    && let Some(text) = rule.edit.rewritten(&token.text)?
                {
                    length = text.encode_utf16().count();
                    token.text = text.into();
                    if rule.is_final {
                        break;
                    }
                }
            }
        }
        Ok(())
    }
}
