//! Finds the order in which the columns of VALUES use a sequence that they share.
//!
//! The executor computes a row in the order of its table. So does PostgreSQL for a single row. For several rows, it
//! computes the written values first, and then the defaults.

use pg_query::NodeEnum as Node;
use pg_query::protobuf::SelectStmt;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::SessionUse;

use crate::bind::node_of;

/// The positions of all columns in PostgreSQL's order, if the table's order could give other values.
pub(super) fn sequence_order(
    values: &SelectStmt,
    rows: &[Vec<Expr>],
    wanted: &[u16],
) -> Option<Vec<usize>> {
    let [first, _, ..] = rows else { return None };
    let Node::List(list) = node_of(values.values_lists.first())? else { return None };
    let written = wanted.iter().take(list.items.len()).map(|attnum| usize::from(*attnum) - 1);
    let defaults = (0..first.len()).filter(|at| !written.clone().any(|position| position == *at));
    let order: Vec<usize> = written.clone().chain(defaults).collect();
    (!order.is_sorted() && rows.iter().any(|row| is_reordered(row, &order))).then_some(order)
}

/// Whether an order swaps two values that may use the same sequence.
fn is_reordered(row: &[Expr], order: &[usize]) -> bool {
    // For each use of a sequence: the column, and the sequence if a constant names it.
    let mut uses: Vec<(usize, Option<ExprKind>)> = Vec::new();
    order.iter().any(|&at| {
        row[at].any(&mut |expr| {
            let ExprKind::Call(_, arguments) = &expr.kind else { return false };
            if SessionUse::of(expr) != Some(SessionUse::Sequence) && !expr.has_volatile_call() {
                return false;
            }
            let named = arguments
                .first()
                .filter(|_| !expr.has_volatile_call())
                .map(|argument| &argument.kind);
            let sequence = named.filter(|kind| matches!(kind, ExprKind::Const(_))).cloned();
            let may_be_same =
                |other: &Option<_>| other.is_none() || sequence.is_none() || *other == sequence;
            let is_swapped = uses.iter().any(|(column, other)| *column > at && may_be_same(other));
            uses.push((at, sequence));
            is_swapped
        })
    })
}
