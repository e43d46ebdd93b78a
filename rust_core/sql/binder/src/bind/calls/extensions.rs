//! The functions and operators that extensions put into the schema `public`.

use phantom_functions::catalog;
use phantom_functions::catalog::is_of_extension;

/// Whether `public.name(..)` is a function of an extension.
pub(crate) fn has_function(name: &str) -> bool {
    // pgcrypto and citext have their own copies of these built-in functions.
    matches!(name, "gen_random_uuid" | "regexp_match" | "regexp_replace" | "regexp_split_to_array")
        || catalog::procedures_named(name).any(|row| row.properties.is_of_extension)
        || phantom_functions::aggregates::aggregates_named(name)
            .any(|row| row.properties.is_of_extension)
}

/// Whether a function belongs to a supported extension but is not implemented.
pub(crate) fn is_absent_function(name: &str) -> bool {
    let cipher_functions = ["encrypt", "decrypt", "encrypt_iv", "decrypt_iv", "armor", "dearmor"];
    cipher_functions.contains(&name) || name.starts_with("pgp_")
}

/// Whether `OPERATOR(public.name)` is an operator of an extension.
pub(crate) fn has_operator(name: &str) -> bool {
    // The pattern operators of `citext` become operators of `text`.
    name.trim_start_matches('!').starts_with('~')
        || catalog::operators_named(name).any(|row| is_of_extension(row.procedure))
}
