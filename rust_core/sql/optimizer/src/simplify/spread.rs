//! Spreads constants along equalities: `a.x = b.y AND a.x = 5` gains `b.y = 5`.
//!
//! The new condition is redundant, but it lets the scan of `b` use an index or an order, and can move
//! into a subquery. The equality stays, because it tells which shards and keys to join.

use phantom_base::{Map, Set};
use phantom_catalog::equality::{is_equality, same_keys};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, JoinKind, JoinTree, Query};

/// The most equalities between columns that are followed.
const EQUALITIES_MAX: usize = 256;

/// A column's relation and number.
type Column = (u16, u16);
/// The value that each row has in some columns.
type FixedValues = Map<Column, Expr>;

/// Adds to WHERE and to ON the conditions that follow from their equalities.
pub(super) fn spread_constants(query: &mut Query) {
    if !query.has_join() {
        return;
    }
    let own: Set<u16> = query.from.iter().flat_map(|tree| tree.relations().0).collect();
    let mut holding: Vec<&Expr> = Vec::new();
    split(query.filter.as_ref(), &mut holding);
    query.from.iter().for_each(|tree| of_inner_joins(tree, &mut holding));
    let mut known = FixedValues::new();
    let implied = follow(&holding, &own, &mut known);
    if !implied.is_empty() {
        query.filter =
            Expr::all(Expr::split_all(query.filter.take()).into_iter().chain(implied).collect());
    }
    for tree in &mut query.from {
        into_right_sides(tree, &own, &known);
    }
}

fn split<'e>(condition: Option<&'e Expr>, into: &mut Vec<&'e Expr>) {
    match condition {
        Some(Expr { kind: ExprKind::And(of), .. }) => {
            for operand in of {
                split(Some(operand), into);
            }
        }
        other => into.extend(other),
    }
}

/// Collects the conditions of ON that hold for every row of a tree.
fn of_inner_joins<'e>(tree: &'e JoinTree, into: &mut Vec<&'e Expr>) {
    match tree {
        JoinTree::Join { kind: JoinKind::Inner, left, right, on } => {
            split(on.as_ref(), into);
            of_inner_joins(left, into);
            of_inner_joins(right, into);
        }
        JoinTree::Join { kind: JoinKind::Full, .. }
        | JoinTree::Relation(_)
        | JoinTree::Derived(_) => {}
        JoinTree::Join { left, .. } => of_inner_joins(left, into),
    }
}

/// Restricts the right sides of left, semi and anti joins by the values that their left rows have.
fn into_right_sides(tree: &mut JoinTree, query_relations: &Set<u16>, known: &FixedValues) {
    let JoinTree::Join { kind, left, right, on } = tree else { return };
    match kind {
        JoinKind::Full => return,
        JoinKind::Inner => into_right_sides(right, query_relations, known),
        JoinKind::Left | JoinKind::Semi | JoinKind::Anti => {
            let (mut holding, (inner, _)) = (Vec::new(), right.relations());
            split(on.as_ref(), &mut holding);
            let mut known = known.clone();
            known.retain(|(relation, _), _| !inner.contains(relation));
            let mut implied = follow(&holding, query_relations, &mut known);
            implied.retain(|expr| expr.any(&mut |node| column_of(node, &inner).is_some()));
            if !implied.is_empty() {
                *on = Expr::all(Expr::split_all(on.take()).into_iter().chain(implied).collect());
            }
        }
    }
    into_right_sides(left, query_relations, known);
}

fn column_of(expr: &Expr, relations: &Set<u16>) -> Option<Column> {
    match &expr.kind {
        ExprKind::Column { relation, attnum } => {
            relations.contains(relation).then_some((*relation, *attnum))
        }
        ExprKind::Relabel(of) => column_of(of, relations),
        _ => None,
    }
}

/// Adds to `known` the values that conditions give to columns. Returns a condition for each value
/// that they only imply.
fn follow(conditions: &[&Expr], query_relations: &Set<u16>, known: &mut FixedValues) -> Vec<Expr> {
    let is_value = |expr: &Expr| {
        !expr.may_be_volatile()
            && !expr.has_subquery()
            && !expr.any(&mut |node| column_of(node, query_relations).is_some())
    };

    // Collect the equalities of a column with a value, and the links between columns.
    let mut links = Vec::new();
    for condition in conditions {
        let ExprKind::Call(procedure, sides) = &condition.kind else { continue };
        let [a, b] = sides.as_slice() else { continue };
        if !is_equality(*procedure) || !same_keys(a.ty, b.ty) {
            continue;
        }
        for (side, other) in [(a, b), (b, a)] {
            match (column_of(side, query_relations), column_of(other, query_relations)) {
                (Some(from), Some(to)) if links.len() < EQUALITIES_MAX => {
                    links.push((from, to, other));
                }
                (Some(column), None) if is_value(other) => {
                    known.entry(column).or_insert_with(|| other.clone());
                }
                _ => {}
            }
        }
    }

    // Propagate values along the links until none is new.
    let mut implied = Vec::new();
    while let Some(at) =
        links.iter().position(|(from, to, _)| known.contains_key(from) && !known.contains_key(to))
    {
        let (from, to, column) = links.swap_remove(at);
        let value = known.get(&from).expect("the value is known").clone();
        implied.extend(equality(column, &value));
        known.insert(to, value);
    }
    implied
}

/// `column = value`, if an operator takes exactly their types.
fn equality(column: &Expr, value: &Expr) -> Option<Expr> {
    let mut operators = catalog::operators_named("=");
    let operator = operators
        .find(|operator| operator.left == Some(column.ty) && operator.right == value.ty)?;
    Some(Expr::condition(ExprKind::Call(operator.procedure, vec![column.clone(), value.clone()])))
}
