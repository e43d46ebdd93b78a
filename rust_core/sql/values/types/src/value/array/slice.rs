//! Array subscripts and slices.

use super::{Array, Dimension};
use crate::Datum;

/// The first and last subscript of a slice; `None` means the array's own bound.
pub(crate) type Bounds = (Option<i32>, Option<i32>);

impl Array {
    /// The element at these subscripts; NULL if they are out of range or their number is wrong.
    pub fn element(&self, subscripts: &[i32]) -> Datum {
        if self.dimensions.is_empty() || subscripts.len() != self.dimensions.len() {
            return Datum::Null;
        }
        let mut at = 0;
        for (subscript, dimension) in subscripts.iter().zip(&self.dimensions) {
            if !(dimension.lower..=dimension.upper()).contains(subscript) {
                return Datum::Null;
            }
            at = at * dimension.length as usize + (subscript - dimension.lower) as usize;
        }
        self.elements.datum(at)
    }

    /// The slice within `bounds`. Dimensions without bounds are taken whole, and the result's lower
    /// bounds are 1.
    #[must_use]
    pub fn slice(&self, bounds: &[Bounds]) -> Self {
        if self.dimensions.is_empty() || bounds.len() > self.dimensions.len() {
            return Self::empty(self.ty);
        }
        let mut rows: Vec<u32> = vec![0];
        let mut dimensions = Vec::with_capacity(self.dimensions.len());
        let given = bounds.iter().copied().chain(std::iter::repeat((None, None)));
        for (dimension, (first, last)) in self.dimensions.iter().zip(given) {
            let first = first.unwrap_or(i32::MIN).max(dimension.lower);
            let last = last.unwrap_or(i32::MAX).min(dimension.upper());
            if first > last {
                return Self::empty(self.ty);
            }
            let (from, to) = ((first - dimension.lower) as u32, (last - dimension.lower) as u32);
            let length = dimension.length as u32;
            rows =
                rows.iter().flat_map(|row| (from..=to).map(move |at| row * length + at)).collect();
            dimensions.push(Dimension { length: last - first + 1, lower: 1 });
        }
        Self::with_elements(self.ty, dimensions, self.elements.gather(&rows))
    }
}
