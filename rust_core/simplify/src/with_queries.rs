//! Removes and inlines the queries of WITH.
//!
//! PostgreSQL inlines one that has a single reference or is NOT MATERIALIZED, wherever it is read. Here a
//! query that is read in a subquery, or several times, keeps its rows for all reads instead. That would give
//! other rows in a statement that changes a setting, so such a statement follows PostgreSQL's rule.

use phantom_query::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows};
use phantom_types::TypeId;

/// The most expression nodes in all copies of one WITH query. A chain of them would grow exponentially.
const COPIED_MAX: usize = 100_000;

/// Removes the WITH queries that are never referenced, unless they write.
pub fn forget_unnamed(query: &mut Query) {
    for at in (0..query.with.len()).rev() {
        let common = query.with.remove(at);
        if common.query.is_write()
            || common.query.is_merge()
            || references(query, common.number) > 0
        {
            query.with.insert(at, common);
        }
    }
    query.for_each_query_mut(&mut forget_unnamed);
}

/// Inlines the queries of a query's own WITH. `follows_settings` is that of the statement's `SessionCalls`.
pub(crate) fn inline(query: &mut Query, follows_settings: bool) {
    for at in (0..query.with.len()).rev() {
        let mut common = query.with.remove(at);
        let readers = references(query, common.number);
        let is_wanted = common.is_materialized.take().map_or(readers == 1, |it| !it);
        let is_movable = is_wanted
            && common.recursion.is_none()
            && !common.query.is_write()
            && !common.query.is_volatile()
            && !common.query.has_locks();
        if is_movable
            && readers == 1
            && let Some(rows) = place_of(query, common.number)
        {
            *rows = Rows::Query(Box::new(Nested::of(common.query)));
        } else if is_movable && follows_settings && readers * common.query.size() <= COPIED_MAX {
            if readers > 1 {
                // The copies share their relation numbers, so nothing may move into or out of them.
                common.query.offset.get_or_insert(Expr::null(TypeId::INT8));
            }
            Copying { number: common.number, body: Nested::of(common.query) }.query(query);
        } else {
            query.with.insert(at, common);
        }
    }
}

/// Replaces each reference to a WITH query, at any depth. Each method returns whether it found one.
struct Copying {
    number: u16,
    body: Nested,
}

impl Copying {
    fn query(&self, query: &mut Query) -> bool {
        let mut found = false;
        query.for_each_part_mut(&mut |part| found |= self.query(part));
        query.for_each_expr_mut(&mut |expr| found |= self.expr(expr));
        query.from.iter_mut().for_each(|tree| found |= self.tree(tree));
        found
    }

    fn tree(&self, tree: &mut JoinTree) -> bool {
        match tree {
            JoinTree::Relation(_) => false,
            JoinTree::Join { left, right, .. } => self.tree(left) | self.tree(right),
            JoinTree::Derived(derived) => match &mut derived.rows {
                Rows::Query(nested) => self.nested(nested),
                Rows::Common(number) if *number == self.number => {
                    derived.rows = Rows::Query(Box::new(self.body.clone()));
                    true
                }
                _ => false,
            },
        }
    }

    fn expr(&self, expr: &mut Expr) -> bool {
        let mut found = false;
        expr.for_each_operand_mut(&mut |operand| found |= self.expr(operand));
        if let ExprKind::Subquery(subquery) = &mut expr.kind {
            found |= self.nested(&mut subquery.nested);
        }
        found
    }

    /// A subquery around a reference must pass on the outer values that the WITH query reads.
    fn nested(&self, nested: &mut Nested) -> bool {
        let found = self.query(&mut nested.query);
        for outer in self.body.outer.iter().filter(|_| found) {
            let column = (outer.relation, outer.attnum);
            if !nested.outer.iter().any(|it| (it.relation, it.attnum) == column) {
                nested.outer.push(outer.clone());
            }
        }
        found
    }
}

/// The number of references to a WITH query, at any depth.
pub fn references(query: &Query, number: u16) -> usize {
    let mut count = query.derived().filter(|derived| derived.rows == Rows::Common(number)).count();
    query.for_each_query(&mut |inside| count += references(inside, number));
    count
}

/// Finds the reference to a WITH query in the FROM of a query or of one of its WITH queries.
fn place_of(query: &mut Query, number: u16) -> Option<&mut Rows> {
    let of_common = query.with.iter_mut().flat_map(|common| &mut common.query.from);
    let mut pending: Vec<&mut JoinTree> = of_common.chain(&mut query.from).collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Relation(_) => {}
            JoinTree::Join { left, right, .. } => pending.extend([left.as_mut(), right.as_mut()]),
            JoinTree::Derived(derived) => {
                if derived.rows == Rows::Common(number) {
                    return Some(&mut derived.rows);
                }
            }
        }
    }
    None
}
