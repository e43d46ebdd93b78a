//! Rows: any column can be read without the others.
//!
//! ```text
//! format   u8     1; with bit 7, the ends below are u32 and not u16
//! columns  u16    how many the row was written with, n
//! nulls    (n + 7) / 8 bytes, bit i of byte i / 8 is column i; 1 is NULL
//! fixed    each fixed column in order, 0 if NULL
//! ends     one a variable column in order: where its bytes end, from the start of `bytes`
//! bytes    of variable columns; none if NULL
//! ```
//!
//! All little endian; `value` defines the bytes of each type. Columns are only ever appended: a row
//! is written with the first n of its table's columns, and those it lacks read as the default that
//! the reader gives. Offsets thus follow from the types alone, and `RowLayout` computes them once
//! per table.

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};

use super::value::{fixed_width, read_fixed, read_variable, write_fixed, write_variable};
use crate::{Batch, Column, Datum, Nulls, Numeric, TextVector, TypeId, Values};

/// The version of this format, stored in each row.
pub const FORMAT: u8 = 1;
/// The maximum length of a row, in bytes.
/// A value of 64 MiB leaves room for other columns.
pub const ROW_BYTES_MAX: usize = 65 << 20;
/// The maximum number of columns in a table, as in PostgreSQL.
pub const COLUMNS_MAX: usize = 1600;

/// The flag in the format byte for end offsets of four bytes.
const WIDE: u8 = 0x80;
const HEAD_BYTES: usize = 3;
/// The room for a variable column apart from its heap memory: its end offset, and a small `numeric`.
const SMALL_VALUE_BYTES: usize = 8;

/// A column's location in a row.
#[derive(Clone, Copy, Debug)]
enum ColumnLocation {
    /// A fixed-width column: its offset in the fixed part, and its width.
    Fixed(usize, usize),
    /// A variable-length column: its index among those columns.
    Variable(usize),
}

/// The columns of a table and their locations in its rows.
#[derive(Clone, Debug)]
pub struct RowLayout {
    types: Vec<TypeId>,
    locations: Vec<ColumnLocation>,
    /// Indexed by column count: the total width of the fixed columns and the number of variable
    /// ones.
    sums: Vec<(usize, usize)>,
    /// The value of each column in rows that were written without it.
    defaults: Vec<Datum>,
}

impl RowLayout {
    /// The layout of a table's columns, in order.
    pub fn new(types: &[TypeId]) -> Self {
        assert!(types.len() <= COLUMNS_MAX, "{} columns", types.len());
        let (mut fixed, mut variable) = (0, 0);
        let mut places = Vec::with_capacity(types.len());
        let mut sums = vec![(0, 0)];
        for &ty in types {
            if let Some(width) = fixed_width(ty) {
                places.push(ColumnLocation::Fixed(fixed, width));
                fixed += width;
            } else {
                places.push(ColumnLocation::Variable(variable));
                variable += 1;
            }
            sums.push((fixed, variable));
        }
        let defaults = vec![Datum::Null; types.len()];
        Self { types: types.to_vec(), locations: places, sums, defaults }
    }

    /// Sets the value of each column in rows that were written without it.
    #[must_use]
    pub fn with_defaults(self, defaults: Vec<Datum>) -> Self {
        assert_eq!(defaults.len(), self.types.len(), "a value for each column");
        Self { defaults, ..self }
    }

    /// The value of each column in rows that were written without it; NULL by default.
    pub fn defaults(&self) -> &[Datum] {
        &self.defaults
    }

    /// The types, in order.
    pub fn types(&self) -> &[TypeId] {
        &self.types
    }

    /// Appends a row, one value a column. Fails with 54000 when it is longer than `ROW_BYTES_MAX`.
    pub fn encode(&self, values: &[Datum], out: &mut Vec<u8>) -> Result<()> {
        assert_eq!(values.len(), self.types.len(), "a value for each column");
        let start = out.len();

        let heap_bytes = values.iter().map(Datum::heap_bytes).sum::<usize>();
        let (fixed_bytes, variable) = self.sums[values.len()];
        out.reserve(
            HEAD_BYTES
                + values.len().div_ceil(8)
                + fixed_bytes
                + variable * SMALL_VALUE_BYTES
                + heap_bytes,
        );

        // End offsets take four bytes only if two are not enough.
        if !self.write::<2>(values, out) {
            out.truncate(start);
            self.write::<4>(values, out);
        }

        let len = out.len() - start;
        if len > ROW_BYTES_MAX {
            return Err(Error::new(
                sqlstate::PROGRAM_LIMIT_EXCEEDED,
                format!("row of {len} bytes is longer than {ROW_BYTES_MAX} bytes"),
            ));
        }
        Ok(())
    }

    /// Appends a row whose end offsets take `END_BYTES` each. Stops and returns false if they do not fit.
    fn write<const END_BYTES: usize>(&self, values: &[Datum], out: &mut Vec<u8>) -> bool {
        out.push(FORMAT | if END_BYTES > 2 { WIDE } else { 0 });
        out.extend_from_slice(&(values.len() as u16).to_le_bytes());

        // Write the NULL bitmap and the fixed part.
        let nulls = out.len();
        out.resize(nulls + values.len().div_ceil(8), 0);
        for (at, (value, place)) in values.iter().zip(&self.locations).enumerate() {
            assert!(value.fits(self.types[at]), "{value:?} in a column of {}", self.types[at]);
            out[nulls + at / 8] |= u8::from(value.is_null()) << (at % 8);
            if let ColumnLocation::Fixed(_, width) = place {
                write_fixed(value.into(), *width, out);
            }
        }

        // Write the variable part, and fill in each offset before it.
        let ends = out.len();
        let data = ends + self.sums[values.len()].1 * END_BYTES;
        out.resize(data, 0);
        for (value, place) in values.iter().zip(&self.locations) {
            let ColumnLocation::Variable(index) = place else { continue };
            write_variable(value.into(), out);
            let end = (out.len() - data) as u64;
            if end >> (8 * END_BYTES) != 0 {
                return false;
            }
            let at = ends + index * END_BYTES;
            out[at..at + END_BYTES].copy_from_slice(&end.to_le_bytes()[..END_BYTES]);
        }
        true
    }

    /// Opens a row for reading. Fails with XX001 if its header is malformed.
    pub fn open<'a>(&'a self, bytes: &'a [u8]) -> Result<Row<'a>> {
        Ok(Row { layout: self, bytes, shape: self.shape_of(bytes)? })
    }

    fn shape_of(&self, bytes: &[u8]) -> Result<Shape> {
        let mut reader = Reader::new(bytes);
        let head = reader.u8().and_then(|format| Ok((format, reader.u16()?)));
        let (format, columns) = head.map_err(|_| corrupt("is shorter than its head"))?;
        let columns = usize::from(columns);
        if format & !WIDE != FORMAT {
            return Err(corrupt(&format!("has format {format}")));
        }
        // A row with more columns than the layout is unreadable: the offsets of even its first
        // columns depend on the types of all of them.
        let Some(&(fixed_bytes, variable)) = self.sums.get(columns) else {
            return Err(corrupt(&format!("has {columns} columns, not {}", self.types.len())));
        };
        let wide = format & WIDE != 0;
        let fixed = HEAD_BYTES + columns.div_ceil(8);
        let ends = fixed + fixed_bytes;
        let data = ends + variable * if wide { 4 } else { 2 };
        if data > bytes.len() {
            return Err(corrupt("ends inside its fixed part"));
        }
        Ok(Shape { columns, wide, fixed, ends, data })
    }

    /// Decodes the listed columns of many rows. `defaults` has a value for each column of the
    /// table, which rows without that column read as.
    pub fn decode(&self, rows: &[&[u8]], columns: &[usize], defaults: &[Datum]) -> Result<Batch> {
        let runs = if columns.is_empty() { Vec::new() } else { self.split_into_runs(rows)? };
        let columns = columns
            .iter()
            .map(|&column| self.decode_column(&runs, column, &defaults[column], rows.len()))
            .collect::<Result<Vec<_>>>()?;
        Ok(Batch::new(columns, rows.len()))
    }

    /// Splits rows into runs of equal shape. Usually there is a single run.
    fn split_into_runs<'r, 'a>(&self, rows: &'r [&'a [u8]]) -> Result<Vec<RowRun<'r, 'a>>> {
        let mut runs = Vec::new();
        let mut remaining = rows;
        while let Some(first) = remaining.first() {
            let shape = self.shape_of(first)?;
            let head = first.first_chunk::<HEAD_BYTES>();
            let is_other =
                |row: &&[u8]| row.first_chunk::<HEAD_BYTES>() != head || row.len() < shape.data;
            let (rows, rest) =
                remaining.split_at(remaining.iter().position(is_other).unwrap_or(remaining.len()));
            runs.push(RowRun { shape, rows });
            remaining = rest;
        }
        Ok(runs)
    }

    /// Decodes one column of many rows, dispatching on the type once.
    fn decode_column(
        &self,
        rows: &[RowRun<'_, '_>],
        column: usize,
        default: &Datum,
        count: usize,
    ) -> Result<Column> {
        let ty = self.types[column];

        // Common types are decoded in bulk, if every row stores the column.
        let has_all = rows.iter().all(|rows| column < rows.shape.columns);
        if let (ColumnLocation::Fixed(offset, _), true) = (self.locations[column], has_all)
            && let Some(values) = numbers_of(ty, rows, offset)
        {
            return Ok(Column::from_parts(ty, values, nulls_of(rows, column, count)));
        }
        if let (ColumnLocation::Variable(index), true) = (self.locations[column], has_all)
            && let Some(values) = self.variables_of(ty, rows, (column, index), count)?
        {
            return Ok(Column::from_parts(ty, values, nulls_of(rows, column, count)));
        }

        // Otherwise go row by row. A row older than the column takes the default.
        let mut out = Column::with_capacity(ty, count);
        for RowRun { shape, rows } in rows {
            for bytes in *rows {
                let row = Row { layout: self, bytes, shape: *shape };
                if column >= shape.columns {
                    out.push(default);
                } else if row.is_null(column) {
                    out.push_null();
                } else if ty.is_text() {
                    out.push_str(row.text(column)?);
                } else {
                    out.push(&row.non_null_value(column)?);
                }
            }
        }
        Ok(out)
    }

    /// The numerics or texts of a column that all rows have; `None` for other types.
    fn variables_of(
        &self,
        ty: TypeId,
        rows: &[RowRun<'_, '_>],
        (column, index): (usize, usize),
        count: usize,
    ) -> Result<Option<Values>> {
        let malformed = || corrupt(&format!("has an invalid {ty} value"));
        let rows = rows.iter().flat_map(|RowRun { shape, rows }| {
            rows.iter().map(|bytes| Row { layout: self, bytes, shape: *shape })
        });

        if ty == TypeId::NUMERIC {
            let mut values = Vec::with_capacity(count);
            for row in rows {
                values.push(if row.is_null(column) {
                    Numeric::ZERO
                } else {
                    Numeric::read_stored(row.variable(index)?).ok_or_else(malformed)?
                });
            }
            return Ok(Some(Values::Numeric(values)));
        }
        if !ty.is_text() && ty != TypeId::BPCHAR {
            return Ok(None);
        }

        // Concatenate the texts, so that UTF-8 is validated in one call.
        let (mut bytes, mut ends) = (Vec::with_capacity(count * 16), Vec::with_capacity(count));
        for row in rows {
            bytes.extend_from_slice(row.variable(index)?);
            ends.push(u32::try_from(bytes.len()).expect("a column of a batch stays below 4 GiB"));
        }
        let texts = TextVector::from_utf8(bytes, ends).ok_or_else(malformed)?;
        Ok(Some(if ty == TypeId::BPCHAR { Values::Padded(texts) } else { Values::Text(texts) }))
    }
}

/// The offsets of a row's parts, which are equal in all rows with the same header.
#[derive(Clone, Copy, Debug)]
struct Shape {
    columns: usize,
    wide: bool,
    fixed: usize,
    ends: usize,
    data: usize,
}

/// A run of consecutive rows with the same shape.
struct RowRun<'r, 'a> {
    shape: Shape,
    rows: &'r [&'a [u8]],
}

/// An opened row, whose columns are read in place.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    layout: &'a RowLayout,
    bytes: &'a [u8],
    shape: Shape,
}

impl<'a> Row<'a> {
    /// How many columns the row was written with.
    pub fn columns(&self) -> usize {
        self.shape.columns
    }

    /// The value of a column; `None` if the row predates the column. Fails with XX001 if it is
    /// corrupt.
    pub fn column(&self, column: usize) -> Result<Option<Datum>> {
        if column >= self.shape.columns {
            return Ok(None);
        }
        if self.is_null(column) {
            return Ok(Some(Datum::Null));
        }
        self.non_null_value(column).map(Some)
    }

    /// All values of the row. Missing columns come from `defaults`, which has one value per table
    /// column. Fails with XX001 if the row is corrupt.
    pub fn values(&self, defaults: &[Datum]) -> Result<Vec<Datum>> {
        (0..self.layout.types.len())
            .map(|at| Ok(self.column(at)?.unwrap_or_else(|| defaults[at].clone())))
            .collect()
    }

    fn is_null(&self, column: usize) -> bool {
        is_null(self.bytes, column)
    }

    fn non_null_value(&self, column: usize) -> Result<Datum> {
        let ty = self.layout.types[column];
        match self.layout.locations[column] {
            ColumnLocation::Fixed(offset, width) => {
                let at = self.shape.fixed + offset;
                Ok(read_fixed(ty, &self.bytes[at..at + width]))
            }
            ColumnLocation::Variable(index) => read_variable(ty, self.variable(index)?)
                .ok_or_else(|| corrupt(&format!("has an invalid {ty} value"))),
        }
    }

    fn text(&self, column: usize) -> Result<&'a str> {
        let ColumnLocation::Variable(index) = self.layout.locations[column] else {
            panic!("column {column} is not text")
        };
        std::str::from_utf8(self.variable(index)?).map_err(|_| corrupt("has invalid text"))
    }

    #[inline]
    fn variable(&self, index: usize) -> Result<&'a [u8]> {
        let end = |index: usize| -> usize {
            if self.shape.wide {
                let at = self.shape.ends + index * 4;
                let bytes = self.bytes[at..at + 4].try_into().expect("four bytes");
                u32::from_le_bytes(bytes) as usize
            } else {
                let at = self.shape.ends + index * 2;
                u16::from_le_bytes([self.bytes[at], self.bytes[at + 1]]).into()
            }
        };
        let start = if index == 0 { 0 } else { end(index - 1) };
        self.bytes
            .get(self.shape.data + start..self.shape.data + end(index))
            .ok_or_else(|| corrupt("has a column that ends before it begins or beyond the row"))
    }
}

#[inline]
fn is_null(row: &[u8], column: usize) -> bool {
    row[HEAD_BYTES + column / 8] >> (column % 8) & 1 == 1
}

/// The null bitmap of a column that all rows have.
fn nulls_of(rows: &[RowRun<'_, '_>], column: usize, count: usize) -> Nulls {
    let mut nulls = Nulls::none(count);
    if !rows.iter().any(|run| run.rows.iter().any(|row| is_null(row, column))) {
        return nulls;
    }
    for (at, row) in rows.iter().flat_map(|rows| rows.rows).enumerate() {
        if is_null(row, column) {
            nulls.set(at);
        }
    }
    nulls
}

/// The values of a column that all rows have, if its type is stored as a plain number.
fn numbers_of(ty: TypeId, rows: &[RowRun<'_, '_>], offset: usize) -> Option<Values> {
    Some(match ty {
        TypeId::BOOL => Values::Bool(fixed(rows, offset, |[byte]| byte != 0)),
        TypeId::CHAR => Values::Char(fixed(rows, offset, u8::from_le_bytes)),
        TypeId::INT2 => Values::Int2(fixed(rows, offset, i16::from_le_bytes)),
        TypeId::INT4 => Values::Int4(fixed(rows, offset, i32::from_le_bytes)),
        TypeId::DATE => Values::Date(fixed(rows, offset, i32::from_le_bytes)),
        TypeId::INT8 => Values::Int8(fixed(rows, offset, i64::from_le_bytes)),
        TypeId::TIME => Values::Time(fixed(rows, offset, i64::from_le_bytes)),
        TypeId::TIMESTAMP => Values::Timestamp(fixed(rows, offset, i64::from_le_bytes)),
        TypeId::TIMESTAMPTZ => Values::TimestampTz(fixed(rows, offset, i64::from_le_bytes)),
        TypeId::FLOAT4 => Values::Float4(fixed(rows, offset, f32::from_le_bytes)),
        TypeId::FLOAT8 => Values::Float8(fixed(rows, offset, f64::from_le_bytes)),
        _ => return None,
    })
}

/// Reads the fixed-width field at `offset` from each row.
fn fixed<T, const N: usize>(
    rows: &[RowRun<'_, '_>],
    offset: usize,
    read: impl Fn([u8; N]) -> T,
) -> Vec<T> {
    let mut out = Vec::with_capacity(rows.iter().map(|rows| rows.rows.len()).sum());
    for RowRun { shape, rows } in rows {
        let at = shape.fixed + offset;
        out.extend(rows.iter().map(|row| {
            let bytes = row[at..].first_chunk();
            read(*bytes.expect("a row of a shape has all of its fixed part"))
        }));
    }
    out
}

fn corrupt(what: &str) -> Error {
    Error::new(sqlstate::DATA_CORRUPTED, format!("stored row {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Numeric;

    const TYPES: [TypeId; 5] =
        [TypeId::INT4, TypeId::TEXT, TypeId::BOOL, TypeId::NUMERIC, TypeId::TIMESTAMPTZ];

    fn row() -> Vec<Datum> {
        vec![
            Datum::Int4(-7),
            Datum::text("h\u{e9}llo"),
            Datum::Null,
            Datum::Numeric(Numeric::parse("-12.50").unwrap()),
            Datum::TimestampTz(i64::MAX),
        ]
    }

    #[test]
    fn the_bytes_are_as_drawn() {
        let mut bytes = Vec::new();
        RowLayout::new(&TYPES).encode(&row(), &mut bytes).unwrap();
        let mut expected = vec![1, 5, 0, 0b100];
        expected.extend((-7_i32).to_le_bytes());
        expected.push(0);
        expected.extend(i64::MAX.to_le_bytes());
        expected.extend([6, 0, 10, 0]);
        expected.extend("h\u{e9}llo".as_bytes());
        expected.extend([2, 0]);
        expected.extend((-1250_i16).to_le_bytes());
        assert_eq!(bytes, expected);
    }

    #[test]
    fn an_older_row_reads_new_columns_as_their_default() {
        let old = RowLayout::new(&TYPES[..2]);
        let mut bytes = Vec::new();
        old.encode(&row()[..2], &mut bytes).unwrap();
        let mut defaults = vec![Datum::Null; 5];
        defaults[2] = Datum::Bool(true);
        let new = RowLayout::new(&TYPES);
        let read = new.open(&bytes).unwrap().values(&defaults).unwrap();
        assert_eq!(read[..2], row()[..2]);
        assert_eq!(read[2..], [Datum::Bool(true), Datum::Null, Datum::Null]);
        assert_eq!(new.open(&bytes).unwrap().column(4).unwrap(), None);
    }

    #[test]
    fn long_texts_get_wide_ends() {
        let layout = RowLayout::new(&[TypeId::TEXT, TypeId::TEXT]);
        let long = [Datum::text(&"x".repeat(70_000)), Datum::text("end")];
        let mut bytes = Vec::new();
        layout.encode(&long, &mut bytes).unwrap();
        assert_eq!(bytes[0], FORMAT | WIDE);
        assert_eq!(layout.open(&bytes).unwrap().values(&[]).unwrap(), long);
    }

    #[test]
    fn a_row_beyond_the_limit_is_refused() {
        let layout = RowLayout::new(&[TypeId::TEXT]);
        let error = layout.encode(&[Datum::text(&"x".repeat(ROW_BYTES_MAX))], &mut Vec::new());
        assert_eq!(error.unwrap_err().sqlstate, sqlstate::PROGRAM_LIMIT_EXCEEDED);
    }

    #[test]
    fn a_damaged_row_is_named_and_never_a_panic() {
        let layout = RowLayout::new(&TYPES);
        let mut bytes = Vec::new();
        layout.encode(&row(), &mut bytes).unwrap();
        let defaults = vec![Datum::Null; TYPES.len()];
        for at in 0..bytes.len() {
            for damaged in [0xFF, 0x00, 0x80, bytes[at] ^ 1] {
                let mut copy = bytes.clone();
                copy[at] = damaged;
                let read = layout.open(&copy).and_then(|row| row.values(&defaults));
                if let Err(error) = read {
                    assert_eq!(error.sqlstate, sqlstate::DATA_CORRUPTED);
                }
            }
            let cut = layout.open(&bytes[..at]).and_then(|row| row.values(&defaults));
            assert_eq!(cut.unwrap_err().sqlstate, sqlstate::DATA_CORRUPTED, "cut at {at}");
        }
    }
}
