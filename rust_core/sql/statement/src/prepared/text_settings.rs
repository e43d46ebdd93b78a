//! The settings on which the text of a type depends, by their lower-case names.

use phantom_types::{Category, TypeId};

use super::name_reads::has_qualified_text;

/// The settings that may decide which value a text stands for, unless it has a word such as `today` (`is_relative_time`).
pub fn input_settings(ty: TypeId) -> &'static [&'static str] {
    let element = ty.element().unwrap_or(ty);
    match element.category() {
        _ if ty.has_rows() => {
            &["datestyle", "intervalstyle", "lc_monetary", "search_path", "timezone"]
        }
        _ if has_qualified_text(ty) => &["search_path"],
        _ if element == TypeId::MONEY => &["lc_monetary"],
        _ if ty.is_zoned() => &["datestyle", "timezone"],
        Category::DateTime | Category::Range => &["datestyle"],
        Category::TimeSpan => &["intervalstyle"],
        _ => &[],
    }
}

/// Whether a text may be relative to the current time, and so depends on the time zone even if its type has none.
pub fn is_relative_time(ty: TypeId, text: &[u8]) -> bool {
    if !input_settings(ty).contains(&"datestyle") {
        return false;
    }

    // Arrays, ranges and rows may quote or escape any letter.
    let letters = text.iter().filter(|byte| !matches!(byte, b'"' | b'\\'));
    let unquoted: Vec<u8> = letters.map(u8::to_ascii_lowercase).collect();
    let mut words = unquoted.split(|byte| !byte.is_ascii_alphabetic());
    words.any(|word| matches!(word, b"now" | b"today" | b"tomorrow" | b"yesterday"))
}

/// The settings that may decide how a value is printed.
pub fn output_settings(ty: TypeId) -> &'static [&'static str] {
    let element = ty.element().unwrap_or(ty);
    match element {
        _ if ty.has_rows() => &[
            "bytea_output",
            "datestyle",
            "extra_float_digits",
            "intervalstyle",
            "lc_monetary",
            "search_path",
            "timezone",
        ],
        TypeId::BYTEA => &["bytea_output"],
        TypeId::FLOAT4 | TypeId::FLOAT8 => &["extra_float_digits"],
        _ => input_settings(ty),
    }
}
