//! Builds the operators for locking clauses such as FOR UPDATE. Row identities travel as extra
//! columns after the targets until the result is limited, so only returned rows are locked.
//!
//! A query may lock a table inside a subquery of its FROM. The subquery then exports the identities of that
//! table's rows as extra columns.

use phantom_base::{Error, Result, Set};
use phantom_query::bound::{Derived, Rows, WaitPolicy};
use phantom_types::TypeId;

use super::pipeline::one_by_one;
use super::{Builder, Built};
use crate::op::{LockRows, LockedColumns, RowByRow, SkipLocked};
use crate::operator::Operator;
use crate::program::{Program, Shape, Source};

/// The identity columns that a subquery exports for the locks of the queries around it.
pub(super) fn exported_by(derived: &Derived, needed: &Set<Source>) -> Vec<Source> {
    let Rows::Query(nested) = &derived.rows else { return Vec::new() };
    let is_inside = |source: &Source| match *source {
        Source::Key(table) | Source::Version(table) => nested.query.reads_in_from(table),
        _ => false,
    };
    needed.iter().copied().filter(is_inside).collect()
}

/// The column type of a row's key or version.
pub(super) fn identity_type(source: Source) -> TypeId {
    if matches!(source, Source::Key(_)) { TypeId::BYTEA } else { TypeId::INT8 }
}

impl Builder<'_> {
    /// The row identities that the query's locks need.
    pub(super) fn identities(&self) -> impl Iterator<Item = Source> {
        let of = |relation| [Source::Key(relation), Source::Version(relation)];
        self.query.locks.iter().flat_map(move |lock| of(lock.relation))
    }

    /// Programs that output the exported identities, then those of the query's own locks.
    pub(super) fn shown_identities(
        &self,
        exported: &[Source],
        shape: &Shape,
    ) -> Result<Vec<Program>> {
        let shown = |source| shape.find(source).map(|(at, ty)| Program::column(at, ty));
        exported.iter().copied().chain(self.identities()).map(shown).collect()
    }

    /// Locates the identity columns of each locked relation. `place` maps a source to its column.
    fn locked(&self, place: impl Fn(Source) -> Result<usize>) -> Result<Vec<LockedColumns>> {
        let mut rows = Vec::with_capacity(self.query.locks.len());
        for lock in &self.query.locks {
            let table = self.inputs.tables.get(usize::from(lock.relation));
            rows.push(LockedColumns {
                table: table.ok_or_else(|| Error::internal("locked table is missing"))?.clone(),
                lock: *lock,
                key: place(Source::Key(lock.relation))?,
                version: place(Source::Version(lock.relation))?,
            });
        }
        Ok(rows)
    }

    /// Adds the filter for SKIP LOCKED, if the query has that clause.
    pub(super) fn without_taken(&self, (input, shape): Built) -> Result<Built> {
        if !self.query.locks.iter().any(|lock| lock.taken == WaitPolicy::Skip) {
            return Ok((input, shape));
        }
        let rows = self.locked(|source| shape.find(source).map(|(at, _)| at))?;
        Ok((Box::new(SkipLocked::new(input, rows)), shape))
    }

    /// Locks the rows before the select list is computed, if that has effects.
    pub(super) fn locked_before_effects(&self, (input, shape): Built) -> Result<Built> {
        let query = self.query;
        if query.locks.is_empty() || !query.targets.iter().any(|it| it.expr.has_volatile_call()) {
            return Ok((input, shape));
        }
        let rows = self.locked(|source| shape.find(source).map(|(at, _)| at))?;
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

    /// Adds the operator that records locked rows. The identities follow the first `width` columns.
    pub(super) fn locking(
        &self,
        input: Box<dyn Operator>,
        width: usize,
    ) -> Result<Box<dyn Operator>> {
        if self.query.locks.is_empty() {
            return Ok(input);
        }
        let input = if self.locks_on_demand() { Box::new(RowByRow::new(input)) } else { input };
        let place = |source| {
            let at = self.identities().position(|identity| identity == source);
            at.map(|at| width + at).ok_or_else(|| Error::internal("row lock lacks a row identity"))
        };
        let rows = self.locked(place)?;
        Ok(Box::new(LockRows::new(input, rows, width, self.inputs.locked.clone())))
    }
}
