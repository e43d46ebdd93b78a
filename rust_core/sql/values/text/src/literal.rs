//! Lexemes in the text and binary forms of `tsvector` and `tsquery`.

use phantom_base::{Error, Result, sqlstate};

use crate::characters::is_space;

/// A position in the text form of a value.
pub(crate) struct Literal<'t> {
    whole: &'t str,
    pub rest: &'t str,
    type_name: &'static str,
}

impl<'t> Literal<'t> {
    pub fn new(whole: &'t str, type_name: &'static str) -> Self {
        Self { whole, rest: whole, type_name }
    }

    /// An error that quotes the whole text.
    pub fn error(&self, what: &str) -> Error {
        let message = format!("{what} in {}: \"{}\"", self.type_name, self.whole);
        Error::new(sqlstate::SYNTAX_ERROR, message)
    }

    pub fn syntax_error(&self) -> Error {
        self.error("syntax error")
    }

    /// Skips white space, and returns the next character.
    pub fn peek(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start_matches(is_space);
        self.rest.chars().next()
    }

    /// Skips a character if it comes next.
    pub fn skip(&mut self, c: char) -> bool {
        self.rest.strip_prefix(c).map(|rest| self.rest = rest).is_some()
    }

    /// Takes the characters that pass a test.
    pub fn take_while(&mut self, is_in: impl Fn(char) -> bool) -> &'t str {
        let taken;
        (taken, self.rest) =
            self.rest.split_at(self.rest.find(|c| !is_in(c)).unwrap_or(self.rest.len()));
        taken
    }

    fn next(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.skip(c).then_some(c)
    }

    /// Reads a lexeme. Without quotes, it ends at white space, a colon, or one of the `operators`.
    pub fn lexeme(&mut self, operators: &[char]) -> Result<String> {
        let (is_quoted, mut text) = (self.skip('\''), String::new());
        loop {
            let is_end = |c| is_space(c) || operators.contains(&c) || c == ':' && !text.is_empty();
            if !is_quoted && self.rest.chars().next().is_none_or(is_end) {
                break;
            }
            match self.next().ok_or_else(|| self.syntax_error())? {
                '\\' => text.push(self.next().ok_or_else(|| {
                    let message = format!("there is no escaped character: \"{}\"", self.whole);
                    Error::new(sqlstate::SYNTAX_ERROR, message)
                })?),
                '\'' if is_quoted && !self.skip('\'') => break,
                c => text.push(c),
            }
        }
        if text.is_empty() { Err(self.syntax_error()) } else { Ok(text) }
    }
}

/// Appends a lexeme in quotes.
pub(crate) fn write_lexeme(lexeme: &[u8], out: &mut String) {
    out.push('\'');
    for c in String::from_utf8_lossy(lexeme).chars() {
        out.extend(matches!(c, '\'' | '\\').then_some(c).into_iter().chain([c]));
    }
    out.push('\'');
}

/// A position in a binary form. Its methods return `None` at the end, and for invalid text.
pub(crate) struct Binary<'b>(pub &'b [u8]);

impl<'b> Binary<'b> {
    pub fn bytes(&mut self, count: usize) -> Option<&'b [u8]> {
        self.0.split_off(..count)
    }

    pub fn u8(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    pub fn u16(&mut self) -> Option<u16> {
        Some(u16::from_be_bytes(self.bytes(2)?.try_into().ok()?))
    }

    pub fn u32(&mut self) -> Option<usize> {
        Some(u32::from_be_bytes(self.bytes(4)?.try_into().ok()?) as usize)
    }

    /// The bytes before the next NUL.
    pub fn terminated(&mut self) -> Option<&'b [u8]> {
        let bytes = self.bytes(self.0.iter().position(|byte| *byte == 0)?)?;
        self.u8().map(|_| bytes)
    }

    pub fn text(&mut self) -> Option<&'b str> {
        std::str::from_utf8(self.terminated()?).ok()
    }
}

/// The error for bytes that are no value of a type.
pub(crate) fn invalid_binary(type_name: &str) -> Error {
    let message = format!("invalid binary representation of {type_name}");
    Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message)
}
