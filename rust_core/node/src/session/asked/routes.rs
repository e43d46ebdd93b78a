//! Where queries go that are not by key, as the control plane has decided.
//!
//! It is asked once for a statement and a catalog: what it answers is kept beside the statement, under
//! the hash by which nodes name it. Any change of the catalog makes it ask again.

use phantom_base::GroupId;

use crate::cache::{Bounds, Cache};

/// What one takes, in bytes, with its place in the index.
const ROUTE_BYTES: usize = 64;
/// As many as there are statements in the plan cache.
const ROUTES_MAX: usize = 8_192;
const BOUNDS: Bounds =
    Bounds { count: ROUTES_MAX, bytes: ROUTES_MAX * ROUTE_BYTES, largest: ROUTE_BYTES };

/// Where a query goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The applied catalog that it was decided for.
    pub catalog_version: u64,
    /// The group whose leader runs it; `None` is this node, whoever leads.
    pub group: Option<GroupId>,
}

/// What was decided, by the hashes of statements.
pub struct Routes(Cache<u128, Route>);

impl Default for Routes {
    fn default() -> Self {
        Self(Cache::new(BOUNDS))
    }
}

impl Routes {
    /// What was decided for a statement and this catalog.
    pub fn get(&self, statement: u128, catalog_version: u64) -> Option<Route> {
        self.0.get(&statement).copied().filter(|route| route.catalog_version == catalog_version)
    }

    /// Keeps an answer.
    pub fn keep(&mut self, statement: u128, route: Route) {
        self.0.insert(statement, route, ROUTE_BYTES);
    }
}
