//! Join planning: the placement of conditions, and the join order.
//!
//! Inner joins (ON or commas) and WHERE are flattened into one set of items and conditions. A
//! condition on a single item is pushed down to it. An equality between two sides becomes a hash
//! key, and the rest is checked on pairs. With estimates, `search` chooses the join order. Without
//! them, items join in FROM order, but those connected by an equality go first.
//!
//! Any other join is then one item. ON conditions on only its right side are pushed there. Outer
//! conditions on only its left side are pushed there, and others stay above. Nothing is pushed into
//! a full join.
//!
//! Conditions on the same rows are checked cheapest first, starting with those that read no
//! columns. Ties keep the order of FROM and WHERE. A *gate* stays above all joins, and decides
//! before any row is read.
//!
//! The right side of each join is the build side. `lookup` feeds its keys to scans of the left side.
//! If only the first rows are needed, `chain` may join in an order that can stop early.

mod chain;
mod feed;
pub mod kept;
mod lookup;
mod partitions;
mod scan;
mod search;

pub use feed::{FedKeys, RuntimeFilter};
pub(crate) use lookup::KeyPart;
pub use lookup::{Lookup, column_of};
pub use partitions::{key_column, partition_arms};
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::equality::{is_equality, same_keys};
use phantom_functions::aggregates::{Function, Phase};
use phantom_functions::catalog::TID_OF_KEY;
use phantom_ir::bound::{
    Aggregate, DERIVED, Derived, Expr, ExprKind, JoinKind, JoinTree, Query, Rows, SortKey,
};
use phantom_ir::program::Source;
pub use scan::ScanPlan;

use crate::estimate::{Estimate, Estimator, UNKNOWN_SELECTIVITY, equated_column, plain_column};
use crate::path::{Presorted, RowGoal};

/// The most tables of a query: operators nest as deep as joins do.
const RELATIONS_MAX: usize = 500;
/// The most calls of `min` and `max` that get a scan each.
const EXTREMES_MAX: usize = 8;

/// The plan of a query's FROM and WHERE.
#[derive(Debug)]
pub enum Plan<'q> {
    /// One row without columns.
    OneRow,
    /// Rows of a table.
    Scan(Box<ScanPlan<'q>>),
    /// The first rows of several ordered scans of one table, among which are those that its `min` and
    /// `max` return.
    Extremes(Vec<Plan<'q>>),
    /// All rows of a derived relation.
    Derived(&'q Derived),
    /// A join.
    Join(Box<Join<'q>>),
    /// A lateral join: each input row with the rows that are produced for it.
    Each {
        /// Whether an input row without a match is kept, padded with NULLs.
        keeps_unmatched: bool,
        /// The rows to the left of the item.
        input: Box<Plan<'q>>,
        /// The LATERAL item, which runs for each input row.
        derived: &'q Derived,
        /// The join conditions.
        conditions: Vec<&'q Expr>,
    },
    /// A filter.
    Filter {
        /// The rows to test.
        input: Box<Plan<'q>>,
        /// A row passes if all of these are true.
        conditions: Vec<&'q Expr>,
    },
}

/// A hash join, a lookup join, or a nested loop if it has no keys.
#[derive(Debug)]
pub struct Join<'q> {
    /// The kind of join.
    pub kind: JoinKind,
    /// The left input.
    pub left: Plan<'q>,
    /// The right input.
    pub right: Plan<'q>,
    /// The equated expressions, left side first.
    pub keys: Vec<(&'q Expr, &'q Expr)>,
    /// The other join conditions.
    pub residual: Vec<&'q Expr>,
    /// Whether a left, semi or anti join preserves its right side instead of its left.
    pub is_swapped: bool,
    /// The scans of the left side that get the keys of the right side.
    pub feeds: Vec<Arc<RuntimeFilter>>,
    /// For a lookup join: the feed that takes the keys of the left side to the scan of the right.
    pub lookup: Option<Arc<RuntimeFilter>>,
    /// Set if it must keep the order of its left side.
    pub order: Option<Presorted>,
    /// The estimated rows of the join, and of its right side.
    pub rows: Option<Estimate>,
    built_rows: Option<f64>,
}

impl<'q> Plan<'q> {
    /// The scan, if it is one, filtered or not.
    pub fn as_scan(&self) -> Option<&ScanPlan<'q>> {
        match self {
            Self::Scan(scan) => Some(scan),
            Self::Filter { input, .. } => input.as_scan(),
            _ => None,
        }
    }

    /// The scan, if the plan is only that.
    pub fn as_scan_mut(&mut self) -> Option<&mut ScanPlan<'q>> {
        match self {
            Self::Scan(scan) => Some(scan),
            Self::Filter { input, .. } => input.as_scan_mut(),
            _ => None,
        }
    }

    /// Its role, which identifies it within its query.
    pub fn role(&self) -> Role {
        let (left, right) = self.relation_pair();
        let is_filter = matches!(self, Self::Filter { .. });
        if is_filter { Role::Kept(left, right) } else { Role::Rows(left, right) }
    }

    /// One relation of each side. No other join has the same pair.
    fn relation_pair(&self) -> (u16, u16) {
        match self {
            Self::OneRow | Self::Extremes(_) => (u16::MAX, u16::MAX),
            Self::Scan(scan) => (scan.relation, scan.relation),
            Self::Derived(derived) => (derived.relation, derived.relation),
            Self::Filter { input, .. } => input.relation_pair(),
            Self::Join(join) => (join.left.relation_pair().0, join.right.relation_pair().0),
            Self::Each { input, derived, .. } => (input.relation_pair().0, derived.relation),
        }
    }
}

/// A condition, and the relations that it reads.
#[derive(Clone, Debug)]
struct Condition<'q> {
    expr: &'q Expr,
    relations: Set<u16>,
    /// For a hashable equality: its sides, and the relations that each reads. Cached, because joins
    /// of hundreds of tables need them repeatedly.
    sides: Option<[(&'q Expr, Set<u16>); 2]>,
}

/// An input of inner joins that is not itself an inner join.
struct Item<'q> {
    tree: &'q JoinTree,
    relations: Set<u16>,
    /// The relations that must be joined before it.
    needs: Set<u16>,
    conditions: Vec<Condition<'q>>,
}

/// A planned input of a join, with its relations and its estimated rows.
struct Side<'q> {
    plan: Plan<'q>,
    relations: Set<u16>,
    rows: Option<Estimate>,
}

/// Plans the FROM and WHERE of a query, of which perhaps only the first rows are wanted.
///
/// # Errors
/// `XX000` if FROM names a relation twice or names an unknown one; `54001` for too many relations.
pub fn plan<'q>(
    query: &'q Query,
    wanted: Option<&RowGoal<'q>>,
    estimator: &Estimator<'_>,
) -> Result<Plan<'q>> {
    check_relations(query, estimator.tables.len())?;
    if let [JoinTree::Relation(relation)] = query.from.as_slice() {
        let mut conditions = Vec::new();
        split(query.filter.as_ref(), &mut conditions);
        let scan = |wanted| scanned(*relation, conditions.clone(), wanted, estimator);
        return Ok(extremes(query, scan).unwrap_or_else(|| scan(wanted.cloned())));
    }
    let mut plan = plan_from_where(query, wanted, estimator).plan;
    lookup::add_feeds(&mut plan, estimator);
    Ok(plan)
}

/// Plans FROM and WHERE, with the gates above the joins.
fn plan_from_where<'q>(
    query: &'q Query,
    wanted: Option<&RowGoal<'q>>,
    estimator: &Estimator<'_>,
) -> Side<'q> {
    let (mut items, mut conditions) = (Vec::new(), Vec::new());
    for tree in &query.from {
        flatten(tree, &mut items, &mut conditions);
    }
    split_over(query.filter.as_ref(), &query.from, &mut conditions);
    let (gates, conditions): (Vec<_>, Vec<_>) = conditions
        .into_iter()
        .partition(|condition| !items.is_empty() && is_gate(condition.expr, query));
    let estimator = &Estimator { fixed: &fixed_columns(query), ..*estimator };
    filtered(joined(items, conditions, wanted, estimator), &gates)
}

/// Whether a condition has the same value for all rows, and either has a subquery or may have to prevent calls or other gates.
pub fn is_gate(condition: &Expr, query: &Query) -> bool {
    let is_own = |source: &Source| matches!(source, Source::Subquery(_) | Source::Failure(_));
    let is_fixed = |expr: &Expr| Source::of_all([expr]).iter().all(is_own) && !expr.is_volatile();
    let has_other_gate = || {
        let conditions = conditions_of(query);
        conditions.iter().any(|other| other.expr.has_subquery() && is_fixed(other.expr))
    };
    is_fixed(condition) && (condition.has_subquery() || query.may_call() || has_other_gate())
}

/// The columns that WHERE or an ON equates with one value.
fn fixed_columns(query: &Query) -> Vec<(u16, u16)> {
    conditions_of(query)
        .iter()
        .filter_map(|condition| plain_column(equated_column(condition.expr)?))
        .collect()
}

/// The conjuncts of WHERE and of each ON.
fn conditions_of(query: &Query) -> Vec<Condition<'_>> {
    let (mut conditions, mut pending) = (Vec::new(), query.from.iter().collect::<Vec<_>>());
    split(query.filter.as_ref(), &mut conditions);
    while let Some(tree) = pending.pop() {
        if let JoinTree::Join { left, right, on, .. } = tree {
            split(on.as_ref(), &mut conditions);
            pending.extend([left.as_ref(), right]);
        }
    }
    conditions
}

/// The scan of a table, below a filter for the conditions that read more than its columns.
fn scanned<'q>(
    relation: u16,
    conditions: Vec<Condition<'q>>,
    wanted: Option<RowGoal<'q>>,
    estimator: &Estimator<'_>,
) -> Plan<'q> {
    let reads_ctid =
        |expr: &Expr| expr.any(&mut |part| matches!(part.kind, ExprKind::Call(TID_OF_KEY, _)));
    // A gate with a subquery runs before the scan, and so must the conditions that can prevent it.
    let is_fixed =
        |condition: &Condition<'_>| condition.relations.is_empty() && !condition.expr.is_volatile();
    let has_gate =
        conditions.iter().any(|condition| is_fixed(condition) && condition.expr.has_subquery());
    let is_above = |condition: &Condition<'_>| {
        condition.expr.has_subquery()
            || condition.expr.is_sample_by_row_key()
            || reads_ctid(condition.expr)
            || has_gate && is_fixed(condition)
    };
    let (above, simple): (Vec<_>, Vec<_>) = conditions.into_iter().partition(is_above);
    let conditions = in_order(&above);
    let scan = ScanPlan::new(relation, (in_order(&simple), &conditions), wanted, estimator);
    let scan = Plan::Scan(Box::new(scan));
    if conditions.is_empty() { scan } else { Plan::Filter { input: Box::new(scan), conditions } }
}

/// One ordered scan for each aggregate, if all are `min` or `max` and keys have their orders.
fn extremes<'q>(
    query: &'q Query,
    scan: impl Fn(Option<RowGoal<'q>>) -> Plan<'q>,
) -> Option<Plan<'q>> {
    let aggregates =
        &query.grouping.as_ref().filter(|grouping| grouping.keys.is_empty())?.aggregates;
    // Each scan evaluates WHERE again.
    let is_repeatable = |filter: &Expr| {
        !filter.may_be_volatile() && (aggregates.len() == 1 || !filter.has_subquery())
    };
    let fits =
        (1..=EXTREMES_MAX).contains(&aggregates.len()) && query.filter.iter().all(is_repeatable);
    let orders: Vec<_> =
        aggregates.iter().map(order_of_extreme).collect::<Option<_>>().filter(|_| fits)?;
    let arms = orders.into_iter().map(|key| scan(Some(RowGoal::new(vec![key], 1.0))));
    let is_sorted =
        |arm: &Plan<'_>| arm.as_scan().is_some_and(|scan| scan.access.first().presorted > 0);
    arms.map(|arm| is_sorted(&arm).then_some(arm)).collect::<Option<_>>().map(Plan::Extremes)
}

/// For `min` and `max`: the order in which the first row has the result.
fn order_of_extreme(aggregate: &Aggregate) -> Option<(&Expr, SortKey)> {
    let function = phantom_functions::aggregates::aggregate(aggregate.procedure)?.function;
    let ([argument], None) = (aggregate.arguments.as_slice(), &aggregate.filter) else {
        return None;
    };
    let is_extreme =
        matches!(function, Function::Min | Function::Max) && aggregate.phase != Phase::Final;
    let descending = matches!(function, Function::Max);
    is_extreme.then_some((argument, SortKey { target: 0, descending, nulls_first: false }))
}

/// A guess at the rows of a derived relation, if the statement has estimates at all.
fn derived_rows(derived: &Derived, estimator: &Estimator<'_>) -> Option<Estimate> {
    /// For functions and queries of WITH. Too low a guess costs less than one too high: the small
    /// side is built, and its real size decides on look-ups.
    const UNKNOWN_ROWS: f64 = 100.0;
    estimator.known.iter().find(|known| known.is_some())?;
    let of_query = |query: &Query| {
        check_relations(query, estimator.tables.len()).ok()?;
        Some(estimator.returned(query, plan_from_where(query, None, estimator).rows?))
    };
    let rows = match &derived.rows {
        Rows::Query(nested) => of_query(&nested.query),
        Rows::Set { of, .. } => of.iter().map(of_query).sum(),
        Rows::Values(rows) => u32::try_from(rows.len()).ok().map(f64::from),
        _ => None,
    };
    Some(Estimate { rows: rows.unwrap_or(UNKNOWN_ROWS), is_guess: true })
}

fn check_relations(query: &Query, tables: usize) -> Result<()> {
    let mut seen = Set::new();
    for tree in &query.from {
        let mut pending = vec![tree];
        while let Some(tree) = pending.pop() {
            let (relation, exists) = match tree {
                JoinTree::Join { left, right, .. } => {
                    pending.extend([left.as_ref(), right]);
                    continue;
                }
                JoinTree::Relation(relation) => (*relation, usize::from(*relation) < tables),
                JoinTree::Derived(derived) => (derived.relation, derived.relation >= DERIVED),
            };
            if !exists || !seen.insert(relation) {
                let message = format!("invalid reference to relation {relation} in FROM");
                return Err(Error::internal(message));
            }
        }
    }
    if seen.len() > RELATIONS_MAX {
        let message = "too many tables in one query";
        return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
            .with_detail(format!("A query joins at most {RELATIONS_MAX} tables.")));
    }
    Ok(())
}

/// Splits a condition into its conjuncts.
fn split<'q>(condition: Option<&'q Expr>, into: &mut Vec<Condition<'q>>) {
    let Some(expr) = condition else { return };
    if let ExprKind::And(of) = &expr.kind {
        for operand in of {
            split(Some(operand), into);
        }
        return;
    }
    into.push(Condition { expr, relations: relations_of(expr), sides: sides_of(expr) });
}

/// Like `split`, for a condition on joined rows. A volatile conjunct without columns decides each of them by itself.
fn split_over<'q>(condition: Option<&'q Expr>, from: &[JoinTree], into: &mut Vec<Condition<'q>>) {
    let first = into.len();
    split(condition, into);
    for conjunct in into
        .iter_mut()
        .skip(first)
        .filter(|conjunct| conjunct.relations.is_empty() && conjunct.expr.is_volatile())
    {
        conjunct.relations = from.iter().flat_map(|tree| tree.relations().0).collect();
    }
}

fn relations_of(expr: &Expr) -> Set<u16> {
    let sources = Source::of_all([expr]);
    let relation = |source: &Source| match source {
        Source::Column(relation, _) | Source::Key(relation) => Some(*relation),
        _ => None,
    };
    sources.iter().filter_map(relation).collect()
}

/// Flattens inner joins into items and conditions.
fn flatten<'q>(tree: &'q JoinTree, items: &mut Vec<Item<'q>>, conditions: &mut Vec<Condition<'q>>) {
    if let JoinTree::Join { kind: JoinKind::Inner, left, right, on } = tree {
        flatten(left, items, conditions);
        flatten(right, items, conditions);
        split_over(on.as_ref(), std::slice::from_ref(tree), conditions);
        return;
    }
    let (relations, needs) = tree.relations();
    items.push(Item { tree, relations, needs, conditions: Vec::new() });
}

/// The inner join of all items under all conditions.
fn joined<'q>(
    mut items: Vec<Item<'q>>,
    conditions: Vec<Condition<'q>>,
    wanted: Option<&RowGoal<'q>>,
    estimator: &Estimator<'_>,
) -> Side<'q> {
    if search::applies(&items, estimator) {
        return search::best(&items, conditions, wanted, estimator);
    }

    // Push each condition down to the one item that it reads, if there is one.
    let mut open = Vec::new();
    for condition in conditions {
        // A condition that reads no relation is checked by the first item.
        let item = items.iter_mut().find(|item| condition.relations.is_subset(&item.relations));
        match item {
            Some(item) => item.conditions.push(condition),
            None => open.push(condition),
        }
    }
    if items.is_empty() {
        let rows = Some(Estimate { rows: 1.0, is_guess: false });
        return filtered(Side { plan: Plan::OneRow, relations: Set::new(), rows }, &open);
    }
    // Lateral joins keep the order of their input.
    let is_lateral =
        |item: &Item<'_>| matches!(item.tree, JoinTree::Derived(_)) && !item.needs.is_empty();
    let wanted = wanted.filter(|_| items.iter().skip(1).all(is_lateral));
    let mut side = plan_item(items.remove(0), wanted, estimator);

    // Join the other items one at a time, applying each condition as early as possible.
    let mut items: Map<usize, Item<'q>> = items.into_iter().enumerate().collect();
    let item_of_relation: Map<u16, usize> =
        items.iter().flat_map(|(at, item)| item.relations.iter().map(|of| (*of, *at))).collect();
    while !items.is_empty() {
        let item = next_item(&mut items, &item_of_relation, &open, &side.relations);
        let mut both = side.relations.clone();
        both.extend(&item.relations);
        let (here, later): (Vec<_>, Vec<_>) =
            open.into_iter().partition(|condition| condition.relations.is_subset(&both));
        open = later;
        side = match item.tree {
            JoinTree::Derived(derived) if !item.needs.is_empty() => {
                let conditions = [item.conditions, here].concat();
                each(false, side, derived, conditions)
            }
            _ => join(
                JoinKind::Inner,
                (side, plan_item(item, None, estimator)),
                here,
                None,
                estimator,
            ),
        };
        side.relations = both;
    }
    // A condition on a relation that is not in FROM will fail to compile.
    filtered(side, &open)
}

/// Removes and returns the next item to join.
fn next_item<'q>(
    items: &mut Map<usize, Item<'q>>,
    item_of_relation: &Map<u16, usize>,
    open: &[Condition<'q>],
    relations: &Set<u16>,
) -> Item<'q> {
    // Find the item that each condition connects, instead of testing all conditions for each item.
    let item_of = |side: &Set<u16>| {
        let at = item_of_relation.get(side.first()?)?;
        side.is_subset(&items.get(at)?.relations).then_some(*at)
    };
    let is_ready = |at: &usize| items.get(at).is_some_and(|item| item.needs.is_subset(relations));
    let connected = |condition: &Condition<'_>| {
        let [(_, a), (_, b)] = condition.sides.as_ref()?;
        let over = |here: &Set<u16>, there| {
            if here.is_subset(relations) { item_of(there) } else { None }
        };
        over(a, b).or_else(|| over(b, a))
    };
    let at = open.iter().filter_map(connected).filter(&is_ready).min();
    // A lateral item precedes a cross join with an item that it connects.
    let at = at.or_else(|| {
        let (_, next) = items.iter().find(|(at, _)| is_ready(at))?;
        let joins_next = |other: &Set<u16>| {
            open.iter().any(|condition| {
                !condition.relations.is_disjoint(&next.relations)
                    && !condition.relations.is_disjoint(other)
            })
        };
        let connects = |at: &usize| !items[at].needs.is_empty() && joins_next(&items[at].relations);
        items.keys().copied().filter(connects).find(&is_ready).filter(|_| !joins_next(relations))
    });

    // An item that needs a missing relation is rejected when it is compiled.
    let at = at.or_else(|| items.keys().copied().find(&is_ready));
    let at = at.or_else(|| items.keys().next().copied()).expect("a FROM item remains to be joined");
    items.remove(&at).expect("the item exists")
}

fn plan_item<'q>(
    item: Item<'q>,
    wanted: Option<&RowGoal<'q>>,
    estimator: &Estimator<'_>,
) -> Side<'q> {
    match item.tree {
        JoinTree::Relation(relation) => {
            let plan = scanned(*relation, item.conditions, wanted.cloned(), estimator);
            let rows = plan.as_scan().and_then(|scan| scan.rows(estimator));
            let is_filtered = matches!(plan, Plan::Filter { .. });
            let rows = rows
                .map(|rows| if is_filtered { rows.times_guess(UNKNOWN_SELECTIVITY) } else { rows });
            Side { plan, relations: item.relations, rows }
        }
        JoinTree::Derived(derived) => {
            let rows = derived_rows(derived, estimator);
            let side = Side { plan: Plan::Derived(derived), relations: item.relations, rows };
            filtered(side, &item.conditions)
        }
        JoinTree::Join { kind, left, right, on } => {
            let (mut for_left, mut for_right) = (Vec::new(), Vec::new());
            let (mut left_items, mut right_items) = (Vec::new(), Vec::new());
            flatten(left, &mut left_items, &mut for_left);
            flatten(right, &mut right_items, &mut for_right);
            let all = |items: &[Item<'_>]| -> Set<u16> {
                items.iter().flat_map(|item| item.relations.iter().copied()).collect()
            };
            let (left_relations, right_relations) = (all(&left_items), all(&right_items));
            // A full join preserves both sides and pads both with NULLs, so nothing can be pushed
            // into it.
            let is_preserved = *kind != JoinKind::Full;
            let (through, above): (Vec<_>, Vec<_>) =
                item.conditions.into_iter().partition(|condition| {
                    is_preserved && condition.relations.is_subset(&left_relations)
                });
            for_left.extend(through);
            let mut conditions = Vec::new();
            split_over(on.as_ref(), std::slice::from_ref(item.tree), &mut conditions);
            if let [Item { tree: JoinTree::Derived(derived), needs, .. }] = right_items.as_slice()
                && !needs.is_empty()
            {
                let left = joined(left_items, for_left, wanted, estimator);
                return filtered(each(*kind == JoinKind::Left, left, derived, conditions), &above);
            }
            let (of_right, of_pairs): (Vec<_>, Vec<_>) =
                conditions.into_iter().partition(|condition| {
                    is_preserved && condition.relations.is_subset(&right_relations)
                });
            for_right.extend(of_right);
            let left = joined(left_items, for_left, None, estimator);
            let right = joined(right_items, for_right, None, estimator);
            filtered(join(*kind, (left, right), of_pairs, None, estimator), &above)
        }
    }
}

fn each<'q>(
    keeps_unmatched: bool,
    input: Side<'q>,
    derived: &'q Derived,
    conditions: Vec<Condition<'q>>,
) -> Side<'q> {
    let (simple, nested) =
        if keeps_unmatched { (conditions, Vec::new()) } else { without_queries(conditions) };
    let (relations, input) = (input.relations, Box::new(input.plan));
    let conditions = in_order(&simple);
    let plan = Plan::Each { keeps_unmatched, input, derived, conditions };
    filtered(Side { plan, relations, rows: None }, &nested)
}

/// Joins two sides. `builds_left` says which is built; by default it is the smaller one.
fn join<'q>(
    kind: JoinKind,
    (mut left, mut right): (Side<'q>, Side<'q>),
    conditions: Vec<Condition<'q>>,
    builds_left: Option<bool>,
    estimator: &Estimator<'_>,
) -> Side<'q> {
    // Equalities between the two sides become hash keys.
    let (mut keys, mut residual) = (Vec::new(), Vec::new());
    for condition in conditions {
        match equated(&condition, &left.relations, &right.relations) {
            Some(sides) => keys.push(sides),
            None => residual.push(condition),
        }
    }
    // An outer join runs its subqueries itself, since they decide which rows lack a partner.
    let (residual, nested) = match kind {
        JoinKind::Inner => without_queries(residual),
        _ => (residual, Vec::new()),
    };
    let residual = in_order(&residual);

    // Build the hash table from the smaller side, if the kind of join allows it.
    let sizes = (left.rows, right.rows);
    let rows = estimator.join(kind, sizes, &keys, !residual.is_empty());
    let is_smaller = matches!(sizes, (Some(left), Some(right)) if left.rows < right.rows);
    let can_swap = match kind {
        JoinKind::Inner => true,
        JoinKind::Full => false,
        JoinKind::Left | JoinKind::Semi | JoinKind::Anti => !keys.is_empty(),
    };
    let swaps = builds_left.unwrap_or(is_smaller) && can_swap;
    let relations = left.relations.union(&right.relations).copied().collect();
    if swaps {
        std::mem::swap(&mut left, &mut right);
        for (left, right) in &mut keys {
            std::mem::swap(left, right);
        }
    }
    let is_swapped = swaps && kind != JoinKind::Inner;

    let (feeds, built_rows) = (Vec::new(), right.rows.map(|estimate| estimate.rows));
    let (left, right, lookup, order) = (left.plan, right.plan, None, None);
    let join = Join {
        kind,
        left,
        right,
        keys,
        residual,
        is_swapped,
        feeds,
        lookup,
        order,
        rows,
        built_rows,
    };
    let plan = Plan::Join(Box::new(join));
    filtered(Side { plan, relations, rows }, &nested)
}

/// Separates the conditions without subqueries, which scans and joins check themselves, from the
/// others.
fn without_queries(conditions: Vec<Condition<'_>>) -> (Vec<Condition<'_>>, Vec<Condition<'_>>) {
    conditions.into_iter().partition(|condition| !condition.expr.has_subquery())
}

/// Rows under conditions of unknown selectivity.
fn filtered<'q>(side: Side<'q>, conditions: &[Condition<'q>]) -> Side<'q> {
    if conditions.is_empty() {
        return side;
    }
    let rows = side.rows.map(|of| of.times_guess(UNKNOWN_SELECTIVITY));
    let (input, mut all) = match side.plan {
        Plan::Filter { input, conditions } => (input, conditions),
        plan => (Box::new(plan), Vec::new()),
    };
    all.extend(in_order(conditions));
    let plan = Plan::Filter { input, conditions: all };
    Side { plan, rows, ..side }
}

/// Sorts conditions into PostgreSQL's evaluation order, which decides whether a row reaches a
/// condition that raises an error.
fn in_order<'q>(conditions: &[Condition<'q>]) -> Vec<&'q Expr> {
    let mut exprs: Vec<&Expr> = conditions.iter().map(|condition| condition.expr).collect();
    exprs.sort_by_cached_key(|expr| expr.rank());
    exprs
}

/// The two sides of a hashable equality, and the relations that each reads.
fn sides_of(expr: &Expr) -> Option<[(&Expr, Set<u16>); 2]> {
    let ExprKind::Call(procedure, sides) = &expr.kind else { return None };
    let [a, b] = sides.as_slice() else { return None };
    if !is_equality(*procedure) || !same_keys(a.ty, b.ty) || expr.has_subquery() {
        return None;
    }
    let sides = [a, b].map(|side| (side, relations_of(side)));
    sides.iter().all(|(_, read)| !read.is_empty()).then_some(sides)
}

/// The two sides of a hashable equality between two sets of relations.
fn equated<'q>(
    condition: &Condition<'q>,
    left: &Set<u16>,
    right: &Set<u16>,
) -> Option<(&'q Expr, &'q Expr)> {
    let [(a, of_a), (b, of_b)] = condition.sides.as_ref()?;
    if of_a.is_subset(left) && of_b.is_subset(right) {
        return Some((a, b));
    }
    (of_b.is_subset(left) && of_a.is_subset(right)).then_some((b, a))
}

/// Identifies an operator among the steps of its query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A scan, with its relation given twice, or a join, with one relation of each side.
    Rows(u16, u16),
    /// The filter above such a step.
    Kept(u16, u16),
    /// GROUP BY.
    Groups,
    /// HAVING.
    KeptGroups,
    /// The window at this position.
    Window(usize),
    /// DISTINCT.
    Distinct,
    /// ORDER BY.
    Sort,
    /// DISTINCT ON.
    Unique,
    /// LIMIT and OFFSET.
    Limit,
    /// FOR UPDATE and its like.
    Locks,
    /// INSERT, UPDATE or DELETE.
    Write,
}
