//! Assigns one element in place, so that a loop fills an array in linear time.

use phantom_base::{Error, Result, sqlstate};

use super::{Array, Dimension, count};
use crate::{Column, Datum};

impl Array {
    /// Assigns an element. An array of one dimension grows, with NULL in the gap. `may_add` checks the number of
    /// new elements first. An error leaves the array as it was.
    pub fn assign(
        &mut self,
        subscripts: &[Datum],
        value: &Datum,
        may_add: &dyn Fn(usize) -> Result<()>,
    ) -> Result<()> {
        let wrong = |message| Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message);
        let subscripts = Self::assigned_subscripts(subscripts)?;
        let dimensions = match (self.dimensions.as_slice(), subscripts.as_slice()) {
            ([], _) => subscripts.iter().map(|&lower| Dimension { length: 1, lower }).collect(),
            ([current], &[at]) => {
                let lower = current.lower.min(at);
                let length = current.upper().max(at).saturating_sub(lower).saturating_add(1);
                vec![Dimension { length, lower }]
            }
            (current, _) if current.len() == subscripts.len() => current.to_vec(),
            _ => return Err(wrong("wrong number of array subscripts")),
        };

        // Compute the element's position in row-major order.
        let (added, mut row) = (count(&dimensions)? - self.len(), 0);
        for (dimension, at) in dimensions.iter().zip(&subscripts) {
            if !(dimension.lower..=dimension.upper()).contains(at) {
                return Err(wrong("array subscript out of range"));
            }
            row = row * dimension.length.unsigned_abs() as usize
                + at.abs_diff(dimension.lower) as usize;
        }

        // Grow with NULLs, at the front if the new element comes first.
        if added > 0 {
            may_add(added)?;
            let mut rest = Column::constant(self.elements.ty(), &Datum::Null, added);
            self.element_bytes += rest.size_bytes() - rest.nulls().size_bytes();
            if row == 0 {
                std::mem::swap(&mut rest, &mut self.elements);
            }
            self.elements.append(&rest);
        }

        let freed = self.elements.datum(row).heap_bytes();
        self.element_bytes = self.element_bytes.saturating_sub(freed) + value.heap_bytes();
        self.elements.set(row, value);
        self.dimensions = dimensions;
        Ok(())
    }

    /// The subscripts of an assignment, none of which may be NULL.
    pub fn assigned_subscripts(subscripts: &[Datum]) -> Result<Vec<i32>> {
        let message = "array subscript in assignment must not be null";
        let number = |subscript: &Datum| match subscript {
            Datum::Int4(at) => Ok(*at),
            _ => Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message)),
        };
        subscripts.iter().map(number).collect()
    }
}
