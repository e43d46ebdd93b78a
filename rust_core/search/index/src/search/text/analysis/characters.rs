//! Character filters, which rewrite a text before it is split. Tokens keep their offsets in the original.

use std::ops::Range;

use phantom_base::{Map, Result};
use serde::Deserialize;

use super::tokenizers::Tokenizer;
use super::{Pattern, Token};
use crate::search::bad_request;

/// The limit on a rewritten text.
const TEXT_BYTES_MAX: usize = 16 << 20;

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum CharFilter {
    /// `replacement` may name groups, as in `${1}`.
    Replace { pattern: Pattern, replacement: String },
    /// Replaces each match by its entry, if it has one.
    Table { pattern: Pattern, table: Map<String, String> },
    /// Decodes the matches, which are HTML's references such as `&#233;` and `&#xE9;`.
    CodePoints { pattern: Pattern },
    /// Drops the characters of a match that repeat the one before.
    Squeeze { pattern: Pattern },
}

/// A rewritten text. Each edit has the range of a replacement in this text, and the range that it replaced in
/// the previous text.
#[derive(Default)]
struct Rewritten {
    text: String,
    edits: Vec<(Range<usize>, Range<usize>)>,
}

fn code_point(reference: &str) -> Option<char> {
    let digits = reference.strip_prefix("&#")?.strip_suffix(';')?;
    let hex = digits.strip_prefix(['x', 'X']);
    char::from_u32(
        hex.map_or_else(|| digits.parse(), |hex_digits| u32::from_str_radix(hex_digits, 16))
            .ok()?,
    )
}

impl CharFilter {
    fn pattern(&self) -> &Pattern {
        let (Self::Replace { pattern, .. }
        | Self::Table { pattern, .. }
        | Self::CodePoints { pattern }
        | Self::Squeeze { pattern }) = self;
        pattern
    }

    /// The result for a text; `None` if nothing in it matches.
    pub fn rewritten(&self, text: &str) -> Result<Option<String>> {
        self.pattern().0.is_match(text).then(|| Ok(self.apply(text)?.text)).transpose()
    }

    fn apply(&self, text: &str) -> Result<Rewritten> {
        let (mut out, mut copied) = (Rewritten::default(), 0);
        for groups in self.pattern().0.captures_iter(text) {
            let Some(old) = groups.get_match().map(|span| span.range()) else { continue };
            out.text.push_str(&text[copied..old.start]);
            let (start, matched) = (out.text.len(), &text[old.clone()]);
            match self {
                Self::Replace { replacement, .. } => {
                    groups.interpolate_string_into(text, replacement, &mut out.text);
                }
                Self::Table { table, .. } => {
                    out.text.push_str(table.get(matched).map_or(matched, String::as_str));
                }
                Self::Squeeze { .. } => {
                    let mut last = None;
                    out.text.extend(
                        matched
                            .chars()
                            .filter(|character| last.replace(*character) != Some(*character)),
                    );
                }
                Self::CodePoints { .. } => out.text.push(code_point(matched).unwrap_or('\u{FFFD}')),
            }
            if out.text.len() > TEXT_BYTES_MAX {
                return Err(bad_request(format!(
                    "a character filter makes a text of over {TEXT_BYTES_MAX} bytes"
                )));
            }
            copied = old.end;
            out.edits.push((start..out.text.len(), old));
        }
        out.text.push_str(&text[copied..]);
        Ok(out)
    }
}

impl Rewritten {
    /// The offset in the text before. A token that has a part of a replacement covers all that it replaced.
    fn original(&self, offset: u32, is_end: bool) -> u32 {
        let offset = offset as usize;
        let count = self.edits.partition_point(|(new, _)| new.start <= offset);
        let found = match self.edits[..count].last() {
            None => offset,
            Some((new, old)) if offset >= new.end => old.end + offset - new.end,
            Some((new, old)) if is_end && offset > new.start => old.end,
            Some((_, old)) => old.start,
        };
        found as u32
    }
}

/// Rewrites a text, and splits the result.
pub(super) fn split(
    filters: &[CharFilter],
    tokenizer: &Tokenizer,
    text: &str,
) -> Result<Vec<Token<'static>>> {
    let mut steps: Vec<Rewritten> = Vec::new();
    for filter in filters {
        let step = filter.apply(steps.last().map_or(text, |previous| &previous.text))?;
        if let Some(before) = steps.last_mut() {
            before.text = String::new();
        }
        steps.push(step);
    }
    let restore = |token: Token<'_>| {
        let mut token = token.with_text(token.text.to_string());
        for step in steps.iter().rev() {
            (token.start, token.end) =
                (step.original(token.start, false), step.original(token.end, true));
        }
        token
    };
    Ok(tokenizer
        .split(steps.last().map_or(text, |last| &last.text))?
        .into_iter()
        .map(restore)
        .collect())
}
