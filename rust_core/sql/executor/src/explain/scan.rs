//! The step of EXPLAIN for the scan of a table.

use phantom_base::Result;
use phantom_catalog::{Index, Table};
use phantom_ir::bound::{Expr, Query};
use phantom_ir::program::Source;
use phantom_optimizer::path::{Direction, Path, Ranges};
use phantom_optimizer::plan::ScanPlan;

use super::{Explainer, Step};
use crate::op::Count;

/// A scan with its table, and its measurements if it has run.
pub(super) struct ScanStep<'a> {
    pub explainer: &'a Explainer<'a>,
    pub query: &'a Query,
    pub plan: &'a ScanPlan<'a>,
    pub table: &'a Table,
    pub count: Option<Count>,
}

impl ScanStep<'_> {
    pub fn step(&self) -> Result<Step> {
        let (plan, path) = (self.plan, self.plan.access.first());
        if path.ranges.iter().all(|ranges| ranges.places.is_empty()) {
            return Ok(Step::new("Result").detail("One-Time Filter", "false".to_owned()));
        }
        let mut step = self.path_step(path);
        step.has_policy =
            plan.conditions.iter().chain(&plan.late).any(|condition| condition.is_policy());
        step.relation = self.explainer.table(plan.relation);
        step.rows = self.explainer.estimator().scan(plan.relation, &plan.conditions);
        if let Some(nearest) = plan.nearest {
            let distance =
                self.explainer.text(self.query, nearest.distance, &mut Step::default())?;
            let index = self.table.indexes.get(nearest.index).map(|index| index.name.clone());
            let other = std::mem::replace(&mut step.index, index).unwrap_or_default();
            "Index Scan".clone_into(&mut step.node);
            step.details.retain(|(name, _)| *name != "Index Method");
            step = step.detail("Index Method", "hnsw".to_owned()).detail("Order By", distance);
            step = step.detail("Narrowed By", other);
        }
        let (keys, others) = self.conditions(path);
        let keys = self.explainer.conjunction_text(self.query, keys, &mut step)?;
        let others = self.explainer.conjunction_text(self.query, others, &mut step)?;
        let spans: usize = path.ranges.iter().map(|ranges| ranges.places.len()).sum();
        let spans =
            if spans > 1 && plan.late.is_empty() { spans.to_string() } else { String::new() };
        step = step.detail("Index Cond", keys).detail("Filter", others).detail("Spans", spans);
        Ok(self.with_key_use(step))
    }

    fn index(&self, oid: u32) -> Option<&Index> {
        self.table.indexes.iter().find(|index| index.oid == oid)
    }

    /// The name of the index with an OID, or else of the primary key.
    fn key_name(&self, oid: u32) -> String {
        self.index(oid).map_or(&self.table.primary_key_name, |index| &index.name).clone()
    }

    fn path_step(&self, path: &Path) -> Step {
        let [ranges] = path.ranges.as_slice() else {
            let names: Vec<_> =
                path.ranges.iter().map(|ranges| self.key_name(ranges.relation.oid)).collect();
            return Step::new("Index Union Scan").detail("Indexes", names.join(", "));
        };
        let (node, groups) = match ranges.direction {
            Direction::Any | Direction::AnyOne if ranges.is_whole() && !ranges.is_index => {
                return Step::new("Seq Scan");
            }
            Direction::Any | Direction::AnyOne | Direction::Forward => ("Index Scan", ""),
            Direction::Backward => ("Index Scan Backward", ""),
            Direction::Mixed { is_backward: false, .. } => ("Index Scan", "Backward"),
            Direction::Mixed { is_backward: true, .. } => ("Index Scan Backward", "Forward"),
        };
        let (index, presorted) = (Some(self.key_name(ranges.relation.oid)), path.presorted);
        let inverted = self.index(ranges.relation.oid).and_then(|index| index.method.inverted());
        Step { index, presorted, ..Step::new(node) }
            .detail("Index Method", inverted.map_or("", |method| method.kind.name()).to_owned())
            .detail("Within Groups", groups.to_owned())
    }

    /// The conditions on the columns of a path's keys, and the others that the scan checks.
    fn conditions(&self, path: &Path) -> (Vec<&Expr>, Vec<&Expr>) {
        let is_scan = |ranges: &Ranges| ranges.is_whole() && ranges.direction == Direction::Any;
        let columns = |oid| {
            self.index(oid).map_or_else(|| self.table.primary_key.clone(), Index::key_input_columns)
        };
        let used = path.ranges.iter().filter(|ranges| !is_scan(ranges));
        let columns: Vec<u16> = used.flat_map(|ranges| columns(ranges.relation.oid)).collect();
        let is_of_index = |condition: &&Expr| {
            let mut read = Source::of_all([*condition]);
            read.retain(|source| matches!(source, Source::Column(..)));
            let is_key =
                |source: &Source| matches!(source, Source::Column(_, at) if columns.contains(at));
            !read.is_empty() && read.iter().all(is_key)
        };
        self.plan.conditions.iter().chain(&self.plan.late).copied().partition(is_of_index)
    }

    /// Adds how the scan uses the keys of joins: as it did if it has run, else as expected.
    fn with_key_use(&self, mut step: Step) -> Step {
        let (feeds, names) = (&self.plan.feeds, self.explainer.names);
        let used = self.count.filter(|count| count.loops > 0).map(|count| count.key_use);
        let costs = feeds.iter().filter_map(|feed| Some((feed.expected_cost()?, feed)));
        let feed = match used {
            Some(used) => used.feed.and_then(|at| feeds.get(at)),
            None => costs.min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, feed)| feed),
        };
        if let Some((feed, lookup)) = feed.and_then(|feed| Some((feed, feed.lookup.as_ref()?))) {
            step.index = Some(self.key_name(lookup.relation.oid));
            (step.node, step.rows) = ("Index Scan".to_owned(), None);
            let columns = feed.columns.iter().map(|at| names.column(self.plan.relation, *at));
            step = step.detail("Join Keys", columns.collect::<Vec<_>>().join(", "));
        }
        if step.has_policy {
            return step;
        }
        let used = used.unwrap_or_default();
        let next = |oid| self.index(oid).map_or(&self.table.name, |index| &index.name).clone();
        let shown = |count: u64| if count > 0 { count.to_string() } else { String::new() };
        let read =
            self.count.filter(|_| self.explainer.shows_keys).map_or(0, |count| count.keys_read);
        step.detail("Search", used.search.to_owned())
            .detail("Switched To", used.switched_to.map_or_default(next))
            .detail("Keys Looked Up", shown(used.keys))
            .detail("Keys Read", shown(read))
            .detail("Rows Removed by Join Keys", shown(used.filtered))
    }
}
