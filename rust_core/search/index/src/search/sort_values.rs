//! The sort value of a document that has several: the nested objects that count, and their sum, mean or median.

use phantom_base::Result;

use super::mapping::{FieldType, Scalar};
use super::request::{Query, SortMode};
use super::text::{ColumnKind, Compiler, Plan, RowSet, TextBody, float_of};
use crate::derived::Segment;

/// The nested objects of a sort key. Without any, a document is its own object.
pub struct Objects {
    pub level: usize,
    /// From that level up to the rows.
    levels: Vec<usize>,
    /// Each filter, with the levels from an object up to the ancestor that must pass that filter.
    filters: Vec<(Plan, Vec<usize>)>,
}

/// The nested objects of a sort key within one segment.
pub struct BoundObjects<'a> {
    body: &'a TextBody,
    levels: &'a [usize],
    filters: Vec<(RowSet, &'a [usize])>,
}

impl Objects {
    pub fn new(nested: &[(usize, Option<Query>)], compiler: Compiler<'_>) -> Result<Self> {
        let level = nested.last().map_or(0, |(level, _)| *level);
        let mut filters = Vec::new();
        for (outer, filter) in nested {
            let between = compiler.mapping.levels_between(level, *outer)?;
            if let Some(filter) = filter {
                filters
                    .push((Compiler { level: *outer, ..compiler }.plan(filter, false)?, between));
            }
        }
        Ok(Self { level, levels: compiler.mapping.levels_between(level, 0)?, filters })
    }

    pub fn bind<'a>(&'a self, segment: &'a Segment<TextBody>) -> Result<BoundObjects<'a>> {
        let filters =
            self.filters.iter().map(|(plan, levels)| Ok((plan.set(segment)?, &levels[..])));
        Ok(BoundObjects {
            body: segment.body(),
            levels: &self.levels,
            filters: filters.collect::<Result<_>>()?,
        })
    }
}

impl BoundObjects<'_> {
    /// The objects of a document that pass the filters.
    pub fn of(&self, doc: u32) -> impl Iterator<Item = u32> {
        self.body.descendants(self.levels, doc).filter(|object| {
            self.filters
                .iter()
                .all(|(set, levels)| set.contains(self.body.ancestor(levels, *object)))
        })
    }
}

impl SortMode {
    /// Reduces the values of a numeric column to one of the same type.
    pub fn reduce(self, mut values: Vec<u64>, ty: FieldType) -> Option<u64> {
        values.sort_unstable();
        let last = values.len().checked_sub(1)?;
        let values =
            if self == Self::Median { &values[last / 2..=last.div_ceil(2)] } else { &values };
        let divisor = if self == Self::Sum { 1 } else { values.len() as u32 };
        if matches!(ty, FieldType::Double | FieldType::Float) {
            let sum: f64 = values.iter().map(|bits| float_of(ColumnKind::Float, *bits)).sum();
            let real = (sum / f64::from(divisor)).clamp(f64::MIN, f64::MAX);
            let single = (real as f32).clamp(f32::MIN, f32::MAX);
            return Scalar::Float(if ty == FieldType::Float { single.into() } else { real }).bits();
        }

        // A half rounds up, and a sum wraps around, as in Java.
        let sum: i128 = values.iter().map(|bits| i128::from(ColumnKind::int(*bits))).sum();
        let divisor = i128::from(divisor);
        Scalar::Int((2 * sum + divisor).div_euclid(2 * divisor) as i64).bits()
    }
}
