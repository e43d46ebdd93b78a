//! The plan of a short statement's FROM and WHERE that serves all values of its parameters.
//!
//! It is a nest of loops, one for each table. A loop sees the columns of the loops around it as further parameters, so
//! `path` chooses its index as for a correlated subquery. Such a plan can be ruinous for some values, and therefore
//! runs only under a budget (`short`).

mod keys;

pub(crate) use keys::LoopKeys;
use phantom_base::sync::Arc;
use phantom_base::{Map, Set};
use phantom_catalog::{Table, layout_of};
use phantom_ir::bound::{Expr, ExprKind, JoinKind, JoinTree, Query, WaitPolicy};
use phantom_ir::program::{Compiler, Shape, Source};
use phantom_types::TypeId;
use phantom_types::codec::row::RowLayout;

use super::{Condition, order_of_extreme, relations_of, split};
use crate::estimate::Estimator;
use crate::path::{Finder, RowGoal};

/// The assumed rows of a look-up in a table without statistics.
const UNKNOWN_ROWS: f64 = 10.0;

/// The loops of a query. They share one list of values: the parameters, then a *slot* for each column that is read.
#[derive(Debug)]
pub struct GenericPlan {
    /// The outermost loop comes first.
    pub loops: Vec<Loop>,
    /// The length of the list of values.
    pub width: usize,
    /// The returned columns, which have the first slots.
    pub shape: Shape,
    /// When the loops may end early.
    pub stop: Stop,
}

/// The point at which the loops can end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The query needs all rows.
    End,
    /// The rows come in the order of ORDER BY, and each counts towards LIMIT.
    Limit,
    /// The first row has the query's only `min` or `max`.
    FirstRow,
}

/// The reading of one table for each row of the loops around it.
#[derive(Debug)]
pub struct Loop {
    /// The kind of the join with the outer loops.
    pub kind: JoinKind,
    /// The scan's relation number in the statement.
    pub relation: u16,
    /// The scanned table.
    pub table: Arc<Table>,
    /// The layout of the table's rows.
    pub layout: RowLayout,
    /// The keys that the loop reads for each outer row.
    pub keys: LoopKeys,
    /// The conditions under which a row matches, in evaluation order.
    pub conditions: Vec<Expr>,
    /// The conditions on the result of an outer join, over values only.
    pub filters: Vec<Expr>,
    /// The slots that a matching row fills.
    pub loads: Vec<(Source, usize)>,
}

/// A table of FROM, with the conditions of its outer, semi or anti join.
struct Input<'q> {
    relation: u16,
    kind: JoinKind,
    on: Vec<Condition<'q>>,
}

struct Planner<'q, 'a> {
    inputs: Vec<Input<'q>>,
    /// The conditions of WHERE and of inner joins.
    conditions: Vec<Condition<'q>>,
    slots: Map<Source, usize>,
    estimator: Estimator<'a>,
}

/// A loop with its cost and its rows, for one row of the loops around it.
struct Candidate {
    planned: Loop,
    cost: f64,
    rows: f64,
    is_sorted: bool,
}

impl GenericPlan {
    /// Plans a query that returns the `needed` columns; `None` unless it only joins tables, under plain conditions.
    pub fn new(query: &Query, needed: &Set<Source>, estimator: &Estimator<'_>) -> Option<Self> {
        let compiler = Compiler { parameters: &[], ..estimator.compiler };
        let generic = Estimator { compiler, has_values: false, are_samples: true, ..*estimator };
        let mut planner = Planner {
            inputs: Vec::new(),
            conditions: Vec::new(),
            slots: Map::new(),
            estimator: generic,
        };
        query.from.iter().try_for_each(|tree| planner.add(tree))?;
        split(query.filter.as_ref(), &mut planner.conditions);
        let parameters = estimator.compiler.parameters.len();
        let shape = planner.assign_slots(needed, parameters)?;

        // Try each table as the outermost one.
        let goal = goal_of(query, estimator);
        let firsts = planner.inputs.iter().filter(|input| input.kind == JoinKind::Inner);
        let nests =
            firsts.filter_map(|input| planner.nest(input, goal.as_ref().map(|(goal, _)| goal)));
        let (nest, _) = nests.min_by(|a, b| a.1.total_cmp(&b.1))?;
        let stop = goal
            .filter(|_| nest.iter().any(|candidate| candidate.is_sorted))
            .map_or(Stop::End, |(_, stop)| stop);
        let loops = nest.into_iter().map(|candidate| candidate.planned).collect();
        Some(Self { loops, width: parameters + planner.slots.len(), shape, stop })
    }
}

/// The first rows of FROM and WHERE, if they alone decide a query's result.
fn goal_of<'q>(query: &'q Query, estimator: &Estimator<'_>) -> Option<(RowGoal<'q>, Stop)> {
    if let Some(grouping) = &query.grouping {
        let ([], [only]) = (&grouping.keys[..], &grouping.aggregates[..]) else { return None };
        return Some((RowGoal::new(vec![order_of_extreme(only)?], 1.0), Stop::FirstRow));
    }
    let counts_other_rows = query.distinct
        || query.with_ties
        || query.locks.iter().any(|lock| lock.wait_policy == WaitPolicy::Skip);
    let goal = RowGoal::of(query, estimator)
        .filter(|goal| !counts_other_rows && goal.order.len() == query.sort.len());
    Some((goal?, Stop::Limit))
}

impl<'q> Planner<'q, '_> {
    /// Flattens joins. Only an inner one may have more than a table on its right.
    fn add(&mut self, tree: &'q JoinTree) -> Option<()> {
        match tree {
            JoinTree::Relation(relation) => self.inputs.push(Input {
                relation: *relation,
                kind: JoinKind::Inner,
                on: Vec::new(),
            }),
            JoinTree::Derived(_) | JoinTree::Join { kind: JoinKind::Full, .. } => return None,
            JoinTree::Join { kind: JoinKind::Inner, left, right, on } => {
                self.add(left)?;
                self.add(right)?;
                split(on.as_ref(), &mut self.conditions);
            }
            JoinTree::Join { kind, left, right, on } => {
                let JoinTree::Relation(relation) = **right else { return None };
                let mut input = Input { relation, kind: *kind, on: Vec::new() };
                split(on.as_ref(), &mut input.on);
                self.add(left)?;
                self.inputs.push(input);
            }
        }
        Some(())
    }

    /// The type of a column or a part of the identity of an input's rows.
    fn type_of(&self, source: Source) -> Option<TypeId> {
        let input = self.inputs.iter().find(|input| Some(input.relation) == relation_of(source))?;
        Some(match source {
            Source::Column(_, attnum) => {
                self.estimator.tables.get(usize::from(input.relation))?.column(attnum)?.ty
            }
            Source::Key(_) => TypeId::BYTEA,
            _ => TypeId::INT8,
        })
    }

    /// Numbers the slots from `first` on, and returns the shape of the needed ones. Operators above supply the other sources.
    fn assign_slots(&mut self, needed: &Set<Source>, first: usize) -> Option<Shape> {
        let mut shape = Shape::default();
        for source in needed {
            if let Some(ty) = self.type_of(*source) {
                shape.push(*source, ty);
                self.slots.insert(*source, first + self.slots.len());
            }
        }

        // A condition on one table of an inner join reads the stored row instead.
        let is_inner = |relation: &u16| {
            self.inputs
                .iter()
                .any(|input| input.relation == *relation && input.kind == JoinKind::Inner)
        };
        let own = self.conditions.iter().map(|condition| {
            (condition, condition.relations.len() == 1 && condition.relations.iter().all(is_inner))
        });
        for (condition, is_own) in own.chain(
            self.inputs.iter().flat_map(|input| &input.on).map(|condition| (condition, false)),
        ) {
            let sources = Source::of_all([condition.expr]);
            let is_column = |source: &Source| {
                matches!(source, Source::Column(..)) && self.type_of(*source).is_some()
            };
            if condition.expr.may_be_volatile() || !sources.iter().all(is_column) {
                return None;
            }
            for source in sources.into_iter().filter(|_| !is_own) {
                let next = first + self.slots.len();
                self.slots.entry(source).or_insert(next);
            }
        }
        Some(shape)
    }

    /// The loops that begin with a table and go on with the cheapest one each time, and their cost.
    fn nest(
        &self,
        first: &Input<'q>,
        mut goal: Option<&RowGoal<'q>>,
    ) -> Option<(Vec<Candidate>, f64)> {
        let mut around = Set::new();
        let mut nest = Vec::new();
        let mut cost = 0.0;
        let mut rows = 1.0;
        while nest.len() < self.inputs.len() {
            let inner = if nest.is_empty() {
                self.candidate(first, &around, goal)?
            } else {
                let left = self.inputs.iter().filter(|input| !around.contains(&input.relation));
                left.filter_map(|input| self.candidate(input, &around, goal))
                    .min_by(|a, b| a.cost.total_cmp(&b.cost))?
            };
            // A loop decides the order only if those around it have at most one row.
            goal = goal.filter(|_| inner.planned.keys.is_single());
            cost += rows * inner.cost;
            rows *= inner.rows;
            around.insert(inner.planned.relation);
            nest.push(inner);
        }
        Some((nest, cost))
    }

    /// The loop over an input inside those over the relations `around`; `None` if it cannot come there.
    fn candidate(
        &self,
        input: &Input<'q>,
        around: &Set<u16>,
        goal: Option<&RowGoal<'q>>,
    ) -> Option<Candidate> {
        let Input { relation, kind, ref on } = *input;
        let table = self
            .estimator
            .tables
            .get(usize::from(relation))
            .filter(|table| !table.has_global_index())?;
        let is_known = |condition: &Condition<'_>| {
            condition.relations.iter().all(|of| *of == relation || around.contains(of))
        };
        on.iter().all(is_known).then_some(())?;
        let is_due = |condition: &&Condition<'_>| {
            is_known(condition) && (around.is_empty() || condition.relations.contains(&relation))
        };
        let due = self.conditions.iter().filter(is_due);
        let (conditions, filters) = match kind {
            JoinKind::Inner => (self.over_slots(due, Some(relation)), Vec::new()),
            _ => (self.over_slots(on.iter(), Some(relation)), self.over_slots(due, None)),
        };

        // Choose the path for unknown values.
        let is_own = |expr: &Expr| !expr.has_subquery() && relations_of(expr) == [relation].into();
        let goal = goal.filter(|goal| {
            kind == JoinKind::Inner && goal.order.iter().all(|(expr, _)| is_own(expr))
        });
        let listed: Vec<&Expr> = conditions.iter().collect();
        let finder = Finder { table, relation, conditions: &listed, estimator: &self.estimator };
        let (access, _) = finder.choose(goal, false);
        let goal = goal.filter(|goal| access.first().presorted >= goal.order.len());
        let keys = LoopKeys::new(&finder, access.first(), goal.map_or(&[], |goal| &goal.order))?;
        let mut rows = self
            .estimator
            .scan(relation, &listed)
            .map_or(UNKNOWN_ROWS, |estimate| estimate.rows)
            .min(access.rows);
        // The filters of inner loops may drop any number of the first rows.
        let is_filtered = self
            .conditions
            .iter()
            .any(|condition| condition.relations.len() == 1 && !is_known(condition));
        if let Some(goal) = goal.filter(|_| !is_filtered) {
            rows = rows.min(goal.rows);
        }

        let loads = self
            .slots
            .clone()
            .into_iter()
            .filter(|(source, _)| relation_of(*source) == Some(relation))
            .collect();
        let planned = Loop {
            kind,
            relation,
            table: Arc::clone(table),
            layout: layout_of(table),
            keys,
            conditions,
            filters,
            loads,
        };
        Some(Candidate {
            planned,
            cost: access.cost,
            rows: rows.max(1.0),
            is_sorted: goal.is_some(),
        })
    }

    /// Conditions in evaluation order, with slots for all columns but those of the relation `own`.
    fn over_slots<'c>(
        &self,
        conditions: impl Iterator<Item = &'c Condition<'c>>,
        own: Option<u16>,
    ) -> Vec<Expr> {
        let mut conditions: Vec<_> = conditions.collect();
        conditions.sort_by_key(|condition| (condition.relations.len() > 1, condition.expr.rank()));
        let mut exprs: Vec<Expr> =
            conditions.into_iter().map(|condition| condition.expr.clone()).collect();
        for expr in &mut exprs {
            self.put_slots(expr, own);
        }
        exprs
    }

    fn put_slots(&self, expr: &mut Expr, own: Option<u16>) {
        if let ExprKind::Column { relation, attnum } = expr.kind
            && Some(relation) != own
        {
            expr.kind = ExprKind::Param(self.slots[&Source::Column(relation, attnum)] as u16);
        }
        expr.for_each_operand_mut(&mut |operand| self.put_slots(operand, own));
    }
}

fn relation_of(source: Source) -> Option<u16> {
    match source {
        Source::Column(relation, _) | Source::Key(relation) | Source::Version(relation) => {
            Some(relation)
        }
        _ => None,
    }
}
