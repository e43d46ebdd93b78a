//! The JSON parser (RFC 8259). It validates `json`, which keeps its text, and encodes `jsonb`.
//! Errors are PostgreSQL's.

use phantom_base::{Error, Result, sqlstate};

use super::{DEPTH_MAX, View, array, object, scalar, too_deep};
use crate::Numeric;

/// A JSON token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Token<'a> {
    /// The end of the text.
    End,
    /// One of `{}[],:`.
    Sign(char),
    /// With its quotation marks.
    String(&'a str),
    /// A number, as it is written.
    Number(&'a str),
    /// `null`
    Null,
    /// `true`
    True,
    /// `false`
    False,
}

/// The tokenizer.
pub struct Tokens<'a> {
    text: &'a str,
    /// The offset at which scanning continues.
    at: usize,
    /// The offset of the last token.
    start: usize,
}

/// Parses a text into `jsonb`.
///
/// # Errors
/// `22P02` for invalid JSON, `22P05` for characters that `text` cannot hold, `54001` if it nests
/// too deeply.
pub fn parse(text: &str) -> Result<Vec<u8>> {
    let mut tokens = Tokens::new(text);
    let first = tokens.next()?;
    let value = tokens.value(first, 0, true)?;
    tokens.end()?;
    Ok(value)
}

/// Checks a `json`.
///
/// # Errors
/// As `parse`, except that escapes which `text` cannot hold are allowed.
pub fn check(text: &str) -> Result<()> {
    let mut tokens = Tokens::new(text);
    let first = tokens.next()?;
    tokens.value(first, 0, false)?;
    tokens.end()
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r')
}

impl<'a> Tokens<'a> {
    /// Starts at the beginning of a text.
    pub fn new(text: &'a str) -> Self {
        Self { text, at: 0, start: 0 }
    }

    /// The start and end offsets of the last token.
    pub fn last_span(&self) -> (usize, usize) {
        (self.start, self.at)
    }

    /// The next token.
    ///
    /// # Errors
    /// `22P02` for an invalid token.
    #[allow(
        clippy::should_implement_trait,
        reason = "the end is a token, and an error has no successor"
    )]
    pub fn next(&mut self) -> Result<Token<'a>> {
        let bytes = self.text.as_bytes();
        while bytes.get(self.at).is_some_and(|byte| is_space(*byte)) {
            self.at += 1;
        }
        self.start = self.at;
        let Some(&first) = bytes.get(self.at) else { return Ok(Token::End) };
        match first {
            b'{' | b'}' | b'[' | b']' | b',' | b':' => {
                self.at += 1;
                Ok(Token::Sign(first.into()))
            }
            b'"' => self.string(),
            b'-' | b'0'..=b'9' => self.number(),
            _ => {
                self.word();
                match self.last() {
                    "null" => Ok(Token::Null),
                    "true" => Ok(Token::True),
                    "false" => Ok(Token::False),
                    _ => Err(self.invalid()),
                }
            }
        }
    }

    fn last(&self) -> &'a str {
        &self.text[self.start..self.at]
    }

    /// Advances past a run of identifier characters, and by at least one character.
    fn word(&mut self) {
        let is_of_word = |c: char| c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii();
        let rest = &self.text[self.at..];
        let end = rest.find(|c| !is_of_word(c)).unwrap_or(rest.len());
        self.at += if end == 0 { rest.chars().next().map_or(0, char::len_utf8) } else { end };
    }

    fn string(&mut self) -> Result<Token<'a>> {
        let bytes = self.text.as_bytes();
        self.at += 1;
        loop {
            match bytes.get(self.at) {
                None => return Err(self.invalid()),
                Some(b'"') => break,
                Some(b'\\') => self.escape()?,
                Some(byte @ 0..=0x1F) => {
                    return Err(syntax_error(format!(
                        "Character with value 0x{byte:02x} must be escaped."
                    )));
                }
                Some(_) => self.at += 1,
            }
        }
        self.at += 1;
        Ok(Token::String(self.last()))
    }

    fn escape(&mut self) -> Result<()> {
        let rest = &self.text[self.at + 1..];
        let Some(letter) = rest.chars().next() else {
            self.at = self.text.len();
            return Err(self.invalid());
        };
        if letter == 'u' {
            let digits = rest.as_bytes().get(1..5);
            if !digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)) {
                let detail = "\"\\u\" must be followed by four hexadecimal digits.";
                return Err(syntax_error(detail));
            }
            self.at += 6;
            return Ok(());
        }
        if !matches!(letter, '"' | '\\' | '/' | 'b' | 'f' | 'n' | 'r' | 't') {
            return Err(syntax_error(format!("Escape sequence \"\\{letter}\" is invalid.")));
        }
        self.at += 2;
        Ok(())
    }

    fn number(&mut self) -> Result<Token<'a>> {
        let bytes = self.text.as_bytes();
        let mut at = self.at + usize::from(bytes[self.at] == b'-');
        let digits = |from: usize| bytes[from..].iter().take_while(|b| b.is_ascii_digit()).count();
        let whole = digits(at);
        let mut is_valid = whole == 1 || whole > 1 && bytes[at] != b'0';
        at += whole;
        if bytes.get(at) == Some(&b'.') {
            let fraction = digits(at + 1);
            is_valid &= fraction > 0;
            at += 1 + fraction;
        }
        if matches!(bytes.get(at), Some(b'e' | b'E')) {
            at += 1 + usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-')));
            let exponent = digits(at);
            is_valid &= exponent > 0;
            at += exponent;
        }
        self.at = at;
        // Letters directly after a number belong to the same, invalid token.
        let rest = &self.text[at..];
        if rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii()) {
            self.word();
            is_valid = false;
        }
        if is_valid { Ok(Token::Number(self.last())) } else { Err(self.invalid()) }
    }

    fn invalid(&self) -> Error {
        syntax_error(format!("Token \"{}\" is invalid.", self.last()))
    }

    /// The error for an unexpected token.
    fn expected(&self, what: &str, found: Token<'_>) -> Error {
        if found == Token::End {
            return syntax_error("The input string ended unexpectedly.");
        }
        syntax_error(format!("Expected {what}, but found \"{}\".", self.last()))
    }

    fn end(&mut self) -> Result<()> {
        match self.next()? {
            Token::End => Ok(()),
            other => Err(self.expected("end of input", other)),
        }
    }

    /// Parses the value that starts with `first`. Returns its encoding if `encodes`.
    pub fn value(&mut self, first: Token<'a>, depth: usize, encodes: bool) -> Result<Vec<u8>> {
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let encode = |view: &View<'_>| if encodes { scalar(view) } else { Vec::new() };
        Ok(match first {
            Token::Null => encode(&View::Null),
            Token::True => encode(&View::Bool(true)),
            Token::False => encode(&View::Bool(false)),
            Token::Number(text) if encodes => scalar(&View::Number(Numeric::parse(text)?)),
            Token::String(quoted) if encodes => scalar(&View::String(&unquoted(quoted)?)),
            Token::Number(_) | Token::String(_) => Vec::new(),
            Token::Sign('[') => self.array(depth, encodes)?,
            Token::Sign('{') => self.object(depth, encodes)?,
            other => return Err(self.expected("JSON value", other)),
        })
    }

    fn array(&mut self, depth: usize, encodes: bool) -> Result<Vec<u8>> {
        let mut elements = Vec::new();
        let mut next = self.next()?;
        while next != Token::Sign(']') {
            let element = self.value(next, depth + 1, encodes)?;
            if encodes {
                elements.push(element);
            }
            next = match self.next()? {
                Token::Sign(',') => self.next()?,
                Token::Sign(']') => break,
                other => return Err(self.expected("\",\" or \"]\"", other)),
            };
            if next == Token::Sign(']') {
                return Err(self.expected("JSON value", next));
            }
        }
        Ok(if encodes { array(&elements) } else { Vec::new() })
    }

    fn object(&mut self, depth: usize, encodes: bool) -> Result<Vec<u8>> {
        let mut members = Vec::new();
        let mut next = self.next()?;
        let mut what = "string or \"}\"";
        while next != Token::Sign('}') || what == "string" {
            let Token::String(name) = next else { return Err(self.expected(what, next)) };
            let colon = self.next()?;
            if colon != Token::Sign(':') {
                return Err(self.expected("\":\"", colon));
            }
            let first = self.next()?;
            let value = self.value(first, depth + 1, encodes)?;
            if encodes {
                members.push((unquoted(name)?, value));
            }
            next = match self.next()? {
                Token::Sign(',') => self.next()?,
                Token::Sign('}') => break,
                other => return Err(self.expected("\",\" or \"}\"", other)),
            };
            what = "string";
        }
        Ok(if encodes { object(members) } else { Vec::new() })
    }
}

/// Decodes the escapes of a quoted string.
///
/// # Errors
/// `22P05` for NUL, `22P02` for an unpaired surrogate.
pub fn unquoted(quoted: &str) -> Result<String> {
    let inner = &quoted[1..quoted.len() - 1];
    let mut out = String::with_capacity(inner.len());
    let mut characters = inner.chars();
    let mut high: Option<u32> = None;
    let lone = || syntax_error("Unicode low surrogate must follow a high surrogate.");

    // `high` holds a high surrogate until its low one, which must follow directly.
    while let Some(c) = characters.next() {
        let escaped = if c == '\\' { characters.next() } else { None };
        if escaped != Some('u') && high.is_some() {
            return Err(lone());
        }
        match escaped {
            None => out.push(c),
            Some('b') => out.push('\u{8}'),
            Some('f') => out.push('\u{c}'),
            Some('n') => out.push('\n'),
            Some('r') => out.push('\r'),
            Some('t') => out.push('\t'),
            Some('u') => {
                let digits: String = characters.by_ref().take(4).collect();
                let code =
                    u32::from_str_radix(&digits, 16).expect("the lexer validated the digits");
                match (high.take(), code) {
                    (Some(_), 0xD800..=0xDBFF) => {
                        let detail = "Unicode high surrogate must not follow a high surrogate.";
                        return Err(syntax_error(detail));
                    }
                    (None, 0xD800..=0xDBFF) => high = Some(code),
                    (Some(high), 0xDC00..=0xDFFF) => {
                        let code = 0x10000 + ((high - 0xD800) << 10) + (code - 0xDC00);
                        out.push(
                            char::from_u32(code).expect("a surrogate pair is a valid character"),
                        );
                    }
                    (Some(_), _) | (None, 0xDC00..=0xDFFF) => return Err(lone()),
                    (None, 0) => {
                        let message = "unsupported Unicode escape sequence";
                        let error = Error::new(sqlstate::UNTRANSLATABLE_CHARACTER, message);
                        return Err(error.with_detail("\\u0000 cannot be converted to text."));
                    }
                    (None, code) => out.push(
                        char::from_u32(code).expect("a code point outside the surrogates is valid"),
                    ),
                }
            }
            Some(other) => out.push(other),
        }
    }
    if high.is_some() { Err(lone()) } else { Ok(out) }
}

fn syntax_error(detail: impl Into<String>) -> Error {
    let message = "invalid input syntax for type json";
    Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message).with_detail(detail)
}
