//! A cache of the control plane's routes and distributed plans for queries that are not by key.
//!
//! The control plane is asked once for each statement and catalog version. Routes are keyed by the
//! hash of the plan, and any change of the catalog invalidates them.

use std::cell::Cell;

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Nanos};
use phantom_txn::cache::{Bounds, Cache};
use phantom_txn::span::Plan;

/// The memory of one route with its index entry, in bytes.
const ROUTE_BYTES: usize = 64;
/// As many as there are statements in the plan cache.
const ROUTES_MAX: usize = 8_192;
const BOUNDS: Bounds =
    Bounds { count: ROUTES_MAX, bytes: ROUTES_MAX * ROUTE_BYTES, largest: ROUTE_BYTES };
/// The limits of distributed plans, by their encoded size.
const PLAN_BOUNDS: Bounds = Bounds { count: ROUTES_MAX, bytes: 8 << 20, largest: 256 << 10 };
/// The sizes of a cached plan's tables are looked at again after this long.
const SIZES_VALID_NS: Nanos = 1_000_000_000;
/// All tables with fewer rows count as equally small.
const ROWS_NEGLIGIBLE: u64 = 5_000;

/// The place where a query runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The catalog version that the route was decided for.
    pub catalog_version: u64,
    /// The group whose leader runs the query; `None` runs it on this node.
    pub group: Option<GroupId>,
}

/// A distributed plan, with the state of the tables that it was made for.
struct CachedPlan {
    plan: Arc<Plan>,
    catalog_version: u64,
    rows: Vec<u64>,
    /// When the tables' row counts were last found to be about the same.
    checked_at: Cell<Nanos>,
}

/// Cached routes and distributed plans, by the hash of their query.
pub struct Routes {
    groups: Cache<u128, Route>,
    plans: Cache<u128, CachedPlan>,
    plan_requests: u64,
}

impl Default for Routes {
    fn default() -> Self {
        Self { groups: Cache::new(BOUNDS), plans: Cache::new(PLAN_BOUNDS), plan_requests: 0 }
    }
}

impl Routes {
    /// The route of a statement, if it was decided for this catalog version.
    pub fn get(&self, statement: u128, catalog_version: u64) -> Option<Route> {
        let route = self.groups.get(&statement).copied();
        route.filter(|route| route.catalog_version == catalog_version)
    }

    /// Caches a route.
    pub fn keep(&mut self, statement: u128, route: Route) {
        self.groups.insert(statement, route, ROUTE_BYTES);
    }

    /// The distributed plan of a statement, if it was made for this catalog version and no table has
    /// since grown or shrunk by more than half. `rows` estimates the tables' rows.
    pub fn plan(
        &self,
        statement: u128,
        (catalog_version, now): (u64, Nanos),
        rows: impl FnOnce() -> Vec<u64>,
    ) -> Option<Arc<Plan>> {
        let cached =
            self.plans.get(&statement).filter(|it| it.catalog_version == catalog_version)?;
        if now >= cached.checked_at.get() + SIZES_VALID_NS {
            let is_similar = |(a, b): (u64, &u64)| a.max(*b) <= 2 * a.min(*b).max(ROWS_NEGLIGIBLE);
            if !rows().into_iter().zip(&cached.rows).all(is_similar) {
                return None;
            }
            cached.checked_at.set(now);
        }
        Some(Arc::clone(&cached.plan))
    }

    /// Caches a distributed plan whose encoding has this size.
    pub fn keep_plan(
        &mut self,
        statement: u128,
        (catalog_version, now): (u64, Nanos),
        rows: Vec<u64>,
        (plan, size_bytes): (Arc<Plan>, usize),
    ) {
        let cached = CachedPlan { plan, catalog_version, rows, checked_at: Cell::new(now) };
        self.plans.insert(statement, cached, size_bytes);
    }

    /// Counts a request for a distributed plan.
    pub fn count_request(&mut self) {
        self.plan_requests += 1;
    }

    /// How many distributed plans were requested.
    pub fn plan_requests(&self) -> u64 {
        self.plan_requests
    }
}
