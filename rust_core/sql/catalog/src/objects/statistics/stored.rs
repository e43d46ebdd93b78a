//! The stored format of statistics: CBOR, in which values are rows of one type (`codec::row`).
//!
//! ```text
//! statistics  [format, rows | null, bytes, stored bytes, [column..]]
//! column      [number, type, modifier, nulls, width, distinct, correlation | null, common values, [part..], bounds]
//! ```

use std::convert::Infallible;

use minicbor::data::Type;
use minicbor::{Decoder, Encoder};
use phantom_base::{Error, Result, sqlstate};
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, TypeId};

use super::{ColumnStatistics, KeyedValue, Statistics};

/// The only format so far. Statistics in a newer format are ignored.
const FORMAT: u32 = 1;

type Out<'a> = Encoder<&'a mut Vec<u8>>;
type Written = std::result::Result<(), minicbor::encode::Error<Infallible>>;
type Read<T> = std::result::Result<T, minicbor::decode::Error>;

impl Statistics {
    /// Their CBOR form.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.write(&mut Encoder::new(&mut bytes)).expect("writing to a Vec cannot fail");
        bytes
    }

    fn write(&self, out: &mut Out<'_>) -> Written {
        out.array(5)?.u32(FORMAT)?;
        match self.rows {
            Some(rows) => out.f64(rows)?,
            None => out.null()?,
        };
        out.f64(self.bytes)?.u64(self.stored_bytes)?.array(self.columns.len() as u64)?;
        self.columns.iter().try_for_each(|column| column.write(out))
    }

    /// Decodes statistics; `None` if a newer release wrote them.
    ///
    /// # Errors
    /// `XX001` for malformed bytes.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>> {
        Self::read(&mut Decoder::new(bytes)).map_err(|error| {
            Error::new(sqlstate::DATA_CORRUPTED, format!("statistics do not decode: {error}"))
        })
    }

    fn read(input: &mut Decoder<'_>) -> Read<Option<Self>> {
        let fields = input.array()?;
        if input.u32()? != FORMAT || fields != Some(5) {
            return Ok(None);
        }
        let rows = maybe(input, Decoder::f64)?;
        let (bytes, stored_bytes) = (input.f64()?, input.u64()?);
        let count = input.array()?.unwrap_or(0);
        let columns = (0..count).map(|_| ColumnStatistics::read(input)).collect::<Read<_>>()?;
        Ok(Some(Self { rows, bytes, stored_bytes, columns }))
    }
}

impl ColumnStatistics {
    fn write(&self, out: &mut Out<'_>) -> Written {
        let (ty, typmod) = self.ty;
        out.array(10)?.u16(self.column)?.u32(ty.0)?.i32(typmod)?;
        out.f32(self.nulls)?.i32(self.width)?.f32(self.distinct)?;
        match self.correlation {
            Some(correlation) => out.f32(correlation)?,
            None => out.null()?,
        };
        out.bytes(&row_of(ty, self.common.iter().map(|(of, _)| of)))?;
        out.array(self.common.len() as u64)?;
        for (_, part) in &self.common {
            out.f32(*part)?;
        }
        out.bytes(&row_of(ty, &self.bounds))?;
        Ok(())
    }

    fn read(input: &mut Decoder<'_>) -> Read<Self> {
        if input.array()? != Some(10) {
            return Err(minicbor::decode::Error::message("wrong number of column fields"));
        }
        let column = input.u16()?;
        let ty = TypeId::from_oid(input.u32()?);
        let ty = ty.ok_or_else(|| minicbor::decode::Error::message("a column without a type"))?;
        let ty = (ty, input.i32()?);
        let (nulls, width, distinct) = (input.f32()?, input.i32()?, input.f32()?);
        let correlation = maybe(input, Decoder::f32)?;
        let common = values_of(ty.0, input.bytes()?)?;
        let count = input.array()?.unwrap_or(0);
        let parts = (0..count).map(|_| input.f32()).collect::<Read<Vec<f32>>>()?;
        if parts.len() != common.len() {
            return Err(minicbor::decode::Error::message("values and frequencies differ in count"));
        }
        let common = common.into_iter().zip(parts).collect();
        let bounds = values_of(ty.0, input.bytes()?)?;
        Ok(Self { column, ty, nulls, width, distinct, common, bounds, correlation })
    }
}

fn maybe<'b, T>(
    input: &mut Decoder<'b>,
    read: impl FnOnce(&mut Decoder<'b>) -> Read<T>,
) -> Read<Option<T>> {
    if input.datatype()? == Type::Null {
        input.null()?;
        return Ok(None);
    }
    read(input).map(Some)
}

/// Values of one type as a row with a column for each.
fn row_of<'v>(ty: TypeId, values: impl IntoIterator<Item = &'v KeyedValue>) -> Vec<u8> {
    let values: Vec<Datum> = values.into_iter().map(|valued| valued.value.clone()).collect();
    let mut bytes = Vec::new();
    let layout = RowLayout::new(&vec![ty; values.len()]);
    layout.encode(&values, &mut bytes).expect("statistics keep only a few short values");
    bytes
}

fn values_of(ty: TypeId, row: &[u8]) -> Read<Vec<KeyedValue>> {
    let wrong = |_| minicbor::decode::Error::message("values that do not decode");
    // The number of columns follows the format byte.
    let count = row.get(1..3).and_then(|count| count.try_into().ok()).map_or(0, u16::from_le_bytes);
    let count = usize::from(count);
    if count > phantom_types::codec::row::COLUMNS_MAX {
        return Err(minicbor::decode::Error::message("too many values"));
    }
    let layout = RowLayout::new(&vec![ty; count]);
    let values = layout.open(row).and_then(|row| row.values(layout.defaults())).map_err(wrong)?;
    Ok(values.into_iter().map(KeyedValue::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_come_back_and_cut_ones_are_refused() {
        let of_text = ColumnStatistics {
            column: 2,
            ty: (TypeId::TEXT, -1),
            nulls: 0.25,
            width: 5,
            distinct: -0.5,
            common: vec![(Datum::text("a").into(), 0.5), (Datum::text("").into(), 0.1)],
            bounds: vec![Datum::text("b").into(), Datum::text("c").into()],
            correlation: Some(-1.0),
        };
        let numbers = [1, 2].map(|n| Datum::Int4(n).into()).to_vec();
        let of_numbers = ColumnStatistics {
            column: 3,
            ty: (TypeId::INT4, -1),
            common: Vec::new(),
            bounds: numbers,
            correlation: None,
            ..of_text.clone()
        };
        let columns = vec![of_text, of_numbers];
        let all = Statistics { rows: Some(4.0), bytes: 99.0, stored_bytes: 1 << 40, columns };
        for statistics in [all.emptied(), all] {
            let bytes = statistics.encode();
            assert!((0..bytes.len()).all(|end| Statistics::decode(&bytes[..end]).is_err()));
            assert_eq!(Statistics::decode(&bytes), Ok(Some(statistics)));
        }
        assert_eq!(Statistics::decode(&[0x82, 0x02, 0x00]), Ok(None), "a newer format");
    }
}
