//! Privilege checks, made each time that a statement runs.
//!
//! Plans are shared by all sessions, and privileges change while they are cached, so a plan records only the
//! objects that it touches. GRANT and REVOKE create a new version of the table, which invalidates plans
//! bound to the old one. A privilege revoked on one node is thus revoked on all.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::catalog::CatalogSnapshot;
use phantom_sql::needs::{self, Need};
use phantom_system::catalog_view;

use super::super::{SessionId, Sessions};

/// Caches that a session's role is a superuser: the catalog version and the session's identity at the check.
pub type SuperuserCache = Option<(u64, Arc<str>)>;

impl Sessions {
    /// Checks that a session's role has the privileges that a statement needs.
    ///
    /// # Errors
    /// `42501` if it does not.
    pub(in crate::session) fn check_needs(&mut self, id: SessionId, needs: &[Need]) -> Result<()> {
        if needs.is_empty() {
            return Ok(());
        }
        let catalog = self.catalog_of(id);
        let session = self.live.get_mut(&id).expect("it has just asked");
        let who = session.pg.settings().names_rest_on();
        if let Some((version, superuser_cache)) = &session.superuser_cache
            && *version == catalog.version()
            && Arc::ptr_eq(superuser_cache, who)
            && needs.iter().all(|need| need.by.is_none())
        {
            return Ok(());
        }
        let role = role_of(&catalog, session.pg.settings().role());
        if catalog.is_superuser(role) {
            session.superuser_cache = Some((catalog.version(), Arc::clone(who)));
        }
        let path = Arc::clone(session.pg.settings().path());
        needs::check(needs, &catalog_view(catalog).along(Some(path)).asked_by(Some(role)))
    }
}

/// The OID of a role, or `u32::MAX`, which matches none, if it has been dropped.
pub fn role_of(catalog: &CatalogSnapshot, name: &str) -> u32 {
    catalog.role(name).map_or(u32::MAX, |role| role.oid)
}
