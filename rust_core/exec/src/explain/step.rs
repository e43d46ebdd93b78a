//! Formats the steps of a plan as text or JSON.

use phantom_base::Nanos;
use phantom_types::quoted;

use crate::estimate::Estimate;
use crate::op::Count;
use crate::report::{Placement, json, ms};

/// One step, and those that it takes its rows from.
#[derive(Debug, Default)]
pub(crate) struct Step {
    /// What is done.
    pub node: String,
    /// The index that is read.
    pub index: Option<String>,
    /// The relation that is read or written, and its alias.
    pub relation: Option<(String, String)>,
    /// How many of the first keys of ORDER BY its rows come in the order of.
    pub presorted: usize,
    /// What it has come to, if it has run.
    pub count: Option<Count>,
    /// How many rows it is thought to have, if that can be said.
    pub rows: Option<Estimate>,
    /// Conditions, keys: what each is called, and its text.
    pub details: Vec<(&'static str, String)>,
    /// Where rows come from.
    pub inputs: Vec<Step>,
    /// Queries that stand in expressions, or in WITH, by their names.
    pub queries: Vec<(String, Step)>,
    /// Where its inputs run.
    pub placement: Option<Placement>,
    /// If not empty, the lines that stand for the whole step: a task has formatted them.
    pub formatted: Vec<String>,
}

/// How long a statement took that was run, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Total {
    pub planning_ns: Nanos,
    pub execution_ns: Nanos,
}

/// A number of rows as it is shown: of each run.
fn each(rows: u64, loops: u64) -> u64 {
    let loops = loops.max(1);
    (rows + loops / 2) / loops
}

impl Step {
    /// Conditions of its own come after what it has counted, and leave some rows out.
    pub fn keep(&mut self, kept: Option<Count>) {
        if let (Some(count), Some(kept)) = (&mut self.count, kept) {
            let removed = count.removed + count.rows.saturating_sub(kept.rows);
            *count = Count { removed, ..kept };
        }
    }

    /// Says nothing of how many rows there may be.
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

    /// A step that takes rows from nowhere.
    pub fn new(node: impl Into<String>) -> Self {
        Self { node: node.into(), ..Self::default() }
    }

    /// A step that takes its rows from another.
    pub fn over(node: impl Into<String>, input: Self) -> Self {
        Self { inputs: vec![input], ..Self::new(node) }
    }

    /// Adds what there is to say.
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

    /// The lines that people read: those of a step are in front of those of its inputs.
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
        if let Some(count) = self.count.filter(|count| count.removed > 0) {
            lines.push(format!("  Rows Removed by Filter: {}", each(count.removed, count.loops)));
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

    /// What it has come to, behind its title.
    fn actual(&self, has_times: bool) -> String {
        let Some(Count { loops, rows, first_ns, total_ns, .. }) = self.count else {
            return String::new();
        };
        if loops == 0 {
            return " (never executed)".to_owned();
        }
        let times = format!("time={}..{} ", ms(first_ns, loops), ms(total_ns, loops));
        let times = if has_times { times.as_str() } else { "" };
        format!(" (actual {times}rows={} loops={loops})", each(rows, loops))
    }

    /// The same for programs, as fields with their values.
    fn actual_fields(&self, has_times: bool) -> Vec<String> {
        let Some(Count { loops, rows, removed, first_ns, total_ns, .. }) = self.count else {
            return Vec::new();
        };
        let mut fields = Vec::new();
        if has_times {
            fields.push(format!("\"Actual Startup Time\": {}", ms(first_ns, loops)));
            fields.push(format!("\"Actual Total Time\": {}", ms(total_ns, loops)));
        }
        fields.push(format!("\"Actual Rows\": {}", each(rows, loops)));
        fields.push(format!("\"Actual Loops\": {loops}"));
        if removed > 0 || self.details.iter().any(|(name, _)| *name == "Filter") {
            fields.push(format!("\"Rows Removed by Filter\": {}", each(removed, loops)));
        }
        fields
    }

    /// What PostgreSQL's FORMAT JSON says of it, without what is not known here.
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

    /// The lines of an object.
    pub fn plan(&self, name: Option<&str>, has_times: bool) -> Vec<String> {
        if !self.formatted.is_empty() {
            return self.formatted.clone();
        }
        let (relation, alias) = self.relation.clone().unzip();
        let said = [
            ("Node Type", Some(self.node.clone())),
            ("Subplan Name", name.map(str::to_owned)),
            ("Index Name", self.index.clone()),
            ("Relation Name", relation),
            ("Alias", alias),
        ];
        let details = self.details.iter().map(|(name, text)| (*name, Some(text.clone())));
        let said = said.into_iter().chain(details);
        let fields = said.filter_map(|(name, text)| Some(format!("\"{name}\": {}", json(&text?))));
        let mut fields: Vec<String> = fields.collect();
        let rows = self.rows.and_then(Estimate::shown);
        fields.extend(rows.map(|rows| format!("\"Plan Rows\": {rows}")));
        fields.extend(self.actual_fields(has_times));
        fields.extend(self.placement.iter().flat_map(|placement| placement.fields(has_times)));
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
