//! The columnar encoding of result rows between nodes, which matches the workers' batches.
//!
//! ```text
//! rows      column after column, each of as many values as the message says
//! column    nulls u8: 0, or 1 and (n + 7) / 8 bytes, bit i of byte i / 8 is row i | values
//! values    int2 2 bytes each; int4 and date 4; int8, float8, time, timestamp and timestamptz 8
//!           text: where each ends u32, all of them; then their bytes
//!           others: each its length u32 and PostgreSQL's binary
//! ```
//!
//! Little endian, except for PostgreSQL's binary format. The value under a NULL is meaningless.
//! Types are not sent, because both sides have the query.

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{Error, Result};
use phantom_types::{Batch, Column, NO_TYPMOD, Nulls, TextVector, TypeId, Values, format};

const HAS_ROW: &str = "the row is in the batch";

/// Appends some rows of a batch.
pub fn encode(batch: &Batch, rows: &[usize], out: &mut Vec<u8>) {
    for column in batch.columns() {
        encode_column(column, rows, out);
    }
}

fn encode_column(column: &Column, rows: &[usize], out: &mut Vec<u8>) {
    // A flag, then a bitmap if there are NULLs.
    let has_nulls = column.nulls().any();
    out.push(u8::from(has_nulls));
    if has_nulls {
        out.extend(rows.chunks(8).map(|rows| {
            let bits = rows.iter().enumerate();
            bits.fold(0, |byte, (at, row)| byte | u8::from(column.is_null(*row)) << at)
        }));
    }

    // Common types are packed. Others use their binary format, each value after its length.
    match column.values() {
        Values::Int2(values) => put(values, rows, i16::to_le_bytes, out),
        Values::Int4(values) | Values::Date(values) => put(values, rows, i32::to_le_bytes, out),
        Values::Int8(values)
        | Values::Time(values)
        | Values::Timestamp(values)
        | Values::TimestampTz(values) => put(values, rows, i64::to_le_bytes, out),
        Values::Float8(values) => put(values, rows, f64::to_le_bytes, out),
        Values::Text(texts) => {
            let text = |row: &usize| if column.is_null(*row) { "" } else { texts.get(*row) };
            let mut end = 0;
            for row in rows {
                end += text(row).len();
                let end = u32::try_from(end).expect("a column of a batch stays below 4 GiB");
                out.extend_from_slice(&end.to_le_bytes());
            }
            for row in rows {
                out.extend_from_slice(text(row).as_bytes());
            }
        }
        _ => {
            for row in rows {
                let start = out.len();
                out.extend_from_slice(&[0; 4]);
                if !column.is_null(*row) {
                    format::write_binary(column.value(*row), out);
                }
                let length = u32::try_from(out.len() - start - 4).expect("a value is under 4 GiB");
                let place = out.get_mut(start..start + 4).expect("the length prefix was reserved");
                place.copy_from_slice(&length.to_le_bytes());
            }
        }
    }
}

fn put<T: Copy, const N: usize>(
    values: &[T],
    rows: &[usize],
    bytes: impl Fn(T) -> [u8; N],
    out: &mut Vec<u8>,
) {
    out.reserve(rows.len() * N);
    for row in rows {
        out.extend_from_slice(&bytes(*values.get(*row).expect(HAS_ROW)));
    }
}

/// Reads `count` rows of these types.
///
/// # Errors
/// `XX000` if the bytes are not such rows.
pub fn decode(types: &[TypeId], count: u64, bytes: &[u8]) -> Result<Batch> {
    let count = usize::try_from(count).map_err(|_| damaged())?;
    let mut reader = Reader::new(bytes);
    let column = |ty: &TypeId| decode_column(*ty, count, &mut reader);
    let columns = types.iter().map(column).collect::<Result<Vec<Column>>>()?;
    if !reader.is_empty() {
        return Err(damaged());
    }
    Ok(Batch::new(columns, count))
}

fn decode_column(ty: TypeId, count: usize, reader: &mut Reader<'_>) -> Result<Column> {
    let cut = |_: Truncated| damaged();
    let has_nulls = reader.u8().map_err(cut)? != 0;
    let bits = reader.take(if has_nulls { count.div_ceil(8) } else { 0 }).map_err(cut)?;
    let is_null = |row: usize| bits.get(row / 8).is_some_and(|byte| byte >> (row % 8) & 1 == 1);
    let values = match Column::new(ty).into_parts().1 {
        Values::Int2(_) => Values::Int2(take(count, reader, i16::from_le_bytes)?),
        Values::Int4(_) => Values::Int4(take(count, reader, i32::from_le_bytes)?),
        Values::Date(_) => Values::Date(take(count, reader, i32::from_le_bytes)?),
        Values::Int8(_) => Values::Int8(take(count, reader, i64::from_le_bytes)?),
        Values::Time(_) => Values::Time(take(count, reader, i64::from_le_bytes)?),
        Values::Timestamp(_) => Values::Timestamp(take(count, reader, i64::from_le_bytes)?),
        Values::TimestampTz(_) => Values::TimestampTz(take(count, reader, i64::from_le_bytes)?),
        Values::Float8(_) => Values::Float8(take(count, reader, f64::from_le_bytes)?),
        Values::Text(_) => Values::Text(take_texts(count, reader)?),
        _ => {
            // Each value takes at least the bytes of its length.
            let mut column = Column::with_capacity(ty, count.min(reader.rest().len()));
            for row in 0..count {
                let length = reader.u32().map_err(cut)?;
                let bytes = reader.take(length as usize).map_err(cut)?;
                if is_null(row) {
                    column.push_null();
                } else {
                    column.push(&format::read_binary(ty, NO_TYPMOD, bytes, 0)?);
                }
            }
            return Ok(column);
        }
    };
    let mut nulls = Nulls::none(count);
    if has_nulls {
        (0..count).filter(|row| is_null(*row)).for_each(|row| nulls.set(row));
    }
    Ok(Column::from_parts(ty, values, nulls))
}

fn take<T, const N: usize>(
    count: usize,
    reader: &mut Reader<'_>,
    read: impl Fn([u8; N]) -> T,
) -> Result<Vec<T>> {
    let bytes = count.checked_mul(N).ok_or_else(damaged)?;
    let (values, _) = reader.take(bytes).map_err(|_| damaged())?.as_chunks();
    Ok(values.iter().map(|value| read(*value)).collect())
}

fn take_texts(count: usize, reader: &mut Reader<'_>) -> Result<TextVector> {
    let ends = take(count, reader, u32::from_le_bytes)?;
    let length = ends.last().map_or(0, |end| *end as usize);
    let bytes = reader.take(length).map_err(|_| damaged())?;
    let all = std::str::from_utf8(bytes).map_err(|_| damaged())?;
    let mut texts = TextVector::with_capacity(count);
    let mut start = 0;
    for end in ends {
        texts.push(all.get(start..end as usize).ok_or_else(damaged)?);
        start = end as usize;
    }
    Ok(texts)
}

fn damaged() -> Error {
    Error::internal("the leader sent malformed rows")
}

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom};
    use phantom_types::{Array, Datum, Interval, Numeric};

    use super::*;

    const TYPES: [TypeId; 24] = [
        TypeId::BOOL,
        TypeId::INT2,
        TypeId::INT4,
        TypeId::INT8,
        TypeId::FLOAT8,
        TypeId::NUMERIC,
        TypeId::TEXT,
        TypeId::DATE,
        TypeId::TIMESTAMPTZ,
        TypeId::FLOAT4,
        TypeId::BYTEA,
        TypeId::UUID,
        TypeId::TIME,
        TypeId::TIMESTAMP,
        TypeId::INTERVAL,
        TypeId::BPCHAR,
        TypeId::CHAR,
        TypeId::OID,
        TypeId::NAME,
        TypeId::TEXT_ARRAY,
        TypeId::INT2VECTOR,
        TypeId::JSON,
        TypeId::JSONB,
        TypeId::REGCLASS,
    ];

    fn array(ty: TypeId, elements: &[Datum]) -> Datum {
        Datum::Array(Array::of(ty, elements).into())
    }

    fn json(text: &str) -> Datum {
        let bytes = [&[1], text.as_bytes()].concat();
        format::read_binary(TypeId::JSONB, NO_TYPMOD, &bytes, 0).unwrap()
    }

    fn batch() -> Batch {
        let mut batch = Batch::with_types(&TYPES);
        for n in 0..21_u8 {
            let row = [
                Datum::Bool(n % 2 == 0),
                Datum::Int2(-i16::from(n)),
                Datum::Int4(i32::MIN + i32::from(n)),
                Datum::Int8(i64::MAX - i64::from(n)),
                Datum::Float8(f64::from(n) / 3.0),
                Datum::Numeric(Numeric::parse(&format!("-{n}.50")).unwrap()),
                Datum::text(&"h\u{e9}".repeat(n.into())),
                Datum::Date(n.into()),
                Datum::TimestampTz(i64::MIN + i64::from(n)),
                Datum::Float4(f32::from(n) / 3.0),
                Datum::Bytes([n, 0, 255].into()),
                Datum::Uuid([n; 16]),
                Datum::Time(n.into()),
                Datum::Timestamp(i64::MAX - i64::from(n)),
                Datum::Interval(Interval { micros: -1, days: n.into(), months: -i32::from(n) }),
                Datum::Padded("ab  ".into()),
                Datum::Char(200 + n),
                Datum::Oid(u32::MAX - u32::from(n)),
                Datum::text("pg_catalog"),
                array(TypeId::TEXT_ARRAY, &[Datum::text("a"), Datum::Null]),
                array(TypeId::INT2VECTOR, &[Datum::Int2(n.into())]),
                Datum::Json("{}".into()),
                json("[1, {\"a\": 2}]"),
                Datum::Registered(TypeId::REGCLASS, n.into()),
            ];
            // Each column has a NULL somewhere, and one row has only NULLs.
            let is_null = |at: usize| n == 20 || at == usize::from(n);
            let value = |(at, value)| if is_null(at) { Datum::Null } else { value };
            batch.push_row(&row.into_iter().enumerate().map(value).collect::<Vec<_>>());
        }
        batch
    }

    #[test]
    fn rows_round_trip() {
        let batch = batch();
        for rows in [vec![], vec![3], (0..21).collect(), vec![1, 8, 20]] {
            let mut bytes = Vec::new();
            encode(&batch, &rows, &mut bytes);
            let read = decode(&TYPES, rows.len() as u64, &bytes).expect("rows");
            let sent: Vec<_> = rows.iter().map(|row| batch.row(*row)).collect();
            assert_eq!(read.to_rows(), sent);
        }
        let none = decode(&[], 7, &[]).expect("rows without columns");
        assert_eq!(none.len(), 7);
    }

    #[test]
    fn the_encoding_matches_the_documented_layout() {
        let mut batch = Batch::with_types(&[TypeId::INT2, TypeId::TEXT, TypeId::BOOL]);
        batch.push_row(&[Datum::Int2(5), Datum::text("ab"), Datum::Bool(true)]);
        batch.push_row(&[Datum::Null, Datum::text("c"), Datum::Bool(false)]);
        let mut bytes = Vec::new();
        encode(&batch, &[0, 1], &mut bytes);
        let int2 = [1, 0b10, 5, 0, 0, 0];
        let text = [0, 2, 0, 0, 0, 3, 0, 0, 0, b'a', b'b', b'c'];
        let bool = [0, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0];
        assert_eq!(bytes, [&int2[..], &text, &bool].concat());
    }

    #[test]
    fn damaged_rows_are_refused_without_a_panic() {
        let (batch, rows) = (batch(), (0..21).collect::<Vec<_>>());
        let mut bytes = Vec::new();
        encode(&batch, &rows, &mut bytes);
        for end in 0..bytes.len() {
            assert!(decode(&TYPES, 21, &bytes[..end]).is_err(), "cut at {end}");
        }
        let mut random = SeededRandom::new(1);
        for _ in 0..20_000 {
            let mut damaged = bytes.clone();
            let at = random.below(damaged.len() as u64) as usize;
            damaged[at] = random.next_u64() as u8;
            let _ = decode(&TYPES, 21, &damaged);
        }
        for count in [0, 20, 22, 1 << 40, u64::MAX] {
            assert!(decode(&TYPES, count, &bytes).is_err(), "{count} rows");
        }
    }
}
