//! Extracts from an OR the conditions that joins and scans can use.
//!
//! - A condition that every arm has moves out: `(a AND b) OR (a AND c)` becomes `a AND (b OR c)`.
//!   If `a` is an equality between two tables, they can now be joined by hashing.
//! - If every arm restricts the same table, the OR of these restrictions is added as a redundant
//!   condition, which the table's scan can check before the join.

use phantom_base::Set;
use phantom_catalog::equality::is_equality;
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Query};

/// The most conditions in the first arm; each is compared with all conditions of the other arms.
const CONDITIONS_MAX: usize = 64;

/// Factors the ORs of WHERE and of each ON.
pub(super) fn factor(query: &mut Query) {
    factor_clause(&mut query.filter);
    let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
    while let Some(tree) = pending.pop() {
        if let JoinTree::Join { left, right, on, .. } = tree {
            factor_clause(on);
            pending.extend([left.as_mut(), right.as_mut()]);
        }
    }
}

fn factor_clause(clause: &mut Option<Expr>) {
    let mut is_or = |expr: &Expr| matches!(expr.kind, ExprKind::Or(_));
    if !clause.as_ref().is_some_and(|clause| clause.any(&mut is_or)) {
        return;
    }
    let (mut conditions, mut implied) = (Vec::new(), Vec::new());
    for condition in Expr::split_all(clause.take()) {
        let ExprKind::Or(arms) = condition.kind else {
            conditions.push(condition);
            continue;
        };
        let mut arms: Vec<Vec<Expr>> =
            arms.into_iter().map(|arm| Expr::split_all(Some(arm))).collect();
        conditions.extend(take_common(&mut arms));
        // An arm with nothing left is true, and so is the OR.
        if arms.iter().all(|arm| !arm.is_empty()) {
            implied.extend(restrictions(&arms));
            conditions.push(any_of(arms));
        }
    }
    // A subquery that was pulled up has brought its restrictions along.
    for condition in implied.into_iter().take(CONDITIONS_MAX) {
        if !conditions.contains(&condition) {
            conditions.push(condition);
        }
    }
    *clause = Expr::all(conditions);
}

/// Whether a condition may be evaluated more or less often than it is written.
fn is_movable(condition: &Expr) -> bool {
    !condition.may_be_volatile() && !condition.has_subquery()
}

/// Removes the conditions that every arm has, and returns them.
fn take_common(arms: &mut [Vec<Expr>]) -> Vec<Expr> {
    let Some((first, others)) = arms.split_first() else { return Vec::new() };
    let is_common = |condition: &&Expr| {
        let has_it = |arm: &Vec<Expr>| arm.iter().any(|other| is_same(condition, other));
        others.iter().all(has_it) && is_movable(condition)
    };
    let common: Vec<Expr> = first.iter().take(CONDITIONS_MAX).filter(is_common).cloned().collect();
    for arm in arms {
        arm.retain(|condition| !common.iter().any(|moved| is_same(moved, condition)));
    }
    common
}

/// Whether two conditions are equal, or are one equality written both ways round.
fn is_same(a: &Expr, b: &Expr) -> bool {
    a == b
        || matches!((&a.kind, &b.kind), (ExprKind::Call(f, left), ExprKind::Call(g, right))
            if left.iter().eq(right.iter().rev()) && is_equality(*f) && is_equality(*g))
}

/// For each relation that every arm restricts, the OR of those restrictions.
fn restrictions(arms: &[Vec<Expr>]) -> Vec<Expr> {
    if relations_of(arms.iter().flatten()).len() < 2 {
        return Vec::new();
    }
    let restriction = |relation: u16| {
        let is_own =
            |expr: &&Expr| relations_of([*expr]) == Set::from([relation]) && is_movable(expr);
        let own = |arm: &Vec<Expr>| {
            let own: Vec<Expr> = arm.iter().filter(is_own).cloned().collect();
            (!own.is_empty()).then_some(own)
        };
        arms.iter().map(own).collect::<Option<Vec<_>>>().map(any_of)
    };
    let first = arms.first().into_iter().flatten().take(CONDITIONS_MAX);
    relations_of(first).into_iter().filter_map(restriction).collect()
}

fn relations_of<'e>(conditions: impl IntoIterator<Item = &'e Expr>) -> Set<u16> {
    let mut relations = Set::new();
    for condition in conditions {
        condition.any(&mut |expr| {
            if let ExprKind::Column { relation, .. } = expr.kind {
                relations.insert(relation);
            }
            false
        });
    }
    relations
}

fn any_of(arms: Vec<Vec<Expr>>) -> Expr {
    Expr::condition(ExprKind::Or(arms.into_iter().filter_map(Expr::all).collect()))
}
