//! Recognizes the functions that belong to extensions.

use super::ProcedureNames;

/// The schema whose existence records that a database has `pgcrypto`.
pub const PGCRYPTO_MARKER: &str = "pg_pgcrypto";

/// The same for `uuid-ossp`.
pub const UUID_OSSP_MARKER: &str = "pg_uuid_ossp";

/// The same for `pg_trgm`.
pub const PG_TRGM_MARKER: &str = "pg_trgm";

/// The same for `btree_gin`.
pub const BTREE_GIN_MARKER: &str = "pg_btree_gin";

/// Puts `public.` before the calls in an expression that go to functions of an installed extension.
pub(super) fn qualify_calls(
    text: &str,
    procedures: &dyn ProcedureNames,
    is_installed: impl Fn(&str) -> bool,
) -> String {
    let marker = |name| match procedures.oids(name).first()? {
        9560..=9569 => Some(UUID_OSSP_MARKER),
        9570..=9574 => Some(PGCRYPTO_MARKER),
        9575..=9590 => Some(PG_TRGM_MARKER),
        _ => None,
    };
    let (mut qualified, mut quote) = (String::with_capacity(text.len()), None);
    for word in text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_' && c != '.') {
        if quote.is_none() && word.strip_suffix('(').and_then(marker).is_some_and(&is_installed) {
            qualified += "public.";
        }
        qualified += word;
        let last = word.chars().next_back().filter(|last| ['\'', '"'].contains(last));
        if quote.is_none() {
            quote = last;
        } else if quote == last {
            quote = None;
        }
    }
    qualified
}
