//! The state of the aggregates of ranges and bit strings.
//!
//! A multirange can grow with every row, so adding each row to one result would take quadratic
//! time. Instead, only partial results of similar sizes are combined, as in a merge sort.

use phantom_base::Result;
use phantom_base::bytes::Reader;
use phantom_types::format::{read_binary, write_binary};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use crate::Fold;
use crate::aggregates::errors::{corrupt, short};

/// The partial results of a group. Each is over twice as large as the next.
#[derive(Clone, Debug, Default)]
pub(crate) struct Folded(Vec<Datum>);

impl Folded {
    /// Adds a value. `ty` is the result type, and `heap_bytes` tracks the kept values.
    pub fn add(
        &mut self,
        fold: Fold,
        ty: TypeId,
        value: Datum,
        heap_bytes: &mut usize,
    ) -> Result<()> {
        if value.is_null() {
            return Ok(());
        }
        let mut value = fold.of_one(ty, value)?;
        while let Some(last) =
            self.0.pop_if(|partial| partial.heap_bytes() <= 2 * value.heap_bytes())
        {
            *heap_bytes -= size_of::<Datum>() + last.heap_bytes();
            value = fold.of_two(ty, &[last, value])?;
        }
        *heap_bytes += size_of::<Datum>() + value.heap_bytes();
        self.0.push(value);
        Ok(())
    }

    /// The result; NULL for no values.
    pub fn finish(&self, fold: Fold, ty: TypeId) -> Result<Datum> {
        let mut parts = self.0.iter().cloned();
        let last = parts.next_back().unwrap_or(Datum::Null);
        parts.try_rfold(last, |later, earlier| fold.of_two(ty, &[earlier, later]))
    }

    pub fn write(&self, fold: Fold, ty: TypeId, out: &mut Vec<u8>) -> Result<()> {
        if !self.0.is_empty() {
            write_binary(&self.finish(fold, ty)?, out);
        }
        Ok(())
    }

    /// Deserializes a state from the remaining bytes.
    pub fn read(ty: TypeId, reader: &mut Reader<'_>) -> Result<Self> {
        if reader.is_empty() {
            return Ok(Self::default());
        }
        let bytes = reader.take(reader.rest().len()).map_err(short)?;
        let value = read_binary(ty, NO_TYPMOD, bytes, 0);
        Ok(Self(vec![value.map_err(|_| corrupt("has an invalid value"))?]))
    }
}
