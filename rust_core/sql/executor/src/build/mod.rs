//! From a bound query to its operators.
//!
//! SELECT: scans and joins (`plan`), grouping and HAVING, the select list, DISTINCT, ORDER BY,
//! LIMIT. Where nothing sorts, LIMIT comes before the select list, so that rows which are not
//! returned are not computed. Columns are pruned from above: an operator returns those that one
//! above it reads.

mod derived;
mod each;
pub(crate) mod kept;
pub(crate) mod lock;
mod merge;
mod partitions;
mod pipeline;
mod rerun;
mod scan;
mod several;
mod subquery;
mod window;
mod write;

use std::sync::Weak;

pub(crate) use derived::parameterized;
use lock::identity_type;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::Table;
use phantom_catalog::equality::same_form;
use phantom_catalog::statistics::TableEstimate;
use phantom_functions::aggregates::{Phase, States};
use phantom_functions::catalog::ResolvedTypes;
use phantom_ir::bound::{
    Aggregate, Expr, ExprKind, Grouping, IndexFormulas, Query, SessionCalls, SortKey, Window,
};
use phantom_ir::program::{Compiler, Failures, Program, Shape, Source};
use phantom_memory::QueryMemory;
use phantom_optimizer::estimate::Estimator;
use phantom_optimizer::path::RowGoal;
use phantom_optimizer::plan::{Join, Plan, Role, RuntimeFilter, is_gate, plan};
use phantom_types::{Batch, Column, Datum, EvalContext, TypeId};
use rerun::Invariants;
pub(crate) use subquery::query_of;

use crate::brief::OnWorker;
use crate::op::{
    Aggregator, Append, Counts, CteRows, Distinct, Filter, FirstGroups, FirstRow, Gate,
    HashAggregate, HashJoin, IncrementalSort, JoinParts, Limit, LockedRows, LookupJoin, OneRow,
    Probe, Project, Side, Sort, TransientIndexes, Watch,
};
use crate::operator::Operator;
use crate::pause::CallQueue;
use crate::statement_writes::EarlierWrites;

/// Makes the operators of one query.
pub(crate) struct Builder<'a> {
    pub query: &'a Query,
    pub inputs: &'a Inputs,
    pub eval: &'a EvalContext,
}

/// The state that all queries of a statement share. It is cheap to clone, because operators that
/// build others keep a copy.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub(crate) struct Inputs {
    /// The whole statement.
    pub statement: Arc<Query>,
    /// The tables of the statement.
    pub tables: Arc<[Arc<Table>]>,
    /// The expressions and predicates of their indexes.
    pub formulas: Arc<[IndexFormulas]>,
    /// The statement's parameters, followed by the values of outer references.
    pub parameters: Arc<[Datum]>,
    /// The statement's memory limit.
    pub memory: QueryMemory,
    /// The rows of queries of WITH, and the types of their columns.
    pub ctes: Map<u16, (Arc<CteRows>, Vec<TypeId>)>,
    /// The errors of subqueries in expressions, which are raised only if an expression reads the subquery's
    /// value.
    pub failures: Failures,
    /// The rows that its queries lock.
    pub locked: LockedRows,
    /// See `FragmentInput::defers`.
    pub defers: bool,
    /// The measurements, under EXPLAIN ANALYZE.
    pub counts: Option<Counts>,
    /// The size estimates of the tables.
    pub statistics: Arc<[Option<TableEstimate>]>,
    /// The position of the first parameter that is an outer reference, if any. The plan is the same
    /// for all their values.
    pub first_outer: Option<usize>,
    /// The values of the last parameters for all runs of the current batch of outer rows.
    pub outer_batch: Option<Arc<[Column]>>,
    /// Indexes that the runs of its subqueries share.
    pub transient: TransientIndexes,
    /// The results that those runs share. Empty unless an enclosing operator has called `Invariants::open`.
    pub invariants: Weak<Invariants>,
    /// Whether subqueries lock each row only when it is read. That is slower than locking whole batches.
    pub locks_row_by_row: bool,
    /// See `Query::has_effects_in_with`.
    pub has_effects_in_with: bool,
    /// See `Query::locks_before_calls`.
    pub locks_first: bool,
    /// The rows of parameters for which an INSERT of one row is repeated, in a bulk load.
    pub chunk: Option<Arc<dyn crate::op::Chunk>>,
    /// Set if the statement pauses.
    pub session: Option<SessionLink>,
    /// The writes of an incremental statement.
    pub earlier: EarlierWrites,
    /// The feeds of the join above, by the relations that they reach: partitions, or their union.
    pub partition_feeds: Arc<Map<u16, Arc<RuntimeFilter>>>,
    /// Set for a partition whose rows are merged with others: its relation, and the number of merged inputs.
    pub merged_partition: Option<(u16, usize)>,
    /// Set while the actions of a MERGE are built.
    pub merge: Option<merge::MergeInput>,
    /// Set if the statement may run by a kept plan.
    pub kept: Option<kept::KeptUse>,
}

/// A statement's connection to the session that runs its calls.
#[derive(Clone)]
pub(crate) struct SessionLink {
    pub calls: Arc<SessionCalls>,
    pub queue: CallQueue,
    /// Whether a query with calls may be left unread. Even a stable call must not run ahead then, as it may fail.
    pub may_stop_early: bool,
    /// See `brief`.
    pub allows_brief_steps: bool,
}

impl Inputs {
    /// A copy with more parameters.
    pub fn with_values(&self, values: Vec<Datum>) -> Self {
        let first_outer = self.first_outer.or((!values.is_empty()).then(|| self.parameters.len()));
        let parameters = self.parameters.iter().cloned().chain(values).collect();
        Self { parameters, first_outer, outer_batch: None, ..self.clone() }
    }

    /// A copy whose further parameters are one row of outer values.
    pub fn with_row(&self, outer: &Arc<[Column]>, row: usize) -> Self {
        let values = outer.iter().map(|column| column.datum(row)).collect();
        Self { outer_batch: Some(Arc::clone(outer)), ..self.with_values(values) }
    }

    /// See `SessionCalls::follows_settings`.
    fn follows_settings(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.calls.follows_settings)
    }

    /// The estimator of row counts.
    fn estimator<'a>(&'a self, eval: &'a EvalContext) -> Estimator<'a> {
        let Self { tables, statistics: known, formulas, parameters, failures, first_outer, .. } =
            self;
        let compiler = Compiler { parameters, eval, failures: Some(failures) };
        let has_values = first_outer.is_none();
        Estimator {
            tables,
            known,
            compiler,
            formulas,
            has_values,
            are_samples: false,
            fixed: &[],
            has_effects_in_with: self.has_effects_in_with,
        }
    }
}

/// An operator, and the layout of its output columns.
type Built = (Box<dyn Operator>, Shape);

/// The order of the rows of FROM and WHERE.
struct RowOrder<'q> {
    /// The order that the scans try to achieve.
    sorted: Option<RowGoal<'q>>,
    /// Whether the rows certainly need no sort.
    is_final: bool,
}

impl Builder<'_> {
    fn compiler(&self) -> Compiler<'_> {
        self.estimator().compiler
    }

    fn estimator(&self) -> Estimator<'_> {
        self.inputs.estimator(self.eval)
    }

    /// Wraps an operator in a probe under EXPLAIN ANALYZE.
    fn counted(&self, role: Role, operator: Box<dyn Operator>) -> Box<dyn Operator> {
        match &self.inputs.counts {
            None => operator,
            Some(counts) => {
                let watch = Watch::new((self.query.number, role), counts.clone());
                Box::new(Probe { input: operator, watch })
            }
        }
    }

    /// Builds a SELECT. Its columns are the targets, including hidden ones.
    ///
    /// # Errors
    /// `XX000` for a query that the binder would not produce; `2201W` and `2201X`; errors from
    /// evaluating LIMIT or OFFSET.
    pub fn select(&self) -> Result<Box<dyn Operator>> {
        self.select_exporting(&[])
    }

    /// Like `select`, with row identities as extra columns behind the targets.
    fn select_exporting(&self, exported: &[Source]) -> Result<Box<dyn Operator>> {
        if self.query.with.is_empty() {
            return self.select_rows(exported);
        }
        let inputs = self.with_ctes()?;
        Builder { inputs: &inputs, ..*self }.select_rows(exported)
    }

    /// The operators of a subquery in FROM: its visible targets, then the exported row identities.
    ///
    /// # Errors
    /// As `select`.
    pub fn subquery_rows(&self, exported: &[Source]) -> Result<Box<dyn Operator>> {
        let operator = self.select_exporting(exported)?;
        let targets = &self.query.targets;
        if exported.is_empty() || !targets.iter().any(|target| target.hidden) {
            return Ok(operator);
        }
        let visible = targets.iter().enumerate().filter(|(_, target)| !target.hidden);
        let visible = visible.map(|(at, target)| Program::column(at, target.expr.ty));
        let identities = (targets.len()..).zip(exported);
        let identities = identities.map(|(at, source)| Program::column(at, identity_type(*source)));
        Ok(Box::new(Project::new(operator, visible.chain(identities).collect())))
    }

    fn select_rows(&self, exported: &[Source]) -> Result<Box<dyn Operator>> {
        let query = self.query;
        let offset = self.row_count(query.offset.as_ref(), Clause::Offset)?.unwrap_or(0);
        let limit = self.row_count(query.limit.as_ref(), Clause::Limit)?;
        let is_ordered = !query.sort.is_empty();
        let bound = limit.map(|limit| limit.saturating_add(offset));
        // OFFSET passes over rows once they are locked, and once their targets have had their effects.
        let skips_late = offset > 0
            && limit != Some(0)
            && (self.takes_locks(exported) || !is_ordered && query.may_be_volatile());
        let (skipped, limit) = if skips_late { (0, bound) } else { (offset, limit) };
        let limit = limit.map(|rows| {
            if self.takes_locks(exported) { lock::with_replacements(self, rows) } else { rows }
        });

        let (built, order) = self.filtered_from(exported, bound)?;
        let mut built = self.with_skip_locked(built)?;

        // Add grouping and windows. Presorted input can stop after the first groups.
        let has_on = !query.distinct_on.is_empty();
        let RowOrder { mut sorted, is_final } = order;
        if let Some(wanted) =
            sorted.take_if(|_| query.grouping.is_some() || query.distinct && !has_on)
        {
            let keys =
                self.compiler().compile_all(wanted.order.iter().map(|key| key.0), &built.1)?;
            let groups = bound.unwrap_or(u64::MAX);
            built.0 = Box::new(FirstGroups::new(built.0, keys, wanted.presorted, groups));
        }
        if let Some(grouping) = &query.grouping {
            built = self.group(grouping, built)?;
        }
        for (at, window) in query.windows.iter().enumerate() {
            built = self.window(window, built)?;
            built.0 = self.counted(Role::Window(at), built.0);
        }

        // Compute the targets. LIMIT comes first unless a sort or DISTINCT needs all rows.
        let cuts_late = is_ordered || query.distinct;
        if !cuts_late {
            built.0 = self.limited(built.0, skipped, limit);
            if self.takes_locks(exported) {
                built = self.locked_before_effects(built)?;
            }
        }
        let exprs = || query.targets.iter().map(|target| &target.expr);
        let (input, shape) = self.with_subqueries(exprs(), each::on_demand(self, built))?;
        let mut targets = self.compiler().compile_all(exprs(), &shape)?;
        targets.extend(self.shown_identities(exported, &shape)?);
        let types: Vec<TypeId> = targets.iter().map(Program::ty).collect();
        let mut operator: Box<dyn Operator> = Box::new(Project::new(input, targets));

        // Add DISTINCT, ORDER BY, DISTINCT ON, LIMIT and row locks, in that order.
        if query.distinct && !has_on {
            operator = Box::new(Distinct::new(operator, self.visible()));
            operator = self.counted(Role::Distinct, operator);
        }
        if is_ordered && !is_final {
            let bound = limit
                .filter(|_| !has_on && !query.with_ties)
                .map(|rows| rows.saturating_add(skipped));
            operator = self.sorted((operator, &types), bound, sorted)?;
        }
        if has_on {
            operator = self.distinct_on(operator, &types)?;
        }
        if cuts_late {
            operator = self.limited(operator, skipped, limit);
        }
        if self.takes_locks(exported) {
            operator = self.locking(operator, query.targets.len() + exported.len(), bound)?;
        }
        if skips_late {
            operator = Box::new(Limit::new(operator, offset, None, Vec::new()));
        }
        Ok(self.counted(Role::Locks, operator))
    }

    /// Plans and builds the FROM and WHERE of a SELECT.
    fn filtered_from(
        &self,
        exported: &[Source],
        bound: Option<u64>,
    ) -> Result<(Built, RowOrder<'_>)> {
        let needed = || {
            let mut needed = self.needed();
            needed.extend(self.identities().chain(exported.iter().copied()));
            needed
        };
        if let Some((built, is_final)) = kept::rows(self, needed, bound) {
            return Ok((built, RowOrder { sorted: None, is_final }));
        }
        let wanted = RowGoal::of(self.query, &self.estimator());
        let mut plan = plan(self.query, wanted.as_ref(), &self.estimator())?;
        partitions::adapt_plan(self, &mut plan, wanted.as_ref());
        let sorted = wanted.filter(|wanted| !wanted.order.is_empty());
        Ok((self.rows(&plan, &needed())?, RowOrder { sorted, is_final: false }))
    }

    /// Adds DISTINCT ON over sorted rows.
    fn distinct_on(&self, input: Box<dyn Operator>, types: &[TypeId]) -> Result<Box<dyn Operator>> {
        let query = self.query;
        let on: Vec<usize> = query.distinct_on.iter().copied().map(usize::from).collect();
        if !query.distinct || on.iter().any(|at| *at >= query.targets.len()) {
            return Err(Error::internal("DISTINCT ON key is not in the target list"));
        }
        Ok(self.counted(Role::Unique, Distinct::in_order(input, on, types, &query.sort)))
    }

    /// Adds ORDER BY. With a bound, only so many rows are needed.
    fn sorted(
        &self,
        (input, types): (Box<dyn Operator>, &[TypeId]),
        bound: Option<u64>,
        wanted: Option<RowGoal<'_>>,
    ) -> Result<Box<dyn Operator>> {
        let (keys, bound) =
            (self.query.sort.clone(), bound.and_then(|rows| usize::try_from(rows).ok()));
        if keys.iter().any(|key| usize::from(key.target) >= self.query.targets.len()) {
            return Err(Error::internal("sort key is not in the target list"));
        }
        let sort: Box<dyn Operator> = match wanted {
            Some(goal) => {
                Box::new(IncrementalSort::new(input, types, keys, (bound, goal.presorted)))
            }
            None => Box::new(Sort::new(input, types, keys, bound)),
        };
        Ok(self.counted(Role::Sort, sort))
    }

    fn limited(
        &self,
        input: Box<dyn Operator>,
        offset: u64,
        limit: Option<u64>,
    ) -> Box<dyn Operator> {
        let is_all = offset == 0 && limit.is_none();
        let ties = if self.query.with_ties { self.query.sort.clone() } else { Vec::new() };
        let cut = if is_all { input } else { Box::new(Limit::new(input, offset, limit, ties)) };
        self.counted(Role::Limit, cut)
    }

    /// The targets that are sent.
    pub fn visible(&self) -> Vec<usize> {
        let targets = self.query.targets.iter().enumerate();
        targets.filter(|(_, target)| !target.hidden).map(|(at, _)| at).collect()
    }

    /// The columns that the grouping reads, or without one the targets.
    fn needed(&self) -> Set<Source> {
        match &self.query.grouping {
            None => {
                let windows = self.query.windows.iter().flat_map(Window::operands);
                let targets = self.query.targets.iter().map(|target| &target.expr);
                Source::of_all(targets.chain(windows))
            }
            Some(grouping) => {
                Source::of_all(grouping_operands(grouping).map(|(operand, _)| operand))
            }
        }
    }

    /// FROM and WHERE, or a part of them.
    fn rows(&self, plan: &Plan<'_>, needed: &Set<Source>) -> Result<Built> {
        let (operator, shape) = self.rows_of(plan, needed)?;
        Ok((self.counted(plan.role(), operator), shape))
    }

    fn rows_of(&self, plan: &Plan<'_>, needed: &Set<Source>) -> Result<Built> {
        match plan {
            Plan::OneRow => Ok((Box::new(OneRow::default()), Shape::default())),
            Plan::Scan(scan)
                if self
                    .inputs
                    .session
                    .as_ref()
                    .is_some_and(|session| session.allows_brief_steps) =>
            {
                let (operator, shape) = self.scan(scan, needed)?;
                Ok((Box::new(OnWorker(operator)), shape))
            }
            Plan::Scan(scan) => self.scan(scan, needed),
            Plan::Extremes(arms) => self.extremes(arms, needed),
            Plan::Derived(derived) => self.derived(derived, needed),
            Plan::Each { keeps_unmatched, input, derived, conditions } => {
                self.lateral_join((input, derived), (conditions, *keeps_unmatched), needed)
            }
            Plan::Filter { input, conditions } => {
                let mut below = Source::of_all(conditions.iter().copied());
                below.extend(needed);
                let built = self.rows(input, &below)?;
                self.gated(built, conditions)
            }
            Plan::Join(join) => self.join(join, needed),
        }
    }

    /// The first row of each ordered scan, or all of its rows if it loses its order.
    fn extremes(&self, arms: &[Plan<'_>], needed: &Set<Source>) -> Result<Built> {
        let (mut inputs, mut shape) = (Vec::<Box<dyn Operator>>::new(), Shape::default());
        for arm in arms {
            let wanted = arm.as_scan().and_then(|scan| scan.wanted.as_ref());
            let presorted = wanted.map_or_default(|goal| goal.presorted.clone());
            let (input, arm_shape) = self.rows(arm, needed)?;
            inputs.push(Box::new(FirstRow { input: Some(input), presorted }));
            shape = arm_shape;
        }
        Ok((Box::new(Append::new(inputs, shape.types().to_vec())), shape))
    }

    /// Like `filtered`, but the conditions that are gates (one-time filters) are evaluated before the input
    /// runs.
    fn gated(&self, (input, shape): Built, conditions: &[&Expr]) -> Result<Built> {
        let (mut gates, others): (Vec<&Expr>, Vec<&Expr>) =
            conditions.iter().partition(|condition| is_gate(condition, self.query));
        if gates.is_empty() {
            return self.filtered((input, shape), conditions);
        }
        // A gate that only starts a query of WITH comes last, so that the others can prevent its effects.
        gates.sort_by_key(
            |gate| matches!(&gate.kind, ExprKind::Subquery(subquery) if subquery.nested.query.reads_cte()),
        );
        let (check, _) = self.filtered((Box::new(OneRow::default()), Shape::default()), &gates)?;
        self.filtered((Box::new(Gate::new(check, input)), shape), &others)
    }

    /// Adds filters for conditions. Those with subqueries come last, one at a time.
    fn filtered(&self, mut built: Built, conditions: &[&Expr]) -> Result<Built> {
        let (nested, plain): (Vec<&Expr>, Vec<&Expr>) =
            conditions.iter().copied().partition(|condition| condition.has_subquery());
        if !plain.is_empty() {
            let conditions = self.conditions(&plain, &built.1)?;
            built.0 = Box::new(Filter::new(built.0, conditions));
        }
        for condition in nested {
            let (input, shape) = self.with_subqueries([condition], built)?;
            let condition = self.compiler().condition(condition, &shape)?;
            built = (Box::new(Filter::new(input, vec![condition])), shape);
        }
        Ok(built)
    }

    fn conditions(&self, conditions: &[&Expr], shape: &Shape) -> Result<Vec<Program>> {
        conditions.iter().map(|condition| self.compiler().condition(condition, shape)).collect()
    }

    fn join(&self, join: &Join<'_>, needed: &Set<Source>) -> Result<Built> {
        let Join { left, right, keys, residual, .. } = join;
        let residual_sources = Source::of_all(residual.iter().copied());
        let mut below = Source::of_all(keys.iter().flat_map(|(left, right)| [*left, *right]));
        below.extend(&residual_sources);
        below.extend(needed);
        let feeds: Map<_, _> = join
            .feeds
            .iter()
            .filter_map(|feed| Some((feed.partition?, Arc::clone(feed))))
            .collect();
        let with_feeds = (!feeds.is_empty())
            .then(|| Inputs { partition_feeds: feeds.into(), ..self.inputs.clone() });
        let (left, left_shape) =
            Builder { inputs: with_feeds.as_ref().unwrap_or(self.inputs), ..*self }
                .rows(left, &below)?;
        let (right, right_shape) = self.rows(right, &below)?;
        let sides = Sides { left: &left_shape, right: &right_shape };
        let (residual_shape, residual_columns) = sides.locate(&residual_sources);
        let (shape, output) = sides.locate(needed);
        let (nested, residual): (Vec<&Expr>, Vec<&Expr>) =
            residual.iter().copied().partition(|condition| condition.has_subquery());
        let (subqueries, nested_shape) = self.subquery_values(&nested, residual_shape.clone())?;
        let left_keys = keys.iter().map(|(left, _)| *left);
        let right_keys = keys.iter().map(|(_, right)| *right);
        let parts = JoinParts {
            kind: join.kind,
            is_swapped: join.is_swapped,
            // Keys are evaluated again after a spill.
            can_spill: !keys.is_empty()
                && !keys.iter().any(|(a, b)| a.may_be_volatile() || b.may_be_volatile()),
            has_effects: self.inputs.statement.pauses_for_effects(),
            order: join.order.clone(),
            feeds: join.feeds.clone(),
            left_keys: self.compiler().compile_all(left_keys.clone(), &left_shape)?,
            right_keys: self.compiler().compile_all(right_keys, &right_shape)?,
            left,
            right,
            left_types: left_shape.types().to_vec(),
            right_types: right_shape.types().to_vec(),
            residual: self.conditions(&residual, &residual_shape)?,
            nested: self.conditions(&nested, &nested_shape)?,
            subqueries,
            residual_columns,
            output,
        };
        let Some(feed) = &join.lookup else { return Ok((Box::new(HashJoin::new(parts)), shape)) };
        let keys = self.compiler().compile_all(left_keys, &left_shape)?;
        Ok((Box::new(LookupJoin::new(parts, keys, Arc::clone(feed))), shape))
    }

    fn group(&self, grouping: &Grouping, built: Built) -> Result<Built> {
        let (input, shape) = self.with_filtered_subqueries(grouping_operands(grouping), built)?;
        let shape = &shape;
        let keys = self.compiler().compile_all(&grouping.keys, shape)?;
        let mut groups = Shape::default();
        for (at, key) in (0..).zip(&grouping.keys) {
            groups.push(Source::GroupKey(at), key.ty);
        }
        let mut aggregates = Vec::with_capacity(grouping.aggregates.len());
        for (at, aggregate) in (0..).zip(&grouping.aggregates) {
            let is_state = aggregate.phase == Phase::Partial;
            groups.push(Source::Aggregate(at), if is_state { TypeId::BYTEA } else { aggregate.ty });
            aggregates.push(self.aggregate(aggregate, shape)?);
        }
        let operator = Box::new(HashAggregate::new(input, keys, aggregates));
        let operator = self.counted(Role::Groups, operator);
        let having: Vec<&Expr> = grouping.having.iter().collect();
        let (operator, groups) = self.filtered((operator, groups), &having)?;
        Ok((self.counted(Role::KeptGroups, operator), groups))
    }

    fn aggregate(&self, aggregate: &Aggregate, shape: &Shape) -> Result<Aggregator> {
        let row = match (aggregate.phase, aggregate.arguments.as_slice()) {
            (Phase::Final, [Expr { ty: TypeId::BYTEA, .. }]) => {
                let row = phantom_functions::aggregates::aggregate(aggregate.procedure);
                row.ok_or_else(|| Error::internal("final aggregate is unknown"))?
            }
            (Phase::Final, _) => {
                return Err(Error::internal("final aggregate needs one state argument"));
            }
            _ => aggregate_row(aggregate.procedure, &aggregate.arguments, aggregate.ty)?,
        };
        let operands = aggregate.arguments.iter().chain(&aggregate.keys);
        let operands = self.compiler().compile_all(operands, shape)?;
        let filter = match &aggregate.filter {
            None => None,
            Some(filter) => Some(self.compiler().condition(filter, shape)?),
        };
        let rounds = matches!(aggregate.ty, TypeId::FLOAT4 | TypeId::FLOAT8)
            && aggregate.phase == phantom_functions::aggregates::Phase::Whole;
        let sort = aggregate_input_order(aggregate, row.function.shows_order() || rounds);
        if sort.iter().any(|key| usize::from(key.target) >= operands.len()) {
            return Err(Error::internal("aggregate sort key is out of range"));
        }
        let states = States::new(row, aggregate.ty, aggregate.phase);
        let distinct = aggregate.distinct;
        Ok(Aggregator::new(states, (operands, aggregate.arguments.len()), filter, (distinct, sort)))
    }

    /// The value of LIMIT or OFFSET; `None` if it is absent or NULL.
    fn row_count(&self, expr: Option<&Expr>, clause: Clause) -> Result<Option<u64>> {
        let Some(expr) = expr else { return Ok(None) };
        if expr.ty != TypeId::INT8 {
            return Err(Error::internal("LIMIT or OFFSET is not a bigint"));
        }
        let mut program = self.compiler().compile(expr, &Shape::default())?;
        let one = Batch::new(Vec::new(), 1);
        let value = program.run(one.columns(), one.selection(), self.eval)?.datum(0);
        let Some(count) = value.as_i64() else { return Ok(None) };
        u64::try_from(count).map(Some).map_err(|_| match clause {
            Clause::Limit => crate::errors::negative_limit(),
            Clause::Offset => Error::new(
                sqlstate::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE,
                "OFFSET must not be negative",
            ),
        })
    }
}

/// Looks an aggregate up, and checks its argument and result types.
fn aggregate_row(
    procedure: u32,
    arguments: &[Expr],
    ty: TypeId,
) -> Result<&'static phantom_functions::aggregates::Aggregate> {
    let row = match arguments {
        [Expr { ty: TypeId::JSON, typmod, .. }] => {
            phantom_functions::aggregates::aggregate_for_typmod(procedure, *typmod)
        }
        _ => phantom_functions::aggregates::aggregate(procedure),
    };
    let row = row.filter(|row| {
        let takes =
            |(wanted, given): (&TypeId, &Expr)| wanted.is_pseudo() || same_form(*wanted, given.ty);
        let given: Vec<TypeId> = arguments.iter().map(|argument| argument.ty).collect();
        let returned = ResolvedTypes::of(row.args, &given)
            .and_then(|resolved_types| resolved_types.type_of(row.ret));
        row.args.len() == arguments.len()
            && row.args.iter().zip(arguments).all(takes)
            && returned.is_some_and(|returned| same_form(returned, ty))
    });
    row.ok_or_else(|| Error::internal(format!("wrong signature for aggregate {procedure}")))
}

/// The sort keys of an aggregate's input; empty if the order does not matter. As in PostgreSQL,
/// DISTINCT also sorts by the arguments, after the keys of ORDER BY.
fn aggregate_input_order(aggregate: &Aggregate, shows_order: bool) -> Vec<SortKey> {
    let mut sort = aggregate.sort.clone();
    if aggregate.distinct && shows_order {
        for target in (0..).take(aggregate.arguments.len()) {
            if !sort.iter().any(|key| key.target == target) {
                sort.push(SortKey { target, descending: false, nulls_first: false });
            }
        }
    }
    sort
}

/// The expressions that a grouping evaluates, each with the FILTER that its rows have passed.
fn grouping_operands(grouping: &Grouping) -> impl Iterator<Item = (&Expr, Option<&Expr>)> {
    let of_aggregates = grouping.aggregates.iter().flat_map(|aggregate| {
        behind_filter(aggregate.filter.as_ref(), aggregate.arguments.iter().chain(&aggregate.keys))
    });
    behind_filter(None, &grouping.keys).chain(of_aggregates)
}

/// Lists a FILTER, and then each operand with it.
fn behind_filter<'e>(
    filter: Option<&'e Expr>,
    operands: impl IntoIterator<Item = &'e Expr>,
) -> impl Iterator<Item = (&'e Expr, Option<&'e Expr>)> {
    let operands = operands.into_iter().map(move |operand| (operand, filter));
    filter.map(|condition| (condition, None)).into_iter().chain(operands)
}

#[derive(Clone, Copy)]
enum Clause {
    Limit,
    Offset,
}

/// The shapes of the two sides of a join.
struct Sides<'a> {
    left: &'a Shape,
    right: &'a Shape,
}

impl Sides<'_> {
    /// Finds each source in one of the sides. Missing ones are skipped, and the compiler rejects
    /// them later.
    fn locate(&self, wanted: &Set<Source>) -> (Shape, Vec<Side>) {
        let (mut shape, mut columns) = (Shape::default(), Vec::new());
        for source in wanted {
            if let Ok((at, ty)) = self.left.find(*source) {
                shape.push(*source, ty);
                columns.push(Side::Left(at));
            } else if let Ok((at, ty)) = self.right.find(*source) {
                shape.push(*source, ty);
                columns.push(Side::Right(at));
            }
        }
        (shape, columns)
    }
}
