//! GROUP BY with ROLLUP, CUBE and GROUPING SETS, and the function GROUPING.
//!
//! Several sets become one ordinary grouping, so they spill and run on shards like any other. Each row
//! is joined with the numbers of the sets. That number is a key, and a key that a set lacks is NULL
//! there. An empty set has a group even without rows, which a full join above the grouping adds.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, CoercionForm, GroupingSetKind};
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_ir::bound::{Derived, Expr, ExprKind, JoinKind, JoinTree, Query, Rows, Target, Window};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::level::QueryLevel;
use super::rows::{arguments_mut, column, rewrite};
use super::select::{GROUPED_MAX, too_many_targets};
use crate::bind::calls::builtin;
use crate::bind::expr::aggregate::outer_value;
use crate::bind::expr::{int4, location_of};
use crate::bind::{BindContext, Binder, NO_LOCATION, node_of};

/// PostgreSQL's limits on the sets of a query, the elements of CUBE and the arguments of GROUPING.
const SETS_MAX: usize = 4_096;
const CUBE_MAX: usize = 12;
const ARGUMENTS_MAX: usize = 31;

/// The OID of `int4eq`.
const INT4_EQUAL: u32 = 65;
/// Stands for GROUPING until the keys are known. No function has this OID.
const GROUPING: u32 = 0;

/// The positions of a set's keys.
type KeySet = Set<usize>;

/// A bound GROUP BY clause.
pub(crate) struct GroupBy {
    /// The distinct keys. With several sets, `resolve_sets` appends the number of the set.
    pub keys: Vec<Expr>,
    /// Whether the query has the clause, or calls GROUPING.
    pub is_present: bool,
    /// One set, for a plain clause.
    sets: Vec<KeySet>,
    /// The relation of the sets' numbers, if there are several.
    numbers: Option<Derived>,
}

impl GroupBy {
    /// The keys that are in every set.
    pub fn keys_of_all_sets(&self) -> impl Iterator<Item = &Expr> {
        let keys = self.keys.iter().enumerate();
        keys.filter(|(at, _)| self.sets.iter().all(|set| set.contains(at))).map(|(_, key)| key)
    }

    /// The numbers of the sets that satisfy a predicate.
    fn sets_with(&self, is_meant: impl Fn(&KeySet) -> bool) -> Vec<i32> {
        (0..).zip(&self.sets).filter(|(_, set)| is_meant(set)).map(|(at, _)| at).collect()
    }

    /// The value of GROUPING for these keys: a bit for each that the row's set lacks.
    fn mask(&self, keys: &[usize]) -> Expr {
        let mut sets: Map<i32, Vec<i32>> = Map::new();
        for (number, set) in (0..).zip(&self.sets) {
            let mask = keys.iter().fold(0, |mask, key| mask << 1 | i32::from(!set.contains(key)));
            sets.entry(mask).or_default().push(number);
        }
        let otherwise = integer(sets.pop_last().map_or(0, |(mask, _)| mask));
        let Some(numbers) = &self.numbers else { return otherwise };
        let when = |(mask, sets): (i32, Vec<i32>)| (is_one_of(numbers, sets), integer(mask));
        let whens: Vec<_> = sets.into_iter().map(when).collect();
        if whens.is_empty() {
            return otherwise;
        }
        Expr { kind: ExprKind::Case { whens, otherwise: Some(Box::new(otherwise)) }, ..integer(0) }
    }
}

/// Whether an expression is a call of GROUPING that is not resolved yet.
pub(super) fn is_grouping_call(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Call(GROUPING, _))
}

impl BindContext<'_> {
    fn too_many_sets(&self, item: &protobuf::Node) -> Error {
        let message = format!("too many grouping sets present (maximum {SETS_MAX})");
        let location = node_of(Some(item)).map_or(NO_LOCATION, location_of);
        self.error(sqlstate::STATEMENT_TOO_COMPLEX, location, message)
    }
}

impl Binder<'_> {
    /// Binds GROUP BY: its sets are the cross product of those of its items.
    pub(crate) fn group_clause(
        &mut self,
        select: &protobuf::SelectStmt,
        targets: &mut [Target],
    ) -> Result<GroupBy> {
        let (mut keys, mut sets) = (Vec::new(), vec![KeySet::new()]);
        let has_sets =
            select.group_clause.iter().any(|node| matches!(node.node, Some(Node::GroupingSet(_))));
        self.level.grouping_set_targets = has_sets.then(Vec::new);
        for item in &select.group_clause {
            let item_sets = self.sets_of(item, &mut keys, targets)?;
            if sets.len() * item_sets.len() > SETS_MAX {
                return Err(self
                    .context
                    .too_many_sets(select.group_clause.first().unwrap_or(item)));
            }
            if let [only] = item_sets.as_slice() {
                for set in &mut sets {
                    set.extend(only);
                }
            } else {
                sets = sets
                    .iter()
                    .flat_map(|set| item_sets.iter().map(move |keys| set | keys))
                    .collect();
            }
        }
        // A key that is not in the select list counts against the limit, because PostgreSQL adds it as a
        // hidden target.
        let hidden = keys.iter().filter(|key| !targets.iter().any(|target| target.expr == **key));
        if targets.len() + hidden.count() > GROUPED_MAX {
            return Err(too_many_targets(GROUPED_MAX));
        }
        if select.group_distinct {
            let mut seen = Set::new();
            sets.retain(|set| seen.insert(set.clone()));
        }
        Ok(GroupBy { keys, is_present: !select.group_clause.is_empty(), sets, numbers: None })
    }

    /// The sets that an item of GROUP BY stands for. Adds its new keys.
    fn sets_of(
        &mut self,
        item: &protobuf::Node,
        keys: &mut Vec<Expr>,
        targets: &mut [Target],
    ) -> Result<Vec<KeySet>> {
        let node = node_of(Some(item)).expect("GROUP BY has an expression");
        let (kind, content) = match node {
            Node::GroupingSet(set) => (set.kind(), &set.content),
            Node::RowExpr(row) if row.row_format() == CoercionForm::CoerceImplicitCast => {
                (GroupingSetKind::GroupingSetSimple, &row.args)
            }
            _ => {
                // A plain expression is one set of one key.
                let key = self.group_item(node, targets)?;
                let at = keys.iter().position(|known| *known == key).unwrap_or(keys.len());
                if at > GROUPED_MAX {
                    return Err(too_many_targets(GROUPED_MAX));
                }
                keys.extend((at == keys.len()).then_some(key));
                return Ok(vec![[at].into()]);
            }
        };

        let mut parts = Vec::with_capacity(content.len());
        for part in content {
            parts.extend(self.sets_of(part, keys, targets)?);
            if parts.len() > SETS_MAX {
                return Err(self.context.too_many_sets(item));
            }
        }

        // ROLLUP yields each prefix of the parts, and CUBE each subset.
        let union = |is_in: &dyn Fn(usize) -> bool| -> KeySet {
            parts
                .iter()
                .enumerate()
                .filter(|(at, _)| is_in(*at))
                .flat_map(|set| set.1)
                .copied()
                .collect()
        };
        Ok(match kind {
            GroupingSetKind::GroupingSetSets => parts,
            GroupingSetKind::GroupingSetRollup => {
                (0..=parts.len()).rev().map(|count| union(&|at| at < count)).collect()
            }
            GroupingSetKind::GroupingSetCube if parts.len() > CUBE_MAX => {
                let message = format!("CUBE is limited to {CUBE_MAX} elements");
                return Err(self.error(sqlstate::TOO_MANY_COLUMNS, location_of(node), message));
            }
            GroupingSetKind::GroupingSetCube => {
                (0..1_usize << parts.len()).map(|out| union(&|at| out >> at & 1 == 0)).collect()
            }
            _ => vec![union(&|_| true)],
        })
    }

    /// Binds `GROUPING(..)`, whose value `resolve_sets` fills in.
    pub(crate) fn grouping_call(&mut self, call: &protobuf::GroupingFunc) -> Result<Expr> {
        if call.args.len() > ARGUMENTS_MAX {
            let message = "GROUPING must have fewer than 32 arguments";
            return Err(self.error(sqlstate::TOO_MANY_ARGUMENTS, call.location, message));
        }

        // Record the arguments, to be matched with the keys once GROUP BY is bound.
        let mut arguments = Vec::with_capacity(call.args.len());
        for node in call.args.iter().filter_map(|node| node_of(Some(node))) {
            let argument = self.expr(node)?;
            let argument = self.resolve_unknown(argument.expr, location_of(node))?;
            self.outer.grouping_arguments.push((argument.clone(), location_of(node)));
            arguments.push(argument);
        }
        let value = Expr { kind: ExprKind::Call(GROUPING, arguments), ..integer(0) };

        // Like an aggregate, it belongs to the nearest query whose columns it reads.
        let is_read = |level: &QueryLevel| {
            value.any(&mut |node| matches!(node.kind, ExprKind::Column { relation, .. } if level.scope.relations.contains(&relation)))
        };
        let depth = self.outer.levels.iter().rposition(is_read).filter(|_| !is_read(&self.level));
        let level = depth.map_or(&self.level, |depth| &self.outer.levels[depth]);
        let in_from = depth
            .filter(|depth| !self.outer.sublink_depths.contains(depth))
            .map(|_| "FROM clause of their own query level");
        let message = match (in_from.or(level.no_aggregates_in), depth) {
            (Some(clause), _) => format!("grouping operations are not allowed in {clause}"),
            _ if level.inside_aggregate => "aggregate function calls cannot be nested".to_owned(),
            (None, Some(depth)) => return Ok(outer_value(self, value, depth)),
            (None, None) => return Ok(value),
        };
        Err(self.error(sqlstate::GROUPING_ERROR, call.location, message))
    }

    /// Numbers the sets if there are several, and resolves GROUPING in `exprs` and in the windows.
    ///
    /// # Errors
    /// `42803` for an argument of GROUPING that is no key.
    pub(super) fn resolve_sets<'e>(
        &mut self,
        group: &mut GroupBy,
        exprs: impl Iterator<Item = &'e mut Expr>,
    ) -> Result<()> {
        if group.sets.len() > 1 {
            // Rows are compared with such a value before their set has made it NULL.
            let mut is_omitted = |expr: &Expr| {
                group.keys.contains(expr)
                    && expr.reads_columns()
                    && group.keys_of_all_sets().all(|key| key != expr)
            };
            if self.level.hypothetical_values.iter().any(|expr| expr.any(&mut is_omitted)) {
                return Err(Error::unsupported(
                    "a hypothetical row with a key that a grouping set lacks",
                ));
            }
            let numbers = self.numbers(&group.sets_with(|_| true));
            group.keys.push(first_column(&numbers));
            group.numbers = Some(numbers);
        }
        if self.outer.grouping_arguments.is_empty() {
            return Ok(());
        }
        let mut windows = std::mem::take(&mut self.level.windows);
        for expr in windows.iter_mut().flat_map(Window::operands_mut) {
            self.resolve_calls(expr, group)?;
        }
        self.level.windows = windows;
        exprs.into_iter().try_for_each(|expr| self.resolve_calls(expr, group))
    }

    fn resolve_calls(&self, expr: &mut Expr, group: &GroupBy) -> Result<()> {
        let ExprKind::Call(GROUPING, arguments) = &expr.kind else {
            let mut result = Ok(());
            expr.for_each_operand_mut(&mut |operand| {
                if result.is_ok() {
                    result = self.resolve_calls(operand, group);
                }
            });
            return result;
        };
        let key = |argument: &Expr| {
            group.keys.iter().position(|key| key == argument).ok_or_else(|| {
                let mut known = self.outer.grouping_arguments.iter();
                let location = known.find(|(expr, _)| expr == argument).map_or(NO_LOCATION, |(_, at)| *at);
                let message =
                    "arguments to GROUPING must be grouping expressions of the associated query level";
                self.error(sqlstate::GROUPING_ERROR, location, message)
            })
        };
        *expr = group.mask(&arguments.iter().map(key).collect::<Result<Vec<_>>>()?);
        Ok(())
    }

    /// A relation with a row for each of some sets.
    fn numbers(&mut self, sets: &[i32]) -> Derived {
        let rows = Rows::Values(sets.iter().map(|set| vec![integer(*set)]).collect());
        self.derived("grouping_sets", rows, vec![column("grouping_set", TypeId::INT4, NO_TYPMOD)])
    }

    /// Completes a grouped query: applies its sets, and joins each group with the rows of `calls`, the
    /// set-returning functions of its select list.
    pub(super) fn above_groups(
        &mut self,
        mut query: Query,
        group: GroupBy,
        mut calls: Option<Derived>,
    ) -> Result<Query> {
        let empty = group.sets_with(|set| set.is_empty() && group.sets.len() > 1);
        let number_at = group.keys.len().saturating_sub(1);
        join_sets(&mut query, group);
        if empty.is_empty() && calls.is_none() {
            return Ok(query);
        }
        let grouping = query.grouping.as_mut().expect("the query has a grouping");
        let having = grouping.having.take_if(|_| !empty.is_empty());
        let key_count = grouping.keys.len();
        let is_count = |oid: u32| builtin::aggregates("count").any(|row| row.oid == oid);
        let counts =
            (key_count..).zip(&grouping.aggregates).filter(|entry| is_count(entry.1.procedure));
        let counts: Vec<usize> = counts.map(|(at, _)| at).collect();
        let groups = self.groups_as_subquery(&mut query)?;
        let mut values: Vec<Expr> =
            (1..).zip(&groups.types).map(|(at, ty)| column_of(&groups, at, *ty)).collect();
        let mut tree = JoinTree::Derived(Box::new(groups));
        if !empty.is_empty() {
            let numbers = self.numbers(&empty);
            let number = first_column(&numbers);
            let sides = vec![values[number_at].clone(), number.clone()];
            let on = Some(Expr::condition(ExprKind::Call(INT4_EQUAL, sides)));
            // Over an empty input, a count is 0 and every other aggregate NULL.
            let zeros =
                counts.into_iter().map(|at| (at, Expr::constant(Datum::Int8(0), TypeId::INT8)));
            for (at, otherwise) in zeros.chain([(number_at, number)]) {
                values[at].kind = ExprKind::Coalesce(vec![values[at].clone(), otherwise]);
            }
            let (left, right) = (Box::new(tree), Box::new(JoinTree::Derived(Box::new(numbers))));
            tree = JoinTree::Join { kind: JoinKind::Full, left, right, on };
        }
        let as_column = |kind: &ExprKind| match *kind {
            ExprKind::GroupKey(at) => Some(values[usize::from(at)].kind.clone()),
            ExprKind::AggregateRef(at) => Some(values[key_count + usize::from(at)].kind.clone()),
            _ => None,
        };
        query.filter = having;
        let targets = query.targets.iter_mut().map(|target| &mut target.expr);
        let operands = query.windows.iter_mut().flat_map(Window::operands_mut);
        let arguments = calls.iter_mut().flat_map(arguments_mut);
        for expr in targets.chain(operands).chain(arguments).chain(&mut query.filter) {
            rewrite(expr, &as_column);
        }
        query.from = [tree]
            .into_iter()
            .chain(calls.map(|derived| JoinTree::Derived(Box::new(derived))))
            .collect();
        Ok(query)
    }
}

/// Joins the rows of a grouped query with the numbers of its sets, and makes keys NULL in the sets that lack them.
fn join_sets(query: &mut Query, group: GroupBy) {
    let (Some(grouping), Some(numbers)) = (&mut query.grouping, &group.numbers) else { return };
    for (at, key) in grouping.keys.iter_mut().enumerate().take(group.keys.len() - 1) {
        let sets = group.sets_with(|set| set.contains(&at));
        if sets.len() < group.sets.len() {
            let whens = vec![(is_one_of(numbers, sets), key.clone())];
            key.kind = ExprKind::Case { whens, otherwise: None };
        }
    }
    query.from.extend(group.numbers.map(|numbers| JoinTree::Derived(Box::new(numbers))));
}

fn integer(value: i32) -> Expr {
    int4(value)
}

fn column_of(relation: &Derived, attnum: u16, ty: TypeId) -> Expr {
    Expr { kind: ExprKind::Column { relation: relation.relation, attnum }, ty, typmod: NO_TYPMOD }
}

fn first_column(numbers: &Derived) -> Expr {
    column_of(numbers, 1, TypeId::INT4)
}

/// The condition that a row belongs to one of some sets.
fn is_one_of(numbers: &Derived, sets: Vec<i32>) -> Expr {
    let (needle, list) = (Box::new(first_column(numbers)), sets.into_iter().map(integer).collect());
    Expr::condition(ExprKind::In { equal: INT4_EQUAL, needle, list })
}

/// The key for a result column. Two equal columns are different keys, since a set may have only one of them.
pub(super) fn target_as_key(
    binder: &mut Binder<'_>,
    targets: &mut [Target],
    at: usize,
) -> Result<Expr> {
    binder.resolve_unknown_target(&mut targets[at])?;
    if let Some(keyed_targets) =
        binder.level.grouping_set_targets.as_mut().filter(|positions| !positions.contains(&at))
    {
        if keyed_targets.iter().any(|other| targets[*other].expr == targets[at].expr) {
            // This condition is true, and differs for each column.
            let number = integer(i32::try_from(at).expect("TARGETS_MAX fits"));
            let always = Expr::condition(ExprKind::Call(INT4_EQUAL, vec![number.clone(), number]));
            let expr = &mut targets[at].expr;
            expr.kind = ExprKind::Case { whens: vec![(always, expr.clone())], otherwise: None };
        }
        keyed_targets.push(at);
    }
    binder.range_table.copy(&targets[at].expr)
}
