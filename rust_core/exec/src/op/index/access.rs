//! Access path selection: the keys that a scan must read, given its conditions and sort order.
//!
//! Equalities on leading key columns form a prefix. If they cover the whole key, or IN lists its
//! last column, rows are looked up by key. Otherwise conditions on the next column bound the range
//! (`span`). Values must be known before the scan, and encode like the column. The conditions are
//! still evaluated on every row.
//!
//! The primary key is considered first, then the other indexes. The result is a list of paths, each
//! abandoned for the next (`instead`) if it yields too many rows to look up:
//!
//! - first, the index that the conditions constrain best, if it beats the primary key;
//! - next, an index in the order in which the first rows are needed;
//! - last, the table itself, bounded by its key.
//!
//! A partial index is used only if the scan's conditions imply its predicate (`implied`).

use phantom_base::sync::Arc;
use phantom_query::bound::{Expr, ExprKind, IndexFormulas, SortKey};
use phantom_query::catalog::{Index, Table};
use phantom_query::equality::{is_equality, same_keys};
use phantom_types::{Datum, codec};

use super::Part;
use super::order::{Order, Sorted};
use super::span::{Span, first_null, with};
use crate::implied::{Comparison, Premises, bare};
use crate::program::{Compiler, Shape};

/// The most rows that are looked up through an index that conditions have chosen.
pub(super) const LOOKED_UP_MAX: usize = 8_192;

/// An access path: the keys that a scan reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// The rows of these keys, in key order, each once.
    Keys(Vec<Vec<u8>>),
    /// The rows whose keys begin with one of these, which ascend.
    Prefixes(Vec<Vec<u8>>),
    /// All rows from `start`, included, to `end`, not included.
    Range {
        /// `None` starts at the first row.
        start: Option<Vec<u8>>,
        /// `None` ends at the last row.
        end: Option<Vec<u8>>,
    },
    /// The rows of a range in the wanted order.
    Sorted(Span, Sorted),
    /// The rows that index entries point to.
    Index(Entries),
}

/// Entries of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entries {
    /// The relation of the index.
    pub relation: Arc<Table>,
    /// The parts of the index to read, in order.
    pub places: Vec<Place>,
    /// The order in which the entries yield rows, if an order is needed.
    pub sorted: Option<Sorted>,
    /// The number of rows beyond which the index is abandoned.
    pub rows_max: usize,
    /// The fallback for when the index yields too many rows, or is newer than the snapshot.
    pub instead: Box<Access>,
}

/// A part of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// The entry of this key.
    Key(Vec<u8>),
    /// All entries of a span.
    Span(Span),
}

impl Access {
    fn nothing() -> Self {
        Self::Keys(Vec::new())
    }

    /// The order of its rows, if an order is needed.
    pub fn sorted(&self) -> Option<Sorted> {
        match self {
            Self::Keys(_) | Self::Prefixes(_) | Self::Range { .. } => None,
            Self::Sorted(_, sorted) => Some(*sorted),
            Self::Index(entries) => entries.sorted,
        }
    }
}

/// Chooses the access path for a scan of `relation`. The `conditions` must already have compiled.
pub(crate) fn access(
    table: &Table,
    relation: u16,
    conditions: &[&Expr],
    (formulas, compiler): (&[IndexFormulas], &Compiler<'_>),
    order: Option<&Order<'_>>,
) -> Access {
    let order = order.map_or(&[][..], |order| order.keys());
    if !table.has_formulas() {
        return Finder { table, relation, conditions, order, compiler }.access(formulas);
    }
    let bare = |expr: &&Expr| bare(expr, relation);
    let conditions: Vec<Expr> = conditions.iter().map(bare).collect();
    let conditions: Vec<&Expr> = conditions.iter().collect();
    let exprs: Vec<Expr> = order.iter().map(|(expr, _)| bare(expr)).collect();
    let order: Vec<_> = exprs.iter().zip(order).map(|(expr, (_, key))| (expr, *key)).collect();
    Finder { table, relation: 0, conditions: &conditions, order: &order, compiler }.access(formulas)
}

/// The key parts of an index; `None` if its expressions are not available.
fn parts_of<'t>(index: &Index, formulas: Option<&'t IndexFormulas>) -> Option<Vec<Part<'t>>> {
    let mut expressions = formulas.into_iter().flat_map(|formulas| &formulas.expressions);
    let part = |column| match column {
        0 => expressions.next().map(Part::Formula),
        column => Some(Part::Column(column)),
    };
    index.columns().map(part).collect()
}

/// The restriction that conditions place on a key.
struct Found {
    keys: Keys,
    /// The number of leading parts whose values are fixed, to one value or to a list.
    fixed: usize,
    /// The number of those with a single value, and their encoded prefix.
    equal: usize,
    prefix: Vec<u8>,
    /// The number of bounds on the next part: 0, 1 or 2.
    bounds: usize,
}

impl Found {
    /// The number of fixed parts, and of bounds on the next one, if the keys are read as one range.
    fn by_range(&self) -> (usize, usize) {
        let bounds = if self.fixed > self.equal { 2 } else { self.bounds };
        (self.equal, bounds)
    }
}

enum Keys {
    /// Exactly these keys.
    Whole(Vec<Vec<u8>>),
    /// All keys with one of these prefixes.
    Under(Vec<Vec<u8>>),
    Span(Span),
}

/// A candidate index path, and its rank: whether it yields a single row, the number of fixed parts,
/// whether the next is bounded, whether it has the wanted order, and the number of bounds.
struct Way<'t> {
    worth: (bool, usize, bool, bool, usize),
    index: &'t Index,
    places: Vec<Place>,
    sorted: Option<Sorted>,
}

impl Way<'_> {
    fn access(self, table: &Table, instead: Access) -> Access {
        let relation = self.index.relation(table).into();
        let (places, sorted, instead) = (self.places, self.sorted, Box::new(instead));
        Access::Index(Entries { relation, places, sorted, rows_max: LOOKED_UP_MAX, instead })
    }
}

/// Removes and returns the best candidate that satisfies `is_meant`. The first one wins a tie.
fn best<'t>(ways: &mut Vec<Way<'t>>, is_meant: impl Fn(&Way<'t>) -> bool) -> Option<Way<'t>> {
    let meant = ways.iter().enumerate().rev().filter(|(_, way)| is_meant(way));
    let (at, _) = meant.max_by_key(|(_, way)| way.worth)?;
    Some(ways.remove(at))
}

fn keys_under(prefix: &[u8], values: &[Datum]) -> Vec<Vec<u8>> {
    // Nothing equals NULL.
    let values = values.iter().filter(|value| !value.is_null());
    let mut keys: Vec<Vec<u8>> = values.map(|value| with(prefix, value)).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

pub(super) struct Finder<'a> {
    pub table: &'a Table,
    relation: u16,
    conditions: &'a [&'a Expr],
    /// The wanted sort order.
    pub order: &'a [(&'a Expr, SortKey)],
    compiler: &'a Compiler<'a>,
}

impl Finder<'_> {
    fn access(&self, formulas: &[IndexFormulas]) -> Access {
        let table = self.table;
        let key: Vec<Part<'_>> = table.primary_key.iter().copied().map(Part::Column).collect();
        let found = self.found(&key);
        let (fixed, bounds) = found.by_range();
        let by_key = self.of_table(&key, found);
        if matches!(by_key, Access::Keys(_)) {
            return by_key;
        }
        let is_sorted = matches!(by_key, Access::Sorted(..));
        let own = (false, fixed, bounds > 0, is_sorted, bounds);
        let mut ways = Vec::new();
        for index in table.indexes.iter().filter(|index| index.hnsw.is_none()) {
            let formulas = formulas.iter().find(|formulas| formulas.index == index.oid);
            let parts = parts_of(index, formulas).filter(|_| self.has_all_of(index, formulas));
            let Some(parts) = parts else { continue };
            let Some(way) = self.way(index, &parts, &key) else { return Access::nothing() };
            ways.push(way);
        }
        let by_value = best(&mut ways, |way| {
            let (_, fixed, is_bounded, ..) = way.worth;
            (fixed > 0 || is_bounded) && way.worth > own
        });
        let is_sorted = is_sorted || by_value.as_ref().is_some_and(|way| way.sorted.is_some());
        let by_order =
            best(&mut ways, |way| !is_sorted && way.sorted.is_some() && way.worth.1 >= fixed);
        let ways = by_order.into_iter().chain(by_value);
        ways.fold(by_key, |instead, way| way.access(table, instead))
    }

    /// The access path through the table's own key.
    fn of_table(&self, key: &[Part<'_>], found: Found) -> Access {
        let span = match found.keys {
            Keys::Whole(keys) => return Access::Keys(keys),
            Keys::Under(keys) => {
                let (Some(first), Some(last)) = (keys.first(), keys.last()) else {
                    return Access::nothing();
                };
                Span { start: first.clone(), end: codec::key::after_prefix(last) }
            }
            Keys::Span(span) if span.is_empty() => return Access::nothing(),
            Keys::Span(_) if found.bounds == 0 => Span::under(&found.prefix),
            Keys::Span(span) => span,
        };
        match self.sorted(key, (found.equal, &found.prefix), span.clone()) {
            Some((sorted, _)) => Access::Sorted(span, sorted),
            None => Access::Range {
                start: (!span.start.is_empty()).then_some(span.start),
                end: span.end,
            },
        }
    }

    /// The candidate path through an index, given the parts of the primary key; `None` if the index
    /// does not help.
    fn way<'t>(&self, index: &'t Index, parts: &[Part<'_>], key: &[Part<'_>]) -> Option<Way<'t>> {
        let Found { keys, fixed, equal, prefix, bounds } = self.found(parts);
        let mut spans = match keys {
            Keys::Whole(keys) if index.is_unique && !keys.is_empty() => {
                let places = keys.into_iter().map(Place::Key).collect();
                return Some(Way {
                    worth: (true, fixed, false, false, 0),
                    index,
                    places,
                    sorted: None,
                });
            }
            // These values may repeat, so the entries have the row's key appended.
            Keys::Whole(keys) | Keys::Under(keys) => {
                keys.iter().map(|key| Span::under(key)).collect()
            }
            Keys::Span(span) => vec![span],
        };
        spans.retain(|span| !span.is_empty());
        let span = spans.first()?.clone();
        let behind = if index.is_unique { &[] } else { key };
        let all: Vec<Part<'_>> = parts.iter().chain(behind).copied().collect();
        let sorted = (fixed == equal).then(|| self.sorted(&all, (equal, &prefix), span));
        let (sorted, spans) =
            sorted.flatten().map_or((None, spans), |(sorted, of)| (Some(sorted), of));
        let worth = (false, fixed, bounds > 0, sorted.is_some(), bounds);
        Some(Way { worth, index, places: spans.into_iter().map(Place::Span).collect(), sorted })
    }

    /// Whether an index has entries for all rows that the conditions accept.
    fn has_all_of(&self, index: &Index, formulas: Option<&IndexFormulas>) -> bool {
        let Some(condition) = formulas.and_then(|formulas| formulas.condition.as_ref()) else {
            return index.condition.is_none();
        };
        let constant = |value: &Expr| self.constant(value);
        Premises { conditions: self.conditions, constant: &constant }.imply(condition)
    }

    /// The restriction that the conditions place on a key with these parts.
    fn found(&self, parts: &[Part<'_>]) -> Found {
        let (mut prefix, mut equal) = (Vec::new(), 0);
        for part in parts {
            let Some(value) = self.equal_to(*part) else { break };
            if value.is_null() {
                return Found {
                    keys: Keys::Whole(Vec::new()),
                    fixed: equal,
                    equal,
                    prefix,
                    bounds: 0,
                };
            }
            codec::key::encode_column(&value, &mut prefix);
            equal += 1;
        }
        let Some(part) = parts.get(equal) else {
            let keys = match parts {
                [] => Keys::Span(Span::under(&[])),
                _ => Keys::Whole(vec![prefix.clone()]),
            };
            return Found { keys, fixed: equal, equal, prefix, bounds: 0 };
        };
        if let Some(values) = self.one_of(*part) {
            let keys = keys_under(&prefix, &values);
            let is_last = equal + 1 == parts.len() || keys.is_empty();
            let keys = if is_last { Keys::Whole(keys) } else { Keys::Under(keys) };
            return Found { keys, fixed: equal + 1, equal, prefix, bounds: 0 };
        }
        let spans = self.conditions.iter().filter_map(|it| self.span(*part, &prefix, it));
        let span = spans.fold(Span::under(&prefix), Span::and);
        let begins_later = span.start > prefix;
        // Merely excluding NULL does not count as a bound.
        let ends_earlier = span.end.as_ref().is_some_and(|end| *end < first_null(&prefix));
        let bounds = usize::from(begins_later) + usize::from(ends_earlier);
        Found { keys: Keys::Span(span), fixed: equal, equal, prefix, bounds }
    }

    /// The value that `column = value` gives.
    fn equal_to(&self, part: Part<'_>) -> Option<Datum> {
        self.conditions.iter().find_map(|condition| {
            let (comparison, value) = self.compared(part, condition)?;
            if comparison == Comparison::Equal { self.known(part, value) } else { None }
        })
    }

    /// The values that `column IN (..)` gives, or `column = ANY (array)`.
    fn one_of(&self, part: Part<'_>) -> Option<Vec<Datum>> {
        self.conditions.iter().find_map(|condition| match &condition.kind {
            ExprKind::In { equal, needle, list } => {
                let is_key = is_equality(*equal) && self.is_part(needle, part);
                is_key.then(|| list.iter().map(|value| self.known(part, value)).collect())?
            }
            ExprKind::AnyOf { procedure, all: false, needle, array } => {
                let is_key = is_equality(*procedure)
                    && self.is_part(needle, part)
                    && same_keys(part.ty(self.table)?, array.ty.element()?);
                match self.constant(array).filter(|_| is_key)? {
                    Datum::Array(array) => {
                        Some((0..array.len()).map(|at| array.elements().datum(at)).collect())
                    }
                    _ => Some(Vec::new()), // Nothing is in NULL.
                }
            }
            _ => None,
        })
    }

    /// Matches a comparison of a key part with another expression.
    pub fn compared<'e>(
        &self,
        part: Part<'_>,
        condition: &'e Expr,
    ) -> Option<(Comparison, &'e Expr)> {
        let ExprKind::Call(procedure, sides) = &condition.kind else { return None };
        let [left, right] = sides.as_slice() else { return None };
        if self.is_part(left, part) {
            return Some((Comparison::of(*procedure)?, right));
        }
        self.is_part(right, part).then_some(())?;
        Some((Comparison::of(*procedure)?.turned(), left))
    }

    pub fn is_part(&self, expr: &Expr, part: Part<'_>) -> bool {
        part.is(expr, self.relation)
    }

    /// Evaluates a value that is known before the scan, if it encodes like the key part.
    pub fn known(&self, part: Part<'_>, value: &Expr) -> Option<Datum> {
        if !same_keys(part.ty(self.table)?, value.ty) {
            return None;
        }
        self.constant(value)
    }

    /// Evaluates a constant expression. One that reads a column does not compile, and gives `None`.
    pub fn constant(&self, value: &Expr) -> Option<Datum> {
        self.compiler.compile(value, &Shape::default()).ok()?.constant().cloned()
    }
}
