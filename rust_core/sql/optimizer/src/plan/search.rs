//! Cost-based search for the join order, and for the side of each join that is built.
//!
//! The *leaves* are the items of inner joins. The right side of a left, semi or anti join is an
//! *attached* leaf: it can join any set of leaves that has the relations which its ON reads. Up to
//! `EXHAUSTIVE_MAX` leaves, dynamic programming finds the cheapest bushy tree without cross
//! products. Otherwise the pair with the smallest result is joined until one tree is left.
//!
//! A cost of 1 is the time to scan one row.

use phantom_base::{Map, Set};
use phantom_ir::bound::{Expr, ExprKind, JoinKind, JoinTree};

use super::chain::Chain;
use super::lookup::{self, Lookup};
use super::{Condition, Item, ScanPlan, Side, filtered, flatten, join, joined, plan_item, split};
use crate::estimate::{Estimator, UNKNOWN_SELECTIVITY};
use crate::implied::rejects_nulls_of;
use crate::path::RowGoal;

/// The most leaves for which all connected trees are compared.
const EXHAUSTIVE_MAX: usize = 10;
/// The most relations whose order is searched; a set of leaves is a bit mask.
const RELATIONS_MAX: usize = 32;
/// The cost of adding a row to a hash table.
pub(super) const BUILD: f64 = 1.5;
/// The cost of probing a hash table, of checking a pair, or of returning one.
pub(super) const PROBE: f64 = 0.4;

/// Whether all items have estimates, and none reads another.
pub(super) fn applies(items: &[Item<'_>], estimator: &Estimator<'_>) -> bool {
    let count: usize = items.iter().map(|item| item.relations.len()).sum();
    (2..=RELATIONS_MAX).contains(&count)
        && estimator.known.iter().any(Option::is_some)
        && items.iter().all(|item| is_estimated(item.tree, estimator))
        // A full join is a leaf, whose sides are searched separately.
        && !matches!(items, [Item { tree: JoinTree::Join { kind: JoinKind::Full, .. }, .. }])
}

fn is_estimated(tree: &JoinTree, estimator: &Estimator<'_>) -> bool {
    match tree {
        JoinTree::Relation(relation) => estimator.table_rows(*relation).is_some(),
        JoinTree::Derived(_) => tree.relations().1.is_empty(),
        JoinTree::Join { left, right, .. } => {
            tree.relations().1.is_empty()
                && is_estimated(left, estimator)
                && is_estimated(right, estimator)
        }
    }
}

/// The cheapest join of all items under all conditions.
pub(super) fn best<'q>(
    items: &[Item<'q>],
    mut conditions: Vec<Condition<'q>>,
    wanted: Option<&RowGoal<'q>>,
    estimator: &Estimator<'_>,
) -> Side<'q> {
    let mut loose = Vec::new();
    for item in items {
        collect_leaves(item.tree, &mut loose, &mut conditions);
    }
    let mut graph = Graph::new(loose, conditions, estimator);
    let tree = graph.exhaustive().unwrap_or_else(|| graph.greedy());
    let chain =
        wanted.and_then(|goal| Some((Chain::cheapest(&mut graph, tree, goal, estimator)?, goal)));
    let side = match chain {
        Some((chain, wanted)) => chain.build(&mut graph, wanted, estimator),
        None => graph.build(tree, f64::INFINITY, estimator),
    };
    // A chain leaves the costly conditions. One on a relation that is not in FROM will fail to compile.
    filtered(side, &graph.open.into_iter().map(|(_, condition)| condition).collect::<Vec<_>>())
}

/// A leaf before it is planned: its tree and, if it is attached, its join's kind and ON.
type UnplannedLeaf<'q> = (&'q JoinTree, Option<(JoinKind, Option<&'q Expr>)>);

fn collect_leaves<'q>(
    tree: &'q JoinTree,
    into: &mut Vec<UnplannedLeaf<'q>>,
    conditions: &mut Vec<Condition<'q>>,
) {
    let JoinTree::Join { kind, left, right, on } = tree else { return into.push((tree, None)) };
    // A left join is an inner one if a condition above it drops the rows that it pads with NULLs.
    let drops_padded = || {
        let (padded, _) = right.relations();
        conditions.iter().any(|condition| rejects_nulls_of(condition.expr, &padded))
    };
    match kind {
        JoinKind::Full => into.push((tree, None)),
        _ if *kind == JoinKind::Inner || *kind == JoinKind::Left && drops_padded() => {
            split(on.as_ref(), conditions);
            collect_leaves(left, into, conditions);
            collect_leaves(right, into, conditions);
        }
        _ => {
            collect_leaves(left, into, conditions);
            into.push((right, Some((*kind, on.as_ref()))));
        }
    }
}

struct Leaf<'q> {
    /// Taken when the tree is built.
    side: Option<Side<'q>>,
    attachment: Option<Attachment<'q>>,
}

/// The join of an attached leaf.
struct Attachment<'q> {
    kind: JoinKind,
    on: Vec<Condition<'q>>,
    /// The leaves that ON reads.
    reads: u32,
    /// The fraction of left rows that have a partner.
    partnered: f64,
}

/// Conditions between leaves.
struct Edge {
    leaves: u32,
    /// The fraction of pairs that pass.
    selectivity: f64,
    /// Whether they are keys for a hash join.
    is_equality: bool,
    /// The bit of the attached leaf whose ON has these conditions, or 0 for those of WHERE and inner joins.
    owner: u32,
    /// For a leaf whose rows can be looked up by these keys: its bit, and the cost of one key.
    lookups: Vec<(u32, f64)>,
}

/// A leaf, or a join of two trees.
#[derive(Clone, Copy)]
pub(super) struct Tree {
    pub leaves: u32,
    pub rows: f64,
    pub cost: f64,
    /// The positions in `Graph::trees` of the left and right sides, and whether the left is built.
    sides: Option<(usize, usize, bool)>,
}

pub(super) struct Graph<'q> {
    leaves: Vec<Leaf<'q>>,
    /// The conditions that no leaf checks, each with the leaves that it reads.
    open: Vec<(u32, Condition<'q>)>,
    edges: Vec<Edge>,
    /// The leaves in their order, then joins.
    trees: Vec<Tree>,
}

/// Whether a condition runs a subquery for each row, so that it should see as few rows as possible.
fn is_costly(condition: &Condition<'_>) -> bool {
    condition.expr.any(&mut |expr| match &expr.kind {
        ExprKind::Subquery(subquery) => !subquery.nested.outer.is_empty(),
        _ => false,
    })
}

impl<'q> Graph<'q> {
    fn new(
        loose: Vec<UnplannedLeaf<'q>>,
        conditions: Vec<Condition<'q>>,
        estimator: &Estimator<'_>,
    ) -> Self {
        let owned: Vec<Set<u16>> = loose.iter().map(|(tree, _)| tree.relations().0).collect();
        let mask = |relations: &Set<u16>| {
            let bits = (0..).zip(&owned).filter(|(_, own)| !own.is_disjoint(relations));
            bits.fold(0_u32, |mask, (at, _)| mask | 1 << at)
        };
        // The first leaf, which is never attached, checks conditions that read nothing.
        let open = conditions
            .into_iter()
            .map(|condition| (mask(&condition.relations).max(1), condition))
            .collect();
        let mut graph = Self { leaves: Vec::new(), open, edges: Vec::new(), trees: Vec::new() };
        for ((tree, attached), relations) in loose.into_iter().zip(owned.iter().cloned()) {
            let bit = 1 << graph.leaves.len();
            let Some((kind, on)) = attached else {
                let is_own = |(of, condition): &mut (u32, Condition<'_>)| {
                    *of == bit && !is_costly(condition)
                };
                let conditions =
                    graph.open.extract_if(.., is_own).map(|(_, condition)| condition).collect();
                let item = Item { tree, relations, needs: Set::new(), conditions };
                graph.add_leaf(plan_item(item, None, estimator), None);
                continue;
            };
            let (mut items, mut own, mut pairs) = (Vec::new(), Vec::new(), Vec::new());
            flatten(tree, &mut items, &mut own);
            split(on, &mut pairs);
            own.extend(pairs.extract_if(.., |condition| condition.relations.is_subset(&relations)));
            let reads =
                pairs.iter().fold(0, |reads, condition| reads | mask(&condition.relations)) & !bit;
            let attachment = Attachment { kind, on: pairs, reads, partnered: 1.0 };
            graph.add_leaf(joined(items, own, None, estimator), Some(attachment));
        }
        let open = graph
            .open
            .iter()
            .map(|(_, condition)| condition)
            .filter(|condition| !is_costly(condition));
        graph.edges = graph.edges_of(open, 0, &mask, estimator);
        for at in 0..graph.leaves.len() {
            graph.add_edges_of_attached(at, &mask, estimator);
        }
        graph
    }

    fn add_leaf(&mut self, side: Side<'q>, attachment: Option<Attachment<'q>>) {
        let rows = side.rows.map_or(1.0, |estimate| estimate.rows.max(1.0));
        let cost = side.plan.as_scan().map_or(rows, |scan| scan.access.cost);
        self.trees.push(Tree { leaves: 1 << self.leaves.len(), rows, cost, sides: None });
        self.leaves.push(Leaf { side: Some(side), attachment });
    }

    fn add_edges_of_attached(
        &mut self,
        at: usize,
        mask: &dyn Fn(&Set<u16>) -> u32,
        estimator: &Estimator<'_>,
    ) {
        let Some(Leaf { side: Some(side), attachment: Some(of) }) = self.leaves.get(at) else {
            return;
        };
        let edges = self.edges_of(of.on.iter(), 1 << at, mask, estimator);
        let key = |condition: &Condition<'q>| {
            let [(a, of_a), (b, _)] = condition.sides.as_ref()?;
            Some(if of_a.is_subset(&side.relations) { (*b, *a) } else { (*a, *b) })
        };
        let keys: Vec<_> = of.on.iter().filter_map(key).collect();
        let partnered =
            estimator.matched_fraction(&keys, self.tree(at).rows, keys.len() < of.on.len());
        self.edges.extend(edges);
        if let Some(of) = self.leaves.get_mut(at).and_then(|leaf| leaf.attachment.as_mut()) {
            of.partnered = partnered;
        }
    }

    /// One edge for all equalities between the same two leaves, and one for each other condition.
    fn edges_of<'c>(
        &self,
        conditions: impl Iterator<Item = &'c Condition<'q>>,
        owner: u32,
        mask: &dyn Fn(&Set<u16>) -> u32,
        estimator: &Estimator<'_>,
    ) -> Vec<Edge>
    where
        'q: 'c,
    {
        // Group the equalities whose sides read disjoint leaves.
        let mut edges = Vec::new();
        let mut keys: Map<(u32, u32), Vec<(&Expr, &Expr)>> = Map::new();
        for condition in conditions {
            let sides =
                condition.sides.as_ref().map(|sides| sides.each_ref().map(|s| (mask(&s.1), s.0)));
            match sides {
                Some([a, b]) if a.0 != 0 && b.0 != 0 && a.0 & b.0 == 0 => {
                    let (a, b) = if a.0 < b.0 { (a, b) } else { (b, a) };
                    keys.entry((a.0, b.0)).or_default().push((a.1, b.1));
                }
                _ => {
                    let (leaves, part) = (mask(&condition.relations) | owner, UNKNOWN_SELECTIVITY);
                    let lookups = Vec::new();
                    edges.push(Edge {
                        leaves,
                        selectivity: part,
                        is_equality: false,
                        owner,
                        lookups,
                    });
                }
            }
        }

        // Estimate each group's selectivity, and the cost of a look-up into either side.
        for ((a, b), keys) in keys {
            let rows = |leaves: u32| self.tree(leaves.trailing_zeros() as usize).rows;
            let (part, _) = estimator.join_selectivity(&keys, (rows(a), rows(b)));
            let (of_a, of_b): (Vec<&Expr>, Vec<&Expr>) = keys.into_iter().unzip();
            let lookups = [(a, of_a), (b, of_b)].into_iter();
            let lookups = lookups.filter_map(|(bit, keys)| self.key_cost(bit, &keys, estimator));
            let (leaves, lookups) = (a | b | owner, lookups.collect());
            edges.push(Edge { leaves, selectivity: part, is_equality: true, owner, lookups });
        }
        edges
    }

    /// The cost of looking up a leaf's rows for one value of `keys`, if it has a suitable index.
    fn key_cost(&self, bit: u32, keys: &[&Expr], estimator: &Estimator<'_>) -> Option<(u32, f64)> {
        let leaf = self.leaves.get(bit.trailing_zeros() as usize)?;
        let scan = leaf.side.as_ref()?.plan.as_scan()?;
        let columns = keys.iter().filter_map(|key| lookup::column_of(key, scan.relation));
        let found = Lookup::best(scan, &columns.collect::<Vec<_>>(), estimator)?;
        Some((bit, found.key_cost))
    }

    /// The cost of looking up a leaf's rows for one row of other leaves, if it has a suitable index.
    pub fn lookup_cost(&self, others: u32, leaf: usize) -> Option<f64> {
        let bit = 1 << leaf;
        let owner = if self.attachment(leaf).is_some() { bit } else { 0 };
        let edges =
            self.edges.iter().filter(|edge| edge.owner == owner && edge.leaves & !others == bit);
        let lookups = edges.flat_map(|edge| &edge.lookups).filter(|(of, _)| *of == bit);
        lookups.map(|(_, cost)| *cost).reduce(f64::min)
    }

    pub fn leaf_count(&self) -> usize {
        self.leaves.len()
    }

    /// The scan of a leaf that can be the first of a chain.
    pub fn driving_scan(&self, at: usize) -> Option<&ScanPlan<'q>> {
        let leaf = self.leaves.get(at).filter(|leaf| leaf.attachment.is_none())?;
        leaf.side.as_ref()?.plan.as_scan()
    }

    /// Adds a join, and returns its position.
    pub fn add_tree(&mut self, tree: Tree) -> usize {
        self.trees.push(tree);
        self.trees.len() - 1
    }

    pub fn tree(&self, at: usize) -> Tree {
        *self.trees.get(at).expect("the tree index is in range")
    }

    fn attachment(&self, at: usize) -> Option<&Attachment<'q>> {
        self.leaves.get(at)?.attachment.as_ref()
    }

    /// The join of two trees, and whether a condition connects them; `None` if it is not allowed.
    pub fn combine(&self, a: usize, b: usize) -> Option<(Tree, bool)> {
        let (a, b) = if self.attachment(a).is_some() { (b, a) } else { (a, b) };
        let (left, right, attachment) = (self.tree(a), self.tree(b), self.attachment(b));
        if self.attachment(a).is_some()
            || attachment.is_some_and(|attachment| attachment.reads & !left.leaves != 0)
        {
            return None;
        }

        // Estimate the result's size from the conditions that connect the two sides.
        let leaves = left.leaves | right.leaves;
        let owner = if attachment.is_some() { right.leaves } else { 0 };
        let edges = self.edges.iter().filter(|edge| {
            let joins = edge.leaves & left.leaves != 0 && edge.leaves & right.leaves != 0;
            edge.owner == owner && edge.leaves & !leaves == 0 && joins
        });
        let all = left.rows * right.rows;
        let keyed = edges.clone().filter(|edge| edge.is_equality);
        let has_keys = keyed.clone().next().is_some();
        let candidates = all * keyed.clone().map(|edge| edge.selectivity).product::<f64>();
        let pairs = all * edges.clone().map(|edge| edge.selectivity).product::<f64>();
        let rows = match attachment {
            None => pairs,
            Some(Attachment { kind: JoinKind::Semi, partnered, .. }) => left.rows * partnered,
            Some(Attachment { kind: JoinKind::Anti, partnered, .. }) => {
                left.rows * (1.0 - partnered).max(UNKNOWN_SELECTIVITY)
            }
            Some(_) => pairs.max(left.rows),
        };

        // Estimate the cost with either side as the hash table, and take the cheaper.
        let cost = |probe: Tree, built: Tree, drops_unmatched: bool| {
            let lookups = keyed.clone().flat_map(|edge| &edge.lookups);
            let lookups = lookups.filter(|(bit, _)| *bit == probe.leaves && drops_unmatched);
            let scan = probe.cost + probe.rows * PROBE;
            let read = lookups.map(|(_, cost)| built.rows * cost).fold(scan, f64::min);
            built.cost + built.rows * BUILD + read + candidates * PROBE
        };
        let drops_unmatched = attachment.is_none_or(|attachment| attachment.kind == JoinKind::Semi);
        let straight_cost = cost(left, right, drops_unmatched);
        let can_swap = has_keys || attachment.is_none();
        let swapped_cost = if can_swap { cost(right, left, true) } else { f64::INFINITY };
        let sides = Some((a, b, swapped_cost < straight_cost));
        let tree =
            Tree { leaves, rows: rows.max(1.0), cost: straight_cost.min(swapped_cost), sides };
        Some((tree, attachment.is_some() || edges.clone().next().is_some()))
    }

    /// The cheapest tree without cross products, if there is one and the leaves are few.
    fn exhaustive(&mut self) -> Option<usize> {
        let count = self.leaves.len();
        if count > EXHAUSTIVE_MAX {
            return None;
        }
        // The positions of the trees with 1, 2, .. leaves.
        let mut by_size = Vec::with_capacity(count);
        by_size.push(0..count);
        for size in 2..=count {
            let mut best: Map<u32, Tree> = Map::new();
            for (small, large) in by_size.iter().zip(by_size.iter().rev()).take(size / 2) {
                for (a, b) in small.clone().flat_map(|a| large.clone().map(move |b| (a, b))) {
                    if a < b
                        && self.tree(a).leaves & self.tree(b).leaves == 0
                        && let Some((tree, true)) = self.combine(a, b)
                        && best.get(&tree.leaves).is_none_or(|known| tree.cost < known.cost)
                    {
                        best.insert(tree.leaves, tree);
                    }
                }
            }
            by_size.push(self.trees.len()..self.trees.len() + best.len());
            self.trees.extend(best.into_values());
        }
        by_size.pop()?.next()
    }

    /// Joins the connected pair with the smallest result, repeatedly; cross products come last.
    fn greedy(&mut self) -> usize {
        let mut roots: Vec<usize> = (0..self.leaves.len()).collect();
        loop {
            let pairs = roots.iter().flat_map(|a| roots.iter().map(move |b| (*a, *b)));
            let joins = pairs.filter(|(a, b)| a < b).filter_map(|(a, b)| self.combine(a, b));
            let best = joins.min_by(|(a, a_is_connected), (b, b_is_connected)| {
                b_is_connected.cmp(a_is_connected).then(a.rows.total_cmp(&b.rows))
            });
            let Some((tree, _)) = best else {
                assert_eq!(roots.len(), 1, "ON reads only the leaves before it");
                return roots.pop().expect("one root remains");
            };
            roots.retain(|at| self.tree(*at).leaves & tree.leaves == 0);
            roots.push(self.add_tree(tree));
        }
    }

    /// Plans a tree. `fewest_above` is the smallest number of rows of any join above it.
    fn build(&mut self, at: usize, fewest_above: f64, estimator: &Estimator<'_>) -> Side<'q> {
        let tree = self.tree(at);
        let side = match tree.sides {
            None => self.take_leaf(at),
            Some((a, b, builds_left)) => {
                let fewest = fewest_above.min(tree.rows);
                let left = self.build(a, fewest, estimator);
                if let Some((kind, on)) = self.take_attachment(b) {
                    join(kind, (left, self.take_leaf(b)), on, Some(builds_left), estimator)
                } else {
                    let right = self.build(b, fewest, estimator);
                    let on = self.take_open(tree.leaves, false);
                    join(JoinKind::Inner, (left, right), on, Some(builds_left), estimator)
                }
            }
        };
        filtered(side, &self.take_open(tree.leaves, tree.rows <= fewest_above))
    }

    /// Takes the kind and the conditions of an attached leaf's join.
    pub fn take_attachment(&mut self, at: usize) -> Option<(JoinKind, Vec<Condition<'q>>)> {
        self.leaves
            .get_mut(at)?
            .attachment
            .take()
            .map(|attachment| (attachment.kind, attachment.on))
    }

    pub fn take_leaf(&mut self, at: usize) -> Side<'q> {
        self.leaves.get_mut(at).and_then(|leaf| leaf.side.take()).expect("a leaf is joined once")
    }

    /// Takes the open conditions that read only these leaves.
    pub fn take_open(&mut self, leaves: u32, costly_too: bool) -> Vec<Condition<'q>> {
        let is_due = |(reads, condition): &mut (u32, Condition<'_>)| {
            *reads & !leaves == 0 && (costly_too || !is_costly(condition))
        };
        self.open.extract_if(.., is_due).map(|(_, condition)| condition).collect()
    }
}
