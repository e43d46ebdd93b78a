//! The stored format of statistics: CBOR, in which values are rows of one type (`codec::row`).

use std::borrow::Cow;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Malformed, Read, ensure, field};
use phantom_base::{Error, Result, sqlstate};
use phantom_types::codec::row::{COLUMNS_MAX, RowLayout};
use phantom_types::{Datum, TypeId};

use super::{ColumnStatistics, KeyedValue, Statistics};
use crate::objects::codec::read_format;

/// The only format so far, and its number of fields. Statistics in a newer format are ignored.
const FORMAT: u32 = 1;
const FIELDS: u64 = 5;

#[derive(Encode, Decode)]
struct StoredStatistics<'a> {
    #[n(0)]
    format: u32,
    #[n(1)]
    rows: Option<f64>,
    #[n(2)]
    bytes: f64,
    #[n(3)]
    stored_bytes: u64,
    #[n(4)]
    columns: Cow<'a, [ColumnStatistics]>,
}

impl Statistics {
    /// Their CBOR form.
    pub fn encode(&self) -> Vec<u8> {
        let Self { rows, bytes, stored_bytes, ref columns } = *self;
        let columns = columns.into();
        cbor::encode(StoredStatistics { format: FORMAT, rows, bytes, stored_bytes, columns })
    }

    /// Decodes statistics; `None` if a newer release wrote them.
    ///
    /// # Errors
    /// `XX001` for malformed bytes.
    pub fn decode(encoded: &[u8]) -> Result<Option<Self>> {
        let damaged = |error| {
            Error::new(sqlstate::DATA_CORRUPTED, format!("statistics do not decode: {error}"))
        };
        if read_format(encoded).map_err(damaged)? != (FIELDS, FORMAT) {
            return Ok(None);
        }
        let StoredStatistics { rows, bytes, stored_bytes, columns, .. } =
            minicbor::decode(encoded).map_err(damaged)?;
        Ok(Some(Self { rows, bytes, stored_bytes, columns: columns.into_owned() }))
    }
}

#[derive(Encode, Decode)]
struct StoredColumn {
    #[n(0)]
    column: u16,
    #[n(1)]
    ty: TypeId,
    #[n(2)]
    typmod: i32,
    #[n(3)]
    nulls: f32,
    #[n(4)]
    width: i32,
    #[n(5)]
    distinct: f32,
    #[n(6)]
    correlation: Option<f32>,
    #[cbor(n(7), with = "field")]
    common_values: Vec<u8>,
    #[n(8)]
    frequencies: Vec<f32>,
    #[cbor(n(9), with = "field")]
    bounds: Vec<u8>,
}

cbor::converted!(ColumnStatistics as StoredColumn, StoredColumn::of, StoredColumn::into_column, 10);

impl StoredColumn {
    fn of(statistics: &ColumnStatistics) -> Self {
        let ColumnStatistics { column, ty: (ty, typmod), nulls, width, distinct, .. } = *statistics;
        Self {
            column,
            ty,
            typmod,
            nulls,
            width,
            distinct,
            correlation: statistics.correlation,
            common_values: row_of(ty, statistics.common.iter().map(|(value, _)| value)),
            frequencies: statistics.common.iter().map(|(_, frequency)| *frequency).collect(),
            bounds: row_of(ty, &statistics.bounds),
        }
    }

    fn into_column(self) -> Read<ColumnStatistics> {
        let Self { column, ty, typmod, nulls, width, distinct, correlation, .. } = self;
        let values = values_of(ty, &self.common_values)?;
        ensure(values.len() == self.frequencies.len(), "values and frequencies differ in count")?;
        let common = values.into_iter().zip(self.frequencies).collect();
        let bounds = values_of(ty, &self.bounds)?;
        let ty = (ty, typmod);
        Ok(ColumnStatistics { column, ty, nulls, width, distinct, common, bounds, correlation })
    }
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
    let wrong = |_| Malformed::message("values that do not decode");
    // The number of columns follows the format byte.
    let count = row.get(1..3).and_then(|count| count.try_into().ok()).map_or(0, u16::from_le_bytes);
    let count = usize::from(count);
    ensure(count <= COLUMNS_MAX, "too many values")?;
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
