//! The case and the classes of characters, as the ctype `C.UTF-8` has them.

use unicode_normalization::char::is_combining_mark;

/// Whether a character is a letter. The digits of scripts other than Latin count as letters, whereas
/// fractions, superscripts and circled numbers do not.
pub(crate) fn is_letter(c: char) -> bool {
    let is_symbol = || matches!(u32::from(c), 0..=0xFF | 0x2070..=0x33FF);
    c.is_alphabetic() || c.is_numeric() && !is_symbol()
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
    text.chars().map(|c| simple(c, c.to_lowercase())).collect()
}

/// Converts to upper case, character by character, as ctype `C.UTF-8` does.
pub fn upper(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_uppercase();
    }
    text.chars().map(|c| simple(c, c.to_uppercase())).collect()
}

/// The lower and the upper case of a character.
pub fn cases_of(c: char) -> [char; 2] {
    [simple(c, c.to_lowercase()), simple(c, c.to_uppercase())]
}

/// The simple case mapping of `c`, given its full mapping. If that has several characters, `c` is
/// unchanged, except for one Turkish letter and the Greek letters with iota.
fn simple(c: char, mut mapped: impl Iterator<Item = char>) -> char {
    match (mapped.next(), mapped.next()) {
        (Some(one), None) => one,
        (Some('i'), _) => 'i',
        _ => match c {
            '\u{1f80}'..='\u{1f87}' | '\u{1f90}'..='\u{1f97}' | '\u{1fa0}'..='\u{1fa7}' => {
                char::from_u32(u32::from(c) + 8).unwrap_or(c)
            }
            '\u{1fb3}' => '\u{1fbc}',
            '\u{1fc3}' => '\u{1fcc}',
            '\u{1ff3}' => '\u{1ffc}',
            _ => c,
        },
    }
}
