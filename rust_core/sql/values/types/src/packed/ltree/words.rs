//! Labels, and the words that match them.

use std::fmt;

use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_memory::Meter;
use phantom_text::characters::lower;
use phantom_text::unicode::is_alphabetic;

use crate::TypeId;

pub(super) const LABELS_MAX: usize = 65_535;
const LABEL_CHARACTERS_MAX: usize = 255;

/// Checks the number of levels of a value.
pub fn check_length(what: &str, count: usize) -> Result<()> {
    if count <= LABELS_MAX {
        return Ok(());
    }
    let message = format!("number of {what} ({count}) exceeds the maximum allowed ({LABELS_MAX})");
    Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_routine("parse_ltree"))
}

/// A position in the text of a value.
pub(super) struct Scanner<'a> {
    ty: TypeId,
    whole: &'a str,
    pub rest: &'a str,
}

impl<'a> Scanner<'a> {
    pub fn new(ty: TypeId, whole: &'a str) -> Self {
        Self { ty, whole, rest: whole }
    }

    /// The number of the next character, from 1.
    pub fn position(&self) -> usize {
        self.whole.chars().count() - self.rest.chars().count() + 1
    }

    pub fn error(&self) -> Error {
        let error = |message| Error::new(sqlstate::SYNTAX_ERROR, message);
        match self.ty {
            TypeId::LTXTQUERY => error("syntax error".to_owned()),
            ty if self.rest.is_empty() => {
                error(format!("{ty} syntax error")).with_detail("Unexpected end of input.")
            }
            ty => error(format!("{ty} syntax error at character {}", self.position())),
        }
    }

    pub fn require(&self, holds: bool) -> Result<()> {
        if holds { Ok(()) } else { Err(self.error()) }
    }

    pub fn skip(&mut self, sign: char) -> bool {
        self.rest.strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    pub fn take_while(&mut self, is_wanted: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) =
            self.rest.split_at(self.rest.find(|c| !is_wanted(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    pub fn label(&mut self) -> Result<&'a str> {
        let label = self.take_while(|c| is_alphabetic(c) || c.is_ascii_digit() || c == '_');
        let length = label.chars().count();
        if length > LABEL_CHARACTERS_MAX {
            let detail = format!(
                "Label length is {length}, must be at most {LABEL_CHARACTERS_MAX}, at character {}.",
                self.position()
            );
            return Err(
                Error::new(SqlState(*b"42622"), "label string is too long").with_detail(detail)
            );
        }
        self.require(!label.is_empty()).map(|()| label)
    }

    pub fn word(&mut self) -> Result<Word<'a>> {
        Ok(Word { text: self.label()?, modifiers: self.take_while(|c| MODIFIERS.contains(c)) })
    }

    /// Reads the whole text, as items between dots.
    pub fn levels<T>(mut self, read: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let what = if self.ty == TypeId::LTREE { "ltree labels" } else { "lquery items" };
        check_length(what, self.rest.split('.').count())?;
        let mut levels = vec![read(&mut self)?];
        while self.skip('.') {
            levels.push(read(&mut self)?);
        }
        self.require(self.rest.is_empty()).map(|()| levels)
    }
}

/// `%` matches the parts between underscores, `@` ignores case, and `*` matches a prefix.
const MODIFIERS: &str = "%@*";

/// A label with modifiers.
pub struct Word<'a> {
    pub text: &'a str,
    pub modifiers: &'a str,
}

impl Word<'_> {
    pub fn matches(&self, label: &str, meter: &Meter) -> Result<bool> {
        // In steps of the meter: a fixed cost for the call, and one step for each pair of bytes that may be
        // compared.
        meter.spend(20 + self.text.len() * label.len())?;
        Ok(if self.modifiers.contains('@') {
            self.fits(&lower(self.text), &lower(label))
        } else {
            self.fits(self.text, label)
        })
    }

    fn fits(&self, wanted: &str, label: &str) -> bool {
        let is_prefix = self.modifiers.contains('*');
        let fits =
            |wanted, part: &str| if is_prefix { part.starts_with(wanted) } else { part == wanted };
        if !self.modifiers.contains('%') {
            return fits(wanted, label);
        }
        wanted
            .split('_')
            .all(|piece| piece.is_empty() || label.split('_').any(|part| fits(piece, part)))
    }
}

impl fmt::Display for Word<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.text, MODIFIERS.replace(|c| !self.modifiers.contains(c), ""))
    }
}
