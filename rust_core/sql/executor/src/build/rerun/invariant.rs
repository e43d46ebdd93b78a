//! Shares a query's results between the runs of an enclosing query, if they do not depend on the run.
//!
//! Each run builds its operators anew. Without sharing, an uncorrelated subquery inside a correlated one
//! would scan its tables, and allocate its sequence values, once for each outer row.

use std::sync::Weak;

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Map, Result, Set};
use phantom_ir::bound::{ExprKind, Query, Rows};

use crate::build::Inputs;
use crate::op::{CteRows, MemberSet};

/// The place of a query in its statement, by the number that it has there.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum QueryLocation {
    /// A subquery in an expression.
    Subquery(u16),
    /// A query of WITH.
    Cte(u16),
    /// A subquery in FROM.
    Derived(u16),
}

/// The results that all runs inside one rerunning operator share.
#[derive(Default)]
pub(crate) struct Invariants {
    pub rows: Results<CteRows>,
    pub sets: Results<MemberSet>,
    seen: JobMutex<Set<QueryLocation>>,
}

/// Shared results of one kind.
pub(crate) struct Results<T>(JobMutex<Map<QueryLocation, Entry<T>>>);

struct Entry<T> {
    queries: Vec<Query>,
    /// The outer WITH queries that `queries` read. The result is valid only while those have the same rows.
    ctes: Vec<(u16, Arc<CteRows>)>,
    result: Arc<T>,
}

impl Invariants {
    /// Makes the runs that are built from `inputs` share their results. The outermost rerunning operator gets
    /// the owner, and must keep it. Inputs refer to it weakly, because the results hold inputs themselves.
    pub fn open(inputs: &mut Inputs) -> Option<Arc<Self>> {
        if Weak::strong_count(&inputs.invariants) > 0 {
            return None;
        }
        let owner = Arc::default();
        inputs.invariants = Arc::downgrade(&owner);
        Some(owner)
    }

    /// Notes that a run has reached a place, and returns whether an earlier one did.
    pub fn is_repeated(&self, place: QueryLocation) -> bool {
        !self.seen.lock().insert(place)
    }
}

impl<T> Default for Results<T> {
    fn default() -> Self {
        Self(JobMutex::new(Map::new()))
    }
}

impl<T> Results<T> {
    /// The result of `queries` from an earlier run, if it holds for this one. Otherwise that of `make`.
    ///
    /// # Errors
    /// Returns the error of `make`, and then keeps no result.
    pub fn get_or_make(
        &self,
        place: QueryLocation,
        queries: &[&Query],
        inputs: &Inputs,
        make: impl FnOnce() -> Result<Arc<T>>,
    ) -> Result<Arc<T>> {
        if let Some(entry) = self.0.lock().get(&place)
            && entry.holds_for(queries, inputs)
        {
            return Ok(Arc::clone(&entry.result));
        }

        // The lock is free here, because the queries inside may share results too.
        let result = make()?;
        if !queries.iter().any(|query| reads_outer_values(query, inputs)) {
            let mut read = Set::new();
            for query in queries {
                collect_ctes(query, &mut read);
            }
            let outside = |number| Some((number, Arc::clone(&inputs.ctes.get(&number)?.0)));
            let entry = Entry {
                queries: queries.iter().copied().cloned().collect(),
                ctes: read.into_iter().filter_map(outside).collect(),
                result: Arc::clone(&result),
            };
            self.0.lock().insert(place, entry);
        }
        Ok(result)
    }
}

impl<T> Entry<T> {
    fn holds_for(&self, queries: &[&Query], inputs: &Inputs) -> bool {
        let is_current = |(number, rows): &(u16, Arc<CteRows>)| {
            inputs.ctes.get(number).is_some_and(|(now, _)| Arc::ptr_eq(now, rows))
        };
        self.ctes.iter().all(is_current) && self.queries.iter().eq(queries.iter().copied())
    }
}

fn reads_outer_values(query: &Query, inputs: &Inputs) -> bool {
    let Some(first) = inputs.first_outer else { return false };
    let mut found = false;
    query.for_each_expr(&mut |expr| {
        found |= expr
            .any(&mut |node| matches!(node.kind, ExprKind::Param(at) if usize::from(at) >= first));
    });
    query.for_each_query(&mut |inside| found = found || reads_outer_values(inside, inputs));
    found
}

/// Collects the numbers of the WITH queries that a query reads, at any depth.
fn collect_ctes(query: &Query, into: &mut Set<u16>) {
    for derived in query.derived() {
        if let Rows::Cte(number) = derived.rows {
            into.insert(number);
        }
    }
    query.for_each_query(&mut |inside| collect_ctes(inside, into));
}
