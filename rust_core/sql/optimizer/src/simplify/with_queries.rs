//! Removes and inlines the queries of WITH.
//!
//! PostgreSQL inlines one that has a single reference or is NOT MATERIALIZED, wherever it is read. Here a
//! query that is read in a subquery, or several times, keeps its rows for all reads instead. That would give
//! other rows if it reads a setting that the statement changes, and other errors if it computes a column for
//! rows that its only reader skips. Such queries follow PostgreSQL's rule.
//!
//! A MATERIALIZED query with one reader in FROM is inlined behind OFFSET NULL. Its rows need no copy then, and
//! a limit can reach it, but no condition.

use phantom_base::{Error, Result, Set, sqlstate};
use phantom_ir::bound::{Cte, Expr, ExprKind, JoinTree, Nested, Query, Rows};
use phantom_types::{Datum, TypeId};

/// The most expression nodes that copies add to a statement. A chain of them grows exponentially.
const COPIED_MAX: usize = 1 << 18;

/// Removes the WITH queries that are never referenced, unless they write.
pub fn remove_unreferenced(query: &mut Query) {
    // As in PostgreSQL, all references count here, even those that are about to be removed.
    for at in 0..query.with.len() {
        if written_references(query, query.with[at].number) > 1 {
            query.with[at].is_materialized.get_or_insert(true);
        }
    }
    for at in (0..query.with.len()).rev() {
        let cte = query.with.remove(at);
        if cte.query.is_write() || cte.query.is_merge() || references(query, cte.number) > 0 {
            query.with.insert(at, cte);
        }
    }
    query.for_each_query_mut(&mut remove_unreferenced);
}

/// Inlines the WITH queries of one statement.
pub(crate) struct Inlining {
    /// See `SessionCalls::follows_settings`.
    follows_settings: bool,
    copied_nodes: usize,
}

impl Inlining {
    pub fn of(statement: &Query) -> Self {
        let follows_settings = statement.calls.as_ref().is_some_and(|calls| calls.follows_settings);
        Self { follows_settings, copied_nodes: 0 }
    }

    /// Inlines the queries of a query's own WITH.
    pub fn inline(&mut self, query: &mut Query) -> Result<()> {
        let reading_settings = self.reading_settings(query);
        for at in (0..query.with.len()).rev() {
            let mut cte = query.with.remove(at);
            let is_materialized = cte.is_materialized.take() == Some(true);
            let readers = references(query, cte.number);
            if reading_settings.contains(&cte.number) && !is_materialized {
                self.copy_to_readers(cte, readers, query)?;
            } else if readers == 1
                && !reading_settings.contains(&cte.number)
                && is_movable(&cte)
                && let Some(rows) = place_of(query, cte.number)
            {
                let has_rows_to_hide = !cte.query.from.is_empty() || cte.query.filter.is_some();
                if is_materialized && has_rows_to_hide {
                    cte.query.offset.get_or_insert(Expr::null(TypeId::INT8));
                }
                *rows = Rows::Query(Box::new(Nested::of(cte.query)));
            } else if readers == 1 && !is_materialized && is_movable(&cte) && computes(&cte) {
                self.copy_to_readers(cte, readers, query)?;
            } else {
                query.with.insert(at, cte);
            }
        }
        Ok(())
    }

    /// The numbers of the WITH queries that may read a changing setting, and that either PostgreSQL inlines
    /// or are MATERIALIZED. This set is computed before inlining, because copies add references.
    fn reading_settings(&self, query: &Query) -> Set<u16> {
        let mut found = Set::new();
        for cte in query.with.iter().filter(|cte| self.follows_settings && is_movable(cte)) {
            let is_reader = cte.query.has_call()
                || found.iter().any(|earlier| references(&cte.query, *earlier) > 0);
            if is_reader
                && (cte.is_materialized.is_some() || written_references(query, cte.number) == 1)
            {
                found.insert(cte.number);
            }
        }
        found
    }

    fn copy_to_readers(&mut self, cte: Cte, readers: usize, query: &mut Query) -> Result<()> {
        let Cte { number, query: mut body, .. } = cte;
        if readers > 1 {
            self.copied_nodes += (readers - 1) * body.size();
            if self.copied_nodes > COPIED_MAX {
                return Err(too_many_copies());
            }
            // The copies share their relation numbers, so nothing may move into or out of them.
            body.offset.get_or_insert(Expr::constant(Datum::Int8(0), TypeId::INT8));
        }
        Copying { number, body: Nested::of(body) }.query(query);
        Ok(())
    }
}

fn too_many_copies() -> Error {
    let message = "the statement is too large once its NOT MATERIALIZED queries are inlined";
    Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
        .with_detail(format!("Their copies have more than {COPIED_MAX} expression nodes."))
        .with_hint("Remove NOT MATERIALIZED from the WITH queries that are read several times.")
}

pub(super) fn is_movable(Cte { query, recursion, .. }: &Cte) -> bool {
    recursion.is_none() && !query.is_write() && !query.is_volatile() && !query.has_locks()
}

/// Whether a query computes a column for each row of its FROM.
fn computes(Cte { query, .. }: &Cte) -> bool {
    let is_plain = |expr: &Expr| matches!(expr.kind, ExprKind::Column { .. } | ExprKind::Const(_));
    !query.from.is_empty()
        && !query.is_merge()
        && query.grouping.is_none()
        && query.windows.is_empty()
        && query.limit.is_none()
        && !query.targets.iter().all(|target| is_plain(&target.expr))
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
                Rows::Cte(number) if *number == self.number => {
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
            if !nested.outer.iter().any(|outer| (outer.relation, outer.attnum) == column) {
                nested.outer.push(outer.clone());
            }
        }
        found
    }
}

/// The number of references to a WITH query, at any depth.
pub fn references(query: &Query, number: u16) -> usize {
    let mut count = query.derived().filter(|derived| derived.rows == Rows::Cte(number)).count();
    query.for_each_query(&mut |inside| count += references(inside, number));
    count
}

/// As `references`, without the copies that CASE and IN make of their operands. Those keep their relation numbers.
fn written_references(query: &Query, number: u16) -> usize {
    fn add_readers(query: &Query, number: u16, readers: &mut Set<u16>) {
        let own = query.derived().filter(|derived| derived.rows == Rows::Cte(number));
        readers.extend(own.map(|derived| derived.relation));
        query.for_each_query(&mut |inside| add_readers(inside, number, readers));
    }

    let mut readers = Set::new();
    add_readers(query, number, &mut readers);
    readers.len()
}

/// Finds the reference to a WITH query in the FROM of a query or of one of its WITH queries.
fn place_of(query: &mut Query, number: u16) -> Option<&mut Rows> {
    let of_common = query.with.iter_mut().flat_map(|cte| &mut cte.query.from);
    let mut pending: Vec<&mut JoinTree> = of_common.chain(&mut query.from).collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Relation(_) => {}
            JoinTree::Join { left, right, .. } => pending.extend([left.as_mut(), right.as_mut()]),
            JoinTree::Derived(derived) => {
                if derived.rows == Rows::Cte(number) {
                    return Some(&mut derived.rows);
                }
            }
        }
    }
    None
}
