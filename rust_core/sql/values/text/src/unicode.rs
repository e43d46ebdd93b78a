//! The classes and the case of characters in Unicode 17, for functions whose results rows and indexes store.
//!
//! The methods of `char` follow the compiler's version of Unicode, so an index would miss rows after a rebuild of the
//! wheel. These functions use ICU4X's pinned tables, without the characters that Unicode 18 has added.

use icu_casemap::CaseMapper;
use icu_locale_core::LanguageIdentifier;
use icu_properties::props::{Alphabetic, GeneralCategory, GeneralCategoryGroup};
use icu_properties::{CodePointMapData, CodePointSetData};

/// Whether a character is in a range to which Unicode 18 has added letters or numbers. Unicode 17 assigns none of them.
#[rustfmt::skip]
fn is_newer(c: char) -> bool {
    matches!(
        u32::from(c),
        0x558 | 0x58B..=0x58C | 0x5C8..=0x5C9 | 0x208F | 0x209D..=0x209F | 0xA7DD..=0xA7E2 | 0xAB6C..=0xAB6D
        | 0x107BB..=0x107BF | 0x10ECB..=0x10ECD | 0x10ED9..=0x10EF8 | 0x11B0A | 0x11DF0..=0x11DF1 | 0x1246F
        | 0x12475..=0x1247F | 0x12550..=0x12686 | 0x18CD6..=0x18CDA | 0x18D1F..=0x18D20 | 0x18E00..=0x191D2
        | 0x1B123..=0x1B128 | 0x1B168 | 0x1D6A6 | 0x1DF1F..=0x1DF24 | 0x1DF2B..=0x1DFFF | 0x2B81E | 0x3D000..=0x3FC3F
    )
}

/// Whether a character has the property Alphabetic.
#[inline]
pub fn is_alphabetic(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_alphabetic();
    }
    CodePointSetData::new::<Alphabetic>().contains(c) && !is_newer(c)
}

/// Whether a character is in one of the general categories of numbers.
#[inline]
pub fn is_numeric(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_digit();
    }
    let category = CodePointMapData::<GeneralCategory>::new().get(c);
    GeneralCategoryGroup::Number.contains(category) && !is_newer(c)
}

/// Whether a character is alphabetic or numeric.
#[inline]
pub fn is_alphanumeric(c: char) -> bool {
    is_alphabetic(c) || is_numeric(c)
}

/// The simple lowercase mapping, which is always one character.
pub fn simple_lowercase(c: char) -> char {
    unless_newer(c, CaseMapper::new().simple_lowercase(c))
}

/// The simple uppercase mapping, which is always one character.
pub fn simple_uppercase(c: char) -> char {
    unless_newer(c, CaseMapper::new().simple_uppercase(c))
}

/// A character's case mapping, or the character itself if Unicode 17 lacks either.
fn unless_newer(c: char, mapped: char) -> char {
    if is_newer(c) || is_newer(mapped) { c } else { mapped }
}

/// The full lowercase mapping of a text, without the rules of any language.
pub fn full_lowercase(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut lowered = String::with_capacity(text.len());
    for part in text.split_inclusive(is_newer) {
        let (known, newer) = part.split_at(part.trim_end_matches(is_newer).len());
        lowered += &CaseMapper::new().lowercase_to_string(known, &LanguageIdentifier::UNKNOWN);
        lowered += newer;
    }
    lowered
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(map: impl Fn(char) -> char) -> u64 {
        (char::MIN..=char::MAX)
            .fold(0, |sum: u64, c| sum.wrapping_mul(1_000_003).wrapping_add(u64::from(map(c))))
    }

    /// The digests come from the methods of `char` in Rust 1.95, with which earlier releases were built.
    #[test]
    fn every_character_has_the_class_and_the_case_that_earlier_releases_stored() {
        assert_eq!(digest(|c| if is_alphabetic(c) { c } else { ' ' }), 0xa419_aa9d_4d7f_95da);
        assert_eq!(digest(|c| if is_numeric(c) { c } else { ' ' }), 0xa786_84af_b061_ebbb);
        assert_eq!(digest(simple_lowercase), 0xb24e_c332_691b_f487);
        assert_eq!(digest(simple_uppercase), 0x3f74_eaef_80c8_2cd4);
    }

    #[test]
    fn the_full_mapping_reads_context_and_keeps_newer_letters() {
        assert_eq!(full_lowercase("ΟΔΟΣ İ"), "οδος i\u{307}");
        assert_eq!(full_lowercase("É\u{A7DD}\u{A7E2}É"), "é\u{A7DD}\u{A7E2}é");
    }
}
