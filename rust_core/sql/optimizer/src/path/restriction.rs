//! Turns conditions into the sorted, disjoint parts of a key that they allow.
//!
//! A *region* allows a set of values in each column of the key. AND intersects regions and OR lists
//! them, which covers lists, arrays, and comparisons of row values. Listed values of a column then
//! extend the prefix, and the first range ends it. Values must be known before the scan, and encode
//! like their column.

use phantom_catalog::equality::{is_equality, same_keys};
use phantom_functions::encode_key_column;
use phantom_ir::bound::{Expr, ExprKind, Test};
use phantom_text::collator::Collator;
use phantom_types::codec::comparison::KeySupport;
use phantom_types::{Datum, TypeId, codec};

use super::Part;
use super::choose::Scope;
use super::span::{Place, Span, Values, encoded};
use crate::estimate::has_parameter;
use crate::implied::Comparison;

/// The function of `LIKE` over texts.
const TEXT_LIKE: u32 = 850;
/// Lists that would multiply to more spans than this leave their last column unrestricted.
const SPANS_MAX: usize = 10_000;
/// The most intervals that an AND may produce by copying lists into regions.
const INTERVALS_MAX: usize = 200_000;
/// The assumed length of an array that is not known yet.
const UNKNOWN_ELEMENTS: usize = 10;

/// The allowed values of a key's leading columns; `None` allows all.
type Region = Vec<Option<Values>>;

/// The keys that conditions allow.
pub(super) struct Restriction {
    /// Sorted and disjoint.
    pub places: Vec<Place>,
    /// For each region, the values of the leading columns that the places follow from.
    pub regions: Vec<Vec<Values>>,
    /// The number of leading columns that have one value in all places, and their encoding.
    pub equal: usize,
    pub prefix: Vec<u8>,
}

impl Restriction {
    /// The restriction of a key with these parts. `is_unique` says that they identify one entry.
    pub fn of(scope: &Scope<'_>, parts: &[Part<'_>], is_unique: bool) -> Self {
        let regions =
            Matcher { scope, parts, collator: None }.all_of(scope.conditions.iter().copied());
        let regions = regions.unwrap_or_else(|| vec![Region::new()]);
        let spans_max = SPANS_MAX / regions.len().max(1);
        let regions: Vec<_> = regions.into_iter().map(|region| usable(region, spans_max)).collect();
        let (mut equal, mut prefix) = (0, Vec::new());
        while let Some(value) = regions.first().and_then(|first| first.get(equal)?.single())
            && regions
                .iter()
                .all(|region| region.get(equal).and_then(Values::single) == Some(value))
        {
            prefix.extend_from_slice(value);
            equal += 1;
        }
        let whole = is_unique.then_some(parts.len());
        let places = regions.iter().flat_map(|region| places_of(region, whole)).collect();
        // A span across shards costs a seek in each.
        let places = disjoint(places, scope.table.hashing().is_none());
        Self { places, regions, equal, prefix }
    }

    /// The number of leading columns that all regions confine to listed values.
    pub fn listed(&self) -> usize {
        let listed =
            |region: &Vec<Values>| region.iter().take_while(|values| values.is_list()).count();
        self.regions.iter().map(listed).min().unwrap_or(0)
    }
}

/// The columns of a region that narrow its keys: leading lists, and then one range.
fn usable(region: Region, spans_max: usize) -> Vec<Values> {
    let (mut columns, mut spans) = (Vec::new(), 1);
    for values in region.into_iter().map_while(|values| values) {
        if spans > 1 && values.len() > 1 && spans * values.len() > spans_max {
            break;
        }
        spans *= values.len();
        let is_last = !values.is_list();
        columns.push(values);
        if is_last {
            break;
        }
    }
    columns
}

/// The places of a region. `key_width` is the number of columns that make up a unique key, if any do.
fn places_of(region: &[Values], key_width: Option<usize>) -> Vec<Place> {
    let Some((last, leading)) = region.split_last() else {
        return vec![Place::Span(Span::under(&[]))];
    };
    // Each prefix, and whether it has a NULL, which a unique index may repeat.
    let mut prefixes = vec![(Vec::new(), false)];
    for values in leading {
        let extended = prefixes.iter().flat_map(|(prefix, has_null): &(Vec<u8>, bool)| {
            let values = values.intervals.iter().map(|interval| interval.span.start.as_slice());
            values.map(move |value| {
                ([prefix, value].concat(), *has_null || codec::key::is_null(value))
            })
        });
        prefixes = extended.collect();
    }
    let mut places = Vec::with_capacity(prefixes.len() * last.len());
    for (prefix, has_null) in &prefixes {
        for interval in &last.intervals {
            let value = interval.span.start.as_slice();
            let is_key = key_width == Some(region.len()) && interval.is_point;
            if !is_key || *has_null || codec::key::is_null(value) {
                places.push(Place::Span(interval.span.behind(prefix)));
            } else if prefix.len() + value.len() <= codec::key::KEY_BYTES_MAX {
                places.push(Place::Key([prefix, value].concat()));
            }
        }
    }
    places
}

/// Sorts places, and merges those that overlap. Spans that only touch are merged on request.
fn disjoint(mut places: Vec<Place>, merges_neighbours: bool) -> Vec<Place> {
    let is_key = |place: &Place| matches!(place, Place::Key(_));
    places.sort_by(|a, b| (a.start(), is_key(a)).cmp(&(b.start(), is_key(b))));
    let mut merged: Vec<Place> = Vec::with_capacity(places.len());
    for place in places {
        let overlaps = merged.last().is_some_and(|last| !last.ends_by(place.start()));
        match (merged.last_mut(), place) {
            (Some(Place::Span(last)), Place::Span(span))
                if overlaps || merges_neighbours && last.end.as_ref() == Some(&span.start) =>
            {
                last.extend(span);
            }
            (_, Place::Key(_)) if overlaps => {}
            (_, place) => merged.push(place),
        }
    }
    merged
}

/// The intersection of two regions; `None` if it is empty.
fn both(a: &Region, b: &Region) -> Option<Region> {
    let column = |at| match (values_at(a, at), values_at(b, at)) {
        (Some(a), Some(b)) => Some(a.and(b)).filter(|values| values.len() > 0).map(Some),
        (a, b) => Some(a.or(b).cloned()),
    };
    (0..a.len().max(b.len())).map(column).collect()
}

fn values_at(region: &Region, at: usize) -> Option<&Values> {
    region.get(at)?.as_ref()
}

/// The smallest single region that covers several.
fn hull(mut regions: Vec<Region>) -> Vec<Region> {
    let Some(width) = regions.iter().map(Vec::len).min() else { return regions };
    let mut column = |at| {
        let all = regions.iter_mut().map(|region| region.get_mut(at).and_then(Option::take));
        all.collect::<Option<Vec<Values>>>().map(Values::any_of)
    };
    vec![(0..width).map(&mut column).collect()]
}

/// The intersection of two unions of regions. They are widened first if it would be too large.
fn intersection(mut many: Vec<Region>, mut few: Vec<Region>) -> Vec<Region> {
    if many.len() < few.len() {
        std::mem::swap(&mut many, &mut few);
    }
    let size = |of: &[Region]| of.iter().flatten().flatten().map(Values::len).sum::<usize>();
    let is_large =
        |a: &[Region], b: &[Region]| size(a) * b.len() + size(b) * a.len() > INTERVALS_MAX;
    if few.len() > 1 && (many.len() * few.len() > SPANS_MAX || is_large(&many, &few)) {
        few = hull(few);
    }
    if many.len() > 1 && size(&few) * many.len() > INTERVALS_MAX {
        many = hull(many);
    }
    many.iter().flat_map(|a| few.iter().filter_map(move |b| both(a, b))).collect()
}

/// Matches conditions against the parts of one key.
struct Matcher<'a> {
    scope: &'a Scope<'a>,
    parts: &'a [Part<'a>],
    /// Set while a condition on a value is matched against that value's sort key. Only equality carries over.
    collator: Option<&'a Collator>,
}

impl Matcher<'_> {
    /// The regions that satisfy all conditions; `None` if those do not restrict the key.
    fn all_of<'e>(&self, conditions: impl Iterator<Item = &'e Expr>) -> Option<Vec<Region>> {
        conditions.filter_map(|condition| self.regions(condition)).reduce(intersection)
    }

    fn regions(&self, condition: &Expr) -> Option<Vec<Region>> {
        match &condition.kind {
            ExprKind::And(of) => self.all_of(of.iter()),
            ExprKind::Or(of) => {
                let arms = of.iter().map(|arm| self.regions(arm)).collect::<Option<Vec<_>>>()?;
                let regions: Vec<Region> = arms.into_iter().flatten().collect();
                let width = regions.first().map(Vec::len);
                let is_of_one_column = |region: &Region| {
                    Some(region.len()) == width && region.iter().flatten().count() == 1
                };
                Some(if regions.iter().all(is_of_one_column) { hull(regions) } else { regions })
            }
            _ => self.parts.iter().enumerate().find_map(|(at, part)| {
                let values = self.values(*part, condition)?;
                Some(if values.len() == 0 { Vec::new() } else { vec![self.region(at, values)] })
            }),
        }
    }

    /// The region in which the part at `at` has these values. An entry repeats the columns that
    /// its index shares with the primary key.
    fn region(&self, at: usize, values: Values) -> Region {
        let part = self.parts.get(at);
        let repeated_at = self.parts.iter().rposition(|other| Some(other) == part);
        let repeated_at =
            repeated_at.filter(|repeated_at| *repeated_at > at && values.single().is_some());
        let mut region = vec![None; at];
        if let Some(repeated_at) = repeated_at {
            region.push(Some(values.clone()));
            region.resize(repeated_at, None);
        }
        region.push(Some(values));
        region
    }

    /// The values of a part that satisfy a condition; `None` if the condition does not restrict it.
    fn values(&self, part: Part<'_>, condition: &Expr) -> Option<Values> {
        if let Part::Collated(plain, collator) = part
            && let Some(values) =
                (Matcher { collator: Some(collator), ..*self }).values(*plain, condition)
        {
            return Some(values);
        }
        let is = |expr: &Expr| part.is(expr, self.scope.relation);
        let only = |value: Datum| Some(Values::points([encoded(&value)]));
        match &condition.kind {
            _ if is(condition) => only(Datum::Bool(true)),
            ExprKind::Is(Test::True, of) if is(of) => only(Datum::Bool(true)),
            ExprKind::Is(Test::False, of) | ExprKind::Not(of) if is(of) => only(Datum::Bool(false)),
            ExprKind::Is(Test::Null, of) if is(of) => only(Datum::Null),
            ExprKind::Not(of) => match &of.kind {
                ExprKind::Is(Test::Null, of) if is(of) && part.is_nullable(self.scope.table) => {
                    Some(Values::range(self.not_null(part)))
                }
                _ => None,
            },
            ExprKind::In { equal, needle, list } if is(needle) && is_equality(*equal) => {
                let each = list
                    .iter()
                    .enumerate()
                    .map(|(at, value)| self.compared(part, Comparison::Equal, value, at));
                each.collect::<Option<Vec<_>>>().map(Values::any_of)
            }
            ExprKind::AnyOf { procedure, all: false, needle, array } if is(needle) => {
                is_equality(*procedure).then(|| self.elements(part, array))?
            }
            ExprKind::Call(procedure, sides) => match sides.as_slice() {
                [left, pattern] if *procedure == TEXT_LIKE && is(left) => self.like(part, pattern),
                [left, right] if is(left) => {
                    self.compared(part, Comparison::of(*procedure)?, right, 0)
                }
                [left, right] if is(right) => {
                    self.compared(part, Comparison::of(*procedure)?.commuted(), left, 0)
                }
                _ => None,
            },
            _ => None,
        }
    }

    fn encoded(&self, value: &Datum) -> Vec<u8> {
        let mut key = Vec::new();
        encode_key_column(value, self.collator, &mut key);
        key
    }

    /// All values of a part but NULL, which sorts last.
    fn not_null(&self, part: Part<'_>) -> Span {
        let end = part.is_nullable(self.scope.table).then(|| encoded(&Datum::Null));
        Span { start: Vec::new(), end }
    }

    /// Whether the keys of a part can be compared with those of a type.
    fn can_compare(&self, part: Part<'_>, comparison: Comparison, ty: TypeId) -> bool {
        let needed =
            if comparison == Comparison::Equal { KeySupport::Equality } else { KeySupport::Order };
        part.ty(self.scope.table).is_some_and(|part_type| {
            (self.collator.is_none() || comparison == Comparison::Equal)
                && same_keys(part_type, ty)
                && self.scope.estimator.compiler.key_support(part_type) >= needed
        })
    }

    /// Marks values as generic or unknown, according to their source expression.
    fn given_by(&self, expr: &Expr, is_unknown: bool, values: Values) -> Values {
        let is_generic = is_unknown || !self.scope.estimator.has_values && has_parameter(expr);
        Values { is_generic, is_unknown, ..values }
    }

    /// The values that satisfy a comparison. `number` tells placeholders apart.
    fn compared(
        &self,
        part: Part<'_>,
        comparison: Comparison,
        value: &Expr,
        number: usize,
    ) -> Option<Values> {
        self.can_compare(part, comparison, value.ty).then_some(())?;
        let is_unknown = self.scope.is_unknown(value);
        let key = if is_unknown {
            placeholder(number)
        } else {
            match self.scope.estimator.compiler.constant(value)? {
                // A comparison with NULL is never true.
                Datum::Null => return Some(Values::default()),
                value => self.encoded(&value),
            }
        };
        let (all, after) = (self.not_null(part), || codec::key::after_prefix(&key));
        let values = match comparison {
            Comparison::NotEqual => Values::range(all),
            Comparison::Greater => Values::range(Span { start: after()?, ..all }),
            Comparison::LessOrEqual => Values::range(Span { end: after(), ..all }),
            Comparison::GreaterOrEqual => Values::range(Span { start: key, ..all }),
            Comparison::Less => Values::range(Span { end: Some(key), ..all }),
            Comparison::Equal => Values::points([key]),
        };
        Some(self.given_by(value, is_unknown, values))
    }

    /// The values that `part = ANY (array)` allows.
    fn elements(&self, part: Part<'_>, array: &Expr) -> Option<Values> {
        self.can_compare(part, Comparison::Equal, array.ty.element()?).then_some(())?;
        if self.scope.is_unknown(array) {
            let values = Values::points((0..UNKNOWN_ELEMENTS).map(placeholder));
            return Some(self.given_by(array, true, values));
        }
        let Datum::Array(elements) = self.scope.estimator.compiler.constant(array)? else {
            return Some(Values::default());
        };
        let values = (0..elements.len()).map(|at| elements.elements().datum(at));
        let keys = values.filter(|value| !value.is_null()).map(|value| self.encoded(&value));
        Some(self.given_by(array, false, Values::points(keys)))
    }

    /// The texts that begin as a pattern does. The key of a text is its bytes and a terminator.
    fn like(&self, part: Part<'_>, pattern: &Expr) -> Option<Values> {
        (part.ty(self.scope.table)?.is_text() && self.collator.is_none()).then_some(())?;
        let text = self.scope.estimator.compiler.constant(pattern)?;
        let beginning = text.as_str()?.split(['%', '_', '\\']).next()?;
        let span = Span::under(beginning.as_bytes()).and(&self.not_null(part));
        Some(self.given_by(pattern, false, Values::range(span)))
    }
}

/// The key that stands for a value which is not known yet.
fn placeholder(number: usize) -> Vec<u8> {
    encoded(&Datum::Int8(i64::try_from(number).unwrap_or(0) * 2))
}
