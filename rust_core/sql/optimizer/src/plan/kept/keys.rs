//! The keys that one loop of a generic plan reads, as a function of the parameters and the outer loops'
//! columns.

use phantom_base::{Error, Result, Set};
use phantom_catalog::Index;
use phantom_catalog::equality::{is_equality, same_keys};
use phantom_functions::encode_key_column;
use phantom_ir::bound::{Expr, ExprKind, IndexFormulas, SortKey};
use phantom_ir::program::{Compiler, Source};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_text::collator::Collator;
use phantom_types::codec::key::{KEY_BYTES_MAX, after_prefix};
use phantom_types::{Datum, TypeId};

use super::Loop;
use crate::estimate::Estimator;
use crate::path::{Finder, Path, Place, Ranges, Span};
use crate::plan::column_of;

const USUAL_KEY_BYTES: usize = 32;
/// A longer list would exceed the budget of a short statement anyway.
const LISTED_MAX: usize = 1_024;

/// A chosen index or primary key, and how to compute the keys and spans to read from it.
#[derive(Debug)]
pub struct LoopKeys {
    /// The chosen relation and direction, without places.
    empty: Ranges,
    /// The position of the index among those of its table.
    index: Option<usize>,
    order: Vec<(Expr, SortKey)>,
    /// Set if equalities and at most one list name the places. Otherwise the conditions are matched against the key each time.
    prefix: Option<Prefix>,
}

#[derive(Debug)]
struct Prefix {
    values: Vec<(Expr, Option<&'static Collator>)>,
    /// The values of the next column.
    list: Option<(List, Option<&'static Collator>)>,
    is_whole_key: bool,
    /// Whether all rows in its places meet all conditions of the scan.
    is_exact: bool,
}

/// The right side of `IN` or `= ANY`.
#[derive(Debug)]
enum List {
    Values(Vec<Expr>),
    Array(Expr),
}

impl LoopKeys {
    /// The keys of a path for unknown values, which has this order; `None` for a union or an inverted index.
    pub(super) fn new(scan: &Finder<'_>, path: &Path, order: &[(&Expr, SortKey)]) -> Option<Self> {
        let [ranges @ Ranges { search: None, .. }] = &path.ranges[..] else { return None };
        let indexes = &scan.table.indexes;
        let index =
            indexes.iter().position(|index| ranges.is_index && index.oid == ranges.relation.oid);
        Some(Self {
            empty: Ranges { places: Vec::new(), ..ranges.clone() },
            index,
            order: order.iter().map(|(expr, key)| (Expr::clone(expr), *key)).collect(),
            prefix: Prefix::of(scan, index.map(|at| &indexes[at]), path)
                .filter(|prefix| prefix.list.is_none() || order.is_empty()),
        })
    }

    /// Whether it finds at most one row, whatever the values are.
    pub fn is_single(&self) -> bool {
        self.prefix.as_ref().is_some_and(|prefix| prefix.is_whole_key && prefix.list.is_none())
    }

    /// Whether each key that it finds stands for a matching row.
    pub fn is_exact(&self) -> bool {
        self.prefix.as_ref().is_some_and(|prefix| prefix.is_exact)
    }

    pub fn is_index(&self) -> bool {
        self.empty.is_index
    }
}

impl Prefix {
    fn of(scan: &Finder<'_>, index: Option<&Index>, path: &Path) -> Option<Self> {
        let places = &path.ranges[0].places;
        let mut columns: Vec<u16> = index.iter().flat_map(|index| index.columns()).collect();
        if index.is_none_or(|index| !index.is_unique) {
            columns.extend(&scan.table.primary_key);
        }
        let mut collators = index.into_iter().flat_map(|index| index.collators(scan.table));
        let value =
            |attnum: &u16| Some((equated(scan, *attnum)?.clone(), collators.next().flatten()));
        let values: Vec<_> = columns.iter().map_while(value).collect();
        let list = columns.get(values.len()).and_then(|attnum| List::of(scan, *attnum));
        let list = list.map(|list| (list, collators.next().flatten()));

        // The path must rest on nothing else: not on a predicate, an expression, or a condition on the next column.
        let (fixed, rest) = columns.split_at(values.len() + usize::from(list.is_some()));
        let read = Source::of_all(scan.conditions.iter().copied());
        let is_free =
            |attnum: &u16| *attnum != 0 && !read.contains(&Source::Column(scan.relation, *attnum));
        let is_all = path.columns == fixed
            && (places.len() == 1 || list.is_some())
            && rest.first().is_none_or(is_free)
            && index.is_none_or(|index| index.condition.is_none());

        // Keys of other types, or under a collation, may be equal where the values are not.
        let is_plain = |attnum: &u16| {
            let ty = scan.table.column(*attnum).map(|column| column.ty);
            ty.is_some_and(|ty| ty.is_integer() || ty.is_text() || ty == TypeId::UUID)
        };
        let is_exact = fixed.iter().collect::<Set<_>>().len() == scan.conditions.len()
            && fixed.iter().all(is_plain)
            && values.iter().all(|(_, collator)| collator.is_none())
            && list.iter().all(|(_, collator)| collator.is_none());
        let is_whole_key = matches!(places.first()?, Place::Key(_));
        is_all.then_some(Self { values, list, is_whole_key, is_exact })
    }

    /// The places for the current values, in key order.
    fn places(&self, scope: Scope<'_>) -> Result<Vec<Place>> {
        let mut prefix = Vec::with_capacity(USUAL_KEY_BYTES);
        for (expr, collator) in &self.values {
            let value = scope.value(expr, &NoColumns)?;
            if value.is_null() {
                return Ok(Vec::new());
            }
            encode_key_column(&value, *collator, &mut prefix);
        }
        let Some((list, collator)) = &self.list else {
            return Ok(self.place(prefix).into_iter().collect());
        };

        let key_of = |value: &Datum| {
            let mut key = Vec::with_capacity(USUAL_KEY_BYTES);
            key.extend_from_slice(&prefix);
            encode_key_column(value, *collator, &mut key);
            key
        };
        let values = list.values(scope)?;
        if values.len() > LISTED_MAX || prefix.len() > KEY_BYTES_MAX {
            return Err(unfit());
        }
        let mut keys: Vec<_> = values.iter().filter(|value| !value.is_null()).map(key_of).collect();
        keys.sort_unstable();
        keys.dedup();
        Ok(keys.into_iter().filter_map(|key| self.place(key)).collect())
    }

    /// `None` if no row can have such a key.
    fn place(&self, key: Vec<u8>) -> Option<Place> {
        (key.len() <= KEY_BYTES_MAX).then(|| {
            if self.is_whole_key {
                return Place::Key(key);
            }
            let end = after_prefix(&key);
            Place::Span(Span { start: key, end })
        })
    }
}

impl List {
    /// The list in which a condition demands a column to be.
    fn of(scan: &Finder<'_>, attnum: u16) -> Option<Self> {
        let column_type = scan.table.column(attnum)?.ty;
        let is_column = |expr: &Expr| column_of(expr, scan.relation) == Some(attnum);
        scan.conditions.iter().find_map(|condition| match &condition.kind {
            ExprKind::In { equal, needle, list } if is_column(needle) && is_equality(*equal) => {
                let are_keys = list
                    .iter()
                    .all(|value| same_keys(column_type, value.ty) && !value.reads_columns());
                are_keys.then(|| Self::Values(list.clone()))
            }
            ExprKind::AnyOf { procedure, all: false, needle, array }
                if is_column(needle) && is_equality(*procedure) =>
            {
                let are_keys =
                    same_keys(column_type, array.ty.element()?) && !array.reads_columns();
                are_keys.then(|| Self::Array(Expr::clone(array)))
            }
            _ => None,
        })
    }

    fn values(&self, scope: Scope<'_>) -> Result<Vec<Datum>> {
        match self {
            Self::Values(list) => list.iter().map(|value| scope.value(value, &NoColumns)).collect(),
            Self::Array(array) => Ok(match scope.value(array, &NoColumns)? {
                Datum::Array(elements) => {
                    (0..elements.len()).map(|at| elements.elements().datum(at)).collect()
                }
                _ => Vec::new(),
            }),
        }
    }
}

fn unfit() -> Error {
    Error::internal("a kept plan does not fit its parameters")
}

/// The value that a condition demands of a column.
fn equated<'a>(scan: &Finder<'a>, attnum: u16) -> Option<&'a Expr> {
    scan.conditions.iter().find_map(|condition| {
        let ExprKind::Call(procedure, sides) = &condition.kind else { return None };
        let [a, b] = &sides[..] else { return None };
        let (_, value) = [(a, b), (b, a)]
            .into_iter()
            .find(|(side, _)| column_of(side, scan.relation) == Some(attnum))?;
        let is_key = is_equality(*procedure)
            && same_keys(scan.table.column(attnum)?.ty, value.ty)
            && !value.reads_columns();
        is_key.then_some(value)
    })
}

impl Loop {
    /// The places to read for the current values.
    ///
    /// # Errors
    /// Errors from expressions; `XX000` if the chosen index cannot serve these values.
    pub fn ranges(&self, scope: Scope<'_>, formulas: &[IndexFormulas]) -> Result<Ranges> {
        let Self { table, relation, keys, .. } = self;
        if let Some(prefix) = &keys.prefix {
            return Ok(Ranges { places: prefix.places(scope)?, ..keys.empty.clone() });
        }
        let compiler = Compiler { parameters: scope.parameters, eval: scope.eval, failures: None };
        let estimator = &Estimator {
            tables: &[],
            known: &[],
            compiler,
            formulas,
            has_values: true,
            are_samples: false,
            fixed: &[],
            has_effects_in_with: false,
        };
        let finder = Finder {
            table,
            relation: *relation,
            conditions: &Vec::from_iter(&self.conditions),
            estimator,
        };
        let order: Vec<_> = keys.order.iter().map(|(expr, key)| (expr, *key)).collect();
        let path = finder.along(keys.index.map(|at| &table.indexes[at]), &order);
        let ranges = path
            .filter(|path| path.presorted == order.len())
            .and_then(|mut path| path.ranges.pop());
        ranges.ok_or_else(unfit)
    }

    /// Whether each key that it finds stands for a matching row, of which nothing is needed.
    pub fn only_counts(&self) -> bool {
        self.loads.is_empty() && self.keys.is_exact()
    }
}
