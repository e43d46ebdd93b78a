//! Formats the steps of a plan as text or JSON.

use phantom_base::Nanos;
use phantom_optimizer::estimate::Estimate;
use phantom_types::quoted;

use crate::op::Count;
use crate::report::{Placement, json, ms};

/// A step of a plan, with its inputs.
#[derive(Debug, Default)]
pub(crate) struct Step {
    /// The node type, such as "Seq Scan".
    pub node: String,
    /// The index that is read.
    pub index: Option<String>,
    /// The relation that is read or written, and its alias.
    pub relation: Option<(String, String)>,
    /// The number of leading ORDER BY keys by which its input is already sorted.
    pub presorted: usize,
    /// Its measurements, if it has run.
    pub count: Option<Count>,
    /// Whether a policy filters it. Its counts of removed rows and of keys would then reveal hidden rows.
    pub has_policy: bool,
    /// Its estimated rows, if known.
    pub rows: Option<Estimate>,
    /// The label and text of each detail, such as a condition or a key.
    pub details: Vec<(&'static str, String)>,
    /// Its inputs.
    pub inputs: Vec<Step>,
    /// The subqueries of its expressions and of WITH, by name.
    pub queries: Vec<(String, Step)>,
    /// Where its inputs run.
    pub placement: Option<Placement>,
    /// If not empty, the lines that stand for the whole step: a task has formatted them.
    pub formatted: Vec<String>,
}

/// The planning and execution times of a statement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Total {
    pub planning_ns: Nanos,
    pub execution_ns: Nanos,
}

/// The average number of rows per run, rounded.
fn rows_per_loop(rows: u64, loops: u64) -> u64 {
    let loops = loops.max(1);
    (rows + loops / 2) / loops
}

impl Step {
    /// Merges into this step the measurements of a filter directly above it.
    pub fn absorb_filter(&mut self, kept: Option<Count>) {
        if let (Some(count), Some(kept)) = (&mut self.count, kept) {
            let removed = count.removed + count.rows.saturating_sub(kept.rows);
            *count = Count { removed, ..kept };
        }
    }

    /// Removes the row estimates of this step and of those below it.
    pub fn forget_rows(&mut self) {
        self.rows = None;
        self.inputs.iter_mut().for_each(Self::forget_rows);
        self.queries.iter_mut().for_each(|(_, query)| query.forget_rows());
    }

    /// Adds to each step the bytes that it has spilled itself; returns those of all steps.
    pub fn show_spills(&mut self) -> u64 {
        self.queries.iter_mut().for_each(|(_, query)| _ = query.show_spills());
        let below: u64 = self.inputs.iter_mut().map(Self::show_spills).sum();
        let all = self.count.map_or(0, |count| count.spilled_bytes).max(below);
        if all > below {
            self.details.push(("Disk Usage", format!("{}kB", (all - below).div_ceil(1024))));
        }
        all
    }

    /// A step without inputs.
    pub fn new(node: impl Into<String>) -> Self {
        Self { node: node.into(), ..Self::default() }
    }

    /// A step with one input.
    pub fn over(node: impl Into<String>, input: Self) -> Self {
        Self { inputs: vec![input], ..Self::new(node) }
    }

    /// Adds a detail, unless its text is empty.
    pub fn detail(mut self, name: &'static str, text: String) -> Self {
        if !text.is_empty() {
            self.details.push((name, text));
        }
        self
    }

    fn title(&self) -> String {
        let using = self.index.iter().map(|index| format!(" using {}", quoted(index)));
        let on = self.relation.iter().map(|(name, alias)| {
            let alias = if name == alias { String::new() } else { format!(" {}", quoted(alias)) };
            format!(" on {}{alias}", quoted(name))
        });
        [self.node.clone()].into_iter().chain(using).chain(on).collect()
    }

    /// The text format: the lines of this step, then those of its inputs.
    pub fn lines(&self, has_times: bool, total: Option<Total>) -> Vec<String> {
        let mut lines = self.own_lines(has_times);
        if let Some(Total { planning_ns, execution_ns }) = total {
            lines.push(format!("Planning Time: {} ms", ms(planning_ns, 1)));
            lines.push(format!("Execution Time: {} ms", ms(execution_ns, 1)));
        }
        lines
    }

    fn own_lines(&self, has_times: bool) -> Vec<String> {
        if !self.formatted.is_empty() {
            return self.formatted.clone();
        }
        let details = self.details.iter().map(|(name, text)| format!("  {name}: {text}"));
        let rows = self.rows.and_then(Estimate::shown);
        let rows = rows.map_or_else(String::new, |rows| format!("  (rows={rows})"));
        let title = self.title() + &rows + &self.actual(has_times);
        let mut lines: Vec<String> = [title].into_iter().chain(details).collect();
        lines.extend(self.placement.iter().flat_map(|placement| placement.lines(has_times)));
        if let Some(count) = self.count.filter(|count| count.removed > 0 && !self.has_policy) {
            lines.push(format!(
                "  Rows Removed by Filter: {}",
                rows_per_loop(count.removed, count.loops)
            ));
        }
        for (name, query) in &self.queries {
            lines.push(format!("  {name}"));
            lines.extend(query.lines_of_input("    ", has_times));
        }
        lines.extend(self.inputs.iter().flat_map(|input| input.lines_of_input("  ", has_times)));
        lines
    }

    fn lines_of_input(&self, indent: &str, has_times: bool) -> Vec<String> {
        let line = |(at, line)| format!("{indent}{}{line}", if at == 0 { "->  " } else { "    " });
        self.own_lines(has_times).into_iter().enumerate().map(line).collect()
    }

    /// The measurements that follow the step's title in the text format.
    fn actual(&self, has_times: bool) -> String {
        let Some(Count { loops, rows, first_ns, total_ns, .. }) = self.count else {
            return String::new();
        };
        if loops == 0 {
            return " (never executed)".to_owned();
        }
        let times = format!("time={}..{} ", ms(first_ns, loops), ms(total_ns, loops));
        let times = if has_times { times.as_str() } else { "" };
        format!(" (actual {times}rows={} loops={loops})", rows_per_loop(rows, loops))
    }

    /// The measurements as JSON fields.
    fn actual_fields(&self, has_times: bool) -> Vec<String> {
        let Some(Count { loops, rows, removed, first_ns, total_ns, .. }) = self.count else {
            return Vec::new();
        };
        let mut fields = Vec::new();
        if has_times {
            fields.push(format!("\"Actual Startup Time\": {}", ms(first_ns, loops)));
            fields.push(format!("\"Actual Total Time\": {}", ms(total_ns, loops)));
        }
        fields.push(format!("\"Actual Rows\": {}", rows_per_loop(rows, loops)));
        fields.push(format!("\"Actual Loops\": {loops}"));
        if !self.has_policy
            && (removed > 0 || self.details.iter().any(|(name, _)| *name == "Filter"))
        {
            fields.push(format!("\"Rows Removed by Filter\": {}", rows_per_loop(removed, loops)));
        }
        fields
    }

    /// The plan in PostgreSQL's FORMAT JSON, without the fields that do not apply here.
    pub fn json(&self, has_times: bool, total: Option<Total>) -> String {
        let total = total.map(|Total { planning_ns, execution_ns }| {
            let (planning, execution) = (ms(planning_ns, 1), ms(execution_ns, 1));
            format!(
                ",\n    \"Planning Time\": {planning},\n    \"Triggers\": [\n    ],\n    \
                 \"Execution Time\": {execution}"
            )
        });
        let plan = self.plan(None, has_times).join("\n    ");
        format!("[\n  {{\n    \"Plan\": {plan}{}\n  }}\n]", total.unwrap_or_default())
    }

    /// The lines of the step's JSON object.
    pub fn plan(&self, name: Option<&str>, has_times: bool) -> Vec<String> {
        if !self.formatted.is_empty() {
            return self.formatted.clone();
        }

        // The step's own fields: names and details, then estimates and measurements.
        let (relation, alias) = self.relation.clone().unzip();
        let is_write = matches!(&*self.node, "Insert" | "Update" | "Delete" | "Merge");
        let fields = [
            ("Node Type", Some(if is_write { "ModifyTable" } else { &self.node }.to_owned())),
            ("Operation", is_write.then(|| self.node.clone())),
            ("Subplan Name", name.map(str::to_owned)),
            ("Index Name", self.index.clone()),
            ("Relation Name", relation),
            ("Alias", alias),
        ];
        let details = self.details.iter().map(|(name, text)| (*name, Some(text.clone())));
        let fields = fields.into_iter().chain(details);
        let fields =
            fields.filter_map(|(name, text)| Some(format!("\"{name}\": {}", json(&text?))));
        let mut fields: Vec<String> = fields.collect();
        let rows = self.rows.and_then(Estimate::shown);
        fields.extend(rows.map(|rows| format!("\"Plan Rows\": {rows}")));
        fields.extend(self.actual_fields(has_times));
        fields.extend(self.placement.iter().flat_map(|placement| placement.fields(has_times)));

        // Its children, with subplans before inputs.
        let queries = self.queries.iter().map(|(name, step)| step.plan(Some(name), has_times));
        let plans: Vec<_> =
            queries.chain(self.inputs.iter().map(|step| step.plan(None, has_times))).collect();
        if !plans.is_empty() {
            let plans: Vec<_> =
                plans.iter().map(|lines| format!("    {}", lines.join("\n    "))).collect();
            fields.push(format!("\"Plans\": [\n{}\n  ]", plans.join(",\n")));
        }

        let fields = format!("{{\n  {}\n}}", fields.join(",\n  "));
        fields.lines().map(str::to_owned).collect()
    }
}
