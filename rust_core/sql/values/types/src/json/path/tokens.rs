//! Splits the text of a path into tokens.

use phantom_base::{Error, Result, sqlstate};

use super::syntax_error;
use crate::Numeric;
use crate::lexical::is_space;

/// The symbols. Each is listed before any shorter symbol that is a prefix of it.
const SYMBOLS: [&str; 30] = [
    "&&", "||", "**", "<=", ">=", "==", "<>", "!=", "?", "%", "$", ".", "[", "]", "{", "}", "(",
    ")", "|", "&", "!", "=", "<", ">", "@", ",", "*", "-", "+", "/",
];

#[derive(PartialEq)]
pub enum Token {
    Symbol(&'static str),
    Word(String),
    String(String),
    Variable(String),
    Number(Numeric),
    End,
}

/// A reader that is one token ahead.
pub struct Tokens<'a> {
    pub next: Token,
    /// The text of `next`.
    pub near: &'a str,
    rest: &'a str,
}

fn is_letter(letter: char) -> bool {
    !is_space(letter) && !"?%$.[]{}()|&!=<>@#,*:-+/\"".contains(letter)
}

fn after_digits(text: &str) -> &str {
    text.trim_start_matches(|letter: char| letter.is_ascii_digit())
}

fn has_digit(text: &str) -> bool {
    text.starts_with(|letter: char| letter.is_ascii_digit())
}

impl<'a> Tokens<'a> {
    pub fn new(text: &'a str) -> Result<Self> {
        let mut tokens = Self { next: Token::End, near: "", rest: text };
        tokens.take().map(|_| tokens)
    }

    /// Returns the next token, and reads the one after it.
    pub fn take(&mut self) -> Result<Token> {
        self.rest = self.rest.trim_start_matches(is_space);
        while self.skip("/*") {
            let (_, rest) = self
                .rest
                .split_once("*/")
                .ok_or_else(|| syntax_error("unexpected end of comment", ""))?;
            self.rest = rest.trim_start_matches(is_space);
        }
        let start = self.rest;
        let token = match start.chars().next() {
            None => Token::End,
            _ if has_digit(start.strip_prefix('.').unwrap_or(start)) => self.number()?,
            _ if self.skip("\"") => Token::String(self.text(true)?),
            _ if self.skip("$\"") => Token::Variable(self.text(true)?),
            Some('$') if start[1..].starts_with(is_letter) => {
                self.skip("$");
                Token::Variable(self.text(false)?)
            }
            Some(first) if is_letter(first) => Token::Word(self.text(false)?),
            _ => match SYMBOLS.into_iter().find(|symbol| self.skip(symbol)) {
                Some("<>") => Token::Symbol("!="),
                Some(symbol) => Token::Symbol(symbol),
                None => return Err(syntax_error("syntax error", &start[..1])),
            },
        };
        self.near = &start[..start.len() - self.rest.len()];
        Ok(std::mem::replace(&mut self.next, token))
    }

    fn skip(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).inspect(|rest| self.rest = rest).is_some()
    }

    fn letter(&mut self, fits: impl Fn(char) -> bool) -> Option<char> {
        self.rest
            .chars()
            .next()
            .filter(|letter| fits(*letter))
            .inspect(|letter| self.rest = &self.rest[letter.len_utf8()..])
    }

    fn number(&mut self) -> Result<Token> {
        let start = self.rest;
        self.rest = start.strip_prefix('0').unwrap_or_else(|| after_digits(start));
        if self.skip(".") {
            self.rest = after_digits(self.rest);
        }
        let exponent = self
            .rest
            .strip_prefix(['e', 'E'])
            .map(|signed| signed.strip_prefix(['+', '-']).unwrap_or(signed));
        self.rest = exponent.filter(|digits| has_digit(digits)).map_or(self.rest, after_digits);
        let has_junk = self.letter(is_letter).is_some();
        let text = &start[..start.len() - self.rest.len()];
        if has_junk {
            return Err(syntax_error("trailing junk after numeric literal", text));
        }
        Numeric::parse(text).map(Token::Number)
    }

    /// Reads a word, or a string after its opening quote.
    fn text(&mut self, is_quoted: bool) -> Result<String> {
        // Escapes may be the halves of a surrogate pair.
        let mut units = Vec::new();
        while let Some(letter) =
            self.letter(|next| if is_quoted { next != '"' } else { is_letter(next) })
        {
            let code = if letter == '\\' { self.escape()? } else { letter.into() };
            match char::from_u32(code) {
                Some(letter) => units.extend_from_slice(letter.encode_utf16(&mut [0; 2])),
                None => units.push(code as u16),
            }
        }
        if is_quoted && !self.skip("\"") {
            return Err(syntax_error("unexpected end of quoted string", ""));
        }
        String::from_utf16(&units).map_err(|_| {
            Error::new(
                sqlstate::INVALID_TEXT_REPRESENTATION,
                "invalid input syntax for type jsonpath",
            )
            .with_detail("Unicode low surrogate must follow a high surrogate.")
        })
    }

    /// Reads the code of a character after a backslash.
    fn escape(&mut self) -> Result<u32> {
        let letter = self
            .letter(|_| true)
            .ok_or_else(|| syntax_error("unexpected end after backslash", "\\"))?;
        let split = match letter {
            'u' if self.skip("{") => self.rest.split_once('}'),
            'u' => self.rest.split_at_checked(4),
            'x' => self.rest.split_at_checked(2),
            // The codes of `\b`, `\t`, `
            // `, `\v`, `\f` and `\r` are consecutive, from 8.
            _ => return Ok("btnvfr".find(letter).map_or(letter.into(), |at| 8 + at as u32)),
        };
        let (digits, rest) =
            split.filter(|(digits, _)| !digits.starts_with('+')).unwrap_or_default();
        self.rest = rest;
        match u32::from_str_radix(digits, 16) {
            Ok(0) => Err(Error::new(
                sqlstate::UNTRANSLATABLE_CHARACTER,
                "unsupported Unicode escape sequence",
            )
            .with_detail("\\u0000 cannot be converted to text.")),
            Ok(code) if code <= char::MAX.into() => Ok(code),
            _ => Err(syntax_error("invalid unicode sequence", &format!("\\{letter}"))),
        }
    }
}
