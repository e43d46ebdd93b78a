//! The state of `sum` and `avg` of vectors: an exact sum for each dimension.

use phantom_base::Result;
use phantom_base::bytes::Reader;
use phantom_types::vector::{self, half};
use phantom_types::{Datum, TypeId, ValueRef};

use crate::aggregates::errors::{add_counts, short};
use crate::aggregates::sums::FloatSum;

/// The sums of a group; empty before its first vector.
#[derive(Clone, Debug, Default)]
pub(crate) struct VectorSum(Vec<FloatSum>);

impl VectorSum {
    /// Sizes an empty state, or checks the dimensions against it. pgvector words that error in two ways.
    fn expect(&mut self, dimensions: usize, is_average: bool) -> Result<()> {
        if self.0.is_empty() {
            self.0.resize(dimensions, FloatSum::default());
        }
        if is_average {
            vector::check_typmod(dimensions, self.0.len() as i32)
        } else {
            vector::check_same(self.0.len(), dimensions)
        }
    }

    /// Adds a `vector` or a `halfvec`, and returns the bytes that it allocated. Fails with 22000 if
    /// its dimensions differ.
    pub fn add(&mut self, value: ValueRef<'_>, is_average: bool) -> Result<usize> {
        match value {
            ValueRef::Vector(vector) => self.add_elements(vector, is_average),
            ValueRef::Packed(_, packed) => self.add_elements(&half::unpack(packed), is_average),
            other => panic!("expected a vector, got {other:?}"),
        }
    }

    fn add_elements(&mut self, vector: &[f32], is_average: bool) -> Result<usize> {
        let new_bytes = if self.0.is_empty() { vector.len() * size_of::<FloatSum>() } else { 0 };
        self.expect(vector.len(), is_average)?;
        let added = self.0.iter_mut().zip(vector).map(|(sum, value)| sum.add((*value).into()));
        Ok(new_bytes + added.sum::<usize>())
    }

    /// Adds another state, as `add` does a vector.
    pub fn merge(&mut self, other: &Self, is_average: bool) -> Result<usize> {
        let before = self.heap_bytes();
        if !other.0.is_empty() {
            self.expect(other.0.len(), is_average)?;
        }
        for (to, from) in self.0.iter_mut().zip(&other.0) {
            to.count = add_counts(to.count, from.count)?;
            to.sum.merge(&from.sum);
        }
        Ok(self.heap_bytes().saturating_sub(before))
    }

    fn heap_bytes(&self) -> usize {
        self.0.iter().map(|total| size_of::<FloatSum>() + total.sum.heap_bytes()).sum()
    }

    /// The sum or the average, of type `ty`; NULL for no vectors. 22003 on overflow.
    pub fn finish(&self, is_average: bool, ty: TypeId) -> Result<Datum> {
        let Some(first) = self.0.first() else { return Ok(Datum::Null) };
        let divisor = if is_average { first.count as f64 } else { 1.0 };
        let elements =
            vector::computed(self.0.iter().map(|total| (total.sum.round() / divisor) as f32))?;
        if ty == TypeId::HALFVEC { half::computed(&elements) } else { Ok(Datum::Vector(elements)) }
    }

    /// Serializes each sum, prefixed with its length.
    pub fn write(&self, out: &mut Vec<u8>) {
        let mut bytes = Vec::new();
        for sum in &self.0 {
            sum.write(&mut bytes);
            out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
            out.append(&mut bytes);
        }
    }

    /// Deserializes a state from the remaining bytes.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let mut sums = Vec::new();
        while !reader.is_empty() {
            let length = reader.u32().map_err(short)? as usize;
            sums.push(FloatSum::read(&mut Reader::new(reader.take(length).map_err(short)?))?);
        }
        Ok(Self(sums))
    }
}
