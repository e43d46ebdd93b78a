//! A cache of the control plane's routes and distributed plans for queries that are not by key.
//!
//! The control plane is asked once for each statement. Its answer is keyed by the hash of the query, and
//! holds until the descriptor or the statistics of one of the query's tables change.

use std::cell::Cell;
use std::sync::Weak;

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Nanos};
use phantom_catalog::{CatalogSnapshot, Statistics, Table};
use phantom_distsql::Plan;
use phantom_leader::cache::{Bounds, Cache};
use phantom_statement::Planned;

/// The memory of one route with its index entry and without its dependencies, in bytes.
const ROUTE_BYTES: usize = 64;
/// As many as there are statements in the plan cache.
const ROUTES_MAX: usize = 8_192;
const BOUNDS: Bounds = Bounds { count: ROUTES_MAX, bytes: 1 << 20, largest: 64 << 10 };
/// The limits of distributed plans, by their encoded size.
const PLAN_BOUNDS: Bounds = Bounds { count: ROUTES_MAX, bytes: 8 << 20, largest: 256 << 10 };
/// The sizes of a cached plan's tables are looked at again after this long.
const SIZES_VALID_NS: Nanos = 1_000_000_000;
/// All tables with fewer rows count as equally small.
const ROWS_NEGLIGIBLE: u64 = 5_000;

/// The place where a query runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The group whose leader runs the query; `None` runs it on this node.
    pub group: Option<GroupId>,
}

/// The descriptors and statistics on which a decision rests. They are compared by identity, since
/// versions are used again after a rollback.
struct Dependencies(Vec<(Weak<Table>, Option<Weak<Statistics>>)>);

impl Dependencies {
    fn of(query: &Planned, catalog: &CatalogSnapshot) -> Self {
        let of_table = |table: &Arc<Table>| {
            (Arc::downgrade(table), catalog.statistics(table).map(Arc::downgrade))
        };
        Self(query.tables.iter().map(of_table).collect())
    }

    fn are_current(&self, query: &Planned, catalog: &CatalogSnapshot) -> bool {
        self.0.iter().zip(&query.tables).all(|((descriptor, statistics), table)| {
            descriptor.as_ptr() == Arc::as_ptr(table)
                && statistics.as_ref().map(Weak::as_ptr)
                    == catalog.statistics(table).map(Arc::as_ptr)
        })
    }

    /// Whether a catalog of all databases still has the descriptors.
    fn are_in(&self, catalog: &CatalogSnapshot) -> bool {
        self.0.iter().all(|(table, _)| table.upgrade().is_some_and(|table| catalog.holds(&table)))
    }

    fn size_bytes(&self) -> usize {
        size_of_val(self.0.as_slice())
    }
}

/// A distributed plan, with the state of the tables that it was made for.
struct CachedPlan {
    plan: Arc<Plan>,
    dependencies: Dependencies,
    rows: Vec<u64>,
    /// When the tables' row counts were last found to be about the same.
    checked_at: Cell<Nanos>,
}

/// Cached routes and distributed plans, by the hash of their query.
pub struct Routes {
    groups: Cache<u128, (Route, Dependencies)>,
    plans: Cache<u128, CachedPlan>,
    plan_requests: u64,
}

impl Default for Routes {
    fn default() -> Self {
        Self { groups: Cache::new(BOUNDS), plans: Cache::new(PLAN_BOUNDS), plan_requests: 0 }
    }
}

impl Routes {
    /// The cached route of a query.
    pub fn get(&self, query: &Planned, catalog: &CatalogSnapshot) -> Option<Route> {
        let (route, dependencies) = self.groups.get(&query.hash)?;
        dependencies.are_current(query, catalog).then_some(*route)
    }

    /// Caches a route.
    pub fn keep(&mut self, query: &Planned, catalog: &CatalogSnapshot, route: Route) {
        let dependencies = Dependencies::of(query, catalog);
        let size_bytes = ROUTE_BYTES + dependencies.size_bytes();
        self.groups.insert(query.hash, (route, dependencies), size_bytes);
    }

    /// The cached distributed plan of a query, unless a table has since grown or shrunk by more than
    /// half. `rows` estimates the tables' rows.
    pub fn plan(
        &self,
        query: &Planned,
        catalog: &CatalogSnapshot,
        now: Nanos,
        rows: impl FnOnce() -> Vec<u64>,
    ) -> Option<Arc<Plan>> {
        let cached = self
            .plans
            .get(&query.hash)
            .filter(|cached| cached.dependencies.are_current(query, catalog))?;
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
        query: &Planned,
        catalog: &CatalogSnapshot,
        now: Nanos,
        rows: Vec<u64>,
        (plan, size_bytes): (Arc<Plan>, usize),
    ) {
        let dependencies = Dependencies::of(query, catalog);
        let size_bytes = size_bytes + dependencies.size_bytes();
        let cached = CachedPlan { plan, dependencies, rows, checked_at: Cell::new(now) };
        self.plans.insert(query.hash, cached, size_bytes);
    }

    /// Drops the decisions about altered tables from time to time. `applied` is the catalog of all databases.
    pub fn sweep_if_due(&mut self, applied: &CatalogSnapshot) {
        self.groups.sweep_if_due(|(_, dependencies)| dependencies.are_in(applied));
        self.plans.sweep_if_due(|cached| cached.dependencies.are_in(applied));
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
