//! Matches the order of a key against the order that a query needs.
//!
//! Keys are stored ascending with NULLs last, regardless of CREATE INDEX, and can be scanned
//! backwards. If ORDER BY puts NULLs elsewhere, they are read as a separate range before or after
//! the rest.

use phantom_base::sync::{Arc, AtomicUsize, Ordering};
use phantom_query::bound::{Expr, JoinTree, Query, SortKey};
use phantom_query::equality::same_keys;

use super::Part;
use super::access::Finder;
use super::span::{Span, first_null};

/// The order in which a query wants the first rows of its only table.
pub(crate) struct Order<'a> {
    keys: Vec<(&'a Expr, SortKey)>,
    /// Receives the order that the scan achieves.
    pub presorted: Presorted,
}

/// The number of leading sort keys by which all rows of a scan, past and future, are ordered.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presorted(Arc<SortInput>);

/// The state that a scan shares with the sort above it.
#[derive(Debug, Default)]
struct SortInput {
    keys: AtomicUsize,
    rows: AtomicUsize,
}

/// A way to read keys so that the rows come in a useful order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sorted {
    /// The number of leading sort keys that this order satisfies.
    pub keys: usize,
    /// Whether the keys are read backward.
    pub backward: bool,
}

impl Presorted {
    /// The number of presorted keys.
    pub fn keys(&self) -> usize {
        self.0.keys.load(Ordering::Relaxed)
    }

    pub(super) fn set(&self, keys: usize) {
        self.0.keys.store(keys, Ordering::Relaxed);
    }

    /// Counts rows that have reached the sort, and so have passed all conditions.
    pub fn add_rows(&self, rows: usize) {
        self.0.rows.fetch_add(rows, Ordering::Relaxed);
    }

    pub(super) fn rows(&self) -> usize {
        self.0.rows.load(Ordering::Relaxed)
    }
}

impl<'a> Order<'a> {
    /// The order of a query that sorts the rows of one table to return the first of them.
    pub fn of(query: &'a Query) -> Option<Self> {
        let is_of_rows = matches!(query.from.as_slice(), [JoinTree::Relation(_)])
            && query.grouping.is_none()
            && query.windows.is_empty()
            && !query.distinct;
        if !is_of_rows || query.limit.is_none() || query.with_ties || query.sort.is_empty() {
            return None;
        }
        let key = |key: &SortKey| {
            query.targets.get(usize::from(key.target)).map(|target| (&target.expr, *key))
        };
        let keys = query.sort.iter().map(key).collect::<Option<_>>()?;
        Some(Self { keys, presorted: Presorted::default() })
    }

    pub(super) fn keys(&self) -> &[(&'a Expr, SortKey)] {
        &self.keys
    }
}

impl Finder<'_> {
    /// How to read a key of these parts in the wanted order, and the spans to read in turn. The
    /// first `equal` parts are fixed, and encode to `prefix`.
    pub fn sorted(
        &self,
        parts: &[Part<'_>],
        (equal, prefix): (usize, &[u8]),
        span: Span,
    ) -> Option<(Sorted, Vec<Span>)> {
        let (same, rest) = parts.split_at_checked(equal)?;
        let (mut left, mut keys, mut backward, mut are_nulls_apart) = (rest, 0, None, false);
        for (expr, key) in self.order {
            let is = |part: &Part<'_>| {
                let is_alike = part.ty(self.table).is_some_and(|ty| same_keys(ty, expr.ty));
                is_alike && self.is_part(expr, *part)
            };
            if !same.iter().any(is) {
                let Some((part, others)) = left.split_first().filter(|(part, _)| is(part)) else {
                    break;
                };
                if *backward.get_or_insert(key.descending) != key.descending {
                    break;
                }
                if key.nulls_first != key.descending && part.is_nullable(self.table) {
                    if left.len() < rest.len() {
                        break;
                    }
                    are_nulls_apart = true;
                }
                left = others;
            }
            keys += 1;
        }
        let backward = backward.unwrap_or(false);
        let mut spans = vec![span];
        if are_nulls_apart {
            spans = spans.into_iter().flat_map(|span| span.split(&first_null(prefix))).collect();
            spans.retain(|span| !span.is_empty());
            if !backward {
                spans.reverse();
            }
        }
        (keys > 0).then_some((Sorted { keys, backward }, spans))
    }
}
