//! Cardinality estimates for plan steps, from the statistics of ANALYZE.
//!
//! - A condition's selectivity comes from its column's statistics. Conditions count as independent,
//!   except for the two ends of a range. Values are compared by their key encoding.
//! - An equi-join matches the values of the side with fewer distinct ones (Selinger et al., "Access
//!   Path Selection in a Relational Database Management System", 1979).
//! - Nothing is guessed. A condition of unknown selectivity keeps all rows, which gives an upper
//!   bound. Without any information there is no estimate.
#![expect(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "rows are counted as far as a number has digits, and estimates are no more exact"
)]

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_types::Datum;

use super::implied::{Comparison, Premises, Span};
use super::program::{Compiler, Shape, is_equality};
use crate::bound::{Expr, ExprKind, JoinKind, Test};
use crate::catalog::Table;
use crate::statistics::{ColumnStatistics, Known};

/// How many rows there are.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Estimate {
    pub rows: f64,
    /// Whether that is only the most that there can be.
    pub is_most: bool,
}

impl Estimate {
    /// As it is shown: where there are rows, there is one at least.
    pub fn shown(self) -> Option<u64> {
        let rows = if self.rows > 0.0 { self.rows.round().max(1.0) } else { 0.0 };
        (!self.is_most).then_some(rows as u64)
    }

    /// A part of it; `None` is one of which nothing is known.
    fn times(self, part: Option<f64>) -> Self {
        match part {
            Some(part) => Self { rows: self.rows * part, ..self },
            None => Self { is_most: true, ..self },
        }
    }
}

/// What estimates rest on.
#[derive(Clone, Copy)]
pub(in crate::execute) struct Estimator<'a> {
    /// The tables of the statement.
    pub tables: &'a [Arc<Table>],
    /// What is known of each; it may be empty.
    pub known: &'a [Option<Known>],
    /// What knows the values of constants.
    pub compiler: Compiler<'a>,
    /// Whether parameters have their values, and not samples of such.
    pub has_values: bool,
}

/// What is left of a column by the ends of a range.
#[derive(Clone, Copy, Default)]
struct Ends {
    from: Option<f64>,
    to: Option<f64>,
}

impl Estimator<'_> {
    fn of(&self, relation: u16) -> Option<(&Table, &Known)> {
        let at = usize::from(relation);
        Some((self.tables.get(at)?, self.known.get(at)?.as_ref()?))
    }

    /// What is known of the column that an expression is.
    fn column(&self, expr: &Expr) -> Option<(&ColumnStatistics, f64)> {
        match &expr.kind {
            ExprKind::Column { relation, attnum } => {
                let (table, known) = self.of(*relation)?;
                Some((known.of.column(table, *attnum)?, known.rows))
            }
            ExprKind::Relabel(of) => self.column(of),
            _ => None,
        }
    }

    fn constant(&self, expr: &Expr) -> Option<Datum> {
        let is_sample = |expr: &Expr| matches!(expr.kind, ExprKind::Param(_));
        if !self.has_values && expr.any(&mut |expr| is_sample(expr)) {
            return None;
        }
        self.compiler.compile(expr, &Shape::default()).ok()?.constant().cloned()
    }

    /// Rows of a table under conditions that all hold.
    pub fn scan(&self, relation: u16, conditions: &[&Expr]) -> Option<Estimate> {
        let (_, known) = self.of(relation)?;
        let mut estimate = Estimate { rows: known.rows, is_most: false };
        let mut ranges: Map<u16, (f64, Ends)> = Map::new();
        for condition in conditions {
            match self.end_of(condition) {
                Some((attnum, there, ends)) => {
                    let (_, all) = ranges.entry(attnum).or_insert((there, Ends::default()));
                    let tighter = |a: Option<f64>, b: Option<f64>| match (a, b) {
                        (Some(a), Some(b)) => Some(a.min(b)),
                        _ => a.or(b),
                    };
                    (all.from, all.to) = (tighter(all.from, ends.from), tighter(all.to, ends.to));
                }
                None => estimate = estimate.times(self.part(condition)),
            }
        }
        for (there, ends) in ranges.into_values() {
            let part = match (ends.from, ends.to) {
                // What both leave out is neither before the one nor behind the other.
                (Some(from), Some(to)) => (from + to - there).max(0.0),
                (from, to) => from.or(to).unwrap_or(there),
            };
            estimate = estimate.times(Some(part));
        }
        Some(estimate)
    }

    /// The column of which a condition is one end of a range, the part of its values that are there, and the part
    /// that is left.
    fn end_of(&self, condition: &Expr) -> Option<(u16, f64, Ends)> {
        let constant = |expr: &Expr| self.constant(expr);
        let premises = Premises { conditions: &[], constant: &constant };
        let (expr, span) = premises.span(condition)?;
        let (column, rows) = self.column(expr)?;
        let Span::Compared(comparison, _) = &span else { return None };
        let part = column.part_of(&span, rows)?;
        let ends = match comparison {
            Comparison::Less | Comparison::LessOrEqual => Ends { from: None, to: Some(part) },
            Comparison::Greater | Comparison::GreaterOrEqual => Ends { from: Some(part), to: None },
            Comparison::Equal | Comparison::NotEqual => return None,
        };
        Some((column.column, 1.0 - f64::from(column.nulls), ends))
    }

    /// For which part of the rows a condition is true.
    fn part(&self, condition: &Expr) -> Option<f64> {
        let nulls = |of: &Expr| self.column(of).map(|(column, _)| f64::from(column.nulls));
        match &condition.kind {
            ExprKind::And(of) => of.iter().map(|condition| self.part(condition)).product(),
            ExprKind::Or(of) => {
                let none = of.iter().map(|condition| Some(1.0 - self.part(condition)?));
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
                        column.part_of(&span, rows)
                    }
                    None => self.part_with_unknown(condition),
                }
            }
        }
    }

    /// For which part of the rows a column has a value that is known only when the statement runs: as many as have
    /// any one on average.
    fn part_with_unknown(&self, condition: &Expr) -> Option<f64> {
        let ExprKind::Call(procedure, sides) = &condition.kind else { return None };
        let [left, right] = sides.as_slice() else { return None };
        let of = match (left.reads_columns(), right.reads_columns()) {
            (true, false) => left,
            (false, true) => right,
            _ => return None,
        };
        if !is_equality(*procedure) || condition.has_subquery() {
            return None;
        }
        let (column, rows) = self.column(of)?;
        Some((1.0 - f64::from(column.nulls)) / column.distinct_in(rows)?.max(1.0))
    }

    /// Pairs of rows, or the rows that a join keeps of its left side.
    pub fn join<'e>(
        &self,
        kind: JoinKind,
        (left, right): (Option<Estimate>, Option<Estimate>),
        keys: impl IntoIterator<Item = (&'e Expr, &'e Expr)>,
        has_conditions: bool,
    ) -> Option<Estimate> {
        let (left, right) = (left?, right?);
        let is_most = left.is_most || right.is_most || has_conditions;
        let mut pairs = Estimate { rows: left.rows * right.rows, is_most };
        let mut partnered = Estimate { rows: left.rows, is_most };
        for (a, b) in keys {
            let a = self.column(a).and_then(|(of, rows)| Some((of, of.distinct_in(rows)?)));
            let b = self.column(b).and_then(|(of, rows)| Some((of, of.distinct_in(rows)?)));
            let there = |of: &ColumnStatistics| 1.0 - f64::from(of.nulls);
            match (a, b) {
                (Some((a, of_left)), Some((b, of_right))) => {
                    // There are no more values than rows.
                    let of_left = of_left.min(left.rows).max(1.0);
                    let of_right = of_right.min(right.rows).max(1.0);
                    let part = there(a) * there(b) / of_left.max(of_right);
                    pairs = pairs.times(Some(part));
                    let part = there(a) * (of_right / of_left).min(1.0);
                    partnered = partnered.times(Some(part));
                }
                (Some((of, distinct)), None) | (None, Some((of, distinct))) => {
                    let part = there(of) / distinct.max(1.0);
                    pairs = pairs.times(Some(part)).times(None);
                    partnered = partnered.times(None);
                }
                (None, None) => return None,
            }
        }
        Some(match kind {
            JoinKind::Inner => pairs,
            JoinKind::Left => Estimate { rows: pairs.rows.max(left.rows), ..pairs },
            JoinKind::Full => Estimate { rows: pairs.rows.max(left.rows).max(right.rows), ..pairs },
            JoinKind::Semi => partnered,
            JoinKind::Anti if partnered.is_most => Estimate { rows: left.rows, is_most: true },
            JoinKind::Anti => Estimate { rows: left.rows - partnered.rows, ..partnered },
        })
    }

    /// How many groups rows make that are equal in these.
    pub fn groups(&self, rows: Option<Estimate>, keys: &[Expr]) -> Option<Estimate> {
        let rows = rows?;
        if keys.is_empty() {
            return Some(Estimate { rows: 1.0, is_most: false });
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

impl ColumnStatistics {
    /// How many different values there are in so many rows.
    fn distinct_in(&self, rows: f64) -> Option<f64> {
        let distinct = f64::from(self.distinct);
        let distinct = if distinct < 0.0 { -distinct * rows } else { distinct };
        (distinct > 0.0).then_some(distinct)
    }

    /// The part of all rows whose value is among these.
    fn part_of(&self, span: &Span, rows: f64) -> Option<f64> {
        let there = 1.0 - f64::from(self.nulls);
        let part = match span {
            Span::OneOf(keys) => {
                keys.iter().map(|key| self.equal_to(key, rows)).sum::<Option<f64>>()?.min(there)
            }
            Span::Compared(Comparison::Equal, key) => self.equal_to(key, rows)?,
            Span::Compared(Comparison::NotEqual, key) => there - self.equal_to(key, rows)?,
            Span::Compared(Comparison::Less, key) => self.before(key, false),
            Span::Compared(Comparison::LessOrEqual, key) => self.before(key, true),
            Span::Compared(Comparison::Greater, key) => there - self.before(key, true),
            Span::Compared(Comparison::GreaterOrEqual, key) => there - self.before(key, false),
        };
        Some(part.clamp(0.0, 1.0))
    }

    /// The part of the rows whose values are neither NULL nor common ones.
    fn others(&self) -> f64 {
        let common: f64 = self.common.iter().map(|(_, part)| f64::from(*part)).sum();
        (1.0 - f64::from(self.nulls) - common).max(0.0)
    }

    /// The part of the rows that have a value.
    fn equal_to(&self, key: &[u8], rows: f64) -> Option<f64> {
        if let Some((_, part)) = self.common.iter().find(|(of, _)| of.key == key) {
            return Some((*part).into());
        }
        if self.bounds.is_empty() {
            // All others are too few to be told, or there are none.
            return (!self.common.is_empty() || self.distinct != 0.0).then(|| self.others());
        }
        let is_inside = self.bounds.first().is_some_and(|first| first.key.as_slice() <= key)
            && self.bounds.last().is_some_and(|last| key <= last.key.as_slice());
        if !is_inside {
            return Some(0.0);
        }
        let others = self.distinct_in(rows)? - self.common.len() as f64;
        Some(self.others() / others.max(1.0))
    }

    /// The part of the rows whose values come before one, or are that one.
    fn before(&self, key: &[u8], is_included: bool) -> f64 {
        let comes_before = |of: &[u8]| if is_included { of <= key } else { of < key };
        let common = self.common.iter().filter(|(of, _)| comes_before(&of.key));
        let common: f64 = common.map(|(_, part)| f64::from(*part)).sum();
        let behind = self.bounds.partition_point(|bound| comes_before(&bound.key));
        let (Some(low), Some(high)) =
            (behind.checked_sub(1).and_then(|at| self.bounds.get(at)), self.bounds.get(behind))
        else {
            let is_behind_all = behind > 0;
            return common + if is_behind_all { self.others() } else { 0.0 };
        };
        let within = place_between(key, (&low.key, &high.key));
        let parts = (self.bounds.len() - 1) as f64;
        common + self.others() * ((behind - 1) as f64 + within) / parts
    }
}

/// How far a key is on the way from one to another, from 0 to 1: keys sort as values do, so the bytes in which they
/// differ first are about as far apart as these.
fn place_between(key: &[u8], (low, high): (&[u8], &[u8])) -> f64 {
    let same = low.iter().zip(high).take_while(|(a, b)| a == b).count();
    let number = |key: &[u8]| {
        let bytes = key.iter().skip(same).copied().chain(std::iter::repeat(0)).take(8);
        bytes.fold(0.0, |number, byte| number * 256.0 + f64::from(byte))
    };
    let (low, high) = (number(low), number(high));
    if high > low { ((number(key) - low) / (high - low)).clamp(0.0, 1.0) } else { 0.5 }
}
