//! The keys that one loop of a kept plan reads, as a function of the values around it.

use phantom_base::{Error, Result};
use phantom_query::bound::{Expr, ExprKind, IndexFormulas, SortKey};
use phantom_query::catalog::Index;
use phantom_query::equality::{is_equality, same_keys};
use phantom_query::scalar::{NoColumns, Scope};
use phantom_types::codec::key::KEY_BYTES_MAX;
use phantom_types::{Collator, TypeId, encode_key_column};

use super::Loop;
use crate::estimate::Estimator;
use crate::path::{Finder, Path, Place, Ranges, Span};
use crate::plan::column_of;
use crate::program::{Compiler, Source};

/// A chosen index or primary key, and the way to its places.
#[derive(Debug)]
pub(crate) struct LoopKeys {
    /// The chosen relation and direction, without places.
    empty: Ranges,
    /// The position of the index among those of its table.
    index: Option<usize>,
    order: Vec<(Expr, SortKey)>,
    /// Set if equalities alone name the only place. Otherwise the conditions are matched against the key each time.
    prefix: Option<Prefix>,
}

#[derive(Debug)]
struct Prefix {
    values: Vec<(Expr, Option<&'static Collator>)>,
    is_whole_key: bool,
    /// Whether the scan has no condition but these equalities.
    has_all_conditions: bool,
}

impl LoopKeys {
    /// The keys of a path for unknown values, which has this order; `None` for a union or an inverted index.
    pub(super) fn new(scan: &Finder<'_>, path: &Path, order: &[(&Expr, SortKey)]) -> Option<Self> {
        let [ranges @ Ranges { search: None, .. }] = &path.ranges[..] else { return None };
        let indexes = &scan.table.indexes;
        let index = indexes.iter().position(|it| ranges.is_index && it.oid == ranges.relation.oid);
        Some(Self {
            empty: Ranges { places: Vec::new(), ..ranges.clone() },
            index,
            order: order.iter().map(|(expr, key)| (Expr::clone(expr), *key)).collect(),
            prefix: Prefix::of(scan, index.map(|at| &indexes[at]), path),
        })
    }

    /// Whether it finds at most one row, whatever the values are.
    pub fn is_single(&self) -> bool {
        self.prefix.as_ref().is_some_and(|it| it.is_whole_key)
    }

    pub fn is_index(&self) -> bool {
        self.empty.is_index
    }
}

impl Prefix {
    fn of(scan: &Finder<'_>, index: Option<&Index>, path: &Path) -> Option<Self> {
        let [place] = &path.ranges[0].places[..] else { return None };
        let mut columns: Vec<u16> = index.iter().flat_map(|it| it.columns()).collect();
        if index.is_none_or(|it| !it.is_unique) {
            columns.extend(&scan.table.primary_key);
        }
        let mut collators = index.into_iter().flat_map(|it| it.collators(scan.table));
        let value =
            |attnum: &u16| Some((equated(scan, *attnum)?.clone(), collators.next().flatten()));
        let values: Vec<_> = columns.iter().map_while(value).collect();

        // The path must rest on nothing else: not on a predicate, an expression, or a condition on the next column.
        let (fixed, rest) = columns.split_at(values.len());
        let read = Source::of_all(scan.conditions.iter().copied());
        let is_free =
            |attnum: &u16| *attnum != 0 && !read.contains(&Source::Column(scan.relation, *attnum));
        let is_all = path.columns == fixed
            && rest.first().is_none_or(is_free)
            && index.is_none_or(|it| it.condition.is_none());
        let has_all_conditions =
            fixed.iter().collect::<phantom_base::Set<_>>().len() == scan.conditions.len();
        is_all.then_some(Self {
            values,
            has_all_conditions,
            is_whole_key: matches!(place, Place::Key(_)),
        })
    }

    /// `None` if no row can have these values.
    fn place(&self, scope: Scope<'_>) -> Result<Option<Place>> {
        let mut key = Vec::with_capacity(32);
        for (expr, collator) in &self.values {
            let value = scope.value(expr, &NoColumns)?;
            if value.is_null() {
                return Ok(None);
            }
            encode_key_column(&value, *collator, &mut key);
        }
        Ok((key.len() <= KEY_BYTES_MAX).then(|| {
            if self.is_whole_key { Place::Key(key) } else { Place::Span(Span::under(&key)) }
        }))
    }
}

/// The value that a condition demands of a column.
fn equated<'a>(scan: &Finder<'a>, attnum: u16) -> Option<&'a Expr> {
    scan.conditions.iter().find_map(|condition| {
        let ExprKind::Call(procedure, sides) = &condition.kind else { return None };
        let [a, b] = &sides[..] else { return None };
        let (_, value) = [(a, b), (b, a)]
            .into_iter()
            .find(|(it, _)| column_of(it, scan.relation) == Some(attnum))?;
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
            return Ok(Ranges {
                places: prefix.place(scope)?.into_iter().collect(),
                ..keys.empty.clone()
            });
        }
        let compiler = Compiler { parameters: scope.parameters, eval: scope.eval, failures: None };
        let with = &Estimator {
            tables: &[],
            known: &[],
            compiler,
            formulas,
            has_values: true,
            are_samples: false,
            fixed: &[],
        };
        let finder = Finder {
            table,
            relation: *relation,
            conditions: &Vec::from_iter(&self.conditions),
            with,
        };
        let order: Vec<_> = keys.order.iter().map(|(expr, key)| (expr, *key)).collect();
        let path = finder.along(keys.index.map(|at| &table.indexes[at]), &order);
        let ranges =
            path.filter(|it| it.presorted == order.len()).and_then(|mut it| it.ranges.pop());
        ranges.ok_or_else(|| Error::internal("a kept plan does not fit its parameters"))
    }

    /// Whether each key that it finds stands for a matching row, of which nothing is needed.
    pub fn only_counts(&self) -> bool {
        let is_exact = |(value, collator): &(Expr, Option<&Collator>)| {
            collator.is_none()
                && (value.ty.is_integer() || value.ty.is_text() || value.ty == TypeId::UUID)
        };
        self.loads.is_empty()
            && self
                .keys
                .prefix
                .as_ref()
                .is_some_and(|it| it.has_all_conditions && it.values.iter().all(is_exact))
    }
}
