//! The fraction of a table that a restriction selects, and the units of cost. A cost of 1 is the time to scan
//! one row.
#![expect(clippy::cast_precision_loss, reason = "costs are estimates")]

use phantom_catalog::{ColumnStatistics, Table};
use phantom_types::{TypeId, codec};

use super::Part;
use super::choose::Scope;
use super::restriction::Restriction;
use super::span::{Interval, Place, Span, Values};

/// The cost of reading one row by its key.
pub const GET: f64 = 16.0;
/// The cost of opening a range of keys in one shard.
pub(crate) const SEEK: f64 = 20.0;
/// The cost of passing one row through a sort that keeps only the first rows.
pub(crate) const SORT: f64 = 1.0;
/// The cost of a row whose neighbours in an index are its neighbours in the table too.
const CLUSTERED_GET: f64 = 3.0;

/// Without statistics, the assumed selectivities of one value, of a range with two bounds, and of a range
/// with one bound or of a common value.
const POINT_SELECTIVITY: f64 = 0.001;
const BOUNDED_SELECTIVITY: f64 = 0.005;
pub(super) const OPEN_SELECTIVITY: f64 = 0.03;

/// The fraction of a table's rows that a restriction of a key with these parts allows.
pub(super) fn part_of(scope: &Scope<'_>, parts: &[Part<'_>], allowed: &Restriction) -> f64 {
    let of_column = |(at, (part, values)): (usize, (&Part<'_>, &Values))| {
        if parts.iter().take(at).any(|earlier| earlier == part) {
            return 1.0;
        }
        let statistics = scope.statistics(*part).map(|column| (column, scope.rows()));
        let is_bool = part.ty(scope.table) == Some(TypeId::BOOL);
        let of = |interval| {
            // Statistics hold values, not sort keys.
            let is_generic = values.is_generic || matches!(part, Part::Collated(..));
            let known =
                statistics.and_then(|statistics| estimated(statistics, interval, is_generic));
            known.unwrap_or_else(|| assumed(interval, is_bool))
        };
        values.intervals.iter().map(of).sum::<f64>().min(1.0)
    };
    let of_region =
        |region: &Vec<Values>| parts.iter().zip(region).enumerate().map(of_column).product::<f64>();
    allowed.regions.iter().map(of_region).sum::<f64>().min(1.0)
}

fn estimated(
    (column, rows): (&ColumnStatistics, f64),
    interval: &Interval,
    is_generic: bool,
) -> Option<f64> {
    let (Span { start, end }, nulls) = (&interval.span, f64::from(column.nulls));
    if !interval.is_point {
        let to = end.as_ref().map_or(1.0, |end| column.before(end, false));
        return (!is_generic).then(|| (to - column.before(start, false)).max(0.0));
    }
    if codec::key::is_null(start) {
        return Some(nulls);
    }
    let average = (1.0 - nulls) / column.distinct_in(rows)?.max(1.0);
    if is_generic {
        return Some(average);
    }
    // A value that ANALYZE has not seen may have come since.
    let seen = column.equal_to(start, rows).filter(|part| *part > 0.0);
    Some(seen.unwrap_or_else(|| average.min(BOUNDED_SELECTIVITY)))
}

fn assumed(Interval { span, is_point }: &Interval, is_bool: bool) -> f64 {
    if *is_point {
        return if is_bool || codec::key::is_null(&span.start) {
            OPEN_SELECTIVITY
        } else {
            POINT_SELECTIVITY
        };
    }
    // Merely excluding NULL does not count as a bound.
    let ends_early = span.end.as_deref().is_some_and(|end| !codec::key::is_null(end));
    match (!span.start.is_empty(), ends_early) {
        (true, true) => BOUNDED_SELECTIVITY,
        (false, false) => 1.0,
        _ => OPEN_SELECTIVITY,
    }
}

/// The cost of reaching each place of a relation.
pub(super) fn of_places(relation: &Table, places: &[Place]) -> f64 {
    let of = |place: &Place| match place {
        Place::Key(_) => GET,
        Place::Span(span) => {
            let (start, end) = span.bounds();
            let sets = relation.sets_of_span(start, end);
            SEEK * sets.filter(|set| relation.reads_set(*set)).count() as f64
        }
    };
    places.iter().map(of).sum()
}

/// The cost of fetching the row of each entry in one range of an index that starts with `first`.
pub(super) fn of_ranged_row(scope: &Scope<'_>, first: Part<'_>) -> f64 {
    let correlation = scope.statistics(first).and_then(|column| column.correlation);
    GET - (GET - CLUSTERED_GET) * f64::from(correlation.unwrap_or(0.0)).powi(2)
}
