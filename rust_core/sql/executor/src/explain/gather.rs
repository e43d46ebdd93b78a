//! The steps of EXPLAIN for the fragments of a distributed plan.

use phantom_base::{Error, Result};

use super::{Explainer, Step};

impl Explainer<'_> {
    /// The step that gathers a fragment's rows, above the plan of one task.
    pub(super) fn gather(&self, fragment: u16) -> Result<Step> {
        let fragment = self.report.fragments.get(usize::from(fragment));
        let fragment = fragment.ok_or_else(|| Error::internal("a plan lacks a fragment"))?;
        let task = if fragment.task_plan.is_empty() {
            Explainer { counts: None, ..*self }.query(&fragment.query)?
        } else {
            Step { formatted: fragment.task_plan.clone(), ..Step::default() }
        };
        Ok(Step { placement: Some(fragment.placement.clone()), ..Step::over("Gather", task) })
    }

    /// The name of a column. A gathered one is named by the expression that the fragment computes.
    pub(super) fn column_name(&self, relation: u16, attnum: u16) -> String {
        let gathered = || {
            let query =
                &self.report.fragments.iter().find(|fragment| fragment.relation == relation)?.query;
            let target = query.targets.get(usize::from(attnum).checked_sub(1)?)?;
            Some(self.shown(query, &target.expr))
        };
        gathered().unwrap_or_else(|| self.names.column(relation, attnum))
    }
}
