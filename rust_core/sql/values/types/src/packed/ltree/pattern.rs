//! `lquery`, such as `top.*{0,2}.sport*@.!football|tennis`. Matching tracks all positions at once, and never backtracks.

use std::fmt;

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;

use super::words::{LABELS_MAX, Scanner, Word};
use crate::TypeId;

/// A parsed `lquery`.
pub struct Pattern<'a>(Vec<Level<'a>>);

struct Level<'a> {
    /// The alternatives. `*` has none, and is negated.
    words: Vec<Word<'a>>,
    is_negated: bool,
    /// The least and the most labels, if it is `*` or has a quantifier.
    count: Option<(usize, usize)>,
}

impl<'a> Level<'a> {
    fn parse(scanner: &mut Scanner<'a>) -> Result<Self> {
        let is_star = scanner.skip('*');
        let is_negated = is_star || scanner.skip('!');
        if is_negated && !is_star && scanner.rest.starts_with(['*', '@', '%', '.', '|', '{']) {
            return Err(scanner.error().with_detail("Empty labels are not allowed."));
        }
        let mut words = Vec::new();
        while !is_star && (words.is_empty() || scanner.skip('|')) {
            words.push(scanner.word()?);
        }
        let count = if scanner.skip('{') {
            Some(quantifier(scanner)?)
        } else {
            is_star.then_some((0, LABELS_MAX))
        };
        Ok(Self { words, is_negated, count })
    }

    fn matches(&self, label: &str, meter: &Meter) -> Result<bool> {
        for word in &self.words {
            if word.matches(label, meter)? {
                return Ok(!self.is_negated);
            }
        }
        Ok(self.is_negated)
    }
}

/// Reads `{n}` or `{n,m}` after its brace. Either of two numbers may be missing.
fn quantifier(scanner: &mut Scanner<'_>) -> Result<(usize, usize)> {
    scanner.require(!scanner.rest.starts_with('}'))?;
    let least = limit(scanner, "Low", 0)?.unwrap_or(0);
    let most = if scanner.skip(',') {
        limit(scanner, "High", least)?.unwrap_or(LABELS_MAX)
    } else {
        least
    };
    if scanner.skip('}') { Ok((least, most)) } else { Err(scanner.error()) }
}

/// Reads one number of a quantifier, if it is there.
fn limit(scanner: &mut Scanner<'_>, side: &str, least: usize) -> Result<Option<usize>> {
    let digits = scanner.take_while(|c| c.is_ascii_digit());
    let (code, problem) = match digits.parse() {
        _ if digits.is_empty() => return Ok(None),
        Ok(limit) if limit < least => (
            sqlstate::SYNTAX_ERROR,
            format!("Low limit ({least}) is greater than high limit ({limit})"),
        ),
        Ok(limit @ ..=LABELS_MAX) => return Ok(Some(limit)),
        _ => (
            sqlstate::PROGRAM_LIMIT_EXCEEDED,
            format!("{side} limit ({digits}) exceeds the maximum allowed ({LABELS_MAX})"),
        ),
    };
    let detail = format!("{problem}, at character {}.", scanner.position() - digits.len());
    Err(Error::new(code, "lquery syntax error").with_detail(detail).with_routine("parse_lquery"))
}

impl<'a> Pattern<'a> {
    /// Parses the text of an `lquery`.
    pub fn parse(text: &'a str) -> Result<Self> {
        Scanner::new(TypeId::LQUERY, text).levels(Level::parse).map(Self)
    }

    /// An ancestor of all paths that match.
    pub fn root(&self) -> String {
        let fixed = self.0.iter().map_while(|level| {
            match (&level.words[..], level.is_negated, level.count) {
                ([Word { text, modifiers: "" }], false, None) => Some(*text),
                _ => None,
            }
        });
        fixed.collect::<Vec<_>>().join(".")
    }

    /// Whether the pattern matches a path of these labels.
    pub fn matches(&self, labels: &[&str], meter: &Meter) -> Result<bool> {
        let mut positions = vec![0];
        for level in &self.0 {
            meter.spend(labels.len())?;
            let (least, most) = level.count.unwrap_or((1, 1));

            // The starts ascend, so the run of matching labels only grows.
            let mut run_end = 0;
            for start in std::mem::take(&mut positions) {
                run_end = run_end.max(start);
                while run_end < labels.len().min(start + most)
                    && level.matches(labels[run_end], meter)?
                {
                    run_end += 1;
                }
                let first_new = positions.last().map_or(0, |last| last + 1);
                positions.extend(first_new.max(start + least)..=run_end);
            }
        }
        Ok(positions.last() == Some(&labels.len()))
    }
}

impl fmt::Display for Pattern<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, level) in self.0.iter().enumerate() {
            let words: Vec<String> = level.words.iter().map(Word::to_string).collect();
            let sign = match level.is_negated {
                true if words.is_empty() => "*",
                true => "!",
                false => "",
            };
            write!(f, "{}{sign}{}", if at == 0 { "" } else { "." }, words.join("|"))?;

            let shown = |count: usize, default| {
                if count == default { String::new() } else { count.to_string() }
            };
            match level.count.filter(|bounds| sign != "*" || *bounds != (0, LABELS_MAX)) {
                Some((least, most)) if least == most => write!(f, "{{{least}}}")?,
                Some((least, most)) => {
                    write!(f, "{{{},{}}}", shown(least, 0), shown(most, LABELS_MAX))?;
                }
                None => {}
            }
        }
        Ok(())
    }
}
