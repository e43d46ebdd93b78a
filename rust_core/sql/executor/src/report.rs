//! The part of EXPLAIN that says where a statement runs: strategy, shards and nodes.

use phantom_base::Nanos;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_ir::bound::{JoinTree, Query};

/// A distributed plan, as EXPLAIN shows it.
#[derive(Clone, Debug, Default)]
pub struct PlanReport {
    /// The placement of the gateway's query, if that reads distributed tables itself.
    pub gateway: Option<Placement>,
    /// The fragments, by number.
    pub fragments: Vec<FragmentReport>,
}

/// One fragment of a plan.
#[derive(Clone, Debug)]
pub struct FragmentReport {
    /// The relation under which the gateway's query reads its rows.
    pub relation: u16,
    /// The query of each task.
    pub query: Arc<Query>,
    /// Where its tasks run.
    pub placement: Placement,
    /// The formatted plan of one task with its measurements; empty if no task has finished.
    pub task_plan: Vec<String>,
}

/// Where a query runs, and why.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    /// The name of the strategy.
    pub strategy: String,
    /// Why the planner has chosen it.
    pub reason: String,
    /// The number of shards or key ranges that run in parallel; 1 for a spanning query.
    pub task_count: usize,
    /// Further facts with their labels. Empty ones are not shown.
    pub details: Vec<(&'static str, String)>,
    /// The nodes that run its tasks.
    pub nodes: Vec<NodeReport>,
}

/// One node's share of a fragment.
#[derive(Clone, Debug, Default)]
pub struct NodeReport {
    /// The node's id.
    pub node: u32,
    /// Its part of `Placement::task_count`.
    pub task_count: usize,
    /// Its measurements, under ANALYZE.
    pub actual: Option<NodeMeasurements>,
}

/// One node's measurements of a fragment.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeMeasurements {
    /// The SQL workers that it has used; 0 if it was stopped early.
    pub workers: usize,
    /// The rows that it has sent.
    pub rows: u64,
    /// When it was given the work, since the start of the query.
    pub start_ns: Nanos,
    /// When it finished, since the start of the query.
    pub end_ns: Nanos,
}

impl PlanReport {
    /// The report of a statement that the planner does not see, because it writes, locks or reads
    /// the catalog.
    pub(crate) fn unplanned(query: &Query, tables: &[Arc<Table>], is_by_key: bool) -> Self {
        let covers_table =
            matches!(query.from.as_slice(), [JoinTree::Relation(_)]) && query.filter.is_none();
        let takes_locks = query.is_write() || query.has_writes_in_with() || query.has_locks();
        let (strategy, reason) = if is_by_key {
            ("by key", "its keys name their shards; it spans if they name several")
        } else if takes_locks && !covers_table {
            ("pinned or spanning", "it runs at a shard's leader if its values pin it to that shard")
        } else {
            ("spanning", "it writes, locks rows, or needs a sequence or the catalog")
        };
        let (strategy, reason) = (strategy.to_owned(), reason.to_owned());
        let placement = Placement { strategy, reason, task_count: 1, ..Placement::default() };
        let is_distributed = tables.iter().any(|table| table.hashing().is_some());
        Self { gateway: is_distributed.then_some(placement), fragments: Vec::new() }
    }
}

impl Placement {
    fn texts(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let details = self.details.iter().map(|(name, text)| (*name, text));
        let texts = [("Strategy", &self.strategy), ("Reason", &self.reason)].into_iter();
        texts.chain(details).filter(|(_, text)| !text.is_empty())
    }

    /// Its lines in the text format.
    pub(crate) fn lines(&self, has_times: bool) -> Vec<String> {
        let mut lines: Vec<_> =
            self.texts().map(|(name, text)| format!("  {name}: {text}")).collect();
        lines.push(format!("  Task Count: {}", self.task_count));
        for NodeReport { node, task_count, actual } in &self.nodes {
            let actual = actual.map(|NodeMeasurements { workers, rows, start_ns, end_ns }| {
                let times = format!("time={}..{} ", ms(start_ns, 1), ms(end_ns, 1));
                let times = if has_times { times.as_str() } else { "" };
                format!(" (actual {times}rows={rows} workers={workers})")
            });
            lines.push(format!("  Node {node}: tasks={task_count}{}", actual.unwrap_or_default()));
        }
        lines
    }

    /// Its fields in the JSON format.
    pub(crate) fn fields(&self, has_times: bool) -> Vec<String> {
        let texts = self.texts().map(|(name, text)| format!("\"{name}\": {}", json(text)));
        let mut fields: Vec<String> = texts.collect();
        fields.push(format!("\"Task Count\": {}", self.task_count));
        let node = |NodeReport { node, task_count, actual }: &NodeReport| {
            let mut fields = vec![format!("\"Node\": {node}, \"Task Count\": {task_count}")];
            if let Some(NodeMeasurements { workers, rows, start_ns, end_ns }) = *actual {
                fields.push(format!("\"Workers\": {workers}, \"Actual Rows\": {rows}"));
                if has_times {
                    fields.push(format!("\"Actual Start Time\": {}", ms(start_ns, 1)));
                    fields.push(format!("\"Actual End Time\": {}", ms(end_ns, 1)));
                }
            }
            format!("    {{{}}}", fields.join(", "))
        };
        if !self.nodes.is_empty() {
            let nodes: Vec<String> = self.nodes.iter().map(node).collect();
            fields.push(format!("\"Nodes\": [\n{}\n  ]", nodes.join(",\n")));
        }
        fields
    }
}

/// Formats the average time per run in milliseconds.
pub(crate) fn ms(ns: Nanos, loops: u64) -> String {
    let us = ns / loops.max(1) / 1_000;
    format!("{}.{:03}", us / 1_000, us % 1_000)
}

/// Formats a text as a JSON string.
pub(crate) fn json(text: &str) -> String {
    let one = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        c if c.is_control() => format!("\\u{:04x}", u32::from(c)),
        c => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(one).collect::<String>())
}
