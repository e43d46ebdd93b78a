//! Recognises `ORDER BY column <-> vector LIMIT k` on a column with an `hnsw` index.

use phantom_ir::bound::{Expr, ExprKind, Query, converted_vector};
use phantom_ir::program::Source;

use super::{Finder, Part, RowGoal};

/// Finding and looking up one candidate costs about as much as scanning this many rows.
pub const CANDIDATE_COST: u8 = 16;

/// An order by distance that an index serves.
#[derive(Clone, Copy, Debug)]
pub struct Nearest<'a> {
    /// The position of the index among those of its table.
    pub index: usize,
    /// The sort key, and its operand that is the same for all rows.
    pub distance: &'a Expr,
    pub vector: &'a Expr,
}

impl<'a> Nearest<'a> {
    /// The search that finds the wanted rows of a table, if there is one.
    pub fn of(scan: &Finder<'_>, wanted: &RowGoal<'a>) -> Option<Self> {
        let Finder { table, relation, estimator, .. } = *scan;
        let (distance, key) = *wanted.order.first().filter(|_| wanted.is_top)?;
        let ExprKind::Call(procedure, sides) = &distance.kind else { return None };
        let [left, right] = sides.as_slice() else { return None };
        let settings = estimator.compiler.eval.format.hnsw;
        if key.descending || key.nulls_first || !settings.uses_index {
            return None;
        }

        // A partial index comes first, because fewer of its candidates fail the conditions.
        let mut indexes: Vec<_> = table.indexes.iter().enumerate().collect();
        indexes.sort_by_key(|(_, index)| index.condition.is_none());
        indexes.into_iter().find_map(|(at, index)| {
            let hnsw = index.method.hnsw().filter(|hnsw| hnsw.procedure() == *procedure)?;
            (!hnsw.is_probed_whole(settings.probes)).then_some(())?;
            let attnum = index.columns().next()?;
            let (column, dimensions) = (Part::Column(attnum), table.column(attnum)?.typmod);
            let is_key = |side: &Expr| match converted_vector(side, hnsw.ty) {
                Some((of, length)) if hnsw.is_converted => {
                    length == dimensions && column.is(of, relation)
                }
                _ => !hnsw.is_converted && column.is(side, relation),
            };
            let mut sides = [(left, right), (right, left)].into_iter();
            let (_, vector) = sides.find(|(side, _)| is_key(side))?;
            (is_fixed(vector) && scan.is_covered_by(index, &[])).then_some(Self {
                index: at,
                distance,
                vector,
            })
        })
    }
}

/// Whether an expression has one value for all rows, which a second evaluation also yields.
fn is_fixed(expr: &Expr) -> bool {
    let is_of_query = |source: &Source| matches!(source, Source::Subquery(_) | Source::Failure(_));
    !expr.may_be_volatile()
        && Source::of_all([expr]).iter().all(is_of_query)
        && !expr.any(&mut |part| matches!(&part.kind, ExprKind::Subquery(subquery) if !is_repeatable(&subquery.nested.query)))
}

fn is_repeatable(query: &Query) -> bool {
    let mut is_plain =
        query.locks.is_empty() && !query.may_be_volatile() && query.derived().next().is_none();
    query.for_each_query(&mut |inside| is_plain &= is_repeatable(inside));
    is_plain
}
