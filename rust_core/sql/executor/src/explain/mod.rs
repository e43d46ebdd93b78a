//! EXPLAIN: a query's plan as a tree of steps, under PostgreSQL's names.
//!
//! It prints the plan that the builder (`build`) makes operators of, access paths included.
//! It shows no costs, and row estimates only where statistics exist.

mod analyzed;
mod gather;
mod scan;
mod step;

pub(crate) use analyzed::Analyzed;
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_catalog::statistics::TableEstimate;
use phantom_functions::aggregates::Phase;
use phantom_ir::bound::{
    Command, Derived, Expr, ExprKind, IndexFormulas, Insert, JoinKind, Nested, Query,
    RelationNames, Rows, SetOperation, SortKey, SubqueryKind, shown,
};
use phantom_ir::program::Compiler;
use phantom_optimizer::estimate::Estimator;
use phantom_optimizer::path::RowGoal;
use phantom_optimizer::plan::{Join, Plan, Role, plan};
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId, format};
use scan::ScanStep;
pub(crate) use step::{Step, Total};

use crate::build::{parameterized, query_of};
use crate::op::{Count, Counts};
use crate::report::PlanReport;

/// EXPLAIN without ANALYZE, for a statement that has no distributed plan.
pub struct PlainExplain<'a> {
    /// The statement.
    pub query: &'a Query,
    /// The tables of the statement.
    pub tables: &'a [Arc<Table>],
    /// The size estimates of those tables.
    pub known: &'a [Option<TableEstimate>],
    /// The names of the statement's relations.
    pub names: &'a RelationNames,
    /// The parameter types. The plan is made for a sample value of each.
    pub parameters: &'a [TypeId],
    /// The statement's time and session.
    pub eval: &'a EvalContext,
    /// Whether the statement has a point plan.
    pub is_by_key: bool,
    /// Whether to show row estimates.
    pub shows_rows: bool,
    /// Whether to return one JSON document instead of lines of text.
    pub is_json: bool,
}

impl PlainExplain<'_> {
    /// Plans the statement, and returns the rows of the result.
    ///
    /// # Errors
    /// Errors from planning.
    pub fn lines(&self) -> Result<Vec<String>> {
        let Self { query, tables, known, names, eval, shows_rows, .. } = *self;
        let lowered = crate::lowering::lowered(query)?;
        let query = lowered.as_ref().unwrap_or(query);
        let parameters: Vec<Datum> = self.parameters.iter().map(|ty| sample(*ty, eval)).collect();
        let explainer = Explainer {
            tables,
            formulas: &query.indexes,
            parameters: &parameters,
            eval,
            outer: &[],
            names,
            counts: None,
            are_samples: true,
            shows_keys: false,
            has_effects_in_with: query.has_effects_in_with(),
            statistics: known,
            shows_rows,
            report: &PlanReport::unplanned(query, tables, self.is_by_key),
        };
        let step = explainer.statement(query)?;
        Ok(if self.is_json { vec![step.json(false, None)] } else { step.lines(false, None) })
    }
}

/// The inputs for explaining one query.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Explainer<'a> {
    /// The tables of the statement.
    pub tables: &'a [Arc<Table>],
    /// The expressions and predicates of their indexes.
    pub formulas: &'a [IndexFormulas],
    /// A value for each parameter.
    pub parameters: &'a [Datum],
    /// The statement's time and session.
    pub eval: &'a EvalContext,
    /// The texts of the last parameters, which are outer references.
    pub outer: &'a [String],
    /// The names of its relations.
    pub names: &'a RelationNames,
    /// The measurements, if it has run.
    pub counts: Option<&'a Counts>,
    /// The size estimates of the tables.
    pub statistics: &'a [Option<TableEstimate>],
    /// See `Query::has_effects_in_with`.
    pub has_effects_in_with: bool,
    /// Whether the values of the statement's parameters are only samples.
    pub are_samples: bool,
    /// Whether to show row estimates, and the keys that scans have read.
    pub shows_rows: bool,
    pub shows_keys: bool,
    /// Where the statement and its fragments run.
    pub report: &'a PlanReport,
}

impl Explainer<'_> {
    /// The plan of a statement.
    ///
    /// # Errors
    /// Errors from planning.
    pub fn statement(&self, query: &Query) -> Result<Step> {
        let mut step = self.command_step(query)?;
        if let Some(placement) = &self.report.gateway {
            let count = step.count.map(|count| Count { removed: 0, ..count });
            step = Step { placement: Some(placement.clone()), count, ..Step::over("Span", step) };
        }
        step.show_spills();
        if !self.shows_rows {
            step.forget_rows();
        }
        Ok(step)
    }

    fn command_step(&self, query: &Query) -> Result<Step> {
        if let Some(join) = query.merge_join() {
            let relation = query
                .with
                .iter()
                .find(|cte| cte.is_merge_action())
                .and_then(|cte| self.table(cte.query.target));
            let count = self.count(query, Role::Write);
            let merged =
                Step { relation, count, ..Step::over("Merge", self.source_step(&join.query)?) };
            let with = query.with.iter().filter(|cte| !cte.query.is_merge()).cloned().collect();
            return self
                .with_queries(&Query { with, ..Query::select(Vec::new(), Vec::new()) }, merged);
        }
        let verb = match &query.command {
            Command::Select => return self.query(query),
            Command::Insert(_) => "Insert",
            Command::Update { .. } => "Update",
            Command::Delete | Command::Enforce(_) | Command::Settle(_) | Command::Analyze(_) => {
                "Delete"
            }
        };
        let rows = match &query.command {
            Command::Insert(insert) if query.from.is_empty() => {
                let rows = if insert.rows.len() > 1 { "Values Scan" } else { "Result" };
                Step::new(rows)
            }
            _ => self.source_step(query)?,
        };
        let count = self.count(query, Role::Write);
        let written = Step { relation: self.table(query.target), count, ..Step::over(verb, rows) };
        let mut written = self.with_queries(query, written)?;
        if let Command::Insert(insert) = &query.command {
            written = self.on_conflict(query, insert, written)?;
        }
        Ok(written)
    }

    fn on_conflict(&self, query: &Query, insert: &Insert, step: Step) -> Result<Step> {
        let resolution = match &insert.update {
            Some(_) => "UPDATE",
            None if insert.skip_conflicts => "NOTHING",
            None => return Ok(step),
        };
        let mut step = step.detail("Conflict Resolution", resolution.to_owned());
        if let Some(filter) = insert.update.as_ref().and_then(|update| update.filter.as_ref()) {
            let filter = self.conjunction_text(query, [filter], &mut step)?;
            step = step.detail("Conflict Filter", filter);
        }
        Ok(step)
    }

    /// The measurements of a step.
    fn count(&self, query: &Query, role: Role) -> Option<Count> {
        self.counts.map(|counts| counts.get(query.number, role))
    }

    /// A step above another.
    fn over(&self, query: &Query, (node, role): (&str, Role), input: Step) -> Step {
        let rows = input.rows;
        Step { count: self.count(query, role), rows, ..Step::over(node, input) }
    }

    fn estimator(&self) -> Estimator<'_> {
        let Self { parameters, eval, tables, statistics: known, formulas, .. } = *self;
        let compiler = Compiler { parameters, eval, failures: None };
        // Outer references are always samples.
        let are_samples = self.are_samples || !self.outer.is_empty();
        Estimator {
            tables,
            known,
            compiler,
            formulas,
            has_values: !are_samples,
            are_samples,
            fixed: &[],
            has_effects_in_with: self.has_effects_in_with,
        }
    }

    fn table(&self, relation: u16) -> Option<(String, String)> {
        let table = self.tables.get(usize::from(relation))?;
        Some((table.name.clone(), self.names.relation(relation)))
    }

    fn with_queries(&self, query: &Query, mut step: Step) -> Result<Step> {
        for cte in &query.with {
            let mut cte_step = self.command_step(&cte.query)?;
            if let Some(recursion) = &cte.recursion {
                let recursive_step = self.query(&recursion.query)?;
                cte_step =
                    Step { inputs: vec![cte_step, recursive_step], ..Step::new("Recursive Union") };
            }
            step.queries.push((format!("CTE {}", cte.number + 1), cte_step));
        }
        Ok(step)
    }

    /// FROM and WHERE.
    fn source_step(&self, query: &Query) -> Result<Step> {
        let estimator = &self.estimator();
        self.rows(query, &plan(query, RowGoal::of(query, estimator).as_ref(), estimator)?)
    }

    fn query(&self, query: &Query) -> Result<Step> {
        let mut step = self.source_step(query)?;
        let target = |at: usize| query.targets.get(at).map(|target| &target.expr);
        let first = query.sort.get(..step.presorted).unwrap_or_default();
        let mut first = self.sort_keys_text(query, first, target, &mut Step::default())?;

        // Add the nodes that run before the targets are computed.
        if let Some(grouping) = &query.grouping {
            let node = if grouping.keys.is_empty() { "Aggregate" } else { "HashAggregate" };
            let node = &match grouping.aggregates.first().map(|aggregate| aggregate.phase) {
                Some(Phase::Partial) => format!("Partial {node}"),
                Some(Phase::Final) => format!("Finalize {node}"),
                Some(Phase::Whole) | None => node.to_owned(),
            };
            let rows = self.estimator().groups(step.rows, &grouping.keys);
            step = self.over(query, (node, Role::Groups), step);
            step.rows = rows.filter(|_| grouping.having.is_none());
            step.absorb_filter(self.count(query, Role::KeptGroups));
            let keys = self.list(query, &grouping.keys, &mut step)?;
            let having = self.conjunction_text(query, &grouping.having, &mut step)?;
            step = step.detail("Group Key", keys).detail("Filter", having);
            step = step.detail("Presorted Key", std::mem::take(&mut first));
        }
        for (at, window) in query.windows.iter().enumerate() {
            step = self.over(query, ("WindowAgg", Role::Window(at)), step);
            let partition = self.list(query, &window.partition, &mut step)?;
            let order =
                self.sort_keys_text(query, &window.sort, |at| window.order.get(at), &mut step)?;
            step = step.detail("Partition Key", partition).detail("Sort Key", order);
        }
        for target in &query.targets {
            self.text(query, &target.expr, &mut step)?;
        }

        // Add those that run afterwards, in the executor's order.
        if query.distinct && query.distinct_on.is_empty() {
            step = self.over(query, ("HashAggregate", Role::Distinct), step);
            step.rows = None;
            let keys = query.visible_targets().map(|target| &target.expr);
            let keys = self.list(query, keys, &mut Step::default())?;
            step =
                step.detail("Group Key", keys).detail("Presorted Key", std::mem::take(&mut first));
        }
        if !query.sort.is_empty() {
            let node = if first.is_empty() { "Sort" } else { "Incremental Sort" };
            let keys = self.sort_keys_text(query, &query.sort, target, &mut Step::default())?;
            step = self.over(query, (node, Role::Sort), step);
            step = step.detail("Sort Key", keys).detail("Presorted Key", first);
        }
        if !query.distinct_on.is_empty() {
            step = self.over(query, ("Unique", Role::Unique), step);
            step.rows = None;
        }
        if query.limit.is_some() || query.offset.is_some() {
            step = self.over(query, ("Limit", Role::Limit), step);
            step.rows = None;
        }
        if !query.locks.is_empty() {
            step = self.over(query, ("LockRows", Role::Locks), step);
        }
        self.with_queries(query, step)
    }

    /// Explains the query that runs for a subquery, whose outer references are parameters.
    fn nested(&self, nested: &Nested, query: &Query) -> Result<Step> {
        let values = nested.outer.iter().map(|outer| sample(outer.value.ty, self.eval));
        let parameters: Vec<Datum> = self.parameters.iter().cloned().chain(values).collect();
        let names = nested
            .outer
            .iter()
            .map(|reference| self.names.column(reference.relation, reference.attnum));
        let outer: Vec<String> = self.outer.iter().cloned().chain(names).collect();
        Explainer { parameters: &parameters, outer: &outer, ..*self }.query(query)
    }

    fn rows(&self, query: &Query, plan: &Plan<'_>) -> Result<Step> {
        let mut step = self.rows_of(query, plan)?;
        let count = self.count(query, plan.role());
        match plan {
            Plan::Filter { .. } => step.absorb_filter(count),
            _ => step.count = count,
        }
        Ok(step)
    }

    fn rows_of(&self, query: &Query, plan: &Plan<'_>) -> Result<Step> {
        Ok(match plan {
            Plan::OneRow => Step::new("Result"),
            Plan::Scan(scan) => {
                let table =
                    self.tables.get(usize::from(scan.relation)).expect("the table is bound");
                let count = self.count(query, plan.role());
                ScanStep { explainer: self, query, plan: scan, table, count }.step()?
            }
            Plan::Extremes(arms) => {
                let inputs = arms.iter().map(|arm| self.rows(query, arm)).collect::<Result<_>>()?;
                Step { inputs, ..Step::new("First Rows") }
            }
            Plan::Derived(derived) => self.derived(query, derived)?,
            Plan::Filter { input, conditions } => {
                let mut step = self.rows(query, input)?;
                step.rows = None;
                // The scan shows those that name its keys.
                let late = input.as_scan().map_or(&[][..], |scan| &scan.late);
                let others =
                    conditions.iter().copied().filter(|condition| !late.contains(condition));
                let filter = self.conjunction_text(query, others, &mut step)?;
                step.detail("Filter", filter)
            }
            Plan::Each { keeps_unmatched, input, derived, conditions } => {
                let node = if *keeps_unmatched { "Nested Loop Left Join" } else { "Nested Loop" };
                let inputs = vec![self.rows(query, input)?, self.derived(query, derived)?];
                let presorted = inputs.first().map_or(0, |input| input.presorted);
                let mut step = Step { presorted, inputs, ..Step::new(node) };
                let filter = self.conjunction_text(query, conditions.iter().copied(), &mut step)?;
                step.detail("Join Filter", filter)
            }
            Plan::Join(join) => self.join(query, join, self.count(query, plan.role()))?,
        })
    }

    fn join(&self, query: &Query, join: &Join<'_>, count: Option<Count>) -> Result<Step> {
        let Join { kind, keys, residual, is_swapped, rows, .. } = join;
        let (left, mut right) = (self.rows(query, &join.left)?, self.rows(query, &join.right)?);

        // Name the node as PostgreSQL does, with a Hash node over the build side.
        let join_type = match kind {
            JoinKind::Inner => "",
            JoinKind::Left if *is_swapped => " Right",
            JoinKind::Semi if *is_swapped => " Right Semi",
            JoinKind::Anti if *is_swapped => " Right Anti",
            JoinKind::Left => " Left",
            JoinKind::Full => " Full",
            JoinKind::Semi => " Semi",
            JoinKind::Anti => " Anti",
        };
        let node = match (keys.is_empty() || join.lookup.is_some(), kind) {
            (true, JoinKind::Inner) => "Nested Loop".to_owned(),
            (true, _) => format!("Nested Loop{join_type} Join"),
            (false, _) => {
                let count = right.count.map(|count| Count { removed: 0, ..count });
                right = Step { count, rows: right.rows, ..Step::over("Hash", right) };
                format!("Hash{join_type} Join")
            }
        };
        let presorted = left.presorted;
        let mut step =
            Step { inputs: vec![left, right], rows: *rows, presorted, ..Step::new(node) };

        // Add the keys and the remaining conditions as details.
        let mut equal = Vec::with_capacity(keys.len());
        for (left, right) in keys {
            let (left, right) =
                (self.text(query, left, &mut step)?, self.text(query, right, &mut step)?);
            equal.push(format!("({left} = {right})"));
        }
        let filter = self.conjunction_text(query, residual.iter().copied(), &mut step)?;
        let name = if join.lookup.is_some() { "Lookup Cond" } else { "Hash Cond" };
        let switched =
            if count.is_some_and(|count| count.key_use.has_hashed) { "Hash Join" } else { "" };
        step = step.detail(name, joined(&equal)).detail("Join Filter", filter);
        Ok(step.detail("Switched To", switched.to_owned()))
    }

    fn derived(&self, query: &Query, derived: &Derived) -> Result<Step> {
        let name = self.names.relation(derived.relation);
        // VALUES may have no name.
        let relation = (!name.is_empty()).then(|| (name.clone(), name.clone()));
        let on = |node: &str| Step { relation: relation.clone(), ..Step::new(node) };
        Ok(match &derived.rows {
            Rows::Query(nested) => {
                let query = parameterized(nested, self.parameters.len())?;
                Step { inputs: vec![self.nested(nested, &query)?], ..on("Subquery Scan") }
            }
            Rows::Values(_) => on("Values Scan"),
            Rows::Cte(_) => on("CTE Scan"),
            Rows::Gathered(fragment) => self.gather(*fragment)?,
            Rows::Calls { of, .. } => {
                let mut step = on("Function Scan");
                self.list(query, of.iter().flat_map(|call| &call.arguments), &mut step)?;
                step
            }
            Rows::Set { operation, all, of } => {
                let inputs = of.iter().map(|query| self.query(query)).collect::<Result<_>>()?;
                let (node, is_distinct) = match operation {
                    SetOperation::Union => ("Append", !all),
                    SetOperation::Intersect => ("HashSetOp Intersect", false),
                    SetOperation::Except => ("HashSetOp Except", false),
                };
                let step = Step { inputs, ..Step::new(node) };
                if is_distinct { Step::over("HashAggregate", step) } else { step }
            }
        })
    }

    /// The text of a conjunction.
    fn conjunction_text<'e>(
        &self,
        query: &Query,
        conditions: impl IntoIterator<Item = &'e Expr>,
        step: &mut Step,
    ) -> Result<String> {
        let mut texts = Vec::new();
        for condition in conditions {
            texts.push(self.text(query, condition, step)?);
        }
        Ok(joined(&texts))
    }

    fn list<'e>(
        &self,
        query: &Query,
        exprs: impl IntoIterator<Item = &'e Expr>,
        step: &mut Step,
    ) -> Result<String> {
        let texts = exprs.into_iter().map(|expr| self.text(query, expr, step));
        Ok(texts.collect::<Result<Vec<_>>>()?.join(", "))
    }

    fn sort_keys_text<'e>(
        &self,
        query: &Query,
        sort: &[SortKey],
        key_expr: impl Fn(usize) -> Option<&'e Expr>,
        step: &mut Step,
    ) -> Result<String> {
        let mut keys = Vec::with_capacity(sort.len());
        for key in sort {
            let Some(expr) = key_expr(usize::from(key.target)) else { continue };
            let mut text = self.text(query, expr, step)?;
            text += if key.descending { " DESC" } else { "" };
            text += match (key.descending, key.nulls_first) {
                (true, false) => " NULLS LAST",
                (false, true) => " NULLS FIRST",
                _ => "",
            };
            keys.push(text);
        }
        Ok(keys.join(", "))
    }

    /// The text of an expression. The plans of its subqueries are attached to `step`.
    fn text(&self, query: &Query, expr: &Expr, step: &mut Step) -> Result<String> {
        let mut outcome = Ok(());
        expr.any(&mut |expr| {
            if let ExprKind::Subquery(subquery) = &expr.kind
                && !matches!(subquery.kind, SubqueryKind::Call(_))
            {
                let name = plan_name(subquery.number);
                if outcome.is_ok() && step.queries.iter().all(|(attached, _)| *attached != name) {
                    let query = query_of(subquery, self.parameters.len());
                    let plan = query.and_then(|query| self.nested(&subquery.nested, &query));
                    outcome = plan.map(|plan| step.queries.push((name, plan)));
                }
            }
            false
        });
        outcome?;
        Ok(self.shown(query, expr))
    }

    fn shown(&self, query: &Query, expr: &Expr) -> String {
        let grouping = query.grouping.as_ref();
        shown(expr, false, &|expr| match &expr.kind {
            ExprKind::Param(index) => {
                let statement_parameters = self.parameters.len() - self.outer.len();
                let outer = usize::from(*index)
                    .checked_sub(statement_parameters)
                    .and_then(|at| self.outer.get(at));
                outer.cloned().unwrap_or_else(|| format!("${}", index + 1))
            }
            ExprKind::Column { relation, attnum } => self.column_name(*relation, *attnum),
            ExprKind::GroupKey(at) => {
                let key = grouping.and_then(|grouping| grouping.keys.get(usize::from(*at)));
                key.map_or_default(|key| self.shown(query, key))
            }
            ExprKind::AggregateRef(at) => {
                let aggregate =
                    grouping.and_then(|grouping| grouping.aggregates.get(usize::from(*at)));
                aggregate.map_or_default(|aggregate| {
                    let arguments =
                        aggregate.arguments.iter().map(|aggregate| self.shown(query, aggregate));
                    let arguments = arguments.collect::<Vec<_>>().join(", ");
                    if aggregate.phase == Phase::Final {
                        return arguments;
                    }
                    let name = phantom_functions::aggregates::aggregate(aggregate.procedure)
                        .map_or("", |row| row.name);
                    let arguments = if arguments.is_empty() { "*" } else { &arguments };
                    format!(
                        "{name}({}{arguments})",
                        if aggregate.distinct { "DISTINCT " } else { "" }
                    )
                })
            }
            ExprKind::Subquery(call) if matches!(call.kind, SubqueryKind::Call(_)) => {
                let name = call.nested.query.targets.first().map_or("", |target| &target.name);
                let arguments: Vec<_> = call
                    .nested
                    .outer
                    .iter()
                    .map(|argument| self.shown(query, &argument.value))
                    .collect();
                format!("{name}({})", arguments.join(", "))
            }
            ExprKind::Subquery(subquery) => format!("({})", plan_name(subquery.number)),
            _ => String::new(),
        })
    }
}

fn plan_name(number: u16) -> String {
    format!("SubPlan {}", number + 1)
}

/// A sample value for a parameter. The choice of access path does not depend on it.
fn sample(ty: TypeId, eval: &EvalContext) -> Datum {
    let read = |text: &&str| format::read_literal(ty, NO_TYPMOD, text, eval).ok();
    let found = ["1", "2000-01-01", "{}", "00:00"].iter().find_map(read);
    found.map_or(Datum::Null, |(value, _)| value)
}

/// Joins conditions with AND, in parentheses if there are several.
fn joined(texts: &[String]) -> String {
    match texts {
        [one] => one.clone(),
        [] => String::new(),
        several => format!("({})", several.join(" AND ")),
    }
}
