//! Turns conditions into a search of an inverted index.
//!
//! An entry's key is the position of its column, its item as a `bytea`, and the key of its row. A
//! value with too many items has one *overflow* entry instead, whose item is NULL.

use phantom_functions::inverted::{Class, Search, Test};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::codec::comparison::KeySupport;
use phantom_types::{Datum, ValueRef, codec};

use super::choose::Scope;
use super::restriction::Restriction;
use super::{Part, cost};

/// The assumed share of the rows that pass a test, if statistics do not give it.
const MATCHING_SELECTIVITY: f64 = 0.005;
/// The most operands of `LIKE ANY (..)` and its like that are searched for.
const OPERANDS_MAX: usize = 64;

/// The beginning of the keys of an item's entries; `None` is the overflow.
fn item_prefix(position: usize, item: Option<&[u8]>) -> Vec<u8> {
    let mut key = Vec::with_capacity(item.map_or(0, <[u8]>::len) + 24);
    write_item_prefix(position, item, &mut key);
    key
}

/// Appends `item_prefix` to a key.
pub fn write_item_prefix(position: usize, item: Option<&[u8]>, key: &mut Vec<u8>) {
    let position = i16::try_from(position).expect("an index has few keys");
    codec::key::encode_column(ValueRef::Int2(position), key);
    match item {
        Some(item) => codec::key::encode_bytes(item, key),
        None => codec::key::encode_column(ValueRef::Null, key),
    }
}

/// Replaces the items of a search with the beginnings of their entries' keys.
fn in_entries(search: Search, position: usize) -> Search {
    match search {
        Search::Item(item) => Search::Item(item_prefix(position, Some(&item))),
        Search::Span(start, end) => Search::Span(
            item_prefix(position, Some(&start)),
            Some(item_prefix(position, end.as_deref())),
        ),
        Search::AtLeast(count, parts) => Search::AtLeast(
            count,
            parts.into_iter().map(|part| in_entries(part, position)).collect(),
        ),
    }
}

/// A search of one index, with its estimates.
pub(super) struct IndexSearch {
    /// Its items and spans are in terms of the entries' keys.
    pub search: Search,
    /// The fraction of the table's rows that the search finds.
    pub part: f64,
    /// Whether the search replaces tests that must take each value apart, which would make a table scan slow.
    pub has_tests: bool,
}

impl IndexSearch {
    /// The search of an index with these keys; `None` if the conditions require no item.
    pub fn of(scope: &Scope<'_>, keys: &[(Part<'_>, Class)]) -> Option<Self> {
        let matcher = Matcher { scope, keys };
        let (mut searches, mut part, mut has_tests) = (Vec::new(), 1.0, false);
        for (position, (key, class)) in keys.iter().enumerate() {
            if *class == Class::Value {
                let allowed = Restriction::of(scope, &[*key], false);
                part *= cost::part_of(scope, &[*key], &allowed);
                searches.push(in_entries(of_values(&allowed), position));
            }
        }
        for condition in scope.conditions {
            let search = matcher.search(condition);
            if search != Search::EVERYTHING {
                part *= scope.sampled_part(condition).unwrap_or(MATCHING_SELECTIVITY);
                has_tests = true;
                searches.push(search);
            }
        }
        let search = Search::all(searches);
        (search != Search::EVERYTHING).then_some(Self { search, part, has_tests })
    }
}

/// The search for the values that a restriction of one column allows.
fn of_values(allowed: &Restriction) -> Search {
    Search::any(allowed.regions.iter().flat_map(|region| {
        let Some(values) = region.first() else { return vec![Search::EVERYTHING] };
        let searches = values.intervals.iter().map(|interval| match interval.span.clone() {
            span if interval.is_point => Search::item(span.start),
            span => Search::span(span.start, span.end),
        });
        searches.collect()
    }))
}

/// Matches conditions against the keys of one index.
struct Matcher<'a> {
    scope: &'a Scope<'a>,
    keys: &'a [(Part<'a>, Class)],
}

impl Matcher<'_> {
    fn search(&self, condition: &Expr) -> Search {
        let found = match &condition.kind {
            ExprKind::And(of) => Some(Search::all(of.iter().map(|operand| self.search(operand)))),
            ExprKind::Or(of) => Some(Search::any(of.iter().map(|operand| self.search(operand)))),
            ExprKind::Call(procedure, sides) => match sides.as_slice() {
                [left, right] => self
                    .tested((*procedure, true), left, right, false)
                    .or_else(|| self.tested((*procedure, false), right, left, false)),
                _ => None,
            },
            ExprKind::AnyOf { procedure, all: false, needle, array } => {
                self.tested((*procedure, true), needle, array, true)
            }
            _ => None,
        };
        found.unwrap_or(Search::EVERYTHING)
    }

    /// The search for the rows whose `value` passes a test with `operand`, or with any of its
    /// elements if it `is_list`.
    fn tested(
        &self,
        (procedure, is_left): (u32, bool),
        value: &Expr,
        operand: &Expr,
        is_list: bool,
    ) -> Option<Search> {
        (self.scope.estimator.compiler.key_support(value.ty) >= KeySupport::Equality)
            .then_some(())?;
        let (position, test) = self.keys.iter().enumerate().find_map(|(at, (key, class))| {
            Some((
                at,
                class.test(procedure, is_left).filter(|_| key.is(value, self.scope.relation))?,
            ))
        })?;
        let overflow = Search::Item(item_prefix(position, None));
        if self.scope.is_unknown(operand) {
            return Some(overflow);
        }
        let search = match self.scope.estimator.compiler.constant(operand)? {
            Datum::Array(list) if is_list => {
                let each = (0..list.len()).map(|at| self.passing(test, &list.elements().datum(at)));
                (list.len() <= OPERANDS_MAX).then(|| Search::any(each))?
            }
            operand => self.passing(test, &operand),
        };
        Some(Search::any([in_entries(search, position), overflow]))
    }

    /// An operand that is too large for the budget is left to the scan, which reports the error.
    fn passing(&self, test: Test, operand: &Datum) -> Search {
        test.search(operand, self.scope.estimator.compiler.eval).unwrap_or(Search::EVERYTHING)
    }
}
