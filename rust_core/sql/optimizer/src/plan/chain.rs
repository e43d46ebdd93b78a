//! The join order for a query that needs only its first rows.
//!
//! One table *drives* the join, in the wanted order. Each other leaf is joined to it in turn, by
//! lookups or by hashing, which both keep that order. The plan reads a share of the driver only. It
//! is used if it should cost clearly less than the cheapest plan for all rows.
//!
//! A vector search can drive too. It proposes rows until enough joined ones have reached the sort.

use phantom_base::sync::Arc;
use phantom_ir::bound::JoinKind;

use super::search::{BUILD, Graph, PROBE};
use super::{Plan, ScanPlan, Side, filtered, join, lookup};
use crate::estimate::Estimator;
use crate::path::{CANDIDATE_COST, RowGoal, SORT};

/// The wanted rows may be spread unevenly, so a chain must be expected to save this factor.
const SAVING_MIN: f64 = 2.0;

/// A left-deep plan.
pub(super) struct Chain<'q> {
    /// The position of the driving leaf, and its scan.
    driver: (usize, ScanPlan<'q>),
    links: Vec<Link>,
    cost: f64,
}

/// The join of one more leaf.
struct Link {
    leaf: usize,
    /// The leaves that are joined after it.
    leaves: u32,
    is_lookup: bool,
}

impl<'q> Chain<'q> {
    /// The cheapest chain, if it beats the tree at `whole`.
    pub fn cheapest(
        graph: &mut Graph<'q>,
        whole: usize,
        wanted: &RowGoal<'q>,
        estimator: &Estimator<'_>,
    ) -> Option<Self> {
        let whole = graph.tree(whole);
        let sort = if wanted.order.is_empty() { 0.0 } else { whole.rows * SORT };
        (wanted.rows * SAVING_MIN < whole.rows).then_some(())?;
        let drivers = 0..graph.leaf_count();
        let chains =
            drivers.filter_map(|at| Self::driven_by(graph, at, (wanted, whole.rows), estimator));
        let cheapest = chains.min_by(|a, b| a.cost.total_cmp(&b.cost))?;
        (cheapest.cost * SAVING_MIN < whole.cost + sort).then_some(cheapest)
    }

    /// The chain that starts at a leaf, and always joins the leaf that leaves the fewest rows.
    fn driven_by(
        graph: &mut Graph<'q>,
        driver: usize,
        (wanted, all_rows): (&RowGoal<'q>, f64),
        estimator: &Estimator<'_>,
    ) -> Option<Self> {
        let share = wanted.rows / all_rows;
        let scan = graph.driving_scan(driver)?;
        let (scan, mut cost) =
            driving(scan, wanted, graph.tree(driver).rows / all_rows, estimator)?;
        let (mut at, mut links) = (driver, Vec::new());
        for _ in 1..graph.leaf_count() {
            let left = graph.tree(at);
            let free = (0..graph.leaf_count()).filter(|leaf| left.leaves & 1 << leaf == 0);
            let joins = free.filter_map(|leaf| Some((leaf, graph.combine(at, leaf)?)));
            let joins = joins
                .filter_map(|(leaf, (tree, is_connected))| is_connected.then_some((leaf, tree)));
            let (leaf, tree) = joins.min_by(|a, b| a.1.rows.total_cmp(&b.1.rows))?;
            let (right, outer) = (graph.tree(leaf), (left.rows * share).max(1.0));
            let hashed = right.cost + right.rows * BUILD;
            let looked_up = graph.lookup_cost(left.leaves, leaf).map(|key| outer * key);
            let looked_up = looked_up.filter(|cost| *cost < hashed);
            cost += looked_up.unwrap_or(hashed) + (outer + tree.rows * share) * PROBE;
            links.push(Link { leaf, leaves: tree.leaves, is_lookup: looked_up.is_some() });
            at = graph.add_tree(tree);
        }
        Some(Self { driver: (driver, scan), links, cost })
    }

    /// Plans the joins.
    pub fn build(
        self,
        graph: &mut Graph<'q>,
        wanted: &RowGoal<'q>,
        estimator: &Estimator<'_>,
    ) -> Side<'q> {
        let (driver, scan) = self.driver;
        let mut side = graph.take_leaf(driver);
        *side.plan.as_scan_mut().expect("the driving input is a scan") = scan;
        for Link { leaf, leaves, is_lookup } in self.links {
            let attached = graph.take_attachment(leaf);
            let (kind, on) =
                attached.unwrap_or_else(|| (JoinKind::Inner, graph.take_open(leaves, false)));
            side = join(kind, (side, graph.take_leaf(leaf)), on, Some(false), estimator);
            let joined = match &mut side.plan {
                Plan::Filter { input, .. } => input.as_mut(),
                plan => plan,
            };
            let Plan::Join(joined) = joined else { unreachable!("the plan is a join") };
            joined.order = Some(wanted.presorted.clone());
            joined.lookup =
                is_lookup.then(|| lookup::inner_feed(joined, estimator)).flatten().map(Arc::new);
            if let (Some(feed), Some(inner)) = (&joined.lookup, joined.right.as_scan_mut()) {
                inner.feeds.push(Arc::clone(feed));
            }
            side = filtered(side, &graph.take_open(leaves, false));
        }
        side
    }
}

/// The scan of a driver that needs `factor` rows for each wanted one, and its cost; `None` if it lacks the order.
fn driving<'q>(
    scan: &ScanPlan<'q>,
    wanted: &RowGoal<'q>,
    factor: f64,
    estimator: &Estimator<'_>,
) -> Option<(ScanPlan<'q>, f64)> {
    let driver_goal = wanted.times(factor);
    if estimator.tables.get(usize::from(scan.relation))?.has_hnsw() {
        let search = scan.wanting(wanted.clone(), estimator);
        if search.nearest.is_some() {
            return Some((search, driver_goal.rows * f64::from(CANDIDATE_COST)));
        }
    }
    let scan = scan.wanting(driver_goal, estimator);
    let cost = scan.access.cost;
    (wanted.order.is_empty() || scan.access.first().presorted > 0).then_some((scan, cost))
}
