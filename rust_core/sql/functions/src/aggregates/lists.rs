//! The state of `array_agg`: all values, including NULLs, in arrival order.

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};
use phantom_types::codec::row::RowLayout;
use phantom_types::{Array, Column, Datum, Dimension, TypeId, ValueRef};

use crate::aggregates::errors::{corrupt, short};

/// The values of a group; `None` before the first.
#[derive(Clone, Debug, Default)]
pub(crate) struct List(Option<Column>);

impl List {
    /// Adds a value of type `ty`, and returns the bytes that it allocated.
    pub fn add(&mut self, ty: TypeId, value: ValueRef<'_>) -> usize {
        let column = self.0.get_or_insert_with(|| Column::new(ty));
        let value = value.to_datum();
        column.push(&value);
        size_of::<Datum>() + value.heap_bytes()
    }

    /// Appends the values of `other`, and returns the bytes that it allocated.
    pub fn append(&mut self, other: &Self) -> usize {
        let Some(from) = &other.0 else { return 0 };
        self.0.get_or_insert_with(|| Column::new(from.ty())).append(from);
        from.size_bytes()
    }

    /// The array of type `ty`; NULL for no values. Arrays are stacked into one more dimension.
    pub fn finish(&self, ty: TypeId) -> Result<Datum> {
        let Some(values) = &self.0 else { return Ok(Datum::Null) };
        if !values.ty().is_array() {
            return Ok(Datum::Array(Array::list(ty, values.clone()).into()));
        }
        let subscript_error = |message| Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
        let mut elements = Column::new(ty.element().expect("an array type has an element type"));
        let mut shape: Option<Vec<Dimension>> = None;
        for row in 0..values.len() {
            let Datum::Array(part) = values.datum(row) else {
                let message = "cannot accumulate null arrays";
                return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message));
            };
            if part.is_empty() {
                return subscript_error("cannot accumulate empty arrays");
            }
            let shape = shape.get_or_insert_with(|| part.dimensions().to_vec());
            if shape != part.dimensions() {
                return subscript_error("cannot accumulate arrays of different dimensionality");
            }
            elements.append(part.elements());
        }
        let length = i32::try_from(values.len()).expect("the column's length fits the prefix");
        let mut dimensions = vec![Dimension { length, lower: 1 }];
        dimensions.extend(shape.unwrap_or_default());
        Array::new(ty, dimensions, elements).map(|array| Datum::Array(array.into()))
    }

    /// Appends the values as one-column rows, each prefixed with its length.
    pub fn write(&self, out: &mut Vec<u8>) -> Result<()> {
        let Some(values) = &self.0 else { return Ok(()) };
        let layout = RowLayout::new(&[values.ty()]);
        for row in 0..values.len() {
            let start = out.len();
            out.extend_from_slice(&[0; 4]);
            layout.encode(&[values.datum(row)], out)?;
            let length = (out.len() - start - 4) as u32;
            out[start..start + 4].copy_from_slice(&length.to_le_bytes());
        }
        Ok(())
    }

    /// Reads the remaining bytes as values of type `ty`.
    pub fn read(ty: TypeId, reader: &mut Reader<'_>) -> Result<Self> {
        let layout = RowLayout::new(&[ty]);
        let mut list = Self::default();
        while !reader.is_empty() {
            let length = reader.u32().map_err(short)?;
            let row = reader.take(length as usize).map_err(short)?;
            let value = layout.open(row)?.column(0)?.ok_or_else(|| corrupt("has no value"))?;
            list.add(ty, (&value).into());
        }
        Ok(list)
    }
}
