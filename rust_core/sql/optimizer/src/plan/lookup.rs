//! Plans the key feeds of joins: which scan gets the keys of the other side, and by which index it
//! can look them up. Costs are those of `path`.

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_catalog::equality::{is_equality, same_keys};
use phantom_catalog::{Index, Table};
use phantom_functions::encode_key_column;
use phantom_ir::bound::{Expr, ExprKind, JoinKind, Query};
use phantom_text::collator::Collator;
use phantom_types::TypeId;
use phantom_types::codec::comparison::KeySupport;

use super::partitions::{JoinPruning, partition_arms};
use super::{Join, Plan, RuntimeFilter, ScanPlan};
use crate::estimate::{Estimator, plain_column};
use crate::path::{Finder, GET, SEEK};

/// The rows per key that are assumed without statistics.
const ROWS_PER_KEY: f64 = 10.0;
/// A smaller table is scanned without a feed.
const FED_ROWS_MIN: f64 = 500.0;

/// A way to find a table's rows from the keys of a join.
#[derive(Debug)]
pub struct Lookup {
    /// The table, or the relation of one of its indexes.
    pub relation: Arc<Table>,
    /// Whether `relation` is an index.
    pub is_index: bool,
    /// The values of the leading key columns.
    pub parts: Vec<KeyPart>,
    /// Whether they make up a whole unique key.
    pub is_unique: bool,
    /// Whether any one row of each key is enough.
    pub needs_one_row: bool,
    /// The cost of one key, with its rows.
    pub key_cost: f64,
}

/// The source of a key column's value.
#[derive(Debug)]
pub enum KeyPart {
    /// The feed's column at this position, and the key's collator.
    Fed(usize, Option<&'static Collator>),
    /// An encoded value that a condition of the scan demands.
    Constant(Vec<u8>),
}

impl Lookup {
    /// The cheapest look-up of a table's rows, given values for the columns `fed`.
    pub fn best(scan: &ScanPlan<'_>, fed: &[u16], estimator: &Estimator<'_>) -> Option<Self> {
        let (relation, conditions) = (scan.relation, scan.conditions.as_slice());
        let table = estimator.tables.get(usize::from(relation))?;
        let by = |(index, key): (Option<&Index>, Vec<u16>)| {
            // Find the key's prefix of fed or constant columns. At least one must be fed.
            let mut collators = index.into_iter().flat_map(|index| index.collators(table));
            let part = |attnum: &u16| {
                let collator = collators.next().flatten();
                match fed.iter().position(|column| column == attnum) {
                    Some(at) => Some(KeyPart::Fed(at, collator)),
                    None => constant_of((relation, *attnum), collator, conditions, estimator)
                        .map(KeyPart::Constant),
                }
            };
            let is_searchable = |attnum: &&u16| {
                table.column(**attnum).is_some_and(|column| {
                    estimator.compiler.key_support(column.ty) >= KeySupport::Equality
                })
            };
            let parts: Vec<KeyPart> =
                key.iter().take_while(is_searchable).map_while(part).collect();
            parts.iter().find(|part| matches!(part, KeyPart::Fed(..)))?;
            let finder = Finder { table, relation, conditions, estimator };
            index.is_none_or(|index| finder.is_covered_by(index, fed)).then_some(())?;

            // Estimate one look-up. Through an index, each row costs an extra read.
            let prefix = key.get(..parts.len())?;
            let is_unique = prefix.len() == key.len() && index.is_none_or(|index| index.is_unique);
            let rows = estimator.rows_per_value(relation, prefix).unwrap_or(ROWS_PER_KEY);
            let seeks = seeks(table, prefix) * SEEK;
            let key_cost = match (index, is_unique) {
                (None, true) => GET,
                (Some(_), true) => 2.0 * GET,
                (None, false) => seeks + rows,
                (Some(_), false) => seeks + rows * GET,
            };
            let relation =
                index.map_or_else(|| Arc::clone(table), |index| index.relation(table).into());
            Some(Self {
                relation,
                is_index: index.is_some(),
                parts,
                is_unique,
                needs_one_row: false,
                key_cost,
            })
        };

        // The candidates are the primary key and the ordered indexes.
        let indexes = table.indexes.iter().filter(|index| index.method.is_ordered());
        let indexes = indexes.map(|index| (Some(index), index.columns().collect()));
        let keys = [(None, table.primary_key.clone())].into_iter().chain(indexes);
        keys.filter_map(by).min_by(|a, b| a.key_cost.total_cmp(&b.key_cost))
    }

    /// Makes the look-up stop at the first row of each key, for a join that only tests existence. This is
    /// valid only if every row that the look-up finds has the `fed` values.
    fn stop_at_first_rows(&mut self, table: &Table, fed: &[u16]) {
        let is_exact = |(position, attnum): (usize, &u16)| {
            self.parts.iter().any(|part| matches!(part, KeyPart::Fed(at, None) if *at == position))
                && table.column(*attnum).is_some_and(|column| {
                    column.ty.is_integer()
                        || matches!(column.ty, TypeId::TEXT | TypeId::VARCHAR | TypeId::UUID)
                })
        };
        if !self.is_unique && fed.iter().enumerate().all(is_exact) {
            self.needs_one_row = true;
            // A common key ends at the first shard, and an absent one at the last.
            self.key_cost = self.key_cost.min(seeks(table, fed).sqrt() * SEEK + GET);
        }
    }
}

/// The number of read shards that may have rows with given values in these columns.
fn seeks(table: &Table, columns: &[u16]) -> f64 {
    let spread = table.sharding().filter(|sharding| !columns.contains(&sharding.column));
    spread.map_or(1.0, |_| table.read_sets().map(|_| 1.0).sum())
}

/// The encoded value that a condition demands of a column.
fn constant_of(
    (relation, attnum): (u16, u16),
    collator: Option<&Collator>,
    conditions: &[&Expr],
    estimator: &Estimator<'_>,
) -> Option<Vec<u8>> {
    conditions.iter().find_map(|condition| {
        let ExprKind::Call(procedure, sides) = &condition.kind else { return None };
        let [a, b] = sides.as_slice() else { return None };
        let is_column = |(column, _): &(&Expr, &Expr)| column_of(column, relation) == Some(attnum);
        let (_, value) = [(a, b), (b, a)].into_iter().find(is_column)?;
        (is_equality(*procedure) && same_keys(a.ty, b.ty)).then_some(())?;
        let mut key = Vec::new();
        encode_key_column(&estimator.compiler.constant(value)?, collator, &mut key);
        Some(key)
    })
}

/// The column number, if an expression is a plain column of `relation`.
pub fn column_of(expr: &Expr, relation: u16) -> Option<u16> {
    plain_column(expr).filter(|(of, _)| *of == relation).map(|(_, attnum)| attnum)
}

/// The feed that takes the keys of a lookup join's outer rows to its inner scan, if that has an
/// index for them.
pub(super) fn inner_feed(join: &Join<'_>, estimator: &Estimator<'_>) -> Option<RuntimeFilter> {
    let scan = join.right.as_scan()?;
    // The keys of the outer rows are evaluated twice.
    join.keys.iter().all(|(key, _)| !key.may_be_volatile()).then_some(())?;
    let keys = join.keys.iter().enumerate();
    let columns = keys.filter_map(|(at, (_, key))| Some((at, column_of(key, scan.relation)?)));
    let (positions, columns): (Vec<usize>, Vec<u16>) = columns.unzip();
    let lookup = Lookup::best(scan, &columns, estimator)?;
    let cost = scan.access.cost + join.built_rows.unwrap_or(0.0);
    Some(RuntimeFilter::new(positions, columns, Some(lookup), cost, Some(1.0)))
}

/// Connects each join that drops unmatched probing rows to the scans from which its keys come.
pub(super) fn add_feeds(plan: &mut Plan<'_>, estimator: &Estimator<'_>) {
    match plan {
        Plan::OneRow | Plan::Scan(_) | Plan::Extremes(_) | Plan::Derived(_) => {}
        Plan::Filter { input, .. } | Plan::Each { input, .. } => add_feeds(input, estimator),
        Plan::Join(join) => {
            add_feeds(&mut join.left, estimator);
            add_feeds(&mut join.right, estimator);
            let drops_unmatched =
                join.is_swapped || matches!(join.kind, JoinKind::Inner | JoinKind::Semi);
            if !drops_unmatched || join.order.is_some() {
                return;
            }

            let tests_existence = join.is_swapped
                && matches!(join.kind, JoinKind::Semi | JoinKind::Anti)
                && join.residual.is_empty()
                && matches!(&join.left, Plan::Scan(scan) if scan.conditions.is_empty() && scan.late.is_empty());

            // Group the keys that are plain columns by their table.
            let mut by_relation = Map::<u16, (Vec<usize>, Vec<u16>)>::new();
            for (at, (key, _)) in join.keys.iter().enumerate() {
                let Some((relation, attnum)) = plain_column(key) else { continue };
                let (positions, columns) = by_relation.entry(relation).or_default();
                positions.push(at);
                columns.push(attnum);
            }

            // Only a large table is worth a feed.
            for (relation, (positions, columns)) in by_relation {
                let arms = arms_in(&join.left, relation, estimator);
                if let Some(pruning) = JoinPruning::of(arms, &columns, estimator.tables) {
                    let mut feed =
                        RuntimeFilter::new(positions.clone(), columns.clone(), None, 0.0, None);
                    feed.partition = Some(relation);
                    feed.pruning = Some(pruning);
                    join.feeds.push(Arc::new(feed));
                }
                for arm in arms {
                    join.feeds
                        .extend(partition_feed(arm, &positions, &columns, estimator).map(Arc::new));
                }
                if estimator.table_rows(relation).is_none_or(|rows| rows < FED_ROWS_MIN) {
                    continue;
                }
                let Some(scan) = scan_in(&mut join.left, relation) else { continue };
                let cost = scan.access.cost;
                let mut lookup = Lookup::best(scan, &columns, estimator);
                if let Some(lookup) =
                    lookup.as_mut().filter(|_| tests_existence && columns.len() == join.keys.len())
                {
                    lookup.stop_at_first_rows(&estimator.tables[usize::from(relation)], &columns);
                }
                let feed =
                    Arc::new(RuntimeFilter::new(positions, columns, lookup, cost, join.built_rows));
                scan.feeds.push(Arc::clone(&feed));
                join.feeds.push(feed);
            }
        }
    }
}

/// The queries of a relation that is a UNION ALL of partitions.
fn arms_in<'q>(plan: &Plan<'q>, wanted: u16, estimator: &Estimator<'_>) -> &'q [Query] {
    match plan {
        Plan::Derived(derived) if derived.relation == wanted => {
            partition_arms(derived, estimator.tables)
        }
        Plan::Filter { input, .. } => arms_in(input, wanted, estimator),
        _ => &[],
    }
}

/// The feed for a query that only scans a large partition. `columns` are those of its result.
fn partition_feed(
    arm: &Query,
    positions: &[usize],
    columns: &[u16],
    estimator: &Estimator<'_>,
) -> Option<RuntimeFilter> {
    let relation = arm.only_table()?;
    let is_scan = arm.windows.is_empty()
        && !arm.distinct
        && arm.sort.is_empty()
        && arm.limit.is_none()
        && arm.offset.is_none();

    if !is_scan || estimator.table_rows(relation)? < FED_ROWS_MIN {
        return None;
    }

    let scanned =
        |at: &u16| column_of(&arm.targets.get(usize::from(*at).checked_sub(1)?)?.expr, relation);
    let columns = columns.iter().map(scanned).collect::<Option<Vec<_>>>()?;
    let plan = super::plan(arm, None, estimator).ok()?;
    let scan = plan.as_scan()?;
    let lookup = Lookup::best(scan, &columns, estimator)?;
    let mut feed =
        RuntimeFilter::new(positions.to_vec(), columns, Some(lookup), scan.access.cost, None);
    feed.partition = Some(relation);
    Some(feed)
}

/// The scan of a relation. It may be on the nullable side of an outer join: if a feed drops its row,
/// that join pads with NULLs instead, and these match no key either.
fn scan_in<'p, 'q>(plan: &'p mut Plan<'q>, wanted: u16) -> Option<&'p mut ScanPlan<'q>> {
    match plan {
        Plan::Scan(scan) => (scan.relation == wanted).then_some(scan),
        Plan::OneRow | Plan::Extremes(_) | Plan::Derived(_) => None,
        Plan::Filter { input, .. } | Plan::Each { input, .. } => scan_in(input, wanted),
        Plan::Join(join) => {
            scan_in(&mut join.left, wanted).or_else(|| scan_in(&mut join.right, wanted))
        }
    }
}
