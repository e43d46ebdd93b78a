//! The case and the classes of characters, as the ctype `C.UTF-8` has them.

use unicode_normalization::char::is_combining_mark;

use crate::unicode::{is_alphabetic, is_numeric, simple_lowercase, simple_uppercase};

/// Whether a character is a letter. The digits of scripts other than Latin count as letters, whereas
/// fractions, superscripts and circled numbers do not.
pub(crate) fn is_letter(c: char) -> bool {
    let is_symbol = || matches!(u32::from(c), 0..=0xFF | 0x2070..=0x33FF);
    is_alphabetic(c) || is_numeric(c) && !is_symbol()
}

pub(crate) fn is_alphanumeric(c: char) -> bool {
    c.is_ascii_digit() || is_letter(c)
}

/// Whether a character can continue a word: it is a letter, a digit or a combining mark.
pub(crate) fn is_in_word(c: char) -> bool {
    is_alphanumeric(c) || !c.is_ascii() && is_combining_mark(c)
}

/// Whether a character is white space. No-break spaces are not.
pub(crate) fn is_space(c: char) -> bool {
    c.is_whitespace() && !matches!(c, '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}')
}

/// Converts to lower case, character by character, as ctype `C.UTF-8` does.
pub fn lower(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    text.chars().map(simple_lowercase).collect()
}

/// Converts to upper case, character by character, as ctype `C.UTF-8` does.
pub fn upper(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_uppercase();
    }
    text.chars().map(simple_uppercase).collect()
}

/// The lower and the upper case of a character.
pub fn cases_of(c: char) -> [char; 2] {
    [simple_lowercase(c), simple_uppercase(c)]
}
