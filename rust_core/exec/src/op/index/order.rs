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
    /// What becomes of it.
    pub presorted: Presorted,
}

/// How many of the first sort keys rows come in the order of: all that have come, and all that will.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presorted(Arc<SortInput>);

/// What a scan and the sort above it share.
#[derive(Debug, Default)]
struct SortInput {
    keys: AtomicUsize,
    rows: AtomicUsize,
}

/// How keys are read so that rows come in some order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sorted {
    /// How many of the first sort keys that is the order of.
    pub keys: usize,
    /// From the last to the first.
    pub backward: bool,
}

impl Presorted {
    /// How many there are.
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
    /// That of a query which sorts the rows of one table to return the first.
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
    /// How keys of these parts are read in the wanted order, where the first `equal` parts are the same in all
    /// of them and make the `prefix`; and what is read one after the other.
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
