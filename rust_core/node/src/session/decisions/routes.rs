//! A cache of the control plane's routes for queries that are not by key.
//!
//! The control plane is asked once for each statement and catalog version. Routes are keyed by the
//! hash of the plan, and any change of the catalog invalidates them.

use phantom_base::GroupId;

use crate::cache::{Bounds, Cache};

/// The memory of one route with its index entry, in bytes.
const ROUTE_BYTES: usize = 64;
/// As many as there are statements in the plan cache.
const ROUTES_MAX: usize = 8_192;
const BOUNDS: Bounds =
    Bounds { count: ROUTES_MAX, bytes: ROUTES_MAX * ROUTE_BYTES, largest: ROUTE_BYTES };

/// The place where a query runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The catalog version that the route was decided for.
    pub catalog_version: u64,
    /// The group whose leader runs the query; `None` runs it on this node.
    pub group: Option<GroupId>,
}

/// Cached routes, by plan hash.
pub struct Routes(Cache<u128, Route>);

impl Default for Routes {
    fn default() -> Self {
        Self(Cache::new(BOUNDS))
    }
}

impl Routes {
    /// The route of a statement, if it was decided for this catalog version.
    pub fn get(&self, statement: u128, catalog_version: u64) -> Option<Route> {
        self.0.get(&statement).copied().filter(|route| route.catalog_version == catalog_version)
    }

    /// Caches a route.
    pub fn keep(&mut self, statement: u128, route: Route) {
        self.0.insert(statement, route, ROUTE_BYTES);
    }
}
