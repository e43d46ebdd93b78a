//! pgvector's `sparsevec`: up to 16,000 elements other than zero, among up to a billion dimensions.
//!
//! ```text
//! text    {1:1.5,3:2}/5                                               indexes from 1
//! binary  dimensions i32 | count i32 | 0 i32 | index i32 .. | f32 ..  big endian; indexes from 0
//! packed  [1, index u32, !f32 | 3, !index u32, f32] .. | 2 | dimensions u32    big endian
//! ```
//!
//! Packed values of equal dimensions sort like the dense vectors.

use std::fmt::Write as _;

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};

use super::{DIMENSIONS_MAX, bad_data, check_element, check_typmod, forms, with_type_name};
use crate::float::write_real;
use crate::lexical::{TO_STRING, is_space, too_short};
use crate::type_id::SPARSE_DIMENSIONS_MAX;
use crate::{Datum, TypeId};

const NEGATIVE: u8 = 1;
const END: u8 = 2;
const POSITIVE: u8 = 3;

/// An unpacked value.
pub struct Sparse {
    /// The number of dimensions, those with zeros included.
    pub dimensions: usize,
    /// The indexes, from 0 and ascending, each with its value.
    pub elements: Vec<(u32, f32)>,
}

fn too_many(what: &str, most: usize) -> Error {
    let message = format!("sparsevec cannot have more than {most} {what}");
    Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_routine("CheckDim")
}

fn check_count(count: usize) -> Result<()> {
    if count > DIMENSIONS_MAX { Err(too_many("non-zero elements", DIMENSIONS_MAX)) } else { Ok(()) }
}

fn checked_dimensions(given: i64, typmod: i32) -> Result<usize> {
    match usize::try_from(given) {
        Ok(count @ 1..=SPARSE_DIMENSIONS_MAX) => check_typmod(count, typmod).map(|()| count),
        Ok(0) | Err(_) => Err(bad_data("sparsevec must have at least 1 dimension")),
        Ok(_) => Err(too_many("dimensions", SPARSE_DIMENSIONS_MAX)),
    }
}

impl Sparse {
    /// Validates the indexes of some elements, which are in the order given.
    fn new(dimensions: usize, given: impl Iterator<Item = (i64, f32)>) -> Result<Self> {
        let mut elements: Vec<(u32, f32)> = Vec::new();
        for (index, value) in given {
            let index = u32::try_from(index).ok().filter(|index| (*index as usize) < dimensions);
            let index = index.ok_or_else(|| bad_data("sparsevec index out of bounds"))?;
            match elements.last().map(|last| index.cmp(&last.0)) {
                Some(std::cmp::Ordering::Less) => {
                    return Err(bad_data("sparsevec indices must be in ascending order"));
                }
                Some(std::cmp::Ordering::Equal) => {
                    return Err(bad_data("sparsevec indices must not contain duplicates"));
                }
                _ => elements.push((index, value)),
            }
        }
        Ok(Self { dimensions, elements })
    }

    /// Converts a dense vector.
    pub fn of_dense(elements: &[f32]) -> Self {
        Self { dimensions: elements.len(), elements: (0..).zip(elements.iter().copied()).collect() }
    }

    /// Reads the stored form.
    pub fn unpack(packed: &[u8]) -> Self {
        let (entries, end) = packed.as_chunks::<9>();
        let word = |bytes: &[u8]| bytes.first_chunk().map_or(0, |chunk| u32::from_be_bytes(*chunk));
        let element = |entry: &[u8; 9]| match (entry[0], word(&entry[1..]), word(&entry[5..])) {
            (NEGATIVE, index, bits) => (index, f32::from_bits(!bits)),
            (_, index, bits) => (!index, f32::from_bits(bits)),
        };
        let dimensions = end.get(1..).map_or(0, word) as usize;
        Self { dimensions, elements: entries.iter().map(element).collect() }
    }

    /// Leaves zeros out. Fails with 54000 if too many elements remain.
    pub fn pack(&self) -> Result<Datum> {
        let mut packed = Vec::with_capacity(9 * self.elements.len() + 5);
        for &(index, value) in self.elements.iter().filter(|(_, value)| *value != 0.0) {
            let (tag, index, bits) = if value < 0.0 {
                (NEGATIVE, index, !value.to_bits())
            } else {
                (POSITIVE, !index, value.to_bits())
            };
            packed.push(tag);
            packed.extend([index, bits].into_iter().flat_map(u32::to_be_bytes));
        }
        check_count(packed.len() / 9)?;
        packed.push(END);
        packed.extend((self.dimensions as u32).to_be_bytes());
        Ok(Datum::packed(TypeId::SPARSEVEC, packed))
    }

    /// The elements of two vectors in each dimension in which either has one.
    pub fn aligned(&self, other: &Self) -> (Vec<f32>, Vec<f32>) {
        let mut indexes: Vec<u32> =
            self.elements.iter().chain(&other.elements).map(|(index, _)| *index).collect();
        indexes.sort_unstable();
        indexes.dedup();
        let values = |vector: &Self| {
            let mut rest = vector.elements.iter().peekable();
            indexes
                .iter()
                .map(|at| rest.next_if(|(index, _)| index == at).map_or(0.0, |(_, value)| *value))
                .collect()
        };
        (values(self), values(other))
    }

    pub(crate) fn write_text(&self, out: &mut String) {
        out.push('{');
        for (at, (index, value)) in self.elements.iter().enumerate() {
            write!(out, "{}{}:", if at > 0 { "," } else { "" }, index + 1).expect(TO_STRING);
            write_real(*value, 1, out);
        }
        write!(out, "}}/{}", self.dimensions).expect(TO_STRING);
    }

    pub(crate) fn write_binary(&self, out: &mut Vec<u8>) {
        let header = [self.dimensions as u32, self.elements.len() as u32, 0];
        let (indexes, values) = (self.elements.iter(), self.elements.iter());
        let words =
            indexes.map(|(index, _)| *index).chain(values.map(|(_, value)| value.to_bits()));
        out.extend(header.into_iter().chain(words).flat_map(u32::to_be_bytes));
    }
}

/// Whether bytes are a packed value.
pub(crate) fn is_valid(packed: &[u8]) -> bool {
    let Sparse { dimensions, elements } = Sparse::unpack(packed);
    let rebuilt =
        Sparse::new(dimensions, elements.iter().map(|&(index, value)| (index.into(), value)));
    (1..=SPARSE_DIMENSIONS_MAX).contains(&dimensions)
        && elements.iter().all(|(_, value)| value.is_finite())
        && matches!(rebuilt.and_then(|sparse| sparse.pack()), Ok(Datum::Packed(_, bytes)) if **bytes == *packed)
}

pub(crate) fn read_text(text: &str, typmod: i32) -> Result<Datum> {
    let invalid = || {
        let message = format!("invalid input syntax for type sparsevec: \"{text}\"");
        Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message)
    };
    let integer =
        |digits: &str| digits.trim_matches(is_space).parse::<i64>().map_err(|_| invalid());
    check_count(text.matches(',').count() + 1)?;
    let Some(rest) = text.trim_start_matches(is_space).strip_prefix('{') else {
        return Err(invalid().with_detail("Vector contents must start with \"{\"."));
    };
    let (listed, rest) = rest.split_once('}').ok_or_else(invalid)?;
    let mut elements = Vec::new();
    for entry in listed.split(',').filter(|_| !listed.trim_matches(is_space).is_empty()) {
        let (index, value) = entry.split_once(':').ok_or_else(invalid)?;
        let index = integer(index)?.saturating_sub(1);
        let value = forms::read_element(value.trim_matches(is_space)).ok_or_else(invalid)?;
        elements.push((index, with_type_name(value, TypeId::SPARSEVEC)?));
    }
    let dimensions = rest.trim_start_matches(is_space).strip_prefix('/').ok_or_else(invalid)?;
    let dimensions = checked_dimensions(integer(dimensions)?, typmod)?;
    elements.retain(|(_, value)| *value != 0.0);
    elements.sort_by_key(|(index, _)| *index);
    Sparse::new(dimensions, elements.into_iter())?.pack()
}

pub(crate) fn read_binary(reader: &mut Reader<'_>, typmod: i32) -> Result<Datum> {
    let mut word = || reader.i32_be().map_err(|_| too_short());
    let (dimensions, count, unused) = (word()?, word()?, word()?);
    let dimensions = checked_dimensions(dimensions.into(), typmod)?;
    let count = usize::try_from(count)
        .map_err(|_| bad_data("sparsevec cannot have negative number of elements"))?;
    check_count(count)?;
    if unused != 0 {
        return Err(bad_data(format!("expected unused to be 0, not {unused}")));
    }
    let indexes = (0..count).map(|_| word().map(i64::from)).collect::<Result<Vec<_>>>()?;
    let values = (0..count).map(|_| check_element(f32::from_bits(word()?.cast_unsigned())));
    let values = with_type_name(values.collect::<Result<Vec<_>>>(), TypeId::SPARSEVEC)?;
    if values.contains(&0.0) {
        return Err(bad_data("binary representation of sparsevec cannot contain zero values"));
    }
    Sparse::new(dimensions, indexes.into_iter().zip(values))?.pack()
}
