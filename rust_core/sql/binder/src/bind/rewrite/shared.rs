//! Moves the subqueries of a write into its WITH, so that its copies for the partitions share one result.

use phantom_ir::bound::{
    Cte, Derived, Expr, ExprKind, JoinTree, Nested, Query, Rows, SubqueryKind,
};
use phantom_types::NO_TYPMOD;

use super::{items, select};
use crate::bind::Binder;

/// Shares all subqueries that read nothing of the written row.
pub(super) fn share_subqueries(binder: &mut Binder<'_>, write: &mut Query) {
    let mut sharing = Sharing { binder, with: Vec::new() };
    sharing.query(write);
    write.with.append(&mut sharing.with);
}

struct Sharing<'b, 'a> {
    binder: &'b mut Binder<'a>,
    with: Vec<Cte>,
}

pub(crate) fn all_columns(derived: Derived) -> Query {
    let relation = derived.relation;
    let column =
        |(attnum, ty)| Expr { kind: ExprKind::Column { relation, attnum }, ty, typmod: NO_TYPMOD };
    let values = (1..).zip(derived.types.clone()).map(column);
    select(JoinTree::Derived(Box::new(derived)), values, None)
}

impl Sharing<'_, '_> {
    fn cte(&mut self, query: Query) -> Rows {
        let number = self.binder.range_table.next_cte;
        self.binder.range_table.next_cte += 1;
        self.with.push(Cte::new(number, query));
        Rows::Cte(number)
    }

    fn query(&mut self, query: &mut Query) {
        for item in items(&mut query.from) {
            if let JoinTree::Derived(derived) = item
                && !matches!(derived.rows, Rows::Cte(_))
                && !derived.types.is_empty()
            {
                let whole = Nested::of(all_columns(Derived::clone(derived)));
                if whole.outer.is_empty() {
                    derived.rows = self.cte(whole.query);
                }
            }
        }
        query.for_each_expr_mut(&mut |expr| self.expr(expr));
    }

    fn expr(&mut self, expr: &mut Expr) {
        expr.for_each_operand_mut(&mut |operand| self.expr(operand));
        let ExprKind::Subquery(subquery) = &mut expr.kind else { return };
        let Nested { query, outer } = &mut subquery.nested;
        if subquery.kind == SubqueryKind::Scalar && outer.is_empty() {
            let rows = self.cte(query.clone());
            *query = all_columns(Derived {
                types: vec![expr.ty],
                ..self.binder.derived("", rows, Vec::new())
            });
        } else if query.with.is_empty() && query.locks.is_empty() {
            self.query(query);
        }
    }
}
