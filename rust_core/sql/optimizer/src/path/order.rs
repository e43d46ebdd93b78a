//! The rows that a query needs first, and how a key can yield them in that order.
//!
//! Keys are stored ascending with NULLs last, regardless of CREATE INDEX, and can be scanned
//! backward. If ORDER BY puts NULLs elsewhere, they are read before or after the rest. If it changes
//! direction, each group of equal leading columns is read against the direction of the groups.
#![expect(clippy::cast_precision_loss, reason = "the number of rows is an estimate")]

use phantom_base::sync::{Arc, AtomicBool, AtomicUsize, Ordering};
use phantom_catalog::equality::same_keys;
use phantom_ir::bound::{Expr, ExprKind, Query, SortKey};
use phantom_ir::program::Source;
use phantom_types::codec::comparison::KeySupport;
use phantom_types::{BATCH_ROWS, Datum, TypeId};

use super::choose::Scope;
use super::restriction::Restriction;
use super::span::{Place, Span, encoded};
use super::{Direction, Part, leading};
use crate::estimate::{Estimator, UNKNOWN_GROUP_ROWS, plain_column};

/// The first rows of FROM and WHERE, after which a LIMIT is expected to stop reading.
#[derive(Clone, Debug)]
pub struct RowGoal<'q> {
    /// Their order, over the columns of FROM. It is a prefix of ORDER BY, or empty for any order.
    pub order: Vec<(&'q Expr, SortKey)>,
    /// Their number.
    pub rows: f64,
    /// Whether they are the rows that the query returns, and fit one batch.
    pub is_top: bool,
    /// Receives the order that the scan achieves.
    pub presorted: Presorted,
}

impl<'q> RowGoal<'q> {
    /// The first `rows` rows in an order.
    pub fn new(order: Vec<(&'q Expr, SortKey)>, rows: f64) -> Self {
        Self { order, rows, is_top: false, presorted: Presorted::default() }
    }

    /// The rows that a query needs; `None` if it needs all.
    pub fn of(query: &'q Query, estimator: &Estimator<'_>) -> Option<Self> {
        let count = |expr: &Expr| estimator.compiler.constant(expr)?.as_i64();
        let rows = count(query.limit.as_ref()?)? as f64;
        let rows = (rows + query.offset.as_ref().and_then(count).unwrap_or(0) as f64).max(1.0);
        let order: Vec<_> = query.sort.iter().map_while(|key| input_key(query, *key)).collect();
        let can_stop = query.grouping.as_ref().is_none_or(|grouping| {
            !order.is_empty() && grouping.having.is_none() && !query.distinct
        });
        if !can_stop || !query.windows.is_empty() || order.is_empty() != query.sort.is_empty() {
            return None;
        }
        if query.grouping.is_some() || query.distinct {
            let rows = rows * rows_per_value(&order, estimator).unwrap_or(UNKNOWN_GROUP_ROWS);
            return Some(Self::new(order, rows));
        }
        let is_top = !query.with_ties && rows < BATCH_ROWS as f64;
        Some(Self { is_top, ..Self::new(order, rows) })
    }

    /// The same order, for another number of rows.
    #[must_use]
    pub fn times(&self, factor: f64) -> Self {
        Self { rows: (self.rows * factor).max(1.0), is_top: false, ..self.clone() }
    }
}

/// A sort key as an expression over the columns of FROM.
fn input_key(query: &Query, key: SortKey) -> Option<(&Expr, SortKey)> {
    let target = &query.targets.get(usize::from(key.target))?.expr;
    let expr = match (&query.grouping, &target.kind) {
        (None, _) => target,
        (Some(grouping), ExprKind::GroupKey(at)) => grouping.keys.get(usize::from(*at))?,
        (Some(_), _) => return None,
    };
    // Groups are counted on a second evaluation of their keys.
    let is_column = |source: &Source| matches!(source, Source::Column(..));
    let is_repeatable = || !expr.may_be_volatile() && Source::of_all([expr]).iter().all(is_column);
    (query.grouping.is_none() && !query.distinct || is_repeatable()).then_some((expr, key))
}

/// The rows of the first key's table that have one value in the leading keys.
fn rows_per_value(order: &[(&Expr, SortKey)], estimator: &Estimator<'_>) -> Option<f64> {
    let (relation, _) = plain_column(order.first()?.0)?;
    let columns = order.iter().map_while(|(expr, _)| plain_column(expr));
    let own = columns.map_while(|(of, attnum)| (of == relation).then_some(attnum));
    estimator.rows_per_value(relation, &own.collect::<Vec<_>>())
}

/// The number of leading sort keys by which the rows of a scan are ordered. It may shrink while the
/// scan runs, but later rows never sort before earlier ones on the keys that held then.
#[derive(Clone, Debug, Default)]
pub struct Presorted(Arc<SortInput>);

/// The state that a scan shares with the sort above it.
#[derive(Debug, Default)]
struct SortInput {
    keys: AtomicUsize,
    is_withdrawn: AtomicBool,
    rows: AtomicUsize,
}

impl Presorted {
    /// The number of presorted keys.
    pub fn keys(&self) -> usize {
        let keys = self.0.keys.load(Ordering::Relaxed);
        if self.0.is_withdrawn.load(Ordering::Relaxed) { 0 } else { keys }
    }

    /// Reports by how many leading sort keys the scan's rows are ordered.
    pub fn set(&self, keys: usize) {
        self.0.keys.store(keys, Ordering::Relaxed);
    }

    /// Reports that an operator above the scan no longer keeps the order.
    pub fn withdraw(&self) {
        self.0.is_withdrawn.store(true, Ordering::Relaxed);
    }

    /// Counts rows that have reached the sort, and so have passed all conditions.
    pub fn add_rows(&self, rows: usize) {
        self.0.rows.fetch_add(rows, Ordering::Relaxed);
    }

    /// The number of rows that have reached the sort.
    pub fn rows(&self) -> usize {
        self.0.rows.load(Ordering::Relaxed)
    }
}

/// A way to read a key so that the rows come in a useful order.
pub(super) struct Sorted {
    /// The number of leading sort keys that this order satisfies.
    pub keys: usize,
    /// The number of leading key parts that decide it.
    pub parts: usize,
    is_backward: bool,
    /// The types of the parts before the direction changes, if it does.
    group: Option<Arc<[TypeId]>>,
    are_nulls_apart: bool,
}

impl Sorted {
    /// How to read the allowed keys in the wanted order; `None` if they have no part of it.
    pub fn of(scope: &Scope<'_>, parts: &[Part<'_>], allowed: &Restriction) -> Option<Self> {
        let (table, equal) = (scope.table, allowed.equal);
        let mut sorted =
            Self { keys: 0, parts: equal, is_backward: false, group: None, are_nulls_apart: false };
        let is_repeated =
            |at: &usize| parts.iter().take(*at).any(|part| Some(part) == parts.get(*at));
        for (expr, key) in scope.order {
            if scope.estimator.compiler.key_support(expr.ty) < KeySupport::Order {
                break;
            }
            let is = |part: &Part<'_>| {
                let is_alike = part.ty(table).is_some_and(|ty| same_keys(ty, expr.ty));
                is_alike && part.is(expr, scope.relation)
            };

            // A sort key on a part that is already fixed or sorted needs no further part.
            if !parts.iter().take(sorted.parts).any(is) {
                let at = (sorted.parts..parts.len()).find(|at| !is_repeated(at));
                let next = at.and_then(|at| Some((at, parts.get(at).filter(|part| is(part))?)));
                let Some((at, part)) = next else { break };

                // Only the first unfixed part can have its NULLs read separately.
                let moves_nulls = key.nulls_first != key.descending && part.is_nullable(table);
                if moves_nulls && at != equal {
                    break;
                }

                // That part also sets the direction of the scan.
                if sorted.parts == equal {
                    sorted.is_backward = key.descending;
                }
                if (key.descending != sorted.is_backward) != sorted.group.is_some() {
                    let types = parts.iter().take(at).filter_map(|part| part.ty(table)).collect();
                    if !sorted.turn(types, &allowed.places) {
                        break;
                    }
                }
                (sorted.parts, sorted.are_nulls_apart) =
                    (at + 1, sorted.are_nulls_apart || moves_nulls);
            }
            sorted.keys += 1;
        }
        (sorted.keys > 0).then_some(sorted)
    }

    /// Changes direction after leading parts of these types, if each group lies within one place.
    fn turn(&mut self, group: Arc<[TypeId]>, places: &[Place]) -> bool {
        let has_uncorrelated_from = |(a, b): (&Place, &Place)| {
            leading(&group, b.start()).is_none_or(|first| a.ends_by(first))
        };
        let can_turn = self.group.is_none()
            && places.iter().zip(places.iter().skip(1)).all(has_uncorrelated_from);
        if can_turn {
            self.group = Some(group);
        }
        can_turn
    }

    /// The allowed places in the order of reading, and the direction within each.
    pub fn arrange(self, allowed: Restriction) -> (Vec<Place>, Direction) {
        let (mut places, is_backward) = (allowed.places, self.is_backward);
        if self.are_nulls_apart {
            places = nulls_first(places, &[allowed.prefix, encoded(&Datum::Null)].concat());
        }
        if is_backward {
            places.reverse();
        }
        let direction = match self.group {
            Some(group) => Direction::Mixed { is_backward, group },
            None if is_backward => Direction::Backward,
            None => Direction::Forward,
        };
        (places, direction)
    }
}

/// Moves the keys from `first_null` on to the front.
fn nulls_first(places: Vec<Place>, first_null: &[u8]) -> Vec<Place> {
    let (mut nulls, mut values) = (Vec::new(), Vec::new());
    for place in places {
        match place {
            _ if place.start() >= first_null => nulls.push(place),
            Place::Span(Span { start, end })
                if end.as_deref().is_none_or(|end| end > first_null) =>
            {
                values.push(Place::Span(Span { start, end: Some(first_null.to_vec()) }));
                nulls.push(Place::Span(Span { start: first_null.to_vec(), end }));
            }
            place => values.push(place),
        }
    }
    nulls.extend(values);
    nulls
}
