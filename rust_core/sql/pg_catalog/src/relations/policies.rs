//! Policies in `pg_policy`.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{CatalogSnapshot, Policy, PolicyCondition, Table};

use super::selection::Selection;

fn all<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = (&'c Table, &'c Policy)> {
    catalog
        .tables()
        .flat_map(|table| table.security.policies.iter().map(move |policy| (&**table, policy)))
}

/// The texts of USING and WITH CHECK, with current names.
fn conditions(catalog: &CatalogSnapshot, table: &Table, policy: &Policy) -> [Option<String>; 2] {
    let text = |condition: &PolicyCondition| {
        if let Some(formula) = &condition.shown {
            return Some(formula.text(table, false));
        }
        let query = phantom_ddl::view_definition(
            catalog,
            &Arc::new(condition.as_view(table, table.access.owner)),
            None,
            0,
        )?;
        let is_unquoted = |at: &usize| query[..*at].matches('"').count().is_multiple_of(2);
        let start =
            query.match_indices(" WHERE ").map(|(at, word)| at + word.len()).find(is_unquoted)?;
        Some(format!("({})", query[start..].strip_suffix(';')?))
    };
    [&policy.using, &policy.check].map(|condition| condition.as_ref().and_then(text))
}

pub fn pg_policy(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    all(catalog).try_for_each(|(table, policy)| {
        let [using, check] = conditions(catalog, table, policy);
        rows.add(&[
            ("oid", policy.oid.into()),
            ("polname", (&policy.name).into()),
            ("polrelid", table.oid.into()),
            ("polcmd", (&policy.command).into()),
            ("polpermissive", policy.is_permissive.into()),
            ("polroles", Cell::Numbers(policy.roles.iter().copied().map(i64::from).collect())),
            ("polqual", using.as_ref().into()),
            ("polwithcheck", check.as_ref().into()),
        ])
    })
}
