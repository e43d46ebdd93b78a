//! Privilege checks, made each time that a statement runs.
//!
//! Plans are shared by all sessions, and privileges change while they are cached, so a plan records only the
//! objects that it touches. GRANT and REVOKE create a new version of the table, which invalidates plans
//! bound to the old one. A privilege revoked on one node is thus revoked on all.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, schema_shown};
use phantom_pg_catalog::catalog_view;
use phantom_statement::needs::{self, Need};
use phantom_types::Right;

use super::super::catalogs::SessionCatalogs;
use super::super::state::Session;

/// Caches that a session's role is a superuser: the catalog version and the session's identity at the check.
pub type SuperuserCache = Option<(u64, Arc<str>)>;

impl Session {
    /// Removes a row's values from the violation of a constraint, if the session may not be able to read that row.
    pub(in crate::driver) fn without_hidden_values(
        &mut self,
        catalogs: &mut SessionCatalogs,
        mut error: Error,
    ) -> Error {
        let is_of_view = error.sqlstate == sqlstate::WITH_CHECK_OPTION_VIOLATION;
        let has_row = is_of_view || error.sqlstate.0.starts_with(b"23");
        if error.table.is_empty() || !has_row || error.detail.starts_with("MATCH FULL") {
            return error;
        }
        let catalog = catalogs.of(self);
        let mut table = catalog.table(schema_shown(&error.schema), &error.table);
        if is_of_view {
            // The table behind a view is named only for this check.
            error = error.with_table("", "");
        }
        // The detail of a foreign key violation ends with one of these phrases. The second one shows a row of
        // the parent.
        let tail = [" is not present in table ", " is still referenced from table "]
            .map(|phrase| error.detail.rfind(phrase));
        if tail[1].is_some() {
            let key = table.and_then(|table| {
                table.foreign_keys.iter().find(|key| key.name == error.constraint)
            });
            table = key.and_then(|key| catalog.table_by_oid(key.parent)).or(table);
        }
        let role = role_of(&catalog, self.pg.settings().role());
        let tables = || table.into_iter().flat_map(|table| catalog.ancestors(table).chain([table]));
        let may_read = table.is_none()
            || tables()
                .any(|table| catalog.rights_of(role, &table.access, Right::Select as u16) != 0);
        if may_read && !tables().any(|table| catalog.is_restricted(table, role)) {
            return error;
        }
        let tail =
            tail[0].max(tail[1]).filter(|_| error.sqlstate == sqlstate::FOREIGN_KEY_VIOLATION);
        let detail = tail.map_or_else(String::new, |at| format!("Key{}", &error.detail[at..]));
        error.with_detail(detail)
    }

    /// Checks that the session's role has the privileges that a statement needs.
    ///
    /// # Errors
    /// `42501` if it does not.
    pub(in crate::driver) fn check_needs(
        &mut self,
        catalogs: &mut SessionCatalogs,
        needs: &[Need],
    ) -> Result<()> {
        if needs.is_empty() {
            return Ok(());
        }
        let catalog = catalogs.of(self);
        let identity = self.pg.settings().names_rest_on();
        if let Some((version, superuser_cache)) = &self.superuser_cache
            && *version == catalog.version()
            && Arc::ptr_eq(superuser_cache, identity)
            && needs.iter().all(|need| need.by.is_none())
        {
            return Ok(());
        }
        let role = role_of(&catalog, self.pg.settings().role());
        if catalog.is_superuser(role) {
            self.superuser_cache = Some((catalog.version(), Arc::clone(identity)));
        }
        let path = Arc::clone(self.pg.settings().path());
        needs::check(
            needs,
            &catalog_view(catalog).with_search_path(Some(path)).with_role(Some(role)),
        )
    }
}

/// The OID of a role, or `u32::MAX`, which matches none, if it has been dropped.
pub fn role_of(catalog: &CatalogSnapshot, name: &str) -> u32 {
    catalog.role(name).map_or(u32::MAX, |role| role.oid)
}
