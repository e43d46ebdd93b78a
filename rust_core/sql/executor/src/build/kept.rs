//! Builds a statement's FROM and WHERE from its kept plan: a generic plan that is cached between executions.

use std::sync::OnceLock;

use phantom_base::Set;
use phantom_base::sync::{Arc, AtomicU32, Mutex};
use phantom_ir::bound::Query;
use phantom_ir::program::Source;
use phantom_optimizer::plan::kept::{GenericPlan, Stop};

use super::{Builder, Built};
use crate::op::Loops;

/// The limit on a statement's plans of subqueries.
const NESTED_MAX: usize = 16;

/// The kept plans of a statement's queries. The first execution that builds a query makes its plan.
#[derive(Default)]
pub(crate) struct GenericPlans {
    /// `None` if the outermost query can have no such plan.
    outermost: OnceLock<Option<Arc<GenericPlan>>>,
    nested: Mutex<Vec<NestedPlan>>,
}

/// The plan of a subquery. Each execution builds its own copy of the subquery, so the plan is looked up by
/// comparing queries.
struct NestedPlan {
    query: Query,
    parameters: usize,
    needed: Set<Source>,
    plan: Option<Arc<GenericPlan>>,
}

impl GenericPlans {
    /// Whether any query has a plan.
    pub fn has_any(&self) -> bool {
        matches!(self.outermost.get(), Some(Some(_)))
            || self.nested.lock().iter().any(|nested| nested.plan.is_some())
    }

    fn get_or_make(
        &self,
        builder: &Builder<'_>,
        needed: impl FnOnce() -> Set<Source>,
    ) -> Option<Arc<GenericPlan>> {
        let Builder { query, inputs, .. } = *builder;
        let make = |needed: &Set<Source>| {
            GenericPlan::new(query, needed, &builder.estimator()).map(Arc::new)
        };
        if std::ptr::eq(query, &raw const *inputs.statement) {
            return self.outermost.get_or_init(|| make(&needed())).clone();
        }
        // Loops read all their rows at once, and take no keys from a join above.
        if query.from.is_empty()
            || inputs.statement.has_locks()
            || inputs.statement.may_be_volatile()
            || !inputs.partition_feeds.is_empty()
            || inputs.merged_partition.is_some()
        {
            return None;
        }

        let needed = needed();
        let parameters = inputs.parameters.len();
        let mut nested = self.nested.lock();
        if let Some(cached) = nested.iter().find(|entry| {
            entry.parameters == parameters && entry.needed == needed && entry.query == *query
        }) {
            return cached.plan.clone();
        }
        if nested.len() == NESTED_MAX {
            return None;
        }
        let plan = make(&needed);
        nested.push(NestedPlan { query: query.clone(), parameters, needed, plan: plan.clone() });
        plan
    }
}

/// The permission for one execution to use its statement's kept plans.
#[derive(Clone)]
pub(crate) struct KeptUse {
    pub plans: Arc<GenericPlans>,
    /// How many more rows and look-ups the plans may read before they fail.
    pub reads_left: Arc<AtomicU32>,
    /// Whether the statement is a single write, whose writer may be kept too.
    pub keeps_writer: bool,
}

/// The rows of the builder's query, and whether they are in the order of its ORDER BY. `bound` is the sum of LIMIT and OFFSET.
pub(super) fn rows(
    builder: &Builder<'_>,
    needed: impl FnOnce() -> Set<Source>,
    bound: Option<u64>,
) -> Option<(Built, bool)> {
    let inputs = builder.inputs;
    let kept = inputs.kept.as_ref()?;
    let plan = kept.plans.get_or_make(builder, needed)?;
    let wanted = match plan.stop {
        Stop::End => None,
        Stop::Limit => bound.and_then(|rows| usize::try_from(rows).ok()),
        Stop::FirstRow => Some(1),
    };
    let loops = Loops::new(
        Arc::clone(&plan),
        &inputs.parameters,
        Arc::clone(&inputs.formulas),
        wanted.unwrap_or(usize::MAX),
        Arc::clone(&kept.reads_left),
    );
    Some(((Box::new(loops), plan.shape.clone()), plan.stop == Stop::Limit))
}
