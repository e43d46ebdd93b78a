//! The parts of a query that PostgreSQL may evaluate after the first fetch.
//!
//! The first fetch reads the whole input of a sort or an aggregate, and runs a function in FROM to its end. But an index
//! can replace a sort. So a part counts as late unless it is early in every plan.

use phantom_catalog::{NO_COLOCATION, Table};
use phantom_functions::catalog::signature;
use phantom_ir::bound::{Branching, Expr, ExprKind, JoinTree, Query, Rows, SetCall, SubqueryKind};
use phantom_types::Datum;

use super::Planned;

/// A fetch after the first.
#[derive(Clone, Copy, Debug)]
pub struct LaterFetch {
    /// Whether PostgreSQL plans the query for few rows, as it does for a cursor.
    pub is_of_cursor: bool,
    /// If the earlier fetches have returned all rows: their number.
    pub total_rows: Option<u64>,
}

/// The late parts of one statement.
#[derive(Default)]
pub(super) struct LateParts<'q> {
    /// Single nodes of expressions, without their operands.
    pub nodes: Vec<&'q Expr>,
    /// The queries that may start late.
    pub whole_queries: Vec<&'q Query>,
    /// The queries that start at the first fetch, and continue later.
    pub streamed_queries: Vec<&'q Query>,
    /// Set-returning calls, each with whether it may start late.
    pub set_calls: Vec<(&'q SetCall, bool)>,
}

impl<'q> LateParts<'q> {
    pub fn of(planned: &'q Planned, fetch: LaterFetch) -> Self {
        let mut parts = Self::default();
        parts.add_query(planned, &planned.query, fetch);
        parts
    }

    /// Whether a constant may be among the late parts. The binder turns `current_user` into a constant, for
    /// example.
    pub fn has_constant(&self) -> bool {
        !self.whole_queries.is_empty()
            || self.nodes.iter().any(|node| matches!(node.kind, ExprKind::Const(_)))
    }

    /// Adds the late parts of a query that starts at the first fetch.
    fn add_query(&mut self, planned: &Planned, query: &'q Query, fetch: LaterFetch) {
        if ends_early(query, fetch) {
            return;
        }
        let is_unordered = |key: &Expr| !may_be_ordered(planned, query, key);
        if query.distinct && query.targets.iter().all(|target| is_unordered(&target.expr)) {
            return;
        }
        let fetch =
            LaterFetch { is_of_cursor: fetch.is_of_cursor || query.limit.is_some(), ..fetch };
        if query.sort.first().is_some_and(|key| is_unordered(target_of(query, key.target))) {
            return self.add_postponed_targets(query, fetch);
        }

        // A last fetch that finds no row computes no target, and groups may need their whole input first.
        let mut early: Vec<&Expr> = Vec::new();
        if fetch.total_rows.is_some() && !query.distinct {
            early.extend(query.targets.iter().map(|target| &target.expr));
        }
        let grouping =
            query.grouping.as_ref().filter(|grouping| grouping.keys.iter().all(is_unordered));
        if let Some(grouping) = grouping {
            early.extend(grouping.keys.iter().chain(&query.filter));
        }
        early.extend(query.limit.iter().chain(&query.offset));
        if grouping.is_none() {
            self.add_sources(planned, query, fetch, &mut early);
        }

        self.streamed_queries.push(query);
        let plain_filter = query.filter.as_ref().filter(|_| !may_append(planned, query));
        query.for_each_expr(&mut |expr| {
            if early.iter().any(|early_expr| std::ptr::eq(*early_expr, expr)) {
                return;
            }
            if !plain_filter.is_some_and(|filter| std::ptr::eq(filter, expr)) {
                return self.add_expr(expr, true);
            }
            // PostgreSQL checks the other conjuncts once, before the first row.
            for conjunct in expr
                .conjuncts()
                .iter()
                .filter(|conjunct| conjunct.reads_columns() || conjunct.is_volatile())
            {
                self.add_expr(conjunct, true);
            }
        });
    }

    /// Adds the targets that PostgreSQL computes above a sort: volatile ones, and costly ones if it expects few rows.
    fn add_postponed_targets(&mut self, query: &'q Query, fetch: LaterFetch) {
        for (at, target) in (0..).zip(&query.targets) {
            let is_key = query.sort.iter().any(|key| key.target == at);
            let is_postponed = target.expr.is_volatile()
                || fetch.is_of_cursor && !matches!(target.expr.kind, ExprKind::Const(_));
            if is_postponed && !is_key && fetch.total_rows.is_none() {
                self.add_expr(&target.expr, true);
            }
        }
    }

    /// Adds the queries and functions in FROM and WITH. The arguments that are computed once join `early`.
    fn add_sources(
        &mut self,
        planned: &Planned,
        query: &'q Query,
        fetch: LaterFetch,
        early: &mut Vec<&'q Expr>,
    ) {
        let is_alone = matches!(query.from.as_slice(), [JoinTree::Derived(_)]);
        for derived in query.derived() {
            match &derived.rows {
                Rows::Query(nested) if is_alone => {
                    self.add_query(
                        planned,
                        &nested.query,
                        LaterFetch { total_rows: None, ..fetch },
                    );
                }
                Rows::Query(nested) => self.whole_queries.push(&nested.query),
                Rows::Calls { of, .. } => {
                    let arguments = || of.iter().flat_map(|call| &call.arguments);
                    let is_repeated = arguments().any(Expr::reads_columns);
                    self.set_calls.extend(of.iter().map(|call| (call, is_repeated)));
                    early.extend(arguments().filter(|_| is_alone));
                }
                _ => {}
            }
        }
        query.for_each_part(&mut |part| self.whole_queries.push(part));
    }

    /// Adds an expression. It `is_certain` if the first row has needed its value.
    fn add_expr(&mut self, expr: &'q Expr, is_certain: bool) {
        if let ExprKind::Subquery(subquery) = &expr.kind {
            let runs_once =
                subquery.kind == SubqueryKind::Scalar && subquery.nested.outer.is_empty();
            if !(runs_once && is_certain) {
                self.whole_queries.push(&subquery.nested.query);
            }
        }
        self.nodes.push(expr);
        let is_certain = is_certain && expr.branching() == Branching::None;
        expr.for_each_operand(&mut |operand| self.add_expr(operand, is_certain));
    }
}

fn target_of(query: &Query, position: u16) -> &Expr {
    &query.targets[usize::from(position)].expr
}

/// Whether a query has one row at most, or has reached its limit.
fn ends_early(query: &Query, fetch: LaterFetch) -> bool {
    let is_reached = |limit: &Expr| match limit.kind {
        ExprKind::Const(Datum::Int8(count)) => {
            count.unsigned_abs() <= fetch.total_rows.unwrap_or(1)
        }
        _ => false,
    };
    query.from.is_empty()
        || query.grouping.as_ref().is_some_and(|grouping| grouping.keys.is_empty())
        || !query.with_ties && query.limit.as_ref().is_some_and(is_reached)
}

/// Whether some plan may give rows in the order of a key without a sort above all other work.
fn may_be_ordered(planned: &Planned, query: &Query, key: &Expr) -> bool {
    if query.grouping.is_some()
        && key.any(&mut |part| matches!(part.kind, ExprKind::AggregateRef(_)))
    {
        return false;
    }
    let has_later_step = !query.windows.is_empty()
        || query.derived().count() > 0 && !matches!(query.from.as_slice(), [JoinTree::Derived(_)]);
    let key = if let ExprKind::Relabel(of) = &key.kind { of } else { key };
    if has_later_step || !key.reads_columns() || is_equated(query, key) {
        return true;
    }

    let is_column = matches!(key.kind, ExprKind::Column { .. });
    key.any(&mut |node| {
        let ExprKind::Column { relation, attnum } = node.kind else { return false };
        match planned.tables.get(usize::from(relation)) {
            Some(table) => may_have_index(table, if is_column { attnum } else { 0 }),
            None => !query
                .derived()
                .all(|derived| matches!(derived.rows, Rows::Calls { counted: false, .. })),
        }
    })
}

/// Whether PostgreSQL may have an index with a column, where 0 is any expression.
fn may_have_index(table: &Table, attnum: u16) -> bool {
    let is_catalog = table.colocation == NO_COLOCATION;
    is_catalog && attnum > 0
        || table.partitioning.is_some()
        || table.partition.is_some()
        || table.primary_key.contains(&attnum)
        || table.indexes.iter().flat_map(|index| &index.keys).any(|key| key.column == attnum)
}

/// Whether an equality may make a key constant, or the key of a merge join.
fn is_equated(query: &Query, key: &Expr) -> bool {
    let mut is_equality_of_key = |node: &Expr| {
        let is_equality = match node.kind {
            ExprKind::Call(oid, _) => {
                signature(oid).is_some_and(|signature| signature.name.contains("eq"))
            }
            ExprKind::In { .. } | ExprKind::Subquery(_) => true,
            _ => false,
        };
        is_equality && node.operands().iter().any(|operand| operand.any(&mut |part| part == key))
    };
    let mut found = false;
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut is_equality_of_key));
    found
}

/// Whether a query may read several parts in turn, before each of which PostgreSQL checks its conditions without columns.
fn may_append(planned: &Planned, query: &Query) -> bool {
    query.derived().next().is_some()
        || planned
            .tables
            .iter()
            .any(|table| table.partitioning.is_some() || !table.inheritance.parents.is_empty())
}
