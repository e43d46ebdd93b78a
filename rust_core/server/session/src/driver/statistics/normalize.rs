//! Reduces a statement's text to the form under which it is counted.
//!
//! Constants become parameters, and comments and repeated blanks are dropped. Numbers that are no values stay:
//! positions after `BY`, and the modifiers of types. The pass is lexical, and stops at `BYTES_MAX` of output.

use std::fmt::Write;

/// The limit on a normalized text, in bytes. Texts that agree up to it count as one statement.
pub const BYTES_MAX: usize = 4_000;

const TYPES: [&str; 8] =
    ["numeric", "decimal", "varchar", "varying", "char", "character", "timestamp", "vector"];
/// The words that end a list after `BY`.
const CLAUSES: [&str; 6] = ["limit", "offset", "having", "union", "select", "for"];

#[derive(Clone, Copy, PartialEq)]
enum TokenKind {
    Blank,
    Word,
    Number,
    Text,
    Other,
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte >= 0x80
}

fn prefix_length(bytes: &[u8], is_part: impl Fn(u8) -> bool) -> usize {
    bytes.iter().take_while(|byte| is_part(**byte)).count()
}

/// The length of a token that starts with its quote.
fn quoted_length(bytes: &[u8], has_escapes: bool) -> usize {
    let (quote, mut at) = (bytes.first(), 1);
    while let Some(byte) = bytes.get(at) {
        let is_quote = Some(byte) == quote;
        if is_quote && bytes.get(at + 1) != quote {
            return at + 1;
        }
        at += if is_quote || has_escapes && *byte == b'\\' { 2 } else { 1 };
    }
    bytes.len()
}

/// The length of a string, with the parts that continue it on later lines under the same rules.
fn string_length(bytes: &[u8], has_escapes: bool) -> usize {
    let mut end = quoted_length(bytes, has_escapes);
    loop {
        let mut at = end;
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            at += match rest {
                [b'-', b'-', ..] => prefix_length(rest, |byte| byte != b'\n' && byte != b'\r'),
                [first, ..] if first.is_ascii_whitespace() => 1,
                _ => break,
            };
        }
        let (gap, next) =
            (bytes.get(end..at).unwrap_or_default(), bytes.get(at..).unwrap_or_default());
        if !(next.starts_with(b"'") && gap.iter().any(|byte| matches!(byte, b'\n' | b'\r'))) {
            return end;
        }
        end = at + quoted_length(next, has_escapes);
    }
}

fn comment_length(bytes: &[u8]) -> usize {
    let (mut depth, mut at) = (1, 2);
    while depth > 0 && at < bytes.len() {
        (depth, at) = match bytes.get(at..at + 2) {
            Some(b"/*") => (depth + 1, at + 2),
            Some(b"*/") => (depth - 1, at + 2),
            _ => (depth, at + 1),
        };
    }
    at
}

/// A parameter, or a string between two dollar tags.
fn dollar(text: &str) -> (TokenKind, usize) {
    let name = text.as_bytes().get(1..).unwrap_or_default();
    let length = 1 + prefix_length(name, is_word);
    let tag = text.get(..=length).filter(|tag| tag.ends_with('$'));
    let Some(tag) = tag.filter(|_| !name.first().is_some_and(u8::is_ascii_digit)) else {
        return (TokenKind::Other, length);
    };
    let end = text.get(tag.len()..).and_then(|body| body.find(tag));
    (TokenKind::Text, end.map_or(text.len(), |end| end + 2 * tag.len()))
}

fn number_length(bytes: &[u8]) -> usize {
    let length = prefix_length(bytes, |byte| is_word(byte) || byte == b'.');
    match bytes.get(length - 1..) {
        Some([b'e' | b'E', b'+' | b'-', exponent @ ..]) => {
            length + 1 + prefix_length(exponent, is_word)
        }
        _ => length,
    }
}

/// The kind and the length of the first token of a text that is not empty.
fn token(text: &str) -> (TokenKind, usize) {
    match text.as_bytes() {
        bytes @ [b'-', b'-', ..] => (TokenKind::Blank, prefix_length(bytes, |byte| byte != b'\n')),
        bytes @ [b'/', b'*', ..] => (TokenKind::Blank, comment_length(bytes)),
        bytes @ [b'\'', ..] => (TokenKind::Text, string_length(bytes, false)),
        bytes @ [b'"', ..] => (TokenKind::Other, quoted_length(bytes, false)),
        [prefix @ (b'e' | b'E' | b'b' | b'B' | b'x' | b'X' | b'n' | b'N'), rest @ ..]
            if rest.starts_with(b"'") =>
        {
            (TokenKind::Text, 1 + string_length(rest, prefix.eq_ignore_ascii_case(&b'e')))
        }
        [b'$', ..] => dollar(text),
        bytes @ ([b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..]) => {
            (TokenKind::Number, number_length(bytes))
        }
        bytes @ [first, ..] if is_word(*first) => {
            (TokenKind::Word, prefix_length(bytes, |byte| is_word(byte) || byte == b'$'))
        }
        [first, ..] if first.is_ascii_whitespace() => (TokenKind::Blank, 1),
        _ => (TokenKind::Other, 1),
    }
}

fn is_among(word: &str, words: &[&str]) -> bool {
    words.iter().any(|candidate| word.eq_ignore_ascii_case(candidate))
}

/// The highest number of any parameter in the part of a text that `normalize` keeps, or 0.
pub fn last_parameter(text: &str) -> usize {
    let (mut left, mut last, mut tokens) = (text, 0, 0);
    while !left.is_empty() && tokens < BYTES_MAX {
        let (kind, length) = token(left);
        let Some((token, rest)) = left.split_at_checked(length) else { break };
        let number = token.strip_prefix('$').and_then(|digits| digits.parse::<u16>().ok());
        last = last.max(number.map_or(0, usize::from));
        tokens += usize::from(kind != TokenKind::Blank);
        left = rest;
    }
    last
}

/// The normalized text of a statement that has `parameters` of its own.
pub fn normalize(text: &str, mut parameters: usize) -> String {
    let (mut left, mut out) = (text, String::new());
    // The last two tokens, the depth of brackets, and the depth of the open list whose numbers stay.
    let (mut recent, mut depth, mut list) = (["", ""], 0_i32, None);
    while !left.is_empty() && out.len() < BYTES_MAX {
        let (kind, length) = token(left);
        let Some((token, rest)) = left.split_at_checked(length) else { break };
        left = rest;
        let [before, previous] = recent;
        let starts_item = is_among(previous, &["by", ",", "("]);
        match (kind, token) {
            (TokenKind::Blank, _) if out.is_empty() || out.ends_with(' ') => {}
            (TokenKind::Blank, _) => out.push(' '),
            (TokenKind::Number, _) if list == Some(depth) && starts_item => out.push_str(token),
            (TokenKind::Number | TokenKind::Text, _) => {
                if previous == "-" && out.ends_with('-') && is_among(before, &["=", ",", "("]) {
                    out.pop();
                }
                parameters += 1;
                write!(out, "${parameters}").expect("writing to a String cannot fail");
            }
            (TokenKind::Word | TokenKind::Other, _) => out.push_str(token),
        }
        depth += i32::from(token == "(") - i32::from(token == ")");
        if is_among(token, &["by"]) || token == "(" && is_among(previous, &TYPES) {
            list = Some(depth);
        } else if list > Some(depth) || is_among(token, &CLAUSES) {
            list = None;
        }
        if kind != TokenKind::Blank {
            recent = [previous, token];
        }
    }
    let end = (0..=BYTES_MAX.min(out.len())).rev().find(|end| out.is_char_boundary(*end));
    out.get(..end.unwrap_or(0)).unwrap_or_default().trim_end_matches([' ', ';']).to_owned()
}
