//! Recognizes the functions that belong to extensions.

use super::ProcedureNames;
use crate::TypeId;

/// The schema whose existence records that a database has `pgcrypto`.
pub const PGCRYPTO_MARKER: &str = "pg_pgcrypto";

/// The marker schema of `uuid-ossp`.
pub const UUID_OSSP_MARKER: &str = "pg_uuid_ossp";

/// The marker schema of `pg_trgm`.
pub const PG_TRGM_MARKER: &str = "pg_trgm";

/// The marker schema of `bloom`.
pub const BLOOM_MARKER: &str = "pg_bloom";
/// The marker schema of `btree_gin`.
pub const BTREE_GIN_MARKER: &str = "pg_btree_gin";
/// The marker schema of `btree_gist`.
pub const BTREE_GIST_MARKER: &str = "pg_btree_gist";

/// The marker schema of `citext`.
pub const CITEXT_MARKER: &str = "pg_citext";

/// The marker schema of `hstore`.
pub const HSTORE_MARKER: &str = "pg_hstore";

/// The marker schema of `ltree`.
pub const LTREE_MARKER: &str = "pg_ltree";

/// The marker schema of `fuzzystrmatch`.
pub const FUZZYSTRMATCH_MARKER: &str = "pg_fuzzystrmatch";

/// The marker schema of `unaccent`.
pub const UNACCENT_MARKER: &str = "pg_unaccent";

/// The marker of the extension that provides a type.
pub fn marker_of_type(ty: TypeId) -> Option<&'static str> {
    match ty {
        TypeId::CITEXT | TypeId::CITEXT_ARRAY => Some(CITEXT_MARKER),
        TypeId::HSTORE | TypeId::HSTORE_ARRAY => Some(HSTORE_MARKER),
        _ if (TypeId::LTREE..=TypeId::LTXTQUERY_ARRAY).contains(&ty) => Some(LTREE_MARKER),
        _ => ty.has_vectors().then_some(crate::vector::EXTENSION_MARKER),
    }
}

/// Puts `public.` before the functions and types in an expression that belong to an installed extension.
pub(super) fn qualify_calls(
    text: &str,
    procedures: &dyn ProcedureNames,
    is_installed: impl Fn(&str) -> bool,
) -> String {
    // The functions of each extension have their own ranges of OIDs.
    let marker = |name| match procedures.oids(name).first()? {
        9310..=9359 => Some(LTREE_MARKER),
        9360..=9369 => Some(FUZZYSTRMATCH_MARKER),
        9560..=9569 => Some(UUID_OSSP_MARKER),
        9670..=9671 => Some(UNACCENT_MARKER),
        9630..=9669 => Some(HSTORE_MARKER),
        9570..=9574 | 9672..=9674 => Some(PGCRYPTO_MARKER),
        9575..=9590 => Some(PG_TRGM_MARKER),
        _ => None,
    };

    // A function's name precedes `(`, and a type's name follows `::`.
    let (mut qualified, mut quote) = (String::with_capacity(text.len()), None);
    for word in text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_' && c != '.') {
        if quote.is_none() && word.strip_suffix('(').and_then(marker).is_some_and(&is_installed) {
            qualified += "public.";
        }
        let ty = qualified
            .ends_with("::")
            .then(|| TypeId::of_extension(word.trim_end_matches(|c: char| !c.is_alphanumeric())));
        if quote.is_none() && ty.flatten().and_then(marker_of_type).is_some_and(&is_installed) {
            qualified += "public.";
        }
        qualified += word;

        // Track quotes, so that literals and quoted names stay unchanged.
        let last = word.chars().next_back().filter(|last| ['\'', '"'].contains(last));
        if quote.is_none() {
            quote = last;
        } else if quote == last {
            quote = None;
        }
    }
    qualified
}
