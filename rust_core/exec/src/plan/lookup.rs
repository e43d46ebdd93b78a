//! Plans the key feeds of hash joins: which scan gets the keys of a built side, and by which index
//! it can look them up. Costs are those of `search`.

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_query::bound::{Expr, ExprKind, JoinKind};
use phantom_query::catalog::{Index, Table};
use phantom_query::equality::{is_equality, same_keys};
use phantom_types::codec;

use super::Plan;
use crate::estimate::{Estimator, plain_column};
use crate::plan::KeyFeed;
use crate::program::{Shape, Source};

/// The cost of reading one row by its key.
pub(crate) const GET: f64 = 16.0;
/// The cost of opening a range of keys in one shard.
const SEEK: f64 = 20.0;
/// The rows per key that are assumed without statistics.
const ROWS_PER_KEY: f64 = 10.0;
/// A smaller table is scanned without a feed.
const FED_ROWS_MIN: f64 = 500.0;

/// A way to find a table's rows from the keys of a join.
#[derive(Debug)]
pub(crate) struct Lookup {
    /// The index's relation; `None` is the primary key.
    pub index: Option<Arc<Table>>,
    /// The values of the leading key columns.
    pub parts: Vec<KeyPart>,
    /// Whether they make up a whole unique key.
    pub is_unique: bool,
    /// The cost of one key, with its rows.
    pub key_cost: f64,
}

/// The source of a key column's value.
#[derive(Debug)]
pub(crate) enum KeyPart {
    /// The feed's column at this position.
    Fed(usize),
    /// An encoded value that a condition of the scan demands.
    Constant(Vec<u8>),
}

impl Lookup {
    /// The cheapest look-up of a table's rows, given values for the columns `fed`.
    pub fn best(
        relation: u16,
        conditions: &[&Expr],
        fed: &[u16],
        with: &Estimator<'_>,
    ) -> Option<Self> {
        let table = with.tables.get(usize::from(relation))?;
        let by = |(index, key): (Option<&Index>, Vec<u16>)| {
            let part = |attnum: &u16| match fed.iter().position(|column| column == attnum) {
                Some(at) => Some(KeyPart::Fed(at)),
                None => constant_of((relation, *attnum), conditions, with).map(KeyPart::Constant),
            };
            let parts: Vec<KeyPart> = key.iter().map_while(part).collect();
            parts.iter().find(|part| matches!(part, KeyPart::Fed(_)))?;
            let prefix = key.get(..parts.len())?;
            let is_unique = prefix.len() == key.len() && index.is_none_or(|it| it.is_unique);
            let rows = with.rows_per_value(relation, prefix).unwrap_or(ROWS_PER_KEY);
            let seeks = seeks(table, prefix) * SEEK;
            let key_cost = match (index, is_unique) {
                (None, true) => GET,
                (Some(_), true) => 2.0 * GET,
                (None, false) => seeks + rows,
                (Some(_), false) => seeks + rows * GET,
            };
            let index = index.map(|index| Arc::new(index.relation(table)));
            Some(Self { index, parts, is_unique, key_cost })
        };
        keys_of(table).filter_map(by).min_by(|a, b| a.key_cost.total_cmp(&b.key_cost))
    }
}

/// The columns of the primary key, and of each index that is complete in every shard.
fn keys_of(table: &Table) -> impl Iterator<Item = (Option<&Index>, Vec<u16>)> {
    let is_usable = |index: &&Index| {
        let has = |column| index.columns().any(|own| own == column);
        let is_global = index.is_unique && table.sharding().is_some_and(|it| !has(it.column));
        index.is_plain() && index.hnsw.is_none() && !is_global
    };
    let indexes = table.indexes.iter().filter(is_usable);
    let indexes = indexes.map(|index| (Some(index), index.columns().collect()));
    [(None, table.primary_key.clone())].into_iter().chain(indexes)
}

/// The number of read shards that may have rows with given values in these columns.
fn seeks(table: &Table, columns: &[u16]) -> f64 {
    let spread = table.sharding().filter(|sharding| !columns.contains(&sharding.column));
    spread.map_or(1.0, |_| table.read_sets().map(|_| 1.0).sum())
}

/// The encoded value that a condition demands of a column.
fn constant_of(
    (relation, attnum): (u16, u16),
    conditions: &[&Expr],
    with: &Estimator<'_>,
) -> Option<Vec<u8>> {
    conditions.iter().find_map(|condition| {
        let ExprKind::Call(procedure, sides) = &condition.kind else { return None };
        let [a, b] = sides.as_slice() else { return None };
        let is_it = |(column, _): &(&Expr, &Expr)| column_of(column, relation) == Some(attnum);
        let (_, value) = [(a, b), (b, a)].into_iter().find(is_it)?;
        (is_equality(*procedure) && same_keys(a.ty, b.ty)).then_some(())?;
        let program = with.compiler.compile(value, &Shape::default()).ok()?;
        let mut key = Vec::new();
        codec::key::encode_column(program.constant()?, &mut key);
        Some(key)
    })
}

/// The column number, if an expression is a plain column of `relation`.
pub(crate) fn column_of(expr: &Expr, relation: u16) -> Option<u16> {
    plain_column(expr).filter(|(of, _)| *of == relation).map(|(_, attnum)| attnum)
}

/// The cost of a scan by its own conditions.
pub(super) fn scan_cost(relation: u16, conditions: &[&Expr], with: &Estimator<'_>) -> f64 {
    let all = with.table_rows(relation).unwrap_or(1.0);
    let by = |(index, key): (Option<&Index>, Vec<u16>)| {
        let first = Source::Column(relation, *key.first()?);
        let is_bound = |it: &&Expr| Source::of_all([*it]).iter().eq([&first]) && with.is_bound(it);
        let bounds: Vec<&Expr> = conditions.iter().copied().filter(is_bound).collect();
        let rows = with.scan(relation, &bounds)?.rows;
        Some(SEEK + if index.is_some() { rows * GET } else { rows })
    };
    let tables = with.tables.get(usize::from(relation)).into_iter();
    tables.flat_map(|table| keys_of(table)).filter_map(by).fold(all, f64::min)
}

/// Connects each join that drops unmatched probing rows to the scans from which its keys come.
pub(super) fn add_feeds(plan: &mut Plan<'_>, with: &Estimator<'_>) {
    match plan {
        Plan::OneRow | Plan::Scan { .. } | Plan::Derived(_) => {}
        Plan::Filter { input, .. } | Plan::Each { input, .. } => add_feeds(input, with),
        Plan::Join(join) => {
            add_feeds(&mut join.left, with);
            add_feeds(&mut join.right, with);
            if !join.is_turned && !matches!(join.kind, JoinKind::Inner | JoinKind::Semi) {
                return;
            }
            let mut by_relation = Map::<u16, (Vec<usize>, Vec<u16>)>::new();
            for (at, (key, _)) in join.keys.iter().enumerate() {
                let Some((relation, attnum)) = plain_column(key) else { continue };
                let (positions, columns) = by_relation.entry(relation).or_default();
                positions.push(at);
                columns.push(attnum);
            }
            for (relation, (positions, columns)) in by_relation {
                if with.table_rows(relation).is_none_or(|rows| rows < FED_ROWS_MIN) {
                    continue;
                }
                let Some(Plan::Scan { conditions, feeds, .. }) = scan_in(&mut join.left, relation)
                else {
                    continue;
                };
                let lookup = Lookup::best(relation, conditions, &columns, with);
                let cost = scan_cost(relation, conditions, with);
                let feed =
                    Arc::new(KeyFeed::new(positions, columns, lookup, cost, join.built_rows));
                feeds.push(Arc::clone(&feed));
                join.feeds.push(feed);
            }
        }
    }
}

/// The scan of a relation. It may be on the nullable side of an outer join: if a feed drops its row,
/// that join pads with NULLs instead, and these match no key either.
fn scan_in<'p, 'q>(plan: &'p mut Plan<'q>, wanted: u16) -> Option<&'p mut Plan<'q>> {
    match plan {
        Plan::Scan { relation, .. } => (*relation == wanted).then_some(plan),
        Plan::OneRow | Plan::Derived(_) => None,
        Plan::Filter { input, .. } | Plan::Each { input, .. } => scan_in(input, wanted),
        Plan::Join(join) => {
            scan_in(&mut join.left, wanted).or_else(|| scan_in(&mut join.right, wanted))
        }
    }
}
