//! Policies in `pg_policy` and `pg_policies`.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::catalog::system::rows::{Cell, Rows};
use phantom_query::catalog::{CatalogSnapshot, Policy, PolicyCondition, Table};

fn all(catalog: &CatalogSnapshot) -> impl Iterator<Item = (&Table, &Policy)> {
    catalog.tables().flat_map(|table| table.security.policies.iter().map(move |it| (&**table, it)))
}

/// The texts of USING and WITH CHECK, with current names.
fn conditions(catalog: &CatalogSnapshot, table: &Table, policy: &Policy) -> [Option<String>; 2] {
    let text = |it: &PolicyCondition| {
        if let Some(formula) = &it.shown {
            return Some(formula.text(table, false));
        }
        let query = phantom_sql::bind::view_definition(
            catalog,
            &Arc::new(it.as_view(table, table.access.owner)),
        )?;
        let is_unquoted = |at: &usize| query[..*at].matches('"').count().is_multiple_of(2);
        let start =
            query.match_indices(" WHERE ").map(|(at, word)| at + word.len()).find(is_unquoted)?;
        Some(format!("({})", query[start..].strip_suffix(';')?))
    };
    [&policy.using, &policy.check].map(|it| it.as_ref().and_then(text))
}

pub fn pg_policy(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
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

pub fn pg_policies(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    all(catalog).try_for_each(|(table, policy)| {
        let [using, check] =
            conditions(catalog, table, policy).map(|it| it.map(|it| rows.expression(&it)));
        let mut roles: Vec<&str> = policy
            .roles
            .iter()
            .map(|it| catalog.role_by_oid(*it).map_or("public", |it| &it.name))
            .collect();
        roles.sort_unstable();
        let command = Policy::COMMANDS
            .iter()
            .find(|(letter, _)| *letter == policy.command)
            .map(|(_, word)| *word);
        rows.add(&[
            ("schemaname", (&table.schema).into()),
            ("tablename", (&table.name).into()),
            ("policyname", (&policy.name).into()),
            ("permissive", if policy.is_permissive { "PERMISSIVE" } else { "RESTRICTIVE" }.into()),
            ("roles", Cell::Texts(roles)),
            ("cmd", command.into()),
            ("qual", using.as_ref().into()),
            ("with_check", check.as_ref().into()),
        ])
    })
}
