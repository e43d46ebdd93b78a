//! Compares the paths of a table: its primary key, each index, and unions of those.
//!
//! With statistics, the cheapest path for the wanted rows wins, including any sort. Without them,
//! the path whose conditions are assumed to select the fewest rows wins. At most three are kept:
//!
//! - the best index that the conditions restrict;
//! - the best index in the wanted order;
//! - last, the table itself, within the keys that the conditions allow.
//!
//! A partial index is used only if the scan's conditions imply its predicate (`implied`).
#![expect(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "rows and costs are positive estimates"
)]

use std::cell::Cell;

use phantom_base::sync::Arc;
use phantom_catalog::{ColumnStatistics, Formula, Index, Table};
use phantom_ir::bound::{Expr, ExprKind, IndexFormulas, SortKey, Test};
use phantom_ir::program::Source;
use phantom_types::{BATCH_ROWS, NO_TYPMOD};

use super::cost::{self, GET, OPEN_SELECTIVITY, SORT};
use super::inverted::IndexSearch;
use super::order::{RowGoal, Sorted};
use super::restriction::Restriction;
use super::{Access, Direction, Part, Path, Place, Ranges, Span};
use crate::estimate::{Estimator, has_parameter};
use crate::implied::{Premises, bare};

/// The rows that an index may yield before the scan switches to the next path, unless statistics allow more
/// or fewer.
pub const LOOKED_UP_MAX: usize = 8_192;
/// A scan never abandons an index before the index has yielded this many rows.
const LOOKED_UP_MIN: f64 = 1_024.0;
/// The assumed rows of a table that is too small to have an estimate.
const UNKNOWN_ROWS: f64 = 1_000.0;
/// An index that costs less than this is tried even if the table seems cheaper. Its cost has a limit,
/// whereas the table may have grown since ANALYZE.
const CHEAP: f64 = 2_000.0;
/// A scan that filters rows until it has enough assumes that they are spread evenly, which they often are
/// not. Its cost is therefore multiplied by this factor, and raised by the penalty below.
const EARLY_STOP_FACTOR: f64 = 4.0;
const EARLY_STOP_PENALTY: f64 = 256.0;
/// The most arms of an OR for which a union is tried, and the most such ORs.
const ARMS_MAX: usize = 32;
const UNIONS_MAX: usize = 4;

/// The scan of one table, for which a path is needed.
#[derive(Clone, Copy)]
pub struct Finder<'a> {
    /// The scanned table.
    pub table: &'a Arc<Table>,
    /// The scan's relation number in the statement.
    pub relation: u16,
    /// The scan's conditions. A subquery in a condition stands for a value that is not known yet.
    pub conditions: &'a [&'a Expr],
    /// Estimates the selectivity of conditions.
    pub estimator: &'a Estimator<'a>,
}

impl Finder<'_> {
    /// Chooses the paths, and returns whether they need the value of a subquery. Such paths serve
    /// only for estimates. With `keeps_index`, a restricted index is tried whatever it costs.
    pub fn choose(&self, wanted: Option<&RowGoal<'_>>, keeps_index: bool) -> (Access, bool) {
        if let Some(access) = super::tids::access(self) {
            return (access, true);
        }
        let order = wanted.map_or(&[][..], |wanted| &wanted.order);
        self.in_scope(order, |scope| {
            let access = Choice::new(scope, wanted.map(|wanted| wanted.rows)).access(keeps_index);
            (access, scope.has_late_value.get())
        })
    }

    /// The path through an index, or else the table's own key. `None` if the index lacks rows of the scan.
    pub fn along(&self, index: Option<&Index>, order: &[(&Expr, SortKey)]) -> Option<Path> {
        self.in_scope(order, |scope| {
            index.map_or_else(|| Some(scope.by_table()), |index| scope.by_index(index))
        })
        .map(|candidate| candidate.path)
    }

    fn in_scope<T>(&self, order: &[(&Expr, SortKey)], find: impl Fn(&Scope<'_>) -> T) -> T {
        let has_late_value = Cell::new(false);
        let choose = |relation, conditions: &[&Expr], order: &[(&Expr, SortKey)]| {
            let Self { table, estimator, .. } = *self;
            let (scan, has_late_value) = (self, &has_late_value);
            let scope =
                Scope { table, relation, conditions, order, estimator, scan, has_late_value };
            find(&scope)
        };
        if self.table.has_formulas() {
            let conditions = self.bare_conditions();
            let exprs: Vec<Expr> = order.iter().map(|(expr, _)| self.comparable(expr)).collect();
            let order: Vec<_> =
                exprs.iter().zip(order).map(|(expr, (_, key))| (expr, *key)).collect();
            choose(0, &conditions.iter().collect::<Vec<_>>(), &order)
        } else {
            choose(self.relation, self.conditions, order)
        }
    }

    /// Whether an index has entries for all rows that pass the conditions and have a value in each
    /// of the columns `joined`.
    pub fn is_covered_by(&self, index: &Index, joined: &[u16]) -> bool {
        if self.estimator.is_outdated(self.relation, index.oid) {
            return false;
        }
        if index.condition.is_none() {
            return true;
        }
        let not_null = |attnum: &u16| {
            let kind = ExprKind::Column { relation: 0, attnum: *attnum };
            let column = Expr { kind, ty: self.table.column(*attnum)?.ty, typmod: NO_TYPMOD };
            let is_null = Expr::condition(ExprKind::Is(Test::Null, Box::new(column)));
            Some(Expr::condition(ExprKind::Not(Box::new(is_null))))
        };
        let mut conditions = self.bare_conditions();
        conditions.extend(joined.iter().filter_map(not_null));
        implies_predicate(&conditions.iter().collect::<Vec<_>>(), index, self.estimator)
    }

    /// An expression in the form of an index's. Parameters become constants, so that `j ->> $1` can match `j ->> 'a'`.
    fn comparable(&self, expr: &Expr) -> Expr {
        let mut expr = bare(expr, self.relation);
        if self.estimator.has_values && !self.estimator.are_samples {
            self.put_values(&mut expr);
        }
        expr
    }

    fn put_values(&self, expr: &mut Expr) {
        if matches!(expr.kind, ExprKind::Param(_))
            && let Some(value) = self.estimator.compiler.constant(expr)
        {
            expr.kind = ExprKind::Const(value);
        }
        expr.for_each_operand_mut(&mut |operand| self.put_values(operand));
    }

    fn bare_conditions(&self) -> Vec<Expr> {
        self.conditions.iter().map(|condition| self.comparable(condition)).collect()
    }
}

fn formulas_of<'a>(index: &Index, estimator: &Estimator<'a>) -> Option<&'a IndexFormulas> {
    estimator.formulas.iter().find(|formulas| formulas.index == index.oid)
}

/// Whether conditions over relation 0 imply the predicate of an index, if it has one.
fn implies_predicate(conditions: &[&Expr], index: &Index, estimator: &Estimator<'_>) -> bool {
    let Some(predicate) =
        formulas_of(index, estimator).and_then(|formulas| formulas.condition.as_ref())
    else {
        return index.condition.is_none();
    };
    Premises { conditions, constant: &|value| estimator.compiler.constant(value) }.imply(predicate)
}

/// A scan's conditions and order, in the form in which they are compared with the parts of keys.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub table: &'a Arc<Table>,
    /// The number of the table in `conditions` and `order`.
    pub relation: u16,
    pub conditions: &'a [&'a Expr],
    pub order: &'a [(&'a Expr, SortKey)],
    pub estimator: &'a Estimator<'a>,
    scan: &'a Finder<'a>,
    has_late_value: &'a Cell<bool>,
}

impl Scope<'_> {
    /// Whether an expression has one value for all rows, which is not known yet.
    pub fn is_unknown(&self, value: &Expr) -> bool {
        let is_late = value.has_subquery();
        let is_unknown = (is_late || self.estimator.are_samples && has_parameter(value))
            && !value.reads_columns()
            && !value.may_be_volatile();
        self.has_late_value.set(self.has_late_value.get() || is_late && is_unknown);
        is_unknown
    }

    /// The estimated rows of the table.
    pub fn rows(&self) -> f64 {
        self.estimator.table_rows(self.scan.relation).unwrap_or(UNKNOWN_ROWS)
    }

    pub fn statistics(&self, part: Part<'_>) -> Option<&ColumnStatistics> {
        self.estimator.statistics(self.scan.relation, part.column()?)
    }

    /// The selectivity of a condition on one column, measured on the values in that column's statistics.
    pub fn sampled_part(&self, condition: &Expr) -> Option<f64> {
        // Statistics know the table by its number in the statement.
        let at = self.conditions.iter().position(|other| std::ptr::eq(*other, condition))?;
        let original = self.scan.conditions.get(at).filter(|original| {
            let is_same = std::ptr::eq(**original, condition);
            !original.has_subquery() && (is_same || self.scan.comparable(original) == *condition)
        })?;
        match Vec::from_iter(Source::of_all([*original]))[..] {
            [Source::Column(relation, attnum)] => {
                self.estimator.sampled((relation, attnum), &[original])
            }
            _ => None,
        }
    }

    fn primary_key(&self) -> impl Iterator<Item = Part<'_>> {
        self.table.primary_key.iter().copied().map(Part::Column)
    }

    /// The path through the table's own key.
    fn by_table(&self) -> Candidate {
        let parts: Vec<Part<'_>> = self.primary_key().collect();
        self.candidate(None, &parts)
    }

    /// The paths through the indexes that have all rows of the scan.
    fn by_indexes(&self) -> impl Iterator<Item = Candidate> {
        self.table
            .indexes
            .iter()
            .filter(|index| index.method.has_entries())
            .filter(|index| !self.estimator.is_outdated(self.scan.relation, index.oid))
            .filter_map(|index| self.by_index(index))
    }

    fn by_index(&self, index: &Index) -> Option<Candidate> {
        implies_predicate(self.conditions, index, self.estimator).then_some(())?;
        let formulas = formulas_of(index, self.estimator);
        let mut expressions = formulas.into_iter().flat_map(|formulas| &formulas.expressions);
        let part = |column| match column {
            0 => expressions.next().map(Part::Formula),
            column => Some(Part::Column(column)),
        };
        let parts: Vec<Part<'_>> = index.columns().map(part).collect::<Option<_>>()?;
        if !index.method.is_ordered() {
            return self.by_items(index, parts);
        }
        let keys = parts.iter().zip(index.collators(self.table));
        let mut parts: Vec<_> = keys
            .map(|(part, collator)| {
                collator.map_or(*part, |collator| Part::Collated(part, collator))
            })
            .collect();
        if !index.is_unique {
            parts.extend(self.primary_key());
        }
        Some(self.candidate(Some(index), &parts))
    }

    /// The path through an inverted index, if the conditions require items of it.
    fn by_items(&self, index: &Index, parts: Vec<Part<'_>>) -> Option<Candidate> {
        let keys: Vec<_> = parts.into_iter().zip(index.classes(self.table).ok()?).collect();
        let IndexSearch { search, part, has_tests } = IndexSearch::of(self, &keys)?;
        // A search returns rows in the order of their keys, so it can stand in for a forward scan.
        let table = self.by_table();
        let (rows, part, presorted) = match table.path.of_table()? {
            Ranges { places, direction, .. } if matches!(places[..], [Place::Span(_)]) => {
                let presorted =
                    usize::from(*direction == Direction::Forward) * table.path.presorted;
                (places.clone(), part * table.selectivity, presorted)
            }
            _ => (vec![Place::Span(Span::under(&[]))], part, 0),
        };
        let relation: Arc<Table> = index.relation(self.table).into();
        let reach = cost::SEEK * (search.leaves() * relation.read_sets().count()) as f64;
        let (search, direction) = (Some(Arc::new(search)), Direction::Forward);
        let ranges = Ranges { relation, is_index: true, places: rows, direction, search };
        let path = Path { presorted, ..Path::of(ranges) };
        let (rows, tied) = (part * self.rows() + 1.0, if presorted > 0 { table.tied } else { 0.0 });
        Some(Candidate {
            path,
            selectivity: part,
            rows,
            tied,
            seek_cost: reach,
            row_cost: 1.0 + GET,
            has_tests,
        })
    }

    fn candidate(&self, index: Option<&Index>, parts: &[Part<'_>]) -> Candidate {
        let allowed = Restriction::of(self, parts, index.is_none_or(|index| index.is_unique));
        let relation =
            index.map_or_else(|| Arc::clone(self.table), |index| index.relation(self.table).into());
        let columns =
            |count| parts.iter().take(count).filter_map(|part| part.column()).collect::<Vec<_>>();
        let listed = columns(allowed.listed());

        // Estimate the rows that the path reads.
        let mut part = cost::part_of(self, parts, &allowed);
        if let Some(index) = index.filter(|index| index.condition.is_some()) {
            part *= self.predicate_part(index, &listed);
        }
        // A value that statistics do not know may still have a row.
        let mut rows = part * self.rows() + 1.0;
        if allowed.places.iter().all(|place| matches!(place, Place::Key(_))) {
            rows = allowed.places.len() as f64;
            part = part.min(rows * f64::EPSILON);
        }

        // Estimate the cost of reaching the ranges, and of each row.
        let reach = cost::of_places(&relation, &allowed.places);
        let sorted = Sorted::of(self, parts, &allowed);
        let row_cost = match (index, parts.first(), allowed.places.len()) {
            (None, ..) => 1.0,
            (_, Some(first), 1) if sorted.is_none() => 1.0 + cost::of_ranged_row(self, *first),
            _ => 1.0 + GET,
        };

        // Find how much of the requested order the path provides.
        let presorted = sorted.as_ref().map_or(0, |sorted| sorted.keys);
        let tied = sorted.as_ref().filter(|_| presorted < self.order.len());
        let tied = tied.and_then(|sorted| {
            self.estimator.rows_per_value(self.scan.relation, &columns(sorted.parts))
        });
        let (places, direction) = match sorted {
            Some(sorted) => sorted.arrange(allowed),
            None => (allowed.places, Direction::Any),
        };
        let ranges =
            Ranges { relation, is_index: index.is_some(), places, direction, search: None };
        let path = Path { presorted, columns: listed, ..Path::of(ranges) };
        Candidate {
            path,
            selectivity: part,
            rows,
            tied: tied.unwrap_or(0.0),
            seek_cost: reach,
            row_cost,
            has_tests: false,
        }
    }

    /// The fraction of rows that a partial index has, apart from conditions on the columns `counted`.
    fn predicate_part(&self, index: &Index, counted: &[u16]) -> f64 {
        let columns: Vec<u16> = index.condition.iter().flat_map(Formula::columns).collect();
        let is_read = |source: &Source| matches!(source, Source::Column(_, at) if columns.contains(at) && !counted.contains(at));
        let is_of_predicate = |condition: &&Expr| Source::of_all([*condition]).iter().all(is_read);
        let own: Vec<&Expr> =
            self.scan.conditions.iter().copied().filter(is_of_predicate).collect();
        let rows = self.estimator.scan(self.scan.relation, &own).filter(|rows| !rows.is_guess);
        rows.map_or(OPEN_SELECTIVITY, |rows| rows.rows / self.rows().max(1.0))
    }

    /// The union of the best paths for the arms of an OR, each under the other conditions.
    fn union(&self, arms: &[Expr]) -> Option<Candidate> {
        let is_plain = |condition: &&Expr| !matches!(condition.kind, ExprKind::Or(_));
        let has_statistics = self.estimator.has_statistics(self.scan.relation);
        let rank = |candidate: &Candidate| {
            if has_statistics { candidate.whole_cost() } else { candidate.selectivity }
        };
        let mut union: Option<Candidate> = None;
        for arm in arms {
            let others = self.conditions.iter().copied().filter(is_plain);
            let conditions: Vec<&Expr> = others.chain([arm]).collect();
            let scope = Scope { conditions: &conditions, order: &[], ..*self };
            let all = scope
                .by_indexes()
                .chain([scope.by_table()])
                .filter(|candidate| candidate.selectivity < 1.0);
            let best = all.min_by(|a, b| rank(a).total_cmp(&rank(b)))?;
            match &mut union {
                Some(union) => union.add(best),
                None => union = Some(best),
            }
        }
        union.filter(|union| union.path.ranges.len() > 1)
    }
}

/// A path with its estimates.
struct Candidate {
    path: Path,
    /// The fraction of the table's rows that the path reads, and their number.
    selectivity: f64,
    rows: f64,
    /// The rows that tie on the presorted keys, if further keys decide their order.
    tied: f64,
    /// The cost of reaching all of its places, and the cost of each row.
    seek_cost: f64,
    row_cost: f64,
    /// See `IndexSearch::has_tests`.
    has_tests: bool,
}

impl Candidate {
    fn whole_cost(&self) -> f64 {
        self.seek_cost + self.rows * self.row_cost
    }

    fn is_sorted(&self) -> bool {
        self.path.presorted > 0
    }

    /// Turns this candidate into a union with another path.
    fn add(&mut self, other: Self) {
        self.path.ranges.extend(other.path.ranges);
        self.path.columns.retain(|column| other.path.columns.contains(column));
        (self.selectivity, self.rows) =
            (self.selectivity + other.selectivity, self.rows + other.rows);
        self.has_tests |= other.has_tests;
        (self.seek_cost, self.row_cost) = (self.seek_cost + other.seek_cost, 1.0 + GET);
    }

    /// The candidate's path, which the scan abandons after `rows_max` rows.
    fn limited(self, rows_max: f64) -> Path {
        Path { rows_max: rows_max as usize, ..self.path }
    }
}

/// The candidates of one scan.
struct Choice {
    table: Candidate,
    indexes: Vec<Candidate>,
    costs: Costs,
}

/// The inputs of the cost model that all candidates share.
struct Costs {
    has_statistics: bool,
    /// The wanted rows and the number of their sort keys.
    wanted: Option<f64>,
    sort_keys: usize,
    /// The rows that pass all conditions.
    passing: f64,
}

impl Costs {
    /// The rows that a path is expected to read.
    fn rows(&self, candidate: &Candidate) -> f64 {
        match self.wanted {
            Some(wanted) if candidate.is_sorted() || self.sort_keys == 0 => {
                (candidate.rows * wanted / self.passing + candidate.tied).min(candidate.rows)
            }
            _ => candidate.rows,
        }
    }

    /// The cost of a path, if it stops as early as expected.
    fn early(&self, candidate: &Candidate) -> f64 {
        let first = candidate.seek_cost
            / candidate.path.ranges.iter().map(|ranges| ranges.places.len()).sum::<usize>().max(1)
                as f64;
        let read = self.rows(candidate) / candidate.rows.max(1.0);
        first + (candidate.whole_cost() - first) * read + self.sort(candidate)
    }

    fn sort(&self, candidate: &Candidate) -> f64 {
        if self.sort_keys > 0 && !candidate.is_sorted() { self.passing * SORT } else { 0.0 }
    }

    /// The number of rows after which the scan abandons `index` for the next path, given that path's cost and
    /// whether it is sorted.
    fn rows_max(&self, index: &Candidate, (next_cost, is_next_sorted): (f64, bool)) -> f64 {
        if index.has_tests && (index.is_sorted() || !is_next_sorted) {
            return f64::INFINITY;
        }
        let (break_even_rows, most) = (next_cost / index.row_cost, LOOKED_UP_MAX as f64);
        let wanted = self.wanted.filter(|_| index.is_sorted() || self.sort_keys == 0);
        let least = 2.0 * wanted.unwrap_or(0.0);
        match (self.has_statistics, is_next_sorted) {
            (false, true) => most.max(least),
            (false, false) => break_even_rows.max(most).max(least),
            // A sorted path gets cheaper the more rows pass, so its whole cost does not count.
            (true, true) => {
                break_even_rows.clamp(LOOKED_UP_MIN, most).max(2.0 * self.rows(index)).max(least)
            }
            (true, false) => {
                break_even_rows.max(LOOKED_UP_MIN).max(2.0 * self.rows(index)).max(least)
            }
        }
    }

    /// The figure by which indexes are compared.
    fn rank(&self, candidate: &Candidate) -> f64 {
        if self.has_statistics {
            return self.early(candidate);
        }
        candidate.selectivity / (1.0 + candidate.path.presorted as f64 / 4.0)
    }
}

impl Choice {
    fn new(scope: &Scope<'_>, wanted: Option<f64>) -> Self {
        let (table, mut indexes) = (scope.by_table(), Vec::new());
        if !table.path.is_by_key() {
            indexes.extend(scope.by_indexes());
        }
        if !table.path.is_by_key() && !scope.table.indexes.is_empty() {
            let arms = scope.conditions.iter().filter_map(|condition| match &condition.kind {
                ExprKind::Or(arms) if arms.len() <= ARMS_MAX => Some(arms),
                _ => None,
            });
            indexes.extend(arms.take(UNIONS_MAX).filter_map(|arms| scope.union(arms)));
        }
        let (Finder { relation, conditions, estimator, .. }, sort_keys) =
            (scope.scan, scope.order.len());
        let estimate = wanted.and_then(|_| estimator.scan(*relation, conditions));
        let most = indexes.iter().map(|index| index.rows).fold(table.rows, f64::min);
        let passing = estimate.map_or(most, |estimate| estimate.rows.min(most)).max(1.0);
        let has_statistics = estimator.has_statistics(*relation);
        Self { table, indexes, costs: Costs { has_statistics, wanted, sort_keys, passing } }
    }

    /// Removes and returns the best index that satisfies `is_meant`. The first one wins a tie.
    fn take(&mut self, is_meant: impl Fn(&Candidate) -> bool) -> Option<Candidate> {
        let meant = self.indexes.iter().enumerate().filter(|(_, index)| is_meant(index));
        let best = meant.min_by(|a, b| self.costs.rank(a.1).total_cmp(&self.costs.rank(b.1)));
        let (at, _) = best?;
        Some(self.indexes.remove(at))
    }

    /// The indexes to try before the table, best first.
    fn take_indexes(&mut self, keeps_index: bool) -> Vec<Candidate> {
        let (part, is_sorted) = (self.table.selectivity, self.table.is_sorted());
        let table_cost = self.table.whole_cost() + self.costs.sort(&self.table);
        let has_statistics = self.costs.has_statistics;
        let pays = |costs: &Costs, index: &Candidate| {
            !has_statistics || keeps_index || costs.early(index) < table_cost.max(CHEAP)
        };
        // The selectivities of equal conditions may differ by rounding.
        let by_value = self
            .take(|index| index.selectivity < part * 0.999)
            .filter(|index| pays(&self.costs, index));
        let presorted = by_value
            .as_ref()
            .map_or(0, |index| index.path.presorted)
            .max(self.table.path.presorted);
        let by_order = self.take(|index| {
            index.path.presorted > presorted
                && (has_statistics || index.selectivity <= part * 1.001)
        });
        // If the restricted index yields too many rows, the ordered one finds enough of them soon.
        let by_order = by_order.filter(|index| {
            let is_as_narrow = index.selectivity <= part * 1.001;
            let is_cheaper = self.costs.early(index) < table_cost;
            is_as_narrow && (by_value.is_some() && !is_sorted || pays(&self.costs, index))
                || is_cheaper
        });
        let mut both: Vec<Candidate> = by_value.into_iter().chain(by_order).collect();
        if has_statistics {
            both.sort_by(|a, b| self.costs.early(a).total_cmp(&self.costs.early(b)));
        }
        both
    }

    fn access(mut self, keeps_index: bool) -> Access {
        if self.indexes.iter().any(|index| index.rows == 0.0) {
            let table = self.table.path.of_table().expect("the path scans the table");
            return Access::only(Ranges::of_keys(&table.relation, Vec::new()));
        }

        // Estimate the result's size, and the cost of the best path.
        let is_estimated =
            |candidate: &&Candidate| self.costs.has_statistics || candidate.path.is_by_key();
        let estimated = self.indexes.iter().chain([&self.table]).filter(is_estimated);
        let rows = estimated.map(|candidate| candidate.rows).fold(f64::INFINITY, f64::min);
        let indexes = self.take_indexes(keeps_index);
        let Self { table, costs, .. } = self;
        let table_cost = table.whole_cost() + costs.sort(&table);
        let mut cost =
            indexes.first().map_or_else(|| costs.early(&table), |index| costs.early(index));

        // Try a bounded table scan first if it is likely to end early.
        let mut paths = Vec::with_capacity(indexes.len() + 2);
        let hopeful = costs.early(&table) * EARLY_STOP_FACTOR + EARLY_STOP_PENALTY;
        let direction = table.path.of_table().map(|ranges| &ranges.direction);
        let can_resume = matches!(direction, Some(Direction::Forward | Direction::Backward));
        if costs.has_statistics && can_resume && !indexes.is_empty() && hopeful < cost {
            paths.push(Path { rows_max: cost as usize, ..table.path.clone() });
            cost = costs.early(&table);
        }

        // Each index gets a row limit, beyond which the next path takes over. The table comes last.
        let mut indexes = indexes.into_iter().peekable();
        while let Some(index) = indexes.next() {
            let next = indexes.peek().map(|next| (costs.early(next), next.is_sorted()));
            let next = next.unwrap_or((table_cost, table.is_sorted()));
            let rows_max = costs.rows_max(&index, next);
            paths.push(index.limited(rows_max));
        }
        paths.push(table.path);
        // One more row shows that the last group of ties has ended.
        let has_ties = paths.first().is_some_and(|path| path.presorted < costs.sort_keys);
        let first_rows = costs.wanted.map_or(BATCH_ROWS, |rows| {
            (rows.ceil() as usize).saturating_add(has_ties.into()).min(BATCH_ROWS)
        });
        Access { paths, cost: cost.min(table_cost), rows, first_rows }
    }
}
