//! Builds the operators for locking clauses such as FOR UPDATE. Row identities travel as extra
//! columns after the targets until the result is limited, so no row beyond LIMIT is locked.
//!
//! A query may lock a table inside a subquery of its FROM. The subquery then exports the identities of that
//! table's rows as extra columns. So do the arms of a UNION ALL of partitions, whose own locks only skip rows.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_catalog::Table;
use phantom_catalog::equality::is_equality;
use phantom_ir::bound::{
    CursorLocks, Derived, Expr, ExprKind, Query, RowLock, SubqueryKind, WaitPolicy,
};
use phantom_ir::program::{Program, Shape, Source};
use phantom_types::{Datum, TypeId};

use super::pipeline::one_by_one;
use super::{Builder, Built, Inputs};
use crate::op::{FetchParts, FetchRows, LockRows, LockedColumns, RowByRow, SkipLocked};
use crate::operator::Operator;

/// The identity columns that a subquery exports for the locks of the queries around it.
pub(super) fn exported_by(derived: &Derived, needed: &Set<Source>) -> Vec<Source> {
    let is_inside = |source: &Source| match *source {
        Source::Key(table) | Source::Version(table) | Source::Partition(table) => {
            !derived.rows.tables_behind(table).is_empty()
        }
        _ => false,
    };
    needed.iter().copied().filter(is_inside).collect()
}

/// The same part of the identity of another table's rows.
pub(super) fn identity_in(table: u16, source: Source) -> Source {
    match source {
        Source::Key(_) => Source::Key(table),
        Source::Version(_) => Source::Version(table),
        _ => Source::Partition(table),
    }
}

/// The column type of a part of a row's identity.
pub(super) fn identity_type(source: Source) -> TypeId {
    if matches!(source, Source::Key(_)) { TypeId::BYTEA } else { TypeId::INT8 }
}

/// The cursor's way of locking, if this query is the one that pauses for the cursor's fetches: the query that
/// contains all of the statement's locks. A query with a volatile call after its locks is exempt, since that
/// call already pauses it for each row.
fn fetched_locks(Builder { query, inputs, .. }: &Builder<'_>) -> Option<CursorLocks> {
    inputs.statement.cursor_locks().filter(|locks| {
        *locks != CursorLocks::InSubqueries
            && !(inputs.locks_first && query.has_volatile_call())
            && query.lock_count() == inputs.statement.lock_count()
    })
}

/// Whether `FetchRows` applies the LIMIT of a query that takes locks, to replace the rows that it skips.
fn limits_fetches(builder: &Builder<'_>) -> bool {
    let query = builder.query;
    fetched_locks(builder).is_some() && !query.with_ties && !query.has_volatile_call()
}

/// The most rows that a locking query reads for a LIMIT of `bound`, including spare rows to replace those
/// that a cursor skips.
pub(super) fn with_replacements(builder: &Builder<'_>, bound: u64) -> u64 {
    if bound > 0 && limits_fetches(builder) {
        bound.saturating_mul(2).saturating_add(1_000)
    } else {
        bound
    }
}

/// Whether the query is a locking subquery of a cursor, whose changed rows the cursor cannot skip.
fn is_watched(Builder { query, inputs, .. }: &Builder<'_>) -> bool {
    inputs.statement.cursor_locks().is_some_and(|locks| {
        locks == CursorLocks::InSubqueries || query.lock_count() < inputs.statement.lock_count()
    })
}

/// Whether a query has a join, or an order that an index may supply. Its plan then decides when its calls are made.
fn may_call_later(query: &Query, tables: &[Arc<Table>]) -> bool {
    let mut is_indexed = |expr: &Expr| {
        let ExprKind::Column { relation, attnum } = expr.kind else { return false };
        tables.get(usize::from(relation)).is_none_or(|table| {
            let mut keys = table.indexes.iter().flat_map(|index| &index.keys);
            // Column 0 stands for an expression key, which may read any column.
            table.primary_key.contains(&attnum) || keys.any(|key| [0, attnum].contains(&key.column))
        })
    };
    let mut keys = query.sort.iter().filter_map(|key| query.targets.get(usize::from(key.target)));
    if let Some(key) = keys.find(|key| !is_fixed(query, &key.expr)) {
        return !key.expr.is_volatile() && key.expr.any(&mut is_indexed);
    }

    // PostgreSQL may plan IN as a join.
    let mut is_join = |expr: &Expr| {
        matches!(&expr.kind, ExprKind::Subquery(of)
            if matches!(of.kind, SubqueryKind::Any) && of.nested.query.has_volatile_call())
    };
    let mut may_be_later = query.has_join()
        || !query.sort.is_empty()
        || query.filter.iter().any(|filter| filter.any(&mut is_join));
    query.for_each_query(&mut |inside| {
        may_be_later = may_be_later || may_call_later(inside, tables);
    });
    may_be_later
}

/// Whether a query's filter gives a sort key the same value in all rows, so that PostgreSQL does not sort by it.
fn is_fixed(query: &Query, key: &Expr) -> bool {
    query.filter.iter().flat_map(Expr::conjuncts).any(|conjunct| {
        let ExprKind::Call(procedure, sides) = &conjunct.kind else { return false };
        let is_key = |side: &Expr| match &side.kind {
            ExprKind::Relabel(of) => of.kind == key.kind,
            kind => *kind == key.kind,
        };
        is_equality(*procedure)
            && sides.iter().any(is_key)
            && sides.iter().any(|side| !side.reads_columns() && !side.is_volatile())
    })
}

/// Makes a statement wait for its fetches, if it is a cursor in which only subqueries lock rows.
pub(crate) fn watching_subqueries(inputs: &Inputs, input: Box<dyn Operator>) -> Box<dyn Operator> {
    let session = inputs
        .session
        .as_ref()
        .filter(|session| session.calls.cursor == Some(CursorLocks::InSubqueries));
    let Some(session) = session else { return input };
    Box::new(FetchRows::new(FetchParts {
        input,
        identities: Vec::new(),
        width: usize::MAX,
        queue: session.queue.clone(),
        locked: inputs.locked.clone(),
        reads_ahead: true,
        batch_rows: usize::MAX,
        limit: None,
        skips_locked: false,
        cut_after: None,
        may_call_later: inputs.statement.limit.is_none()
            && may_call_later(&inputs.statement, &inputs.tables),
    }))
}

fn skips_locked(query: &Query) -> bool {
    query.locks.iter().any(|lock| lock.wait_policy == WaitPolicy::Skip)
}

impl Builder<'_> {
    /// The row identities that the query's locks need.
    pub(super) fn identities(&self) -> impl Iterator<Item = Source> {
        self.query.locks.iter().flat_map(|&RowLock { relation, .. }| {
            let has_partitions = self.query.tables_behind(relation).len() > 1;
            [Source::Key(relation), Source::Version(relation)]
                .into_iter()
                .chain(has_partitions.then_some(Source::Partition(relation)))
        })
    }

    /// Programs that output the exported identities, then those of the query's own locks.
    pub(super) fn shown_identities(
        &self,
        exported: &[Source],
        shape: &Shape,
    ) -> Result<Vec<Program>> {
        let shown = |source| match source {
            Source::Partition(table) if self.query.only_table() == Some(table) => self
                .compiler()
                .compile(&Expr::constant(Datum::Int8(table.into()), TypeId::INT8), shape),
            _ => shape.find(source).map(|(at, ty)| Program::column(at, ty)),
        };
        let own_identities = self.identities().filter(|_| self.takes_locks(exported));
        exported.iter().copied().chain(own_identities).map(shown).collect()
    }

    /// Whether the query locks rows, and does not leave that to the reader of their identities.
    pub(super) fn takes_locks(&self, exported: &[Source]) -> bool {
        self.query.locks.iter().any(|lock| !exported.contains(&Source::Key(lock.relation)))
    }

    /// Locates the identity columns of each locked relation. `place` maps a source to its column.
    pub(super) fn locked_columns(
        &self,
        place: impl Fn(Source) -> Result<usize>,
    ) -> Result<Vec<LockedColumns>> {
        let mut rows = Vec::with_capacity(self.query.locks.len());
        for lock in &self.query.locks {
            rows.push(LockedColumns {
                tables: self.inputs.tables.clone(),
                partition: place(Source::Partition(lock.relation)).ok(),
                lock: *lock,
                key: place(Source::Key(lock.relation))?,
                version: place(Source::Version(lock.relation))?,
            });
        }
        Ok(rows)
    }

    /// Adds the filter for SKIP LOCKED, if the query has that clause.
    pub(super) fn with_skip_locked(&self, (input, shape): Built) -> Result<Built> {
        let only_lists = self.inputs.statement.cursor_locks() == Some(CursorLocks::AtFetch);
        if only_lists || !skips_locked(self.query) {
            return Ok((input, shape));
        }
        let rows = self.locked_columns(|source| shape.find(source).map(|(at, _)| at))?;
        Ok((Box::new(SkipLocked::new(input, rows)), shape))
    }

    /// Locks the rows before the select list is computed, if that has effects.
    pub(super) fn locked_before_effects(&self, (input, shape): Built) -> Result<Built> {
        let query = self.query;
        if !query.targets.iter().any(|target| target.expr.has_volatile_call()) {
            return Ok((input, shape));
        }
        let rows = self.locked_columns(|source| shape.find(source).map(|(at, _)| at))?;
        let lock =
            |input| LockRows::new(input, rows, shape.types().len(), self.inputs.locked.clone());
        let operator = if self.locks_on_demand() {
            Box::new(lock(Box::new(RowByRow::new(input))))
        } else {
            one_by_one(query, lock(input))
        };
        Ok((operator, shape))
    }

    /// Whether the query is a subquery of which only some rows may be read.
    fn locks_on_demand(&self) -> bool {
        // Only the outermost query lists the statement's relations.
        self.query.relations.is_empty() && self.inputs.locks_row_by_row
    }

    /// Adds the operator that records locked rows. The identities follow the first `width` columns. `bound` is the
    /// sum of LIMIT and OFFSET.
    pub(super) fn locking(
        &self,
        input: Box<dyn Operator>,
        width: usize,
        bound: Option<u64>,
    ) -> Result<Box<dyn Operator>> {
        let input = if self.locks_on_demand() || is_watched(self) {
            Box::new(RowByRow::new(input))
        } else {
            input
        };
        let place = |source| {
            let at = self.identities().position(|identity| identity == source);
            at.map(|at| width + at).ok_or_else(|| Error::internal("row lock lacks a row identity"))
        };
        let rows = self.locked_columns(place)?;

        if let Some((locks, session)) = fetched_locks(self).zip(self.inputs.session.as_ref()) {
            let mut input = input;
            let limit = bound.filter(|_| limits_fetches(self));
            if let Some(limit) = limit {
                input = Box::new(RowByRow::after(input, limit));
            }
            let reads_ahead = locks == CursorLocks::AtStart;
            if reads_ahead {
                input =
                    Box::new(LockRows::for_cursor(input, rows.clone(), self.inputs.locked.clone()));
            }
            return Ok(Box::new(FetchRows::new(FetchParts {
                input,
                identities: rows,
                width,
                queue: session.queue.clone(),
                locked: self.inputs.locked.clone(),
                reads_ahead,
                batch_rows: if self.inputs.statement.has_volatile_call() { 1 } else { usize::MAX },
                limit,
                skips_locked: self
                    .query
                    .locks
                    .iter()
                    .all(|lock| lock.wait_policy == WaitPolicy::Skip),
                cut_after: bound.map(|rows| with_replacements(self, rows)),
                may_call_later: may_call_later(self.query, &self.inputs.tables),
            })));
        }

        let locked =
            LockRows::new(input, rows, width, self.inputs.locked.clone()).watched(is_watched(self));
        Ok(if self.inputs.locks_first && !self.query.has_volatile_call() {
            one_by_one(self.query, locked)
        } else {
            Box::new(locked)
        })
    }
}
