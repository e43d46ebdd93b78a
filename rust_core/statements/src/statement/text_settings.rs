//! The settings on which the text of a type depends, by their lower-case names.

use phantom_types::{Category, TypeId};

use super::name_reads::has_qualified_text;

/// The settings that may decide which value a text stands for.
pub fn input_settings(ty: TypeId) -> &'static [&'static str] {
    let element = ty.element().unwrap_or(ty);
    match element.category() {
        _ if ty.has_rows() => {
            &["datestyle", "intervalstyle", "lc_monetary", "search_path", "timezone"]
        }
        _ if has_qualified_text(ty) => &["search_path"],
        _ if element == TypeId::MONEY => &["lc_monetary"],
        // Without a zone of its own, `today` or `now` is still in the session's.
        Category::DateTime | Category::Range => &["datestyle", "timezone"],
        Category::TimeSpan => &["intervalstyle"],
        _ => &[],
    }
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
        _ if !ty.is_zoned()
            && matches!(element.category(), Category::DateTime | Category::Range) =>
        {
            &["datestyle"]
        }
        _ => input_settings(ty),
    }
}
