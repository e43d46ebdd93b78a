//! Moves conditions and limits into the subqueries of FROM that could not be pulled up, so that their
//! scans read fewer rows.
//!
//! A condition moves below a grouping if it reads only grouping keys, below windows if it reads only
//! columns of every PARTITION BY, and into each arm of a set operation. It never crosses LIMIT, and
//! volatile calls stay where they are. Where rows are compared, it must not tell equal values apart
//! (`equal_values`). `limits` moves the limits.

use phantom_base::Set;
use phantom_ir::bound::{
    Derived, Expr, ExprKind, JoinKind, JoinTree, Nested, Outer, Query, Rows, SetOperation,
    SubqueryKind,
};

use super::equal_values::tells_apart;
use super::limits::copy_limit;
use super::parts::{Values, replace};
use super::spread::spread_constants;

/// The most nodes of a condition into which more than plain columns are substituted.
const GROWN_MAX: usize = 256;
/// The most nodes that the copies of one condition may have together.
const COPIES_MAX: usize = 100_000;

/// Narrows the subqueries of a query, and then theirs.
pub fn narrow(query: &mut Query) {
    spread_constants(query);
    if query.derived().next().is_some() {
        let query_relations: Set<u16> =
            query.from.iter().flat_map(|tree| tree.relations().0).collect();
        let mut conditions = Expr::split_all(query.filter.take());
        for tree in &mut query.from {
            into_tree(tree, &mut conditions, &query_relations);
        }
        query.filter = Expr::all(conditions);
        copy_limit(query);
    }
    query.for_each_query_mut(&mut narrow);
}

/// Moves conditions on the rows of a tree into its subqueries, as far as possible.
fn into_tree(tree: &mut JoinTree, conditions: &mut Vec<Expr>, query_relations: &Set<u16>) {
    match tree {
        JoinTree::Relation(_) | JoinTree::Join { kind: JoinKind::Full, .. } => {}
        JoinTree::Derived(derived) => {
            conditions.retain(|condition| !into_derived(derived, condition, query_relations));
        }
        JoinTree::Join { kind, left, right, on } => {
            let mut of_on = Expr::split_all(on.take());
            into_tree(left, conditions, query_relations);
            into_tree(right, &mut of_on, query_relations);
            if *kind == JoinKind::Inner {
                into_tree(left, &mut of_on, query_relations);
                into_tree(right, conditions, query_relations);
            }
            *on = Expr::all(of_on);
        }
    }
}

/// Copies a condition into a derived relation. Returns whether the original can be dropped.
fn into_derived(derived: &mut Derived, condition: &Expr, query_relations: &Set<u16>) -> bool {
    let relation = derived.relation;

    // Of this query's relations, the condition must read this one and no other.
    let (mut reads_relation, mut outer) = (false, Vec::new());
    let must_stay = condition.any(&mut |expr| match &expr.kind {
        ExprKind::Column { relation: of, attnum } if !query_relations.contains(of) => {
            outer.push(Outer { relation: *of, attnum: *attnum, value: expr.clone() });
            false
        }
        ExprKind::Column { relation: of, .. } => {
            reads_relation = true;
            *of != relation
        }
        ExprKind::Subquery(subquery) => {
            subquery.kind != SubqueryKind::Scalar || !subquery.nested.outer.is_empty()
        }
        _ => false,
    });
    if must_stay || !reads_relation || condition.is_volatile() {
        return false;
    }

    // A set operation needs a copy in every arm.
    match &mut derived.rows {
        Rows::Query(nested) => into_nested(nested, (relation, condition), outer),
        Rows::Set { operation, all, of }
            if !condition.has_subquery()
                && may_precede(condition, relation, *operation, *all)
                && (condition.is_policy() || condition.size() * of.len() <= COPIES_MAX) =>
        {
            let filtered = of.iter_mut().map(|arm| add_condition(arm, relation, condition));
            filtered.filter(|is_added| !is_added).count() == 0
        }
        _ => false,
    }
}

/// Whether a condition on the result of a set operation may filter its arms instead.
fn may_precede(condition: &Expr, relation: u16, operation: SetOperation, all: bool) -> bool {
    match operation {
        SetOperation::Union if all => true,
        // PostgreSQL moves nothing into EXCEPT, so the rows that it removes must not cause errors.
        SetOperation::Except if !condition.is_leakproof() => false,
        _ => !splits_equal_rows(condition, relation),
    }
}

/// Whether a condition may tell apart the rows of a relation that are equal in the columns that it reads.
fn splits_equal_rows(condition: &Expr, relation: u16) -> bool {
    tells_apart(
        condition,
        &|expr| matches!(expr.kind, ExprKind::Column { relation: of, .. } if of == relation),
    )
}

/// Moves a condition, which also reads the `outer` columns of enclosing queries, into a subquery.
fn into_nested(
    nested: &mut Nested,
    (relation, condition): (u16, &Expr),
    outer: Vec<Outer>,
) -> bool {
    let is_same = |a: &Outer, b: &Outer| (a.relation, a.attnum) == (b.relation, b.attnum);
    let is_renamed =
        |outer: &Outer| nested.outer.iter().any(|own| is_same(own, outer) && own != outer);
    if outer.iter().any(is_renamed) || !add_condition(&mut nested.query, relation, condition) {
        return false;
    }
    for column in outer {
        if !nested.outer.iter().any(|own| is_same(own, &column)) {
            nested.outer.push(column);
        }
    }
    true
}

/// Adds a condition on a query's results, which are the columns of `relation`, to its WHERE. Returns
/// false if that could change the results.
fn add_condition(query: &mut Query, relation: u16, condition: &Expr) -> bool {
    let is_one_group = query.grouping.as_ref().is_some_and(|grouping| grouping.keys.is_empty());
    if query.limit.is_some() || query.offset.is_some() || is_one_group || query.is_write() {
        return false;
    }
    if (query.distinct || !query.windows.is_empty()) && splits_equal_rows(condition, relation) {
        return false;
    }

    // Express the condition over the query's groups, and then over its FROM.
    let mut values = Values::new();
    let lacks_value = condition.any(&mut |expr| match expr.kind {
        ExprKind::Column { relation: of, attnum } if of == relation => {
            let value = attnum.checked_sub(1).and_then(|at| input_of(query, at));
            value.map(|value| values.insert((relation, attnum), value)).is_none()
        }
        _ => false,
    });
    let keys = query.grouping.as_ref().map_or(&[][..], |grouping| grouping.keys.as_slice());
    let inputs: Vec<Expr> = values.values().map(|value| with_keys(value.clone(), keys)).collect();
    let largest = inputs.iter().map(Expr::size).max().unwrap_or(1);
    if lacks_value
        || inputs.iter().any(|value| value.is_volatile() || value.has_subquery())
        || largest > 2 && condition.size() * largest > GROWN_MAX
    {
        return false;
    }
    let mut moved = condition.clone();
    replace(&mut moved, &values);
    if tells_apart(&moved, &|expr| matches!(expr.kind, ExprKind::GroupKey(_))) {
        return false;
    }
    let moved = with_keys(moved, keys);
    if query.is_security_barrier() && !moved.is_leakproof() {
        return false;
    }
    query.filter =
        Expr::all(Expr::split_all(query.filter.take()).into_iter().chain([moved]).collect());
    true
}

/// A query's target, if rows that differ in that target never affect each other, so that a condition on it
/// may filter the input.
fn input_of(query: &Query, at: u16) -> Option<Expr> {
    let value = &query.targets.get(usize::from(at))?.expr;
    let has_uncorrelated_from = query.windows.iter().all(|window| window.partition.contains(value))
        && (query.distinct_on.is_empty() || query.distinct_on.contains(&at))
        && !value.any(&mut |node| matches!(node.kind, ExprKind::AggregateRef(_)));
    has_uncorrelated_from.then(|| value.clone())
}

/// An expression over groups as one over their rows.
fn with_keys(mut expr: Expr, keys: &[Expr]) -> Expr {
    put_keys(&mut expr, keys);
    expr
}

fn put_keys(expr: &mut Expr, keys: &[Expr]) {
    match expr.kind {
        ExprKind::GroupKey(at) => {
            expr.clone_from(keys.get(usize::from(at)).expect("the group key exists"));
        }
        _ => expr.for_each_operand_mut(&mut |operand| put_keys(operand, keys)),
    }
}
