//! Arrays: elements of one type in up to six dimensions, each with its own lower bound.
//!
//! Elements are stored in a column in row-major order, so batch kernels can run over them. An empty
//! array has no dimensions.

mod assign;
mod slice;

use std::cmp::Ordering;

use phantom_base::{Error, Result, sqlstate};

use crate::{Column, Datum, TypeId};

/// The maximum number of dimensions, as in PostgreSQL.
pub const DIMENSIONS_MAX: usize = 6;
/// The maximum number of elements, as in PostgreSQL.
const ELEMENTS_MAX: usize = 134_217_727;

/// The length and lower bound of one array dimension.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dimension {
    /// The number of subscripts.
    pub length: i32,
    /// The first subscript.
    pub lower: i32,
}

impl Dimension {
    /// The last subscript.
    pub fn upper(self) -> i32 {
        self.lower + (self.length - 1)
    }
}

/// An array value with its type.
#[derive(Clone, Debug)]
pub struct Array {
    ty: TypeId,
    dimensions: Vec<Dimension>,
    elements: Column,
    /// The memory of the elements. It is cached because each function call charges it, and computing it may
    /// take a pass over the elements.
    element_bytes: usize,
}

impl PartialEq for Array {
    fn eq(&self, other: &Self) -> bool {
        (self.ty, &self.dimensions, &self.elements)
            == (other.ty, &other.dimensions, &other.elements)
    }
}

impl Array {
    /// An empty array.
    pub fn empty(ty: TypeId) -> Self {
        Self { ty, dimensions: Vec::new(), elements: Column::new(element_of(ty)), element_bytes: 0 }
    }

    /// A one-dimensional array with lower bound 1, or 0 for `int2vector` and `oidvector`.
    pub fn list(ty: TypeId, elements: Column) -> Self {
        let length = i32::try_from(elements.len()).expect("the column's length is in range");
        let dimension = Dimension { length, lower: i32::from(!ty.is_vector()) };
        Self::with_elements(ty, vec![dimension], elements)
    }

    /// A one-dimensional array of these values.
    pub fn of<'a>(ty: TypeId, elements: impl IntoIterator<Item = &'a Datum>) -> Self {
        Self::list(ty, Column::from_datums(element_of(ty), elements))
    }

    /// An array with these dimensions, which must match the number of elements.
    ///
    /// # Errors
    /// `54000` if the array exceeds the size limits, `22003` if a subscript would overflow.
    pub fn new(ty: TypeId, dimensions: Vec<Dimension>, elements: Column) -> Result<Self> {
        assert_eq!(count(&dimensions)?, elements.len(), "an element for each subscript");
        Ok(Self::with_elements(ty, dimensions, elements))
    }

    fn with_elements(ty: TypeId, mut dimensions: Vec<Dimension>, elements: Column) -> Self {
        assert_eq!(elements.ty(), element_of(ty), "elements of {ty}");
        if elements.is_empty() {
            dimensions.clear();
        }
        Self { ty, dimensions, element_bytes: elements.size_bytes(), elements }
    }

    /// The type of the array, not of its elements.
    pub fn ty(&self) -> TypeId {
        self.ty
    }

    /// The dimensions; an empty array has none.
    pub fn dimensions(&self) -> &[Dimension] {
        &self.dimensions
    }

    /// All elements, in row-major order.
    pub fn elements(&self) -> &Column {
        &self.elements
    }

    /// The number of elements.
    pub fn len(&self) -> usize {
        self.elements.len()
    }

    /// Whether the array has no elements.
    pub fn is_empty(&self) -> bool {
        self.elements.is_empty()
    }

    /// Bytes of memory.
    pub fn size_bytes(&self) -> usize {
        self.element_bytes + self.dimensions.len() * size_of::<Dimension>()
    }

    /// The same array under another array type whose elements have the same representation.
    #[must_use]
    pub fn relabel(&self, ty: TypeId) -> Self {
        let mut elements = self.elements.clone();
        if elements.ty() != element_of(ty) {
            elements = elements.relabel(element_of(ty));
        }
        Self::with_elements(ty, self.dimensions.clone(), elements)
    }

    /// PostgreSQL's order: element by element, then the shorter first, then by dimensions. Values
    /// of `oidvector` compare their lengths first.
    pub fn compare(&self, other: &Self) -> Ordering {
        let by_length = self.len().cmp(&other.len());
        if self.ty == TypeId::OIDVECTOR && by_length.is_ne() {
            return by_length;
        }
        let shorter = self.len().min(other.len());
        (0..shorter)
            .map(|at| self.elements.compare(at, &other.elements, at))
            .find(|order| order.is_ne())
            .unwrap_or(by_length)
            .then(self.dimensions.len().cmp(&other.dimensions.len()))
            .then_with(|| self.lengths().cmp(other.lengths()))
            .then_with(|| self.dimensions.cmp(&other.dimensions))
    }

    fn lengths(&self) -> impl Iterator<Item = i32> + '_ {
        self.dimensions.iter().map(|dimension| dimension.length)
    }
}

pub(crate) fn element_of(ty: TypeId) -> TypeId {
    // The placeholder array in a NULL row has an unknown element type.
    ty.element().unwrap_or(TypeId::UNKNOWN)
}

/// The number of elements in an array with these dimensions.
///
/// # Errors
/// As `Array::new`.
pub fn count(dimensions: &[Dimension]) -> Result<usize> {
    let mut elements: usize = usize::from(!dimensions.is_empty());
    for Dimension { length, lower } in dimensions {
        let length = usize::try_from(*length).map_err(|_| too_many())?;
        elements =
            elements.checked_mul(length).filter(|n| *n <= ELEMENTS_MAX).ok_or_else(too_many)?;
        if i32::try_from(length).ok().and_then(|length| lower.checked_add(length)).is_none() {
            let message = format!("array lower bound is too large: {lower}");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
                .with_routine("ArrayCheckBounds"));
        }
    }
    Ok(elements)
}

fn too_many() -> Error {
    let message = format!("array size exceeds the maximum allowed ({ELEMENTS_MAX})");
    Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_routine("ArrayGetNItemsSafe")
}

/// The error of an array with too many dimensions.
pub fn too_deep(dimensions: usize) -> Error {
    let message = format!(
        "number of array dimensions ({dimensions}) exceeds the maximum allowed ({DIMENSIONS_MAX})"
    );
    Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_routine("construct_md_array")
}

impl Array {
    /// Calls `f` for each element, with the number of braces that open before it, its position, and the
    /// number of braces that close after it.
    pub fn each_with_braces(&self, mut f: impl FnMut(usize, usize, usize)) {
        // The number of elements inside a pair of braces at each depth, outermost first.
        let mut sizes = vec![1; self.dimensions.len()];
        for at in (0..sizes.len()).rev() {
            let inner = sizes.get(at + 1).copied().unwrap_or(1);
            sizes[at] = inner * self.dimensions[at].length as usize;
        }
        let ends = |row: usize| sizes.iter().filter(|size| row.is_multiple_of(**size)).count();
        (0..self.len()).for_each(|row| f(ends(row), row, ends(row + 1)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ints(values: &[i32]) -> Column {
        Column::from_datums(
            TypeId::INT4,
            &values.iter().copied().map(Datum::Int4).collect::<Vec<_>>(),
        )
    }

    fn grid(lengths: &[i32], lower: i32, values: &[i32]) -> Array {
        let dimensions = lengths.iter().map(|&length| Dimension { length, lower }).collect();
        Array::new(TypeId::INT4_ARRAY, dimensions, ints(values)).unwrap()
    }

    #[test]
    fn arrays_are_ordered_by_elements_then_by_shape() {
        let ordered = [
            Array::empty(TypeId::INT4_ARRAY),
            grid(&[1], 1, &[1]),
            grid(&[2], 0, &[1, 2]),
            grid(&[2], 1, &[1, 2]),
            grid(&[1, 2], 1, &[1, 2]),
            grid(&[2, 1], 1, &[1, 2]),
            grid(&[3], 1, &[1, 2, 0]),
            grid(&[1], 1, &[2]),
        ];
        for (at, a) in ordered.iter().enumerate() {
            for (other, b) in ordered.iter().enumerate() {
                assert_eq!(a.compare(b), at.cmp(&other), "{a:?} and {b:?}");
            }
        }
    }

    #[test]
    fn more_elements_than_there_may_be_are_refused_before_they_are_made() {
        let wide = Dimension { length: 1 << 20, lower: 1 };
        assert_eq!(count(&[wide, wide]).unwrap_err().sqlstate, sqlstate::PROGRAM_LIMIT_EXCEEDED);
        assert!(count(&[Dimension { length: 2, lower: i32::MAX }]).is_err());
        assert_eq!(count(&[]).unwrap(), 0);
    }
}
