//! Builds a statement's FROM and WHERE from its kept plan.

use std::sync::OnceLock;

use phantom_base::Set;
use phantom_base::sync::Arc;

use super::{Builder, Built};
use crate::op::Loops;
use crate::plan::kept::{KeptPlan, Stop};
use crate::program::Source;

/// The permission for one execution to use its statement's kept plan.
#[derive(Clone)]
pub(crate) struct KeptUse {
    /// The first execution sets it, to `None` if the statement can have no such plan.
    pub plan: Arc<OnceLock<Option<Arc<KeptPlan>>>>,
    /// The rows and look-ups after which the plan fails.
    pub reads_max: u32,
}

/// The rows of the builder's query, and whether they are in the order of its ORDER BY. `bound` is the sum of LIMIT and OFFSET.
pub(super) fn rows(
    builder: &Builder<'_>,
    needed: impl FnOnce() -> Set<Source>,
    bound: Option<u64>,
) -> Option<(Built, bool)> {
    let Builder { query, inputs, .. } = *builder;
    let kept =
        inputs.kept.as_ref().filter(|_| std::ptr::eq(query, &raw const *inputs.statement))?;
    let make = || KeptPlan::new(query, &needed(), &builder.estimator()).map(Arc::new);
    let plan = kept.plan.get_or_init(make).as_ref()?;
    let wanted = match plan.stop {
        Stop::End => None,
        Stop::Limit => bound.and_then(|it| usize::try_from(it).ok()),
        Stop::FirstRow => Some(1),
    };
    let loops = Loops::new(
        Arc::clone(plan),
        &inputs.parameters,
        Arc::clone(&inputs.formulas),
        wanted.unwrap_or(usize::MAX),
        kept.reads_max,
    );
    Some(((Box::new(loops), plan.shape.clone()), plan.stop == Stop::Limit))
}
