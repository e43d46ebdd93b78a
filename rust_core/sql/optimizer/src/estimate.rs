//! Cardinality estimates for plan steps, from the statistics of ANALYZE.
//!
//! - A condition's selectivity comes from its column's statistics. Conditions count as independent,
//!   except for the two ends of a range. Values are compared by their key encoding.
//! - An equi-join matches the values of the side with fewer distinct ones (Selinger et al., "Access
//!   Path Selection in a Relational Database Management System", 1979).
//! - Other conditions on one column, such as LIKE, are evaluated on the values of its statistics.
//! - Where that fails too, a fixed selectivity is assumed. EXPLAIN does not show such guesses.
#![expect(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "row estimates need no more precision than a float has"
)]

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_catalog::equality::is_equality;
use phantom_catalog::statistics::TableEstimate;
use phantom_catalog::{ColumnStatistics, Table};
use phantom_ir::bound::{Expr, ExprKind, IndexFormulas, JoinKind, Query, Test};
use phantom_ir::program::{Compiler, Shape, Source, narrow};
use phantom_types::{Column, Datum};

use crate::implied::{Comparison, Premises, Span};

/// The assumed selectivity of a condition about which nothing is known.
pub(crate) const UNKNOWN_SELECTIVITY: f64 = 1.0 / 3.0;
/// The assumed selectivity of an equality without statistics.
const UNKNOWN_EQUAL_SELECTIVITY: f64 = 0.005;
/// The assumed number of rows in a group.
pub(crate) const UNKNOWN_GROUP_ROWS: f64 = 10.0;

/// An estimated number of rows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The expected number of rows.
    pub rows: f64,
    /// Whether it relies on assumed selectivities, not only on statistics.
    pub is_guess: bool,
}

impl Estimate {
    /// The number for EXPLAIN, which is at least 1 unless the estimate is 0; `None` for a guess.
    pub fn shown(self) -> Option<u64> {
        let rows = if self.rows > 0.0 { self.rows.round().max(1.0) } else { 0.0 };
        (!self.is_guess).then_some(rows as u64)
    }

    fn times(self, part: f64) -> Self {
        Self { rows: self.rows * part, ..self }
    }

    /// Applies a selectivity that no statistics support.
    #[must_use]
    pub fn times_guess(self, part: f64) -> Self {
        Self { rows: self.rows * part, is_guess: true }
    }
}

/// The inputs of estimation.
#[derive(Clone, Copy)]
pub struct Estimator<'a> {
    /// The tables of the statement.
    pub tables: &'a [Arc<Table>],
    /// The size estimate of each table; may be empty.
    pub known: &'a [Option<TableEstimate>],
    /// Evaluates constant expressions.
    pub compiler: Compiler<'a>,
    /// The expressions and predicates of the tables' indexes.
    pub formulas: &'a [IndexFormulas],
    /// Whether estimates may depend on the values of parameters. They do not in a subquery that runs
    /// for each outer row.
    pub has_values: bool,
    /// Whether those values are only samples, for EXPLAIN.
    pub are_samples: bool,
    /// The columns that conditions equate with one value, as (relation, column number).
    pub fixed: &'a [(u16, u16)],
    /// See `Query::has_effects_in_with`.
    pub has_effects_in_with: bool,
}

/// The selectivities of the lower and upper bounds on a column.
#[derive(Clone, Copy, Default)]
struct BoundSelectivities {
    from: Option<f64>,
    to: Option<f64>,
}

impl Estimator<'_> {
    fn table_and_size(&self, relation: u16) -> Option<(&Table, &TableEstimate)> {
        let at = usize::from(relation);
        Some((self.tables.get(at)?, self.known.get(at)?.as_ref()?))
    }

    /// Whether an index of a relation awaits its rebuild after an upgrade.
    pub fn is_outdated(&self, relation: u16, index_oid: u32) -> bool {
        self.table_and_size(relation)
            .is_some_and(|(_, known)| known.outdated_indexes.contains(&index_oid))
    }

    /// The statistics of a column reference, and the row count of its table.
    fn column(&self, expr: &Expr) -> Option<(&ColumnStatistics, f64)> {
        match &expr.kind {
            ExprKind::Column { relation, attnum } => {
                let (table, known) = self.table_and_size(*relation)?;
                Some((known.statistics.column(table, *attnum)?, known.rows))
            }
            ExprKind::Relabel(of) => self.column(of),
            _ => None,
        }
    }

    fn constant(&self, expr: &Expr) -> Option<Datum> {
        if !self.has_values && has_parameter(expr) {
            return None;
        }
        self.compiler.constant(expr)
    }

    /// The statistics of a table's column.
    pub fn statistics(&self, relation: u16, attnum: u16) -> Option<&ColumnStatistics> {
        let (table, known) = self.table_and_size(relation)?;
        known.statistics.column(table, attnum)
    }

    /// Whether ANALYZE has seen rows of a table.
    pub fn has_statistics(&self, relation: u16) -> bool {
        self.table_and_size(relation).is_some_and(|(_, known)| !known.statistics.columns.is_empty())
    }

    /// The keys of a join that still select pairs. Those with a fixed value on both sides do not.
    fn selective<'e>(&self, keys: &[(&'e Expr, &'e Expr)]) -> Vec<(&'e Expr, &'e Expr)> {
        let is_fixed = |key| plain_column(key).is_some_and(|column| self.fixed.contains(&column));
        keys.iter().copied().filter(|(a, b)| !(is_fixed(a) && is_fixed(b))).collect()
    }

    /// The rows of a table.
    pub fn table_rows(&self, relation: u16) -> Option<f64> {
        self.table_and_size(relation).map(|(_, known)| known.rows)
    }

    /// The number of distinct combinations in columns of a table.
    fn distinct(&self, relation: u16, columns: &[u16]) -> Option<f64> {
        let (table, known) = self.table_and_size(relation)?;
        let has_key = !table.primary_key.is_empty()
            && table.primary_key.iter().all(|attnum| columns.contains(attnum));
        let mut unique = table.indexes.iter().filter(|index| index.is_referenceable());
        if has_key || unique.any(|index| index.columns().all(|attnum| columns.contains(&attnum))) {
            return Some(known.rows.max(1.0));
        }
        let each = columns
            .iter()
            .map(|attnum| known.statistics.column(table, *attnum)?.distinct_in(known.rows));
        Some(each.product::<Option<f64>>()?.min(known.rows).max(1.0))
    }

    /// The average number of rows with the same values in columns of a table.
    pub fn rows_per_value(&self, relation: u16, columns: &[u16]) -> Option<f64> {
        Some(self.table_rows(relation)? / self.distinct(relation, columns)?)
    }

    /// Estimates the rows of a table that satisfy all conditions.
    pub fn scan(&self, relation: u16, conditions: &[&Expr]) -> Option<Estimate> {
        let (_, known) = self.table_and_size(relation)?;
        let mut estimate = Estimate { rows: known.rows, is_guess: known.statistics.rows.is_none() };
        let mut by_columns: Map<Vec<Source>, Vec<&Expr>> = Map::new();
        for condition in conditions {
            let read = Source::of_all([*condition]).into_iter().collect();
            by_columns.entry(read).or_default().push(condition);
        }
        for (read, conditions) in by_columns {
            estimate = if let Some(selectivity) = self.combined_selectivity(&conditions) {
                estimate.times(selectivity)
            } else if let [Source::Column(_, attnum)] = read.as_slice()
                && let Some(selectivity) = self.sampled((relation, *attnum), &conditions)
            {
                estimate.times_guess(selectivity)
            } else {
                estimate
                    .times_guess(conditions.iter().map(|condition| self.guess(condition)).product())
            };
        }
        Some(estimate)
    }

    /// The selectivity of conditions on the same columns.
    fn combined_selectivity(&self, conditions: &[&Expr]) -> Option<f64> {
        let (mut selectivity, mut non_null_fraction, mut bounds) =
            (1.0, 1.0, BoundSelectivities::default());
        for condition in conditions {
            let Some((not_null, ends)) = self.bound_selectivity(condition) else {
                selectivity *= self.selectivity(condition)?;
                continue;
            };
            let tighter = |a: Option<f64>, b: Option<f64>| a.into_iter().chain(b).reduce(f64::min);
            bounds = BoundSelectivities {
                from: tighter(bounds.from, ends.from),
                to: tighter(bounds.to, ends.to),
            };
            non_null_fraction = not_null;
        }
        Some(match (bounds.from, bounds.to) {
            // The two bounds exclude disjoint rows, so they are not independent.
            (Some(from), Some(to)) => selectivity * (from + to - non_null_fraction).max(0.0),
            (from, to) => selectivity * from.or(to).unwrap_or(1.0),
        })
    }

    /// The selectivity of conditions on one column, among its common values and histogram bounds.
    pub fn sampled(&self, (relation, attnum): (u16, u16), conditions: &[&Expr]) -> Option<f64> {
        let (table, known) = self.table_and_size(relation)?;
        let statistics = known.statistics.column(table, attnum)?;
        let is_fit = |condition: &&Expr| {
            !condition.may_be_volatile() && (self.has_values || !has_parameter(condition))
        };
        if !conditions.iter().all(is_fit) {
            return None;
        }
        let mut shape = Shape::default();
        shape.push(Source::Column(relation, attnum), statistics.ty.0);
        let mut programs = self.compiler.compile_all(conditions.iter().copied(), &shape).ok()?;
        let values = statistics.common.iter().map(|(value, _)| value).chain(&statistics.bounds);
        let values = values.map(|entry| &entry.value).filter(|value| value.fits(statistics.ty.0));
        let values = [Column::from_datums(statistics.ty.0, values)];
        let count = statistics.common.len() + statistics.bounds.len();
        if count == 0 || values[0].len() != count {
            return None;
        }
        let held_bytes = self.compiler.eval.meter.held();
        let passing = narrow(&mut programs, &values, count, self.compiler.eval);
        self.compiler.eval.meter.settle(held_bytes);
        let passing = passing.ok()?.unwrap_or_else(|| (0..count as u32).collect());
        let bound_frequency = statistics.others() / statistics.bounds.len().max(1) as f64;
        let part = |at: u32| {
            statistics
                .common
                .get(at as usize)
                .map_or(bound_frequency, |(_, frequency)| f64::from(*frequency))
        };
        Some(passing.into_iter().map(part).sum::<f64>().max(bound_frequency / 4.0))
    }

    /// The selectivity of a condition, assumed where statistics do not give it.
    fn guess(&self, condition: &Expr) -> f64 {
        let equal = |expr: &Expr| {
            let distinct = plain_column(expr).and_then(|(of, at)| self.distinct(of, &[at]));
            distinct.map_or(UNKNOWN_EQUAL_SELECTIVITY, f64::recip)
        };
        self.selectivity(condition).unwrap_or_else(|| match &condition.kind {
            ExprKind::And(of) => of.iter().map(|operand| self.guess(operand)).product(),
            ExprKind::Or(of) => {
                1.0 - of.iter().map(|operand| 1.0 - self.guess(operand)).product::<f64>()
            }
            ExprKind::Not(of) => 1.0 - self.guess(of),
            ExprKind::In { needle, list, .. } => (equal(needle) * list.len() as f64).min(1.0),
            _ => equated_column(condition).map_or(UNKNOWN_SELECTIVITY, equal),
        })
    }

    /// For an inequality on a column: the column's non-NULL fraction, and the selectivity of that
    /// bound.
    fn bound_selectivity(&self, condition: &Expr) -> Option<(f64, BoundSelectivities)> {
        let constant = |expr: &Expr| self.constant(expr);
        let premises = Premises { conditions: &[], constant: &constant };
        let (expr, span) = premises.span(condition)?;
        let (column, rows) = self.column(expr)?;
        let Span::Compared(comparison, _) = &span else { return None };
        let part = part_of(column, &span, rows)?;
        let ends = match comparison {
            Comparison::Less | Comparison::LessOrEqual => {
                BoundSelectivities { from: None, to: Some(part) }
            }
            Comparison::Greater | Comparison::GreaterOrEqual => {
                BoundSelectivities { from: Some(part), to: None }
            }
            Comparison::Equal | Comparison::NotEqual => return None,
        };
        Some((1.0 - f64::from(column.nulls), ends))
    }

    /// The selectivity of a condition.
    fn selectivity(&self, condition: &Expr) -> Option<f64> {
        let nulls = |of: &Expr| self.column(of).map(|(column, _)| f64::from(column.nulls));
        match &condition.kind {
            ExprKind::And(of) => of.iter().map(|condition| self.selectivity(condition)).product(),
            ExprKind::Or(of) => {
                let none = of.iter().map(|condition| Some(1.0 - self.selectivity(condition)?));
                none.product::<Option<f64>>().map(|none| 1.0 - none)
            }
            ExprKind::Is(Test::Null, of) => nulls(of),
            ExprKind::Not(of) if matches!(&of.kind, ExprKind::Is(Test::Null, _)) => {
                let ExprKind::Is(_, of) = &of.kind else { return None };
                nulls(of).map(|nulls| 1.0 - nulls)
            }
            _ => {
                if let Some(value) = self.constant(condition) {
                    return Some(if value.as_bool() == Some(true) { 1.0 } else { 0.0 });
                }
                let constant = |expr: &Expr| self.constant(expr);
                let premises = Premises { conditions: &[], constant: &constant };
                match premises.span(condition) {
                    Some((expr, span)) => {
                        let (column, rows) = self.column(expr)?;
                        part_of(column, &span, rows)
                    }
                    None => self.generic_equal_selectivity(condition),
                }
            }
        }
    }

    /// The selectivity of an equality with a value that is unknown until execution: that of an
    /// average value.
    fn generic_equal_selectivity(&self, condition: &Expr) -> Option<f64> {
        let (column, rows) = self.column(equated_column(condition)?)?;
        Some((1.0 - f64::from(column.nulls)) / column.distinct_in(rows)?.max(1.0))
    }

    /// The distinct values and the non-NULL fraction of one side's join keys, if they are columns
    /// of one table.
    fn key_values<'e>(&self, keys: impl Iterator<Item = &'e Expr> + Clone) -> Option<(f64, f64)> {
        let columns: Vec<(u16, u16)> = keys.clone().map(plain_column).collect::<Option<_>>()?;
        let (relation, _) = *columns.first()?;
        let own = |(of, attnum): &(u16, u16)| (*of == relation).then_some(*attnum);
        let columns: Vec<u16> = columns.iter().map(own).collect::<Option<_>>()?;
        let non_null_fractions =
            keys.filter_map(|key| self.column(key)).map(|(of, _)| 1.0 - f64::from(of.nulls));
        Some((self.distinct(relation, &columns)?, non_null_fractions.product()))
    }

    /// The selectivity of a join's keys, and whether it is a guess. The keys of each side belong to
    /// one relation, with `left` or `right` rows.
    pub fn join_selectivity(
        &self,
        keys: &[(&Expr, &Expr)],
        (left, right): (f64, f64),
    ) -> (f64, bool) {
        let keys = self.selective(keys);
        if keys.is_empty() {
            return (1.0, false);
        }
        let a = self.key_values(keys.iter().map(|(key, _)| *key));
        let b = self.key_values(keys.iter().map(|(_, key)| *key));
        let unfiltered_rows = |key: Option<&Expr>, rows: f64| {
            key.and_then(plain_column).and_then(|(of, _)| self.table_rows(of)).unwrap_or(rows)
        };
        let left = unfiltered_rows(keys.first().map(|(key, _)| *key), left).max(1.0);
        let right = unfiltered_rows(keys.first().map(|(_, key)| *key), right).max(1.0);
        match (a, b) {
            // Several key columns are rarely independent: they usually form one foreign key.
            (Some((a, a_non_null)), Some((b, b_non_null))) if keys.len() > 1 => {
                (a_non_null * b_non_null / a.max(b).min(left.min(right)).max(a.min(b)), false)
            }
            (Some((a, a_non_null)), Some((b, b_non_null))) => {
                (a_non_null * b_non_null / a.max(b), false)
            }
            (Some((distinct, non_null_fraction)), None)
            | (None, Some((distinct, non_null_fraction))) => (non_null_fraction / distinct, true),
            (None, None) => (left.min(right).recip(), true),
        }
    }

    /// The fraction of left rows that have a match among `right` rows.
    pub fn matched_fraction(
        &self,
        keys: &[(&Expr, &Expr)],
        right: f64,
        has_conditions: bool,
    ) -> f64 {
        let keys = self.selective(keys);
        let Some((left_distinct, non_null_fraction)) =
            self.key_values(keys.iter().map(|(key, _)| *key))
        else {
            return UNKNOWN_SELECTIVITY;
        };
        let right_distinct = self.key_values(keys.iter().map(|(_, key)| *key));
        let right_distinct =
            right_distinct.map_or(right, |(distinct, _)| distinct.min(right)).max(1.0);
        non_null_fraction
            * (right_distinct / left_distinct).min(1.0)
            * if has_conditions { 0.5 } else { 1.0 }
    }

    /// Estimates the output of a join.
    pub fn join(
        &self,
        kind: JoinKind,
        (left, right): (Option<Estimate>, Option<Estimate>),
        keys: &[(&Expr, &Expr)],
        has_conditions: bool,
    ) -> Option<Estimate> {
        // Start from the cross product.
        let (left, right) = (left?, right?);
        let is_guess = left.is_guess || right.is_guess;
        let mut pairs = Estimate { rows: left.rows * right.rows, is_guess };

        // Keys between the same two relations may be correlated, so estimate them together.
        let mut by_relations: Map<_, Vec<(&Expr, &Expr)>> = Map::new();
        for (a, b) in keys {
            let relations = [a, b].map(|key| plain_column(key).map(|(relation, _)| relation));
            by_relations.entry(relations).or_default().push((a, b));
        }
        for keys in by_relations.values() {
            let (part, is_guess) = self.join_selectivity(keys, (left.rows, right.rows));
            pairs = if is_guess { pairs.times_guess(part) } else { pairs.times(part) };
        }
        if has_conditions {
            pairs = pairs.times_guess(UNKNOWN_SELECTIVITY);
        }

        // Outer joins keep unmatched rows. Semi and anti joins return a fraction of the left side.
        let partnered = self.matched_fraction(keys, right.rows, has_conditions);
        let is_guess = pairs.is_guess || by_relations.len() != 1;
        Some(match kind {
            JoinKind::Inner => pairs,
            JoinKind::Left => Estimate { rows: pairs.rows.max(left.rows), ..pairs },
            JoinKind::Full => Estimate { rows: pairs.rows.max(left.rows).max(right.rows), ..pairs },
            JoinKind::Semi => Estimate { rows: left.rows * partnered, is_guess },
            JoinKind::Anti => Estimate { rows: left.rows * (1.0 - partnered), is_guess },
        })
    }

    /// Estimates a query's result, given the estimate for its FROM and WHERE.
    pub fn returned(&self, query: &Query, found: Estimate) -> f64 {
        let mut rows = found.rows;
        if let Some(grouping) = &query.grouping {
            let groups = self.groups(Some(found), &grouping.keys);
            rows = groups.map_or(rows / UNKNOWN_GROUP_ROWS, |groups| groups.rows);
            rows *= grouping.having.as_ref().map_or(1.0, |having| self.guess(having));
        }
        let limit = query.limit.as_ref().and_then(|limit| self.constant(limit)?.as_i64());
        limit.map_or(rows, |limit| rows.min(limit as f64)).max(1.0)
    }

    /// Estimates the number of groups that rows form under `keys`.
    pub fn groups(&self, rows: Option<Estimate>, keys: &[Expr]) -> Option<Estimate> {
        let rows = rows?;
        if keys.is_empty() {
            return Some(Estimate { rows: 1.0, is_guess: false });
        }
        let mut groups = 1.0;
        for key in keys {
            let (column, all) = self.column(key)?;
            let null = if column.nulls > 0.0 { 1.0 } else { 0.0 };
            groups *= column.distinct_in(all)? + null;
        }
        Some(Estimate { rows: groups.min(rows.rows), ..rows })
    }
}

pub(crate) fn has_parameter(expr: &Expr) -> bool {
    expr.any(&mut |expr| matches!(expr.kind, ExprKind::Param(_)))
}

/// The relation and column number of a plain column reference.
pub(crate) fn plain_column(expr: &Expr) -> Option<(u16, u16)> {
    match &expr.kind {
        ExprKind::Column { relation, attnum } => Some((*relation, *attnum)),
        ExprKind::Relabel(of) => plain_column(of),
        _ => None,
    }
}

/// The side of an equality that reads columns, if the other side is the same for all rows.
pub(crate) fn equated_column(condition: &Expr) -> Option<&Expr> {
    let ExprKind::Call(procedure, sides) = &condition.kind else { return None };
    let [left, right] = sides.as_slice() else { return None };
    let of = match (left.reads_columns(), right.reads_columns()) {
        (true, false) => left,
        (false, true) => right,
        _ => return None,
    };
    (is_equality(*procedure) && !condition.has_subquery()).then_some(of)
}

/// The fraction of rows whose value is in a span.
fn part_of(column: &ColumnStatistics, span: &Span, rows: f64) -> Option<f64> {
    let non_null_fraction = 1.0 - f64::from(column.nulls);
    let part = match span {
        Span::OneOf(keys) => keys
            .iter()
            .map(|key| column.equal_to(key, rows))
            .sum::<Option<f64>>()?
            .min(non_null_fraction),
        Span::Compared(Comparison::Equal, key) => column.equal_to(key, rows)?,
        Span::Compared(Comparison::NotEqual, key) => {
            non_null_fraction - column.equal_to(key, rows)?
        }
        Span::Compared(Comparison::Less, key) => column.before(key, false),
        Span::Compared(Comparison::LessOrEqual, key) => column.before(key, true),
        Span::Compared(Comparison::Greater, key) => non_null_fraction - column.before(key, true),
        Span::Compared(Comparison::GreaterOrEqual, key) => {
            non_null_fraction - column.before(key, false)
        }
    };
    Some(part.clamp(0.0, 1.0))
}
